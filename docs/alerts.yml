# Alert rules for Prometheus 2.42 or newer. Name this file in `rule_files`. reference/metrics.md describes the metrics.
groups:
  - name: drover-cluster
    rules:
      - alert: DroverHasNoLeader
        expr: max(drover_master_raft_is_leader) == 0
        for: 1m
        annotations: { summary: "There is no leader." }
      - alert: DroverLeaderChangesOften
        expr: increase(drover_master_raft_leader_changes_total[15m]) > 3
        annotations: { summary: "The leader changes often." }
      - alert: DroverDiskIsSlow
        expr: histogram_quantile(0.99, rate(drover_master_raft_append_seconds_bucket[5m])) > 0.1
        annotations: { summary: "The disk of {{ $labels.instance }} is slow." }
      - alert: DroverMasterFallsBehind
        expr: drover_master_raft_replication_lag_entries > 1000 or drover_master_raft_peer_silence_seconds > 10
        annotations: { summary: "The master {{ $labels.master }} falls behind." }
      - alert: DroverTaskWaits
        expr: drover_master_leader_waiting_age_seconds > 300
        annotations: { summary: "A task has been waiting for five minutes. Run: drover status" }
      - alert: DroverNodesAreUnreachable
        expr: max without (instance) (drover_master_agents{state="unreachable"}) > 0
        annotations: { summary: "Nodes are unreachable. Run: drover nodes list" }
      - alert: DroverLimitIsReached
        expr: increase(drover_master_limit_refusals_total[5m]) > 0 or increase(drover_master_connections_refused_total[5m]) > 0
        annotations: { summary: "{{ $labels.instance }} has reached the limit {{ $labels.limit }}." }
      - alert: DroverStateIsAlmostFull
        expr: drover_master_state_bytes{kind="needed"} / ignoring (kind) drover_master_state_limit_bytes > 0.8
        annotations: { summary: "The state of the masters is almost full. Run: drover status" }
      - alert: DroverAgentIsDisconnected
        expr: drover_agent_session_connected == 0 or drover_agent_bus_connected == 0
        for: 1m
        annotations: { summary: "{{ $labels.instance }} has lost its leader or systemd." }
      - alert: DroverTasksStartSlowly
        expr: histogram_quantile(0.9, rate(drover_agent_start_seconds_bucket[5m])) > 5
        annotations: { summary: "Tasks start slowly on {{ $labels.instance }}." }

  # Only the leader has these series. `without (instance)` and `keep_firing_for` keep an alert the same across a change of the leader.
  - name: drover-jobs-and-apps
    rules:
      - alert: DroverJobFails
        expr: max without (instance) (drover_master_job_consecutive_failures and drover_master_job_enabled == 1) > 0
        keep_firing_for: 2m
        annotations: { summary: "The job {{ $labels.name }} has failed after its last retry. Run: drover jobs show {{ $labels.name }}" }
      - alert: DroverJobIsLate
        expr: time() - max without (instance) (drover_master_job_next_slot_timestamp_seconds) > 3600
        keep_firing_for: 2m
        annotations: { summary: "A slot of the job {{ $labels.name }} is an hour late. Run: drover why job:{{ $labels.name }}" }
      - alert: DroverAppLacksInstances
        expr: max without (instance) (drover_master_app_instances_wanted - drover_master_app_instances_healthy) > 0
        for: 10m
        keep_firing_for: 2m
        annotations: { summary: "{{ $labels.name }} has too few healthy instances. Run: drover why {{ $labels.name }}" }
      - alert: DroverAppKeepsFailing
        expr: max without (instance) (changes(drover_master_app_last_failure_timestamp_seconds[15m])) > 3
        keep_firing_for: 2m
        annotations: { summary: "Instances of {{ $labels.name }} fail again and again. Run: drover why {{ $labels.name }}" }
      - alert: DroverDiskIsAlmostFull
        expr: max without (instance) (drover_master_problems{code="disk_full"}) > 0
        keep_firing_for: 2m
        annotations: { summary: "A node is short of disk space or inodes. Run: drover status" }
      - alert: DroverVolumeIsAlmostFull
        expr: max without (instance) (drover_master_volume_used_bytes / drover_master_volume_size_bytes) >= 0.9
        keep_firing_for: 2m
        annotations: { summary: "The volume {{ $labels.name }} is almost full. Raise its size." }
      # The codes that are left out have rules of their own, are what an operator has asked for, or are hints.
      - alert: DroverHasProblems
        expr: max without (instance) (drover_master_problems{code!~".*_full|job_failed|certificate_expiring|notifier_failing|rollout_held|stop_forced"}) > 0
        for: 5m
        keep_firing_for: 2m
        annotations: { summary: "The cluster has the problem {{ $labels.code }}. Run: drover status" }
      - alert: DroverTroubleIsLeftOut
        expr: max without (instance, state) (drover_master_names_left_out{state="trouble"}) > 0
        for: 10m
        keep_firing_for: 2m
        annotations: { summary: "Some {{ $labels.kind }}s in trouble have no metrics. Raise [master.limits] named_metrics." }
      - alert: DroverHistoryIsNotRecorded
        expr: drover_master_history_failed == 1
        for: 5m
        annotations: { summary: "{{ $labels.instance }} cannot write its history. See its log, and the free space of its disk." }
      - alert: DroverCertificateExpires
        expr: max without (instance) (drover_master_certificate_expiring) == 1
        keep_firing_for: 2m
        annotations: { summary: "The certificate of {{ $labels.host }} expires. Run: drover proxy certificates" }
      - alert: DroverNotifierDoesNotDeliver
        expr: max without (instance) (drover_master_notice_oldest_seconds) > 300
        keep_firing_for: 2m
        annotations: { summary: "Notices wait for the notifier {{ $labels.notifier }}. Run: drover notifiers show {{ $labels.notifier }}" }

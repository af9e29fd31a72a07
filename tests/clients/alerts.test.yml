# For `promtool test rules`. The leader is n1 for 20 minutes; then there is none for a scrape; then it is n2.
rule_files: [../../docs/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'drover_master_job_consecutive_failures{instance="n1",name="backup"}', values: "0x4 1x14 stale" }
      - { series: 'drover_master_job_enabled{instance="n1",name="backup"}', values: "1x19 stale" }
      - { series: 'drover_master_job_consecutive_failures{instance="n2",name="backup"}', values: "_x21 1x8 0x9" }
      - { series: 'drover_master_job_enabled{instance="n2",name="backup"}', values: "_x21 1x18" }
      - { series: 'drover_master_job_consecutive_failures{instance="n1",name="off"}', values: "3x19 stale" }
      - { series: 'drover_master_job_enabled{instance="n1",name="off"}', values: "0x19 stale" }
    alert_rule_test:
      - { alertname: DroverJobFails, eval_time: 4m, exp_alerts: [] }
      - alertname: DroverJobFails
        eval_time: 5m
        exp_alerts: &backup
          - exp_labels: { name: backup }
            exp_annotations: { summary: "The job backup has failed after its last retry. Run: drover jobs show backup" }
      - { alertname: DroverJobFails, eval_time: 20m, exp_alerts: *backup }
      - { alertname: DroverJobFails, eval_time: 22m, exp_alerts: *backup }
      - { alertname: DroverJobFails, eval_time: 35m, exp_alerts: [] }

  - interval: 1m
    input_series:
      - { series: 'drover_master_job_next_slot_timestamp_seconds{instance="n1",name="stuck"}', values: "60x70" }
      - { series: 'drover_master_job_next_slot_timestamp_seconds{instance="n1",name="minutely"}', values: "60+60x70" }
    alert_rule_test:
      - { alertname: DroverJobIsLate, eval_time: 60m, exp_alerts: [] }
      - alertname: DroverJobIsLate
        eval_time: 62m
        exp_alerts:
          - exp_labels: { name: stuck }
            exp_annotations: { summary: "A slot of the job stuck is an hour late. Run: drover why job:stuck" }

  - interval: 1m
    input_series:
      - { series: 'drover_master_app_instances_wanted{instance="n1",name="/down"}', values: "3x15" }
      - { series: 'drover_master_app_instances_healthy{instance="n1",name="/down"}', values: "2x15" }
      - { series: 'drover_master_app_last_failure_timestamp_seconds{instance="n1",name="/down"}', values: "0+60x15" }
      - { series: 'drover_master_app_instances_wanted{instance="n1",name="/restarted"}', values: "1x15" }
      - { series: 'drover_master_app_instances_healthy{instance="n1",name="/restarted"}', values: "1x9 0 0 1x3" }
      - { series: 'drover_master_app_last_failure_timestamp_seconds{instance="n1",name="/restarted"}', values: "0x9 600x5" }
      - { series: 'drover_master_names_left_out{instance="n1",kind="job",state="trouble"}', values: "7x15" }
      - { series: 'drover_master_names_left_out{instance="n1",kind="app",state="other"}', values: "7x15" }
    alert_rule_test:
      - { alertname: DroverAppLacksInstances, eval_time: 9m, exp_alerts: [] }
      - alertname: DroverAppLacksInstances
        eval_time: 11m
        exp_alerts:
          - exp_labels: { name: /down }
            exp_annotations: { summary: "/down has too few healthy instances. Run: drover why /down" }
      - alertname: DroverAppKeepsFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { name: /down }
            exp_annotations: { summary: "Instances of /down fail again and again. Run: drover why /down" }
      - alertname: DroverTroubleIsLeftOut
        eval_time: 11m
        exp_alerts:
          - exp_labels: { kind: job }
            exp_annotations: { summary: "Some jobs in trouble have no metrics. Raise [master.limits] named_metrics." }

  - interval: 1m
    input_series:
      - { series: 'drover_master_notice_oldest_seconds{instance="n1",notifier="ops"}', values: "0+60x10" }
      - { series: 'drover_master_notice_oldest_seconds{instance="n1",notifier="mail"}', values: "0x10" }
    alert_rule_test:
      - { alertname: DroverNotifierDoesNotDeliver, eval_time: 4m, exp_alerts: [] }
      - alertname: DroverNotifierDoesNotDeliver
        eval_time: 7m
        exp_alerts:
          - exp_labels: { notifier: ops }
            exp_annotations: { summary: "Notices wait for the notifier ops. Run: drover notifiers show ops" }

  - interval: 1m
    input_series:
      - { series: 'drover_master_certificate_expiring{instance="n1",host="shop.example.org"}', values: "0 0 1x8" }
      - { series: 'drover_master_certificate_expiring{instance="n1",host="blog.example.org"}', values: "0x10" }
    alert_rule_test:
      - { alertname: DroverCertificateExpires, eval_time: 1m, exp_alerts: [] }
      - alertname: DroverCertificateExpires
        eval_time: 4m
        exp_alerts:
          - exp_labels: { host: shop.example.org }
            exp_annotations: { summary: "The certificate of shop.example.org expires. Run: drover proxy certificates" }

  - interval: 1m
    input_series:
      - { series: 'drover_master_history_failed{instance="n1"}', values: "1x10" }
      - { series: 'drover_master_history_failed{instance="n2"}', values: "1 0x9" }
    alert_rule_test:
      - { alertname: DroverHistoryIsNotRecorded, eval_time: 4m, exp_alerts: [] }
      - alertname: DroverHistoryIsNotRecorded
        eval_time: 6m
        exp_alerts:
          - exp_labels: { instance: n1 }
            exp_annotations: { summary: "n1 cannot write its history. See its log, and the free space of its disk." }

  - interval: 1m
    input_series:
      - { series: 'drover_master_problems{instance="n1",code="disk_full"}', values: "1x10" }
      - { series: 'drover_master_problems{instance="n1",code="app_down"}', values: "1x10" }
      - { series: 'drover_master_problems{instance="n1",code="node_lost"}', values: "0x10" }
      - { series: 'drover_master_volume_used_bytes{instance="n1",name="/db:data:0"}', values: "89 90x9" }
      - { series: 'drover_master_volume_size_bytes{instance="n1",name="/db:data:0"}', values: "100x10" }
    alert_rule_test:
      - { alertname: DroverVolumeIsAlmostFull, eval_time: 0m, exp_alerts: [] }
      - alertname: DroverVolumeIsAlmostFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: { name: "/db:data:0" }
            exp_annotations: { summary: "The volume /db:data:0 is almost full. Raise its size." }
      - alertname: DroverDiskIsAlmostFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: { code: disk_full }
            exp_annotations: { summary: "A node is short of disk space or inodes. Run: drover status" }
      - alertname: DroverHasProblems
        eval_time: 6m
        exp_alerts:
          - exp_labels: { code: app_down }
            exp_annotations: { summary: "The cluster has the problem app_down. Run: drover status" }

//! The metrics of a master, except for those of consensus. `docs/reference/metrics.md` lists them all.

use drover_core::state::Command;
use drover_telemetry::{ComputedMetric, Counter, FAST_BUCKETS, Gauge, Histogram};
use hyper::{Method, StatusCode};
use std::time::Duration;

drover_telemetry::instruments! {
    /// The metrics of a master.
    MASTER;

    // Consensus.
    TERM: ComputedMetric = ComputedMetric::gauge("drover_master_raft_term", &[], "The current Raft term.");
    IS_LEADER: ComputedMetric = ComputedMetric::gauge("drover_master_raft_is_leader", &[], "1 if this master is the leader and a majority follows it.");
    HAS_LEADER: ComputedMetric = ComputedMetric::gauge("drover_master_raft_has_leader", &[], "1 if this master knows the leader.");
    LEADER_CHANGES: Counter = Counter::new("drover_master_raft_leader_changes_total", &[], "Leader changes that this master has seen.");
    MEMBERS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_raft_members", &["role"], "Masters by role: leader, follower, learner.");
    LOG_INDEX: ComputedMetric = ComputedMetric::gauge("drover_master_raft_log_index", &[], "Index of the last entry in the log.");
    APPLIED_INDEX: ComputedMetric = ComputedMetric::gauge("drover_master_raft_applied_index", &[], "Index of the last applied entry.");
    SNAPSHOT_INDEX: ComputedMetric = ComputedMetric::gauge("drover_master_raft_snapshot_index", &[], "Index of the last entry in the newest snapshot.");
    PURGED_INDEX: ComputedMetric = ComputedMetric::gauge("drover_master_raft_purged_index", &[], "Index of the last entry purged from the log.");
    LAG: ComputedMetric<1> = ComputedMetric::gauge("drover_master_raft_replication_lag_entries", &["master"], "Log entries that a master does not have yet; on the leader only.");
    SEEN: ComputedMetric<1> = ComputedMetric::gauge("drover_master_raft_peer_silence_seconds", &["master"], "Time since the last response of a master; on the leader only.");
    SNAPSHOT_BYTES: ComputedMetric = ComputedMetric::gauge("drover_master_raft_snapshot_bytes", &[], "Size of the newest snapshot.");
    HISTORY_FAILED: ComputedMetric = ComputedMetric::gauge("drover_master_history_failed", &[], "1 while this master cannot use the file of its history.");
    HISTORY_GAPS: ComputedMetric = ComputedMetric::gauge("drover_master_history_gaps", &[], "Gaps in this master's history of runs and changes, as the number of ranges of log entries.");
    CLOSURE_BYTES: Gauge = Gauge::new("drover_master_closures_bytes", &[], "Size of the store paths that this master keeps for the nodes.");

    // The leader's decisions.
    DECISION: Histogram = Histogram::new("drover_master_leader_decision_seconds", &[], FAST_BUCKETS, "Time of one scheduling decision.");
    COMMANDS: Counter<2> = Counter::new("drover_master_leader_commands_total", &["command", "outcome"], "Commands that the scheduler of the leader has proposed, by whether they were applied or refused.");
    MISSED_WAKEUPS: Counter = Counter::new("drover_master_leader_missed_wakeups_total", &[], "Apps and jobs for which only the leader's periodic sweep found work. Each was delayed by a bug.");
    WAITING_REQUESTS: ComputedMetric = ComputedMetric::gauge("drover_master_leader_waiting_requests", &[], "Apps and runs in the launch queue; on the leader only.");
    WAITING_TASKS: ComputedMetric = ComputedMetric::gauge("drover_master_leader_waiting_tasks", &[], "Tasks in the launch queue; on the leader only.");
    WAITING_AGE: ComputedMetric = ComputedMetric::gauge("drover_master_leader_waiting_age_seconds", &[], "Longest time that an app or run has been in the launch queue; on the leader only.");

    // HTTP.
    REQUESTS: Counter<4> = Counter::new("drover_master_http_requests_total", &["dialect", "method", "origin", "status"], "Requests by the class of their status, and by origin: a client, a client through an agent, the Unix socket, or another master.");
    REQUEST: Histogram<1> = Histogram::new("drover_master_http_request_seconds", &["dialect"], FAST_BUCKETS, "Time from the headers of a request to the headers of its response. Requests of the web interface may be delayed by up to a second.");
    REQUESTS_IN_FLIGHT: Gauge = Gauge::new("drover_master_http_requests_in_flight", &[], "Requests in progress.");
    CONNECTIONS: Gauge<1> = Gauge::new("drover_master_connections", &["listener"], "Open connections: to the API and to the cluster listener.");
    CONNECTIONS_REFUSED: Counter<2> = Counter::new("drover_master_connections_refused_total", &["listener", "limit"], "Connections rejected because of a limit.");
    CONNECTIONS_ENDED: Counter<1> = Counter::new("drover_master_connections_ended_total", &["reason"], "API connections closed because the client sent no request (idle) or did not read the response (stalled).");
    LIMITS_HIT: Counter<1> = Counter::new("drover_master_limit_refusals_total", &["limit"], "Requests rejected because of a limit of [master.limits].");
    EVENT_SUBSCRIBERS: Gauge = Gauge::new("drover_master_event_subscribers", &[], "Open event streams.");
    EVENT_RESYNCS: Counter = Counter::new("drover_master_event_resyncs_total", &[], "Requests to resume an event stream at an event that this master no longer keeps, or that never existed.");
    EVENT_STREAMS_ENDED: Counter<1> = Counter::new("drover_master_event_streams_ended_total", &["reason"], "Closed event streams: closed by the client, stalled, complete.");
    LOG_STREAMS: Gauge = Gauge::new("drover_master_log_streams", &[], "Open log streams.");

    // Agents.
    AGENTS_CONNECTED: ComputedMetric = ComputedMetric::gauge("drover_master_agents_connected", &[], "Agents with a session; on the leader only.");
    HEARTBEAT_AGE: ComputedMetric = ComputedMetric::gauge("drover_master_agent_silence_seconds", &[], "Longest time since the last message of an agent that is up; on the leader only.");
    SESSIONS: Counter = Counter::new("drover_master_agent_sessions_total", &[], "Agent sessions opened.");
    SESSIONS_ENDED: Counter<1> = Counter::new("drover_master_agent_sessions_ended_total", &["reason"], "Agent sessions closed.");
    STATUSES: Counter<1> = Counter::new("drover_master_task_statuses_total", &["state"], "Status updates from agents, by task state; repeated updates are not counted.");
    ASSIGNMENTS: Counter = Counter::new("drover_master_assignments_total", &[], "Assignments sent to agents, complete ones and changes.");
    SENT_BYTES: Counter = Counter::new("drover_master_agent_sent_bytes_total", &[], "Bytes of messages sent to agents.");

    // Notifications.
    NOTIFICATIONS: Counter<2> = Counter::new("drover_master_notifications_total", &["kind", "result"], "Attempts to deliver a message (webhook, mail, ping): delivered and failed.");
    NOTICES: ComputedMetric<1> = ComputedMetric::gauge("drover_master_notices_waiting", &["notifier"], "Notices that are not delivered yet.");
    NOTICE_AGE: ComputedMetric<1> = ComputedMetric::gauge("drover_master_notice_oldest_seconds", &["notifier"], "Age of the oldest notice that is not delivered yet.");

    // Certificates.
    CERTIFICATE_ORDERS: Counter<1> = Counter::new("drover_master_certificate_attempts_total", &["result"], "Attempts to get a certificate: issued, rejected by the authority, and interrupted.");
    CERTIFICATE_EXPIRY: ComputedMetric<1> = ComputedMetric::gauge("drover_master_certificate_expiry_timestamp_seconds", &["host"], "When the certificate of a routed host name expires, in seconds since 1970; 0 without one. On the leader only.");
    CERTIFICATE_WARNING: ComputedMetric<1> = ComputedMetric::gauge("drover_master_certificate_expiring", &["host"], "1 if the certificate has expired, or is in the last sixth of its lifetime and its last 14 days. On the leader only.");

    // The replicated state.
    APPS: ComputedMetric = ComputedMetric::gauge("drover_master_apps", &[], "Apps.");
    INSTANCES: ComputedMetric = ComputedMetric::gauge("drover_master_instances_wanted", &[], "Instances that all apps should have.");
    DEPLOYMENTS: ComputedMetric = ComputedMetric::gauge("drover_master_deployments", &[], "Deployments in progress.");
    JOBS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_jobs", &["state"], "Jobs: enabled and disabled.");
    RUNS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_runs", &["state"], "Unfinished runs of jobs: queued, active, or ended, which means that the last attempt has terminated but the run is not finished.");
    TASKS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_tasks", &["state"], "Tasks that are not known to have terminated.");
    AGENTS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_agents", &["state"], "Agents: up, unreachable, absent (the daemon was stopped) and down (the machine was shut down).");
    STATE_BYTES: ComputedMetric<1> = ComputedMetric::gauge("drover_master_state_bytes", &["kind"], "Size of the replicated state as JSON, in two kinds: what is needed, and old versions of apps, which are deleted to make space.");
    STATE_BYTES_MAX: ComputedMetric = ComputedMetric::gauge("drover_master_state_limit_bytes", &[], "Size limit of the replicated state ([master.limits] state), if the cluster version has one.");
    TOKENS: ComputedMetric = ComputedMetric::gauge("drover_master_join_tokens", &[], "Join tokens that can still be used.");
    TOTAL_CPUS: ComputedMetric = ComputedMetric::gauge("drover_master_cpus_total_cores", &[], "CPUs of the agents that are up.");
    USED_CPUS: ComputedMetric = ComputedMetric::gauge("drover_master_cpus_allocated_cores", &[], "CPUs allocated to tasks.");
    TOTAL_MEMORY: ComputedMetric = ComputedMetric::gauge("drover_master_memory_total_bytes", &[], "Memory of the agents that are up.");
    USED_MEMORY: ComputedMetric = ComputedMetric::gauge("drover_master_memory_allocated_bytes", &[], "Memory allocated to tasks.");
    TOTAL_DISK: ComputedMetric = ComputedMetric::gauge("drover_master_disk_total_bytes", &[], "Disk of the agents that are up.");
    USED_DISK: ComputedMetric = ComputedMetric::gauge("drover_master_disk_allocated_bytes", &[], "Disk allocated to tasks.");
    TOTAL_GPUS: ComputedMetric = ComputedMetric::gauge("drover_master_gpus_total_units", &[], "GPUs of the agents that are up.");
    USED_GPUS: ComputedMetric = ComputedMetric::gauge("drover_master_gpus_allocated_units", &[], "GPUs allocated to tasks.");

    // Jobs and apps by name. Prometheus sets the label `job` itself.
    JOB_ENABLED: ComputedMetric<1> = ComputedMetric::gauge("drover_master_job_enabled", &["name"], "0 if the job is disabled, otherwise 1.");
    JOB_LAST_SUCCESS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_job_last_success_timestamp_seconds", &["name"], "Time of the last success of the job, in seconds since 1970; 0 before the first.");
    JOB_LAST_DURATION: ComputedMetric<1> = ComputedMetric::gauge("drover_master_job_last_duration_seconds", &["name"], "Duration of the last attempt of the job's last finished run, whatever its result.");
    JOB_NEXT_SLOT: ComputedMetric<1> = ComputedMetric::gauge("drover_master_job_next_slot_timestamp_seconds", &["name"], "Next slot of an enabled job, in seconds since 1970. It is in the past while the slot waits for an earlier run.");
    JOB_FAILURES: ComputedMetric<1> = ComputedMetric::counter("drover_master_job_failures_total", &["name"], "Runs of the job that have failed after their last retry.");
    JOB_CONSECUTIVE_FAILURES: ComputedMetric<1> = ComputedMetric::gauge("drover_master_job_consecutive_failures", &["name"], "Runs of the job that have failed since its last success.");
    APP_WANTED: ComputedMetric<1> = ComputedMetric::gauge("drover_master_app_instances_wanted", &["name"], "Instances that the app should have.");
    APP_HEALTHY: ComputedMetric<1> = ComputedMetric::gauge("drover_master_app_instances_healthy", &["name"], "Instances of the app, of any version, that pass their checks or have been running for their settling time.");
    APP_LAST_FAILURE: ComputedMetric<1> = ComputedMetric::gauge("drover_master_app_last_failure_timestamp_seconds", &["name"], "Time of the last failure of an instance with the current configuration, in seconds since 1970; 0 without one.");
    APP_CPUS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_app_cpu_cores", &["name"], "CPUs that all tasks of the app use, averaged over a minute.");
    APP_MEMORY: ComputedMetric<1> = ComputedMetric::gauge("drover_master_app_memory_bytes", &["name"], "Memory that all tasks of the app use, including the page cache.");
    VOLUME_USED: ComputedMetric<1> = ComputedMetric::gauge("drover_master_volume_used_bytes", &["name"], "The space that the volume uses on the disk of its node.");
    VOLUME_SIZE: ComputedMetric<1> = ComputedMetric::gauge("drover_master_volume_size_bytes", &["name"], "The size of the volume, if it has one.");
    STANDBY_DATA: ComputedMetric<1> = ComputedMetric::gauge("drover_master_standby_data_timestamp_seconds", &["name"], "The moment of the data in the standby of the instance; 0 without a whole round.");
    STANDBY_MISSED: ComputedMetric<1> = ComputedMetric::gauge("drover_master_standby_missed_rounds", &["name"], "The rounds that the standby of the instance has missed since its last whole one.");
    BACKUP_LAST_SUCCESS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_backup_last_success_timestamp_seconds", &["name"], "The time of the newest backup of the instance, or of @masters; 0 without one. Only with a destination.");
    BACKUP_SIZE: ComputedMetric<1> = ComputedMetric::gauge("drover_master_backup_size_bytes", &["name"], "The size of the newest backup of the instance, or of @masters, before deduplication and compression.");
    PROBLEMS: ComputedMetric<1> = ComputedMetric::gauge("drover_master_problems", &["code"], "The problems in drover status, by their code.");
    LEFT_OUT: ComputedMetric<2> = ComputedMetric::gauge("drover_master_names_left_out", &["kind", "state"], "Jobs, apps, volumes, backups and standbys without series because of [master.limits] named_metrics, by state: trouble, other.");
}

/// Records a request and its response.
pub(crate) fn count_request([dialect, method, origin]: [&'static str; 3], status: StatusCode, took: Duration) {
    let class = match status.as_u16() / 100 {
        1 => "1xx",
        2 => "2xx",
        3 => "3xx",
        4 => "4xx",
        _ => "5xx",
    };
    REQUESTS.inc([dialect, method, origin, class]);
    REQUEST.observe_duration([dialect], took);
}

/// The method as a metric label. Unknown methods have the same label.
pub(crate) fn method(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH => "PATCH",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        _ => "other",
    }
}

/// The command as a metric label.
pub(crate) fn command(of: &Command) -> &'static str {
    match of {
        Command::AdmitAgent { .. } => "admit-agent",
        Command::MarkAgentUnreachable { .. } => "mark-agent-unreachable",
        Command::MarkAgentAbsent { .. } => "mark-agent-absent",
        Command::RemoveAgent { .. } => "remove-agent",
        Command::RevokeNode { .. } => "revoke-node",
        Command::RecoverCluster { .. } => "recover-cluster",
        Command::SetRoleWeight { .. } => "set-role-weight",
        Command::SetQuotas { .. } => "set-quotas",
        Command::AdmitEdge { .. } => "admit-edge",
        Command::CordonAgent { .. } => "cordon-agent",
        Command::ScheduleMaintenance { .. } => "schedule-maintenance",
        Command::SetConfiguration { .. } => "set-configuration",
        Command::ChangeReservation { .. } => "change-reservation",
        Command::ChangeSettings { .. } => "change-settings",
        Command::SetNetwork { .. } => "set-network",
        Command::AssignSubnet { .. } => "assign-subnet",
        Command::ChangeKeys { .. } => "change-keys",
        Command::ChangeUpgrade { .. } => "change-upgrade",
        Command::ChangeCertificates { .. } => "change-certificates",
        Command::SetBounds { .. } => "set-bounds",
        Command::RaiseVersion { .. } => "raise-version",
        Command::ChangeApps { .. } => "change-apps",
        Command::ChangeGroups { .. } => "change-groups",
        Command::PutContents { .. } => "put-contents",
        Command::AdvanceDeployment { .. } | Command::CompleteActions { .. } => "advance-deployment",
        Command::CancelDeployment { .. } => "cancel-deployment",
        Command::ChangeRollout { .. } => "change-rollout",
        Command::ResetFailures { .. } => "reset-failures",
        Command::MoveInstances { .. } => "move-instances",
        Command::LaunchTask { .. } => "launch-task",
        Command::LaunchGroup { .. } => "launch-group",
        Command::ResizeTask { .. } => "resize-task",
        Command::KillTask { .. } => "kill-task",
        Command::KillUnhealthy { .. } => "kill-unhealthy",
        Command::KillDrained { .. } => "kill-drained",
        Command::RecordStatus { .. } => "record-status",
        Command::ExpungeTask { .. } => "expunge-task",
        Command::SetOwners { .. } => "set-owners",
        Command::PutJob { .. } => "put-job",
        Command::RemoveJob { .. } => "remove-job",
        Command::StartRun { .. } => "start-run",
        Command::RetryRun { .. } => "retry-run",
        Command::FinishRun { .. } => "finish-run",
        Command::SkipSlots { .. } => "skip-slots",
        Command::AssignNodes { .. } => "assign-nodes",
        Command::StopRun { .. } => "stop-run",
        Command::ReportAttempt { .. } => "report-attempt",
        Command::ChangeRehearsal { .. } => "change-rehearsal",
        Command::ChangeRepair { .. } => "change-repair",
        Command::ChangeVolumes { .. } => "change-volumes",
        Command::ChangeBackups { .. } => "change-backups",
        Command::MarkJobSuccess { .. } => "mark-job-success",
        Command::SubscribeFramework { .. } => "subscribe-framework",
        Command::DisconnectFramework { .. } => "disconnect-framework",
        Command::RemoveFramework { .. } => "remove-framework",
        Command::AcknowledgeUpdate { .. } => "acknowledge-update",
        Command::PutJoinToken { .. } => "put-join-token",
        Command::UseJoinToken { .. } => "use-join-token",
        Command::PutPrincipal { .. } => "put-principal",
        Command::RemovePrincipal { .. } => "remove-principal",
        Command::PutSecret { .. } => "put-secret",
        Command::QueueOneOff { .. } => "queue-one-off",
        Command::CancelOneOff { .. } => "cancel-one-off",
        Command::RecordExec { .. } => "record-exec",
        Command::RemoveSecret { .. } => "remove-secret",
        Command::ChangeNotifier { .. } => "change-notifier",
        Command::SetAlarm { .. } => "set-alarm",
        Command::SetProblem { .. } => "set-problem",
        Command::AcknowledgeNotices { .. } => "acknowledge-notices",
        Command::Atomic(_) => "atomic",
        Command::By { command: asked, .. } => command(asked),
    }
}

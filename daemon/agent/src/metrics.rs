//! The agent's metrics, described in `docs/reference/metrics.md`. None has a label per task, because a node may run thousands of
//! tasks over time.

use drover_api::drover::TaskState;
use drover_core::node::unit::Ledger;
use drover_telemetry::{
    Counter, FAST_BUCKETS, Format, Gauge, Histogram, Instrument, PROCESS, SIZE_BUCKETS, SLOW_BUCKETS, Samples, observe_process,
    page as render,
};
use std::collections::HashMap;
use std::time::{SystemTime, UNIX_EPOCH};

drover_telemetry::instruments! {
    /// All metrics of an agent.
    AGENT;

    // Tasks.
    TASKS: Gauge<1> = Gauge::new("drover_agent_tasks", &["state"], "Tasks of this agent by their newest state. The state assigned means that a task has not been started yet.");
    TASKS_MAX: Gauge = Gauge::new("drover_agent_tasks_max", &[], "Most tasks that this node accepts.");
    GENERATION: Gauge = Gauge::new("drover_agent_assignment_generation", &[], "Version number of the list of tasks that this agent has last received from the leader.");
    STARTS: Counter<1> = Counter::new("drover_agent_starts_total", &["outcome"], "Requests to systemd to start a task's unit: made, exists, refused, no-answer.");
    START: Histogram = Histogram::new("drover_agent_start_seconds", &[], SLOW_BUCKETS, "Time from the request to start a unit until systemd has started it. Only successful starts count.");
    STARTING: Gauge = Gauge::new("drover_agent_starts_in_flight", &[], "Starts in progress.");
    STOPS: Counter<1> = Counter::new("drover_agent_stops_total", &["outcome"], "Units stopped or unloaded: done, gone, failed.");
    STATUSES: Counter<1> = Counter::new("drover_agent_task_statuses_total", &["state"], "Status updates created, by the task's state.");
    OUTBOX: Gauge = Gauge::new("drover_agent_outbox_statuses", &[], "Status updates that have not been sent to the leader.");
    PROBES: Counter<1> = Counter::new("drover_agent_probes_total", &["outcome"], "Probes of health and readiness checks: answered, timed-out, failed, not-made (the agent could not run it).");
    UNACKNOWLEDGED: Gauge = Gauge::new("drover_agent_unacknowledged_statuses", &[], "Tasks whose newest status is not acknowledged.");
    FETCHES: Counter<1> = Counter::new("drover_agent_fetches_total", &["outcome"], "Fetches of missing Nix store paths for tasks: done, failed, not-made (repeated later).");
    FETCHING: Gauge = Gauge::new("drover_agent_fetches_in_flight", &[], "Fetches of Nix store paths in progress.");
    EGRESS_REFUSALS: Counter<1> = Counter::new("drover_agent_egress_refusals_total", &["kind"], "Attempts of tasks that their egress has refused: connection, name.");

    // The driver.
    RECONCILE: Histogram = Histogram::new("drover_agent_reconcile_seconds", &[], FAST_BUCKETS, "Time to compare the assigned tasks with the ledger and the systemd units, including the write to the ledger.");
    INPUTS: Counter<1> = Counter::new("drover_agent_inputs_total", &["kind"], "Events that the agent's main loop has handled, by source: leader, systemd, operation, health, executor, tick.");
    LEDGER: Histogram = Histogram::new("drover_agent_ledger_append_seconds", &[], FAST_BUCKETS, "Time to write records to the ledger and sync them.");
    LEDGER_RECORDS: Histogram = Histogram::new("drover_agent_ledger_append_records", &[], SIZE_BUCKETS, "Records in one write to the ledger.");
    LEDGER_BYTES: Gauge = Gauge::new("drover_agent_ledger_bytes", &[], "Size of the ledger.");

    // systemd and the journal.
    BUS_CONNECTED: Gauge = Gauge::new("drover_agent_bus_connected", &[], "1 while connected to systemd.");
    BUS_CONNECTS: Counter = Counter::new("drover_agent_bus_connects_total", &[], "Connections to systemd, including the first.");
    BUS_ERRORS: Counter<1> = Counter::new("drover_agent_bus_errors_total", &["call"], "Failed calls to systemd other than starts and stops: observe, account, list, sweep.");
    JOURNAL_QUERIES: Counter<1> = Counter::new("drover_agent_journal_questions_total", &["outcome"], "Queries of the journal for a task's exit status: answered, failed.");
    LOG_STREAMS: Gauge = Gauge::new("drover_agent_log_streams", &[], "Open log streams.");
    LOG_STREAMS_REFUSED: Counter = Counter::new("drover_agent_log_streams_refused_total", &[], "Requests for logs that got no lines, because the limit [agent.limits] log_streams was reached.");

    // The session.
    CONNECTED: Gauge = Gauge::new("drover_agent_session_connected", &[], "1 while connected to the leader.");
    SESSIONS: Counter = Counter::new("drover_agent_sessions_total", &[], "Sessions that a leader has accepted.");
    LEADER_MESSAGE_AT: Gauge = Gauge::new("drover_agent_leader_heard_timestamp_seconds", &[], "Time of the last message from the leader, in seconds since 1970; 0 before the first.");
}

/// Renders the metrics of this agent and of other components in its process.
pub(crate) fn page(others: &'static [&'static dyn Instrument], format: Format) -> String {
    let mut samples = Samples::default();
    observe_process(&mut samples, env!("CARGO_PKG_VERSION"));
    render(&[AGENT, others, PROCESS], samples, format)
}

/// Records a message of the leader.
pub(crate) fn record_leader_message() {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    LEADER_MESSAGE_AT.set([], i64::try_from(now).unwrap_or(i64::MAX));
}

/// Updates the gauges that describe the ledger. Called at each tick of the driver.
pub(crate) fn observe(ledger: &Ledger, bytes: u64, outbox: usize, has_bus: bool) {
    let mut tasks = HashMap::from(["assigned", "starting", "running", "killing"].map(|label| (label, 0_i64)));
    let mut ended = 0;
    let mut unacknowledged = 0;
    for task in ledger.tasks.values().filter(|task| !task.is_step()) {
        unacknowledged += i64::from(task.unacknowledged().is_some());
        match &task.status {
            None => *tasks.entry("assigned").or_default() += 1,
            // Its store paths are being fetched.
            Some(status) if status.state == drover_core::model::tasks::task::TaskState::Staging => {
                *tasks.entry("assigned").or_default() += 1
            }
            Some(status) if status.state.is_terminal() => ended += 1,
            Some(status) => *tasks.entry(TaskState::from(status.state).label()).or_default() += 1,
        }
    }
    tasks.insert("ended", ended);
    for (label, count) in tasks {
        TASKS.set([label], count);
    }
    UNACKNOWLEDGED.set([], unacknowledged);
    OUTBOX.set([], i64::try_from(outbox).unwrap_or(i64::MAX));
    GENERATION.set([], i64::try_from(ledger.generation).unwrap_or(i64::MAX));
    LEDGER_BYTES.set([], i64::try_from(bytes).unwrap_or(i64::MAX));
    BUS_CONNECTED.set([], i64::from(has_bus));
}

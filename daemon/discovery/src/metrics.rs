//! Metrics of an edge. `docs/reference/metrics.md` describes them.

use drover_telemetry::{Counter, FAST_BUCKETS, Gauge, Histogram};

drover_telemetry::instruments! {
    /// All metrics of an edge.
    EDGE;

    BACKENDS: Gauge = Gauge::new("drover_edge_backends", &[], "Ports of apps to which this edge routes requests.");
    ROUTING_ERRORS: Gauge = Gauge::new("drover_edge_faulty_apps", &[], "Apps that this edge cannot serve, or cannot serve in the way that their labels request.");
    STUCK: Gauge = Gauge::new("drover_edge_stuck", &[], "1 after a failed reload, or if changes have not been applied for a minute; otherwise 0.");
    RELOADS: Counter<1> = Counter::new("drover_edge_reloads_total", &["outcome"], "Reloads of HAProxy: done, refused (by its check), failed.");
    COMMANDS: Counter = Counter::new("drover_edge_commands_total", &[], "Commands that have added an instance to the running HAProxy, or removed one from it.");
    APPLY: Histogram = Histogram::new("drover_edge_follow_seconds", &[], FAST_BUCKETS, "Time from receiving new addresses of instances until HAProxy routes requests to them. Reloads are not included.");
}

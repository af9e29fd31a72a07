//! Metrics of an edge. `docs/reference/metrics.md` describes them.

use drover_telemetry::{Counter, FAST_BUCKETS, Gauge, Histogram};

drover_telemetry::instruments! {
    /// All metrics of an edge.
    EDGE;

    BACKENDS: Gauge = Gauge::new("drover_edge_backends", &[], "Ports of apps that this edge leads visitors to.");
    ROUTING_ERRORS: Gauge = Gauge::new("drover_edge_faulty_apps", &[], "Apps that this edge does not serve, or not as their labels ask.");
    STUCK: Gauge = Gauge::new("drover_edge_stuck", &[], "1 after a failed reload, or if changes have not been applied for a minute; otherwise 0.");
    RELOADS: Counter<1> = Counter::new("drover_edge_reloads_total", &["outcome"], "Reloads of HAProxy: done, refused (by its check), failed.");
    COMMANDS: Counter = Counter::new("drover_edge_commands_total", &[], "Commands by which instances were put into HAProxy's slots, or taken out.");
    APPLY: Histogram = Histogram::new("drover_edge_follow_seconds", &[], FAST_BUCKETS, "From new services to HAProxy's leading visitors by them, reloads not included.");
}

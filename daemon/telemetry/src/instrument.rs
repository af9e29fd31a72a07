//! Instruments: metrics with their description and their values.

use prometheus_client::encoding::{EncodeLabelSet, EncodeMetric, LabelSetEncoder, MetricEncoder};
use prometheus_client::metrics::family::{Family, MetricConstructor};
use prometheus_client::metrics::{MetricType, counter, gauge, histogram};
use std::collections::HashMap;
use std::fmt::Error;
use std::hash::{Hash, Hasher};
use std::sync::OnceLock;
use std::time::Duration;

/// Buckets, in seconds, for operations that usually take micro- to milliseconds: a sync, a commit, a request.
pub const FAST_BUCKETS: &[f64] =
    &[0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Buckets, in seconds, for operations that take milliseconds to minutes: a start, a snapshot.
pub const SLOW_BUCKETS: &[f64] = &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0];

/// Buckets for the number of items in a batch.
pub const SIZE_BUCKETS: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];

/// Type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Only increases.
    Counter,
    /// Increases and decreases.
    Gauge,
    /// Counts observations by size.
    Histogram,
}

impl Kind {
    /// Name of the type in Prometheus' format.
    pub fn label(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// Description of a metric: a row of `docs/reference/metrics.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Description {
    /// Name with the unit, and with `_total` if it is a counter.
    pub name: &'static str,
    /// Type of the metric.
    pub kind: Kind,
    /// Label names.
    pub labels: &'static [&'static str],
    /// Help text, one sentence.
    pub help: &'static str,
}

/// Values that were computed for one page.
#[derive(Debug, Default)]
pub struct Samples {
    by_name: HashMap<&'static str, Vec<(Vec<String>, f64)>>,
}

impl Samples {
    /// Adds the value of a series. `values` are the label values, in the order of the labels.
    pub fn put<const N: usize>(&mut self, metric: &ComputedMetric<N>, values: [&str; N], value: f64) {
        let series = (values.into_iter().map(str::to_owned).collect(), value);
        self.by_name.entry(metric.description().name).or_default().push(series);
    }

    pub(crate) fn series(&self, name: &str) -> impl Iterator<Item = &(Vec<String>, f64)> {
        self.by_name.get(name).into_iter().flatten()
    }
}

/// A metric that can be written to a page.
pub trait Instrument: Sync {
    /// Returns the description.
    fn description(&self) -> Description;

    /// Writes the values. `samples` are those that were computed for this page.
    ///
    /// # Errors
    /// Writing to the page failed, which cannot happen in memory.
    fn encode(&self, encoder: MetricEncoder<'_>, samples: &Samples) -> Result<(), Error>;
}

/// Most labels of a metric that is not computed.
const LABELS_MAX: usize = 4;

/// Labels of a series. One type for any number, so that the table of series is compiled once for each kind of metric.
#[derive(Debug, Clone, Copy)]
struct Labels {
    names: &'static [&'static str],
    values: [&'static str; LABELS_MAX],
}

impl Labels {
    fn new<const N: usize>(names: &'static [&'static str; N], given: [&'static str; N]) -> Self {
        const { assert!(N <= LABELS_MAX) };
        let mut values = [""; LABELS_MAX];
        values[..N].copy_from_slice(&given);
        Self { names, values }
    }

    /// All series of a metric have the same names, so these tell them apart.
    fn values(&self) -> &[&'static str] {
        &self.values[..self.names.len()]
    }
}

impl PartialEq for Labels {
    fn eq(&self, other: &Self) -> bool {
        self.values() == other.values()
    }
}

impl Eq for Labels {}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Hash::hash_slice(self.values(), state);
    }
}

impl EncodeLabelSet for Labels {
    fn encode(&self, encoder: &mut LabelSetEncoder<'_>) -> Result<(), Error> {
        let pairs: Vec<(&str, &str)> = self.names.iter().copied().zip(self.values).collect();
        pairs.encode(encoder)
    }
}

/// A counter with `N` labels.
pub struct Counter<const N: usize = 0> {
    name: &'static str,
    labels: &'static [&'static str; N],
    help: &'static str,
    family: OnceLock<Family<Labels, counter::Counter>>,
}

impl<const N: usize> Counter<N> {
    /// Creates a counter; its name must end in `_total`.
    pub const fn new(name: &'static str, labels: &'static [&'static str; N], help: &'static str) -> Self {
        Self { name, labels, help, family: OnceLock::new() }
    }

    /// Adds one.
    pub fn inc(&self, values: [&'static str; N]) {
        self.add(values, 1);
    }

    /// Adds `more`.
    pub fn add(&self, values: [&'static str; N], more: u64) {
        self.family().get_or_create(&Labels::new(self.labels, values)).inc_by(more);
    }

    fn family(&self) -> &Family<Labels, counter::Counter> {
        self.family.get_or_init(Family::default)
    }
}

impl<const N: usize> Instrument for Counter<N> {
    fn description(&self) -> Description {
        Description { name: self.name, kind: Kind::Counter, labels: self.labels, help: self.help }
    }

    fn encode(&self, encoder: MetricEncoder<'_>, _: &Samples) -> Result<(), Error> {
        if N == 0 {
            // A counter without labels starts at 0, so that its first increase is visible.
            self.add([""; N], 0);
        }
        self.family().encode(encoder)
    }
}

/// A gauge with `N` labels.
pub struct Gauge<const N: usize = 0> {
    name: &'static str,
    labels: &'static [&'static str; N],
    help: &'static str,
    family: OnceLock<Family<Labels, gauge::Gauge>>,
}

impl<const N: usize> Gauge<N> {
    /// Creates a gauge.
    pub const fn new(name: &'static str, labels: &'static [&'static str; N], help: &'static str) -> Self {
        Self { name, labels, help, family: OnceLock::new() }
    }

    /// Adds one until the guard is dropped.
    pub fn inc_until_dropped(&'static self, values: [&'static str; N]) -> GaugeGuard<N> {
        self.add(values, 1);
        GaugeGuard { gauge: self, values }
    }

    /// Sets the value.
    pub fn set(&self, values: [&'static str; N], value: i64) {
        self.family().get_or_create(&Labels::new(self.labels, values)).set(value);
    }

    fn add(&self, values: [&'static str; N], by: i64) {
        self.family().get_or_create(&Labels::new(self.labels, values)).inc_by(by);
    }

    fn family(&self) -> &Family<Labels, gauge::Gauge> {
        self.family.get_or_init(Family::default)
    }
}

/// Counts in a gauge until it is dropped.
pub struct GaugeGuard<const N: usize> {
    gauge: &'static Gauge<N>,
    values: [&'static str; N],
}

impl<const N: usize> Drop for GaugeGuard<N> {
    fn drop(&mut self) {
        self.gauge.add(self.values, -1);
    }
}

impl<const N: usize> Instrument for Gauge<N> {
    fn description(&self) -> Description {
        Description { name: self.name, kind: Kind::Gauge, labels: self.labels, help: self.help }
    }

    fn encode(&self, encoder: MetricEncoder<'_>, _: &Samples) -> Result<(), Error> {
        if N == 0 {
            self.add([""; N], 0);
        }
        self.family().encode(encoder)
    }
}

/// Creates histograms with these buckets.
#[derive(Clone)]
struct Buckets(&'static [f64]);

impl MetricConstructor<histogram::Histogram> for Buckets {
    fn new_metric(&self) -> histogram::Histogram {
        histogram::Histogram::new(self.0.iter().copied())
    }
}

/// A histogram with `N` labels, of durations, sizes or counts.
pub struct Histogram<const N: usize = 0> {
    name: &'static str,
    labels: &'static [&'static str; N],
    help: &'static str,
    buckets: &'static [f64],
    family: OnceLock<Family<Labels, histogram::Histogram, Buckets>>,
}

impl<const N: usize> Histogram<N> {
    /// Creates a histogram with these buckets.
    pub const fn new(
        name: &'static str,
        labels: &'static [&'static str; N],
        buckets: &'static [f64],
        help: &'static str,
    ) -> Self {
        Self { name, labels, help, buckets, family: OnceLock::new() }
    }

    /// Records an observation.
    pub fn observe(&self, values: [&'static str; N], size: f64) {
        self.family().get_or_create(&Labels::new(self.labels, values)).observe(size);
    }

    /// Records a duration.
    pub fn observe_duration(&self, values: [&'static str; N], time: Duration) {
        self.observe(values, time.as_secs_f64());
    }

    fn family(&self) -> &Family<Labels, histogram::Histogram, Buckets> {
        self.family.get_or_init(|| Family::new_with_constructor(Buckets(self.buckets)))
    }
}

impl<const N: usize> Instrument for Histogram<N> {
    fn description(&self) -> Description {
        Description { name: self.name, kind: Kind::Histogram, labels: self.labels, help: self.help }
    }

    fn encode(&self, encoder: MetricEncoder<'_>, _: &Samples) -> Result<(), Error> {
        if N == 0 {
            drop(self.family().get_or_create(&Labels::new(self.labels, [""; N])));
        }
        self.family().encode(encoder)
    }
}

/// A metric that is computed from the current state for each page; its values are in the page's [`Samples`].
pub struct ComputedMetric<const N: usize = 0> {
    description: Description,
}

impl<const N: usize> ComputedMetric<N> {
    /// Creates a gauge.
    pub const fn gauge(name: &'static str, labels: &'static [&'static str; N], help: &'static str) -> Self {
        Self { description: Description { name, kind: Kind::Gauge, labels, help } }
    }

    /// Creates a counter; its name must end in `_total`.
    pub const fn counter(name: &'static str, labels: &'static [&'static str; N], help: &'static str) -> Self {
        Self { description: Description { name, kind: Kind::Counter, labels, help } }
    }
}

impl<const N: usize> Instrument for ComputedMetric<N> {
    fn description(&self) -> Description {
        self.description
    }

    fn encode(&self, mut encoder: MetricEncoder<'_>, samples: &Samples) -> Result<(), Error> {
        for (values, value) in samples.series(self.description.name) {
            let labels: Vec<(&str, &str)> =
                self.description.labels.iter().copied().zip(values.iter().map(String::as_str)).collect();
            let mut series = encoder.encode_family(&labels)?;
            match self.description.kind {
                Kind::Counter => series.encode_counter::<Labels, f64, f64>(value, None)?,
                Kind::Gauge | Kind::Histogram => series.encode_gauge(value)?,
            }
        }
        Ok(())
    }
}

impl Kind {
    pub(crate) fn metric_type(self) -> MetricType {
        match self {
            Self::Counter => MetricType::Counter,
            Self::Gauge => MetricType::Gauge,
            Self::Histogram => MetricType::Histogram,
        }
    }
}

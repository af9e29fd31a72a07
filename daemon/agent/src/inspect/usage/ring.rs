//! A day's history of measurements, with longer steps for older ones. Each step holds the averages of its measurements.
//! A step without any is a gap.
//! Times are monotonic, since boot.

use std::collections::VecDeque;
use std::time::Duration;

/// Values at one time. NaN stands for an unknown value, because an `Option` would double the size.
pub(super) type Point<const N: usize> = [f32; N];

/// Range and shortest step of each ring.
const RINGS: [(Duration, Duration); 3] = [
    (Duration::from_secs(5 * 60), Duration::from_secs(10)),
    (Duration::from_secs(3600), Duration::from_secs(60)),
    (Duration::from_secs(24 * 3600), Duration::from_secs(600)),
];

/// Measurements of one cgroup.
#[derive(Debug)]
pub(super) struct History<const N: usize> {
    rings: [Ring<N>; RINGS.len()],
}

impl<const N: usize> History<N> {
    /// Creates a history for values that are measured once per `interval`.
    pub(super) fn new(interval: Duration) -> Self {
        let ring = |(range, step): (Duration, Duration)| {
            let step = step.max(interval);
            Ring::new(step, range.div_duration_f64(step).ceil() as usize)
        };
        Self { rings: RINGS.map(ring) }
    }

    pub(super) fn add(&mut self, at: Duration, point: &Point<N>) {
        self.rings.iter_mut().for_each(|ring| ring.add(at, point));
    }

    /// Returns the finest ring that covers `range`, or else the longest.
    pub(super) fn over(&self, range: Duration) -> &Ring<N> {
        let reaches = RINGS.iter().position(|(reach, _)| *reach >= range);
        &self.rings[reaches.unwrap_or(RINGS.len() - 1)]
    }

    /// Averages of the last minute, or of the part that was measured.
    pub(super) fn last_minute(&self) -> Point<N> {
        let [finest, ..] = &self.rings;
        let steps = (Duration::from_secs(60).div_duration_f64(finest.step) as usize).max(1);
        let mut mean = Mean::default();
        finest.points.iter().rev().take(steps).for_each(|point| mean.add(point));
        mean.value
    }
}

/// The newest steps of equal length.
#[derive(Debug)]
pub(super) struct Ring<const N: usize> {
    step: Duration,
    /// Number of steps that are kept.
    steps_max: usize,
    /// Number of the newest, unfinished step, counted from boot.
    newest_number: u64,
    newest_mean: Mean<N>,
    /// Newest step last. All others are final.
    points: VecDeque<Point<N>>,
}

impl<const N: usize> Ring<N> {
    fn new(step: Duration, steps_max: usize) -> Self {
        Self { step, steps_max, newest_number: 0, newest_mean: Mean::default(), points: VecDeque::with_capacity(steps_max) }
    }

    fn add(&mut self, at: Duration, point: &Point<N>) {
        let number = (at.as_millis() / self.step.as_millis()) as u64;
        let new_steps = match self.points.is_empty() {
            true => 1,
            false => number.saturating_sub(self.newest_number),
        };
        if new_steps > 0 {
            self.newest_number = number;
            self.newest_mean = Mean::default();
        }
        for _ in 0..new_steps.min(self.steps_max as u64) {
            if self.points.len() == self.steps_max {
                self.points.pop_front();
            }
            self.points.push_back([f32::NAN; N]);
        }
        self.newest_mean.add(point);
        *self.points.back_mut().expect("there is at least one step") = self.newest_mean.value;
    }

    /// Length of a step.
    pub(super) fn step(&self) -> Duration {
        self.step
    }

    /// Start of the oldest step.
    pub(super) fn start(&self) -> Duration {
        let oldest = (self.newest_number + 1).saturating_sub(self.points.len() as u64);
        Duration::from_millis(oldest.saturating_mul(self.step.as_millis() as u64))
    }

    /// The steps, oldest first.
    pub(super) fn points(&self) -> impl Iterator<Item = &Point<N>> {
        self.points.iter()
    }
}

/// Running averages of the known values.
#[derive(Debug, Clone, Copy)]
struct Mean<const N: usize> {
    value: Point<N>,
    counts: [u32; N],
}

impl<const N: usize> Default for Mean<N> {
    fn default() -> Self {
        Self { value: [f32::NAN; N], counts: [0; N] }
    }
}

impl<const N: usize> Mean<N> {
    fn add(&mut self, point: &Point<N>) {
        for ((mean, count), value) in self.value.iter_mut().zip(&mut self.counts).zip(point) {
            if value.is_nan() {
                continue;
            }
            *count += 1;
            *mean = if *count == 1 { *value } else { *mean + (value - *mean) / *count as f32 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    const STEP: u64 = 10;
    const MOST: usize = 6;

    proptest! {
        #[test]
        fn every_step_has_the_average_of_its_measurements(
            measured in prop::collection::vec((0_u64..40, prop::option::of(0_u16..1000)), 1..60),
        ) {
            let mut ring = Ring::<1>::new(Duration::from_secs(STEP), MOST);
            let mut expected: BTreeMap<u64, Vec<f64>> = BTreeMap::new();
            let (mut at, mut first) = (0, None);
            for (pause, value) in measured {
                at += pause;
                first.get_or_insert(at / STEP);
                ring.add(Duration::from_secs(at), &[value.map_or(f32::NAN, f32::from)]);
                expected.entry(at / STEP).or_default().extend(value.map(f64::from));
            }
            let newest = at / STEP;
            let oldest = first.unwrap().max((newest + 1).saturating_sub(MOST as u64));
            prop_assert_eq!(ring.start(), Duration::from_secs(oldest * STEP));
            let points: Vec<f32> = ring.points().map(|[value]| *value).collect();
            prop_assert_eq!(points.len() as u64, newest + 1 - oldest);
            for (step, point) in (oldest..).zip(points) {
                let values = expected.get(&step).cloned().unwrap_or_default();
                if values.is_empty() {
                    prop_assert!(point.is_nan(), "step {} must be a gap and is {}", step, point);
                } else {
                    let mean = values.iter().sum::<f64>() / values.len() as f64;
                    prop_assert!((f64::from(point) - mean).abs() < 0.01, "step {}: {} is not {}", step, point, mean);
                }
            }
        }
    }

    #[test]
    fn a_day_is_kept_with_longer_steps_for_older_values() {
        let mut history = History::<2>::new(Duration::from_secs(10));
        let day = 24 * 3600;
        for at in (0..2 * day).step_by(10) {
            // The second value is only known for the last minute.
            let second = if at >= 2 * day - 60 { 7.0 } else { f32::NAN };
            history.add(Duration::from_secs(at), &[at as f32, second]);
        }
        for (range, step, steps) in
            [(60, 10, 30), (300, 10, 30), (301, 60, 60), (3600, 60, 60), (day, 600, 144), (9 * day, 600, 144)]
        {
            let ring = history.over(Duration::from_secs(range));
            let found = (ring.step().as_secs(), ring.points().count(), ring.start().as_secs());
            assert_eq!(found, (step, steps, 2 * day - step * steps as u64), "{range} s");
        }
        assert_eq!(history.last_minute(), [(2 * day - 35) as f32, 7.0]);
        let [gap, .., last] = &history.over(Duration::from_secs(300)).points().map(|point| point[1]).collect::<Vec<_>>()[..]
        else {
            panic!()
        };
        assert!(gap.is_nan() && *last == 7.0);
    }

    #[test]
    fn a_longer_interval_causes_longer_steps() {
        let history = History::<1>::new(Duration::from_secs(120));
        let steps = [300, 3600, 86_400].map(|range| history.over(Duration::from_secs(range)).step().as_secs());
        assert_eq!(steps, [120, 120, 600]);
    }
}

//! Sets of ports, and of the numbers of custom resources that are ranges.

use serde::{Deserialize, Serialize};

/// A set of ports as inclusive ranges, which are sorted, disjoint and not adjacent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ports(Vec<(u16, u16)>);

impl Ports {
    /// Creates it from ranges in any order, which may overlap. An inverted range is empty.
    pub fn from_ranges(ranges: impl IntoIterator<Item = (u16, u16)>) -> Self {
        let mut all = Vec::with_capacity(1);
        for range in ranges {
            all.push(range);
        }
        Self::merge(all)
    }

    fn merge(mut ranges: Vec<(u16, u16)>) -> Self {
        ranges.retain(|(low, high)| low <= high);
        ranges.sort_unstable();
        ranges.dedup_by(|(low, high), last| {
            let continues = u32::from(*low) <= u32::from(last.1) + 1;
            if continues {
                last.1 = last.1.max(*high);
            }
            continues
        });
        Self(ranges)
    }

    /// The ranges in ascending order.
    pub fn ranges(&self) -> &[(u16, u16)] {
        &self.0
    }

    /// All ports in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u16> + '_ {
        self.0.iter().flat_map(|(low, high)| *low..=*high)
    }

    /// Whether it contains `port`.
    pub fn contains(&self, port: u16) -> bool {
        self.0.iter().any(|(low, high)| (*low..=*high).contains(&port))
    }

    /// Number of ports.
    pub fn len(&self) -> usize {
        self.0.iter().map(|(low, high)| usize::from(high - low) + 1).sum()
    }

    /// Whether it has no ports.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes a port.
    pub fn remove(&mut self, port: u16) {
        if let Some(at) = self.0.iter().position(|(low, high)| (*low..=*high).contains(&port)) {
            let (low, high) = self.0[at];
            match (low < port, port < high) {
                (false, false) => _ = self.0.remove(at),
                (false, true) => self.0[at].0 = port + 1,
                (true, false) => self.0[at].1 = port - 1,
                (true, true) => {
                    self.0[at].1 = port - 1;
                    self.0.insert(at + 1, (port + 1, high));
                }
            }
        }
    }

    /// The ports of both.
    #[must_use]
    pub fn plus(&self, other: &Ports) -> Ports {
        Ports::from_ranges(self.0.iter().chain(&other.0).copied())
    }

    /// The ports that are not in `other`.
    #[must_use]
    pub fn minus(&self, other: &Ports) -> Ports {
        let mut rest = Vec::with_capacity(self.0.len());
        for (low, high) in &self.0 {
            // The first port of the range that is not examined yet; beyond the last port if there is none.
            let mut next = u32::from(*low);
            let overlapping = &other.0[other.0.partition_point(|(_, to)| to < low)..];
            for (from, to) in overlapping.iter().take_while(|(from, _)| from <= high) {
                if u32::from(*from) > next {
                    rest.push((u16::try_from(next).expect("it is below `from`"), from - 1));
                }
                next = next.max(u32::from(*to) + 1);
            }
            if let Ok(next) = u16::try_from(next)
                && next <= *high
            {
                rest.push((next, *high));
            }
        }
        Ports(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn sums_and_differences_of_ports_are_those_of_sets(
            left in prop::collection::vec((0u16..300, 0u16..300), 0..8),
            right in prop::collection::vec((0u16..300, 0u16..300), 0..8),
        ) {
            let set = |ranges: &[(u16, u16)]| -> std::collections::BTreeSet<u16> {
                ranges.iter().flat_map(|(a, b)| *a..=*b).collect()
            };
            let (ports, other) = (Ports::from_ranges(left.clone()), Ports::from_ranges(right.clone()));
            let both: Vec<u16> = set(&left).union(&set(&right)).copied().collect();
            let rest: Vec<u16> = set(&left).difference(&set(&right)).copied().collect();
            prop_assert_eq!(ports.plus(&other).iter().collect::<Vec<_>>(), both);
            prop_assert_eq!(ports.minus(&other).iter().collect::<Vec<_>>(), rest);
            prop_assert_eq!(ports.minus(&other), Ports::from_ranges(ports.minus(&other).ranges().iter().copied()));
        }

        #[test]
        fn ports_behave_like_a_set(ranges in prop::collection::vec((0u16..300, 0u16..300), 0..8), gone in prop::collection::vec(0u16..300, 0..20)) {
            let mut set: std::collections::BTreeSet<u16> = ranges.iter().flat_map(|(a, b)| *a..=*b).collect();
            let mut ports = Ports::from_ranges(ranges);
            for port in gone {
                set.remove(&port);
                ports.remove(port);
            }
            prop_assert_eq!(ports.iter().collect::<Vec<_>>(), set.iter().copied().collect::<Vec<_>>());
            prop_assert_eq!(ports.len(), set.len());
        }
    }
}

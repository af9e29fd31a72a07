//! Weighted dominant resource fairness (DRF) between roles: decides which role may launch the next task.
//!
//! Roles form a tree, as in Mesos. Roles with the same parent are compared by what they use together with their subroles. The
//! tasks of a role itself compete with its subroles.
//!
//! ```text
//! eng 0.6 ──┬── eng's own tasks 0.1     jobs 0.5
//!           ├── eng/api 0.2             next is jobs; if it needs nothing, eng's own tasks
//!           └── eng/web 0.3
//! ```

use crate::model::ids::Role;
use crate::model::tasks::resources::Scalars;
use litemap::LiteMap;
use std::cmp::Ordering;

/// The resources that each role uses, and the total of all agents.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Shares {
    /// The used and offered resources by role, without roles that have none.
    used: LiteMap<Role, Used>,
    total: Scalars,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Used {
    /// By the role itself.
    own: Scalars,
    /// By the role and its subroles.
    all: Scalars,
}

/// The position of a role in the order in which roles get resources: the role with the smallest share is next.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Share {
    is_after_guaranteed: bool,
    /// The share of its outermost role, in billionths.
    outermost: u128,
    /// The shares of the roles on the path to it. If its subroles use something, also the share of its own tasks.
    inner: Vec<u128>,
}

impl Share {
    /// Moves a role that uses less than it is guaranteed before all others.
    #[must_use]
    pub fn guaranteed(self) -> Self {
        Self { is_after_guaranteed: false, ..self }
    }
}

impl Ord for Share {
    fn cmp(&self, other: &Self) -> Ordering {
        let outermost = |share: &Self| (share.is_after_guaranteed, share.outermost);
        let inner = || {
            let different = self.inner.iter().zip(&other.inner).find(|(own, other)| own != other);
            // A subrole that uses nothing comes before its parent.
            different.map_or(other.inner.len().cmp(&self.inner.len()), |(own, other)| own.cmp(other))
        };
        outermost(self).cmp(&outermost(other)).then_with(inner)
    }
}

impl PartialOrd for Share {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Shares {
    /// Adds the resources of a new task or offer.
    pub fn add(&mut self, role: &Role, amount: &Scalars) {
        self.replace(role, &Scalars::ZERO, amount);
    }

    /// Subtracts the resources of a terminated task or an ended offer.
    pub fn remove(&mut self, role: &Role, amount: &Scalars) {
        self.replace(role, amount, &Scalars::ZERO);
    }

    /// Replaces a part of what a role uses.
    pub fn replace(&mut self, role: &Role, before: &Scalars, after: &Scalars) {
        if before == after {
            return;
        }
        let change = |used: &Scalars| used.minus(before).plus(after);
        for name in role.path() {
            let is_own = name.len() == role.as_str().len();
            let used = self.used.entry(if is_own { role.clone() } else { Role::new(name) }).or_default();
            used.all = change(&used.all);
            if is_own {
                used.own = change(&used.own);
            }
            if used.all.is_zero() {
                self.used.remove(name);
            }
        }
    }

    /// Sets the total resources of all agents.
    pub fn set_total(&mut self, total: Scalars) {
        self.total = total;
    }

    /// The share of a role. `weight_milli` returns the weight of a role in thousandths.
    pub fn of(&self, role: &Role, weight_milli: impl Fn(&str) -> u64) -> Share {
        self.of_without(role, role, &Scalars::ZERO, weight_milli)
    }

    /// The share that `role` would have if `other`, which may be the same role, used `less` less.
    pub fn of_without(&self, role: &Role, other: &Role, less: &Scalars, weight_milli: impl Fn(&str) -> u64) -> Share {
        let mut share = Share { is_after_guaranteed: true, ..Share::default() };
        let mut last = Used::default();
        for (level, name) in role.path().enumerate() {
            last = self.used.get(name).cloned().unwrap_or_default();
            if !less.is_zero() && other.path().any(|part| part == name) {
                last.all = last.all.minus(less);
                last.own = if other.as_str() == name { last.own.minus(less) } else { last.own };
            }
            let part = dominant_share(&last.all, &self.total) * 1000 / u128::from(weight_milli(name).max(1));
            if level == 0 { share.outermost = part } else { share.inner.push(part) }
        }
        if last.own != last.all {
            share.inner.push(dominant_share(&last.own, &self.total));
        }
        share
    }
}

/// The largest of the shares of CPUs, memory, disk, GPUs and custom resources, in billionths.
pub fn dominant_share(used: &Scalars, total: &Scalars) -> u128 {
    let part = |used: u64, of: u64| if of == 0 { 0 } else { u128::from(used) * 1_000_000_000 / u128::from(of) };
    part(used.cpus_milli, total.cpus_milli)
        .max(part(used.mem_bytes, total.mem_bytes))
        .max(part(used.disk_bytes, total.disk_bytes))
        .max(part(used.gpus, total.gpus))
        .max(used.custom.numbers().map(|(name, milli)| part(milli, total.custom.milli(name))).max().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn cpus(cpus_milli: u64) -> Scalars {
        Scalars { cpus_milli, mem_bytes: cpus_milli, ..Scalars::default() }
    }

    fn weight_in(roles: &[(&str, u64, u64)], name: &str) -> u64 {
        roles.iter().find(|(role, ..)| *role == name).map_or(1000, |(_, weight, _)| *weight)
    }

    /// Launches one task after the other for the role that is next, until nothing is free. The roles have a name, a weight and
    /// the size of their tasks. Returns the role and the size of each task.
    fn fill<'a>(total: u64, roles: &[(&'a str, u64, u64)]) -> Vec<(&'a str, u64)> {
        let mut shares = Shares::default();
        shares.set_total(cpus(total));
        let (mut left, mut launches) = (total, Vec::new());
        loop {
            let share = |(role, ..): &&(&str, u64, u64)| shares.of(&Role::new(*role), |name| weight_in(roles, name));
            let (role, _, size) = roles.iter().min_by_key(share).expect("there are roles");
            if *size > left {
                return launches;
            }
            left -= size;
            shares.add(&Role::new(*role), &cpus(*size));
            launches.push((*role, *size));
        }
    }

    /// What the tasks of some roles use.
    fn used_by(launches: &[(&str, u64)], is_included: impl Fn(&str) -> bool) -> u64 {
        launches.iter().filter(|(role, _)| is_included(role)).map(|(_, size)| size).sum()
    }

    #[test]
    fn equal_weights_get_equal_shares_and_double_weight_a_double_share() {
        let check = |total: u64, roles: &[(&str, u64, u64)], expected: &[u64]| {
            let launches = fill(total, roles);
            let used: Vec<u64> = roles.iter().map(|(role, ..)| used_by(&launches, |name| name == *role)).collect();
            assert_eq!(used, expected, "{roles:?}");
        };
        check(10_000, &[("apps", 1000, 100), ("jobs", 1000, 100)], &[5000, 5000]);
        check(12_000, &[("apps", 2000, 100), ("jobs", 1000, 100)], &[8000, 4000]);
        check(10_000, &[("apps", 1000, 1000), ("jobs", 1000, 10)], &[5000, 5000]);
        // `eng` and `jobs` get a half each. The own tasks of `eng` compete with its subroles.
        let roles = [("jobs", 1000, 100), ("eng", 1000, 100), ("eng/web", 2000, 100), ("eng/api", 1000, 100)];
        check(16_000, &roles, &[8000, 2000, 4000, 2000]);
        let roles = [("eng/web/a", 1000, 100), ("eng/web/b", 1000, 100), ("eng/api", 1000, 100)];
        check(10_000, &roles, &[2500, 2500, 5000]);
    }

    #[test]
    fn a_guaranteed_role_comes_first_and_an_idle_subrole_before_its_parent() {
        let mut shares = Shares::default();
        shares.set_total(cpus(100));
        let [eng, web, jobs] = ["eng", "eng/web", "jobs"].map(Role::new);
        let of = |shares: &Shares, role: &Role| shares.of(role, |_| 1000);
        shares.add(&eng, &cpus(20));
        shares.add(&jobs, &cpus(10));
        assert!(of(&shares, &jobs) < of(&shares, &web) && of(&shares, &web) < of(&shares, &eng));
        assert!(of(&shares, &eng).guaranteed() < of(&shares, &jobs) && Share::default() < of(&shares, &jobs).guaranteed());
        // Without the tasks of its parent, the subrole would be next.
        assert!(shares.of_without(&web, &eng, &cpus(20), |_| 1000) < of(&shares, &jobs));
        shares.remove(&eng, &cpus(20));
        shares.remove(&jobs, &cpus(10));
        assert!(shares.used.is_empty());
    }

    proptest! {
        /// No role is behind another by more than the last task that the other got.
        #[test]
        fn nobody_is_left_behind(
            total in 1000u64..100_000,
            roles in prop::collection::vec((1u64..4, 1u64..500), 1..5),
        ) {
            let names = ["a", "b", "c", "d"];
            let roles: Vec<_> = roles.iter().zip(names).map(|((weight, size), name)| (name, weight * 1000, *size)).collect();
            check_siblings(&fill(total, &roles), &roles.iter().map(|(name, weight, _)| (*name, *weight)).collect::<Vec<_>>())?;
        }

        /// The same holds for the subtrees at each level of a tree.
        #[test]
        fn nobody_is_left_behind_in_a_tree(
            total in 1000u64..100_000,
            roles in prop::collection::vec((1u64..4, 1u64..500), 7),
        ) {
            let names = ["a", "a/x", "a/y", "a/y/1", "a/y/2", "b", "c/1"];
            let roles: Vec<_> = roles.iter().zip(names).map(|((weight, size), name)| (name, weight * 1000, *size)).collect();
            let launches = fill(total, &roles);
            // A name with a dot means the role without its subroles. Their weight is the default.
            for siblings in [&["a", "b", "c"][..], &["a.", "a/x", "a/y"], &["a/y.", "a/y/1", "a/y/2"]] {
                check_siblings(&launches, &siblings.iter().map(|name| (*name, weight_in(&roles, name))).collect::<Vec<_>>())?;
            }
        }
    }

    /// `siblings`: names and weights.
    fn check_siblings(launches: &[(&str, u64)], siblings: &[(&str, u64)]) -> Result<(), TestCaseError> {
        let includes = |sibling: &str, role: &str| match sibling.strip_suffix('.') {
            Some(own) => role == own,
            None => Role::new(role).is_within(&Role::new(sibling)),
        };
        let by_weight = |used: u64, weight: u64| used * 1_000_000 / weight;
        let used = |sibling: &str| used_by(launches, |role| includes(sibling, role));
        let least = siblings.iter().map(|(name, weight)| by_weight(used(name), *weight)).min().unwrap();
        for (name, weight) in siblings {
            let last = launches.iter().rev().find(|(role, _)| includes(name, role)).map_or(0, |(_, size)| *size);
            let before_last = by_weight(used(name) - last, *weight);
            prop_assert!(before_last <= least + 1, "{name} is ahead of others: {launches:?}");
        }
        Ok(())
    }
}

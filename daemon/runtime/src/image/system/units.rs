//! The units of a system as `systemctl show` prints them, and what they mean for its task. No I/O.
//!
//! Only the *watched* units count: the services and sockets that [`TARGET`] pulls in, without systemd's own. So a failed backup, which a timer has started,
//! ends nothing. `systemctl is-system-running` would call that system degraded, and one whose service keeps crashing running.

use drover_core::model::tasks::system::Condition;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The unit that a boot reaches.
pub(super) const TARGET: &str = "multi-user.target";

/// What [`parse`] reads.
pub(super) const PROPERTIES: &str = "Id,LoadState,ActiveState,SubState,Result,ExecMainStatus,Job,ConditionTimestampMonotonic,AssertTimestampMonotonic,AssertResult,Wants,Requires,BindsTo";

/// Most units that are watched, and most whose failures are remembered.
pub(super) const UNITS_MAX: usize = 1024;

/// A service keeps crashing if it has failed this often within that time.
const CRASHES: (usize, Duration) = (5, Duration::from_secs(600));

/// How long a service must run after a failure before it counts as up.
const RECOVERY: Duration = Duration::from_secs(5);

/// The state of a unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Unit {
    pub(super) id: String,
    /// Such as `loaded`, `not-found` and `masked`.
    pub(super) load: String,
    pub(super) active: String,
    pub(super) sub: String,
    pub(super) result: String,
    pub(super) exit_status: u8,
    pub(super) has_job: bool,
    /// Whether systemd has begun to start it, which it does by testing its conditions.
    was_tried: bool,
    fails_assertion: bool,
    /// The units that it pulls in, as far as they are watched, each with whether it is required.
    needs: Vec<(String, bool)>,
}

impl Unit {
    /// Whether it has failed, and systemd will not restart it.
    pub(super) fn has_failed(&self) -> bool {
        self.active == "failed" && !self.will_restart()
    }

    /// Whether it does not run, and is not about to.
    pub(super) fn is_over(&self) -> bool {
        !self.has_job
            && !self.will_restart()
            && (["inactive", "failed"].contains(&self.active.as_str()) || self.sub == "exited")
    }

    pub(super) fn will_restart(&self) -> bool {
        self.sub.contains("auto-restart")
    }

    /// Why the boot has not started it, unless that is as its author meant it: it is masked, optional, or skipped by a condition.
    fn why_unstarted(&self, all: &[Self]) -> Option<String> {
        let is_required = |other: &Self| self.needs.contains(&(other.id.clone(), true));
        Some(match self.load.as_str() {
            _ if self.active != "inactive" => return None,
            "bad-setting" | "error" => "its unit file is invalid, as with no or several ExecStart".to_owned(),
            "not-found" | "masked" => return None,
            _ if self.was_tried => self.fails_assertion.then(|| "one of its assertions has failed".to_owned())?,
            _ => match all.iter().find(|other| other.load != "loaded" && is_required(other)) {
                Some(other) => format!("it requires {} ({})", other.id, other.load),
                None => "a unit that it requires has failed, or the order of units has a cycle".to_owned(),
            },
        })
    }

    /// How it has failed, such as `exit-code 3`.
    pub(super) fn failure(&self) -> String {
        match self.result.as_str() {
            "exit-code" | "signal" if self.exit_status != 0 => format!("{} {}", self.result, self.exit_status),
            other => other.to_owned(),
        }
    }
}

/// Reads the output of `systemctl show`.
pub(super) fn parse(output: &str) -> Vec<Unit> {
    let read = |block: &str| {
        let (mut unit, mut was_asserted) = (Unit::default(), false);
        for (name, value) in block.lines().filter_map(|line| line.split_once('=')) {
            match name {
                "Id" => unit.id = value.to_owned(),
                "LoadState" => unit.load = value.to_owned(),
                "ConditionTimestampMonotonic" => unit.was_tried = value != "0",
                "AssertTimestampMonotonic" => was_asserted = value != "0",
                "AssertResult" => unit.fails_assertion = value == "no",
                "ActiveState" => unit.active = value.to_owned(),
                "SubState" => unit.sub = value.to_owned(),
                "Result" => unit.result = value.to_owned(),
                "ExecMainStatus" => unit.exit_status = value.parse().unwrap_or(0),
                "Job" => unit.has_job = !value.is_empty(),
                "Wants" | "Requires" | "BindsTo" => {
                    // A name with a backslash is quoted as for a shell.
                    let names = value.split(' ').map(|name| name.trim_matches('"').replace("\\\\", "\\"));
                    unit.needs.extend(names.filter(|other| is_watched(other)).map(|other| (other, name != "Wants")));
                }
                _ => {}
            }
        }
        Unit { fails_assertion: unit.fails_assertion && was_asserted, ..unit }
    };
    output.split("\n\n").map(read).filter(|unit| !unit.id.is_empty()).collect()
}

fn is_watched(name: &str) -> bool {
    let is_of_systemd = name.starts_with("systemd-") || ["basic.target", "sysinit.target"].contains(&name);
    !is_of_systemd && [".service", ".socket", ".target"].iter().any(|kind| name.ends_with(kind))
}

/// The names that [`TARGET`] leads to through these units, with itself.
pub(super) fn watched(units: &[Unit]) -> BTreeSet<String> {
    let (mut found, mut open) = (BTreeSet::new(), vec![TARGET]);
    while let Some(name) = open.pop().filter(|_| found.len() < UNITS_MAX) {
        if found.insert(name.to_owned()) {
            open.extend(
                units.iter().filter(|unit| unit.id == name).flat_map(|unit| &unit.needs).map(|(name, _)| name.as_str()),
            );
        }
    }
    found
}

/// Why a task fails: a unit, and what it has done.
pub(super) type Failure = (String, String);

/// What is remembered between two looks at the units. Times are since the boot.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// The last failures of each unit, and the result of the last one.
    failures: BTreeMap<String, (Vec<Duration>, String)>,
    /// When each unit was last known to be down after a failure.
    down_at: BTreeMap<String, Duration>,
    /// The units that were told to stop, and not started since. It is no crash if they fail in that.
    stopped: BTreeSet<String>,
    has_booted: bool,
}

impl Watch {
    pub(super) fn record_failure(&mut self, unit: String, result: String, now: Duration) {
        self.failures.retain(|_, (times, _)| times.last().is_some_and(|last| *last + CRASHES.1 > now));
        if self.failures.len() < UNITS_MAX && !self.stopped.contains(&unit) {
            let (times, last) = self.failures.entry(unit).or_default();
            times.drain(..times.len().saturating_sub(CRASHES.0 - 1));
            times.push(now);
            *last = result;
        }
    }

    pub(super) fn record_stop(&mut self, unit: String) {
        if self.stopped.len() < UNITS_MAX {
            self.stopped.insert(unit);
        }
    }

    pub(super) fn record_start(&mut self, unit: &str) {
        self.stopped.remove(unit);
    }

    /// Removes the service of a job from `units`, unless its failure keeps a crashed service from restarting.
    pub(super) fn leave_to_job(&self, units: &mut Vec<Unit>, name: &str) {
        let is_needed = units.iter().any(|unit| {
            let is_stuck = !unit.has_job && (unit.active == "inactive" || unit.sub == "auto-restart-queued");
            is_stuck && self.failures.contains_key(&unit.id) && unit.needs.contains(&(name.to_owned(), true))
        });
        units.retain(|unit| unit.id != name || (is_needed && unit.has_failed()));
    }

    /// Judges the watched units. [`Condition::Runs`] has no ports.
    pub(super) fn judge(&mut self, units: &[Unit], now: Duration) -> Result<Condition, Failure> {
        let services = || units.iter().filter(|unit| !unit.id.ends_with(".target"));
        self.down_at.retain(|_, at| *at + RECOVERY > now);
        for unit in services().filter(|unit| !self.stopped.contains(&unit.id)) {
            let (times, result) = self.failures.get(&unit.id).map_or((&[][..], ""), |(times, result)| (times, result));
            // The journal may not have reported yet that it was told to stop. Then the next look decides.
            if unit.has_failed() && (!self.has_booted || !times.is_empty() || self.down_at.contains_key(&unit.id)) {
                return Err((unit.id.clone(), format!("has failed ({})", unit.failure())));
            }
            if times.iter().filter(|at| **at + CRASHES.1 > now).count() >= CRASHES.0 {
                return Err((unit.id.clone(), format!("keeps crashing ({result})")));
            }
            let is_down = unit.has_failed()
                || (unit.will_restart() && unit.result != "success")
                || (unit.active == "activating" && !unit.will_restart() && self.down_at.contains_key(&unit.id));
            if let Some(at) = if is_down { Some(now) } else { times.last().copied().filter(|at| *at + RECOVERY > now) } {
                self.down_at.entry(unit.id.clone()).and_modify(|known| *known = at.max(*known)).or_insert(at);
            }
        }
        if let Some(unit) = self.down_at.keys().next() {
            return Ok(Condition::Recovers(unit.clone()));
        }
        if !self.has_booted {
            if units.iter().any(|unit| unit.has_job) {
                let starting = services().filter(|unit| unit.active == "activating").map(|unit| &unit.id).take(3).join(", ");
                return Ok(Condition::Waits(if starting.is_empty() { TARGET.to_owned() } else { starting }));
            }
            let mut needed = services().chain(units.iter().filter(|unit| unit.id == TARGET));
            if let Some((unit, why)) = needed.find_map(|unit| Some((unit, unit.why_unstarted(units)?))) {
                return Err((unit.id.clone(), format!("was not started, because {why}")));
            }
            self.has_booted = true;
        }
        Ok(Condition::Runs(BTreeSet::new()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// A system whose only service has this state, with a start job if it is in `start`.
    fn system(state: &str) -> Vec<Unit> {
        let [active, sub, result] = state.split(' ').collect_array().unwrap();
        let job = if sub == "start" { "7" } else { "" };
        parse(&format!(
            "Id={TARGET}\nActiveState=active\nJob=\n\nResult={result}\nExecMainStatus=3\nId=a.service\nActiveState={active}\nSubState={sub}\nJob={job}\nConditionTimestampMonotonic=1\n"
        ))
    }

    fn judged(watch: &mut Watch, state: &str, seconds: u64) -> String {
        watch
            .judge(&system(state), at(seconds))
            .map_or_else(|(unit, what)| format!("{unit} {what}"), |condition| condition.to_string())
    }

    #[test]
    fn a_boot_waits_for_its_services() {
        for (state, expect) in [
            ("active running success", ""),
            ("inactive dead success", ""),
            ("activating auto-restart success", ""),
            ("activating start success", "its system waits for a.service"),
            ("activating auto-restart exit-code", "its system restarts a.service"),
            ("failed failed-before-auto-restart exit-code", "its system restarts a.service"),
            ("failed failed exit-code", "a.service has failed (exit-code 3)"),
        ] {
            assert_eq!(judged(&mut Watch::default(), state, 1), expect, "{state}");
        }
    }

    #[test]
    fn a_boot_fails_if_it_has_left_out_a_service_by_mistake() {
        for (lines, expect) in [
            ("LoadState=masked", ""),
            ("ConditionTimestampMonotonic=1\nAssertResult=no\nAssertTimestampMonotonic=0", ""),
            ("ConditionTimestampMonotonic=1\nAssertResult=no\nAssertTimestampMonotonic=1", "one of its assertions"),
            ("LoadState=bad-setting", "its unit file is invalid"),
            ("Requires=b.service", "it requires b.service (not-found)"),
            ("Wants=b.service", "has a cycle"),
        ] {
            let units = parse(&format!(
                "Id=b.service\nActiveState=inactive\nLoadState=not-found\n\nId=a.service\nActiveState=inactive\nLoadState=loaded\n{lines}"
            ));
            let why = Watch::default().judge(&units, at(1)).err().unwrap_or_default().1;
            assert!(why.contains(expect) && why.is_empty() == expect.is_empty(), "{lines}: {why}");
        }
    }

    #[test]
    fn a_failure_in_a_requested_stop_is_no_crash() {
        let (mut watch, failed) = (Watch::default(), "failed failed exit-code");
        assert_eq!(judged(&mut watch, "active running success", 1), "");
        assert_eq!(judged(&mut watch, failed, 2), "its system restarts a.service");
        watch.record_stop("a.service".into());
        watch.record_failure("a.service".into(), "exit-code".into(), at(2));
        assert_eq!(judged(&mut watch, failed, 9), "");
        watch.record_start("a.service");
        assert_eq!(judged(&mut watch, failed, 10), "its system restarts a.service");
        assert_eq!(judged(&mut watch, failed, 11), "a.service has failed (exit-code 3)");
    }

    #[test]
    fn a_service_recovers_from_a_crash_but_not_from_five_in_ten_minutes() {
        let mut watch = Watch::default();
        for start in (0..10).map(|round| round * 200).chain([1850]) {
            watch.record_failure("a.service".into(), "signal".into(), at(start));
            assert_eq!(judged(&mut watch, "active running success", start + 1), "its system restarts a.service");
            assert_eq!(judged(&mut watch, "active running success", start + 6), "");
        }
        watch.record_failure("a.service".into(), "oom-kill".into(), at(1900));
        assert_eq!(judged(&mut watch, "active running success", 1901), "a.service keeps crashing (oom-kill)");
    }

    #[test]
    fn only_what_the_target_pulls_in_is_watched() {
        let units = parse(
            "Id=multi-user.target\nRequires=basic.target\nWants=\"a\\\\x2db.service\" db.target systemd-logind.service b.timer\n\n\
             Id=db.target\nBindsTo=db.service\n\nId=db.service\nRequires=db.target system.slice\n\nId=old.service\nWants=x.service\n",
        );
        assert_eq!(watched(&units).iter().join(" "), "a\\x2db.service db.service db.target multi-user.target");
    }

    #[test]
    fn the_service_of_a_job_only_counts_if_it_keeps_another_down() {
        let mut watch = Watch::default();
        watch.record_failure("a.service".into(), "signal".into(), at(1));
        for (state, left) in [("active", 1), ("inactive", 2)] {
            let mut units =
                parse(&format!("Id=a.service\nActiveState={state}\nRequires=b.service\n\nId=b.service\nActiveState=failed"));
            watch.leave_to_job(&mut units, "b.service");
            assert_eq!(units.len(), left);
        }
    }
}

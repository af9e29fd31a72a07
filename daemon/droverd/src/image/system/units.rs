//! The units of a system as `systemctl show` prints them, and what they mean for its task. No I/O.
//!
//! Only the *watched* units count: the services that [`TARGET`] pulls in, without systemd's own. So a failed backup, which a timer has started,
//! ends nothing. `systemctl is-system-running` would call that system degraded, and one whose service keeps crashing running.

use drover_core::model::system::Condition;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The unit that a boot reaches.
pub(super) const TARGET: &str = "multi-user.target";

/// What [`parse`] reads.
pub(super) const PROPERTIES: &str = "Id,LoadState,ActiveState,SubState,Result,ExecMainStatus,Job,Wants,Requires,BindsTo";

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
    pub(super) is_loaded: bool,
    pub(super) active: String,
    pub(super) sub: String,
    pub(super) result: String,
    pub(super) exit_status: u8,
    pub(super) has_job: bool,
    /// The services and targets that it pulls in, as far as they are watched.
    needs: Vec<String>,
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
        let mut unit = Unit::default();
        for (name, value) in block.lines().filter_map(|line| line.split_once('=')) {
            match name {
                "Id" => unit.id = value.to_owned(),
                "LoadState" => unit.is_loaded = value == "loaded",
                "ActiveState" => unit.active = value.to_owned(),
                "SubState" => unit.sub = value.to_owned(),
                "Result" => unit.result = value.to_owned(),
                "ExecMainStatus" => unit.exit_status = value.parse().unwrap_or(0),
                "Job" => unit.has_job = !value.is_empty(),
                "Wants" | "Requires" | "BindsTo" => {
                    // A name with a backslash is quoted as for a shell.
                    let names = value.split(' ').map(|name| name.trim_matches('"').replace("\\\\", "\\"));
                    unit.needs.extend(names.filter(|name| is_watched(name)));
                }
                _ => {}
            }
        }
        unit
    };
    output.split("\n\n").map(read).filter(|unit| !unit.id.is_empty()).collect()
}

fn is_watched(name: &str) -> bool {
    let is_of_systemd = name.starts_with("systemd-") || ["basic.target", "sysinit.target"].contains(&name);
    !is_of_systemd && (name.ends_with(".service") || name.ends_with(".target"))
}

/// The names that [`TARGET`] leads to through these units, with itself.
pub(super) fn watched(units: &[Unit]) -> BTreeSet<String> {
    let (mut found, mut open) = (BTreeSet::new(), vec![TARGET]);
    while let Some(name) = open.pop().filter(|_| found.len() < UNITS_MAX) {
        if found.insert(name.to_owned()) {
            open.extend(units.iter().filter(|unit| unit.id == name).flat_map(|unit| &unit.needs).map(String::as_str));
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
    /// The units whose start was cancelled because of another one.
    unstarted: BTreeSet<String>,
    booted_at: Option<Duration>,
}

impl Watch {
    pub(super) fn record_failure(&mut self, unit: String, result: String, now: Duration) {
        self.failures.retain(|_, (times, _)| times.last().is_some_and(|last| *last + CRASHES.1 > now));
        if self.failures.len() < UNITS_MAX {
            let (times, last) = self.failures.entry(unit).or_default();
            times.drain(..times.len().saturating_sub(CRASHES.0 - 1));
            times.push(now);
            *last = result;
        }
    }

    pub(super) fn record_unstarted(&mut self, unit: String, now: Duration) {
        if self.is_booting(now) && self.unstarted.len() < UNITS_MAX {
            self.unstarted.insert(unit);
        }
    }

    /// The journal may report the last events of a boot after it.
    fn is_booting(&self, now: Duration) -> bool {
        self.booted_at.is_none_or(|at| now < at + RECOVERY)
    }

    /// Judges the watched units. [`Condition::Runs`] has no ports.
    pub(super) fn judge(&mut self, units: &[Unit], now: Duration) -> Result<Condition, Failure> {
        let services = || units.iter().filter(|unit| unit.id.ends_with(".service"));
        self.down_at.retain(|_, at| *at + RECOVERY > now);
        for unit in services() {
            let (times, result) = self.failures.get(&unit.id).map_or((&[][..], ""), |(times, result)| (times, result));
            if unit.has_failed() {
                return Err((unit.id.clone(), format!("has failed ({})", unit.failure())));
            }
            if times.iter().filter(|at| **at + CRASHES.1 > now).count() >= CRASHES.0 {
                return Err((unit.id.clone(), format!("keeps crashing ({result})")));
            }
            let is_down = (unit.will_restart() && unit.result != "success")
                || (unit.active == "activating" && !unit.will_restart() && self.down_at.contains_key(&unit.id));
            if let Some(at) = if is_down { Some(now) } else { times.last().copied().filter(|at| *at + RECOVERY > now) } {
                self.down_at.entry(unit.id.clone()).and_modify(|known| *known = at.max(*known)).or_insert(at);
            }
        }
        if let Some(unit) = self.down_at.keys().next() {
            return Ok(Condition::Recovers(unit.clone()));
        }
        if self.is_booting(now) {
            if self.booted_at.is_none() && units.iter().any(|unit| unit.has_job) {
                let starting = services().filter(|unit| unit.active == "activating").map(|unit| &unit.id).take(3).join(", ");
                return Ok(Condition::Waits(if starting.is_empty() { TARGET.to_owned() } else { starting }));
            }
            let is_missing = |unit: &&Unit| {
                unit.active == "inactive"
                    && !unit.has_job
                    && (self.unstarted.contains(&unit.id) || (unit.id == TARGET && self.booted_at.is_none()))
            };
            if let Some(unit) = units.iter().find(is_missing) {
                return Err((unit.id.clone(), "was not started, because a unit that it requires has failed".to_owned()));
            }
            self.booted_at.get_or_insert(now);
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
            "Id={TARGET}\nActiveState=active\nJob=\n\nResult={result}\nExecMainStatus=3\nId=a.service\nActiveState={active}\nSubState={sub}\nJob={job}\n"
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
        let mut watch = Watch::default();
        watch.record_unstarted("a.service".into(), at(0));
        assert!(judged(&mut watch, "inactive dead success", 1).starts_with("a.service was not started"));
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
}

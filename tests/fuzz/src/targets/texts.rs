//! Targets for the configuration and for short texts in paths, headers, bodies and files.

use crate::fixture::NOW;
use drover_api::request_id::RequestId;
use drover_api::v2::selector::Selector;
use drover_core::model::ids::{AppId, GroupId, JobName, RunId, TaskId};
use drover_core::model::jobs::schedule;
use drover_core::model::tasks::resources::Pool;
use drover_core::model::time::Timestamp;
use drover_core::node::unit::{is_unit_of_a_task, sandbox_directory, unit_name};
use drover_pki::JoinToken;
use droverd::config::{Config, ConfigError, Machine};
use std::path::Path;
use std::time::{Duration, Instant};

/// The configuration is rejected with all errors and their paths, or all its times are valid for timers.
pub(super) fn configuration(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let machine = Machine { host: "n1", identity: &|_, _| Ok(None) };
    let config = match Config::parse(text, &machine, Path::new("drover.toml")) {
        Ok(config) => config,
        Err(ConfigError::Invalid { errors, .. }) => {
            assert!(!errors.is_empty(), "rejected without an error");
            // A key in TOML can be empty. Then the path is empty, too.
            assert!(errors.iter().all(|error| !error.reason.is_empty()), "{errors:?}");
            return;
        }
        Err(error) => {
            assert!(error.to_string().contains("drover.toml"));
            return;
        }
    };
    if let Some(master) = config.master {
        let timer = |span: Duration| Instant::now().checked_add(span * 10).expect("the time is valid for a timer");
        timer(master.heartbeat_interval);
        timer(master.election_timeout);
        timer(master.agent_timeout.to_duration());
        timer(master.agent_heartbeat.to_duration());
        for span in
            [master.limits.head_timeout, master.limits.body_timeout, master.limits.idle_timeout, master.limits.stall_timeout]
        {
            timer(span);
        }
    }
    if let Some(agent) = config.agent {
        assert!(config.data_dir.is_absolute() && agent.data_dir == config.data_dir, "the data directory is not valid");
    }
}

/// The slots of a valid schedule increase, and it can be printed and parsed again.
pub(super) fn schedule(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let (text, zone) = text.split_once('\n').unwrap_or((text, ""));
    let read = match schedule::parse(text, zone, NOW) {
        Ok(read) => read,
        Err(errors) => {
            assert!(!errors.is_empty() && errors.iter().all(|error| !error.reason.is_empty()), "{errors:?}");
            return;
        }
    };
    let written = serde_json::to_vec(&read).expect("a schedule can be written");
    assert_eq!(serde_json::from_slice::<schedule::Schedule>(&written).expect("a written schedule can be parsed"), read);
    let mut last: Option<Timestamp> = None;
    let mut next = read.slot_at_or_after(NOW);
    for _ in 0..6 {
        let Some(slot) = next else { break };
        assert!(slot >= NOW && last.is_none_or(|last| last < slot), "{last:?} is followed by {slot:?}");
        assert_eq!(read.latest_slot_at_or_before(slot), Some(slot), "a slot is the latest at its own time");
        assert_eq!(read.slot_at_or_after(slot), Some(slot), "a slot is the first at its own time");
        let rest = read.remaining_from(Some(slot), read.repeats());
        let again = schedule::parse(&rest, zone, NOW).unwrap_or_else(|errors| panic!("{rest:?} cannot be parsed: {errors:?}"));
        assert_eq!(again.slot_at_or_after(slot), Some(slot), "{rest:?} continues with another slot");
        (last, next) = (Some(slot), read.slot_after(slot));
    }
    for far in [i64::MIN, 0, i64::MAX] {
        read.slot_at_or_after(Timestamp(far));
        read.slot_after(Timestamp(far));
        read.latest_slot_at_or_before(Timestamp(far));
    }
}

/// Names of all kinds. A valid name is printed in the same form.
pub(super) fn names(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(app) = AppId::parse(text) {
        assert_eq!(AppId::parse(app.as_str()).as_ref(), Ok(&app), "an id is printed as it was given");
        assert!(app.segments().count() > 0 && app.group().contains(&app), "{app} must be in its group");
        check_task(&TaskId::of_app(&app, "1"));
    }
    if let Ok(group) = GroupId::parse(text) {
        assert_eq!(GroupId::parse(group.as_str()).as_ref(), Ok(&group), "an id is printed as it was given");
        let (mut above, mut steps) = (group.clone(), 0);
        while above != GroupId::root() {
            (above, steps) = (above.parent(), steps + 1);
            assert!(steps <= text.len(), "{group} must be below the root");
        }
        if let Ok(app) = AppId::resolve(text, &group) {
            assert_eq!(AppId::parse(app.as_str()), Ok(app));
        }
    }
    if let Ok(job) = JobName::parse(text) {
        assert_eq!(JobName::parse(job.as_str()).as_ref(), Ok(&job), "a name is printed as it was given");
        check_task(&TaskId::of_run(&job, NOW.0, 0));
        let run = RunId::of(&job, NOW.0);
        assert_eq!(RunId::parse(run.as_str()), Some(run), "a run's id is printed as it was given");
    }
    check_task(&TaskId::new(text));
    // Each text is the name of a pool.
    let pool = |text: &str| serde_json::from_value::<Pool>(text.into()).expect("a pool has a name");
    assert_eq!(pool(&pool(text).to_string()), pool(text), "a pool is printed as another one");
    if let Ok(selector) = Selector::parse(text) {
        let labels = std::collections::BTreeMap::from([("tier".to_owned(), "back".to_owned())]);
        assert_eq!(selector.matches(&labels), selector.matches(&labels));
    }
    if let Ok(token) = text.parse::<JoinToken>() {
        assert_eq!(token.to_string(), text.trim(), "a token is printed as it was given");
    }
    if let Some(at) = Timestamp::parse(text) {
        assert_eq!(Timestamp::parse(&at.to_string()), Some(at), "a time is printed as it was given");
    }
    if let Some(id) = RequestId::given(Some(text), Some(text)) {
        assert!(!id.as_str().is_empty() && id.as_str().bytes().all(|byte| byte.is_ascii_graphic()), "{id:?}");
    }
    if let Ok(span) = schedule::parse_duration(text) {
        assert!(span.to_duration() >= Duration::ZERO);
    }
    assert_eq!(
        drover_systemd::fuzzing::unit_of(&drover_systemd::fuzzing::path_of(text)).as_deref(),
        Some(text),
        "a unit's object path must lead back to its name"
    );
    drover_systemd::fuzzing::unit_of(text);
}

/// Checks that systemd accepts the task's unit name, and that its directory stays below drover's own.
fn check_task(task: &TaskId) {
    let unit = unit_name(task);
    assert!(is_unit_of_a_task(&unit), "{unit:?} must be recognised as the unit of a task");
    assert!(unit.len() <= 255, "{unit:?} is too long for systemd");
    assert!(
        unit.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":-_.\\@".contains(&byte)),
        "{unit:?} is not a valid unit name"
    );
    let directory = sandbox_directory(task);
    assert!(
        !directory.starts_with('/') && directory.split('/').all(|part| part != ".." && !part.contains('\0')),
        "{directory:?}"
    );
    assert!(directory.split('/').all(|part| part.len() <= 255), "{directory:?} is too long for a file system");
}

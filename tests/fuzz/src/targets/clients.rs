//! Targets for the HTTP API.

use crate::fixture::{self, NOW};
use crate::input::check_round_trip;
use drover_api::drover as api;
use drover_api::files::Given;
use drover_api::members::Search;
use drover_api::secret::reveal;
use drover_api::v2::app::App;
use drover_api::v2::definition::{AppUpdate, Mode, read_app, read_apps};
use drover_api::v2::embed::Embed;
use drover_api::{agent, chronos, v2};
use drover_core::model::apps::app;
use drover_core::model::apps::app_spec::task_spec;
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::tasks::task::TaskSpec;
use drover_core::model::time::Millis;
use drover_core::node::unit::{UnitsPerSlice, plan};
use drover_core::requests::job_change;
use drover_core::state::{ClusterState, Command};
use drover_master::inputs::{FuzzRequest, respond};
use serde_json::Value;

/// Maximum number of requests in one input.
const REQUESTS_MAX: usize = 8;

/// Sends requests to one cluster, one after the other. Each changes its state, and the leader places the new tasks.
pub(super) fn requests(bytes: &[u8]) {
    let mut state = fixture::cluster();
    let mut at = 0;
    for text in split(bytes, b"\n%%\n").take(REQUESTS_MAX) {
        let Some((head, body)) = split_head(text) else { continue };
        let mut head = head.split(|byte| *byte == b'\n');
        let mut line = head.next().unwrap_or_default().splitn(2, |byte| *byte == b' ');
        let (method, target) = (line.next().unwrap_or_default(), line.next().unwrap_or_default());
        let headers: Vec<(&[u8], &[u8])> =
            head.filter_map(|line| Some(line.split_at(line.iter().position(|byte| *byte == b':')?))).collect();
        let headers: Vec<(&[u8], &[u8])> = headers.into_iter().map(|(name, value)| (name, value[1..].trim_ascii())).collect();
        at += 1000;
        let now = fixture::after(at);
        let before = state.clone();
        let Some(response) = respond(FuzzRequest { method, target, headers: &headers, body }, &state, now.time) else {
            continue;
        };
        assert_eq!(state, before, "a response does not change the state");
        assert!((200..500).contains(&response.status), "status {}", response.status);
        assert!(!response.id.is_empty() && response.id.bytes().all(|byte| byte.is_ascii_graphic()), "id {:?}", response.id);
        if response.status >= 400 {
            check_rejection(&response.body);
            assert!(response.commands.is_empty(), "a rejected request has no commands");
        }
        for command in &response.commands {
            // Two kill commands of one request can be for the same task.
            let may_be_obsolete = matches!(command, Command::KillTask { .. });
            let applied = state.apply(command);
            assert!(may_be_obsolete || applied.result.is_ok(), "{command:?} is rejected: {:?}", applied.result);
        }
        fixture::lead(&mut state, now);
    }
    state.tasks.values().for_each(|task| check_unit(&task.id, &task.spec));
    check_state(&state);
}

fn split<'a>(bytes: &'a [u8], by: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    let mut rest = Some(bytes);
    std::iter::from_fn(move || {
        let all = rest?;
        match all.windows(by.len()).position(|window| window == by) {
            Some(at) => {
                rest = Some(&all[at + by.len()..]);
                Some(&all[..at])
            }
            None => rest.take(),
        }
    })
}

fn split_head(text: &[u8]) -> Option<(&[u8], &[u8])> {
    match text.windows(2).position(|window| window == b"\n\n") {
        Some(at) => Some((&text[..at], &text[at + 2..])),
        None => (!text.is_empty()).then_some((text, &[])),
    }
}

/// Checks that a rejection has a message, and that each of its errors has a path and a reason.
fn check_rejection(body: &[u8]) {
    let body: Value = serde_json::from_slice(body).expect("a rejection is JSON");
    let message = body.get("message").or(body.get("error")).and_then(Value::as_str).expect("a rejection has a message");
    assert!(!message.is_empty());
    let errors = body.get("details").or(body.get("faults")).and_then(Value::as_array);
    for error in errors.into_iter().flatten() {
        let path = error["path"].as_str().expect("an error has a path");
        assert!(path.starts_with('/'), "path {path:?}");
        let reasons = [&error["message"], &error["errors"][0]];
        assert!(reasons.iter().any(|reason| reason.as_str().is_some_and(|reason| !reason.is_empty())), "an error has a reason");
    }
}

/// Checks that the state equals its snapshot, and that every API can return all of it.
pub(super) fn check_state(state: &ClusterState) {
    let mut again: ClusterState =
        serde_json::from_slice(&drover_core::model::json::to_vec(state)).expect("a written state can be parsed");
    again.rebuild_indexes();
    assert_eq!(*state, again, "the state differs from its snapshot");
    let everything = Embed { tasks: true, counts: true, deployments: true, task_stats: true, ..Embed::one() };
    for record in state.apps.values() {
        drover_core::model::json::to_vec(&App::of(state, record, &everything, NOW));
    }
    for version in [chronos::Version::Two, chronos::Version::Three] {
        drover_core::model::json::to_vec(&chronos::jobs(state, version));
    }
}

/// Checks that a node can create a unit for the task, or rejects it with all reasons.
pub(super) fn check_unit(task: &TaskId, spec: &TaskSpec) {
    if let Err(errors) = plan(task, spec, &fixture::facts(), &UnitsPerSlice::new()) {
        assert!(!errors.is_empty(), "rejected without an error");
        assert!(errors.iter().all(|error| !error.property.is_empty() && !error.why.is_empty()), "{errors:?}");
    }
}

/// An app's definition. It is rejected with errors, or returned and parsed again as the same app.
pub(super) fn app(bytes: &[u8]) {
    let state = fixture::cluster();
    let current = |id: &AppId| state.apps.get(id).map(|record| &record.app);
    let document = match v2::parse(bytes) {
        Ok(document) => document,
        Err(error) => return check_error(&error),
    };
    let one = |mode| read_app(&document, None, mode, current, &mut Search::default()).map(|update| vec![update]);
    let list = |mode| read_apps(&document, mode, current, &mut Search::default());
    for read in [one(Mode::Full), one(Mode::Partial), list(Mode::Full), list(Mode::Partial)] {
        match read {
            Err(error) => check_error(&error),
            Ok(updates) => updates.iter().for_each(check_update),
        }
    }
}

fn check_error(error: &v2::Error) {
    assert!((400..500).contains(&error.status()), "status {}", error.status());
    let body = error.body();
    check_rejection(body.to_string().as_bytes());
    if error.status() == 422 {
        assert!(body["details"].as_array().is_some_and(|errors| !errors.is_empty()), "rejected without an error: {body}");
    }
}

fn check_update(update: &AppUpdate) {
    let AppUpdate::Definition(app) = update else { return };
    let embed = Embed { unit: true, ..Embed::default() };
    let shown = reveal(true, || serde_json::to_value(App::definition(app, &embed))).expect("an app can be written");
    let mut search = Search::default();
    let again = read_app(&shown, None, Mode::Full, |_| None, &mut search);
    assert_eq!(search.ignored, [], "a returned app has unknown members: {shown}");
    match again {
        Ok(AppUpdate::Definition(again)) => {
            // The state decides the version. The definition does not contain it.
            let (version, last_scaling_at) = (app.version, app.last_scaling_at);
            let again = app::App { version, last_scaling_at, last_config_change_at: app.last_config_change_at, ..*again };
            assert_eq!(again, **app, "the app is different after writing and parsing: {shown}");
        }
        other => panic!("an accepted app is rejected when it is parsed again: {other:?}: {shown}"),
    }
    let task = TaskId::of_app(&app.id, "1");
    let ports = vec![31000; app.ports.len()];
    check_unit(&task, &task_spec(app, &task, &ports, "n1"));
}

/// A job's definition, with the same checks as [`app`].
pub(super) fn chronos_job(bytes: &[u8]) {
    let state = fixture::cluster();
    for kind in [chronos::Kind::Scheduled, chronos::Kind::Dependent] {
        let job = match chronos::parse(bytes).and_then(|document| chronos::read_job(&document, kind, NOW)) {
            Ok(job) => job,
            Err(error) => {
                assert!((400..500).contains(&error.status()), "status {}", error.status());
                check_rejection(error.body("reason").to_string().as_bytes());
                continue;
            }
        };
        let mut with = state.clone();
        let Ok(put) = job_change::plan_put(&with, job.clone(), job_change::DefinitionRules::chronos(usize::MAX), NOW) else {
            continue;
        };
        let given = Given::in_definitions(&chronos::parse(bytes).ok());
        let mut unknown_hashes = v2::ValidationErrors::default();
        given.check_job(&job, &with, "", &mut unknown_hashes);
        if !unknown_hashes.is_empty() {
            continue;
        }
        let put = given.add_to(put, &with);
        fixture::apply(&mut with, &[put]);
        let entry = &with.jobs[&job.name];
        let show = |entry: &drover_core::state::JobEntry| {
            reveal(true, || serde_json::to_value(chronos::job(entry, chronos::Version::Three))).expect("a job can be written")
        };
        let shown = show(entry);
        match chronos::read_job(&shown, kind, NOW) {
            Ok(again) => {
                let again = show(&drover_core::state::JobEntry { job: again, record: entry.record.clone() });
                assert_eq!(again, shown, "the job is different after writing and parsing");
            }
            Err(error) => {
                panic!("an accepted job is rejected when it is parsed again: {error:?}: {shown}")
            }
        }
        for later in [0, 1000, 3_600_000, 366 * 24 * 3_600_000] {
            fixture::lead(&mut with, fixture::after(later));
        }
        check_state(&with);
    }
}

/// Request and response bodies of drover's own API.
pub(super) fn drover_api(bytes: &[u8]) {
    check_round_trip::<api::TokenRequest>(bytes);
    check_round_trip::<api::RunRequest>(bytes);
    check_round_trip::<api::Problem>(bytes);
    check_round_trip::<api::Status>(bytes);
    check_round_trip::<api::Apps>(bytes);
    check_round_trip::<api::AppDetail>(bytes);
    check_round_trip::<api::Nodes>(bytes);
    check_round_trip::<api::Tasks>(bytes);
    check_round_trip::<api::Jobs>(bytes);
    check_round_trip::<api::JobDetail>(bytes);
    check_round_trip::<api::Masters>(bytes);
    check_round_trip::<api::HeldState>(bytes);
    check_round_trip::<api::Why>(bytes);
    check_round_trip::<api::Token>(bytes);
    check_round_trip::<api::Event>(bytes);
    check_round_trip::<api::LogItem>(bytes);
    if let Some(line) = check_round_trip::<agent::LogLine>(bytes) {
        let entry = drover_core::model::json::to_vec(&api::LogItem::Entry(line.into()));
        assert!(check_round_trip::<api::LogItem>(&entry).is_some(), "a client can parse the entry");
    }
    for (method, target) in [("POST", "/drover/v1/tokens"), ("POST", "/drover/v1/jobs/backup/run")] {
        let request = FuzzRequest { method: method.as_bytes(), target: target.as_bytes(), headers: &[], body: bytes };
        let response = respond(request, &fixture::cluster(), NOW + Millis(1)).expect("the request is valid");
        if response.status >= 400 {
            check_rejection(&response.body);
        }
        fixture::apply(&mut fixture::cluster(), &response.commands);
    }
}

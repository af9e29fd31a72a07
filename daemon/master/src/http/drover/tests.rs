//! A small cluster of jobs, for tests.

mod files;

use drover_api::chronos::{Kind, read_job};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::job_change::{DefinitionRules, plan_put};
use drover_core::state::ClusterState;
use serde_json::{Value, json};

/// 2024-05-01T12:00:00Z, a Wednesday.
pub(crate) const NOW: Timestamp = Timestamp(1_714_564_800_000);

/// Creates jobs from names and parents (`a,b`). Jobs without parents run every hour.
pub(crate) fn cluster(jobs: &[(&str, &str)]) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    for (name, parents) in jobs {
        match *parents {
            "" => schedule(&mut state, name, "R//PT1H"),
            parents => define(
                &mut state,
                Kind::Dependent,
                &json!({"name": name, "command": "true", "parents": parents.split(',').collect::<Vec<_>>()}),
            ),
        }
    }
    state
}

/// Creates a job with a schedule, or changes its schedule.
pub(crate) fn schedule(state: &mut ClusterState, name: &str, schedule: &str) {
    define(state, Kind::Scheduled, &json!({"name": name, "command": "true", "schedule": schedule}));
}

fn define(state: &mut ClusterState, kind: Kind, definition: &Value) {
    let job = read_job(definition, kind, NOW).unwrap();
    let command = plan_put(state, job, DefinitionRules::chronos(10_000), NOW).unwrap();
    assert_eq!(state.apply(&command).result, Ok(()));
}

/// Lets a job fail one minute ago. Returns the time.
pub(crate) fn fail(state: &mut ClusterState, name: &str) -> Timestamp {
    let at = NOW - Millis::from_secs(60);
    let record = &mut state.jobs.get_mut(name).unwrap().record;
    (record.errors_since_success, record.last_error) = (1, Some(at));
    at
}

/// Applies a list of jobs as `drover apply` does.
pub(crate) fn apply(state: &mut ClusterState, jobs: Value) {
    let body = Value::from_iter([("jobs", jobs)]).to_string();
    for command in super::apply::plan_on(state, body.as_bytes(), NOW).unwrap().commands {
        assert_eq!(state.apply(&command).result, Ok(()));
    }
}

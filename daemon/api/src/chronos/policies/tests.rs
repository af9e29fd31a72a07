use crate::chronos::{Kind, Version, keep_own_members, read_applied, read_job};
use drover_core::model::jobs::job::{Job, JobRecord};
use drover_core::model::jobs::job_policies::Policies;
use drover_core::model::time::Timestamp;
use drover_core::state::JobEntry;
use serde_json::{Value, json};

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn with(mut document: Value, more: Value) -> Value {
    document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    document
}

fn document(more: Value) -> Value {
    with(json!({"name": "a", "command": "true"}), more)
}

fn applied(document: Value) -> Job {
    let (mut jobs, errors) = read_applied(&[document], NOW);
    assert!(errors.is_empty(), "{errors:?}");
    jobs.remove(0).job
}

fn shown(job: &Job) -> Value {
    let entry = JobEntry { job: job.clone(), record: JobRecord { next: job.slot_after(NOW), ..JobRecord::default() } };
    serde_json::to_value(crate::chronos::job(&entry, Version::Three)).unwrap()
}

fn all() -> Job {
    applied(document(json!({
        "schedule": ["R/2024-01-01T00:00:00Z/P1D", "0 13 * * *"], "missed": "all", "missedMax": 5, "startDeadline": "10min",
        "overlap": "replace", "retryBackoff": 1.5, "retryDelayMax": "2h", "disableAfter": 3, "pools": {"db": 2}, "spread": "90s",
        "everyNode": true, "async": true, "dataProcessingJobType": true,
    })))
}

#[test]
fn policies_are_shown_and_can_be_applied_again() {
    let job = all();
    let expect = json!({
        "schedule": "R/2024-01-01T00:00:00Z/P1D", "schedules": ["R/2024-01-01T00:00:00Z/P1D", "0 13 * * *"], "missed": "all",
        "missedMax": 5, "startDeadline": "PT10M", "overlap": "replace", "retryBackoff": 1.5, "retryDelayMax": "PT2H",
        "disableAfter": 3, "pools": {"db": 2}, "spread": "PT1M30S", "everyNode": true, "async": true, "dataProcessingJobType": true,
    });
    assert_eq!(with(shown(&job), expect), shown(&job));
    assert_eq!(applied(shown(&job)), job);
    let child = applied(document(json!({"parents": ["b"], "runOn": "failure", "overlap": "allow", "concurrent": false})));
    assert_eq!((&shown(&child)["runOn"], &shown(&child)["concurrent"]), (&json!("failure"), &json!(true)));
    let defaults =
        json!({"parents": [], "missed": "latest", "overlap": "wait", "retryBackoff": 1, "spread": "0s", "runOn": "success"});
    assert_eq!(*applied(document(defaults)).policies, Policies::default());
}

#[test]
fn all_errors_of_policies_are_reported_together() {
    for (more, expect) in [
        (
            json!({"parents": ["b"], "missed": "skip", "startDeadline": "1min", "spread": "1min", "name": "a b"}),
            "missed name spread startDeadline",
        ),
        (json!({"runOn": "always", "concurrent": true, "overlap": "skip", "missedMax": 3}), "missedMax overlap runOn"),
        (json!({"missed": "some", "missedMax": 3, "retryBackoff": 11, "retryDelayMax": "1h"}), "missed retryBackoff"),
        (
            json!({"missed": "all", "missedMax": 1001, "disableAfter": 0, "startDeadline": "0s"}),
            "disableAfter missedMax startDeadline",
        ),
        (json!({"missed": "skip", "epsilon": "0s", "retryDelayMax": "1h"}), "missed retryDelayMax"),
        (json!({"retryBackoff": 2, "retryDelayMax": "1s", "pools": {"a b": 1, "db": 0}}), "pools/a b pools/db retryDelayMax"),
        (json!({"everyNode": true, "volumes": [{"name": "v", "path": "v"}], "async": "perhaps"}), "async everyNode"),
        (json!({"schedule": ["R2//PT1H", "61 * * * *", "@daily", "@daily"]}), "schedule/0 schedule/1 schedule/3"),
        (json!({"schedule": ["@daily", "@hourly"], "scheduleTimeZone": "Mars"}), "scheduleTimeZone"),
        (json!({"schedule": vec!["@daily"; 17]}), "schedule"),
        (json!({"parents": [], "overlap": "skip", "retryBackoff": 2, "retryDelay": "0s"}), "overlap retryBackoff"),
        (json!({"everyNode": true, "constraints": [["hostname", "UNIQUE"]], "spread": "32d"}), "everyNode spread"),
        (json!({"schedule": []}), "schedule"),
        (json!({"schedule": "@weekly", "schedules": ["@daily", "@hourly"]}), "schedule"),
        (json!({"parents": ["b"], "schedules": ["@daily"]}), "schedules"),
    ] {
        let (_, errors) = read_applied(&[document(more)], NOW);
        let paths: Vec<&str> = errors.iter().map(|(path, _)| path.trim_start_matches("/jobs/0/")).collect();
        assert_eq!(paths.join(" "), expect, "{errors:?}");
    }
}

#[test]
fn chronos_api_ignores_what_it_ignored_before() {
    let more = json!({"overlap": 7, "missed": "never", "pools": [], "schedules": 1, "async": "", "dataProcessingJobType": []});
    assert_eq!(*read_job(&document(more), Kind::Scheduled, NOW).unwrap().policies, Policies::default());
}

#[test]
fn an_update_through_chronos_api_keeps_the_policies_that_still_apply() {
    let before = JobEntry { job: all(), record: JobRecord::default() };
    let update = |document: Value, kind| keep_own_members(read_job(&document, kind, NOW), &document, kind, &before, NOW);
    assert_eq!(update(shown(&before.job), Kind::Scheduled).unwrap(), before.job);
    let moved = update(with(shown(&before.job), json!({"scheduleTimeZone": "Asia/Tokyo"})), Kind::Scheduled).unwrap();
    assert_eq!(moved.policies.more_schedules[0].zone.name(), "Asia/Tokyo");
    let child = shown(&update(document(json!({"parents": ["b"], "concurrent": true})), Kind::Dependent).unwrap());
    assert_eq!((&child["pools"], &child["async"]), (&json!({"db": 2}), &json!(true)));
    assert_eq!(applied(child).policies.spread, None);
    let error = update(with(shown(&before.job), json!({"retryDelay": "PT3H"})), Kind::Scheduled).unwrap_err();
    assert!(error.to_string().starts_with("/retryDelayMax: "), "{error}");
}

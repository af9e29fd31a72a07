//! Applies files with notifiers.

use super::{Cluster, app, errors, job};
use drover_core::state::ClusterVersion;
use serde_json::{Value, json};

fn hook() -> Value {
    json!({"name": "ops", "webhook": "https://chat.example.org/hook"})
}

/// A job on request, unless it has parents.
fn notifying(name: &str, parents: &[&str], notify: &[&str]) -> Value {
    job(name, json!({"parents": parents, "notify": notify}))
}

#[test]
fn notifiers_come_and_go_with_the_files_of_their_owner() {
    let mut cluster = Cluster::new();
    let pager = |job: &str| json!({"name": "pager", "job": job});
    let web = app("/web", json!({"notify": ["ops", "pager"]}));
    let shop = json!({"owner": "shop", "apps": [web], "jobs": [notifying("page", &[], &["ops"])], "notifiers": [hook(), pager("page")]});
    let applied = cluster.apply_request(&shop).unwrap();
    assert_eq!((applied.notifiers.len(), applied.warnings), (2, vec![]));
    cluster.settle();
    assert_eq!(cluster.plan(&shop).unwrap().commands, []);

    let secret = json!({"secret": "/url"});
    for (request, expect) in [
        (json!({"apps": [app("/a", json!({"notify": ["opps"]}))]}), vec!["/apps/0/notify: there is no notifier opps: declare"]),
        (json!({"owner": "other", "notifiers": [hook()]}), vec!["/notifiers/0: belongs to shop"]),
        (json!({"notifiers": [pager("gone")]}), vec!["/notifiers/0/job: there is no job gone"]),
        (
            json!({"jobs": [job("a", json!({"parents": [], "ping": secret}))], "notifiers": [{"name": "b", "webhook": secret}]}),
            vec!["/jobs/0/ping: the secret /url does not exist", "/notifiers/0/webhook: the secret /url does not exist"],
        ),
        (json!({"jobs": [notifying("page", &[], &["pager"])]}), vec!["/jobs: jobs would notify each other without end"]),
        (
            json!({"jobs": [notifying("after", &["page"], &["pager"])], "notifiers": [pager("page")]}),
            vec!["/notifiers/0/job: jobs would notify each other without end: notifier pager runs page, which starts after,"],
        ),
        (
            json!({"jobs": [notifying("a", &[], &["pager"]), notifying("page", &[], &["b"])], "notifiers": [{"name": "b", "job": "a"}]}),
            vec!["/jobs: jobs would notify each other", "/notifiers/0/job: jobs would notify each other"],
        ),
        (json!({"owner": "shop", "notifiers": [pager("page")]}), vec!["/jobs: job page cannot be removed"]),
    ] {
        let found = errors(cluster.apply_request(&request).unwrap_err());
        let is_expected =
            found.len() == expect.len() && found.iter().zip(&expect).all(|(found, start)| found.starts_with(start));
        assert!(is_expected, "{request}: {found:#?}");
    }

    let applied = cluster.apply_request(&json!({"jobs": [notifying("other", &[], &["ops"])]})).unwrap();
    assert_eq!(applied.warnings, ["job other: it has neither a schedule nor parents, so it only runs on request"]);
    let found = errors(cluster.apply_request(&json!({"owner": "shop"})).unwrap_err());
    assert_eq!(found, ["/notifiers: notifier ops cannot be removed: take it out of `notify` of job other first"]);
    cluster.apply_request(&json!({"owner": "shop", "jobs": [notifying("other", &[], &[])]})).unwrap();
    assert!(cluster.state.notifiers.is_empty() && cluster.state.apps.is_empty());
}

#[test]
fn notifications_need_their_cluster_version() {
    let daily = "R/2030-01-01T00:00:00Z/P1D";
    for request in [
        json!({"notifiers": [hook()]}),
        json!({"apps": [app("/a", json!({"notifyAfter": 5}))]}),
        json!({"jobs": [job("a", json!({"schedule": daily, "ping": "https://example.org"}))]}),
        json!({"jobs": [notifying("a", &[], &[])]}),
    ] {
        let mut cluster = Cluster::new();
        assert!(cluster.plan(&request).is_ok(), "{request}");
        cluster.state.version = ClusterVersion(11);
        assert!(cluster.plan(&request).is_err(), "{request}");
    }
}

#[test]
fn a_path_that_covers_nothing_gets_a_warning() {
    let ops = json!({"name": "ops", "webhook": "https://chat.example.org/hook", "covers": ["/", "/etl", "/shop", "/shop/web", "/shpo"]});
    let request = json!({"apps": [app("/shop/web", json!({}))], "jobs": [job("load", json!({"schedule": "@daily", "group": "/etl"}))], "notifiers": [ops]});
    let warnings = Cluster::new().apply_request(&request).unwrap().warnings;
    assert_eq!(warnings, ["notifier ops covers nothing at /shpo: no app or job is at or below that path"]);
}

//! Tests of systems in definitions.

use crate::chronos::{self, Kind};
use crate::members::Search;
use crate::template::options::OptionsView;
use crate::v2::definition::{self, AppUpdate, Mode};
use crate::validation::ValidationErrors;
use drover_core::model::apps::app::App;
use drover_core::model::jobs::job::Job;
use drover_core::model::time::{Millis, Timestamp};
use serde_json::{Value, json};

const SYSTEM: &str = "/nix/store/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-git";

fn with(mut document: Value, more: &Value) -> Value {
    document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    document
}

fn only<T>((mut read, errors): (Vec<T>, ValidationErrors)) -> Result<T, Vec<String>> {
    if errors.is_empty() {
        Ok(read.remove(0))
    } else {
        Err(errors.iter().map(|(path, why)| format!("{path}: {why}")).collect())
    }
}

fn defined(update: AppUpdate) -> App {
    let AppUpdate::Definition(app) = update else { panic!("{update:?}") };
    *app
}

fn app(members: &Value) -> Result<App, Vec<String>> {
    only(definition::read_applied(&[with(json!({"id": "/git", "system": SYSTEM}), members)], |_| None)).map(defined)
}

fn job(members: &Value) -> Result<Job, Vec<String>> {
    let document = with(json!({"name": "dump", "schedule": "@daily"}), members);
    only(chronos::read_applied(&[document], Timestamp(0))).map(|applied| applied.job)
}

#[test]
fn a_system_gets_the_cluster_network_and_keeps_var() {
    let plain = app(&json!({})).unwrap();
    assert_eq!(plain.template().system(), Some(SYSTEM));
    assert_eq!((plain.resources.mem_bytes, plain.kill_grace), (512 << 20, Some(Millis(150_000))));
    assert!(plain.options.network.is_some());
    let volumes = |app: &App| json!(OptionsView::of_app(app))["volumes"].clone();
    assert_eq!(volumes(&plain), json!([{"name": "var", "path": "/var"}]));
    let stateless = app(&json!({"volumes": [], "mem": 64})).unwrap();
    assert_eq!(
        (volumes(&stateless), stateless.resources.mem_bytes),
        (json!([]), 64 << 20),
        "sent back, it must stay stateless"
    );
}

#[test]
fn a_partial_update_keeps_what_it_does_not_name() {
    let of_node = json!({"type": "MESOS", "volumes": [{"containerPath": "/srv", "hostPath": "/srv", "mode": "RO"}]});
    let before = app(&json!({"volumes": [], "mem": 64, "container": of_node})).unwrap();
    let update = |members: Value| {
        defined(
            definition::read_app(&members, Some(&before.id), Mode::Partial, |_| Some(&before), &mut Search::default()).unwrap(),
        )
    };
    assert_eq!(update(json!({"container": of_node})), before, "a client of Marathon does not know `system`");
    let mut expect = before.clone();
    expect.container.as_mut().unwrap().source.reference = format!("{SYSTEM}2");
    assert_eq!(update(json!({"system": format!("{SYSTEM}2")})), expect);
}

#[test]
fn other_apis_ignore_members_that_mean_something_else() {
    let document = json!({"name": "a", "command": "x", "system": "billing", "app": "crm", "service": 7});
    let job = chronos::read_job(&document, Kind::Scheduled, Timestamp(1_800_000_000_000)).unwrap();
    assert_eq!((job.container, &job.options.service), (None, &None));
}

#[test]
fn a_job_runs_a_service_of_an_app_or_of_its_own_system() {
    let of_app = job(&json!({"group": "/shop", "app": "db", "service": "dump"})).unwrap();
    assert_eq!(
        json!(OptionsView::of(of_app.template())),
        json!({"group": "/shop", "app": "/shop/db", "service": "dump.service"})
    );
    let own = job(&json!({"system": SYSTEM, "service": "dump"})).unwrap();
    assert_eq!(json!(OptionsView::of(own.template())), json!({"system": SYSTEM, "service": "dump.service"}));
}

#[test]
fn all_errors_are_reported_together() {
    let check = |errors: Vec<String>, expect: &[&str]| {
        let has = |part: &&str| errors.iter().any(|error| error.contains(part));
        assert!(errors.len() == expect.len() && expect.iter().all(has), "{errors:#?}");
    };
    let files = json!([{"path": "/run/systemd/x", "text": ""}, {"path": "/a", "text": "", "owner": "a b"}]);
    for (members, expect) in [
        (json!({"system": "/etc"}), &["/system: must be a whole path"][..]),
        (json!({"cmd": "x", "user": "git", "image": "a"}), &["'cmd'", "'user'", "'image'"]),
        (json!({"tty": true, "network": "none", "unit": {"KillSignal": "SIGINT"}}), &["'tty'", "'none'", "KillSignal"]),
        (json!({"container": {"docker": {"privileged": true}}}), &["'privileged'"]),
        (json!({"files": files, "volumes": [{"name": "a", "path": "/nix"}]}), &["/run/systemd/x", "USER:GROUP", "/nix/store"]),
        (json!({"beforeDeploy": {"cmd": "x"}, "sidecars": [{"name": "a", "cmd": "x"}]}), &["/beforeDeploy", "/sidecars(0)"]),
        (json!({"system": null, "cmd": "x", "files": [{"path": "a", "text": "", "owner": "a"}]}), &["needs 'system'"]),
    ] {
        check(app(&members).unwrap_err(), expect);
    }
    for (members, expect) in [
        (json!({"system": SYSTEM}), &["needs 'service'"][..]),
        (json!({"service": "dump"}), &["needs 'app' or 'system'"]),
        (json!({"app": "/git"}), &["/app: needs 'service'"]),
        (json!({"app": "/git", "service": "dump.timer", "group": "/shop"}), &["must be a service", "the job's group"]),
        (json!({"app": "/git", "service": "a", "cmd": "x", "env": {"A": "1"}}), &["a command", "variables"]),
    ] {
        check(job(&members).unwrap_err(), expect);
    }
}

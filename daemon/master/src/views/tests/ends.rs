//! What the views say about instances that have ended, and about disks without an agent.

use super::*;
use crate::http::drover::logs::on_removed_nodes;
use drover_api::drover::Why;
use drover_consensus::{Member, MemberRole, Space};
use drover_core::node::unit::{FIELD_APP, FIELD_TASK};
use drover_core::requests::definition_change;

impl Cluster {
    fn whole_why(&self, path: &str) -> Why {
        why::of_app(&self.state, &self.queue, &self.state.apps[path], self.now.time, &mut None)
    }

    fn first_task(&self) -> Task {
        self.state.tasks.values().next().unwrap().clone()
    }

    fn texts(&self) -> String {
        self.warnings().iter().map(text).collect()
    }
}

#[test]
fn an_exit_with_0_replaces_the_failure_before_it_and_has_the_notes_of_its_start() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/web", |_| {});
    cluster.run(10);
    cluster.record(&cluster.first_task(), TaskState::Failed, Reason::ExitCode, "exited with status 1", Health::default());
    cluster.run(5);
    let (task, health) = (cluster.first_task(), Health { start_notes: vec!["it runs as root".into()], ..Health::default() });
    cluster.record(&task, TaskState::Finished, Reason::Normal, "finished successfully", health);
    cluster.run(0);
    let end = format!("{} on n1: exited, but an app must keep running; at its start: it runs as root", task.id);
    let why = cluster.whole_why("/web");
    assert!(why.summary.ends_with(&format!("the last failure: {end}")), "{}", why.summary);
    assert_eq!(why.ends.iter().map(|end| end.attempts).collect::<Vec<_>>(), [Some(2), Some(1)]);
    assert!(cluster.texts().contains(&end[1..]), "{}", cluster.texts());
}

#[test]
fn no_rollback_is_advised_if_no_version_has_run() {
    let mut cluster = Cluster::new(&["n1"]);
    for mem in [1, 2] {
        cluster.put("/web", |app| (app.program, app.resources.mem_bytes) = (Program::Shell("false".into()), mem << 20));
        cluster.run(10);
    }
    assert_eq!(cluster.app("/web").1.unwrap().remedy.unwrap(), "drover logs /web");
}

#[test]
fn an_app_that_is_given_up_says_what_starts_it() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/web", |app| (app.program, app.backoff.restarts_max) = (Program::Shell("false".into()), Some(2)));
    cluster.run(600);
    let ((app, warning, _), why) = (cluster.app("/web"), cluster.whole_why("/web"));
    assert_eq!((app.state.label(), app.reason.as_deref()), ("failing", Some("exited with status 1, not started again")));
    assert_eq!((app.cells.failing, app.cells.starting, why.ends.len()), (1, 0, 3));
    let what = "its instance has failed and is not started again, because `restart` is always:2";
    let warning = warning.unwrap();
    assert_eq!((warning.message, warning.remedy.unwrap().as_str()), (format!("/web: {what}"), "drover apps restart /web"));
    assert!(why.summary.starts_with(what) && why.summary.ends_with("starts it again"), "{}", why.summary);
    assert_eq!(cluster.warnings().iter().map(|it| it.code.as_deref().unwrap()).collect::<Vec<_>>(), ["app_down"]);
}

#[test]
fn a_forced_stop_stays_a_hint_for_an_app_with_a_volume() {
    for has_volume in [true, false] {
        let mut cluster = with_database();
        cluster.put("/db", |app| app.options.volumes.retain(|_| has_volume));
        cluster.run(30);
        cluster.apply(Command::KillTask { task: cluster.first_task().id, why: "why".into(), at: cluster.now.time });
        let health = Health { is_stop_forced: true, ..Health::default() };
        cluster.record(&cluster.first_task(), TaskState::Killed, Reason::KillRequested, "late", health);
        cluster.run(30);
        assert_eq!(cluster.texts().contains("`taskKillGracePeriodSeconds`"), has_volume, "{}", cluster.texts());
        let why = cluster.whole_why("/db");
        assert_eq!(
            (why.ends[0].outcome.as_str(), why.ends[0].advice.is_some(), why.warnings.len()),
            ("killed", true, has_volume.into())
        );
    }
}

#[test]
fn every_volume_on_a_lost_node_is_named() {
    let mut cluster = with_database();
    cluster.put("/db", |app| {
        app.options.volumes.push(VolumeRequest { name: "log".into(), path: "log".into(), ..Default::default() })
    });
    cluster.run(30);
    cluster.cut.insert(AgentId::new("n1"));
    cluster.run(30);
    for text in [cluster.texts(), cluster.whole_why("/db").summary] {
        assert!(text.contains("2 of its volumes are out of reach: /db:data:0 on n1, /db:log:0 on n1"), "{text}");
    }
}

#[test]
fn the_replacement_of_a_lost_old_instance_is_seen_waiting() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/web", |_| {});
    cluster.run(10);
    cluster.put("/web", |app| (app.program, app.resources.cpus_milli) = (Program::Shell("new".into()), 9000));
    cluster.run(10);
    cluster.record(&cluster.first_task(), TaskState::Failed, Reason::ExitCode, "crash", Health::default());
    cluster.run(0);
    let why = cluster.whole_why("/web");
    assert!(why.summary.contains("a lost instance of the old version waits for its replacement: back-off"), "{}", why.summary);
    assert_eq!(why.waiting.iter().map(|it| &it.request[..6]).collect::<Vec<_>>(), ["cpus 9", "cpus 1"]);
    let queue = drover_api::v2::queue::Queue::of(&cluster.state, &cluster.queue, Default::default(), cluster.now.time);
    let queue = serde_json::to_value(queue).unwrap();
    assert_eq!(
        (&queue["queue"][1]["app"]["cpus"].as_f64(), &queue["queue"][1]["delay"]["overdue"]),
        (&Some(1.0), &json!(false))
    );
}

#[test]
fn applying_the_running_version_ends_the_warning_of_a_rollback() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/web", |app| (app.rollout.canary, app.rollout.rollback) = (1, true));
    cluster.run(10);
    cluster.put("/web", |app| app.program = Program::Shell("false".into()));
    cluster.run(120);
    assert!(cluster.texts().starts_with("/web was rolled back"));
    let running = cluster.state.apps["/web"].app.clone();
    for commands in [1, 0] {
        let request = definition_change::Request {
            apps: vec![running.clone()],
            has_all_apps: true,
            rollbacks: Vec::new(),
            jobs: Some(Vec::new()),
            says_disabled: BTreeSet::new(),
            notifiers: Some(Vec::new()),
            declaration: None,
            force: false,
            waited: None,
            now: cluster.now.time,
        };
        let limits = crate::config::Limits::default().of_apps();
        let plan =
            definition_change::plan(&cluster.state, &request, &BTreeMap::new(), limits, 0, DeploymentId::new("d")).unwrap();
        assert_eq!(plan.commands.len(), commands);
        plan.commands.into_iter().for_each(|command| cluster.apply(command));
        assert_eq!((cluster.texts().as_str(), &cluster.state.apps["/web"].app), ("", &running));
    }
}

#[test]
fn the_log_of_a_task_on_a_removed_node_is_missing_for_a_reason() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.put("/web", |_| {});
    cluster.run(10);
    let task = cluster.first_task();
    let missing = |cluster: &Cluster, field: &str, value: &str| {
        let all = on_removed_nodes(&cluster.state, &[(field.to_owned(), value.to_owned())]);
        all.into_iter().map(|missing| (missing.node, missing.at.is_some())).collect::<Vec<_>>()
    };
    assert_eq!(missing(&cluster, FIELD_TASK, task.id.as_str()), []);
    cluster.apply(Command::RemoveAgent { agent: task.agent.clone(), at: cluster.now.time });
    assert_eq!(missing(&cluster, FIELD_TASK, task.id.as_str()), [(task.host.clone(), false)]);
    assert_eq!(missing(&cluster, FIELD_APP, "/web"), [(task.host, true)], "for an app, it is only a gap");
    assert_eq!(missing(&cluster, FIELD_TASK, "other"), []);
}

#[test]
fn the_disk_of_a_master_without_an_agent_is_measured() {
    let space = |used_bytes| Some(Ok(Space { used_bytes, total_bytes: 100, used_inodes: 0, total_inodes: 0 }));
    for (disk, expected, is_open) in [
        (space(89), "", false),
        (space(90), "the disk of node m1 is nearly full", false),
        (Some(Err("it hangs".to_owned())), "node m1 cannot measure a disk or a volume", true),
        (None, "", true),
    ] {
        let (name, address, role) = ("m1".to_owned(), String::new(), MemberRole::Follower);
        let master = Member {
            id: 1,
            name,
            address,
            role,
            lag: None,
            seen_ago_ms: None,
            supported: None,
            reason: None,
            disk,
            is_on_reserve: None,
        };
        let mut problems = Problems::default();
        usage_warnings::add(&ClusterState::default(), &Reports::default().now(), &[master], 90, &mut problems);
        let messages: String = problems.to_api().into_iter().map(|warning| warning.message).collect();
        assert_eq!((messages.as_str(), problems.is_kept_open("disk_full m1 its master's data")), (expected, is_open));
    }
}

#[test]
fn a_volume_that_was_emptied_is_not_full_because_its_disk_is_near_the_limit() {
    let (mut state, reports) = (with_database().state, Reports::default());
    let notice = Notice::new(notice::Subject::Cluster, notice::Cause::Problem, Timestamp(0));
    state.problems.insert("volume_full /db:data:0".to_owned(), notice);
    let disk = json!({"path": "/d", "hasVolumes": true, "usedBytes": 87, "totalBytes": 100, "usedInodes": 0, "totalInodes": 0});
    let volume = json!([state.volumes.keys().next(), {"usedBytes": 1, "isEnforced": true}]);
    let report = serde_json::from_value(json!({"condition": {"fileSystems": [disk]}, "volumes": [volume]})).unwrap();
    reports.record(&AgentId::new("n1"), 1, report, &state);
    let mut problems = Problems::default();
    usage_warnings::add(&state, &reports.now(), &[], 90, &mut problems);
    assert_eq!((problems.to_api(), problems.is_kept_open("volume_full /db:data:0")), (vec![], false));
}

//! What `why` and the problems say about an app that waits for something else.

use super::*;
use drover_core::decide::transfers::start_restore;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::volumes::backup::Generation;
use drover_core::model::volumes::restore::Restore;
use drover_core::model::volumes::volume_transfer::Transfer;

fn why_of(cluster: &Cluster, app: &str) -> drover_api::drover::Why {
    why::of_app(&cluster.state, &cluster.queue, &cluster.state.apps[app], cluster.now.time, &mut None)
}

fn messages(cluster: &Cluster, code: &str) -> Vec<String> {
    cluster.warnings().into_iter().filter(|one| one.code.as_deref() == Some(code)).map(|one| one.message).collect()
}

#[test]
fn an_app_names_the_dependency_that_holds_it_up() {
    let mut cluster = Cluster::new(&["n1"]);
    let edit = |(path, program, dependency): (&str, &str, Option<&str>)| {
        let app = App::new(AppId::parse(path).unwrap(), Program::Shell(program.into()));
        let mut app = App { instances: 1, dependencies: dependency.map(str::to_owned).into_iter().collect(), ..app };
        app.resources.cpus_milli = 100;
        (app.id.clone(), Edit::Put(Box::new(app)))
    };
    let apps = [
        ("/a/broken", "false", None),
        ("/a/api", "true", Some("/a/broken")),
        ("/a/web", "true", Some("/a/api")),
        ("/b/db", "true", Some("/b/typo")),
        ("/b/web", "true", Some("/b/db")),
    ];
    let (edits, deployment) = (apps.map(edit).into(), DeploymentId::new("d"));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: cluster.now.time };
    cluster.apply(change::plan(&cluster.state, request).unwrap().command());
    cluster.run(30);
    assert_eq!(why_of(&cluster, "/b/web").summary, "its instance runs");
    assert_eq!(why_of(&cluster, "/a/api").summary, "it waits for /a/broken to be deployed: `drover why /a/broken`");
    assert_eq!(
        why_of(&cluster, "/a/web").summary,
        "it waits for /a/api to be deployed, and so for /a/broken: `drover why /a/broken`"
    );
    assert_eq!(cluster.app("/a/api").0.reason.as_deref(), Some("waits for /a/broken"));
    assert_eq!(messages(&cluster, "app_held_up"), ["/a/api is held up by /a/broken", "/a/web is held up by /a/broken"]);
    assert_eq!(messages(&cluster, "matches_nothing"), ["/b/db depends on /b/typo, which does not exist"]);
}

#[test]
fn an_app_that_was_held_back_names_the_command_that_continues_it() {
    let mut cluster = Cluster::new(&["n1"]);
    let edit = |(path, program, dependency): (&str, &str, Option<&str>)| {
        let mut app = App::new(AppId::parse(path).unwrap(), Program::Shell(program.into()));
        (app.instances, app.rollout.deadline) = (1, Some(Millis::from_secs(10)));
        app.dependencies.extend(dependency.map(str::to_owned));
        (app.id.clone(), Edit::Put(Box::new(app)))
    };
    let (edits, deployment) =
        ([("/db", "false", None), ("/web", "true", Some("/db"))].map(edit).into(), DeploymentId::new("d"));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: cluster.now.time };
    cluster.apply(change::plan(&cluster.state, request).unwrap().command());
    cluster.run(60);
    cluster.put("/db", |app| app.program = Program::Shell("true".into()));
    cluster.run(60);
    assert_eq!(cluster.app("/web").1.unwrap().remedy.as_deref(), Some("drover apps restart /web"));

    let (edits, deployment) = ([(AppId::parse("/web").unwrap(), Edit::Restart)].into(), DeploymentId::new("r"));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: cluster.now.time };
    cluster.apply(change::plan(&cluster.state, request).unwrap().command());
    cluster.run(60);
    assert_eq!(why_of(&cluster, "/web").summary, "its instance runs");
}

#[test]
fn a_running_restore_is_shown_as_the_only_reason() {
    let mut cluster = Cluster::new(&["n1"]);
    let info = AgentInfo { abilities: Ability::names_of_this_release(), ..AgentInfo::clone(&cluster.state.agents["n1"].info) };
    cluster.apply(Command::AdmitAgent { info: Box::new(info.clone()), at: cluster.now.time });
    let data = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
    cluster.put("/db", |app| (app.instances, app.options.volumes) = (1, vec![data]));
    cluster.run(10);
    let (volume, at) = (cluster.state.volumes.values().next().unwrap(), cluster.now.time);
    let (source, generation) = (volume.backup_subject(), Generation { at, bytes: 1 });
    let restore = Restore { source, key_id: "r".into(), generation, archives: [].into(), is_privileged: true, warnings: None };
    let change = start_restore(&cluster.state, volume, Transfer::new("1", &info, at), &Arc::new(restore));
    cluster.apply(Command::ChangeVolumes { change: Box::new(change), at });
    assert_eq!(messages(&cluster, "restore_running"), ["/db is being restored on n1"]);
    assert_eq!(cluster.app("/db").0.reason.as_deref(), Some("it is being restored on n1"));
    cluster.put("/db", |app| app.instances = 2);
    cluster.run(1);
    assert_eq!(why_of(&cluster, "/db").waiting, []);
}

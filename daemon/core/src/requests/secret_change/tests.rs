use super::*;
use crate::model::apps::app::App;
use crate::model::apps::app_spec;
use crate::model::cluster::agent::test_agent;
use crate::model::cluster::principal::Grant;
use crate::model::cluster::secret::{SecretError, SecretRef};
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, AppId, GroupId, RunId, SecretKeyId, TaskId};
use crate::model::jobs::job::{Cause, Run};
use crate::model::tasks::file::{FileContent, TaskFile};
use crate::model::tasks::resources::Allocation;
use crate::model::tasks::run_spec;
use crate::model::tasks::secret_template::SecretVariable;
use crate::model::tasks::task::{Program, TaskSpec, TaskState};
use crate::model::tasks::task_options::TaskOptions;
use crate::requests::access::check_all;
use crate::requests::job_change::{DefinitionRules, JobChangeError, plan_put};
use crate::state::tests::jobs::job;

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn name(text: &str) -> SecretName {
    SecretName::resolve(text, &GroupId::root()).unwrap()
}

fn value(key: &str) -> SealedValue {
    SealedValue { key: SecretKeyId::new(key), sealed: "c2VhbGVk".into(), is_binary: false }
}

fn in_variable(secret: &str) -> TaskOptions {
    let value = SecretVariable::Whole(SecretRef { name: name(secret), version: 0 });
    TaskOptions { secret_env: [("X".into(), value)].into(), ..TaskOptions::default() }
}

fn in_file(secret: &str) -> TaskOptions {
    let content = FileContent::Secret(SecretRef { name: name(secret), version: 0 });
    TaskOptions {
        files: vec![TaskFile {
            path: "x".into(),
            content,
            mode: 0o400,
            owner: None,
            is_writable: false,
            store_paths: Vec::new(),
        }],
        ..TaskOptions::default()
    }
}

fn app(id: &str, options: TaskOptions) -> App {
    App { options, instances: 2, ..App::new(AppId::parse(id).unwrap(), Program::Shell("true".into())) }
}

fn backup(secret: &str) -> Job {
    let options = TaskOptions { group: GroupId::parse("/shop").ok(), ..in_variable(secret) };
    Job { options: options.into(), ..job("backup=R/2030-01-01T00:00:00Z/PT1H") }
}

fn new_id(state: &ClusterState) -> DeploymentId {
    DeploymentId::new(format!("d{}", state.definitions_changed_at.0))
}

fn set(state: &ClusterState, secret: &str, value: SealedValue) -> Result<Command, Error> {
    let [command] = plan(state, &name(secret), value, new_id(state), NOW)?.commands.try_into().unwrap();
    Ok(command)
}

fn edit(state: &ClusterState, edits: Vec<(AppId, Edit)>) -> Result<change::Plan, ChangeError> {
    let (edits, kill_first) = (edits.into_iter().collect(), BTreeSet::new());
    change::plan(state, change::Request { edits, force: true, kill_first, deployment: new_id(state), now: NOW })
}

fn put(state: &ClusterState, apps: &[App]) -> Result<change::Plan, ChangeError> {
    edit(state, apps.iter().map(|app| (app.id.clone(), Edit::Put(Box::new(app.clone())))).collect())
}

fn put_job(state: &ClusterState, job: Job) -> Result<Command, JobChangeError> {
    plan_put(state, job, DefinitionRules::chronos(10), NOW)
}

fn launch(task: TaskId, spec: TaskSpec) -> Command {
    let launch = Launch { task, agent: AgentId::new("node"), allocation: Allocation::default(), spec: spec.into() };
    Command::LaunchTask { launch: Box::new(launch), at: NOW }
}

fn launch_instance(state: &ClusterState, task: &str) -> Command {
    let task = TaskId::new(task);
    launch(task.clone(), app_spec::task_spec(&state.apps["/shop/web"].app, &task, &[], "node"))
}

fn run(arguments: &[&str]) -> Run {
    let name = backup("/a").name;
    let run = Run::new(&name, RunId::of(&name, NOW.0), NOW, Cause::Manual, NOW);
    Run { arguments: arguments.iter().map(ToString::to_string).collect(), ..run }
}

fn start(run: Run) -> Command {
    Command::StartRun { run: Box::new(run), expected_next: None, next: None, remaining: None, at: NOW }
}

/// Applies the command that `make` plans, and checks the invariants.
fn check(state: &mut ClusterState, make: impl FnOnce(&ClusterState) -> Command) -> Result<(), Rejection> {
    let (before, command) = (state.clone(), make(state));
    let result = state.apply(&command).result;
    assert!(result.is_ok() || *state == before, "a rejected command has left a trace: {command:?}");
    let mut rebuilt = state.clone();
    rebuilt.rebuild_indexes();
    assert!(rebuilt == *state, "the indexes are wrong after {command:?}");
    let definitions = state.apps.values().map(|record| &record.app.options);
    for options in definitions.chain(state.jobs.values().map(|entry| &*entry.job.options)) {
        assert_eq!(state.replaced_secrets(options).next(), None, "after {command:?}");
    }
    result
}

/// `/shop/key` in a variable of `/shop/web` and of the job `backup`, and in a file of `/shop/db`. Their deployment, which also has
/// `/shop/plain`, is in progress.
fn shop() -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    check(&mut state, |_| Command::AdmitAgent { info: Box::new(test_agent("node")), at: NOW }).unwrap();
    for secret in ["/shop/key", "/other/key"] {
        check(&mut state, |state| set(state, secret, value("k")).unwrap()).unwrap();
    }
    let apps = [
        app("/shop/web", in_variable("/shop/key")),
        app("/shop/db", in_file("/shop/key")),
        app("/shop/plain", TaskOptions::default()),
    ];
    check(&mut state, |state| put(state, &apps).unwrap().command()).unwrap();
    check(&mut state, |state| put_job(state, backup("/shop/key")).unwrap()).unwrap();
    state
}

fn kept_versions(state: &ClusterState) -> Vec<u64> {
    state.secrets["/shop/key"].values.keys().copied().collect()
}

#[test]
fn names_are_paths_whose_last_segment_may_be_written_like_a_variable() {
    let base = GroupId::parse("/shop").unwrap();
    for (text, expected) in [
        ("db-password", Some("/shop/db-password")),
        ("/API_KEY", Some("/API_KEY")),
        ("../mail/tls.key", Some("/mail/tls.key")),
        ("/Shop/key", None),
        ("/shop/", None),
        ("/shop/..", None),
        ("../../key", None),
        ("a b", None),
        ("", None),
        ("x".repeat(300).as_str(), None),
    ] {
        assert_eq!(SecretName::resolve(text, &base).ok().as_ref().map(SecretName::as_str), expected, "{text}");
    }
}

#[test]
fn a_new_value_rolls_its_apps_and_continues_the_deployment_that_it_replaces() {
    let mut state = shop();
    let (next, old) = (state.jobs["backup"].record.next, state.apps["/shop/web"].app.clone());
    check(&mut state, |state| set(state, "/shop/key", value("k")).unwrap()).unwrap();
    let actions = state.deployments.values().flat_map(|deployment| deployment.steps.iter().flatten());
    let actions: BTreeSet<String> = actions.map(|action| format!("{:?} {}", action.kind, action.app)).collect();
    let expected = ["RestartApplication /shop/db", "RestartApplication /shop/web", "ScaleApplication /shop/plain"];
    assert_eq!((state.deployments.len(), actions), (1, expected.map(String::from).into()));
    let job = &state.jobs["backup"];
    assert_eq!((job.job.options.secret_env["X"].secrets()[0].version, job.record.next), (2, next));
    assert_eq!(kept_versions(&state), [1, 2]);
    // Neither the same file nor an earlier version brings the replaced value back.
    for definition in [app("/shop/web", in_variable("/shop/key")), old] {
        assert_eq!(put(&state, &[definition]).unwrap().changes, []);
    }
}

#[test]
fn a_replaced_value_stays_until_its_last_task_has_terminated() {
    let mut state = shop();
    for task in ["shop_web.a", "shop_web.b"] {
        check(&mut state, |state| launch_instance(state, task)).unwrap();
    }
    for _ in 0..3 {
        check(&mut state, |state| set(state, "/shop/key", value("k")).unwrap()).unwrap();
    }
    check(&mut state, |_| Command::MarkAgentUnreachable { agent: AgentId::new("node"), at: NOW }).unwrap();
    let mut deleted = state.clone();
    for (task, before) in [("shop_web.a", [1, 3, 4]), ("shop_web.b", [1, 3, 4])] {
        assert_eq!(kept_versions(&state), before);
        let (task, message) = (TaskId::new(task), String::new());
        check(&mut state, |_| Command::ExpungeTask { task, state: TaskState::Gone, message, at: NOW }).unwrap();
    }
    assert_eq!(kept_versions(&state), [3, 4]);

    let remove = |_: &ClusterState| Command::RemoveSecret { name: name("/shop/key"), at: NOW };
    let apps = ["/shop/web", "/shop/db"].map(|id| app(id, TaskOptions::default()));
    check(&mut deleted, |state| put(state, &apps).unwrap().command()).unwrap();
    assert!(matches!(check(&mut deleted, remove), Err(Rejection::Stale(_))), "the job names it");
    check(&mut deleted, |state| put_job(state, backup("/other/key")).unwrap()).unwrap();
    check(&mut deleted, remove).unwrap();
    assert_eq!(deleted.next_secret_version(&name("/shop/key")), 2, "tasks still have version 1");
}

#[test]
fn what_was_planned_on_another_value_key_or_definition_is_rejected() {
    let mut state = shop();
    check(&mut state, |_| start(run(&[]))).unwrap();
    let rotate = set(&state, "/shop/key", value("k")).unwrap();
    let rotate_unused = set(&state, "/other/key", value("k")).unwrap();
    let new_user = put(&state, &[app("/new", in_variable("/other/key"))]).unwrap().command();
    let new_job = put_job(&state, backup("/other/key")).unwrap();
    let remove = Command::RemoveSecret { name: name("/other/key"), at: NOW };
    let attempt = launch(run_spec::task_id(&run(&[])), run_spec::task_spec(&state.jobs["backup"].job, &run(&[]), None, "node"));
    let [one_key, another_key] = [("/a", "one"), ("/b", "another")].map(|(name, key)| set(&state, name, value(key)).unwrap());
    for (first, second) in [
        (&rotate_unused, &rotate_unused),
        (&rotate, &attempt),
        (&rotate_unused, &new_user),
        (&rotate_unused, &new_job),
        (&new_user, &rotate_unused),
        (&remove, &new_user),
        (&new_user, &remove),
        (&one_key, &another_key),
    ] {
        assert_eq!(check(&mut state.clone(), |_| second.clone()), Ok(()), "{second:?}");
        let mut state = state.clone();
        check(&mut state, |_| first.clone()).unwrap();
        assert!(matches!(check(&mut state, |_| second.clone()), Err(Rejection::Stale(_))), "{second:?} after {first:?}");
    }
}

#[test]
fn definitions_cannot_name_missing_secrets_or_put_binary_ones_into_variables() {
    let mut state = shop();
    let binary = SealedValue { is_binary: true, ..value("k") };
    assert_eq!(set(&state, "/shop/key", binary.clone()), Err(Error::Binary("/shop/web".into())));
    check(&mut state, |state| set(state, "/blob", binary).unwrap()).unwrap();
    let missing = |member: &str| SecretError::Missing { member: member.into(), name: name("/none") };
    let apps = [("/a", in_variable("/none")), ("/b", in_file("/none")), ("/c", in_variable("/blob")), ("/d", in_file("/blob"))];
    let Err(ChangeError::Secrets(errors)) = put(&state, &apps.map(|(id, options)| app(id, options))) else { panic!() };
    let errors: Vec<SecretError> = errors.into_iter().map(|(_, error)| error).collect();
    assert_eq!(
        errors,
        [missing("/env/X"), missing("/files"), SecretError::Binary { member: "/env/X".into(), name: name("/blob") }]
    );
    assert_eq!(put_job(&state, backup("/none")), Err(JobChangeError::Secrets(vec![missing("/env/X")])));
}

#[test]
fn a_deployer_cannot_read_a_secret_outside_its_path_through_a_task() {
    let mut state = shop();
    let lent = app("/shop/lent", in_variable("/other/key"));
    check(&mut state, |state| put(state, std::slice::from_ref(&lent)).unwrap().command()).unwrap();
    check(&mut state, |state| put_job(state, backup("/other/key")).unwrap()).unwrap();
    let of_app = |app: App| put(&state, &[app]).unwrap().command();
    let of_job = |job: Job| put_job(&state, job).unwrap();
    let prints = || Program::Shell("echo $X".into());
    let grant = Grant::Deployer { path: GroupId::parse("/shop").unwrap(), exec: false, resource_roles: BTreeSet::new() };
    for (command, is_allowed) in [
        (set(&state, "/shop/key", value("k")).unwrap(), true),
        (set(&state, "/shopping/key", value("k")).unwrap(), false),
        (Command::RemoveSecret { name: name("/other/key"), at: NOW }, false),
        (of_app(app("/shop/new", in_variable("/shop/key"))), true),
        (of_app(app("/shop/new", in_variable("/other/key"))), false),
        (of_app(app("/shop/new", in_file("/other/key"))), false),
        (of_app(App { instances: 5, ..lent.clone() }), true),
        (edit(&state, vec![(lent.id.clone(), Edit::Restart)]).unwrap().command(), true),
        (of_app(App { program: prints(), ..lent.clone() }), false),
        (of_job(Job { disabled: true, ..backup("/other/key") }), true),
        (of_job(Job { program: prints(), ..backup("/other/key") }), false),
        (start(run(&[])), true),
        (start(run(&["--print"])), false),
    ] {
        assert_eq!(check_all(&grant, [&command], &state).is_ok(), is_allowed, "{command:?}");
    }
}

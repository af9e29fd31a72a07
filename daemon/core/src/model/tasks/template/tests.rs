use super::*;
use crate::model::apps::app::Operator;
use crate::model::apps::app_spec;
use crate::model::apps::deployment::Deployment;
use crate::model::cluster::agent::AgentInfo;
use crate::model::cluster::permissions::Permissions;
use crate::model::ids::{AgentId, AppId, DeploymentId, GroupId, JobName};
use crate::model::jobs::job::Trigger;
use crate::model::tasks::container::{HostVolume, Parameter};
use crate::model::tasks::image::{ContainerKind, ImageSource};
use crate::model::tasks::run_spec;
use crate::model::time::Timestamp;
use crate::state::{AppChange, ClusterState, ClusterVersion, Command};

fn job(group: Option<&str>) -> Job {
    let parents = Trigger::Parents([JobName::parse("dump").unwrap()].into());
    let job = Job::new(JobName::parse("backup").unwrap(), parents, Program::Shell("true".into()));
    Job {
        options: TaskOptions { group: group.map(|group| GroupId::parse(group).unwrap()), ..TaskOptions::default() }.into(),
        ..job
    }
}

fn put(job: Job) -> Command {
    Command::PutJob {
        job: Box::new(job),
        next: None,
        remaining: None,
        based_on: None,
        ownership: None,
        pending: None,
        at: Timestamp(0),
    }
}

fn container(options: ContainerOptions) -> Option<Box<Container>> {
    let source = ImageSource::new("postgres");
    Some(Box::new(Container { source, kind: ContainerKind::Docker, options }))
}

#[test]
fn apps_jobs_and_their_tasks_need_the_same() {
    use Ability::{Bridge, ContainerOptions as Options, Images, Init};
    let none = ContainerOptions::default;
    let init = ContainerOptions { parameters: vec![Parameter { key: "init".into(), value: "true".into() }], ..none() };
    let pid = ContainerOptions { parameters: vec![Parameter { key: "pid".into(), value: "host".into() }], ..none() };
    let bridge = ContainerOptions { network: Network::Bridge(Vec::new()), ..none() };
    let mut archive = container(none());
    archive.as_mut().unwrap().source.reference = crate::model::tasks::store_paths::tests::path('a', "web.tar.gz");
    for (container, version, abilities) in [
        (None, 1, vec![]),
        (container(none()), 10, vec![Images]),
        (container(bridge), 11, vec![Images, Options, Bridge]),
        (container(init), 12, vec![Images, Options, Init]),
        (container(pid), 12, vec![Images, Options, Init]),
        (archive, 12, vec![Images, Ability::ImageArchives]),
    ] {
        let app = App::new(AppId::parse("/db").unwrap(), Program::Shell("true".into()));
        let app = App { container: container.clone(), ..app };
        let job = Job { container, ..job(None) };
        let (instance, run) = (app_spec::largest_spec(&app), run_spec::largest_spec(&job));
        for template in [app.template(), job.template(), instance.template(), run.template()] {
            assert_eq!((template.feature().version(), template.abilities()), (version, abilities.clone()), "{template:?}");
        }
        let put = put(job);
        let state_at = |version| {
            let mut state = ClusterState::default();
            state.version = ClusterVersion(version);
            state
        };
        assert!(state_at(version).supports(&put) && !state_at(version - 1).supports(&put), "{put:?}");
    }
}

#[test]
fn a_job_has_the_grants_of_its_group_and_no_longer_those_of_its_name() {
    let volume = HostVolume { container_path: "/dumps".into(), host_path: "/srv/dumps".into(), is_writable: true };
    for (group, scope, expect) in [
        (None, "backup", true),
        (None, "/shop", false),
        (Some("/shop"), "/shop", true),
        (Some("/shop/db"), "/shop", true),
        (Some("/shop"), "/shop/backup", true),
        (Some("/shop"), "/", true),
        (Some("/shop"), "backup", false),
        (Some("/shop"), "/shop/db", false),
        (Some("/shopping"), "/shop", false),
    ] {
        let paths = || [(scope.to_owned(), ["/srv/dumps".to_owned()].into())].into();
        let granted = Permissions { credentials: paths(), writable_volumes: paths(), ..Permissions::default() };
        let with_volume = container(ContainerOptions { volumes: vec![volume.clone()], ..ContainerOptions::default() });
        let with_credential = [("LoadCredential".to_owned(), "key:/srv/dumps/key".to_owned())].into();
        for job in [Job { container: with_volume, ..job(group) }, Job { properties: with_credential, ..job(group) }] {
            let needed = job.template().privileges();
            assert_eq!(needed, run_spec::largest_spec(&job).template().privileges(), "masters and agents agree");
            assert_eq!((needed.len(), granted.grant(&needed[0])), (1, expect), "{group:?} with a grant for {scope}");
        }
    }
}

#[test]
fn a_job_with_a_group_needs_an_agent_that_knows_groups() {
    let needed = job(Some("/shop")).template().abilities();
    let earlier = AgentInfo::new(AgentId::new("a"), "a".into());
    assert_eq!(earlier.lacks(&needed).collect::<Vec<_>>(), [Ability::JobGroups]);
    let current = AgentInfo { abilities: Ability::names_of_this_release(), ..earlier };
    assert_eq!(current.lacks(&needed).count(), 0);
}

#[test]
fn a_run_has_the_kill_grace_of_its_job() {
    assert_eq!(run_spec::largest_spec(&job(None)).kill_grace, KILL_GRACE_DEFAULT);
    assert_eq!(run_spec::largest_spec(&Job { kill_grace: Some(Millis(90_000)), ..job(None) }).kill_grace, Millis(90_000));
}

#[test]
fn what_the_first_release_stored_with_a_watchdog_still_runs_and_can_be_removed() {
    let properties = BTreeMap::from([("WatchdogSec".to_owned(), "30".to_owned())]);
    let job = Job { properties: properties.clone(), ..job(None) };
    for template in [job.template(), run_spec::largest_spec(&job).template()] {
        assert_eq!((template.feature(), template.abilities()), (Feature::Base, Vec::new()));
    }
    let app = App { properties, ..App::new(AppId::parse("/db").unwrap(), Program::Shell("true".into())) };
    assert_eq!(app.template().abilities(), [Ability::HealthChecks]);
    let (id, at) = (app.id.clone(), Timestamp(0));
    let deployment = Box::new(Deployment {
        id: DeploymentId::new("d"),
        version: at,
        started_at: at,
        steps: Vec::new().into(),
        current: 0,
        order: None,
        originals: std::sync::Arc::new([(id.clone(), Some(app))].into()),
        kill_first: Default::default(),
        completes: Default::default(),
        failure: None,
    });
    let changes = vec![AppChange { id, based_on: Some(at), to: None, ownership: None, notifies_rollback: false }];
    assert_eq!(Command::ChangeApps { changes, deployment, force: false, at }.since(), 1);
}

#[test]
fn earlier_releases_would_not_count_the_runs_of_a_job() {
    for (operator, version) in [(Operator::Like, 1), (Operator::Unique, 12), (Operator::MaxPer, 12)] {
        let constraints = vec![Constraint { field: "hostname".into(), operator, value: Some("2".into()) }];
        assert_eq!(put(Job { constraints, ..job(None) }).since(), version, "{operator:?}");
    }
}

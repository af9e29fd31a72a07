//! Tasks with images.

use super::*;
use crate::leader::frameworks::LaunchError;
use crate::model::frameworks::framework::GroupInfo;
use crate::model::tasks::container::{ContainerOptions, Network, PortMapping};
use crate::model::tasks::health::{AddressKind, Endpoint, HealthCheck, PortRef, Probe};
use crate::model::tasks::image::{ImageSource, TaskImage};
use crate::state::ClusterVersion;

/// A task on a bridge, with a check of the port 80 of its container.
fn on_bridge() -> TaskInfo {
    let network = Network::Bridge(vec![PortMapping { host_port: 31000, container_port: 80, protocol: "tcp".into() }]);
    let image = TaskImage {
        source: ImageSource::new("nginx"),
        arguments: Vec::new(),
        replaces_entrypoint: false,
        user: None,
        options: ContainerOptions { network, ..ContainerOptions::default() },
    };
    let probe = Probe::Tcp(Endpoint { port: PortRef::Number(80), address: AddressKind::Loopback });
    let check = HealthCheck { probe, grace: HOUR, interval: HOUR, timeout: HOUR, max_failures: 3, delay: HOUR };
    TaskInfo {
        program: Program::Argv(Vec::new()),
        ports: vec![31000],
        checks: Checks { health: vec![check], readiness: None },
        image: Some(Box::new(image)),
        ..task("t", "a", 1000, 1)
    }
}

#[test]
fn an_image_needs_the_cluster_version_and_a_node_that_supports_its_options() {
    let group = GroupInfo { executor: FrameworkTaskId::parse("e").unwrap(), tasks: vec![on_bridge()], custom: None };
    for operation in [Operation::Launch(Box::new(on_bridge())), Operation::LaunchGroup(group)] {
        for (version, has_bridge, expect) in
            [(11, true, None), (11, false, Some("cannot run its container: bridge")), (10, true, Some("cluster version 11"))]
        {
            let mut cluster = Cluster::new(&[("a", 4, 8)]);
            let info = AgentInfo::clone(&cluster.state.agents[&AgentId::new("a")].info);
            cluster.admit(AgentInfo { runs_images: true, supports_container_options: true, has_bridge, ..info });
            cluster.subscribe(super::info("f", "*"));
            cluster.settle();
            cluster.state.version = ClusterVersion(version);
            let offer = cluster.offers_of("f").remove(0);
            cluster.operate(&offer, vec![operation.clone()], HOUR);
            cluster.settle();
            let error = cluster.sent.iter().find_map(|(_, _, event)| match event {
                FrameworkEvent::NotLaunched { error: LaunchError::Invalid(why) | LaunchError::InvalidGroup(why), .. } => {
                    Some(why)
                }
                _ => None,
            });
            match (cluster.state.tasks.values().next(), expect) {
                (Some(task), None) => {
                    assert_eq!(task.spec.image, on_bridge().image);
                    assert_eq!(task.spec.checks.health[0].endpoint().unwrap().port, PortRef::Number(31000));
                }
                (None, Some(expect)) => assert!(error.is_some_and(|why| why.contains(expect)), "{error:?}"),
                (task, _) => panic!("{expect:?}: {task:?}, {error:?}"),
            }
        }
    }
}

#[test]
fn the_account_of_the_framework_does_not_apply_in_an_image() {
    let permissions = Permissions { users: ["alice".to_owned()].into(), ..Permissions::default() };
    let agent = AgentInfo::clone(&Cluster::new(&[("a", 4, 8)]).state.agents[&AgentId::new("a")].info);
    let agent = AgentInfo { permissions: Some(permissions), ..agent };
    let user = |info| {
        crate::model::frameworks::framework_spec::task_spec(&info, &FrameworkId::new("f"), &Role::any(), "alice", &agent).user
    };
    assert_eq!((user(task("t", "a", 1000, 1)).as_deref(), user(on_bridge())), (Some("alice"), None));
}

#[test]
fn an_executor_in_an_image_needs_an_agent_that_gives_it_its_address() {
    use crate::node::unit::{ContainerPlan, ImageFacts, NodeFacts, plan};
    let mut task = task_in_executor("t", "x");
    let image = TaskImage { options: ContainerOptions::default(), ..*on_bridge().image.unwrap() };
    task.executor.as_mut().unwrap().process.image = Some(Box::new(image));
    let launch = |ability: &str| {
        let mut cluster = Cluster::new(&[]);
        let abilities = [ability.to_owned()].into();
        cluster.admit(AgentInfo { runs_executors: true, runs_images: true, abilities, ..agent("a", 8000, 8) });
        cluster.subscribe(super::info("f", "*"));
        cluster.settle();
        let offer = cluster.offers_of("f").remove(0);
        cluster.accept(&offer, vec![task.clone()], HOUR);
        cluster.settle();
        cluster
    };
    assert!(launch("files").take_sent("f").concat().contains("does not run executors in images"));
    let cluster = launch("executor-images");
    let executor = cluster.state.tasks.values().find(|task| task.spec.is_executor()).unwrap();
    let images = Some(ImageFacts { droverd: "/usr/bin/droverd".into(), directory: "/srv/images".into(), has_bridge: false });
    let facts = NodeFacts { images, executor_api: Some("127.0.0.1:7073".into()), ..NodeFacts::example() };
    let unit = plan(&executor.id, &executor.spec, &facts, &Default::default()).unwrap();
    let ContainerPlan { env, .. } = serde_json::from_str(&unit.environment.content).unwrap();
    let found = ["MESOS_AGENT_ENDPOINT", "MESOS_DIRECTORY", "MESOS_EXECUTOR_ID"].map(|name| env[name].as_str());
    assert_eq!(found, ["127.0.0.1:7073", "/mnt/mesos/sandbox", "e"]);
}

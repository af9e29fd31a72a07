//! Task groups.

use super::*;
use crate::leader::frameworks::LaunchError;
use crate::model::frameworks::framework::{CustomGroup, GroupInfo};
use crate::state::ClusterVersion;

/// A task of the agent `a` with this number of CPUs.
fn member(name: &str, cpus: u64) -> TaskInfo {
    task(name, "a", cpus * 1000, 1)
}

fn group(tasks: Vec<TaskInfo>) -> Operation {
    Operation::LaunchGroup(GroupInfo { executor: FrameworkTaskId::parse("e").unwrap(), tasks, custom: None })
}

fn single(name: &str, cpus: u64) -> Operation {
    Operation::Launch(Box::new(member(name, cpus)))
}

/// The names of all tasks.
fn running(cluster: &Cluster) -> String {
    cluster.state.tasks.values().map(|task| task.spec.workload.name()).collect::<Vec<_>>().join(" ")
}

/// Uses the offer of an agent with 4 CPUs. Compares the tasks that run then, and those that are not launched because of `error`.
fn check(prepare: impl FnOnce(&mut Cluster), operations: Vec<Operation>, launched: &str, rejected: &str, error: &LaunchError) {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    prepare(&mut cluster);
    cluster.operate(&offer, operations, HOUR);
    cluster.settle();
    let errors = cluster.sent.iter().filter_map(|(_, _, event)| match event {
        FrameworkEvent::NotLaunched { task, error, .. } => Some((task.as_str(), error)),
        _ => None,
    });
    let expected: Vec<(&str, &LaunchError)> = rejected.split_whitespace().map(|name| (name, error)).collect();
    assert_eq!((running(&cluster).as_str(), errors.collect::<Vec<_>>()), (launched, expected));
}

#[test]
fn all_tasks_of_a_group_are_launched_or_none() {
    let invalid = |why: &str| LaunchError::InvalidGroup(format!("task y of the group: {why}"));
    let too_large = "the task needs more resources than the offers have left";
    let with_port = |name: &str| TaskInfo { ports: vec![31000], ..member(name, 1) };
    for (operations, launched, rejected, error) in [
        (vec![group(vec![member("x", 2), member("y", 2)]), single("z", 1)], "x y", "z", LaunchError::Invalid(too_large.into())),
        // The next operation can use what the first task would have got.
        (vec![group(vec![member("x", 3), member("y", 2)]), single("z", 4)], "z", "x y", invalid(too_large)),
        (vec![group(vec![with_port("x"), with_port("y")])], "", "x y", invalid(too_large)),
        (
            vec![group(vec![member("x", 1), task("y", "b", 1000, 1)])],
            "",
            "x y",
            invalid("the task names agent b, and the offer is for agent a"),
        ),
        // Only `apply` notices this.
        (
            vec![single("y", 1), group(vec![member("x", 1), member("y", 1)])],
            "y",
            "x y",
            LaunchError::Rejected("task y of framework f exists already".into()),
        ),
    ] {
        check(|_| {}, operations, launched, rejected, &error);
    }
}

#[test]
fn the_tasks_of_one_group_have_the_same_scratch_directories() {
    let sharing = |name: &str| {
        let mut info = member(name, 1);
        info.options.scratch =
            vec![crate::model::apps::sidecar::Mount { name: "a".into(), path: name.into(), is_read_only: false }];
        info
    };
    let mut cluster = Cluster::new(&[]);
    cluster.admit(crate::model::cluster::agent::AgentInfo { abilities: ["sidecars".to_owned()].into(), ..agent("a", 4000, 8) });
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    let offer = cluster.offers_of("f").remove(0);
    cluster.operate(&offer, vec![group(vec![member("w", 1), sharing("x"), sharing("y")]), group(vec![sharing("z")])], HOUR);
    cluster.settle();
    assert_eq!(running(&cluster), "w x y z");
    let holders: Vec<_> = cluster.state.tasks.values().map(|task| task.spec.scratch_holder(&task.id)).collect();
    assert!(
        holders[0].is_none() && holders[1].is_some() && holders[1] == holders[2] && holders[2] != holders[3],
        "{holders:?}"
    );
}

#[test]
fn a_group_needs_a_valid_offer_the_cluster_version_and_one_log_entry() {
    let operations = || vec![group(vec![member("x", 1), member("y", 1)])];
    check(|cluster| cluster.subscribe(info("f", "*")), operations(), "", "x y", &LaunchError::InvalidOffers);
    let too_old = LaunchError::InvalidGroup("task groups need a newer cluster version: drover cluster raise-version".into());
    check(|cluster| cluster.state.version = ClusterVersion(8), operations(), "", "x y", &too_old);
    let too_large = LaunchError::Rejected("the call has more data than one log entry can contain: use several calls".into());
    check(|cluster| cluster.scheduler.limit_proposals(1500), operations(), "", "x y", &too_large);
}

#[test]
fn a_group_is_killed_with_one_of_its_tasks_also_after_a_change_of_the_leader() {
    let mut cluster = Cluster::with_framework(&[("a", 4, 8)]);
    let offer = cluster.offers_of("f").remove(0);
    let groups = [["v", "w"], ["x", "y"]].map(|names| group(names.map(|name| member(name, 1)).into()));
    cluster.operate(&offer, groups.into(), HOUR);
    // The call waits until the group is launched.
    cluster.kill("f", "w", None);
    cluster.settle();
    assert_eq!(running(&cluster), "x y");

    let failed = cluster.state.tasks.keys().next().expect("it runs").clone();
    cluster.report(&failed, TaskState::Failed, Health::default());
    cluster.new_leader();
    cluster.settle();
    assert_eq!(running(&cluster), "");
}

/// A group in the executor `e`, which needs one CPU. The description of each task is its name.
fn custom_group(tasks: Vec<TaskInfo>) -> Operation {
    let executor = ExecutorInfo { process: member("e", 1), info: "x".into(), task_info: String::new() };
    let custom = CustomGroup { executor, task_infos: tasks.iter().map(|task| task.task.to_string()).collect() };
    Operation::LaunchGroup(GroupInfo { executor: FrameworkTaskId::parse("e").unwrap(), tasks, custom: Some(Box::new(custom)) })
}

#[test]
fn an_executor_is_launched_once_with_its_first_valid_group_and_decides_what_follows_from_a_failure() {
    let mut cluster = Cluster::new(&[]);
    cluster.admit(AgentInfo { runs_executors: true, runs_executor_groups: true, ..agent("a", 4000, 8) });
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    let offer = cluster.offers_of("f").remove(0);
    let groups = [vec![member("v", 1), member("w", 3)], vec![member("y", 1), member("x", 1)], vec![member("z", 1)]];
    cluster.operate(&offer, groups.map(custom_group).into(), HOUR);
    cluster.settle();
    assert_eq!(running(&cluster), "e x y z");
    let ids: Vec<_> = cluster.state.tasks.keys().cloned().collect();
    let places = cluster.state.tasks.values().filter_map(|task| match task.spec.executor.as_deref()? {
        crate::model::tasks::task::ExecutorPart::Task { process, info, group: Some(member), .. } if *process == ids[0] => {
            Some((info.as_str(), &member.first, member.position, member.size))
        }
        _ => None,
    });
    assert_eq!(places.collect::<Vec<_>>(), [("x", &ids[2], 1, 2), ("y", &ids[2], 0, 2), ("z", &ids[3], 0, 1)]);
    cluster.kill("f", "x", None);
    cluster.settle();
    assert_eq!(running(&cluster), "e y z");
}

#[test]
fn agents_of_earlier_releases_pass_no_groups_to_executors() {
    let why = "node a does not pass groups to executors: it has an earlier release or no port for them, or the cluster version is \
               below 10 (drover cluster raise-version)";
    check(|_| {}, vec![custom_group(vec![member("x", 1)])], "", "x", &LaunchError::InvalidGroup(why.into()));
}

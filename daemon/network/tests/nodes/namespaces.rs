//! The namespaces of tasks are no mounts while the service runs, and outlast it however it ends.

use super::lab::{Node, Place, echoes, task, wait_until};
use drover_network::{TASK_NAMESPACES, Transport};

fn mounts(node: &Node) -> String {
    node.place.sh("grep -c 'drover-network/[a-z]*/' /proc/self/mounts || true")
}

/// The namespace that systemd would give to the next process of a task.
fn named(node: &Node, task: &str) -> String {
    node.place.sh(&format!("nsenter --net={TASK_NAMESPACES}/{task} readlink /proc/self/ns/net"))
}

#[test]
#[ignore = "needs root"]
fn a_task_keeps_its_namespace_through_a_stop_and_a_kill_of_the_service() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, Transport::Routes);
    node.add("web", task("10.208.1.3", "shop"));
    node.plan.tasks.insert("waiting".to_owned(), task("10.208.1.4", "shop"));
    node.apply();
    let (connection, before) =
        (node.place.reaches("10.208.1.3:80", "10.208.1.2"), ["web", "waiting"].map(|it| named(&node, it)));
    assert_eq!(mounts(&node), "0");

    node.stop();
    assert_eq!((["web", "waiting"].map(|it| named(&node, it)), mounts(&node)), (before.clone(), "2".to_owned()));
    node.start();
    node.apply();
    assert_eq!((["web", "waiting"].map(|it| named(&node, it)), mounts(&node)), (before.clone(), "0".to_owned()));

    // Nothing holds the namespace of a task without a process, so it gets another.
    node.start();
    assert_eq!(node.apply().failed_tasks, [].into());
    assert_eq!(named(&node, "web"), before[0]);
    echoes(&connection);
    node.place.at(&format!("{TASK_NAMESPACES}/waiting")).listen(80);
    node.place.reaches("10.208.1.4:80", "10.208.1.2");

    node.plan.tasks.clear();
    node.apply();
    assert_eq!(node.place.sh("find /run/drover-network -mindepth 2"), "");
}

#[test]
#[ignore = "needs root"]
fn a_task_of_0_2_0_keeps_the_mount_of_its_namespace_until_it_ends() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, Transport::Routes);
    node.add("web", task("10.208.1.3", "shop"));
    let (connection, before) = (node.place.reaches("10.208.1.3:80", "10.208.1.2"), named(&node, "web"));
    node.stop();
    node.place.sh(
        "cd /run/drover-network; rm tasks/web; touch tasks/web; mount --bind namespaces/web tasks/web; umount -l namespaces/web; rm -r namespaces",
    );
    node.start();
    node.apply();
    assert_eq!((named(&node, "web"), mounts(&node)), (before, "1".to_owned()));
    echoes(&connection);
    node.plan.tasks.clear();
    node.apply();
    wait_until("the mount is gone", || mounts(&node) == "0");
}

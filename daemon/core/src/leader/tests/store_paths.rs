//! Where tasks go that name the same store paths or the same image.

use super::*;
use crate::model::apps::app::{Constraint, Operator};

/// Has a run of a new job be placed, on `host` if that is said, and end. Returns where it was.
fn run(sim: &mut Sim, name: &str, path: char, host: Option<&str>) -> String {
    let program = Program::Shell(format!("/nix/store/{}-etl/bin/etl", path.to_string().repeat(32)));
    run_job(sim, name, host, |job| job.program = program)
}

fn run_job(sim: &mut Sim, name: &str, host: Option<&str>, define: impl FnOnce(&mut Job)) -> String {
    let there = |host: &str| Constraint { field: "hostname".into(), operator: Operator::Is, value: Some(host.to_owned()) };
    let mut job = Job { constraints: host.map(there).into_iter().collect(), ..job(name, "R1//PT1H", sim.now) };
    define(&mut job);
    let put = Command::PutJob {
        job: Box::new(job),
        next: Some(sim.now),
        remaining: Some(1),
        based_on: None,
        ownership: None,
        pending: None,
        at: sim.now,
    };
    assert_eq!(sim.apply(put).result, Ok(()));
    sim.settle();
    let host = sim.hosts().join(" ");
    sim.finish_runs();
    sim.settle();
    host
}

#[test]
fn a_task_goes_where_its_store_paths_are_already() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    assert_eq!(run(&mut sim, "first", 'a', Some("b1")), "b1");
    assert_eq!(run(&mut sim, "another", 'b', None), "a1", "nothing speaks for a node, and the first is taken");
    assert_eq!(run(&mut sim, "second", 'a', None), "b1");
    sim.new_leader();
    assert_eq!(run(&mut sim, "third", 'a', None), "a1", "a new leader does not know");
}

#[test]
fn a_task_goes_where_its_image_has_run_or_was_pulled() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    let agents: Vec<AgentId> = sim.state.agents.keys().cloned().collect();
    for agent in &agents {
        std::sync::Arc::make_mut(&mut sim.state.agents.get_mut(agent).unwrap().info).runs_images = true;
    }
    let run = |sim: &mut Sim, name: &str, image: &str, host: Option<&str>| {
        let container = serde_json::json!({"source": {"reference": image}, "kind": "DOCKER"});
        run_job(sim, name, host, |job| job.container = serde_json::from_value(container).unwrap())
    };
    assert_eq!(run(&mut sim, "first", "web:1", Some("b1")), "b1");
    assert_eq!(run(&mut sim, "another", "web:2", None), "a1");
    assert_eq!(run(&mut sim, "second", "web:1", None), "b1");
    sim.scheduler.record_pull("web:3".into(), &agents[2]);
    sim.scheduler.record_pull("web:3".into(), &AgentId::new("removed"));
    assert_eq!(run(&mut sim, "third", "web:3", None), "c1");

    // a1 has an earlier release, and b1 no Nix.
    for (agent, has_nix, is_new) in [(0, true, false), (1, false, true), (2, true, true)] {
        let info = std::sync::Arc::make_mut(&mut sim.state.agents.get_mut(&agents[agent]).unwrap().info);
        info.has_nix = Some(has_nix);
        info.abilities =
            if is_new { crate::model::cluster::ability::Ability::names_of_this_release() } else { Default::default() };
    }
    sim.new_leader();
    assert_eq!(run(&mut sim, "archive", &crate::model::tasks::store_paths::tests::path('a', "web.tar.gz"), None), "c1");
}

#[test]
fn only_a_task_that_fetches_its_store_paths_may_take_long_to_start() {
    check_launch_timeout(|app| app.program = Program::Shell(format!("exec /nix/store/{}-web/bin/web", "a".repeat(32))));
}

#[test]
fn only_a_task_that_pulls_its_image_may_take_long_to_start() {
    use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
    let source = ImageSource::new("nginx");
    check_launch_timeout(|app| {
        app.container =
            Some(Box::new(Container { source: source.clone(), kind: ContainerKind::Docker, options: Default::default() }))
    });
}

fn check_launch_timeout(define: impl Fn(&mut crate::model::apps::app::App)) {
    let mut sim = Sim::new(&["a1"]);
    let agent = sim.state.agents.keys().next().unwrap().clone();
    std::sync::Arc::make_mut(&mut sim.state.agents.get_mut(&agent).unwrap().info).runs_images = true;
    sim.put(|app| {
        app.instances = 1;
        define(app);
    });
    sim.settle();
    let id = sim.state.tasks.keys().next().unwrap().clone();
    // An agent that fetches says so while the task is staging.
    for (state, seq, is_overdue) in [
        (TaskState::Staging, 0, true),
        (TaskState::Staging, 1, false),
        (TaskState::Starting, 1, true),
        (TaskState::Starting, 2, false),
    ] {
        let task = sim.state.tasks.get_mut(&id).unwrap();
        (task.state, task.seq, task.staged_at) = (state, seq, sim.now);
        let later = clock_at(sim.now + Millis::from_secs(600));
        let (decision, _) = sim.decide(&mut Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, later), later);
        let ends = decision.commands.iter().any(|command| matches!(command, Command::KillTask { task, .. } if *task == id));
        assert_eq!(ends, is_overdue, "{state:?} {seq}");
    }
}

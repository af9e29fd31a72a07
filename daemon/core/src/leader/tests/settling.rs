//! Instances that have run for too short a time to count.

use super::*;
use crate::model::tasks::health::Health;
use crate::model::volumes::volume::VolumeRequest;

#[test]
fn a_version_that_dies_young_replaces_nothing() {
    for selection in [KillSelection::YoungestFirst, KillSelection::OldestFirst] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.put(|app| app.kill_selection = selection);
        sim.settle();
        sim.pass(1000);
        let good: BTreeSet<TaskId> = sim.state.tasks.keys().cloned().collect();
        let are_up = |sim: &Sim| good.iter().all(|id| sim.state.tasks.get(id).is_some_and(Task::is_running));
        for version in ["bad", "worse"] {
            deploy(&mut sim, version, selection);
            crash_after(&mut sim, Millis(4_500), |id| !good.contains(id), 60);
            assert!(are_up(&sim), "{version} took the place of what works");
            assert_eq!(sim.state.deployments.len(), 1, "{version} is not deployed");
            assert!(sim.state.apps.values().all(|record| record.failures.count > 3), "it is tried again, more and more slowly");
            // The next version comes while instances of this one have just begun to run.
            crash_after(&mut sim, Millis(4_500), |id| !good.contains(id), 3);
            sim.state.deployments.clear();
            sim.state.rebuild_indexes();
        }
        deploy(&mut sim, "better", selection);
        sim.settle();
        sim.pass(60_000);
        sim.settle();
        assert!(
            sim.state.deployments.is_empty() && sim.state.tasks.keys().all(|id| !good.contains(id)),
            "what stays up replaces"
        );
    }
}

#[test]
fn the_leader_wakes_when_instances_have_settled() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| app.settling = None);
    sim.settle();
    assert_eq!((sim.state.deployments.len(), wakes_in(&sim)), (1, Some(Millis(1_000))), "nothing ran before");
    sim.pass(999);
    assert!(!sim.step());
    sim.pass(1);
    sim.settle();
    assert!(sim.state.deployments.is_empty());
    sim.pass(60_000);
    deploy(&mut sim, "exec web2", KillSelection::YoungestFirst);
    sim.settle();
    assert_eq!(wakes_in(&sim), Some(Millis(5_000)), "another version is replaced");
    sim.pass(4_999);
    assert!(!sim.step());
    sim.pass(1);
    sim.settle();
    assert!(sim.state.deployments.is_empty());
    // What an app says itself holds for both.
    sim.put(|app| (app.program, app.settling) = (Program::Shell("exec web3".into()), Some(Millis(70))));
    sim.settle();
    assert_eq!(wakes_in(&sim), Some(Millis(70)));
}

#[test]
fn no_instance_settles_for_an_hour_because_a_clock_was_set() {
    let hour = Millis::from_secs(3600);
    // The leader's clock is ahead while an instance begins to run, then right again; or only the agent's is ahead.
    for (leader_is_ahead, agent_is_ahead) in [(true, false), (false, true)] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| (app.instances, app.settling) = (1, None));
        let right = sim.now;
        // Placed, and not seen running yet.
        sim.cut.insert(AgentId::new("a1"));
        sim.settle();
        sim.cut.clear();
        let task = sim.state.tasks.values().next().expect("it is placed").clone();
        let mut status = sim.status(&task.id, 1, TaskState::Running);
        status.at = if agent_is_ahead { right + hour } else { right };
        let at = if leader_is_ahead { right + hour } else { right };
        let record = Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at };
        assert_eq!(sim.apply(record).result, Ok(()));
        sim.running.get_mut(&task.agent).expect("it is there").insert(task.id, 1);
        sim.settle();
        sim.pass_with_decisions(1);
        assert!(sim.state.deployments.is_empty(), "{leader_is_ahead} {agent_is_ahead}");
    }
}

#[test]
fn a_deployment_ends_although_the_clock_reaches_the_start_of_an_instance_again() {
    let mut sim = Sim::new(&["a1"]);
    sim.cut.insert(AgentId::new("a1"));
    let ids = ["/first", "/second"].map(|id| AppId::parse(id).unwrap());
    let edits =
        ids.iter().map(|id| (id.clone(), Edit::Put(Box::new(App { instances: 1, settling: None, ..web(id) })))).collect();
    let deployment = DeploymentId::new("both");
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
    sim.settle();
    // The first starts by a clock that is ahead. The second is up when that start is less than a minute away.
    let first = sim.state.tasks_of_app(&ids[0]).next().expect("it is placed").clone();
    let at = sim.now + Millis(62_000);
    let status = Box::new(status_at(at, &first.id, 1, TaskState::Running));
    assert_eq!(sim.apply(Command::RecordStatus { agent: first.agent.clone(), status, at }).result, Ok(()));
    sim.running.get_mut(&first.agent).expect("it is there").insert(first.id, 1);
    sim.pass_with_decisions(3);
    sim.cut.clear();
    sim.pass_with_decisions(2);
    assert!(sim.state.deployments.is_empty());
}

#[test]
fn a_deployment_waits_for_an_instance_with_a_volume_that_was_lost_before_it_had_settled() {
    for (is_settling, lost_after, waits) in [(false, 2_000, true), (true, 15_000, true), (false, 15_000, false)] {
        let mut sim = Sim::new(&["b1"]);
        let data = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
        sim.put(|app| (app.instances, app.options.volumes) = (1, vec![data]));
        sim.pass_with_decisions(2);
        let program = Program::Shell("exec new".into());
        sim.put(|app| (app.program, app.settling) = (program.clone(), Some(Millis(10_000))));
        sim.pass_with_decisions(3);
        let task = sim.state.tasks.values().find(|task| task.is_running() && task.spec.program == program).unwrap().clone();
        sim.tell_health(&task, Health { is_settling, ..Health::default() });
        sim.cut.insert(task.agent.clone());
        sim.pass(lost_after);
        sim.apply(Command::MarkAgentUnreachable { agent: task.agent, at: sim.now }).result.unwrap();
        sim.pass_with_decisions(30);
        assert_eq!(sim.state.deployments.len(), usize::from(waits), "{is_settling} {lost_after}");
        sim.cut.clear();
        sim.connect("b1");
        sim.pass_with_decisions(2);
        assert!(sim.state.deployments.is_empty(), "{is_settling} {lost_after}");
    }
}

#[test]
fn of_too_many_instances_those_go_that_have_not_settled() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.settling, app.kill_selection) = (1, None, KillSelection::OldestFirst));
    sim.settle();
    sim.pass(5_000);
    sim.settle();
    let stays = sim.state.tasks.keys().next().expect("it is up").clone();
    sim.put(|app| app.instances = 2);
    sim.settle();
    sim.state.deployments.clear();
    sim.state.rebuild_indexes();
    sim.put(|app| app.instances = 1);
    sim.settle();
    assert_eq!(sim.state.tasks.keys().collect::<Vec<_>>(), [&stays]);
}

/// Changes `/web` without force.
fn try_edit(sim: &mut Sim, edit: Edit) -> Result<(), change::ChangeError> {
    let (edits, deployment) = ([(AppId::parse("/web").unwrap(), edit)].into(), DeploymentId::new(format!("e{}", sim.entry)));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    let command = change::plan(&sim.state, request)?.command();
    assert!(sim.state.supports(&command));
    assert_eq!(sim.apply(command).result, Ok(()));
    Ok(())
}

#[test]
fn a_deployment_that_only_settles_blocks_no_change() {
    let other = App { program: Program::Shell("exec other".into()), ..web(&AppId::parse("/web").unwrap()) };
    for edit in [Edit::Restart, Edit::Remove, Edit::Put(Box::new(other))] {
        for (replaces, every_node) in [(false, false), (true, false), (false, true)] {
            let mut sim = Sim::new(&["a1", "b1"]);
            if replaces {
                sim.put(|_| {});
                sim.settle();
            }
            let healthy = sim.state.apps.get("/web").map(|record| record.app.version);
            sim.put(|app| (app.program, app.settling, app.every_node) = (Program::Shell("exec new".into()), None, every_node));
            let settling = sim.state.deployments.keys().next().unwrap().clone();
            let locked = Err(change::ChangeError::Locked(vec![settling.clone()]));
            while sim.decide_and_apply() {}
            assert_eq!(try_edit(&mut sim, edit.clone()), locked, "its instances do not run yet");
            sim.settle();
            sim.state.version = ClusterVersion(12);
            assert_eq!(try_edit(&mut sim, edit.clone()), locked, "older masters would reject the command");
            sim.state.version = ClusterVersion(13);
            let before: Vec<TaskId> = sim.state.tasks.keys().cloned().collect();

            assert_eq!(try_edit(&mut sim, edit.clone()), Ok(()));
            assert!(
                sim.events
                    .iter()
                    .any(|event| matches!(&event.kind, EventKind::DeploymentSucceeded(done) if done.id == settling))
            );
            assert!(sim.state.apps.values().all(|record| record.healthy_version().map(|app| app.version) == healthy));
            sim.pass_with_decisions(20);
            assert!(sim.state.deployments.is_empty() && before.iter().all(|id| !sim.state.tasks.contains_key(id)));
        }
    }
}

#[test]
fn a_canary_that_runs_still_locks_its_app() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.rollout.canary) = (1, 1));
    sim.settle();
    assert_eq!(try_edit(&mut sim, Edit::Restart), Ok(()));
    sim.settle();
    assert!(matches!(try_edit(&mut sim, Edit::Restart), Err(change::ChangeError::Locked(_))));
}

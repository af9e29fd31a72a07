//! How the ends of instances are recorded, when `restart` gives an instance up, and when a command runs again for its volume.

use super::canaries::programs;
use super::*;
use crate::decide::alarms::is_down;
use crate::decide::transfers::{start_import, start_restore};
use crate::model::apps::end::EndKind;
use crate::model::apps::one_off::OneOffCommand;
use crate::model::tasks::task::Exit;
use crate::model::volumes::backup::Generation;
use crate::model::volumes::restore::Restore;
use crate::model::volumes::volume::VolumeRequest;
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_transfer::Transfer;
use crate::state::{AppRecord, ClusterVersion};

type Operation = fn(&mut Sim);

fn started(edit: impl FnOnce(&mut App)) -> Sim {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| {
        app.instances = 1;
        edit(app);
    });
    sim.pass_with_decisions(10);
    sim
}

fn limit(app: &mut App, restarts: u32) {
    (app.backoff.is_success_final, app.backoff.restarts_max) = (true, Some(restarts));
}

fn data() -> VolumeRequest {
    VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }
}

fn web(sim: &Sim) -> &AppRecord {
    &sim.state.apps["/web"]
}

fn first(sim: &Sim) -> Task {
    sim.state.tasks.values().min_by_key(|task| task.spec.instance_number()).unwrap().clone()
}

/// Ends the first task, and lets its back-off pass.
fn end(sim: &mut Sim, state: TaskState, edit: impl FnOnce(&mut TaskStatus)) {
    let task = first(sim);
    let mut status = sim.status(&task.id, task.seq + 1, state);
    edit(&mut status);
    sim.apply(Command::RecordStatus { agent: task.agent, status: Box::new(status), at: sim.now }).result.unwrap();
    sim.pass_with_decisions(4);
}

fn crash(sim: &mut Sim) {
    end(sim, TaskState::Failed, |status| status.reason = Reason::ExitCode);
}

fn stop(sim: &mut Sim, is_forced: bool) {
    sim.apply(Command::KillTask { task: first(sim).id, why: "why".into(), at: sim.now }).result.unwrap();
    end(sim, TaskState::Killed, |status| status.health.is_stop_forced = is_forced);
}

#[test]
fn an_exit_with_0_is_recorded_with_its_notes_and_is_no_failure_for_marathon() {
    let mut sim = started(|_| {});
    let crashed = first(&sim).id;
    crash(&mut sim);
    let exited = first(&sim).id;
    end(&mut sim, TaskState::Finished, |status| {
        (status.exit, status.health.start_notes) = (Some(Exit::Code(0)), vec!["it runs as root".into()]);
    });
    let last = web(&sim).current_failure().unwrap();
    let expected = format!("{exited} on a1: exited with status 0, but an app must keep running; at its start: it runs as root");
    assert_eq!((last.to_string(), last.attempts, last.version), (expected, 2, web(&sim).app.version));
    assert_eq!(web(&sim).last_failure.as_ref().unwrap().task, crashed);
}

#[test]
fn a_cluster_of_version_13_records_no_end_and_keeps_its_last_failure() {
    let mut sim = started(|_| {});
    sim.state.version = ClusterVersion(13);
    let crashed = first(&sim).id;
    crash(&mut sim);
    stop(&mut sim, false);
    assert_eq!((web(&sim).ends.len(), web(&sim).current_failure().unwrap().task), (0, crashed));
}

#[test]
fn the_last_failure_and_a_forced_stop_outlast_other_ends() {
    let mut sim = started(|_| {});
    crash(&mut sim);
    stop(&mut sim, true);
    (0..10).for_each(|_| end(&mut sim, TaskState::Lost, |_| {}));
    let kinds = web(&sim).ends.iter().map(|end| end.kind).collect::<Vec<_>>();
    assert_eq!(kinds, [&[EndKind::Failed, EndKind::Stopped][..], &[EndKind::Lost; 6]].concat());
    assert_eq!(web(&sim).forced_stop().unwrap().killed_after, Some(Millis(10_000)));
}

#[test]
fn a_forced_stop_counts_until_one_is_in_time_or_gets_longer() {
    let cases: [(&str, Operation, bool); 4] = [
        ("crash", crash, true),
        ("in time", |sim| stop(sim, false), false),
        ("longer", |sim| sim.put(|app| app.kill_grace = Some(Millis(11_000))), false),
        ("shorter", |sim| sim.put(|app| app.kill_grace = Some(Millis(9_000))), true),
    ];
    for (name, then, stays) in cases {
        let mut sim = started(|_| {});
        stop(&mut sim, true);
        then(&mut sim);
        assert_eq!(web(&sim).forced_stop().is_some(), stays, "{name}");
    }
}

#[test]
fn an_instance_is_given_up_after_its_restarts_however_long_it_has_run() {
    for (instances, restarts, crashes) in [(1, 0, 1), (1, 3, 4), (2, 0, 2), (3, 1, 6)] {
        let mut sim = started(|app| {
            app.instances = instances;
            limit(app, restarts);
        });
        for _ in 0..crashes {
            crash(&mut sim);
            sim.pass(3_600_000);
            sim.new_leader();
            sim.settle();
        }
        assert_eq!((sim.state.tasks.len(), web(&sim).given_up()), (0, instances), "{instances} × {restarts}");
        assert!(is_down(&sim.state, &web(&sim).app));
    }
}

#[test]
fn only_an_end_that_its_program_has_caused_uses_up_a_restart() {
    let shut_down: Operation = |sim| {
        let task = first(sim);
        let status = TaskStatus { reason: Reason::StoppedOnNode, ..sim.status(&task.id, task.seq + 1, TaskState::Killing) };
        sim.apply(Command::RecordStatus { agent: task.agent, status: Box::new(status), at: sim.now }).result.unwrap();
        crash(sim);
    };
    let cases: [(&str, Operation, usize, u32); 6] = [
        ("crash", crash, 0, 1),
        ("success", |sim| end(sim, TaskState::Finished, |_| {}), 0, 0),
        ("reboot", |sim| end(sim, TaskState::Gone, |status| status.reason = Reason::Reboot), 1, 0),
        ("pull", |sim| end(sim, TaskState::Failed, |status| status.reason = Reason::Resources), 1, 0),
        ("kill", |sim| stop(sim, false), 1, 0),
        ("shutdown", shut_down, 1, 0),
    ];
    for (name, then, running, given_up) in cases {
        let mut sim = started(|app| limit(app, 0));
        then(&mut sim);
        assert_eq!((sim.state.tasks.len(), web(&sim).given_up()), (running, given_up), "{name}");
    }
}

#[test]
fn an_end_with_an_announced_shutdown_is_no_failure() {
    let goodbye: Operation = |sim| {
        let agent = first(sim).agent;
        let info = Box::new(sim.state.agents[&agent].info.as_ref().clone());
        sim.apply(Command::MarkAgentAbsent { agent, absence: None, at: sim.now }).result.unwrap();
        sim.apply(Command::AdmitAgent { info, at: sim.now }).result.unwrap();
    };
    let withdraw: Operation = |sim| {
        let info = Box::new(AgentInfo { is_stopping: true, ..sim.state.agents[&first(sim).agent].info.as_ref().clone() });
        sim.apply(Command::AdmitAgent { info, at: sim.now }).result.unwrap();
    };
    let power_cut: Operation = |_| {};
    for (before, state, reason, kind) in [
        (goodbye, TaskState::Gone, Reason::Reboot, EndKind::Stopped),
        (withdraw, TaskState::Killed, Reason::StoppedOnNode, EndKind::Stopped),
        (withdraw, TaskState::Dropped, Reason::UnitMissing, EndKind::Stopped),
        (withdraw, TaskState::Failed, Reason::ExitCode, EndKind::Failed),
        (power_cut, TaskState::Gone, Reason::Reboot, EndKind::Failed),
        (power_cut, TaskState::Killed, Reason::StoppedOnNode, EndKind::Failed),
    ] {
        let mut sim = started(|app| app.options.volumes = vec![data()]);
        before(&mut sim);
        end(&mut sim, state, |status| status.reason = reason);
        let (record, is_planned) = (web(&sim), kind == EndKind::Stopped);
        let seen =
            (record.ends[0].kind, record.ends[0].message == "its node was shut down", record.last_failed_end().is_none());
        assert_eq!(seen, (kind, is_planned, is_planned), "{state:?}");
    }
}

#[test]
fn the_same_definition_starts_only_the_instance_that_was_given_up() {
    let mut sim = started(|app| {
        (app.instances, app.options.volumes) = (2, vec![data()]);
        limit(app, 0);
    });
    crash(&mut sim);
    end(&mut sim, TaskState::Gone, |status| status.reason = Reason::Reboot);
    let other = first(&sim);
    assert_eq!((sim.state.tasks.len(), other.spec.instance_number()), (1, Some(1)));
    sim.put(|_| {});
    sim.pass_with_decisions(10);
    assert_eq!((sim.state.tasks.len(), web(&sim).given_up(), sim.state.deployments.len()), (2, 0, 0));
    assert!(sim.state.tasks.contains_key(&other.id));
}

#[test]
fn a_version_that_is_given_up_fails_its_rollout_and_replaces_nothing() {
    for (rollback, definition) in [(false, "v2"), (true, "v1")] {
        let mut sim = started(|app| {
            (app.program, app.rollout.rollback) = (Program::Shell("v1".into()), rollback);
            limit(app, 1);
        });
        sim.crashing = true;
        sim.put(|app| app.program = Program::Shell("v2".into()));
        sim.pass_with_decisions(30);
        let record = web(&sim);
        assert!(
            record.failed_rollout.as_ref().unwrap().reason.starts_with("an instance has failed, and `restart` is on-failure:1")
        );
        assert_eq!((programs(&sim, "/web").as_str(), &record.app.program), ("v1", &Program::Shell(definition.into())));
        assert_eq!((record.ends.len(), sim.state.deployments.len()), (2, 0));
    }
}

/// Lets the commands finish that are due, and returns their number.
fn finish(sim: &mut Sim) -> usize {
    sim.pass_with_decisions(3);
    let tasks = sim.state.tasks.values().filter(|task| task.is_migration()).cloned().collect::<Vec<_>>();
    tasks.iter().for_each(|task| sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Finished));
    sim.pass_with_decisions(10);
    tasks.len()
}

/// `/seed` has run once with the volume of `/web`.
fn seeded(is_read_only: bool) -> Sim {
    let mut sim = started(|app| app.options.volumes = vec![VolumeRequest { is_shared: true, ..data() }]);
    let seed = |app: &mut App| {
        let command = OneOffCommand { program: Program::Shell("seed".into()), timeout: Millis(60_000) };
        (app.instances, app.before_deploy, app.dependencies) = (0, Some(Box::new(command)), ["/web".to_owned()].into());
        app.options.volumes = vec![VolumeRequest { of: Some("/web".into()), is_shared: true, is_read_only, ..data() }];
    };
    sim.put_app("/seed", seed, false);
    assert_eq!([finish(&mut sim), finish(&mut sim)], [1, 0]);
    sim
}

#[test]
fn no_command_runs_again_after_a_restore_or_an_import() {
    for is_restore in [true, false] {
        let mut sim = seeded(false);
        let old = sim.state.volumes.values().next().unwrap().clone();
        let transfer = Transfer::new("t", &sim.state.agents["a1"].info, sim.now);
        let (generation, source) = (Generation { at: sim.now, bytes: 1 }, old.backup_subject());
        let restore =
            Restore { source, key_id: "r".into(), generation, archives: [].into(), is_privileged: true, warnings: None };
        let mut steps = match is_restore {
            true => vec![
                start_restore(&sim.state, &old, transfer, &Arc::new(restore)),
                VolumeChange::StopTasks { transfer: "t".into() },
            ],
            false => vec![start_import(&old, transfer)],
        };
        steps.push(VolumeChange::Switch { transfer: "t".into() });
        for change in steps {
            sim.apply(Command::ChangeVolumes { change: Box::new(change), at: sim.now }).result.unwrap();
            sim.settle();
        }
        assert_eq!([finish(&mut sim), finish(&mut sim)], [0, 0]);
        assert_eq!((sim.state.volumes.contains_key(&old.id), sim.hosts()), (false, vec!["a1"]));
    }
}

#[test]
fn a_command_runs_again_after_its_volume_is_deleted() {
    for is_read_only in [false, true] {
        let mut sim = seeded(is_read_only);
        sim.put(|app| app.instances = 0);
        sim.pass_with_decisions(3);
        let change = VolumeChange::DeleteVolume { volume: sim.state.volumes.keys().next().unwrap().clone(), is_forced: false };
        sim.apply(Command::ChangeVolumes { change: Box::new(change), at: sim.now }).result.unwrap();
        assert_eq!((finish(&mut sim), sim.state.volumes.len()), (0, 0), "it waits while its dependency is stopped");
        sim.put(|app| app.instances = 1);
        sim.pass_with_decisions(10);
        assert_eq!([finish(&mut sim), finish(&mut sim)], [usize::from(!is_read_only), 0]);
    }
}

//! Runs whose volumes are moved.

use super::{TestCluster, every, job, name};
use crate::model::cluster::agent::test_agent;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, VolumeId};
use crate::model::jobs::job::Job;
use crate::model::tasks::resources::Allocation;
use crate::model::tasks::run_spec::{task_id, task_spec};
use crate::model::tasks::task::TaskState;
use crate::model::time::Millis;
use crate::model::volumes::volume::{BoundVolume, INSTANCE_VARIABLE, VolumeRequest};
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_transfer::Transfer;
use crate::state::Command;

/// Applies the leader's decisions, and launches the next attempt with its volume. Returns whether there is one.
fn launch(cluster: &mut TestCluster) -> bool {
    // The first decision starts, retries or finishes the run.
    super::decide(&cluster.state, cluster.now).commands.into_iter().for_each(|command| cluster.apply(command));
    let Some(run) = cluster.state.runs_of_job(&name("dump")).next() else { return false };
    let mut spec = task_spec(&cluster.entry("dump").job, run, None, "n1");
    let is_new = cluster.state.volumes.get("v").is_none_or(|volume| volume.is_new);
    spec.options.volumes[0].bound = Some(BoundVolume { id: VolumeId::new("v"), is_new });
    spec.env.extend([(INSTANCE_VARIABLE.to_owned(), "0".to_owned())]);
    let launch = Launch { agent: AgentId::new("a1"), allocation: Allocation::default(), spec: spec.into(), task: task_id(run) };
    cluster.apply(Command::LaunchTask { launch: Box::new(launch), at: cluster.now });
    true
}

fn stop_for_move(cluster: &mut TestCluster, id: &str) {
    let transfer = Transfer {
        id: id.into(),
        to: AgentId::new("b"),
        host: "b".into(),
        since: cluster.now,
        is_first: false,
        restore: None,
        keeping: None,
    };
    for change in [
        VolumeChange::StartMove { volumes: vec![VolumeId::new("v")], transfer },
        VolumeChange::StopTasks { transfer: id.into() },
        VolumeChange::Abort { transfer: id.into(), why: "cancelled".into() },
    ] {
        cluster.apply(Command::ChangeVolumes { change: Box::new(change), at: cluster.now });
    }
}

#[test]
fn a_move_uses_up_no_retry() {
    // How each attempt terminates. Only the last one finishes the run.
    for (retries, attempts) in [(0, "fail"), (0, "move move fail"), (1, "fail move fail"), (1, "move fail fail")] {
        let mut dump = Job { retries, retry_delay: Millis(0), ..job("dump", every("R1//P")) };
        dump.options.volumes = vec![VolumeRequest { name: "out".into(), path: "out".into(), ..VolumeRequest::default() }];
        let mut cluster = TestCluster::with(&[dump]);
        cluster.apply(Command::AdmitAgent { info: Box::new(test_agent("b")), at: cluster.now });
        for (number, attempt) in attempts.split(' ').enumerate() {
            assert!(launch(&mut cluster), "{attempts}: the run has finished before attempt {number}");
            if attempt == "move" {
                stop_for_move(&mut cluster, &number.to_string());
            }
            let task = cluster.tasks("dump").remove(0);
            cluster.terminate_task(&task, if attempt == "move" { TaskState::Killed } else { TaskState::Failed });
        }
        assert!(!launch(&mut cluster), "{attempts}");
        assert_eq!(cluster.record("dump").error_count, 1, "{attempts}");
    }
}

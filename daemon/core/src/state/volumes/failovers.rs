//! [`VolumeChange::EndLeases`](crate::model::volumes::volume_change::VolumeChange::EndLeases), which precedes the promotion in a
//! [failover](crate::decide::failovers). Only the leader can measure the wait. `apply` checks that the wait was enough for every writer.

use crate::model::ids::TaskId;
use crate::model::tasks::task::{Reason, Task, TaskState};
use crate::model::time::Timestamp;
use crate::model::volumes::standby::StandbyId;
use crate::model::volumes::volume::Volume;
use crate::state::{ClusterState, EventSink};
use itertools::Itertools;

impl ClusterState {
    /// The tasks that may change a volume of an instance, each once for each of these volumes.
    pub fn writers_of<'a>(&'a self, of: &StandbyId) -> impl Iterator<Item = &'a Task> + use<'a> {
        self.volumes_with_standby(of).flat_map(|volume| {
            let writes =
                |task: &&Task| task.spec.options.volumes.iter().any(|it| it.may_write() && it.id() == Some(&volume.id));
            self.tasks_of_volume(&volume.id).filter(writes)
        })
    }

    /// Whether the node of an instance has not been up since that time, and all writers have a lease.
    pub(super) fn may_end_leases(&self, of: &StandbyId, lost_since: Timestamp) -> bool {
        let is_lost =
            |volume: &Volume| self.agents.get(&volume.agent).and_then(|agent| agent.reachability.since()) == Some(lost_since);
        self.volumes_with_standby(of).all(is_lost) && self.writers_of(of).all(|task| task.spec.options.write_lease.is_some())
    }

    /// Expunges all tasks of the volumes, also those of an absent agent, which count as running. The agent stops readers when it returns.
    pub(super) fn end_leases(&mut self, of: &StandbyId, events: &mut EventSink) {
        let volumes = self.volumes_with_standby(of).map(|volume| volume.id.clone()).collect_vec();
        let users = volumes.iter().flat_map(|id| self.tasks_of_volume(id)).flat_map(|task| self.runs_in(task).chain([task]));
        let users: Vec<TaskId> = users.map(|task| task.id.clone()).collect_vec();
        let message = format!("its node did not answer until the leases had ended, so {of} fails over to its standby");
        for task in users {
            self.terminate_task(&task, TaskState::Lost, Reason::AgentUnreachable, &message, None, events);
        }
        let moment = self.standby(of).and_then(|standby| standby.whole.as_ref()).map(|round| round.at);
        if let Some((first, moment)) = volumes.into_iter().find(|id| !self.copies.missing.contains_key(id)).zip(moment) {
            self.copies.failed_over.insert(first, moment);
        }
    }
}

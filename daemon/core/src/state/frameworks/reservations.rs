//! Changes of dynamic reservations and volumes.

use crate::model::frameworks::reservation::{ReservationChange, ReservationError};
use crate::model::ids::{AgentId, FrameworkId};
use crate::state::byte_counts::bytes_of_reservations;
use crate::state::{ClusterState, EventSink, Rejection};

impl ClusterState {
    /// Makes all changes or none. Each can use what the earlier ones have reserved.
    pub(in crate::state) fn change_reservations(
        &mut self,
        id: &AgentId,
        changes: &[ReservationChange],
        by: Option<&FrameworkId>,
        events: &EventSink,
    ) -> Result<(), Rejection> {
        if let Some(framework) = by.filter(|framework| !self.frameworks.contains_key(*framework)) {
            return Err(Rejection::NotFound(format!("framework {framework}")));
        }
        let agent = self.agents.get(id).ok_or_else(|| Rejection::NotFound(format!("agent {id}")))?;
        // The index has no free resources of an agent that is unreachable.
        let mut free = agent.free(self.tasks_of_agent(id).map(|task| &task.allocation));
        let mut reservations = agent.reservations.clone();
        for change in changes {
            let transfer = change.transfer(&reservations).map_err(|error| match error {
                ReservationError::Stale => Rejection::Stale(format!("agent {id}")),
                ReservationError::Invalid(why) => Rejection::LimitReached(why),
            })?;
            if !transfer.fits(&free) {
                let why = format!("agent {id} has too few free resources in the pool '{}'", transfer.from);
                return Err(Rejection::LimitReached(why));
            }
            transfer.apply(&mut free);
            change.apply(&mut reservations, events.at);
        }
        let (before, after) = (bytes_of_reservations(&agent.reservations), bytes_of_reservations(&reservations));
        self.check_state_size(|_| after.cast_signed() - before.cast_signed())?;
        self.index.byte_counts.change_reservations(before, after);
        if let Some(agent) = self.agents.get_mut(id) {
            agent.reservations = reservations;
        }
        self.update_free(id);
        // The next assignment no longer contains the volume, so the agent deletes its directory.
        if changes.iter().any(|change| matches!(change, ReservationChange::DestroyVolume { .. })) {
            self.raise_generation(id);
        }
        Ok(())
    }
}

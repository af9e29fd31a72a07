//! A simulated leader sends the notices of the outbox to a receiver that is down from time to time.

use super::Proposer;
use crate::Mutant;
use crate::plan::Ms;
use crate::world::{World, note};
use drover_core::decide::outbox;

/// How long a message takes, and the pause before the next.
const MESSAGE: Ms = 700;

/// While there are faults, the receiver is down for every third span of this length.
const OUTAGE: Ms = 13_000;

impl World {
    /// Sends one message at a time. A leader does this at each event, and has one at each heartbeat.
    pub(super) fn send_notices(&mut self, number: usize) {
        let (now, time) = (self.now, self.master_now(number).time);
        let Some(proc) = self.masters[number].proc.as_mut().filter(|proc| proc.sending.0 <= now) else { return };
        let sent = std::mem::replace(&mut proc.sending, (now + MESSAGE, None)).1;
        let Some(batch) = sent else {
            proc.sending.1 = outbox::due(&proc.state, time).batches.pop().filter(|_| proc.leads);
            return;
        };
        let is_received = now >= self.plan.faults_end_at || now / OUTAGE % 3 != 1;
        if is_received {
            note!(self, "master {number} has delivered {} notices", batch.notices.len());
            self.coverage.notices += batch.notices.len() as u64;
            self.reference.notices.received(&batch);
        }
        if is_received || self.mutant == Some(Mutant::AcknowledgesUnsent) {
            self.propose(number, vec![batch.acknowledge(time)], Proposer::Nobody);
        }
    }
}

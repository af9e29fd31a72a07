//! [`Command::Atomic`]: a list of commands that is applied wholly or not at all.
//!
//! The commands are applied to a copy of the state, which replaces the state if none is rejected. So a rejection leaves no
//! trace in the tables, the indexes or the sizes. The limit of a proposal's size also limits the list.

use super::{ClusterState, Command, EventSink, Rejection};
use crate::model::cluster::feature::Feature;

impl ClusterState {
    /// What to propose so that these commands are applied wholly or not at all: one command. If the cluster's version does not
    /// support that, they stay as they are, and each has its own result.
    ///
    /// The proposal does not grow: the list adds less than the principal that each further command would have.
    pub fn atomic(&self, commands: Vec<Command>) -> Vec<Command> {
        if commands.len() > 1 && self.has(Feature::AtomicChanges) { vec![Command::Atomic(commands)] } else { commands }
    }

    pub(super) fn apply_atomic(&mut self, commands: &[Command], events: &mut EventSink) -> Result<(), Rejection> {
        *self = self.after(commands, events).inspect_err(|_| events.events.clear())?;
        Ok(())
    }

    /// The state after all commands.
    fn after(&self, commands: &[Command], events: &mut EventSink) -> Result<Self, Rejection> {
        let mut after = self.clone();
        // Contents only count when a later command names them.
        let mut needs_check = commands.iter().any(|command| matches!(command, Command::PutContents { .. }));
        for command in commands {
            if matches!(command, Command::Atomic(_) | Command::By { .. }) {
                return Err(Rejection::LimitReached("a list of commands contains only plain commands".to_owned()));
            }
            events.at = command.at();
            match after.dispatch(command, events) {
                // A later command may free what this one needs, so the result decides.
                Err(Rejection::Full(_)) => {
                    needs_check = true;
                    let max = after.bounds.state_bytes.take();
                    after.dispatch(command, events)?;
                    after.bounds.state_bytes = max;
                }
                result => result?,
            }
        }
        if needs_check {
            self.check_state_size(|before| after.size().needed.cast_signed() - before.needed().cast_signed())?;
        }
        Ok(after)
    }
}

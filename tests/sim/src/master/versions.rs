//! Upgrades and downgrades of masters, and requests to raise the cluster version. `apply`, the version of the state and
//! `version_after` are drover's own; how the leader asks the other masters which version they support is a model.

use super::{Master, PEER_TIMEOUT, Proposer, VersionRaise};
use crate::Mutant;
use crate::client::{Client, Response};
use crate::plan::Ms;
use crate::reference::Violation;
use crate::world::World;
use drover_core::state::{ClusterVersion, Command};

impl World {
    /// Replaces a master's program by a release that supports versions up to `supported_version`.
    pub(crate) fn replace_master(&mut self, number: usize, supported_version: u32, down: Ms) {
        let master = &mut self.masters[number];
        if supported_version < master.supported_version {
            master.downgraded_at = Some(self.now);
        }
        master.supported_version = supported_version;
        self.terminate_master(number, false, down);
    }

    /// A client asks the leader `number` to raise the cluster version to the newest that this master supports.
    pub(crate) fn raise_version(&mut self, number: usize, client: Client) {
        let (now, to) = (self.now, self.masters[number].supported_version);
        let proc = self.masters[number].proc.as_mut().expect("it leads");
        if to <= proc.state.version.0 {
            let response = Response::Decided(proc.applied, Vec::new());
            return self.receive_response(client, response);
        }
        let after = proc.raft.last_call();
        proc.version_raises.push(VersionRaise { to, after, started_at: now, until: now + PEER_TIMEOUT, client });
        self.run_master(number);
    }

    /// Finishes the next request to raise the version for which all masters have replied, or that has timed out. Returns
    /// whether there was one.
    pub(crate) fn finish_version_raise(&mut self, number: usize) -> bool {
        let now = self.now;
        let is_unchecked = self.mutant == Some(Mutant::RaisesUnasked);
        let proc = self.masters[number].proc.as_mut().expect("the master runs");
        let is_done = |raise: &mut VersionRaise| {
            is_unchecked || proc.raft.supported_by_all(raise.after).is_some() || raise.until <= now || !proc.raft.is_leader()
        };
        let Some(at) = proc.version_raises.iter_mut().position(is_done) else { return false };
        let VersionRaise { to, after, started_at, client, .. } = proc.version_raises.remove(at);
        match proc.raft.supported_by_all(after).filter(|_| proc.raft.is_leader()) {
            Some(supported) if supported < to && !is_unchecked => {
                self.coverage.rejected_raises += 1;
                self.receive_response(client, Response::Decided(0, Vec::new()));
            }
            None if !is_unchecked => self.receive_response(client, Response::Unavailable),
            Some(_) | None => {
                let at = self.master_now(number).time;
                let supported =
                    |master: &Master| master.supported_version >= to || master.downgraded_at.is_some_and(|at| at >= started_at);
                let unsupported_by: Vec<usize> = self.masters.iter().filter(|m| !supported(m)).map(|m| m.number).collect();
                self.check(every_master_supports_a_raised_version(to, &unsupported_by));
                let raise = Command::RaiseVersion { to: ClusterVersion(to), at };
                self.propose(number, vec![raise], Proposer::Client(client));
            }
        }
        true
    }
}

/// `unsupported_by`: the masters that did not support the version when the leader asked them.
fn every_master_supports_a_raised_version(to: u32, unsupported_by: &[usize]) -> Result<(), Violation> {
    if !unsupported_by.is_empty() {
        return Err(("every master supports a raised version", format!("{to} is not supported by {unsupported_by:?}")));
    }
    Ok(())
}

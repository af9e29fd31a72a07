//! A client sends its request to any master, which forwards it to the leader. Handlers plan again on a conflict, and clients
//! retry, as the real ones do.

use super::{Client, Response, plan};
use crate::master::Proposer;
use crate::plan::{BackupAction, Place, Request};
use crate::world::{Event, World, note};
use drover_core::model::cluster::feature::Feature;
use drover_core::state::{Command, Rejection};

/// How often a client sends a request.
const TRIES_MAX: u32 = 8;

/// How often a handler plans again after a conflict.
const REPLANS_MAX: u32 = 5;

impl World {
    pub(crate) fn send_request(&mut self, mut client: Client) {
        let request = client.request.get_or_insert_with(|| self.plan.requests[client.number].1.clone()).clone();
        let (_, Some(leader)) = self.contact_leader() else { return self.retry(client) };
        if request == Request::Read {
            self.finish_request(&client);
            return self.read(leader);
        }
        if request == Request::RaiseVersion {
            return self.raise_version(leader, client);
        }
        if let Request::Backups(BackupAction::Create { nth }) = request {
            self.finish_request(&client);
            return self.request_backup(leader, nth);
        }
        self.ids += 1;
        let id = self.ids;
        let now = self.clock(Place::Master(leader), 0).time;
        let proc = self.masters[leader].proc.as_ref().expect("it leads");
        let commands = plan(&proc.state, &request, now, id, self.mutant);
        note!(self, "client request to master {leader}: {request:?}, {} commands", commands.len());
        if commands.is_empty() {
            // Nothing to change, or an invalid request: the client gets a final response.
            self.finish_request(&client);
            return;
        }
        // Every second request is applied to a copy of the state, like those of `drover apply`.
        let is_list = id.is_multiple_of(2)
            && !matches!(commands[0], Command::Atomic(_))
            && self.masters[leader].proc.as_ref().is_some_and(|proc| proc.state.has(Feature::AtomicChanges));
        let commands = if is_list { vec![Command::Atomic(commands)] } else { commands };
        self.propose(leader, commands, Proposer::Client(client));
    }

    /// Contacts any master. Returns it, and the leader if the master can forward requests there.
    pub(crate) fn contact_leader(&mut self) -> (usize, Option<usize>) {
        let contacted = self.rng.below(self.masters.len());
        let leader = match &self.masters[contacted].proc {
            Some(proc) if proc.leads => Some(contacted),
            Some(proc) => proc.raft.other_leader(self.now),
            None => None,
        };
        let is_available = |leader: &usize| {
            let leads = self.masters[*leader].proc.as_ref().is_some_and(|proc| proc.leads);
            leads && self.masters[*leader].paused_until <= self.now && self.is_reachable(contacted, *leader)
        };
        (contacted, leader.filter(is_available))
    }

    pub(crate) fn receive_response(&mut self, mut client: Client, response: Response) {
        match response {
            Response::Decided(index, results) => {
                let is_stale = results.iter().any(|result| matches!(result, Err(Rejection::Stale(_) | Rejection::Exists(_))));
                if is_stale && client.replans < REPLANS_MAX {
                    client.replans += 1;
                    return self.after(1, Event::Client(client));
                }
                if results.iter().all(Result::is_ok) {
                    self.coverage.acknowledged += 1;
                    note!(self, "client request succeeded at index {index}");
                }
                self.finish_request(&client);
            }
            // The request may have been applied. Like a real client, this one may therefore cause it twice.
            Response::NotLeader | Response::Unavailable => self.retry(client),
        }
    }

    fn retry(&mut self, mut client: Client) {
        client.tries += 1;
        if client.is_persistent || client.tries < TRIES_MAX {
            let wait = self.rng.range(300, 2_000);
            return self.after(wait, Event::Client(client));
        }
        self.finish_request(&client);
    }

    fn finish_request(&mut self, client: &Client) {
        match client.is_persistent {
            true => self.recovery.cleanups_done += 1,
            false => self.recovery.open_requests -= 1,
        }
    }
}

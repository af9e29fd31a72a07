//! The addresses of one node's subnet, or of the range for apps. Part of the replicated state, so a new leader chooses the same ones.
//!
//! ```text
//! free ── launch ──▶ used ── the agent reports a terminal state ──▶ free, and reused last
//!                     └── expunged ──▶ lost ── the task cannot be running any more ──▶ free
//! ```
//!
//! Other nodes and name caches learn with a delay that an address has a new task. So an address is reused as late as possible, except
//! by the instance that had it.

use super::numbers::Numbers;
use super::subnet::Subnet;
use crate::model::ids::{AppId, TaskId};
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;

/// For how many terminated instances a node remembers the address.
const PREVIOUS_KEPT: usize = 64;

/// For how many apps that are newer than a backup a recovery leaves the addresses unused.
const SKIPPED_AT_RECOVERY: u32 = 1000;

/// How long an agent that has returned may take to request the kill of an expunged task.
const RETURN_MARGIN: Millis = Millis::from_secs(600);

/// An app, and the number of its instance if it has volumes.
pub(crate) type Holder = (AppId, Option<u32>);

/// A node's subnet, and which of its addresses are free.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    /// The subnet.
    pub subnet: Subnet,
    /// The [indexes](Subnet::task_index) of the addresses.
    numbers: Numbers,
    /// The free addresses that instances had last, the latest at the end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    previous: Vec<(Ipv4Addr, Holder)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost: Vec<Lost>,
}

/// The address of a task that was expunged, and may still be running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lost {
    pub(crate) address: Ipv4Addr,
    pub(crate) task: TaskId,
    pub(crate) holder: Option<Holder>,
    pub(crate) kill_grace: Millis,
    /// When the agent last connected again. `None`: not since.
    pub(crate) returned_at: Option<Timestamp>,
}

impl Addresses {
    /// A subnet without tasks.
    pub fn new(subnet: Subnet) -> Self {
        Self { subnet, numbers: Numbers::default(), previous: Vec::new(), lost: Vec::new() }
    }

    /// How many addresses tasks have, including expunged ones that may still be running.
    pub fn used(&self) -> u32 {
        self.numbers.used()
    }

    /// How many more tasks can get an address.
    pub fn free_count(&self) -> u32 {
        self.subnet.task_count().saturating_sub(self.used())
    }

    /// Whether a new task may get this address.
    pub fn is_free(&self, address: Ipv4Addr) -> bool {
        self.subnet.task_index(address).is_some_and(|index| self.numbers.is_free(index))
    }

    /// The address for a new task: the one that its instance had, or else the longest unused.
    pub(crate) fn choose(&self, holder: Option<&Holder>) -> Option<Ipv4Addr> {
        let previous = self.previous.iter().rfind(|(_, own)| Some(own) == holder).map(|(address, _)| *address);
        previous.or_else(|| self.numbers.free(self.subnet.task_count()).next().map(|index| self.subnet.task_address(index)))
    }

    pub(crate) fn take(&mut self, address: Ipv4Addr) {
        let Some(index) = self.subnet.task_index(address) else { return };
        self.numbers.take(index);
        self.previous.retain(|(own, _)| *own != address);
    }

    pub(crate) fn release(&mut self, address: Ipv4Addr, holder: Option<Holder>) {
        let Some(index) = self.subnet.task_index(address) else { return };
        self.numbers.release(index);
        self.previous.extend(holder.map(|holder| (address, holder)));
        if self.previous.len() > PREVIOUS_KEPT {
            self.previous.remove(0);
        }
    }

    /// Lost masters may have given out the next addresses, which clients still use. So these are reused last.
    pub(crate) fn record_recovery(&mut self) {
        self.numbers.skip(SKIPPED_AT_RECOVERY, self.subnet.task_count());
    }

    pub(crate) fn has_lost(&self) -> bool {
        !self.lost.is_empty()
    }

    /// Keeps an address in use without its task.
    pub(crate) fn lose(&mut self, lost: Lost) {
        self.lost.push(lost);
    }

    /// The agent has connected again. No task survives a reboot.
    pub(crate) fn record_return(&mut self, has_rebooted: bool, at: Timestamp) {
        self.lost.iter_mut().for_each(|lost| lost.returned_at = Some(at));
        self.release_lost(&|_| has_rebooted);
    }

    /// The agent has sent a status. `terminated`: its task, if the state is terminal. An agent that has never received a task sends no
    /// status of it, so its address is free when the agent would have killed it long ago.
    pub(crate) fn record_status(&mut self, terminated: Option<&TaskId>, at: Timestamp) {
        let is_overdue = |lost: &Lost| lost.returned_at.is_some_and(|since| at >= since + lost.kill_grace + RETURN_MARGIN);
        self.release_lost(&|lost| terminated == Some(&lost.task) || is_overdue(lost));
    }

    fn release_lost(&mut self, is_over: &dyn Fn(&Lost) -> bool) {
        for lost in std::mem::take(&mut self.lost) {
            match is_over(&lost) {
                true => self.release(lost.address, lost.holder),
                false => self.lost.push(lost),
            }
        }
    }
}

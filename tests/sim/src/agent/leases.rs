//! The write leases of a simulated machine: their files, the units that end them without the agent, and the clock that they count by.

use super::Phase;
use crate::plan::{Ms, millis};
use crate::world::{Direction, Event, Item, World, note};
use drover_core::leader::session::SessionInput;
use drover_core::model::ids::TaskId;
use drover_core::node::unit::lease_unit_name;

const SECOND: Ms = 1000;

impl World {
    /// The agent writes the new ends, and requests renewals.
    pub(super) fn tend_leases(&mut self, number: usize) {
        let (now, boot) = (self.agent_now(number), self.agents[number].systemd.boot);
        let Some(proc) = &mut self.agents[number].proc else { return };
        let changes = proc.state.take_lease_changes();
        if let Phase::Connected { conn, is_welcomed: true, .. } = proc.phase
            && let Some(request) = proc.state.take_lease_request(now)
        {
            self.send(conn, Direction::ToMaster, Item::ToMaster(SessionInput::RenewLeases(request)));
        }
        for (task, end) in changes {
            let machine = &mut self.agents[number];
            let Some(end) = end else {
                machine.leases.remove(&task);
                continue;
            };
            machine.leases.insert(task.clone(), end);
            if machine.systemd.leases.insert(lease_unit_name(&task)) {
                self.after(0, Event::Lease { agent: number, boot, task });
            }
        }
    }

    /// The unit of a lease ends up to a second late, as it does if its watchdog is needed.
    pub(crate) fn check_lease(&mut self, number: usize, boot: u64, task: TaskId) {
        let (random, machine) = (self.rng.range(0, SECOND - 1), &mut self.agents[number]);
        if !machine.is_powered || machine.systemd.boot != boot {
            return;
        }
        let end = machine.leases.get(&task).map_or(0, |end| machine.booted_at + millis(*end));
        if end > self.now {
            return self.at(end + random, Event::Lease { agent: number, boot, task });
        }
        let output = machine.systemd.end_lease(&lease_unit_name(&task), random);
        note!(self, "the lease of {task} on agent {number} has ended");
        self.handle_output(number, None, output);
    }

    /// The agent is paused while its clock stands, so it never sees that clock go back.
    pub(crate) fn stand_still(&mut self, number: usize, lost: Ms, until: Ms) {
        let (now, machine) = (self.now, &mut self.agents[number]);
        if now >= until {
            return;
        }
        let step = lost.min(now - machine.booted_at);
        machine.booted_at += step;
        machine.proc.iter_mut().for_each(|proc| proc.clock_start += step);
        machine.last_contact.iter_mut().for_each(|at| *at += step);
        machine.paused_until = machine.paused_until.max(now + step);
        if lost == SECOND {
            (machine.stands_until, machine.paused_until) = (until, machine.paused_until.max(until));
        }
        machine.impair(until);
        self.after(SECOND, Event::SlowClock { agent: number, lost, until });
    }
}

//! The simulated network: messages between masters, and connections from agents to masters.

use super::{Conn, DialReply, Direction, Event, Item, Stream, World};
use crate::plan::{Ms, Place};
use crate::raft::Message;

impl World {
    fn is_cut(&self, from: Place, to: Place) -> bool {
        self.network.cuts.iter().any(|(a, b, until)| *a == from && *b == to && *until > self.now)
    }

    pub(crate) fn delay(&mut self) -> Ms {
        let longest = if self.is_network_bad() { self.network.delay } else { 0 };
        1 + self.rng.range(0, 4) + self.rng.range(0, longest)
    }

    fn is_network_bad(&self) -> bool {
        self.network.bad_until > self.now
    }

    /// Sends a message to another master. It may be lost, delayed, reordered or duplicated.
    pub(crate) fn send_raft(&mut self, from: usize, to: usize, message: Message) {
        if self.is_cut(Place::Master(from), Place::Master(to)) {
            return;
        }
        let message = Box::new(message);
        if self.is_network_bad() {
            if self.rng.chance(self.network.loss) {
                self.coverage.lost_messages += 1;
                return;
            }
            if self.rng.chance(self.network.duplication) {
                let delay = self.delay();
                self.after(delay, Event::Raft { from, to, message: message.clone() });
            }
        }
        let delay = self.delay();
        self.after(delay, Event::Raft { from, to, message });
    }

    /// Sends an agent's request to connect to a master. Returns the id of the connection.
    pub(crate) fn dial(&mut self, agent: usize, master: usize) -> u64 {
        self.conns_made += 1;
        let id = self.conns_made;
        let conn = Conn {
            agent,
            master,
            agent_incarnation: self.agents[agent].incarnation,
            master_incarnation: 0,
            open: [false, true],
            streams: Default::default(),
        };
        self.conns.insert(id, conn);
        let is_lost = self.is_network_bad() && self.rng.chance(self.network.loss);
        if !is_lost && !self.is_cut(Place::Agent(agent), Place::Master(master)) {
            let delay = self.delay();
            self.after(delay, Event::Dial { conn: id });
        }
        id
    }

    pub(crate) fn reply_to_dial(&mut self, id: u64, reply: DialReply) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        let (agent, master) = (conn.agent, conn.master);
        conn.open[Direction::ToMaster as usize] = matches!(reply, DialReply::Accepted);
        conn.master_incarnation = self.masters[master].incarnation;
        if self.is_cut(Place::Master(master), Place::Agent(agent)) {
            return;
        }
        let delay = self.delay();
        // Later messages must not overtake the reply.
        self.conns.get_mut(&id).expect("the connection exists").streams[Direction::ToAgent as usize].last_at = self.now + delay;
        self.after(delay, Event::DialReply { conn: id, reply });
    }

    /// Sends a message on a connection.
    pub(crate) fn send(&mut self, id: u64, direction: Direction, item: Item) {
        let delay = self.delay();
        // TCP sends a lost packet again.
        let resend_delay =
            if self.is_network_bad() && self.rng.chance(self.network.loss) { self.rng.range(200, 3000) } else { 0 };
        let Some(conn) = self.conns.get_mut(&id) else { return };
        let ((from, to), stream) = (ends(conn, direction), &mut conn.streams[direction as usize]);
        stream.items.push_back((!stream.is_broken).then_some(item));
        if stream.stalled > 0 || self.is_cut(from, to) {
            self.stream(id, direction).stalled += 1;
        } else {
            self.deliver_after(delay + resend_delay, id, direction);
        }
    }

    fn stream(&mut self, id: u64, direction: Direction) -> &mut Stream {
        &mut self.conns.get_mut(&id).expect("the connection exists").streams[direction as usize]
    }

    fn deliver_after(&mut self, delay: Ms, id: u64, direction: Direction) {
        let at = (self.now + delay).max(self.stream(id, direction).last_at);
        self.stream(id, direction).last_at = at;
        self.at(at, Event::Stream { conn: id, direction });
    }

    pub(super) fn send_stalled(&mut self) {
        let ids: Vec<u64> = self.conns.keys().copied().collect();
        for id in ids {
            for direction in [Direction::ToMaster, Direction::ToAgent] {
                let (from, to) = ends(&self.conns[&id], direction);
                if self.is_cut(from, to) {
                    continue;
                }
                for _ in 0..std::mem::take(&mut self.stream(id, direction).stalled) {
                    let delay = self.delay();
                    self.deliver_after(delay, id, direction);
                }
            }
        }
    }

    pub(super) fn deliver(&mut self, id: u64, direction: Direction) {
        let Some((from, to)) = self.conns.get(&id).map(|conn| ends(conn, direction)) else { return };
        if self.is_cut(from, to) {
            self.stream(id, direction).stalled += 1;
            return;
        }
        let Some(item) = self.stream(id, direction).items.pop_front().expect("each event has a message") else { return };
        let conn = &self.conns[&id];
        if !self.is_listening(conn, direction) {
            // The process has exited but its machine is up: the kernel resets the connection.
            if self.is_powered(to) && !matches!(item, Item::Closed) {
                let other = if direction == Direction::ToMaster { Direction::ToAgent } else { Direction::ToMaster };
                self.send(id, other, Item::Closed);
            }
            return;
        }
        match (direction, item) {
            (Direction::ToMaster, Item::ToMaster(message)) => self.receive_from_agent(id, message),
            (Direction::ToMaster, _) => self.agent_closed(id),
            (Direction::ToAgent, Item::ToAgent(message)) => self.receive_from_master(id, message),
            (Direction::ToAgent, _) => self.master_closed(id),
        }
    }

    fn is_listening(&self, conn: &Conn, direction: Direction) -> bool {
        let is_same = match direction {
            Direction::ToMaster => self.masters[conn.master].incarnation == conn.master_incarnation,
            Direction::ToAgent => self.agents[conn.agent].incarnation == conn.agent_incarnation,
        };
        conn.open[direction as usize] && is_same
    }

    fn is_powered(&self, place: Place) -> bool {
        match place {
            Place::Master(master) => self.masters[master].is_powered,
            Place::Agent(agent) => self.agents[agent].is_powered,
        }
    }

    /// Closes one end of a connection. `notify`: whether the other end is informed, which a power failure prevents.
    pub(crate) fn close(&mut self, id: u64, end: Direction, notify: bool) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        if !std::mem::replace(&mut conn.open[end as usize], false) {
            return;
        }
        if notify {
            let other = if end == Direction::ToMaster { Direction::ToAgent } else { Direction::ToMaster };
            self.send(id, other, Item::Closed);
        }
        let conn = &self.conns[&id];
        if conn.open == [false; 2] {
            self.conns.remove(&id);
        }
    }

    /// Breaks a connection. The last messages in transit are lost.
    fn break_conn(&mut self, id: u64) {
        for direction in [Direction::ToMaster, Direction::ToAgent] {
            let (lost, delay) = (self.rng.range(0, 3), self.delay());
            let stream = self.stream(id, direction);
            let lost = usize::try_from(lost).expect("at most three").max(stream.stalled);
            stream.items.iter_mut().rev().take(lost).for_each(|item| *item = None);
            stream.items.truncate(stream.items.len() - std::mem::take(&mut stream.stalled));
            // Each process notices the end after the last message that arrives.
            stream.items.push_back(Some(Item::Closed));
            stream.is_broken = true;
            self.deliver_after(delay, id, direction);
        }
    }

    /// Whether one master can forward a client's request to another.
    pub(crate) fn is_reachable(&self, from: usize, to: usize) -> bool {
        from == to
            || !self.is_cut(Place::Master(from), Place::Master(to)) && !self.is_cut(Place::Master(to), Place::Master(from))
    }

    pub(super) fn break_connections(&mut self, agent: usize) {
        let of_agent = |(_, conn): &(&u64, &Conn)| conn.agent == agent && conn.open == [true; 2];
        let ids: Vec<u64> = self.conns.iter().filter(of_agent).map(|(id, _)| *id).collect();
        ids.into_iter().for_each(|id| self.break_conn(id));
    }

    pub(super) fn cut(&mut self, pairs: &[(Place, Place)], span: Ms) {
        let until = self.now + span;
        self.network.cuts.retain(|(_, _, until)| *until > self.now);
        self.network.cuts.extend(pairs.iter().map(|(from, to)| (*from, *to, until)));
        self.at(until, Event::Reconnected);
    }
}

fn ends(conn: &Conn, direction: Direction) -> (Place, Place) {
    let (agent, master) = (Place::Agent(conn.agent), Place::Master(conn.master));
    match direction {
        Direction::ToMaster => (agent, master),
        Direction::ToAgent => (master, agent),
    }
}

//! Runs the schedulers of simulated frameworks: they subscribe, respond to offers and acknowledge status updates.

use super::{Call, Framework, Item, Step, Stream};
use crate::master::Proposer;
use crate::plan::{Fault, FrameworkAction, Ms, Place};
use crate::world::{EPOCH, Event, World, fits_on_any_agent, note, runs_forever};
use drover_core::leader::frameworks::{FrameworkCall, FrameworkEvent, LaunchError, NamedTask};
use drover_core::leader::offers::Offer;
use drover_core::model::frameworks::framework::{GroupInfo, Operation};
use drover_core::model::ids::{FrameworkId, FrameworkTaskId, OfferId};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::tasks::task::{Task, Workload};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::Command;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How long a framework refuses what it does not need once the cluster is to become idle.
const REFUSE_WHEN_IDLE: Ms = 600_000;

impl World {
    pub(crate) fn run_framework(&mut self, step: Step) {
        match step {
            Step::Act(action) => self.act(action),
            Step::Subscribe(framework) => self.subscribe(framework),
            Step::Receive { stream, item } => self.receive_item(stream, item),
            Step::Respond { stream, offer } => self.respond_to_offer(stream, &offer),
            Step::Call { stream, call } => self.send_call(stream, call),
            Step::StreamEnded(stream) => {
                if let Some((framework, _)) = self.frameworks.owner(stream) {
                    self.subscribe_again(framework);
                }
            }
            Step::FrameworkLeft(stream) => self.notice_framework_left(stream),
        }
    }

    /// The master that handles a step, and whose pause therefore delays it.
    pub(crate) fn handler_of_step(&self, step: &Step) -> Option<Place> {
        match step {
            Step::FrameworkLeft(stream) => self.frameworks.streams.get(stream).map(|stream| Place::Master(stream.leader.0)),
            _ => None,
        }
    }

    /// The time of day, whatever the clocks of the machines show.
    pub(crate) fn true_time(&self) -> Timestamp {
        Timestamp(EPOCH + self.now as i64)
    }

    /// Whether the clocks of all masters are right during the whole run.
    pub(super) fn has_right_clocks(&self) -> bool {
        let is_step = |fault: &Fault| matches!(fault, Fault::ClockStep { place: Place::Master(_), .. });
        !self.plan.faults.iter().any(|(_, fault)| is_step(fault))
    }

    fn act(&mut self, action: usize) {
        let action = self.plan.frameworks[action].1.clone();
        note!(self, "FRAMEWORK {action:?}");
        let number = action.framework();
        if let FrameworkAction::Start { behaviour, .. } = action {
            let framework = Framework {
                behaviour,
                id: None,
                is_running: true,
                is_suppressed: false,
                stream: None,
                offers: BTreeMap::new(),
                tasks_left: behaviour.tasks,
                ids: 0,
            };
            self.frameworks.by_number.insert(number, framework);
            return self.subscribe(number);
        }
        let Some(framework) = self.frameworks.by_number.get_mut(&number) else { return };
        let (id, stream) = (framework.id.clone(), framework.stream);
        match action {
            FrameworkAction::Start { .. } => unreachable!("handled above"),
            FrameworkAction::FailOver { .. } => {
                framework.is_running = true;
                self.leave_stream(number);
                self.subscribe(number);
            }
            FrameworkAction::Stop { .. } => {
                framework.is_running = false;
                self.leave_stream(number);
            }
            FrameworkAction::LoseStream { .. } => self.subscribe_again(number),
            FrameworkAction::Suppress { .. } => {
                framework.is_suppressed = true;
                if let (Some(framework), Some(stream)) = (id, stream) {
                    self.send_call(stream, Call::Scheduler(FrameworkCall::Suppress { framework, roles: BTreeSet::new() }));
                }
            }
            FrameworkAction::Revive { .. } => self.revive(number),
            FrameworkAction::Kill { nth, .. } => {
                let (Some(id), Some(stream)) = (id, stream) else { return };
                let updates = self.reference.state.status_updates_of(&id);
                let tasks: Vec<String> = updates.map(|(_, updates)| updates.task.to_string()).collect();
                if let Some(task) = tasks.get(nth % tasks.len().max(1)) {
                    self.send_call(stream, kill(id, task.clone()));
                }
            }
            FrameworkAction::TearDown { .. } => {
                if let Some(stream) = stream {
                    self.send_call(stream, Call::TearDown);
                }
            }
        }
    }

    /// Subscribes at the leader, through any master. Tries again later if there is no leader.
    fn subscribe(&mut self, number: u8) {
        let is_ready = |framework: &Framework| framework.is_running && framework.stream.is_none();
        if !self.frameworks.by_number.get(&number).is_some_and(is_ready) {
            return;
        }
        let (contacted, leader) = self.contact_leader();
        let Some(leader) = leader else { return self.subscribe_later(number) };
        let stream = self.frameworks.streams.len() as u64;
        let framework = self.frameworks.by_number.get_mut(&number).expect("checked above");
        let process = |master: usize| (master, self.masters[master].incarnation);
        let path = (process(leader), process(contacted));
        let proc = self.masters[leader].proc.as_mut().expect("it leads");
        if framework.id.as_ref().is_some_and(|id| proc.state.removed_frameworks.contains(id)) {
            // The response is an error. The framework has to register as a new one.
            framework.id = None;
            return self.subscribe_later(number);
        }
        let id = framework.id.clone().unwrap_or_else(|| FrameworkId::new(format!("f{number}-{stream}")));
        let suppressed = if framework.is_suppressed { [framework.role()].into() } else { BTreeSet::new() };
        framework.stream = Some(stream);
        let info = framework.info(number);
        let replaced = proc.subscriptions.add(&id, suppressed, stream);
        note!(self, "framework {number} subscribes as {id} at master {leader}");
        let (leader, contacted) = path;
        let opened = Stream {
            framework: number,
            id,
            info,
            leader,
            contacted,
            is_committed: false,
            unsent: Vec::new(),
            last_at: self.now,
            is_over: false,
        };
        self.frameworks.streams.insert(stream, opened);
        replaced.into_iter().for_each(|stream| self.end_stream(stream));
        self.run_master(leader.0);
    }

    fn subscribe_later(&mut self, number: u8) {
        let delay = self.rng.range(300, 3_000);
        self.after(delay, Event::Framework(Step::Subscribe(number)));
    }

    /// The framework leaves its stream, if it has one, and forgets its offers.
    fn leave_stream(&mut self, number: u8) {
        let framework = self.frameworks.by_number.get_mut(&number).expect("the framework exists");
        framework.offers.clear();
        if let Some(stream) = framework.stream.take() {
            self.break_stream(stream);
        }
    }

    fn subscribe_again(&mut self, number: u8) {
        self.leave_stream(number);
        self.subscribe_later(number);
    }

    fn revive(&mut self, number: u8) {
        let Some(framework) = self.frameworks.by_number.get_mut(&number) else { return };
        framework.is_suppressed = false;
        if let (Some(id), Some(stream)) = (framework.id.clone(), framework.stream) {
            self.send_call(stream, Call::Scheduler(FrameworkCall::Revive { framework: id, roles: BTreeSet::new() }));
        }
    }

    fn receive_item(&mut self, stream: u64, item: Item) {
        let Some((number, framework)) = self.frameworks.owner(stream) else { return };
        let event = match item {
            Item::Subscribed(id) => {
                framework.id = Some(id.clone());
                let call = Call::Scheduler(FrameworkCall::Reconcile { framework: id, tasks: Vec::new() });
                return self.send_call(stream, call);
            }
            Item::Event(event) => event,
        };
        match event {
            FrameworkEvent::Offers(offers) => {
                self.coverage.offers += offers.len() as u64;
                framework.offers.extend(offers.iter().map(|offer| (offer.id.clone(), Arc::clone(offer))));
                for offer in offers {
                    let delay = self.rng.range(20, 1_500);
                    self.after(delay, Event::Framework(Step::Respond { stream, offer: offer.id.clone() }));
                }
            }
            FrameworkEvent::Rescind(offer) => {
                framework.offers.remove(&offer);
                self.coverage.rescinds += 1;
            }
            FrameworkEvent::Update(task, updates) => {
                let acknowledge_after = framework.behaviour.acknowledge_after;
                let update = updates.unacknowledged.first().expect("an event has an update");
                note!(self, "framework {number} receives update {} of {task}: {:?}", update.number, update.state);
                self.coverage.updates += 1;
                let verdict = self.reference.frameworks.received(&task, update.number, update.state);
                self.check(verdict);
                if let Some(delay) = acknowledge_after {
                    let call = Call::Acknowledge { task, number: update.number };
                    self.after(delay, Event::Framework(Step::Call { stream, call }));
                }
            }
            FrameworkEvent::NotLaunched { task, error, .. } => {
                framework.tasks_left += 1;
                note!(self, "framework {number}: {task} is not launched: {error}");
                self.coverage.not_launched += 1;
                if let LaunchError::Invalid(why) | LaunchError::InvalidGroup(why) = error {
                    self.check(Err(("a valid task is not rejected as invalid", format!("{task}: {why}"))));
                }
                // It may have refused the resources that it needs now.
                self.revive(number);
            }
            // A master handles these itself.
            _ => {}
        }
    }

    /// A framework launches tasks with a part of an offer, or declines it. Some keep offers that they do not need.
    fn respond_to_offer(&mut self, stream: u64, offer: &OfferId) {
        let is_cleaning_up = self.is_cleaning_up();
        // The offers of a call must be of one agent. Otherwise none of its tasks is launched.
        let uses_all_offers = self.rng.chance(30);
        let (tasks_max, needs_port, then) = (self.rng.range(1, 3) as usize, self.rng.chance(300), self.rng.range(0, 9));
        let Some((number, framework)) = self.frameworks.owner(stream) else { return };
        let (Some(id), Some(first)) = (framework.id.clone(), framework.offers.get(offer).cloned()) else { return };
        let is_of_agent = |offer: &&Arc<Offer>| offer.agent == first.agent;
        let offers = framework.offers.values();
        let mut left =
            offers.clone().filter(is_of_agent).fold(Scalars::default(), |sum, offer| sum.plus(&offer.resources.total()));
        let used = offers.filter(|offer| uses_all_offers || is_of_agent(offer)).map(|offer| offer.id.clone());
        let mut used: Vec<OfferId> = used.collect();
        let mut port = first.resources.ports.values().flat_map(Ports::iter).next().filter(|_| needs_port);
        let mut tasks = Vec::new();
        while framework.tasks_left > 0 && tasks.len() < tasks_max && left.contains(&framework.task_resources()) {
            left = left.minus(&framework.task_resources());
            tasks.push(framework.new_task(number, &first, port.take()));
        }
        let refuse = match framework.behaviour.refuse {
            // It needs the rest soon.
            _ if is_cleaning_up && framework.tasks_left > 0 => 1_000,
            _ if is_cleaning_up => REFUSE_WHEN_IDLE,
            // It keeps the offer.
            None if tasks.is_empty() => return,
            refuse => refuse.unwrap_or(5_000),
        };
        if tasks.is_empty() {
            used = vec![offer.clone()];
        }
        used.iter().for_each(|offer| _ = framework.offers.remove(offer));
        let launched = tasks.first().map(|task| task.task.to_string());
        note!(self, "framework {number} launches {} tasks with {} offers", tasks.len(), used.len());
        let operations = if tasks.len() > 1 && then % 2 == 0 {
            let executor = FrameworkTaskId::parse("default").expect("the id is valid");
            vec![Operation::LaunchGroup(GroupInfo { executor, tasks, custom: None })]
        } else {
            tasks.into_iter().map(|task| Operation::Launch(Box::new(task))).collect()
        };
        let accept = FrameworkCall::Accept { framework: id.clone(), offers: used, operations, refuse: Millis(refuse) };
        self.send_call(stream, Call::Scheduler(accept));
        match (launched, then) {
            (Some(task), 0) => self.send_call(stream, kill(id, task)),
            (Some(name), 1) => {
                let tasks = vec![NamedTask { name, agent: None }];
                self.send_call(stream, Call::Scheduler(FrameworkCall::Reconcile { framework: id, tasks }));
            }
            _ => {}
        }
    }

    /// A framework sends a call through any master. If the call fails, it subscribes again, as Mesos' Go library does.
    fn send_call(&mut self, stream: u64, call: Call) {
        let Some((number, _)) = self.frameworks.owner(stream) else { return };
        let (_, leader) = self.contact_leader();
        let id = self.frameworks.streams[&stream].id.clone();
        let knows = |leader: &usize| {
            let proc = self.masters[*leader].proc.as_ref().expect("it leads");
            proc.subscriptions.stream_of(&id) == Some(stream) && proc.state.frameworks.contains_key(&id)
        };
        let Some(leader) = leader.filter(knows) else { return self.subscribe_again(number) };
        let at = self.master_now(leader).time;
        let proc = self.masters[leader].proc.as_mut().expect("it leads");
        match call {
            Call::Scheduler(call) => proc.subscriptions.queue(stream, call),
            Call::Acknowledge { task, number } => {
                let first = proc.state.status_updates.get(&task).and_then(|updates| updates.unacknowledged.first());
                if first.is_some_and(|first| first.number == number) {
                    let acknowledge = Command::AcknowledgeUpdate { task, number, at };
                    self.propose(leader, vec![acknowledge], Proposer::Nobody);
                }
            }
            Call::TearDown => {
                let remove = Command::RemoveFramework { id, disconnected_since: None, at };
                self.propose(leader, vec![remove], Proposer::Nobody);
                let framework = self.frameworks.by_number.get_mut(&number).expect("it has the stream");
                (framework.is_running, framework.id) = (false, None);
                self.leave_stream(number);
            }
        }
        self.run_master(leader);
    }

    /// From now on, frameworks refuse everything that they do not need. Those that need something want offers again.
    pub(crate) fn settle_frameworks(&mut self) {
        let numbers: Vec<u8> = self.frameworks.by_number.keys().copied().collect();
        for number in numbers {
            self.revive(number);
            let framework = &self.frameworks.by_number[&number];
            let Some(stream) = framework.stream else { continue };
            let offers: Vec<OfferId> = framework.offers.keys().cloned().collect();
            for offer in offers {
                self.after(1, Event::Framework(Step::Respond { stream, offer }));
            }
        }
    }

    /// What a framework still has to do, or what is left of a removed one.
    pub(crate) fn framework_problem(&self) -> Option<String> {
        let state = &self.reference.state;
        let mut subscribed: BTreeSet<&FrameworkId> = BTreeSet::new();
        for (number, framework) in self.frameworks.by_number.iter().filter(|(_, framework)| framework.is_running) {
            let stream = framework.stream.and_then(|stream| self.frameworks.streams.get(&stream));
            let Some(stream) = stream.filter(|stream| stream.is_committed && !stream.is_over) else {
                return Some(format!("framework {number} is not subscribed"));
            };
            if framework.tasks_left > 0 && fits_on_any_agent(state, &framework.role(), &framework.task_resources()) {
                return Some(format!("framework {number} cannot launch a task, although there are enough resources"));
            }
            let mut updates = state.status_updates_of(&stream.id);
            if framework.behaviour.acknowledge_after.is_some()
                && let Some((task, _)) = updates.find(|(_, updates)| !updates.unacknowledged.is_empty())
            {
                return Some(format!("framework {number} has not acknowledged the state of {task}"));
            }
            subscribed.insert(&stream.id);
        }
        if let Some(id) = state.frameworks.keys().find(|id| !subscribed.contains(id)) {
            return Some(format!("framework {id} has no subscription and is not removed"));
        }
        let is_temporary = |task: &&Task| match &task.spec.workload {
            Workload::Framework { framework, .. } => !subscribed.contains(framework) || !runs_forever(&task.spec.program),
            _ => false,
        };
        state.tasks.values().find(is_temporary).map(|task| format!("{} still exists", task.id))
    }
}

fn kill(framework: FrameworkId, task: String) -> Call {
    let task = NamedTask { name: task, agent: None };
    Call::Scheduler(FrameworkCall::Kill { framework, task, principal: "framework".to_owned() })
}

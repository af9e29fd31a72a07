//! The executors that are subscribed at this agent: passes their calls to the agent's state, and sends them events.

use crate::listeners::executor_listener::{ExecutorRequest, Name, Reply, UnreadRecord};
use drover_api::agent::{AgentMessage, ExecutorMessage};
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::task::{TaskStatus, Workload};
use drover_core::node::unit::{Ledger, LedgerTask};
use drover_core::node::{ExecutorEffect, ExecutorEvent, ExecutorStatus, Input};
use drover_mesos::Encoding;
use drover_mesos::executor::Request;
use drover_mesos::messages::executor::Event;
use drover_systemd::Systemd;
use hyper::StatusCode;
use itertools::Itertools;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, warn};

/// Events that an executor may leave unread, and their size in bytes. One that leaves more loses its subscription, and gets
/// what it has missed with the next one.
const UNREAD_MAX: (usize, usize) = (4096, 16 << 20);

/// Maximum size of the events that all executors have not read, with the next message of a framework. An executor only gets that
/// message if it has less than an eighth of the rest, so that those that read nothing leave some for others.
const UNREAD_OF_ALL_MAX: usize = 64 << 20;

/// Maximum size of the data in the ledger that the masters have not recorded.
const DATA_BYTES_MAX: usize = 64 << 20;

/// An executor may send one call in this time on average, and more after a pause. Each further 4 KiB of data count as a call.
const CALL_INTERVAL: Duration = Duration::from_millis(10);

/// How much of that time an executor can save up.
const SAVED_MAX: Duration = Duration::from_secs(20);

/// The longest delay of a response. Many clients wait ten seconds.
const DELAY_MAX: Duration = Duration::from_secs(5);

/// How much of that time an executor can owe. It owes more if it does not wait for the responses: then its calls are refused.
const OWED_MAX: Duration = Duration::from_secs(600);

/// The executors of this node.
pub(crate) struct Executors {
    agent: AgentId,
    host: String,
    /// `None`: this node runs no executors.
    requests: Option<mpsc::Receiver<ExecutorRequest>>,
    subscriptions: HashMap<TaskId, Subscription>,
    /// How often executors have called lately, also in earlier subscriptions.
    paces: HashMap<TaskId, Pace>,
    /// Number of subscriptions so far.
    count: u64,
    /// Calls to which the response is sent once the ledger is written.
    unwritten: Vec<(oneshot::Sender<Reply>, Duration)>,
    /// The newest connection.
    systemd: Option<Systemd>,
}

struct Subscription {
    number: u64,
    encoding: Encoding,
    /// With a guard that closes the connection. Otherwise, what is unread there would take memory for as long as the executor
    /// wants. `None`: the executor does not read its events.
    events: Option<(mpsc::Sender<UnreadRecord>, DropGuard)>,
    /// One permit for each byte that the executor may leave unread.
    backlog: Arc<Semaphore>,
}

impl Executors {
    pub(crate) fn new(info: &AgentInfo) -> Self {
        Self {
            agent: info.id.clone(),
            host: info.host.clone(),
            requests: None,
            subscriptions: HashMap::new(),
            paces: HashMap::new(),
            count: 0,
            unwritten: Vec::new(),
            systemd: None,
        }
    }

    /// Handles these requests from now on.
    pub(crate) fn serve(&mut self, requests: mpsc::Receiver<ExecutorRequest>) {
        self.requests = Some(requests);
    }

    /// Uses this connection for all further executors.
    pub(crate) fn use_connection(&mut self, systemd: Systemd) {
        self.systemd = Some(systemd);
    }

    /// Waits for the next request. There is none before systemd is connected, which knows the users of executors: some executors
    /// exit if they are refused. Cancel safe.
    pub(crate) async fn next(&mut self) -> ExecutorRequest {
        if let (Some(requests), Some(_)) = (&mut self.requests, &self.systemd)
            && let Some(request) = requests.recv().await
        {
            return request;
        }
        std::future::pending().await
    }

    /// The next request, if there is one.
    pub(crate) fn try_next(&mut self) -> Option<ExecutorRequest> {
        self.systemd.as_ref().and(self.requests.as_mut())?.try_recv().ok()
    }

    /// Handles a request. Returns what the agent's state must handle.
    pub(crate) fn handle(
        &mut self,
        request: ExecutorRequest,
        ledger: &Ledger,
        to_leader: &mpsc::Sender<AgentMessage>,
    ) -> Vec<Input> {
        let (executor, call, (encoding, connection), reply) = match request {
            ExecutorRequest::Find { name, reply } => {
                let found = find(ledger, &name).map(|id| (id.clone(), ledger.tasks[id].spec.image.is_some()));
                // An error means that the client has disconnected.
                reply.send(found.zip(self.systemd.clone())).ok();
                return Vec::new();
            }
            ExecutorRequest::Handle { executor, call, encoding, connection, reply } => {
                (executor, call, (encoding, connection), reply)
            }
        };
        let delay = self.paces.entry(executor.clone()).or_default().delay(weight(&call), Instant::now());
        let handled = match (call, delay) {
            (_, None) => Err((StatusCode::SERVICE_UNAVAILABLE, "the executor calls too often, try again later")),
            (Request::Subscribe { tasks, mut updates }, Some(_)) => {
                remove_excess_data(&mut updates, ledger);
                self.subscribe(&executor, encoding, connection, ledger).map(|(subscription, events)| {
                    let updates = updates.into_iter().map(|status| ExecutorEvent::Updated(Box::new(status)));
                    let subscribed = ExecutorEvent::Subscribed { subscription, tasks };
                    (Reply::Subscribed(events), [subscribed].into_iter().chain(updates).collect_vec())
                })
            }
            _ if !self.subscriptions.contains_key(&executor) => {
                Err((StatusCode::FORBIDDEN, "the executor must subscribe first"))
            }
            (call, Some(delay)) => {
                handle_subscribed(&executor, call, ledger, to_leader).map(|events| (Reply::Accepted(delay), events))
            }
        };
        let (answer, events) = handled.unwrap_or_else(|(status, message)| (Reply::Rejected(status, message), Vec::new()));
        match answer {
            Reply::Accepted(delay) => self.unwritten.push((reply, delay)),
            answer => _ = reply.send(answer),
        }
        events.into_iter().map(|event| Input::Executor { executor: executor.clone(), event }).collect_vec()
    }

    fn subscribe(
        &mut self,
        executor: &TaskId,
        encoding: Encoding,
        connection: CancellationToken,
        ledger: &Ledger,
    ) -> Result<(u64, mpsc::Receiver<UnreadRecord>), Rejection> {
        let task = ledger.tasks.get(executor).filter(|task| !task.is_terminal());
        let task = task.ok_or((StatusCode::FORBIDDEN, "the executor has terminated"))?;
        let subscribed = Event::subscribed(&task.spec, &self.agent, &self.host).map_err(|error| {
            warn!(task_id = %executor, "the description of {executor} is damaged: {error}");
            (StatusCode::INTERNAL_SERVER_ERROR, "the description of the executor is damaged")
        })?;
        let (events, unread) = mpsc::channel(UNREAD_MAX.0);
        self.count += 1;
        let (backlog, events) = (Arc::new(Semaphore::new(UNREAD_MAX.1)), Some((events, connection.drop_guard())));
        let subscription = Subscription { number: self.count, encoding, events, backlog };
        subscription.send(&subscribed);
        self.subscriptions.insert(executor.clone(), subscription);
        debug!(task_id = %executor, "{executor} has subscribed");
        Ok((self.count, unread))
    }

    /// Must be called when the ledger was written. Responds to the calls that it contains now.
    pub(crate) fn confirm(&mut self) {
        for (reply, delay) in self.unwritten.drain(..) {
            reply.send(Reply::Accepted(delay)).ok();
        }
    }

    /// Sends an executor what the agent's state has decided.
    pub(crate) fn execute(&mut self, executor: &TaskId, effect: ExecutorEffect, ledger: &Ledger) {
        let Some(subscription) = self.subscriptions.get_mut(executor) else { return };
        let spec = |id: &TaskId| ledger.tasks.get(id).map(|task| &*task.spec);
        let event = match effect {
            ExecutorEffect::Launch { task } => {
                let Some((task, process)) = spec(&task).zip(spec(executor)) else { return };
                Event::launch(task, process)
            }
            ExecutorEffect::LaunchGroup { tasks } => {
                let Some((tasks, process)) = tasks.iter().map(spec).collect::<Option<Vec<_>>>().zip(spec(executor)) else {
                    return;
                };
                Event::launch_group(&tasks, process)
            }
            ExecutorEffect::Kill { task } => Ok(Event::kill(&task)),
            ExecutorEffect::Acknowledge { task, id } => Ok(Event::acknowledged(&task, &id)),
            ExecutorEffect::ShutDown => Ok(Event::shutdown()),
            // Not for the executor itself.
            ExecutorEffect::Limit { .. } => return,
        };
        let event = match event {
            Ok(event) => event,
            Err(error) => return warn!(task_id = %executor, "the description of a task of {executor} is damaged: {error}"),
        };
        if !subscription.send(&event) {
            // It subscribes again, and gets this then.
            subscription.events = None;
        }
    }

    /// Passes a message of a framework to its executor, if that is subscribed and reads its events.
    pub(crate) fn pass(&mut self, ExecutorMessage { executor, data }: &ExecutorMessage) {
        let unread = |subscription: &Subscription| UNREAD_MAX.1 - subscription.backlog.available_permits();
        let rest = UNREAD_OF_ALL_MAX.saturating_sub(self.subscriptions.values().map(unread).sum());
        let subscription = self.subscriptions.get(executor);
        let subscription = subscription.filter(|subscription| (unread(subscription) + data.len()) * 8 < rest);
        if !subscription.is_some_and(|subscription| subscription.send(&Event::message(data))) {
            debug!(task_id = %executor, "dropping a message for {executor}: it does not read it");
        }
    }

    /// Removes the subscriptions that have ended. Returns what the agent's state must handle.
    pub(crate) fn take_ended(&mut self) -> Vec<Input> {
        let now = Instant::now();
        self.paces.retain(|_, pace| pace.until.is_some_and(|until| until > now));
        let is_open = |subscription: &Subscription| subscription.events.as_ref().is_some_and(|(events, _)| !events.is_closed());
        let ended = self.subscriptions.extract_if(|_, subscription| !is_open(subscription));
        let disconnected = |(executor, subscription): (TaskId, Subscription)| Input::Executor {
            executor,
            event: ExecutorEvent::Disconnected { subscription: subscription.number },
        };
        ended.map(disconnected).collect_vec()
    }
}

impl Subscription {
    /// Sends an event, if there is room for it.
    fn send(&self, event: &Event) -> bool {
        let Some((events, _)) = &self.events else { return false };
        let record = event.to_record(self.encoding);
        let permits = u32::try_from(record.len()).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.backlog).try_acquire_many_owned(permits);
        permit.is_ok_and(|permit| events.try_send((record, permit)).is_ok())
    }
}

/// The status and the text of an error response.
type Rejection = (StatusCode, &'static str);

/// Limits how often an executor calls: the responses are delayed.
#[derive(Debug, Clone, Copy, Default)]
struct Pace {
    /// When the calls so far would have been allowed without a pause before them.
    until: Option<Instant>,
}

impl Pace {
    /// How long to delay the response to a call that counts as this many. `None`: it is refused.
    fn delay(&mut self, calls: usize, now: Instant) -> Option<Duration> {
        let before = self.until.unwrap_or(now).max(now);
        if before - now > SAVED_MAX + OWED_MAX {
            return None;
        }
        let until = before + CALL_INTERVAL * u32::try_from(calls).unwrap_or(u32::MAX);
        self.until = Some(until);
        Some((until - now).saturating_sub(SAVED_MAX).min(DELAY_MAX))
    }
}

/// As how many calls a call counts.
fn weight(call: &Request) -> usize {
    let of_update = |status: &ExecutorStatus| 1 + status.update.data_bytes() / 4096;
    match call {
        Request::Subscribe { updates, .. } => 1 + updates.iter().map(of_update).sum::<usize>(),
        Request::Update(status) => of_update(status),
        Request::Message(data) => 1 + data.len() / 4096,
        Request::Heartbeat => 1,
    }
}

/// Handles a call that does not subscribe.
fn handle_subscribed(
    executor: &TaskId,
    call: Request,
    ledger: &Ledger,
    to_leader: &mpsc::Sender<AgentMessage>,
) -> Result<Vec<ExecutorEvent>, Rejection> {
    match call {
        Request::Update(status) => {
            let bytes = status.update.data_bytes();
            if bytes > 0 && unrecorded_data(ledger) + bytes > DATA_BYTES_MAX {
                let message = "the masters have not recorded earlier data yet, try again later";
                return Err((StatusCode::SERVICE_UNAVAILABLE, message));
            }
            return Ok(vec![ExecutorEvent::Updated(status)]);
        }
        // The rest of the channel is for the agent's own messages.
        Request::Message(data) if to_leader.capacity() * 2 > to_leader.max_capacity() => {
            let message = ExecutorMessage { executor: executor.clone(), data };
            to_leader.try_send(AgentMessage::ExecutorMessage(message)).ok();
        }
        Request::Message(_) => debug!(task_id = %executor, "dropping a message of {executor}: the leader is slow"),
        Request::Subscribe { .. } | Request::Heartbeat => {}
    }
    Ok(Vec::new())
}

/// Removes the data for which the ledger has no room. The states are more important, and an executor that could not subscribe
/// would be stopped.
fn remove_excess_data(updates: &mut [ExecutorStatus], ledger: &Ledger) {
    let mut rest = DATA_BYTES_MAX.saturating_sub(unrecorded_data(ledger));
    for ExecutorStatus { update, .. } in updates {
        match rest.checked_sub(update.data_bytes()) {
            Some(after) => rest = after,
            None => (update.data, update.details) = (None, None),
        }
    }
}

/// The running executor with this name.
fn find<'a>(ledger: &'a Ledger, (framework, executor): &Name) -> Option<&'a TaskId> {
    let is_named = |task: &LedgerTask| match &task.spec.workload {
        Workload::Framework { framework: id, task, .. } => id.as_str() == framework && task.as_str() == executor,
        Workload::App { .. } | Workload::Run { .. } => false,
    };
    let is_running = |task: &LedgerTask| task.spec.is_executor() && !task.is_terminal();
    ledger.tasks.iter().find(|(_, task)| is_running(task) && is_named(task)).map(|(id, _)| id)
}

/// Size of the data in the ledger that the masters have not recorded.
fn unrecorded_data(ledger: &Ledger) -> usize {
    let in_status = |status: &TaskStatus| status.update.as_ref().map_or(0, |update| update.data_bytes());
    let unrecorded = |task: &LedgerTask| task.earlier.iter().chain(task.unacknowledged()).map(in_status).sum::<usize>();
    ledger.tasks.values().map(unrecorded).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::FrameworkTaskId;
    use drover_core::model::tasks::task::{ExecutorUpdate, TaskState};
    use serde_json::json;

    fn ledger() -> Ledger {
        let task = |name: &str, executor: serde_json::Value| -> LedgerTask {
            serde_json::from_value(json!({
                "spec": {
                    "owner": { "framework": { "framework": "demo-1", "task": name, "role": "*" } },
                    "program": { "argv": ["run"] }, "env": {}, "properties": {}, "kill_grace": 1, "executor": executor,
                    "resources": { "cpus_milli": 1, "mem_bytes": 1, "disk_bytes": 0, "gpus": 0 },
                },
                "is_wanted": true, "phase": { "phase": "assigned" }, "acknowledged": 0,
            }))
            .unwrap()
        };
        let process = json!({ "process": { "info": "CgQKAmUx", "framework": "demo", "user": "" } });
        let in_executor = json!({ "task": { "process": "e1.1", "executor": "e1", "info": "" } });
        let tasks = [("e1.1", task("e1", process)), ("t1.1", task("t1", in_executor))];
        Ledger { tasks: tasks.map(|(id, task)| (TaskId::new(id), task)).into(), ..Ledger::default() }
    }

    struct Node {
        executors: Executors,
        /// The one that sends calls.
        executor: TaskId,
        /// The connection of its last call.
        connection: CancellationToken,
        ledger: Ledger,
        to_leader: mpsc::Sender<AgentMessage>,
        sent: mpsc::Receiver<AgentMessage>,
    }

    impl Node {
        fn new() -> Self {
            let (to_leader, sent) = mpsc::channel(4);
            let executors = Executors::new(&crate::session::tests::info());
            let (executor, connection) = (TaskId::new("e1.1"), CancellationToken::new());
            Self { executors, executor, connection, ledger: ledger(), to_leader, sent }
        }

        /// Sends a call of the executor. Returns the reply, if there is one before the ledger is written.
        fn call(&mut self, call: Request) -> (Option<Reply>, Vec<Input>) {
            let (reply, mut replied) = oneshot::channel();
            let (executor, connection) = (self.executor.clone(), CancellationToken::new());
            self.connection = connection.clone();
            let request = ExecutorRequest::Handle { executor, call, encoding: Encoding::Json, connection, reply };
            let inputs = self.executors.handle(request, &self.ledger, &self.to_leader);
            let before = replied.try_recv().ok();
            self.executors.confirm();
            assert_eq!(replied.try_recv().is_ok(), before.is_none(), "each call gets one reply");
            (before, inputs)
        }

        fn subscribe(&mut self) -> mpsc::Receiver<UnreadRecord> {
            let (reply, inputs) = self.call(Request::Subscribe { tasks: Default::default(), updates: Vec::new() });
            let Some(Reply::Subscribed(mut events)) = reply else { panic!("not subscribed") };
            assert!(matches!(&inputs[..], [Input::Executor { event: ExecutorEvent::Subscribed { .. }, .. }]), "{inputs:?}");
            assert!(next(&mut events).contains("SUBSCRIBED"));
            events
        }
    }

    fn next(events: &mut mpsc::Receiver<UnreadRecord>) -> String {
        String::from_utf8(events.try_recv().unwrap().0).unwrap()
    }

    fn update() -> Request {
        let update = ExecutorUpdate { id: "AA==".into(), data: None, healthy: None, details: None };
        let task = FrameworkTaskId::parse("t1").unwrap();
        Request::Update(Box::new(drover_core::node::ExecutorStatus {
            task,
            state: TaskState::Running,
            message: String::new(),
            update,
        }))
    }

    #[test]
    fn an_executor_is_found_by_its_name() {
        let ledger = ledger();
        let find = |framework: &str, executor: &str| find(&ledger, &(framework.to_owned(), executor.to_owned()));
        assert_eq!(find("demo-1", "e1"), Some(&TaskId::new("e1.1")));
        assert_eq!((find("demo-2", "e1"), find("demo-1", "t1")), (None, None));
    }

    #[test]
    fn an_update_is_accepted_when_the_ledger_is_written() {
        let mut node = Node::new();
        assert!(matches!(node.call(update()), (Some(Reply::Rejected(StatusCode::FORBIDDEN, _)), inputs) if inputs.is_empty()));
        let _events = node.subscribe();
        let (reply, inputs) = node.call(update());
        assert!(reply.is_none() && matches!(&inputs[..], [Input::Executor { event: ExecutorEvent::Updated(_), .. }]));
    }

    #[test]
    fn messages_are_dropped_if_the_leader_is_slow() {
        let mut node = Node::new();
        let _events = node.subscribe();
        for _ in 0..3 {
            node.call(Request::Message("AQ==".into()));
        }
        let message = ExecutorMessage { executor: TaskId::new("e1.1"), data: "AQ==".into() };
        for _ in 0..2 {
            assert_eq!(node.sent.try_recv().unwrap(), AgentMessage::ExecutorMessage(message.clone()));
        }
        assert!(node.sent.try_recv().is_err());
    }

    #[test]
    fn an_executor_that_reads_nothing_loses_its_subscription() {
        let mut node = Node::new();
        let mut events = node.subscribe();
        let executor = TaskId::new("e1.1");
        node.executors.execute(&executor, ExecutorEffect::Launch { task: TaskId::new("t1.1") }, &node.ledger);
        assert!(next(&mut events).contains("LAUNCH"));
        let message = ExecutorMessage { executor: executor.clone(), data: "A".repeat(1 << 20) };
        (0..20).for_each(|_| node.executors.pass(&message));
        assert!(node.executors.take_ended().is_empty(), "messages may get lost");
        for _ in 0..UNREAD_MAX.0 {
            node.executors.execute(&executor, ExecutorEffect::ShutDown, &node.ledger);
        }
        assert_eq!(node.executors.take_ended().len(), 1);
        assert!(node.executors.take_ended().is_empty());
    }

    #[test]
    fn a_subscription_ends_with_its_connection() {
        let mut node = Node::new();
        let _unread = node.subscribe();
        let former = node.connection.clone();
        let _unread = node.subscribe();
        assert!(former.is_cancelled() && !node.connection.is_cancelled());
        for _ in 0..=UNREAD_MAX.0 {
            node.executors.execute(&node.executor, ExecutorEffect::ShutDown, &node.ledger);
        }
        assert!(node.connection.is_cancelled());
    }

    #[test]
    fn executors_that_read_no_messages_leave_memory_for_others() {
        let (mut node, mut unread) = (Node::new(), Vec::new());
        let executor = node.ledger.tasks[&node.executor].clone();
        for number in 0..20 {
            node.executor = TaskId::new(format!("e{number}.1"));
            node.ledger.tasks.insert(node.executor.clone(), executor.clone());
            let events = node.subscribe();
            let message = ExecutorMessage { executor: node.executor.clone(), data: "A".repeat(256 << 10) };
            (0..64).for_each(|_| node.executors.pass(&message));
            assert!(!events.is_empty(), "{number} gets nothing");
            unread.push(events);
        }
        assert!(unread.iter().map(mpsc::Receiver::len).sum::<usize>() * (256 << 10) < UNREAD_OF_ALL_MAX);
    }

    #[test]
    fn an_executor_can_subscribe_although_there_is_no_room_for_its_data() {
        let mut node = Node::new();
        let Request::Update(mut status) = update() else { panic!("no update") };
        status.update.data = Some("A".repeat(DATA_BYTES_MAX / 2));
        let (_, inputs) = node.call(Request::Subscribe { tasks: Default::default(), updates: vec![*status; 3] });
        let has_data = |input: &Input| match input {
            Input::Executor { event: ExecutorEvent::Updated(status), .. } => Some(status.update.data.is_some()),
            _ => None,
        };
        assert_eq!(inputs.iter().filter_map(has_data).collect::<Vec<_>>(), [true, true, false]);
    }

    #[test]
    fn an_executor_is_slowed_down_after_many_calls() {
        let (mut pace, now) = (Pace::default(), Instant::now());
        assert!((0..2000).all(|_| pace.delay(1, now) == Some(Duration::ZERO)));
        assert_eq!(pace.delay(3, now), Some(Duration::from_millis(30)));
        assert_eq!(pace.delay(1, now + Duration::from_secs(1)), Some(Duration::ZERO));
        assert_eq!(pace.delay(1_000_000, now), Some(DELAY_MAX));
        assert_eq!(pace.delay(1, now), None, "it does not wait for the responses");
    }

    #[test]
    fn a_new_subscription_does_not_allow_more_calls() {
        let mut node = Node::new();
        let updates = || {
            let Request::Update(status) = update() else { panic!("no update") };
            vec![*status; 1000]
        };
        let is_accepted = |_: &usize| {
            let (reply, _) = node.call(Request::Subscribe { tasks: Default::default(), updates: updates() });
            node.executors.take_ended();
            matches!(reply, Some(Reply::Subscribed(_)))
        };
        // The exact number depends on the speed of the test.
        assert!((62..100).contains(&(0..100).take_while(is_accepted).count()));
    }
}

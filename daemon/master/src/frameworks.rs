//! The frameworks that are subscribed at this leader. Connects the requests and streams of Mesos' scheduler API ([`crate::http`]) with the
//! leader's scheduler, which makes all decisions ([`drover_core::leader::frameworks`]).
//!
//! ```text
//! request ──▶ FrameworkCall ─── queue ──▶ leader loop ──▶ Scheduler
//! stream  ◀── Message ◀── Subscription ◀── FrameworkEvent ◀──┘
//! ```
//! Each term has a queue of its own. When the leadership ends, its calls are dropped and its subscriptions end, so the scheduler of a later
//! term never gets them. Subscriptions are registered and queued under the same lock, so the scheduler gets them in that order.

use drover_core::leader::frameworks::{FrameworkCall, FrameworkEvent, NamedTask, SubscribedFrameworks};
use drover_core::leader::offers::Offer;
use drover_core::leader::{LAUNCHES_MAX, Scheduler};
use drover_core::model::ids::{FrameworkId, Role};
use drover_mesos::messages::Event;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};

/// Number of calls that wait for the leader loop. Further requests wait until there is room.
const QUEUED_CALLS_MAX: usize = 256;

/// Size of the requests whose calls wait for the leader loop, in bytes. A larger one waits until the queue has no others.
const QUEUED_BYTES_MAX: usize = 4 << 20;

/// Size of the requests whose calls the scheduler gets for one decision, in bytes. The last one may exceed it. The others stay in the queue,
/// which is bounded, unlike that of the scheduler.
const DECISION_BYTES: usize = 256 << 10;

/// Number of subscriptions and acknowledgements that are being proposed. Further requests wait.
const PROPOSALS_MAX: usize = 1024;

/// A stream with this number of unsent messages ends when further ones are added. The messages of one decision are added together, so a
/// framework with more unacknowledged updates can subscribe, too.
const UNSENT_MAX: usize = 100_000;

/// The same for the size of the messages, in bytes. Some contain texts from the calls of the framework.
const UNSENT_BYTES_MAX: usize = 64 << 20;

/// Approximate size of an offer, and of a message without its texts, in bytes.
const MESSAGE_BYTES: usize = 512;

/// The subscriptions at this leader, and its offers.
pub(crate) struct Frameworks {
    registry: Mutex<Registry>,
    offers: Mutex<Arc<Vec<Arc<Offer>>>>,
    /// The subscriptions and filters after the last decision.
    subscribed: Mutex<SubscribedFrameworks>,
    subscriptions_max: usize,
    /// One permit for each subscription or acknowledgement that is being proposed. They continue if the client disconnects.
    pub(crate) proposals: Arc<Semaphore>,
    /// One permit for each byte of the requests whose calls are queued.
    queued_bytes: Arc<Semaphore>,
}

#[derive(Default)]
struct Registry {
    /// The queue of this term. `None`: this master does not lead.
    calls: Option<mpsc::Sender<QueuedCall>>,
    subscriptions: BTreeMap<FrameworkId, Arc<Subscription>>,
}

/// A call on its way to the leader loop.
struct QueuedCall {
    call: FrameworkCall,
    /// The subscription that it belongs to.
    stream_id: Arc<str>,
    /// The permits for the size of the request.
    room: Option<OwnedSemaphorePermit>,
}

/// A subscription of a framework: its stream of messages.
pub(crate) struct Subscription {
    pub(crate) framework: FrameworkId,
    /// The value of `Mesos-Stream-Id`, unique for each subscription.
    pub(crate) stream_id: Arc<str>,
    calls: mpsc::Sender<QueuedCall>,
    queued_bytes: Arc<Semaphore>,
    /// Notified when the scheduler gets the subscription.
    scheduled: Notify,
    unsent: Mutex<Unsent>,
    has_unsent: Notify,
    end: watch::Sender<Option<End>>,
}

#[derive(Default)]
struct Unsent {
    messages: Vec<Message>,
    bytes: usize,
}

/// What a stream sends next.
#[derive(Debug)]
pub(crate) enum Message {
    /// An event of the scheduler.
    Event(FrameworkEvent),
    /// What the scheduler does not decide: the response to a part of a call, or an event of an executor.
    Response(Box<Event>),
}

impl Message {
    /// Its approximate size in memory.
    fn bytes(&self) -> usize {
        match self {
            Self::Event(FrameworkEvent::Offers(offers)) => offers.len() * MESSAGE_BYTES,
            Self::Event(FrameworkEvent::Reconcile(tasks)) => {
                let text = |task: &NamedTask| task.name.len() + task.agent.as_ref().map_or(0, |agent| agent.as_str().len());
                MESSAGE_BYTES + tasks.iter().map(|task| size_of::<NamedTask>() + text(task)).sum::<usize>()
            }
            Self::Event(FrameworkEvent::Update(_, updates)) => {
                let first = updates.unacknowledged.first().and_then(|update| update.data.as_ref());
                MESSAGE_BYTES + first.map_or(0, String::len)
            }
            Self::Event(_) => MESSAGE_BYTES,
            Self::Response(event) => MESSAGE_BYTES + event.size(),
        }
    }
}

/// Why the master ends a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// The framework has subscribed again.
    Replaced,
    /// This master does not lead any more.
    NotLeading,
    /// The client reads too slowly.
    Stalled,
}

/// Why a framework cannot subscribe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubscribeError {
    /// This master does not lead.
    NotLeading,
    /// There are `[master.limits] frameworks` already.
    LimitReached,
}

impl Frameworks {
    pub(crate) fn new(subscriptions_max: usize) -> Self {
        Self {
            registry: Mutex::default(),
            offers: Mutex::default(),
            subscribed: Mutex::default(),
            subscriptions_max,
            proposals: Arc::new(Semaphore::new(PROPOSALS_MAX)),
            queued_bytes: Arc::new(Semaphore::new(QUEUED_BYTES_MAX)),
        }
    }

    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().expect("nothing panics while it holds the subscriptions")
    }

    /// The outstanding offers after the last decision. Empty on a follower.
    pub(crate) fn offers(&self) -> Arc<Vec<Arc<Offer>>> {
        Arc::clone(&self.offers.lock().expect("nothing panics while it holds the offers"))
    }

    /// What the scheduler knows about subscribed frameworks after the last decision. Empty on a follower.
    pub(crate) fn subscribed(&self) -> SubscribedFrameworks {
        self.subscribed.lock().expect("nothing panics while it holds the subscriptions").clone()
    }

    /// The current subscription of a framework.
    pub(crate) fn subscription(&self, framework: &FrameworkId) -> Option<Arc<Subscription>> {
        self.registry().subscriptions.get(framework).cloned()
    }

    /// Registers a subscription, and queues it for the scheduler. Ends an earlier one of the framework.
    ///
    /// # Errors
    /// [`SubscribeError`].
    pub(crate) async fn subscribe(
        &self,
        framework: &FrameworkId,
        suppressed: BTreeSet<Role>,
        stream_id: String,
    ) -> Result<Arc<Subscription>, SubscribeError> {
        let calls = self.registry().calls.clone().ok_or(SubscribeError::NotLeading)?;
        let place = calls.clone().reserve_owned().await.map_err(|_| SubscribeError::NotLeading)?;
        let mut registry = self.registry();
        if !registry.calls.as_ref().is_some_and(|current| current.same_channel(&calls)) {
            return Err(SubscribeError::NotLeading);
        }
        let is_known = registry.subscriptions.contains_key(framework);
        if !is_known && registry.subscriptions.len() >= self.subscriptions_max {
            return Err(SubscribeError::LimitReached);
        }
        let subscription = Arc::new(Subscription {
            framework: framework.clone(),
            stream_id: stream_id.into(),
            calls,
            queued_bytes: Arc::clone(&self.queued_bytes),
            scheduled: Notify::new(),
            unsent: Mutex::default(),
            has_unsent: Notify::new(),
            end: watch::Sender::default(),
        });
        if let Some(replaced) = registry.subscriptions.insert(framework.clone(), Arc::clone(&subscription)) {
            replaced.end(End::Replaced);
        }
        let call = FrameworkCall::Subscribe { framework: framework.clone(), suppressed };
        place.send(QueuedCall { call, stream_id: Arc::clone(&subscription.stream_id), room: None });
        Ok(subscription)
    }

    /// Must be called when the stream of a subscription has ended. Does nothing if the framework has subscribed again.
    pub(crate) async fn unsubscribe(&self, subscription: &Subscription) {
        // Without the leadership, there is nothing left to remove.
        let Ok(place) = subscription.calls.clone().reserve_owned().await else { return };
        let mut registry = self.registry();
        let current = registry.subscriptions.get(&subscription.framework);
        if current.is_some_and(|current| current.stream_id == subscription.stream_id) {
            registry.subscriptions.remove(&subscription.framework);
            let call = FrameworkCall::Disconnect { framework: subscription.framework.clone() };
            place.send(QueuedCall { call, stream_id: Arc::clone(&subscription.stream_id), room: None });
        }
    }

    /// Must be called when this master begins to lead. The leadership ends when the result is dropped.
    pub(crate) fn lead(self: &Arc<Self>) -> FrameworkCalls {
        let (calls, queue) = mpsc::channel(QUEUED_CALLS_MAX);
        self.registry().calls = Some(calls);
        FrameworkCalls { frameworks: Arc::clone(self), queue, next: None, scheduled: BTreeMap::new() }
    }
}

impl Subscription {
    /// Queues a call for the scheduler, once there is room. It is dropped if the leadership ends before. `bytes`: the size of the request.
    pub(crate) async fn queue(&self, call: FrameworkCall, bytes: usize) {
        let permits = u32::try_from(bytes.min(QUEUED_BYTES_MAX)).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.queued_bytes).acquire_many_owned(permits).await;
        let room = Some(room.expect("the semaphore is never closed"));
        // An error means that the leadership has ended.
        let _ended = self.calls.send(QueuedCall { call, stream_id: Arc::clone(&self.stream_id), room }).await.is_err();
    }

    /// Waits until the next decision of the scheduler includes the subscription, or until the master ends it.
    pub(crate) async fn scheduled(&self) {
        tokio::select! {
            () = self.scheduled.notified() => {}
            _ = self.ended() => {}
        }
    }

    fn unsent(&self) -> MutexGuard<'_, Unsent> {
        self.unsent.lock().expect("nothing panics while it holds the messages")
    }

    /// Adds messages to the stream. Ends it instead if it has too many unsent ones.
    pub(crate) fn push(&self, messages: impl IntoIterator<Item = Message>) {
        let mut unsent = self.unsent();
        if unsent.messages.len() >= UNSENT_MAX || unsent.bytes >= UNSENT_BYTES_MAX {
            return self.end(End::Stalled);
        }
        for message in messages {
            unsent.bytes += message.bytes();
            unsent.messages.push(message);
        }
        drop(unsent);
        self.has_unsent.notify_one();
    }

    /// Adds an event that may get lost, if the stream has not many unsent messages.
    pub(crate) fn push_if_idle(&self, event: Event) {
        let message = Message::Response(Box::new(event));
        let is_idle = {
            let unsent = self.unsent();
            unsent.messages.len() < UNSENT_MAX / 2 && unsent.bytes + message.bytes() < UNSENT_BYTES_MAX / 2
        };
        if is_idle {
            self.push([message]);
        }
    }

    /// Waits for messages, and takes all of them. Cancel safe. Only the task of the stream may call this.
    pub(crate) async fn next(&self) -> Vec<Message> {
        loop {
            let Unsent { messages, .. } = std::mem::take(&mut *self.unsent());
            if !messages.is_empty() {
                return messages;
            }
            self.has_unsent.notified().await;
        }
    }

    fn end(&self, reason: End) {
        self.end.send_if_modified(|end| {
            let is_first = end.is_none();
            end.get_or_insert(reason);
            is_first
        });
    }

    /// Waits until the master ends the stream.
    pub(crate) async fn ended(&self) -> End {
        let mut end = self.end.subscribe();
        let reason = end.wait_for(Option::is_some).await.ok().and_then(|end| *end);
        reason.unwrap_or(End::NotLeading)
    }
}

/// The leader loop's side of the queue, for one term.
pub(crate) struct FrameworkCalls {
    frameworks: Arc<Frameworks>,
    queue: mpsc::Receiver<QueuedCall>,
    /// The first call of the queue, if it was taken out already.
    next: Option<QueuedCall>,
    /// The subscriptions that the scheduler has got, by their stream ids.
    scheduled: BTreeMap<FrameworkId, Arc<str>>,
}

impl FrameworkCalls {
    /// Waits until there is a call. Cancel safe.
    pub(crate) async fn wait(&mut self) {
        if self.next.is_none() {
            self.next = self.queue.recv().await;
        }
    }

    /// Gives the scheduler the queued calls, as many as one decision can handle. None if it has left some to this decision.
    pub(crate) fn pass_to(&mut self, scheduler: &mut Scheduler) {
        if scheduler.has_framework_calls() {
            return;
        }
        let (mut calls, mut operations, mut bytes) = (0, 0, 0);
        while calls < QUEUED_CALLS_MAX && operations < LAUNCHES_MAX && bytes < DECISION_BYTES {
            let Some(queued) = self.next.take().or_else(|| self.queue.try_recv().ok()) else { return };
            // The scheduler may leave calls after a launch to a later decision, but not a subscription: until it knows that one, it takes the
            // framework for disconnected, or its events are for the earlier subscription.
            if operations > 0 && matches!(queued.call, FrameworkCall::Subscribe { .. }) {
                self.next = Some(queued);
                return;
            }
            calls += 1;
            bytes += queued.room.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
            if let FrameworkCall::Accept { operations: accepted, .. } = &queued.call {
                operations += accepted.len();
            }
            if self.is_current(&queued) {
                scheduler.add_framework_call(queued.call);
            }
        }
    }

    /// Whether the scheduler may get a call. It belongs to a subscription that has ended if the framework has subscribed again meanwhile.
    fn is_current(&mut self, queued: &QueuedCall) -> bool {
        match &queued.call {
            FrameworkCall::Subscribe { framework, .. } => {
                self.scheduled.insert(framework.clone(), Arc::clone(&queued.stream_id));
                let subscription = self.frameworks.subscription(framework);
                if let Some(subscription) = subscription.filter(|current| current.stream_id == queued.stream_id) {
                    subscription.scheduled.notify_one();
                }
                true
            }
            FrameworkCall::Disconnect { framework } => self.scheduled.remove(framework).is_some(),
            FrameworkCall::Accept { framework, .. }
            | FrameworkCall::Revive { framework, .. }
            | FrameworkCall::Suppress { framework, .. }
            | FrameworkCall::Kill { framework, .. }
            | FrameworkCall::Reconcile { framework, .. } => self.scheduled.get(framework) == Some(&queued.stream_id),
        }
    }

    /// Adds the events of a decision to the streams. Drops those for an earlier subscription of a framework.
    pub(crate) fn deliver(&self, events: Vec<(FrameworkId, FrameworkEvent)>) {
        let mut by_framework: BTreeMap<FrameworkId, Vec<Message>> = BTreeMap::new();
        for (framework, event) in events {
            by_framework.entry(framework).or_default().push(Message::Event(event));
        }
        for (framework, messages) in by_framework {
            let subscription = self.frameworks.subscription(&framework);
            let scheduled = self.scheduled.get(&framework);
            if let Some(subscription) = subscription.filter(|subscription| scheduled == Some(&subscription.stream_id)) {
                subscription.push(messages);
            }
        }
    }

    /// Publishes the outstanding offers, and what explains why there are no others.
    pub(crate) fn publish_offers(&self, scheduler: &Scheduler) {
        *self.frameworks.subscribed.lock().expect("nothing panics while it holds the subscriptions") =
            scheduler.subscribed_frameworks();
        let mut offers = self.frameworks.offers.lock().expect("nothing panics while it holds the offers");
        if !scheduler.offers().map(Arc::as_ptr).eq(offers.iter().map(Arc::as_ptr)) {
            *offers = Arc::new(scheduler.offers().cloned().collect_vec());
        }
    }
}

impl Drop for FrameworkCalls {
    fn drop(&mut self) {
        let Registry { subscriptions, .. } = std::mem::take(&mut *self.frameworks.registry());
        subscriptions.values().for_each(|subscription| subscription.end(End::NotLeading));
        *self.frameworks.offers.lock().expect("nothing panics while it holds the offers") = Arc::default();
        *self.frameworks.subscribed.lock().expect("nothing panics while it holds the subscriptions") =
            SubscribedFrameworks::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::frameworks::framework::Operation;
    use drover_core::model::ids::OfferId;
    use drover_core::model::time::{Millis, Now};
    use drover_core::state::ClusterState;
    use drover_mesos::convert;
    use futures_util::FutureExt;
    use serde_json::json;

    fn scheduler() -> Scheduler {
        Scheduler::new(Millis(1000), Millis(1000), Now::default())
    }

    /// Passes calls to the scheduler, and lets it handle them.
    fn handle_calls(calls: &mut FrameworkCalls, scheduler: &mut Scheduler) {
        calls.pass_to(scheduler);
        scheduler.decide(&ClusterState::default(), &|_| None, Now::default(), &mut String::new);
    }

    async fn subscribe(frameworks: &Frameworks, framework: &str, stream: &str) -> Result<Arc<Subscription>, SubscribeError> {
        frameworks.subscribe(&FrameworkId::new(framework), BTreeSet::new(), stream.to_owned()).await
    }

    /// The offers that are rescinded on a stream.
    fn rescinded(subscription: &Subscription) -> Vec<String> {
        let messages = subscription.next().now_or_never().unwrap_or_default();
        let id = |message| match message {
            Message::Event(FrameworkEvent::Rescind(offer)) => offer.to_string(),
            other => panic!("{other:?}"),
        };
        messages.into_iter().map(id).collect()
    }

    #[tokio::test]
    async fn a_later_subscription_replaces_the_first_and_gets_none_of_its_events() {
        let frameworks = Arc::new(Frameworks::new(10));
        assert_eq!(subscribe(&frameworks, "f", "0").await.err(), Some(SubscribeError::NotLeading));
        let (mut calls, mut scheduler) = (frameworks.lead(), scheduler());
        let event = |offer: &str| vec![(FrameworkId::new("f"), FrameworkEvent::Rescind(OfferId::new(offer)))];
        let first = subscribe(&frameworks, "f", "1").await.unwrap();
        handle_calls(&mut calls, &mut scheduler);
        calls.deliver(event("a"));
        assert_eq!(rescinded(&first), ["a"]);

        let second = subscribe(&frameworks, "f", "2").await.unwrap();
        assert_eq!(first.ended().await, End::Replaced);
        calls.deliver(event("b"));
        frameworks.unsubscribe(&first).await;
        handle_calls(&mut calls, &mut scheduler);
        calls.deliver(event("c"));
        assert_eq!((rescinded(&first), rescinded(&second)), (vec![], vec!["c".to_owned()]));
        assert_eq!(frameworks.subscription(&second.framework).unwrap().stream_id, second.stream_id);

        frameworks.unsubscribe(&second).await;
        assert!(frameworks.subscription(&second.framework).is_none());
    }

    #[tokio::test]
    async fn the_scheduler_gets_a_subscription_in_the_decision_after_a_launch() {
        let frameworks = Arc::new(Frameworks::new(10));
        let (mut calls, mut scheduler) = (frameworks.lead(), scheduler());
        let task = json!({
            "name": "t", "task_id": { "value": "t" }, "agent_id": { "value": "a" }, "command": { "value": "true" },
            "resources": [{ "name": "cpus", "type": "SCALAR", "scalar": { "value": 1.0 } }],
        });
        let task = convert::task_info(&serde_json::from_value(task).unwrap()).unwrap();
        let first = subscribe(&frameworks, "f", "1").await.unwrap();
        let (framework, refuse) = (first.framework.clone(), Millis(0));
        let operations = vec![Operation::Launch(Box::new(task))];
        first.queue(FrameworkCall::Accept { framework, offers: Vec::new(), operations, refuse }, 0).await;
        let second = subscribe(&frameworks, "g", "2").await.unwrap();
        for is_second_scheduled in [false, true] {
            handle_calls(&mut calls, &mut scheduler);
            assert_eq!(second.scheduled().now_or_never().is_some(), is_second_scheduled);
        }
        assert!(first.scheduled().now_or_never().is_some());
    }

    #[tokio::test]
    async fn the_number_of_subscriptions_is_limited_and_none_outlives_the_leadership() {
        let frameworks = Arc::new(Frameworks::new(1));
        let calls = frameworks.lead();
        subscribe(&frameworks, "f", "1").await.unwrap();
        assert_eq!(subscribe(&frameworks, "g", "2").await.err(), Some(SubscribeError::LimitReached));
        let again = subscribe(&frameworks, "f", "3").await.unwrap();
        drop(calls);
        assert_eq!(again.ended().await, End::NotLeading);
        again.queue(FrameworkCall::Disconnect { framework: again.framework.clone() }, 0).await;
        let _next_term = frameworks.lead();
        assert!(frameworks.subscription(&again.framework).is_none());
        subscribe(&frameworks, "g", "4").await.unwrap();
    }

    #[tokio::test]
    async fn a_stream_with_too_many_unsent_messages_ends() {
        let frameworks = Arc::new(Frameworks::new(1));
        let _calls = frameworks.lead();
        let subscription = subscribe(&frameworks, "f", "1").await.unwrap();
        let messages = |count| (0..count).map(|_| Message::Event(FrameworkEvent::Removed));
        subscription.push(messages(UNSENT_MAX * 2));
        assert_eq!(subscription.next().await.len(), UNSENT_MAX * 2, "those of one decision stay together");
        subscription.push(messages(UNSENT_MAX));
        assert!(subscription.ended().now_or_never().is_none());
        subscription.push(messages(1));
        assert_eq!(subscription.ended().await, End::Stalled);
    }

    #[tokio::test]
    async fn a_framework_cannot_fill_the_memory_with_long_texts() {
        let frameworks = Arc::new(Frameworks::new(1));
        let mut calls = frameworks.lead();
        let subscription = subscribe(&frameworks, "f", "1").await.unwrap();
        let task = || NamedTask { name: "x".repeat(UNSENT_BYTES_MAX / 4), agent: None };
        for _ in 0..4 {
            subscription.push([Message::Event(FrameworkEvent::Reconcile(vec![task()]))]);
        }
        assert!(subscription.ended().now_or_never().is_none());
        subscription.push([Message::Event(FrameworkEvent::Removed)]);
        assert_eq!(subscription.ended().await, End::Stalled);

        let kill = || {
            let (framework, principal) = (subscription.framework.clone(), "ci".to_owned());
            FrameworkCall::Kill { framework, task: NamedTask { name: "t".to_owned(), agent: None }, principal }
        };
        subscription.queue(kill(), QUEUED_BYTES_MAX * 2).await;
        assert!(subscription.queue(kill(), 1).now_or_never().is_none(), "the large call is still in the queue");
        calls.pass_to(&mut scheduler());
        subscription.queue(kill(), 1).await;
    }
}

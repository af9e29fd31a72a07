//! The stream of a subscription: sends the messages of the leader as records of Mesos' RecordIO, and a heartbeat if there are none. One task
//! runs per stream. It ends when the client has disconnected or reads nothing for `stall_timeout`, when the framework subscribes again or is
//! removed, and with the leadership.

use super::reconcile;
use crate::clock;
use crate::frameworks::{End, Message, Subscription};
use crate::http::api::{Api, without_port};
use crate::http::frame_sender::FrameSender;
use crate::http::mesos::operator::server_info::server_info;
use crate::http::mesos::record_stream::{leadership_lost, response};
use crate::http::token_shares::TokenShare;
use drover_core::leader::frameworks::{FrameworkEvent, NamedTask};
use drover_core::leader::offers;
use drover_core::model::frameworks::framework::Framework;
use drover_core::state::ClusterState;
use drover_mesos::messages::{Event, MasterInfo, Offer};
use drover_mesos::scheduler::HEARTBEAT_INTERVAL;
use drover_mesos::{Encoding, convert, operator};
use drover_transport::client::Body;
use hyper::Response;
use itertools::Itertools;
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

/// Maximum size of a record with several offers, in bytes. Mesos' Go library accepts 4 MiB.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// Maximum number of offers in a record.
const RECORD_OFFERS_MAX: usize = 500;

/// Number of requested states of tasks that are read together.
const RECONCILED_TOGETHER: usize = 100;

/// Opens the stream of a subscription. `share` is dropped when it has ended.
pub(super) fn open(api: &Arc<Api>, subscription: Arc<Subscription>, encoding: Encoding, share: TokenShare) -> Response<Body> {
    let (client, records) = FrameSender::new(api.config.limits);
    let response = response(encoding, &subscription.stream_id, records);
    // The first heartbeat follows the first event immediately.
    let stream = Stream { api: Arc::clone(api), subscription, encoding, client, heartbeat_at: Instant::now() };
    tokio::spawn(async move {
        stream.run().await;
        drop(share);
    });
    response
}

/// A stream that only has an error. The client gets it as an event, because it expects a stream.
pub(super) fn failed(api: &Api, encoding: Encoding, message: &str) -> Response<Body> {
    let (client, records) = FrameSender::new(api.config.limits);
    send_last(&client, &Event::error(message), encoding);
    response(encoding, &clock::new_id(), records)
}

/// Sends the event that ends a stream, if the client has room for it.
fn send_last(client: &FrameSender<Vec<u8>>, event: &Event, encoding: Encoding) {
    let record = event.to_record(encoding);
    let bytes = record.len();
    if client.try_send(record, bytes).is_err() {
        debug!("a framework does not read the last event of its stream");
    }
}

struct Stream {
    api: Arc<Api>,
    subscription: Arc<Subscription>,
    encoding: Encoding,
    client: FrameSender<Vec<u8>>,
    heartbeat_at: Instant,
}

impl Stream {
    async fn run(mut self) {
        let (subscription, leadership) = (Arc::clone(&self.subscription), self.api.consensus.leadership());
        let reason = tokio::select! {
            biased;
            end = subscription.ended() => match end {
                End::Replaced => {
                    send_last(&self.client, &Event::error("Framework failed over"), self.encoding);
                    "replaced"
                }
                End::NotLeading => "not-leading",
                End::Stalled => "stalled",
            },
            () = leadership_lost(leadership) => "not-leading",
            reason = self.send_messages() => reason,
        };
        debug!(framework_id = %subscription.framework, reason, "the subscription of {} has ended", subscription.framework);
        let Self { api, client, .. } = self;
        // Ends the response.
        drop(client);
        api.frameworks.unsubscribe(&subscription).await;
    }

    /// Sends messages until the stream is over. Returns the reason.
    async fn send_messages(&mut self) -> &'static str {
        let subscribed = Event::subscribed(&self.subscription.framework, master_info(&self.api).await);
        let mut sent = self.send(&subscribed).await;
        loop {
            if let Err(reason) = sent {
                return reason;
            }
            sent = tokio::select! {
                () = sleep_until(self.heartbeat_at) => self.send_heartbeat().await,
                () = self.client.closed() => Err("closed"),
                messages = self.subscription.next() => self.send_all(messages).await,
            };
        }
    }

    async fn send_all(&mut self, messages: Vec<Message>) -> Result<(), &'static str> {
        for message in messages {
            match message {
                Message::Event(FrameworkEvent::Reconcile(requested)) => {
                    let all = |state: &ClusterState, framework: &Framework| reconcile::all_tasks(state, &framework.id);
                    let tasks = if requested.is_empty() { self.read(all)? } else { requested };
                    for tasks in tasks.chunks(RECONCILED_TOGETHER) {
                        self.send_event(FrameworkEvent::Reconcile(tasks.to_vec())).await?;
                    }
                }
                Message::Event(event) => self.send_event(event).await?,
                Message::Response(event) => self.send(&event).await?,
            }
        }
        Ok(())
    }

    /// Reads the state, which is at least as new as the messages. Its copy must not exist while the master waits for the client: the memory of
    /// everything that changes meanwhile would not be free before the client has read the stream.
    fn read<T>(&self, read: impl FnOnce(&ClusterState, &Framework) -> T) -> Result<T, &'static str> {
        self.api.read(|state| {
            let framework = state.frameworks.get(&self.subscription.framework).ok_or("removed")?;
            Ok(read(state, framework))
        })
    }

    async fn send_event(&mut self, event: FrameworkEvent) -> Result<(), &'static str> {
        let records = self.read(|state, framework| records(event, self.encoding, state, framework))?;
        for record in records {
            self.send_record(record).await?;
        }
        Ok(())
    }

    async fn send(&mut self, event: &Event) -> Result<(), &'static str> {
        self.send_record(event.to_record(self.encoding)).await
    }

    /// Sends a record, once the client has room for it. If there are many, heartbeats are sent between them.
    async fn send_record(&mut self, record: Vec<u8>) -> Result<(), &'static str> {
        let bytes = record.len();
        self.client.send(record, bytes).await?;
        if Instant::now() >= self.heartbeat_at { self.send_heartbeat().await } else { Ok(()) }
    }

    async fn send_heartbeat(&mut self) -> Result<(), &'static str> {
        self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        let record = Event::heartbeat().to_record(self.encoding);
        let bytes = record.len();
        self.client.send(record, bytes).await
    }
}

/// The records of an event.
fn records(event: FrameworkEvent, encoding: Encoding, state: &ClusterState, framework: &Framework) -> Vec<Vec<u8>> {
    let event = match event {
        FrameworkEvent::Offers(offers) => {
            let to_wire = |offer: &Arc<offers::Offer>| convert::offer(offer, state, framework);
            return offer_records(offers.iter().filter_map(to_wire).collect_vec(), encoding);
        }
        FrameworkEvent::Rescind(offer) => Event::rescind(&offer),
        FrameworkEvent::Update(task, updates) => match updates.unacknowledged.first() {
            Some(update) => Event::update(convert::status(&task, state.tasks.get(&task), &updates, update, framework)),
            None => return Vec::new(),
        },
        FrameworkEvent::NotLaunched { task, agent, error } => {
            Event::update(convert::not_launched(&task, &agent, &error, framework, clock::now()))
        }
        FrameworkEvent::OperationEnded { id, agent, result } => {
            Event::update_operation_status(convert::operation_status(&id, agent.as_ref(), &result))
        }
        FrameworkEvent::Reconcile(tasks) => {
            let status = |task: &NamedTask| reconcile::status(state, framework, task, clock::now());
            return tasks.iter().map(|task| Event::update(status(task)).to_record(encoding)).collect_vec();
        }
        // The stream ends before this is reached, because the state does not contain the framework.
        FrameworkEvent::Removed => return Vec::new(),
    };
    vec![event.to_record(encoding)]
}

/// The records of these offers.
fn offer_records(offers: Vec<Offer>, encoding: Encoding) -> Vec<Vec<u8>> {
    let (mut offers, mut records) = (offers.into_iter(), Vec::new());
    loop {
        let mut parts: Vec<Vec<Offer>> = vec![offers.by_ref().take(RECORD_OFFERS_MAX).collect_vec()];
        if parts[0].is_empty() {
            return records;
        }
        while let Some(part) = parts.pop() {
            let count = part.len();
            let event = Event::offers(part);
            let record = event.to_record(encoding);
            match event.offers {
                Some(mut first) if record.len() > RECORD_BYTES_MAX && count > 1 => {
                    let second = first.offers.split_off(count / 2);
                    parts.extend([second, first.offers]);
                }
                _ => records.push(record),
            }
        }
    }
}

/// This master, as Mesos describes it.
async fn master_info(api: &Api) -> MasterInfo {
    let master = server_info(api).await.master;
    let host = without_port(&api.config.advertise).trim_matches(['[', ']']);
    operator::master_info(&master.name, host, format!("master@{}", master.address()), master.host.parse().ok(), master.port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_records_are_split_and_no_offer_is_lost() {
        let offer = |number: usize, bytes: usize| Offer {
            id: format!("O{number}").as_str().into(),
            hostname: "x".repeat(bytes),
            ..Offer::default()
        };
        for (count, bytes, records_min) in
            [(0, 0, 0), (3, 10, 1), (RECORD_OFFERS_MAX + 1, 10, 2), (40, 100_000, 4), (2, 2 << 20, 2)]
        {
            for encoding in [Encoding::Json, Encoding::Protobuf] {
                let records = offer_records((0..count).map(|number| offer(number, bytes)).collect(), encoding);
                assert!(records.len() >= records_min && records.len() <= count, "{count} offers: {} records", records.len());
                assert!(bytes > RECORD_BYTES_MAX || records.iter().all(|record| record.len() <= RECORD_BYTES_MAX));
                if encoding == Encoding::Json {
                    let text = String::from_utf8(records.concat()).unwrap();
                    let ids = text.split("\"value\":\"O").skip(1).map(|rest| rest.split('"').next().unwrap().parse().unwrap());
                    assert_eq!(ids.collect::<Vec<usize>>(), (0..count).collect::<Vec<_>>());
                }
            }
        }
    }
}

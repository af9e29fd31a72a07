//! `/drover/v1/logs`: merges the journals of all nodes into one stream.
//!
//! ```text
//! journal ─▶ agent ─▶ NodeReader ─┐
//! journal ─▶ agent ─▶ NodeReader ─┼─▶ LineMerger ─▶ client
//! journal ─▶ agent ─▶ NodeReader ─┘
//! ```
//! Each step buffers a few batches of lines and then stops reading from the previous one. So a slow client or a slow link delays the stream, but
//! does not fill the memory of the master or the agent.
//!
//! One task runs per stream, until the client disconnects, and one per node of a stream, until the stream closes.

mod merge;
mod node;
mod termination;

use crate::clock;
use crate::http::api::Api;
use crate::http::dialect::Dialect;
use crate::http::problem::{self, ProblemResponse};
use crate::metrics;
use bytes::Bytes;
use drover_api::agent::{LogLine, LogNote, LogQuery};
use drover_api::drover::{LogItem, LogPosition, Missing, NDJSON, Time};
use drover_consensus::Leadership;
use drover_core::model::ids::{AgentId, AppId, JobName, RunId, TaskId};
use drover_core::model::jobs::job::Run;
use drover_core::model::tasks::run_spec;
use drover_core::model::time::Timestamp;
use drover_core::node::unit::{FIELD_APP, FIELD_JOB, FIELD_RUN, FIELD_TASK};
use drover_core::state::{AppRecord, ClusterState};
use drover_transport::batch::{BATCH_BYTES, write_line};
use drover_transport::client::{Body, BodyError};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http_body_util::{BodyExt, StreamBody};
use hyper::Response;
use hyper::body::Frame;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use itertools::Itertools;
use merge::{LineMerger, Next};
use node::{NodeEvent, NodeReader};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use termination::{Followed, TerminationWatch};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;

/// Number of batches that are buffered for the client, and for each node.
const BUFFERED_BATCHES: usize = 2;

/// A parsed request.
#[derive(Default)]
pub(super) struct LogRequest {
    query: LogQuery,
    /// The nodes whose journals to read; all, if there are none.
    nodes: Vec<String>,
    /// The cursor of the last entry that the client has read, by node.
    after: BTreeMap<String, String>,
    /// A followed stream closes when these have terminated; never, if there are none.
    until_terminated: Vec<Followed>,
}

pub(super) fn stream(api: &Arc<Api>, parameters: &[(String, String)], body: &[u8]) -> Result<Response<Body>, ProblemResponse> {
    let mut request = parse(parameters, body)?;
    api.read(|state| use_executors(state, &mut request.query.matches));
    if !api.consensus.leadership().borrow().is_me {
        let error = "logs come from the leader, to which all nodes are connected, and this master does not lead";
        return Err(ProblemResponse::no_leader(error));
    }
    let Ok(permit) = Arc::clone(&api.log_streams).try_acquire_owned() else {
        let message = format!("this master serves {} log streams already", api.config.limits.log_streams);
        return Ok(Dialect::Drover.limit_reached("log_streams", &message));
    };
    let (client, batches) = mpsc::channel(BUFFERED_BATCHES);
    let stream = LogStream {
        api: Arc::clone(api),
        started_at: clock::now(),
        merger: LineMerger::new(request.query.lines.filter(|_| request.after.is_empty())),
        request,
        agents: BTreeSet::new(),
        nodes: Vec::new(),
        tasks: JoinSet::new(),
        batch: Vec::new(),
        has_sent: false,
        client: client.clone(),
    };
    let guard = metrics::LOG_STREAMS.inc_until_dropped([]);
    tokio::spawn(async move {
        if let Err(StreamError::NotLeader) = stream.run().await {
            // An error tells the client that the stream is incomplete; it continues at the next leader. If the client has disconnected,
            // nothing has to be sent.
            let _disconnected = client.send(Err("this master does not lead any more".into())).await;
        }
        drop((guard, permit));
    });
    let mut response = Response::new(StreamBody::new(ReceiverStream::new(batches)).boxed_unsync());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(NDJSON));
    Ok(response)
}

/// The last lines that the program of a task has written. None if its node cannot send them. The caller limits the time.
pub(super) async fn last_lines(api: &Api, agent: &AgentId, task: &TaskId, count: u64) -> Vec<String> {
    let matches = vec![(FIELD_TASK.to_owned(), task.to_string())];
    let query = LogQuery { matches, lines: Some(count), programs_only: true, notes: true, ..LogQuery::default() };
    let (events, mut received) = mpsc::channel(BUFFERED_BATCHES);
    let (agents, consensus, late_query) = (Arc::clone(&api.agents), api.consensus.clone(), query.clone());
    let reader = NodeReader { agents, consensus, agent: agent.clone(), host: String::new(), query, late_query, events };
    let collect = async move {
        let (mut lines, mut continues) = (Vec::new(), false);
        while (lines.len() as u64) < count
            && let Some(event) = received.recv().await
        {
            let NodeEvent::Lines(entries) = event else { continue };
            for entry in entries.into_iter().filter(|entry| entry.note.is_none()) {
                // Of a line that journald has split, only the first part is kept.
                if !std::mem::replace(&mut continues, entry.continues) {
                    lines.push(entry.message);
                }
            }
        }
        lines
    };
    tokio::join!(reader.run(), collect).1
}

pub(super) fn parse(parameters: &[(String, String)], body: &[u8]) -> Result<LogRequest, ProblemResponse> {
    let position: LogPosition = if body.is_empty() { LogPosition::default() } else { problem::parse(body)? };
    let query = LogQuery { notes: true, ..LogQuery::default() };
    let mut request = LogRequest { query, after: position.after, ..LogRequest::default() };
    let bad = |error: String| ProblemResponse::bad_request(error);
    let field = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    for (key, value) in parameters {
        match key.as_str() {
            "app" => request.query.matches.push(field(FIELD_APP, value)),
            "job" => request.query.matches.push(field(FIELD_JOB, value)),
            "run" => {
                request.query.matches.push(field(FIELD_RUN, value));
                let id = RunId::parse(value).ok_or_else(|| bad(format!("{value:?} is no run id")))?;
                request.until_terminated.push(Followed::Run(id));
            }
            "task" => {
                request.query.matches.push(field(FIELD_TASK, value));
                request.until_terminated.push(Followed::Task(TaskId::new(value.as_str())));
            }
            "node" => request.nodes.push(value.clone()),
            "follow" => request.query.follow = matches!(value.as_str(), "1" | "true" | ""),
            "lines" => request.query.lines = Some(value.parse().map_err(|_| bad(format!("lines={value} is no number")))?),
            "priority" => {
                let priority = value.parse().ok().filter(|priority| *priority <= 7);
                request.query.priority = Some(priority.ok_or_else(|| bad(format!("priority={value} is not one of 0 to 7")))?);
            }
            "programs" => request.query.programs_only = matches!(value.as_str(), "1" | "true" | ""),
            "unit" => request.query.unit = Some(value.clone()),
            "since" => {
                let since = Timestamp::parse(value).ok_or_else(|| bad(format!("since={value} is not RFC 3339")))?;
                request.query.since_ms = Some(since.0);
            }
            _ => {}
        }
    }
    // Apps and jobs never terminate, so a stream that includes one stays open.
    if request.until_terminated.len() < request.query.matches.len() {
        request.until_terminated.clear();
    }
    Ok(request)
}

/// Why a stream closes before it is complete.
enum StreamError {
    Disconnected,
    /// The agents are connected to another master now.
    NotLeader,
}

/// One client's stream.
struct LogStream {
    api: Arc<Api>,
    request: LogRequest,
    started_at: Timestamp,
    merger: LineMerger,
    /// The agents in `nodes`.
    agents: BTreeSet<AgentId>,
    /// The merger refers to nodes by their index.
    nodes: Vec<NodeStream>,
    tasks: JoinSet<()>,
    /// Encoded lines that have not been sent to the client.
    batch: Vec<u8>,
    /// Whether a batch has been sent since this was last checked.
    has_sent: bool,
    client: mpsc::Sender<Result<Frame<Bytes>, BodyError>>,
}

/// The lines of one node.
struct NodeStream {
    host: String,
    /// `None` while the next event is awaited.
    events: Option<mpsc::Receiver<NodeEvent>>,
}

/// Waits for the next event of a node. Returns `None` as the event if there will be no more.
async fn next_event(
    node: usize,
    mut events: mpsc::Receiver<NodeEvent>,
) -> (usize, mpsc::Receiver<NodeEvent>, Option<NodeEvent>) {
    let event = events.recv().await;
    (node, events, event)
}

impl LogStream {
    async fn run(mut self) -> Result<(), StreamError> {
        let mut leadership = self.api.consensus.leadership();
        let mut agent_connected = self.api.agents.agent_connected();
        let followed = if self.request.query.follow { self.request.until_terminated.clone() } else { Vec::new() };
        let mut termination = TerminationWatch::new(&self.api.consensus, followed);
        let mut pending = FuturesUnordered::new();
        for missing in self.api.read(|state| on_removed_nodes(state, &self.request.query.matches)) {
            self.put(&LogItem::Missing { missing }).await?;
        }
        self.add_nodes();
        loop {
            let now = clock::time_and_monotonic();
            let next_line_at = loop {
                match self.merger.next(now.time.0, now.monotonic) {
                    Next::Line(line) => self.put_line(*line).await?,
                    Next::Read(node) => pending.extend(self.nodes[node].events.take().map(|events| next_event(node, events))),
                    Next::Wait(until) => break until.map(clock::instant),
                }
            };
            self.flush().await?;
            // Sending may have taken long. Lines may have arrived meanwhile.
            if std::mem::take(&mut self.has_sent) {
                termination.wait_for_more_lines();
            }
            let close_at = termination.close_at().filter(|_| self.merger.has_caught_up());
            if self.merger.is_complete() && !self.request.query.follow {
                break;
            }
            // `biased`: the stream closes only if no other branch is ready.
            tokio::select! {
                biased;
                () = leadership_lost(&mut leadership) => return Err(StreamError::NotLeader),
                () = self.client.closed() => return Err(StreamError::Disconnected),
                Ok(()) = agent_connected.changed(), if self.request.query.follow => self.add_nodes(),
                () = termination.changed() => {}
                Some((node, events, event)) = pending.next() => {
                    self.nodes[node].events = Some(events);
                    self.handle_event(node, event).await?;
                    termination.wait_for_more_lines();
                }
                () = sleep_until(next_line_at) => {}
                () = sleep_until(close_at) => break,
            }
        }
        for ended in termination.terminated {
            self.put(&LogItem::Ended { ended }).await?;
        }
        self.flush().await
    }

    /// Starts to read from all nodes that are not in the stream yet. A followed stream does this again whenever an agent connects.
    fn add_nodes(&mut self) {
        let LogRequest { query, nodes, after, .. } = &self.request;
        let is_new = |id: &AgentId, host: &String| !self.agents.contains(id) && (nodes.is_empty() || nodes.contains(host));
        let (new, started): (Vec<(AgentId, String)>, _) = self.api.read(|state| {
            let agents = state.agents.iter().filter(|(id, agent)| is_new(id, &agent.info.host));
            let new = agents.map(|(id, agent)| (id.clone(), agent.info.host.clone())).collect_vec();
            let started = if new.is_empty() { BTreeMap::new() } else { first_starts(state, &query.matches) };
            (new, started)
        });
        // A node that joins after the newest `lines` have been sent adds only lines since the start of the stream, but all of them.
        let late_query = match query.lines {
            Some(_) if query.follow => LogQuery { lines: None, since_ms: Some(self.started_at.0), ..query.clone() },
            _ => query.clone(),
        };
        let is_late = !self.nodes.is_empty();
        for (agent, host) in new {
            let query = if is_late { &late_query } else { query };
            let (sender, events) = mpsc::channel(BUFFERED_BATCHES);
            let reader = NodeReader {
                agents: Arc::clone(&self.api.agents),
                consensus: self.api.consensus.clone(),
                agent: agent.clone(),
                host: host.clone(),
                query: LogQuery {
                    after: after.get(&host).cloned(),
                    began_ms: started.get(&host).map(|at| at.0),
                    ..query.clone()
                },
                late_query: late_query.clone(),
                events: sender,
            };
            self.tasks.spawn(reader.run());
            self.merger.add_node(self.nodes.len());
            self.nodes.push(NodeStream { host, events: Some(events) });
            self.agents.insert(agent);
        }
    }

    async fn handle_event(&mut self, node: usize, event: Option<NodeEvent>) -> Result<(), StreamError> {
        match event {
            Some(NodeEvent::Lines(lines)) => self.merger.add_lines(node, lines, clock::time_and_monotonic().monotonic),
            Some(NodeEvent::Disconnected) => self.merger.reset_node(node, true),
            Some(NodeEvent::Unavailable(because)) => {
                self.merger.reset_node(node, false);
                let node = self.nodes[node].host.clone();
                self.put(&LogItem::Missing { missing: Missing { node, because, at: None, cursor: None } }).await?;
            }
            None => self.merger.remove_node(node),
        }
        Ok(())
    }

    async fn put_line(&mut self, line: LogLine) -> Result<(), StreamError> {
        let at = Time::from_parts(line.at_ms, line.at_us);
        let item = match line.note {
            Some(LogNote::Gap(because)) => LogItem::Missing {
                missing: Missing { node: line.node, because, at: Some(at).filter(|_| line.at_ms > 0), cursor: line.cursor },
            },
            _ => LogItem::Entry(line.into()),
        };
        self.put(&item).await
    }

    async fn put(&mut self, item: &LogItem) -> Result<(), StreamError> {
        write_line(item, &mut self.batch);
        if self.batch.len() < BATCH_BYTES { Ok(()) } else { self.flush().await }
    }

    /// Sends the current batch, once the client has room for it.
    async fn flush(&mut self) -> Result<(), StreamError> {
        if self.batch.is_empty() {
            return Ok(());
        }
        let batch = std::mem::take(&mut self.batch);
        self.has_sent = true;
        self.client.send(Ok(Frame::data(batch.into()))).await.map_err(|_| StreamError::Disconnected)
    }
}

/// Replaces tasks that run in an executor by that executor, which writes their output to its journal.
fn use_executors(state: &ClusterState, matches: &mut [(String, String)]) {
    for (_, task) in matches.iter_mut().filter(|(field, _)| field == FIELD_TASK) {
        if let Some((executor, _)) = state.tasks.get(task.as_str()).and_then(|task| task.spec.runs_in()) {
            *task = executor.to_string();
        }
    }
}

/// The removed nodes on which the requested tasks have run, as far as the state has them. For an app or a job, that is a gap at the time of
/// its last task there. For a task or a run, the whole log is missing.
pub(crate) fn on_removed_nodes(state: &ClusterState, matches: &[(String, String)]) -> Vec<Missing> {
    let mut nodes: BTreeMap<&String, Option<Timestamp>> = BTreeMap::new();
    for (field, value) in matches {
        let is_whole = field == FIELD_TASK || field == FIELD_RUN;
        let apps: Vec<&AppRecord> = match field.as_str() {
            FIELD_APP => state.apps.get(value.as_str()).into_iter().collect_vec(),
            FIELD_TASK => state.apps.values().collect_vec(),
            _ => Vec::new(),
        };
        let ends = apps.into_iter().flat_map(|record| &record.ends).filter(|end| !is_whole || end.task.as_str() == value);
        let ends = ends.filter(|end| !state.agents.contains_key(&end.agent));
        nodes.extend(ends.map(|end| (&end.host, (!is_whole).then_some(end.at))));
        let is_requested = |run: &&Run| match field.as_str() {
            FIELD_JOB => run.job.as_str() == value,
            FIELD_RUN => run.id.as_str() == value,
            _ => field == FIELD_TASK && run_spec::task_id(run).as_str() == value,
        };
        let jobs = state.jobs.values().filter(|entry| value.contains(entry.job.name.as_str()));
        let runs = jobs.flat_map(|entry| entry.record.history.iter()).filter(is_requested);
        let hosts = runs.filter_map(|run| Some((run.host.as_ref()?, (!is_whole).then_some(run.queued_at))));
        nodes.extend(hosts.filter(|(host, _)| !state.agents.values().any(|agent| agent.info.host == **host)));
    }
    let because = "the node was removed from the cluster, and the log is in its journal";
    let missing = |(node, at): (&String, Option<Timestamp>)| Missing {
        node: node.clone(),
        because: because.to_owned(),
        at: at.map(Into::into),
        cursor: None,
    };
    nodes.into_iter().map(missing).collect_vec()
}

/// When the first of the requested tasks started on each node, as far as the state has it. A journal that begins later is incomplete.
fn first_starts(state: &ClusterState, matches: &[(String, String)]) -> BTreeMap<String, Timestamp> {
    let mut starts: BTreeMap<String, Timestamp> = BTreeMap::new();
    let mut add = |host: Option<&String>, started_at: Option<Timestamp>| {
        if let (Some(host), Some(at)) = (host, started_at) {
            starts.entry(host.clone()).and_modify(|first| *first = at.min(*first)).or_insert(at);
        }
    };
    for (field, value) in matches {
        let job = match field.as_str() {
            FIELD_TASK => {
                state.tasks.get(value.as_str()).iter().for_each(|task| add(Some(&task.host), task.started_at));
                continue;
            }
            FIELD_APP => {
                let tasks = AppId::parse(value).into_iter().flat_map(|app| state.tasks_of_app(&app));
                tasks.for_each(|task| add(Some(&task.host), task.started_at));
                continue;
            }
            FIELD_RUN => value.rsplit_once('@').map_or("", |(job, _)| job),
            _ => value,
        };
        let Some(entry) = JobName::parse(job).ok().and_then(|job| state.jobs.get(&job)) else { continue };
        let is_requested = |run: &&Run| field != FIELD_RUN || run.id.as_str() == value;
        let runs = entry.record.history.iter().chain(state.runs_of_job(&entry.job.name)).filter(is_requested);
        runs.for_each(|run| add(run.host.as_ref(), run.started_at));
    }
    starts
}

async fn sleep_until(at: Option<tokio::time::Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Waits until this master is no longer the leader.
async fn leadership_lost(leadership: &mut watch::Receiver<Leadership>) {
    // An error means that consensus has stopped, which ends the leadership, too.
    let _stopped = leadership.wait_for(|now| !now.is_me).await.is_err();
}

//! Frameworks at a real master with a simulated agent: the life of one that uses protobuf, and others that must not harm it.

use crate::support::protobuf::{Message, field, number};
use crate::support::{Master, Reply, eventually, request, soon};
use drover_core::model::cluster::agent::unreserved;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_load::simulate;
use drover_pki::{Credentials, Role, directory};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

const SCHEDULER_API: &str = "POST /api/v1/scheduler";
const PROTOBUF: [&str; 2] = ["Content-Type: application/x-protobuf", "Accept: application/x-protobuf"];

/// Types of calls, each with the field for its content.
const SUBSCRIBE: (u64, u64) = (1, 3);
const ACCEPT: (u64, u64) = (3, 4);
const KILL: (u64, u64) = (6, 6);
const ACKNOWLEDGE: (u64, u64) = (8, 8);
const RECONCILE: (u64, u64) = (9, 9);
const TEARDOWN: u64 = 2;

/// The same for events.
const SUBSCRIBED: (u64, u64) = (1, 2);
const OFFERS: (u64, u64) = (2, 3);
const RESCIND: (u64, u64) = (3, 4);
const UPDATE: (u64, u64) = (4, 5);
const ERROR: (u64, u64) = (7, 8);

const TASK_RUNNING: u64 = 1;
const TASK_KILLED: u64 = 4;

/// Starts a master with one agent. Offers end after this time.
async fn cluster(offer_timeout: &str, limits: &str) -> Master {
    let master = Master::start_with(&format!("api.anonymous = \"admin\"\noffer_timeout = {offer_timeout:?}"), limits).await;
    let authority = Credentials::load(master.data_dir.path(), Role::Master).unwrap().load_authority().unwrap();
    let data_dir = master.data_dir.path().join("node");
    let identity = directory::add_agent(&data_dir, "n1", &authority, vec![master.cluster.to_string()]).unwrap();
    let resources = unreserved(Scalars { cpus_milli: 4000, mem_bytes: 4 << 30, ..Scalars::default() }, Ports::default());
    let info = json!({
        "id": identity.id, "host": "n1", "boot_id": "boot", "resources": resources, "attributes": {}, "systemd": 252,
        "version": "0", "enforces": [], "runs_framework_tasks": true,
    });
    let (credentials, info) = (Credentials::load(&data_dir, Role::Agent).unwrap(), serde_json::from_value(info).unwrap());
    tokio::spawn(simulate(credentials, info, true, Box::leak(Box::default()), CancellationToken::new()));
    master
}

/// Creates a token whose frameworks may use the role with its name. Returns the header.
async fn token(master: &Master, name: &str) -> String {
    let body = json!({ "name": name, "role": "deployer", "path": format!("/{name}"), "resourceRoles": [name] });
    let created = master.send("POST /drover/v1/access", body).await;
    assert_eq!(created.status, 201, "{created:?}");
    format!("Authorization: Bearer {}", created.json()["token"].as_str().unwrap())
}

async fn get(master: &Master, path: &str) -> Value {
    master.ask(&format!("GET /drover/v1/{path}"), &[], b"").await.json()
}

async fn wait_for_running_tasks(master: &Master, count: usize) {
    eventually(&format!("{count} tasks run"), async || {
        (get(master, "status").await["tasks"]["running"] == count).then_some(())
    })
    .await;
}

async fn read_head(stream: &mut BufReader<TcpStream>) -> Reply {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        assert_ne!(soon("a response", stream.read_until(b'\n', &mut head)).await.unwrap(), 0, "the connection is closed");
    }
    Reply::parse(&head).unwrap()
}

/// The stream of a subscription.
struct Events {
    stream: BufReader<TcpStream>,
    stream_id: String,
}

impl Events {
    /// Sends `SUBSCRIBE`. Returns the status if the response is no stream.
    async fn open(stream: TcpStream, token: &str, role: &str, id: Option<&Message>) -> Result<Self, u16> {
        let info = field(1, "").bytes(2, "test").repeated(3, id.cloned()).double(4, 3600.0).bytes(6, role);
        let call = number(2, SUBSCRIBE.0).repeated(1, id.cloned()).bytes(SUBSCRIBE.1, field(1, info));
        let mut stream = BufReader::new(stream);
        stream.write_all(&request(SCHEDULER_API, &[PROTOBUF[0], PROTOBUF[1], token], &call.0)).await.unwrap();
        let head = read_head(&mut stream).await;
        let stream_id = head.header("mesos-stream-id").ok_or(head.status)?.to_owned();
        Ok(Self { stream, stream_id })
    }

    /// The next record, which must be one chunk. `None`: the stream has ended.
    async fn next(&mut self) -> Option<Message> {
        let mut line = String::new();
        self.stream.read_line(&mut line).await.unwrap();
        let length = usize::from_str_radix(line.trim(), 16).ok().filter(|length| *length > 0)?;
        let mut chunk = vec![0; length + 2];
        self.stream.read_exact(&mut chunk).await.unwrap();
        let end = chunk.iter().position(|byte| *byte == b'\n').unwrap();
        let record = chunk[end + 1..length].to_vec();
        assert_eq!(str::from_utf8(&chunk[..end]).unwrap(), record.len().to_string(), "a chunk is one record");
        Some(Message(record))
    }

    /// Skips events until one has this type. Returns its content.
    async fn wait_for(&mut self, (kind, content): (u64, u64)) -> Message {
        soon(&format!("an event of the type {kind}"), async {
            loop {
                let event = self.next().await.unwrap_or_else(|| panic!("the stream has no event of the type {kind}"));
                if event.get(1).as_number() == kind {
                    return event.get(content);
                }
            }
        })
        .await
    }

    async fn error(&mut self) -> String {
        self.wait_for(ERROR).await.get(1).as_text()
    }
}

struct Scheduler {
    id: Message,
    token: String,
    events: Events,
}

impl Scheduler {
    /// Subscribes as soon as the master leads.
    async fn subscribe(master: &Master, token: &str, role: &str, id: Option<&Message>) -> Self {
        let open = async || Events::open(master.connect().await, token, role, id).await.ok();
        let mut events = eventually("a framework subscribes", open).await;
        Self { id: events.wait_for(SUBSCRIBED).await.get(1), token: token.to_owned(), events }
    }

    /// Subscribes with a new token, for the role with its name.
    async fn new(master: &Master, name: &str) -> Self {
        Self::subscribe(master, &token(master, name).await, name, None).await
    }

    async fn send(&self, master: &Master, call: Message) -> Reply {
        let stream_id = format!("Mesos-Stream-Id: {}", self.events.stream_id);
        master.ask(SCHEDULER_API, &[PROTOBUF[0], &self.token, &stream_id], &call.bytes(1, &self.id).0).await
    }

    async fn call(&self, master: &Master, (kind, field): (u64, u64), content: Message) {
        let reply = self.send(master, number(2, kind).bytes(field, content)).await;
        assert_eq!(reply.status, 202, "{}", reply.text());
    }

    async fn offer(&mut self) -> Message {
        self.events.wait_for(OFFERS).await.get(1)
    }

    /// Launches tasks with the next offer. Returns the updates when all of them run.
    async fn launch(&mut self, master: &Master, count: usize) -> BTreeMap<String, Message> {
        let offer = self.offer().await;
        let scalar = |name: &str, value| field(1, name).number(2, 0).bytes(3, Message::default().double(1, value));
        let task = |task: usize| {
            let task = field(1, "task").bytes(2, field(1, format!("t{task}"))).bytes(3, offer.get(3));
            let task = task.repeated(4, [scalar("cpus", 0.1), scalar("mem", 32.0)]).bytes(7, field(3, "sleep 600"));
            // A label, and the visibility for discovery.
            task.bytes(10, field(1, field(1, "key"))).bytes(11, number(1, 1))
        };
        let launch = number(1, 1).bytes(2, Message::default().repeated(1, (0..count).map(task)));
        self.call(master, ACCEPT, field(1, offer.get(1)).bytes(2, launch)).await;
        self.updates(count, TASK_RUNNING).await
    }

    /// Waits for updates of this many tasks, which must all have this state. Returns them by the ids of the tasks.
    async fn updates(&mut self, count: usize, state: u64) -> BTreeMap<String, Message> {
        let mut updates = BTreeMap::new();
        while updates.len() < count {
            let status = self.events.wait_for(UPDATE).await.get(1);
            assert_eq!(status.get(2).as_number(), state, "{}", status.0.escape_ascii());
            updates.insert(status.get(1).get(1).as_text(), status);
        }
        updates
    }

    /// Acknowledges updates, and waits until the masters have recorded that.
    async fn acknowledge(&self, master: &Master, updates: &BTreeMap<String, Message>) {
        for status in updates.values() {
            self.call(master, ACKNOWLEDGE, field(1, status.get(5)).bytes(2, status.get(1)).bytes(3, status.get(11))).await;
        }
        let is_recorded = async || (get(master, "frameworks").await["frameworks"][0]["unacknowledged"] == 0).then_some(());
        eventually("all updates are acknowledged", is_recorded).await;
    }
}

#[tokio::test]
async fn a_framework_that_uses_protobuf_loses_nothing_from_its_subscription_to_its_teardown() {
    let mut master = cluster("1h", "").await;
    let mut first = Scheduler::new(&master, "eng").await;
    let (id, token) = (first.id.clone(), first.token.clone());
    let running = first.launch(&master, 20).await;
    first.acknowledge(&master, &running).await;
    first.call(&master, KILL, field(1, field(1, "t0"))).await;
    let killed = first.updates(1, TASK_KILLED).await;
    assert!(killed.contains_key("t0"));

    let mut second = Scheduler::subscribe(&master, &token, "eng", Some(&id)).await;
    assert_eq!(first.events.error().await, "Framework failed over");
    assert_eq!(second.updates(1, TASK_KILLED).await, killed, "it was not acknowledged");

    master.restart_after(|_| ()).await;
    let mut third = Scheduler::subscribe(&master, &token, "eng", Some(&id)).await;
    assert_eq!(third.updates(1, TASK_KILLED).await, killed, "it was still not acknowledged");
    third.acknowledge(&master, &killed).await;
    third.call(&master, RECONCILE, Message::default()).await;
    let reconciled = third.updates(19, TASK_RUNNING).await;
    assert!(reconciled.keys().eq(running.keys().filter(|task| *task != "t0")), "{:?}", reconciled.keys());
    assert!(reconciled.values().all(|status| status.all(11).is_empty()), "they need no acknowledgement");

    assert_eq!(third.send(&master, number(2, TEARDOWN)).await.status, 202);
    wait_for_running_tasks(&master, 0).await;
    let mut removed = Events::open(master.connect().await, &token, "eng", Some(&id)).await.unwrap();
    assert_eq!(removed.error().await, "Framework has been removed");
}

#[tokio::test]
async fn a_framework_finds_its_master_and_its_tasks_as_in_mesos() {
    let master = cluster("1h", "").await;
    let mut scheduler = Scheduler::new(&master, "eng").await;
    let status = &scheduler.launch(&master, 2).await["t1"];
    assert_eq!((status.get(7).get(1).as_text(), status.all(13).len()), ("t1".to_owned(), 1), "its executor and its container");
    let ask = async |line: &str| master.ask(line, &[&scheduler.token], b"").await.json();
    let tasks = ask("POST /tasks/?task_id=t1").await;
    assert_eq!((tasks["tasks"].as_array().unwrap().len(), &tasks["tasks"][0]["id"]), (1, &json!("t1")));
    let agent = status.get(5).get(1).as_text();
    assert_eq!(ask(&format!("GET /master/slaves/{agent}")).await["slaves"][0]["id"], agent);

    let mut events = Events::open(master.connect().await, &scheduler.token, "eng", None).await.unwrap();
    let info = events.wait_for(SUBSCRIBED).await.get(3);
    assert_eq!(ask("POST /state").await["leader"], info.get(4).as_text());
    assert_ne!(info.get(2).as_number(), 0, "it has an address");
}

#[tokio::test]
async fn a_token_gets_neither_the_roles_nor_the_frameworks_of_others() {
    let master = cluster("1h", "").await;
    let (mut database, token) = (Scheduler::new(&master, "db").await, token(&master, "eng").await);
    for (role, id) in [("db", None), ("db", Some(&database.id)), ("eng", Some(&database.id))] {
        let error = Events::open(master.connect().await, &token, role, id).await.unwrap().error().await;
        assert!(error.contains("may not write role db"), "{role} {id:?}: {error}");
    }
    // Its subscription still exists.
    database.launch(&master, 1).await;
    let task = get(&master, "tasks").await["tasks"][0]["id"].as_str().unwrap().to_owned();
    let app = json!({ "id": "/eng/web", "cmd": "true", "role": "db" });
    for (line, body) in [(format!("POST /drover/v1/tasks/{task}/stop"), json!({})), ("POST /v2/apps".to_owned(), app)] {
        let rejected = master.ask(&line, &[&token], body.to_string().as_bytes()).await;
        assert!(rejected.status == 403 && rejected.text().contains("role db"), "{line}: {}", rejected.text());
    }
}

#[tokio::test]
async fn a_framework_that_keeps_every_offer_loses_it_to_another() {
    let master = cluster("300ms", "").await;
    let mut greedy = Scheduler::new(&master, "greedy").await;
    let kept = greedy.offer().await;
    let mut other = Scheduler::new(&master, "other").await;
    assert_eq!(other.offer().await.get(3), kept.get(3), "it is offered the same agent");
    assert_eq!(greedy.events.wait_for(RESCIND).await.get(1), kept.get(1));
}

#[tokio::test]
async fn a_framework_that_stops_reading_keeps_its_offers_neither_from_apps_nor_from_frameworks() {
    let master = cluster("1h", "stall_timeout = \"300ms\"").await;
    let mut stalled = Scheduler::new(&master, "stalled").await;
    stalled.offer().await;
    let app = json!({ "id": "/web", "cmd": "sleep 600", "cpus": 1, "portDefinitions": [] });
    assert_eq!(master.send("POST /v2/apps", app).await.status, 201);
    wait_for_running_tasks(&master, 1).await;

    // The last event that it reads: it has the rest of the agent.
    stalled.offer().await;
    let mut other = Scheduler::new(&master, "other").await;
    let unknown = (0..5000).map(|task| field(1, field(1, format!("{task:0200}"))));
    let reconcile = number(2, RECONCILE.0).bytes(RECONCILE.1, Message::default().repeated(1, unknown));
    let is_closed = async || (stalled.send(&master, reconcile.clone()).await.status == 403).then_some(());
    eventually("its subscription is closed", is_closed).await;
    other.launch(&master, 1).await;
}

#[tokio::test]
async fn a_client_that_sends_half_of_its_calls_leaves_requests_and_memory_to_others() {
    for (limits, accepted) in [("requests = 8", 6), ("body = \"16K\"\nbodies = \"64K\"", 3)] {
        let master = Master::start(limits).await;
        let (slow, other) = (token(&master, "slow").await, token(&master, "other").await);
        let call = request(SCHEDULER_API, &[PROTOBUF[0], &slow, "Expect: 100-continue"], &[0; 16 << 10]);
        let (head, body) = call.split_at(call.len() - (16 << 10));
        let mut incomplete = Vec::new();
        for _ in 0..10 {
            let mut stream = BufReader::new(master.connect().await);
            stream.write_all(head).await.unwrap();
            if read_head(&mut stream).await.status == 100 {
                stream.write_all(&body[..body.len() / 2]).await.unwrap();
                incomplete.push(stream);
            }
        }
        assert_eq!(incomplete.len(), accepted, "{limits}");
        Scheduler::subscribe(&master, &other, "other", None).await;
        drop(incomplete);
        Scheduler::subscribe(&master, &slow, "slow", None).await;
    }
}

#[tokio::test]
async fn a_client_that_opens_too_many_streams_leaves_some_to_others() {
    let master = Master::start("frameworks = 8").await;
    let first = Scheduler::new(&master, "many").await;
    let mut attempts = JoinSet::new();
    for _ in 0..100 {
        let (stream, token) = (master.connect().await, first.token.clone());
        attempts.spawn(async move { Events::open(stream, &token, "many", None).await });
    }
    let attempts = attempts.join_all().await;
    let rejected: Vec<u16> = attempts.iter().filter_map(|attempt| attempt.as_ref().err().copied()).collect();
    assert_eq!(rejected, [503; 95], "it has six subscriptions");
    Scheduler::new(&master, "other").await;
    // Its own frameworks can still fail over.
    Scheduler::subscribe(&master, &first.token, "many", Some(&first.id)).await;
}

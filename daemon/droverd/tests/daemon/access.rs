//! A real master is asked for every route by everybody there is, and by those who should get nothing.

mod creators;
mod exec;
mod log;
mod pods;
mod secrets;

use crate::support::{Master, Reply, request, soon};
use drover_api::routes::{ROUTES, Rule};
use drover_pki::tls::Expect;
use drover_pki::{Credentials, Role};
use drover_transport::client::ClusterClient;
use drover_transport::join::{JoinOptions, join};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Makes a principal; returns the header with its token.
async fn token(master: &Master, name: &str, role: &str, path: Option<&str>) -> String {
    let body = json!({ "name": name, "role": role, "path": path }).to_string();
    let made = master.administer("POST /drover/v1/access", body.as_bytes()).await;
    assert_eq!(made.status, 201, "{made:?}");
    format!("Authorization: Bearer {}", made.json()["token"].as_str().unwrap())
}

/// Every route, as `METHOD|METHOD /path` (`*` is one segment, `**` one or more), with who may ask for it:
/// `v`iewer, `d`eployer of /shop, `r`oot's deployer, `a`dmin.
const MATRIX: &[(&str, &str)] = &[
    ("GET /metrics", "vdra"),
    ("GET /v2/apps", "vdra"),
    ("POST /v2/apps", " dra"),
    ("PUT /v2/apps", " dra"),
    ("PATCH /v2/apps", " dra"),
    ("GET /v2/apps/**", "vdra"),
    ("POST /v2/apps/**", " dra"),
    ("PUT /v2/apps/**", " dra"),
    ("PATCH /v2/apps/**", " dra"),
    ("DELETE /v2/apps/**", " dra"),
    ("GET /v2/tasks", "vdra"),
    ("POST /v2/tasks/delete", " dra"),
    ("GET /v2/deployments", "vdra"),
    ("GET /v2/deployments/*", "vdra"),
    ("DELETE /v2/deployments/*", " dra"),
    ("GET /v2/queue", "vdra"),
    ("DELETE /v2/queue/**", " dra"),
    ("GET /v2/groups", "vdra"),
    ("POST /v2/groups", " dra"),
    ("PUT /v2/groups", " dra"),
    ("PATCH /v2/groups", " dra"),
    ("DELETE /v2/groups", " dra"),
    ("GET /v2/groups/**", "vdra"),
    ("POST /v2/groups/**", " dra"),
    ("PUT /v2/groups/**", " dra"),
    ("PATCH /v2/groups/**", " dra"),
    ("DELETE /v2/groups/**", " dra"),
    ("GET /v2/pods", "vdra"),
    ("POST /v2/pods", " dra"),
    ("GET /v2/pods/**", "vdra"),
    ("PUT /v2/pods/**", " dra"),
    ("DELETE /v2/pods/**", " dra"),
    ("GET /v2/info", "vdra"),
    ("GET /v2/plugins", "vdra"),
    ("GET /v2/leader", "vdra"),
    ("DELETE /v2/leader", "   a"),
    ("GET /v2/events", "vdra"),
    ("POST /scheduler/iso8601", " dra"),
    ("PUT /scheduler/iso8601", " dra"),
    ("POST /scheduler/dependency", " dra"),
    ("PUT /scheduler/dependency", " dra"),
    ("GET /scheduler/jobs", "vdra"),
    ("GET /scheduler/jobs/search", "vdra"),
    ("GET /scheduler/jobs/summary", "vdra"),
    ("GET /scheduler/job/*", "vdra"),
    ("PUT /scheduler/job/*", " dra"),
    ("DELETE /scheduler/job/*", " dra"),
    ("GET /scheduler/job/stat/*", "vdra"),
    ("PUT /scheduler/job/success/*", " dra"),
    ("DELETE /scheduler/task/kill/*", " dra"),
    ("DELETE /scheduler/task/all", " dra"),
    ("PUT /scheduler/task/*", " dra"),
    ("POST /scheduler/job/*/task/*/progress", " dra"),
    ("GET /scheduler/stats/*", "vdra"),
    ("GET /scheduler/graph/dot", "vdra"),
    ("GET /scheduler/graph/csv", "vdra"),
    ("GET /scheduler/leader", "vdra"),
    ("POST /api/v1/scheduler", "  ra"),
    ("POST /master/api/v1/scheduler", "  ra"),
    ("POST /api/v1", "vdra"),
    ("POST /master/api/v1", "vdra"),
    ("POST /api/v1/**", "vdra"),
    ("POST /master/api/v1/**", "vdra"),
    ("GET|POST /state", "vdra"),
    ("GET|POST /state/**", "vdra"),
    ("GET|POST /master/state", "vdra"),
    ("GET|POST /master/state/**", "vdra"),
    ("GET|POST /state.json", "vdra"),
    ("GET|POST /state.json/**", "vdra"),
    ("GET|POST /master/state.json", "vdra"),
    ("GET|POST /master/state.json/**", "vdra"),
    ("GET|POST /state-summary", "vdra"),
    ("GET|POST /state-summary/**", "vdra"),
    ("GET|POST /master/state-summary", "vdra"),
    ("GET|POST /master/state-summary/**", "vdra"),
    ("GET|POST /frameworks", "vdra"),
    ("GET|POST /frameworks/**", "vdra"),
    ("GET|POST /master/frameworks", "vdra"),
    ("GET|POST /master/frameworks/**", "vdra"),
    ("GET|POST /slaves", "vdra"),
    ("GET|POST /slaves/**", "vdra"),
    ("GET|POST /master/slaves", "vdra"),
    ("GET|POST /master/slaves/**", "vdra"),
    ("GET|POST /tasks", "vdra"),
    ("GET|POST /tasks/**", "vdra"),
    ("GET|POST /master/tasks", "vdra"),
    ("GET|POST /master/tasks/**", "vdra"),
    ("GET|POST /roles", "vdra"),
    ("GET|POST /roles/**", "vdra"),
    ("GET|POST /master/roles", "vdra"),
    ("GET|POST /master/roles/**", "vdra"),
    ("GET /weights", "vdra"),
    ("GET /master/weights", "vdra"),
    ("PUT /weights", "   a"),
    ("PUT /master/weights", "   a"),
    ("GET /quota", "vdra"),
    ("GET /master/quota", "vdra"),
    ("POST /quota", "   a"),
    ("POST /master/quota", "   a"),
    ("DELETE /quota/**", "   a"),
    ("DELETE /master/quota/**", "   a"),
    ("GET|POST /flags", "vdra"),
    ("GET|POST /flags/**", "vdra"),
    ("GET|POST /master/flags", "vdra"),
    ("GET|POST /master/flags/**", "vdra"),
    ("GET|POST /health", "vdra"),
    ("GET|POST /health/**", "vdra"),
    ("GET|POST /master/health", "vdra"),
    ("GET|POST /master/health/**", "vdra"),
    ("GET|POST /redirect", "vdra"),
    ("GET|POST /redirect/**", "vdra"),
    ("GET|POST /master/redirect", "vdra"),
    ("GET|POST /master/redirect/**", "vdra"),
    ("GET /master/version", "vdra"),
    ("GET|POST /metrics/snapshot", "vdra"),
    ("GET|POST /metrics/snapshot/**", "vdra"),
    ("POST /teardown", "   a"),
    ("POST /master/teardown", "   a"),
    ("POST /reserve", "   a"),
    ("POST /master/reserve", "   a"),
    ("POST /unreserve", "   a"),
    ("POST /master/unreserve", "   a"),
    ("POST /create-volumes", "   a"),
    ("POST /master/create-volumes", "   a"),
    ("POST /destroy-volumes", "   a"),
    ("POST /master/destroy-volumes", "   a"),
    ("GET /maintenance/status", "vdra"),
    ("GET /master/maintenance/status", "vdra"),
    ("GET /maintenance/schedule", "vdra"),
    ("GET /master/maintenance/schedule", "vdra"),
    ("POST /maintenance/schedule", "   a"),
    ("POST /master/maintenance/schedule", "   a"),
    ("POST /machine/*", "   a"),
    ("POST /master/machine/*", "   a"),
    ("POST /logging/toggle", "   a"),
    ("GET|POST /monitor/statistics", "vdra"),
    ("GET|POST /monitor/statistics.json", "vdra"),
    ("GET|POST /files/debug", " dra"),
    ("GET|POST /files/debug.json", " dra"),
    ("GET|POST /files/browse", " dra"),
    ("GET|POST /files/browse.json", " dra"),
    ("GET|POST /files/read", " dra"),
    ("GET|POST /files/read.json", " dra"),
    ("GET|POST /files/download", " dra"),
    ("GET|POST /files/download.json", " dra"),
    ("GET /drover/v1/status", "vdra"),
    ("GET /drover/v1/apps", "vdra"),
    ("GET /drover/v1/apps/**", "vdra"),
    ("POST /drover/v1/rebalance", " dra"),
    ("GET /drover/v1/losses", "vdra"),
    ("POST /drover/v1/losses", " dra"),
    ("POST /drover/v1/rollouts/**", " dra"),
    ("POST /drover/v1/rollbacks/**", " dra"),
    ("GET /drover/v1/rehearsals", "vdra"),
    ("POST /drover/v1/rehearsals", " dra"),
    ("POST /drover/v1/rehearsals/*", " dra"),
    ("POST /drover/v1/one-offs/**", "   a"),
    ("GET /drover/v1/nodes", "vdra"),
    ("GET /drover/v1/tasks", "vdra"),
    ("GET /drover/v1/tasks/*", "vdra"),
    ("GET /drover/v1/usage", "vdra"),
    ("GET /drover/v1/traffic/**", "vdra"),
    ("POST /drover/v1/tasks/*/stop", " dra"),
    ("GET /drover/v1/tasks/*/exec", "   a"),
    ("POST /drover/v1/apply", " dra"),
    ("POST /drover/v1/plan", " dra"),
    ("POST /drover/v1/delete", " dra"),
    ("GET /drover/v1/files", " dra"),
    ("GET /drover/v1/jobs", "vdra"),
    ("GET /drover/v1/jobs/*", "vdra"),
    ("GET /drover/v1/jobs/*/history", "vdra"),
    ("GET /drover/v1/changes", "vdra"),
    ("POST /drover/v1/jobs/*/run", " dra"),
    ("POST /drover/v1/jobs/*/rerun", " dra"),
    ("POST /drover/v1/jobs/*/skip", " dra"),
    ("POST /drover/v1/jobs/*/backfill", " dra"),
    ("DELETE /drover/v1/jobs/*/repair", " dra"),
    ("GET /drover/v1/schedule", "vdra"),
    ("GET /drover/v1/runs", "vdra"),
    ("GET /drover/v1/graph", "vdra"),
    ("GET /drover/v1/secrets", "vdra"),
    ("PUT /drover/v1/secrets/**", "  ra"),
    ("POST /drover/v1/secrets/**", "  ra"),
    ("DELETE /drover/v1/secrets/**", "  ra"),
    ("GET /drover/v1/notifiers", "vdra"),
    ("GET /drover/v1/notifiers/*", "vdra"),
    ("POST /drover/v1/notifiers/*/test", "   a"),
    ("DELETE /drover/v1/notifiers/*", "   a"),
    ("GET /drover/v1/frameworks", "vdra"),
    ("GET /drover/v1/offers", "vdra"),
    ("GET /drover/v1/roles", "vdra"),
    ("POST /drover/v1/roles", "   a"),
    ("GET /drover/v1/services", "vdra"),
    ("GET /drover/v1/network", "vdra"),
    ("GET /drover/v1/network/test", "vdra"),
    ("GET /drover/v1/edges", "vdra"),
    ("POST /drover/v1/edges/*/admit", "   a"),
    ("POST /drover/v1/edges/*/withdraw", "   a"),
    ("GET /drover/v1/urls", "vdra"),
    ("GET /drover/v1/settings", "   a"),
    ("POST /drover/v1/settings", "   a"),
    ("GET /drover/v1/certificates", "vdra"),
    ("POST /drover/v1/certificates/*/retry", "   a"),
    ("GET /drover/v1/discovery/prometheus", "vdra"),
    ("GET /drover/v1/masters", "vdra"),
    ("GET /drover/v1/state", "vdra"),
    ("GET /drover/v1/snapshot", "   a"),
    ("POST /drover/v1/masters/*/remove", "   a"),
    ("POST /drover/v1/nodes/*/remove", "   a"),
    ("POST /drover/v1/nodes/*/cordon", "   a"),
    ("GET /drover/v1/nodes/*/drain", "   a"),
    ("POST /drover/v1/nodes/*/drain", "   a"),
    ("GET /drover/v1/machines/*", "   a"),
    ("POST /drover/v1/machines/*/retire", "   a"),
    ("GET /drover/v1/rotation", "   a"),
    ("POST /drover/v1/rotation", "   a"),
    ("POST /drover/v1/rotation/compromised/x", "   a"),
    ("POST /drover/v1/rotation/recovery-key", "   a"),
    ("GET /drover/v1/upgrade", "   a"),
    ("POST /drover/v1/upgrade", "   a"),
    ("POST /drover/v1/upgrade/cancel", "   a"),
    ("POST /drover/v1/nodes/*/resume", "   a"),
    ("GET /drover/v1/nodes/*/images", "vdra"),
    ("POST /drover/v1/nodes/*/images/pull", "   a"),
    ("POST /drover/v1/nodes/*/images/prune", "   a"),
    ("GET /drover/v1/nodes/*/images/operations/*", "   a"),
    ("GET /drover/v1/closures", "vdra"),
    ("POST /drover/v1/closures", "   a"),
    ("PUT /drover/v1/closures/archives", "   a"),
    ("GET /drover/v1/backups", "vdra"),
    ("PUT /drover/v1/backups/destination", "   a"),
    ("POST /drover/v1/backups/destination/key", "   a"),
    ("DELETE /drover/v1/backups/destination", "   a"),
    ("POST /drover/v1/backups/*", " dra"),
    ("GET /drover/v1/volumes", "vdra"),
    ("GET /drover/v1/volumes/*", "vdra"),
    ("DELETE /drover/v1/volumes/*", " dra"),
    ("POST /drover/v1/volumes/*/move", " dra"),
    ("POST /drover/v1/volumes/*/adopt", " dra"),
    ("POST /drover/v1/volumes/*/promote", " dra"),
    ("DELETE /drover/v1/volumes/*/move", " dra"),
    ("GET /drover/v1/volumes/*/export", " dra"),
    ("GET /drover/v1/volumes/*/only-file", " dra"),
    ("PUT /drover/v1/volumes/*/import", " dra"),
    ("POST /drover/v1/frameworks/*/remove", "   a"),
    ("POST /drover/v1/version/raise", "   a"),
    ("GET /drover/v1/why/apps/**", "vdra"),
    ("GET /drover/v1/why/jobs/*", "vdra"),
    ("GET /drover/v1/why/tasks/*", "vdra"),
    ("GET /drover/v1/why/frameworks/*", "vdra"),
    ("GET /drover/v1/tokens", "   a"),
    ("POST /drover/v1/tokens", "   a"),
    ("DELETE /drover/v1/tokens/*", "   a"),
    ("GET /drover/v1/logs", "vdra"),
    ("POST /drover/v1/logs", "vdra"),
    ("GET /drover/v1/events", "vdra"),
    ("GET /drover/v1/openapi.json", "vdra"),
    ("GET /drover/v1/whoami", "vdra"),
    ("POST /drover/v1/session/links", "vdra"),
    ("POST /drover/v1/session/links/redeem", "vdra"),
    ("GET /drover/v1/access", "   a"),
    ("POST /drover/v1/access", "   a"),
    ("GET /drover/v1/access/*/created", "   a"),
    ("DELETE /drover/v1/access/*", "   a"),
];

/// A request for each method, pattern and prefix of each row that needs a token.
fn requests() -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for route in ROUTES.iter().filter(|route| route.rule != Rule::Open) {
        for (pattern, optional) in route.patterns.iter().flat_map(|pattern| [(pattern, ""), (pattern, "/x")]) {
            let fill = |part: &str| match part {
                _ if part.ends_with("*}") => optional.to_owned(),
                _ if part.ends_with('}') => "/x".to_owned(),
                _ => format!("/{part}"),
            };
            let path: String = pattern.split('/').skip(1).map(fill).collect();
            for method in route.methods {
                lines.extend([format!("{method} {path}"), format!("{method} {}{path}", route.prefix)]);
            }
        }
    }
    lines
}

/// The first line of [`MATRIX`] that describes a request.
fn entry_of(line: &str) -> &'static (&'static str, &'static str) {
    let line = line.replace(" /v1/scheduler", " /scheduler");
    let describes = |pattern: &str| {
        let ((methods, pattern), (method, path)) = (pattern.split_once(' ').unwrap(), line.split_once(' ').unwrap());
        let mut parts = path.split('/');
        methods.split('|').any(|wanted| wanted == method)
            && pattern.split('/').all(|wanted| parts.next().is_some_and(|part| wanted == part || wanted.starts_with('*')))
            && (pattern.ends_with("**") || parts.next().is_none())
    };
    MATRIX.iter().find(|(pattern, _)| describes(pattern)).unwrap_or_else(|| panic!("MATRIX has no line for {line}"))
}

#[tokio::test]
async fn every_route_by_every_role() {
    let used: BTreeSet<_> = requests().iter().map(|line| entry_of(line)).collect();
    assert_eq!(MATRIX.iter().find(|entry| !used.contains(entry)), None, "each line of MATRIX has a route");

    let master = Master::start_with("", "").await;
    let callers = [
        ('v', token(&master, "viewer", "viewer", None).await),
        ('d', token(&master, "shop", "deployer", Some("/shop")).await),
        ('r', token(&master, "ops", "deployer", Some("/")).await),
        ('a', token(&master, "root", "admin", None).await),
    ];
    for line in requests() {
        let (_, allowed) = entry_of(&line);
        // A Marathon client that does not accept an event stream gets a whole answer.
        let line = line.replace("v1/events", "v1/events?follow=0");
        let reply = master.ask(&line, &[], b"").await;
        assert_eq!(reply.status, 401, "{line} by nobody: {reply:?}");
        // The page asks this one first, and has a better dialogue than a browser's own.
        let scheme = if line.ends_with("/whoami") { "Bearer" } else { "Basic" };
        let realm = if line.ends_with("/api/v1/scheduler") { "mesos-master-scheduler" } else { "drover" };
        assert_eq!(reply.header("www-authenticate"), Some(format!("{scheme} realm=\"{realm}\"").as_str()), "{line}");
        for (letter, token) in &callers {
            let reply = master.ask(&line, &[token], b"").await;
            let may = allowed.contains(*letter);
            assert_eq!(reply.status != 403 && reply.status != 401, may, "{line} by {letter}: {reply:?}");
        }
    }
    // The rule and the handler belong to the same route, however the path is encoded.
    let reply = master.ask("GET /%762/apps/snapshot", &[&callers[0].1], b"").await;
    assert_eq!((reply.status, &reply.json()["message"]), (404, &json!("App '/snapshot' does not exist")));
    let reply = master.ask("GET /drover/v1/openapi.json", &[&callers[0].1], b"").await;
    assert_eq!(reply.text(), drover_api::OPENAPI);
    for path in ["/v2/apps", "/scheduler/jobs", "/drover/v1/status"] {
        let reply = master.ask(&format!("HEAD {path}"), &[&callers[0].1], b"").await;
        assert_eq!((reply.status, reply.body.len()), (200, 0), "{path}: {reply:?}");
    }
    let reply = master.ask("GET /v3/apps", &[&callers[3].1], b"").await;
    assert_eq!(reply.status, 404, "what has no rule is nowhere: {reply:?}");
    let reply = master.ask("DELETE /v2/info", &[&callers[3].1], b"").await;
    assert_eq!((reply.status, reply.header("allow")), (405, Some("GET")), "{reply:?}");
}

#[tokio::test]
async fn only_an_administrator_changes_something_with_the_operator_api_of_mesos() {
    let master = Master::start_with("", "").await;
    let weights = json!({ "weight_infos": [{ "role": "eng", "weight": 2 }] });
    for (role, path, expected) in [("viewer", None, 403), ("deployer", Some("/"), 403), ("admin", None, 200)] {
        let token = token(&master, role, role, path).await;
        let call = async |call: Value| {
            let headers = [token.as_str(), "Content-Type: application/json"];
            master.ask("POST /api/v1", &headers, call.to_string().as_bytes()).await
        };
        let read = call(json!({ "type": "GET_WEIGHTS" })).await;
        assert_eq!((read.status, &read.json()["type"]), (200, &json!("GET_WEIGHTS")), "{role}: {read:?}");
        let changed = call(json!({ "type": "UPDATE_WEIGHTS", "update_weights": weights })).await;
        assert_eq!(changed.status, expected, "{role}: {changed:?}");
    }
}

/// Returns the data directory of a new agent.
async fn join_agent(master: &Master) -> tempfile::TempDir {
    let join_token = master.administer("POST /drover/v1/tokens", br#"{"role":"agent","ttlSeconds":600,"uses":1}"#).await;
    let join_token = join_token.json()["token"].as_str().unwrap().parse().unwrap();
    let node = tempfile::tempdir().unwrap();
    let options = JoinOptions { data_dir: node.path(), role: Role::Agent, name: "a1", advertise: None };
    join(&join_token, &master.cluster.to_string(), options).await.unwrap();
    node
}

#[tokio::test]
async fn a_master_that_stops_responds_to_the_clients_on_nodes_that_are_on_their_way() {
    let master = Master::start_with("", "").await;
    let node = join_agent(&master).await;
    let agent = Credentials::load(node.path(), Role::Agent).unwrap();
    let connect = async |address: std::net::SocketAddr| {
        let client = ClusterClient::new(&agent, address.to_string(), Expect::AnyMaster);
        client.connect_to_api(drover_pki::tls::ForwardedApi::Masters).await.ok()
    };
    let ping = async |connection: Option<_>| {
        let mut connection = Box::pin(connection?);
        AsyncWriteExt::write_all(&mut connection, &request("GET /ping", &[], b"")).await.ok()?;
        Reply::read(&mut connection).await.map(|reply| reply.status)
    };
    // The master accepts in this order, so it has both. A relay delays the handshake of the first.
    let mut delayed = tokio::net::TcpStream::connect(master.cluster).await.unwrap();
    let connected = connect(master.cluster).await;
    let relay = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = relay.local_addr().unwrap();
    tokio::spawn(async move { tokio::io::copy_bidirectional(&mut relay.accept().await?.0, &mut delayed).await });

    master.begin_stop().await;
    assert_eq!(tokio::join!(ping(connected), async { ping(connect(address).await).await }), (Some(200), Some(200)));
}

/// The agent of a node forwards what its tasks send, among them hostile ones.
#[tokio::test]
async fn a_client_on_a_node_needs_a_token_whatever_others_may_do_without_one() {
    let master = Master::start_with("api.anonymous = \"admin\"", "").await;
    let viewer = token(&master, "dashboard", "viewer", None).await;
    let (node, address) = (join_agent(&master).await, master.cluster.to_string());

    let ask = async |credentials: &Credentials, line: &str, headers: &[&str]| {
        let client = ClusterClient::new(credentials, address.as_str(), Expect::AnyMaster);
        let mut connection = client.connect_to_api(drover_pki::tls::ForwardedApi::Masters).await.unwrap();
        // The master may have closed it already.
        let _sent = connection.write_all(&request(line, headers, b"{}")).await;
        Reply::read(&mut connection).await
    };
    let agent = Credentials::load(node.path(), Role::Agent).unwrap();
    let old_password = format!("Authorization: Basic {}", data_encoding::BASE64.encode(b"marathon:s3cret"));
    for (line, headers, status) in [
        ("GET /ping", &[][..], 200),
        ("GET /v2/apps", &[], 401),
        ("GET /v2/apps", &["Drover-Caller: socket root@m1"], 401),
        ("GET /v2/apps", &["Drover-Caller: anonymous admin"], 401),
        ("GET /v2/apps", &[&old_password], 401),
        ("GET /api/v2/apps", &["Drover-Caller: socket root@m1"], 401),
        ("POST /agent/v1/session", &[], 401),
        ("GET /v2/apps", &[&viewer], 200),
        ("POST /drover/v1/tokens", &[&viewer], 403),
    ] {
        let reply = ask(&agent, line, headers).await.unwrap();
        assert_eq!(reply.status, status, "{line} {headers:?}: {reply:?}");
    }
    let other = Credentials::load(master.data_dir.path(), Role::Master).unwrap();
    assert!(ask(&other, "GET /ping", &[]).await.is_none(), "only agents forward connections");
}

#[tokio::test]
async fn a_token_comes_in_five_ways_and_goes_when_it_is_revoked() {
    let master = Master::start_with("", "").await;
    let bearer = token(&master, "ci", "deployer", Some("/shop")).await;
    let secret = bearer.rsplit_once(' ').unwrap().1;
    let basic = |pair: &str| format!("Authorization: Basic {}", data_encoding::BASE64.encode(pair.as_bytes()));
    let ways = [
        bearer.clone(),
        format!("Authorization: token={secret}"),
        basic(&format!("anybody:{secret}")),
        basic(&format!(":{secret}")),
        format!("Authorization: {secret}"),
    ];
    for way in &ways {
        let who = master.ask("GET /drover/v1/whoami", &[way], b"").await.json();
        assert_eq!(
            (&who["name"], &who["role"], &who["path"], &who["via"]),
            (&json!("ci"), &json!("deployer"), &json!("/shop"), &json!("token"))
        );
    }
    let who = master.administer("GET /drover/v1/whoami", b"").await.json();
    assert_eq!((who["role"].as_str(), who["via"].as_str()), (Some("admin"), Some("socket")));
    assert!(who["name"].as_str().unwrap().ends_with("@m1"), "{who}");
    for wrong in [
        "Authorization: Bearer drover-0",
        "Authorization: drover-0",
        "Authorization: Bearer",
        "Authorization: Basic !",
        "Authorization: x",
        &basic("ci:"),
    ] {
        assert_eq!(master.ask("GET /v2/apps", &[wrong], b"").await.status, 401, "{wrong}");
    }
    assert_eq!(master.ask("GET /ping", &[], b"").await.status, 200);

    let listed = master.administer("GET /drover/v1/access", b"").await;
    assert_eq!(listed.json()["principals"][0]["name"], "ci");
    assert!(!listed.text().contains(secret));
    let mut events = master.connect().await;
    events.write_all(&request("GET /drover/v1/events", &[&bearer], b"")).await.unwrap();
    let mut begin = [0; 12];
    events.read_exact(&mut begin).await.unwrap();
    assert_eq!(&begin, b"HTTP/1.1 200");

    assert_eq!(master.administer("DELETE /drover/v1/access/ci", b"").await.status, 200);
    let _rest = soon("its streams end", events.read_to_end(&mut Vec::new())).await;
    assert_eq!(master.ask("GET /v2/apps", &[&bearer], b"").await.status, 401);

    let faults =
        master.administer("POST /drover/v1/access", br#"{"name":"a b","role":"admin","path":"/x","expiresIn":"soon"}"#).await;
    let paths: Vec<Value> = faults.json()["faults"].as_array().unwrap().iter().map(|fault| fault["path"].clone()).collect();
    assert_eq!((faults.status, paths), (422, vec![json!("/name"), json!("/path"), json!("/expiresIn")]));
}

#[tokio::test]
async fn a_join_token_is_listed_without_its_secret_until_it_is_revoked() {
    let master = Master::start_with("", "").await;
    let make = async |role: &str, seconds: u32| {
        let body = json!({ "role": role, "ttlSeconds": seconds, "uses": 2 }).to_string();
        let made = master.administer("POST /drover/v1/tokens", body.as_bytes()).await;
        made.json()["token"].as_str().unwrap().parse::<drover_pki::JoinToken>().unwrap()
    };
    let (kept, leaked) = (make("agent", 3600).await, make("master", 60).await);
    let listed = master.administer("GET /drover/v1/tokens", b"").await;
    let shown = |reply: &Reply| {
        let tokens = reply.json()["tokens"].as_array().unwrap().clone();
        tokens.iter().map(|token| (token["id"].clone(), token["role"].clone(), token["usesLeft"].clone())).collect::<Vec<_>>()
    };
    let (for_agents, for_masters) =
        ((json!(kept.id()), json!("agent"), json!(2)), (json!(leaked.id()), json!("master"), json!(2)));
    assert_eq!(shown(&listed), [for_masters, for_agents.clone()]);
    assert!(!listed.text().contains(&kept.hash()), "a whole hash is nobody's business: {listed:?}");

    for (id, status) in
        [("", 405), ("0", 404), (&leaked.id()[..6], 404), (leaked.id().as_str(), 200), (leaked.id().as_str(), 404)]
    {
        let reply = master.administer(&format!("DELETE /drover/v1/tokens/{id}"), b"").await;
        assert_eq!(reply.status, status, "{id:?}: {reply:?}");
    }
    assert_eq!(shown(&master.administer("GET /drover/v1/tokens", b"").await), [for_agents]);
}

/// Clients of Marathon send the password that they had for it.
#[tokio::test]
async fn an_old_password_is_no_obstacle_where_everybody_may_do_everything() {
    let basic = |password: &str| {
        format!("Authorization: Basic {}", data_encoding::BASE64.encode(format!("marathon:{password}").as_bytes()))
    };
    for (anonymous, status) in [("admin", 200), ("viewer", 401), ("none", 401)] {
        let master = Master::start_with(&format!("api.anonymous = \"{anonymous}\""), "").await;
        for old in ["s3cret", ""] {
            let reply = master.ask("GET /drover/v1/whoami", &[&basic(old)], b"").await;
            assert_eq!(reply.status, status, "{anonymous}, {old:?}: {reply:?}");
        }
        // It may have been somebody's who was allowed less.
        for wrong in [&basic("drover-0"), "Authorization: Bearer s3cret", "Authorization: token=s3cret"] {
            assert_eq!(master.ask("GET /v2/apps", &[wrong], b"").await.status, 401, "{anonymous}, {wrong}");
        }
        let named = format!("GET /v2/apps HTTP/1.1\r\nHost: evil.example\r\n{}\r\nConnection: close\r\n\r\n", basic("s3cret"));
        assert!(matches!(master.ask_raw(&named).await.status, 401 | 403), "no way in for a page of another site");
    }
}

fn app(id: &str) -> Value {
    json!({ "id": id, "cmd": "sleep 1000", "instances": 0, "env": { "PASSWORD": "s3cret" } })
}

#[tokio::test]
async fn a_deployer_keeps_to_its_path_and_a_viewer_sees_no_secrets() {
    let master = Master::start_with("", "").await;
    let shop = token(&master, "shop", "deployer", Some("/shop")).await;
    let viewer = token(&master, "dashboard", "viewer", None).await;
    let send = async |line: &str, body: Value| -> Reply { master.ask(line, &[&shop], body.to_string().as_bytes()).await };
    assert_eq!(send("POST /v2/apps", app("/shop/web")).await.status, 201);
    let refused = send("POST /v2/apps", app("/db")).await;
    assert_eq!(refused.status, 403, "{refused:?}");
    // All of a group or nothing, and every app that is not theirs is named.
    let group = json!([app("/shop/api"), app("/db"), app("/mail")]);
    let refused = send("PUT /v2/apps", group.clone()).await;
    assert_eq!(refused.status, 403);
    let message = refused.json()["message"].as_str().unwrap().to_owned();
    assert!(message.contains("app /db, app /mail") && !message.contains("/shop/api"), "{message}");
    for line in ["POST /drover/v1/plan", "POST /drover/v1/apply"] {
        let job = json!({ "name": "etl", "command": "true", "schedule": "R//PT1H" });
        let refused = send(line, json!({ "apps": group, "jobs": [job] })).await;
        assert_eq!(refused.status, 403, "{refused:?}");
        assert!(refused.json()["error"].as_str().unwrap().contains("app /db, app /mail, job etl"), "{refused:?}");
    }
    let apps = master.ask("GET /v2/apps", &[&viewer], b"").await;
    assert_eq!(apps.json()["apps"].as_array().unwrap().len(), 1, "nothing of what was refused is there");

    let secret = "s3cret";
    for path in ["/v2/apps", "/v2/apps/shop/web", "/v2/groups", "/v2/apps/shop/web?embed=app.unit"] {
        let line = format!("GET {path}");
        let (seen, hidden) = (master.ask(&line, &[&shop], b"").await.text(), master.ask(&line, &[&viewer], b"").await.text());
        assert!(seen.contains(secret) && !hidden.contains(secret) && hidden.contains("PASSWORD"), "{path}: {hidden}");
    }
    let events = master.ask("GET /drover/v1/events?follow=0", &["Last-Event-ID: 0", &viewer], b"").await.text();
    assert!(!events.contains(secret), "{events}");
}

#[tokio::test]
async fn a_page_of_another_site_gets_nothing() {
    let master = Master::start_with("api.anonymous = \"admin\"\napi.names = [\"drover.example.org\"]", "").await;
    let host = master.api;
    // `support` sends `Host: m1`, the master's own name.
    for (line, headers, status) in [
        ("POST /v2/apps", vec!["Origin: http://evil.example"], 403),
        ("POST /v2/apps", vec!["Origin: null"], 403),
        ("POST /v2/apps", vec!["Origin: http://m1:8080"], 403),
        ("POST /v2/apps", vec!["Sec-Fetch-Site: cross-site"], 403),
        ("POST /v2/apps", vec!["Sec-Fetch-Site: same-site"], 403),
        ("GET /v2/events", vec!["Sec-Fetch-Site: cross-site", "Accept: text/event-stream"], 403),
        ("GET /drover/v1/logs", vec!["Origin: http://evil.example"], 403),
        ("OPTIONS /v2/apps", vec!["Origin: http://evil.example", "Access-Control-Request-Method: PUT"], 403),
        ("GET /v2/apps", vec!["Sec-Fetch-Site: same-origin", "Origin: http://m1"], 200),
        ("GET /v2/apps", vec!["Sec-Fetch-Site: none"], 200),
    ] {
        let reply = master.ask(line, &headers, b"").await;
        assert_eq!(reply.status, status, "{line} {headers:?}: {reply:?}");
        assert_eq!(reply.header("access-control-allow-origin"), None);
    }
    // A name that somebody made to point here.
    for (named, status) in [
        ("evil.example:7070", 403),
        ("m1.evil.example", 403),
        ("127.0.0.1.evil.example", 403),
        ("drover.example.org", 200),
        ("DROVER.example.org.:7070", 200),
        ("localhost:7070", 200),
        ("[::1]:7070", 200),
        (&host.to_string(), 200),
    ] {
        let reply = master.ask_raw(&format!("GET /v2/apps HTTP/1.1\r\nHost: {named}\r\nConnection: close\r\n\r\n")).await;
        assert_eq!(reply.status, status, "{named}: {reply:?}");
    }
    // Who names two hosts means the wrong one.
    for (target, hosts) in [("/v2/apps", "Host: m1\r\nHost: evil.example"), ("http://evil.example/v2/apps", "Host: m1")] {
        let reply = master.ask_raw(&format!("GET {target} HTTP/1.1\r\n{hosts}\r\nConnection: close\r\n\r\n")).await;
        assert!(matches!(reply.status, 400 | 403), "{target} {hosts}: {reply:?}");
    }
}

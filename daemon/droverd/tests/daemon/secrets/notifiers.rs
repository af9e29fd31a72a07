//! Notifiers with a real master and receivers on the loopback address. Without an agent every run is late, which causes a notice.

use super::{get, set};
use crate::support::{Master, eventually, soon};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const TOKEN: &str = "T0-planted-token";

struct Receiver(TcpListener);

/// A request that has no response yet.
struct Request {
    stream: BufReader<TcpStream>,
    /// In lower case.
    head: String,
    body: String,
}

impl Receiver {
    async fn new() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn url(&self) -> String {
        format!("http://{}/hooks/{TOKEN}", self.0.local_addr().unwrap())
    }

    async fn accept(&self) -> BufReader<TcpStream> {
        BufReader::new(soon("the master connects", self.0.accept()).await.unwrap().0)
    }

    async fn request(&self) -> Request {
        let (mut stream, mut head) = (self.accept().await, String::new());
        while !head.ends_with("\r\n\r\n") {
            assert!(stream.read_line(&mut head).await.unwrap() > 0, "{head}");
        }
        let head = head.to_lowercase();
        let mut body = vec![0; head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap().parse().unwrap()];
        stream.read_exact(&mut body).await.unwrap();
        Request { stream, head, body: String::from_utf8(body).unwrap() }
    }

    /// Serves one connection of SMTP, without TLS, the address `nobody` and the job `casino`. Returns all that the client has sent.
    async fn mail(&self) -> String {
        let (mut stream, mut sent, mut is_data) = (self.accept().await, String::new(), false);
        let mut reply = "220 ready\r\n";
        loop {
            let mut line = String::new();
            if stream.write_all(reply.as_bytes()).await.is_err() || stream.read_line(&mut line).await.unwrap_or(0) == 0 {
                return sent;
            }
            reply = match line.trim_end() {
                "DATA" => "354 go on\r\n",
                "." if sent.contains("job casino") => "554 5.7.1 spam\r\n",
                "." => "250 queued\r\n",
                _ if is_data => "",
                "RCPT TO:<nobody@example.org>" => "550 nobody@example.org is unknown\r\n",
                "RCPT TO:<later@example.org>" => "451 greylisted\r\n",
                _ => "250 ok\r\n",
            };
            is_data = reply.is_empty() || reply.starts_with("354");
            sent.push_str(&line);
        }
    }
}

impl Request {
    /// `head` is the status, and further lines.
    async fn respond(mut self, head: &str, body: &str) {
        let response = format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        // The master does not read a large body to its end.
        _ = self.stream.write_all(response.as_bytes()).await;
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}

/// Defines notifiers, and jobs that name all of them and are late immediately.
async fn apply(master: &Master, notifiers: Value, jobs: &[&str]) {
    let names: Vec<&Value> = notifiers.as_array().unwrap().iter().map(|notifier| &notifier["name"]).collect();
    let job = |name: &&str| json!({ "name": name, "cmd": "true", "schedule": "R1//P1D", "notify": names, "notifyAfter": "1s" });
    let request = json!({ "notifiers": notifiers, "jobs": jobs.iter().map(job).collect::<Vec<_>>() });
    let reply = master.administer("POST /drover/v1/apply", request.to_string().as_bytes()).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
}

async fn wait_for(master: &Master, name: &str, key: &str, value: Value) -> Value {
    let path = format!("/drover/v1/notifiers/{name}");
    eventually(key, async || Some(get(master, &path).await.json()["notifier"].take()).filter(|item| item[key] == value)).await
}

async fn test(master: &Master, name: &str) -> (bool, String) {
    let result = master.administer(&format!("POST /drover/v1/notifiers/{name}/test"), b"").await.json();
    (result["delivered"].as_bool().unwrap(), result["response"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn a_notice_is_repeated_until_its_receiver_accepts_it_and_waits_for_no_other() {
    let (mut master, ops, dead) = (Master::start("").await, Receiver::new().await, Receiver::new().await);
    set(&master, "/ops/url", &format!("{}\n", ops.url())).await;
    let notifiers = json!([{ "name": "dead", "webhook": dead.url() }, { "name": "ops", "webhook": { "secret": "/ops/url" } }]);
    apply(&master, notifiers, &["backup"]).await;
    let (_unanswered, first) = (dead.request().await, ops.request().await);
    let message = first.json();
    assert_eq!(get(&master, "/drover/v1/notifiers/dead").await.json()["notifier"].get("lastError"), None);
    assert_eq!(message["title"], "job backup is late");
    assert_eq!(message["notices"][0]["why"], "no node has joined the cluster");
    assert_eq!(message["notices"][0]["next"], "drover why job:backup");

    let rejected_at = tokio::time::Instant::now();
    first.respond("429 Too Many Requests\r\nRetry-After: 2", &format!("no quota for {TOKEN}")).await;
    let failing = wait_for(&master, "ops", "failing", json!(true)).await;
    assert_eq!(failing["lastError"]["response"], "429 Too Many Requests: no quota for (hidden)");
    let _second = ops.request().await;
    assert!(rejected_at.elapsed().as_secs() >= 2);

    master.restart_after(|_| {}).await;
    let third = ops.request().await;
    assert_eq!(third.json()["id"], message["id"]);
    assert!(third.head.contains(&format!("idempotency-key: {}\r\n", message["id"].as_str().unwrap())), "{}", third.head);
    third.respond("204 No Content", "").await;
    assert_eq!(wait_for(&master, "ops", "waiting", json!(0)).await["lastDelivery"]["response"], "204 No Content");
    assert_eq!(master.metric("drover_master_notices_waiting{notifier=\"dead\"}").await, 1.0);
    assert_eq!(master.administer("DELETE /drover/v1/notifiers/ops", b"").await.status, 409);
}

#[tokio::test]
async fn a_receiver_that_limits_the_size_gets_all_notices_in_parts() {
    let (master, ops) = (Master::start("").await, Receiver::new().await);
    apply(&master, json!([{ "name": "ops", "webhook": ops.url() }]), &["a", "b", "c"]).await;
    let (mut names, mut rejected) = (Vec::new(), 0);
    while names.len() < 3 {
        let request = ops.request().await;
        if let [only] = request.json()["notices"].as_array().unwrap().as_slice() {
            names.push(only["name"].as_str().unwrap().to_owned());
            request.respond("200 OK", "").await;
        } else {
            rejected += 1;
            request.respond("413 Content Too Large", "").await;
        }
    }
    names.sort();
    assert!(names == ["a", "b", "c"] && rejected > 0, "{names:?} {rejected}");
}

#[tokio::test]
async fn a_test_reports_the_response_of_a_webhook() {
    let (master, ops) = (Master::start("").await, Receiver::new().await);
    apply(&master, json!([{ "name": "ops", "webhook": ops.url(), "format": "ntfy" }]), &[]).await;
    let (redirect, large) = (format!("307 Temporary Redirect\r\nLocation: {}", ops.url()), "x".repeat(1 << 20));
    for (head, body, delivered, response) in [
        ("200 OK", "thanks\n", true, "200 OK: thanks"),
        ("200 OK", large.as_str(), true, "200 OK: xxx"),
        (redirect.as_str(), "", false, "307 Temporary Redirect: drover follows no redirect"),
        ("404 Not Found", "Cannot POST /hooks/T0-planted-token", false, "404 Not Found: Cannot POST (hidden)"),
    ] {
        let receive = async {
            let request = ops.request().await;
            assert!(request.head.contains("title: [drover] this is a test\r\n") && request.body.contains("\nId: "));
            request.respond(head, body).await;
        };
        let (result, ()) = tokio::join!(test(&master, "ops"), receive);
        assert!(result.0 == delivered && result.1.starts_with(response) && result.1.len() < 400, "{result:?}");
    }
    assert_eq!(master.administer("DELETE /drover/v1/notifiers/ops", b"").await.json()["notifiers"], json!([]));
}

#[tokio::test]
async fn mail_needs_the_tls_that_is_configured_and_survives_a_wrong_address() {
    let (master, server) = (Master::start("").await, Receiver::new().await);
    let notifier = |name: &str, tls: &str, to: &str| {
        let (server, to) = (server.0.local_addr().unwrap().to_string(), ["nobody@example.org", to]);
        json!({ "name": name, "mail": { "server": server, "tls": tls, "from": "drover@example.org", "to": to } })
    };
    let (ops, later) = ("ops@example.org", "later@example.org");
    apply(
        &master,
        json!([notifier("starttls", "starttls", ops), notifier("none", "none", ops), notifier("later", "none", later)]),
        &[],
    )
    .await;
    let (result, sent) = tokio::join!(test(&master, "starttls"), server.mail());
    assert!(!result.0 && result.1.contains("STARTTLS") && !sent.contains("MAIL FROM"), "{result:?} {sent}");

    let all_then_each = async || server.mail().await + &server.mail().await + &server.mail().await;
    assert_eq!(tokio::join!(test(&master, "later"), all_then_each()).0, (false, "451 greylisted".to_owned()));
    let (result, sent) = tokio::join!(test(&master, "none"), all_then_each());
    assert_eq!(result, (false, "not all addresses got it: 550 (hidden) is unknown".to_owned()));
    assert_eq!(sent.matches("\r\nSubject: [drover] this is a test\r\n").count(), 1, "{sent}");
}

#[tokio::test]
async fn a_notice_that_its_receiver_rejects_does_not_block_the_next() {
    let (master, chat, server) = (Master::start("").await, Receiver::new().await, Receiver::new().await);
    let address = server.0.local_addr().unwrap().to_string();
    let mail = json!({ "server": address, "tls": "none", "from": "drover@example.org", "to": ["ops@example.org"] });
    let notifiers = json!([{ "name": "chat", "webhook": chat.url(), "format": "slack" }, { "name": "mail", "mail": mail }]);
    apply(&master, notifiers, &["casino", "report"]).await;
    let accepted = std::cell::RefCell::new([String::new(), String::new()]);
    let receive = async |index: usize| loop {
        let text = if index == 0 {
            let request = chat.request().await;
            let text = request.body.clone();
            request.respond(if text.contains("job casino") { "400 Bad Request" } else { "200 OK" }, "").await;
            text
        } else {
            server.mail().await
        };
        if !text.contains("job casino") {
            accepted.borrow_mut()[index].push_str(&text);
        }
    };
    let check = async {
        let is_complete = |text: &String| text.contains("job report is late") && text.contains("1 notice dropped");
        eventually("both have the rest", async || accepted.borrow().iter().all(is_complete).then_some(())).await;
        for name in ["chat", "mail"] {
            let error = wait_for(&master, name, "waiting", json!(0)).await["lastError"]["response"].take();
            assert!(error.as_str().unwrap().starts_with("the notice \"job casino is late\" is dropped: "), "{error}");
        }
    };
    tokio::select! {
        () = check => {}
        () = receive(0) => {}
        () = receive(1) => {}
    }
}

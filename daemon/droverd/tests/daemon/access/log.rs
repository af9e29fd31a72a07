//! What a master logs without a journal.

use super::token;
use crate::support::Master;

#[tokio::test]
async fn each_line_of_a_request_names_it_and_its_caller() {
    let mut master = Master::start_with("", "").await;
    let (ci, ops) = (token(&master, "ci", "viewer", None).await, token(&master, "ops", "viewer", None).await);
    let log = master.restart_with_log("warn,drover_master::http=debug").await;
    let (first, second) = ([ci.as_str(), "X-Request-Id: first"], [ops.as_str(), "X-Request-Id: second"]);
    tokio::join!(master.ask("GET /v2/apps", &first, b""), master.ask("GET /v2/tasks", &second, b""));
    master.ask("GET /v2/queue", &["X-Request-Id: third"], b"").await;
    let log = std::fs::read_to_string(log).unwrap();
    for line in [
        r#" request{request_id=first principal="ci"}: GET /v2/apps is answered"#,
        r#" request{request_id=second principal="ops"}: GET /v2/tasks is answered"#,
        " request{request_id=third}: GET /v2/queue is answered",
    ] {
        assert!(log.contains(line), "{line} is not in {log}");
    }
}

#[tokio::test]
async fn a_filter_selects_requests_by_their_span() {
    let mut master = Master::start("").await;
    let log = master.restart_with_log("warn,[request{request_id=first}]=debug").await;
    master.ask("GET /v2/apps", &["X-Request-Id: first"], b"").await;
    master.ask("GET /v2/tasks", &["X-Request-Id: second"], b"").await;
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.contains("GET /v2/apps is answered") && !log.contains("GET /v2/tasks"), "{log}");
}

#[tokio::test]
async fn a_filter_that_cannot_be_read_gives_a_warning_and_the_default() {
    let mut master = Master::start("").await;
    let log = std::fs::read_to_string(master.restart_with_log("error,drover_master=loud").await).unwrap();
    assert!(log.contains("WARN DROVER_LOG is ignored") && log.contains(" INFO "), "{log}");
}

//! Writes the tables of `docs/reference/metrics.md` from the code, and tests that a real master's page tells what happens to it.

use crate::support;

use crate::support::{Master, eventually};
use drover_telemetry::{Description, Instrument};
use itertools::Itertools;
use std::collections::BTreeSet;

const PAGE: &str = "../../docs/reference/metrics.md";
const TABLE_HEAD: &str = "| metric | kind | labels | |\n|---|---|---|---|\n";

/// All metrics, in the order of the page.
fn descriptions() -> Vec<Description> {
    let tables = [
        drover_consensus::METRICS,
        drover_master::METRICS,
        drover_agent::METRICS,
        drover_discovery::METRICS,
        drover_telemetry::PROCESS,
    ];
    tables.into_iter().flatten().map(|instrument| instrument.description()).collect()
}

fn row(Description { name, kind, labels, help }: &Description) -> String {
    format!("| `{name}` | {} | {} | {help} |", kind.label(), labels.iter().map(|label| format!("`{label}`")).join(", "))
}

/// The page decides only where its tables are, and with which metric each begins.
#[test]
fn golden_tables_of_the_page() {
    let (page, metrics) = (std::fs::read_to_string(PAGE).unwrap(), descriptions());
    assert_eq!(metrics.iter().map(|metric| metric.name).duplicates().next(), None);
    let paragraphs = page.trim_end().split("\n\n");
    let first_rows = paragraphs.clone().filter_map(|paragraph| paragraph.strip_prefix(TABLE_HEAD)?.split('`').nth(1));
    let breaks: Vec<&str> = first_rows.skip(1).collect();
    let mut tables = metrics.chunk_by(|_, next| !breaks.contains(&next.name));
    let mut written = paragraphs.map(|paragraph| {
        if !paragraph.starts_with(TABLE_HEAD) {
            return paragraph.to_owned();
        }
        let table = tables.next().expect("each table of the page begins with a metric of the code");
        format!("{TABLE_HEAD}{}", table.iter().map(row).join("\n"))
    });
    drover_golden::check_text(PAGE, &(written.join("\n\n") + "\n"));
}

#[test]
fn names_follow_the_convention() {
    let tables: [(&str, &[&dyn Instrument]); 4] = [
        ("drover_master_", drover_master::METRICS),
        ("drover_master_", drover_consensus::METRICS),
        ("drover_agent_", drover_agent::METRICS),
        ("drover_edge_", drover_discovery::METRICS),
    ];
    for (prefix, table) in tables {
        for description in table.iter().map(|instrument| instrument.description()) {
            let name = description.name;
            let is_plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
            assert!(name.starts_with(prefix) && is_plain, "{name}");
            assert_eq!(name.ends_with("_total"), description.kind.label() == "counter", "{name}");
            assert!(
                !["_ms", "_millis", "_minutes", "_kb", "_mb"].iter().any(|unit| name.ends_with(unit)),
                "{name}: base units"
            );
            assert!(description.help.ends_with('.') && description.help.len() < 160, "{name}: {:?}", description.help);
            let unbounded = ["task", "task_id", "app", "app_id", "job", "run", "deployment_id", "path", "request_id"];
            assert!(description.labels.iter().all(|label| !unbounded.contains(label)), "{name} grows with what users make");
            let is_bounded = ["job", "app", "volume", "backup", "standby"]
                .iter()
                .any(|kind| name.starts_with(&format!("drover_master_{kind}_")));
            assert_eq!(
                description.labels.contains(&"name"),
                is_bounded,
                "{name}: only [master.limits] named_metrics bounds names"
            );
        }
    }
}

#[tokio::test]
async fn a_masters_page_tells_what_happens_to_it() {
    let master = Master::start("apps = 1").await;
    let page = master.ask("GET /metrics", &[], b"").await;
    assert_eq!(page.status, 200);
    assert_eq!(page.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    let described: BTreeSet<String> =
        page.text().lines().filter_map(|line| Some(line.strip_prefix("# TYPE ")?.split(' ').next()?.to_owned())).collect();
    let expected: BTreeSet<String> = descriptions()
        .into_iter()
        .map(|metric| metric.name.to_owned())
        .filter(|name| !name.starts_with("drover_agent_") && !name.starts_with("drover_edge_"))
        .collect();
    assert_eq!(described, expected, "a master tells all of its own and nothing else");

    let open = master.ask("GET /metrics", &["Accept: application/openmetrics-text; version=1.0.0, */*;q=0.1"], b"").await;
    assert!(open.header("content-type").unwrap().starts_with("application/openmetrics-text"));
    assert!(open.text().ends_with("# EOF\n"));
    assert_eq!(
        master.ask("GET /metrics", &["Accept: application/json"], b"").await.json()["gauges"]["jobs.queueSize"]["value"],
        0
    );
    assert_eq!(master.ask("POST /metrics", &[], b"").await.status, 405);

    for (series, value) in [
        ("drover_master_raft_is_leader", 1.0),
        ("drover_master_raft_has_leader", 1.0),
        ("drover_master_raft_members{role=\"leader\"}", 1.0),
        ("drover_master_raft_leader_changes_total", 1.0),
        ("drover_master_apps", 0.0),
        ("drover_master_agents{state=\"up\"}", 0.0),
    ] {
        assert_eq!(master.metric(series).await, value, "{series}");
    }
    assert!(master.metric("drover_master_raft_term").await >= 1.0);
    assert!(master.metric("process_resident_memory_bytes").await > 1e6);
    assert!(master.metric("process_open_fds").await > 5.0);
    let applied = master.metric("drover_master_raft_applied_index").await;
    let commits = master.metric("drover_master_raft_commit_seconds_count").await;

    let app = |id: &str| serde_json::json!({ "id": id, "cmd": "sleep 1000", "instances": 2 });
    assert_eq!(master.send("POST /v2/apps", app("/a")).await.status, 201);
    assert_eq!(master.send("POST /v2/apps", app("/b")).await.status, 403, "one is the limit");
    assert_eq!(master.metric("drover_master_apps").await, 1.0);
    assert_eq!(master.metric("drover_master_instances_wanted").await, 2.0);
    assert!(master.metric("drover_master_raft_applied_index").await > applied);
    assert!(master.metric("drover_master_raft_commit_seconds_count").await > commits);
    let answered = |class: &str| {
        format!(
            "drover_master_http_requests_total{{dialect=\"marathon\",method=\"POST\",origin=\"client\",status=\"{class}\"}}"
        )
    };
    assert_eq!(master.metric(&answered("2xx")).await, 1.0);
    // The POST to /metrics counts, too.
    assert_eq!(master.metric(&answered("4xx")).await, 2.0);
    eventually("two tasks wait for an agent", async || {
        (master.metric("drover_master_leader_waiting_tasks").await == 2.0).then_some(())
    })
    .await;
    assert_eq!(master.metric("drover_master_leader_waiting_requests").await, 1.0);
}

#[test]
fn the_alert_rules_use_metrics_that_exist() {
    let (rules, metrics) = (include_str!("../../../../docs/alerts.yml"), descriptions());
    let words = rules.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let used: Vec<&str> = words.filter(|word| word.starts_with("drover_")).collect();
    assert!(used.len() > 15, "{used:?}");
    for name in used {
        assert!(metrics.iter().any(|metric| metric.name == name.trim_end_matches("_bucket")), "{name}");
    }
}

#[tokio::test]
async fn only_the_leader_names_jobs_and_apps_and_only_to_viewers() {
    let leader = Master::start_with("", "named_metrics = 1").await;
    let follower = leader.join("m2").await;
    let job = |name: &str| serde_json::json!({ "name": name, "cmd": "true", "schedule": "R/2100-01-01T00:00:00Z/P1D" });
    let app = |id: &str, instances: u32| serde_json::json!({ "id": id, "cmd": "sleep 1000", "instances": instances });
    let request = serde_json::json!({ "apps": [app("/off", 0), app("/waits", 2)], "jobs": [job("a"), job("b"), job("c")] });
    assert_eq!(leader.administer("POST /drover/v1/apply", request.to_string().as_bytes()).await.status, 200);
    assert_eq!(leader.ask("GET /metrics", &[], b"").await.status, 401);
    let page = leader.administer("GET /metrics", b"").await.text();
    for line in [
        r#"drover_master_job_next_slot_timestamp_seconds{name="a"} 4102444800.0"#,
        r#"drover_master_app_instances_wanted{name="/waits"} 2.0"#,
        r#"drover_master_app_instances_healthy{name="/waits"} 0.0"#,
        r#"drover_master_problems{code="no_nodes"} 1.0"#,
        r#"drover_master_problems{code="disk_full"} 0.0"#,
        r#"drover_master_names_left_out{kind="job",state="other"} 2.0"#,
        r#"drover_master_names_left_out{kind="app",state="other"} 1.0"#,
    ] {
        assert!(page.lines().any(|shown| shown == line), "{line} is not in\n{page}");
    }
    assert!(!page.contains(r#"name="b""#) && !page.contains("/off"), "{page}");
    let page = eventually("the follower has the apps", async || {
        Some(follower.administer("GET /metrics", b"").await.text()).filter(|page| page.contains("drover_master_apps 2.0"))
    })
    .await;
    assert!(!page.contains("{name=") && !page.contains("names_left_out{"), "{page}");
}

#[tokio::test]
async fn every_answer_names_its_request() {
    let master = Master::start("").await;
    let id = |reply: &support::Reply| reply.header("x-request-id").map(str::to_owned);
    let own = master.ask("GET /v2/apps", &["X-Request-Id: my-own.1"], b"").await;
    assert_eq!(id(&own).as_deref(), Some("my-own.1"));
    let traced = ["traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"];
    assert_eq!(id(&master.ask("GET /v2/nonsense", &traced, b"").await).as_deref(), Some("4bf92f3577b34da6a3ce929d0e0e4736"));
    let long = format!("X-Request-Id: {}", "x".repeat(500));
    let (first, second) = (master.ask("GET /v2/apps", &[&long], b"").await, master.ask("GET /metrics", &[], b"").await);
    let (first, second) = (id(&first).unwrap(), id(&second).unwrap());
    assert!(first.len() < 64 && !first.contains("xx") && first != second, "{first} {second}");
}

//! The history with real masters and a simulated agent.

use super::{get, start_agent, wait_for_voters};
use crate::support::{Master, eventually};
use serde_json::{Value, json};

/// More than the state keeps.
const RUNS: usize = 25;

const NEVER: &str = "R/2100-01-01T00:00:00Z/P1D";

async fn apply(master: &Master, definitions: Value) {
    let reply = master.administer("POST /drover/v1/apply", definitions.to_string().as_bytes()).await;
    assert_eq!(reply.status, 200, "{reply:?}");
}

/// The runs of the job, once there is a leader whose history is complete.
async fn complete_runs(master: &Master) -> Value {
    eventually("the leader's history is complete", async || {
        let history = get(master, "/drover/v1/jobs/etl/history").await.json();
        (history["runs"].is_array() && history["incompleteUntil"].is_null()).then(|| history["runs"].clone())
    })
    .await
}

/// The changes of the app that this master has, once they are complete.
async fn complete_changes(master: &Master) -> Value {
    eventually("the changes are complete", async || {
        let page = get(master, "/drover/v1/changes?app=web").await.json();
        // A forced change may also have cancelled the deployment before it.
        let changes: Value = page["changes"].as_array()?.iter().filter(|entry| entry["change"].is_string()).cloned().collect();
        (changes[2].is_object() && page["incompleteUntil"].is_null()).then_some(changes)
    })
    .await
}

#[tokio::test]
async fn runs_and_changes_survive_a_restart_a_corrupt_file_and_the_loss_of_their_first_master() {
    let (mut first, agent) = (Master::start_with("snapshot_every = 100", "").await, tempfile::tempdir().unwrap());
    start_agent(&first, agent.path(), "a1").await;
    for (instances, password) in [(0, "first"), (0, "planted"), (2, "planted")] {
        let app = json!({
            "id": "/web", "cmd": "serve", "cpus": 0.1, "instances": instances, "env": { "PASSWORD": password },
            "settlingSeconds": password.len(), "unit": { "Nice": password.len().to_string() },
        });
        let plan = first
            .administer("POST /drover/v1/plan", json!({ "apps": [app], "force": true }).to_string().as_bytes())
            .await
            .text();
        assert_eq!(plan.contains(r#""path":"/settlingSeconds""#), (instances, password) == (0, "planted"), "{plan}");
        assert!(first.administer("PUT /v2/apps/web?force=true", app.to_string().as_bytes()).await.status < 300);
    }
    apply(&first, json!({ "jobs": [{ "name": "etl", "cmd": "true", "schedule": NEVER }] })).await;
    for count in 1..=RUNS {
        assert_eq!(first.administer("POST /drover/v1/jobs/etl/run", b"").await.status, 201);
        let has_succeeded = async || get(&first, "/drover/v1/jobs/etl").await.json()["job"]["successCount"] == count;
        eventually("the run succeeds", async || has_succeeded().await.then_some(())).await;
        let history = get(&first, "/drover/v1/jobs/etl/history?limit=1").await.json();
        assert!(history["counts"]["succeeded"] == count && history["runs"][0]["attempts"][0].is_object(), "{history}");
    }
    let (runs, changes) = (complete_runs(&first).await, complete_changes(&first).await);
    assert_eq!(get(&first, "/drover/v1/runs?job=etl").await.json()["runs"].as_array().unwrap().len(), RUNS);
    assert_eq!((&changes[0]["instancesFrom"], &changes[0]["instancesTo"]), (&json!(0), &json!(2)));
    assert_eq!(changes[1]["fields"], json!(["/env/PASSWORD", "/settlingSeconds", "/unit/Nice"]));
    assert_eq!(changes[2]["change"], "create");
    assert!(changes[0]["by"].is_string() && !changes.to_string().contains("planted"), "{changes}");

    // The log is purged beyond all of that, and the master is killed.
    let last = get(&first, "/drover/v1/changes?limit=1").await.json()["changes"][0]["index"].as_f64().unwrap();
    for number in 0..220 {
        apply(&first, json!({ "jobs": [{ "name": "other", "cmd": format!("echo {number}"), "schedule": NEVER }] })).await;
    }
    let purged = async || {
        let metrics = get(&first, "/metrics").await.text();
        metrics.lines().find_map(|line| line.strip_prefix("drover_master_raft_purged_index ")?.parse::<f64>().ok())
    };
    eventually("the log is purged", async || purged().await.filter(|index| *index > last)).await;
    first.restart_after(|_| ()).await;
    assert_eq!((&complete_runs(&first).await, &complete_changes(&first).await), (&runs, &changes));

    let (second, mut third) = (first.join("m2").await, first.join("m3").await);
    wait_for_voters(&first, 3).await;
    assert_eq!(complete_changes(&second).await, changes);
    third.restart_after(|dir| std::fs::write(dir.join("master/history/records.redb"), [7; 9999]).unwrap()).await;
    assert_eq!(complete_changes(&third).await, changes);
    assert!(third.data_dir.path().join("master/history/records.redb.bad").exists());
    first.kill();
    assert_eq!(complete_runs(&second).await, runs);
}

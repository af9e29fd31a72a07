//! What earlier releases have stored opens whole, and every route responds as it did. Each directory in `released/` is one release;
//! `released/README.md` says what is in it, and what to do when these tests fail.

mod compare;
mod replay;

use compare::{differences, merge};
use drover_api::routes::{Direct, Id, Kind, ROUTES};
use drover_core::node::unit::{Record, ledger_text, read_ledger};
use drover_pki::backup::{Backup, request_recovery};
use replay::{FrozenMaster, Release, Request, json_values};
use serde_json::{Map, Value};
use std::path::Path;
use std::process::Command;

const DROVERD: &str = env!("CARGO_BIN_EXE_droverd");

/// Number of times that responses are recorded, to find the values that vary.
const RECORDINGS: usize = 5;

/// The responses of a master that starts with the data directory of the release.
async fn responses(release: &Release, program: &str, requests: &[Request]) -> Map<String, Value> {
    let master = FrozenMaster::start(release, program, |data_dir| {
        unpack_master(release, data_dir);
        request_recovery(data_dir, false).unwrap();
    })
    .await;
    let mut responses = Map::new();
    for request in requests {
        if let Some(app) = request.line.strip_prefix("wait ") {
            master.wait_deployed(app).await;
            continue;
        }
        assert!(responses.insert(request.line.clone(), master.ask(request).await).is_none(), "twice: {}", request.line);
    }
    responses
}

/// Of b8d9ad82 only the master's directory is frozen, and of later releases the disks of all machines.
fn unpack_master(release: &Release, data_dir: &Path) {
    let disk = release.dir.join("n1.tar.gz");
    if !disk.exists() {
        return copy(&release.dir.join("master"), &data_dir.join("master"));
    }
    let mut tar = Command::new("tar");
    // `place` names an inode of the machine that wrote it.
    tar.args(["--extract", "--no-same-owner", "--strip-components=3", "--exclude=place", "--file"]).arg(disk);
    assert!(tar.arg("var/lib/droverd/master").current_dir(data_dir).status().unwrap().success());
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name())),
            false => _ = std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap(),
        }
    }
}

/// Records the responses that the release lacks. Those that it has never change.
async fn record(release: &Release, program: &str, requests: &[Request]) {
    let mut recorded = release.recorded();
    let mut missing = Map::new();
    for _ in 0..RECORDINGS {
        for (line, response) in responses(release, program, requests).await {
            if !recorded.contains_key(&line) {
                merge(missing.entry(line).or_insert_with(|| response.clone()), &response);
            }
        }
    }
    recorded.append(&mut missing);
    release.store(&recorded);
}

#[tokio::test]
async fn a_master_with_the_data_of_a_release_gives_its_responses() {
    let requests = Request::all();
    for release in Release::all() {
        if let Ok(program) = std::env::var("DROVER_RECORD") {
            record(&release, &program, &requests).await;
        }
        let (recorded, given) = (release.recorded(), responses(&release, DROVERD, &requests).await);
        let unrecorded: Vec<&String> = given.keys().filter(|line| !recorded.contains_key(*line)).collect();
        assert!(unrecorded.is_empty(), "{}: no response is recorded for {unrecorded:#?}", release.dir.display());
        let mut report = String::new();
        for (line, expected) in &recorded {
            let mut response = given.get(line).unwrap_or_else(|| panic!("requests.txt has lost {line}")).clone();
            // As in Mesos, these also list terminated tasks now.
            if ["GET /tasks", "GET /master/tasks"].contains(&line.as_str()) {
                let (before, ends) =
                    (expected["body"]["tasks"].as_array().unwrap(), ["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED"]);
                response["body"]["tasks"].as_array_mut().unwrap().retain(|task| {
                    before.iter().any(|old| old["id"] == task["id"]) || ends.iter().all(|end| task["state"] != *end)
                });
            }
            // The list also names the apps whose data has no backup now.
            if line == "GET /drover/v1/backups" {
                response["body"]["backups"].as_array_mut().unwrap().retain(|set| set["state"] != "unsaved");
            }
            // No agent reports its measurements here, and the disk of the master is that of the machine that runs the test.
            if line == "GET /drover/v1/status" {
                let is_of_disks =
                    |warning: &serde_json::Value| warning["code"] == "not_measured" || warning["code"] == "disk_full";
                response["body"]["warnings"].as_array_mut().unwrap().retain(|warning| !is_of_disks(warning));
            }
            for (pointer, what) in differences(expected, &response) {
                if !release.is_corrected(line, &pointer) {
                    report.push_str(&format!("{line} => {pointer}\n    {what}\n"));
                }
            }
        }
        assert!(report.is_empty(), "{}: responses have changed; see released/README.md\n{report}", release.dir.display());
    }
}

#[test]
fn every_route_has_a_request() {
    let requests = Request::all();
    // The OpenAPI document describes the current release.
    let routes = ROUTES.iter().filter(|route| route.kind != Kind::Rejecting && route.id != Id::Direct(Direct::OpenApi));
    let missing = routes.filter(|route| !requests.iter().any(|request| request.uses(route)));
    let missing: Vec<_> = missing.map(|route| route.id).collect();
    assert!(missing.is_empty(), "released/requests.txt has no request for {missing:?}");
}

#[tokio::test]
async fn the_backup_of_a_release_is_restored_whole() {
    for release in Release::all() {
        let path = release.dir.join("backup");
        let restore = |data_dir: &Path| _ = Backup::read(&path).unwrap().restore(data_dir, "n1", "n1:7071").unwrap();
        let master = FrozenMaster::start(&release, DROVERD, restore).await;
        let restored = master.ask(&Request::parse("GET /drover/v1/snapshot")).await;
        let saved = json_values(&std::fs::read(&path).unwrap()).pop().unwrap();
        assert!(saved["apps"].as_object().is_some_and(|apps| !apps.is_empty()), "{saved}");
        let mut found = differences(&saved, restored["body"].as_array().unwrap().last().unwrap());
        // A recovery raises the generations of agents, and revokes the join tokens.
        found.retain(|(at, _)| !(at.ends_with("/generation") || at.starts_with("/tokens/")));
        // Since the backup, apps may have got addresses, and nodes may have renewed their certificates of the present authority.
        let rotations = saved["rotation"]["authority"]["predecessors"].as_array().map_or(0, Vec::len);
        let is_renewable = |at: &str| saved.pointer(at).is_some_and(|pins| pins["authority"] == rotations);
        found.retain(|(at, _)| !(at == "/app_range/numbers/next" || at.starts_with("/rotation/pins/") && is_renewable(at)));
        assert_eq!(found, []);
    }
}

#[test]
fn the_ledger_of_a_release_has_the_tasks_that_its_master_knows() {
    for release in Release::all() {
        let bytes = std::fs::read(release.dir.join("ledger")).unwrap();
        let read = read_ledger(&bytes).unwrap();
        assert_eq!(read.valid_bytes, bytes.len());
        for stored in json_values(&bytes) {
            let record: Record = serde_json::from_value(stored.clone()).unwrap();
            assert_eq!(differences(&stored, &json_values(&ledger_text(&[record]))[0]), []);
        }
        assert_eq!(read.ledger.agent.unwrap().as_str(), release.name("n2"));

        let state = json_values(&std::fs::read(release.dir.join("backup")).unwrap()).pop().unwrap();
        let assigned = state["tasks"].as_object().unwrap().iter().filter(|(_, task)| task["agent"] == release.name("n2"));
        let running = read.ledger.tasks.iter().filter(|(_, task)| !task.is_terminal());
        let (assigned, running): (Vec<_>, Vec<_>) = (assigned.collect(), running.collect());
        assert!(assigned.len() > 1 && assigned.len() == running.len(), "{assigned:?} {running:?}");
        for ((id, known), (own_id, own)) in assigned.into_iter().zip(running) {
            assert_eq!(id, own_id.as_str());
            assert_eq!(differences(&known["spec"], &serde_json::to_value(&own.spec).unwrap()), []);
            let invocation = known["invocation"].as_str().unwrap();
            assert!(format!("{:?}", own.phase).contains(invocation), "{id} is not adopted: {:?}", own.phase);
        }
    }
}

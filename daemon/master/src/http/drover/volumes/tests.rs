//! Tests for what requests about volumes change.

use super::plan::{self, Request};
use super::view;
use crate::http::drover::apply::plan_on;
use crate::http::drover::tests::{NOW, cluster};
use crate::http::problem::ProblemResponse;
use drover_core::decide::transfers;
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::{AgentInfo, Cordon, unreserved};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{AgentId, GroupId};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::{ClusterState, Command};
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn apply(state: &mut ClusterState, change: VolumeChange) {
    assert_eq!(state.apply(&Command::ChangeVolumes { change: Box::new(change), at: NOW }).result, Ok(()));
}

fn request<'a>(state: &ClusterState, grant: &'a Grant, volume: &'a str, node: Option<&'a str>) -> Request<'a> {
    Request { grant, volume, node, id: format!("id{0}-t{0}", state.volumes.len()), now: NOW, disks: std::sync::Arc::default() }
}

/// n1 and n2 are up, n3 is cordoned, n4 is unreachable, and the agent of n5 is too old. The volumes were imported.
fn state() -> ClusterState {
    let mut state = cluster(&[("backup", "")]);
    for host in ["n1", "n2", "n3", "n4", "n5"] {
        let mut info = AgentInfo::new(AgentId::new(host), host.to_owned());
        info.abilities = if host == "n5" { BTreeSet::new() } else { Ability::names_of_this_release() };
        assert_eq!(state.apply(&Command::AdmitAgent { info: Box::new(info), at: NOW }).result, Ok(()));
    }
    for (volume, node) in [("/shop/db:data", "n1"), ("/shop/db:log", "n1"), ("/queue:log:0", "n2"), ("/queue:log:1", "n4")] {
        let (volume, transfer) =
            plan::start_import(&state, &request(&state, &Grant::Admin, volume, Some(node)), false).unwrap();
        apply(&mut state, transfers::start_import(&volume, transfer.clone()));
        apply(&mut state, VolumeChange::Switch { transfer: transfer.id });
    }
    let cordon = Some(Box::new(Cordon { since: NOW, drain: None }));
    for command in [
        Command::CordonAgent { agent: AgentId::new("n3"), cordon, at: NOW },
        Command::MarkAgentUnreachable { agent: AgentId::new("n4"), at: NOW },
    ] {
        assert_eq!(state.apply(&command).result, Ok(()));
    }
    state
}

/// `line`: a verb, a volume and maybe a node. The result must contain `expected`.
#[track_caller]
fn check(state: &ClusterState, grant: &Grant, line: &str, expected: &str) {
    let words: Vec<&str> = line.split(' ').collect();
    let request = request(state, grant, words[1], words.get(2).copied());
    let result = match words[0] {
        "export" => plan::export(state, grant, words[1]).map(ToString::to_string),
        "move" => plan::start_move(state, &request, &|_| 0).and_then(|(volumes, transfer)| {
            let names: Vec<String> = volumes.iter().map(ToString::to_string).collect();
            let text = format!("{} to {}", names.join(" "), transfer.host);
            let volumes = volumes.iter().map(|volume| volume.id.clone()).collect();
            plan::check(state, &VolumeChange::StartMove { volumes, transfer }).map(|()| text)
        }),
        verb => plan::start_import(state, &request, verb == "replace").map(|(volume, to)| format!("{volume} on {}", to.host)),
    };
    let describe = |ProblemResponse { status, problem }| {
        format!(
            "{} {}: {} {}",
            status.as_u16(),
            problem.error,
            problem.because.unwrap_or_default(),
            problem.remedy.unwrap_or_default()
        )
    };
    let result = result.map_or_else(describe, |text| format!("ok {text}"));
    assert!(result.contains(expected), "{line}: {result}");
}

#[test]
fn requests_about_volumes_get_a_node_or_the_reason() {
    let state = state();
    for (line, expected) in [
        ("export shop/db:data", "ok /shop/db:data:0"),
        ("export id1-t1", "ok /shop/db:log:0"),
        ("export /shop/db:date", "404"),
        ("export /queue:log", "400 /queue:log does not say which volume is meant"),
        ("export /queue:log:one", "400"),
        ("export /queue:log:1", "n4 is not up"),
        ("move /shop/db:log", "ok /shop/db:data:0 /shop/db:log:0 to n2"),
        ("move /shop/db:log n1", "is on n1 already"),
        ("move /shop/db:log n3", "409 /shop/db:log:0 cannot be moved: n3: "),
        ("move /shop/db:log n4", "409 /shop/db:log:0 cannot be moved: n4: "),
        ("move /shop/db:log n5", "409 /shop/db:log:0 cannot be moved: n5: "),
        ("move /shop/db:log n6", "404 there is no node n6"),
        ("move /queue:log:1", "--replace --node NODE"),
        ("import /shop/db:data", "with --replace"),
        ("replace /shop/db:data", "ok /shop/db:data:0 on n1"),
        ("replace /shop/db:data n2", "it must be beside /shop/db:log:0"),
        ("import /shop/db:third", "ok /shop/db:third:0 on n1"),
        ("replace /queue:log:1", "with --node NODE"),
        ("replace /queue:log:1 n1", "ok /queue:log:1 on n1"),
        ("import /new:data:3", "ok /new:data:3 on n2"),
        ("replace /shop/bd:data", "404 there is no volume /shop/bd:data:0 to replace"),
        ("import /new:../data", "400"),
        ("import nightly:dumps", "404 there is no app or job nightly"),
        ("import backup:dumps:1", "400"),
    ] {
        check(&state, &Grant::Admin, line, expected);
    }
}

#[test]
fn a_volume_that_is_apart_moves_to_the_others() {
    let mut state = state();
    // It has no volumes, which makes it the best node otherwise.
    assert_eq!(state.apply(&Command::CordonAgent { agent: AgentId::new("n3"), cordon: None, at: NOW }).result, Ok(()));
    check(&state, &Grant::Admin, "move /shop/db:log", "to n3");
    state.volumes.get_mut("id0-t0--t0").unwrap().agent = AgentId::new("n2");
    check(&state, &Grant::Admin, "move /shop/db:log", "ok /shop/db:log:0 to n2");
}

#[test]
fn a_lost_volume_only_goes_to_a_node_that_reports_its_directory() {
    let mut state = state();
    let reattach = |state: &ClusterState, node| {
        let request = request(state, &Grant::Admin, "/shop/db:data", Some(node));
        let planned = plan::reattach(state, &request, &|agent, _| agent.as_str() != "n3");
        planned.map(|found| found.map(|(volumes, _)| volumes.len())).map_err(|error| error.problem.because.unwrap())
    };
    assert_eq!(reattach(&state, "n2"), Ok(None));
    assert_eq!(state.apply(&Command::RemoveAgent { agent: AgentId::new("n1"), at: NOW }).result, Ok(()));
    assert_eq!(reattach(&state, "n2"), Ok(Some(2)));
    assert!(reattach(&state, "n3").unwrap_err().contains("n3 does not report its directory id0-t0--t0"));
    assert!(reattach(&state, "n4").unwrap_err().contains("n4 is not up"));
}

#[test]
fn a_volume_and_its_deletion_name_the_way_out_of_its_state() {
    let n1 = || AgentId::new("n1");
    for (command, label, way_out) in [
        (Command::RecoverCluster { lost: Vec::new(), at: NOW }, "awaited", None),
        (Command::MarkAgentUnreachable { agent: n1(), at: NOW }, "unreachable", Some("tart n1; if it is lost")),
        (Command::RemoveAgent { agent: n1(), at: NOW }, "lost", Some("et its data back")),
    ] {
        let mut state = state();
        let db = json!({"apps": [{"id": "/shop/db", "cmd": "x", "volumes": [{"name": "data", "path": "data"}]}]});
        for command in plan_on(&state, db.to_string().as_bytes(), NOW).unwrap().commands.into_iter().chain([command]) {
            assert_eq!(state.apply(&command).result, Ok(()));
        }
        let volume = &state.volumes["id0-t0--t0"];
        assert_eq!(view::state_of(&state, volume).label(), label);
        let refusal = plan::check(&state, &VolumeChange::DeleteVolume { volume: volume.id.clone(), is_forced: false }).err();
        for said in [view::way_out(&state, volume), refusal.and_then(|refusal| refusal.problem.remedy)] {
            assert_eq!(said.as_deref().zip(way_out).map(|(said, way_out)| &said[1..=way_out.len()]), way_out, "{said:?}");
        }
    }
}

#[test]
fn an_import_discards_only_the_copy_that_it_supersedes() {
    let (mut state, mut kept) = (state(), Vec::new());
    // The first leaves a copy, the second is aborted, and the node of the last is unreachable.
    for (id, text, discards, is_aborted) in [
        ("a", "/queue:log:0", false, false),
        ("b", "/queue:log:0", true, true),
        ("c", "/queue:log:0", true, false),
        ("d", "/queue:log:1", true, false),
    ] {
        let request = Request { id: id.to_owned(), ..request(&state, &Grant::Admin, text, Some("n2")) };
        let (old, transfer) = plan::start_import(&state, &request, true).unwrap();
        apply(&mut state, transfers::start_import(&old, transfer.clone()));
        let end = transfers::end_import(&state, &transfer.id, discards, NOW);
        if is_aborted {
            apply(&mut state, VolumeChange::Abort { transfer: transfer.id, why: String::new() });
        }
        assert_eq!(state.apply(&end).result.is_err(), is_aborted, "{id}");
        assert_eq!(state.volumes.contains_key(&old.id), is_aborted, "{id}");
        assert_eq!(state.discarded.contains_key(&old.id), discards && !is_aborted, "{id}");
        kept.extend((!discards).then_some(old.id));
        assert!(state.copies.superseded.keys().eq(&kept), "{id}");
    }
}

#[test]
fn a_deployer_only_reaches_the_volumes_below_its_path() {
    let (state, path) = (state(), GroupId::parse("/shop").unwrap());
    let deployer = Grant::Deployer { path, exec: false, resource_roles: BTreeSet::new() };
    for verb in ["export", "move", "replace"] {
        check(&state, &deployer, &format!("{verb} /shop/db:data"), "ok");
        check(&state, &deployer, &format!("{verb} /queue:log:0"), "403");
        check(&state, &Grant::Viewer, &format!("{verb} /shop/db:data"), "403");
    }
    check(&state, &deployer, "import /shopping:data", "403");
    check(&state, &deployer, "import backup:dumps", "403");
}

#[test]
fn all_that_moves_must_fit_together() {
    let app = |id: &str, mem: u32, disk: u32, volumes: Value| json!({"id": id, "cmd": "x", "cpus": 0.1, "ports": [], "mem": mem, "disk": disk, "volumes": volumes});
    let own = |size: u32| json!({"name": "data", "path": "data", "size": size});
    let borrowed = json!({"name": "data", "path": "in", "of": "db", "readOnly": true});
    let with_index = |mem, disk| {
        vec![app("/shop/db", mem, disk, json!([own(10)])), app("/shop/index", mem, disk, json!([own(10), borrowed]))]
    };
    let without_size = || vec![app("/shop/db", 100, 100, json!([{"name": "data", "path": "data"}]))];
    // The target has 1000 MiB of memory and of disk. /shop/db has two volumes, of which `log` is orphaned.
    for (apps, used, expected) in [
        (with_index(500, 490), 0, None),
        (with_index(501, 0), 0, Some("n2: mem: 1002")),
        (with_index(100, 491), 0, Some("n2: disk: 1002")),
        (without_size(), 450, None),
        (without_size(), 451, Some("n2: disk: 1002")),
    ] {
        let mut state = state();
        let scalars = Scalars { cpus_milli: 1000, mem_bytes: 1000 << 20, disk_bytes: 1000 << 20, ..Scalars::default() };
        let info = AgentInfo { resources: unreserved(scalars, Ports::default()), ..AgentInfo::clone(&state.agents["n2"].info) };
        assert_eq!(state.apply(&Command::AdmitAgent { info: Box::new(info), at: NOW }).result, Ok(()));
        if apps.len() == 2 {
            let import = request(&state, &Grant::Admin, "/shop/index:data", Some("n1"));
            let (volume, transfer) = plan::start_import(&state, &import, false).unwrap();
            apply(&mut state, transfers::start_import(&volume, transfer.clone()));
            apply(&mut state, VolumeChange::Switch { transfer: transfer.id });
        }
        for command in plan_on(&state, json!({"apps": apps}).to_string().as_bytes(), NOW).unwrap().commands {
            assert_eq!(state.apply(&command).result, Ok(()));
        }
        let result = plan::start_move(&state, &request(&state, &Grant::Admin, "/shop/db:data", Some("n2")), &|_| used << 20);
        let reason = result.err().and_then(|error| error.problem.because);
        assert_eq!(
            reason.as_deref().map(|reason| reason.get(..expected.map_or(0, str::len)).unwrap_or(reason)),
            expected,
            "{reason:?}"
        );
    }
}

#[test]
fn a_volume_only_goes_to_a_node_in_maintenance_if_there_is_no_other() {
    let mut state = state();
    check(&state, &Grant::Admin, "import /new:data", "on n2");
    let window =
        drover_core::model::cluster::agent::Maintenance { hostname: None, ip: None, start_nanos: 0, duration_nanos: None };
    state.agents.get_mut("n2").unwrap().maintenance = Some(Box::new(window));
    check(&state, &Grant::Admin, "import /new:data", "on n1");
    check(&state, &Grant::Admin, "move /shop/db:data", "to n2");
}

#[test]
fn a_move_warns_if_it_changes_the_host_name() {
    let hostname = json!({"type": "DOCKER", "docker": {"image": "db", "parameters": [{"key": "hostname", "value": "db"}]}});
    for (mut app, warns) in [
        (json!({"cmd": "db"}), true),
        (json!({"cmd": "db", "network": "cluster"}), true),
        (json!({"image": "db", "network": "host"}), true),
        (json!({"image": "db"}), false),
        (json!({"container": hostname, "network": "host"}), false),
    ] {
        let mut state = state();
        (app["id"], app["volumes"]) = (json!("/shop/db"), json!([{"name": "data", "path": "/data"}]));
        for command in plan_on(&state, json!({"apps": [app]}).to_string().as_bytes(), NOW).unwrap().commands {
            assert_eq!(state.apply(&command).result, Ok(()));
        }
        let volumes: Vec<_> = state.volumes.values().filter(|volume| volume.host == "n1").collect();
        let warnings = plan::warnings_of_move(&state, &volumes, "n2");
        assert_eq!(warnings.len(), usize::from(warns), "{app}: {warnings:?}");
    }
}

use super::*;
use crate::decide::backup_queue::{RUNNING_MAX, same_in};
use crate::decide::backups::Kind;
use crate::model::apps::app::{App, Failures, Program};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::{AgentInfo, test_agent};
use crate::model::cluster::secret::SealedValue;
use crate::model::ids::AppId;
use crate::model::volumes::backup::{BackupChange, BackupSubject, Destination};
use crate::model::volumes::volume::{Volume, VolumeOwner, VolumeRequest};
use crate::model::volumes::volume_transfer::Phase;
use itertools::Itertools;

/// Each instance is due for its first backup then.
const NOW: Timestamp = Timestamp(3_600_000);

fn subject(name: &str) -> BackupSubject {
    match name {
        "masters" => BackupSubject::Masters,
        _ => BackupSubject::Instance { owner: VolumeOwner::App(AppId::parse(&format!("/{name}")).unwrap()), instance: 0 },
    }
}

/// Each app is `name@node`, and has a volume. `web` depends on `db`.
fn cluster(apps: &str) -> ClusterState {
    let (mut state, at) = (ClusterState::at_newest_version(), Timestamp(0));
    for (name, node) in apps.split(' ').map(|app| app.split_once('@').unwrap()) {
        let info = AgentInfo { abilities: Ability::names_of_this_release(), ..test_agent(node) };
        _ = state.apply(&Command::AdmitAgent { info: Box::new(info), at });
        let id = AppId::parse(&format!("/{name}")).unwrap();
        let mut app = App::new(id.clone(), Program::Shell("true".into()));
        app.options.volumes = vec![VolumeRequest { name: "data".into(), ..VolumeRequest::default() }];
        let mut record = serde_json::json!({"app": app, "versions": {}, "failures": Failures::default()});
        record["app"]["dependencies"] = serde_json::json!(Vec::from_iter((name == "web").then_some("/db")));
        state.apps.insert(id.clone(), serde_json::from_value::<crate::state::AppRecord>(record).unwrap());
        let (owner, agent, host) = (VolumeOwner::App(id), AgentId::new(node), node.to_owned());
        let (id, name, phase) = (VolumeId::new(name), "data".to_owned(), Phase::Ready);
        let volume = Volume {
            id,
            owner,
            name,
            instance: 0,
            agent,
            host,
            size: None,
            version: None,
            created_at: at,
            is_new: false,
            phase,
        };
        state.volumes.insert(volume.id.clone(), volume);
    }
    state.rebuild_indexes();
    let settings = SealedValue { key: SecretKeyId::new("k"), sealed: String::new(), is_binary: false };
    let destination = Destination { address: "/mnt".into(), key_id: "r".into(), settings, since: at };
    let change = Box::new(BackupChange::SetDestination { destination, key_before: None });
    state.apply(&Command::ChangeBackups { change, at }).result.unwrap();
    state
}

/// Each is the name of a subject. `?` before it makes it a check, and `+` a backup that follows the instances. `*` at its end: it runs.
fn queue(text: &str) -> Vec<Request> {
    let request = |(index, word): (usize, &str)| Request {
        id: format!("{index}{word}"),
        kind: if word.starts_with('?') { Kind::Check } else { Kind::Backup },
        subject: subject(word.trim_matches(['?', '+', '*'])),
        follows_instances: word.starts_with('+'),
    };
    text.split_whitespace().enumerate().map(request).collect()
}

/// The subjects whose work starts, and what the other requests wait for.
fn decide(state: &ClusterState, requests: &str, is_sweep: bool) -> (String, String) {
    let queue = queue(requests);
    let running = queue.iter().filter(|request| request.id.ends_with('*')).cloned().map(Work::Backups).collect();
    let for_backups = is_sweep.then_some(ForBackups { is_connected: &|_| true, authority: 0 });
    let seen =
        Observations { running: &running, queue: &queue, is_being_written: &|_| false, for_backups, for_certificates: None };
    let Wanted { work, waits, .. } = wanted(state, &seen, NOW, &mut || "new".to_owned());
    assert!(running.is_subset(&work), "what has started runs to its end");
    let started =
        work.difference(&running).filter_map(|work| if let Work::Backups(one) = work { Some(&one.subject) } else { None });
    (started.sorted().join(" "), waits.iter().map(|(_, wait)| wait).join(", "))
}

#[test]
fn requests_take_turns_by_repository_node_and_dependency() {
    let state = cluster("db@a files@a web@b");
    for (requests, started, waits) in [
        ("db masters", "@masters /db:0", ""),
        ("db* ?db", "", "its previous backup or check"),
        ("db* files ?web", "/web:0", "another backup or check on a"),
        ("db* web", "", "the backup of /db:0"),
        ("?db* web", "/web:0", ""),
        ("web db", "/db:0 /web:0", ""),
        ("files* db ?db", "", "another backup or check on a, its previous backup or check"),
        ("db* +masters masters", "@masters", "the backup of /db:0"),
        ("+masters db*", "@masters", ""),
    ] {
        assert_eq!(decide(&state, requests, false), (started.to_owned(), waits.to_owned()), "{requests}");
    }
}

#[test]
fn what_is_due_takes_the_turns_that_requests_leave() {
    let mut state = cluster("db@a files@a web@b");
    for (requests, started) in
        [("", "@masters /db:0"), ("files", "@masters /files:0"), ("masters* db*", ""), ("db* +masters", "@masters")]
    {
        assert_eq!(decide(&state, requests, true).0, started, "{requests}");
    }
    state.rotation.is_due = true;
    assert_eq!(decide(&state, "", true).0, "/db:0");
}

#[test]
fn the_masters_are_saved_however_many_instances_are() {
    let names = (0..=RUNNING_MAX).map(|number| format!("app{number}")).collect_vec();
    let state = cluster(&names.iter().map(|name| format!("{name}@{name}")).join(" "));
    assert_eq!(decide(&state, "", true).0.split(' ').count(), RUNNING_MAX + 1);
    let requests = format!("{} masters", names.join("* "));
    assert_eq!(decide(&state, &requests, false), ("@masters".to_owned(), format!("one of {RUNNING_MAX} other backups")));
}

#[test]
fn a_repeated_request_is_queued_only_if_it_would_save_something_newer() {
    let state = cluster("db@a web@b");
    for (requests, is_same) in [
        ("db db", true),
        ("db* db", false),
        ("?db db", false),
        ("db web web", true),
        ("web db web", false),
        ("masters +masters", false),
    ] {
        let queue = queue(requests);
        let (new, earlier) = queue.split_last().unwrap();
        let same = same_in(&state, &earlier.iter().collect_vec(), new, |request| !request.id.ends_with('*'));
        assert_eq!(same.is_some(), is_same, "{requests}");
    }
}

use super::*;
use crate::model::apps::app::{App, Program};
use crate::model::cluster::agent::test_agent;
use crate::model::cluster::rotation::KeyChange;
use crate::model::cluster::secret::SealedValue;
use crate::model::ids::{AgentId, AppId, Role, SecretKeyId, VolumeId};
use crate::model::volumes::backup::{BackupChange, BackupRecord, Destination, Generation};
use crate::model::volumes::volume::{Volume, VolumeOwner, VolumeRequest};
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_transfer::{Phase, Transfer};
use crate::state::{AppRecord, ClusterVersion, Command, Rejection};
use proptest::prelude::*;

fn minute(number: i64) -> Timestamp {
    Timestamp(number * 60_000)
}

fn db() -> BackupSubject {
    BackupSubject::Instance { owner: VolumeOwner::App(AppId::parse("/db").unwrap()), instance: 0 }
}

fn change(state: &mut ClusterState, change: BackupChange) -> Result<(), Rejection> {
    state.apply(&Command::ChangeBackups { change: Box::new(change), at: minute(0) }).result
}

fn set_destination(state: &mut ClusterState, since: i64) {
    let settings = SealedValue { key: SecretKeyId::new("k"), sealed: String::new(), is_binary: false };
    let destination = Destination { address: "/mnt".into(), key_id: "r".into(), settings, since: minute(since) };
    let key_before = state.secret_key.clone();
    change(state, BackupChange::SetDestination { destination, key_before }).unwrap();
}

/// A destination since minute 0, and `/db` with a volume since minute 100.
fn cluster(policy: BackupPolicy) -> ClusterState {
    let (mut state, id) = (ClusterState::at_newest_version(), AppId::parse("/db").unwrap());
    let mut app = App { backup: policy.into(), ..App::new(id.clone(), Program::Shell("db".into())) };
    app.options.volumes = vec![VolumeRequest { name: "data".into(), ..VolumeRequest::default() }];
    let record = serde_json::json!({"app": app, "versions": {}, "failures": crate::model::apps::app::Failures::default()});
    state.apps.insert(id.clone(), serde_json::from_value::<AppRecord>(record).unwrap());
    let volume = Volume {
        id: VolumeId::new("v"),
        owner: VolumeOwner::App(id),
        name: "data".into(),
        instance: 0,
        agent: AgentId::new("a"),
        host: "n1".into(),
        size: None,
        created_at: minute(100),
        is_new: false,
        version: None,
        phase: Phase::Ready,
    };
    state.volumes.insert(volume.id.clone(), volume);
    state.rebuild_indexes();
    set_destination(&mut state, 0);
    state
}

#[test]
fn no_node_of_0_2_0_unlocks_a_repository() {
    let mut state = cluster(BackupPolicy::default());
    let mut unlocker_with = |host: &str, abilities: &[Ability]| {
        let abilities = abilities.iter().map(|ability| ability.as_str().to_owned()).collect();
        let info = Box::new(crate::model::cluster::agent::AgentInfo { abilities, ..test_agent(host) });
        state.apply(&Command::AdmitAgent { info, at: minute(0) }).result.unwrap();
        [&state.agents["old"], &state.agents[host]]
            .map(|node| unlocking_node(&state, node).map(|agent| agent.info.host.clone()))
    };
    assert_eq!(unlocker_with("old", &[Ability::Backups]), [None, None]);
    let new = [Ability::Backups, Ability::SafeRepositories];
    assert_eq!(unlocker_with("x", &new), [Some("x".to_owned()), Some("x".to_owned())]);
    assert_eq!(unlocker_with("y", &new), [Some("x".to_owned()), Some("y".to_owned())]);
}

/// `minutes`: the newest first. It was checked after the oldest.
fn saved(subject: BackupSubject, minutes: &[i64]) -> BackupRecord {
    let generations = minutes.iter().map(|at| Generation { at: minute(*at), bytes: 1 }).collect_vec();
    let (saved_at, checked_at) = (minutes.first().copied().map(minute), minutes.last().copied().map(minute));
    BackupRecord { generations, saved_at, checked_at, ..BackupRecord::new(subject) }
}

fn record(state: &mut ClusterState, record: BackupRecord) {
    change(state, BackupChange::Record { record: Box::new(record), since: minute(0) }).unwrap();
}

#[test]
fn a_backup_is_due_at_the_slot_after_the_last_one() {
    let on = |text| BackupPolicy {
        schedule: Some(crate::model::jobs::schedule::parse(text, "", minute(0)).unwrap()),
        ..Default::default()
    };
    for (policy, backups, now, expected) in [
        (BackupPolicy::default(), &[][..], 100, Some(110)),
        (BackupPolicy::default(), &[110], 200, Some(1440)),
        (BackupPolicy::default(), &[110], 9000, Some(1440)),
        // They are of a volume that was deleted.
        (BackupPolicy::default(), &[50], 100, Some(110)),
        // The clock was set back.
        (BackupPolicy::default(), &[9000], 200, Some(200)),
        (on("@hourly"), &[125, 110], 130, Some(180)),
        (on("OnCalendar=1970-01-01 02:00"), &[125], 130, Some(1440)),
        (BackupPolicy { is_off: true, ..Default::default() }, &[], 200, None),
    ] {
        let mut state = cluster(policy);
        record(&mut state, saved(db(), backups));
        assert_eq!(due_at(&state, &db(), minute(now)), expected.map(minute), "{backups:?} at {now}");
    }
}

#[test]
fn a_lost_volume_that_is_shared_is_restored_with_the_others() {
    for (is_shared, expected) in [(false, "restore /db:0`"), (true, "restore --all`")] {
        let mut state = cluster(BackupPolicy::default());
        record(&mut state, saved(db(), &[110]));
        state.apps.get_mut("/db").unwrap().app.options.volumes[0].is_shared = is_shared;
        let site = state.volume_site(db().owner().unwrap(), &state.apps["/db"].app.options.volumes, 0, &|_| false);
        assert!(site.wait.unwrap().way_out().unwrap().contains(expected));
    }
}

#[test]
fn an_imported_volume_is_due_like_a_new_one() {
    let mut state = cluster(BackupPolicy::default());
    let transfer = Transfer {
        id: "t".into(),
        to: AgentId::new("a"),
        host: "n1".into(),
        since: minute(200),
        is_first: false,
        restore: None,
        keeping: None,
    };
    state.apply(&Command::AdmitAgent { info: test_agent("a").into(), at: minute(0) }).result.unwrap();
    record(&mut state, saved(db(), &[110]));
    for change in
        [VolumeChange::StartImport { volume: VolumeId::new("v"), transfer }, VolumeChange::Switch { transfer: "t".into() }]
    {
        state.apply(&Command::ChangeVolumes { change: Box::new(change), at: minute(200) }).result.unwrap();
    }
    for (backups, expected) in [(&[110][..], 210), (&[210, 110], 1440)] {
        record(&mut state, saved(db(), backups));
        assert_eq!(due_at(&state, &db(), minute(220)), Some(minute(expected)));
    }
}

#[test]
fn the_masters_follow_a_first_backup_immediately_and_later_ones_hourly() {
    for (of_db, expected) in [(&[110][..], 1440), (&[210], 210), (&[210, 110], 260), (&[300, 110], 300)] {
        let mut state = cluster(BackupPolicy::default());
        record(&mut state, saved(BackupSubject::Masters, &[200]));
        record(&mut state, saved(db(), of_db));
        assert_eq!(due_at(&state, &BackupSubject::Masters, minute(300)), Some(minute(expected)), "{of_db:?}");
    }
}

#[test]
fn the_masters_follow_a_change_within_a_minute_unless_their_archive_is_large() {
    let weigh = |at| Command::SetRoleWeight { role: Role::any(), weight_milli: 2000, at: minute(at) };
    for (version, megabytes, changed_at, expected) in [
        (14, 1, 200, 201),
        (14, 1, 250, 250),
        (14, 150, 201, 210),
        (14, 9000, 201, 260),
        (14, 1, 9000, 300),
        (13, 1, 250, 1440),
    ] {
        let mut state = cluster(BackupPolicy::default());
        state.version = ClusterVersion(version);
        let mut masters = saved(BackupSubject::Masters, &[200]);
        masters.generations[0].bytes = megabytes << 20;
        record(&mut state, masters.clone());
        state.apply(&weigh(changed_at)).result.unwrap();
        assert_eq!(due_at(&state, &BackupSubject::Masters, minute(300)), Some(minute(expected)), "{megabytes} at {changed_at}");

        let saved_up_to = state.backups.changed_at;
        record(&mut state, BackupRecord { saved_up_to, ..masters });
        assert_eq!(due_at(&state, &BackupSubject::Masters, minute(300)), Some(minute(1440)));
        // A change in the same millisecond is not in that backup.
        state.apply(&weigh(changed_at)).result.unwrap();
        assert_eq!(due_at(&state, &BackupSubject::Masters, minute(300)) < Some(minute(1440)), version == 14);
    }
}

#[test]
fn changes_do_not_flood_a_destination_that_deletes_nothing() {
    let generations = saved(BackupSubject::Masters, &(0..100).rev().collect_vec()).generations;
    assert_eq!(pause_after_change(&generations[1..], minute(100)), CHANGES_PAUSE);
    assert_eq!(pause_after_change(&generations, minute(100)), MASTERS_PAUSE);
    assert_eq!(pause_after_change(&generations, minute(1440)), CHANGES_PAUSE);
}

#[test]
fn a_cancelled_backup_is_not_repeated_before_its_pause_is_over() {
    let mut state = cluster(BackupPolicy::default());
    let until = end_of_pause(&state, &db(), minute(2000));
    change(&mut state, BackupChange::Pause { subject: db(), until }).unwrap();
    record(&mut state, saved(db(), &[110]));
    // At 1500 the clock was set back.
    for (now, expected) in [(2000, None), (2059, None), (2060, Some(Kind::Backup)), (1500, Some(Kind::Backup))] {
        assert_eq!(next_work(&state, &db(), minute(now)), expected, "{now}");
    }
    assert_eq!(end_of_pause(&state, &db(), minute(1430)), minute(1440));
}

#[test]
fn an_app_waits_for_one_backup_of_what_it_depends_on() {
    let mut state = cluster(BackupPolicy::default());
    for (name, dependency) in [("/api", "/db"), ("/web", "/api")] {
        let mut record = AppRecord::clone(&state.apps["/db"]);
        (record.app.id, record.app.dependencies) = (AppId::parse(name).unwrap(), [dependency.to_owned()].into());
        state.apps.insert(record.app.id.clone(), record);
    }
    let owner = VolumeOwner::App(AppId::parse("/web").unwrap());
    let volume = Volume { id: VolumeId::new("w"), owner: owner.clone(), ..state.volumes.values().next().unwrap().clone() };
    state.volumes.insert(volume.id.clone(), volume);
    state.rebuild_indexes();
    let web = BackupSubject::Instance { owner, instance: 0 };
    record(&mut state, saved(web.clone(), &[110]));
    let failure = Some(BackupFailure { at: minute(1445), count: 1, why: String::new() });
    for (of_db, can_start, expected) in [
        (saved(db(), &[110]), true, true),
        (saved(db(), &[110]), false, false),
        (saved(db(), &[1441, 110]), true, false),
        (BackupRecord { failure, ..saved(db(), &[110]) }, true, false),
    ] {
        record(&mut state, of_db.clone());
        assert_eq!(waits_for_dependency(&state, &web, minute(1445), |_| can_start), expected, "{of_db:?}");
        assert!(!waits_for_dependency(&state, &db(), minute(1445), |_| true));
    }
}

#[test]
fn a_volume_for_placement_gets_no_backup_and_the_paths_of_the_node_are_named() {
    let mut state = cluster(BackupPolicy::default());
    let volume = Volume { name: "at.srv".into(), ..state.volumes.values().next().unwrap().clone() };
    state.volumes.insert(volume.id.clone(), volume);
    let app = &mut state.apps.get_mut("/db").unwrap().app;
    app.options.volumes = vec![VolumeRequest { name: "at.srv".into(), path: "/.volumes/at.srv".into(), ..Default::default() }];
    app.properties.insert("ReadWritePaths".into(), "/srv/photos /mnt/nas /run/dbus /dev/net/tun".into());
    app.labels.insert(crate::model::tasks::written_paths::SHARED_LABEL.into(), "/mnt/nas".into());
    state.rebuild_indexes();
    assert_eq!(state.instances_to_back_up().count(), 0);
    let paths = state.owners_of_unsaved_paths().map(|owner| format!("{owner} {}", state.unsaved_paths(&owner)));
    assert_eq!(paths.collect_vec(), ["/db /mnt/nas /srv/photos"]);
}

#[test]
fn two_days_of_changes_leave_the_masters_one_backup_for_each_hour_before_the_last() {
    let mut times = Vec::new();
    for at in (0..2 * 1440).map(minute) {
        times.push(at);
        let gone = expired(&BackupSubject::Masters, &times, at, Keep::default());
        times.retain(|at| !gone.contains(at));
    }
    assert_eq!(times.len(), 61 + 23);
}

#[test]
fn failures_pause_and_checks_follow_backups() {
    let failed = |count| Some(BackupFailure { at: minute(2000), count, why: String::new() });
    let (old, fresh) = (saved(db(), &[110]), saved(db(), &[1990]));
    for (known, now, expected) in [
        (BackupRecord { failure: failed(1), ..old.clone() }, 2001, Some(Kind::Backup)),
        (BackupRecord { failure: failed(3), ..old.clone() }, 2001, None),
        (BackupRecord { failure: failed(99), ..old }, 2060, Some(Kind::Backup)),
        (BackupRecord { failure: failed(1), ..fresh.clone() }, 2001, Some(Kind::Backup)),
        (fresh.clone(), 2000, None),
        (BackupRecord { checked_at: None, ..fresh.clone() }, 2000, Some(Kind::Check)),
        (BackupRecord { check_failure: failed(1), ..fresh }, 2001, Some(Kind::Check)),
        (saved(db(), &[43_400, 110]), 43_410, Some(Kind::Check)),
    ] {
        let mut state = cluster(BackupPolicy::default());
        record(&mut state, known.clone());
        assert_eq!(next_work(&state, &db(), minute(now)), expected, "{known:?}");
        change(&mut state, BackupChange::Rehearse).unwrap();
        assert_eq!(next_work(&state, &db(), minute(now)), None);
    }
}

#[test]
fn another_destination_has_no_backups_and_gets_no_late_record() {
    let mut state = cluster(BackupPolicy::default());
    record(&mut state, saved(db(), &[110]));
    set_destination(&mut state, 0);
    assert_eq!(due_at(&state, &db(), minute(500)), Some(minute(1440)));
    set_destination(&mut state, 500);
    assert!(change(&mut state, BackupChange::Record { record: Box::new(saved(db(), &[500])), since: minute(0) }).is_err());
    assert_eq!(due_at(&state, &db(), minute(500)), Some(minute(500)));
}

#[test]
fn a_year_of_hourly_backups_leaves_a_day_14_days_and_6_months() {
    let mut times = Vec::new();
    for at in (0..365 * 24).map(|hour| minute(hour * 60)) {
        times.push(at);
        let gone = expired(&db(), &times, at, Keep::default());
        times.retain(|at| !gone.contains(at));
    }
    let days = times.iter().map(|at| at.to_string()[5..10].to_owned()).dedup().join(" ");
    assert!(days.starts_with("07-31 08-31 09-30 10-31 11-30 12-18 12-19"), "{days}");
    assert_eq!(times.len(), 5 + 12 + 25);
}

proptest! {
    #[test]
    fn the_newest_backup_and_later_ones_never_expire(
        hours in prop::collection::vec(0..5000_i64, 1..40), within in 0..100_u64, daily in 0..3_u32, monthly in 0..3_u32,
    ) {
        let times = hours.iter().map(|hour| minute(hour * 60)).collect_vec();
        let keep = Keep { within: Millis::from_secs(within * 3600), daily, monthly };
        prop_assert!(expired(&db(), &times, times[0], keep).iter().all(|at| *at + keep.within < times[0]));
    }
}

#[test]
fn a_record_has_the_versions_of_the_backups_that_it_lists() {
    let mut state = cluster(BackupPolicy::default());
    let mut record = saved(db(), &[500, 400]);
    record.earlier.push(("former".to_owned(), saved(db(), &[100]).generations));
    record.versions = [500, 300, 100].map(|at| (minute(at), minute(at - 1))).into();
    change(&mut state, BackupChange::Record { record: Box::new(record), since: minute(0) }).unwrap();
    let record = state.backups.record_of(&db()).unwrap();
    let entries = record.entries().map(|entry| (entry.former_key, entry.version)).collect_vec();
    assert_eq!(entries, [(None, Some(minute(499))), (None, None), (Some("former"), Some(minute(99)))]);
    assert_eq!(record.versions.len(), 2, "one has expired");
}

/// `/db` had backups with two keys when the destination was removed.
fn without_destination() -> (ClusterState, BackupRecord) {
    let mut state = cluster(BackupPolicy::default());
    let record = BackupRecord { earlier: vec![("former".into(), saved(db(), &[100]).generations)], ..saved(db(), &[500]) };
    change(&mut state, BackupChange::Record { record: Box::new(record.clone()), since: minute(0) }).unwrap();
    let kept = state.backups.destination.as_deref().unwrap().clone();
    let other = Destination { since: minute(1), ..kept.clone() };
    assert!(change(&mut state, BackupChange::RemoveDestination { kept: other }).is_err());
    change(&mut state, BackupChange::RemoveDestination { kept }).unwrap();
    (state, record)
}

#[test]
fn a_removed_destination_keeps_its_keys_and_its_list_until_it_returns() {
    let (mut state, record) = without_destination();
    let work = |state: &ClusterState| [db(), BackupSubject::Masters].map(|subject| next_work(state, &subject, minute(501)));
    assert_eq!((state.backups.records.len(), work(&state)), (0, [None; 2]));
    state.secret_key = Some(SecretKeyId::new("rotated"));
    assert!(state.keys_in_use().contains(&SecretKeyId::new("k")));
    set_destination(&mut state, 7);
    assert_eq!((state.backups.records.len(), state.backups.removed.len()), (0, 1), "that is another destination");
    set_destination(&mut state, 0);
    assert!(state.backups.record_of(&db()).unwrap().entries().eq(record.entries()));
    assert_eq!((state.backups.removed.len(), work(&state), state.rotation.is_due), (0, [Some(Kind::Backup); 2], false));
}

#[test]
fn a_key_that_was_exposed_after_the_removal_is_replaced_when_it_returns() {
    let (mut state, _) = without_destination();
    let exposure = Box::new(KeyChange::ExposeMachine { machine: "n1".into(), was_master: true });
    state.apply(&Command::ChangeKeys { change: exposure, at: minute(0) }).result.unwrap();
    // The other keys have been replaced.
    state.rotation.is_due = false;
    set_destination(&mut state, 0);
    assert!(state.rotation.is_due);
}

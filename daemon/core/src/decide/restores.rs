//! What a restore does with the volumes of an instance, whose definition may have changed in any way since the backup. It loses nothing of
//! the backup, and the instance never gets data of two moments.

use crate::model::time::Timestamp;
use crate::model::volumes::backup::BackupSubject;
use crate::model::volumes::volume::{PLACEMENT_PREFIX, VolumeOwner, VolumeRequest};
use crate::state::ClusterState;
use itertools::Itertools;

/// The plan for one instance.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestorePlan<'a> {
    /// The volumes that are replaced or created, each with the volume of the backup that it gets. `None`: it becomes empty.
    pub volumes: Vec<(&'a str, Option<&'a str>)>,
    /// Whether the present definition mounts any of the restored data.
    pub is_used: bool,
    /// What happens to each thing that only one side has, as the ends of sentences.
    pub notes: Vec<String>,
}

/// Plans the restore of a backup with the volumes `saved` into an instance. `is_own`: it is no backup of another app or job,
/// so a volume with another name can be the same.
pub fn plan<'a>(
    state: &'a ClusterState,
    (owner, instance): (&VolumeOwner, u32),
    saved: &[&'a str],
    is_own: bool,
) -> RestorePlan<'a> {
    let own = state.requests_of(owner).iter().filter(|request| request.is_own() && (!request.is_shared || instance == 0));
    let (for_placement, defined): (Vec<&VolumeRequest>, Vec<&VolumeRequest>) = own.partition(|it| it.is_for_placement());
    let is_defined = |name: &str| defined.iter().any(|request| request.name == name);
    let mut added = defined.iter().filter(|request| !saved.contains(&request.name.as_str())).collect_vec();
    // Backups of 0.2.0 also have the empty volumes for placement, which must take the place of no data.
    let (empty, with_data): (Vec<&str>, Vec<&str>) =
        saved.iter().partition(|name| name.starts_with(PLACEMENT_PREFIX) && !is_defined(name));
    let mut plan = RestorePlan { volumes: empty.iter().map(|name| (*name, Some(*name))).collect(), ..RestorePlan::default() };
    let is_only_one = (with_data.len(), defined.len()) == (1, 1);
    for name in with_data {
        let is_successor = |request: &&&VolumeRequest| is_own && (is_only_one || was_at(state, owner, name, &request.path));
        if is_defined(name) {
            plan.volumes.push((name, Some(name)));
            plan.is_used = true;
        } else if let Some(index) = added.iter().position(is_successor) {
            let renamed = &added.remove(index).name;
            plan.volumes.push((renamed, Some(name)));
            plan.is_used = true;
            plan.notes.push(format!("its volume {name} goes into {renamed}, which has taken its place"));
        } else {
            plan.volumes.push((name, Some(name)));
            plan.notes.push(format!("its volume {name} is restored, but stays unused until a definition of {owner} names it"));
        }
    }
    for VolumeRequest { name, .. } in added {
        plan.notes.push(match state.volume_of(owner, instance, name) {
            _ if !plan.is_used => format!("the volume {name} stays as it is"),
            None => format!("it lacks the volume {name}, which starts empty"),
            Some(_) => {
                plan.volumes.push((name, None));
                format!("it lacks the volume {name}, which starts empty; the present one stays as a superseded copy")
            }
        });
    }
    // They have no data, but would keep the instance on a node that is lost.
    let is_stranded = |name: &&str| {
        let agent = state.volume_of(owner, instance, name).map(|volume| state.agents.get(&volume.agent));
        plan.is_used && !saved.contains(name) && agent.is_some_and(|agent| !agent.is_some_and(|agent| agent.is_up()))
    };
    let stranded = for_placement.iter().map(|request| request.name.as_str()).filter(is_stranded).collect_vec();
    plan.volumes.extend(stranded.into_iter().map(|name| (name, None)));
    if is_scaled_away(state, owner, instance) {
        plan.notes.push(format!("{owner} has no instance {instance} now, so the data waits until it is scaled up"));
    }
    let paths = state.unsaved_paths(owner);
    plan.notes
        .extend(paths.iter().map(|path| format!("{path} is a path of the node, which no backup has, so it is not restored")));
    plan
}

/// Whether an app has too few instances to have this one.
pub fn is_scaled_away(state: &ClusterState, owner: &VolumeOwner, instance: u32) -> bool {
    matches!(owner, VolumeOwner::App(id) if state.apps.get(id).is_some_and(|record| record.app.instances <= instance))
}

/// Whether a backup that former masters made at `at` may belong to definitions or secrets that the restored masters lack.
/// `changed_at`: the [last change](ClusterState::last_change) before that backup, if it records one.
pub fn is_newer_than_masters(
    state: &ClusterState,
    source: &BackupSubject,
    at: Timestamp,
    changed_at: Option<Timestamp>,
) -> bool {
    match (changed_at, state.backups.restored_up_to) {
        (Some(changed_at), Some(restored_up_to)) => changed_at > restored_up_to,
        _ => state.backups.record_of(source).and_then(|record| record.newest()).is_none_or(|known| known.at < at),
    }
}

/// Whether an earlier version of an app had the volume with this name at this path.
fn was_at(state: &ClusterState, owner: &VolumeOwner, name: &str, path: &str) -> bool {
    let VolumeOwner::App(id) = owner else { return false };
    let versions = state.apps.get(id).into_iter().flat_map(|record| record.versions.values());
    versions
        .flat_map(|app| &app.options.volumes)
        .any(|request| request.is_own() && request.name == name && request.path == path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::{App, Failures, Program};
    use crate::model::ids::{AgentId, AppId, VolumeId};
    use crate::model::volumes::backup::{BackupRecord, Generation};
    use crate::model::volumes::volume::Volume;
    use crate::model::volumes::volume_transfer::Phase;
    use crate::state::AppRecord;

    fn owner() -> VolumeOwner {
        VolumeOwner::App(AppId::parse("/db").unwrap())
    }

    /// Each volume is `NAME=PATH`.
    fn app(volumes: &str) -> App {
        let mut app = App::new(AppId::parse("/db").unwrap(), Program::Shell("db".into()));
        let request = |text: &str| {
            let (name, path) = text.split_once('=').unwrap();
            VolumeRequest { name: name.into(), path: path.into(), ..VolumeRequest::default() }
        };
        (app.instances, app.options.volumes) = (1, volumes.split_whitespace().map(request).collect());
        app
    }

    /// All volumes but `later` exist, on a node that is lost.
    fn cluster(before: &str, now: &str) -> ClusterState {
        let mut state = ClusterState::at_newest_version();
        let record = serde_json::json!({"app": app(now), "versions": {"1": app(before)}, "failures": Failures::default()});
        state.apps.insert(app(now).id, serde_json::from_value::<AppRecord>(record).unwrap());
        for VolumeRequest { name, .. } in app(now).options.volumes.iter().filter(|request| request.name != "later") {
            let (id, agent, host) = (VolumeId::new(name.as_str()), AgentId::new("a"), "n1".to_owned());
            let (name, created_at, phase) = (name.clone(), Timestamp(0), Phase::Ready);
            let volume = Volume {
                id,
                owner: owner(),
                name,
                instance: 0,
                agent,
                host,
                size: None,
                version: None,
                created_at,
                is_new: false,
                phase,
            };
            state.volumes.insert(volume.id.clone(), volume);
        }
        state.rebuild_indexes();
        state
    }

    #[test]
    fn a_backup_is_restored_whole_whatever_has_changed_in_the_definition() {
        for (before, now, instance, expected, note) in [
            ("data=/d", "data=/other", 0, "data<data", ""),
            ("data=/d", "data=/d cache=/c", 0, "data<data cache<", "superseded copy"),
            ("data=/d", "data=/d later=/l", 0, "data<data", "later, which starts empty"),
            ("data=/d log=/l", "data=/d", 0, "data<data log<log", "log is restored, but stays unused"),
            ("data=/d", "", 0, "data<data", "stays unused"),
            ("data=/d", "db=/e", 0, "db<data", "data goes into db"),
            ("data=/d log=/l", "db=/d log=/l", 0, "db<data log<log", "data goes into db"),
            ("data=/d cache=/c", "data=/d uploads=/u", 0, "data<data cache<cache uploads<", "cache is restored"),
            ("a=/a b=/b", "c=/c", 0, "a<a b<b", "the volume c stays as it is"),
            ("at.srv=/.volumes/at.srv", "data=/d", 0, "at.srv<at.srv", "the volume data stays as it is"),
            (
                "at.srv=/.volumes/at.srv",
                "data=/d at.srv=/.volumes/at.srv",
                0,
                "at.srv<at.srv",
                "the volume data stays as it is",
            ),
            ("data=/d", "data=/d", 1, "data<data", "has no instance 1 now"),
            ("data=/d", "data=/d at.srv=/.volumes/at.srv", 0, "data<data at.srv<", ""),
        ] {
            let (state, former) = (cluster(before, now), app(before));
            let saved = former.options.volumes.iter().map(|request| request.name.as_str()).collect_vec();
            let plan = plan(&state, (&owner(), instance), &saved, true);
            let volumes = plan.volumes.iter().map(|(name, from)| format!("{name}<{}", from.unwrap_or_default())).join(" ");
            let notes = plan.notes.join("; ");
            assert_eq!(volumes, expected, "{before} => {now}");
            assert!(notes.contains(note) && notes.is_empty() == note.is_empty(), "{before} => {now}: {notes}");
        }
        assert!(!plan(&cluster("data=/d", "db=/d"), (&owner(), 0), &["data"], false).is_used);
    }

    #[test]
    fn data_is_newer_than_restored_masters_if_it_follows_a_change_that_they_lack() {
        let subject = BackupSubject::Instance { owner: owner(), instance: 0 };
        let mut state = cluster("", "");
        let generations = vec![Generation { at: Timestamp(20), bytes: 1 }];
        state.backups.records.insert(subject.key(), BackupRecord { generations, ..BackupRecord::new(subject.clone()) });
        state.backups.restored_up_to = Some(Timestamp(10));
        // Backups of 0.2.0 record no change.
        for (at, changed_at, expected) in [(30, Some(10), false), (30, Some(25), true), (20, None, false), (30, None, true)] {
            assert_eq!(is_newer_than_masters(&state, &subject, Timestamp(at), changed_at.map(Timestamp)), expected, "{at}");
        }
    }
}

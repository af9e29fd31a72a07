//! What the problems and `why` say about an app with a volume, in each state of a recovery.

use super::*;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::cluster::secret::SealedValue;
use drover_core::model::ids::{SecretKeyId, VolumeId};
use drover_core::model::volumes::backup::{BackupRecord, BackupSubject, Destination, Generation};
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::model::volumes::volume_transfer::Transfer;

/// Words that no state without a lost volume may have.
const HARMFUL: &[&str] = &["backups restore", "volumes import", "--force", "without the data"];

impl Cluster {
    /// `/db` runs on n1 with a volume, and n2 is empty. Then the `steps` happen.
    fn after(steps: &str) -> Self {
        let mut cluster = Self::new(&[]);
        cluster.join("n1", "n1");
        let data = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
        cluster.put("/db", |app| (app.instances, app.options.volumes) = (1, vec![data]));
        cluster.run(10);
        cluster.join("n2", "n2");
        for step in steps.split_whitespace() {
            cluster.take(step);
            cluster.run(1);
        }
        cluster
    }

    fn join(&mut self, id: &str, host: &str) {
        self.admit(id, host);
        let info = AgentInfo { abilities: Ability::names_of_this_release(), ..AgentInfo::clone(&self.state.agents[id].info) };
        self.apply(Command::AdmitAgent { info: Box::new(info), at: self.now.time });
    }

    fn change(&mut self, change: VolumeChange) {
        self.apply(Command::ChangeVolumes { change: Box::new(change), at: self.now.time });
    }

    fn list(&mut self, agent: &str, copies: Vec<Volume>) {
        self.change(VolumeChange::RecordListing { agent: AgentId::new(agent), copies, missing: Vec::new() });
    }

    fn take(&mut self, step: &str) {
        let (n1, n2, at) = (AgentId::new("n1"), AgentId::new("n2"), self.now.time);
        let volume = self.state.volumes.values().next().unwrap().clone();
        match step {
            "destination" => {
                let settings = SealedValue { key: SecretKeyId::new("k"), sealed: String::new(), is_binary: false };
                self.state.backups.destination =
                    Some(Destination { address: "/mnt".into(), key_id: "r".into(), settings, since: at }.into());
            }
            "backup" => {
                self.take("destination");
                let subject = BackupSubject::Instance { owner: volume.owner, instance: 0 };
                let record = BackupRecord { generations: vec![Generation { at, bytes: 1 }], ..BackupRecord::new(subject) };
                self.state.backups.records.insert(record.subject.key(), record);
            }
            "burn" => _ = self.cut.insert(n1),
            "burn-n2" => _ = self.cut.insert(n2),
            "wait" => self.run(40),
            "shut-down" => self.apply(Command::MarkAgentAbsent { agent: n1, absence: None, at }),
            "remove" => self.apply(Command::RemoveAgent { agent: n1, at }),
            "restore-masters" => {
                self.apply(Command::RecoverCluster { lost: Vec::new(), at });
                self.list("n2", Vec::new());
            }
            "n1-connects" => self.list("n1", Vec::new()),
            "new-n1" => {
                self.join("new", "n1");
                self.list("new", Vec::new());
            }
            "found" => self.list("n2", vec![Volume { id: VolumeId::new("older"), agent: n2, host: "n2".into(), ..volume }]),
            "restoring" => {
                let transfer = Transfer {
                    id: at.0.to_string(),
                    to: n2,
                    host: "n2".into(),
                    since: at,
                    is_first: false,
                    restore: None,
                    keeping: None,
                };
                self.change(VolumeChange::StartImport { volume: volume.id, transfer });
            }
            "restore" => {
                self.take("restoring");
                self.run(1);
                self.change(VolumeChange::Switch { transfer: at.0.to_string() });
            }
            _ => panic!("{step} is no step"),
        }
    }

    fn why(&self) -> String {
        why::of_app(&self.state, &self.queue, &self.state.apps["/db"], self.now.time, &mut None).summary
    }

    fn problems(&self) -> String {
        self.warnings().iter().map(text).collect()
    }
}

#[test]
fn no_state_of_a_recovery_gets_advice_that_loses_data() {
    let (restore, import) = ("with `drover backups restore /db:0`", "`drover volumes import /db:data:0 FILE");
    let rows: &[(&str, &[&str], &[&str])] = &[
        ("burn wait", &["which does not answer", "Start n1; if it is lost", import], &["backups", "--force", "nodes remove"]),
        ("backup burn wait", &["Start n1; if it is lost", restore], &["import", "--force", "nodes remove"]),
        ("backup burn shut-down wait", &["Start n1; if it is lost", restore], &["import", "--force", "nodes remove"]),
        ("burn wait remove wait", &["was removed", "volumes move", import, "--force"], &["backups"]),
        ("backup burn wait remove wait", &["was removed", "volumes move", restore], &["--force", "adopt"]),
        // The masters' backup can be older than the first one of the volume.
        ("destination burn restore-masters wait", &[restore, "that the masters do not know", import], &["--force"]),
        ("backup burn restore-masters", &["not connected since the masters were restored"], HARMFUL),
        (
            "backup burn restore-masters wait",
            &[restore, "The last backup that the masters know"],
            &["--force", "not connected"],
        ),
        (
            "backup burn wait new-n1",
            &["the former n1", "the new n1 has the former disk", restore],
            &["Start n1", "Remove the one"],
        ),
        ("backup burn restore-masters wait new-n1", &["the former n1", restore], &["Start n1", "Remove the one"]),
        ("backup burn wait restoring wait", &["is being imported"], HARMFUL),
        ("backup burn wait remove restoring wait", &["is being imported"], HARMFUL),
        ("backup burn restore-masters wait new-n1 restoring", &["is being imported"], HARMFUL),
        ("backup burn wait restore wait", &["its instance runs"], HARMFUL),
        ("backup burn wait restore remove wait", &["its instance runs"], HARMFUL),
        ("backup burn restore-masters wait new-n1 restore wait", &["its instance runs"], HARMFUL),
        ("backup burn restore-masters wait found", &["volumes adopt", "a backup may be newer than the copy"], &["--force"]),
        ("burn restore-masters wait found", &["volumes adopt"], HARMFUL),
        ("backup restore-masters n1-connects wait", &["its instance runs"], HARMFUL),
    ];
    let mut wrong = Vec::new();
    for (steps, true_words, false_words) in rows {
        let cluster = Cluster::after(steps);
        let (why, problems) = (cluster.why(), cluster.problems());
        let missing = true_words.iter().filter(|words| !why.contains(**words));
        let surplus = false_words.iter().filter(|words| why.contains(**words) || problems.contains(**words));
        wrong.extend(missing.chain(surplus).map(|words| format!("{steps}: {words:?}\n{why}\n{problems}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_node_is_only_to_be_removed_if_it_has_no_volume() {
    for (steps, expected) in [
        ("burn wait", "Tasks that need its 1 volume wait"),
        ("burn shut-down", "\ndrover volumes list --node n1\n"),
        ("burn wait new-n1", "\ndrover volumes list --node n1\n"),
        ("burn shut-down restore", "\ndrover nodes remove n1 "),
        ("burn wait new-n1 restore", "\ndrover nodes remove n1 "),
    ] {
        let problems = Cluster::after(steps).problems();
        assert!(problems.contains(expected), "{steps}: {problems}");
    }
}

#[test]
fn restored_masters_count_nothing_as_up_that_they_have_not_heard_from() {
    for (steps, up, awaited, running, codes) in [
        ("burn restore-masters", 1, 1, 0, &["nodes_awaited"][..]),
        ("burn restore-masters wait", 1, 0, 0, &["app_down", "node_lost"]),
        ("restore-masters n1-connects", 2, 0, 1, &[]),
    ] {
        let cluster = Cluster::after(steps);
        let status = summary(&cluster.state, &mut TaskIndex::default(), &cluster.queue, Problems::default(), cluster.now.time);
        assert_eq!((status.agents.up, status.agents.awaited, status.tasks.awaited), (up, awaited, awaited), "{steps}");
        let instances = status.apps.instances.unwrap().up;
        assert_eq!([status.tasks.running, status.apps.healthy, instances], [running; 3], "{steps}");
        assert_eq!(status.warnings.iter().filter_map(|warning| warning.code.as_deref()).collect::<Vec<_>>(), codes, "{steps}");
    }
}

#[test]
fn copies_that_pile_up_are_a_problem_unless_one_may_be_needed() {
    for (steps, is_problem) in [
        ("restore restore", false),
        ("restore restore restore", true),
        ("restore restore restore remove", false),
        ("restore restore restore burn-n2 wait", false),
        ("restore restore restore restore-masters found", false),
    ] {
        let problems = Cluster::after(steps).problems();
        assert_eq!(problems.contains("volume /db:data:0 has 3 superseded copies"), is_problem, "{steps}: {problems}");
    }
}

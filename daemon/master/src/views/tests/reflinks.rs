//! Which apps miss the reflinks of their node.

use super::with_database;
use crate::views::reflinks::{missed_by_backups, needed_on};
use drover_core::model::apps::app::App;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::cluster::reflinks::REFLINKS;
use drover_core::model::ids::AppId;
use drover_core::model::time::Millis;
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::model::volumes::backup::{BackupFailure, BackupRecord};
use drover_core::model::volumes::volume::VolumeOwner;

#[test]
fn an_app_needs_reflinks_for_its_copies_and_after_a_backup_that_has_missed_them() {
    let too_slow = "the freeze is too long; keep volumes on XFS or Btrfs";
    type Edit = fn(&mut App);
    let cases: [(Edit, &str, bool, bool); 5] = [
        (|_| {}, "the destination is full", false, false),
        (|_| {}, too_slow, true, true),
        (|app| app.backup.command = Some("dump".into()), too_slow, false, false),
        (|app| app.rollout.keep_data = Some(Millis(1000)), "", true, false),
        (|app| app.rollout.keep_data = Some(Millis(0)), "", false, false),
    ];
    for (number, (edit, why, is_needed, is_by_backups)) in cases.into_iter().enumerate() {
        let mut cluster = with_database();
        cluster.put("/db", edit);
        let id = AppId::parse("/db").unwrap();
        let subject = BackupSubject::Instance { owner: VolumeOwner::App(id.clone()), instance: 0 };
        let failure = Some(BackupFailure::after(None, cluster.now.time, why.to_owned()));
        cluster.state.backups.records.insert(subject.key(), BackupRecord { failure, ..BackupRecord::new(subject) });
        let (state, node) = (&cluster.state, AgentInfo::clone(&cluster.state.agents["n1"].info));
        assert_eq!(needed_on(state, &node) == ["/db"], is_needed, "{number}");
        assert_eq!(missed_by_backups(state, &state.apps[&id].app) == ["n1"], is_by_backups, "{number}");
        assert!(needed_on(state, &AgentInfo { abilities: [REFLINKS.to_owned()].into(), ..node }).is_empty());
    }
}

//! Changes of the membership, and recovery after the loss of masters.

use drover_consensus::{Member, MemberRole, Settings};
use drover_core::model::cluster::join_token::NodeRole;
use drover_core::model::time::Timestamp;
use drover_core::state::Command;
use drover_pki::Role;
use drover_pki::backup::{self, Backup};
use drover_transport::join::{JoinError, JoinOptions, join};
use http_body_util::BodyExt;
use serde_json::json;

use super::{Machine, SETTINGS, leader, soon, three, weight};

/// Waits until a master lists the member `name` with a status for which `wanted` returns true.
async fn sees(machine: &Machine, name: &str, wanted: impl Fn(&Member) -> bool) -> Member {
    let look = async {
        loop {
            if let Some(member) = machine.consensus().members().into_iter().find(|member| member.name == name && wanted(member))
            {
                return member;
            }
            tokio::time::sleep(SETTINGS.heartbeat_interval).await;
        }
    };
    soon(&format!("{name} is seen as wanted"), look).await
}

fn has_reason(member: &Member) -> bool {
    member.reason.is_some()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_master_gets_no_vote_and_can_be_removed() {
    let first = Machine::bootstrap("n1", SETTINGS).await;
    // Removed masters are recorded since version 3.
    first.consensus().raise_version(None, None, Timestamp(0)).await.unwrap();
    let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 4).await;
    // There is no listener on these ports.
    let closed = Machine::join_at(&first, &token, "n2", |_| "127.0.0.1:1".to_owned()).await;
    let mut unknown = Machine::join_at(&first, &token, "n3", |_| "127.0.0.1:2".to_owned()).await;
    // A join with an unknown host name is rejected. The name may become unknown later: names in `.invalid` do not exist.
    unknown.stop().await;
    unknown.credentials().update_identity(|identity| identity.advertise = Some("n3.invalid:7071".to_owned())).unwrap();
    unknown.start().await.unwrap();
    for (machine, expected) in [(&closed, "127.0.0.1:1 cannot be reached"), (&unknown, "n3.invalid:7071")] {
        let name = machine.consensus().local_master().name.clone();
        // Both the leader and the master itself list the reason.
        for observer in [&first, machine] {
            let member =
                sees(observer, &name, |member| member.reason.as_ref().is_some_and(|reason| reason.contains(expected))).await;
            assert_eq!(member.role, MemberRole::Learner, "{member:?}");
        }
    }
    first.consensus().propose(weight(1)).await.unwrap();

    // They delay no commit, and another master may take their name.
    let third = Machine::join(&first, &token, "n4").await;
    let second = Machine::join(&first, &token, "n2").await;
    let mut names: Vec<_> = first.consensus().members().into_iter().map(|member| (member.name, member.role)).collect();
    names.sort_by(|a, b| a.0.cmp(&b.0));
    let (leader, voter, learner) = (MemberRole::Leader, MemberRole::Follower, MemberRole::Learner);
    let expected = [("n1", leader), ("n2", voter), ("n3", learner), ("n4", voter)].map(|(name, role)| (name.to_owned(), role));
    assert_eq!(names, expected);

    first.consensus().remove_master("n3", "root").await.unwrap();
    let mut removed = unknown.consensus().removed();
    soon("it notices its removal", removed.wait_for(|removed| *removed)).await.unwrap();
    assert!(first.consensus().members().iter().all(|member| member.name != "n3"));
    drop((second, third));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_with_an_unknown_host_name_is_rejected_and_uses_no_token() {
    let first = Machine::bootstrap("n1", SETTINGS).await;
    let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let (place, through) = (tempfile::tempdir().unwrap(), first.address.to_string());
    let options = JoinOptions { data_dir: place.path(), role: Role::Master, name: "n2", advertise: Some("n2.invalid:7071") };
    let refused = soon("an answer", join(&token, &through, options)).await.unwrap_err();
    assert!(
        matches!(&refused, JoinError::Rejected { why, remedy: Some(_), .. } if why.contains("n2.invalid:7071")),
        "{refused:?}"
    );
    assert_eq!(first.consensus().members().len(), 1);
    Machine::join(&first, &token, "n2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_keeps_its_address_if_it_does_not_respond_at_the_new_one() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let moving = (leading + 1) % 3;
    let (name, before) = (machines[moving].consensus().local_master().name.clone(), machines[moving].address.to_string());
    machines[moving].stop().await;
    machines[moving].credentials().update_identity(|identity| identity.advertise = Some("127.0.0.1:1".to_owned())).unwrap();
    machines[moving].start().await.unwrap();
    let member = sees(&machines[moving], &name, has_reason).await;
    assert!(member.reason.as_ref().unwrap().contains("does not answer at its new address"), "{member:?}");
    assert_eq!(sees(&machines[leading], &name, |_| true).await.address, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joint_membership_is_completed_by_the_next_leader() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let (next, third) = ((leading + 1) % 3, (leading + 2) % 3);
    let index = machines[leading].consensus().propose(weight(1)).await.unwrap();
    machines[next].has_applied(index).await;
    let (term, gone, index) = machines[next].consensus().log_end().unwrap();
    let members = machines[next].consensus().members();
    for at in [third, leading] {
        machines[at].stop().await;
    }
    // The last message of the leader: the first of the two steps in which an earlier release removes a voter.
    let all: Vec<u64> = members.iter().map(|member| member.id).collect();
    let rest: Vec<u64> = all.iter().copied().filter(|id| *id != gone).collect();
    let node = |member: &Member| (member.id.to_string(), json!({"name": member.name, "address": member.address}));
    let joint = json!({"configs": [all, rest], "nodes": members.iter().map(node).collect::<serde_json::Map<_, _>>()});
    let leader_id = json!({"term": term, "node_id": gone});
    let message = json!({
        "vote": {"leader_id": leader_id, "committed": true},
        "prev_log_id": {"leader_id": leader_id, "index": index},
        "entries": [{"log_id": {"leader_id": leader_id, "index": index + 1}, "payload": {"Membership": joint}}],
        "leader_commit": null,
    });
    let request = hyper::Request::post("/raft/v1/append").body(drover_transport::client::full(message.to_string())).unwrap();
    soon("a response", machines[next].client(&machines[leading].credentials()).call(request, 1 << 16)).await.unwrap();
    soon("the first step", machines[next].members_are(|_| machines[next].consensus().metrics().is_joint)).await;

    machines[third].start().await.unwrap();
    let is_gone = |members: &[Member]| members.len() == 2 && members.iter().all(|member| member.id != gone);
    for at in [next, third] {
        soon("the second step", machines[at].members_are(is_gone)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_removal_is_completed_by_the_leader() {
    let machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let gone = machines[(leading + 1) % 3].consensus().local_master().id;
    let consensus = machines[leading].consensus();
    consensus.raise_version(None, None, Timestamp(0)).await.unwrap();
    // As if a leader had failed after it revoked the certificate: the removed master is still a voter.
    consensus.propose(Command::RevokeNode { id: gone.to_string(), master: None, at: Timestamp(0) }).await.unwrap();
    let is_gone = |members: &[Member]| members.len() == 2 && members.iter().all(|member| member.id != gone);
    soon("the second step", machines[leading].members_are(is_gone)).await;
}

/// With one thread, openraft's task only runs while the start waits for something.
#[tokio::test]
async fn a_master_knows_the_members_when_it_has_started() {
    let first = Machine::bootstrap("n1", SETTINGS).await;
    let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let mut second = Machine::join(&first, &token, "n2").await;
    second.votes().await;
    second.stop().await;
    second.start().await.unwrap();
    assert_eq!(second.consensus().members().len(), 2, "it would ask to be added again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_master_starts_no_elections() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let gone = (leading + 1) % 3;
    let name = machines[gone].consensus().local_master().name.clone();
    machines[gone].stop().await;
    machines[leading].consensus().remove_master(&name, "root").await.unwrap();
    let term = machines[leading].consensus().metrics().term;
    machines[gone].start().await.unwrap();
    let mut removed = machines[gone].consensus().removed();
    soon("it notices its removal", removed.wait_for(|removed| *removed)).await.unwrap();
    // A request for votes may be in progress. Then time has to pass, to see that there is no other one: it would fail now.
    tokio::time::sleep(SETTINGS.election_timeout * 2).await;
    assert_eq!(machines[leading].consensus().metrics().term, term, "it disturbed the others");
    // On a busy machine, its last request to one of the two may have timed out.
    let others = [leading, (leading + 2) % 3].map(|at| (at, machines[at].consensus().local_master().id));
    let (at, other) = others.into_iter().find(|(_, id)| !machines[gone].consensus().is_unreachable(*id)).unwrap();
    machines[at].stop().await;
    tokio::time::sleep(SETTINGS.election_timeout * 4).await;
    assert!(!machines[gone].consensus().is_unreachable(other), "it has asked for votes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_candidate_with_a_newer_log_is_not_rejected_as_removed() {
    let machine = Machine::bootstrap("n1", SETTINGS).await;
    for at in 0..20 {
        machine.consensus().propose(weight(at)).await.unwrap();
    }
    // This master is unknown here, as if it had been added by a leader whose entries have not been replicated yet.
    let token = machine.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let place = tempfile::tempdir().unwrap();
    let options = JoinOptions { data_dir: place.path(), role: Role::Master, name: "n2", advertise: Some("127.0.0.1:1") };
    let id = join(&token, &machine.address.to_string(), options).await.unwrap().master_id().unwrap();
    let client = machine.client(&drover_pki::Credentials::load(place.path(), Role::Master).unwrap());
    let ask = async |term: u64, index: u64| {
        let leader = format!(r#"{{"term":{term},"node_id":{id}}}"#);
        let message = format!(
            r#"{{"vote":{{"leader_id":{leader},"committed":false}},"last_log_id":{{"leader_id":{leader},"index":{index}}}}}"#
        );
        let request = hyper::Request::post("/raft/v1/vote").body(drover_transport::client::full(message)).unwrap();
        soon("a response", client.call(request, 1 << 16)).await.unwrap().status().as_u16()
    };
    assert_eq!(ask(0, 3).await, 410, "an older log");
    assert_eq!(ask(9, 3).await, 200, "the log with the later term is newer, even if it is shorter");
}

fn request_recovery(machine: &Machine, alone: bool) {
    std::fs::write(machine.raft_dir().join("recover"), format!(r#"{{"alone":{alone}}}"#)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_master_is_the_only_member_and_rejects_the_others() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    for at in 0..20 {
        machines[leading].consensus().propose(weight(at)).await.unwrap();
    }
    let before = machines[leading].state();
    for machine in &mut machines {
        machine.stop().await;
    }
    request_recovery(&machines[leading], true);
    machines[leading].start().await.unwrap();
    machines[leading].leads().await;
    let consensus = machines[leading].consensus().clone();
    let after = machines[leading].state();
    assert_eq!((&after.roles, after.removed.len(), after.version.0), (&before.roles, 2, 8), "a recovery needs version 8");
    consensus.propose(weight(1)).await.unwrap();
    assert_eq!(consensus.members().len(), 1);

    // The other two are a majority of the old membership.
    let others: Vec<usize> = (0..3).filter(|at| *at != leading).collect();
    for at in &others {
        machines[*at].start().await.unwrap();
    }
    let removed = others.iter().map(|at| {
        let mut removed = machines[*at].consensus().removed();
        Box::pin(async move { removed.wait_for(|removed| *removed).await.map(|_| *at) })
    });
    // The one that becomes their leader sends messages to the third, which rejects it.
    let removed = soon("one of them notices its removal", futures_util::future::select_all(removed)).await.0.unwrap();
    let mut leadership = machines[removed].consensus().leadership();
    soon("it steps down", leadership.wait_for(|leadership| !leadership.is_me)).await.unwrap();
    machines[leading].leads().await;

    // The recovered master can restart, and new masters can join.
    machines[leading].stop().await;
    machines[leading].start().await.unwrap();
    machines[leading].leads().await;
    let token = machines[leading].token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let fourth = Machine::join(&machines[leading], &token, "n4").await;
    fourth.has_applied(machines[leading].consensus().propose(weight(2)).await.unwrap()).await;
    assert_eq!(fourth.state(), machines[leading].state(), "the changes of the recovery are replicated");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_requested_recovery_is_cancelled_when_there_is_a_leader() {
    let mut machines = three(SETTINGS).await;
    leader(&machines).await;
    for machine in &mut machines[1..] {
        machine.stop().await;
    }
    let mut leadership = machines[0].consensus().leadership();
    soon("there is no leader", leadership.wait_for(|leadership| leadership.leader.is_none())).await.unwrap();
    request_recovery(&machines[0], true);
    for machine in &mut machines[1..] {
        machine.start().await.unwrap();
    }
    soon("there is a leader", leadership.wait_for(|leadership| leadership.leader.is_some())).await.unwrap();
    let request = machines[0].raft_dir().join("recover");
    let is_gone = async {
        while request.exists() {
            tokio::time::sleep(SETTINGS.heartbeat_interval).await;
        }
    };
    soon("the request is removed", is_gone).await;
    machines[0].stop().await;
    machines[0].start().await.unwrap();
    machines[0].votes().await;
    assert_eq!(machines[0].consensus().members().len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_without_a_part_of_the_log_is_not_recovered() {
    let mut machine = Machine::bootstrap("n1", Settings { snapshot_every: 100, ..SETTINGS }).await;
    let snapshot = machine.raft_dir().join("snapshot");
    machine.consensus().propose(weight(1)).await.unwrap();
    soon("a snapshot", machine.consensus().backup()).await.unwrap();
    let early = std::fs::read(&snapshot).unwrap();
    super::links::has_purged(std::slice::from_ref(&machine), 100).await;
    machine.stop().await;
    // A copy that is made file by file while the master runs may look like this.
    std::fs::write(&snapshot, early).unwrap();
    request_recovery(&machine, true);
    let error = machine.start().await.unwrap_err().to_string();
    assert!(error.contains("part of the state is missing"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_restored_from_a_backup() {
    back_up_and_restore(Machine::bootstrap("n1", SETTINGS).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_needs_no_space_on_the_disk() {
    let machine = Machine::bootstrap("n1", SETTINGS).await;
    // The last snapshot is a sparse file as large as the disk, so the next one would not fit.
    let size = drover_consensus::Space::of(&machine.raft_dir()).unwrap().total_bytes;
    std::fs::File::create(machine.raft_dir().join("snapshot")).unwrap().set_len(size).unwrap();
    back_up_and_restore(machine).await;
}

async fn back_up_and_restore(mut first: Machine) {
    for at in 0..20 {
        first.consensus().propose(weight(at)).await.unwrap();
    }
    let (before, former) = (first.state(), first.consensus().local_master().id.to_string());
    let snapshot = first.consensus().backup().await.unwrap().1.collect().await.unwrap().to_bytes();
    let file = first.data_dir.path().join("backup");
    backup::write(&file, &first.credentials(), &snapshot).unwrap();
    first.consensus().propose(weight(21)).await.unwrap();
    first.stop().await;

    let mut second = Machine::new(SETTINGS);
    let restored = Backup::read(&file).unwrap().restore(second.data_dir.path(), "n1", &second.address.to_string());
    restored.unwrap();
    second.start().await.unwrap();
    second.leads().await;
    let after = second.state();
    assert_eq!((&after.roles, after.removed.keys().collect::<Vec<_>>()), (&before.roles, vec![&former]));
    let token = second.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let third = Machine::join(&second, &token, "n2").await;
    third.has_applied(second.consensus().propose(weight(2)).await.unwrap()).await;
    assert_eq!(third.state(), second.state());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_keeps_five_snapshots_of_different_states() {
    use std::time::Duration;
    let machine = Machine::bootstrap("n1", SETTINGS).await;
    let directory = machine.data_dir.path().join("snapshots");
    let save = async |interval| {
        crate::work::backups::local::save_if_due(machine.consensus(), &machine.credentials(), &directory, interval)
            .await
            .unwrap();
        directory.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect::<std::collections::BTreeSet<_>>()
    };
    let mut files = save(Duration::MAX).await;
    for at in 1..8 {
        machine.consensus().propose(weight(at)).await.unwrap();
        assert_eq!(save(Duration::MAX).await, files, "the last one is recent");
        let newer = save(Duration::ZERO).await;
        assert_eq!((newer.len(), newer.difference(&files).count()), ((at as usize + 1).min(5), 1));
        files = save(Duration::ZERO).await;
        assert_eq!(files, newer, "nothing has changed");
    }
    files.iter().for_each(|file| _ = Backup::read(file).unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_directory_has_to_be_accepted() {
    let mut machine = Machine::bootstrap("n1", SETTINGS).await;
    machine.consensus().propose(weight(7)).await.unwrap();
    let before = machine.state();
    machine.stop().await;
    let (dir, aside) = (machine.raft_dir(), machine.data_dir.path().join("aside"));
    std::fs::rename(&dir, &aside).unwrap();
    std::fs::create_dir(&dir).unwrap();
    for file in std::fs::read_dir(&aside).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), dir.join(file.file_name())).unwrap();
    }
    let error = machine.start().await.unwrap_err().to_string();
    assert!(error.contains("is a copy") && error.contains("drover cluster recover"), "{error}");
    request_recovery(&machine, false);
    machine.start().await.unwrap();
    machine.leads().await;
    assert_eq!(machine.state(), before);
    machine.stop().await;
    machine.start().await.unwrap();
}

//! Consensus among several masters that run the cluster listener.

use std::sync::Arc;
use std::time::Duration;

use drover_consensus::{
    Consensus, Member, MemberRole, MembershipError, ProposeError, RaiseError, ReadIndexError, Settings, StartError, StoreError,
    SupportedVersion,
};
use drover_core::model::cluster::join_token::NodeRole;
use drover_core::model::ids::TaskId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterVersion, Command, Rejection, STATE_VERSION};
use drover_pki::Role;
use drover_transport::join::{JoinOptions, join};

use super::links::has_purged;
use super::{Machine, SETTINGS, leader, soon, three, weight};

fn impossible() -> Command {
    Command::KillTask { task: TaskId::new("there-is-none"), why: "a test".into(), at: Timestamp(0) }
}

/// Waits until all masters have applied an entry, and checks that their states are equal.
async fn agree(machines: &[Machine], index: u64) {
    for machine in machines {
        machine.has_applied(index).await;
    }
    for machine in &machines[1..] {
        assert_eq!(machine.state(), machines[0].state());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_survive_a_restart_of_the_leader_and_of_all_masters() {
    let mut machines = three(SETTINGS).await;
    let first = leader(&machines).await;
    let index = machines[first].consensus().propose(weight(1)).await.unwrap();
    agree(&machines, index).await;

    machines[first].stop().await;
    let second = leader(&machines).await;
    assert_ne!(second, first);
    let index = machines[second].consensus().propose(weight(2)).await.unwrap();
    machines[first].start().await.unwrap();
    agree(&machines, index).await;

    let before = machines[0].state();
    for machine in &mut machines {
        machine.stop().await;
    }
    for machine in &mut machines {
        machine.start().await.unwrap();
    }
    let third = leader(&machines).await;
    assert_eq!(machines[third].state(), before, "a leader has everything that was acknowledged");
    let index = machines[third].consensus().propose(weight(3)).await.unwrap();
    agree(&machines, index).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_entries_do_not_fill_the_disk_before_there_is_a_snapshot() {
    let machine = Machine::bootstrap("n1", Settings { snapshot_every_bytes: 1 << 20, ..SETTINGS }).await;
    let long = Command::KillTask { task: TaskId::new("there-is-none"), why: "x".repeat(100 << 10), at: Timestamp(0) };
    let consensus = machine.consensus();
    for _ in 0..20 {
        consensus.propose(long.clone()).await.unwrap_err();
    }
    soon("a snapshot", async {
        while consensus.metrics().snapshot_index.is_none() {
            tokio::time::sleep(SETTINGS.heartbeat_interval).await;
        }
    })
    .await;
    assert!(consensus.metrics().last_log_index.unwrap() < 100, "otherwise this test shows nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_restarts_leads_in_a_new_term_and_has_what_it_acknowledged() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let term = machines[leading].consensus().metrics().term;
    for at in 0..50 {
        machines[leading].consensus().propose(weight(at)).await.unwrap();
    }
    // Only one follower returns, and it has missed an entry, so it cannot be elected.
    let (behind, absent) = ((leading + 1) % 3, (leading + 2) % 3);
    machines[behind].stop().await;
    let index = machines[leading].consensus().propose(weight(50)).await.unwrap();
    machines[absent].stop().await;
    machines[leading].stop().await;
    machines[leading].start().await.unwrap();
    machines[behind].start().await.unwrap();
    machines[leading].leads().await;
    let consensus = machines[leading].consensus();
    let applied = *consensus.applied().borrow();
    assert!(consensus.leadership().borrow().term > term);
    assert!(applied >= index, "it leads with entries up to {applied}, and acknowledged {index}");
    let confirmed = consensus.read_index().await.unwrap();
    assert!(confirmed >= index, "confirmed up to {confirmed}, acknowledged up to {index}");
}

/// With five masters, the votes of the old leader and of one follower are no majority.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_hands_over_in_one_election_and_commits_the_writes_in_progress() {
    // Long enough that no master starts an election by itself.
    let settings =
        Settings { heartbeat_interval: Duration::from_millis(500), election_timeout: Duration::from_secs(3), ..SETTINGS };
    let mut machines = three(settings).await;
    let token = machines[0].token(NodeRole::Master, Timestamp(i64::MAX), 2).await;
    for name in ["n4", "n5"] {
        machines.push(Machine::join(&machines[0], &token, name).await);
    }
    for _ in 0..2 {
        let old = machines[leader(&machines).await].consensus();
        let (term, mut leadership, write) = (old.metrics().term, old.leadership(), old.write_in_progress());
        let late = async {
            leadership.wait_for(|now| !now.is_me).await.map(drop).unwrap();
            old.read_index().await.unwrap();
            let queued: Vec<_> = (0..1000).map(|at| old.submit(vec![weight(at)])).collect();
            drop(write);
            queued
        };
        let ((), queued) = tokio::join!(old.hand_over(), late);
        let known = old.leadership().borrow().clone();
        assert!(!known.is_me && known.leader.is_some() && known.term == term + 1, "after term {term}: {known:?}");
        for proposal in queued {
            proposal.results().await.remove(0).unwrap();
        }
    }
    let index = machines[leader(&machines).await].consensus().propose(weight(1)).await.unwrap();
    agree(&machines, index).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_a_successor_leads_again() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let others = [(leading + 1) % 3, (leading + 2) % 3];
    for at in others {
        machines[at].stop().await;
    }
    soon("it gives up", machines[leading].consensus().hand_over()).await;
    machines[others[0]].start().await.unwrap();
    // Its log is longer, so no other master can be elected.
    leader(&machines).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_names_the_leader_and_a_minority_commits_nothing() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let leading_me = machines[leading].consensus().local_master().clone();
    let other = (leading + 1) % 3;
    let follower = machines[other].consensus();
    soon("the follower knows the leader", follower.leadership().wait_for(|leadership| leadership.leader.is_some()))
        .await
        .unwrap();
    let not_leader = ProposeError::NotLeader { leader: Some(leading_me.clone()) };
    assert_eq!(follower.propose(weight(1)).await, Err(not_leader));
    assert_eq!(follower.read_index().await, Err(ReadIndexError::NotLeader { leader: Some(leading_me) }));
    assert!(machines[leading].consensus().read_index().await.is_ok());

    for at in [(leading + 1) % 3, (leading + 2) % 3] {
        machines[at].stop().await;
    }
    assert_eq!(machines[leading].consensus().read_index().await, Err(ReadIndexError::NoQuorum));
    let mut leadership = machines[leading].consensus().leadership();
    let stepped_down = leadership.wait_for(|leadership| !leadership.is_me);
    soon("a leader without followers steps down", stepped_down).await.unwrap();
    let (late, index) = {
        let consensus = machines[leading].consensus().clone();
        let late = tokio::spawn(async move { consensus.propose(weight(2)).await });
        machines[other].start().await.unwrap();
        // Either master may lead now.
        let leading = leader(&machines).await;
        (late, soon("a write", machines[leading].consensus().propose(weight(3))).await)
    };
    // A proposal without a majority may be applied or not. Its caller must not get an error that excludes it.
    let late = soon("a response", late).await.unwrap();
    assert!(
        !matches!(late, Err(ProposeError::Rejected(_) | ProposeError::TooBusy | ProposeError::TooLarge { .. })),
        "{late:?}"
    );
    if let Ok(index) = index {
        machines[leading].has_applied(index).await;
        machines[other].has_applied(index).await;
    }
}

/// In a later term it would depose the leader when it returns.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_without_a_majority_has_no_leader_and_stays_in_its_term() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let index = machines[leading].consensus().propose(weight(1)).await.unwrap();
    agree(&machines, index).await;
    let left = (leading + 1) % 3;
    let (term, leader) = (machines[leading].consensus().metrics().term, machines[leading].consensus().local_master().id);
    for at in [leading, (leading + 2) % 3] {
        machines[at].stop().await;
    }
    let consensus = machines[left].consensus();
    soon("no leader", consensus.leadership().wait_for(|now| now.leader.is_none())).await.map(drop).unwrap();
    assert!(consensus.members().iter().all(|member| member.role != MemberRole::Leader));
    // It has tried to reach both others, which a follower only does for votes.
    let others = [leading, (leading + 2) % 3].map(|at| machines[at].credentials().identity.master_id().unwrap());
    soon("it asks for votes", machines[left].members_are(|_| others.iter().all(|id| consensus.is_unreachable(*id)))).await;
    assert_eq!(consensus.metrics().term, term);
    let end = consensus.log_end().unwrap();
    assert_eq!((end.0, end.1), (term, leader));
    assert!(end.2 >= index);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_caller_gets_the_results_of_its_own_commands() {
    let machine = Arc::new(Machine::bootstrap("n1", SETTINGS).await);
    let before = machine.consensus().metrics().last_log_index.unwrap();
    let callers: Vec<_> = (0..100u64)
        .map(|caller| {
            let machine = machine.clone();
            tokio::spawn(async move {
                for round in 0..10 {
                    let commands = vec![weight(caller), impossible(), weight(caller + round)];
                    let results = machine.consensus().propose_all(commands).await;
                    let index = *results[0].as_ref().unwrap();
                    assert_eq!(results[2], Ok(index), "a group is in one entry");
                    assert!(matches!(&results[1], Err(ProposeError::Rejected(Rejection::NotFound(_)))), "{:?}", results[1]);
                }
            })
        })
        .collect();
    for caller in callers {
        soon("all results", caller).await.unwrap();
    }
    let entries = machine.consensus().metrics().last_log_index.unwrap() - before;
    assert!(entries <= 500, "1000 proposals took {entries} entries");
    assert_eq!(machine.consensus().propose_all(Vec::new()).await, []);
    let large = Command::KillTask { task: TaskId::new("t"), why: "x".repeat(20 << 20), at: Timestamp(0) };
    assert!(matches!(machine.consensus().propose(large).await, Err(ProposeError::TooLarge { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_far_behind_gets_a_snapshot() {
    let settings = Settings { snapshot_every: 50, ..SETTINGS };
    let mut machines = three(settings).await;
    let leading = leader(&machines).await;
    let absent = (leading + 1) % 3;
    let seen = *machines[absent].consensus().applied().borrow();
    machines[absent].stop().await;
    for at in 0..300 {
        machines[leading].consensus().propose(weight(at)).await.unwrap();
    }
    has_purged(&machines, seen).await;
    let index = machines[leading].consensus().propose(weight(1)).await.unwrap();

    machines[absent].start().await.unwrap();
    agree(&machines, index).await;
    let mut follower = machines[absent].consensus().events().subscribe_after(seen);
    assert!(follower.try_next().is_err(), "the events that a snapshot skips are missing");

    // The master starts from the snapshot, and gets the entries after it.
    machines[absent].stop().await;
    let index = machines[leading].consensus().propose(weight(7)).await.unwrap();
    machines[absent].start().await.unwrap();
    agree(&machines, index).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn masters_are_added_and_removed_while_the_cluster_runs() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let names: Vec<String> = machines.iter().map(|machine| machine.consensus().local_master().name.clone()).collect();
    let gone = (leading + 1) % 3;
    let consensus = machines[leading].consensus().clone();
    assert_eq!(consensus.remove_master("nobody", "root").await, Err(MembershipError::Unknown("nobody".into())));
    let me = consensus.local_master().clone();
    let taken = consensus.add_master(1, &me.name, "elsewhere:1", STATE_VERSION).await;
    assert!(matches!(taken, Err(MembershipError::Conflict { .. })), "{taken:?}");

    consensus.remove_master(&names[gone], "root").await.unwrap();
    let members: Vec<_> = consensus.members().into_iter().map(|member| member.name).collect();
    assert_eq!(members.len(), 2);
    assert!(!members.contains(&names[gone]));
    let mut removed = machines[gone].consensus().removed();
    soon("a removed master notices it", removed.wait_for(|removed| *removed)).await.unwrap();
    // It does not become a member again by itself…
    machines[gone].stop().await;
    machines[gone].start().await.unwrap();
    let mut removed = machines[gone].consensus().removed();
    soon("a removed master notices it after a restart", removed.wait_for(|removed| *removed)).await.unwrap();
    assert_eq!(consensus.members().len(), 2);
    // …and its machine can join with a new token, as another master.
    let old = machines.remove(gone);
    let token = machines.iter().find(|machine| machine.consensus().local_master() == &me).unwrap();
    let token = token.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let again = Machine::join(&machines[0], &token, &names[gone]).await;
    drop(old);
    machines.push(again);
    let index = consensus.propose(weight(1)).await.unwrap();
    agree(&machines, index).await;

    // The leader can be removed too.
    let leading = leader(&machines).await;
    let name = machines[leading].consensus().local_master().name.clone();
    machines[leading].consensus().remove_master(&name, "root").await.unwrap();
    let mut former = machines.remove(leading);
    former.stop().await;
    let leading = leader(&machines).await;
    let index = machines[leading].consensus().propose(weight(2)).await.unwrap();
    agree(&machines, index).await;
    // With one of two masters stopped, the other one cannot be removed.
    machines[1 - leading].stop().await;
    let survivor = machines[leading].consensus();
    let alone = machines[leading].consensus().local_master().name.clone();
    let timeout = SETTINGS.election_timeout * 2;
    soon("the other one counts as unreachable", async {
        let is_unreachable = |member: Member| member.seen_ago_ms.is_some_and(|ago| u128::from(ago) > timeout.as_millis());
        while !survivor.members().into_iter().any(is_unreachable) {
            tokio::time::sleep(SETTINGS.heartbeat_interval).await;
        }
    })
    .await;
    assert_eq!(survivor.remove_master(&alone, "root").await, Err(MembershipError::NoMajority { voters: 1, reachable: 0 }));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_without_a_leader_waits_for_the_next_one() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let token = machines[leading].token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    let (follower, stopped) = ((leading + 1) % 3, (leading + 2) % 3);
    machines[leading].stop().await;
    machines[stopped].stop().await;
    let mut leadership = machines[follower].consensus().leadership();
    soon("there is no leader", leadership.wait_for(|leadership| leadership.leader.is_none())).await.unwrap();
    let (place, address) = (tempfile::tempdir().unwrap(), machines[follower].address.to_string());
    let options = JoinOptions { data_dir: place.path(), role: Role::Agent, name: "a1", advertise: None };
    let (identity, started) = tokio::join!(join(&token, &address, options), machines[stopped].start());
    started.unwrap();
    let identity = identity.unwrap();
    assert_eq!(identity.name, "a1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_may_change_its_address() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    for moving in [(leading + 1) % 3, leading] {
        machines[moving].stop().await;
        machines[moving].change_address();
        machines[moving].start().await.unwrap();
        let address = machines[moving].address.to_string();
        let knows = |members: &[Member]| members.iter().any(|member| member.address == address);
        for machine in &machines {
            soon("all know the new address", machine.members_are(knows)).await;
        }
    }
    let leading = leader(&machines).await;
    let index = machines[leading].consensus().propose(weight(1)).await.unwrap();
    agree(&machines, index).await;

    let mut alone = Machine::bootstrap("n1", SETTINGS).await;
    alone.stop().await;
    alone.change_address();
    alone.start().await.unwrap();
    let address = alone.address.to_string();
    soon("the only master moved", alone.members_are(|members| members[0].address == address)).await;
}

/// The first master has no majority without the second, which cannot be elected with its shorter log.
#[tokio::test(flavor = "multi_thread")]
async fn the_follower_of_two_masters_may_change_its_address() {
    for is_restarted in [false, true] {
        let mut first =
            Machine::bootstrap("n1", Settings { election_timeout: SETTINGS.election_timeout * 3, ..SETTINGS }).await;
        let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
        let mut second = Machine::join(&first, &token, "n2").await;
        first.consensus().propose(weight(1)).await.unwrap();
        second.stop().await;
        let end = first.consensus().log_end();
        let _proposal = first.consensus().submit(vec![weight(2)]);
        soon("a longer log", first.members_are(|_| first.consensus().log_end() > end)).await;
        soon("no majority", first.consensus().leadership().wait_for(|now| !now.is_me)).await.map(drop).unwrap();
        if is_restarted {
            first.stop().await;
            first.start().await.unwrap();
        }

        second.change_address();
        second.start().await.unwrap();
        let address = second.address.to_string();
        soon("the new address", second.members_are(|members| members.iter().any(|member| member.address == address))).await;
    }
}

/// openraft would refuse it, and the leader's loop would take that for the loss of the leadership.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_waits_for_a_majority_that_returns() {
    let first = Machine::bootstrap("n1", SETTINGS).await;
    let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
    let mut second = Machine::join(&first, &token, "n2").await;
    first.consensus().propose(weight(1)).await.unwrap();
    let term = first.consensus().metrics().term;
    second.stop().await;
    soon("no majority", first.consensus().leadership().wait_for(|now| !now.is_me)).await.map(drop).unwrap();
    let proposal = first.consensus().submit(vec![weight(2)]);
    second.start().await.unwrap();
    // The other master may be elected before the next heartbeat arrives.
    let result = proposal.results().await.remove(0);
    assert!(result.is_ok() || first.consensus().metrics().term > term, "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_cluster_writes_nothing() {
    let machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let index = machines[leading].consensus().propose(weight(1)).await.unwrap();
    agree(&machines, index).await;
    let term = |machine: &Machine| machine.consensus().leadership().borrow().term;
    let first_term = term(&machines[leading]);
    let modified = || {
        let entries = machines.iter().flat_map(|machine| std::fs::read_dir(machine.raft_dir()).unwrap());
        entries.map(|entry| entry.unwrap().metadata().unwrap().modified().unwrap()).max().unwrap()
    };
    // Writes that follow the last entry may still be in progress, and a busy machine may elect another leader, which adds an entry.
    let mut spans = 0;
    loop {
        let before = modified();
        tokio::time::sleep(SETTINGS.heartbeat_interval * 20).await;
        if modified() == before {
            break;
        }
        spans += 1;
        assert!(spans < 10, "something is written again and again");
    }
    let applied = *machines[leading].consensus().applied().borrow();
    if term(&machines[leading]) == first_term {
        assert_eq!(applied, index);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_or_foreign_log_is_rejected() {
    let mut machine = Machine::bootstrap("n1", SETTINGS).await;
    machine.stop().await;
    std::fs::rename(machine.raft_dir(), machine.data_dir.path().join("elsewhere")).unwrap();
    let error = machine.start().await.unwrap_err();
    assert!(matches!(&error, StartError::Store(StoreError::Lost { .. })), "{error}");

    let mut other = Machine::bootstrap("n2", SETTINGS).await;
    other.stop().await;
    std::fs::remove_dir_all(machine.raft_dir()).unwrap();
    std::fs::rename(other.raft_dir(), machine.raft_dir()).unwrap();
    let error = machine.start().await.unwrap_err();
    assert!(matches!(&error, StartError::Store(StoreError::Foreign { .. })), "{error}");

    std::fs::remove_dir_all(machine.raft_dir()).unwrap();
    std::fs::rename(machine.data_dir.path().join("elsewhere"), machine.raft_dir()).unwrap();
    machine.start().await.unwrap();
    let error = Consensus::start(SETTINGS, &mut machine.credentials(), &machine.raft_dir(), std::sync::Arc::new(|_| ()))
        .await
        .unwrap_err();
    assert!(matches!(&error, StartError::Store(StoreError::Locked { .. })), "{error}");
    machine.leads().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_is_raised_only_if_every_master_supports_it() {
    let mut machines = three(SETTINGS).await;
    let leading = leader(&machines).await;
    let absent = (leading + 1) % 3;
    let consensus = machines[leading].consensus().clone();
    let other = machines[absent].consensus().raise_version(None, None, Timestamp(0)).await;
    assert!(matches!(other, Err(RaiseError::NotLeader { .. })), "{other:?}");
    let next = STATE_VERSION + 1;
    let unsupported = async || match consensus.raise_version(Some(next), None, Timestamp(0)).await {
        Err(RaiseError::Unsupported { to, masters }) if to == next => masters,
        other => panic!("{other:?}"),
    };
    let masters = unsupported().await;
    assert_eq!(masters.len(), 3, "{masters:?}");
    assert!(masters.iter().all(|(_, reason)| reason.contains("install the newer drover there")), "{masters:?}");

    let name = machines[absent].consensus().local_master().name.clone();
    machines[absent].stop().await;
    let masters = unsupported().await;
    let unreachable: Vec<&String> =
        masters.iter().filter(|(_, reason)| reason.contains("does not respond")).map(|(name, _)| name).collect();
    assert_eq!(unreachable, [&name], "{masters:?}");
    machines[absent].start().await.unwrap();
    let all_supported =
        |members: &[Member]| members.iter().all(|member| member.supported.as_ref() == Some(&SupportedVersion::current()));
    soon("all masters respond again", async {
        while !all_supported(&consensus.members()) {
            tokio::time::sleep(SETTINGS.heartbeat_interval).await;
        }
    })
    .await;

    assert_eq!(consensus.raise_version(None, None, Timestamp(0)).await, Ok(STATE_VERSION), "the newest that a master supports");
    assert_eq!(consensus.read(|state| state.version), ClusterVersion(STATE_VERSION));
    let lower = consensus.raise_version(Some(0), None, Timestamp(0)).await;
    assert_eq!(lower, Err(RaiseError::Lower { at: STATE_VERSION, to: 0 }));
    let too_old = consensus.add_master(1, "n9", "n9:7071", STATE_VERSION - 1).await;
    let expected = MembershipError::TooOld { name: "n9".into(), supported: STATE_VERSION - 1, version: STATE_VERSION };
    assert_eq!(too_old, Err(expected));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_stops_at_an_entry_that_it_does_not_support() {
    let mut machine = Machine::bootstrap("n1", SETTINGS).await;
    let before = machine.state();
    let raise = Command::RaiseVersion { to: ClusterVersion(STATE_VERSION + 1), at: Timestamp(0) };
    // A master that supports the next version could propose this.
    assert_eq!(machine.consensus().propose(raise).await, Err(ProposeError::Unavailable));
    let fatal_error = async |machine: &Machine| {
        let mut fatal = machine.consensus().fatal();
        soon("a fatal error", fatal.wait_for(Option::is_some)).await.unwrap().clone().unwrap()
    };
    let first = fatal_error(&machine).await;
    assert_eq!(machine.state(), before, "the entry was not applied");
    machine.stop().await;
    // The error may occur during the start, or right after it.
    let again = match machine.start().await {
        Ok(()) => fatal_error(&machine).await,
        Err(error) => format!("{error:?}"),
    };
    for reason in [first, again] {
        assert!(reason.contains("cannot be followed beyond entry") && reason.contains("install the newer drover"), "{reason}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_gets_an_unsupported_entry_does_not_store_it_and_stops() {
    for (path, status, reason) in [("/raft/v1/append", 400, "install the newer drover"), ("/raft/v1/stream", 200, "")] {
        let machine = Machine::bootstrap("n1", SETTINGS).await;
        let (me, last) = (machine.consensus().local_master().id, machine.consensus().metrics().last_log_index);
        let message = format!(
            r#"{{"vote":{{"leader_id":{{"term":9,"node_id":{me}}},"committed":true}},"prev_log_id":null,"leader_commit":null,"entries":[
            {{"log_id":{{"leader_id":{{"term":9,"node_id":{me}}},"index":0}},"payload":{{"Normal":{{"version":{},"commands":[]}}}}}}]}}"#,
            STATE_VERSION + 1
        );
        let request =
            hyper::Request::post(path).body(drover_transport::client::full(message.replace('\n', "") + "\n")).unwrap();
        let client = machine.client(&machine.credentials());
        let response = soon("a response", client.call(request, 1 << 16)).await.unwrap();
        let text = String::from_utf8_lossy(response.body());
        assert!(response.status() == status && text.contains(reason) && !text.contains("Success"), "{text}");
        let mut fatal = machine.consensus().fatal();
        let reason = soon("a fatal error", fatal.wait_for(Option::is_some)).await.unwrap().clone().unwrap();
        assert!(reason.contains("cannot follow the others") && reason.contains("install the newer drover"), "{reason}");
        assert_eq!(machine.consensus().metrics().last_log_index, last);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_error_stops_consensus_with_the_reason() {
    let machine = Machine::bootstrap("n1", SETTINGS).await;
    let mut fatal = machine.consensus().fatal();
    assert_eq!(*fatal.borrow(), None);
    // A file cannot replace a directory that is not empty.
    std::fs::create_dir_all(machine.raft_dir().join("snapshot/in the way")).unwrap();
    machine.consensus().backup().await.unwrap_err();
    let reason = soon("a fatal error", fatal.wait_for(Option::is_some)).await.unwrap().clone().unwrap();
    assert!(reason.contains("cannot replace") && reason.contains("directory"), "{reason}");
    assert_eq!(machine.consensus().propose(weight(1)).await, Err(ProposeError::Unavailable));
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_entries_survive_an_incomplete_write() {
    let mut machine = Machine::bootstrap("n1", SETTINGS).await;
    for at in 0..20 {
        machine.consensus().propose(weight(at)).await.unwrap();
    }
    let before = machine.state();
    machine.stop().await;
    let newest = std::fs::read_dir(machine.raft_dir()).unwrap().map(|entry| entry.unwrap().path());
    let segment = newest.filter(|path| path.to_string_lossy().contains("wal-")).max().unwrap();
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes.extend_from_slice(&[0xff, b'd', b'w', 0xfe, b'E', 0, 0, 0, 200, 0, 0, 0, 1, 2, 3, 4, b'h', b'a', b'l', b'f']);
    std::fs::write(&segment, bytes).unwrap();
    machine.start().await.unwrap();
    machine.leads().await;
    assert_eq!(machine.state(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn consensus_needs_the_identity_of_a_master() {
    let dir = tempfile::tempdir().unwrap();
    drover_pki::directory::init_cluster(dir.path(), "n1", "127.0.0.1:1", true).unwrap();
    let mut agent = drover_pki::Credentials::load(dir.path(), Role::Agent).unwrap();
    let error =
        Consensus::start(SETTINGS, &mut agent, &dir.path().join("raft"), std::sync::Arc::new(|_| ())).await.unwrap_err();
    assert!(matches!(error, StartError::NotAMaster(_)));
    assert!(!dir.path().join("raft").exists());
    let settings = Settings { election_timeout: Duration::from_millis(1), ..SETTINGS };
    let mut master = drover_pki::Credentials::load(dir.path(), Role::Master).unwrap();
    let error =
        Consensus::start(settings, &mut master, &dir.path().join("raft"), std::sync::Arc::new(|_| ())).await.unwrap_err();
    assert!(matches!(error, StartError::Settings(_)));
}

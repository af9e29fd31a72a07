//! Targets for the messages between nodes.

use crate::fixture;
use crate::input::{check_round_trip, lines};
use drover_api::agent::{AgentMessage, LogQuery, MasterMessage, Protocols};
use drover_core::leader::session::{Session, SessionEffect, SessionInput};
use drover_core::model::cluster::assignment::{Assignment, TaskAssignment};
use drover_core::model::tasks::task::Usage;
use drover_core::model::time::Millis;
use drover_core::node::unit::Ledger;
use drover_core::node::{AgentState, Completion, Effect, FetchOutcome, Input, StartOutcome};
use drover_pki::{Authority, Identity, JoinToken, PeerIdentity};
use drover_transport::join::{JoinRequest, RenewRequest};
use std::convert::Infallible;
use std::sync::OnceLock;

/// Maximum number of messages in one input.
const MESSAGES_MAX: usize = 32;

/// An agent's messages in one session. The leader runs its scheduler after each.
pub(super) fn agent_messages(bytes: &[u8]) {
    let mut state = fixture::cluster();
    let mut session = Session::new(fixture::agent(), Millis(1000), fixture::after(0));
    for (number, line) in lines(bytes).take(MESSAGES_MAX).enumerate() {
        let now = fixture::after(10 * (number as u64 + 1));
        let Some(message) = check_round_trip::<AgentMessage>(line) else { return };
        let heard = match message {
            AgentMessage::Hello { protocol, oldest, info, .. } => {
                if Protocols::ours().shared_with(Protocols::of_hello(protocol, oldest)).is_err() {
                    return;
                }
                SessionInput::Hello(info)
            }
            AgentMessage::Heartbeat => SessionInput::Heartbeat,
            AgentMessage::Statuses { statuses } => SessionInput::Statuses(statuses),
            AgentMessage::RenewLeases(request) => SessionInput::RenewLeases(request),
            AgentMessage::Goodbye { absence } => SessionInput::Goodbye(absence),
            AgentMessage::ServicesApplied(_)
            | AgentMessage::UsedServices { .. }
            | AgentMessage::Usage(_)
            | AgentMessage::ExecutorMessage(_) => continue,
        };
        let Ok(answer) = session.handle(heard, &state, now) else { return };
        if let SessionEffect::Propose(commands) = answer {
            // A status may be rejected, and the agent is informed. Nothing may panic.
            let is_applied =
                commands.iter().map(|command| state.apply(command).result.is_ok()).fold(true, |all, one| all & one);
            if session.proposed(is_applied, &state).is_err() {
                return;
            }
        }
        fixture::lead(&mut state, now);
        session.applied(&state);
        for event in state.tasks.values() {
            assert!(!event.id.as_str().is_empty());
        }
    }
}

/// A leader's messages to an agent that handles them and runs the effects.
pub(super) fn master_messages(bytes: &[u8]) {
    let mut agent = AgentState::new(Ledger::default(), fixture::facts(), "boot".into(), None, fixture::after(0));
    run_effects(&mut agent, 0);
    for (number, line) in lines(bytes).take(MESSAGES_MAX).enumerate() {
        let at = 20 * (number as u64 + 1);
        let Some(message) = check_round_trip::<MasterMessage>(line) else { return };
        let input = match message {
            MasterMessage::Welcome { heartbeat, masters, .. } => {
                let mut keepalive = drover_core::node::Keepalive::new(fixture::after(at).monotonic);
                keepalive.start_heartbeats(heartbeat, fixture::after(at).monotonic);
                assert!(keepalive.next_deadline() >= fixture::after(at).monotonic, "the deadline is in the past");
                drop(masters);
                Input::LeaderConnected
            }
            MasterMessage::Assign { generation, full, tasks, removed, volumes } => {
                let tasks = tasks.into_iter().map(TaskAssignment::from).collect();
                Input::Assigned(Assignment { generation, full, tasks, removed, volumes })
            }
            MasterMessage::Acknowledge { statuses } => Input::Acknowledged(statuses),
            MasterMessage::LeasesRenewed(renewal) => Input::LeasesRenewed(renewal),
            MasterMessage::OpenLogs { query, .. } => {
                check_query(query);
                continue;
            }
            MasterMessage::Ping
            | MasterMessage::Renew { .. }
            | MasterMessage::ListServices { .. }
            | MasterMessage::Rejected { .. }
            | MasterMessage::Query { .. }
            | MasterMessage::CloseStream { .. }
            | MasterMessage::ExecutorMessage(_)
            | MasterMessage::Services { .. }
            | MasterMessage::Withdrawn
            | MasterMessage::Goodbye { .. } => continue,
        };
        // An agent ignores an assignment that is older than its current one.
        let _handled = agent.handle(input, fixture::after(at));
        run_effects(&mut agent, at);
    }
}

/// Writes the ledger records and completes all effects successfully.
fn run_effects(agent: &mut AgentState, at: u64) {
    for round in 0..8 {
        let now = fixture::after(at + round);
        agent.reconcile_if_due(fixture::after(at + round + 10));
        let Ok(effects) = agent.persist(|records, _| {
            let text = drover_core::node::unit::ledger_text(records);
            let read = drover_core::node::unit::read_ledger(&text).expect("written records can be read");
            assert_eq!((read.valid_bytes, read.lines), (text.len(), records.len()), "all written records are read");
            Ok::<_, Infallible>(())
        });
        if effects.is_empty() {
            break;
        }
        for effect in effects {
            if let Some(completion) = complete(effect) {
                let _handled = agent.handle(Input::Completed(completion), now);
            }
        }
        agent.take_statuses(now);
    }
}

fn complete(effect: Effect) -> Option<Completion> {
    Some(match effect {
        Effect::Connect => Completion::Connected { manager_started_at: 1, units: Vec::new() },
        Effect::Start { task, plan, .. } => {
            assert!(drover_core::node::unit::is_unit_of_a_task(&plan.name), "{:?} is not the unit of a task", plan.name);
            Completion::Started { task, unit: plan.name, outcome: StartOutcome::Started }
        }
        Effect::Stop { unit, .. } | Effect::Unload { unit, .. } => Completion::Stopped { unit, outcome: Ok(()) },
        Effect::Resize { task, unit, .. } => Completion::Resized { task, unit, outcome: Ok(()) },
        Effect::QueryUnit { unit } => Completion::Observed { unit, outcome: Ok(None) },
        Effect::ReadUsage { unit, .. } => {
            Completion::UsageRead { unit, usage: Usage { cpu_nanos: Some(1), ..Usage::default() } }
        }
        Effect::List => Completion::Listed { units: Some(Vec::new()) },
        Effect::QueryJournal { task, unit, invocation, .. } => {
            Completion::JournalQueried { task, unit, invocation, result: None }
        }
        Effect::CollectGarbage { tasks, volumes, .. } => Completion::GarbageCollected { tasks, volumes, succeeded: true },
        Effect::Pull { plan, .. } => {
            let secret = plan.secret.map(|(secret, _)| secret);
            Completion::Pulled { source: plan.source, secret, outcome: FetchOutcome::Present }
        }
        Effect::Download { task, .. } => Completion::Downloaded { task, outcome: FetchOutcome::Present },
        Effect::PrepareVolumes { task } => {
            Completion::VolumesPrepared { task, outcome: FetchOutcome::Present, unkept_paths: None }
        }
        Effect::JoinNetwork { task } => Completion::NetworkJoined { task, outcome: FetchOutcome::Present },
        Effect::FetchContents { task, .. } => Completion::ContentsFetched { task, outcome: FetchOutcome::Present },
        Effect::Fetch { plan, .. } => Completion::Fetched { paths: plan.paths, outcome: FetchOutcome::Present },
    })
}

fn check_query(query: LogQuery) {
    let read = drover_agent::to_query(query);
    assert!(read.any_of.iter().all(|(field, _)| field.starts_with("DROVER_")), "the query must select the entries of tasks");
}

/// A request to join, from a new machine.
pub(super) fn join(bytes: &[u8]) {
    static AUTHORITY: OnceLock<Authority> = OnceLock::new();
    let authority = AUTHORITY.get_or_init(|| {
        drover_pki::install_crypto_provider();
        Authority::generate(uuid::Uuid::from_u128(1)).expect("an authority can be generated")
    });
    check_round_trip::<Identity>(bytes);
    if let Ok(request) = serde_json::from_slice::<RenewRequest>(bytes) {
        certify(authority, drover_pki::Role::Agent, "n1", &request.hosts, &request.csr);
    }
    let Ok(request) = serde_json::from_slice::<JoinRequest>(bytes) else { return };
    if let Ok(token) = request.token.parse::<JoinToken>() {
        assert_eq!(token.to_string(), request.token.trim(), "a token is printed as it was given");
    }
    if let Some(advertise) = &request.advertise {
        drover_transport::client::is_address(advertise);
    }
    certify(authority, request.role, &request.name, &request.hosts, &request.csr);
}

/// Checks that a certificate is only issued for a valid name.
fn certify(authority: &Authority, role: drover_pki::Role, name: &str, hosts: &[String], csr: &str) {
    let peer = PeerIdentity { cluster: authority.cluster(), role, id: "7".into(), name: name.to_owned() };
    let Ok(pem) = authority.certify(&peer, hosts, csr) else { return };
    assert_eq!(drover_pki::identity::check_name(name), Ok(()), "a certificate has an invalid name");
    let body: String = pem.lines().filter(|line| !line.starts_with("-----")).collect();
    assert!(!body.is_empty());
}

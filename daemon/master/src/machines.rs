//! Retires a machine that is gone, for `nodes remove --gone` and for a machine that replaces it. Runs on the leader.
//!
//! A machine is gone if its master does not respond, and its tasks do not count as running. Its master leaves Raft first, and then one
//! list of commands removes the rest. If the leader changes between the two, the same request completes the work.

use crate::agents::Agents;
use crate::clock;
use crate::http::problem::ProblemResponse;
use drover_api::drover::{Master, code};
use drover_consensus::{Consensus, Member, MembershipError, ProposeError};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::machine::Machine;
use drover_core::state::Command;
use hyper::StatusCode;
use std::time::Duration;

/// How long a request waits until a machine has responded or counts as unreachable. It must be below the time that a machine without a
/// certificate may stay connected.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A machine of the cluster.
pub(crate) struct Found {
    pub(crate) machine: Machine,
    /// Its master, if Raft has one.
    pub(crate) member: Option<Member>,
}

/// The machine with this name, without the master and the agent whose ids are in `except`.
pub(crate) fn find(consensus: &Consensus, name: &str, except: &[String]) -> Option<Found> {
    let is_meant = |member: &Member| member.name.eq_ignore_ascii_case(name) && !except.contains(&member.id.to_string());
    let member = consensus.members().into_iter().find(is_meant);
    let machine = consensus.read(|state| state.machine(name, member.as_ref().map(|member| member.name.as_str()), except))?;
    Some(Found { machine, member })
}

/// The response if [`find`] has found none.
pub(crate) fn unknown(name: &str) -> ProblemResponse {
    ProblemResponse::not_found(format!("node or master {name}")).remedy("drover nodes list; drover masters list")
}

/// As [`find`], but fails unless the machine can be retired. A machine that has just crashed still counts as up, and so does one that
/// restored masters know from their backup. So this waits until it either responds or is unreachable.
pub(crate) async fn find_gone(
    consensus: &Consensus,
    agents: &Agents,
    name: &str,
    except: &[String],
) -> Result<Option<Found>, ProblemResponse> {
    ProposeError::require(consensus.read(|state| state.version), Feature::AtomicChanges)?;
    let started = clock::time_and_monotonic().monotonic;
    loop {
        let Some(found) = find(consensus, name, except) else { return Ok(None) };
        let waited = clock::time_and_monotonic().monotonic.saturating_sub(started);
        let live: Vec<Agent> = consensus.read(|state| state.live_agents(&found.machine).cloned().collect());
        let silence = found.member.as_ref().and_then(|member| member.seen_ago_ms);
        let alive = |why: &str| ProblemResponse::conflict(format!("{name} is not gone")).because(why);
        let switch_off = format!("switch {name} off for good, and repeat the command");
        if silence.is_some_and(|ms| Duration::from_millis(ms) + POLL_INTERVAL < waited) {
            return Err(alive("its master responds").remedy(switch_off));
        }
        if live.iter().any(|agent| agents.is_connected(&agent.info.id) && agents.timeout_start(&agent.info.id) > Some(started))
        {
            return Err(alive("its agent responds").remedy(switch_off));
        }
        if live.iter().any(|agent| !agent.is_up()) && !consensus.read(|state| live.iter().any(|it| state.is_awaited(it))) {
            let remedy = format!("drover nodes remove {name}   # on a master, if that machine is off");
            return Err(alive("its agent was stopped, and its tasks may still run").remedy(remedy));
        }
        let is_silent = |member: &Member| member.seen_ago_ms.map_or(member.reason.is_some(), |ms| ms > Master::SILENT_MS);
        if live.is_empty() && found.member.as_ref().is_none_or(is_silent) {
            if let Some(member) = &found.member {
                consensus.check_removal(&member.name).map_err(|error| not_removed(name, &error))?;
            }
            return Ok(Some(found));
        }
        if waited > VERDICT_TIMEOUT {
            return Err(ProblemResponse::conflict(format!("{name} may still be up"))
                .because("it has not responded, but does not count as unreachable yet")
                .remedy("the same command in some seconds"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Found {
    /// Removes its master from Raft. Returns the commands that remove the rest, for one list. `by` is who requests it.
    pub(crate) async fn begin_retirement(&self, consensus: &Consensus, by: &str) -> Result<Vec<Command>, ProblemResponse> {
        tracing::info!(machine = %self.machine.name, by, "retiring a machine that is gone");
        if let Some(Member { name, .. }) = &self.member {
            consensus.remove_master(name, by).await.map_err(|error| not_removed(name, &error))?;
        }
        Ok(self.machine.retirement(clock::now()))
    }
}

fn not_removed(name: &str, error: &MembershipError) -> ProblemResponse {
    let error = format!("master {name} cannot be removed: {error}");
    ProblemResponse::new(StatusCode::CONFLICT, code::MAJORITY, error).remedy("drover masters list")
}

//! `/drover/v1/machines`: the master and the nodes with one name.

use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::machines::{find, find_gone, unknown};
use drover_api::drover::{Machine, MachineRetirement};
use drover_core::state::Command;

pub(super) fn show(api: &Api, name: &str) -> Result<Machine, ProblemResponse> {
    find(&api.consensus, name, &[]).map(|found| found.machine.into()).ok_or_else(|| unknown(name))
}

/// Responds with what the machine was.
pub(super) async fn retire(api: &Api, caller: &Caller, name: &str, body: &[u8]) -> Result<Machine, ProblemResponse> {
    let MachineRetirement { except } = if body.is_empty() { MachineRetirement::default() } else { parse(body)? };
    let gone = find_gone(&api.consensus, &api.agents, name, &except).await?.ok_or_else(|| unknown(name))?;
    let commands = gone.begin_retirement(&api.consensus, &caller.name).await?;
    if !commands.is_empty() {
        api.propose(caller, Command::Atomic(commands)).await?;
    }
    Ok(gone.machine.into())
}

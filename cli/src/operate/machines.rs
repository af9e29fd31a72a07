//! A machine as a whole, with its master, its node and its edge: `drover nodes remove --gone`, and the words for its replacement.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::warning::warn;
use drover_api::drover::{DrainPreview, Machine, MachineRetirement, NodeRole, NodeState, TokenRequest};
use drover_api::routes;

/// `drover nodes remove --gone`.
pub(crate) async fn remove_gone(context: &CommandContext, name: &str, yes: bool) -> Result<Exit, Failure> {
    let machine = context.client.read(routes::ShowMachine::at(name)).await?;
    let (name, roles) = (&machine.name, roles(&machine));
    if machine.configuration.as_ref().is_some_and(|configuration| !configuration.text.is_empty()) {
        context.screen.notice(&format!(
            "the cluster forgets its settings. To pass them on instead: drover token create --replaces {name}"
        ));
    }
    context.confirm(&format!("This removes the machine {name} ({roles}) permanently"), yes)?;
    context.client.send(routes::RetireMachine::at(name), &MachineRetirement::default()).await?;
    context.screen.notice(&format!("{name} is removed as {roles}"));
    Ok(Exit::Ok)
}

/// `master, agent and edge`.
pub(crate) fn roles(machine: &Machine) -> String {
    let all = [("master", machine.is_master), ("agent", machine.is_agent), ("edge", machine.is_edge)];
    let roles: Vec<&str> = all.into_iter().filter_map(|(word, has)| has.then_some(word)).collect();
    match roles.split_last() {
        Some((last, first @ [_, ..])) => format!("{} and {last}", first.join(", ")),
        _ => roles.concat(),
    }
}

/// The command, without the token, with which the successor of a machine joins.
pub(crate) fn join_command(token: &TokenRequest, former: &Machine, master: &str) -> String {
    let roles = match token.role {
        NodeRole::Master if former.is_agent => " --role master --agent",
        NodeRole::Master => " --role master",
        NodeRole::Agent => "",
    };
    let replaces = token.replaces.as_ref().map(|name| format!(" --replaces {name}")).unwrap_or_default();
    format!("drover node join{replaces}{roles} --master {}", quoted(master))
}

/// An address as a word of a command. A shell would take the brackets of an IPv6 address for a pattern.
pub(crate) fn quoted(address: &str) -> String {
    let is_plain = address.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_".contains(c));
    if is_plain { address.to_owned() } else { format!("'{}'", address.replace('\'', "'\\''")) }
}

/// Warns of the apps that have written paths of a machine, which no backup has. They wait for it until it is retired.
pub(crate) async fn warn_of_paths(context: &CommandContext, name: &str) -> Result<(), Failure> {
    let nodes = context.client.read(routes::ListNodes::at().with("search", name)).await?.nodes;
    let named = nodes.iter().filter(|node| node.name.eq_ignore_ascii_case(name));
    for node in named.filter(|node| node.state != NodeState::Up || node.is_awaited) {
        let DrainPreview { data_of, .. } = context.client.read(routes::PreviewDrain::at(&node.id)).await?;
        if !data_of.is_empty() {
            let apps = data_of.join(", ");
            warn(
                &context.screen,
                &[format!("{name} has the data of {apps}; once it is replaced, they start without that data")],
            );
        }
    }
    Ok(())
}

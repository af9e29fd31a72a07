//! A machine as a whole, with its master, its node and its edge: `drover nodes remove --gone`, and the words for its replacement.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::setup::volume_file::size::Size;
use crate::warning::warn;
use drover_api::drover::{DrainPreview, Machine, MachineRetirement, NodeState};
use drover_api::routes;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The remedy for a successor that has not joined yet.
pub(crate) const ADD_VOLUME_FILE: &str = "add --volume-file SIZE to its command";

/// What a machine is. It is shown as `master, agent and edge`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Roles {
    pub(crate) is_master: bool,
    pub(crate) is_agent: bool,
    pub(crate) is_edge: bool,
}

/// The command with which a machine joins. It is shown as a line for a shell.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct JoinCommand<'a> {
    pub(crate) roles: Roles,
    pub(crate) replaces: Option<&'a str>,
    pub(crate) volume_file: Option<Size>,
    /// The address of a master.
    pub(crate) master: &'a str,
    /// Without it, the token is in a file.
    pub(crate) token: Option<&'a str>,
}

impl Roles {
    /// These roles and the others.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            is_master: self.is_master || other.is_master,
            is_agent: self.is_agent || other.is_agent,
            is_edge: self.is_edge || other.is_edge,
        }
    }
}

impl From<&Machine> for Roles {
    fn from(machine: &Machine) -> Self {
        Self { is_master: machine.is_master, is_agent: machine.is_agent, is_edge: machine.is_edge }
    }
}

impl fmt::Display for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = [("master", self.is_master), ("agent", self.is_agent), ("edge", self.is_edge)];
        let roles: Vec<&str> = all.into_iter().filter_map(|(word, has)| has.then_some(word)).collect();
        match roles.split_last() {
            Some((last, first @ [_, ..])) => write!(f, "{} and {last}", first.join(", ")),
            _ => f.write_str(&roles.concat()),
        }
    }
}

impl fmt::Display for JoinCommand<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Roles { is_master, is_agent, is_edge } = self.roles;
        let options = [
            self.replaces.map(|name| format!("--replaces {}", quoted(name))),
            Some(format!("--role {}", if is_master { "master" } else { "agent" })),
            (is_master && is_agent).then(|| "--agent".to_owned()),
            // A successor inherits that role.
            (is_edge && self.replaces.is_none()).then(|| "--edge".to_owned()),
            self.volume_file.filter(|_| is_agent).map(|size| format!("--volume-file {size}")),
            Some(format!("--master {}", quoted(self.master))),
            Some(self.token.map_or_else(|| "--token-file FILE".to_owned(), |token| format!("--token {token}"))),
        ];
        f.write_str("drover node join")?;
        options.into_iter().flatten().try_for_each(|option| write!(f, " {option}"))
    }
}

/// `drover nodes remove --gone`.
pub(crate) async fn remove_gone(context: &CommandContext, name: &str, yes: bool) -> Result<Exit, Failure> {
    let machine = context.client.read(routes::ShowMachine::at(name)).await?;
    let (name, roles) = (&machine.name, Roles::from(&machine));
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

/// Warns that the successor of a machine does not inherit its reflinks. `remedy` is what gives them to the successor.
pub(crate) async fn warn_of_reflinks(context: &CommandContext, name: &str, remedy: &str) -> Result<(), Failure> {
    let nodes = context.client.read(routes::ListNodes::at().with("search", name)).await?.nodes;
    if nodes.iter().any(|node| node.name.eq_ignore_ascii_case(name) && node.has_reflinks) {
        warn(&context.screen, &[format!("{name} had reflinks. Unless its successor has XFS or Btrfs, {remedy}")]);
    }
    Ok(())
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

/// A name or an address as a word of a command. A shell would take the brackets of an IPv6 address for a pattern.
fn quoted(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_has_the_options_that_the_new_machine_needs() {
        let roles = Roles { is_master: true, is_agent: true, is_edge: true };
        let all = JoinCommand { roles, master: "n1:7071", token: Some("T"), ..JoinCommand::default() };
        let agent =
            JoinCommand { roles: Roles { is_agent: true, ..Roles::default() }, master: "[::1]:7071", token: None, ..all };
        let (volume_file, master) = ("1024M".parse().ok(), Roles { is_master: true, ..Roles::default() });
        for (command, options) in [
            (all, "--role master --agent --edge --master n1:7071 --token T"),
            (JoinCommand { replaces: Some("n2"), ..all }, "--replaces n2 --role master --agent --master n1:7071 --token T"),
            (JoinCommand { volume_file, ..agent }, "--role agent --volume-file 1G --master '[::1]:7071' --token-file FILE"),
            (JoinCommand { volume_file, roles: master, ..all }, "--role master --master n1:7071 --token T"),
            (agent, "--role agent --master '[::1]:7071' --token-file FILE"),
        ] {
            assert_eq!(command.to_string(), format!("drover node join {options}"));
        }
    }
}

//! `droverd network`: the service of a node's part of the cluster network, in a unit that the agent starts, and the removal of that part.

use std::path::PathBuf;
use std::process::ExitCode;

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum Action {
    /// Apply the agent's plan and heal the network, in a unit that the agent has started.
    #[command(hide = true)]
    Run {
        /// The file with the plan.
        #[arg(long)]
        plan: PathBuf,
        /// The file with the node's private key. It is made if it does not exist.
        #[arg(long)]
        key: PathBuf,
    },
    /// Keep the groups closed while that unit is stopped.
    #[command(hide = true)]
    Guard,
    /// Remove the links, routes and rules of the cluster network from this node, after droverd-network.service has been stopped.
    Remove,
}

pub(crate) fn main(Options { action }: Options) -> ExitCode {
    let result = match action {
        Action::Run { plan, key } => drover_network::serve(&plan, &key),
        Action::Guard => drover_network::keep_guard().map(drop),
        Action::Remove => drover_network::remove(),
    };
    result.map_or_else(
        |error| {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

//! `droverd download`: the program of the units that put the downloads of a task into its directory. Only the agent starts them
//! (`drover_agent::prepare::downloads`).

use crate::image::publish;
use drover_images::{DownloadOrder, clear_unfinished_downloads};
use std::path::PathBuf;
use std::process::ExitCode;

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Instead of reading an order from the standard input: remove what an interrupted one has left in this directory.
    #[arg(long)]
    clear: Option<PathBuf>,
    /// Also run as root: the service manager of a user cannot choose another one.
    #[arg(long)]
    any_user: bool,
}

/// The last line of a failure is its reason, which the agent reports.
pub fn main(Options { clear, any_user }: Options) -> ExitCode {
    let result = match clear {
        Some(directory) => clear_unfinished_downloads(&directory),
        None if !any_user && nix::unistd::geteuid().is_root() => {
            Err("the task's account is another name of root: use `root`, whose downloads have a dynamic user".to_owned())
        }
        // The error of the parser could quote an address.
        None => std::io::read_to_string(std::io::stdin())
            .ok()
            .and_then(|text| serde_json::from_str::<DownloadOrder>(&text).ok())
            .ok_or_else(|| "the order is of another release of drover".to_owned())
            // The downloads are worth more than the report of their progress.
            .and_then(|order| order.execute(&|progress| _ = publish(progress))),
    };
    result.map_or_else(
        |why| {
            eprintln!("{why}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

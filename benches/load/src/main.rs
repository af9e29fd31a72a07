//! The load generators of `./bench`. Each prints its results as a line of JSON.

mod agents;
mod allocate;
mod decide;
mod disk;
mod growth;
mod history;
mod pages;
mod reference;
mod writes;

use clap::Parser;
use std::path::PathBuf;

/// The same as in droverd.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Debug, Parser)]
#[command(about, max_term_width = 100)]
enum Arguments {
    /// Clients that write continuously, each waiting for the acknowledgement of its last write.
    Writes(writes::Options),
    /// Appends 256 bytes to a file and syncs it, continuously.
    Disk {
        /// Directory for the file, which is removed afterwards.
        #[arg(long)]
        directory: PathBuf,
        /// Duration of the measurement.
        #[arg(long)]
        seconds: f64,
    },
    /// A fixed computation, to which times are compared.
    Reference,
    /// Simulated agents, connected to the leader of a cluster until standard input is closed.
    Agents(agents::Options),
    /// Adds finished runs to the history of a stopped master.
    History(history::Options),
    /// The requests of open pages of the web interface.
    Pages(pages::Options),
    /// The computations of a master for growing numbers of apps, jobs and nodes.
    Growth {
        /// Numbers of items.
        #[arg(required = true)]
        sizes: Vec<usize>,
    },
    /// The offers of a leader to frameworks for growing numbers of agents.
    Allocate {
        /// Numbers of agents.
        #[arg(default_values_t = [100, 1000, 10_000])]
        sizes: Vec<usize>,
    },
    /// The decisions of a leader for growing numbers of agents.
    Decide {
        /// Numbers of agents.
        #[arg(default_values_t = [100, 1000, 10_000])]
        sizes: Vec<usize>,
    },
}

fn main() -> anyhow::Result<()> {
    let report = match Arguments::parse() {
        Arguments::Writes(options) => writes::run(&options)?,
        Arguments::Disk { directory, seconds } => disk::run(&directory, seconds)?,
        Arguments::Reference => reference::run(),
        Arguments::Agents(options) => agents::run(&options)?,
        Arguments::History(options) => history::run(&options)?,
        Arguments::Pages(options) => pages::run(options)?,
        Arguments::Growth { sizes } => growth::run(&sizes)?,
        Arguments::Allocate { sizes } => allocate::run(&sizes)?,
        Arguments::Decide { sizes } => decide::run(&sizes)?,
    };
    println!("{report}");
    Ok(())
}

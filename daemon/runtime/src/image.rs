//! `droverd image`: the programs of the units that pull, run, check and remove images. Only the agent starts them
//! (`drover_agent::prepare::images`).

mod bridge;
mod check;
mod container;
mod contents;
mod crun;
mod exec;
mod files;
mod held_network;
mod listening;
mod login;
mod names;
mod oci;
mod own_volumes;
mod rescue;
mod system;
mod volume_files;
mod volumes;
mod warnings;

use anyhow::Context;
use drover_agent::{IMAGES_FILE, NodeImages, PROGRESS_FILE};
use drover_files::Durability;
use drover_images::{Digest, Policy, Progress, Reference, Store};
use files::read_json;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Time between two lines about the progress of a pull.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// The agent's runtime directory [default: the credentials of the unit].
    #[arg(long)]
    runtime: Option<PathBuf>,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum Action {
    /// Pull an image, unless the store has it.
    Pull {
        /// Ask the registry even if the store has the image.
        #[arg(long)]
        force: bool,
        /// The name of the secret whose credentials the unit has instead of the node's.
        #[arg(long)]
        secret: Option<String>,
        reference: Reference,
    },
    /// Start the container that a file describes, and copy its output.
    Run { plan: PathBuf },
    /// Run the shell command of a health check in a container.
    Check { container: String, number: usize, command: String },
    /// Run a command, copy files or forward a port in the container of a task with this unit.
    Exec {
        #[command(flatten)]
        stream: crate::exec::Options,
        container: String,
        unit: String,
    },
    /// Stop the service that the task of a job has started in a system, unless it has finished.
    StopService { container: String },
    /// Close the ports and release the addresses of stopped containers.
    Disconnect,
    /// Restore the rules of the bridge after each reload of the firewall, while it has containers.
    HealBridge,
    /// Remove these layers, and unused images.
    Collect {
        /// An image that a task needs.
        #[arg(long)]
        keep: Vec<String>,
        /// Instead of the node's policy: remove all images that were not used since this time, in microseconds since 1970.
        #[arg(long)]
        unused_since: Option<u64>,
        /// Do not look for unused images, which reads the whole store.
        #[arg(long)]
        layers_only: bool,
        layers: Vec<String>,
    },
}

/// Runs the action. The last line of a failure is its reason, which the agent reports.
pub fn main(Options { runtime, action }: Options) -> ExitCode {
    let result = (|| {
        let directory = runtime.or_else(|| std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from));
        let directory = directory.context("this command is only for units that the agent starts")?;
        let node: NodeImages = read_json(&directory.join(IMAGES_FILE))?;
        match action {
            Action::Pull { force, secret, reference } => {
                // `pull` replaces the path by that of the unit's credential.
                let node = node.with_secret(&reference, secret.map(|name| (name, PathBuf::new())));
                pull(node, &directory, &reference, force).map(|()| ExitCode::SUCCESS)
            }
            Action::Run { plan } => container::run(&node, &plan),
            Action::Check { container, number, command } => check::run(&node, &container, number, &command),
            Action::Exec { stream, container, unit } => {
                crate::exec::serve(&stream, &exec::Container::open(&node, &container, &unit)?)
            }
            Action::StopService { container } => system::stop_unfinished(&node, &container).map(|()| ExitCode::SUCCESS),
            Action::Disconnect => bridge::disconnect_stopped(node.bridge.as_ref()).map(|()| ExitCode::SUCCESS),
            Action::HealBridge => bridge::heal(&node.bridge.context("this node has no bridge")?).map(|()| ExitCode::SUCCESS),
            Action::Collect { keep, unused_since, layers_only, layers } => {
                let removed = remove_layers(&node, &layers);
                let collected = if layers_only { Ok(()) } else { collect(&node, &keep, unused_since) };
                removed.and(collected).map(|()| ExitCode::SUCCESS)
            }
        }
    })();
    result.unwrap_or_else(|error| {
        eprintln!("{error:#}");
        ExitCode::FAILURE
    })
}

fn pull(mut node: NodeImages, credentials: &Path, reference: &Reference, force: bool) -> anyhow::Result<()> {
    if !force && Store::open(&node.settings)?.find(reference)?.is_some() {
        return Ok(());
    }
    node.files_of_pull(reference).into_iter().for_each(|(name, path)| *path = credentials.join(name));
    drover_pki::install_crypto_provider();
    let (mut printed_at, mut has_downloaded) = (Instant::now(), false);
    let print = |progress: Progress| {
        has_downloaded = true;
        // The pull is worth more than the report of its progress.
        publish(progress).ok();
        if printed_at.elapsed() >= PROGRESS_INTERVAL {
            printed_at = Instant::now();
            eprintln!("pulling {reference}: {} of {} MiB", progress.downloaded_bytes >> 20, progress.total_bytes >> 20);
        }
    };
    // The number of threads must not depend on that of the CPUs, because the unit limits it.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let pulled = runtime.block_on(drover_images::pull(&node.settings, reference, print))?;
    if has_downloaded && pulled.files_of_nobody > 0 {
        let (files, count) = (pulled.files_of_nobody, node.settings.id_count);
        eprintln!(
            "{files} files of {reference} have an owner or a group of {count} or above (`id_count`), which becomes nobody"
        );
    }
    eprintln!("{reference} is {}", pulled.digest);
    Ok(())
}

/// Writes the progress where the agent reads it.
pub(crate) fn publish(progress: Progress) -> anyhow::Result<()> {
    let path = Path::new(&std::env::var("RUNTIME_DIRECTORY")?).join(PROGRESS_FILE);
    let text = serde_json::to_vec(&progress)?;
    Ok(drover_files::replace(&path, &path.with_extension("draft"), 0o666, Durability::Unsynced, &text)?)
}

fn remove_layers(node: &NodeImages, layers: &[String]) -> anyhow::Result<()> {
    let (rescued, now) = (node.settings.directory.join(rescue::DIRECTORY), SystemTime::now());
    let mut layers: Vec<PathBuf> = layers.iter().map(|name| node.layers().join(name)).collect();
    let mut result = Ok(());
    // The removal of the others may make room for it.
    layers.retain(|layer| rescue::rescue(layer, &rescued, now).map_err(|error| result = Err(error)).is_ok());
    // Unlike `remove_dir_all`, rm(1) can remove a tree of any depth, and the task has chosen the depth.
    let status = Command::new(&node.rm).args(["-rf", "--"]).args(layers).args(rescue::expired(&rescued, now)).status();
    anyhow::ensure!(status.context("cannot start rm")?.success(), "cannot remove the layers of stopped tasks");
    result.context("cannot keep the data of an uncovered VOLUME")
}

fn collect(node: &NodeImages, keep: &[String], unused_since: Option<u64>) -> anyhow::Result<()> {
    let store = Store::open(&node.settings)?;
    let all = Policy { max_bytes: 0, max_unused_seconds: 0, min_unused_seconds: 0 };
    let (policy, as_of) = match unused_since {
        Some(micros) => (&all, UNIX_EPOCH + Duration::from_micros(micros)),
        None => (&node.policy, SystemTime::now()),
    };
    let mut in_use = BTreeSet::<Digest>::new();
    for reference in keep.iter().filter_map(|text| text.parse().ok()) {
        in_use.extend(store.find(&reference)?.map(|image| image.digest));
    }
    in_use.extend(node.images_of_layers()?);
    store.collect(policy, &in_use, as_of)?.removed.iter().for_each(|digest| eprintln!("removed the unused image {digest}"));
    Ok(())
}

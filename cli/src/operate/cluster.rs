//! `drover cluster …`: creates, restores and upgrades clusters.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::operate::rotation::{self, RotateArgs};
use crate::operate::settings::{self, SettingsArgs};
use crate::operate::{cluster_wait, masters};
use crate::setup::defaults::DATA_DIR;
use crate::setup::init::{self, InitArgs};
use crate::setup::machine::{MachineArgs, print_identity, print_next};
use crate::setup::{cluster_secrets, recover};
use crate::text;
use drover_api::drover::RaiseRequest;
use drover_api::routes;
use drover_pki::Role;
use drover_pki::directory;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ClusterCommand {
    /// Create a cluster with this machine as its first master
    #[command(after_help = "\
Writes the cluster's certificate authority and this machine's identity to the data directory, enables and starts the daemons, and waits
until the cluster has a leader. After a failure, run the same command again to continue. On a master, it adds what is missing.
With --edge or --acme, it prints the command with which two more machines get the same roles, within an hour.

If a master responds at a --peer, no cluster is created. With the --authority-file of that master's cluster, this machine joins it
instead, and replaces its former master if it was installed again.

Examples:
  drover cluster init --agent
  drover cluster init --agent --edge --acme ops@example.org
  drover cluster init --name n1 --advertise n1.example.org:7071
  drover cluster init --agent --authority-file /run/secrets/authority --peer n2 --peer n3")]
    Init(Box<InitArgs>),
    /// Show and change the settings that are equal on all machines: ACME, registries, the port of the API
    Settings(SettingsArgs),
    /// Create the secrets of a future cluster, so that all its machines can be deployed together
    #[command(after_help = "\
Needs no cluster, no daemon and no root. Writes three files of one line each, and overwrites none:
  authority       for the first master: drover cluster init --authority-file
  master-token    for the other masters: drover node join --role master --token-file
  agent-token     for all other machines: drover node join --token-file
The tokens admit any number of machines until you revoke them. The first two files give control of the whole cluster.

Examples:
  drover cluster secrets secrets/
  drover cluster secrets /dev/shm/prod -o json     with the ids of the tokens")]
    Secrets {
        /// The directory for the files; it is created if necessary
        dir: PathBuf,
    },
    /// Wait until the cluster has a leader and enough nodes
    #[command(after_help = "\
Also waits while no master can be reached. Instances do not move to nodes that join later, so run it before you deploy the first apps.

Examples:
  drover cluster wait --nodes 3 && drover apply -f shop/
  drover cluster wait --nodes 3 --timeout 10min")]
    Wait {
        /// How many nodes must be up
        #[arg(long, value_name = "N", default_value = "0")]
        nodes: u32,
        /// Exit with 124 after this time [default: no limit]
        #[arg(long, value_name = "SPAN", value_parser = text::parse_span)]
        timeout: Option<Duration>,
    },
    /// Continue with this master alone, after a majority of the masters is lost permanently
    #[command(after_help = "\
Run it on the remaining master. If there are several, `drover masters list --stale` on each shows where its log ends: choose the highest
term, then the highest leader, then the highest entry. Tasks continue to run. Changes that this master had not received are lost.
Add new masters afterwards, with new identities; the lost ones are rejected.

Examples:
  drover cluster recover
  drover cluster recover --yes && systemctl restart droverd-master     without confirmation")]
    Recover {
        /// The data directory of droverd
        #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
        data_dir: PathBuf,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Let this master start from a copied data directory
    #[command(after_help = "\
A copy may be older than what this master has acknowledged, so it does not start by itself. Use this only if the directory was copied or
moved while the master was stopped.

Examples:
  drover cluster accept-copy
  drover cluster accept-copy --yes && systemctl restart droverd-master     without confirmation")]
    AcceptCopy {
        /// The data directory of droverd
        #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
        data_dir: PathBuf,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Replace the authority, the certificates of all machines, the key of the secrets and the keys of ordered certificates
    #[command(after_help = "\
Everything keeps running. The masters carry it out, so it continues without this command. A machine that is away gets its certificate when it
returns. After a theft, use `drover nodes remove NODE --compromised` instead.

Examples:
  drover cluster rotate
  drover cluster secrets new/ && drover cluster rotate --authority-file new/authority
  drover cluster rotate --status")]
    Rotate(RotateArgs),
    /// Back up the cluster to a file, and restore it
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Enable the features of a newer release, after all masters are upgraded
    #[command(after_help = "\
Run it once every master runs the newer release. Masters cannot return to the older one afterwards. It fails if a master does not support
the version or cannot be reached.

Examples:
  drover cluster raise-version
  drover cluster raise-version --to 2 --yes     without confirmation")]
    RaiseVersion {
        /// The version [default: the newest that a master supports]
        #[arg(long)]
        to: Option<u32>,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Write the replicated state to a file; run it on a master
    #[command(after_help = "\
The cluster keeps running. The file contains the private key of the cluster's certificate authority: keep it secret. It has
the secrets, but not their key: see save-key. It has neither the history nor the data of volumes: see `drover backups init`.

Examples:
  drover cluster snapshot save /var/backups/drover
  drover cluster snapshot save /var/backups/drover-$(date +%F)")]
    Save {
        /// The file to write; an existing one is replaced
        file: PathBuf,
        /// The data directory of droverd
        #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
        data_dir: PathBuf,
    },
    /// Write the key of the secrets to a file; run it on a master
    #[command(after_help = "\
The secrets in a backup cannot be read without it. Save it again after a rotation. Keep it apart from the backups.

Examples:
  drover cluster snapshot save-key /root/drover-key
  drover cluster snapshot save-key /dev/shm/key && age -p /dev/shm/key > key.age")]
    SaveKey {
        /// The file to write; an existing one is replaced
        file: PathBuf,
        /// The data directory of droverd
        #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
        data_dir: PathBuf,
    },
    /// Give a restored master the key of the secrets
    #[command(after_help = "\
Run it after restore. The master needs no restart, and the other masters get the key from it.

Examples:
  drover cluster snapshot restore-key /root/drover-key
  drover cluster snapshot restore-key /dev/stdin < /media/drover-key")]
    RestoreKey {
        /// A file written by `drover cluster snapshot save-key`
        file: PathBuf,
        /// The data directory of droverd
        #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
        data_dir: PathBuf,
    },
    /// Restore a cluster that has lost all its masters, with this machine as the only one
    #[command(after_help = "\
Run it on a machine with the name or address of a former master, so that the agents find it. Tasks continue to run, except those that were
started after the backup: they are killed.

Examples:
  drover cluster snapshot restore /var/backups/drover
  drover cluster snapshot restore /var/backups/drover --name n1 --advertise n1.example.org:7071")]
    Restore {
        /// A file written by `drover cluster snapshot save`
        file: PathBuf,
        #[command(flatten)]
        machine: MachineArgs,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// `drover cluster …`.
pub(crate) async fn run(context: &CommandContext, command: ClusterCommand) -> Result<Exit, Failure> {
    match command {
        ClusterCommand::Init(args) => init::init(context, *args).await,
        ClusterCommand::Settings(args) => settings::run(context, args).await,
        ClusterCommand::Secrets { dir } => cluster_secrets::create(context, &dir),
        ClusterCommand::Wait { nodes, timeout } => cluster_wait::wait(context, nodes, timeout).await,
        ClusterCommand::Recover { data_dir, yes } => recover::recover(context, &data_dir, yes).await,
        ClusterCommand::AcceptCopy { data_dir, yes } => recover::accept_copy(context, &data_dir, yes),
        ClusterCommand::Snapshot(SnapshotCommand::Save { file, data_dir }) => recover::save(context, &file, &data_dir).await,
        ClusterCommand::Snapshot(SnapshotCommand::SaveKey { file, data_dir }) => recover::save_key(context, &file, &data_dir),
        ClusterCommand::Snapshot(SnapshotCommand::RestoreKey { file, data_dir }) => {
            recover::restore_key(context, &file, &data_dir)
        }
        ClusterCommand::Snapshot(SnapshotCommand::Restore { file, machine, yes }) => {
            restore(context, &file, &machine, yes).await
        }
        ClusterCommand::Rotate(args) => rotation::rotate(context, args).await,
        ClusterCommand::RaiseVersion { to, yes } => raise_version(context, to, yes).await,
    }
}

async fn raise_version(context: &CommandContext, to: Option<u32>, yes: bool) -> Result<Exit, Failure> {
    let before = context.client.read(routes::ListMasters::at()).await?;
    let newest = before.masters.iter().filter_map(|master| master.knows).max();
    let to = to.or(newest).unwrap_or(before.version);
    if to > before.version {
        let what = format!(
            "This raises the cluster from version {} to {to} permanently; releases that do not support {to} cannot be masters then",
            before.version
        );
        context.confirm(&what, yes)?;
    }
    let reply = context.client.send(routes::RaiseVersion::at(), &RaiseRequest { to: Some(to) }).await?;
    let after = reply.decode()?;
    context.screen.notice(&match after.version == before.version {
        true => format!("the cluster already has version {}", after.version),
        false => format!("the cluster now has version {}", after.version),
    });
    masters::show(context, &reply)
}

async fn restore(context: &CommandContext, file: &Path, machine: &MachineArgs, yes: bool) -> Result<Exit, Failure> {
    let existing = machine.existing(Role::Master)?;
    let name = machine.name(existing.as_ref())?;
    let advertise = machine.advertised_alone(&name, existing.as_ref())?;
    let backup = recover::backup_to_restore(context, file, yes).await?;
    let restored = backup.restore(&machine.data_dir, &name, &advertise);
    let identity = restored.map_err(|error| recover::failure("the cluster was not restored", &error))?;
    let dir = directory::pki_dir(&machine.data_dir, Role::Master);
    print_identity(context, &identity, &dir, &format!("is the only master of cluster {}", identity.cluster))?;
    machine.start(context, &identity, existing.as_ref()).await?;
    if backup.has_secrets() {
        context.screen.notice("the backup has secrets, but not their key: drover cluster snapshot restore-key FILE");
    }
    if !machine.no_start {
        print_next(context, "drover token create --role master   # for each further master");
    }
    Ok(Exit::Ok)
}

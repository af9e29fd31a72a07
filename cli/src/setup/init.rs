//! `drover cluster init`: creates a cluster, unless the machine's peers already have one.
//!
//! ```text
//! this machine is a master already          continue: add what is missing
//! no master responds, or has before         create a cluster
//! a master with the same authority does     join its cluster as a new master
//! another master does                       fail
//! ```
//! With `--restore`, it restores a cluster in place of creating one, and fails if this machine or a peer is a master.

use crate::context::CommandContext;
use crate::definitions::documents::Format;
use crate::exit::{Exit, Failure};
use crate::operate::machines::{JoinCommand, Roles};
use crate::retry::{AttemptError, retry};
use crate::setup::defaults::{CONFIG_FILE, DATA_DIR};
use crate::setup::machine::{Identities, MachineArgs, directory_failure, print_next, with_port};
use crate::setup::volume_file::{self, size::Size};
use crate::setup::{acme, cluster_secrets, edge, from_backups, join, recover, replace};
use drover_api::drover::{NodeRole, SettingsRequest, TokenRequest};
use drover_api::routes;
use drover_pki::secrets::AuthorityKey;
use drover_pki::{Identity, Role, directory};
use drover_transport::client::{ClientError, ClusterClient, error_chain};
use drover_transport::join::JoinOptions;
use futures_util::future::join_all;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// With `--wait`, how long peers are asked again that have not refused the connection. At boot the network may not work yet.
const PEER_TIMEOUT: Duration = Duration::from_secs(30);

/// A file in the data directory with the address of a master that has responded. While it exists, no cluster is created, not even at a
/// boot in which this machine is the first.
const SEEN_FILE: &str = "existing-cluster";

/// Arguments of `drover cluster init`.
#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    #[command(flatten)]
    machine: MachineArgs,
    /// Also run tasks on this machine
    #[arg(long)]
    agent: bool,
    /// Also serve the routes of apps on this machine, with HAProxy; includes --agent
    #[arg(long)]
    edge: bool,
    /// Keep the volumes in an XFS file of this size, which gives them reflinks, unless they have those already; includes --agent
    #[arg(long, value_name = "SIZE")]
    volume_file: Option<Size>,
    #[command(flatten)]
    acme: acme::AcmeArgs,
    /// The file `authority` of `drover cluster secrets`; the cluster then accepts the tokens that were made with it
    #[arg(long, value_name = "FILE")]
    authority_file: Option<PathBuf>,
    /// The cluster address of another master, now or in the future; no cluster is created if one responds. Can be repeated. The
    /// addresses in `masters` of the agent's configuration are always asked
    #[arg(long, value_name = "HOST:PORT")]
    peer: Vec<String>,
    /// For the first boot: wait without a time limit until the authority's file exists and the cluster of the peers admits this machine,
    /// and ask peers that do not respond for 30 s. A machine that is a master of any cluster stays one
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    from_backups: from_backups::RestoreArgs,
}

/// `drover cluster init`.
pub(crate) async fn init(context: &CommandContext, args: InitArgs) -> Result<Exit, Failure> {
    let machine = &args.machine;
    let before = machine.identities()?;
    let settings = args.acme.request(machine)?;
    if args.edge {
        edge::check(machine)?;
    }
    volume_file::check(machine, args.volume_file).await?;
    let former = args.from_backups.replaces.as_deref();
    if let Some((former, master)) = former.zip(before.master.as_ref().filter(|master| master.has_log))
        && let Some(takeover) = replace::Takeover::begun(&machine.data_dir, former)?
    {
        context.screen.notice("this machine has restored its cluster already, so no backup is read");
        return complete(context, &args, master, &before, settings.as_ref(), Some(&takeover)).await;
    }
    if let Some(master) = before.master.as_ref().filter(|_| args.wait) {
        return complete(context, &args, master, &before, settings.as_ref(), None).await;
    }
    let name = machine.name(before.master.as_ref())?;
    let advertise = machine.advertised_alone(&name, before.master.as_ref())?;
    let mut peers = args.peer.iter().map(|peer| with_port(peer)).collect::<Result<Vec<_>, _>>()?;
    let timeout = (!args.wait).then_some(Duration::ZERO);
    let key = match &args.authority_file {
        Some(file) => Some(retry(&context.screen, timeout, async || cluster_secrets::read_authority(file)).await?),
        None => None,
    };
    // The units, and so the configuration file, are only for the default directory.
    if before.master.is_none() && machine.data_dir == Path::new(DATA_DIR) {
        peers.extend(configured_masters(Path::new(CONFIG_FILE))?);
    }
    peers.sort();
    peers.dedup();
    let deadline = Instant::now() + timeout.unwrap_or(PEER_TIMEOUT);
    let ask = async || ask_peers(context, &peers, key.as_ref(), &machine.data_dir, deadline).await;
    let has_cluster = before.master.is_none() && retry(&context.screen, timeout, ask).await?;
    let is_restored = args.from_backups.restore.is_some();
    let identity = match &key {
        _ if is_restored => {
            // At a boot, the files and the network may come later.
            let fetch = async || match from_backups::fetch(context, &args.from_backups, &machine.data_dir).await {
                Err(failure) if args.wait => Err(AttemptError::Temporary(vec![failure])),
                result => Ok(result?),
            };
            let backup = retry(&context.screen, timeout, fetch).await?;
            let not_restored = |error| recover::failure("the cluster was not restored", &error);
            let restore = || backup.restore(&machine.data_dir, &name, &advertise).map_err(not_restored);
            let restored = replace::around_restore(context, former, machine, &backup, args.roles(), restore);
            // Unless it was moved to its place.
            backup.history.iter().for_each(|file| _ = std::fs::remove_file(file));
            let (master, takeover) = restored?;
            if let Some(takeover) = takeover {
                return complete(context, &args, &master, &before, settings.as_ref(), Some(&takeover)).await;
            }
            master
        }
        Some(key) if has_cluster => {
            let options =
                JoinOptions { data_dir: &machine.data_dir, role: Role::Master, name: &name, advertise: Some(&advertise) };
            rejoin(context, &args, key, &peers, options).await?
        }
        key => directory::first_master(&machine.data_dir, &name, &advertise, key.as_ref())
            .map_err(|error| directory_failure(&error))?,
    };
    complete(context, &args, &identity, &before, settings.as_ref(), None).await?;
    if !machine.no_start && key.is_none() {
        if args.edge || settings.is_some() || args.volume_file.is_some() {
            invite_masters(context, &advertise, &args).await?;
        } else {
            print_next(context, "drover token create   # for each further machine; it prints what to run there");
        }
        if is_restored {
            print_next(context, "drover backups restore --all   # when they have joined");
        }
    }
    Ok(Exit::Ok)
}

impl InitArgs {
    fn roles(&self) -> Roles {
        Roles { is_master: true, is_agent: self.agent || self.edge || self.volume_file.is_some(), is_edge: self.edge }
    }
}

/// Gives a master its other roles, starts its daemons, gives the cluster these settings, and retires the machine that it replaces.
async fn complete(
    context: &CommandContext,
    args: &InitArgs,
    master: &Identity,
    before: &Identities,
    settings: Option<&SettingsRequest>,
    takeover: Option<&replace::Takeover>,
) -> Result<Exit, Failure> {
    volume_file::configure(context, &args.machine, args.volume_file).await?;
    if args.edge {
        edge::configure(context, &args.machine).await?;
    }
    let roles = args.roles().and(takeover.map(|takeover| takeover.roles).unwrap_or_default());
    args.machine.complete(context, master, roles.is_agent, before).await?;
    if let Some(settings) = settings {
        acme::set(context, settings).await?;
    }
    // Until it is retired, the former machine may be an edge with the same name.
    if let Some(takeover) = takeover {
        takeover.finish_restore(context, &args.machine, master, args.volume_file).await?;
    }
    if args.edge && !args.machine.no_start {
        edge::wait_until_serving(context, &master.name).await?;
    }
    Ok(Exit::Ok)
}

/// Prints the command with which the cluster gets its three masters, unless it has them.
async fn invite_masters(context: &CommandContext, address: &str, args: &InitArgs) -> Result<(), Failure> {
    const MASTERS: usize = 3;
    let uses = MASTERS.saturating_sub(context.client.read(routes::ListMasters::at()).await?.masters.len());
    if uses == 0 || context.screen.is_for_programs() {
        return Ok(());
    }
    let request = TokenRequest { role: NodeRole::Master, ttl_seconds: 3600, uses: uses as u32, replaces: None };
    let secret = context.client.send(routes::CreateToken::at(), &request).await?.decode()?.token;
    let machines = crate::text::count(uses as u64, "other machine");
    context.screen.notice(&format!("next, within an hour, on {machines}; the token gives control of the cluster:"));
    let join = JoinCommand {
        roles: args.roles(),
        replaces: None,
        volume_file: args.volume_file,
        master: address,
        token: Some(&secret),
    };
    context.screen.message(&format!("  {join}\n"));
    Ok(())
}

/// Whether a master whose authority has this key responds at one of the addresses. Fails if only other masters do. Until `deadline`,
/// only a refused connection shows that there is no master.
async fn ask_peers(
    context: &CommandContext,
    peers: &[String],
    key: Option<&AuthorityKey>,
    data_dir: &Path,
    deadline: Instant,
) -> Result<bool, AttemptError> {
    let responses = join_all(peers.iter().map(async |peer| ClusterClient::unauthenticated(peer).authority().await)).await;
    let seen = data_dir.join(SEEN_FILE);
    let remember = |peer: &str| {
        let written = std::fs::create_dir_all(data_dir).and_then(|()| std::fs::write(&seen, peer));
        written.map_err(|error| Failure::new(Exit::Failed, format!("{} cannot be written", seen.display())).caused_by(&error))
    };
    let temporary = |failure| Err(AttemptError::Temporary(vec![failure]));
    let (mut others, mut absent) = (Vec::new(), Vec::new());
    for (peer, response) in peers.iter().zip(responses) {
        match response {
            Ok(authority) if key.is_some_and(|key| key.is_for_ca(&authority)) => {
                remember(peer)?;
                context.screen.notice(&format!("the cluster exists already, with a master at {peer}: this machine joins it"));
                return Ok(true);
            }
            Ok(_) => others.push(peer),
            Err(error) if error.is_about_time() => {
                remember(peer)?;
                return temporary(
                    Failure::new(Exit::Failed, format!("no cluster was created: there is a master at {peer}"))
                        .because("by the clock of this machine, its certificate is not valid now")
                        .remedy(join::SET_CLOCK),
                );
            }
            Err(error) => absent.push(error),
        }
    }
    let Some(other) = others.first() else {
        let is_refused = |error: &ClientError| matches!(error, ClientError::Unreachable { source, .. } if source.kind() == ErrorKind::ConnectionRefused);
        let reasons = absent.iter().map(|error| error_chain(error)).collect::<Vec<_>>().join("; ");
        if let Ok(peer) = std::fs::read_to_string(&seen) {
            return temporary(
                Failure::new(Exit::Failed, format!("no cluster was created: there was a master at {}", peer.trim()))
                    .because("none responds now")
                    .remedy(format!("start the other masters; or, if their cluster is gone: rm {}", seen.display())),
            );
        } else if !absent.iter().all(is_refused) && Instant::now() < deadline {
            return temporary(Failure::new(Exit::Unavailable, "a peer may have a master").because(reasons));
        } else if !absent.is_empty() {
            context.screen.notice(&format!("no peer has a master yet: {reasons}"));
        }
        return Ok(false);
    };
    remember(other)?;
    Err(Failure::new(Exit::Failed, format!("no cluster was created: there is a master at {other}"))
        .because(match key {
            Some(_) => "its cluster has another authority than the one in --authority-file",
            None => "a second cluster would run the same apps and jobs again",
        })
        .because(format!("if you want a new cluster, first stop the masters of that one, and remove {}", seen.display()))
        .remedy(join_commands(other))
        .into())
}

/// Joins the cluster that was created with the same secrets, as a master with a new id.
async fn rejoin(
    context: &CommandContext,
    args: &InitArgs,
    key: &AuthorityKey,
    peers: &[String],
    options: JoinOptions<'_>,
) -> Result<Identity, Failure> {
    let token = key.token(Role::Master);
    // The other masters need a moment to elect a leader, and to notice that the former master of this machine is gone.
    let timeout = (!args.wait).then_some(args.machine.timeout);
    let attempt = async || match join::request(Some(&token), peers, options, args.roles().is_agent).await {
        Err(AttemptError::Permanent(failure)) if failure.exit == Exit::NotPermitted => Err(failure
            .because("no second cluster was created; this machine needs another token than that of `drover cluster secrets`")
            .remedy(join_commands("MASTER:7071"))
            .into()),
        result => result,
    };
    retry(&context.screen, timeout, attempt).await
}

/// The commands that add this machine to the cluster of a master.
fn join_commands(master: &str) -> String {
    format!(
        "drover masters remove NAME   # on a master, if this machine was one of them\n\
         drover token create --role master > FILE   # on a master\n\
         drover node join --role master --master {master} --token-file FILE   # here; with --agent to run tasks too"
    )
}

/// The addresses in `[agent] masters` of droverd's configuration. droverd validates the rest of the file.
fn configured_masters(file: &Path) -> Result<Vec<String>, Failure> {
    let unusable = |why: String| {
        Failure::new(Exit::Usage, format!("{} cannot be read, and may name the masters of a cluster", file.display()))
            .because(why)
            .remedy("droverd --check-config   # as root")
    };
    let config = match drover_api::encoding::read_file(file) {
        Ok(text) => Format::Toml.parse(&text).map_err(unusable)?.pop().unwrap_or_default(),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(unusable(error.to_string())),
    };
    config["agent"]["masters"].as_array().into_iter().flatten().filter_map(|master| master.as_str()).map(with_port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_masters_of_the_configuration_are_peers() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("drover.toml");
        assert_eq!(configured_masters(&file), Ok(Vec::new()));
        for (text, expect) in [
            ("[master]\n", Some("")),
            ("\u{feff}[agent]\r\nmasters = [\"n1:7071\", \"n2:81\"]\r\n", Some("n1:7071 n2:81")),
            ("[agent]\nmasters = [\"n1:7071\"", None),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(configured_masters(&file).ok().map(|masters| masters.join(" ")).as_deref(), expect, "{text}");
        }
    }
}

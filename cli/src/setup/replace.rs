//! `--replaces NODE`: this machine takes the roles and the [settings](super::inherited) of a machine that is gone, and retires it.
//!
//! ```text
//! node join         ask the leader about NODE ─▶ write the settings ─▶ join, which retires NODE ─▶ start
//! init --restore    find NODE in the backup   ─▶ restore ─▶ write the settings ─▶ start ─▶ retire NODE ─▶ tokens for the others
//! ```
//! The settings are written before a daemon starts, so none runs with the defaults. The [`Takeover`] is persisted with them: once the token is used or
//! the master runs, a repeated command can no longer ask what the former machine was.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::operate::machines::{self, JoinCommand, Roles};
use crate::retry::{AttemptError, HANDOVER_TIMEOUT, retry};
use crate::setup::defaults::DATA_DIR;
use crate::setup::inherited;
use crate::setup::machine::{Identities, MachineArgs, print_next};
use crate::setup::volume_file::size::Size;
use crate::text;
use drover_api::drover::{Machine, MachineRetirement, NodeRole, NodeState, SavedMachines, Succession, TokenRequest};
use drover_api::{reflinks, routes};
use drover_files::Durability;
use drover_files::reflinks::has_reflinks;
use drover_files::volume_file::Layout;
use drover_pki::backup::Backup;
use drover_pki::{Identity, JoinToken, Role};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::Path;

/// The file in the data directory with the [`Takeover`].
const FILE: &str = "replaces.json";

/// For how many former machines a restore prints a command.
const OTHERS_MAX: usize = 20;

/// How long the tokens in these commands are valid. New machines may have to be ordered first.
const TOKEN_SECONDS: u64 = 24 * 3600;

/// What this machine takes over.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Takeover {
    former: String,
    pub(crate) roles: Roles,
    /// After a restore: the first of the other machines in the backup, and how many follow.
    others: Vec<Machine>,
    more: usize,
}

/// Passes a token on if it is for the machine in `--replaces`, or if neither names one.
pub(crate) fn check_token(token: JoinToken, former: Option<&str>) -> Result<JoinToken, AttemptError> {
    let failure = match (token.replaces(), former) {
        (None, None) => return Ok(token),
        (Some(named), Some(former)) if named.eq_ignore_ascii_case(former) => return Ok(token),
        (Some(named), _) => Failure::new(Exit::Usage, format!("this token is for the machine that replaces {named}"))
            .remedy(format!("run the command again with --replaces {named}, or with another token")),
        (None, Some(former)) => Failure::new(Exit::NotPermitted, format!("this token is not for replacing {former}"))
            .remedy(format!("drover token create --replaces {former}   # on a master")),
    };
    Err(failure.into())
}

/// Prepares a join. `wanted`: the roles on the command line. `ask` asks the masters what the token replaces.
pub(crate) async fn before_join(
    context: &CommandContext,
    former: &str,
    machine: &MachineArgs,
    (wanted, waits): (Roles, bool),
    ask: impl AsyncFnMut() -> Result<Succession, AttemptError>,
) -> Result<Roles, Failure> {
    if let Some(begun) = Takeover::begun(&machine.data_dir, former)?
        && machine.existing(role_of(begun.roles))?.is_some()
    {
        return Ok(begun.roles);
    }
    let Succession { role, former: found } = retry(&context.screen, (!waits).then_some(HANDOVER_TIMEOUT), ask).await?;
    let is_master = role == NodeRole::Master;
    if wanted.is_master && !is_master {
        return Err(Failure::new(Exit::NotPermitted, "this token admits no master")
            .remedy(format!("drover token create --role master --replaces {former}   # on a master")));
    }
    let roles = wanted.and(found.as_ref().map(Roles::from).unwrap_or_default());
    let roles = Roles { is_master, is_agent: !is_master || roles.is_agent, ..roles };
    if machine.existing(role_of(roles))?.is_some() {
        return Err(Failure::new(Exit::Failed, format!("this machine has joined already, and cannot replace {former}"))
            .remedy(format!("drover nodes remove {former} --gone   # on a master")));
    }
    let takeover = Takeover { former: former.to_owned(), roles, others: Vec::new(), more: 0 };
    if found.is_none() {
        context.screen.notice(&format!("warning: {former} has been removed with its settings, so this machine only joins"));
    }
    takeover.begin(context, found.as_ref(), &machine.data_dir)?;
    Ok(roles)
}

/// Calls `restore` if the backup has the `former` master, and then writes the settings. Without one, it names the machines in the backup.
pub(crate) fn around_restore(
    context: &CommandContext,
    former: Option<&str>,
    machine: &MachineArgs,
    backup: &Backup,
    wanted: Roles,
    restore: impl FnOnce() -> Result<Identity, Failure>,
) -> Result<(Identity, Option<Takeover>), Failure> {
    let failed = |exit| Failure::new(exit, "the cluster was not restored");
    let saved = SavedMachines::parse(backup.state(), backup.master_names());
    let saved = saved.map_err(|error| failed(Exit::Failed).because("the state in its backup is invalid").caused_by(&error))?;
    let names = saved.names();
    let first = || names.iter().take(OTHERS_MAX).filter_map(|name| saved.get(name));
    let Some(former) = former else {
        let master = restore()?;
        let all = text::listed(names.iter().copied().take(OTHERS_MAX), names.len());
        context.screen.notice(&format!(
            "the backup has the machines {all}. To replace one that is gone: drover token create --replaces NODE"
        ));
        return Ok((master, None));
    };
    let Some(found) = saved.get(former).filter(|found| found.is_master) else {
        let masters: Vec<String> = first().filter(|it| it.is_master).map(|it| it.name).collect();
        return Err(failed(Exit::NotFound)
            .because(format!("the backup has no master {former}; its masters are {}", masters.join(", ")))
            .remedy("the same command with one of these for --replaces"));
    };
    let others: Vec<Machine> =
        first().filter(|it| it.name != found.name).map(|it| Machine { configuration: None, ..it }).collect();
    let (roles, more) = (wanted.and(Roles::from(&found)), names.len().saturating_sub(OTHERS_MAX));
    let takeover = Takeover { former: found.name.clone(), roles, others, more };
    let master = restore()?;
    takeover.begin(context, Some(&found), &machine.data_dir)?;
    Ok((master, Some(takeover)))
}

fn role_of(roles: Roles) -> Role {
    if roles.is_master { Role::Master } else { Role::Agent }
}

impl Takeover {
    /// That of an earlier command with the same `--replaces`.
    pub(crate) fn begun(data_dir: &Path, former: &str) -> Result<Option<Self>, Failure> {
        let path = data_dir.join(FILE);
        let read = std::fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice::<Self>(&bytes)?));
        match read {
            Ok(begun) => Ok(Some(begun).filter(|begun| begun.former.eq_ignore_ascii_case(former))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Failure::new(Exit::Failed, format!("{} cannot be read", path.display())).caused_by(&error)),
        }
    }

    fn begin(&self, context: &CommandContext, former: Option<&Machine>, data_dir: &Path) -> Result<(), Failure> {
        let (path, content) = (data_dir.join(FILE), serde_json::to_vec(self).expect("plain data can be encoded"));
        let write = || drover_files::replace(&path, &path.with_extension("new"), 0o644, Durability::ContentAndName, &content);
        std::fs::create_dir_all(data_dir).and_then(|()| write()).map_err(|error| {
            let failure = Failure::new(Exit::Failed, format!("{} cannot be written", path.display())).caused_by(&error);
            failure.remedy("run the command again as root (sudo)")
        })?;
        let Some(former) = former else { return Ok(()) };
        context.screen.notice(&format!("this machine replaces {}, as {}", former.name, self.roles));
        inherited::take_over(context, former, self.roles, data_dir)
    }

    /// Once the restored master runs: retires the former machine, and prints the commands for the other new machines.
    /// These get the `volume_file` of this one.
    pub(crate) async fn finish_restore(
        &self,
        context: &CommandContext,
        machine: &MachineArgs,
        master: &Identity,
        volume_file: Option<Size>,
    ) -> Result<(), Failure> {
        let former = &self.former;
        if machine.no_start || machine.data_dir != Path::new(DATA_DIR) {
            print_next(context, &format!("drover nodes remove {former} --gone   # when the master runs"));
            print_next(context, "drover token create --replaces NODE   # for each other former machine");
            return Ok(());
        }
        let unfinished =
            |failure: Failure| failure.because("the cluster is restored and runs; the same command continues from here");
        self.retire(context, machine).await.map_err(unfinished)?;
        self.invite_others(context, master.advertise.as_deref().unwrap_or_default(), volume_file).await.map_err(unfinished)?;
        print_next(context, "drover backups restore --all   # when the machines have joined");
        Ok(())
    }

    async fn retire(&self, context: &CommandContext, machine: &MachineArgs) -> Result<(), Failure> {
        let Identities { master, agent } = machine.identities()?;
        let except = master.into_iter().chain(agent).map(|identity| identity.id).collect();
        machines::warn_of_paths(context, &self.former).await?;
        if !has_reflinks(&Layout::of(&machine.data_dir).volumes).is_ok_and(|has| has) {
            machines::warn_of_reflinks(context, &self.former, &format!("run `{}` there", reflinks::COMMAND)).await?;
        }
        context.screen.notice(&format!("checking that {} is gone", self.former));
        match context.client.send(routes::RetireMachine::at(&self.former), &MachineRetirement { except }).await {
            // An earlier command has retired it, or it was only a master, which the restore has removed.
            Err(failure) if failure.exit == Exit::NotFound => {}
            retired => _ = retired?,
        }
        context.screen.notice(&format!("{} is retired", self.former));
        Ok(())
    }

    async fn invite_others(&self, context: &CommandContext, address: &str, volume_file: Option<Size>) -> Result<(), Failure> {
        let client = &context.client;
        let nodes = client.read(routes::ListNodes::at()).await?.nodes;
        let masters = client.read(routes::ListMasters::at()).await?.masters;
        let up = nodes.iter().filter(|node| node.state == NodeState::Up && !node.is_awaited).map(|node| &node.name);
        let alive: Vec<&String> = up.chain(masters.iter().map(|master| &master.name)).collect();
        for other in self.others.iter().filter(|other| !alive.contains(&&other.name)) {
            // The state of 0.2.0 has nothing about a former master that was no node.
            let replaces = client.find(routes::ShowMachine::at(&other.name)).await?.map(|_| other.name.clone());
            if replaces.is_none() && other.is_agent {
                continue;
            }
            machines::warn_of_paths(context, &other.name).await?;
            if volume_file.is_none() {
                machines::warn_of_reflinks(context, &other.name, machines::ADD_VOLUME_FILE).await?;
            }
            let role = if other.is_master { NodeRole::Master } else { NodeRole::Agent };
            let request = TokenRequest { role, ttl_seconds: TOKEN_SECONDS, uses: 1, replaces };
            let token = client.send(routes::CreateToken::at(), &request).await?.decode()?.token;
            let (name, roles) = (&other.name, Roles::from(other));
            let join =
                JoinCommand { roles, replaces: request.replaces.as_deref(), volume_file, master: address, token: Some(&token) };
            context.screen.notice(&format!("next, within a day, on the machine that replaces {name} ({roles}):"));
            context.screen.notice(&format!("  {join}"));
        }
        if self.more > 0 {
            print_next(context, &format!("drover token create --replaces NODE   # for each of {} further machines", self.more));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_and_the_option_must_name_the_same_machine() {
        let plain = format!("drover1.{0}.{0}", "a".repeat(64));
        for (suffix, former, is_accepted) in [
            ("", None, true),
            ("", Some("n2"), false),
            (".replaces.n2", Some("N2"), true),
            (".replaces.n2", Some("n3"), false),
            (".replaces.n2", None, false),
        ] {
            let token = format!("{plain}{suffix}").parse().unwrap();
            assert_eq!(check_token(token, former).is_ok(), is_accepted, "{suffix} for {former:?}");
        }
    }
}

//! Adds this machine to a cluster: its name, its address and its daemons.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::StatusDot;
use crate::setup::defaults::{CLUSTER_PORT, DATA_DIR};
use crate::setup::service::{Service, systemctl};
use crate::text;
use drover_pki::directory::{self, Error as DirectoryError};
use drover_pki::{Identity, Role};
use serde_json::json;
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Options of the commands that add this machine to a cluster.
#[derive(Debug, clap::Args)]
pub(crate) struct MachineArgs {
    /// This machine's name in the cluster [default: the host name]
    #[arg(long)]
    name: Option<String>,
    /// The address at which other machines reach this master [default: NAME:7071]
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Only write the identity, for a machine image, or if something else starts the daemons
    #[arg(long)]
    pub(crate) no_start: bool,
    /// How long to wait until the daemons have joined the cluster
    #[arg(long, value_name = "SPAN", default_value = "2min", value_parser = text::parse_span)]
    pub(crate) timeout: Duration,
    /// The data directory of droverd; its units only use the default
    #[arg(long, value_name = "DIR", default_value = DATA_DIR)]
    pub(crate) data_dir: PathBuf,
}

/// The identities of this machine.
#[derive(Debug)]
pub(crate) struct Identities {
    pub(crate) master: Option<Identity>,
    pub(crate) agent: Option<Identity>,
}

impl Identities {
    /// Without that of the other role.
    pub(crate) fn only(identity: Option<Identity>) -> Self {
        let of = |role| identity.clone().filter(|identity| identity.role == role);
        Self { master: of(Role::Master), agent: of(Role::Agent) }
    }

    /// The one of a role.
    pub(crate) fn of(&self, role: Role) -> Option<&Identity> {
        match role {
            Role::Master => self.master.as_ref(),
            Role::Agent => self.agent.as_ref(),
        }
    }
}

impl MachineArgs {
    /// The identities that this machine already has.
    pub(crate) fn identities(&self) -> Result<Identities, Failure> {
        Ok(Identities { master: self.existing(Role::Master)?, agent: self.existing(Role::Agent)? })
    }

    /// The identity that this machine already has in a role.
    pub(crate) fn existing(&self, role: Role) -> Result<Option<Identity>, Failure> {
        directory::identity(&self.data_dir, role).map_err(|error| directory_failure(&error))
    }

    /// The name: from the option, from the existing identity, or the host name.
    pub(crate) fn name(&self, existing: Option<&Identity>) -> Result<String, Failure> {
        self.name.clone().or_else(|| existing.map(|existing| existing.name.clone())).map_or_else(host_name, Ok)
    }

    /// The address as a master: from the option, from the existing identity, or derived from the name.
    pub(crate) fn advertised(&self, name: &str, existing: Option<&Identity>) -> Result<String, Failure> {
        match (&self.advertise, existing.and_then(|existing| existing.advertise.clone())) {
            (Some(text), _) => with_port(text),
            (None, Some(advertise)) => Ok(advertise),
            (None, None) => Ok(format!("{name}:{CLUSTER_PORT}")),
        }
    }

    /// The same for the only master of a cluster. Checks that the name resolves, because there is no other master to check it.
    pub(crate) fn advertised_alone(&self, name: &str, existing: Option<&Identity>) -> Result<String, Failure> {
        let advertise = self.advertised(name, existing)?;
        if self.advertise.is_none() && existing.is_none() && !self.no_start {
            check_resolves(&advertise)?;
        }
        Ok(advertise)
    }

    /// Adds the identity of an agent to that of a master if `with_agent` is set, prints the result, and starts the daemons.
    pub(crate) async fn complete(
        &self,
        context: &CommandContext,
        identity: &Identity,
        with_agent: bool,
        before: &Identities,
    ) -> Result<(), Failure> {
        let agent = with_agent.then(|| directory::ensure_agent(&self.data_dir)).transpose();
        let agent = agent.map_err(|error| directory_failure(&error))?;
        let and_agent = if with_agent { " and agent" } else { "" };
        let new = if identity.bootstrap { "the new " } else { "" };
        let what = format!("is {}{and_agent} of {new}cluster {}", identity.role, identity.cluster);
        let print = || print_identity(context, identity, &directory::pki_dir(&self.data_dir, identity.role), &what);
        // Only its daemon can tell whether the cluster still accepts an identity that was there before.
        let is_in_doubt = before.of(identity.role).is_some() && !self.no_start && self.data_dir == Path::new(DATA_DIR);
        if !is_in_doubt {
            print()?;
        }
        for identity in [identity].into_iter().chain(&agent) {
            self.start(context, identity, before.of(identity.role)).await?;
        }
        if is_in_doubt { print() } else { Ok(()) }
    }

    /// Starts the daemon of this identity, unless `--no-start` is set.
    pub(crate) async fn start(
        &self,
        context: &CommandContext,
        identity: &Identity,
        existing: Option<&Identity>,
    ) -> Result<(), Failure> {
        let service = Service::new(identity.role);
        if self.no_start {
            context.screen.hint(&format!("next: systemctl enable --now {}", service.unit));
        } else if self.data_dir != Path::new(DATA_DIR) {
            context.screen.hint(&format!("next: droverd --config FILE, with data_dir = {:?} in it", self.data_dir.display()));
        } else {
            // A daemon that runs without an identity on disk still uses a deleted one.
            let has_changed = existing.is_none_or(|existing| existing.advertise != identity.advertise);
            if has_changed && identity.role == Role::Master {
                // An agent on this machine has the port of the API, and leaves it to the master when it restarts. If that fails, the
                // master reports that the port is in use.
                systemctl(&["try-restart", &Service::new(Role::Agent).unit]).await.ok();
            }
            service.start(context, has_changed, self.timeout).await?;
        }
        Ok(())
    }
}

pub(crate) fn print_identity(context: &CommandContext, identity: &Identity, dir: &Path, what: &str) -> Result<(), Failure> {
    let value = json!({
        "apiVersion": "drover/v1",
        "cluster": identity.cluster.to_string(),
        "name": identity.name,
        "id": identity.id,
        "role": identity.role.to_string(),
        "advertise": identity.advertise,
        "directory": dir.display().to_string(),
    });
    context.screen.object(&value, &identity.name, || {
        let mut text = format!("{} {} {what}\n", context.screen.out.dot(StatusDot::Good), identity.name);
        if let Some(advertise) = &identity.advertise {
            text.push_str(&format!("  address {advertise}\n"));
        }
        text.push_str(&format!("  identity in {}\n", dir.display()));
        text
    })
}

/// Prints the next command, also without a terminal.
pub(crate) fn print_next(context: &CommandContext, command: &str) {
    if !context.screen.is_for_programs() {
        context.screen.notice(&format!("next: {command}"));
    }
}

/// The host name.
pub(crate) fn host_name() -> Result<String, Failure> {
    let unknown =
        || Failure::new(Exit::Usage, "this machine has no usable host name").remedy("run the command again with --name NAME");
    let text = std::fs::read_to_string("/proc/sys/kernel/hostname").map_err(|error| unknown().caused_by(&error))?;
    let name = text.trim();
    if name.is_empty() || name == "(none)" || name == "localhost" { Err(unknown()) } else { Ok(name.to_owned()) }
}

/// `n1` becomes `n1:7071`; `n1:80` stays.
pub(crate) fn with_port(text: &str) -> Result<String, Failure> {
    let bad = || Failure::new(Exit::Usage, format!("{text:?} is not an address: write HOST:PORT"));
    let text = text.trim();
    if text.is_empty() || text.contains("://") || text.contains('/') || text.contains(char::is_whitespace) {
        return Err(bad());
    }
    let is_bare_v6 = text.matches(':').count() > 1 && !text.starts_with('[');
    if is_bare_v6 {
        return Ok(format!("[{text}]:{CLUSTER_PORT}"));
    }
    match text.rsplit_once(':') {
        Some((_, port)) if !port.ends_with(']') => port.parse::<u16>().map(|_| text.to_owned()).map_err(|_| bad()),
        _ => Ok(format!("{text}:{CLUSTER_PORT}")),
    }
}

/// The source address of connections to another machine. Sends nothing.
pub(crate) fn own_address(other: &str) -> Option<String> {
    let other = other.to_socket_addrs().ok()?.next()?;
    let any: SocketAddr = if other.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }.parse().expect("an address");
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(other).ok()?;
    match socket.local_addr().ok()? {
        SocketAddr::V4(own) => Some(own.ip().to_string()),
        SocketAddr::V6(own) => Some(format!("[{}]", own.ip())),
    }
}

/// Checks that the host of a master's address resolves here: if not, the other machines most likely cannot resolve it either.
fn check_resolves(advertise: &str) -> Result<(), Failure> {
    let Err(error) = advertise.to_socket_addrs() else { return Ok(()) };
    let host = directory::host_of(advertise).unwrap_or_default();
    let address = own_address("192.0.2.1:9").unwrap_or_else(|| "ADDRESS".to_owned());
    Err(Failure::new(Exit::Usage, format!("{host:?} does not resolve, and other machines connect to a master by its name"))
        .caused_by(&error)
        .remedy(format!("run the command again with --advertise {address}:{CLUSTER_PORT}")))
}

pub(crate) fn directory_failure(error: &DirectoryError) -> Failure {
    let exit = match error {
        DirectoryError::Io { source, .. } if source.kind() == std::io::ErrorKind::PermissionDenied => Exit::NotPermitted,
        DirectoryError::Name(_) | DirectoryError::Authority(_) => Exit::Usage,
        _ => Exit::Failed,
    };
    let failure = Failure::new(exit, "the identity of this machine cannot be written").caused_by(error);
    if exit == Exit::NotPermitted { failure.remedy("run the command again as root (sudo)") } else { failure }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_get_the_cluster_port() {
        for (text, expect) in [
            ("n1", Some("n1:7071")),
            ("n1:80", Some("n1:80")),
            ("10.0.0.1", Some("10.0.0.1:7071")),
            ("[::1]", Some("[::1]:7071")),
            ("[::1]:80", Some("[::1]:80")),
            ("fd00::1", Some("[fd00::1]:7071")),
            ("http://n1", None),
            ("n1:x", None),
            ("", None),
        ] {
            assert_eq!(with_port(text).ok().as_deref(), expect, "{text:?}");
        }
    }
}

//! The units that make the node's router: `droverd network run`, its guard, and wireguard-go where the kernel has no WireGuard.

use super::config::NetworkConfig;
use super::daemons::{Daemon, identity, service};
use crate::prepare::programs;
use drover_core::model::tasks::sandbox::GUARD_CAPABILITY;
use drover_core::node::unit::PropertyValue;
use drover_network::{PROGRAMS, TUNNEL_LINK};
use std::path::{Path, PathBuf};

pub(super) const SERVICE: &str = "droverd-network.service";
pub(super) const GUARD: &str = "droverd-guard.service";
pub(super) const TUNNEL: &str = "droverd-wireguard.service";

const CAP_DAC_OVERRIDE: u64 = 1 << 1;
const CAP_NET_ADMIN: u64 = 1 << 12;
const CAP_NET_RAW: u64 = 1 << 13;
const CAP_SYS_PTRACE: u64 = 1 << 19;
const CAP_SYS_ADMIN: u64 = 1 << 21;

/// The service has the namespace of each task open, and a subnet has up to 4,092 tasks.
const FILES_MAX: u64 = 8192;

/// The unit that applies the file `plan`. `key`: the file of the node's private key. The error says which program is missing.
pub(super) fn router(config: &NetworkConfig, droverd: &str, plan: &Path, key: &Path) -> Result<Daemon, String> {
    use PropertyValue as V;
    let mut directories: Vec<String> = Vec::new();
    for name in PROGRAMS {
        directories.extend(find(name, config)?.parent().map(|directory| directory.to_string_lossy().into_owned()));
    }
    directories.dedup();
    let argv =
        [droverd, "network", "run", "--plan", &plan.to_string_lossy(), "--key", &key.to_string_lossy()].map(str::to_owned);
    // It has no mount namespace: systemd must see the network namespaces that it mounts.
    let own = vec![
        ("Type", V::Text("exec".to_owned())),
        ("Environment", V::Texts(vec![format!("PATH={}", directories.join(":"))])),
        // The last three are for the namespaces of containers.
        ("CapabilityBoundingSet", V::U64(CAP_NET_ADMIN | CAP_NET_RAW | CAP_SYS_ADMIN | CAP_SYS_PTRACE | CAP_DAC_OVERRIDE)),
        ("RestrictAddressFamilies", families()),
        ("SystemCallFilter", V::Filter(true, ["@system-service", "@mount"].map(str::to_owned).into())),
        ("SystemCallErrorNumber", V::I32(nix::errno::Errno::EPERM as i32)),
        ("MemoryDenyWriteExecute", V::Bool(true)),
        ("LimitNOFILE", V::U64(FILES_MAX)),
        ("LimitNOFILESoft", V::U64(FILES_MAX)),
    ];
    let properties = service("drover: cluster network", argv.into(), own);
    Ok(Daemon { unit: SERVICE, properties, activated: None, revision: identity(Path::new(droverd)) })
}

/// The unit of [`drover_network::keep_guard`].
pub(super) fn guard(config: &NetworkConfig, droverd: &str) -> Result<Daemon, String> {
    use PropertyValue as V;
    let own = vec![
        ("Type", V::Text("exec".to_owned())),
        ("Environment", V::Texts(vec![format!("PATH={}", find("nft", config)?.with_file_name("").display())])),
        ("CapabilityBoundingSet", V::U64(CAP_NET_ADMIN | GUARD_CAPABILITY)),
        ("RestrictAddressFamilies", families()),
    ];
    let properties =
        service("drover: guard of the cluster network", [droverd, "network", "guard"].map(str::to_owned).into(), own);
    Ok(Daemon { unit: GUARD, properties, activated: None, revision: identity(Path::new(droverd)) })
}

/// The unit of wireguard-go. Packets pass through it, so an upgrade of drover does not restart it.
pub(super) fn tunnel(config: &NetworkConfig) -> Result<Daemon, String> {
    use PropertyValue as V;
    let text = |text: &str| V::Text(text.to_owned());
    let program = find("wireguard-go", config).map_err(|why| format!("the kernel has no WireGuard, and {why}"))?;
    let argv = [&*program.to_string_lossy(), "--foreground", TUNNEL_LINK].map(str::to_owned);
    let own = vec![
        ("Type", text("exec")),
        ("Environment", V::Texts(vec!["LOG_LEVEL=error".to_owned()])),
        // While packets flow, Go's runtime sleeps for a few microseconds again and again. Fewer wake-ups leave a tenth more for packets.
        ("TimerSlackNSec", V::U64(250_000)),
        ("CapabilityBoundingSet", V::U64(CAP_NET_ADMIN | GUARD_CAPABILITY)),
        ("RestrictAddressFamilies", families()),
        ("DevicePolicy", text("closed")),
        ("DeviceAllow", V::Pairs(vec![("/dev/net/tun".to_owned(), "rw".to_owned())])),
        // For the socket at which wg(8) configures it.
        ("RuntimeDirectory", V::Texts(vec!["wireguard".to_owned()])),
        ("RuntimeDirectoryMode", V::U32(0o700)),
        ("RuntimeDirectoryPreserve", text("yes")),
        ("ProtectSystem", text("strict")),
        ("ProtectHome", text("yes")),
        ("ProtectKernelTunables", V::Bool(true)),
        ("InaccessiblePaths", V::Texts(["-/etc/drover", "-/run/drover", "-/var/lib/droverd"].map(str::to_owned).into())),
    ];
    let properties = service("drover: WireGuard of the cluster network", argv.into(), own);
    Ok(Daemon { unit: TUNNEL, properties, activated: None, revision: String::new() })
}

fn families() -> PropertyValue {
    PropertyValue::Filter(true, ["AF_INET", "AF_INET6", "AF_NETLINK", "AF_UNIX"].map(str::to_owned).into())
}

fn find(name: &str, config: &NetworkConfig) -> Result<PathBuf, String> {
    let configured = config.path.iter().map(|directory| directory.join(name)).find(|path| path.exists());
    configured.or_else(|| drover_network::find_program(name)).map_or_else(|| programs::find(name, None), Ok)
}

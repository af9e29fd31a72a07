"""The files of a new node: its name and address, the names of the other nodes, and drover's unit files unless it is bare."""

from pathlib import Path

from . import host, nixos, programs
from .nixos_root import link

# Target directories of the files in units/, by suffix.
HOMES = {
    ".service": "usr/lib/systemd/system",
    ".slice": "usr/lib/systemd/system",
    ".socket": "usr/lib/systemd/system",
    ".target": "usr/lib/systemd/system",
    ".timer": "usr/lib/systemd/system",
    ".path": "usr/lib/systemd/system",
    ".rules": "usr/share/polkit-1/rules.d",
    ".catalog": "usr/lib/systemd/catalog",
}
# The units that a package enables. systemd skips them until the node has an identity.
ENABLED = ["droverd-master.service", "droverd-agent.service"]
# Units that nothing needs at boot, by the target that wants them. They still start on demand. Each mount makes the sandbox of every task
# slower to set up.
NOT_AT_BOOT = {"multi-user.target": ["systemd-logind.service"], "sysinit.target": ["ldconfig.service", "dev-hugepages.mount"]}
# Target directories of .conf files, by a word in their path: units/sysusers.d/drover.conf, units/drover.sysusers.conf, …
CONF_HOMES = {
    "sysusers": "usr/lib/sysusers.d",
    "tmpfiles": "usr/lib/tmpfiles.d",
    "dbus": "usr/share/dbus-1/system.d",
}


def furnish(root: Path, node, lab, accounts: bool = True) -> None:
    _write(root / "etc/hostname", f"{node.name}\n")
    _write(root / "etc/lab-network", f"ADDRESS={node.address}\n")
    hosts = ["127.0.0.1 localhost", "::1 localhost", *(f"{address} {name}" for name, address in lab.names.items())]
    _write(root / "etc/hosts", "\n".join(hosts) + "\n")
    # As udev would: nspawn copies the mode that the device has on this machine.
    _write(root / "etc/tmpfiles.d/tun.conf", "z /dev/net/tun 0666\n")
    if not lab.is_nixos and (root / "etc/nix").is_dir():
        # Before the daemon of Nix starts, which would ask a public cache.
        _write(root / "etc/nix/nix.conf", "sandbox = false\nsubstituters =\n")
    for target, units in NOT_AT_BOOT.items():
        for unit in units:
            link(root / f"etc/systemd/system/{target}.wants" / unit, "/dev/null")
    if lab.is_bare:
        programs.register_restic(root)
        return
    if lab.is_nixos:
        if lab.roles:
            nixos.install(root, lab.base, node.name, [nixos.test_node(node.name, *lab.roles), *[nixos.WITH_IMAGES] * lab.has_images])
            if lab.roles[0] == lab.roles[1]:
                # `droverd standalone` has no configuration.
                (root / "etc/drover/drover.toml").unlink()
        else:
            nixos.install(root, lab.base, node.name, [])
        return
    (root / "etc/drover").mkdir(parents=True, exist_ok=True)
    for source in unit_files():
        _write(root / home_of(source), source.read_text())
        if source.name in ENABLED:
            wants = root / "etc/systemd/system/multi-user.target.wants"
            wants.mkdir(parents=True, exist_ok=True)
            (wants / source.name).symlink_to(f"/{home_of(source)}")
    if accounts:
        # Create the accounts before the first boot, as the package's post-install script does.
        host.run("chroot", str(root), "systemd-sysusers")


def unit_files() -> list[Path]:
    units = host.REPO / "units"
    return sorted(path for path in units.rglob("*") if path.is_file() and home_of(path) is not None)


def home_of(source: Path) -> str | None:
    """The target path of a file in units/, relative to the root; None if it is not installed (a README)."""
    if source.suffix in HOMES:
        return f"{HOMES[source.suffix]}/{source.name}"
    if source.parent.name.endswith(".service.d"):
        return f"{HOMES['.service']}/{source.parent.name}/{source.name}"
    if source.suffix in (".conf", ".sysusers", ".tmpfiles"):
        path = str(source.relative_to(host.REPO))
        for word, home in CONF_HOMES.items():
            if word in path:
                return f"{home}/{source.stem.removesuffix('.' + word)}.conf"
    return None


def _write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)

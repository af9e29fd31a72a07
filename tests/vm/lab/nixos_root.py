"""Gives the root file system of a Debian node the shape of NixOS.

/bin and /usr/bin have only `sh`, which is bash, and `env`. All other programs are in store paths, with the names of nixpkgs. Units and the
store are read-only, the bus is dbus-broker, time zones are in /etc/zoneinfo, and a firewall and dhcpcd run. Libraries stay where they are.
"""

import hashlib
import os
import re
import shutil
from pathlib import Path

from . import host

MORE_PACKAGES = ["dbus-broker", "dhcpcd-base", "tzdata"]

# Package of nixpkgs -> the Debian packages with its programs, as a regular expression. The last one has all others.
PACKAGES = {
    "bash": "bash", "coreutils": "coreutils", "findutils": "findutils", "gnugrep": "grep", "gnused": "sed", "systemd": "systemd.*",
    "python3": "python3.*", "dig": "bind9-dnsutils", "nftables": "nftables", "iptables": "iptables", "iproute2": "iproute2",
    "haproxy": "haproxy", "crun": "crun", "image-tools": "umoci|skopeo|busybox-static",
    "wireguard-tools": "wireguard-tools", "wireguard-go": "wireguard-go", "conntrack-tools": "conntrack", "tcpdump": "tcpdump",
    "base": "curl|diffutils|gzip|hostname|kmod|libc-bin|mawk|tar|procps|util-linux|mount|bsdutils|passwd|nix-bin",
    "rest": ".*",
}  # fmt: skip

# Those of `PACKAGES` that every NixOS machine has in its PATH.
SYSTEM_PACKAGES = ["bash", "coreutils", "findutils", "gnugrep", "gnused", "systemd", "iproute2", "base"]

# Files with the path of a program compiled in. NixOS changes it in their source; here it becomes another one of the same length.
COMPILED_IN = {"usr/lib/*/systemd/libsystemd-core-*.so": ["mount", "umount"], "usr/bin/dbus-broker-launch": ["dbus-broker"]}

SYSTEM = "/nix/var/nix/profiles/system"

FILES = {
    "etc/NIXOS": "",
    # The lab gives these their addresses.
    "etc/dhcpcd.conf": "denyinterfaces host0 eth0\n",
    "etc/nftables.conf": "table inet nixos-fw { chain input { type filter hook input priority filter; policy drop; }; }\n",
    "etc/nix/nix.conf": "substituters =\n",
    "etc/tmpfiles.d/nixos.conf": f"L+ /run/current-system - - - - {SYSTEM}\n",
    # The module declares the same directories.
    "etc/tmpfiles.d/10-drover.conf": (host.REPO / "units/tmpfiles.d/drover.conf").read_text(),
    "etc/systemd/system/lab-network.service.d/path.conf": f"[Service]\nEnvironment=PATH={SYSTEM}/sw/bin\n",
    # Machines with their own kernel have no modules for it.
    "etc/systemd/system/nftables.service.d/lab.conf": "[Unit]\nConditionVirtualization=container\n",
    "etc/systemd/system/read-only.service": """\
[Unit]
DefaultDependencies=no
Before=sysinit.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=mount --bind -o ro /etc/systemd/system /etc/systemd/system
ExecStart=mount --rbind -o ro /nix/store /nix/store
""",
    "etc/systemd/system/dhcpcd.service": "[Service]\nExecStart=dhcpcd --nodev --nobackground --script /dev/null\n",
}
WANTED = {
    "sysinit.target": ["read-only.service", "nftables.service", "systemd-resolved.service"],
    "sockets.target": ["nix-daemon.socket"],
    "multi-user.target": ["dhcpcd.service"],
}


def store_path(name: str) -> str:
    """The path of a package. Its hash has only characters that Nix uses."""
    return f"/nix/store/{hashlib.sha256(name.encode()).hexdigest()[:32].replace('e', 'z')}-{name}"


def reshape(root: Path) -> None:
    host.run("chroot", str(root), "useradd", "--system", "--user-group", "drover")
    for name, text in FILES.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    units = root / "etc/systemd/system"
    (units / "systemd-resolved.service").unlink()
    for name in ("nix-daemon.service", "docker-registry.service"):
        (units / "multi-user.target.wants" / name).unlink(missing_ok=True)
    for target, names in WANTED.items():
        for name in names:
            link(units / f"{target}.wants" / name, f"../{name}" if (units / name).exists() else f"/usr/lib/systemd/system/{name}")
    link(root / "etc/resolv.conf", "/run/systemd/resolve/stub-resolv.conf")
    (root / "usr/share/zoneinfo").rename(root / "etc/zoneinfo")
    (root / "etc/localtime").unlink(missing_ok=True)

    for pattern, names in COMPILED_IN.items():
        (file,) = root.glob(pattern)
        for name in names:
            file.write_bytes(file.read_bytes().replace(f"/usr/bin/{name}\0".encode(), f"/usr/sys/{name}\0".encode()))
    programs = _move_programs(root)
    for name in (name for names in COMPILED_IN.values() for name in names):
        link(root / "usr/sys" / name, programs[name])
    link(root / store_path("bash")[1:] / "bin/sh", "bash")
    link(root / store_path("cni-plugins")[1:] / "bin", "/usr/lib/cni")
    for place, name in {"usr/bin/sh": "bash", "usr/bin/env": "env", "usr/sbin/init": "init"}.items():
        link(root / place, programs[name])

    program = re.compile(r"^(Exec\w+=[-+!@]*)(?:(?:/usr)?/s?bin/)?([\w.-]+)", re.MULTILINE)
    for unit in (*units.glob("*.service"), *(root / "usr/lib/systemd/system").glob("*.service")):
        if not unit.is_symlink():
            unit.write_text(program.sub(lambda found: found[1] + programs.get(found[2], "/bin/" + found[2]), unit.read_text()))
    # As Nix marks a complete path.
    for package in (root / "nix/store").iterdir():
        seal(package)


def _move_programs(root: Path) -> dict[str, str]:
    """Empties /usr/bin and /usr/sbin. Returns the new path of each program."""
    owners = {
        path: listing.stem.split(":")[0]
        for listing in (root / "var/lib/dpkg/info").glob("*.list")
        for path in listing.read_text().splitlines()
    }
    places = sorted(f"/{path.relative_to(root)}" for name in ("usr/bin", "usr/sbin") for path in (root / name).iterdir())
    files = host.run("chroot", str(root), "realpath", "--canonicalize-missing", *places).splitlines()
    programs = {}
    for place, file in zip(places, files, strict=True):
        name = os.path.basename(place)
        if name == "sh" or name in programs or not (root / file[1:]).is_file():
            continue
        package = next(package for package, debian in PACKAGES.items() if re.fullmatch(debian, owners.get(file, "")))
        programs[name] = f"{store_path(package)}/bin/{name}"
        moved = root / programs[name][1:]
        moved.parent.mkdir(parents=True, exist_ok=True)
        if file in places:
            moved.hardlink_to(root / file[1:])
        else:
            moved.symlink_to(file)
    for name in ("usr/bin", "usr/sbin"):
        shutil.rmtree(root / name)
    return programs


def link(path: Path, target: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.symlink_to(target)


def seal(path: Path) -> None:
    path.chmod(0o555)
    os.utime(path, (1, 1))

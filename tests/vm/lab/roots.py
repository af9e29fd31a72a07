"""Builds the root file systems of nodes with mmdebstrap and caches them; also the kernel of machines that have their own.

The lab never writes to a cached root file system: each node has its own overlay. The name contains a digest of everything it is
built from, so a change in this file leads to a new one.
"""

import fcntl
import hashlib
import os
import shutil
from pathlib import Path

from . import host, newest, nixos_root
from .host import CACHE, LabError, step

# Version of systemd -> the Debian release that contains it.
RELEASES = {"252": "bookworm", "257": "trixie"}

# Selected like a version: nodes with systemd 257 in the shape of NixOS.
NIXOS = "nixos"

MIRROR = os.environ.get("DROVER_LAB_MIRROR", "http://deb.debian.org/debian")

PACKAGES = [
    "systemd", "systemd-sysv", "dbus", "iproute2", "python3", "curl", "ca-certificates", "libsystemd0", "procps",
    "nftables", "kmod", "haproxy", "systemd-resolved", "bind9-dnsutils", "wireguard-tools", "wireguard-go", "conntrack", "tcpdump", "pebble",
]  # fmt: skip

# Nix with its daemon, from Debian, for the few scenarios that need it.
NIX_PACKAGES = ["nix-bin", "nix-setup-systemd"]

# The runtime for images and its networks, a registry, and what images are made with and of.
IMAGE_PACKAGES = [
    "crun", "containernetworking-plugins", "iptables", "docker-registry", "umoci", "skopeo", "busybox-static", "nginx-light", "catatonit",
]  # fmt: skip

# Servers with data, for volumes.
DATABASES = ["postgresql", "redis-server"]

# A mail server, for notifications. `ca-certificates` brings openssl.
MAIL_PACKAGES = ("python3-aiosmtpd",)

# For comparisons with cron.
CRON_PACKAGES = ("cron",)

# An app for every node.
EXPORTER_PACKAGES = ("prometheus-node-exporter",)

# Images of Debian with these packages. Those of `patroni` are the ones that examples/postgres-ha names, and those of `tools` are in
# examples/recipes/Containerfile.
LAYERS = {
    "rabbitmq": ["rabbitmq-server", "python3-pika"],
    "patroni": ["postgresql", "patroni", "python3-etcd", "etcd-server"],
    "php": ["nginx-light", "php-fpm", "sqlite3", "redis-server", "curl"],
    "tools": ["prometheus", "rsyslog", "rsyslog-relp"],
}

# Every node would unpack these: the compiler of PostgreSQL's largest queries, and its empty database.
NOT_IN_LAYERS = ["./dev/*", "libLLVM*", "libz3*", "llvmjit*", "./var/lib/postgresql/*"]

# Units that are useless on a node of a lab. Edges have their own unit for HAProxy.
MASKED = [
    "apt-daily.timer", "apt-daily-upgrade.timer", "dpkg-db-backup.timer", "e2scrub_all.timer", "e2scrub_reap.service",
    "fstrim.timer", "console-getty.service", "getty.target", "systemd-timesyncd.service", "systemd-networkd.service",
    "systemd-networkd-wait-online.service", "systemd-resolved.service", "systemd-pstore.service",
    "systemd-homed.service", "systemd-userdbd.socket", "haproxy.service",
]  # fmt: skip

# Each node has its address in a file, so that it also has it after a reboot.
NETWORK_UNIT = """\
[Unit]
Description=Address of this node on the lab's network
DefaultDependencies=no
After=local-fs.target
Before=network.target
Wants=network.target

[Service]
Type=oneshot
RemainAfterExit=yes
EnvironmentFile=/etc/lab-network
ExecStart=/bin/sh -ec 'ip link set lo up; \\
  for link in host0 eth0; do [ ! -e /sys/class/net/$link ] || break; done; \\
  ip address replace $ADDRESS/24 dev $link; ip link set $link up'

[Install]
WantedBy=multi-user.target
"""

JOURNALD = "[Journal]\nStorage=persistent\nSystemMaxUse=128M\nRateLimitBurst=0\n"

# The root shell of machines with their own kernel, which receives commands through a serial line.
SHELL_UNIT = """\
[Unit]
Description=Root shell for the lab
DefaultDependencies=no
After=basic.target
ConditionVirtualization=vm

[Service]
ExecStart=/usr/bin/python3 /usr/lib/lab-shell.py
Restart=always
RestartSec=100ms
# The shell is of the lab, not of the machine: what it starts must not fall to the first full memory or to a limit.
OOMScoreAdjust=-1000
TasksMax=infinity
KillMode=process

[Install]
WantedBy=multi-user.target
"""

SHELL_PROGRAM = '''\
"""Reads a line of JSON {"id", "argv"}, runs it, answers a line {"id", "status", "out", "err"}; many at a time."""
import json, subprocess, sys, threading, tty

port = open("/dev/ttyS0", "r+b", buffering=0)
tty.setraw(port)
lock = threading.Lock()


def answer(request):
    done = subprocess.run(request["argv"], stdin=subprocess.DEVNULL, capture_output=True)
    reply = {
        "id": request["id"],
        "status": done.returncode,
        "out": done.stdout.decode(errors="replace"),
        "err": done.stderr.decode(errors="replace"),
    }
    data = json.dumps(reply).encode() + b"\\n"
    with lock:
        while data:
            data = data[port.write(data) :]


with lock:
    port.write(b'{"id": 0, "status": 0, "out": "", "err": ""}\\n')
pending = b""
while True:
    piece = port.read(65536)
    if not piece:
        sys.exit(0)
    pending += piece
    *lines, pending = pending.split(b"\\n")
    for line in lines:
        if line.strip():
            threading.Thread(target=answer, args=(json.loads(line),), daemon=True).start()
'''

# What every root file system of nodes is built from, besides its packages.
RECIPE = [*MASKED, NETWORK_UNIT, JOURNALD, SHELL_UNIT, SHELL_PROGRAM, "1"]


def release_of(systemd: str) -> str:
    if systemd not in RELEASES:
        raise LabError(f"no Debian release for systemd {systemd}; the lab supports {', '.join(RELEASES)}")
    return RELEASES[systemd]


def node_root(systemd: str, has_nix: bool = False, has_images: bool = False, has_postgres: bool = False, more: tuple[str, ...] = ()) -> Path:
    """The root file system of nodes with this version of systemd, and with `more` packages. Built if it does not exist."""
    if systemd == NIXOS:
        return _nixos_root(has_postgres)
    packages = [*PACKAGES, *(NIX_PACKAGES if has_nix else []), *(IMAGE_PACKAGES if has_images else []), *DATABASES * has_postgres, *more]
    suite = newest.chosen() if systemd == newest.NAME else newest.Suite(release_of(systemd))
    recipe = [suite.name + suite.versions, *packages, *RECIPE]
    kind = "".join(f"{name}-" for name in more[:1]) + "postgres-" * has_postgres + "nix-" * has_nix + "images-" * has_images + suite.name
    return _cached(f"{kind}-{_digest(recipe)}", lambda target: _build_node_root(suite, packages, target))


def _nixos_root(has_postgres: bool) -> Path:
    packages = [*PACKAGES, *NIX_PACKAGES, *IMAGE_PACKAGES, *DATABASES * has_postgres, *nixos_root.MORE_PACKAGES]

    def build(target: Path) -> None:
        _build_node_root(newest.Suite(RELEASES["257"]), packages, target)
        nixos_root.reshape(target)

    kind = "postgres-" * has_postgres + NIXOS
    return _cached(f"{kind}-{_digest([*packages, *RECIPE, Path(nixos_root.__file__).read_text()])}", build)


def layer(name: str) -> Path:
    """The only layer of one of `LAYERS`, as a tar archive. A lab cannot build it, because it has a network of its own."""

    def build(target: Path) -> None:
        target.mkdir()
        _mmdebstrap("trixie", LAYERS[name], target / "root")
        host.run("tar", "--numeric-owner", *(f"--exclude={path}" for path in NOT_IN_LAYERS), "-cf", f"{target}/layer.tar", "-C", f"{target}/root", ".")
        shutil.rmtree(target / "root")

    return _cached(f"layer-{name}-{_digest([*LAYERS[name], *NOT_IN_LAYERS])}", build) / "layer.tar"


def kernel_root() -> Path:
    """A root file system with User Mode Linux, mkfs.ext4 and busybox, used by chroot."""
    return _root_for_booting("kernel", "user-mode-linux")


def emulator_root() -> Path:
    """The same with QEMU and Debian's kernel. That package needs a program that makes an initramfs."""
    return _root_for_booting("emulator", "qemu-system-x86", "qemu-utils", "tiny-initramfs", "linux-image-cloud-amd64")


def _root_for_booting(name: str, *own: str) -> Path:
    packages = [*own, "busybox-static", "e2fsprogs"]

    def build(target: Path) -> None:
        _mmdebstrap("trixie", packages, target)
        (target / "lab").mkdir()

    return _cached(f"{name}-{_digest([*packages, '1'])}", build)


def _build_node_root(suite: newest.Suite, packages: list[str], target: Path) -> None:
    _mmdebstrap(suite.release, packages, target, *suite.arguments(MIRROR))
    units = target / "etc/systemd/system"
    for name in MASKED:
        (units / name).unlink(missing_ok=True)
        (units / name).symlink_to("/dev/null")
    wanted = units / "multi-user.target.wants"
    wanted.mkdir(parents=True, exist_ok=True)
    # They run only as tasks.
    for name in ("nginx.service", "postgresql.service", "redis-server.service"):
        (wanted / name).unlink(missing_ok=True)
    for name, text in {"lab-network.service": NETWORK_UNIT, "lab-shell.service": SHELL_UNIT}.items():
        (units / name).write_text(text)
        (wanted / name).symlink_to(f"/etc/systemd/system/{name}")
    (target / "usr/lib/lab-shell.py").write_text(SHELL_PROGRAM)
    conf = target / "etc/systemd/journald.conf.d"
    conf.mkdir(parents=True, exist_ok=True)
    (conf / "lab.conf").write_text(JOURNALD)
    (target / "etc/systemd/system.conf.d").mkdir(exist_ok=True)
    # By default, a unit that ignores SIGTERM delays a reboot by 90 seconds.
    (target / "etc/systemd/system.conf.d/lab.conf").write_text("[Manager]\nDefaultTimeoutStopSec=20s\n")
    (target / "var/log/journal").mkdir(exist_ok=True)
    (target / "etc/resolv.conf").unlink(missing_ok=True)
    (target / "etc/resolv.conf").write_text("# Nodes of a lab know each other by /etc/hosts and nothing else.\n")
    # mmdebstrap creates a machine id. Each node needs its own.
    (target / "etc/machine-id").unlink(missing_ok=True)


def _mmdebstrap(release: str, packages: list[str], target: Path, *extra: str) -> None:
    host.run(
        "mmdebstrap", "--variant=minbase", "--quiet", "--mode=root", f"--include={','.join(packages)}",
        "--dpkgopt=path-exclude=/usr/share/man/*", "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--dpkgopt=path-exclude=/usr/share/locale/*", "--aptopt=Acquire::Languages \"none\"",
        release, str(target), MIRROR, *extra,
    )  # fmt: skip


def _digest(parts: list[str]) -> str:
    return hashlib.sha256("\0".join(parts).encode()).hexdigest()[:12]


def _cached(name: str, build) -> Path:
    """Returns the cached directory with this name. A new one is built under another name and then renamed, so that none is incomplete."""
    roots = CACHE / "roots"
    roots.mkdir(parents=True, exist_ok=True)
    root = roots / name
    if root.exists():
        return root
    # Not the lock of `hold`, which a user of the finished root may get first and keep.
    with open(roots / f"{name}.building", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            host.require_tools(host.CONTAINER_TOOLS)
            unfinished = roots / f"{name}.unfinished"
            shutil.rmtree(unfinished, ignore_errors=True)
            with step(f"building the root file system {name}"):
                build(unfinished)
            unfinished.rename(root)
            _drop_older(roots, name)
    return root


def _drop_older(roots: Path, name: str) -> None:
    """Removes older versions of the same root file system, unless a running lab uses them."""
    kind = name.rsplit("-", 1)[0]
    for other in roots.glob(f"{kind}-*"):
        if other.name.startswith(name) or not other.is_dir():
            continue
        with open(roots / f"{other.name}.lock", "w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            shutil.rmtree(other)
            (roots / f"{other.name}.lock").unlink()
            (roots / f"{other.name}.building").unlink(missing_ok=True)


def hold(root: Path):
    """Protects a cached root file system from removal while the returned file is open."""
    lock = open(root.parent / f"{root.name}.lock", "w")
    fcntl.flock(lock, fcntl.LOCK_SH)
    return lock

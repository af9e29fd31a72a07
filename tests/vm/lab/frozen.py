"""The disks of a frozen release: `freeze.py` packs them, and a scenario starts the current programs on them.

They are archives, because git keeps no owners, modes, hard links, attributes or empty directories.
"""

import json
import platform
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

from . import host
from .container import Container

DIRECTORY = host.REPO / "daemon/droverd/tests/released"
STORE = "var/lib/drover/images"
# The destination of the backups: a disk of the master, which all machines share.
BACKUPS = "/mnt/backups"
PATHS = ("etc/drover", "etc/nix/nix.conf", "var/lib/droverd", "var/lib/drover", "var/lib/private", "srv/shop")
TAR = ("tar", "--gzip", "--numeric-owner", "--sparse", "--acls", "--xattrs", "--xattrs-include=*")
FAKETIME = Path(f"/usr/lib/{platform.machine()}-linux-gnu/faketime/libfaketimeMT.so.1")


def require_tools() -> None:
    if not FAKETIME.exists():
        host.install_packages(["libfaketime"])


def commits(having: str = "n1.tar.gz") -> list[str]:
    """The releases that have this file: by default, those whose disks are frozen."""
    return sorted(path.parent.name for path in DIRECTORY.glob(f"*/{having}"))


def read(commit: str, name: str) -> Any:
    return json.loads((DIRECTORY / commit / name).read_text())


def give_destination(machines: list[Container]) -> None:
    """Call it before the machines start."""
    machines[0].give_disk(BACKUPS, 64)
    for machine in machines[1:]:
        machine.share_disk(BACKUPS, machines[0])


def pack_backups(master: Container, commit: str) -> None:
    host.run(*TAR, "--create", "--sort=name", f"--file={DIRECTORY / commit}/backups.tar.gz", f"--directory={master.disk_at(BACKUPS)}", ".")


def unpack_backups(master: Container, commit: str) -> None:
    """Replaces the content of the destination."""
    host.run("find", str(master.disk_at(BACKUPS)), "-mindepth", "1", "-delete")
    host.run(*TAR, "--extract", f"--file={DIRECTORY / commit}/backups.tar.gz", f"--directory={master.disk_at(BACKUPS)}")


def furnish(machine: Container) -> None:
    """Adds what tasks need of their node. Images take busybox from there, which keeps two megabytes out of each store."""
    commands = "id rower || useradd --uid 4711 rower; mkdir -p /srv/shop; install -D /usr/bin/busybox /srv/tools/busybox"
    host.run("chroot", str(machine.root), "sh", "-ec", commands)


def pack(machine: Container, commit: str) -> None:
    """The daemons of the machine must not run."""
    with _store_mounted(machine):
        paths = [path for path in PATHS if (machine.root / path).exists()]
        host.run(*TAR, "--create", "--sort=name", f"--file={_archive(machine, commit)}", f"--directory={machine.root}", *paths)


def unpack(machine: Container, commit: str) -> None:
    """Replaces drover's files on a machine that is off."""
    with _store_mounted(machine):
        for path in PATHS:
            # The mount point of the store stays.
            shutil.rmtree(machine.root / path, ignore_errors=True)
        host.run(*TAR, "--extract", f"--file={_archive(machine, commit)}", f"--directory={machine.root}")
    if (machine.root / "var/lib/droverd/master").exists():
        # The id of this account depends on the packages of the machine.
        host.run("chroot", str(machine.root), "chown", "--recursive", "drover:", "/var/lib/droverd/master")
    furnish(machine)


def remove_data(machine: Container) -> None:
    """Removes the identity, the state and the volumes of a machine that is off."""
    shutil.rmtree(machine.root / "var/lib/droverd")


def set_clocks(machines: list[Container], commit: str) -> str:
    """Lets the clocks of the daemons continue from the time of the freeze, so that no certificate or record expires. Returns the variables
    that do the same for a command."""
    frozen_at = datetime.fromisoformat(read(commit, "names.json")["time"] + "+00:00").timestamp()
    variables = f"LD_PRELOAD=/opt/{FAKETIME.name} FAKETIME={frozen_at - time.time():+.0f} FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1"
    for machine in machines:
        shutil.copy(FAKETIME, machine.root / "opt")
        # The agent runs HAProxy to check its configuration. Its allocator deadlocks with libfaketime.
        haproxy = machine.root / "usr/sbin/haproxy"
        shutil.copy(machine.lab.base / "usr/sbin/haproxy", machine.root / "opt")
        haproxy.write_text('#!/bin/sh\nunset LD_PRELOAD\nexec /opt/haproxy "$@"\n')
        for role in ("master", "agent"):
            drop_in = machine.root / f"etc/systemd/system/droverd-{role}.service.d/clock.conf"
            drop_in.parent.mkdir(exist_ok=True)
            drop_in.write_text(f"[Service]\nEnvironment={variables}\n")
    return variables


def _archive(machine: Container, commit: str) -> Path:
    return DIRECTORY / commit / f"{machine.name}.tar.gz"


@contextmanager
def _store_mounted(machine: Container) -> Iterator[None]:
    """The image store is a disk of its own, which otherwise only the running machine has in its place."""
    target = machine.root / STORE
    target.mkdir(parents=True, exist_ok=True)
    host.run("mount", "--bind", str(machine.disk_at(f"/{STORE}")), str(target))
    try:
        yield
    finally:
        host.run("umount", str(target))

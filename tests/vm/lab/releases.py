"""The released versions of drover: built once from the git history, cached by commit, and installed on nodes in place of the current one."""

import fcntl
import os
import shutil
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from . import node
from .host import CACHE, REPO, LabError, run, step

if TYPE_CHECKING:
    from .container import Container

# The commits of all releases, oldest first.
COMMITS = ("14f7732", "b8d9ad82", "ec439aa9", "27dba061")
PROGRAMS = ("droverd", "drover")


def directory(commit: str) -> Path:
    """Has the programs of a release, and its `units`."""
    return CACHE / "releases" / commit


def build(commit: str) -> None:
    """Builds a release, unless it is in the cache. That takes minutes, and cargo needs its registry, which no lab can reach."""
    target = directory(commit)
    target.parent.mkdir(parents=True, exist_ok=True)
    with open(target.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if target.exists():
            return
        with step(f"building release {commit}"), tempfile.TemporaryDirectory(dir=target.parent) as temporary:
            source, built = Path(temporary, "source"), Path(temporary, "built")
            source.mkdir()
            try:
                run("git", "-C", str(REPO), "archive", f"--output={temporary}/source.tar", commit)
            except LabError as error:
                raise LabError(f"release {commit} is built from the git history; `git fetch --unshallow` gets all of it\n{error}") from None
            run("tar", "--extract", f"--file={temporary}/source.tar", f"--directory={source}")
            quickly = ["--config", "profile.dev.debug=false", "--config", 'profile.dev.package."*".opt-level=0']
            environment = dict(os.environ, CARGO_INCREMENTAL="0", CARGO_TARGET_DIR=str(source / "target"))
            run("nice", "cargo", "build", "--locked", *(f"--bin={name}" for name in PROGRAMS), *quickly, cwd=source, env=environment)
            shutil.copytree(source / "units", built / "units")
            for name in PROGRAMS:
                run("strip", "-o", str(built / name), str(source / "target/debug" / name))
            built.rename(target)


def install(machine: "Container", commit: str | None) -> None:
    """Installs a release on a running node, or with `None` the current programs again. As with a package, its units replace the others, and
    the daemons that run are restarted. After a reboot the node has the current programs."""
    units = directory(commit) / "units" if commit else REPO / "units"
    for source in node.unit_files():
        if not (units / source.relative_to(REPO / "units")).exists():
            (machine.root / str(node.home_of(source))).unlink(missing_ok=True)
    for source in units.rglob("*"):
        home = node.home_of(REPO / "units" / source.relative_to(units))
        if home and source.is_file():
            machine.copy_from_host(str(source), home)
    for name in PROGRAMS:
        # The current program is a mount, too, and stays below that of a release.
        machine.succeed(f"if [ -e /run/released-{name} ]; then umount --lazy /usr/bin/{name}; fi", f"rm -f /run/released-{name} /opt/release/{name}")
        if commit:
            machine.copy_from_host(str(directory(commit) / name), f"/opt/release/{name}")
            machine.succeed(f"mount --bind /opt/release/{name} /usr/bin/{name}", f"touch /run/released-{name}")
    machine.succeed("systemd-tmpfiles --create drover.conf", "systemctl daemon-reload", "systemctl try-restart droverd-master droverd-agent")

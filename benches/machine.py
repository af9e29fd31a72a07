"""The machine that runs the benchmarks: its hardware, the speed of its disk, and the required programs."""

import json
import os
import platform
import subprocess
import tempfile
from pathlib import Path

from lab import host

REPO = Path(__file__).resolve().parents[1]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target")) / host.PROFILE
LOAD = TARGET / "drover-load"
BARE_STARTS = TARGET / "examples/bare_starts"
PROBES = TARGET / "examples/probes"
EDGE = TARGET / "examples/edge"
ETCD_PACKAGE = "etcd-server"


def prepare(needs_cluster: bool = True) -> None:
    """Builds drover and the load generators."""
    host.require_root()
    if not needs_cluster and not host.LIKE_TESTS:
        host.build_drover("-p", "droverd", "-p", "drover", "-p", "drover-load")
        return
    host.require_tools({**host.CONTAINER_TOOLS, "dpkg-deb": "dpkg"})
    # Build all packages together, so that cargo compiles common dependencies only once.
    packages = ["droverd", "drover", "drover-load", "drover-systemd", "drover-agent", "drover-discovery"]
    examples = ["--example", "bare_starts", "--example", "probes", "--example", "edge"]
    selection = host.LIKE_TESTS or [word for package in packages for word in ("-p", package)]
    host.build_drover(*selection, "--bin", "drover-load", *examples)


def etcd() -> Path:
    """Returns the path of Debian's etcd. The package is only unpacked, not installed, so that no service starts."""
    directory = host.CACHE / "etcd"
    binary = directory / "usr/bin/etcd"
    if not binary.exists():
        directory.mkdir(parents=True, exist_ok=True)
        with host.step(f"fetching {ETCD_PACKAGE}"), tempfile.TemporaryDirectory() as fetched:
            # apt's own account cannot write to this directory.
            argv = ["apt-get", "-o", "APT::Sandbox::User=root", "download", ETCD_PACKAGE]
            try:
                host.run(*argv, cwd=fetched)
            except host.LabError:
                host.run("apt-get", "update")
                host.run(*argv, cwd=fetched)
            [package] = Path(fetched).glob("*.deb")
            host.run("dpkg-deb", "--extract", str(package), str(directory))
    return binary


def load(*argv) -> dict:
    """Runs a load generator of benches/load, and returns its results. Its messages are printed immediately."""
    done = subprocess.run([str(LOAD), *map(str, argv)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        raise host.LabError(f"{LOAD.name} {' '.join(map(str, argv))} failed")
    return json.loads(done.stdout)


def syncs_per_second(directory: Path, seconds: float = 1.0) -> float:
    return load("disk", "--directory", directory, "--seconds", seconds)["rate"]


def facts() -> dict:
    """The properties of the machine that affect the results, for the report."""
    cpu = next(
        (line.partition(":")[2].strip() for line in Path("/proc/cpuinfo").read_text().splitlines() if line.startswith("model name")),
        platform.machine(),
    )
    memory = int(Path("/proc/meminfo").read_text().split()[1]) / (1 << 20)
    return {
        "CPU": f"{os.cpu_count()} × {cpu}",
        "memory": f"{memory:.0f} GiB",
        "kernel": platform.release(),
        "disk": f"{syncs_per_second(host.CACHE):.0f} fdatasyncs of 256 B per second",
        "build": host.PROFILE,
    }


def cpu_seconds(pid: int) -> float:
    """CPU time that a process has used so far, including threads that have exited."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def read(path: str) -> str:
    """A file of a process or a cgroup. Empty if that is gone."""
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""

"""Prepares the machine that runs the lab: checks for root, installs Debian packages, builds drover. Also prints progress.

The lab must not change the services or the network configuration of the machine. `tests/packages` installs packages accordingly,
and this module compares /etc/resolv.conf before and after an installation.
"""

import os
import shutil
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from pathlib import Path

REPO = Path(__file__).resolve().parents[3]
CACHE = Path(os.environ.get("DROVER_LAB_CACHE", "/var/cache/drover-lab"))
# The cargo profile for the nodes' programs. The default contains all run-time checks; benchmarks use a faster one.
PROFILE = os.environ.get("DROVER_LAB_PROFILE", "lab")

# Program -> Debian package. An existing program is used, wherever it comes from.
CONTAINER_TOOLS = {
    "mmdebstrap": "mmdebstrap",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
    "mount": "mount",
    "nsenter": "util-linux",
    "journalctl": "systemd",
}
BUILD_PACKAGES = ["ca-certificates", "gcc", "libc6-dev", "libsystemd-dev", "pkgconf"]


class LabError(Exception):
    """An error that stops the lab. The text explains what to do."""


def say(text: str) -> None:
    print(text, flush=True)


@contextmanager
def step(text: str):
    """Prints the text now and every ten seconds until the step is complete, and then its duration."""
    started = time.monotonic()
    done = threading.Event()
    say(f"  … {text}")

    def remind():
        while not done.wait(10):
            say(f"  … {text} ({time.monotonic() - started:.0f} s)")

    reminder = threading.Thread(target=remind, daemon=True)
    reminder.start()
    try:
        yield
    finally:
        done.set()
        reminder.join()
    duration = time.monotonic() - started
    if duration > 2:
        say(f"    done in {duration:.1f} s: {text}")


def run(*argv: str, **kwargs) -> str:
    """Runs a program and returns its output. If it fails, raises a LabError with the end of the output."""
    result = subprocess.run(
        argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", **kwargs
    )
    if result.returncode != 0:
        tail = "\n".join(result.stdout.splitlines()[-20:])
        raise LabError(f"{' '.join(argv)} exited with status {result.returncode}:\n{tail}")
    return result.stdout


def require_root() -> None:
    if os.geteuid() != 0:
        raise LabError("the lab creates namespaces, mounts and cgroups: run it as root")


def require_tools(tools: dict[str, str]) -> None:
    """Installs the Debian packages of missing programs."""
    search = os.environ.get("PATH", "") + ":/usr/local/sbin:/usr/sbin:/sbin"
    os.environ["PATH"] = search
    missing = sorted({package for program, package in tools.items() if not shutil.which(program, path=search)})
    install_packages(missing)


def install_packages(packages: list[str]) -> None:
    if not packages:
        return
    resolv = _read("/etc/resolv.conf")
    with step(f"installing {' '.join(packages)}"):
        run(str(REPO / "tests/packages"), *packages)
    if _read("/etc/resolv.conf") != resolv:
        Path("/etc/resolv.conf").write_bytes(resolv or b"")
        raise LabError(f"installing {' '.join(packages)} changed /etc/resolv.conf; the old file was restored")


def _read(path: str) -> bytes | None:
    try:
        return Path(path).read_bytes()
    except FileNotFoundError:
        return None


def binaries() -> tuple[Path, Path]:
    """The paths of droverd and drover for the nodes."""
    target = Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target")) / PROFILE
    return target / "droverd", target / "drover"


def package() -> Path:
    """The path of drover's Debian package, which `build_package` creates."""
    return next((REPO / "target/debian").glob("drover_*.deb"), REPO / "target/debian/drover.deb")


# With these arguments, cargo selects the same features of dependencies as for the tests, and can use what was compiled for them.
# Without an example, it would ignore what only tests need, and compile all of drover again. A release build has the features that
# users get.
LIKE_TESTS = () if PROFILE == "release" else ("--workspace", "--example", "probes")


def build_drover(*more: str) -> None:
    """Builds droverd and drover with cargo, unless $DROVER_LAB_BUILD is `no`. `more`: other arguments for cargo instead of `LIKE_TESTS`."""
    if os.environ.get("DROVER_LAB_BUILD") == "no":
        return
    can_link = "echo 'int main() {}' | cc -x c -o /dev/null - && pkg-config --exists libsystemd"
    if subprocess.run(can_link, shell=True, stderr=subprocess.DEVNULL).returncode != 0:
        install_packages(BUILD_PACKAGES)
    if not shutil.which("cargo"):
        raise LabError("cargo is missing: install Rust 1.95 or newer (https://rustup.rs), or put cargo on the PATH")
    started = time.monotonic()
    say(f"  … building droverd and drover (cargo, profile {PROFILE})")
    cargo("--bin", "droverd", "--bin", "drover", *(more or LIKE_TESTS))
    say(f"    built in {time.monotonic() - started:.1f} s")


def build_package() -> None:
    """Creates the Debian package from the existing binaries."""
    with step("building the Debian package"):
        run(str(REPO / "packaging/deb"), "--built", PROFILE)


def cargo(*arguments: str) -> None:
    argv = ["cargo", "build", "--profile", PROFILE, *arguments]
    if not sys.stderr.isatty():
        argv.insert(2, "--quiet")
    if subprocess.run(argv, cwd=REPO).returncode != 0:
        raise LabError("building drover failed, see the errors of cargo above")

"""Reads the headers of scenarios, and runs scenarios with the global functions of the NixOS test driver.

A scenario is a file in `tests/vm/scenarios`. Its name is the sentence that it proves. Its first line is the header, which can be
parsed without running Python:

    # nodes: masters=3 agents=3 vm=false

masters, agents   numbers of machines: n1, n2, … are first the masters, then the agents. `masters=1 agents=0` is one machine that
                  is both
vm                `true`: the kernel must enforce limits, so the machines have their own
emulated          (optional) `true`, with `vm`: that is Debian's kernel, on an emulated processor
alone             (optional) `true`: other scenarios cannot use the machines before or afterwards
timeout           (optional) maximum duration in seconds, by default 300. Scenarios with a longer one start first
bare              (optional) `true`: the machines have nothing of drover except its Debian package in /root
nix               (optional) `true`: the machines have Nix with its daemon, from Debian's packages
images            (optional) `true`: the machines have crun, CNI plugins, a registry, umoci, skopeo, busybox and nginx, from Debian's packages
postgres          (optional) `true`, with `images`: they also have PostgreSQL and Redis, which are not started
cron              (optional) `true`: the machines have Debian's cron
mail              (optional) `true`: the machines have aiosmtpd, a mail server, and openssl, from Debian's packages
exporter          (optional) `true`: the machines have Prometheus' node exporter, from Debian's package
restic            (optional) `true`: the machines have the restic of this machine, from Debian's package. Bare ones always have it
xfs               (optional) `true`: the machines have its mkfs.xfs and xfs_growfs
systemd           (optional) `252` or `257`: the scenario runs only on this version. `each`: it tests the behaviour of systemd
                  itself, and runs on each version. By default it runs once, on one of them. `nixos`: it runs only on NixOS-shaped
                  nodes, which have no drover until their `switch_to()`
nixos             (optional) `true`: where it would run once, that is on NixOS-shaped nodes. Without it they run no scenario with `images`
long              (optional) `true`: it takes minutes of processor time, and runs only in `./check full` or with `--only`

The flake exports a scenario as a NixOS VM test unless it needs the lab: for a key that is not in `PORTABLE_KEYS`, for `systemd=nixos`, or for
something that `lab_only.py` finds in its text.
"""

import ast
import re
import time
import traceback
import unittest
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from . import lab_only, programs
from .host import LabError
from .machine import Machine
from .roots import CRON_PACKAGES, EXPORTER_PACKAGES, MAIL_PACKAGES, NIXOS, RELEASES

DIRECTORY = Path(__file__).resolve().parents[1] / "scenarios"
STORY = Path(__file__).resolve().parents[1] / "story.py"
STORIES = (STORY, *lab_only.STORIES)
KEYS = {"masters": int, "agents": int, "timeout": int, "systemd": str} | dict.fromkeys(["vm", "emulated", "alone", "bare", "nix", "images", "postgres", "cron", "mail", "exporter", "restic", "xfs", "nixos", "long"], bool)
# The keys that a NixOS VM test fulfils or can ignore.
PORTABLE_KEYS = ("masters", "agents", "timeout", "systemd", "vm", "alone", "nixos", "long")
EACH = "each"


@dataclass(frozen=True)
class Scenario:
    path: Path
    masters: int
    agents: int
    vm: bool
    alone: bool = False
    emulated: bool = False
    bare: bool = False
    nix: bool = False
    images: bool = False
    postgres: bool = False
    cron: bool = False
    mail: bool = False
    exporter: bool = False
    restic: bool = False
    xfs: bool = False
    nixos: bool = False
    long: bool = False
    timeout: int = 300
    systemd: str | None = None

    def runs_on(self, version: str) -> bool:
        if version == NIXOS and self.systemd != NIXOS:
            return self.is_vm_test or self.nixos
        return self.systemd in (None, EACH, version)

    @cached_property
    def needs_of_lab(self) -> list[str]:
        """What it uses that a NixOS VM test lacks."""
        keys = [f"{key}=true" for key in KEYS if key not in PORTABLE_KEYS and getattr(self, key)]
        return keys + [f"systemd={NIXOS}"] * (self.systemd == NIXOS) + lab_only.used_by(self.path.read_text())

    @property
    def is_vm_test(self) -> bool:
        """Whether the flake exports it. `scripts.py` writes the names of these scenarios to `exported.txt`, which Nix reads."""
        return not self.needs_of_lab

    @property
    def roles(self) -> tuple[list[str], list[str]]:
        """The names of the masters and of the agents."""
        names = [f"n{number}" for number in range(1, self.masters + self.agents + 1)]
        return names[: self.masters], names[self.masters :] or names

    @property
    def is_played_on_each(self) -> bool:
        return self.systemd == EACH

    @property
    def name(self) -> str:
        return self.path.stem

    @property
    def shape(self) -> tuple:
        """Scenarios with the same shape can run one after the other on the same machines."""
        return self.vm, self.emulated, self.masters, self.agents, self.bare, self.nix, self.images, self.postgres, self.cron, self.mail, self.exporter, self.restic, self.xfs

    @property
    def extras(self) -> tuple[bool, bool, bool, tuple[str, ...]]:
        """What its machines have besides the usual packages, as arguments of `roots.node_root`."""
        return self.nix, self.images, self.postgres, CRON_PACKAGES * self.cron + MAIL_PACKAGES * self.mail + EXPORTER_PACKAGES * self.exporter

    def programs(self) -> dict[str, Path]:
        """The files of this machine that its machines have. Installs those that are missing."""
        return programs.files(self.restic or self.bare, self.xfs)

    @property
    def promise(self) -> str:
        return ast.get_docstring(ast.parse(self.path.read_text())) or ""


def read(path: Path) -> Scenario:
    first = path.read_text().split("\n", 1)[0]
    found = re.fullmatch(r"# nodes:((?: [a-z]+=\w+)+)", first)
    if not found:
        raise LabError(f"{path}: the first line must be like `# nodes: masters=3 agents=3 vm=false`")
    values = {}
    for word in found[1].split():
        key, text = word.split("=")
        if key not in KEYS:
            raise LabError(f"{path}: unknown key {key} in the header; use one of {', '.join(KEYS)}")
        if KEYS[key] is bool and text not in ("true", "false") or KEYS[key] is int and not text.isdigit():
            raise LabError(f"{path}: {key}={text} in the header is not a {KEYS[key].__name__}")
        if key == "systemd" and text not in (EACH, NIXOS, *RELEASES):
            raise LabError(f"{path}: systemd={text} in the header is not one of {', '.join([EACH, NIXOS, *RELEASES])}")
        values[key] = text == "true" if KEYS[key] is bool else KEYS[key](text)
    missing = [key for key in ("masters", "agents", "vm") if key not in values]
    if missing:
        raise LabError(f"{path}: the header lacks {', '.join(missing)}")
    if values.get("bare") and values["vm"]:
        raise LabError(f"{path}: bare=true is for containers only: vm=false")
    scenario = Scenario(path, **values)
    if re.search(r"^(MASTER|AGENT)_SETTINGS ", path.read_text(), re.MULTILINE) and scenario.is_vm_test:
        raise LabError(f"{path}: on NixOS drover.toml exists already, so other settings have no effect; use without_settings, or write the file")
    if scenario.nixos and not (scenario.images or scenario.is_vm_test):
        raise LabError(f"{path}: nixos=true is only for scenarios that the flake exports, and for those with images=true")
    return scenario


def read_all() -> list[Scenario]:
    return [read(path) for path in sorted(DIRECTORY.glob("*.py"))]


def named(name: str) -> Scenario:
    return read(DIRECTORY / f"{name}.py")


def prelude(scenario: Scenario) -> str:
    """The variables that are defined before story.py. `prelude.nix` defines the same ones."""
    masters, agents = scenario.roles
    settings = {role: (STORY.parent / f"node/{role}.toml").read_text() for role in ("master", "agent")}
    declared = (STORY.parents[1] / "nix/declared.json").read_text()
    framework = (STORY.parents[2] / "examples/framework.py").read_text()
    return (
        f"masters = [{', '.join(masters)}]\nagents = [{', '.join(agents)}]\n"
        f"MASTER_SETTINGS = {settings['master']!r}\nAGENT_SETTINGS = {settings['agent']!r}\n"
        f"DECLARED = {declared!r}\nFRAMEWORK = {framework!r}\n"
    )


def scope_of(scenario: Scenario, machines: list[Machine], log) -> dict:
    """The variables and functions that a scenario can use."""
    scope = Driver(machines, log).scope()
    for name, text in [("prelude", prelude(scenario)), *((str(path), path.read_text()) for path in STORIES)]:
        exec(compile(text, name, "exec"), scope)
    return scope


def play(scenario: Scenario, machines: list[Machine], log) -> None:
    """Runs a scenario on the machines. An exception means that it has failed."""
    exec(compile(scenario.path.read_text(), str(scenario.path), "exec"), scope_of(scenario, machines, log))


class Log:
    """The part of the driver's logger that scenarios use."""

    def __init__(self, log):
        self._log = log

    def log(self, message: str) -> None:
        self._log(f"    {message}", show=True)

    info = warning = error = log


class Driver:
    """The global functions and variables of the NixOS test driver."""

    def __init__(self, machines: list[Machine], log):
        self.machines = machines
        self._log = log

    def scope(self) -> dict:
        return {
            "__name__": "scenario",
            "machines": self.machines,
            "start_all": self.start_all,
            "subtest": self.subtest,
            "retry": retry,
            "log": Log(self._log),
            "t": unittest.TestCase(),
            **{machine.name: machine for machine in self.machines},
        }

    def start_all(self) -> None:
        for machine in self.machines:
            machine.start()

    @contextmanager
    def subtest(self, name: str):
        started = time.monotonic()
        try:
            yield
        except BaseException:
            self._log(f"    × {name}", show=True)
            raise
        self._log(f"    ✓ {name} ({time.monotonic() - started:.1f} s)", show=True)


def retry(fn, timeout_seconds: int = 900) -> None:
    """Calls fn(False) until it returns true. After the timeout it calls fn(True), which may raise a more detailed error."""
    deadline = time.monotonic() + timeout_seconds
    while time.monotonic() < deadline:
        if fn(False):
            return
        time.sleep(0.2)
    if not fn(True):
        raise AssertionError(f"not true within {timeout_seconds} s")


def story_of(error: BaseException, scenario: Scenario) -> str:
    """The stack trace of a failure, with only the lines of the scenario and of story.py, and then the error."""
    frames = [
        frame
        for frame in traceback.extract_tb(error.__traceback__)
        if Path(frame.filename) in (scenario.path, *STORIES)
    ]
    lines = [f"      {Path(frame.filename).name}:{frame.lineno}: {frame.line}" for frame in frames]
    return "\n".join([*lines, *("      " + line for line in f"{type(error).__name__}: {error}".splitlines())])

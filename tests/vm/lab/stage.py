"""A lab that runs one scenario after the other, in its own process.

The runner and the lab communicate through a socket. When the lab is free, it sends a line with the result of its last scenario.
The runner replies with a line that contains the name of the next scenario. An empty line stops the lab.
"""

import dataclasses
import json
import os
import shutil
import signal
import socket
import sys
import time
import traceback
from pathlib import Path

from . import host, roots, scenarios
from .container import Container
from .emulated import Emulated
from .enclosure import Enclosure, end_with_parent
from .host import LabError, say
from .lab import Lab
from .turns import Result
from .virtual import Virtual

LOGS = Path(__file__).resolve().parents[1] / ".state/logs"


class OutOfTime(BaseException):
    """The scenario has reached its timeout. Not an Exception, so that no function that waits for a state catches it."""


@dataclasses.dataclass(frozen=True)
class Options:
    """Options of a lab."""

    prefix: str = ""
    verbose: bool = False
    # After the first failure the machines keep running, so that a user can examine them.
    keep: bool = False
    # The scenarios have failed before. Do not overwrite the logs of the first run.
    again: bool = False


def logs_of(systemd: str, name: str, again: bool = False) -> Path:
    """The directory with the journals of a failed scenario."""
    directory = LOGS / systemd / name
    return directory / "again" if again else directory


class Stage:
    """Runs scenarios with one version of systemd, inside an enclosure."""

    def __init__(self, systemd: str, enclosure: Enclosure, options: Options):
        self.systemd = systemd
        self.options = options
        self._driver_log = None
        self._started = time.monotonic()
        self._shape = None
        self.lab = Lab(enclosure, roots.node_root(systemd), self.log, LOGS / systemd)

    def say(self, text: str) -> None:
        say("\n".join(self.options.prefix + line for line in text.rstrip("\n").split("\n")))

    def log(self, text: str, show: bool = False) -> None:
        if show or self.options.verbose:
            self.say(text)
        if self._driver_log:
            print(f"{time.monotonic() - self._started:8.2f} {text}", file=self._driver_log, flush=True)

    def serve(self, runner: socket.socket) -> int:
        """Runs the scenarios that the runner names, until it sends an empty name."""
        result = None
        with runner.makefile("rw") as lines:
            while True:
                free = {"result": result and dataclasses.asdict(result), "shape": self._shape}
                print(json.dumps(free), file=lines, flush=True)
                name = lines.readline().strip()
                if not name:
                    return 0
                result = self._play(scenarios.named(name))

    def _play(self, scenario: scenarios.Scenario) -> Result:
        place = logs_of(self.systemd, scenario.name, self.options.again)
        shutil.rmtree(place, ignore_errors=True)
        place.mkdir(parents=True)
        self.say(f"  {scenario.name}")
        started = time.monotonic()
        with open(place / "driver.log", "w") as self._driver_log:
            error = self._error_of(scenario)
            seconds = time.monotonic() - started
            if error is not None:
                self._report_failure(scenario, error, seconds, place)
        self._driver_log = None
        if error is None:
            self.say(f"  ok      {scenario.name} ({seconds:.1f} s)")
            shutil.rmtree(place, ignore_errors=True)
        elif self.options.keep:
            self._keep()
        if error is not None or scenario.alone:
            self.lab.discard_nodes()
            self._shape = None
        return Result(scenario.name, self.systemd, error is None, seconds)

    def _error_of(self, scenario: scenarios.Scenario) -> BaseException | None:
        def out_of_time(*_):
            raise OutOfTime(f"not finished within {scenario.timeout} s")

        if self._shape != scenario.shape or scenario.alone:
            # An error here is not a failure of the scenario. It stops the lab, and the runner starts another one.
            self.lab.discard_nodes()
            kind = Emulated if scenario.emulated else Virtual if scenario.vm else Container
            self.lab.base = roots.node_root(self.systemd, *scenario.extras)
            self.lab.roles = None if scenario.systemd == roots.NIXOS else scenario.roles
            self.lab.has_images = scenario.images
            self.lab.more_programs = scenario.programs()
            self.lab.make_nodes(scenario.masters + scenario.agents, kind, is_bare=scenario.bare)
            self._shape = scenario.shape
        signal.signal(signal.SIGALRM, out_of_time)
        try:
            signal.alarm(scenario.timeout)
            scenarios.play(scenario, self.lab.machines, self.log)
            return None
        except (Exception, OutOfTime) as error:
            return error
        finally:
            signal.alarm(0)

    def _report_failure(self, scenario: scenarios.Scenario, error: BaseException, seconds: float, place: Path) -> None:
        story = scenarios.story_of(error, scenario)
        self.log(story)
        self.say(f"  FAILED  {scenario.name} ({seconds:.1f} s)\n{story}")
        for machine in self.lab.machines:
            (place / f"{machine.name}.journal").write_text(machine.journal(20000))
            tail = machine.journal(15, "-u", "droverd-*", "-p", "warning")
            if tail.strip():
                self.say(f"      {machine.name}, warnings of droverd:\n" + "".join(f"        {line}\n" for line in tail.splitlines()))
        self.say(f"      journals of all nodes: {place.relative_to(host.REPO)}/")

    def _keep(self) -> None:
        name = self.lab.enclosure.name
        self.say(f"  The machines keep running. In another terminal: ./try shell --lab {name} n1   Stop with Ctrl-C.")
        signal.pause()


class StageProcess:
    """The runner's side of a lab: its process and its socket."""

    def __init__(self, systemd: str, options: Options):
        self.systemd, self.options = systemd, options
        # The scenario that it is running.
        self.scenario: scenarios.Scenario | None = None
        self.since = time.monotonic()
        mine, its = socket.socketpair()
        sys.stdout.flush()
        self.pid = os.fork()
        if self.pid == 0:
            mine.close()
            _keep_lab(systemd, its, options)
        its.close()
        self._socket = mine
        self._lines = mine.makefile("r")

    def fileno(self) -> int:
        return self._socket.fileno()

    def read(self) -> dict | None:
        """The message of a free lab; None if the lab has stopped."""
        try:
            line = self._lines.readline()
        except OSError:
            return None
        return json.loads(line) if line else None

    def play(self, scenario: scenarios.Scenario | None) -> None:
        self.scenario, self.since = scenario, time.monotonic()
        try:
            self._socket.sendall(f"{scenario.name if scenario else ''}\n".encode())
        except OSError:
            # The lab has just stopped. The next `read` reports that.
            pass

    def end(self) -> int:
        """Waits until the process exits, and returns its status."""
        self._lines.close()
        self._socket.close()
        return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])


def _keep_lab(systemd: str, runner: socket.socket, options: Options) -> None:
    """Runs the keeper of a lab in the forked process. Never returns."""
    end = 2
    try:
        end_with_parent()
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        enclosure = Enclosure(f"run-{systemd}-{os.getpid()}")
        enclosure.claim()
        end = enclosure.run(lambda: Stage(systemd, enclosure, options).serve(runner))
    except LabError as error:
        print(f"lab: {error}", file=sys.stderr)
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        os._exit(end if 0 <= end < 256 else 2)

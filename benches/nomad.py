"""drover beside Nomad on the same nodes: starts, stops, updates, drains, memory, registered jobs, failover, the loss of a node, and the idle cluster.

Three nodes have a master and a server of Nomad, and three an agent and a client. One code measures both from outside: a task runs when its
UDP packet arrives, and is stopped when its process has exited. `orchestrators.py` has what differs, and docs/internals/benchmarks.md the method.
"""

import http.client
import itertools
import json
import os
import re
import select
import signal
import socket
import statistics
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any

import cluster
import orchestrators
from lab import host
from lab.lab import OWN_ADDRESS
from machine import read
from orchestrators import Drover, Nomad, Orchestrator, processes
from report import Ratio, Report, Table, beside, number, spread

START_TARGET, REPLACEMENT_TARGET = 4, 3
UPDATED, DRAINED = 20, 50
# An HTTP server whose start costs little. Each side sets one of the variables.
SERVER = r"""systemd-socket-activate --listen=$PORT0$NOMAD_PORT_http --accept --inetd /bin/sed -n '/^\r$/{s|^|HTTP/1.0 200 OK\r\n|p;q}'"""
TASKS, JOBS, CLIENTS, IDLE_SECONDS = 100, 1000, 32, 10
# Each part has at least the first number of rounds, and up to the second while they fit into its seconds.
ROUNDS = {"idle": (3, 3, 30), "one": (5, 15, 35), "many": (3, 5, 150), "loss": (3, 5, 110), "failover": (3, 7, 55), "jobs": (3, 5, 20)}
ROUNDS |= {"update": (3, 5, 90), "drain": (3, 3, 150)}
# Seconds between two attempts to write during a failover.
ATTEMPT_INTERVAL = 0.025
# A start renews a node's heartbeat. This much later it has its average age: Nomad sends one every 10 to 20 s, and drover every 3 s.
QUIET_SECONDS = 7.5
TIMEOUT = 180
MIB = 1 << 20


@dataclass(frozen=True)
class Row:
    name: str
    what: str
    target: float = 1
    is_rate: bool = False
    unit: str = "s"


def rows() -> list[Row]:
    return [
        Row("start-one", "time from the request until one task runs", START_TARGET),
        Row("start-many", f"time from the request until {TASKS} tasks run", START_TARGET),
        Row("stop", f"time from the request until {TASKS} tasks are stopped"),
        Row("update", f"time for a rolling update of {UPDATED} tasks with HTTP checks", REPLACEMENT_TARGET),
        Row("drain", f"time from a drain until the node's {DRAINED} tasks run elsewhere", REPLACEMENT_TARGET),
        Row("task-memory", "memory of the nodes' processes for each task", unit="MiB"),
        Row("jobs", f"jobs that {CLIENTS} clients register", is_rate=True, unit="jobs/s"),
        Row("failover", "time from the kill of the leader until the next write"),
        Row("nodeloss", "time from a node's power failure until its task runs elsewhere"),
        Row("idle-cpu", "share of one processor for the six idle daemons", unit="%"),
        Row("idle-memory", "resident memory of the six idle daemons", unit="MiB"),
    ]


def prepare() -> list[Any]:
    orchestrators.nomad_program()
    return cluster.hold_roots()


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 3, 3)
    both = Comparison(nodes, [Drover(nodes), Nomad(nodes)])
    both.warm_up()
    both.idle()
    both.start_one()
    both.start_many()
    both.update()
    both.drain()
    # Before the failovers, because a new leader of Nomad waits five minutes for the first heartbeat of each node.
    both.lose_nodes()
    both.lose_leaders()
    both.register_jobs()

    table = Table("Median of the rounds (minimum–maximum); a ratio above 1 is in favour of drover", ["", "rounds", "drover", "Nomad", "ratio"])
    report = Report("nomad", tables=[table])
    for row in rows():
        ours, theirs = (both.results[row.name, side.name] for side in both.sides)
        ratios = [one / other if row.is_rate else other / one for one, other in zip(ours, theirs, strict=True)]
        table.add(f"{row.what}, {row.unit}", len(ratios), spread(ours), spread(theirs), spread(ratios))
        meaning = f"{row.what}; rounds {number(min(ratios))}–{number(max(ratios))}"
        report.ratios.append(Ratio(f"nomad-{row.name}", statistics.median(ratios), row.target, meaning, result=beside(ours, row.unit, "Nomad", theirs)))
    report.machine["systemd"] = nodes.agents[0].succeed("systemctl --version").split()[1]
    report.machine["cgroup controllers of the nodes"] = nodes.agents[0].succeed("cat /sys/fs/cgroup/cgroup.controllers").strip() or "none"
    report.machine["Nomad"] = orchestrators.NOMAD_VERSION
    return report


class Comparison:
    """Each part finds both clusters whole and without tasks, and leaves them so."""

    def __init__(self, nodes: cluster.Cluster, sides: list[Orchestrator]) -> None:
        self.nodes, self.sides = nodes, sides
        self.results: dict[tuple[str, str], list[float]] = defaultdict(list)
        self._names = (f"bench-{each}" for each in itertools.count())
        # The time and the sender of each packet, by app.
        self._packets: dict[str, list[tuple[float, str]]] = defaultdict(list)
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((OWN_ADDRESS, 0))
        self._socket.settimeout(TIMEOUT)

    def warm_up(self) -> None:
        for side in self.sides:
            self._stop(side, self._start(side, len(self.nodes.agents))[0])

    def idle(self) -> None:
        def used(side: Orchestrator) -> tuple[float, float]:
            return time.monotonic(), sum(cluster.cpu_seconds(*daemon) for daemon in side.daemons())

        for sides in self._rounds("idle"):
            before = [used(side) for side in sides]
            time.sleep(IDLE_SECONDS)
            for side, earlier, later in zip(sides, before, [used(side) for side in sides]):
                self._record("idle-cpu", side, 100 * (later[1] - earlier[1]) / (later[0] - earlier[0]))
                self._record("idle-memory", side, sum(cluster.memory(cluster.main_pid(*daemon))["Rss"] for daemon in side.daemons()) / MIB)

    def start_one(self) -> None:
        for side in itertools.chain.from_iterable(self._rounds("one")):
            app, seconds = self._start(side, 1)
            self._record("start-one", side, seconds)
            self._stop(side, app)

    def start_many(self) -> None:
        # Only once, because a daemon uses the memory of the last round again.
        empty = {side: self._memory(side) for side in self.sides}
        for side in itertools.chain.from_iterable(self._rounds("many")):
            app, seconds = self._start(side, TASKS)
            self._record("start-many", side, seconds)
            # A process that has released memory meanwhile does not make tasks cheaper.
            grown = sum(max(0, size - empty[side].get(pid, 0)) for pid, size in self._memory(side).items())
            self._record("task-memory", side, grown / TASKS / MIB)
            self._record("stop", side, self._stop(side, app))

    def update(self) -> None:
        for side in itertools.chain.from_iterable(self._rounds("update")):
            app = next(self._names)
            self._serve(side, app, UPDATED, 1)
            self._record("update", side, self._serve(side, app, UPDATED, 2))
            side.stop(side.leader(), app)
            side.wait("nothing is left of the tasks", side.clean_up)

    def drain(self) -> None:
        drained, *others = self.nodes.agents
        for side in itertools.chain.from_iterable(self._rounds("drain")):
            app, leader = next(self._names), side.leader()
            for node in others:
                side.change_node(leader, node, "cordon")
            self._serve(side, app, DRAINED, 1)
            for node in others:
                side.change_node(leader, node, "resume")
            asked_at = time.monotonic()
            side.change_node(leader, drained, "drain")
            self._record("drain", side, self._arrival(side, app, 2 * DRAINED) - asked_at)
            side.stop(leader, app)
            side.wait("nothing is left of the tasks", side.clean_up)
            side.change_node(leader, drained, "resume")

    def lose_nodes(self) -> None:
        """A power failure hits both, so they share each round."""
        agents = self.nodes.agents
        for sides, node in zip(self._rounds("loss"), itertools.cycle(agents)):
            apps = {side: self._start(side, len(agents))[0] for side in sides}
            for side, app in apps.items():
                if [sender for _, sender in self._packets[app]].count(node.address) != 1:
                    raise host.LabError(f"{side.name} has not started exactly one task on {node.address}: {self._packets[app]}")
            time.sleep(QUIET_SECONDS)
            lost_at = time.monotonic()
            # Otherwise this machine's kernel would close the node's connections.
            node.block()
            self.nodes.story.cut_power(node)
            for side, app in apps.items():
                self._record("nodeloss", side, self._arrival(side, app, len(agents) + 1) - lost_at)
            for side, app in apps.items():
                side.stop(side.leader(), app)
            self.nodes.story.power_on(node)
            node.connect()
            for side in sides:
                side.wait("the cluster is whole", side.is_whole)
                side.wait("nothing is left of the tasks", side.clean_up)

    def lose_leaders(self) -> None:
        for side in itertools.chain.from_iterable(self._rounds("failover")):
            self._record("failover", side, self._fail_over(side))
            side.wait("the cluster is whole", side.is_whole)

    def register_jobs(self) -> None:
        for side in itertools.chain.from_iterable(self._rounds("jobs")):
            leader, jobs = side.leader(), [json.dumps(side.job(next(self._names))).encode() for _ in range(JOBS)]
            with ThreadPoolExecutor(CLIENTS) as pool:
                started_at = time.monotonic()
                clients = [pool.submit(register, side, leader, jobs[each::CLIENTS]) for each in range(CLIENTS)]
            self._record("jobs", side, JOBS / (max(client.result() for client in clients) - started_at))
            side.wait("the cluster is whole", side.is_whole)

    def _rounds(self, part: str) -> Iterator[list[Orchestrator]]:
        """The sides, in the order of each round."""
        least, most, seconds = ROUNDS[part]
        started_at = time.monotonic()
        for done in range(most):
            if done >= least and (time.monotonic() - started_at) / done * (done + 1) > seconds:
                break
            yield self.sides[::-1] if done % 2 else self.sides
        host.say(f"    done in {time.monotonic() - started_at:.1f} s: {part}")

    def _record(self, row: str, side: Orchestrator, value: float) -> None:
        self.results[row, side.name].append(value)
        host.say(f"  {row}, {side.name}: {number(value)}")

    def _start(self, side: Orchestrator, count: int) -> tuple[str, float]:
        """Returns the name of a new app, and the seconds until its last packet. No request disturbs the cluster in that time."""
        side.wait("the cluster is whole", side.is_whole)
        app, leader = next(self._names), side.leader()
        argv = self._argv(app, "/bin/sleep infinity")
        asked_at = time.monotonic()
        side.start(leader, app, count, argv)
        seconds = self._arrival(side, app, count) - asked_at
        side.wait(f"the leader reports {count} running tasks", lambda: side.running(app) == count)
        return app, seconds

    def _argv(self, app: str, command: str) -> list[str]:
        return ["/bin/bash", "-c", f"printf {app} >/dev/udp/{OWN_ADDRESS}/{self._socket.getsockname()[1]}; exec {command}"]

    def _serve(self, side: Orchestrator, app: str, count: int, version: int) -> float:
        """Returns the seconds until the leader reports that this version is deployed."""
        leader, asked_at = side.leader(), time.monotonic()
        side.serve(leader, app, count, self._argv(app, f"{SERVER} # {version}"))
        self._arrival(side, app, version * count)
        side.wait("the version is deployed", lambda: side.is_deployed(app))
        return time.monotonic() - asked_at

    def _arrival(self, side: Orchestrator, app: str, count: int) -> float:
        """Waits for this number of packets of an app, and returns the time of the last one."""
        while len(self._packets[app]) < count:
            try:
                name, (sender, _) = self._socket.recvfrom(100)
            except TimeoutError:
                raise side.failure(f"{len(self._packets[app])} of {count} tasks of {app} have started") from None
            self._packets[name.decode()].append((time.monotonic(), sender))
        return self._packets[app][count - 1][0]

    def _stop(self, side: Orchestrator, app: str) -> float:
        """Returns the seconds until the processes of the only app have exited."""

        def tasks() -> list[int]:
            return [pid for pid in processes(self.nodes.agents) if read(f"/proc/{pid}/cmdline") == "/bin/sleep\0infinity\0"]

        side.wait("each task has one process", lambda: len(tasks()) == len(self._packets[app]))
        handles, leader = [os.pidfd_open(pid) for pid in tasks()], side.leader()
        asked_at = time.monotonic()
        side.stop(leader, app)
        for handle in handles:
            if not select.select([handle], [], [], TIMEOUT)[0]:
                raise side.failure(f"a task of {app} does not stop")
            os.close(handle)
        seconds = time.monotonic() - asked_at
        side.wait("nothing is left of the tasks", side.clean_up)
        return seconds

    def _memory(self, side: Orchestrator) -> dict[int, int]:
        """The bytes of anonymous memory of each process on the agents' nodes, except the daemons of the other side."""
        others = {cluster.main_pid(node, other.agent_unit) for other in self.sides if other is not side for node in self.nodes.agents}
        found = {pid: re.search(r"^Pss_Anon:\s+(\d+)", read(f"/proc/{pid}/smaps_rollup"), re.M) for pid in processes(self.nodes.agents)}
        return {pid: int(size[1]) * 1024 for pid, size in found.items() if size and pid not in others}

    def _fail_over(self, side: Orchestrator) -> float:
        """No attempt waits for an earlier one, so it does not matter for how long a follower holds a request."""
        leader = side.leader()
        survivors = itertools.cycle(master for master in self.nodes.masters if master is not leader)
        job = json.dumps(side.job(next(self._names))).encode()
        acknowledged: list[float] = []

        def attempt(master: Any) -> None:
            with suppress(OSError, http.client.HTTPException, host.LabError):
                acknowledged.append(register(side, master, [job]))

        os.kill(cluster.main_pid(leader, side.master_unit), signal.SIGKILL)
        killed_at = time.monotonic()
        with ThreadPoolExecutor(256) as pool:
            while not acknowledged:
                if time.monotonic() > killed_at + 60:
                    pool.shutdown(cancel_futures=True)
                    raise side.failure("no write within 60 s after the loss of the leader")
                pool.submit(attempt, next(survivors))
                time.sleep(ATTEMPT_INTERVAL)
        return min(acknowledged) - killed_at


def register(side: Orchestrator, master: Any, jobs: list[bytes]) -> float:
    """Sends one job after the other on one connection. Returns the time of the last acknowledgement."""
    with closing(http.client.HTTPConnection(master.address, side.port, timeout=30)) as connection:
        for job in jobs:
            connection.request("POST", side.jobs_path, job, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
            if response.status >= 300:
                raise host.LabError(f"{side.name} has rejected a job: {response.status} {text!r}")
        return time.monotonic()

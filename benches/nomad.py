"""drover beside Nomad on the same nodes: starts, stops, updates, drains, memory, registered jobs, failover, reboots, the loss of a node, and the idle cluster.

Three nodes have a master and a server of Nomad, and three an agent and a client. One code measures both from outside: a task runs when its
UDP packet arrives, and is stopped when its process has exited. For the last two parts, a seventh node joins and runs the HAProxy of each side.
`orchestrators.py` has what differs, and docs/internals/benchmarks.md the method.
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
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any

import cluster
import orchestrators
from lab import host, programs
from lab.lab import OWN_ADDRESS
from machine import read
from orchestrators import STANDBY_SECONDS, Drover, Nomad, Orchestrator, processes
from report import Ratio, Report, Table, beside, number, spread
from visitors import Visit, Visitors, visit

START_TARGET, REPLACEMENT_TARGET = 4, 3
UPDATED, DRAINED, REBOOTED = 20, 50, 6
# Requests during the reboots, and for the stateful app.
VISITS_PER_SECOND, RECORDS_PER_SECOND = 50, 10
# An HTTP server whose start costs little. Each side sets one of the variables.
SERVER = r"""systemd-socket-activate --listen=$PORT0$NOMAD_PORT_http --accept --inetd /bin/sed -n '/^\r$/{s|^|HTTP/1.0 200 OK\r\n|p;q}'"""
TASKS, JOBS, CLIENTS, IDLE_SECONDS = 100, 1000, 32, 10
# Each part has at least the first number of rounds, and up to the second while they fit into its seconds.
ROUNDS = {"idle": (3, 3, 30), "one": (5, 15, 35), "many": (3, 5, 150), "loss": (3, 5, 110), "failover": (3, 7, 55), "jobs": (3, 5, 20)}
ROUNDS |= {"update": (3, 5, 90), "drain": (3, 3, 150), "reboots": (2, 2, 0), "stateful": (2, 2, 0)}
# Seconds between two attempts to write during a failover.
ATTEMPT_INTERVAL = 0.025
# A start renews a node's heartbeat. This much later it has its average age: Nomad sends one every 10 to 20 s, and drover every 3 s.
QUIET_SECONDS = 7.5
# The stateful app writes until its standby has been renewed this often.
COPIES = 4
TIMEOUT = 180
MIB = 1 << 20


@dataclass(frozen=True)
class Row:
    name: str
    what: str
    target: float | None = 1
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
        Row("stateful", "time from a node's power failure until its stateful app serves again, with or without its data", None),
        Row("idle-cpu", "share of one processor for the six idle daemons", unit="%"),
        Row("idle-memory", "resident memory of the six idle daemons", unit="MiB"),
    ]


COUNTS = [
    Row("reboot-failed", "requests that fail while three nodes reboot one after the other", 0, unit="requests"),
    Row("stateful-lost", "acknowledged records that the stateful app has lost when it serves again", None, unit="records"),
]


def prepare() -> list[Any]:
    orchestrators.nomad_program()
    programs.fetch("mkfs.xfs")
    return cluster.hold_roots()


def measure(enclosure: Any) -> Report:
    spare: list[Any] = []

    def equip(agents: list[Any]) -> None:
        spare.append(agents.pop())
        for agent in agents:
            # A standby needs reflinks.
            agent.give_disk("/var/lib/droverd/volumes", 1024, is_xfs=True)

    nodes = cluster.Cluster(enclosure, 3, 4, equip=equip)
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
    both.add_proxy(*spare)
    both.reboot_nodes()
    both.lose_data_nodes()

    table = Table("Median of the rounds (minimum–maximum); a ratio above 1 is in favour of drover", ["", "rounds", "drover", "Nomad", "ratio"])
    report = Report("nomad", tables=[table])
    for row in rows():
        ours, theirs = (both.results[row.name, side.name] for side in both.sides)
        ratios = [one / other if row.is_rate else other / one for one, other in zip(ours, theirs, strict=True)]
        table.add(f"{row.what}, {row.unit}", len(ratios), spread(ours), spread(theirs), spread(ratios))
        meaning = f"{row.what}; rounds {number(min(ratios))}–{number(max(ratios))}"
        report.ratios.append(Ratio(f"nomad-{row.name}", statistics.median(ratios), row.target, meaning, result=beside(ours, row.unit, "Nomad", theirs)))
    counts = Table("Sum of the rounds", ["", "drover", "Nomad"])
    report.tables.append(counts)
    for row in COUNTS:
        # They have no ratio, because either side may have 0.
        sums = [[sum(both.results[name, side.name]) for name in (row.name, f"{row.name}-of")] for side in both.sides]
        cells = [f"{number(count)} of {number(whole)} {row.unit}" for count, whole in sums]
        counts.add(row.what, *cells)
        report.ratios.append(Ratio(f"nomad-{row.name}", sums[0][0], row.target, f"{row.what}; sum of the rounds", True, "; Nomad: ".join(cells), row.unit))
    report.machine["systemd"] = nodes.agents[0].succeed("systemctl --version").split()[1]
    report.machine["cgroup controllers of the nodes"] = nodes.agents[0].succeed("cat /sys/fs/cgroup/cgroup.controllers").strip() or "none"
    report.machine["Nomad"] = orchestrators.NOMAD_VERSION
    return report


class Comparison:
    """Each part finds both clusters whole and without tasks, and leaves them so."""

    def __init__(self, nodes: cluster.Cluster, sides: list[Orchestrator]) -> None:
        self.nodes, self.sides = nodes, sides
        # The agents that run apps.
        self.workers = list(nodes.agents)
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
            self._power_on(node)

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

    def add_proxy(self, node: Any) -> None:
        self.nodes.agents.append(node)
        for side in self.sides:
            side.add_proxy(node)

    def reboot_nodes(self) -> None:
        for side in itertools.chain.from_iterable(self._rounds("reboots")):
            app = next(self._names)
            side.publish(side.leader(), app, REBOOTED)
            side.wait("the app is deployed", lambda: side.is_deployed(app))
            with Visitors(self._proxy(side), "/", VISITS_PER_SECOND) as early:
                used = self._serving_nodes(side, early)
            if used != {node.address for node in self.workers}:
                raise side.failure(f"only {used} have an instance")
            with Visitors(self._proxy(side), "/", VISITS_PER_SECOND) as visitors:
                for node in self.workers:
                    self._reboot(side, node)
                    self._serving_nodes(side, visitors)
            reasons = Counter(each.text for each in visitors.visits if each.has_failed)
            self._record("reboot-failed", side, reasons.total())
            self._record("reboot-failed-of", side, len(visitors.visits))
            slowest = max(each.done_at - each.sent_at for each in visitors.visits)
            host.say(f"    the slowest request took {number(slowest)} s; failures: {dict(reasons) or 'none'}")
            side.unpublish(side.leader(), app)
            side.wait("nothing is left of the tasks", side.clean_up)

    def lose_data_nodes(self) -> None:
        """A power failure hits both, so they share each round."""
        for sides, node in zip(self._rounds("stateful"), itertools.cycle(self.workers)):
            apps = {side: self._publish_on(side, node) for side in sides}
            records, copied = self._write_records(apps)
            lost_at = time.monotonic()
            node.block()
            self.nodes.story.cut_power(node)
            with ThreadPoolExecutor(len(sides)) as pool:
                responses = list(pool.map(self._next_response, sides))
            for side, response in zip(sides, responses, strict=True):
                kept = response.text.split()
                if kept != records[: len(kept)] or (side.copies_data and len(kept) < copied):
                    raise side.failure(f"{len(records)} records were written and {copied} were copied, but the app has {kept}")
                self._record("stateful", side, response.done_at - lost_at)
                self._record("stateful-lost", side, len(records) - len(kept))
                self._record("stateful-lost-of", side, len(records))
                self._write(side, "last")
                side.unpublish(side.leader(), apps[side])
            self._power_on(node)

    def _proxy(self, side: Orchestrator) -> tuple[str, int]:
        return self.nodes.agents[-1].address, side.proxy_port

    def _serving_nodes(self, side: Orchestrator, visitors: Visitors) -> set[str]:
        """Waits until all instances have responded to new requests, and returns the addresses of their nodes."""
        since = time.monotonic()

        def instances() -> set[str]:
            return {each.text for each in visitors.served(since)}

        side.wait(f"{REBOOTED} instances respond", lambda: len(instances()) >= REBOOTED)
        return {instance.split()[0] for instance in instances()}

    def _reboot(self, side: Orchestrator, node: Any) -> None:
        # Otherwise the other side could delay the shutdown, and give this side more time. The boot starts it again.
        node.succeed(*(f"systemctl stop {other.agent_unit}" for other in self.sides if other is not side))
        node.reboot()
        node.connect()
        for each in self.sides:
            each.after_reboot(node)
            each.wait("the cluster is whole", each.is_whole)

    def _publish_on(self, side: Orchestrator, node: Any) -> str:
        """Returns the name of a new stateful app that serves on this node, and may move to any other."""
        app, leader, others = next(self._names), side.leader(), [each for each in self.workers if each is not node]
        for other in others:
            side.change_node(leader, other, "cordon")
        side.publish(leader, app, 1, is_stateful=True)
        side.wait(f"the app serves on {node.name}", lambda: visit(self._proxy(side), "GET", "/").text.startswith(f"{node.address} "))
        side.wait("the app is deployed", lambda: side.is_deployed(app))
        for other in others:
            side.change_node(leader, other, "resume")
        return app

    def _write_records(self, apps: dict[Orchestrator, str]) -> tuple[list[str], int]:
        """Writes the same records to each app, until a copy of its data has its average age. Returns the records, and the number of
        them that the copy must have."""
        records: list[str] = []
        # The number of records when each copy was first seen. The next copy may have begun by then, but not the one after it.
        copies: dict[str, int] = {}
        [copying] = [side for side in apps if side.copies_data]
        until = time.monotonic() + TIMEOUT
        while (started_at := time.monotonic()) < until:
            records.append(f"record-{len(records)}")
            for side in apps:
                self._write(side, records[-1])
            if (copy := copying.copied_at(apps[copying])) and copy not in copies:
                copies[copy] = len(records)
                if len(copies) == COPIES:
                    until = time.monotonic() + STANDBY_SECONDS / 2
            time.sleep(max(0, started_at + 1 / RECORDS_PER_SECOND - time.monotonic()))
        if len(copies) < COPIES:
            raise copying.failure(f"only {len(copies)} copies of the data were made")
        return records, list(copies.values())[-3]

    def _write(self, side: Orchestrator, record: str) -> None:
        response = visit(self._proxy(side), "POST", "/records", f"{record}\n")
        if response.has_failed or response.text.split()[-1:] != [record]:
            raise side.failure(f"the app has not stored {record}: {response.text}")

    def _next_response(self, side: Orchestrator) -> Visit:
        with Visitors(self._proxy(side), "/records", RECORDS_PER_SECOND) as visitors:
            side.wait("the stateful app serves again", visitors.served, TIMEOUT)
        return visitors.served()[0]

    def _power_on(self, node: Any) -> None:
        self.nodes.story.power_on(node)
        node.connect()
        for side in self.sides:
            side.wait("the cluster is whole", side.is_whole)
            side.wait("nothing is left of the tasks", side.clean_up)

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

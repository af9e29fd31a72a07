"""The costs of a real agent and a real edge with 200 and 2,000 simulated nodes on the cluster network, with 1 and with 500 tasks.

A start lasts from the request until the program runs. The simulated agents share the processors, so the other results are the CPU time of
the real nodes' daemons: for a period in which nothing happens, one node joins, or one more instance gets an address. The edge knows all
nodes. Among 2,000, the agent only knows those that it needs.
"""

import itertools
import statistics
import time
from collections.abc import Callable
from typing import Any

import cluster
import network
from lab import host
from local import Agents
from report import Ratio, Report, Table, spread

SIZES, TASKS, ROUNDS = (200, 2000), 500, 7
# The leader sends a change to all nodes within a second.
PERIOD_SECONDS = 2
# For so long WireGuard repeats its handshake with a new peer that does not respond.
HANDSHAKE_SECONDS = 110
SETTINGS = 'network.range = "10.192.0.0/10"\nnetwork.node_prefix = 22\n'
UNITS = ("droverd-agent", "droverd-network", "droverd-resolver")
PLAN = "/run/drover/network/plan.json"
MEANINGS = {
    "start": "time until a task runs",
    "idle": "CPU time for an idle period",
    "join": "CPU time for a period with a join",
    "address": "CPU time for a period with a new address",
}


def prepare() -> list[Any]:
    return cluster.hold_roots()


def measure(enclosure: Any) -> Report:
    nodes, (few, many) = Nodes(enclosure), SIZES
    results = {case: nodes.measure(*case) for case in [(few, 1), (few, TASKS), (many, TASKS), (many, 1)]}
    table = Table("Milliseconds: median of the rounds (minimum–maximum)", ["", "tasks", f"{few} peers", f"{many} peers"])
    report = Report("peers", tables=[table])
    for (name, meaning), tasks in itertools.product(MEANINGS.items(), (1, TASKS)):
        small, large = (results[size, tasks][name] for size in SIZES)
        table.add(meaning, str(tasks), spread(small), spread(large))
        text = f"{meaning}, with {tasks} tasks and {many} peers, divided by that with {few} peers"
        result = f"{spread(large)} ms; {few} peers: {spread(small)} ms"
        report.ratios.append(Ratio(f"peers-{name}-{tasks}", statistics.median(large) / statistics.median(small), None, text, result=result))
    return report


class Nodes:
    def __init__(self, enclosure: Any) -> None:
        self.real = cluster.Cluster(enclosure, 1, 2, SETTINGS)
        [master], [self.agent, self.edge] = self.real.masters, self.real.agents
        self.real.story.make_edges([self.edge])
        # The simulated agents know the master by its name.
        hosts = enclosure.directory / "hosts-of-agents"
        hosts.write_text(f"127.0.0.1 localhost\n{master.address} {master.name}\n")
        host.run("mount", "--bind", str(hosts), "/etc/hosts")
        self.simulated = Agents(enclosure.directory, master.root / "var/lib/droverd", max(SIZES) + 2 * ROUNDS)
        self.simulated.count = 0
        self._numbers, self._addresses = itertools.count(), itertools.count(1)

    def measure(self, peers: int, tasks: int) -> dict[str, list[float]]:
        self.real.ask("POST", "/drover/v1/apply", {"apps": [app("/shop/near", tasks, self.agent.name)]})
        self.real.wait("the tasks are deployed", lambda: not self.real.ask("GET", "/v2/deployments"), 600)
        if peers > self.simulated.count:
            self._join(peers - self.simulated.count)
            time.sleep(HANDSHAKE_SECONDS)
        events: dict[str, Callable[[], None]] = {"idle": lambda: None, "join": lambda: self._join(1), "address": self._add_address}
        results = {name: [self._cpu(event) for _ in range(ROUNDS)] for name, event in events.items()}
        return results | {"start": [self._start() for _ in range(ROUNDS)]}

    def _start(self) -> float:
        name = f"/shop/new{next(self._numbers)}"
        return network.start(self.real, self.agent, name, network="cluster")[1]

    def _join(self, count: int) -> None:
        self.simulated.count += count
        self.simulated.wait_counted("peers join", 300, informed=self.simulated.count)
        self._wait_planned(self.edge, f"{self.simulated.count - 1:A<43}=")

    def _add_address(self) -> None:
        count = next(self._addresses)
        far = app("/shop/far", count, "node-.*") | {"routes": [{"host": "shop.example.org", "port": 8000}]}
        self.real.ask("POST", "/drover/v1/apply", {"apps": [far]})
        self.real.wait_running("/shop/far", count)
        self._wait_planned(self.agent, max(self.real.running("/shop/far"), key=lambda task: task["startedAt"])["clusterAddress"])

    def _wait_planned(self, node: Any, text: str) -> None:
        self.real.wait(f"the plan of {node.name} has {text}", lambda: node.execute(f"grep -qwF {text} {PLAN}")[0] == 0)

    def _cpu(self, event: Callable[[], None]) -> float:
        def used() -> float:
            values = [node.get_unit_property(unit, "CPUUsageNSec") for node in self.real.agents for unit in UNITS]
            return sum(int(value) for value in values if value.isdigit()) / 1e6

        before, end = used(), time.monotonic() + PERIOD_SECONDS
        event()
        time.sleep(max(0, end - time.monotonic()))
        return used() - before


def app(name: str, instances: int, nodes: str) -> dict[str, Any]:
    placed = {"id": name, "instances": instances, "constraints": [["hostname", "LIKE", nodes]], "network": "cluster"}
    return placed | {"cmd": "exec sleep infinity", "cpus": 0.01, "mem": 8, "settlingSeconds": 0}

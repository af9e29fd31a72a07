"""A start on the cluster network beside 500 tasks without an image, compared with a start beside one.

A start lasts from the request until the program runs. The node has one task before and after it has 500. A second node would be no fair
comparison, because both would share the kernel with the 500 namespaces.
"""

import itertools
import statistics
from typing import Any

import cluster
import network
from peers import app
from report import Ratio, Report, Table, beside, spread

TASKS, ROUNDS, TARGET = 500, 21, 1.3


def prepare() -> list[Any]:
    return cluster.hold_roots()


def measure(enclosure: Any) -> Report:
    nodes, numbers = cluster.Cluster(enclosure, 1, 1), itertools.count()
    [agent] = nodes.agents

    def wait_for(tasks: int) -> None:
        def is_done() -> bool:
            return not nodes.ask("GET", "/v2/deployments") and nodes.ask("GET", "/drover/v1/network")["nodes"][0]["tasks"] == tasks

        nodes.wait(f"the node has {tasks} tasks", is_done, 900)

    def starts(tasks: int) -> list[float]:
        nodes.ask("POST", "/drover/v1/apply", {"apps": [app("/shop/near", tasks, agent.name)]})
        times = []
        for _ in range(ROUNDS):
            wait_for(tasks)
            name = f"/shop/new{next(numbers)}"
            # The node disconnects a task after it has reported its end.
            nodes.wait("the router has no other link", lambda: links() == tasks)
            times.append(network.start(nodes, agent, name, network="cluster")[1])
            nodes.ask("DELETE", f"/v2/apps{name}?force=true")
        return times

    def links() -> int:
        return str(agent.succeed("nsenter --net=/run/drover-network/router cat /proc/net/dev")).count("task-")

    before, full, after = starts(1), starts(TASKS), starts(1)
    table = Table("Milliseconds: median of the rounds (minimum–maximum)", ["1 task", f"{TASKS} tasks", "1 task again"])
    table.add(spread(before), spread(full), spread(after))
    meaning = f"time until a task runs on the cluster network beside {TASKS} tasks, divided by that beside one"
    value = statistics.median(full) / statistics.median(before + after)
    ratio = Ratio("full-node", value, TARGET, meaning, at_most=True, result=beside(full, "ms", "one task", before + after))
    return Report("full-node", tables=[table], ratios=[ratio])

"""Time from the power failure of a node until its instances run on others, with three nodes and default settings.

The lower bound is the leader's timeout for a connected node (7 s). It starts at the node's last message, which is up to a heartbeat
interval (3 s) older than the power failure. The app has no additional delay.
"""

import statistics
import time

import cluster
from report import Ratio, Report, Table, number, spread

# Default timeout of a connected node, seconds.
FLOOR = 7.0
TARGET = 1.1
# Number of instances on all three nodes, and number of repetitions.
CASES = [(3, 2), (30, 2), (150, 2)]


def prepare() -> list:
    return cluster.hold_roots()


def measure(enclosure) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 3)
    report = Report("nodeloss")
    table = Table("Seconds from the power failure", ["instances lost", "times", "first replaced", "all replaced"])
    every = []
    count = 0
    for instances, times in CASES:
        scale(nodes, instances)
        firsts, alls, lost_at_once = [], [], set()
        for _ in range(times):
            node = nodes.agents[count % len(nodes.agents)]
            count += 1
            lost, first, last = lose(nodes, node, instances)
            lost_at_once.add(lost)
            firsts.append(first)
            alls.append(last)
        every += alls
        table.add("–".join(map(str, sorted(lost_at_once))), str(times), spread(firsts), spread(alls))
    report.tables.append(table)
    median = statistics.median(every)
    report.ratios.append(Ratio("nodeloss", median / FLOOR, TARGET, f"median of all cases until the lost instances run on other nodes, divided by the timeout ({FLOOR:g} s)", True, f"{number(median)} s"))
    return report


def scale(nodes, instances: int) -> None:
    """Also waits for the end of the deployment, during which the leader may reject the next change."""
    nodes.deploy("/lost", instances, constraints=[["hostname", "GROUP_BY"]])
    nodes.wait("no deployment is in progress", lambda: not nodes.ask("GET", "/v2/deployments"))


def lose(nodes, node, instances: int) -> tuple[int, float, float]:
    """Cuts the power of a node. Returns its number of instances, and the seconds until the first and the last of them run on other nodes."""
    before = nodes.running("/lost")
    remaining = {task["id"] for task in before if task["node"] != node.name}
    # Otherwise this machine's kernel would close the node's connections.
    node.block()
    started_at = time.monotonic()
    nodes.story.cut_power(node)
    first = None

    def replaced() -> bool:
        nonlocal first
        found = [task for task in nodes.running("/lost") if task["node"] != node.name]
        if first is None and any(task["id"] not in remaining for task in found):
            first = time.monotonic() - started_at
        return len(found) >= instances

    nodes.wait("all instances run on other nodes", replaced, 120)
    last = time.monotonic() - started_at
    nodes.story.power_on(node)
    nodes.story.wait_whole()
    # Start the instances again, so that they are distributed over all nodes for the next round.
    scale(nodes, 0)
    scale(nodes, instances)
    return len(before) - len(remaining), first, last

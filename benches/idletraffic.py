"""The network traffic of an idle cluster, and the number of new log entries, which must be 0.

Uses three masters and 1, 3 and 6 agents with a few tasks each, with default settings. The benchmark reads the packet counters of all nodes on
the bridge at the start and at the end. Each packet is counted once, when it leaves its node.
"""

import json
import re
import time

import cluster
from lab import host
from report import Ratio, Report, Table

# Number of agents, and duration of the measurement in seconds.
CASES = [(1, 30), (3, 61), (6, 30)]
AGENTS = CASES[-1][0]


def prepare() -> list:
    return cluster.hold_roots()


def measure(enclosure) -> Report:
    nodes = cluster.Cluster(enclosure, 3, AGENTS)
    report = Report("idletraffic")
    table = Table(
        "Idle, three masters",
        ["agents", "seconds", "KiB/s", "packets/s", "between masters KiB/s", "packets/s", "for each agent, both directions B/s", "log entries"],
    )
    entries = 0
    nodes.deploy("/idle", 3 * AGENTS)
    for agent in nodes.agents[CASES[0][0] :]:
        agent.succeed("systemctl stop droverd-agent")
    for agents, seconds in CASES:
        for agent in nodes.agents[:agents]:
            agent.succeed("systemctl start droverd-agent")
        nodes.wait(f"{agents} agents are up", lambda: nodes.ask("GET", "/drover/v1/status")["agents"]["up"] == agents)
        nodes.wait("the cluster is idle", lambda: is_idle(nodes), 120)
        grown, share = watch(nodes, nodes.agents[:agents], seconds)
        entries += grown
        table.add(str(agents), str(seconds), *share, str(grown))
    report.tables.append(table)
    report.ratios.append(Ratio("idletraffic", entries, 0, "log entries written while idle", True, unit="entries"))
    return report


def is_idle(nodes) -> bool:
    before = log_end(nodes)
    time.sleep(2)
    return log_end(nodes) == before and not nodes.ask("GET", "/v2/deployments")


def watch(nodes, agents, seconds: float) -> tuple[int, list[float]]:
    chosen = nodes.masters + agents
    end, before, started_at = log_end(nodes), {node.name: sent(node) for node in chosen}, time.monotonic()
    time.sleep(seconds)
    after, duration = {node.name: sent(node) for node in chosen}, time.monotonic() - started_at
    rates = {name: [(now - then) / duration for now, then in zip(after[name], before[name])] for name in before}
    agent_rates = {agent.name: rates[agent.name] for agent in agents}
    whole = [sum(rate[at] for rate in rates.values()) for at in range(4)]
    # All other traffic is between masters.
    by_agents = [sum(rate[at] for rate in agent_rates.values()) for at in range(4)]
    both_ways = [by_agents[0] + by_agents[2], by_agents[1] + by_agents[3]]
    between = [whole[0] - both_ways[0], whole[1] - both_ways[1]]
    share = [whole[0] / 1024, whole[1], between[0] / 1024, between[1], both_ways[0] / len(agents)]
    return log_end(nodes) - end, share


def sent(node) -> list[int]:
    """The numbers of bytes and packets that a node has sent and received, according to its port on the bridge."""
    [link] = json.loads(host.run("ip", "-statistics", "-json", "link", "show", "dev", node.link))
    counters = link["stats64"]
    return [counters[direction][what] for direction in ("rx", "tx") for what in ("bytes", "packets")]


def log_end(nodes) -> int:
    """The index of the last entry of the leader's log."""
    _, metrics = cluster.request(nodes.leader().address, "GET", "/metrics", accept="text/plain")
    return int(float(re.search(rb"^drover_master_raft_log_index (\S+)$", metrics, re.M)[1]))

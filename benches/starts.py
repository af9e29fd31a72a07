"""Task starts per second of one agent, compared with a loop that starts units without any sandbox on the same node.

The agent starts the instances of a normal app: the master launches them, and the agent writes each to its ledger, calls systemd, waits for the
unit, and reports its status. The loop only calls StartTransientUnit, for the same program and with the same parallelism, while the agent is
stopped. Both durations are measured by the clock of PID 1, from the first unit that leaves "inactive" to the last one that becomes "active".
"""

import statistics
import time

import cluster
import machine
from report import Ratio, Report, Table, beside, number, spread

# Number of parallel starts, as for an agent: STARTS_MAX in daemon/core/src/node/state.rs.
PARALLEL = 8
# Number of existing units, number of additional starts, and number of rounds.
CASES = [(0, 100, 4), (0, 300, 4), (200, 300, 3), (500, 300, 3)]


def prepare() -> list:
    return cluster.hold_roots()


def measure(enclosure) -> Report:
    # The node must not become unreachable while its agent is stopped.
    nodes = cluster.Cluster(enclosure, 1, 1, 'agent_timeout = "1h"\n')
    [agent] = nodes.agents
    agent.copy_from_host(str(machine.BARE_STARTS), "/usr/local/bin/bare_starts")
    report = Report("starts")
    table = Table(
        "Starts per second by the clock of PID 1: median of the rounds (minimum–maximum)",
        ["existing units", "started", "agent", "loop", "ratio", "request to all running, s", "agent CPU ms per start",
         "PID 1 CPU ms, agent", "PID 1 CPU ms, loop"],
    )  # fmt: skip
    ratios = {}
    for there, count, rounds in CASES:
        nodes.deploy("/there", there)
        agents, bares, whole, costs, pid1s, pid1_bares = [], [], [], [], [], []
        for _ in range(rounds):
            rate, seconds, cost, pid1 = by_agent(nodes, agent, count)
            agents.append(rate)
            whole.append(seconds)
            costs.append(cost)
            pid1s.append(pid1)
            rate, pid1 = bare(nodes, agent, count)
            bares.append(rate)
            pid1_bares.append(pid1)
            machine.host.say(f"  {count} starts with {there} existing units: {number(agents[-1])} per second, the loop {number(rate)}")
        each = [ours / theirs for ours, theirs in zip(agents, bares)]
        ratios[there, count] = each, beside(agents, "starts/s", "the loop", bares)
        table.add(str(there), str(count), spread(agents), spread(bares), spread(each), statistics.median(whole),
                  statistics.median(costs), statistics.median(pid1s), statistics.median(pid1_bares))  # fmt: skip
    for (there, count), (each, result) in ratios.items():
        name = f"starts-{count}" + (f"-on-{there}" if there else "")
        meaning = f"{count} starts with {there} existing units, divided by the rate of the loop without a sandbox; rounds {number(min(each))}–{number(max(each))}"
        report.ratios.append(Ratio(name, statistics.median(each), None, meaning, result=result))
    report.tables.append(table)
    report.machine["systemd"] = agent.succeed("systemctl --version").split()[1]
    report.notes.append("Master, agent, PID 1, D-Bus and the tasks share the processors of the machine.")
    return report


def by_agent(nodes, agent, count: int) -> tuple[float, float, float, float]:
    used, pid1 = cluster.cpu_seconds(agent, "droverd-agent"), pid1_seconds(agent)
    started_at = time.monotonic()
    nodes.deploy("/bench", count)
    seconds = time.monotonic() - started_at
    cost = (cluster.cpu_seconds(agent, "droverd-agent") - used) / count * 1000
    pid1 = (pid1_seconds(agent) - pid1) / count * 1000
    rate = rate_of(agent, "drover-bench.*", count)
    nodes.deploy("/bench", 0)
    return rate, seconds, cost, pid1


def bare(nodes, agent, count: int) -> tuple[float, float]:
    agent.succeed("systemctl stop droverd-agent")
    pid1 = pid1_seconds(agent)
    agent.succeed(f"bare_starts {count} {PARALLEL} /bin/sh -c 'exec sleep infinity'")
    pid1 = (pid1_seconds(agent) - pid1) / count * 1000
    rate = rate_of(agent, "bare.*.service", count)
    agent.succeed("systemctl stop bare.slice", "systemctl start droverd-agent")
    nodes.wait("the agent is connected again", lambda: nodes.ask("GET", "/drover/v1/status")["agents"]["up"] == 1)
    return rate, pid1


def rate_of(agent, pattern: str, count: int) -> float:
    shown = agent.succeed(f"systemctl show --property=InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic '{pattern}'")
    times = {"InactiveExitTimestampMonotonic": [], "ActiveEnterTimestampMonotonic": []}
    for line in shown.split():
        key, _, value = line.partition("=")
        times[key].append(int(value))
    started, active = times.values()
    if len(started) != count or min(active) == 0:
        raise machine.host.LabError(f"{len(started)} units match {pattern} instead of {count}, or one is not active")
    return count / (max(active) - min(started)) * 1e6


def pid1_seconds(agent) -> float:
    return int(agent.succeed("cat /proc/1/schedstat").split()[0]) / 1e9

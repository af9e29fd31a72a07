"""The costs of an agent whose tasks do nothing: memory for each task, and CPU with 500 tasks.

An agent runs 0, 100, 250 and 500 idle tasks. When the cluster is idle, the benchmark reads the CPU time of the agent's unit at the start and at
the end of each measurement, and the agent's memory at the end.
"""

import time

import cluster
from report import Ratio, Report, Table, number

# Number of tasks, and duration of the measurement in seconds. The target applies to the last case.
CASES = [(0, 15), (100, 15), (250, 15), (500, 61)]
# Share of one processor.
CPU_TARGET = 0.01


def prepare() -> list:
    return cluster.hold_roots()


def measure(enclosure) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 1)
    [master], [agent] = nodes.masters, nodes.agents
    report = Report("idle")
    table = Table(
        "Idle, in percent of one processor, and memory",
        ["tasks", "agent CPU %", "PID 1 and D-Bus on its node %", "master CPU %", "agent RSS MiB", "agent PSS MiB", "master PSS MiB"],
    )
    resident = {}
    for tasks, seconds in CASES:
        nodes.deploy("/idle", tasks)
        nodes.wait("no deployment is in progress", lambda: not nodes.ask("GET", "/v2/apps/idle")["app"]["deployments"])
        # The agent checks each unit once more shortly after its start.
        time.sleep(3)
        before, started_at = _used(master, agent), time.monotonic()
        time.sleep(seconds)
        after, duration = _used(master, agent), time.monotonic() - started_at
        share = {who: (after[who] - before[who]) / duration for who in before}
        own = cluster.memory(cluster.main_pid(agent, "droverd-agent"))
        masters = cluster.memory(cluster.main_pid(master, "droverd-master"))
        resident[tasks] = own["Pss"]
        table.add(str(tasks), share["agent"] * 100, share["systemd"] * 100, share["master"] * 100,
                  own["Rss"] / (1 << 20), own["Pss"] / (1 << 20), masters["Pss"] / (1 << 20))  # fmt: skip
    most = CASES[-1][0]
    each = (resident[most] - resident[0]) / most / 1024
    report.tables.append(table)
    meaning = f"CPU of an agent with {most} tasks; it has {number(own['Rss'] / (1 << 20))} MiB resident"
    report.ratios.append(Ratio("idle", share["agent"], CPU_TARGET, meaning, True, unit="processors"))
    report.notes.append(f"An agent needs {number(resident[0] / (1 << 20))} MiB, and {number(each)} KiB for each task.")
    return report


def _used(master, agent) -> dict[str, float]:
    pid1 = int(agent.succeed("cat /proc/1/schedstat").split()[0]) / 1e9
    return {
        "agent": cluster.cpu_seconds(agent, "droverd-agent"),
        "master": cluster.cpu_seconds(master, "droverd-master"),
        "systemd": pid1 + cluster.cpu_seconds(agent, "dbus"),
    }

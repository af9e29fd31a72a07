"""The costs of 1,000 and 10,000 agents for their leader: when all connect, while idle, when 10,000 instances start, and after a restart.

Uses one master on the loopback device and simulated agents (`drover-load agents`). Each agent has its own certificate, session and copy of
the services, and its tasks run as soon as they are assigned. Each of 100 groups has one app, whose instances look up its name. The agents run
on the same machine as the master, which increases durations but not CPU time.
"""

import time
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import reference
from lab import host
from local import Agents, Master, loopback
from report import Ratio, Report, Table

# The number of agents, and the network of the apps. The goals are for the largest number.
CASES = [(1000, "host"), (10_000, "host"), (10_000, "cluster")]
# The manual's setting for more than 1,984 nodes.
RANGE = '[master.network]\nrange = "10.128.0.0/9"\n'
INSTANCES, GROUPS = 10_000, 100
IDLE_SECONDS = 20
SECONDS_MAX = 120
# Milliseconds on the machine of the reference until all agents are back.
RECONNECT_TARGET = 10_000
SENT_MIB_TARGET, MEMORY_MIB_TARGET = 500, 1024
MIB = 1 << 20
COLUMNS = ["agents", "network", "phase", "seconds", "master CPU, s", "most memory of the master, MiB", "sent to agents, MiB"]


class Phase(NamedTuple):
    seconds: float
    cpu: float
    memory: float
    sent: float


def prepare() -> list:
    return []


def measure(enclosure) -> Report:
    loopback()
    report, table = Report("agents"), Table("One master", COLUMNS)
    report.tables.append(table)
    for count, network in CASES:
        place = enclosure.directory / f"{count}-{network}"
        place.mkdir()
        fixed = reference.measure()
        report.notes.append(f"{count} agents: {fixed.note}")
        for ratio in costs(Master(place, RANGE, limits=""), place, count, network, table, fixed):
            meaning = f"{ratio.meaning}; {count} agents"
            if network == "cluster" and ratio.name != "reconnect":
                report.ratios.append(replace(ratio, name=f"agents-network-{ratio.name}", meaning=f"{meaning} on the cluster network"))
            elif (count, network) == (max(CASES)[0], "host"):
                report.ratios.append(replace(ratio, name=f"agents-{ratio.name}", meaning=meaning))
    return report


def costs(master: Master, place: Path, count: int, network: str, table: Table, fixed) -> list[Ratio]:
    """Adds a row for each phase to `table`, and kills the master at the end."""
    agents = Agents(place, master.data, count)

    def phase(what: str, act, is_new_process: bool = False) -> Phase:
        cpu, sent = (0, 0) if is_new_process else (master.cpu(), _sent(master))
        started_at = time.monotonic()
        act()
        found = Phase(time.monotonic() - started_at, master.cpu() - cpu, master.memory("VmHWM") / MIB, (_sent(master) - sent) / MIB)
        table.add(str(count), network, what, *found)
        host.say(f"  {what}: " + ", ".join(table.rows[-1][3:]))
        return found

    def connect() -> None:
        agents.wait_counted(f"{count} agents are connected", SECONDS_MAX, connected=count)

    def wait_running() -> None:
        master.wait(f"{INSTANCES} instances run", lambda: master.ask("GET", "/drover/v1/status")["tasks"]["running"] == INSTANCES, SECONDS_MAX)

    def deploy() -> None:
        app = {"cmd": "exec sleep infinity", "instances": INSTANCES // GROUPS, "cpus": 0.1, "mem": 32, "network": network}
        app["portDefinitions"] = [{"port": 0}] if network == "host" else []
        master.ask("POST", "/drover/v1/apply", {"apps": [{**app, "id": f"/group{number}/web"} for number in range(GROUPS)]})
        agents.wait_counted(f"{INSTANCES} instances run", SECONDS_MAX, running=INSTANCES)
        wait_running()

    def resolve() -> None:
        tasks = [task for number in range(GROUPS) for task in master.ask("GET", f"/drover/v1/tasks?app=/group{number}/web")["tasks"]]
        sizes = Counter(task["app"] for task in tasks)
        resolved = sum(sizes[app] for _, app in {(task["node"], task["app"]) for task in tasks})
        agents.wait_counted("each agent has all instances of its apps, with their nodes", SECONDS_MAX, informed=count, resolved=resolved)
        _wait_until_idle(master)

    phase("all agents connect", connect)
    deployed = phase(f"{INSTANCES} instances start", deploy).sent + phase("the agents get the addresses", resolve).sent
    index = _log_index(master)
    idle = phase("idle", lambda: time.sleep(IDLE_SECONDS))
    idle_entries = _log_index(master) - index

    master.kill()
    agents.wait_counted("the agents have noticed the failure", SECONDS_MAX, connected=0, informed=0)
    seconds = phase("the master restarts", master.run, is_new_process=True).seconds + phase("all agents connect again", connect).seconds
    unreachable = master.metrics().get('drover_master_leader_commands_total{command="mark-agent-unreachable",outcome="applied"}', 0)
    # The instances of agents that were marked are replaced, or found again.
    if unreachable:
        wait_running()
    elif (tasks := master.ask("GET", "/drover/v1/status")["tasks"])["running"] != INSTANCES:
        master.fail(f"{INSTANCES} instances must run, but the status is {tasks}")
    last, elected = phase("the agents have the addresses again", resolve), _sent(master) / MIB
    # The next master listens on the same ports.
    agents.stop()
    master.kill()
    return [
        Ratio("deployment", deployed, SENT_MIB_TARGET, f"data sent for the start of {INSTANCES} instances in {GROUPS} groups", True, unit="MiB"),
        Ratio("election", elected, SENT_MIB_TARGET, "data sent by a new leader until all agents have their addresses", True, unit="MiB"),
        Ratio("memory", max(idle.memory, last.memory), MEMORY_MIB_TARGET, "highest resident memory of the leader", True, unit="MiB"),
        Ratio("idle", idle_entries, 0, "log entries written while idle", True, unit="entries"),
        fixed.ratio("reconnect", 1000 * seconds, RECONNECT_TARGET, "the start of the master and the return of all agents"),
        Ratio("unreachable", unreachable, 0, "agents that the new leader has marked unreachable", True, unit="agents"),
    ]


def _log_index(master) -> int:
    return int(master.metrics()["drover_master_raft_log_index"])


def _sent(master) -> float:
    return master.metrics().get("drover_master_agent_sent_bytes_total", 0)


def _wait_until_idle(master) -> None:
    """Waits until there was no new log entry, and less than a megabyte for the agents, for three seconds."""
    last, since = (-1, 0), time.monotonic()

    def is_quiet() -> bool:
        nonlocal last, since
        # The metrics cost the master time for each agent.
        time.sleep(0.5)
        index, sent = _log_index(master), _sent(master)
        if index != last[0] or sent > last[1] + 1e6:
            last, since = (index, sent), time.monotonic()
        return time.monotonic() - since > 3

    master.wait("the cluster is idle", is_quiet, SECONDS_MAX)

"""The costs of 1,000 and 10,000 agents for their leader: when all connect, while idle, when 10,000 instances start, and after a restart.

Uses one master on the loopback device and simulated agents (`drover-load agents`). Each agent has its own certificate and session, and its
tasks run as soon as they are assigned. The agents run on the same machine as the master, which increases durations but not CPU time.
"""

import time
from dataclasses import dataclass, replace
from pathlib import Path

import reference
from lab import host
from local import Agents, Master, loopback
from report import Ratio, Report, Table

# Number of agents, and how many of them have a DNS server and so receive all addresses. With 10,000 DNS servers, the process of the agents
# needs many minutes to decode them, so that case is never idle.
CASES = [(1000, 1000), (10_000, 100), (10_000, 10_000)]
IDLE_DNS_MAX = 1000
INSTANCES = 10_000
IDLE_SECONDS = 20
SECONDS_MAX = 120
# Milliseconds on the machine of the reference: of CPU time in each second while nothing happens, and until all agents are back.
IDLE_CPU_TARGET = 1000 / 6
RECONNECT_TARGET = 10_000
COLUMNS = ["agents", "with DNS", "phase", "seconds", "master CPU, s", "master memory afterwards, MiB", "sent to agents, MiB"]


@dataclass
class Costs:
    """What has a goal. A cluster that is never idle has no figures for that."""

    # Milliseconds of CPU time in each second.
    idle_cpu: float | None = None
    idle_entries: int = 0
    # Milliseconds from the start of the master until all agents are back.
    reconnect: float = 0
    unreachable: float = 0


def prepare() -> list:
    return []


def measure(enclosure) -> Report:
    loopback()
    report, table = Report("agents"), Table("One master", COLUMNS)
    report.tables.append(table)
    for count, with_dns in CASES:
        place = enclosure.directory / f"{count}-{with_dns}"
        place.mkdir()
        fixed = reference.measure()
        report.notes.append(f"{count} agents, {with_dns} with DNS: {fixed.note}")
        found = costs(Master(place), place, count, with_dns, table)
        if count != CASES[-1][0]:
            continue
        ratios = []
        if found.idle_cpu is not None:
            ratios.append(Ratio("idle", found.idle_entries, 0, "log entries written while idle", True))
            ratios.append(fixed.ratio("idle-cpu", found.idle_cpu, IDLE_CPU_TARGET, "what the idle master computes in a second"))
        ratios.append(fixed.ratio("reconnect", found.reconnect, RECONNECT_TARGET, "the start of the master and the return of all agents"))
        ratios.append(Ratio("unreachable", found.unreachable, 0, "agents that the new leader has marked unreachable", True))
        for ratio in ratios:
            name = f"agents-{ratio.name}{'-dns' if with_dns == count else ''}"
            report.ratios.append(replace(ratio, name=name, meaning=f"{ratio.meaning}; {count} agents, {with_dns} with DNS"))
    return report


def costs(master: Master, place: Path, count: int, with_dns: int, table: Table) -> Costs:
    """Adds a row for each phase to `table`, and kills the master at the end."""
    agents, found = Agents(place, master, count, with_dns), Costs()

    def phase(what: str, act, is_new_process: bool = False) -> tuple[float, float]:
        """Returns the duration and the CPU time of the master, in seconds."""
        cpu, sent = (0, 0) if is_new_process else (master.cpu(), _sent(master))
        started_at = time.monotonic()
        act()
        seconds, cpu = time.monotonic() - started_at, master.cpu() - cpu
        table.add(str(count), str(with_dns), what, seconds, cpu, master.memory() / (1 << 20), (_sent(master) - sent) / (1 << 20))
        host.say(f"  {what}: " + ", ".join(table.rows[-1][3:]))
        return seconds, cpu

    def connect() -> None:
        agents.wait_counted(f"{count} agents are connected", SECONDS_MAX, connected=count)

    def wait_running() -> None:
        master.wait(f"{INSTANCES} instances run", lambda: master.ask("GET", "/drover/v1/status")["tasks"]["running"] == INSTANCES, SECONDS_MAX)

    def deploy() -> None:
        master.ask("PUT", "/v2/apps/many", {"id": "/many", "cmd": "exec sleep infinity", "instances": INSTANCES, "cpus": 0.1, "mem": 32})
        agents.wait_counted(f"{INSTANCES} instances run", SECONDS_MAX, running=INSTANCES)
        wait_running()

    phase("all agents connect", connect)
    phase(f"{INSTANCES} instances start", deploy)
    if with_dns <= IDLE_DNS_MAX:
        phase("the DNS servers get the addresses", lambda: _wait_until_idle(master))
        index = _log_index(master)
        seconds, cpu = phase("idle", lambda: time.sleep(IDLE_SECONDS))
        found.idle_entries, found.idle_cpu = _log_index(master) - index, 1000 * cpu / seconds

    master.kill()
    agents.wait_counted("the agents have noticed the failure", SECONDS_MAX, connected=0)
    restart, _ = phase("the master restarts", master.run, is_new_process=True)
    seconds, _ = phase("all agents connect again", connect)
    found.reconnect = 1000 * (restart + seconds)
    found.unreachable = master.metrics().get('drover_master_leader_commands_total{command="mark-agent-unreachable",outcome="applied"}', 0)
    # The instances of agents that were marked are replaced, or found again.
    if found.unreachable:
        wait_running()
    elif (tasks := master.ask("GET", "/drover/v1/status")["tasks"])["running"] != INSTANCES:
        master.fail(f"{INSTANCES} instances must run, but the status is {tasks}")
    # The next master listens on the same ports.
    agents.stop()
    master.kill()
    return found


def _log_index(master) -> int:
    return int(master.metrics()["drover_master_raft_log_index"])


def _sent(master) -> float:
    return master.metrics().get("drover_master_agent_sent_bytes_total", 0)


def _wait_until_idle(master) -> None:
    """Waits until there was no new log entry, and less than a megabyte for the agents, for three seconds."""
    last, since = (-1, 0), time.monotonic()

    def is_quiet() -> bool:
        nonlocal last, since
        index, sent = _log_index(master), _sent(master)
        if index != last[0] or sent > last[1] + 1e6:
            last, since = (index, sent), time.monotonic()
        return time.monotonic() - since > 3

    master.wait("the cluster is idle", is_quiet, SECONDS_MAX)

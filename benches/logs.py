"""Reading a log of a million lines with `drover logs`, compared with `journalctl` on the node.

A job writes the lines. Then both programs print them to a file, one after the other. The client runs on another node, so the lines pass through
the journal, the agent, the master and the client. Each output is compared with the original. Meanwhile, the benchmark records the longest time
without a message from the node, and the peak memory of agent and master.

The journal library maps the journal files into the agent's memory. The kernel can release these pages at any time, so the report shows them
separately. The target applies to the daemon's own memory (RssAnon).
"""

import re
import shlex
import statistics
import threading

import cluster
from lab import host
from report import Ratio, Report, Table, beside, number, spread

LINES = 1_000_000
ROUNDS = 3
# Agents send a message every three seconds, and become unreachable after seven.
CONTACT_TARGET = 6
GROWTH_TARGET = 64
# The journal must store all lines, without a rate limit.
JOURNALD = "[Journal]\nSystemMaxUse=8G\nSystemMaxFileSize=1G\nRateLimitBurst=0\n"


def prepare() -> list:
    return cluster.hold_roots()


def measure(enclosure) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 1)
    [master], [agent] = nodes.masters, nodes.agents
    agent.succeed(f"printf %s {shlex.quote(JOURNALD)} > /etc/systemd/journald.conf.d/z.conf && systemctl restart systemd-journald")
    job = {
        "name": "long", "command": f"exec seq 1 {LINES}", "schedule": "R/2099-01-01T00:00:00Z/P1D", "retries": 0,
        "unit": {"LogRateLimitBurst": "1000000000"},
    }  # fmt: skip
    nodes.ask("POST", "/v1/scheduler/iso8601", job)
    with host.step(f"a job writes {LINES} lines"):
        master.succeed("drover jobs run long --wait", timeout=900)
        agent.succeed("journalctl --sync", timeout=900)
    master.succeed(f"seq 1 {LINES} > /tmp/written")
    agent.succeed(f"seq 1 {LINES} > /tmp/written")
    own = "journalctl --quiet --output cat DROVER_JOB=long _TRANSPORT=stdout > /tmp/read"
    times = {"journalctl": [], "drover logs": []}
    with Monitor(nodes) as monitor:
        for _ in range(ROUNDS):
            times["journalctl"].append(timed(agent, own))
            times["drover logs"].append(timed(master, "drover logs long --raw --lines all > /tmp/read"))
    rates = {who: [LINES / seconds for seconds in each] for who, each in times.items()}
    ratios = [ours / theirs for ours, theirs in zip(rates["drover logs"], rates["journalctl"])]
    report = Report("logs")
    table = Table(f"{LINES} lines, lines per second: median of the rounds (minimum–maximum)", ["program", "lines/s"])
    for who, each in rates.items():
        table.add(who, spread(each))
    report.tables.append(table)
    memory = Table("Resident memory, MiB", ["process", "kind", "before", "peak while reading logs"])
    for who, kinds in monitor.memory.items():
        for kind, (before, highest) in kinds.items():
            memory.add(who, kind, before, highest)
    report.tables.append(memory)
    grown = max(highest - before for before, highest in (kinds["own"] for kinds in monitor.memory.values()))
    result = beside(rates["drover logs"], "lines/s", "journalctl", rates["journalctl"])
    report.ratios += [
        Ratio("logs", statistics.median(ratios), 0.5, f"lines per second, divided by those of journalctl on the node; rounds {spread(ratios)}", result=result),
        Ratio("logs-memory", grown, GROWTH_TARGET, "additional own memory of the agent or the master", True, unit="MiB"),
        Ratio("logs-silence", monitor.longest_pause, CONTACT_TARGET, "longest time between two messages of the node", True, unit="s"),
    ]
    report.notes.append(f"Each time, all {number(LINES)} lines were complete and in order.")
    return report


def timed(node, command: str) -> float:
    """Runs a command that reads the log, and checks the output. Returns its duration in seconds, by the clock of the node."""
    start, end = node.succeed(f"date +%s.%N; {command}; date +%s.%N", timeout=900).split()
    node.succeed("cmp /tmp/read /tmp/written")
    return float(end) - float(start)


class Monitor:
    """Records the time since the last message of the node, and the memory of the daemons, until the end of the `with` block."""

    def __init__(self, nodes):
        self.nodes, self.longest_pause, self.stopping = nodes, 0.0, threading.Event()
        pids = {"agent": (nodes.agents[0], "droverd-agent"), "master": (nodes.masters[0], "droverd-master")}
        self.pids = {who: cluster.main_pid(*where) for who, where in pids.items()}
        self.memory = {}
        self.thread = threading.Thread(target=self._watch)

    def __enter__(self):
        self.memory = {who: {kind: (now, now) for kind, now in resident(pid).items()} for who, pid in self.pids.items()}
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.thread.join()

    def _watch(self) -> None:
        while not self.stopping.wait(0.2):
            [node] = self.nodes.ask("GET", "/drover/v1/nodes")["nodes"]
            self.longest_pause = max(self.longest_pause, (node.get("seenAgoMs") or 0) / 1000)
            for who, pid in self.pids.items():
                for kind, now in resident(pid).items():
                    before, highest = self.memory[who][kind]
                    self.memory[who][kind] = (before, max(highest, now))


def resident(pid: int) -> dict[str, float]:
    """Resident memory of a process in MiB: its own, and mapped files (including those in a tmpfs)."""
    status = open(f"/proc/{pid}/status").read()
    own, file, shared = (int(re.search(rf"^{key}:\s+(\d+) kB", status, re.M)[1]) / 1024 for key in ("RssAnon", "RssFile", "RssShmem"))
    return {"own": own, "mapped files": file + shared}

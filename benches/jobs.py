"""Lateness of 1,000 slots a second, and of real units beside cron and systemd timers; the costs of a million recorded runs.

The slots have one master on the loopback device, and simulated agents whose tasks exit immediately. A run is as late as its agent gets its task.
A real unit is as late as its program reads the clock. The million runs are written to the history of a stopped master, by the master's code.
"""

import math
import statistics
import time
from collections import Counter
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import cluster
import machine
from local import Agents, Master, loopback
from report import Ratio, Report, Table, beside, number, spread

LATE_TARGET, MEMORY_TARGET, HISTORY_TARGET = 50, 50, 2
SIZE = {"slots": 1000, "seconds": 60, "runs": 1_000_000}
AGENTS = 100
# Seconds between the definition of the jobs and their first slot, and how long their runs may continue after the last one.
LEAD, OVERTIME = 5, 20
RUNS_OF_A_JOB, QUERIES = 1000, 200
MIB = 1 << 20

# Period and offset of each starter in seconds. No two start a program in the same second; Debian's cron starts in the second after its slot.
STARTERS = {"drover": (5, 2), "systemd": (5, 4), "cron": (60, 0)}
STAMP = "/usr/local/bin/stamp"
FILES = {
    STAMP: '#!/bin/sh\nlogger --tag stamp "$1 $(date +%s.%N)"\n',
    "/etc/cron.d/stamp": f"* * * * * root {STAMP} cron\n",
    "/etc/systemd/system/stamp.service": f"[Service]\nType=oneshot\nExecStart={STAMP} systemd\n",
    "/etc/systemd/system/stamp.timer": "[Timer]\nOnCalendar=*:*:4/5\nAccuracySec=1us\n",
}


def prepare() -> list[Any]:
    return cluster.hold_roots(packages=cluster.roots.CRON_PACKAGES)


def measure(enclosure: Any) -> Report:
    loopback()
    report = Report("jobs")
    title = f"{SIZE['slots']} jobs with a slot each second, for {SIZE['seconds']} s, on {AGENTS} simulated agents; lateness in ms"
    report.tables.append(Table(title, ["slots are due", "recorded once", "p50", "p99", "maximum", "master CPU, s", "master memory, MiB"]))
    fire_slots(enclosure.directory / "even", report, is_burst=False)
    fire_slots(enclosure.directory / "burst", report, is_burst=True)
    compare_histories(enclosure.directory, report)
    compare_starters(enclosure, report)
    report.machine["build"] = machine.host.PROFILE
    return report


def fire_slots(place: Path, report: Report, is_burst: bool) -> None:
    count, seconds = SIZE["slots"], SIZE["seconds"]
    kind, due = ("burst", "in the same millisecond") if is_burst else ("even", "evenly over the second")
    place.mkdir()
    master = Master(place)
    agents = Agents(place, master.data, AGENTS, 0)
    agents.wait_counted(f"{AGENTS} agents are connected", 60, connected=AGENTS)
    start = math.ceil(time.time()) + LEAD
    firsts = {f"job-{each}": start * 1000 + (0 if is_burst else each * 1000 // count) for each in range(count)}
    # With this epsilon a master that falls behind is late, and skips nothing.
    define(master, [{"name": name, "schedule": f"R{seconds}/{iso(first)}/PT1S", "epsilon": "1h"} for name, first in firsts.items()])
    if time.time() > start:
        master.fail(f"the definition of the jobs has taken more than {LEAD} s")
    cpu = master.cpu()
    with machine.host.step(f"{count * seconds} slots are due {due}"):
        # No request disturbs the master in this time.
        time.sleep(start + seconds - time.time())
    deadline = time.monotonic() + OVERTIME
    while agents.counted()["statuses"] < 2 * count * seconds and time.monotonic() < deadline:
        time.sleep(0.1)
    cpu, memory = master.cpu() - cpu, master.memory()

    once, late = 0, []
    for name, first in firsts.items():
        while (page := history(master, name, "?limit=1000"))["counts"]["succeeded"] < seconds and time.monotonic() < deadline:
            time.sleep(0.1)
        slots = Counter(millis(run["slot"]) for run in page["runs"] if run.get("result") == "finished")
        expected = range(first, first + seconds * 1000, 1000)
        if page["skipped"] or not slots.keys() <= set(expected):
            master.fail(f"{name} has skipped slots, or has run others than its own: {page}")
        once += sum(slots[slot] == 1 for slot in expected)
        late += [run["lateMs"] for run in page["runs"] if "lateMs" in run]
    agents.stop()
    master.kill()
    # A slot that has not started is at least this late.
    late += [OVERTIME * 1000] * (count * seconds - len(late))
    report.tables[0].add(due, f"{once} of {count * seconds}", *percentiles(late), cpu, memory / MIB)
    target = None if is_burst else LATE_TARGET
    report.ratios += [
        Ratio(f"jobs-once-{kind}", 100 * once / (count * seconds), 100, f"slots with exactly one run in the history; {count} a second, due {due}", unit="%"),
        Ratio(f"jobs-late-{kind}", percentiles(late)[1], target, f"p99 of their lateness; {count} a second, due {due}", at_most=True, unit="ms"),
    ]


def compare_histories(directory: Path, report: Report) -> None:
    # At the full size, `busy` has the most runs that a master keeps of one job by default.
    busy = SIZE["runs"] // 20
    many = {"busy": busy} | {f"job-{each}": RUNS_OF_A_JOB for each in range(max(1, (SIZE["runs"] - busy) // RUNS_OF_A_JOB))}
    few = dict.fromkeys(many, 0) | {"job-0": RUNS_OF_A_JOB}
    columns = ["runs in the history", "MiB on disk", "master memory, MiB", "runs of the job", "ms: median (minimum–maximum)"]
    table = Table("The first page of a job's history, with the statistics of all its runs", columns)
    memory_few, time_few = query_history(directory / "few", few, table)
    memory_many, time_many = query_history(directory / "many", many, table)
    report.tables.append(table)
    total, times = sum(many.values()), beside([time_many], "ms", "alone", [time_few])
    report.ratios += [
        Ratio("jobs-memory", memory_many - memory_few, MEMORY_TARGET, f"memory that {total} runs add to a master, after all their jobs were read", at_most=True, unit="MiB"),
        Ratio("jobs-history", time_many / time_few, HISTORY_TARGET, f"time of a job's history among {total} runs, divided by that with only its own {RUNS_OF_A_JOB}", at_most=True, result=times),
    ]


def query_history(place: Path, runs: dict[str, int], table: Table) -> tuple[float, float]:
    """Returns the memory of a master whose jobs have these numbers of runs, in MiB, and the milliseconds for the history of `job-0`."""
    place.mkdir()
    master = Master(place, '[master.history]\nsize = "8G"\n')
    define(master, [{"name": name, "parents": []} for name in runs])
    jobs = [f"{name},{history(master, name)['createdAt']},{count}" for name, count in runs.items() if count]
    master.stop()
    with machine.host.step(f"recording {sum(runs.values())} runs"):
        machine.load("history", "--master", master.data, *jobs)
    master.run()
    for name, count in runs.items():
        if (counts := history(master, name)["counts"])["succeeded"] != count:
            master.fail(f"{name} must have {count} runs, but has {counts}")
    times = {name: [milliseconds_of(master, name) for _ in range(rounds)] for name, rounds in [("job-0", QUERIES), ("busy", 10)] if runs[name]}
    memory = master.memory() / MIB
    master.kill()
    disk = sum(path.stat().st_blocks * 512 for path in master.data.rglob("*") if "history" in str(path.relative_to(master.data))) / MIB
    for name, each in times.items():
        table.add(str(sum(runs.values())), disk, memory, str(runs[name]), spread(each))
    return memory, statistics.median(times["job-0"])


def milliseconds_of(master: Master, job: str) -> float:
    started_at = time.perf_counter()
    history(master, job)
    return (time.perf_counter() - started_at) * 1000


def compare_starters(enclosure: Any, report: Report) -> None:
    nodes = cluster.Cluster(enclosure, 1, 1, packages=cluster.roots.CRON_PACKAGES)
    [agent] = nodes.agents
    for path, text in FILES.items():
        nodes.story.write_file(agent, path, text)
    agent.succeed(f"chmod 755 {STAMP}", "systemctl daemon-reload", "systemctl restart cron stamp.timer")
    period, offset = STARTERS["drover"]
    job = {"name": "stamp", "cmd": f"{STAMP} drover", "schedule": f"OnCalendar=*:*:{offset}/{period}", "mem": 32}
    nodes.ask("POST", "/drover/v1/apply", {"jobs": [job]})
    minutes = math.ceil(SIZE["seconds"] / 30)
    with machine.host.step(f"cron starts its program {minutes} times, and the others every {period} s"):
        time.sleep(max(60 * minutes - time.time() % 60 + 3, 4 * period))
    late: dict[str, list[float]] = {name: [] for name in STARTERS}
    for line in agent.succeed("journalctl --sync; journalctl --identifier stamp --output cat").splitlines():
        name, at = line.split()
        period, offset = STARTERS[name]
        late[name].append((float(at) - offset) % period * 1000)
    if not all(late.values()):
        raise machine.host.LabError(f"not all have started their program: {late}")
    table = Table("Real units on one node: ms from the slot until the program reads the clock", ["started by", "starts", "median (minimum–maximum)"])
    for name, label in [("drover", "drover"), ("systemd", "a systemd timer with AccuracySec=1us"), ("cron", "Debian's cron")]:
        table.add(label, len(late[name]), spread(late[name]))
    report.tables.append(table)
    ours, timer, cron = (statistics.median(each) for each in late.values())
    meaning = "median lateness of a real unit, divided by that of cron"
    report.ratios.append(Ratio("jobs-cron", ours / cron, 1, meaning, at_most=True, result=beside([ours], "ms", "cron", [cron])))
    report.notes.append(f"drover is {number(ours / timer)} times as late as the timer, whose unit has no sandbox. The default of AccuracySec is one minute.")
    report.machine["systemd"] = agent.succeed("systemctl --version").split()[1]


def define(master: Master, jobs: list[dict[str, Any]]) -> None:
    master.ask("POST", "/drover/v1/apply", {"jobs": [{"cmd": "true", **job} for job in jobs]})


def history(master: Master, job: str, query: str = "") -> Any:
    return master.ask("GET", f"/drover/v1/jobs/{job}/history{query}")


def percentiles(values: list[int]) -> list[int]:
    """The median, p99 and the maximum, by nearest rank."""
    ordered = sorted(values)
    return [ordered[math.ceil(len(ordered) * share) - 1] for share in (0.5, 0.99, 1)]


def iso(milliseconds: int) -> str:
    return f"{datetime.fromtimestamp(milliseconds // 1000, timezone.utc):%Y-%m-%dT%H:%M:%S}.{milliseconds % 1000:03}Z"


def millis(text: str) -> int:
    return round(datetime.fromisoformat(text).timestamp() * 1000)

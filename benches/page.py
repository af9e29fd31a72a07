"""The costs of open pages of the web interface for the leader of a busy cluster with 10,000 tasks, and for the browser.

Uses one master on the loopback device and a thousand simulated agents (`--agents`, `--tasks`). Tasks are killed and replaced continuously.
`drover-load pages` sends the requests of 0, 10 and 50 pages with the list of tasks. The cost is the difference in the master's CPU time. Then
Chromium opens the list, scrolls through it, and stays open for a minute. Each result is printed immediately.
"""

import json
import signal
import statistics
import subprocess
import threading
import time
from contextlib import contextmanager
from urllib.parse import quote

import machine
import reference
from lab import host
from local import Agents, Master, loopback
from report import Ratio, Report, Table, number, spread

SIZE = {"agents": 1000, "tasks": 10_000}
INSTANCES = 100
# Number of tasks that are killed and replaced per second.
REPLACED = 10
PAGES = [0, 10, 50]
ROUNDS = 3
SECONDS = 10
# How long Chromium receives events. This is enough for several times the number of events that a page keeps.
OPEN_SECONDS = 60
# Timeouts for the whole benchmark, and for the start of the tasks. The benchmark continues with the tasks that run by then.
SECONDS_MAX = 570
START_SECONDS_MAX = 240
# Milliseconds on the machine of the reference: of CPU time in each second for the last number in PAGES, and for a frame.
CPU_TARGET = 50
FRAME_TARGET = 16.0
HEAP_TARGET = 2.0

PYTHON = machine.REPO / "target/clients/bin/python"


def prepare() -> list:
    host.run(str(machine.REPO / "tests/clients/install"))
    return []


def measure(enclosure) -> Report:
    with _timeout(SECONDS_MAX):
        return _measure(enclosure)


def _measure(enclosure) -> Report:
    loopback()
    report = Report("page")

    def add(ratio: Ratio) -> None:
        report.ratios.append(ratio)
        host.say(f"  {ratio.line}   {ratio.meaning}")

    fixed = reference.measure()
    master = Master(enclosure.directory)
    agents = Agents(enclosure.directory, master.data, SIZE["agents"])
    agents.wait_counted(f"{SIZE['agents']} agents are connected", 120, connected=SIZE["agents"])
    tasks, seconds = _start_tasks(master, agents)
    report.notes.append(f"{tasks} tasks on {SIZE['agents']} nodes, started in {seconds:.0f} s.")
    host.say(f"  {report.notes[0]}")
    report.notes.append(fixed.note)
    with _churn(master):
        rate = _pages(master, report, fixed, add)
        events = f"with {rate:.0f} events per second"
        browser = _open_browser(master)
        first = _read(master, browser)
        meaning = f"the median frame while scrolling ({first['scroll']['step']} pixels per frame) through {tasks} tasks"
        add(fixed.ratio("page-scroll", statistics.median(first["scroll"]["frames"]), FRAME_TARGET, meaning))
        for name, scroll in [("Scrolling", first["scroll"]), ("A jump through the whole list", first["jumps"])]:
            report.notes.append(_frames_note(name, scroll))
            host.say(f"  {report.notes[-1]}")
        with host.step(f"the page stays open for {OPEN_SECONDS} s"):
            time.sleep(OPEN_SECONDS)
        before, after = first["heap"], _heap(master, browser)
        meaning = f"heap of the page after {OPEN_SECONDS} s {events}, divided by the heap before"
        add(Ratio("page-heap", after / before, HEAP_TARGET, meaning, True, f"{after / (1 << 20):.1f} MiB"))
    return report


@contextmanager
def _timeout(seconds: int):
    """Raises an error if the `with` block takes longer."""

    def end(*_) -> None:
        raise host.LabError(f"not finished after {seconds} s")

    signal.signal(signal.SIGALRM, end)
    signal.alarm(seconds)
    try:
        yield
    finally:
        signal.alarm(0)


def _start_tasks(master: Master, agents: Agents) -> tuple[int, float]:
    """Returns the number of running tasks, and the seconds until then."""
    count = SIZE["tasks"]
    app = {"cmd": "exec sleep infinity", "cpus": 0.1, "mem": 32, "portDefinitions": []}
    parts = [min(INSTANCES, count - first) for first in range(0, count, INSTANCES)]
    started_at = time.monotonic()
    master.ask("PUT", "/v2/apps", [{"id": f"/shop/app-{number:04}", "instances": part, **app} for number, part in enumerate(parts)])
    running = 0
    with host.step(f"{count} tasks start"):
        while running < count and time.monotonic() - started_at < START_SECONDS_MAX:
            time.sleep(0.5)
            running = agents.counted()["running"]
    return running, time.monotonic() - started_at


def _pages(master: Master, report: Report, fixed: reference.Reference, add) -> float:
    """Measures the cost of open pages for the master. Returns the number of events per second."""
    most = PAGES[-1]
    rounds = []
    for _ in range(ROUNDS):
        rounds.append({})
        for pages in PAGES:
            found = rounds[-1][pages] = _round(master, pages)
            host.say(f"  {pages} pages: the master's CPU {found['cpu']:.1%}, {found['bytes'] / 1024:.0f} KiB per page and minute, {found['rate']:.0f} events per second")
    rate = statistics.median(each[most]["rate"] for each in rounds)
    table = Table(
        "Pages with the list of tasks: median of the rounds (minimum–maximum)",
        ["pages", "master CPU %", "more than without pages", "KiB per page and minute", "events only", "p99 of a list, ms", "memory, MiB"],
    )
    costs = {}
    for pages in PAGES:
        found = [each[pages] for each in rounds]
        costs[pages] = [each[pages]["cpu"] - each[0]["cpu"] for each in rounds]
        cells = [
            spread([each["cpu"] * 100 for each in found]),
            spread([cost * 100 for cost in costs[pages]]),
            spread([each["bytes"] / 1024 for each in found]),
            spread([each["events"] / 1024 for each in found]),
            spread([each["list_ms"] for each in found]),
            spread([each["memory"] / (1 << 20) for each in found]),
        ]
        table.add(str(pages), *cells)
    report.tables.append(table)
    report.notes.append(f"{REPLACED} tasks are replaced per second, which causes {rate:.0f} events per second.")
    add(fixed.ratio("page-cpu", 1000 * statistics.median(costs[most]), CPU_TARGET, f"what the master computes for {most} pages in a second with {rate:.0f} events"))
    return rate


def _round(master: Master, pages: int) -> dict:
    """Measures the CPU usage of the master with this number of open pages, and the data that they receive."""
    if pages:
        argv = [machine.LOAD, "pages", "--address", master.address, "--count", pages, "--seconds", SECONDS]
        process = master.start(argv, stdout=subprocess.PIPE, text=True)
        if not process.stdout.readline():
            master.fail("the pages cannot be opened")
    cpu, started_at = master.cpu(), time.monotonic()
    if pages:
        line = process.stdout.readline()
        if not line:
            master.fail("the load generator has exited")
        received = json.loads(line)
    else:
        time.sleep(SECONDS)
        received = {}
    cpu, duration = master.cpu() - cpu, time.monotonic() - started_at
    each_minute = 60 / duration / max(1, pages)
    size = {("events" if "events" in path else "list" if "tasks" in path else "status"): part["bytes"] for path, part in received.items()}
    return {
        "cpu": cpu / duration,
        "bytes": sum(size.values()) * each_minute,
        "events": size.get("events", 0) * each_minute,
        "rate": sum(part["count"] for path, part in received.items() if "events" in path) / duration / max(1, pages),
        "list_ms": max((part["p99_us"] / 1000 for path, part in received.items() if "tasks" in path), default=0),
        "memory": master.memory(),
    }


@contextmanager
def _churn(master: Master):
    """Kills REPLACED tasks per second during the `with` block, the oldest first. The cluster replaces them."""
    stopping = threading.Event()
    errors = []

    def kill_tasks() -> None:
        try:
            kill_until_stopped()
        except Exception as error:
            # Without changes, the results would be those of an idle cluster.
            errors.append(error)

    def kill_until_stopped() -> None:
        due = time.monotonic()
        last = None
        while not stopping.is_set():
            tasks = master.ask("GET", f"/drover/v1/tasks?order=started&state=running&limit={10 * REPLACED}")["tasks"]
            # The list may still contain the task that was killed last.
            for task in [task["id"] for task in tasks if task["id"] != last]:
                due = max(due + 1 / REPLACED, time.monotonic() - 1)
                if stopping.wait(max(0, due - time.monotonic())):
                    return
                master.ask("POST", f"/drover/v1/tasks/{quote(task)}/stop")
                last = task

    thread = threading.Thread(target=kill_tasks, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
    if errors:
        raise host.LabError(f"killing tasks failed: {errors[0]}")


def _open_browser(master: Master) -> subprocess.Popen:
    argv = [PYTHON, machine.REPO / "benches/browser.py", f"http://{master.address}/ui/tasks"]
    return master.start(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def _read(master: Master, browser: subprocess.Popen) -> dict:
    line = browser.stdout.readline()
    if not line:
        master.fail("the browser has exited")
    return json.loads(line)


def _frames_note(name: str, scroll: dict) -> str:
    frames = sorted(scroll["frames"])
    median, slow = number(statistics.median(frames)), number(frames[len(frames) * 99 // 100])
    return (
        f"{name}, {scroll['step']:.0f} pixels per frame: {median} ms per frame, 1 % take more than {slow} ms. "
        f"The main thread of the page uses {number(scroll['main'])} ms of CPU time per frame."
    )


def _heap(master: Master, browser: subprocess.Popen) -> int:
    """The heap size of the page in bytes."""
    browser.stdin.write("\n")
    browser.stdin.flush()
    return _read(master, browser)["heap"]


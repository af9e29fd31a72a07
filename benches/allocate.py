"""The time that the leader needs to offer free resources to frameworks, and the offers per second that 50 schedulers get from a master.

The times are measured in one thread of one process, without a cluster, with 100, 1,000 and 10,000 agents. With 10,000 agents there are 1,000
frameworks in 200 roles, and 100,000 tasks. `decide` measures a leader without frameworks.

The schedulers use a real master on the loopback device, with simulated agents. They set no filters, so what they decline is offered again.
"""

import asyncio
import time

import reference
from lab import host
from local import Agents, Master, loopback
from report import Ratio, Report, Table
from schedulers import Load, Scheduler

SIZES = [100, 1000, 10_000]
NEEDS_CLUSTER = False

SCHEDULERS = 50
ROLES = 10
AGENTS = 1000
OFFERS_PER_SECOND = 1000
WARM_UP_SECONDS = 2
SECONDS = 8
SECONDS_MAX = 60

# What the schedulers do, the name of the target, the seconds between two responses of one scheduler, and the offers for each launch.
PHASES = [
    ("decline, as fast as they can", "offers", 0, 0),
    ("launch with one offer in ten, as fast as they can", "offers-launching", 0, 10),
    (f"decline {OFFERS_PER_SECOND} offers per second", None, SCHEDULERS / OFFERS_PER_SECOND, 0),
    (f"launch with one in ten of {OFFERS_PER_SECOND} offers per second", None, SCHEDULERS / OFFERS_PER_SECOND, 10),
]


def prepare() -> list:
    return []


def measure(enclosure) -> Report:
    found, fixed = reference.load("allocate", *SIZES)
    report = Report("allocate")
    table = Table("Milliseconds, median", ["what", *(f"{size} agents" for size in SIZES)])
    for row in found["rows"]:
        table.add(row["what"], *row["values"])
        report.ratios.append(fixed.ratio(f"allocate-{row['name']}", row["values"][-1], row["goal"], f"{SIZES[-1]} agents, {row['what']}"))
    report.tables.append(table)
    report.notes.append(fixed.note)

    loopback()
    master = Master(enclosure.directory)
    agents = Agents(enclosure.directory, master.data, AGENTS)
    agents.wait_counted(f"{AGENTS} agents are connected", SECONDS_MAX, connected=AGENTS)
    asyncio.run(_measure_schedulers(master, report))
    return report


async def _measure_schedulers(master: Master, report: Report) -> None:
    load = Load()
    schedulers = [Scheduler(load) for _ in range(SCHEDULERS)]
    for number, scheduler in enumerate(schedulers):
        await scheduler.subscribe(master.address, f"scheduler-{number}", f"role-{number % ROLES}")
    running = [asyncio.create_task(scheduler.run()) for scheduler in schedulers]

    async def run_for(seconds: float) -> None:
        failed, _ = await asyncio.wait(running, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        for task in failed:
            master.fail(f"a scheduler has failed: {task.exception()!r}")

    def counters() -> list[float]:
        return [time.monotonic(), load.offers, load.killed, master.cpu(), time.process_time()]

    columns = ["the schedulers", "offers per second", "tasks per second", "master CPU, %", "per offer, µs", "schedulers' CPU, %"]
    table = Table(f"One master, {AGENTS} agents, {SCHEDULERS} schedulers in {ROLES} roles", columns)
    for what, name, load.interval, load.offers_per_launch in PHASES:
        await run_for(WARM_UP_SECONDS)
        before = counters()
        await run_for(SECONDS)
        seconds, offers, tasks, cpu, own_cpu = (now - then for now, then in zip(counters(), before))
        table.add(what, offers / seconds, tasks / seconds, 100 * cpu / seconds, 1e6 * cpu / max(offers, 1), 100 * own_cpu / seconds)
        host.say(f"  {what}: " + ", ".join(table.rows[-1][1:]))
        if name:
            meaning = f"{SCHEDULERS} schedulers: {what}"
            report.ratios.append(Ratio(f"allocate-{name}", offers / seconds, OFFERS_PER_SECOND, meaning, unit="offers/s"))
    report.tables.append(table)

    load.offers_per_launch = 0
    deadline = time.monotonic() + SECONDS_MAX
    while load.killed < load.launched:
        if time.monotonic() > deadline:
            master.fail(f"{load.launched} tasks were launched, and only {load.killed} have reached a terminal state")
        await run_for(0.1)

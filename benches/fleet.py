"""The costs of 10,000 agents for a leader of HEAD, beside those for one of b8d9ad82.

The phases are those of `agents`, and the programs those of `released`, so `./bench` runs this benchmark only by name. Each master has the
simulated agents of its own build.
"""

import statistics
import tempfile
from pathlib import Path

import agents
from lab.enclosure import Enclosure
from local import Master, loopback
from released import RELEASE, built
from report import Ratio, Report, Table, spread

NEEDS_CLUSTER = False
AGENTS, WITH_DNS = 10_000, 100
ROUNDS = 3
TARGET = 0.5


def prepare() -> list:
    built(RELEASE)
    built("HEAD")
    return []


def measure(enclosure: Enclosure) -> Report:
    loopback()
    old: list[agents.Costs] = []
    new: list[agents.Costs] = []
    sides = [(built(RELEASE), old), (built("HEAD"), new)]
    for _ in range(ROUNDS):
        for programs, rounds in sides:
            place = Path(tempfile.mkdtemp(dir=enclosure.directory))
            rounds.append(agents.costs(Master(place, programs=programs), place, AGENTS, WITH_DNS, Table("", agents.COLUMNS)))
        sides.reverse()

    report = Report("fleet")
    table = Table(f"{AGENTS} agents, {WITH_DNS} with DNS: median of the rounds (minimum–maximum)", ["what", RELEASE, "HEAD", "ratio"])
    for field, what in [("idle_cpu", "CPU time of the idle leader in a second"), ("reconnect", "time from its start until all agents are back")]:
        before, after = ([getattr(each, field) for each in rounds] for rounds in (old, new))
        ratios = [now / then for then, now in zip(before, after)]
        table.add(f"{what}, ms", spread(before), spread(after), spread(ratios))
        name = f"fleet-{field.replace('_', '-')}"
        report.ratios.append(Ratio(name, statistics.median(ratios), TARGET, f"{what}, divided by that of {RELEASE}", True))
    table.add("agents marked unreachable", *(spread([each.unreachable for each in rounds]) for rounds in (old, new)), "")
    marked = sum(each.unreachable for each in new)
    report.ratios.append(Ratio("fleet-unreachable", marked, 0, "agents that HEAD has marked unreachable, in all rounds", True))
    report.tables.append(table)
    return report

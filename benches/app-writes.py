"""Committed changes of apps per second on three masters, compared with changes of jobs on the same cluster.

The clients are those of `writes`. Each one changes the command of its own app through the API of Marathon. The apps have no instances. A change
of an app starts a deployment, and the leader writes another command to complete it. So half the rate of jobs is the limit.
"""

import statistics

import machine
from lab import host
from report import Ratio, Report, Table, beside, number, spread
from writes import Drover

CLIENTS = [1, 32, 256]
KINDS = {"drover-apps": "apps", "drover": "jobs"}
ROUNDS = 3
SECONDS = 2.0
TARGET = 0.25


def prepare() -> list:
    return []


def measure(enclosure) -> Report:
    host.run("ip", "link", "set", "lo", "up")
    cluster = Drover(enclosure.directory)
    results: dict = {}
    for _ in range(ROUNDS):
        for clients in CLIENTS:
            for kind in KINDS:
                found = machine.load("writes", "--to", kind, "--address", cluster.leader(), "--clients", clients, "--seconds", SECONDS)
                results.setdefault((kind, clients), []).append(found)

    report = Report("app-writes")
    table = Table("Acknowledged writes per second: median of the rounds (minimum–maximum)", ["clients", "of", "writes/s", "p50 ms", "p99 ms"])
    report.tables.append(table)
    for clients in CLIENTS:
        for kind, name in KINDS.items():
            rounds = results[kind, clients]
            latency = [number(statistics.median(found[key] for found in rounds) / 1000) for key in ("p50_us", "p99_us")]
            table.add(str(clients), name, spread([found["rate"] for found in rounds]), *latency)
        apps, jobs = ([found["rate"] for found in results[kind, clients]] for kind in ("drover-apps", "drover"))
        ratios = [one / other for one, other in zip(apps, jobs)]
        meaning = f"changes of apps per second with {clients} clients, divided by those of jobs; rounds {number(min(ratios))}–{number(max(ratios))}"
        report.ratios.append(Ratio(f"app-writes-{clients}", statistics.median(ratios), TARGET, meaning, result=beside(apps, "writes/s", "jobs", jobs)))
    return report

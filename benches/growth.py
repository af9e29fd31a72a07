"""The growth of a master's computing time with the number of apps, jobs, tokens and nodes, and with the length of messages.

Runs in one thread of one process, without a cluster. Each operation is measured for 100, 1,000 and 10,000 items. The exponent compares the two
largest sizes: 1 is proportional, and 2 is quadratic, which can overload a master that is fast with a tenth of the items.
"""

import math

import machine
from report import Ratio, Report, Table

SIZES = [100, 1000, 10_000]
ROUNDS = 3
# More than 1, because of ordered maps and CPU caches.
TARGET = 1.3
# Ignore operations that are faster than this at the largest size: the smaller sizes cannot be measured accurately.
SECONDS_MIN = 0.001
NEEDS_CLUSTER = False


def prepare() -> list:
    return []


def measure(_enclosure) -> Report:
    rounds = [machine.load("growth", *SIZES)["took"] for _ in range(ROUNDS)]
    # Disturbances only increase durations.
    fastest = {what: [min(times) for times in zip(*(each[what] for each in rounds))] for what in rounds[0]}
    report = Report("growth")
    table = Table(f"Milliseconds, minimum of {ROUNDS} rounds", ["what", *(f"for {size}" for size in SIZES), "exponent"])
    exponents = {}
    for what, seconds in fastest.items():
        exponent = math.log(seconds[-1] / seconds[-2], SIZES[-1] / SIZES[-2])
        table.add(what, *(each * 1000 for each in seconds), exponent)
        if seconds[-1] >= SECONDS_MIN:
            exponents[what] = exponent
    report.tables.append(table)
    steepest = max(exponents, key=exponents.get)
    report.ratios.append(Ratio("growth", exponents[steepest], TARGET, f"the cost that grows fastest with its size: {steepest}", True, unit="as exponent"))
    return report

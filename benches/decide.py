"""The duration of the leader's decisions in clusters of 100, 1,000 and 10,000 agents, and the memory of the state.

Runs in one thread of one process, without a cluster. With 10,000 agents there are 2,000 apps, 100,000 tasks and 100,000 jobs. The exponent
compares the two largest sizes: 0 is independent of the size, 1 is proportional. `~` marks estimates of what would take too long.
"""

import reference
from report import Ratio, Report, Table, number

SIZES = [100, 1000, 10_000]
NEEDS_CLUSTER = False


def prepare() -> list:
    return []


def measure(_enclosure) -> Report:
    found, fixed = reference.load("decide", *SIZES)
    report = Report("decide")
    table = Table("The leader's decisions", ["what", *(f"{size} agents" for size in SIZES), "exponent"])
    for row in found["rows"]:
        cells = [("~" if is_estimated else "") + number(value) for value, is_estimated in zip(row["values"], row["estimated"])]
        table.add(f"{row['what']}, {row['unit']}", *cells, "?" if row["exponent"] is None else row["exponent"])
        if row["goal"] is not None and row["unit"] == "ms":
            report.ratios.append(fixed.ratio(f"decide-{row['name']}", row["values"][-1], row["goal"], f"{SIZES[-1]} agents, {row['what']}"))
        elif row["goal"] is not None:
            meaning = f"{SIZES[-1]} agents, {row['what']}"
            report.ratios.append(Ratio(f"decide-{row['name']}", row["values"][-1], row["goal"], meaning, True, unit=row["unit"]))
    report.tables.append(table)
    report.notes.append(fixed.note)
    return report

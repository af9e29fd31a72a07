"""The results of a benchmark: printed, stored in target/bench, and written to docs/internals/benchmarks.md."""

import json
import re
import statistics
import string
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

REPO = Path(__file__).resolve().parents[1]
RESULTS = REPO / "target/bench"
PAGE = REPO / "docs/internals/benchmarks.md"
BEGIN, END = "<!-- figures -->", "<!-- end of figures -->"
# The facts that are the same in all runs on a machine. The page has them once.
HARDWARE = ("CPU", "memory", "kernel")


@dataclass(frozen=True)
class Ratio:
    """A result, and its target if it has one. `at_most`: the value must be at most the target, not at least.

    If the value is a ratio, `result` has what was measured, with units. If the value was measured itself, it has a `unit`, and needs no `result`.
    """

    name: str
    value: float
    target: float | None
    meaning: str
    at_most: bool = False
    result: str = ""
    unit: str = ""

    @property
    def is_met(self) -> bool:
        if self.target is None:
            return True
        return self.value <= self.target if self.at_most else self.value >= self.target

    @property
    def line(self) -> str:
        if self.target is None:
            return f"{self.name} ratio={number(self.value)}"
        missed = "" if self.is_met else "  MISSED"
        return f"{self.name} ratio={number(self.value)} target={'<' if self.at_most else ''}{number(self.target)}{missed}"

    @property
    def row(self) -> str:
        """The row for docs/internals/benchmarks.md."""
        side, missed = "at most" if self.at_most else "at least", "" if self.is_met else ", missed"
        target = "none" if self.target is None else f"{side} {number(self.target)} {self.unit}".rstrip() + missed
        result, ratio = (self.result or f"{number(self.value)} {self.unit}", "") if self.unit else (self.result or "not recorded", number(self.value))
        return f"| `{self.name}` | {self.meaning} | {result} | {ratio} | {target} |"


@dataclass
class Table:
    title: str
    columns: list[str]
    rows: list[list[str]] = field(default_factory=list)

    def add(self, *cells) -> None:
        self.rows.append([cell if isinstance(cell, str) else number(cell) for cell in cells])


@dataclass
class Report:
    name: str
    ratios: list[Ratio] = field(default_factory=list)
    tables: list[Table] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    machine: dict = field(default_factory=dict)
    seconds: float = 0
    when: str = ""

    def print(self) -> None:
        for table in self.tables:
            print(f"\n{table.title}")
            rows = [table.columns, *table.rows]
            widths = [max(len(row[at]) for row in rows) for at in range(len(table.columns))]
            for row in rows:
                print("  " + "  ".join(cell.rjust(width) for cell, width in zip(row, widths)))
        print()
        for note in self.notes:
            print(note)
        for ratio in self.ratios:
            print(ratio.line)

    @property
    def hardware(self) -> str:
        return "; ".join(f"{key} {value}" for key, value in self.machine.items() if key in HARDWARE)

    def section(self, machine: str) -> str:
        """The section for docs/internals/benchmarks.md: when and on which of its machines it was measured, and then the results."""
        facts = [f"{self.when}, machine {machine}", *(f"{key} {value}" for key, value in self.machine.items() if key not in HARDWARE)]
        head = [f"### `{self.name}`", "", f"*{'; '.join(facts)}*", "", "| Name | What is measured | Result | Ratio | Target |", "|---|---|---|---|---|"]
        return "\n".join([*head, *(ratio.row for ratio in self.ratios)])

    def save(self) -> None:
        self.when = time.strftime("%Y-%m-%d")
        RESULTS.mkdir(parents=True, exist_ok=True)
        (RESULTS / f"{self.name}.json").write_text(json.dumps(asdict(self), indent=1) + "\n")


def saved(name: str) -> Report | None:
    path = RESULTS / f"{name}.json"
    if not path.exists():
        return None
    raw = json.loads(path.read_text())
    ratios = [Ratio(**ratio) for ratio in raw.pop("ratios")]
    tables = [Table(**table) for table in raw.pop("tables")]
    return Report(ratios=ratios, tables=tables, **raw)


def write_page(names: list[str]) -> None:
    """Updates the results in docs/internals/benchmarks.md, between its two markers. The results of benchmarks without stored results are unchanged."""
    before, _, rest = PAGE.read_text().partition(BEGIN)
    figures, _, after = rest.partition(END)
    letters = {hardware: letter for letter, hardware in re.findall(r"^\| ([A-Z]) \| (.*) \|$", figures, re.MULTILINE)}
    sections = []
    for name in names:
        if report := saved(name):
            unused = next(letter for letter in string.ascii_uppercase if letter not in letters.values())
            sections.append(report.section(letters.setdefault(report.hardware, unused)))
        elif kept := re.search(rf"^### `{name}`\n\n.*\n(\n\|.*)*", figures, re.MULTILINE):
            sections.append(kept[0])
    used = re.findall(r"^\*[\d-]+, machine ([A-Z])", "\n".join(sections), re.MULTILINE)
    machines = sorted(f"| {letter} | {hardware} |" for hardware, letter in letters.items() if letter in used)
    table = "\n".join(["| Machine | Hardware |", "|---|---|", *machines])
    PAGE.write_text(before + "\n\n".join([BEGIN, table, *sections, END]) + after)


def number(value: float) -> str:
    """Formats a number with three significant digits."""
    if value != value:
        return "?"
    if value == int(value) and abs(value) < 1e6 or abs(value) >= 100:
        return f"{value:.0f}"
    return f"{value:.3g}"


def spread(values: list[float]) -> str:
    """Formats the median, the minimum and the maximum."""
    return f"{number(statistics.median(values))} ({number(min(values))}–{number(max(values))})"


def beside(ours: list[float], unit: str, peer: str, theirs: list[float]) -> str:
    """Formats the medians of the two sides of a ratio."""
    return f"{number(statistics.median(ours))} {unit}; {peer}: {number(statistics.median(theirs))} {unit}"

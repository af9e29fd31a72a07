"""Turns a goal for the time of a computation into a ratio: to the time of a fixed computation in the same run."""

import statistics
from dataclasses import dataclass

import machine
from report import Ratio, number, spread

# The goals are milliseconds on a machine that needs this long for `drover-load reference`: a Xeon with 2.0 GHz.
NOMINAL_MILLIS = 90


@dataclass(frozen=True)
class Reference:
    rounds: list[float]

    def ratio(self, name: str, millis: float, goal: float, what: str) -> Ratio:
        return Ratio(name, millis / statistics.median(self.rounds), goal / NOMINAL_MILLIS, what, True, f"{number(millis)} ms")

    @property
    def note(self) -> str:
        return f"The reference, 100,000 look-ups in an ordered map, took {spread(self.rounds)} ms in this run."


def measure() -> Reference:
    """Measures the reference. Nothing else may run meanwhile."""
    return Reference(machine.load("reference")["millis"])


def load(*argv: object) -> tuple[dict, Reference]:
    """As `machine.load`, between two measurements of the reference."""
    before = measure()
    found = machine.load(*argv)
    return found, Reference(before.rounds + measure().rounds)

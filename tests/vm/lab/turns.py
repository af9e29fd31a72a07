"""Decides which lab runs which scenario next, and evaluates the results of a run. Functions without I/O, called by `run`.

All labs take their scenarios from one queue.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from .scenarios import Scenario
from .suites import Suite, anywhere

# When this many scenarios have failed twice, the other failed ones are not repeated: the cause is probably not a flaky test.
SECOND_FAILURES_MAX = 3
# A scenario with more machines overloads the processors by itself, so that those beside it would miss their time limits.
SHARING_MACHINES_MAX = 12


@dataclass(frozen=True)
class Turn:
    """A scenario that must run once, on this version of systemd."""

    scenario: Scenario
    version: str


@dataclass(frozen=True)
class Result:
    name: str
    systemd: str
    passed: bool
    seconds: float


class Queue:
    """The turns that no lab has taken yet."""

    def __init__(self, chosen: list[Scenario], versions: list[str], suite: Suite = anywhere):
        self._turns = [Turn(each, version) for each in chosen for version in versions if each.runs_on(version) and suite(each, version)]

    def __iter__(self) -> Iterator[Turn]:
        return iter(self._turns)

    def __len__(self) -> int:
        return len(self._turns)

    def count_for(self, version: str) -> int:
        return sum(version == turn.version for turn in self._turns)

    def split_off_large(self) -> "Queue":
        """Moves the turns that need the processors for themselves into a queue of their own."""
        large = Queue([], [])
        large._turns = [turn for turn in self._turns if turn.scenario.masters + turn.scenario.agents > SHARING_MACHINES_MAX]
        self._turns = [turn for turn in self._turns if turn not in large._turns]
        return large

    def take(self, version: str, shape: list | tuple | None) -> Scenario | None:
        """Takes the next scenario for a lab with this version, whose machines have this shape. None if there is none left."""
        shape = shape and tuple(shape)
        candidates = [turn for turn in self._turns if version == turn.version]
        if not candidates:
            return None
        turn = min(candidates, key=lambda turn: _rank(turn, shape))
        self._turns.remove(turn)
        return turn.scenario


def _rank(turn: Turn, shape: tuple | None) -> tuple:
    """The order of the turns; the lowest rank is first. Scenarios with a long timeout come first, because one that started last would
    run alone at the end. Of the others, those that can use the existing machines come first, and large ones before small ones."""
    scenario = turn.scenario
    machines = scenario.masters + scenario.agents
    return (
        -scenario.timeout,
        scenario.shape != shape or scenario.alone,
        -machines,
        scenario.alone,
        scenario.name,
    )


@dataclass(frozen=True)
class Verdict:
    """The result of a run. A scenario that failed first and passed when repeated alone is flaky, and counts as passed."""

    passed: int
    failed: list[Result]
    flaky: list[Result]


def evaluate(first: list[Result], second: list[Result]) -> Verdict:
    """`second`: the results of the failed scenarios that were repeated alone."""
    passed_again = {(result.name, result.systemd) for result in second if result.passed}
    failures = [result for result in first if not result.passed]
    flaky = [result for result in failures if (result.name, result.systemd) in passed_again]
    failed = [result for result in failures if result not in flaky]
    return Verdict(len(first) - len(failed), failed, flaky)


def is_worth_trying(second: list[Result]) -> bool:
    """Whether to repeat another failed scenario, after these results of repeated ones."""
    return sum(not result.passed for result in second) < SECOND_FAILURES_MAX

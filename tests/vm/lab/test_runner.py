"""Tests the runner with fake labs."""

import dataclasses
import os
import unittest
from collections import Counter
from contextlib import redirect_stdout
from io import StringIO

from lab import room, scenarios
from lab.runner import Runner
from lab.stage import Options
from lab.turns import Queue, Result, evaluate


class FakeLab:
    """Reports that scenarios pass, except those in `ends`, which contains a result for each of their runs."""

    def __init__(self, systemd: str, options: Options, ends: dict[str, list[str]], played: list):
        self.systemd, self.scenario, self.since = systemd, None, 0.0
        self.options, self._ends, self._played = options, ends, played
        # The read end of a closed pipe is always ready.
        self._ready, writable = os.pipe()
        os.close(writable)
        self._over = False

    def fileno(self) -> int:
        return self._ready

    def read(self) -> dict | None:
        if self._over:
            return None
        if self.scenario is None:
            return {"result": None, "shape": None}
        self._played.append((self.scenario.name, self.systemd, self.options.again))
        ends = self._ends.get(self.scenario.name)
        end = ends.pop(0) if ends else "passes"
        if end == "dies":
            return None
        result = Result(self.scenario.name, self.systemd, end == "passes", 1.0)
        return {"result": dataclasses.asdict(result), "shape": list(self.scenario.shape)}

    def play(self, scenario) -> None:
        self.scenario = scenario
        self._over = scenario is None

    def end(self) -> int:
        os.close(self._ready)
        return 0


class FakeRoom:
    """Has the load that a function returns, and needs no time to settle."""

    def __init__(self, load):
        self._load = load

    def change(self, labs: int) -> int:
        return room.change(labs, self._load(), room.SETTLING_SECONDS)

    def note_change(self) -> None:
        pass


class Running(unittest.TestCase):
    def setUp(self):
        # Use existing scenarios: the runner reads a failed one again by its name.
        self.chosen = [each for each in scenarios.read_all() if not each.systemd][:8]
        self.names = [each.name for each in self.chosen]

    def run_with(self, ends: dict[str, list[str]], load=lambda: 0, limit=None):
        self.played = []
        runner = Runner(Options(), lambda systemd, options: FakeLab(systemd, options, ends, self.played), FakeRoom(load))
        queue = Queue(self.chosen, ["252", "257"], lambda scenario, version: (scenario in self.chosen[::2]) == (version == "252"))
        with redirect_stdout(StringIO()):
            first = runner.play(queue, ["252", "257"], limit=limit)
            verdict = evaluate(first, runner.play_again(first))
        self.assertEqual(len(queue), 0)
        self.assertEqual(sorted(result.name for result in first), self.names)
        return verdict

    def test_both_labs_work_and_each_scenario_runs_once(self):
        verdict = self.run_with({})
        self.assertEqual((verdict.passed, verdict.failed, verdict.flaky), (8, [], []))
        self.assertEqual(set(Counter(systemd for _, systemd, _ in self.played).values()), {4})

    def test_a_scenario_with_many_machines_leaves_the_shared_queue(self):
        queue = Queue([*self.chosen, dataclasses.replace(self.chosen[0], masters=24)], ["252"])
        self.assertEqual([turn.scenario.masters for turn in queue.split_off_large()], [24])
        self.assertEqual([turn.scenario.name for turn in queue], self.names)

    def test_one_lab_runs_at_a_time_during_an_overload_or_with_that_limit(self):
        for options in ({"load": lambda: 50}, {"limit": 1}):
            self.run_with({}, **options)
            self.assertEqual([systemd for _, systemd, _ in self.played], ["252"] * 4 + ["257"] * 4)

    def test_a_lab_pauses_during_an_overload_and_continues_afterwards(self):
        self.run_with({}, load=lambda: 50 if 2 <= len(self.played) < 4 else 0)
        versions = [systemd for _, systemd, _ in self.played]
        self.assertEqual((len(set(versions[2:4])), len(set(versions[4:]))), (1, 2), versions)

    def test_a_failed_scenario_is_repeated_on_the_same_version(self):
        verdict = self.run_with({self.names[2]: ["fails"]})
        self.assertEqual([result.name for result in verdict.flaky], [self.names[2]])
        (first, second) = [entry for entry in self.played if entry[0] == self.names[2]]
        self.assertEqual(second, (*first[:2], True))

    def test_a_scenario_that_fails_twice_is_a_failure(self):
        verdict = self.run_with({self.names[2]: ["fails", "fails"]})
        self.assertEqual(([result.name for result in verdict.failed], verdict.passed), ([self.names[2]], 7))

    def test_when_a_lab_dies_its_scenario_is_repeated(self):
        verdict = self.run_with({self.names[0]: ["dies"], self.names[5]: ["dies", "dies"]})
        self.assertEqual([result.name for result in verdict.flaky], [self.names[0]])
        self.assertEqual([result.name for result in verdict.failed], [self.names[5]])

    def test_when_everything_fails_few_scenarios_are_repeated(self):
        verdict = self.run_with({name: ["fails", "fails"] for name in self.names})
        self.assertEqual((verdict.passed, len(verdict.failed)), (0, 8))
        self.assertEqual(len(self.played), 8 + 3)


if __name__ == "__main__":
    unittest.main()

"""Tests the order in which labs take scenarios, and how results are evaluated."""

import unittest
from pathlib import Path
from unittest.mock import patch

from lab.scenarios import Scenario
from lab.suites import is_default
from lab.turns import Queue, Result, is_worth_trying, evaluate

VERSIONS = ["252", "257"]


def scenario(name: str, masters=3, agents=3, vm=False, **more) -> Scenario:
    return Scenario(Path(f"{name}.py"), masters, agents, vm, **more)


def played(queue: Queue, version: str) -> list[str]:
    """The names of the scenarios that a single lab takes, in order."""
    names, shape = [], None
    while taken := queue.take(version, shape):
        names.append(taken.name)
        shape = None if taken.alone else taken.shape
    return names


class TakingTurns(unittest.TestCase):
    def test_a_scenario_runs_once_unless_it_tests_systemd(self):
        queue = Queue([scenario("any"), scenario("about", systemd="each"), scenario("old", systemd="252")], VERSIONS, is_default)
        self.assertCountEqual(played(queue, "252") + played(queue, "257"), ["about", "about", "old", "any"])
        self.assertEqual(len(queue), 0)

    def test_without_a_suite_every_scenario_runs_on_all_its_versions(self):
        queue = Queue([scenario("any"), scenario("old", systemd="252")], VERSIONS)
        self.assertEqual((played(queue, "252"), played(queue, "257")), (["any", "old"], ["any"]))

    def test_a_scenario_for_another_version_is_omitted(self):
        self.assertEqual(len(Queue([scenario("old", systemd="252")], ["257"])), 0)

    def test_nixos_shaped_nodes_get_what_asks_for_them_or_all_that_the_flake_exports(self):
        chosen = [scenario("any"), scenario("asks", nixos=True), scenario("only", systemd="nixos"), scenario("package", bare=True)]
        with patch.object(Path, "read_text", return_value=""):
            queue = Queue(chosen, [*VERSIONS, "nixos"], is_default)
            self.assertEqual((played(queue, "nixos"), [turn.scenario.name for turn in queue]), (["asks", "only"], ["any", "package"]))
            for queue in (Queue(chosen, ["nixos"]), Queue(chosen, ["252", "nixos"])):
                self.assertEqual(played(queue, "nixos"), ["any", "asks", "only"])

    def test_both_versions_get_scenarios_for_any_version(self):
        queue = Queue([scenario(name) for name in "abcdefgh"], VERSIONS, is_default)
        self.assertEqual([queue.count_for(version) for version in VERSIONS], [4, 4])

    def test_machines_are_used_again_if_possible(self):
        small = [scenario("a", 1, 0), scenario("b", 1, 0, vm=True), scenario("c", 1, 0), scenario("d", 1, 0, vm=True)]
        queue = Queue([*small, scenario("large"), scenario("other")], VERSIONS)
        self.assertEqual(played(queue, "252"), ["large", "other", "a", "c", "b", "d"])

    def test_slow_scenarios_come_first_and_those_with_alone_last(self):
        slow = [scenario("long", timeout=600), scenario("longest", 1, 0, vm=True, timeout=900)]
        queue = Queue([scenario("alone", alone=True), scenario("short"), *slow], VERSIONS)
        self.assertEqual(played(queue, "252"), ["longest", "long", "short", "alone"])


class Evaluating(unittest.TestCase):
    def test_a_scenario_that_passes_when_repeated_is_flaky(self):
        first = [Result("good", "252", True, 1), Result("shaky", "252", False, 1), Result("broken", "257", False, 1)]
        verdict = evaluate(first, [Result("shaky", "252", True, 1), Result("broken", "257", False, 1)])
        self.assertEqual((verdict.passed, verdict.failed, verdict.flaky), (2, [first[2]], [first[1]]))

    def test_a_pass_on_another_version_does_not_count(self):
        first = [Result("one", "252", False, 1), Result("one", "257", True, 1)]
        self.assertEqual(evaluate(first, [Result("one", "257", True, 1)]).failed, [first[0]])

    def test_a_failed_scenario_that_was_not_repeated_is_a_failure(self):
        first = [Result("one", "252", False, 1)]
        self.assertEqual(evaluate(first, []).failed, first)

    def test_no_more_repeats_after_too_many_second_failures(self):
        failure, success = Result("x", "252", False, 1), Result("y", "252", True, 1)
        self.assertTrue(is_worth_trying([failure, success, failure] + [success] * 9))
        self.assertFalse(is_worth_trying([failure] * 3))


if __name__ == "__main__":
    unittest.main()

"""Tests that `./check` runs the scenarios that carry the guarantees, and `./check full` all others."""

import unittest

from lab import roots, scenarios, suites
from lab.turns import Queue

VERSIONS = [*roots.RELEASES, roots.NIXOS]


def turns(suite):
    return [(turn.scenario.name, turn.version) for turn in Queue(scenarios.read_all(), VERSIONS, suite)]


class Suites(unittest.TestCase):
    def setUp(self):
        self.usual = {name for name, _ in turns(suites.usual)}

    def test_the_scenarios_of_each_guarantee_exist_and_the_first_is_usual(self):
        guarantees = suites.guarantees()
        self.assertEqual(list(guarantees), list(range(1, 9)))
        for number, names in guarantees.items():
            with self.subTest(number):
                self.assertEqual(set(names) - {each.name for each in scenarios.read_all()}, set())
                self.assertIn(names[0], self.usual)

    def test_the_tutorial_certificates_the_default_timeout_and_a_real_kernel_are_usual(self):
        wanted = {"the-tutorial-works-word-for-word", "routes-get-certificates-whatever-fails", "a-lost-node-is-replaced-soon-and-a-slow-one-is-not"}
        self.assertEqual(wanted - self.usual, set())
        self.assertEqual({"cpu-time-follows-cpus", "greedy-tasks-leave-the-node-working"} - self.usual, set())

    def test_every_scenario_that_is_not_long_is_usual(self):
        self.assertEqual(self.usual, {each.name for each in scenarios.read_all() if not each.long})

    def test_four_suites_run_everything_exactly_once(self):
        parts = (suites.usual, suites.long, suites.others, suites.upgrades)
        self.assertCountEqual([turn for suite in parts for turn in turns(suite)], turns(suites.anywhere))

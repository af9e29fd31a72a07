import unittest
from types import SimpleNamespace

import custody
from lineage import Reading, Write
from rewinds import Notice


class Custody(unittest.TestCase):
    def check(self, *readings):
        keeper = custody.Custody(None)
        keeper.readings[custody.DATABASE] += readings
        return keeper.check(custody.DATABASE, [Write("1", 1, 2)], [], SimpleNamespace(started_at=0, of=lambda kind: []))

    def test_a_run_without_a_failover_and_a_rollback_fails(self):
        faults, summary = self.check(Reading(5, 6, {"1": 1.5}))
        self.assertEqual([fault.split(" has had ")[1] for fault in faults], ["no failover", "no rollback with data"])
        self.assertEqual(summary, "1 confirmed writes, 1 readings, 0 × failover, 0 × rollback with data")

    def test_each_reading_is_checked_and_one_is_needed(self):
        self.assertIn("are lost", self.check(Reading(5, 6, {}), Reading(7, 8, {"1": 1.5}))[0][0])
        self.assertIn("nothing was checked", self.check()[0][0])

    def test_the_problem_has_the_node_and_the_time_of_the_data(self):
        warning = {
            "subject": {"name": "/db"},
            "since": "1970-01-01T00:01:00.000Z",
            "message": "/db:0 has failed over from n4",
            "because": "n4 did not answer. The instance has started with the data of 1970-01-01T00:00:01.500Z, without what it wrote after that.",
        }
        self.assertEqual(custody.notice_of(warning), Notice("/db", 60, "n4", 1.5))

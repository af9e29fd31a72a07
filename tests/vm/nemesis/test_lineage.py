import unittest

import lineage
from lineage import Pause, Reading, Rewind, Write

# The standby has the data of 10, and perhaps later writes.
FAILOVER = Rewind("failover", at=20, earliest=10, latest=20, resumed=22, left="n4")


def writes(*times, node="n4", task="a"):
    return [Write(str(at), at, at + 0.1, node, task) for at in times]


class Rows(unittest.TestCase):
    def faults(self, confirmed, rows, *rewinds):
        found = lineage.check(Reading(100, 101, {str(at): at for at in rows}), writes(*confirmed), list(rewinds))
        return [" ".join(fault.split()[:2]) for fault in found]

    def test_without_a_rewind_no_write_is_lost(self):
        self.assertEqual(self.faults([1, 2], [1, 2, 3]), [])
        self.assertEqual(self.faults([1, 2], [1]), ["1 confirmed"])

    def test_a_write_after_the_start_of_the_reading_need_not_be_in_it(self):
        self.assertEqual(self.faults([1, 100.5, 102], [1]), [])

    def test_a_failover_only_loses_writes_after_its_moment(self):
        self.assertEqual(self.faults([9, 11, 15, 21, 23], [9, 11, 23], FAILOVER), [])
        self.assertEqual(self.faults([9, 11, 23], [23], FAILOVER), ["1 confirmed"])
        self.assertEqual(self.faults([9, 11, 23], [9], FAILOVER), ["1 confirmed"])

    def test_returned_data_is_exactly_the_kept_data(self):
        back = Rewind("return", 20, 10, 10, 22)
        self.assertEqual(self.faults([9, 11, 23], [9, 23], back), [])
        self.assertEqual(self.faults([9, 11, 23], [9, 11, 23], back), ["1 rows"])
        self.assertEqual(self.faults([9, 21, 23], [9, 21, 23], back), ["1 rows"])

    def test_a_return_to_a_copy_from_before_a_failover_brings_back_what_that_has_lost(self):
        back = Rewind("return", 30, 15, 15, 31)
        self.assertEqual(self.faults([9, 12, 23, 32], [9, 12, 32], FAILOVER, back), [])
        self.assertEqual(self.faults([9, 12, 23, 32], [9, 23, 32], FAILOVER, back), ["1 confirmed", "1 rows"])

    def test_a_later_rewind_excuses_nothing(self):
        self.assertEqual(self.faults([50], [], Rewind("return", 120, 10, 10, 122)), ["1 confirmed"])

    def test_a_key_that_is_used_again_does_not_hide_a_loss(self):
        self.assertEqual(len(lineage.check(Reading(100, 101, {"7": 50}), [Write("7", 1, 2), Write("7", 49, 51)], [])), 1)

    def test_a_reading_during_a_rewind_is_not_certain(self):
        certain = [lineage.is_certain(Reading(begin, begin + 1, {}), [FAILOVER]) for begin in (18, 19.5, 21, 23)]
        self.assertEqual(certain, [True, False, False, True])


class Writers(unittest.TestCase):
    def test_tasks_write_one_after_the_other(self):
        self.assertEqual(lineage.second_writers(writes(3, 4, task="b") + writes(1, 2)), [])
        self.assertEqual(len(lineage.second_writers(writes(3, 5, task="b") + writes(1, 4, 6))), 1)

    def test_only_a_node_that_is_paused_during_its_failover_may_write_late(self):
        def checked(pause, node="n4"):
            return [write.begin for write in lineage.covered_by_lease(writes(9, 26, 31, node=node), [FAILOVER], [pause], 5)]

        self.assertEqual(checked(Pause("n4", 15, 25)), [9, 31])
        self.assertEqual(checked(Pause("n4", 15, 25), "n5"), [9, 26, 31])
        self.assertEqual(checked(Pause("n5", 15, 25), "n5"), [9, 26, 31])
        self.assertEqual(checked(Pause("n4", 21, 25)), [9, 26, 31])

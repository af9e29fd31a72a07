import unittest

import rehearser

PASSED = {"code": 0, "said": "", "output": "shop migrate: refused\n1 orders\n"}


class Rehearsals(unittest.TestCase):
    def check(self, operations, fault, overdue=frozenset()):
        self.assertEqual([fault in text for text in rehearser.check(operations, overdue)[0]], [True])

    def test_faults_may_fail_a_rehearsal(self):
        self.assertEqual(rehearser.check([PASSED, PASSED | {"code": 6}], set()), ([], "1 passed, 1 were rejected or failed during faults"))

    def test_a_node_has_a_limited_time_to_remove_its_traces(self):
        leftovers, late = rehearser.Leftovers(), rehearser.CLEAN_SECONDS + 1
        self.assertFalse(leftovers.note({"unit", "mount"}, 0))
        self.assertFalse(leftovers.note({"unit", "newer"}, late))
        self.assertTrue(leftovers.note(set(), late + 1))
        self.check([PASSED], "left 1 things on the nodes: unit", leftovers.overdue)

    def test_one_must_pass(self):
        self.check([PASSED | {"code": 6}], "proves too little")

    def test_a_panic_is_no_result_of_a_fault(self):
        self.check([PASSED, PASSED | {"code": 101}], "exited with 101")

    def test_it_migrates_its_copy_and_nothing_else(self):
        self.check([PASSED | {"output": "21 orders\n"}], "without its migration")
        self.check([PASSED | {"output": "the schema is up to date\n1 orders\n"}], "reached production")

"""Tests how many labs run at which load."""

import unittest

from lab.room import change


class Changing(unittest.TestCase):
    def test_labs_follow_the_load(self):
        cases = {
            "one lab always runs": (0, 50, 0, 1),
            "the last lab never stops": (1, 50, 60, 0),
            "idle processors get another lab": (3, 0.5, 60, 1),
            "lints beside a cluster do not prevent another lab": (1, 2, 60, 1),
            "labs do not start together": (1, 0, 1, 0),
            "busy processors keep their labs": (3, 5, 60, 0),
            "overloaded processors lose a lab": (2, 12, 60, -1),
            "one peak does not stop all labs": (4, 50, 1, 0),
        }
        for name, (labs, load, seconds, expected) in cases.items():
            with self.subTest(name):
                self.assertEqual(change(labs, load, seconds), expected)


if __name__ == "__main__":
    unittest.main()

import unittest

import leaks


class Leaks(unittest.TestCase):
    def faults(self, mounts):
        return leaks.check([dict.fromkeys(leaks.MEASURES, 100) | {"mounts": count} for count in mounts])[0]

    def test_growth_in_the_second_half_is_found(self):
        self.assertEqual(self.faults(range(12)), ["7 and then 10 mounts"])
        self.assertEqual(self.faults(range(100, 196, 8)), ["156 and then 180 mounts"])

    def test_a_command_that_measures_nothing_is_found(self):
        self.assertEqual(self.faults([0] * 12), ["0 and then 0 mounts"])

    def test_early_growth_and_one_peak_are_no_leak(self):
        self.assertEqual(self.faults([1, 2, 3, 4, 5, 6, 7, 7, 7, 7, 7, 70]), [])

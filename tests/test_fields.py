"""Tests that the generated tables of the manual are current."""

import unittest

from tests.fields import PAGE, TABLE, with_current_tables


class Fields(unittest.TestCase):
    def test_the_tables_are_those_of_the_schema(self):
        page = PAGE.read_text()
        self.assertLessEqual({"both", "app", "job"}, {found[2] for found in TABLE.finditer(page)})
        self.assertEqual(page, with_current_tables(page), "run: python3 -m tests.fields")

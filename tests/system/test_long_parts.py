"""Tests the division of the long tests. .ci/lint runs these."""

import unittest

import lanes
import long_parts
from kit import ROOT


class LongPartsTests(unittest.TestCase):
    def test_each_test_is_in_one_part_and_the_parts_cost_about_the_same(self) -> None:
        jobs = "Storage.EndToEnd.Tests.long", "Storage.EndToEnd.Tests.long.newer", "Storage.Osd.Tests.long"
        tests = [(job, f"Storage.Some.Tests.Number{number}") for job in jobs for number in range(100)]
        tests += [(jobs[2], f"Storage.Some.{name}") for name in long_parts.COSTLY]
        parts = long_parts.divide(tests)
        self.assertCountEqual(tests, [test for part in parts for test in part])
        self.assertEqual(parts, long_parts.divide(reversed(tests)))
        costs = [sum(map(long_parts.cost_of, part)) for part in parts]
        self.assertLessEqual(max(costs) - min(costs), long_parts.WITH_DAEMONS)

    def test_each_cost_is_that_of_a_test_that_exists(self) -> None:
        for name in long_parts.COSTLY.keys() - {check.name for check in lanes.checks()}:
            kind, _, method = name.partition(".")
            sources = "".join(file.read_text() for file in ROOT.glob(f"tests/*.Tests/**/{kind}.*cs"))
            self.assertTrue(f" {method}(" in sources, f"long_parts.py names {name}, which is no test")

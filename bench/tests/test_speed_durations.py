"""Tests of ``bench.speed.durations``."""

import os
import re
from pathlib import Path
from unittest import mock

from twisted.python.reflect import namedAny
from twisted.trial.unittest import SynchronousTestCase

from bench.speed.durations import LIMITS, Limit, check_durations
from tests.support.paths import ROOT

_TESTS = """
import unittest
from tests.support import durations

class Tests(unittest.TestCase):
    def test_three_steps(self):
        for name, seconds in (("short", 0.5), ("long", 3.0), ("long", 0.5)):
            durations.record_duration(name, seconds)
"""


class DurationTests(SynchronousTestCase):
    def test_the_longest_duration_counts_and_a_missing_one_breaks_its_limit(self) -> None:
        file = Path(self.mktemp()).absolute().with_name("test_steps.py")
        file.write_text(_TESTS)
        self.enterContext(mock.patch.dict(os.environ, PYTHONPATH=str(file.parent)))
        limits = {name: Limit(name, 1.0, file.stem) for name in ("short", "long", "missing")}
        self.assertEqual(
            list(check_durations(limits)),
            [
                ("kept: short: 0.500 s, at most 1 s", True),
                ("BROKEN: long: 3.000 s, at most 1 s", False),
                ("BROKEN: missing: not measured, at most 1 s", False),
            ],
        )

    def test_tests_record_the_durations_that_have_a_limit_and_no_others(self) -> None:
        sources = "".join(file.read_text() for file in (ROOT / "tests").rglob("*.py"))
        self.assertEqual(set(re.findall(r'\b(?:timed|record_duration)\("([\w-]+)"', sources)), set(LIMITS))

    def test_each_limit_names_existing_tests(self) -> None:
        for limit in LIMITS.values():
            self.assertTrue(namedAny(limit.tests))

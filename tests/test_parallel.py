"""Tests of ``tests.parallel``."""

import subprocess
import sys
from pathlib import Path

from twisted.python.modules import getModule
from twisted.trial.unittest import SynchronousTestCase

from tests.parallel import module_groups

_TESTS = """
import unittest

class Tests(unittest.TestCase):
    def test_right(self):
        self.assertEqual(1, 1)

    def test_wrong(self):
        self.assertEqual(1, 2)
"""


class ParallelTests(SynchronousTestCase):
    def test_each_module_that_trial_finds_is_in_one_group(self) -> None:
        found = [each.name for each in getModule("tests").walkModules() if ".test_" in each.name]
        self.assertCountEqual([name for group in module_groups() for name in group], found)

    def test_failed_tests_and_modules_that_cannot_be_imported_fail_the_run(self) -> None:
        place = Path(self.mktemp())
        place.mkdir()
        (place / "test_two.py").write_text(_TESTS)
        (place / "test_broken.py").write_text("import what_is_missing")
        command = [sys.executable, "-m", "tests.parallel", "test_two", "test_broken"]
        ran = subprocess.run(command, cwd=place, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((ran.returncode, ran.stdout.splitlines()[-1]), (1, "1 passed, 2 failed"))
        self.assertIn("1 != 2", ran.stdout)
        self.assertIn("what_is_missing", ran.stdout)

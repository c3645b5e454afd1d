"""Runs the unit tests of the page's pure modules under Node.js."""

import re
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.programs import program

TESTS = Path(__file__).parent / "unit"
TIMEOUT_S = 120
"""The tests need seconds, but a busy machine can need much longer."""


class PureModuleTests(SynchronousTestCase):
    def test_their_tests_pass(self) -> None:
        node = program("node")
        files = sorted(TESTS.glob("*.test.mjs"))
        self.assertTrue(files, f"No *.test.mjs in {TESTS}.")
        ran = subprocess.run(
            [node, "--test", "--test-reporter=tap", *map(str, files)],
            capture_output=True,
            text=True,
            encoding="utf-8",
            timeout=TIMEOUT_S,
            check=False,
        )
        self.assertEqual(ran.returncode, 0, f"\n{ran.stdout}{ran.stderr}")
        passed = re.search(r"^# pass (\d+)$", ran.stdout, re.MULTILINE)
        self.assertIsNotNone(passed, f"Node.js did not report the number of passed tests:\n{ran.stdout}")
        self.assertGreater(int(passed[1]), len(files), "Too few tests ran.")

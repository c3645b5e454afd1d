"""Tests of ``python -m bench.check``."""

from contextlib import redirect_stdout
from io import StringIO

from twisted.trial.unittest import SynchronousTestCase

from bench import check


class CheckTests(SynchronousTestCase):
    def test_a_gate_that_always_passes_fails_a_quick_restart_and_one_that_never_does_a_healthy_story(self) -> None:
        with redirect_stdout(StringIO()) as output:
            status = check.main(["19", "2", "--jobs", "1"])
        printed = output.getvalue()
        self.assertEqual(status, 0, printed)
        self.assertRegex(printed, r"with a crash that is not allowed +0 of [1-9]\d* +0 of [1-9]")
        self.assertRegex(printed, r"always passes: [1-9]\d*\.\n.*never passes: [1-9]\d*\.\n.*of check: 0\.")

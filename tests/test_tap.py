"""Tests of ``vizd.tap``: an error at the start is one line."""

import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S, environment

_PROGRAM = """
import sys
from vizd.tap import Options, makeService
options = Options()
options.parseOptions(sys.argv[1:])
makeService(options)
raise PermissionError("no pid file can be written")
"""


class FatalErrors(SynchronousTestCase):
    def error_lines(self, *options: str) -> list[str]:
        command = [sys.executable, "-c", _PROGRAM, *options]
        ran = subprocess.run(command, env=environment(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        self.assertEqual(ran.returncode, 1)
        return ran.stderr.splitlines()

    def test_an_unexpected_error_is_one_line_with_its_cause(self) -> None:
        self.assertEqual(
            self.error_lines(),
            ["vizd: PermissionError: no pid file can be written; --log-level debug shows the traceback"],
        )

    def test_with_log_level_debug_it_has_a_traceback(self) -> None:
        first, *_, last = self.error_lines("--log-level=debug")
        self.assertEqual(first, "vizd: Traceback (most recent call last):")
        self.assertEqual(last, "PermissionError: no pid file can be written")

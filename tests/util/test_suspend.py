"""Tests of ``vizd.util.suspend``."""

import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S

AS_ON_WINDOWS = """
import time
for name in dir(time):
    if name.lower().startswith("clock_"):
        delattr(time, name)
from vizd.util.suspend import suspended_ms
print(suspended_ms())
"""


class SuspendTests(SynchronousTestCase):
    def test_a_system_without_the_clocks_of_posix_has_no_suspends(self) -> None:
        output = subprocess.check_output([sys.executable, "-c", AS_ON_WINDOWS], text=True, timeout=TIMEOUT_S)
        self.assertEqual(output, "0\n")

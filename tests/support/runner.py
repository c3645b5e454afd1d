"""The set-up of a process that runs tests, for ``trial`` and for ``tests.parallel`` alike."""

import faulthandler
import gc
import os
import signal
from typing import Any

from twisted.trial.reporter import TestResult

__all__ = ["TEST_TIMEOUT_S", "prepare_for_tests", "restart_test_timeout"]

TEST_TIMEOUT_S = 600
"""If a test or an import hangs for this time, the stacks of its process are printed and the run fails."""
_TERMINAL = os.dup(2)
"""A copy, because the standard error may be redirected later."""


def prepare_for_tests() -> None:
    """Set up the signals, the garbage collector and the limit for each test. Call it once, in the main thread."""
    # A shell ignores these in background jobs, and the programs that tests start would inherit that.
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    # Many tests keep large numbers of parsed events. By default the collector visits them again and again.
    gc.set_threshold(500_000, 50)

    start_test = TestResult.startTest

    def start_watched_test(result: TestResult, test: Any) -> None:
        restart_test_timeout()
        start_test(result, test)

    # Trial's own timeout covers only tests that return a Deferred, and it has no other hook for all tests.
    TestResult.startTest = start_watched_test
    restart_test_timeout()


def restart_test_timeout() -> None:
    """Give the running test another ``TEST_TIMEOUT_S``. A long test calls this when it has made progress."""
    faulthandler.dump_traceback_later(TEST_TIMEOUT_S, file=_TERMINAL, exit=True)

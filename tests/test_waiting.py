"""The errors of failed waits in ``tests.support``."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import LAST_LINES, Daemon
from tests.support.waiting import wait_until


class ConditionTests(SynchronousTestCase):
    def test_the_error_has_the_source_of_a_function(self) -> None:
        with self.assertRaisesRegex(AssertionError, r"after 0 s .*\n.*lambda: 1 > 2"):
            wait_until(lambda: 1 > 2, timeout_s=0)

    def test_the_error_names_the_object_of_a_method(self) -> None:
        path = Path(self.mktemp(), "missing.log")
        with self.assertRaisesRegex(AssertionError, r"exists of .*missing\.log"):
            wait_until(path.exists, timeout_s=0)


class DaemonTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.daemon = Daemon()
        self.addCleanup(self.daemon.kill)

    def test_the_error_has_the_condition_and_only_the_last_lines(self) -> None:
        self.daemon.lines[:0] = ["the oldest line", *["a later line"] * LAST_LINES]
        error = self.assertRaises(AssertionError, self.daemon.wait_until, lambda: 1 > 2, timeout_s=0)
        self.assertRegex(str(error), "(?s)lambda: 1 > 2.*listening:")
        self.assertNotIn("the oldest line", str(error))

    def test_a_wait_for_stats_also_shows_the_last_answer(self) -> None:
        with self.assertRaisesRegex(AssertionError, "(?s)lambda stats: .*'connected_clients': 0.*listening:"):
            self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1, timeout_s=0)

    def test_a_wait_for_a_reason_shows_it_and_the_last_health(self) -> None:
        with self.assertRaisesRegex(AssertionError, "(?s)'Redis'.*/health: .*'status':.*listening:"):
            self.daemon.wait_until_degraded("Redis", timeout_s=0)

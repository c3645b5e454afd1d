"""Which views show a restart of a node."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.suspend import simulate_suspend
from tests.support.watch.views import view_of
from vizd.watch.restarts import Process
from vizd.watch.watched_node import monotonic_ms


class ProcessTests(SynchronousTestCase):
    def test_a_restart_needs_a_sign_and_the_epoch_of_a_young_process(self) -> None:
        for before, has_refused, after_s, view, is_same in (
            (view_of(100), False, 1, view_of(101), True),
            (view_of(100), False, 1, view_of(1), False),
            (view_of(100), False, 1, view_of(99), True),  # Two updates have overtaken each other.
            (view_of(100), True, 5, view_of(105), True),  # A firewall.
            (view_of(2), True, 5, view_of(3), False),
            (view_of(20), False, 300, view_of(21), True),  # It was frozen.
            (view_of(20, {0: True, 1: True}), False, 300, view_of(200), False),
        ):
            process = Process(before, 0)
            process.has_refused = has_refused
            self.assertEqual(process.is_source_of(view, after_s * 1_000), is_same, (before, view))

    def test_a_restart_during_a_suspend_of_the_watcher_is_noticed(self) -> None:
        process = Process(view_of(50_000), monotonic_ms())
        simulate_suspend(self, 8 * 3_600_000)
        self.assertFalse(process.is_source_of(view_of(3_600), monotonic_ms()))

"""Tests of ``vizd.eventlog.redis.ownership``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.drafts import PUBLISHER, mark
from vizd.eventlog.redis.ownership import NodeOwners
from vizd.eventlog.window import Window, WindowDraft


class SilenceTests(SynchronousTestCase):
    def test_a_slow_read_is_no_silence_of_the_daemon_whose_window_it_brings(self) -> None:
        owners = NodeOwners(0.0)
        owners.fold(Window(1, 0, "other", WindowDraft(0, 1, [], [], [mark(1, 0)]), 0), 10.0)
        for asked_s in (7.0, 10.0, 11.0, 12.0, 13.0, 14.0):
            owners.note_read(asked_s)
            self.assertEqual(owners.orphaned_publishers(), {}, asked_s)
        owners.note_read(15.0)
        self.assertEqual(owners.orphaned_publishers(), {PUBLISHER: "other"})

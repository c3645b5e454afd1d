"""Tests of ``NodeOwners`` in ``vizd.eventlog.redis.ownership``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.drafts import PUBLISHER, mark
from vizd.eventlog.redis.ownership import NodeOwners
from vizd.eventlog.window import Window, WindowDraft


class SilenceTests(SynchronousTestCase):
    def test_a_slow_read_is_no_silence_of_the_daemon_whose_window_it_brings(self) -> None:
        owners = NodeOwners(now_s=0.0)
        draft = WindowDraft(opened_ms=0, length_ms=1, facets=[], fragments=[], marks=[mark(1, 0)])
        window = Window(seq=1, start_ms=0, origin="other", draft=draft, events_before=0)
        # A read that was sent at 7 s brings the window at 10 s. The silence counts from then.
        owners.fold(window, now_s=10.0)
        for asked_s in (7.0, 10.0, 11.0, 12.0, 13.0, 14.0):
            owners.note_read(asked_s)
            self.assertEqual(owners.orphaned_publishers(), {}, asked_s)
        owners.note_read(15.0)
        self.assertEqual(owners.orphaned_publishers(), {PUBLISHER: "other"})

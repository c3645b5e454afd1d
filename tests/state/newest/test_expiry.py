"""Tests of ``vizd.state.newest.expiry``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from vizd.state.newest.expiry import Expiry


class ExpiryTests(SynchronousTestCase):
    def test_restored_events_of_different_classes_expire_in_the_order_of_their_times(self) -> None:
        expiry = Expiry(log_age_ms=60_000)
        expiry.record_events([b"dead"], [window_event("Swim.Confirm")[0]], [1_000])
        expiry.record_events([b"pressure"], [window_event("Lsm.WritePressureUpdate")[0]], [50_000])
        expiry.record_events([b"earlier pressure"], [window_event("Lsm.WritePressureUpdate")[0]], [2_000])
        self.assertEqual(list(expiry.pop_expired(70_000)), [(b"dead", 1_000), (b"earlier pressure", 2_000)])

"""Tests of ``vizd.state.newest.expiry``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from vizd.state.newest.expiry import Expiry


class ExpiryTests(SynchronousTestCase):
    def test_restored_events_of_different_classes_expire_in_the_order_of_their_times(self) -> None:
        expiry = Expiry(log_age_ms=60_000)
        # Both kinds then have a lifetime of a minute.
        confirm, _ = window_event("Swim.Confirm")
        pressure, _ = window_event("Lsm.WritePressureUpdate")
        expiry.record_events([b"dead"], [confirm], ends_ms=[1_000])
        expiry.record_events([b"pressure"], [pressure], ends_ms=[50_000])
        expiry.record_events([b"earlier pressure"], [pressure], ends_ms=[2_000])
        self.assertEqual(list(expiry.pop_expired(70_000)), [(b"dead", 1_000), (b"earlier pressure", 2_000)])

    def test_many_keys_expire_at_once_and_each_only_once(self) -> None:
        expiry = Expiry(log_age_ms=60_000)
        confirm, _ = window_event("Swim.Confirm")
        keys = [b"%d" % number for number in range(1_000)]
        expiry.record_events(keys, [confirm] * len(keys), ends_ms=range(len(keys)))
        self.assertEqual([key for key, _ in expiry.pop_expired(60_900)], keys[:900])
        self.assertEqual([key for key, _ in expiry.pop_expired(70_000)], keys[900:])

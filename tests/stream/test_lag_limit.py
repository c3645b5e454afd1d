"""Tests of ``vizd.stream.lag_limit``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.stream.lag_limit import LagLimit


class LagLimitTests(SynchronousTestCase):
    def test_a_client_may_be_behind_up_to_the_limit(self) -> None:
        limit = LagLimit(100)
        self.assertEqual([limit.is_exceeded(lag_ms) for lag_ms in (0, 100, 101)], [False, False, True])

    def test_0_is_no_limit(self) -> None:
        self.assertFalse(LagLimit(0).is_exceeded(10**9))

    def test_a_client_that_catches_up_must_not_fall_further_behind(self) -> None:
        limit = LagLimit(100)
        limit.start_catching_up(5_000)
        for lag_ms in (5_050, 3_000, 3_100):
            limit.record_lag(lag_ms)
            self.assertFalse(limit.is_exceeded(lag_ms), lag_ms)
        self.assertTrue(limit.is_exceeded(3_101))

    def test_the_usual_limit_applies_after_the_client_has_caught_up(self) -> None:
        limit = LagLimit(100)
        limit.start_catching_up(5_000)
        self.assertTrue(limit.is_catching_up)
        limit.record_lag(0)
        self.assertFalse(limit.is_catching_up)
        self.assertTrue(limit.is_exceeded(101))

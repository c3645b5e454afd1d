"""Tests of ``vizd.access.tokens``."""

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.log_lines import logged
from vizd.access.tokens import LOG_EVERY_S, MAX_BURST, FailedTokens


class FailedTokensTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.failures = FailedTokens(self.clock.seconds)

    def test_each_address_has_its_own_limit(self) -> None:
        self.assertEqual(sum(self.failures.record_failure("10.0.0.1") for _ in range(1_000)), MAX_BURST)
        self.assertTrue(self.failures.record_failure("10.0.0.2"), "the limit of another address")
        self.clock.advance(self.failures.retry_after_s())
        self.assertTrue(self.failures.record_failure("10.0.0.1"))

    def test_the_first_is_logged_immediately_and_the_others_once_a_minute(self) -> None:
        with logged() as lines:
            for number in range(3_001):
                self.failures.record_failure(f"10.0.0.{number % 9}")
                if number in (1_000, 2_999):
                    self.clock.advance(LOG_EVERY_S)
        texts = [text for _, text in lines]
        self.assertEqual(len(texts), 3)
        self.assertIn("invalid tokens since the last report: 1; last address: 10.0.0.0", texts[0])
        self.assertIn("report: 1001;", texts[1])
        self.assertIn("report: 1999;", texts[2])

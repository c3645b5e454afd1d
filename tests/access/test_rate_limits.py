"""Tests of ``vizd.access.rate_limits``."""

from hypothesis import strategies as st
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.access.rate_limits import RateLimits, client_network


class RateLimitsTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.rates = RateLimits(2, 5, self.clock.seconds)

    def allowed(self, key: str, tries: int = 100) -> int:
        return sum(self.rates.try_acquire(key) for _ in range(tries))

    def test_a_burst_is_allowed_and_then_the_rate(self) -> None:
        self.assertEqual(self.allowed("a"), 5)
        self.clock.advance(0.5)
        self.assertEqual(self.allowed("a"), 1)
        self.clock.advance(1)
        self.assertEqual(self.allowed("a"), 2)

    def test_a_long_pause_does_not_increase_the_burst(self) -> None:
        self.clock.advance(1_000)
        self.assertEqual(self.allowed("a"), 5)

    def test_each_key_has_its_own_limit(self) -> None:
        self.allowed("a")
        self.assertEqual(self.allowed("b"), 5)

    def test_refused_attempts_do_not_reduce_the_rate(self) -> None:
        self.allowed("a")
        allowed = 0
        for _ in range(1_000):
            self.clock.advance(0.01)
            allowed += self.rates.try_acquire("a")
        self.assertIn(allowed, (19, 20))

    def test_the_table_is_limited_and_inactive_keys_are_removed_first(self) -> None:
        self.rates.MAX_KEYS = 100  # type: ignore[misc]
        self.allowed("busy")
        for number in range(1_000):
            self.rates.try_acquire(str(number))
            self.rates.try_acquire("busy")
        self.assertEqual(len(self.rates), 100)
        self.assertEqual(self.allowed("busy"), 0)

    def test_retry_after_s_is_the_time_until_the_next_attempt(self) -> None:
        for per_s, wait_s in ((2, 1), (1, 1), (0.5, 2), (0.3, 4), (1_000, 1)):
            self.assertEqual(RateLimits(per_s, 1, self.clock.seconds).retry_after_s(), wait_s)


class ClientNetworkTests(SynchronousTestCase):
    """Tests of ``client_network``."""

    def test_a_mapped_ipv4_address_is_the_same_as_the_ipv4_address(self) -> None:
        for text in ("10.1.2.3", "::ffff:10.1.2.3"):
            self.assertEqual(client_network(text), "10.1.2.3")

    def test_an_ipv6_address_counts_as_its_network(self) -> None:
        self.assertEqual(client_network("2001:db8::1"), client_network("2001:db8::ffff:1"))
        self.assertNotEqual(client_network("2001:db8::1"), client_network("2001:db8:0:1::1"))
        self.assertEqual(client_network("fe80::1%eth0"), client_network("fe80::2"))
        self.assertEqual(client_network("::1"), "::1")

    @given(st.text(max_size=50))
    def test_any_text_is_accepted(self, text: str) -> None:
        self.assertIsInstance(client_network(text), str)

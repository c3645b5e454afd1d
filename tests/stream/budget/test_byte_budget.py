"""Tests of ``vizd.stream.budget.byte_budget``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.stream.budget.byte_budget import MAX_KBPS, MIN_KBPS, ByteBudget

BUDGETS = st.sampled_from([MIN_KBPS, 8, 20, 150, 10_000, MAX_KBPS])
STEPS = st.lists(st.tuples(st.floats(0, 3_000), st.floats(0, 1)), max_size=60)
"""How long nothing is sent, in ms, and which share of the allowed bytes is sent then."""


class AllowedBytesTests(SynchronousTestCase):
    """How many bytes may be sent now. 80 kbit/s are 10 bytes a millisecond."""

    def test_a_new_budget_allows_some_bytes_at_once_but_no_more_than_those_of_a_second(self) -> None:
        for kbps in (MIN_KBPS, 8, 20, 80, 10_000, MAX_KBPS):
            room = ByteBudget(kbps).available_bytes(5_000)
            self.assertTrue(0 < room <= kbps * 125, (kbps, room))

    def test_sent_bytes_are_subtracted_until_time_has_passed(self) -> None:
        line = ByteBudget(80)
        full = line.available_bytes(0)
        line.spend(1_000, 0)
        self.assertEqual(line.available_bytes(0), full - 1_000)
        self.assertLess(line.available_bytes(50), full)
        self.assertEqual(line.available_bytes(9_000), full)

    def test_an_idle_budget_allows_no_more_than_a_new_one(self) -> None:
        line = ByteBudget(80)
        full = line.available_bytes(0)
        self.assertEqual(line.available_bytes(3_600_000), full)

    def test_no_bytes_are_added_while_the_clock_stands_still(self) -> None:
        line = ByteBudget(80)
        line.spend(line.available_bytes(0), 0)
        self.assertEqual({line.available_bytes(0) for _ in range(100)}, {0})

    def test_a_stream_that_sends_often_is_even_and_uses_most_of_its_budget(self) -> None:
        line, went = ByteBudget(80), [0] * 60
        for now_ms in range(0, 60_000, 50):
            size_bytes = max(0, line.available_bytes(now_ms))
            line.spend(size_bytes, now_ms)
            went[now_ms // 1_000] += size_bytes
        self.assertGreater(min(went), 7_000)
        self.assertGreater(sum(went), 0.8 * 600_000)

    @given(BUDGETS, STEPS)
    def test_allowed_bytes_are_within_the_budget_over_any_two_seconds(
        self, kbps: int, steps: list[tuple[float, float]]
    ) -> None:
        line, now_ms, went = ByteBudget(kbps), 0.0, []
        for passed_ms, share in steps:
            now_ms += passed_ms
            size_bytes = int(max(0, line.available_bytes(now_ms)) * share)
            line.spend(size_bytes, now_ms)
            went.append((now_ms, size_bytes))
            span = sum(size for then_ms, size in went if now_ms - then_ms <= 2_000)
            self.assertLessEqual(span, kbps * 250)

    @given(BUDGETS, STEPS)
    def test_the_full_credit_is_reached_again(self, kbps: int, steps: list[tuple[float, float]]) -> None:
        line, now_ms, spent_bytes = ByteBudget(kbps), 0.0, 0
        for passed_ms, share in steps:
            now_ms += passed_ms
            spent_bytes += int(kbps * 1_000 * share)
            line.spend(int(kbps * 1_000 * share), now_ms)
        at_last_ms = now_ms + 2 * spent_bytes / (kbps / 8) + 5_000
        self.assertEqual(line.available_bytes(at_last_ms), ByteBudget(kbps).available_bytes(0))


class DebtTests(SynchronousTestCase):
    """Bytes that are sent although the budget does not allow them."""

    def test_nothing_else_is_allowed_until_the_debt_is_paid(self) -> None:
        line = ByteBudget(80)
        line.spend(line.available_bytes(0) + 100_000, 0)
        self.assertEqual(
            [line.available_bytes(now_ms) > 0 for now_ms in (0, 5_000, 9_999, 15_000)], [False, False, False, True]
        )

    def test_debts_add_up(self) -> None:
        line = ByteBudget(80)
        line.spend(line.available_bytes(0), 0)
        for _ in range(3):
            line.spend(20_000, 0)
        self.assertEqual([line.available_bytes(now_ms) > 0 for now_ms in (5_999, 9_000)], [False, True])

    def test_a_new_budget_keeps_the_debt_and_pays_it_at_the_new_rate(self) -> None:
        line = ByteBudget(80)
        line.spend(line.available_bytes(0) + 100_000, 0)
        line.set_kbps(160)
        self.assertEqual([line.available_bytes(now_ms) > 0 for now_ms in (4_999, 7_500)], [False, True])

    def test_a_smaller_budget_applies_at_once(self) -> None:
        line = ByteBudget(80)
        line.set_kbps(8)
        self.assertLessEqual(line.available_bytes(0), 1_000)


class UnusedTests(SynchronousTestCase):
    """A budget of which nothing was spent recently."""

    def test_a_new_budget_is_unused(self) -> None:
        self.assertTrue(ByteBudget(20).is_unused(0))

    def test_sent_bytes_are_remembered_for_a_little_more_than_two_seconds(self) -> None:
        line = ByteBudget(20)
        line.spend(1, 0)
        self.assertEqual([line.is_unused(now_ms) for now_ms in (0, 2_000, 2_400)], [False, False, True])

    def test_a_budget_with_a_debt_is_in_use(self) -> None:
        line = ByteBudget(20)
        line.spend(line.available_bytes(0) + 12_500, 0)
        self.assertEqual([line.is_unused(now_ms) for now_ms in (4_999, 8_000)], [False, True])

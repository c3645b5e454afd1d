"""Tests of ``vizd.state.timeline.node``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state.timeline.node import LivenessHistory

CHANGES = st.lists(st.tuples(st.integers(0, 4), st.integers(0, 3)), max_size=40)
"""The seconds since the previous change, and the state."""


def history_of(steps: list[tuple[int, int]]) -> tuple[LivenessHistory, list[tuple[int, int]]]:
    """Return a history with these changes, and the second and the state of each."""
    history = LivenessHistory()
    recorded = []
    second = 0
    for distance, state in steps:
        second += distance
        history.record_state(second, state)
        recorded.append((second, state))
    return history, recorded


class LivenessHistoryTests(SynchronousTestCase):
    @given(CHANGES, st.integers(0, 60), st.integers(1, 7), st.integers(0, 30), st.integers(0, 60))
    def test_the_state_of_a_step_is_the_last_one_before_its_end(
        self, steps: list[tuple[int, int]], from_s: int, step_s: int, count: int, trimmed_s: int
    ) -> None:
        history, recorded = history_of(steps)
        ends = [from_s + step_s * (number + 1) for number in range(count)]
        expected = [next((state for second, state in reversed(recorded) if second < end), None) for end in ends]
        self.assertEqual(history.states_at_step_ends(from_s, step_s, count), expected)
        history.trim(trimmed_s)
        after = [(at, state) for at, state in zip(ends, expected, strict=True) if at > trimmed_s]
        kept = dict(zip(ends, history.states_at_step_ends(from_s, step_s, count), strict=True))
        self.assertEqual([(at, kept[at]) for at, _ in after], after)
        if recorded:
            self.assertEqual(history.newest_change and history.newest_change.state, recorded[-1][1])

    def test_before_the_first_change_there_is_no_state(self) -> None:
        history = LivenessHistory()
        self.assertIsNone(history.newest_change)
        self.assertEqual(history.states_at_step_ends(0, 1, 3), [None] * 3)

    def test_the_number_of_changes_is_bounded_and_the_newest_half_is_exact(self) -> None:
        history = LivenessHistory()
        for second in range(10_000):
            history.record_state(second, second % 2)
        exact = 10_000 - LivenessHistory.MAX // 2
        self.assertEqual(history.states_at_step_ends(exact, 1, 10_000 - exact), [at % 2 for at in range(exact, 10_000)])
        self.assertEqual(history.newest_change, (9_999, 1))
        history.trim(0)
        self.assertIsNotNone(history.states_at_step_ends(0, 1, 1)[0])

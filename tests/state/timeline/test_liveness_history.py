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

    def test_the_newest_hour_of_changes_is_exact_and_older_ones_are_missing(self) -> None:
        history = LivenessHistory()
        for second in range(4_000):
            history.record_state(second, second % 2)
        self.assertEqual([history.shrink(), history.shrink()], [True, False])
        self.assertEqual(history.states_at_step_ends(0, 1, 4_000), [None] * 300 + [0, 1] * 1_850)

"""Tests of ``vizd.state.timeline.node``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state.timeline.node import LivenessHistory

NOTED = st.lists(st.tuples(st.integers(0, 4), st.integers(0, 3)), max_size=40)
"""The seconds since the previous change, and the state."""


def noted(steps: list[tuple[int, int]]) -> tuple[LivenessHistory, list[tuple[int, int]]]:
    changes, told, second = LivenessHistory(), [], 0
    for distance, state in steps:
        second += distance
        changes.record_state(second, state)
        told.append((second, state))
    return changes, told


class LivenessHistoryTests(SynchronousTestCase):
    @given(NOTED, st.integers(0, 60), st.integers(1, 7), st.integers(0, 30), st.integers(0, 60))
    def test_the_state_of_a_step_is_the_last_one_before_its_end(
        self, steps: list[tuple[int, int]], from_s: int, step_s: int, count: int, trimmed_s: int
    ) -> None:
        changes, told = noted(steps)
        ends = [from_s + step_s * (number + 1) for number in range(count)]
        right = [next((state for second, state in reversed(told) if second < end), None) for end in ends]
        self.assertEqual(changes.states_at_step_ends(from_s, step_s, count), right)
        changes.trim(trimmed_s)
        after = [(at, state) for at, state in zip(ends, right, strict=True) if at > trimmed_s]
        kept = dict(zip(ends, changes.states_at_step_ends(from_s, step_s, count), strict=True))
        self.assertEqual([(at, kept[at]) for at, _ in after], after)
        if told:
            self.assertEqual(changes.newest_change and changes.newest_change[1], told[-1][1])

    def test_before_the_first_change_there_is_no_state(self) -> None:
        self.assertEqual(
            (LivenessHistory().newest_change, LivenessHistory().states_at_step_ends(0, 1, 3)), (None, [None] * 3)
        )

    def test_the_number_of_changes_is_bounded_and_the_newest_half_is_exact(self) -> None:
        changes = LivenessHistory()
        for second in range(10_000):
            changes.record_state(second, second % 2)
        exact = 10_000 - LivenessHistory.MAX // 2
        self.assertEqual(changes.states_at_step_ends(exact, 1, 10_000 - exact), [at % 2 for at in range(exact, 10_000)])
        self.assertEqual(changes.newest_change, (9_999, 1))
        changes.trim(0)
        self.assertIsNotNone(changes.states_at_step_ends(0, 1, 1)[0])

"""Which results break the limits of the short run."""

from twisted.trial.unittest import SynchronousTestCase

from bench.speed.guard import guard, line
from bench.speed.table import TARGETS, Row

KEY = "event-cpu"
GOOD, BAD = TARGETS[KEY].target, TARGETS[KEY].target * 10


class Part:
    """A measurement with given ratios."""

    def __init__(self, *rows: Row) -> None:
        self._rows = list(rows)

    def __call__(self) -> list[Row]:
        """Return the next row, and one without a limit."""
        return [self._rows.pop(0), Row("saturated", "", "", 0.0)]

    @property
    def left(self) -> int:
        """The number of remaining rows."""
        return len(self._rows)


def row(ratio: float | None, *faults: str) -> Row:
    """Return a row with a limit."""
    return Row(KEY, "9 us", "3 us", ratio, faults=faults)


class GuardTests(SynchronousTestCase):
    """``guard``."""

    def test_a_kept_limit_is_measured_once(self) -> None:
        part = Part(row(GOOD), row(BAD))
        [(found, is_kept)] = guard((part,))
        self.assertEqual((found.key, is_kept, part.left), (KEY, True, 1))

    def test_a_limit_that_is_kept_the_second_time_is_kept(self) -> None:
        self.assertEqual([is_kept for _, is_kept in guard((Part(row(BAD), row(GOOD)),))], [True])

    def test_a_limit_that_is_exceeded_twice_is_broken(self) -> None:
        [(found, is_kept)] = guard((Part(row(BAD), row(BAD)),))
        self.assertFalse(is_kept)
        self.assertIn("BROKEN", line(found, is_kept))
        self.assertIn(f"at most {TARGETS[KEY].guard:g}", line(found, is_kept))

    def test_a_violated_invariant_is_not_measured_again(self) -> None:
        [(found, is_kept)] = guard((Part(row(GOOD, "no duplicates: reading-2: event 7 occurs twice"), row(GOOD)),))
        self.assertFalse(is_kept)
        self.assertIn("event 7 occurs twice", line(found, is_kept))

    def test_a_row_without_a_ratio_is_broken(self) -> None:
        self.assertEqual([is_kept for _, is_kept in guard((Part(row(None), row(None)),))], [False])

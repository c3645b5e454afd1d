"""Folds that are restored from keyframes, to be compared with the original ones."""

from collections.abc import Iterable, Iterator
from typing import Any

import msgspec

from tests.support.folds.state_model import view_contents
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.window import START, Position, Window
from vizd.folds import PART_RETENTION_MS, Folds, Settings
from vizd.state.packed_history import ALL_TIME
from vizd.state.timeline.answer import timeline_json

MAX_AGE_MS = 3_000
_STEPS_MS = (None, 5_000, 60_000)


class Stored:
    """A keyframe whose pieces are stored step by step.

    :ivar is_whole: all pieces are stored.
    """

    def __init__(self, position: Position, parts: Iterator[tuple[str, bytes]]) -> None:
        self.position = position
        self.parts: dict[str, list[bytes]] = {}
        self.is_whole = False
        self._left = parts

    def make(self, count: int) -> None:
        """Store the next ``count`` pieces."""
        for _ in range(count):
            made = next(self._left, None)
            if made is None:
                self.is_whole = True
                return
            self.parts.setdefault(made[0], []).append(made[1])


class Keyframes:
    """The keyframes of a log, in order.

    :ivar alone: each one is complete without earlier ones, and only the newest is restored.
    """

    def __init__(self, *, alone: bool = False) -> None:
        self.all: list[Stored] = []
        self.alone = alone

    def draw(self, position: Position, folds: Folds) -> None:
        """Begin a keyframe."""
        self.all.append(Stored(position, folds.keyframe_parts(whole=self.alone)))

    def make(self, count: int) -> None:
        """Store pieces of the oldest keyframe that is not complete."""
        for each in self.all:
            if not each.is_whole:
                each.make(count)
                return

    def make_all(self) -> None:
        """Complete all keyframes."""
        while not all(each.is_whole for each in self.all):
            self.make(1_000)

    def restored(self, thresholds: Thresholds | None = None) -> tuple[Folds, Position]:
        """Return folds that were restored from the newest complete keyframe, and its position."""
        folds = Folds(Settings(MAX_AGE_MS, thresholds=thresholds or Thresholds()))
        whole = [each for each in self.all if each.is_whole]
        if not whole:
            return folds, START
        newest = whole[-1]
        if self.alone:
            whole = [newest]

        def history(part: str) -> Iterator[Iterable[bytes]]:
            oldest_ms = (newest.position.end_ms or 0) - (PART_RETENTION_MS[part] or 0)
            return (each.parts[part] for each in whole if (each.position.end_ms or 0) >= oldest_ms)

        folds.restore(newest.position, newest.parts.__getitem__, history)
        return folds, newest.position


def fold(folds: Folds, window: Window, kept_ms: int) -> None:
    """Fold the next window of a log that keeps ``kept_ms``."""
    folds.fold(window, window.start_ms - kept_ms)


def answers(folds: Folds) -> dict[str, Any]:
    """Return the results of all queries."""
    coverage, timeline, insight = folds.coverage, folds.timeline, folds.insight
    statuses = folds.cluster.statuses
    history = folds.cluster.history
    charts = [b"".join(timeline_json(timeline, timeline.steps(None, None, step_ms))) for step_ms in _STEPS_MS]
    edges = [(coverage.oldest_ms or 0) + moved_ms for moved_ms in (0, 700, 30_000, 10**7)]
    ranges = [(begin, end) for begin in edges for end in edges]
    return {
        "state": view_contents(folds.projection.view()),
        "nodes": list(coverage.describe_nodes()),
        "covered": [(node, coverage.range_coverage(node, *each)) for node in coverage for each in ranges],
        "charts": charts,
        "spans": (msgspec.to_builtins(folds.cluster.spans.rows()), folds.storage.history.copy(ALL_TIME)),
        "activity": list(folds.storage.activity.read(ALL_TIME, step_ms=5_000)),
        "findings": insight.findings(),
        "changed": list(insight.changed_since(0)),
        "insight": (insight.change_count, insight.no_data, insight.truncated),
        "statuses": (history.change_count, statuses.newest(), list(history.between(0, 2**63))),
        "truncated": (coverage.truncated, timeline.truncated, history.complete_from_ms, insight.complete_from_ms),
        "positions": [(publisher, msgspec.structs.astuple(place)) for publisher, place in folds.publishers],
    }

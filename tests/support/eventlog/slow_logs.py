"""Logs in memory that count their reads and can delay them."""

from collections.abc import Sequence
from typing import Any

from twisted.internet.defer import Deferred

from tests.support.events.decoded import WindowEvent, draft, window_event
from tests.support.stream.conversation import now
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Excerpt, Position, Window, WindowDraft
from vizd.folds import Folds, Settings
from vizd.state.newest.view import View

__all__ = []


class SlowLog(MemoryLog):
    """A log that counts its reads and can delay them, like a log on a disk."""

    def __init__(self, max_age_ms: int = 3_600_000) -> None:
        super().__init__("test", max_age_ms, 1 << 30)
        self.reads = 0
        self.wait: Deferred[None] | None = None

    async def read_excerpt(self, *arguments: Any) -> Excerpt:
        self.reads += 1
        if self.wait is not None:
            await self.wait
        return await super().read_excerpt(*arguments)


HOUR_MS = 3_600_000


class FoldedLog(MemoryLog):
    """A log with its folds. It keeps all windows, counts its reads and can delay them.

    :ivar windows: all windows, including trimmed ones. :ivar reads: the number of reads.
    :ivar wait: reads wait until this fires; ``None``: they do not wait.
    """

    def __init__(self, max_age_ms: int = HOUR_MS, max_bytes: int = 1 << 30, *, all_folds: bool = False) -> None:
        """
        :param all_folds: by default only ``folds.projection`` follows the log, which takes much less time.
        """
        self.folds = Folds(Settings(max_age_ms))
        super().__init__("test", max_age_ms, max_bytes, b"an epoch", self.folds.state_pieces)
        if all_folds:
            self.folds.subscribe_to(self)
        else:
            self.listen(self.folds.projection.fold)
        self.windows: list[Window] = []
        self.listen(self.windows.append)
        self.reads = 0
        self.wait: Deferred[None] | None = None

    def add(self, events: Sequence[WindowEvent] = (), length_ms: int = 50) -> Position:
        """Append a window directly after the last one, and return the position after it."""
        self.append(draft(self.head.end_ms or 1_000, events, length_ms))
        return self.head

    def add_windows(self, windows: Sequence[Window]) -> None:
        """Append copies of ``windows``."""
        for each in windows:
            length_ms = each.end_ms - each.start_ms
            self.append(WindowDraft(each.start_ms, length_ms, each.facets, each.fragments, each.marks))

    async def read_excerpt(self, *arguments: Any) -> Excerpt:
        self.reads += 1
        if self.wait is not None:
            await self.wait
        return await super().read_excerpt(*arguments)

    def folded(self, position: Position) -> View:
        """Return the state after ``position``, folded from the first window on."""
        projection = self.folds.new_projection()
        for window in self.windows[: position.seq]:
            projection.fold(window)
        return projection.view()

    def places(self) -> list[Position]:
        """Return all positions that the log still has."""
        return [self.oldest, *(window.position for window in self.windows[self.oldest.seq :])]

    def borders(self) -> list[Position]:
        """Return the positions that have a keyframe."""
        keyframes = [now(self.read_keyframe(place)).position for place in self.places()]
        return [place for place in self.places() if place in keyframes]


def busy(number: int) -> list[WindowEvent]:
    """Return events of each class for the window with this number."""
    return [
        window_event("Swim.Suspect" if number % 3 else "Swim.Alive", node=number % 5, ts=number + 1),
        window_event("Raft.LeaderElected", shard=number % 4, term=number // 4 + 1, node=number % 5),
        window_event("Compaction.Progress", node=1, level=number % 7, pct=number % 100),
        window_event("Cache", name=f"c{number % 11}", hit_ratio=0.5, ts=number + 1),
        *(window_event("SlotHeat", node=2, level=1, slot=(number * 5 + each) % 64, ts=number + 1) for each in range(3)),
    ]

"""Sums up what an incident file contains, and finds out whether it is complete, without decoding its events."""

from collections.abc import Callable
from dataclasses import dataclass

import msgspec

from vizd.incident_file.chunks import DamagedPart, PackedChunk

__all__ = ["ContentCounter", "Exported", "Progress"]

Progress = Callable[[int, int], None]
"""``progress(at_ms, from_ms)`` is called while a file is written: it has the windows from ``from_ms`` to ``at_ms``."""


@dataclass(frozen=True, slots=True)
class Exported:
    """The content of a complete file.

    :ivar from_ms: the start of the first window.
    :ivar to_ms: the end of the last window.
    :ivar windows: the number of windows in it.
    :ivar events: the number of events in these.
    :ivar keys: the number of events in the state before the first window, which has one for each key.
    :ivar gaps: the number of places at which the daemon no longer had the windows.
    :ivar pending_from_ms: the file ends at this time, because the rest of the requested span was not final.
    """

    from_ms: int
    to_ms: int
    windows: int
    events: int
    keys: int
    gaps: int
    pending_from_ms: int | None = None


class _Header(msgspec.Struct):
    """The item of the chunk ``header``, as far as it is needed here."""

    from_ms: int
    to_ms: int | None = None


class _Totals(msgspec.Struct):
    """The item of the chunk ``end``."""

    windows: int
    events: int
    gaps: int


class ContentCounter:
    """Sums up the chunks of a file, in their order.

    :ivar from_ms: the start of the first window; 0 before the header.
    :ivar to_ms: the end of the newest window so far; 0 before the header.
    :ivar exported: the result after the chunk ``end``; ``None`` before it, and if an earlier chunk is damaged.
    """

    def __init__(self, requested_to_ms: int | None = None) -> None:
        """:param requested_to_ms: the end of the span that the daemon was asked for, if it is known."""
        self._requested_to_ms = requested_to_ms
        self._pending_from_ms: int | None = None
        self.from_ms = 0
        self.to_ms = 0
        self.exported: Exported | None = None
        self._keys = 0
        self._is_damaged = False

    def add(self, chunk: PackedChunk | DamagedPart) -> None:
        """Count the next chunk. After a damaged part, nothing more is counted.

        :raises ValueError: the header or the end has correct checksums, but cannot be decoded.
        """
        if isinstance(chunk, DamagedPart) or self._is_damaged:
            self._is_damaged = True
            return
        match chunk.head.kind:
            case "header":
                header = _first_item(chunk, _Header)
                self.from_ms = self.to_ms = header.from_ms
                if header.to_ms is not None and header.to_ms < (self._requested_to_ms or 0):
                    self._pending_from_ms = header.to_ms
            case "state":
                self._keys += chunk.head.events
            case "index" | "windows":
                self.to_ms = max(self.to_ms, chunk.head.to_ms or 0)
            case "end":
                totals = _first_item(chunk, _Totals)
                self.exported = Exported(
                    from_ms=self.from_ms,
                    to_ms=self.to_ms,
                    windows=totals.windows,
                    events=totals.events,
                    keys=self._keys,
                    gaps=totals.gaps,
                    pending_from_ms=self._pending_from_ms,
                )


def _first_item[T](chunk: PackedChunk, item_type: type[T]) -> T:
    items = chunk.items(item_type)
    if not items:
        raise ValueError(f"the chunk {chunk.head.kind!r} is empty")
    return items[0]

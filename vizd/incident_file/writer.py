"""Writes incident files, in chunks of bounded size.

The memory that this needs does not depend on the length of the file.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from vizd import __version__
from vizd.incident_file.chunks import Head, Writable, write_chunk, write_file_header

__all__ = ["CHUNK_BYTES", "IncidentWriter"]

CHUNK_BYTES = 256 * 1024
"""The approximate size of the items in a chunk, before compression. A chunk ends with the item that reaches this size.
A damaged chunk loses about this much."""


class IncidentWriter:
    """Writes one file. Call ``start``, add the state, add windows and gaps in order, and call ``end``.

    Items are passed as MessagePack, since a caller may have them in this form.

    :ivar windows: the number of windows so far.
    :ivar events: the number of events in them.
    :ivar gaps: the number of gaps so far.
    :ivar chunks: the number of chunks so far.
    """

    def __init__(self, file: Writable) -> None:
        """
        :param file: its ``write`` may raise ``OSError``, which all methods pass on.
        """
        self.windows = 0
        self.events = 0
        self.gaps = 0
        self.chunks = 0
        self._file = file
        self._start_chunk("state")

    def start(
        self,
        *,
        url: str,
        from_ms: int,
        to_ms: int | None,
        at_ms: int,
        state_is_truncated: bool,
        unknown: Iterable[int],
        coverage: Mapping[str, Any],
        log: object = None,
    ) -> None:
        """Write everything before the state. ``docs/reference/incident-file.md`` describes the values."""
        write_file_header(self._file)
        header: dict[str, object] = {
            "version": __version__,
            "url": url,
            "from_ms": from_ms,
            "to_ms": to_ms,
            "at_ms": at_ms,
            "state_is_truncated": state_is_truncated,
            "unknown": list(unknown),
        }
        if log is not None:
            header["log"] = log
        self._write_chunk("header", [header])
        self._write_chunk("coverage", [coverage])

    def add_state(self, event: bytes) -> None:
        """Add an event of the state before the first window."""
        self._add_item("state", event, events=1)

    def add_window(self, window: bytes, from_ms: int, to_ms: int, events: int) -> None:
        """Add a window with this number of events."""
        self.windows += 1
        self.events += events
        self._add_item("windows", window, events, from_ms, to_ms)

    def add_gap(self, gap: bytes) -> None:
        """Add a gap at this place."""
        self.gaps += 1
        self._add_item("windows", gap, events=0)

    def add_chunk(self, kind: str, items: Sequence[Any], **span: Any) -> None:
        """Write the items that were added so far, and then a chunk of another kind."""
        self.flush()
        self._write_chunk(kind, items, **span)

    def end(self) -> None:
        """Write the rest of the file."""
        self.flush()
        self._write_chunk("end", [{"windows": self.windows, "events": self.events, "gaps": self.gaps}])

    def _start_chunk(self, kind: str) -> None:
        self._kind = kind
        self._items: list[msgspec.Raw] = []
        self._bytes = 0
        self._events = 0
        self._from_ms: int | None = None
        self._to_ms: int | None = None

    def _add_item(
        self, kind: str, item: bytes, events: int, from_ms: int | None = None, to_ms: int | None = None
    ) -> None:
        if kind != self._kind:
            self.flush()
            self._start_chunk(kind)
        self._items.append(msgspec.Raw(item))
        self._bytes += len(item)
        self._events += events
        if self._from_ms is None:
            self._from_ms = from_ms
        if to_ms is not None:
            self._to_ms = to_ms
        if self._bytes >= CHUNK_BYTES:
            self.flush()

    def flush(self) -> None:
        """Write the items that were added so far."""
        if self._items:
            self._write_chunk(self._kind, self._items, from_ms=self._from_ms, to_ms=self._to_ms, events=self._events)
            self._start_chunk(self._kind)

    def _write_chunk(self, kind: str, items: Sequence[Any], **span: Any) -> None:
        write_chunk(self._file, Head(number=self.chunks, kind=kind, **span), items)
        self.chunks += 1

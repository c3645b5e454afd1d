"""Writes incident files, in chunks of bounded size.

The memory that this needs does not depend on the length of the file.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from vizd import __version__
from vizd.incident_file.chunks import Head, Writable, write_chunk, write_file_header

__all__ = ["CHUNK_BYTES", "IncidentWriter"]

CHUNK_BYTES = 256 * 1024
"""The approximate size of the items in a chunk, before compression. A chunk ends with the item that reaches this size.
A damaged chunk loses about this much."""


@dataclass(slots=True)
class _OpenChunk:
    """The items that have not been written yet, and what the ``Head`` of their chunk will say."""

    kind: str
    items: list[msgspec.Raw] = field(default_factory=list)
    size_bytes: int = 0
    events: int = 0
    from_ms: int | None = None
    to_ms: int | None = None


class IncidentWriter:
    """Writes one file. Call ``start``, add the state, add windows and gaps in order, and call ``end``.

    Events, windows and gaps are passed as MessagePack, since a caller may have them in this form.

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
        self._open = _OpenChunk("state")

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
        incident: str | None = None,
    ) -> None:
        """Write everything before the state. ``docs/reference/incident-file.md`` has the details of the values.

        :param url: the address of the daemon.
        :param from_ms: the start of the first window.
        :param to_ms: the requested end, or the start of its part that was not final; ``None``: until the export.
        :param at_ms: the time of the export.
        :param state_is_truncated: the state lacks events.
        :param unknown: the nodes without an open stream at ``from_ms``.
        :param coverage: the times in which events of nodes are missing.
        :param log: a ``LogHeader``, if the file will have an index and keyframes.
        :param incident: the id of the incident for which the file is saved.
        """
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
        if incident is not None:
            header["incident"] = incident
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

    def add_chunk(self, kind: str, items: Sequence[Any], **head_fields: Any) -> None:
        """Write the items that were added so far, and then a whole chunk of another kind, such as ``index``.

        :param items: not encoded yet.
        :param head_fields: ``from_ms``, ``to_ms`` and ``events`` of its ``Head``, if it is about windows.
        """
        self.flush()
        self._write_chunk(kind, items, **head_fields)

    def end(self) -> None:
        """Write the rest of the file."""
        self.flush()
        self._write_chunk("end", [{"windows": self.windows, "events": self.events, "gaps": self.gaps}])

    def _add_item(
        self, kind: str, item: bytes, events: int, from_ms: int | None = None, to_ms: int | None = None
    ) -> None:
        if kind != self._open.kind:
            self.flush()
            self._open = _OpenChunk(kind)
        chunk = self._open
        chunk.items.append(msgspec.Raw(item))
        chunk.size_bytes += len(item)
        chunk.events += events
        if chunk.from_ms is None:
            chunk.from_ms = from_ms
        if to_ms is not None:
            chunk.to_ms = to_ms
        if chunk.size_bytes >= CHUNK_BYTES:
            self.flush()

    def flush(self) -> None:
        """Write the items that were added so far."""
        chunk = self._open
        if chunk.items:
            self._write_chunk(chunk.kind, chunk.items, from_ms=chunk.from_ms, to_ms=chunk.to_ms, events=chunk.events)
            self._open = _OpenChunk(chunk.kind)

    def _write_chunk(self, kind: str, items: Sequence[Any], **head_fields: Any) -> None:
        write_chunk(self._file, Head(number=self.chunks, kind=kind, **head_fields), items)
        self.chunks += 1

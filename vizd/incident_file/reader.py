"""Reads incident files: their undamaged items, and one sentence for each problem."""

import math
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext
from itertools import chain, islice
from pathlib import Path
from typing import Any, BinaryIO

from vizd.client.timestamps import clock
from vizd.incident_file.chunks import Chunk, DamagedPart, Head, PackedChunk, find_chunks

__all__ = ["IncidentReader", "check_incident", "is_of_watcher", "open_source"]

MAX_DAMAGES = 100
"""The number of problems that are described. A badly damaged file can have one for every few bytes."""


@contextmanager
def open_source(name: str) -> Iterator[BinaryIO]:
    """Open a file or a pipe for reading; ``-`` is the standard input.

    :raises OSError: it cannot be opened, or is a terminal.
    """
    with nullcontext(sys.stdin.buffer) if name == "-" else Path(name).open("rb") as file:
        if file.isatty():
            raise OSError("it is a terminal; use a file or a pipe")
        yield file


def check_incident(path: Path) -> None:
    """Check that a file can be read, also a second time, and is an incident file.

    :raises ValueError: it is not.
    """
    try:
        if path.is_fifo():
            raise ValueError("it is a pipe")
        with path.open("rb") as file:
            IncidentReader(file).check()
    except (OSError, ValueError) as why:  # A path with a zero byte raises ValueError.
        raise ValueError(f"{getattr(why, 'strerror', None) or why}; use a file of vizctl export") from None


def is_of_watcher(event: Mapping[str, Any]) -> bool:
    """Return whether a valid event is from the own stream of a watcher, whose ``node`` is no node of the cluster."""
    name, data = event["event"]["type"], event["event"]["data"]
    if name == "Requests":
        return bool(data["node"] != event["node"])
    return name == "Watch" and data["kind"]["kind"] in ("Trouble", "TroubleOver")


class IncidentReader:
    """One incident file, which is read once.

    :ivar damage: the problems found so far.
    :ivar header: ``{"version", "url", "from_ms", "to_ms", "at_ms"}``; empty if it is damaged.
    """

    def __init__(self, file: BinaryIO, max_bytes: float = math.inf) -> None:
        self._found = find_chunks(file, max_bytes)
        self.header: dict[str, Any] = {}
        self.damage: list[str] = []

    def check(self) -> None:
        """Read the beginning of the file.

        :raises NotAnIncident: the file is not an incident file, or has another version.
        """
        self._found = chain(list(islice(self._found, 1)), self._found)

    def chunks(self) -> Iterator[PackedChunk]:
        """Yield the undamaged chunks in order.

        :raises NotAnIncident: as ``find_chunks``.
        """
        number = 0
        has_end = False
        latest_ms: int | None = None
        for found in self._found:
            head = found.head
            if head is not None and head.number > number:
                missing = "1 chunk is" if head.number == number + 1 else f"{head.number - number} chunks are"
                self.report(f"{missing} missing after {_time_text(latest_ms)}")
            if head is not None:
                number = head.number + 1
            if isinstance(found, DamagedPart):
                self.report(found)
                continue
            latest_ms = found.head.to_ms if found.head.to_ms is not None else latest_ms
            has_end = has_end or found.head.kind == "end"
            yield found
        if not has_end:
            self.report(f"the end is missing: there is no data after {_time_text(latest_ms)}")

    def report(self, problem: DamagedPart | str) -> None:
        """Add a problem to ``damage``."""
        if len(self.damage) < MAX_DAMAGES:
            self.damage.append(problem if isinstance(problem, str) else _damage_text(problem))
        elif len(self.damage) == MAX_DAMAGES:
            self.damage.append("there are more problems")

    def items(self) -> Iterator[tuple[str, Any]]:
        """Yield the items in order: ``coverage`` (a map), ``state`` (an event), ``window`` and ``gap`` (maps, mixed).

        :raises NotAnIncident: as ``find_chunks``.
        """
        for packed in self.chunks():
            if packed.head.kind in ("header", "coverage", "state", "windows"):
                chunk = packed.unpack()
                if isinstance(chunk, DamagedPart):
                    self.report(chunk)
                else:
                    yield from self._items_of(chunk)

    def _items_of(self, chunk: Chunk) -> Iterator[tuple[str, Any]]:
        for item in chunk.items:
            if chunk.head.kind == "header" and isinstance(item, dict):
                self.header = item
            elif chunk.head.kind in ("coverage", "state"):
                yield chunk.head.kind, item
            elif chunk.head.kind == "windows" and isinstance(item, dict):
                yield ("gap", item["gap"]) if "gap" in item else ("window", item)


def _damage_text(damaged: DamagedPart) -> str:
    where = f"at byte {damaged.offset}: {damaged.reason}"
    return where if damaged.head is None else f"{where}; missing: {_content_text(damaged.head)}"


_PARTS = {"coverage": "coverage", "state": "state", "keyframe": "stored folds"}


def _content_text(head: Head) -> str:
    if head.kind not in ("windows", "index"):
        return (
            f"the {head.kind}" if head.kind in ("header", "end") else f"a part of the {_PARTS.get(head.kind, 'file')}"
        )
    return f"{head.events:,} events from {_time_text(head.from_ms)} to {_time_text(head.to_ms)}"


def _time_text(ms: int | None) -> str:
    return "the beginning" if ms is None else clock(ms)

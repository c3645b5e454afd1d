"""Reads incident files: their undamaged items, and one sentence for each problem.

Damage is no error. A file may be all that is left of an outage, so whatever can be read of it is used.

An event in a file names its publisher only by a number. ``is_of_watcher`` tells from the content whether that was a
watcher or a node.
"""

import math
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from itertools import chain, islice
from pathlib import Path
from typing import Any, BinaryIO, Literal

import msgspec

from vizd.client.timestamps import time_text
from vizd.incident_file.chunks import Chunk, DamagedPart, Head, PackedChunk, find_chunks

__all__ = ["IncidentReader", "Item", "check_incident", "is_of_watcher", "open_source"]

MAX_DAMAGES = 100
"""At most so many problems are described. A badly damaged file can have one for every few bytes."""

Item = tuple[Literal["coverage", "state", "window", "gap"], Any]
"""The kind of an item of a file, and its decoded content."""


class _Span(msgspec.Struct):
    from_ms: float
    to_ms: float


class _Node(msgspec.Struct):
    node: int
    name: str
    disconnected: list[_Span]


class _Coverage(msgspec.Struct):
    """The fields that the coverage must have."""

    nodes: list[_Node]


class _Window(msgspec.Struct):
    """The fields that a window must have."""

    window_end: float
    events: list[Any]


@contextmanager
def open_source(name: str) -> Iterator[BinaryIO]:
    """Open a file or a pipe for reading; ``-`` is the standard input.

    :raises OSError: it cannot be opened, or is a terminal.
    """
    with ExitStack() as stack:
        if name == "-":
            # The standard input is not closed.
            file = sys.stdin.buffer
        else:
            file = stack.enter_context(Path(name).open("rb"))
        if file.isatty():
            raise OSError("it is a terminal; use a file or a pipe")
        yield file


def check_incident(path: Path) -> None:
    """Check that a file starts like an incident file, and is no pipe, which could not be read a second time.

    :raises ValueError: it can't be used. The text is the reason.
    """
    try:
        if path.is_fifo():
            raise ValueError("it is a pipe")
        with path.open("rb") as file:
            IncidentReader(file).check()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise ValueError(f"{reason}; use a file of vizctl export") from None


def is_of_watcher(event: Mapping[str, Any]) -> bool:
    """Return whether a valid event was published by a watcher in its own name, and not in that of a node."""
    type_name = event["event"]["type"]
    data = event["event"]["data"]
    # A node counts only its own requests.
    if type_name == "Requests":
        return bool(data["node"] != event["node"])
    return type_name == "Watch" and data["kind"]["kind"] in ("Trouble", "TroubleOver")


class IncidentReader:
    """One incident file, which is read once.

    :ivar damage: a sentence about each problem so far. After ``MAX_DAMAGES``, a last one says that there are more.
    :ivar header: what ``IncidentWriter.start`` has written, such as ``version`` and ``from_ms``. It is empty until
        ``items`` has read it, and if it is damaged.
    """

    def __init__(self, file: BinaryIO, max_bytes: float = math.inf) -> None:
        self._found = find_chunks(file, max_bytes)
        self.header: dict[str, Any] = {}
        self.damage: list[str] = []

    def check(self) -> None:
        """Read the start of the file. What has been read is still yielded later.

        :raises NotAnIncident: the file is not an incident file, or has another version.
        """
        first = list(islice(self._found, 1))
        self._found = chain(first, self._found)

    def chunks(self) -> Iterator[PackedChunk]:
        """Yield the undamaged chunks in order, and add all that is damaged or missing to ``damage``.

        :raises NotAnIncident: the file is not an incident file, has another version, or has more than ``max_bytes``.
        """
        next_number = 0
        has_end = False
        latest_ms: int | None = None
        for found in self._found:
            if found.head is not None:
                self._report_missing(found.head.number - next_number, latest_ms)
                next_number = found.head.number + 1
            if isinstance(found, DamagedPart):
                self.report(found)
                continue
            # An opened file unpacks its windows only when they are read, which is too late to report them.
            if found.head.kind == "windows" and not self._check_size(found):
                continue
            if found.head.to_ms is not None:
                latest_ms = found.head.to_ms
            if found.head.kind == "end":
                has_end = True
            yield found
        if not has_end:
            self.report(f"the end is missing: there is no data after {_instant_text(latest_ms)}")

    def _check_size(self, chunk: PackedChunk) -> bool:
        """Return whether the size of a chunk allows to unpack it. If not, report it."""
        try:
            chunk.check_size()
        except ValueError as error:
            self.report(DamagedPart(chunk.offset, str(error), chunk.head))
            return False
        return True

    def _report_missing(self, count: int, after_ms: int | None) -> None:
        if count == 1:
            self.report(f"1 chunk is missing after {_instant_text(after_ms)}")
        elif count > 1:
            self.report(f"{count} chunks are missing after {_instant_text(after_ms)}")

    def report(self, problem: DamagedPart | str) -> None:
        """Add a problem to ``damage``."""
        if len(self.damage) > MAX_DAMAGES:
            return
        if len(self.damage) == MAX_DAMAGES:
            self.damage.append("there are more problems")
        elif isinstance(problem, DamagedPart):
            self.damage.append(_damage_text(problem))
        else:
            self.damage.append(problem)

    def items(self) -> Iterator[Item]:
        """Yield each item with its kind: the ``coverage``, each event of the ``state``, and each ``window`` or ``gap``.

        A coverage or a window that lacks a field of ``_Coverage`` or ``_Window`` is reported and skipped. Events are
        not checked: they can be any value.

        :raises NotAnIncident: as ``chunks``.
        """
        for packed in self.chunks():
            if packed.head.kind in ("header", "coverage", "state", "windows"):
                chunk = packed.unpack()
                if isinstance(chunk, DamagedPart):
                    self.report(chunk)
                else:
                    yield from self._items_of(chunk, packed.offset)

    def _items_of(self, chunk: Chunk, offset: int) -> Iterator[Item]:
        """Yield the items of the chunk that starts at byte ``offset``. A header is stored instead."""
        for item in chunk.items:
            match chunk.head.kind:
                case "header" if isinstance(item, dict):
                    self.header = item
                case "coverage" if self._check_fields(item, _Coverage, "the coverage", offset):
                    yield "coverage", item
                case "state":
                    yield "state", item
                case "windows" if isinstance(item, dict):
                    if "gap" in item:
                        yield "gap", item["gap"]
                    elif self._check_fields(item, _Window, "a window", offset):
                        yield "window", item

    def _check_fields(self, item: object, fields: type[msgspec.Struct], what: str, offset: int) -> bool:
        """Return whether an item has these fields. If not, report that ``what`` is invalid."""
        try:
            msgspec.convert(item, fields)
        except msgspec.ValidationError as error:
            self.report(DamagedPart(offset, f"{what} is invalid ({error})"))
            return False
        return True


def _damage_text(damaged: DamagedPart) -> str:
    text = f"at byte {damaged.offset}: {damaged.reason}"
    if damaged.head is not None:
        text += f"; missing: {_content_text(damaged.head)}"
    return text


def _content_text(head: Head) -> str:
    """Return what a chunk contains."""
    match head.kind:
        case "windows" | "index":
            return f"{head.events:,} events from {_instant_text(head.from_ms)} to {_instant_text(head.to_ms)}"
        case "header" | "end":
            return f"the {head.kind}"
        case "coverage" | "state":
            return f"a part of the {head.kind}"
        case "keyframe":
            return "a part of the stored folds"
    return "a part of the file"


def _instant_text(at_ms: int | None) -> str:
    return "the beginning" if at_ms is None else time_text(at_ms)

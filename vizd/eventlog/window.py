"""The data types of the log: windows, the positions between them, and the excerpts and gaps of readers.

A *window* has the events of about one tick. Each event is a *fragment*, its JSON, and a *facet*, the properties that
filters test. Beside events, a window has the *marks* of the module ``marks``: what happened to the publishers.

A *fold* computes something from all windows in order, such as the state or the timeline. It reads no clock and nothing
else, so a window contains everything that folds need.
"""

from array import array
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate, compress
from typing import TYPE_CHECKING, Protocol

from vizd.eventlog.deliveries import NotifierRecord
from vizd.eventlog.marks import PublisherMark, limit_marks, marks_of_kept_events
from vizd.eventlog.requests import Carried, OperatorRequest
from vizd.eventlog.roll_calls import Heard, RollCall
from vizd.events.catalogue import KINDS, TYPES
from vizd.events.facet import Facet, kind_table
from vizd.events.json_layout import split_events

__all__ = [
    "END",
    "START",
    "Excerpt",
    "ExcerptLimits",
    "Gap",
    "Position",
    "Window",
    "WindowContents",
    "WindowDraft",
    "count_by_type",
    "count_kinds_by_type",
    "kind_mask_of",
    "known_counts",
    "type_mask",
]

_FRAGMENT_OVERHEAD_BYTES = 33 + 8 + 8 + 8
"""The memory of an event beside its JSON: a ``bytes`` object, the pointers to it and to the facet, and 8 bytes for its
kind and its offset in the joined text.
"""
_WINDOW_OVERHEAD_BYTES = 1_000
"""The memory of an empty window with its sets and lists: measured as about 900."""
_FACET_BYTES = 150
"""The memory of a facet. Each window counts its facets as if no other window shared them."""
_MARK_BYTES = 200
"""The memory of a mark and its numbers. With a hundred quiet nodes, windows contain little else."""
_TYPE_OF_KIND = kind_table(lambda kind: kind.type.index)


# Counting and splitting events.


def known_counts(stored: Sequence[int]) -> Sequence[int]:
    """Return one count for each type of this version.

    New types are added at the end of the catalogue, so data of another version can have fewer or more counts.
    """
    missing = len(TYPES) - len(stored)
    if missing > 0:
        return list(stored) + [0] * missing
    if missing < 0:
        return list(stored[: len(TYPES)])
    return stored


def type_mask(counts: Iterable[int]) -> int:
    """Return the types that have events, as in ``WindowContents.types``.

    :param counts: the number of events of each type.
    """
    mask = 0
    for type_index, count in enumerate(counts):
        if count:
            mask |= 1 << type_index
    return mask


def kind_mask_of(kinds: bytes) -> int:
    """Return the kinds that occur, as in ``WindowContents.kind_mask``.

    :param kinds: ``Facet.kind_index`` of each event.
    """
    # One search for each kind is faster than a set of some hundred events.
    return sum(1 << kind_index for kind_index in range(len(KINDS)) if kind_index in kinds)


def count_by_type(numbers: Iterable[tuple[Facet, int]]) -> list[int]:
    """Return the number of events of each type, in the order of the catalogue.

    :param numbers: facets and how many events have them.
    """
    counts = [0] * len(TYPES)
    for facet, number in numbers:
        counts[facet.kind.type.index] += number
    return counts


def count_kinds_by_type(kinds: bytes) -> list[int]:
    """Return the number of events of each type, in the order of the catalogue.

    :param kinds: ``Facet.kind_index`` of each event.
    """
    types = kinds.translate(_TYPE_OF_KIND)
    return list(map(types.count, range(len(TYPES))))


# Windows and positions.


@dataclass(frozen=True, slots=True)
class WindowDraft:
    """A window that does not have its position in the log yet. ``Window`` describes its content.

    :ivar opened_ms: its start by the log's clock, in milliseconds since the Unix epoch.
    :ivar length_ms: its length by the same clock.
    :ivar skipped: see ``Window``.
    """

    opened_ms: int
    length_ms: int
    facets: Sequence[Facet]
    fragments: Sequence[bytes]
    marks: Sequence[PublisherMark]
    skipped: int = 0
    requests: Sequence[Carried] = ()

    @classmethod
    def from_stored(
        cls,
        opened_ms: int,
        length_ms: int,
        facets: Sequence[Facet | None],
        fragments: Sequence[bytes],
        marks: Sequence[PublisherMark],
        requests: Sequence[Carried] = (),
    ) -> WindowDraft:
        """Return a stored window without the events of unknown kinds, whose facets are ``None``.

        :raises ValueError: the numbers of facets and events differ.
        """
        if len(facets) != len(fragments):
            raise ValueError(f"{len(fragments)} events but {len(facets)} facets")
        known_facets = list(filter(None, facets))
        skipped = len(facets) - len(known_facets)
        if not skipped:
            return cls(opened_ms, length_ms, known_facets, fragments, marks, requests=requests)
        known_indexes = [index for index, facet in enumerate(facets) if facet]
        known_marks = marks_of_kept_events(marks, known_indexes)
        known_fragments = list(compress(fragments, facets))
        return cls(opened_ms, length_ms, known_facets, known_fragments, known_marks, skipped, requests)

    def with_limited_marks(self) -> WindowDraft:
        """Return the draft with marks that can be stored. ``limit_marks`` says why each log needs this."""
        marks = limit_marks(self.marks)
        return self if marks is self.marks else replace(self, marks=marks)


@dataclass(frozen=True, slots=True)
class Position:
    """A position in the log, after the window ``seq``. Two positions are enough to compute the size of a gap.

    :ivar seq: 0 before the first window. Seqs are consecutive, so this is also the number of windows up to here.
    :ivar total_events: the number of events in the log up to here.
    :ivar end_ms: the end of the window ``seq``; ``None`` before the first window.
    """

    seq: int
    total_events: int
    end_ms: int | None


START = Position(0, 0, None)
"""The position before the first window."""
END = Position(2**64 - 1, 2**64 - 1, None)
"""After all windows, also future ones: for readers that do not stop."""


class WindowContents(Protocol):
    """What occurs in one or more windows. Readers use it to skip windows that have no events for them."""

    @property
    def types(self) -> int:
        """The types that occur, as a bit mask of their indexes; 0 if there are no events."""

    @property
    def kind_mask(self) -> int:
        """The kinds that may occur, as a bit mask of their indexes. Where they are not known: all of ``types``."""

    @property
    def nodes(self) -> frozenset[int]:
        """All nodes by which a filter can find an event."""

    @property
    def shards(self) -> frozenset[int | None]:
        """All shards that occur, and ``None`` if an event has no shard."""


class Window:
    """The events of about one tick, in order of arrival. Its content never changes.

    :ivar seq: the number of the window in the log: consecutive, the first is 1.
    :ivar start_ms: strictly increasing over the log, whatever the clock does.
    :ivar end_ms: at least ``start_ms + 1``.
    :ivar origin: the daemon that made the window.
    :ivar facets: the properties of each event that filters use.
    :ivar fragments: each event as JSON, in the same order.
    :ivar kinds: ``Facet.kind_index`` of each event. With many shards, few events of a window share a facet, so
        readers select events by this column, without a loop in Python.
    :ivar marks: in order of arrival. The first ``events`` events of the window belong to the first mark, and so on.
    :ivar requests: those of operators, in order of arrival. They apply after the events.
    :ivar deliveries: the records of the notifier.
    :ivar roll_calls: only a new window has these; one that is read from a block has none.
    :ivar counts: the number of events of each type, in the order of the catalogue.
    :ivar types: the types that occur. With this, ``kind_mask``, ``nodes`` and ``shards``, a window is its own
        ``WindowContents``.
    :ivar skipped: the number of events that are left out, because only a newer version knows their kinds. Positions
        count them, so that they are the same in all versions.
    :ivar position: the position after the window.
    :ivar memory_bytes: the estimated size in memory, before ``join_events``.
    """

    __slots__ = (
        "_joined",
        "_joined_sizes",
        "counts",
        "deliveries",
        "end_ms",
        "facets",
        "fragments",
        "kind_mask",
        "kinds",
        "marks",
        "memory_bytes",
        "nodes",
        "origin",
        "position",
        "requests",
        "roll_calls",
        "seq",
        "shards",
        "skipped",
        "start_ms",
        "types",
    )

    # ``_fill_slot`` computes these when they are first read.
    kind_mask: int
    nodes: frozenset[int]
    shards: frozenset[int | None]

    def __init__(self, seq: int, start_ms: int, origin: str, draft: WindowDraft, events_before: int) -> None:
        """:param events_before: the number of events in all earlier windows of the log."""
        self.seq = seq
        self.start_ms = start_ms
        self.end_ms = start_ms + max(1, draft.length_ms)
        self.origin = origin
        self.facets = draft.facets
        self.fragments = draft.fragments
        self.marks = tuple(draft.marks)
        self.requests: tuple[OperatorRequest, ...] = ()
        self.roll_calls: tuple[RollCall | Heard, ...] = ()
        self.deliveries: tuple[NotifierRecord, ...] = ()
        for carried in draft.requests:
            if isinstance(carried, RollCall | Heard):
                self.roll_calls += (carried,)
            elif isinstance(carried, NotifierRecord):
                self.deliveries += (carried,)
            else:
                self.requests += (carried,)
        self._joined: bytes | None = None
        self.skipped = draft.skipped
        self.position = Position(seq, events_before + len(draft.fragments) + draft.skipped, self.end_ms)
        self.kinds = bytes([facet.kind_index for facet in draft.facets])
        self.counts = tuple(count_kinds_by_type(self.kinds))
        self.types = type_mask(self.counts)
        self.memory_bytes = (
            sum(map(len, draft.fragments))
            + len(draft.fragments) * _FRAGMENT_OVERHEAD_BYTES
            + len(set(draft.facets)) * _FACET_BYTES
            + (len(self.marks) + len(self.requests) + len(self.deliveries)) * _MARK_BYTES
            + _WINDOW_OVERHEAD_BYTES
        )

    def join_events(self) -> None:
        """Replace the objects of all events by one text. ``fragments`` is made from it when it is next needed.

        Python allocates small objects in arenas of 1 MiB, and returns only empty arenas to the system. After a burst of
        events, a few long-lived objects in each arena would keep all of that memory.
        """
        if self._joined is None and self.fragments:
            self._joined = b",".join(self.fragments)
            # For each event, the size of all events before it, without commas. The last item is the size of all.
            self._joined_sizes = array("I", accumulate(map(len, self.fragments), initial=0))
            del self.fragments

    # A type checker that sees ``__getattr__`` accepts any attribute, also a misspelt one.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> object:
            """Python calls this only while a slot is empty. Unlike a property, it does not slow down later reads."""
            self._fill_slot(name)
            return getattr(self, name)

    def _fill_slot(self, name: str) -> None:
        """Compute the value of an empty slot.

        :raises AttributeError: no slot with this name is computed on demand.
        """
        match name:
            case "fragments" if self._joined is not None:
                self.fragments = split_events(self._joined)
            case "kind_mask":
                self.kind_mask = kind_mask_of(self.kinds)
            case "nodes":
                self.nodes = frozenset().union(*{facet.nodes for facet in self.facets})
            case "shards":
                self.shards = frozenset([facet.shard for facet in self.facets])
            case _:
                raise AttributeError(name)

    def indexes_of(self, wanted_kinds: bytes) -> list[int]:
        """Return the indexes of the events of some kinds, in order.

        :param wanted_kinds: a ``kind_table`` with 1 for these kinds.
        """
        is_wanted = self.kinds.translate(wanted_kinds)
        indexes = []
        index = is_wanted.find(1)
        while index >= 0:
            indexes.append(index)
            index = is_wanted.find(1, index + 1)
        return indexes

    def fragments_at(self, indexes: Sequence[int]) -> list[bytes]:
        """Return some events as JSON. A joined text is not split for this."""
        if self._joined is None:
            return list(map(self.fragments.__getitem__, indexes))
        # The sizes do not include the commas, of which there are ``index`` before an event.
        size_before = self._joined_sizes
        return [self._joined[size_before[index] + index : size_before[index + 1] + index] for index in indexes]

    def select_events(self, matches: Mapping[Facet, bool]) -> tuple[Sequence[bytes], Sequence[int]]:
        """Return the events that pass a filter, in order and as JSON, and their number by type.

        :param matches: whether the filter passes the events with a facet.
        """
        passes = bytes(map(matches.__getitem__, self.facets))
        return list(compress(self.fragments, passes)), self._count_passing(passes)

    def count_events(self, matches: Mapping[Facet, bool]) -> Sequence[int]:
        """Return only the counts of ``select_events``."""
        return self._count_passing(map(matches.__getitem__, self.facets))

    def _count_passing(self, passes: Iterable[int]) -> Sequence[int]:
        """Return the number of events by type.

        :param passes: for each event, whether it counts.
        """
        return count_kinds_by_type(bytes(compress(self.kinds, passes)))

    @property
    def chunks(self) -> Sequence[bytes]:
        """All events as JSON, in order. A chunk has one or more events, separated by commas."""
        if self._joined is None:
            return self.fragments
        return (self._joined,)

    def __repr__(self) -> str:
        return f"<Window {self.seq} [{self.start_ms}, {self.end_ms}) {sum(self.counts)} events>"


# Reading.


@dataclass(frozen=True, slots=True)
class Gap:
    """A part of the log that a reader does not receive. Its size does not depend on the reader's filter.

    :ivar from_ms: the end of the last window before the gap; ``None`` at the start of the log, or if it is not known.
    :ivar to_ms: the start of the next window; the end of the newest one if there is no next window yet.
    :ivar windows: the number of its windows; ``None`` if it is not known.
    :ivar events: the number of its events; ``None`` if it is not known.
    :ivar reason: one of the reasons in ``docs/reference/websocket.md``, "Gaps", such as ``trimmed``.
    """

    from_ms: int | None
    to_ms: int | None
    windows: int | None
    events: int | None
    reason: str

    @classmethod
    def between(cls, start: Position, end: Position, to_ms: int | None, reason: str) -> Gap | None:
        """Return the gap between two positions; ``None`` if there is nothing between them."""
        windows = end.seq - start.seq
        if windows <= 0:
            return None
        events = end.total_events - start.total_events
        return cls(from_ms=start.end_ms, to_ms=to_ms, windows=windows, events=events, reason=reason)


@dataclass(frozen=True, slots=True)
class ExcerptLimits:
    """The limits of one excerpt. The window that reaches a limit is the last one. An excerpt can also end earlier.

    The defaults keep the work for an excerpt at about a millisecond, so that readers do not delay the reactor.

    :ivar windows: the number of windows in the excerpt.
    :ivar scanned: the number of windows that are checked, whether they are wanted or not.
    :ivar memory_bytes: the size of the windows in the excerpt.
    :ivar needs_events: if it is false, the windows may have only their times and marks, which can be much quicker.
    """

    windows: int = 100
    scanned: int = 2_000
    memory_bytes: int = 256 * 1024
    needs_events: bool = True


@dataclass(frozen=True, slots=True)
class Excerpt:
    """The result of one read.

    :ivar gap: the windows after the reader's position that are trimmed or damaged, or ``None``.
    :ivar windows: the wanted windows, in order.
    :ivar position: the position at which the reader continues.
    """

    gap: Gap | None
    windows: Sequence[Window]
    position: Position

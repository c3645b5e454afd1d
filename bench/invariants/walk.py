"""Matches a transcript with the log, and determines for each message the place of the client in the log.

The validators decide whether this is correct.

All events before the client's *place* were delivered, declared missing, or do not pass its filter. Events before
``due.first`` may not arrive any more, and events from ``due.last`` on may not be skipped. These two places are equal,
except where the protocol leaves the daemon a choice: at the start of a stream, and when the filter changes.
"""

import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from bench.harness.filters import Asked
from bench.invariants.events import node_of, seq_of, slot_of
from bench.invariants.log import Everything, Log, Place, place_of
from bench.invariants.transcript import ID_BYTES, Batch, Note, Record, ids_of

__all__ = ["Located", "Step", "Walk", "asked_of"]


@dataclass(slots=True)
class Located:
    """The events of a batch, as numbers ``first`` to ``behind`` among the events for this client.

    :ivar stray: errors inside the batch, by kind. The numbers are then the outer bounds.
    """

    first: int
    behind: int
    stray: dict[str, str] = field(default_factory=dict)


@dataclass(slots=True)
class Step:
    """A record of the transcript.

    :ivar connection: the number of the connection, from 1.
    :ivar under: the events that pass the current filter.
    :ivar due: the place of the client before this record.
    :ivar located: the events of a batch.
    :ivar hole: start and end of a gap; ``None`` for ``restart``.
    """

    record: Record
    connection: int
    asked: Asked
    under: Everything
    due: Place
    located: Located | None = None
    hole: tuple[Place, Place] | None = None

    @property
    def batch(self) -> Batch | None:
        """The record, if it is a live batch."""
        return self.record if isinstance(self.record, Batch) and not self.record.is_history else None

    @property
    def past(self) -> Batch | None:
        """The record, if it is a batch of a history."""
        return self.record if isinstance(self.record, Batch) and self.record.is_history else None

    def note(self, *words: str) -> dict[str, Any] | None:
        """Return the fields of a note with one of these words; ``None`` for other records."""
        return self.record.fields if isinstance(self.record, Note) and self.record.word in words else None

    @property
    def gap(self) -> dict[str, Any] | None:
        """The fields of a live gap."""
        fields = self.note("gap")
        return None if fields is None or fields.get("history") else fields


def asked_of(fields: dict[str, Any]) -> Asked:
    """Return the subscription in the fields of a note."""
    types, nodes, shards = (tuple(fields.get(axis) or ()) for axis in ("types", "nodes", "shards"))
    return Asked("", types, nodes, shards)


class Walk:
    """All steps of one client.

    :ivar name: the name of the client.
    :ivar steps: the steps in order.
    :ivar stands: the final place of the client.
    """

    def __init__(self, name: str, records: Iterable[Record], log: Log) -> None:
        self.name = name
        self.log = log
        self.asked = asked_of({})
        self.under = log.passing(self.asked)
        self.stands = Place(0, len(log))
        self._connection = 0
        self._pending: Asked | None = None
        self._history_under = self.under
        self._resumed = False
        self.steps = list(self._walk(records))

    @property
    def live(self) -> Iterator[Step]:
        """The batches, gaps and ``position`` messages of the live stream."""
        return (each for each in self.steps if each.batch or each.gap is not None or each.note("position") is not None)

    def _walk(self, records: Iterable[Record]) -> Iterator[Step]:
        for record in records:
            if isinstance(record, Note):
                self._before(record)
            located = None
            if isinstance(record, Batch):
                located = self._past(record) if record.is_history else self._live(record)
            under = self._history_under if isinstance(record, Batch) and record.is_history else self.under
            step = Step(record, self._connection, self.asked, under, self.stands, located)
            self._after(step)
            yield step

    # Notes.

    def _before(self, note: Note) -> None:
        match note.word:
            case "connect":
                self._connection += 1
                self._pending = None
                self._turn_to(asked_of(note.fields.get("filter") or {}))
                self._resumed = note.fields.get("position") is not None
            case "pong" if note.fields.get("behind") == "filter" and self._pending is not None:
                self._switch(self._pending)
            # Before the pong, a position may already be that of the new filter.
            case "position" if self._pending is not None and self._skips_events(place_of(note.fields.get("position"))):
                self._switch(self._pending)

    def _skips_events(self, place: Place | None) -> bool:
        """Return whether events of the current filter are between the client's place and another one."""
        return place is not None and self.under.first_at(place.first) > self.under.first_at(self.stands.last)

    def _turn_to(self, asked: Asked) -> None:
        if asked != self.asked:
            self.asked, self.under = asked, self.log.passing(asked)

    def _switch(self, asked: Asked) -> None:
        """Apply a new filter.

        The daemon chooses where it begins, at the latest with the window of the next event that passes the old filter.
        """
        upto = self.under.index(self.under.first_at(self.stands.last))
        self._turn_to(asked)
        self._pending = None
        self.stands = Place(self.stands.first, upto)

    def _after(self, step: Step) -> None:
        fields = step.gap
        if step.batch and step.located:
            self._delivered(step.batch, step.located)
        elif fields is not None:
            self._declared(step, fields)
        elif isinstance(step.record, Note):
            self._noted(step.record)

    def _noted(self, note: Note) -> None:
        match note.word:
            case "connected" if not self._resumed:
                place = place_of(note.fields.get("position"))
                if place is None:
                    place = self.log.behind_end(note.fields.get("newest_timestamp_ms"))
                    place = Place(place.first, len(self.log)) if not place.is_exact else place
                self.stands = place
            case "position":
                place = place_of(note.fields.get("position"))
                if place is not None:
                    self.stands = place
            case "filter":
                self._pending = asked_of(note.fields)
            case "history":
                # The daemon processes messages in order, and the client waits for the pong after a filter message.
                self._history_under = self.under

    # Batches.

    def _live(self, batch: Batch) -> Located:
        first = self.under.first_at(self.stands.first)
        is_next = self.under.matches(first, batch.ids)
        found = Located(first, first + batch.events) if is_next else self._find(self.under, batch)
        # Before the pong, a batch may be that of the new filter although its events also pass the old one.
        if self._pending is not None and not self._is_complete(batch, found):
            other = self._find(self.log.passing(self._pending), batch)
            if not other.stray:
                self._switch(self._pending)
                return other
        return found

    def _is_complete(self, batch: Batch, found: Located) -> bool:
        """Return whether the batch has all events of the current filter, from the client's place to its position."""
        place = place_of(batch.position)
        reaches_position = place is None or place.first <= self.under.index(found.behind)
        return not found.stray and found.first <= self.under.first_at(self.stands.last) and reaches_position

    def _past(self, batch: Batch) -> Located:
        return self._find(self._history_under, batch)

    def _find(self, under: Everything, batch: Batch) -> Located:
        index = self.log.index_of(int.from_bytes(batch.ids[:ID_BYTES], sys.byteorder))
        if index is not None:
            first = under.first_at(index)
            if under.index(first) == index and under.matches(first, batch.ids):
                return Located(first, first + batch.events)
        return self._examine(under, batch)

    def _examine(self, under: Everything, batch: Batch) -> Located:
        """Find the errors in a batch by comparing each event."""
        numbers: list[int] = []
        stray: dict[str, str] = {}
        for event_id in ids_of(batch):
            index = self.log.index_of(event_id)
            which = f"event {seq_of(event_id)} of node {node_of(event_id)}"
            if index is None:
                stray.setdefault("unknown", f"{which} is not in the log")
            elif not under.lets_pass(slot_of(event_id)):
                stray.setdefault("filter", f"{which} does not pass the filter")
            else:
                number = under.first_at(index)
                if numbers and number == numbers[-1]:
                    stray.setdefault("twice", f"{which} occurs twice")
                elif numbers and number < numbers[-1]:
                    stray.setdefault("order", f"{which} arrives too late")
                numbers.append(number)
        if not numbers:
            at = under.first_at(self.stands.first)
            return Located(at, at, stray)
        first, behind = min(numbers), max(numbers) + 1
        missing = behind - first - len(set(numbers))
        if missing:
            stray["missing"] = f"{missing} events inside it are missing"
        return Located(first, behind, stray)

    def _delivered(self, batch: Batch, located: Located) -> None:
        behind = max(self.stands.first, self.under.index(located.behind - 1) + 1 if located.behind else 0)
        upto = self.under.index(self.under.first_at(behind))
        place = place_of(batch.position)
        # The position can be later, because the daemon has examined further windows without a matching event.
        self.stands = place if place is not None and behind <= place.first <= upto else Place(behind, behind)

    # Gaps.

    def _declared(self, step: Step, gap: dict[str, Any]) -> None:
        behind = place_of(gap.get("position"))
        if gap.get("events") is None:
            behind = behind or self.log.behind_end(gap["to_ms"])
            self.stands = behind if behind.is_exact else Place(behind.first, len(self.log))
            return
        # The gap begins at the place of the client, or later if the events in between do not pass the filter.
        begins = self.log.behind_end(gap["from_ms"])
        upto = self.under.index(self.under.first_at(self.stands.last))
        begins = Place(max(begins.first, self.stands.first), min(begins.last, upto))
        ends = behind or self.log.before_start(gap["to_ms"])
        step.hole = begins, ends
        if not ends.is_exact and begins.first <= begins.last:
            narrower = Place(max(ends.first, begins.first + gap["events"]), min(ends.last, begins.last + gap["events"]))
            ends = narrower if narrower.first <= narrower.last else ends
        self.stands = Place(max(self.stands.first, ends.first), max(self.stands.first, ends.last))

"""Makes the answer of ``/api/storage``. A *lane* is the spans or marks of one node, kind and level.

The longest spans are listed singly. The others are merged by lane and time step, and each such group names its longest.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from heapq import heappush, heappushpop
from typing import Any

import msgspec

from vizd.diagnosis.engines.fold import Storage
from vizd.diagnosis.engines.span_history import ELECTION, ROLL
from vizd.diagnosis.verdicts.storage.span import COMPACTION, DONE, FAILED, FLUSH, RUNNING, STALL, Outcome, Span
from vizd.state.packed_history import TimeRange

__all__ = ["KINDS", "MARKS", "Lanes"]

MARKS = (ROLL, ELECTION)
KINDS = (FLUSH, COMPACTION, STALL, *MARKS)
_MAX_LANES = 2_000
"""Enough for all lanes of 200 nodes."""
_MAX_GROUPS = 2 * _MAX_LANES
"""Beyond it, the step is doubled. So many are about 1.5 MB of JSON."""
_STEPS = 128
"""At first, the range has between half as many steps and so many."""
_SPANS_PER_TURN = 1_000

_Lane = tuple[int, str, int | None]
_Order = tuple[int, int, int, str, int, int]
_Ranked = tuple[bool, int, _Order, int, Span, Outcome]
"""A span with its outcome, after its rank: whether it is unfinished, its duration, its ``_order``, and a serial number.

The order in which spans are read changes when they are packed. It stays the same only for the spans of one node, so the
serial number must decide only between these."""


class Total(msgspec.Struct):
    """The sums of a lane, as clients receive them."""

    node: int
    kind: str
    level: int | None
    count: int = 0
    unfinished: int = 0
    failed: int = 0
    in_bytes: int = 0
    out_bytes: int = 0
    total_ms: int = 0
    longest_ms: int = 0

    def add(self, span: Span, outcome: Outcome) -> None:
        """Count a span."""
        self.count += 1
        if outcome.end != DONE:
            self.unfinished += 1
            self.failed += outcome.end == FAILED
            return
        duration_ms = outcome.until_ms - span.from_ms
        self.total_ms += duration_ms
        if duration_ms > self.longest_ms:
            self.longest_ms = duration_ms
        # A flush reports its input at its start, and a compaction at its end.
        self.in_bytes += span.details.get("in_bytes") or outcome.details.get("in_bytes", 0)
        self.out_bytes += outcome.details.get("out_bytes", 0)


@dataclass(slots=True)
class _Group:
    """Merged spans. ``longest`` has the ``outcome``, and lasts for ``longest_ms``."""

    from_ms: int
    until_ms: int
    count: int
    unfinished: int
    longest_ms: int
    longest: Span
    outcome: Outcome

    def add(self, other: _Group) -> None:
        self.from_ms = min(self.from_ms, other.from_ms)
        self.until_ms = max(self.until_ms, other.until_ms)
        self.count += other.count
        self.unfinished += other.unfinished
        if (other.longest_ms, _order(other.longest)) > (self.longest_ms, _order(self.longest)):
            self.longest_ms = other.longest_ms
            self.longest = other.longest
            self.outcome = other.outcome


class Lanes:
    """One answer. Its memory does not grow with the number of spans.

    :ivar omitted: the number of spans and marks beyond ``_MAX_LANES``.
    """

    def __init__(self, time_range: TimeRange, shards: Collection[int], kinds: Collection[str], limit: int) -> None:
        """
        :param time_range: its end is not a part of it.
        :param shards: empty: all.
        :param kinds: likewise.
        :param limit: the most single spans, and the most single marks.
        """
        self.omitted = 0
        self._from_ms, self._to_ms = time_range
        self._shards = shards
        self._kinds = kinds or KINDS
        self._limit = limit
        self._count = 0
        self._totals: dict[_Lane, Total] = {}
        # Two heaps, with the lowest rank first.
        self._spans: list[_Ranked] = []
        self._marks: list[_Ranked] = []
        self._groups: dict[tuple[_Lane, int], _Group] = {}
        # A power of two, so that the groups stay the same while the range moves.
        self._step_ms = 1 << ((self._to_ms - self._from_ms) // _STEPS).bit_length()

    def collect(self, storage: Storage, nodes: Collection[int], at_ms: int | None) -> Iterator[None]:
        """Add the spans of some nodes, in steps of a few milliseconds.

        :param nodes: empty: all.
        :param at_ms: use only what was known then; ``None``: now.
        """
        now_ms = storage.cluster.time.now_ms
        is_present = at_ms is None or at_ms > now_ms
        known_ms = now_ms if at_ms is None else min(at_ms, now_ms)
        # Both are taken before the first step ends, so that a span that is closed meanwhile is in exactly one.
        history = storage.history.copy((self._from_ms, self._to_ms))
        open_spans = [(opened.span, opened.last_report) for opened in storage.cluster.spans]

        for number, (span, last_report) in enumerate(open_spans, start=1):
            if span.known_ms <= known_ms and (not nodes or span.node in nodes):
                # Only the newest report of a stall is kept, so an answer about the past can't depend on it.
                if is_present and last_report is not None and span.end == RUNNING:
                    self._add(span, last_report)
                else:
                    self._add(span, span.outcome_at(known_ms))
            if number % _SPANS_PER_TURN == 0:
                yield
        read_count = 0
        for spans in history.read(nodes):
            for span in spans:
                if span.known_ms <= known_ms:
                    self._add(span, span.outcome_at(known_ms))
            read_count += len(spans)
            if read_count >= _SPANS_PER_TURN:
                read_count = 0
                yield

    def _add(self, span: Span, outcome: Outcome) -> None:
        if span.from_ms >= self._to_ms or outcome.until_ms < self._from_ms:
            return
        if span.kind not in self._kinds or (self._shards and span.shard not in self._shards):
            return
        lane = (span.node, span.kind, span.level)
        total = self._totals.get(lane)
        if total is None:
            if len(self._totals) >= _MAX_LANES:
                self.omitted += 1
                return
            total = self._totals[lane] = Total(*lane)
        total.add(span, outcome)

        self._count += 1
        ranked = (outcome.end != DONE, outcome.until_ms - span.from_ms, _order(span), self._count, span, outcome)
        singles = self._marks if span.kind in MARKS else self._spans
        if len(singles) < self._limit:
            heappush(singles, ranked)
        else:
            self._merge(heappushpop(singles, ranked))

    def _merge(self, ranked: _Ranked) -> None:
        is_unfinished, duration_ms, _, _, span, outcome = ranked
        self._add_group(_Group(span.from_ms, outcome.until_ms, 1, int(is_unfinished), duration_ms, span, outcome))
        while len(self._groups) > _MAX_GROUPS:
            self._step_ms *= 2
            groups = self._groups
            self._groups = {}
            for group in groups.values():
                self._add_group(group)

    def _add_group(self, group: _Group) -> None:
        span = group.longest
        key = ((span.node, span.kind, span.level), group.from_ms // self._step_ms)
        existing = self._groups.setdefault(key, group)
        if existing is not group:
            existing.add(group)

    def tables(self) -> dict[str, Iterator[Any]]:
        """Return the rows of each array of the answer."""
        groups = sorted(self._groups.values(), key=lambda group: (group.from_ms, _order(group.longest)))
        totals = sorted(self._totals.values(), key=lambda total: (total.node, total.kind, total.level or 0))
        return {
            "spans": (_span_fields(span, outcome) for span, outcome in _by_start(self._spans)),
            "marks": (_mark_fields(span) for span, _ in _by_start(self._marks)),
            "merged": map(_group_fields, groups),
            "totals": iter(totals),
        }


def _order(span: Span) -> _Order:
    return span.from_ms, span.node, span.shard or 0, span.kind, span.level or 0, span.known_ms


def _by_start(singles: list[_Ranked]) -> list[tuple[Span, Outcome]]:
    in_order = sorted((order, serial, span, outcome) for _, _, order, serial, span, outcome in singles)
    return [(span, outcome) for _, _, span, outcome in in_order]


def _span_fields(span: Span, outcome: Outcome) -> dict[str, Any]:
    # Only an outcome that comes from an event has details: an end, or the last report of a stall.
    to_ms = outcome.until_ms if outcome.details else None
    return {
        "kind": span.kind,
        "node": span.node,
        "shard": span.shard,
        "level": span.level,
        "from_ms": span.from_ms,
        "to_ms": to_ms,
        "end": outcome.end,
        "until_ms": outcome.until_ms,
        **span.details,
        **outcome.details,
    }


def _mark_fields(span: Span) -> dict[str, Any]:
    return {"kind": span.kind, "node": span.node, "shard": span.shard, "at_ms": span.from_ms, **span.details}


def _group_fields(group: _Group) -> dict[str, Any]:
    span = group.longest
    fields: dict[str, Any] = {
        "kind": span.kind,
        "node": span.node,
        "level": span.level,
        "from_ms": group.from_ms,
        "until_ms": group.until_ms,
        "count": group.count,
        "unfinished": group.unfinished,
    }
    if span.kind not in MARKS:
        fields["longest"] = _span_fields(span, group.outcome)
    return fields

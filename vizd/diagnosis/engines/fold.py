"""The fold that keeps what the storage engines did: their spans, and the activity of each shard."""

from collections.abc import Iterable, Iterator
from typing import Any

import msgspec

from vizd.diagnosis.engines.activity import Activity, Period
from vizd.diagnosis.engines.span_history import ELECTION, ROLL, SpanHistory
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import read_event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.storage.span import DONE, Outcome, Span
from vizd.eventlog.window import Window
from vizd.events.facet import kind_table
from vizd.state.codec import KeyframeCodec, batched
from vizd.state.packed_history import ALL_TIME, Chunk, TimeRange

__all__ = ["STORAGE_PART", "Storage"]

STORAGE_PART = "storage"
"""The name of its part of a keyframe. Releases up to 1.0.0 wrote none."""
_ROLLS = kind_table(lambda kind: str(kind) == "Wal.SegmentRoll")
# How much a piece of a keyframe has, so that making it takes less than a millisecond.
_SPANS_PER_PIECE = 512
_SPAN_CHUNKS_PER_PIECE = 4
_ACTIVITY_CHUNKS_PER_PIECE = 16


class _Header(msgspec.Struct, array_like=True, tag="header"):
    counted_ms: int
    spans_from_ms: int
    activity_from_ms: int


class _Rows(msgspec.Struct, omit_defaults=True, array_like=True, tag="rows"):
    """A further piece. Only one of its tables has rows."""

    spans: list[Span] = []
    span_chunks: list[Chunk] = []
    periods: list[Period] = []
    activity_chunks: list[Chunk] = []


_codec: KeyframeCodec[_Header | _Rows] = KeyframeCodec(1, _Header | _Rows)


class Storage:
    """The history of the engines. ``cluster`` must fold each window first.

    :ivar cluster: has the open spans, and the time.
    :ivar history: the closed spans.
    :ivar pending_steps: work that a reader has to finish first, in steps of a few milliseconds. A file without this
        fold computes it only when it is needed.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.history = SpanHistory()
        self.activity = Activity()
        self.pending_steps: Iterator[None] = iter(())

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        cluster = self.cluster
        self.activity.fold(window)
        for span in cluster.spans.closed:
            self.history.append(span)
        for index in window.indexes_of(_ROLLS):
            event = read_event(window, index, None, is_replaced=False)
            at_ms = event_time_ms(event, cluster.members, cluster.time.now_ms)
            self._add_mark(ROLL, event.subject_node, event.shard, at_ms, {"bytes": event.data["bytes"]})
        for shard, election, _ in cluster.shards.events.new_leaders:
            details = {} if election.term is None else {"term": election.term}
            self._add_mark(ELECTION, election.node, shard, election.at_ms, details)

    def _add_mark(self, kind: str, node: int, shard: int | None, at_ms: int, details: dict[str, Any]) -> None:
        now_ms = self.cluster.time.now_ms
        self.history.append(Span(kind, node, shard, None, at_ms, now_ms, details, (Outcome(now_ms, DONE, at_ms),)))

    def trim(self, before_ms: int) -> None:
        """Remove what is older than ``before_ms``, where the log starts."""
        self.history.trim(before_ms)
        self.activity.packed.trim(before_ms)

    def take_past(self, source: Storage, time_range: TimeRange) -> None:
        """Take what ``source`` knew of a time range at its end. No window may follow."""
        open_spans = [opened.span for opened in source.cluster.spans]
        self.history = source.history.past(time_range, open_spans)
        self.activity.take_past(source.activity, time_range)

    # Keyframes.

    def keyframe(self, time_range: TimeRange = ALL_TIME) -> Iterator[bytes]:
        """Return the pieces of a keyframe. ``fold`` may run before all are read.

        :param time_range: other times may be left out.
        """
        history = self.history.copy(time_range)
        activity = self.activity.packed.copy(time_range)
        contents: list[_Header | _Rows] = [
            _Header(self.activity.counted_ms, history.packed.complete_from_ms, activity.complete_from_ms),
            *(_Rows(spans=rows) for rows in batched(history.newest, _SPANS_PER_PIECE)),
            *(_Rows(span_chunks=rows) for rows in batched(history.packed.chunks, _SPAN_CHUNKS_PER_PIECE)),
            *(_Rows(periods=[period]) for period in self.activity.copy_newest()),
            *(_Rows(activity_chunks=rows) for rows in batched(activity.chunks, _ACTIVITY_CHUNKS_PER_PIECE)),
        ]
        return _codec.encode_contents(contents)

    def restore(self, pieces: Iterable[bytes], at_ms: int) -> None:
        """Restore the keyframe of the time ``at_ms``. Without pieces, answers say that earlier data is missing.

        :raises ValueError: it cannot be read. Earlier data is then missing, too.
        """
        self.history.packed.complete_from_ms = at_ms
        self.activity.packed.complete_from_ms = at_ms
        pieces = list(pieces)
        if not pieces:
            return
        header, contents = _codec.decode_with_header(_Header, pieces)
        self.activity.counted_ms = header.counted_ms
        self.history.packed.complete_from_ms = header.spans_from_ms
        self.activity.packed.complete_from_ms = header.activity_from_ms
        for rows in contents:
            if isinstance(rows, _Rows):
                self.history.newest += rows.spans
                self.history.packed.chunks += rows.span_chunks
                self.activity.newest += rows.periods
                self.activity.packed.chunks += rows.activity_chunks

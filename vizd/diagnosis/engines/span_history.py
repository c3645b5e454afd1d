"""The closed spans in the range of the log. Rolls of the WAL and elections are kept as spans without a duration."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from itertools import chain
from typing import ClassVar

import msgspec

from vizd.diagnosis.verdicts.storage.span import Span
from vizd.state.packed_history import Chunk, PackedHistory, TimeRange, pack, unpack

__all__ = ["ELECTION", "ROLL", "SpanHistory"]

ROLL = "roll"
ELECTION = "election"
_MAX_UNPACKED_BYTES = 2 << 20
"""A span with the most outcomes has less than 1 KiB."""


class SpanHistory(msgspec.Struct):
    """The newest spans, and chunks with the others. A chunk has the packed spans of each node.

    :cvar CHUNK_SPANS: packing so many takes about 2 ms.
    :cvar MAX_BYTES: the limit for the chunks, about 500,000 spans. With the other histories, it fits into a keyframe in
        Redis.
    """

    CHUNK_SPANS: ClassVar[int] = 2_048
    MAX_BYTES: ClassVar[int] = 12 << 20

    newest: list[Span] = []
    packed: PackedHistory = msgspec.field(default_factory=PackedHistory)

    def append(self, span: Span) -> None:
        """Add a span that has an outcome."""
        self.newest.append(span)
        if len(self.newest) >= self.CHUNK_SPANS:
            self._pack_newest()

    def _pack_newest(self) -> None:
        by_node = defaultdict(list)
        for span in self.newest:
            by_node[span.node].append(span)
        content = pack({node: pack(spans) for node, spans in by_node.items()})
        from_ms = min(span.from_ms for span in self.newest)
        to_ms = max(map(_last_ms, self.newest))
        self.packed.append(Chunk(from_ms, to_ms, content), self.MAX_BYTES)
        self.newest = []

    def trim(self, before_ms: int) -> None:
        """Remove spans that were closed before ``before_ms``, where the log starts. Fast if there are none."""
        self.packed.trim(before_ms)
        while self.newest and _last_ms(self.newest[0]) < before_ms:
            del self.newest[0]

    def copy(self, time_range: TimeRange) -> SpanHistory:
        """Return a copy with at least the spans of a time range."""
        from_ms, to_ms = time_range
        newest = [span for span in self.newest if span.from_ms <= to_ms and _last_ms(span) >= from_ms]
        return SpanHistory(newest, self.packed.copy(time_range))

    def past(self, time_range: TimeRange, open_spans: Iterable[Span]) -> SpanHistory:
        """Return the spans of a time range, also those that are still open, as they were known at its end."""
        at_ms = time_range[1]
        past = self.copy(time_range)
        later = SpanHistory(past.newest, PackedHistory(past.packed.remove_after(at_ms)))
        spans = chain(*later.read(nodes=()), open_spans)
        past.newest = [span.as_of(at_ms) for span in spans if span.known_ms <= at_ms]
        return past

    def read(self, nodes: Collection[int]) -> Iterator[list[Span]]:
        """Yield the spans of some nodes in parts; without ``nodes``, of all. The history must not change meanwhile."""
        for chunk in self.packed.chunks:
            by_node = unpack(chunk.content, dict[int, bytes], _MAX_UNPACKED_BYTES)
            for node, packed in by_node.items():
                if not nodes or node in nodes:
                    yield unpack(packed, list[Span], _MAX_UNPACKED_BYTES)
        yield [span for span in self.newest if not nodes or span.node in nodes]


def _last_ms(span: Span) -> int:
    """Return the latest time in which an answer can show a span. It counts as running until its end is known."""
    outcome = span.outcomes[-1]
    return max(outcome.known_ms, outcome.until_ms)

"""All statuses of nodes and shards in the range of the log. A *change* is a new status.

The changes are divided into *segments*. Each starts with the status of every subject, so an instant needs only one.
The newest segment is open. The others are compressed, each with a *digest* for questions about long times.
"""

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, groupby
from operator import attrgetter
from typing import ClassVar, NamedTuple

import msgspec

from vizd.diagnosis.verdicts.status import FORGOTTEN, NodeStatus, ShardStatus, SubjectStatus, is_new_election
from vizd.state.packed_history import Chunk, PackedHistory, TimeRange, pack, unpack

__all__ = ["Omission", "Segment", "StatusHistory", "StoredHistory"]

_NEAR_CHANGES = 10_000
"""A client that follows the changes, or looks at one instant, gets about this many on either side of it: 3.5 MB."""
_MAX_UNPACKED_BYTES = 64 << 20
"""Twice the size of a segment with 65,536 shards."""

_WriteCounts = tuple[int, int, int, int]
"""A time, and how many shards from then on take no writes, are at risk, and are otherwise not known."""


class Segment(msgspec.Struct, array_like=True):
    """Consecutive changes.

    :ivar changes_before: the number of earlier changes.
    :ivar start: the last status of each subject before ``changes``, in the order in which they changed.
    :ivar elections: when each election became known, and its shard.
    """

    changes_before: int = 0
    start: list[SubjectStatus] = []
    changes: list[SubjectStatus] = []
    elections: list[tuple[int, int]] = []

    def at(self, at_ms: int) -> list[SubjectStatus]:
        """Return the status of each subject at an instant, in the order in which they changed."""
        known: dict[tuple[str, int], SubjectStatus] = {}
        for status in chain(self.start, self.changes):
            if status.changed_ms <= at_ms:
                key = status.key
                # Removed first, so that the order of the dict is that of the last changes.
                known.pop(key, None)
                if status.state != FORGOTTEN:
                    known[key] = status
        return list(known.values())

    def copy(self) -> Segment:
        """Return a copy that later changes leave as it is."""
        return Segment(self.changes_before, self.start, list(self.changes), list(self.elections))

    def infer_elections(self) -> None:
        """Set ``elections`` to those that the changes show. Releases up to 1.1.0 stored no others."""
        shards = {status.shard: status for status in self.start if isinstance(status, ShardStatus)}
        for status in self.changes:
            if isinstance(status, ShardStatus):
                if status.shard in shards and is_new_election(status, shards[status.shard]):
                    self.elections.append((status.changed_ms, status.shard))
                shards[status.shard] = status


class _Digest(msgspec.Struct, array_like=True):
    """The changes of a segment, without the statuses of shards.

    :ivar elections: by time, the shards that have elected a leader.
    """

    nodes: list[NodeStatus] = []
    elections: list[tuple[int, list[int]]] = []
    write_counts: list[_WriteCounts] = []


class Omission(NamedTuple):
    """A time whose changes of shards an answer leaves out, and what it has instead."""

    from_ms: int
    to_ms: int
    write_counts: list[_WriteCounts]


class StoredHistory(NamedTuple):
    """The content of a ``StatusHistory`` in a keyframe."""

    open_segment: Segment
    packed: PackedHistory
    log_start_ms: int


class StatusHistory:
    """The changes of one log. Results that are iterators may be read while further changes are added.

    :cvar SEGMENT_CHANGES: a segment has this many changes, or twice as many as it has subjects if that is more.
        Packing or unpacking it takes some milliseconds.
    :cvar MAX_BYTES: the limit for the compressed segments, which is half of the limit of a keyframe in Redis.
    """

    SEGMENT_CHANGES: ClassVar[int] = 4_096
    MAX_BYTES: ClassVar[int] = 32 << 20

    def __init__(self) -> None:
        self._open = Segment()
        self._packed = PackedHistory()
        self._log_start_ms = 0

    @property
    def change_count(self) -> int:
        """The number of changes so far."""
        return self._open.changes_before + len(self._open.changes)

    @property
    def complete_from_ms(self) -> int:
        """Before this time of the log, statuses are missing because of ``MAX_BYTES``; 0 if none are."""
        return self._packed.complete_from_ms

    @property
    def known_from_ms(self) -> int:
        """The first instant for which the status of each subject is known."""
        return max(self._log_start_ms - 1, self.complete_from_ms)

    @property
    def _segment_changes(self) -> int:
        return max(self.SEGMENT_CHANGES, 2 * len(self._open.start))

    def append(self, status: SubjectStatus) -> None:
        """Add the next change."""
        if len(self._open.changes) >= self._segment_changes:
            self._pack_open_segment()
        self._open.changes.append(status)

    def append_election(self, known_ms: int, shard: int) -> None:
        """Add the next election. It may have changed no status, if a later one has arrived with it or before it."""
        if len(self._open.elections) >= self._segment_changes:
            self._pack_open_segment()
        self._open.elections.append((known_ms, shard))

    def _pack_open_segment(self) -> None:
        segment = self._open
        from_ms = max((status.changed_ms for status in segment.start), default=0)
        changes_ms = [status.changed_ms for status in segment.changes]
        to_ms = max(changes_ms + [known_ms for known_ms, _ in segment.elections])
        chunk = Chunk(from_ms, to_ms, content=pack(segment), digest=pack(_digest_of(segment)))
        self._packed.append(chunk, self.MAX_BYTES)
        self._open = Segment(self.change_count, start=segment.at(to_ms))

    def trim(self, before_ms: int) -> None:
        """Keep only the last status of each subject before ``before_ms``, where the log starts."""
        self._log_start_ms = max(self._log_start_ms, before_ms)
        self._packed.trim(before_ms)

    def rewind(self, at_ms: int) -> None:
        """Remove the changes after an instant."""
        index = self._index_at(at_ms)
        segment = self._segment(index)
        changes = [status for status in segment.changes if status.changed_ms <= at_ms]
        # The chunks of releases up to 1.1.0 have the elections only in their digest.
        chunks = self._packed.chunks
        digest = _digest_of(chunks[index] if index < len(chunks) else segment)
        elections = [(ms, shard) for ms, shards in digest.elections if ms <= at_ms for shard in shards]
        self._open = Segment(segment.changes_before, segment.start, changes, elections)
        del self._packed.chunks[index:]

    def _index_at(self, at_ms: int) -> int:
        """Return the index of the segment that has an instant. The open one follows the chunks."""
        return bisect_right(self._packed.chunks, at_ms, key=attrgetter("to_ms"))

    def _segment(self, index: int) -> Segment:
        chunks = self._packed.chunks
        return _unpacked(chunks[index]) if index < len(chunks) else self._open

    def _segments_between(self, from_ms: int, to_ms: int) -> list[Chunk | Segment]:
        segments: list[Chunk | Segment] = [*self._packed.chunks, self._open.copy()]
        return segments[self._index_at(from_ms) : self._index_at(to_ms) + 1]

    # Answers.

    def at(self, at_ms: int) -> list[SubjectStatus]:
        """Return the status of each subject at a time. Before ``known_from_ms``, only those that lasted until then."""
        known_ms = max(at_ms, self.known_from_ms)
        statuses = self._segment(self._index_at(known_ms)).at(known_ms)
        return [status for status in statuses if status.changed_ms <= at_ms]

    def names_at(self, at_ms: int) -> dict[int, str]:
        """Return the name of each node that had one at a time."""
        return {status.node: status.name for status in self.at(at_ms) if isinstance(status, NodeStatus) and status.name}

    def changed_since(self, change: int) -> list[SubjectStatus] | None:
        """Return the changes since ``change_count`` was ``change``; ``None`` if they are too many, or not known."""
        count = self.change_count - change
        if not 0 <= count <= max(_NEAR_CHANGES, 2 * self._segment_changes):
            return None
        changes = self._open.changes
        for chunk in reversed(self._packed.chunks):
            if len(changes) >= count:
                break
            changes = _unpacked(chunk).changes + changes
        if len(changes) < count:
            return None
        return changes[len(changes) - count :]

    def between(
        self, from_ms: int, to_ms: int, around_ms: int | None = None
    ) -> Iterator[Sequence[SubjectStatus] | Omission]:
        """Return, in parts, the status of each subject at ``from_ms``, and then the changes up to ``to_ms``.

        :param around_ms: omit the changes of shards in the segments that are far from this instant, except in the
            last one. After omissions, the status of each shard is repeated.
        """
        from_ms = max(from_ms, self.known_from_ms)
        at_start = self.at(min(from_ms, to_ms))
        segments = self._segments_between(from_ms, to_ms)
        near = range(len(segments))
        if around_ms is not None:
            middle = self._index_at(around_ms) - self._index_at(from_ms)
            reach = max(1, _NEAR_CHANGES // self._segment_changes)
            length = 2 * reach + 1
            first = max(0, min(middle - reach, len(segments) - length))
            near = range(first, first + length)
        return chain([at_start], _changes_of(segments, near, from_ms, to_ms))

    def elections(self, from_ms: int, to_ms: int) -> Iterator[list[int]]:
        """Return, in parts, the shard of each election after ``from_ms`` and up to ``to_ms``."""

        def elected_in(segment: Chunk | Segment) -> list[int]:
            in_range = (shards for at_ms, shards in _digest_of(segment).elections if from_ms < at_ms <= to_ms)
            return list(chain.from_iterable(in_range))

        return map(elected_in, self._segments_between(from_ms, to_ms))

    # Keyframes.

    def stored(self, time_range: TimeRange) -> StoredHistory:
        """Return a copy with the newest statuses, and with all of a time range."""
        return StoredHistory(self._open.copy(), self._packed.copy(time_range), self._log_start_ms)

    def restore(self, stored: StoredHistory) -> None:
        """Restore a result of ``stored``."""
        self._open = stored.open_segment
        self._packed = stored.packed
        self._log_start_ms = stored.log_start_ms


def _unpacked(segment: Chunk | Segment) -> Segment:
    return unpack(segment.content, Segment, _MAX_UNPACKED_BYTES) if isinstance(segment, Chunk) else segment


def _changes_of(
    segments: Sequence[Chunk | Segment], near: range, from_ms: int, to_ms: int
) -> Iterator[Sequence[SubjectStatus] | Omission]:
    """Yield the changes for ``StatusHistory.between``. ``near`` has the indexes of the segments to keep whole."""

    def in_range(statuses: Iterable[SubjectStatus]) -> list[SubjectStatus]:
        return [status for status in statuses if from_ms < status.changed_ms <= to_ms]

    follows_omission = False
    for index, segment in enumerate(segments):
        if isinstance(segment, Chunk) and index not in near and segment is not segments[-1]:
            digest = _digest_of(segment)
            if not digest.write_counts:
                # The segment has only elections.
                continue
            first_change_ms, *_ = digest.write_counts[0]
            yield Omission(max(first_change_ms, from_ms), segment.to_ms, digest.write_counts)
            yield in_range(digest.nodes)
            follows_omission = True
            continue
        whole = _unpacked(segment)
        if follows_omission:
            yield [status for status in whole.start if isinstance(status, ShardStatus)]
        follows_omission = False
        yield in_range(whole.changes)


def _digest_of(segment: Chunk | Segment) -> _Digest:
    if isinstance(segment, Chunk):
        return unpack(segment.digest, _Digest, _MAX_UNPACKED_BYTES // 4)
    elected = defaultdict(list)
    for known_ms, shard in segment.elections:
        elected[known_ms].append(shard)
    digest = _Digest(elections=list(elected.items()))
    shards = {status.shard: status for status in segment.start if isinstance(status, ShardStatus)}
    counts = Counter(map(_stake, shards.values()))
    for at_ms, changes in groupby(segment.changes, key=attrgetter("changed_ms")):
        for status in changes:
            if isinstance(status, NodeStatus):
                digest.nodes.append(status)
                continue
            before = shards.pop(status.shard, None)
            if before is not None:
                counts[_stake(before)] -= 1
            if status.state != FORGOTTEN:
                shards[status.shard] = status
                counts[_stake(status)] += 1
        digest.write_counts.append((at_ms, counts["no"], counts["risk"], counts["unknown"]))
    return digest


def _stake(status: ShardStatus) -> str:
    return "risk" if status.at_risk else status.writes

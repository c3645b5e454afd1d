"""Stores the newest entry of each key, in the order of the last change. Readers can read earlier versions.

    oldest ◀── chunk ── chunk ── chunk ── open chunk ──▶ newest

A replaced entry stays in its chunk and is marked with the window that replaced it, so readers of an earlier version
still find it. When half of the entries of a chunk are replaced, a new chunk with the other half takes its place.
Readers of the old chunk keep that object, so nothing is copied for them. A version costs nothing until it is read, and
appending costs the same with and without readers.

Entries are rows of columns, not objects: Python's garbage collector visits each object (100 ms for a million of them),
and columns are filtered without executing Python code for each row.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from itertools import compress, count
from operator import attrgetter

from vizd.events.facet import Facet

__all__ = ["EntryChain", "EntryChunk", "entry_bytes"]

_ENTRY_OVERHEAD_BYTES = 300
"""Added to the size of key and event: measured as about 200, and 200 more if no other event has the same facet."""
_NOT_REPLACED = 1 << 64
"""The value of ``EntryChunk.replaced_by_seq`` for the newest entry of a key. It is above the seq of any window."""

_number = attrgetter("number")


def entry_bytes(key: bytes, fragment: bytes) -> int:
    """Return the approximate memory size of an entry."""
    return len(key) + len(fragment) + _ENTRY_OVERHEAD_BYTES


class EntryChunk:
    """Consecutive entries, as columns.

    :ivar number: increases from chunk to chunk.
    :ivar ends_ms: the latest end of all windows up to that of the entry; never decreases.
    :ivar replaced_by_seq: the seq of the window that replaced or deleted the entry, or ``_NOT_REPLACED``.
    :ivar live_count: the number of entries that are the newest of their key.
    :ivar first_live_row: the rows before this one are not the newest of their key.
    """

    __slots__ = ("ends_ms", "facets", "first_live_row", "fragments", "keys", "live_count", "number", "replaced_by_seq")

    def __init__(self, number: int) -> None:
        self.number = number
        self.keys: list[bytes] = []
        self.facets: list[Facet] = []
        self.fragments: list[bytes] = []
        self.ends_ms: list[int] = []
        self.replaced_by_seq: list[int] = []
        self.live_count = 0
        self.first_live_row = 0

    def __len__(self) -> int:
        return len(self.keys)

    def append_live_entries(self, other: "EntryChunk") -> None:
        """Append the live entries of ``other``, which is a later chunk."""
        live = list(map(_NOT_REPLACED.__eq__, other.replaced_by_seq))
        self.keys += compress(other.keys, live)
        self.facets += compress(other.facets, live)
        self.fragments += compress(other.fragments, live)
        self.ends_ms += compress(other.ends_ms, live)
        self.replaced_by_seq += [_NOT_REPLACED] * other.live_count
        self.live_count += other.live_count


class EntryChain:
    """The newest entry of each key.

    :ivar memory_bytes: the approximate size of the newest entries. Replaced entries can take as much again.
    """

    def __init__(self, chunk_rows: int) -> None:
        """
        :param chunk_rows: the maximum number of rows in a chunk.
        """
        self._chunk_rows = chunk_rows
        self._chunks = [EntryChunk(0)]
        """In order; the last one is open. The others have at least one live row."""
        self._by_number = {0: self._chunks[0]}
        self._places: dict[bytes, int] = {}
        """For each key, the number of the chunk times ``chunk_rows``, plus the row."""
        self.memory_bytes = 0

    def __len__(self) -> int:
        return len(self._places)

    def __contains__(self, key: bytes) -> bool:
        return key in self._places

    def newest_event(self, key: bytes) -> bytes | None:
        """Return the newest event of a key; ``None`` if there is none."""
        place = self._places.get(key)
        if place is None:
            return None
        number, row = divmod(place, self._chunk_rows)
        return self._by_number[number].fragments[row]

    def newest_facet_and_end(self, key: bytes) -> tuple[Facet, int] | None:
        """Return the facet and ``end_ms`` of the newest event of a key; ``None`` if there is none."""
        place = self._places.get(key)
        if place is None:
            return None
        number, row = divmod(place, self._chunk_rows)
        chunk = self._by_number[number]
        return chunk.facets[row], chunk.ends_ms[row]

    def chunks(self) -> tuple[tuple[EntryChunk, ...], int]:
        """Return all chunks, and the current number of rows of the last one, which can grow later."""
        return tuple(self._chunks), len(self._chunks[-1])

    def append_entries(
        self,
        seq: int,
        keys: Sequence[bytes],
        facets: Sequence[Facet],
        fragments: Sequence[bytes],
        ends_ms: Sequence[int],
    ) -> None:
        """Append entries, in order. They replace older entries from the window ``seq`` on. Each key occurs once."""
        self._mark_replaced([place for place in map(self._places.get, keys) if place is not None], seq)
        at = 0
        while at < len(keys):
            chunk = self._chunks[-1] if len(self._chunks[-1]) < self._chunk_rows else self._open_chunk()
            row = len(chunk)
            rows = slice(at, at + self._chunk_rows - row)
            chunk.keys += keys[rows]
            chunk.facets += facets[rows]
            chunk.fragments += fragments[rows]
            count_put = len(chunk) - row
            chunk.ends_ms += ends_ms[rows]
            chunk.replaced_by_seq += [_NOT_REPLACED] * count_put
            chunk.live_count += count_put
            self._places.update(zip(keys[rows], count(chunk.number * self._chunk_rows + row)))
            at += count_put
        self.memory_bytes += sum(map(len, keys)) + sum(map(len, fragments)) + len(keys) * _ENTRY_OVERHEAD_BYTES

    def _open_chunk(self) -> EntryChunk:
        """Append a new open chunk after the last one, which is full."""
        full = self._chunks[-1]
        chunk = self._by_number[full.number + 1] = EntryChunk(full.number + 1)
        self._chunks.append(chunk)
        self._compact_chunk(full)
        return chunk

    def prepend_entries(
        self, keys: Sequence[bytes], facets: Sequence[Facet], fragments: Sequence[bytes], ends_ms: Sequence[int]
    ) -> None:
        """Insert entries before all others. The arguments have the newest entry first.

        :raises ValueError: a key occurs twice.
        """
        for at in range(0, len(keys), self._chunk_rows):
            rows = slice(at, at + self._chunk_rows)
            chunk = EntryChunk(self._chunks[0].number - 1)
            chunk.keys += reversed(keys[rows])
            chunk.facets += reversed(facets[rows])
            chunk.fragments += reversed(fragments[rows])
            chunk.ends_ms += reversed(ends_ms[rows])
            chunk.live_count = len(chunk)
            chunk.replaced_by_seq += [_NOT_REPLACED] * chunk.live_count
            before = len(self)
            self._places.update(zip(chunk.keys, count(chunk.number * self._chunk_rows)))
            if len(self) != before + chunk.live_count:
                raise ValueError("a key occurs twice")
            self._chunks.insert(0, chunk)
            self._by_number[chunk.number] = chunk
        self.memory_bytes += sum(map(entry_bytes, keys, fragments))

    def oldest(self) -> tuple[bytes, int]:
        """Return the key and ``end_ms`` of the oldest entry. The chain must not be empty."""
        chunk = self._chunks[0]  # It has a live row: only the open chunk can be without one.
        row = chunk.first_live_row = chunk.replaced_by_seq.index(_NOT_REPLACED, chunk.first_live_row)
        return chunk.keys[row], chunk.ends_ms[row]

    def delete_key(self, seq: int, key: bytes) -> None:
        """Delete a key from the window ``seq`` on."""
        self._mark_replaced([self._places.pop(key)], seq)

    def _mark_replaced(self, places: Sequence[int], seq: int) -> None:
        """Mark entries, and then compact their chunks, which moves other entries."""
        rows_by_number: defaultdict[int, list[int]] = defaultdict(list)
        for place in places:
            rows_by_number[place // self._chunk_rows].append(place % self._chunk_rows)
        for number, rows in rows_by_number.items():
            chunk = self._by_number[number]
            for row in rows:
                chunk.replaced_by_seq[row] = seq
            chunk.live_count -= len(rows)
            self.memory_bytes -= len(rows) * _ENTRY_OVERHEAD_BYTES + sum(
                [len(chunk.keys[row]) + len(chunk.fragments[row]) for row in rows]
            )
        for number in sorted(rows_by_number, key=lambda number: self._by_number[number].live_count):
            if number in self._by_number and number != self._chunks[-1].number:  # It may have been merged.
                self._compact_chunk(self._by_number[number])

    def _compact_chunk(self, chunk: EntryChunk) -> None:
        """Replace a full chunk if half of its entries are not live. Merge it with a neighbour if both fit into one."""
        if chunk.live_count * 2 > len(chunk):
            return
        at = bisect_left(self._chunks, chunk.number, key=_number)
        if not chunk.live_count:
            self._remove_chunk(at)
            return
        # Each chunk disappears in at most one merge, so all merges together cost no more than all appends.
        for older, newer in ((at - 1, at), (at, at + 1)):
            are_full = older >= 0 and newer < len(self._chunks) - 1
            if are_full and self._chunks[older].live_count + self._chunks[newer].live_count <= self._chunk_rows:
                self._replace_chunk(older, self._chunks[older], self._chunks[newer])
                self._remove_chunk(newer)
                return
        self._replace_chunk(at, chunk)

    def _replace_chunk(self, at: int, *chunks: EntryChunk) -> None:
        """Replace the chunk at index ``at`` by a new one with the live entries of ``chunks``, which are consecutive."""
        number = chunks[0].number
        written = self._chunks[at] = self._by_number[number] = EntryChunk(number)
        for chunk in chunks:
            written.append_live_entries(chunk)
        self._places.update(zip(written.keys, count(number * self._chunk_rows)))

    def _remove_chunk(self, at: int) -> None:
        del self._by_number[self._chunks.pop(at).number]

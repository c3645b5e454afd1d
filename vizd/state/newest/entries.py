"""Stores the newest event of each key as an *entry*, in the order of the last change. Earlier versions stay readable.

    oldest ◀── chunk ── chunk ── chunk ── open chunk ──▶ newest

A replaced entry stays in its chunk and is marked with the window that replaced it, so readers of an earlier version
still find it. When half of the entries of a closed chunk are replaced, a new chunk with the rest takes its place.
Readers of the old chunk keep that object, so nothing is copied for them. A version costs nothing until it is read, and
appending costs the same with and without readers.

Entries are rows of columns, not objects: Python's garbage collector visits each object (100 ms for a million of them),
and columns are filtered without executing Python code for each row.
"""

from array import array
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import compress, count
from operator import attrgetter
from weakref import WeakKeyDictionary

from vizd.events.facet import Facet, FacetMatches

__all__ = ["ENTRY_OVERHEAD_BYTES", "EntryChain", "EntryChunk", "MatchingRows", "entry_bytes"]

ENTRY_OVERHEAD_BYTES = 300
"""The memory of an entry beside its key and event: measured as about 200, or 400 if no other entry shares its facet."""
_NOT_REPLACED = 1 << 64
"""The value of ``EntryChunk.replaced_by_seq`` for the newest entry of a key. It is above the seq of any window."""


def entry_bytes(key: bytes, fragment: bytes) -> int:
    """Return the approximate memory size of an entry."""
    return len(key) + len(fragment) + ENTRY_OVERHEAD_BYTES


class EntryChunk:
    """Consecutive entries, as columns. An entry is *live* while it is the newest of its key.

    :ivar number: increases from chunk to chunk, with holes. Restored chunks have negative numbers.
    :ivar facets: the properties of the event that filters test.
    :ivar fragments: the event as JSON.
    :ivar ends_ms: the latest end of all windows up to that of the entry; never decreases.
    :ivar replaced_by_seq: the seq of the window that replaced or deleted the entry, or ``_NOT_REPLACED``.
    :ivar live_count: the number of live entries.
    :ivar first_live_row: no row before this one is live. It saves searching these rows again.
    """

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

    def rows_as_of(self, seq: int, rows: slice) -> tuple[list[Facet], list[bytes], list[int]]:
        """Return the facets, fragments and ends of those ``rows`` that no window up to ``seq`` has replaced."""
        # ``seq < replaced_by_seq`` for each row, without a loop in Python.
        is_live = list(map(seq.__lt__, self.replaced_by_seq[rows]))
        facets = list(compress(self.facets[rows], is_live))
        fragments = list(compress(self.fragments[rows], is_live))
        ends_ms = list(compress(self.ends_ms[rows], is_live))
        return facets, fragments, ends_ms

    def append_rows(
        self, keys: Iterable[bytes], facets: Iterable[Facet], fragments: Iterable[bytes], ends_ms: Iterable[int]
    ) -> None:
        """Append live entries."""
        rows_before = len(self.keys)
        self.keys += keys
        self.facets += facets
        self.fragments += fragments
        self.ends_ms += ends_ms
        added = len(self.keys) - rows_before
        self.replaced_by_seq += [_NOT_REPLACED] * added
        self.live_count += added

    def append_live_entries(self, other: EntryChunk) -> None:
        """Append the live entries of ``other``. They must not be older than the entries of this chunk."""
        is_live = list(map(_NOT_REPLACED.__eq__, other.replaced_by_seq))
        self.append_rows(
            compress(other.keys, is_live),
            compress(other.facets, is_live),
            compress(other.fragments, is_live),
            compress(other.ends_ms, is_live),
        )


class MatchingRows:
    """The rows that pass one filter, for all its readers.

    The facet of a row never changes, so each row is tested once, whichever versions are read. The result takes four
    bytes for each row that passes, and is released with its chunk.

    :ivar tested_count: how many rows were tested so far.
    """

    def __init__(self, matches: FacetMatches) -> None:
        self.tested_count = 0
        self._matches = matches
        # For each chunk: how many of its rows were tested, and those that pass.
        self._by_chunk: WeakKeyDictionary[EntryChunk, tuple[int, array[int]]] = WeakKeyDictionary()

    def rows_as_of(self, chunk: EntryChunk, seq: int, rows: slice) -> tuple[list[Facet], list[bytes], list[int]]:
        """Return the entries of ``chunk.rows_as_of`` that pass the filter."""
        matching = self._test_new_rows(chunk)
        in_range = matching[bisect_left(matching, rows.start) : bisect_left(matching, rows.stop)]
        live = [row for row in in_range if seq < chunk.replaced_by_seq[row]]
        facets = [chunk.facets[row] for row in live]
        fragments = [chunk.fragments[row] for row in live]
        ends_ms = [chunk.ends_ms[row] for row in live]
        return facets, fragments, ends_ms

    def _test_new_rows(self, chunk: EntryChunk) -> Sequence[int]:
        """Test the rows that no reader has tested yet, and return all rows of the chunk that pass."""
        tested_rows, matching = self._by_chunk.get(chunk) or (0, array("I"))
        facets = chunk.facets
        if tested_rows < len(facets):
            rows: Sequence[int] = range(tested_rows, len(facets))
            self.tested_count += len(rows)
            # This is many times faster than the first test of a facet by the filter.
            if shards := self._matches.shards:
                rows = [row for row in rows if (shard := facets[row].shard) in shards or shard is None]
            matching.extend([row for row in rows if self._matches[facets[row]]])
            self._by_chunk[chunk] = len(facets), matching
        return matching


class EntryChain:
    """The newest entry of each key.

    :ivar memory_bytes: the approximate size of the newest entries. Replaced entries can take as much again.
    """

    def __init__(self, chunk_rows: int) -> None:
        """:param chunk_rows: the maximum number of rows in a chunk."""
        self._chunk_rows = chunk_rows
        self._chunks = [EntryChunk(0)]
        """In order; the last one is open. The others have at least one live row."""
        self._by_number = {0: self._chunks[0]}
        self._places: dict[bytes, int] = {}
        """For each key, its *place*: the number of its chunk times ``chunk_rows``, plus its row."""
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

    def chunks(self) -> tuple[EntryChunk, ...]:
        """Return the current chunks, the oldest first. The last one is open, and can still grow."""
        return tuple(self._chunks)

    def append_entries(
        self,
        seq: int,
        keys: Sequence[bytes],
        facets: Sequence[Facet],
        fragments: Sequence[bytes],
        ends_ms: Sequence[int],
    ) -> None:
        """Append entries, in order. They replace older entries from the window ``seq`` on. Each key occurs once."""
        old_places = [place for place in map(self._places.get, keys) if place is not None]
        self._mark_replaced(old_places, seq)
        start = 0
        while start < len(keys):
            if len(self._chunks[-1]) >= self._chunk_rows:
                self._open_chunk()
            chunk = self._chunks[-1]
            first_row = len(chunk)
            end = start + self._chunk_rows - first_row
            chunk.append_rows(keys[start:end], facets[start:end], fragments[start:end], ends_ms[start:end])
            self._record_places(chunk, first_row)
            start = end
        # The sum of ``entry_bytes``, without a call for each entry.
        self.memory_bytes += sum(map(len, keys)) + sum(map(len, fragments)) + len(keys) * ENTRY_OVERHEAD_BYTES

    def _record_places(self, chunk: EntryChunk, first_row: int = 0) -> None:
        """Let the keys of the rows from ``first_row`` on lead to these rows."""
        first_place = chunk.number * self._chunk_rows + first_row
        self._places.update(zip(chunk.keys[first_row:], count(first_place)))

    def _open_chunk(self) -> None:
        """Append a new open chunk after the last one, which is full."""
        full = self._chunks[-1]
        chunk = EntryChunk(full.number + 1)
        self._chunks.append(chunk)
        self._by_number[chunk.number] = chunk
        self._compact_chunk(full)

    def prepend_entries(
        self, keys: Sequence[bytes], facets: Sequence[Facet], fragments: Sequence[bytes], ends_ms: Sequence[int]
    ) -> None:
        """Insert entries before all others. The arguments have the newest entry first.

        :raises ValueError: a key occurs twice.
        """
        for start in range(0, len(keys), self._chunk_rows):
            rows = slice(start, start + self._chunk_rows)
            chunk = EntryChunk(self._chunks[0].number - 1)
            chunk.append_rows(
                reversed(keys[rows]), reversed(facets[rows]), reversed(fragments[rows]), reversed(ends_ms[rows])
            )
            expected_keys = len(self) + len(chunk)
            self._record_places(chunk)
            if len(self) != expected_keys:
                raise ValueError("a key occurs twice")
            self._chunks.insert(0, chunk)
            self._by_number[chunk.number] = chunk
        self.memory_bytes += sum(map(entry_bytes, keys, fragments, strict=True))

    def oldest(self) -> tuple[bytes, int]:
        """Return the key and ``end_ms`` of the oldest entry. The chain must not be empty."""
        # The first chunk has a live row: only the open chunk can be without one.
        chunk = self._chunks[0]
        row = chunk.replaced_by_seq.index(_NOT_REPLACED, chunk.first_live_row)
        chunk.first_live_row = row
        return chunk.keys[row], chunk.ends_ms[row]

    def delete_key(self, seq: int, key: bytes) -> None:
        """Delete a key from the window ``seq`` on."""
        place = self._places.pop(key)
        self._mark_replaced([place], seq)

    def _mark_replaced(self, places: Sequence[int], seq: int) -> None:
        """Mark the entries at these places as replaced by the window ``seq``, and compact their chunks."""
        rows_by_number: defaultdict[int, list[int]] = defaultdict(list)
        for place in places:
            rows_by_number[place // self._chunk_rows].append(place % self._chunk_rows)
        for number, rows in rows_by_number.items():
            chunk = self._by_number[number]
            released_bytes = len(rows) * ENTRY_OVERHEAD_BYTES
            for row in rows:
                chunk.replaced_by_seq[row] = seq
                released_bytes += len(chunk.keys[row]) + len(chunk.fragments[row])
            chunk.live_count -= len(rows)
            self.memory_bytes -= released_bytes
        # Only now, because compacting changes places.
        emptiest_first = sorted(rows_by_number, key=lambda number: self._by_number[number].live_count)
        for number in emptiest_first:
            was_merged = number not in self._by_number
            is_open = number == self._chunks[-1].number
            if not was_merged and not is_open:
                self._compact_chunk(self._by_number[number])

    def _compact_chunk(self, chunk: EntryChunk) -> None:
        """Drop the replaced entries of a closed chunk, if they are at least half. It may merge with a neighbour."""
        if chunk.live_count * 2 > len(chunk):
            return
        index = bisect_left(self._chunks, chunk.number, key=attrgetter("number"))
        # Each chunk disappears in at most one merge, so all merges together cost no more than all appends.
        if not chunk.live_count:
            self._remove_chunk(index)
        elif self._can_merge_with_next(index - 1):
            self._merge_with_next(index - 1)
        elif self._can_merge_with_next(index):
            self._merge_with_next(index)
        else:
            self._replace_chunk(index, [chunk])

    def _can_merge_with_next(self, index: int) -> bool:
        """Return whether the chunk at ``index`` and the next one are closed, and their live entries fit into one."""
        open_index = len(self._chunks) - 1
        if index < 0 or index + 1 >= open_index:
            return False
        return self._chunks[index].live_count + self._chunks[index + 1].live_count <= self._chunk_rows

    def _merge_with_next(self, index: int) -> None:
        self._replace_chunk(index, self._chunks[index : index + 2])
        self._remove_chunk(index + 1)

    def _replace_chunk(self, index: int, sources: Sequence[EntryChunk]) -> None:
        """Replace the chunk at ``index`` by a new one with the live entries of ``sources``, which are consecutive."""
        replacement = EntryChunk(self._chunks[index].number)
        for source in sources:
            replacement.append_live_entries(source)
        self._chunks[index] = replacement
        self._by_number[replacement.number] = replacement
        self._record_places(replacement)

    def _remove_chunk(self, index: int) -> None:
        chunk = self._chunks.pop(index)
        del self._by_number[chunk.number]

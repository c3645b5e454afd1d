"""The facets of a block on disk, which stay MessagePack until a reader needs them.

With 1,024 shards, a block has nearly as many facets as events, and decoding them would be most of the work of a read.
So the encoded list is searched. Each ``FacetRow`` in it begins with a *prefix*, the header of its array and the name of
its kind, and ends with its shard. The numbers of a row are too short to look like a prefix.
"""

import re
from collections.abc import Iterator
from functools import cached_property
from itertools import compress, count
from operator import not_

import msgspec

from vizd.events.catalogue import KINDS
from vizd.events.facet import STORED_FACETS, Facet, FacetRow, Facets

__all__ = ["StoredFacets"]

_encode = msgspec.msgpack.Encoder().encode
_decode_row = msgspec.msgpack.Decoder(FacetRow).decode
_decode_rows = msgspec.msgpack.Decoder(list[FacetRow]).decode

_ROW_HEADER = b"\x93"
_PREFIXES = [_ROW_HEADER + _encode(str(kind)) for kind in KINDS]
_ANY_PREFIX = b"|".join(map(re.escape, _PREFIXES))
_match_prefix = re.compile(_ANY_PREFIX).match
_match_last_prefix = re.compile(b".*(%s)" % _ANY_PREFIX, re.DOTALL).match
_LENGTH_BYTES = {0xDC: 2, 0xDD: 4}
"""The size of the length of an array, by its first byte. A short array has its length in the low bits of that byte."""


class _FacetsByRow(dict[bytes, Facet | None]):
    """The facet of each row, given without its header; ``None`` for a part of a row. Each is decoded once.

    Threads need no lock: at worst, two of them create the same facet.
    """

    def __missing__(self, row: bytes) -> Facet | None:
        if len(self) >= Facets.MAX_KEPT:
            self.clear()
        try:
            facet = STORED_FACETS[_decode_row(_ROW_HEADER + row)]
        except msgspec.DecodeError, ValueError, LookupError:
            facet = None
        self[row] = facet
        return facet


_facets_by_row = _FacetsByRow()


class StoredFacets:
    """The ``BlockFacets`` of a row of the database.

    :ivar has_unknown_kinds: a newer version has stored the block. Only ``rows`` may be used then.
    """

    _search_order = _PREFIXES
    """All prefixes, those of the last blocks first. So the first few usually account for all rows."""

    def __init__(self, encoded: bytes) -> None:
        """:param encoded: a list of ``FacetRow``."""
        self._encoded = encoded
        self._prefixes: list[bytes] = []
        """Those that occur."""
        unseen_rows = _array_length(encoded)
        search_order = StoredFacets._search_order
        for prefix in search_order:
            if not unseen_rows:
                break
            rows = encoded.count(prefix)
            if rows:
                self._prefixes.append(prefix)
                unseen_rows -= rows
        # A new list, because another thread may be reading the old one.
        StoredFacets._search_order = list(dict.fromkeys(self._prefixes + search_order))
        self.has_unknown_kinds = unseen_rows != 0

    @property
    def kind_mask(self) -> int:
        """The known kinds that occur, as in ``WindowContents``."""
        return sum(1 << _PREFIXES.index(prefix) for prefix in self._prefixes)

    def rows(self) -> list[FacetRow]:
        """Return the stored form of all facets."""
        return _decode_rows(self._encoded)

    @cached_property
    def facets(self) -> list[Facet]:
        rows_start = 1 + _LENGTH_BYTES.get(self._encoded[0], 0)
        pieces = self._encoded[rows_start:].split(_ROW_HEADER)[1:]
        facets = list(map(_facets_by_row.__getitem__, pieces))
        # A few numbers contain the byte of the header. The pieces of their rows are joined again.
        incomplete = []
        for index in compress(count(), map(not_, facets)):
            incomplete.append(pieces[index])
            facets[index] = _facets_by_row[_ROW_HEADER.join(incomplete)]
            if facets[index]:
                incomplete = []
        return list(filter(None, facets))

    def facets_of_shards(self, shards: frozenset[int]) -> dict[int, Facet]:
        rows = [row for shard in (*shards, None) for row in self._rows_of_shard(shard)]
        found = {}
        index = 0
        counted_until = 0
        for start, facet in sorted(rows):
            for prefix in self._prefixes:
                index += self._encoded.count(prefix, counted_until, start)
            counted_until = start
            found[index] = facet
        return found

    def _rows_of_shard(self, shard: int | None) -> Iterator[tuple[int, Facet]]:
        """Yield the offset and the facet of each row with this shard."""
        encoded = self._encoded
        ending = _encode(shard)
        # The end of a row is followed by the header of the next one. One is added for the last row.
        padded = encoded + _ROW_HEADER
        end = len(padded)
        while (offset := padded.rfind(ending + _ROW_HEADER, 0, end)) >= 0:
            end = offset + len(ending)
            is_row_end = end == len(encoded) or _match_prefix(encoded, end)
            if is_row_end and (match := _match_last_prefix(encoded, 0, end)):
                start = match.start(1)
                facet = _facets_by_row[encoded[start + len(_ROW_HEADER) : end]]
                # A greater number can have the same ending.
                if facet and facet.shard == shard:
                    yield start, facet


def _array_length(encoded: bytes) -> int:
    length_bytes = _LENGTH_BYTES.get(encoded[0])
    if length_bytes is None:
        return encoded[0] & 0x0F
    return int.from_bytes(encoded[1 : 1 + length_bytes], "big")

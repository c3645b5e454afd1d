"""Sealed windows give the same events as plain ones, also if a newer version has stored them."""

from random import Random

import msgspec
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.drafts import NewerFacet, mark
from tests.support.search import given
from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.disk.rows import NeedsAllEvents, decode_block, decode_header, encode_row
from vizd.eventlog.excerpts import SealedWindow, UnpackedCache
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry, pack_draft
from vizd.eventlog.window import START, Window, WindowDraft
from vizd.eventlog.zstd import compress
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet, Facets
from vizd.incident_file.blocks import OpenBlock
from vizd.incident_file.chunks import Head, PackedChunk
from vizd.incident_file.stored import Index
from vizd.state.newest.keyframe import encode_view, restore_projection
from vizd.state.newest.projection import Projection
from vizd.stream.filter import Filter

IDS = [0, 7, 0x93, 0xC0, 0x107, 0x793, 0x9307, 0x93A9, 0xCC93, 0xC093, 0x93A95761, 0x93939393, 0x28B52FFD]
"""Their MessagePack looks like parts of each other, or like the start of a stored facet or of the marks."""
FSYNC = Facets()["Wal.Fsync", (1,), 7]


def random_windows(random: Random) -> list[Window]:
    kinds = random.sample(KINDS, 3)
    shards = [*IDS, None, *range(random.choice([0, 100, 1_024]))]
    windows = []
    position = START
    for seq in range(1, 4):
        facets = [
            Facet(random.choice(kinds), tuple(random.sample(IDS, random.randint(1, 2))), random.choice(shards))
            for _ in range(random.choice([0, 1, 30, 200]))
        ]
        facets += facets[:5]
        fragments = [
            msgspec.json.encode({"ts": ts, "name": ',{"ts":' * random.choice([0, 1, 30])}) for ts in range(len(facets))
        ]
        draft = WindowDraft(50 * seq, 50, facets, fragments, [])
        windows.append(Window(seq, draft.opened_ms, "here", draft, position.total_events))
        position = windows[-1].position
    return windows


def from_disk(block: Block, column: str = "whole") -> Block:
    row = encode_row(block)
    return decode_block(decode_header(row.seq, row.head), row.rest, row.whole, column)


class SelectionTests(SynchronousTestCase):
    @given(st.integers())
    def test_a_filter_selects_the_same_as_from_plain_windows(self, seed: int) -> None:
        random = Random(seed)
        windows = random_windows(random)
        filters = [Filter.of(shards=random.sample(IDS, count)) for count in (1, 1, 2, 8, 9)]
        filters.append(Filter.of(nodes=IDS[:4], shards=[7]))
        in_memory = Block.from_windows(START, windows, FacetTable())
        for block in in_memory, from_disk(in_memory):
            unpacker = UnpackedCache()
            sealed = [SealedWindow(block, index, block.events, unpacker) for index in range(len(block))]
            for matches in [*(each.matches for each in filters), filters[0].transition_matches]:
                self.assertEqual(
                    [window.select_events(matches) for window in sealed],
                    [window.select_events(matches) for window in windows],
                )


def chunk_of(kind: str, item: object) -> PackedChunk:
    return PackedChunk(0, Head(number=0, kind=kind), compress(msgspec.msgpack.encode([item])))


class UnknownKindTests(SynchronousTestCase):
    def setUp(self) -> None:
        facets = [FSYNC, NewerFacet(FSYNC.kind, (1,), 8), FSYNC]
        self.draft = WindowDraft(50, 50, facets, [b'{"ts":1}', b'{"ts":2}', b'{"ts":3}'], [mark(2, 2), mark(3, 1)])
        self.stored = Window(1, 50, "newer", self.draft, 0)

    def assert_only_that_event_is_skipped(self, block: Block) -> None:
        window = SealedWindow(block, 0, block.events, UnpackedCache())
        self.assertEqual(window.chunks, [b'{"ts":1},{"ts":3}'])
        self.assertEqual((sum(window.counts), window.skipped), (2, 1))
        self.assertEqual([(each.last_seq, each.events) for each in window.marks], [(2, 1), (3, 1)])
        self.assertEqual(window.position, self.stored.position)

    def test_a_block_on_disk_loses_only_that_event(self) -> None:
        block = Block.from_windows(START, [self.stored], FacetTable())
        self.assert_only_that_event_is_skipped(from_disk(block))
        self.assertRaises(NeedsAllEvents, from_disk, block, "rare")

    def test_a_window_in_redis_loses_only_that_event(self) -> None:
        entry = StoredEntry.parse(b"1 1 0 - 50 100 newer 1\n" + pack_draft(self.draft))
        window = entry.make_window(EntryDecoder().decode_draft(entry))
        self.assert_only_that_event_is_skipped(Block.from_windows(START, [window], FacetTable()))

    def test_an_incident_file_loses_only_that_event(self) -> None:
        index = Index.of(START, [self.stored])
        # The event is also of a new type.
        index.counts[0][FSYNC.kind.type.index] -= 1
        index.counts[0].append(1)
        block = OpenBlock(index, chunk_of("index", index), Facets())
        block.chunks.append(chunk_of("windows", {"window_start": 50, "events": [{"ts": ts} for ts in (1, 2, 3)]}))
        window = block.make_unpacker(block.make_header(0))()(0, True)
        self.assert_only_that_event_is_skipped(Block.from_windows(START, [window], FacetTable()))

    def test_a_keyframe_loses_only_that_event(self) -> None:
        newer = Projection(60_000)
        newer.fold(self.stored)
        restored = Projection(60_000)
        list(restore_projection(restored, encode_view(newer.view())))
        self.assertEqual(len(newer), 2)
        self.assertEqual([event for events in restored.view().slices() for event in events.fragments], [b'{"ts":3}'])

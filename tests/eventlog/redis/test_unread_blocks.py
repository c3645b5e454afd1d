"""A daemon that starts late has the same history as a daemon that has read it live."""

import random
from itertools import pairwise
from typing import Any

import msgspec
from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.contract import LogContract, nothing, with_events
from tests.support.eventlog.drafts import mark
from tests.support.eventlog.redis import Logs, lose_newest, reactor
from tests.support.eventlog.state_machine import ALIVE, FSYNC, HEAT, Wanted
from vizd.eventlog.block import FacetTable
from vizd.eventlog.redis import keyframe_uploader, unread_blocks
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.keyframes import read_names
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES, STREAM
from vizd.eventlog.redis.unread_blocks import UnreadBlock
from vizd.eventlog.redis.url import parse_address
from vizd.eventlog.window import START, Position, WindowDraft
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facets
from vizd.stream.backward_search import BackwardSearch
from vizd.stream.filter import Filter

FILTERS = (
    Wanted(empty=True),
    with_events,
    nothing,
    Wanted(types=1 << ALIVE.type.index),
    Wanted(nodes=frozenset([2])),
    Wanted(types=1 << HEAT.type.index, nodes=frozenset([1])),
)
UNREADABLE_STATES = (
    b"nonsense",
    msgspec.msgpack.encode({"state": [b"not compressed"]}),
    msgspec.msgpack.encode({"another part": []}),
)


def count_unconverted(log: RedisLog) -> int:
    return sum(header.needs_conversion for header in log._headers)


class UnreadTests(Logs):
    """A history of twenty minutes. A log keeps ten of them, or all."""

    read_all = LogContract.read_all

    async def write_history(self, url: str, max_age_ms: int = 600_000) -> RedisLog:
        self.patch(unread_blocks, "BLOCK_EVENTS", 30)
        log = await self.opened(url, max_age_ms=max_age_ms, keyframe=lambda: [b"%d" % log.head.seq])
        chance = random.Random(4)
        facets = Facets()
        seq = 0
        for number in range(600):
            kinds = chance.choices((FSYNC, HEAT, ALIVE), (20, 5, 1), k=chance.choice((0, 1, 5)))
            window_facets = [facets.facet_of(kind, (chance.choice((1, 1, 2)),), None) for kind in kinds]
            seq += len(kinds)
            fragments = [b'{"ts":%d,"is":%d}' % (number, index) for index in range(len(kinds))]
            log.append(WindowDraft(2_000 * number, 1_500, window_facets, fragments, [mark(seq, len(kinds))]))
            if number % 10 == 0:
                await log.flush()
                await self.moment()
        await log.flush()
        return log

    async def history(self, log: RedisLog, wanted: Any) -> tuple[list[tuple[Any, ...]], list[str]]:
        """Return what a reader receives: the values of each window, starting with its seq, and the reasons of gaps."""
        gaps, windows = await self.read_all(log, START, wanted=wanted)
        values = []
        for window in windows:
            events = wanted.of(window.facets, window.fragments)
            if wanted.empty or events:
                values.append((window.seq, window.start_ms, window.end_ms, window.origin, window.position, events))
        return values, [gap.reason for gap in gaps]

    async def history_after(self, log: RedisLog, wanted: Any, seq: int) -> list[tuple[Any, ...]]:
        values, _ = await self.history(log, wanted)
        return [window for window in values if window[0] > seq]

    async def newest_marks(self, log: RedisLog) -> list[Any]:
        _, windows = await self.read_all(log)
        return [window.marks for window in windows[-300:]]

    async def test_readers_receive_the_same_from_both(self) -> None:
        url = self.redis().url
        log = await self.write_history(url)
        for wanted in FILTERS:
            late = await self.opened(url, max_age_ms=600_000, nodes=())
            self.assertGreater(self.beginning.position.seq, 500, "only a few windows have to be processed")
            self.assertTrue(any(isinstance(header, UnreadBlock) for header in late._headers))
            self.assertEqual((late.head, late.newest_event_ms), (log.head, log.newest_event_ms))
            first_seq = max(log.oldest.seq, late.oldest.seq)
            expected = await self.history_after(log, wanted, first_seq)
            self.assertEqual(await self.history_after(late, wanted, first_seq), expected)
            self.assertEqual({shard for header in late._headers for shard in header.everything.shards}, {None})
            self.assertEqual(bool(expected), wanted is not nothing)
            for at_ms in range(700_000, 1_200_000, 7_777):
                self.assertEqual(late.position_before_ms(at_ms), log.position_before_ms(at_ms))
                self.assertEqual(late.position_ended_by(at_ms), log.position_ended_by(at_ms))
            self.assertEqual(await self.newest_marks(late), await self.newest_marks(log))

    async def test_it_has_the_keyframes_that_others_have_stored(self) -> None:
        url = self.redis().url
        log = await self.write_history(url, max_age_ms=3_600_000)
        late = await self.opened(url, max_age_ms=600_000, nodes=())
        whole = await self.opened(url, nodes=())
        for at_ms in (0, 1_400, 1_500, 60_000, 700_000, 1_199_000, 1_300_000):
            seq = min(600, (at_ms + 500) // 2_000)
            self.assertEqual(whole.position_ended_by(at_ms).seq, seq)
            keyframe = await whole.read_keyframe(whole.position_ended_by(at_ms))
            self.assertLessEqual(keyframe.position.seq, seq)
        known = set()
        _, windows = await self.read_all(late, late.oldest)
        for window in windows:
            if window.seq > 400:
                keyframe = await late.read_keyframe(window.position)
                self.assertEqual(list(keyframe.pieces()), [b"%d" % keyframe.position.seq])
                self.assertLess(window.seq - keyframe.position.seq, 70)
                known.add(keyframe.position.seq)
        self.assertGreater(len(known), 5)
        self.assertEqual((late.epoch, late.head), (log.epoch, log.head))

    async def test_if_the_newest_keyframe_is_damaged_it_starts_at_the_one_before(self) -> None:
        server = self.redis()
        writer = await self.write_history(server.url)
        reader = await self.opened(server.url, nodes=())
        newest = self.beginning.position.seq
        names = [name for name in server.ask("HKEYS", FOLDS).split("\n") if name]
        self.assertEqual(len(names), 2)
        newest_name = next(name for name in names if name.split(" ")[1] == str(newest))
        server.ask("HSET", FOLDS, newest_name, "nonsense")
        late = await self.opened(server.url, nodes=())
        self.assertTrue(0 < self.beginning.position.seq < newest)
        self.assertEqual(late.head.seq, 600)
        # A running daemon would replace the deleted keyframes.
        for log in (writer, reader, late):
            await log.close()
        server.ask("DEL", FOLDS, KEYFRAMES)
        server.ask("XTRIM", STREAM, "MAXLEN", "100")
        late = await self.opened(server.url, nodes=())
        self.assertEqual((late.oldest.seq, late.head.seq, self.beginning.parts), (500, 600, {}))

    async def test_in_place_of_an_unreadable_state_the_one_before_is_used(self) -> None:
        url = self.redis().url
        log = await self.write_history(url)
        connection = await Connector(parse_address(url), None, reactor).connect()
        self.addCleanup(connection.close)
        *_, earlier, damaged, second_newest, newest = await read_names(connection, KEYFRAMES, log.epoch, START)
        for value in UNREADABLE_STATES:
            await connection.call("HSET", KEYFRAMES, damaged.text(), value, newest.text(), value)
            late = await self.opened(url, nodes=())
            self.assertEqual(self.beginning.position, second_newest.position)
            keyframe = await late.read_keyframe(damaged.position)
            self.assertEqual(list(keyframe.pieces()), [b"%d" % earlier.position.seq])

    async def test_a_field_that_is_no_keyframe_is_logged_and_ignored(self) -> None:
        server = self.redis()
        await self.write_history(server.url)
        server.ask("HSET", FOLDS, "somebody else's", "value")
        with capturedLogs() as lines:
            await self.opened(server.url, nodes=())
        self.assertGreater(self.beginning.position.seq, 500)
        self.assertIn("is ignored: it is not a keyframe", "\n".join(map(formatEvent, lines)))

    async def test_a_keyframe_that_is_too_large_to_store_is_logged(self) -> None:
        self.patch(keyframe_uploader, "MAX_BYTES", 0)
        with capturedLogs() as lines:
            await self.write_history(self.redis().url)
        self.assertIn("can't store a keyframe: it is larger than 0 MiB", map(formatEvent, lines))

    async def test_if_the_newest_windows_are_lost_earlier_keyframes_are_used(self) -> None:
        server = self.redis()
        log = await self.write_history(server.url, max_age_ms=3_600_000)
        ended: list[str] = []
        log.when_replaced.addCallback(ended.append)
        lose_newest(server)
        await self.until(lambda: ended)
        late = await self.opened(server.url, nodes=())
        self.assertNotEqual(late.epoch, log.epoch)
        self.assertGreater(self.beginning.position.seq, 500)
        self.assertEqual((late.head.seq, late.oldest.seq), (599, 0))

    async def test_unread_blocks_become_ordinary_blocks(self) -> None:
        url = self.redis().url
        log = await self.write_history(url)
        late = await self.opened(url, max_age_ms=600_000, nodes=())
        await self.until(lambda: not late._unread)
        self.assertEqual([header for header in late._headers if isinstance(header, UnreadBlock)], [])
        self.assertEqual([block for segment in late._segments for block in segment.blocks], late._headers)
        for segment in late._segments:
            blocks_bytes = segment.memory_bytes - segment.own_bytes
            self.assertEqual(blocks_bytes, sum(block.memory_bytes for block in segment.blocks))
        late_windows, late_gaps = await self.history(late, with_events)
        windows, gaps = await self.history(log, with_events)
        self.assertEqual((late_windows[-200:], late_gaps), (windows[-200:], gaps))

    async def test_an_excerpt_converts_at_most_one_block(self) -> None:
        url = self.redis().url
        await self.write_history(url)
        for event_filter in (Filter.of(nodes=[99]), Filter.of(["Wal.CorruptionTruncated"]), Filter.of(["Swim"])):
            late = await self.opened(url, nodes=())
            position = late.oldest
            unconverted = [count_unconverted(late)]
            while position != late.head:
                excerpt = await late.read_excerpt(position, late.head, event_filter.may_match)
                position = excerpt.position
                unconverted.append(count_unconverted(late))
            self.assertGreater(unconverted[0], 10)
            self.assertEqual(max(before - after for before, after in pairwise(unconverted)), 1)

    async def test_a_step_of_a_search_that_finds_nothing_converts_at_most_one_block(self) -> None:
        url = self.redis().url
        await self.write_history(url)
        late = await self.opened(url, nodes=())
        search = BackwardSearch(late, late.oldest, late.head, Filter.of(nodes=[99]), event_count=1)
        unconverted = [count_unconverted(late)]
        while not search.is_done:
            await search.step()
            unconverted.append(count_unconverted(late))
        self.assertGreater(unconverted[0], 10)
        self.assertEqual(max(before - after for before, after in pairwise(unconverted)), 1)

    async def test_its_size_is_limited(self) -> None:
        url = self.redis().url
        log = await self.write_history(url)
        whole = await self.opened(url, nodes=())
        late = await self.opened(url, max_bytes=40_000, nodes=())
        self.assertLess(sum(segment.memory_bytes for segment in self.beginning.segments), 40_000)
        self.assertGreater(late.oldest.seq, whole.oldest.seq + 100)
        self.assertEqual((late.head, whole.head), (log.head, log.head))


class OtherVersionsTests(SynchronousTestCase):
    def test_windows_with_fewer_and_more_types_keep_their_counts_and_positions(self) -> None:
        known = len(TYPES)
        stored = []
        before = START
        for number, counts in enumerate(([1] * (known - 1), [2] * (known + 1), [3] * known), 1):
            stored.append(
                StoredEntry(before, number, number + 1, origin="origin", number=number, counts=counts, packed=b"")
            )
            before = Position(number, before.total_events + sum(counts), number + 1)
        block = UnreadBlock(stored, FacetTable(), EntryDecoder())
        counts = [list(block.counts(window)) for window in range(3)]
        self.assertEqual(counts, [[*[1] * (known - 1), 0], [2] * known, [3] * known])
        positions = [block.position(window) for window in range(3)]
        self.assertEqual(positions, [stored[1].before, stored[2].before, before])


class EntryTests(SynchronousTestCase):
    def test_an_entry_of_another_format_is_refused(self) -> None:
        with self.assertRaisesRegex(ValueError, "not a window in a format that this version can read"):
            StoredEntry.parse(b"2 1 0 - 0 50 origin 1\n0\n")

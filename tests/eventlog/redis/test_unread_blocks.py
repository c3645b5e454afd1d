"""A daemon that starts late has the same history as a daemon that has read it live."""

import random
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.contract import LogContract, nothing, with_events
from tests.support.eventlog.drafts import mark
from tests.support.eventlog.redis import Logs, lose_newest
from tests.support.eventlog.state_machine import ALIVE, FSYNC, HEAT, Wanted
from vizd.eventlog.block import FacetTable
from vizd.eventlog.redis import unread_blocks
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES
from vizd.eventlog.redis.unread_blocks import UnreadBlock
from vizd.eventlog.window import START, Position, WindowDraft
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facets

FILTERS = (
    Wanted(empty=True), with_events, nothing, Wanted(types=1 << ALIVE.type.index), Wanted(nodes=frozenset([2])),
    Wanted(types=1 << HEAT.type.index, nodes=frozenset([1])),
)  # fmt: skip


class UnreadTests(Logs):
    """A history of twenty minutes. A log keeps ten of them, or all."""

    read_all = LogContract.read_all

    async def written(self, url: str, max_age_ms: int = 600_000) -> RedisLog:
        self.patch(unread_blocks, "BLOCK_EVENTS", 30)
        log = await self.opened(url, max_age_ms=max_age_ms, keyframe=lambda: [b"%d" % log.head.seq])
        chance, facets, seq = random.Random(4), Facets(), 0
        for number in range(600):
            kinds = chance.choices((FSYNC, HEAT, ALIVE), (20, 5, 1), k=chance.choice((0, 1, 5)))
            looked_at = [facets.facet_of(kind, (chance.choice((1, 1, 2)),), None) for kind in kinds]
            seq += len(kinds)
            fragments = [b'{"ts":%d,"is":%d}' % (number, at) for at in range(len(kinds))]
            log.append(WindowDraft(2_000 * number, 1_500, looked_at, fragments, [mark(seq, len(kinds))]))
            if number % 10 == 0:
                await log.flush()
                await self.moment()
        await log.flush()
        return log

    async def said(self, log: RedisLog, wanted: Any) -> list[Any]:
        gaps, windows = await self.read_all(log, START, wanted=wanted)
        return [
            (each.seq, each.start_ms, each.end_ms, each.origin, each.position, wanted.of(each.facets, each.fragments))
            for each in windows
            if wanted.empty or wanted.of(each.facets, each.fragments)
        ] + [each.reason for each in gaps]

    async def test_readers_receive_the_same_from_both(self) -> None:
        url = self.redis().url
        log = await self.written(url)
        for wanted in FILTERS:
            late = await self.opened(url, max_age_ms=600_000, nodes=())
            self.assertGreater(self.beginning.position.seq, 500, "only a few windows have to be processed")
            self.assertTrue([each for each in late._headers if isinstance(each, UnreadBlock)])
            self.assertEqual((late.head, late.newest_event_ms), (log.head, log.newest_event_ms))
            first_seq = max(log.oldest.seq, late.oldest.seq)
            both = [
                [each for each in await self.said(one, wanted) if isinstance(each, tuple) and each[0] > first_seq]
                for one in (log, late)
            ]
            self.assertEqual(both[0], both[1])
            self.assertEqual({shard for each in late._headers for shard in each.everything.shards}, {None})
            self.assertEqual(bool(both[0]), wanted is not nothing)
            for at_ms in range(700_000, 1_200_000, 7_777):
                self.assertEqual(late.position_before_ms(at_ms), log.position_before_ms(at_ms))
                self.assertEqual(late.position_ended_by(at_ms), log.position_ended_by(at_ms))
            marks = [[each.marks for each in (await self.read_all(one))[1]][-300:] for one in (log, late)]
            self.assertEqual(marks[0], marks[1])

    async def test_it_has_the_keyframes_that_others_have_stored(self) -> None:
        url = self.redis().url
        log = await self.written(url, max_age_ms=3_600_000)
        late = await self.opened(url, max_age_ms=600_000, nodes=())
        whole = await self.opened(url, nodes=())
        for at_ms in (0, 1_400, 1_500, 60_000, 700_000, 1_199_000, 1_300_000):
            seq = min(600, (at_ms + 500) // 2_000)
            self.assertEqual(whole.position_ended_by(at_ms).seq, seq)
            self.assertLessEqual((await whole.read_keyframe(whole.position_ended_by(at_ms))).position.seq, seq)
        known = set()
        for each in (await self.read_all(late, late.oldest))[1]:
            if each.seq > 400:
                keyframe = await late.read_keyframe(each.position)
                self.assertEqual(list(keyframe.pieces()), [b"%d" % keyframe.position.seq])
                self.assertLess(each.seq - keyframe.position.seq, 70)
                known.add(keyframe.position.seq)
        self.assertGreater(len(known), 5)
        self.assertEqual((late.epoch, late.head), (log.epoch, log.head))

    async def test_if_the_newest_keyframe_is_damaged_it_starts_at_the_one_before(self) -> None:
        server = self.redis()
        await self.written(server.url)
        await self.opened(server.url, nodes=())
        newest = self.beginning.position.seq
        names = [name for name in server.ask("HKEYS", FOLDS).split("\n") if name]
        self.assertEqual(len(names), 2)
        name = next(each for each in names if each.split(" ")[1] == str(newest))
        server.ask("HSET", FOLDS, name, "nonsense")
        late = await self.opened(server.url, nodes=())
        self.assertTrue(0 < self.beginning.position.seq < newest)
        self.assertEqual(late.head.seq, 600)
        server.ask("DEL", FOLDS, KEYFRAMES)
        server.ask("XTRIM", "{norikv-vizd}:stream", "MAXLEN", "100")
        late = await self.opened(server.url, nodes=())
        self.assertEqual((late.oldest.seq, late.head.seq, self.beginning.parts), (500, 600, {}))

    async def test_if_the_newest_windows_are_lost_earlier_keyframes_are_used(self) -> None:
        server = self.redis()
        log = await self.written(server.url, max_age_ms=3_600_000)
        ended: list[str] = []
        log.on_replaced = ended.append
        lose_newest(server)
        await self.until(lambda: ended)
        late = await self.opened(server.url, nodes=())
        self.assertNotEqual(late.epoch, log.epoch)
        self.assertGreater(self.beginning.position.seq, 500)
        self.assertEqual((late.head.seq, late.oldest.seq), (599, 0))

    async def test_unread_blocks_become_ordinary_blocks(self) -> None:
        url = self.redis().url
        log = await self.written(url)
        late = await self.opened(url, max_age_ms=600_000, nodes=())
        await self.until(lambda: not late._unread)
        self.assertEqual([each for each in late._headers if isinstance(each, UnreadBlock)], [])
        self.assertEqual([each for segment in late._segments for each in segment.blocks], late._headers)
        for segment in late._segments:
            of_blocks = segment.memory_bytes - segment.own_bytes
            self.assertEqual(of_blocks, sum(block.memory_bytes for block in segment.blocks))
        self.assertEqual((await self.said(late, with_events))[-200:], (await self.said(log, with_events))[-200:])

    async def test_its_size_is_limited(self) -> None:
        url = self.redis().url
        log = await self.written(url)
        whole = await self.opened(url, nodes=())
        late = await self.opened(url, max_bytes=40_000, nodes=())
        self.assertLess(sum(segment.memory_bytes for segment in self.beginning.segments), 40_000)
        self.assertGreater(late.oldest.seq, whole.oldest.seq + 100)
        self.assertEqual((late.head, whole.head), (log.head, log.head))


class OtherVersionsTests(SynchronousTestCase):
    def test_windows_with_fewer_and_more_types_keep_their_counts_and_positions(self) -> None:
        known = len(TYPES)
        stored, before = [], START
        for number, counts in enumerate(([1] * (known - 1), [2] * (known + 1), [3] * known), 1):
            stored.append(StoredEntry(before, number, number + 1, "origin", number, counts, b""))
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

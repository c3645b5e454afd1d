"""Several daemons with one log. They have the same windows, also when connections or Redis fail, or nodes move."""

import os
import re
import time

from twisted.internet.task import Clock

from tests.support.eventlog.drafts import PUBLISHER, draft, mark
from tests.support.eventlog.redis import OTHER, Logs, events_of, lose_newest, numbered_events, reactor, windows_of
from tests.support.tcp_proxy import Proxy
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.redis import reader as reader_module
from vizd.eventlog.redis import writer as writer_module
from vizd.eventlog.redis.connection import RedisError
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.pending import MAX_WAITING_BYTES, PROVISIONAL_SEQ
from vizd.eventlog.redis.scripts import STREAM
from vizd.eventlog.redis.startup import check_version
from vizd.eventlog.stall_detector import STALLED_AFTER_S
from vizd.eventlog.window import START, Window, WindowDraft
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facets


def running_clock() -> Clock:
    """Return a monotonic clock that the test advances. Like a real one, it does not start at 0."""
    clock = Clock()
    clock.advance(1_000.0)
    return clock


class SeveralDaemonsTests(Logs):
    """The content of the stream: its order, its limits, and entries that can't be read."""

    async def test_all_have_the_same_windows_in_the_same_order(self) -> None:
        url = self.redis().url
        logs = [await self.opened(url, nodes=(node,)) for node in (1, 2, 3)]
        for number in range(60):
            publisher = PublisherId(number % 3 + 1, "n", 1)
            logs[number % 3].append(numbered_events(number + 1, 2, publisher, 1_000 + number % 7))
            if number % 5 == 0:
                await self.moment()
        await self.until(lambda: all(log.head.seq == 60 for log in logs))
        first = windows_of(logs[0])
        starts = [start_ms for _, start_ms, *_ in first]
        self.assertEqual(starts, sorted(set(starts)))
        self.assertEqual(logs[0].head.total_events, 120)
        for log in logs[1:]:
            self.assertEqual(windows_of(log), first)
            self.assertEqual(log.epoch, logs[0].epoch)
        late = await self.opened(url, nodes=())
        self.assertEqual(windows_of(late), first)

    async def test_the_windows_of_a_tick_are_read_together(self) -> None:
        url = self.redis().url
        logs = [await self.opened(url, nodes=(node,)) for node in (1, 2)]
        reader = await self.opened(url, nodes=(), pace_s=1.0)
        # The number of windows in each iteration of the reactor. A 0 separates two iterations.
        turns: list[int] = []

        def hear(window: Window) -> None:
            if not turns or turns[-1] == 0:
                turns.append(0)
                reactor.callLater(0, turns.append, 0)
            turns[-1] += 1

        reader.listen(hear)
        first_tick = int(time.time())
        for number in range(50):
            for node, log in enumerate(logs, 1):
                log.append(numbered_events(number + 1, 1, PublisherId(node, "n", 1)))
            await logs[-1].flush()
        await self.until(lambda: reader.head.seq == 100)
        ticks = int(time.time()) - first_tick + 1
        self.assertLessEqual(len([count for count in turns if count]), ticks + 1, "and a read that was waiting")

    async def test_the_stream_is_trimmed_to_the_windows_that_are_kept(self) -> None:
        server = self.redis()
        log = await self.opened(server.url, max_bytes=60_000)
        for number in range(2_500):
            log.append(draft(50 * number, 3))
            if number % 50 == 0:
                await log.flush()
        await log.flush()
        self.assertTrue(log.is_trimmed_by_size)
        self.assertLess(int(server.ask("XLEN", STREAM)), 1_300)
        late = await self.opened(server.url, max_bytes=60_000)
        self.assertEqual(windows_of(late)[-3:], windows_of(log)[-3:])
        self.assertEqual(late.head, log.head)

    async def test_an_unreadable_window_is_treated_as_empty(self) -> None:
        server = self.redis()
        log = await self.opened(server.url)
        log.append(draft(0, 1))
        await log.flush()
        server.ask("XADD", STREAM, "*", "w", "1 2 1 50 60 61 other 1\n0 0 0 0 0 0 0 0\nnonsense")
        await self.until(lambda: log.head.seq == 2)
        self.assertEqual(len(self.flushLoggedErrors()), 0)
        self.assertEqual([len(fragments) for _, _, _, _, fragments, *_ in windows_of(log)], [1, 0])

    async def test_entries_that_are_no_windows_are_ignored(self) -> None:
        server = self.redis()
        log = await self.opened(server.url)
        log.append(numbered_events(1, 1))
        await log.flush()
        entry_id = server.ask("XADD", STREAM, "*", "w", "somebody else's").strip()
        await self.until(lambda: log._reader._point.entry_id == entry_id)
        log.append(numbered_events(2, 1))
        await log.flush()
        self.assertEqual(events_of(log), list(numbered_events(1, 2).fragments))
        late = await self.opened(server.url)
        self.assertEqual(windows_of(late), windows_of(log))

    async def test_a_late_daemon_starts_after_deleted_windows(self) -> None:
        server = self.redis()
        log = await self.opened(server.url)
        for number in range(5):
            log.append(numbered_events(number + 1, 1))
        await log.flush()
        lines = server.ask("XRANGE", STREAM, "-", "+").split("\n")
        entry_ids = [line for line in lines if re.fullmatch(r"\d{13}-\d+", line)]
        self.assertEqual(server.ask("XDEL", STREAM, entry_ids[2]), "1\n")
        late = await self.opened(server.url)
        self.assertEqual((late.oldest.seq, late.head), (3, log.head))
        self.assertEqual(events_of(late), list(numbered_events(4, 2).fragments))

    async def test_a_daemon_continues_at_the_head_if_the_whole_stream_is_deleted(self) -> None:
        server = self.redis()
        log = await self.opened(server.url)
        log.append(numbered_events(1, 3))
        await log.flush()
        await log.close()
        server.ask("DEL", STREAM)
        late = await self.opened(server.url)
        self.assertEqual((late.oldest, late.head), (log.head, log.head))
        late.append(numbered_events(4, 2))
        await late.flush()
        self.assertEqual((late.head.seq, events_of(late)), (2, list(numbered_events(4, 2).fragments)))

    async def test_an_unknown_answer_to_an_append_is_an_error(self) -> None:
        log = await self.opened(self.redis().url)
        self.patch(writer_module, "APPEND", "return {'maybe'}")
        log.append(numbered_events(1, 1))
        await log.flush()
        self.assertIn("unknown answer to an append: [b'maybe']", log.stall.reason)

    async def test_an_unknown_answer_to_a_check_of_the_position_is_an_error(self) -> None:
        log = await self.opened(self.redis().url)
        self.patch(reader_module, "CHECK_POSITION", "return {'maybe'}")
        with self.assertRaisesRegex(RedisError, "unknown answer to a check of the position"):
            await reader_module.check_position(log.command_connection(), log.epoch, "one", 0, reader_module.ReadPoint())

    async def test_while_redis_has_no_memory_left_windows_wait(self) -> None:
        server = self.redis()
        log = await self.opened(server.url)
        server.ask("CONFIG", "SET", "maxmemory", "1")
        log.append(numbered_events(1, 2))
        await self.until(lambda: log.stall is not None)
        self.assertIn("OOM", log.stall.reason)
        server.ask("CONFIG", "SET", "maxmemory", "0")
        await log.flush()
        await self.until(lambda: not log.waiting_count)
        self.assertEqual(events_of(log), list(numbered_events(1, 2).fragments))

    async def test_a_full_redis_deletes_the_oldest_windows(self) -> None:
        server = self.redis()
        log = await self.opened(server.url)
        server.ask("CONFIG", "SET", "maxmemory", "4mb")
        facet = Facets().facet_of(KINDS[0], (PUBLISHER.node,), None)
        for number in range(1_000):
            text = b'{"ts":1,"is":"%s"}' % os.urandom(5_000).hex().encode()
            log.append(WindowDraft(1_000 + 50 * number, 50, [facet], [text], [mark(number + 1)]))
            if number % 20 == 0:
                await log.flush()
        await log.flush()
        self.assertEqual((log.head.seq, log.waiting_count, log.stall), (1_000, 0, None))
        self.assertLess(int(server.ask("XLEN", STREAM)), 900)

    async def test_the_stream_is_trimmed_by_the_time_of_the_log(self) -> None:
        server = self.redis()
        log = await self.opened(server.url, max_age_ms=60_000)
        for minute in range(60):
            for _ in range(10):
                log.append(draft(60_000 * minute, 200))
            await log.flush()
            await self.until(lambda: not log.waiting_count)
        # The stream also has the older windows that a late daemon needs after its keyframe.
        self.assertLess(int(server.ask("XLEN", STREAM)), 100)
        late = await self.opened(server.url, max_age_ms=60_000)
        self.assertEqual(late.head, log.head)

    async def test_an_old_redis_is_refused_with_the_required_version(self) -> None:
        check_version(b"# Server\r\nredis_version:6.2.0\r\n")
        check_version(b"redis_version:7.4.1\r\n")
        with self.assertRaises(ValueError) as raised:
            check_version(b"# Server\r\nredis_version:6.0.16\r\n")
        self.assertEqual(str(raised.exception), "Redis 6.0 is too old: use 6.2 or newer")


class MovingNodeTests(Logs):
    """Nodes that move from one daemon to another."""

    async def test_a_window_is_stored_without_the_events_of_a_node_that_has_moved(self) -> None:
        url = self.redis().url
        here = await self.opened(url, nodes=(1, 2))
        there = await self.opened(url, nodes=())
        lost: list[int] = []
        here.nodes.claims.listen_lost(lost.append)
        here.append(numbered_events(1, 2))
        await here.flush()
        await there.nodes.claim(1)
        moved = numbered_events(3, 2)
        stayed = numbered_events(1, 3, OTHER)
        merged = WindowDraft(
            opened_ms=2_000,
            length_ms=50,
            facets=[*moved.facets, *stayed.facets],
            fragments=[*moved.fragments, *stayed.fragments],
            marks=[*moved.marks, *stayed.marks],
        )
        here.append(merged)
        await here.flush()
        self.assertEqual(lost, [1])
        self.assertEqual(events_of(here)[2:], list(stayed.fragments))
        self.assertEqual(windows_of(here)[1][5], list(stayed.marks))
        there.append(numbered_events(3, 2))
        await there.flush()
        await self.until(lambda: here.head == there.head)
        self.assertEqual(sorted(events_of(here)), sorted([*numbered_events(1, 4).fragments, *stayed.fragments]))
        self.assertEqual(windows_of(here), windows_of(there))

    async def test_after_a_claim_the_log_has_all_earlier_events_of_the_node(self) -> None:
        url = self.redis().url
        here = await self.opened(url)
        there = await self.opened(url, nodes=())
        for number in range(30):
            here.append(numbered_events(number + 1, 1))
        await here.flush()
        await there.nodes.claim(1)
        self.assertEqual(events_of(there), list(numbered_events(1, 30).fragments))

    async def test_a_window_of_another_daemon_shows_that_a_node_has_moved(self) -> None:
        url = self.redis().url
        here = await self.opened(url)
        there = await self.opened(url, nodes=())
        lost: list[int] = []
        here.nodes.claims.listen_lost(lost.append)
        await there.nodes.claim(1)
        there.append(numbered_events(1, 1))
        await self.until(lambda: lost == [1])
        self.assertNotIn(1, here.nodes.claims)
        await here.nodes.claim(1)
        here.append(numbered_events(2, 1))
        await here.flush()
        await self.until(lambda: 1 not in there.nodes.claims)
        self.assertEqual(events_of(here), list(numbered_events(1, 2).fragments))

    async def test_events_that_wait_while_a_node_moves_away_and_back_are_not_stored(self) -> None:
        server = self.redis()
        proxy = Proxy(server.port)
        self.addCleanup(proxy.close)
        here = await self.opened(f"redis://127.0.0.1:{proxy.port}")
        there = await self.opened(server.url, nodes=())
        proxy.stall(proxy.up)
        here.append(numbered_events(1, 2))
        await there.nodes.claim(1)
        there.append(numbered_events(1, 2))
        await there.flush()
        proxy.heal()
        await here.nodes.claim(1)
        here.append(numbered_events(3, 1))
        await here.flush()
        self.assertEqual(events_of(here), list(numbered_events(1, 3).fragments))

    async def test_the_mark_of_a_refused_publisher_needs_no_claim(self) -> None:
        log = await self.opened(self.redis().url, nodes=())
        refusal = PublisherMark(OTHER, 1, 0, refused=True)
        log.append(WindowDraft(0, 1, [], [], [refusal, *numbered_events(1, 0, OTHER).marks]))
        await log.flush()
        self.assertEqual(windows_of(log)[0][5], [refusal])

    async def test_nodes_of_a_daemon_that_has_died_are_taken_over_once(self) -> None:
        url = self.redis().url
        dead = await self.opened(url, nodes=(1, 2))
        dead.append(numbered_events(1, 1))
        dead.append(numbered_events(1, 1, OTHER))
        await dead.flush()
        clock = running_clock()
        heirs = [await self.opened(url, nodes=(), monotonic=clock.seconds) for _ in range(2)]
        for heir in heirs:
            heir.append(numbered_events(0, 0))
            await heir.flush()
        await self.listen(clock, heirs, 4.5)
        self.assertEqual(await heirs[0].adopt_orphans(), [])
        await self.listen(clock, heirs, 1.0)
        self.assertEqual(await heirs[0].adopt_orphans(), [PUBLISHER, OTHER])
        self.assertEqual(await heirs[1].adopt_orphans(), [], "they belong to the other daemon")
        dead.append(numbered_events(2, 1))
        await dead.flush()
        self.assertEqual(events_of(dead), [*numbered_events(1, 1).fragments, *numbered_events(1, 1, OTHER).fragments])

    async def test_a_node_whose_windows_were_trimmed_is_taken_over_too(self) -> None:
        url = self.redis().url
        clock = running_clock()
        await self.opened(url)  # It claims the node, and appends nothing.
        heir = await self.opened(url, nodes=(), monotonic=clock.seconds)
        await heir.nodes.read_owners([PUBLISHER])
        await self.listen(clock, [heir], 5.5)
        self.assertEqual(await heir.adopt_orphans(), [PUBLISHER])

    async def listen(self, clock: Clock, logs: list[RedisLog], duration_s: float) -> None:
        """Let this time pass while all logs read the stream."""
        for _ in range(int(duration_s / 0.5)):
            clock.advance(0.5)
            await self.until(lambda: all(log._reader.read_until_s == clock.seconds() for log in logs))

    async def test_a_paused_daemon_does_not_take_over_nodes_of_running_ones(self) -> None:
        url = self.redis().url
        clock = running_clock()
        paused = await self.opened(url, nodes=(), monotonic=clock.seconds)
        other = await self.opened(url, nodes=(1,))
        other.append(numbered_events(1, 1))
        await other.flush()
        await self.until(lambda: paused.head.seq == 1)
        await self.listen(clock, [paused], 0.5)
        clock.advance(7.0)
        self.assertEqual(await paused.adopt_orphans(), [], "it has not read yet what the other has appended")
        await self.until(lambda: paused._reader.read_until_s == clock.seconds())
        self.assertEqual(await paused.adopt_orphans(), [], "the other may have been paused, too")
        await self.listen(clock, [paused], 5.0)
        clock.advance(60.0)
        self.assertEqual(await paused.adopt_orphans(), [], "the other may have returned during this second pause")
        await self.listen(clock, [paused], 0.5)
        self.assertEqual(await paused.adopt_orphans(), [PUBLISHER])


class BrokenConnectionTests(Logs):
    """Connections that break after some bytes, or stop transferring."""

    async def test_a_window_is_stored_once_if_the_answer_is_lost(self) -> None:
        server = self.redis()
        proxy = Proxy(server.port)
        self.addCleanup(proxy.close)
        log = await self.opened(f"redis://127.0.0.1:{proxy.port}")
        seq = 0
        for after_bytes in (0, 1, 3, 17, 120, 700, 2_000):
            for way in (proxy.down, proxy.up):
                proxy.truncate(way, after_bytes)
                for _ in range(3):
                    log.append(numbered_events(seq + 1, 2))
                    seq += 2
                    await self.moment()
                await self.until(lambda: log.stall is not None or not log.waiting_count)
                proxy.heal()
                await self.until(lambda: not log.waiting_count)
        self.assertEqual(events_of(log), list(numbered_events(1, seq).fragments))
        other = await self.opened(server.url)
        self.assertEqual(windows_of(other), windows_of(log))

    async def test_while_redis_does_not_answer_windows_wait_up_to_a_limit(self) -> None:
        server = self.redis()
        proxy = Proxy(server.port)
        self.addCleanup(proxy.close)
        clock = running_clock()
        log = await self.opened(f"redis://127.0.0.1:{proxy.port}", monotonic=clock.seconds)
        log.append(numbered_events(1, 1))
        await log.flush()
        self.assertIsNone(log.stall)
        self.assertIsNone(log.waiting_window_after(log.head.seq))
        stalled: list[int] = []
        log.listen_stalled(lambda: stalled.append(log.waiting_count))
        proxy.stall(proxy.up, proxy.down)
        log.append(numbered_events(2, 1))
        clock.advance(STALLED_AFTER_S * 0.9)
        self.assertIsNone(log.stall)
        clock.advance(STALLED_AFTER_S * 0.2)
        self.assertIsNotNone(log.stall)
        log.append(numbered_events(3, 1))
        self.assertEqual(stalled[-1], 2)
        shown: list[Window] = []
        seq = log.head.seq
        while (window := log.waiting_window_after(seq)) is not None:
            shown.append(window)
            seq = window.seq
        second, third = numbered_events(2, 2).fragments
        self.assertEqual([list(window.fragments) for window in shown], [[second], [third]])
        self.assertGreater(shown[0].seq, PROVISIONAL_SEQ)
        megabyte_event = b'{"ts":1,"is":"%s"}' % (b"x" * 1_000_000)
        big = WindowDraft(0, 1, numbered_events(1, 1).facets * 60, [megabyte_event] * 60, [])
        self.assertTrue(log.can_append)
        log.append(big)
        log.append(big)
        self.assertFalse(log.can_append)
        self.assertGreater(log._writer.pending._size_bytes, MAX_WAITING_BYTES)
        proxy.heal()
        await self.until(lambda: log.can_append)
        self.assertEqual(log.late_through_seq, log.head.seq)


class RestartTests(Logs):
    """Redis is killed and started again."""

    async def test_with_its_data_the_log_continues_and_stores_waiting_windows_once(self) -> None:
        server = self.redis()
        log = await self.opened(server.url)
        other = await self.opened(server.url, nodes=(2,))
        ended: list[str] = []
        log.when_replaced.addCallback(ended.append)
        other.when_replaced.addCallback(ended.append)
        for turn in range(4):
            for number in range(10):
                log.append(numbered_events(turn * 20 + number + 1, 1))
                other.append(numbered_events(turn * 20 + number + 1, 1, OTHER))
                if number % 3 == 0:
                    await self.moment()
            server.kill()
            log.append(numbered_events(turn * 20 + 11, 10))
            other.append(numbered_events(turn * 20 + 11, 10, OTHER))
            await self.until(lambda: log.stall is not None and other.stall is not None)
            self.assertIn("redis", log.stall.reason.lower())
            server.start()
            await self.until(lambda: not log.waiting_count and not other.waiting_count and log.head == other.head)
            await self.until(lambda: log.stall is None and other.stall is None)
        for publisher in (PUBLISHER, OTHER):
            stored = [event for event in events_of(log) if b'"of":%d' % publisher.node in event]
            self.assertEqual(stored, list(numbered_events(1, 80, publisher).fragments))
        self.assertEqual(windows_of(log), windows_of(other))
        self.assertEqual(ended, [])

    async def test_without_its_data_all_daemons_are_told_of_a_new_log(self) -> None:
        self.KEEPS = False
        server = self.redis()
        logs = [await self.opened(server.url), await self.opened(server.url, nodes=())]
        ended: list[str] = []
        for log in logs:
            log.when_replaced.addCallback(ended.append)
        logs[0].append(numbered_events(1, 3))
        await logs[0].flush()
        server.kill()
        server.start()
        await self.until(lambda: len(ended) == 2)
        again = await self.opened(server.url)
        self.assertNotEqual(again.epoch, logs[0].epoch)
        self.assertEqual(again.head, START)

    async def test_without_its_newest_windows_the_rest_continues_with_another_epoch(self) -> None:
        server = self.redis()
        logs = [await self.opened(server.url), await self.opened(server.url, nodes=())]
        ended: list[str] = []
        for log in logs:
            log.when_replaced.addCallback(ended.append)
        for number in range(5):
            logs[0].append(numbered_events(number + 1, 1))
        await logs[0].flush()
        await self.until(lambda: logs[1].head == logs[0].head)
        lose_newest(server)
        await self.until(lambda: len(ended) == 2)
        again = await self.opened(server.url)
        self.assertNotEqual(again.epoch, logs[0].epoch)
        self.assertEqual(events_of(again), list(numbered_events(1, 4).fragments))
        self.assertEqual(again.head.seq, 4)

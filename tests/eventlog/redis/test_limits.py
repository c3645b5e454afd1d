"""Tests that a daemon can start from a keyframe after a limit has trimmed the stream."""

import random
import re

from twisted.internet.defer import ensureDeferred

from tests.support.eventlog.drafts import sized_draft
from tests.support.eventlog.redis import Logs, reactor
from tests.support.log_lines import logged
from vizd.eventlog.redis import base_log
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.reader import LogReplaced
from vizd.eventlog.redis.scripts import FOLDS, STREAM
from vizd.eventlog.redis.startup import StartingPoint, find_starting_point
from vizd.eventlog.redis.url import parse_address

HOUR_MS = 3_600_000
SMALL_CLIENT_BYTES = 64 << 10
"""Redis needs less than this for a connection whose buffers have their initial size."""


class LimitTests(Logs):
    KEEPS = False

    def setUp(self) -> None:
        self.server = self.redis()
        self.connector = Connector(parse_address(self.server.url), None, reactor)
        self.state = b"state"

    async def with_keyframe(self, max_bytes: int = 1 << 30) -> RedisLog:
        """Return a log that has just stored its first keyframe."""
        log = await self.opened(self.server.url, max_bytes=max_bytes, keyframe=lambda: [self.state])
        await self.append(log, 2, length_ms=60_000)
        await self.append(log, 5)
        await self.until(lambda: int(self.server.ask("HLEN", FOLDS)))
        return log

    async def append(self, log: RedisLog, count: int, size_bytes: int = 10, length_ms: int = 50) -> None:
        """Append windows one by one, so that the log can work between them."""
        for _ in range(count):
            log.append(sized_draft(log.head.end_ms or 0, 0, size_bytes, length_ms))
            await log.flush()

    async def starting_point(self) -> StartingPoint:
        connection = await self.connector.connect()
        try:
            return await find_starting_point(connection, 1 << 30)
        finally:
            await connection.close()

    async def finish_upload(self, log: RedisLog) -> None:
        """Wait while a keyframe is replaced. Making room for it can delete the windows of the previous one."""
        uploader = log._keyframe_uploader
        await self.until(lambda: not (uploader._is_busy or uploader._chosen or uploader.needs_keyframe_now(log.head)))

    def largest_client_bytes(self) -> int:
        sizes = re.findall(r"\btot-mem=(\d+)", self.server.ask("CLIENT", "LIST"))
        return max(map(int, sizes))

    async def limit_memory(self, log: RedisLog, free_bytes: int) -> None:
        """Set ``maxmemory`` so that Redis has ``free_bytes`` beside its data."""
        # The used memory includes the input buffer for a keyframe, which Redis frees a moment after the upload.
        await self.finish_upload(log)
        await self.until(lambda: self.largest_client_bytes() < SMALL_CLIENT_BYTES)
        memory = await log.command_connection().read_info("memory")
        self.server.ask("CONFIG", "SET", "maxmemory", str(int(memory["used_memory"]) + free_bytes))

    async def fill_redis(self, log: RedisLog) -> None:
        self.server.ask("CONFIG", "SET", "maxmemory", "1")
        await self.append(log, 1)
        self.assertIn("OOM", log.stall.reason)

    async def free_redis(self, log: RedisLog) -> None:
        self.server.ask("CONFIG", "SET", "maxmemory", "0")
        await self.until(lambda: not log.waiting_count)

    async def test_after_redis_was_full_a_new_keyframe_is_stored_at_once(self) -> None:
        log = await self.with_keyframe()
        await self.append(log, 300)
        await self.fill_redis(log)
        self.assertFalse((await self.starting_point()).parts, "the old keyframe is not used across the gap")
        self.state = b"new state"
        await self.free_redis(log)
        await self.append(log, 60)
        self.assertEqual(list((await self.starting_point()).pieces("state")), [b"new state"])

    async def test_a_keyframe_is_replaced_if_another_daemon_has_trimmed_its_windows(self) -> None:
        log = await self.with_keyframe()
        await self.append(log, 50)
        self.server.ask("XTRIM", STREAM, "MAXLEN", "30")
        await self.append(log, 60)
        self.assertTrue((await self.starting_point()).parts)

    async def test_a_small_redis_always_has_a_keyframe_even_if_room_must_be_made_for_it(self) -> None:
        self.state = random.Random(1).randbytes(800_000)
        log = await self.with_keyframe()
        await self.limit_memory(log, free_bytes=4_500_000)
        await self.append(log, 1_100, size_bytes=4_500)
        for _ in range(4):
            await self.append(log, 200, size_bytes=4_500)
            self.assertIsNone(log.stall)
            await self.finish_upload(log)
            self.assertTrue((await self.starting_point()).parts)

    async def test_a_keyframe_does_not_stall_a_redis_that_has_room_only_for_windows(self) -> None:
        self.state = random.Random(1).randbytes(900_000)
        log = await self.with_keyframe()
        await self.limit_memory(log, free_bytes=100_000)
        await self.append(log, 100, size_bytes=4_000)
        self.assertEqual((log.stall, log.waiting_count), (None, 0))

    async def test_a_keyframe_stays_if_deleting_it_would_not_end_the_stall(self) -> None:
        log = await self.with_keyframe()
        await self.fill_redis(log)
        self.assertTrue((await self.starting_point()).parts)

    async def test_a_keyframe_stays_if_another_client_has_filled_redis(self) -> None:
        self.state = random.Random(1).randbytes(900_000)
        log = await self.with_keyframe()
        self.server.ask("SETRANGE", "other", str(20 << 20), "x")
        await self.limit_memory(log, free_bytes=100_000)
        await self.append(log, 100, size_bytes=4_000)
        self.assertTrue((await self.starting_point()).parts)
        self.assertIn("OOM", log.stall.reason)

    async def test_the_limit_of_a_daemon_spares_the_windows_after_the_keyframe(self) -> None:
        self.patch(base_log, "MIN_KEPT_WINDOWS", 20)
        log = await self.with_keyframe(max_bytes=100_000)
        for _ in range(10):
            await self.append(log, 30, size_bytes=4_000)
            self.assertTrue((await self.starting_point()).parts)
        self.assertLess(int(self.server.ask("XLEN", STREAM)), 100)

    async def test_uploads_that_keep_failing_become_rare_and_do_not_hold_back_the_trimming(self) -> None:
        self.patch(base_log, "MIN_KEPT_WINDOWS", 20)
        log = await self.with_keyframe(max_bytes=100_000)
        self.server.ask("SET", FOLDS, "no hash")
        with logged() as lines:
            await self.append(log, 300, size_bytes=4_000, length_ms=1_000)
        failures = [text for _, text in lines if "can't store a keyframe" in text]
        self.assertIn(len(failures), range(5, 10))
        self.assertLess(int(self.server.ask("XLEN", STREAM)), 50)

    async def test_a_daemon_without_the_state_ends_when_another_one_stores_a_keyframe(self) -> None:
        log = await self.with_keyframe()
        await self.append(log, 300)
        await self.fill_redis(log)
        late = await self.opened(self.server.url, keyframe=lambda: [b"no state"], nodes=())
        reasons: list[str] = []
        late.when_replaced.addCallback(reasons.append)
        await self.free_redis(log)
        await self.append(late, 100)
        self.assertRegex("".join(reasons), "another daemon has stored a keyframe")
        self.assertEqual(list((await self.starting_point()).pieces("state")), [self.state])

    async def test_a_single_daemon_without_the_state_stores_a_keyframe_after_a_minute(self) -> None:
        log = await self.with_keyframe()
        await log.close()
        self.server.ask("XTRIM", STREAM, "MAXLEN", "2")
        late = await self.opened(self.server.url)
        await self.append(late, 58, length_ms=1_000)
        self.assertFalse((await self.starting_point()).parts)
        await self.append(late, 30, length_ms=1_000)
        self.assertTrue((await self.starting_point()).parts)
        self.assertNoResult(late.when_replaced)

    async def test_the_keyframe_of_a_deleted_stream_does_not_end_the_log(self) -> None:
        await (await self.with_keyframe()).close()
        self.server.ask("DEL", STREAM)
        late = await self.opened(self.server.url)
        await self.until(lambda: late._keyframe_uploader.foreign_seq)
        await self.append(late, 5)
        self.assertNoResult(late.when_replaced)

    async def test_it_warns_once_if_a_lost_keyframe_cannot_be_replaced(self) -> None:
        log = await self.with_keyframe()
        self.state = random.Random(1).randbytes(900_000)
        await self.limit_memory(log, free_bytes=400_000)
        self.server.ask("XTRIM", STREAM, "MAXLEN", "2")
        with logged() as lines:
            await self.append(log, 60, length_ms=1_000)
        first, *later = [level.name for level, text in lines if "can't store a keyframe" in text]
        self.assertEqual((first, set(later)), ("warn", {"info"}))

    async def test_a_start_that_trimming_overtakes_does_not_continue_across_the_gap(self) -> None:
        log = await self.with_keyframe()
        await self.append(log, 200)
        await log.close()
        start = await self.starting_point()
        late = RedisLog(self.connector, start, "late", HOUR_MS, 1 << 30, reactor, parts=lambda whole: [])
        self.addCleanup(late.close)
        late.listen(lambda window: window.seq == 10 and self.server.ask("XTRIM", STREAM, "MAXLEN", "20"))
        await self.assertFailure(ensureDeferred(late.catch_up()), LogReplaced)

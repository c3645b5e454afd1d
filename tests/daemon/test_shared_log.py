"""What a daemon restores that starts late, from a log that other daemons have written."""

import time
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import ensureDeferred
from twisted.internet.task import deferLater
from twisted.internet.threads import deferToThread
from twisted.logger import LogLevel
from twisted.trial.unittest import TestCase

from tests.support.events.decoded import fsyncs, window_event
from tests.support.folds.state_model import view_contents
from tests.support.log_lines import logged
from tests.support.processes.redis_server import RedisServer
from vizd.client.publisher import Publisher as Client
from vizd.config.reading import read_config
from vizd.daemon import shared_log as shared_module
from vizd.daemon.log_service import known_publishers
from vizd.daemon.shared_log import SharedLog, open_shared_log
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.redis import keyframe_schedule, startup
from vizd.eventlog.redis.scripts import KEYFRAMES
from vizd.eventlog.window import WindowDraft
from vizd.service import Vizd

START_MS = 1_700_000_000_000
NODE = PublisherId(1, "one", 7)


class LateTests(TestCase):
    """The log keeps two minutes, and was written for ten."""

    timeout = 120

    def setUp(self) -> None:
        self.server = RedisServer(keeps=False)
        self.addCleanup(self.server.close)

    async def opened(self, minutes: str = "2") -> SharedLog:
        config = read_config({"redis-url": self.server.url, "buffer-minutes": minutes, "coalesce-ms": "10"}, {})
        shared = await open_shared_log(config, reactor)
        self.addCleanup(shared.log.close)
        return shared

    async def written(self, minutes: str = "2") -> SharedLog:
        """Write a log with an election in the beginning and few events in the next ten minutes."""
        shared = await self.opened(minutes)
        await shared.log.nodes.claim(1)
        seq = 0
        for second in range(600):
            events: list[Any] = fsyncs(2, first=second)
            if second == 1:
                events += [
                    window_event("Raft.LeaderElected", shard=4, term=9, node=1),
                    window_event("Swim.Suspect", node=2),
                ]
            seq += len(events)
            connected = True if second == 0 else None
            mark = PublisherMark(NODE, seq - len(events) + 1, seq, events=len(events), connected=connected)
            facets, fragments = zip(*events, strict=True)
            shared.log.append(WindowDraft(START_MS + 1_000 * second, 1_000, list(facets), list(fragments), [mark]))
            if second % 20 == 0:
                await shared.log.flush()
        await shared.log.flush()
        return shared

    async def test_it_restores_the_state_from_before_the_oldest_window(self) -> None:
        first = await self.written()
        late = await self.opened()
        self.assertGreater(late.log.oldest.seq, 100)
        self.assertEqual(late.log.head, first.log.head)
        self.assertEqual(view_contents(late.folds.projection.view()), view_contents(first.folds.projection.view()))
        self.assertIn("LeaderElected", repr(view_contents(late.folds.projection.view())))
        self.assertEqual([known.restate for known in known_publishers(late.folds.publishers)], [False])
        self.assertEqual(dict(late.folds.publishers), dict(first.folds.publishers))
        self.assertEqual(
            [each.fields(str) for each in late.folds.insight.open_findings()],
            [each.fields(str) for each in first.folds.insight.open_findings()],
        )
        oldest_ms = max(each.folds.coverage.oldest_ms or 0 for each in (first, late))
        self.assertLess(oldest_ms, START_MS + 540_000)

    async def test_it_waits_while_redis_is_too_old(self) -> None:
        self.patch(shared_module, "RETRY_S", 0.001)
        too_old = self.patch(startup, "MIN_VERSION", (99, 0))
        with logged() as lines:
            opening = ensureDeferred(self.opened())
            while not any("trying again" in text for _, text in lines):
                await deferLater(reactor, 0.01)
        self.assertNoResult(opening)
        too_old.restore()
        await opening
        self.assertRegex(
            " ".join(text for _, text in lines), "can't read the log in Redis, trying again: .* is too old"
        )

    async def test_the_first_windows_after_a_long_stop_do_not_trim_the_newest_keyframe(self) -> None:
        self.patch(keyframe_schedule, "BYTES_PER_S", 1)  # Five minutes between keyframes, as with a large cluster.
        await (await self.written("60")).log.close()
        first = await self.opened("60")
        for second in (86_400, 86_401):
            first.log.append(WindowDraft(START_MS + 1_000 * second, 1_000, [], [], []))
            await first.log.flush()
        late = await self.opened("60")
        self.assertIn("LeaderElected", repr(view_contents(late.folds.projection.view())))

    async def test_an_error_while_reading_is_logged_and_not_reported_as_another_log(self) -> None:
        self.server.ask("ACL", "SETUSER", "default", "-hmget")
        with logged() as lines:
            shared = await self.opened()
            self.server.ask("ACL", "SETUSER", "default", "+hmget")
            reason = await shared.replaced
        texts = "\n".join(text for _, text in lines)
        self.assertRegex(texts, "can't read the log in Redis, starting without it: .*(permissions|can't run)")
        self.assertNotIn("another log", texts)
        self.assertEqual(reason, "Redis answers, but this daemon has started without its log")

    async def write_without_keyframe(self) -> None:
        """Leave a trimmed log without a keyframe, and no daemon that could store one."""
        await (await self.written()).log.close()
        self.server.ask("DEL", KEYFRAMES)
        self.server.ask("XTRIM", "{norikv-vizd}:stream", "MAXLEN", "50")

    async def test_without_a_keyframe_it_warns_once_and_a_node_has_to_restate_once(self) -> None:
        await self.write_without_keyframe()
        with logged() as lines:
            late = await self.opened()
        [warning] = [text for level, text in lines if level == LogLevel.warn]
        self.assertRegex(warning, "no usable keyframe.* up to 550 .*silences")
        [known] = known_publishers(late.folds.publishers)
        self.assertTrue(known.restate)

        await late.log.nodes.claim(1)
        seq = known.stored_through + 1
        facet, fragment = window_event("Raft.LeaderElected", shard=4, term=9, node=1)
        mark = PublisherMark(NODE, seq, seq, events=1, restated=True)
        late.log.append(WindowDraft(START_MS + 600_000, 50, [facet], [fragment], [mark]))
        await late.log.flush()
        [known] = known_publishers(late.folds.publishers)
        self.assertFalse(known.restate)

    async def test_without_a_keyframe_the_state_is_truncated(self) -> None:
        await self.write_without_keyframe()
        late = await self.opened()
        self.assertTrue(late.folds.projection.view().truncated)
        self.assertNotIn("LeaderElected", repr(view_contents(late.folds.projection.view())))


class WrongClockTests(TestCase):
    """A daemon whose clock is an hour behind the clock of Redis, which is right."""

    timeout = 120

    async def test_clock_differences_of_nodes_refer_to_the_time_of_the_log(self) -> None:
        server = RedisServer(keeps=False)
        self.addCleanup(server.close)
        options = {"redis-url": server.url, "port": "0", "grpc-port": "0", "interface": "127.0.0.1"}
        config = read_config(options, {})
        shared = await open_shared_log(config, reactor)
        daemon = Vizd(config, reactor, wall_ms=lambda: time.time_ns() // 1_000_000 - 3_600_000, shared=shared)
        daemon.startService()
        self.addCleanup(daemon.stopService)
        start_s = time.monotonic()
        node = Client(f"127.0.0.1:{daemon.grpc_port}", 1, "one")
        node.start()
        self.addCleanup(deferToThread, node.close, 0)
        streams = daemon.status.registry.streams
        while not streams or streams[1].known.skew_ms is None:
            await deferLater(reactor, 0.01)
        longest_transfer_ms = (time.monotonic() - start_s) * 1_000  # The difference includes that of a message.
        self.assertLess(abs(streams[1].known.skew_ms), longest_transfer_ms + 1_000)

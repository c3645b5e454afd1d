"""A log in Redis in which a newer version stores events of kinds that this one does not know."""

from twisted.logger import capturedLogs

from tests.support.eventlog.contract import LogContract, with_events
from tests.support.eventlog.drafts import NewerFacet, mark
from tests.support.eventlog.redis import Logs
from tests.support.events.decoded import window_event
from vizd.eventlog.redis import unread_blocks
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.unread_blocks import UnreadBlock
from vizd.eventlog.window import START, WindowDraft

WINDOWS = 200
WINDOW_MS = 2_000


class UnknownKindTests(Logs):
    read_all = LogContract.read_all

    async def store_as_newer_version(self, log: RedisLog) -> list[bytes]:
        """Store windows with an unknown and a known event each. Return the known events."""
        known_events = []
        for number in range(WINDOWS):
            facet, event = window_event("Wal.Fsync", node=1, ms=number)
            facets = [NewerFacet(facet.kind, (1,), 8), facet]
            events = [event.replace(b"Fsync", b"Newer"), event]
            log.append(WindowDraft(WINDOW_MS * number, WINDOW_MS, facets, events, [mark(2 * number + 2, 2)]))
            known_events.append(event)
            if number % 10 == 0:
                await log.flush()
                await self.moment()
        await log.flush()
        return known_events

    async def test_a_running_and_a_new_daemon_skip_only_these_events(self) -> None:
        self.patch(unread_blocks, "BLOCK_EVENTS", 30)
        url = self.redis().url
        running = await self.opened(url, nodes=())
        newer = await self.opened(url, keyframe=lambda: [b"state"])
        with capturedLogs() as lines:
            known_events = await self.store_as_newer_version(newer)
            await self.until(lambda: running.head == newer.head)
            late = await self.opened(url, nodes=())
            self.assertTrue(any(isinstance(header, UnreadBlock) for header in late._headers))
            for log in (running, late):
                gaps, windows = await self.read_all(log, START, wanted=with_events)
                self.assertEqual(gaps, [])
                self.assertEqual([event for window in windows for event in window.fragments], known_events)
                self.assertEqual((log.head, windows[-1].position), (newer.head, newer.head))
        self.assertEqual([line for line in lines if line["log_level"].name == "error"], [])

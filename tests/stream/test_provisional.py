"""Provisional batches: windows that wait to be stored are sent, and are sent again when they are stored."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import HeldWorker, InlineWorker
from tests.support.eventlog.redis import Logs
from tests.support.events.decoded import draft, followed, fsyncs
from tests.support.stream.budget_case import heats, swims
from tests.support.stream.conversation import Conversation, Listener, now
from tests.support.stream.groups import serve_groups
from tests.support.tcp_proxy import Proxy
from vizd.eventlog.disk.log import DiskLog
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.source import ConflationSource
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import FrameCache
from vizd.stream.groups import ClientGroups


def times(messages: list[dict[str, Any]]) -> list[int]:
    """Return the ``ts`` of all events."""
    return [event["ts"] for each in messages if each["type"] == "batch" for event in each["data"]["events"]]


class ProvisionalCase(SynchronousTestCase):
    """A log whose disk writes nothing until ``store`` is called."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.lane = HeldWorker()
        self.log = DiskLog(
            Path(self.mktemp()), "here", 3_600_000, 1 << 30, self.clock, tuple, monotonic=self.clock.seconds
        )
        self.log._start(self.lane, [InlineWorker()])
        self.projection = followed(self.log)
        self.frames = FrameCache(self.log.epoch)
        self.streams = ConflatedStreams(
            ConflationSource(self.log, self.frames, self.projection.view, self.projection.are_newest)
        )
        self.made = 0

    def tearDown(self) -> None:
        self.store()
        now(self.log.close())

    def store(self) -> None:
        """Store all waiting windows."""
        while self.lane.jobs:
            self.lane.go()

    def window(self, seconds: float = 0.5) -> None:
        """Append a window with a transition whose ``ts`` is its number, from 1, and let ``seconds`` pass."""
        self.log.append(draft(1_000_000 + int(self.clock.seconds() * 1000), swims(1, self.made), int(seconds * 1000)))
        self.made += 1
        self.clock.advance(seconds)

    def windows(self, count: int, seconds: float = 0.5) -> None:
        for _ in range(count):
            self.window(seconds)

    def client(self, **wish: Any) -> Conversation:
        return Conversation(self.log, frames=self.frames, streams=self.streams, projection=self.projection, **wish)

    def hear(self, client: Conversation) -> list[dict[str, Any]]:
        client.now_ms = self.clock.seconds() * 1000
        return client.hear_all()


class LiveTests(ProvisionalCase):
    def check(self, client: Conversation) -> None:
        """Check that waiting windows are sent once without a position, and once with one when they are stored."""
        self.windows(4)
        shown = self.hear(client)
        self.assertEqual(times(shown), [1, 2, 3, 4])
        for each in shown:
            self.assertIs(each["provisional"], True)
            self.assertNotIn("position", each)
        self.window()
        self.assertEqual(times(self.hear(client)), [5], "each provisional event is sent once")
        self.assertEqual(self.hear(client), [])
        self.store()
        stored = self.hear(client)
        self.assertEqual(times(stored), [1, 2, 3, 4, 5])
        for each in stored:
            self.assertNotIn("provisional", each)
            self.assertIn("position", each)
        self.window()
        self.assertEqual(self.hear(client), [], "the log does not stall any more")
        self.store()
        self.assertEqual(times(self.hear(client)), [6])

    def test_provisional_events_are_sent_again_with_a_position_when_they_are_stored(self) -> None:
        for encoder in (JSON, MESSAGEPACK):
            self.made = 0
            self.check(self.client(encoder=encoder))

    def test_provisional_events_are_sent_to_a_client_with_a_budget_too(self) -> None:
        client = self.client(max_kbps=1_000)
        self.hear(client)
        self.check(client)

    def test_any_other_client_learns_of_the_stall_and_receives_each_event_once(self) -> None:
        for max_kbps in (None, 1_000):
            self.made = 0
            # Equal clients share their work, but not these two.
            asking, client = (self.client(max_kbps=max_kbps, provisional=wish) for wish in (True, False))
            self.hear(asking)
            self.hear(client)
            self.windows(4)
            self.assertEqual(times(self.hear(asking)), [1, 2, 3, 4])
            [began] = self.hear(client)
            self.assertEqual((began["type"], began["open"], bool(began["reason"])), ("log_stall", True, True))
            self.store()
            ended, *stored = self.hear(client)
            self.assertEqual((ended, times(stored)), ({"type": "log_stall", "open": False}, [1, 2, 3, 4]))

    def test_the_filter_applies(self) -> None:
        client = self.client(by=Filter.of(["Wal"]))
        self.windows(3)
        self.log.append(draft(2_000_000, fsyncs(2, 1, 7)))
        self.assertEqual([each["data"]["summary"]["wal_count"] for each in self.hear(client)], [2])

    def test_a_paused_client_receives_no_provisional_batches_and_can_catch_up_later(self) -> None:
        client = self.client()
        client.tell(type="pause")
        self.windows(4)
        self.assertEqual(self.hear(client), [])
        self.store()
        client.tell(type="resume", catch_up=True)
        self.assertEqual(times(self.hear(client)), [1, 2, 3, 4])

    def test_a_client_that_connects_during_a_stall_receives_all_waiting_windows(self) -> None:
        self.windows(4)
        self.assertEqual(times(self.hear(self.client())), [1, 2, 3, 4])

    def test_a_slow_disk_does_not_count_as_lag_of_a_client(self) -> None:
        client = self.client(max_lag_ms=2_000)
        self.windows(60, seconds=1.0)
        self.assertEqual(times(self.hear(client)), list(range(1, 61)))
        self.store()
        stored = self.hear(client)
        self.assertEqual({each["type"] for each in stored}, {"batch"})
        self.assertEqual(times(stored), list(range(1, 61)))

    def position_times_s(self, seconds: int, is_stalled: Callable[[int], bool]) -> list[int]:
        """Append a window each second. Return when a client whose filter matches nothing has received a position."""
        client = self.client(by=Filter.of(["Wal"]))
        times_s = []
        for second in range(1, seconds + 1):
            self.window(seconds=1.0)
            if not is_stalled(second):
                self.store()
            messages = self.hear(client)
            times_s += [second for message in messages if message["type"] == "position"]
        return times_s

    def test_a_position_is_sent_every_five_seconds_although_the_log_stalls_half_of_the_time(self) -> None:
        times_s = self.position_times_s(30, is_stalled=lambda second: second % 6 < 3)
        self.assertEqual(times_s, [5, 10, 15, 20, 25, 30])

    def test_a_long_stall_delays_the_next_position_until_the_log_grows(self) -> None:
        times_s = self.position_times_s(25, is_stalled=lambda second: 3 <= second < 17)
        self.assertEqual(times_s, [5, 17, 22])

    def test_equal_clients_receive_one_frame(self) -> None:
        audiences = ClientGroups()
        early = [Listener(audiences, self.log, frames=self.frames) for _ in range(2)]
        self.assertTrue(all(each.sit_down() for each in early))
        self.windows(4)
        serve_groups(audiences, self.clock.seconds() * 1000)
        self.assertEqual([times(each.heard) for each in early], [[1, 2, 3, 4]] * 2)
        self.assertEqual(len({id(frame) for each in early for frame in each.given}), 1)
        late = Listener(audiences, self.log, frames=self.frames)
        self.assertTrue(late.sit_down())
        self.assertEqual(times(late.alone), [1, 2, 3, 4], "alone, and then it is at the position of the others")
        self.window()
        serve_groups(audiences, self.clock.seconds() * 1000)
        self.assertEqual(times(late.heard), [5])
        early[0].session.leave_group()
        self.assertEqual(self.hear(early[0]), [], "it does not receive the provisional event again")


class BudgetTests(ProvisionalCase):
    def test_provisional_gauges_are_limited_by_the_budget_and_all_are_counted_when_stored(self) -> None:
        client = self.client(max_kbps=20)
        self.hear(client)
        heard: list[dict[str, Any]] = []
        for number in range(8):
            self.log.append(draft(1_000_000 + 500 * number, heats(range(100)), 500))
            self.clock.advance(0.5)
            heard += self.hear(client)
        self.assertTrue(heard)
        self.assertTrue(all(each["provisional"] for each in heard))
        self.assertLess(sum(each["sent"] for each in heard), 800)
        self.store()
        stored: list[dict[str, Any]] = []
        for _ in range(200):
            self.clock.advance(0.1)
            stored += [each for each in self.hear(client) if each["type"] == "batch"]
        self.assertFalse(any("provisional" in each for each in stored))
        self.assertEqual(sum(each["of"] for each in stored), 800)

    def test_events_from_before_a_stall_are_counted_although_the_filter_changes_during_it(self) -> None:
        client = self.client(max_kbps=4)
        self.hear(client)
        self.log.append(draft(999_000, heats(range(100))))
        self.store()
        self.windows(4)
        self.assertEqual({each.get("provisional") for each in self.hear(client)}, {True})
        client.tell(type="filter", types=["heat"])
        self.assertEqual(sum(each["of"] for each in self.hear(client)), 100)

    def test_a_client_that_joins_during_a_stall_receives_later_windows_and_counts_all(self) -> None:
        self.hear(self.client(max_kbps=1_000))
        self.windows(4)
        late = self.client(max_kbps=1_000)
        self.assertEqual(self.hear(late), [], "earlier provisional batches of the stream are not sent again")
        self.window()
        self.assertEqual(times(self.hear(late)), [5])
        self.store()
        stored = self.hear(late)
        self.assertEqual(sum(each["of"] for each in stored), 5)


class SharedLogTests(Logs):
    """Windows that wait for Redis have no place in the log yet."""

    async def test_a_client_that_connects_after_a_stall_shares_frames_with_earlier_clients(self) -> None:
        server = self.redis()
        log = await self.opened(server.url, nodes=())
        frames, audiences = FrameCache(log.epoch), ClientGroups()
        early = Listener(audiences, log, frames=frames)
        self.assertTrue(early.sit_down())
        server.kill()
        await self.until(lambda: log.stall is not None)
        log.append(draft(1_000, swims(1, 0)))
        serve_groups(audiences, 0)
        self.assertEqual(times(early.heard), [1])
        server.start()
        await log.flush()
        await self.until(lambda: not log.waiting_count)
        serve_groups(audiences, 50)
        self.assertEqual(times(early.heard), [1, 1])
        late = Listener(audiences, log, frames=frames)
        self.assertTrue(late.sit_down())
        log.append(draft(2_000, swims(1, 1)))
        await log.flush()
        serve_groups(audiences, 100)
        self.assertIs(early.given[-1], late.given[-1])

    async def test_a_slow_connection_to_redis_does_not_count_as_lag_of_a_client(self) -> None:
        server = self.redis()
        proxy = Proxy(server.port)
        self.addCleanup(proxy.close)
        other = await self.opened(server.url, nodes=())
        log = await self.opened(f"redis://127.0.0.1:{proxy.port}", nodes=())
        client = Conversation(log, frames=FrameCache(log.epoch), max_lag_ms=2_000)
        client.hear_all()
        proxy.stall(proxy.down)
        cut_s = time.monotonic()
        for second in range(60):
            other.append(draft(1_000 * second, swims(1, second)))
        await self.until(lambda: time.monotonic() - cut_s > 1.2)
        proxy.heal()
        await self.until(lambda: log.head.seq == 60)
        heard = client.hear_all()
        self.assertEqual({each["type"] for each in heard}, {"batch"})
        self.assertEqual(times(heard), list(range(1, 61)))

"""Tests of ``vizd.web.open_ranges``, with the coalescer, a log and the readers, on a simulated clock."""

import json
import random
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from twisted.internet.defer import Deferred, ensureDeferred
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import SynchronousTestCase

from tests.support.coalescer import some_coalescer
from tests.support.eventlog.disk import InlineWorker
from tests.support.eventlog.drafts import mark
from tests.support.events.decoded import followed, fsyncs, memory_log
from tests.support.processes.bad_network import numbers
from tests.support.search import SEARCH
from tests.support.web.fake_sockets import FakeSocketClient
from tests.support.web.memory_http import Browser
from tests.support.web.parts import stream_parts_of
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder
from vizd.ingest.inbox import Inbox
from vizd.web.endpoints.history import HistoryEndpoint
from vizd.web.open_ranges import MAX_LONG_WAITS, STORE_TIMEOUT_S
from vizd.web.site import Root

START_MS = 1_765_000_000_000
HOUR_MS = 3_600_000


class SlowDisk(InlineWorker):
    """A writer thread whose jobs take the simulated time that ``delay_s`` returns."""

    def __init__(self, clock: Clock, delay_s: Callable[[], float]) -> None:
        self._clock = clock
        self.delay_s = delay_s

    def run[T](self, job: Callable[[], T]) -> Deferred[T]:
        return deferLater(self._clock, self.delay_s(), job)


class Stream:
    """The stream of a daemon from its inbox to its clients.

    :ivar step_ms: is added to the wall clock.
    :ivar published: the number of events, which have consecutive numbers.
    """

    def __init__(self, coalesce_ms: int = 50, directory: Path | None = None) -> None:
        """:param directory: for a log on ``disk``; ``None``: the log is in memory."""
        self.clock = Clock()
        self.step_ms = 0
        self.published = 0
        self.disk = SlowDisk(self.clock, lambda: 0)
        self.log: Any = memory_log()
        if directory is not None:
            self.log = DiskLog(directory, "here", HOUR_MS, 1 << 30, self.clock, tuple, monotonic=self.clock.seconds)
            self.log._start(self.disk, [InlineWorker()])
        self.inbox = Inbox()
        builder = WindowBuilder(self.log, START_MS, 0)
        self.coalescer = some_coalescer(self.inbox, builder, coalesce_ms, self.clock, self.now_ms, sleeps=True)
        self.around = stream_parts_of(
            self.log,
            followed(self.log),
            has_findings=False,
            reactor=self.clock,
            monotonic=self.clock.seconds,
            wall_ms=self.now_ms,
            max_clients=10,
            coalesce_ms=coalesce_ms,
            request_missing_windows=self.coalescer.request_missing_windows,
        )
        self._root = Root(self.around.admission)
        self._root.add_endpoint("/api/history", HistoryEndpoint(self.around))
        self.coalescer.startService()

    def close(self) -> None:
        self.coalescer.stopService()
        closing = ensureDeferred(self.log.close())
        while not closing.called:
            self.clock.advance(1)

    def now_ms(self) -> int:
        return START_MS + round(self.clock.seconds() * 1000) + self.step_ms

    def pass_ms(self, duration_ms: float) -> None:
        """Run each timer at its own time."""
        end_s = self.clock.seconds() + duration_ms / 1000
        while calls := [call.getTime() for call in self.clock.getDelayedCalls() if call.getTime() <= end_s]:
            self.clock.rightNow = max(min(calls), self.clock.seconds())
            self.clock.advance(0)
        self.clock.rightNow = end_s

    def publish(self) -> None:
        [(facet, fragment)] = fsyncs(1, first=self.published)
        self.published += 1
        self.inbox.append_message(ReceivedMessage(mark(self.published, 1), [facet], [fragment], len(fragment)))

    def ask(self, query: str, **headers: str) -> Browser:
        browser = Browser(self._root, self.clock)
        browser.ask(f"/api/history?{query}", **headers)
        self.pass_ms(0)
        return browser

    def client(self) -> FakeSocketClient:
        client = FakeSocketClient(self)
        client.heard()
        return client


def is_answered(browser: Browser) -> bool:
    return bool(browser.transport.value())


def answered_numbers(browser: Browser) -> list[int]:
    return [number for batch in browser.heard().json["batches"] for number in numbers(batch["events"])]


def gaps_of(answer: dict[str, Any]) -> list[tuple[str, int, int]]:
    """Return the reason of each gap, and its times since the start."""
    return [(gap["reason"], gap["from_ms"] - START_MS, gap["to_ms"] - START_MS) for gap in answer["gaps"]]


def numbers_and_gaps(browser: Browser) -> tuple[list[int], list[tuple[str, int, int]]]:
    answer = browser.heard().json
    return [number for batch in answer["batches"] for number in numbers(batch["events"])], gaps_of(answer)


def history_numbers(messages: list[dict[str, Any]]) -> list[int]:
    batches = [message for message in messages if message["type"] == "batch" and message.get("history")]
    return [number for batch in batches for number in numbers(batch["data"]["events"])]


class StreamCase(SynchronousTestCase):
    def stream(self, coalesce_ms: int = 50, *, is_on_disk: bool = False) -> Stream:
        stream = Stream(coalesce_ms, Path(self.mktemp()) if is_on_disk else None)
        self.addCleanup(stream.close)
        return stream

    def with_open_window(self, *, is_on_disk: bool = False) -> Stream:
        """Return a stream 70 ms after its start. Event 0 is in the first window, and event 1 in the open one."""
        stream = self.stream(is_on_disk=is_on_disk)
        stream.publish()
        stream.pass_ms(70)
        stream.publish()
        return stream


class HttpTests(StreamCase):
    def test_a_range_until_now_waits_for_the_open_window(self) -> None:
        stream = self.with_open_window()
        browser = stream.ask(f"to={stream.now_ms()}")
        stream.pass_ms(29)
        self.assertFalse(is_answered(browser))
        stream.pass_ms(2)
        self.assertEqual(answered_numbers(browser), [0, 1])

    def test_limit_last_and_other_formats_see_the_open_window(self) -> None:
        stream = self.with_open_window()
        until_now = f"to={stream.now_ms()}"
        limited = stream.ask(f"{until_now}&limit=1")
        newest = stream.ask(f"{until_now}&last=1")
        lines = stream.ask(until_now, Accept="application/x-ndjson")
        stream.pass_ms(50)
        self.assertEqual(limited.heard().json["next_from"], START_MS + 50)
        self.assertEqual(answered_numbers(newest), [1])
        self.assertEqual(json.loads(lines.heard().body.splitlines()[-1])["total_events"], 2)

    def test_a_range_that_ends_5_s_ahead_waits_and_has_no_gap(self) -> None:
        stream = self.with_open_window()
        browser = stream.ask(f"to={stream.now_ms() + 5_000}")
        stream.pass_ms(4_999)
        stream.publish()
        self.assertFalse(is_answered(browser))
        stream.pass_ms(32)
        self.assertEqual(numbers_and_gaps(browser), ([0, 1, 2], []))

    def test_a_range_that_ends_up_to_a_day_ahead_is_answered_at_once_with_a_gap(self) -> None:
        stream = self.with_open_window()
        for ahead_ms in (5_001, 24 * HOUR_MS):
            browser = stream.ask(f"to={stream.now_ms() + ahead_ms}")
            self.assertEqual(numbers_and_gaps(browser), ([0], [("pending", 50, 70 + ahead_ms)]))

    def test_a_range_in_the_future_is_pending_as_a_whole(self) -> None:
        browser = self.with_open_window().ask(f"from={START_MS + 9_000}&to={START_MS + 10_000}&last=1")
        self.assertEqual(numbers_and_gaps(browser), ([], [("pending", 9_000, 10_000)]))

    def test_only_the_last_answer_with_a_limit_has_the_pending_gap(self) -> None:
        stream = self.with_open_window()
        stream.pass_ms(31)
        stream.publish()
        query = f"to={START_MS + 60_000}&limit=1"
        self.assertEqual(numbers_and_gaps(stream.ask(query)), ([0], []))
        last_answer = stream.ask(f"{query}&from={START_MS + 50}")
        self.assertEqual(numbers_and_gaps(last_answer), ([1], [("pending", 100, 60_000)]))

    def test_the_pending_gap_is_the_last_line_before_the_totals(self) -> None:
        browser = self.with_open_window().ask(f"to={START_MS + 60_000}", Accept="application/x-ndjson")
        _batch, gap, _totals = map(json.loads, browser.heard().body.splitlines())
        self.assertEqual(gap["gap"]["reason"], "pending")

    def test_too_many_requests_for_the_future_get_a_gap_and_the_present_still_waits(self) -> None:
        stream = self.with_open_window()
        ahead = f"to={stream.now_ms() + 1_000}"
        waiting = [stream.ask(ahead) for _ in range(MAX_LONG_WAITS)]
        self.assertEqual(numbers_and_gaps(stream.ask(ahead)), ([0], [("pending", 50, 1_070)]))
        present = stream.ask(f"to={stream.now_ms()}")
        self.assertFalse(any(map(is_answered, [*waiting, present])))
        stream.pass_ms(1_100)
        self.assertEqual(numbers_and_gaps(present), ([0, 1], []))
        self.assertFalse(is_answered(stream.ask(f"to={stream.now_ms() + 1_000}")))

    def test_waiting_requests_leave_connections_free_and_half_of_them_in_a_stall(self) -> None:
        stream = Stream(directory=Path(self.mktemp()))
        self.addCleanup(stream.close)
        stream.disk.delay_s = lambda: 60
        stream.publish()
        stream.pass_ms(70)

        def count_waiting() -> int:
            browsers = [stream.ask(f"to={stream.now_ms()}") for _ in range(270)]
            _, gaps = numbers_and_gaps(browsers.pop())
            self.assertEqual([reason for reason, *_ in gaps], ["pending"])
            return sum(not is_answered(browser) for browser in browsers)

        # The limit of connections is 266.
        self.assertEqual(count_waiting(), 250)
        stream.pass_ms(3_000)
        self.assertEqual(count_waiting(), MAX_LONG_WAITS)

    def test_a_stop_with_a_shared_log_ends_only_the_waits_for_the_future(self) -> None:
        stream = self.with_open_window()
        present = stream.ask(f"to={stream.now_ms()}")
        future = stream.ask(f"to={stream.now_ms() + 1_000}")
        stream.around.open_ranges.shorten_waits(is_log_shared=True)
        stream.pass_ms(0)
        self.assertFalse(is_answered(present))
        self.assertEqual(numbers_and_gaps(future), ([0], [("pending", 50, 1_070)]))

    def test_a_range_from_before_the_log_begins_with_a_restart_gap(self) -> None:
        stream = self.with_open_window()
        self.assertEqual(numbers_and_gaps(stream.ask(f"from={START_MS - 900}")), ([0], [("restart", -900, 0)]))
        earlier = stream.ask(f"from={START_MS - 900}&to={START_MS - 400}")
        self.assertEqual(numbers_and_gaps(earlier), ([], [("restart", -900, -400)]))
        for query in ("", "from=0", f"from={START_MS}"):
            self.assertEqual(numbers_and_gaps(stream.ask(query)), ([0], []), query)

    def test_the_restart_gap_of_an_empty_log_ends_before_the_windows_that_wait(self) -> None:
        stream = self.stream(is_on_disk=True)
        stream.disk.delay_s = lambda: 60
        stream.publish()
        stream.pass_ms(500)
        self.assertEqual(numbers_and_gaps(stream.ask(f"from={START_MS - 900}")), ([], [("restart", -900, 0)]))

    def test_ranges_that_are_complete_or_end_later_do_not_wait(self) -> None:
        stream = self.with_open_window()
        for query in (f"to={START_MS + 50}", "", f"to={stream.now_ms() + 24 * HOUR_MS + 1}"):
            self.assertEqual(numbers_and_gaps(stream.ask(query)), ([0], []), query)

    def test_a_range_that_ends_250_ms_ahead_waits_for_its_last_window(self) -> None:
        stream = self.with_open_window()
        browser = stream.ask(f"to={stream.now_ms() + 250}")
        # The range ends at 320 ms, and its last window at 350 ms.
        stream.pass_ms(249)
        stream.publish()
        stream.pass_ms(30)
        self.assertFalse(is_answered(browser))
        stream.pass_ms(2)
        self.assertEqual(answered_numbers(browser), [0, 1, 2])

    def test_a_range_that_ends_ahead_wakes_a_sleeping_coalescer_for_one_window(self) -> None:
        stream = self.stream()
        stream.pass_ms(5_410)
        appended_count = stream.coalescer.appended_count
        browser = stream.ask(f"to={stream.now_ms() + 250}")
        stream.pass_ms(249)
        self.assertFalse(is_answered(browser))
        stream.pass_ms(42)
        self.assertEqual(answered_numbers(browser), [])
        stream.pass_ms(900)
        self.assertEqual(stream.coalescer.appended_count, appended_count + 1)

    def test_a_later_range_does_not_delay_an_earlier_one(self) -> None:
        stream = self.stream()
        stream.pass_ms(5_410)
        earlier = stream.ask(f"to={stream.now_ms() + 5}")
        later = stream.ask(f"to={stream.now_ms() + 250}")
        stream.pass_ms(41)
        self.assertEqual((is_answered(earlier), is_answered(later)), (True, False))
        stream.pass_ms(250)
        self.assertTrue(is_answered(later))

    def test_the_timeout_of_a_range_that_ends_ahead_starts_at_its_end(self) -> None:
        stream = self.with_open_window(is_on_disk=True)
        stream.disk.delay_s = lambda: 60
        browser = stream.ask(f"to={stream.now_ms() + 200}")
        stream.pass_ms(200 + 50 + STORE_TIMEOUT_S * 1000 - 1)
        self.assertFalse(is_answered(browser))
        stream.pass_ms(2)
        self.assertEqual(answered_numbers(browser), [0])

    def test_a_step_of_the_clock_does_not_extend_the_timeout(self) -> None:
        stream = self.with_open_window(is_on_disk=True)
        stream.disk.delay_s = lambda: 60
        to_ms = stream.now_ms()
        stream.step_ms = -HOUR_MS
        browser = stream.ask(f"to={to_ms}")
        stream.pass_ms(50 + STORE_TIMEOUT_S * 1000 + 1)
        self.assertEqual(answered_numbers(browser), [0])

    def test_a_sleeping_coalescer_causes_no_wait_and_no_window(self) -> None:
        stream = self.stream()
        stream.publish()
        stream.pass_ms(5_700)
        head = stream.log.head
        self.assertEqual(answered_numbers(stream.ask(f"to={stream.now_ms()}")), [0])
        stream.pass_ms(200)
        self.assertEqual(stream.log.head, head)

    def test_a_tick_that_overtakes_the_wake_adds_nothing_to_an_answered_range(self) -> None:
        stream = self.stream()
        stream.pass_ms(5_700)
        to_ms = stream.now_ms()
        self.assertEqual(answered_numbers(stream.ask(f"to={to_ms}")), [])
        stream.inbox.on_appended = None
        stream.publish()
        stream.pass_ms(1_000)
        self.assertEqual(answered_numbers(stream.ask(f"from={to_ms}")), [0])

    def test_a_range_waits_until_its_windows_are_stored(self) -> None:
        stream = self.with_open_window(is_on_disk=True)
        stream.disk.delay_s = lambda: 0.5
        browser = stream.ask(f"to={stream.now_ms()}")
        stream.pass_ms(520)
        self.assertFalse(is_answered(browser))
        stream.pass_ms(20)
        self.assertEqual(answered_numbers(browser), [0, 1])

    def test_a_stalled_log_answers_after_the_timeout_with_what_it_has_and_a_gap(self) -> None:
        stream = self.with_open_window(is_on_disk=True)
        stream.disk.delay_s = lambda: 60
        browser = stream.ask(f"to={stream.now_ms()}")
        stream.pass_ms(50 + STORE_TIMEOUT_S * 1000 - 1)
        self.assertFalse(is_answered(browser))
        stream.pass_ms(2)
        self.assertEqual(numbers_and_gaps(browser), ([0], [("pending", 50, 70)]))

    def test_waiting_requests_do_not_delay_a_complete_range(self) -> None:
        stream = self.with_open_window(is_on_disk=True)
        stream.disk.delay_s = lambda: 60
        stream.pass_ms(100)
        waiting = [stream.ask(f"to={stream.now_ms()}") for _ in range(20)]
        self.assertEqual(stream.around.read_slots.pending_count, 0)
        self.assertEqual(answered_numbers(stream.ask(f"to={START_MS + 50}")), [0])
        self.assertFalse(any(map(is_answered, waiting)))

    def test_waiting_requests_wake_a_sleeping_coalescer_for_one_window(self) -> None:
        """A shared log needs this window. Here the requests wait for an empty window that is not stored."""
        stream = self.stream(is_on_disk=True)
        stream.disk.delay_s = lambda: 60
        stream.pass_ms(1_510)
        appended_count = stream.coalescer.appended_count
        for _ in range(20):
            stream.ask(f"to={stream.now_ms()}")
            stream.pass_ms(1)
        stream.pass_ms(25)
        self.assertEqual(stream.coalescer.appended_count, appended_count + 1)
        stream.pass_ms(500)
        self.assertEqual(stream.coalescer.appended_count, appended_count + 1)

    def test_a_client_that_disconnects_leaves_no_timer(self) -> None:
        stream = self.with_open_window()
        timers = set(stream.clock.getDelayedCalls())
        stream.ask(f"to={stream.now_ms()}").transport.gone()
        self.assertEqual(set(stream.clock.getDelayedCalls()), timers)
        self.assertEqual(stream.around.open_ranges._ends_ms, {})

    def test_a_step_of_the_clock_causes_no_wait(self) -> None:
        for step_ms, expected in ((HOUR_MS, [0]), (-HOUR_MS, [])):
            stream = self.with_open_window()
            stream.step_ms = step_ms
            self.assertEqual(answered_numbers(stream.ask(f"to={stream.now_ms()}")), expected)

    def test_the_last_tick_of_a_stop_ends_the_wait(self) -> None:
        stream = self.with_open_window()
        browser = stream.ask(f"to={stream.now_ms()}")
        stream.coalescer.stopService()
        stream.coalescer.tick()
        stream.pass_ms(0)
        self.assertEqual(answered_numbers(browser), [0, 1])


class WebSocketTests(StreamCase):
    def test_a_history_until_now_waits_while_other_messages_continue(self) -> None:
        stream = self.with_open_window()
        client = stream.client()
        client.tell(type="history", from_ms=0, to_ms=stream.now_ms())
        client.tell(type="ping")
        stream.pass_ms(1)
        self.assertEqual([message["type"] for message in client.heard()], ["pong"])
        stream.pass_ms(50)
        messages = client.heard()
        self.assertEqual(history_numbers(messages), [0, 1])
        self.assertEqual((messages[-1]["type"], messages[-1]["events"]), ("history_end", 2))

    def test_a_history_leaves_out_an_open_window_that_starts_before_it(self) -> None:
        stream = self.with_open_window()
        client = stream.client()
        client.tell(type="history", from_ms=START_MS + 60, to_ms=stream.now_ms())
        stream.pass_ms(50)
        messages = client.heard()
        self.assertEqual((history_numbers(messages), messages[-1]["type"]), ([], "history_end"))

    def test_a_history_has_a_gap_before_the_log_and_one_for_a_stall(self) -> None:
        stream = self.with_open_window(is_on_disk=True)
        stream.disk.delay_s = lambda: 60
        client = stream.client()
        client.tell(type="history", from_ms=START_MS - 900, to_ms=stream.now_ms())
        stream.pass_ms(50 + STORE_TIMEOUT_S * 1000 + 1)
        first_gap, batch, last_gap = (message for message in client.heard() if message.get("history"))
        self.assertEqual(gaps_of({"gaps": [first_gap, last_gap]}), [("restart", -900, 0), ("pending", 50, 70)])
        self.assertEqual(history_numbers([batch]), [0])

    def test_a_history_that_ends_far_ahead_has_its_gap_at_once(self) -> None:
        stream = self.with_open_window()
        client = stream.client()
        client.tell(type="history", from_ms=0, to_ms=START_MS + 60_000)
        stream.pass_ms(1)
        _batch, gap, end = client.heard()
        self.assertEqual((gaps_of({"gaps": [gap]}), end["type"]), ([("pending", 50, 60_000)], "history_end"))

    def test_a_waiting_history_can_be_cancelled(self) -> None:
        stream = self.with_open_window()
        client = stream.client()
        client.tell(type="history", from_ms=0, to_ms=stream.now_ms())
        stream.pass_ms(1)
        client.tell(type="history_cancel")
        [end] = client.heard()
        self.assertEqual((end["type"], end["cancelled"]), ("history_end", True))
        self.assertEqual(stream.around.open_ranges._ends_ms, {})


class PollingTests(SynchronousTestCase):
    """A client requests adjacent ranges that end now by its own clock, while events arrive in bursts and pauses.

    After a ``pending`` gap, it continues at the start of the gap.
    """

    def poll(self, stream: Stream, chance: random.Random) -> list[int]:
        """Return the numbers that a client receives, by HTTP or WebSocket."""
        client = stream.client()
        received: list[int] = []
        ahead_ms = chance.choice([0, 5, 250, -250, 5_000, 8_000, chance.randint(-2_000, 2_000)])
        from_ms = START_MS - 2_000
        for polls_left in reversed(range(25)):
            stream.pass_ms(chance.choice([1, 10, 100, 1_500]) * chance.random() if polls_left else 20_000)
            to_ms = max(from_ms, stream.now_ms() + ahead_ms)
            if chance.random() < 0.5:
                browser = stream.ask(f"from={from_ms}&to={to_ms}")
                while not is_answered(browser):
                    stream.pass_ms(5)
                answered, gaps = numbers_and_gaps(browser)
                received += answered
            else:
                client.tell(type="history", from_ms=from_ms, to_ms=to_ms)
                messages = client.heard()
                while not any(message["type"] == "history_end" for message in messages):
                    stream.pass_ms(5)
                    messages += client.heard()
                received += history_numbers(messages)
                gaps = gaps_of({"gaps": [each for each in messages if each["type"] == "gap" and each.get("history")]})
            from_ms = next((START_MS + start_ms for reason, start_ms, _ in gaps if reason == "pending"), to_ms)
        return received

    def check(self, seed: int, directory: Path | None) -> None:
        chance = random.Random(seed)
        with ExitStack() as stack:
            stream = Stream(chance.choice([10, 50, 250, 1_000, chance.randint(10, 1_000)]), directory)
            stack.callback(stream.close)
            # A window can wait for the previous commit and for its own. With the last value, that exceeds the timeout.
            max_delay_s = chance.choice([0, 0.02, 0.9, 3])
            stream.disk.delay_s = lambda: chance.uniform(0, max_delay_s)
            at_s = 0.0
            while at_s < 6:
                stream.clock.callLater(at_s, stream.publish)
                at_s += chance.choice([0.001, 0.03, 0.03, 0.03, 0.2, 0.2, 1.5]) * chance.random()
            received = self.poll(stream, chance)
            self.assertEqual(received, list(range(stream.published)), f"seed {seed}")

    def test_each_event_arrives_once_from_memory(self) -> None:
        for seed in range(round(10 * SEARCH)):
            self.check(seed, directory=None)

    def test_each_event_arrives_once_from_disk(self) -> None:
        for seed in range(round(12 * SEARCH)):
            self.check(seed, Path(self.mktemp()))


class HistoryThenLiveTests(StreamCase):
    """The recipe of ``docs/reference/websocket.md``, for clients that connect at any point of a window."""

    def test_each_event_arrives_once(self) -> None:
        for seed in range(round(6 * SEARCH)):
            chance = random.Random(seed)
            stream = self.stream(is_on_disk=seed % 2 == 1)
            stream.disk.delay_s = partial(chance.uniform, 0, 0.08)
            clients = []
            for _ in range(30):
                clients.append(self.follow_recipe(stream))
                stream.publish()
                stream.pass_ms(chance.choice([1, 30, 30, 400]) * chance.random())
            stream.pass_ms(1_000)
            for client in clients:
                messages = client.heard()
                live = [each for each in messages if each["type"] == "batch" and not each.get("history")]
                live_numbers = [number for batch in live for number in numbers(batch["data"]["events"])]
                self.assertEqual(history_numbers(messages) + live_numbers, list(range(30)), f"seed {seed}")

    def follow_recipe(self, stream: Stream) -> FakeSocketClient:
        client = FakeSocketClient(stream)
        [connected] = client.heard()
        if connected["newest_timestamp_ms"] is not None:
            client.tell(type="history", from_ms=0, to_ms=connected["newest_timestamp_ms"])
        return client

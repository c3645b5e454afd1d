"""Tests of ``vizd.web.endpoints.history``."""

import gzip
import json
from collections.abc import Callable

import msgpack
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.slow_logs import SlowLog
from tests.support.events.decoded import draft, fsyncs, window_event
from tests.support.web.memory_http import Answer, Browser, step
from tests.support.web.parts import some_parts
from vizd.eventlog.window import ExcerptLimits
from vizd.web import read_slots
from vizd.web.admission import Admission
from vizd.web.endpoints.history import HistoryEndpoint
from vizd.web.read_slots import ReadSlots
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root, with_gzip


class HistoryEndpointTests(SynchronousTestCase):
    """``GET /api/history``."""

    def setUp(self) -> None:
        self.slots = ReadSlots()
        self.clock = Clock()
        self.serve(SlowLog())

    def serve(self, log: SlowLog) -> None:
        self.log = log
        admission = Admission()
        self.root = Root(admission)
        self.root.add_endpoint(
            "/api/history",
            with_gzip(
                HistoryEndpoint(
                    some_parts(
                        admission,
                        log=log,
                        read_slots=self.slots,
                        read_scheduler=ReadScheduler(self.clock),
                        wall_ms=lambda: 5_000,
                    )
                )
            ),
        )

    def fill(self, windows: int = 10, events: int = 2) -> None:
        """Append a window every 100 ms, from 1,000 ms on. Every third window is empty."""
        for number in range(windows):
            content = (
                [] if number % 3 == 2 else [*fsyncs(events - 1, first=number), window_event("Swim.Alive", node=number)]
            )
            self.log.append(draft(1_000 + 100 * number, content, 100))

    def turn(self) -> None:
        """Run everything that is due now."""
        self.clock.advance(0)

    def ask(self, query: str = "", method: str = "GET", **headers: str) -> Browser:
        browser = Browser(self.root, self.clock)
        browser.ask(f"/api/history?{query}", method, **headers)
        return browser

    def get(self, query: str = "", **headers: str) -> Answer:
        browser = self.ask(query, **headers)
        self.turn()
        return browser.heard()

    def starts(self, query: str = "") -> list[int]:
        return [batch["window_start"] for batch in self.get(query).json["batches"]]

    def test_a_shard_with_few_of_the_events_is_read_in_larger_pages(self) -> None:
        events = [window_event("Wal.Fsync", owner=1)] * 999 + [window_event("Wal.Fsync", owner=2)]
        for number in range(8):
            self.log.append(draft(1_000 + 100 * number, events, 100))
        self.assertEqual((self.get("shards=1").json["total_events"], self.log.reads), (8 * 999, 4))
        self.log.reads = 0
        self.assertEqual((self.get("shards=2").json["total_events"], self.log.reads), (8, 2))

    def test_all_formats_have_the_same_content(self) -> None:
        self.fill()
        said = self.get().json
        lines = self.get(Accept="application/x-ndjson")
        self.assertEqual(lines.headers["content-type"], "application/x-ndjson")
        maps = [*said["batches"], {"total_events": said["total_events"], "next_from": None, "log_from_ms": 1_000}]
        self.assertEqual([json.loads(line) for line in lines.body.splitlines()], maps)
        packed = self.get(Accept="application/msgpack")
        self.assertEqual(packed.headers["content-type"], "application/msgpack")
        unpacker = msgpack.Unpacker()
        unpacker.feed(packed.body)
        self.assertEqual(list(unpacker), maps)

    def test_the_answer_is_compressed_on_request(self) -> None:
        self.fill(100)
        plain = self.get()
        packed = self.get(**{"Accept-Encoding": "gzip, deflate"})
        self.assertEqual(packed.headers["content-encoding"], "gzip")
        self.assertNotIn("content-encoding", plain.headers)
        self.assertEqual(gzip.decompress(packed.body), plain.body)
        self.assertLess(len(packed.body), len(plain.body) / 4)
        wrong = self.get("from=x", **{"Accept-Encoding": "gzip"})
        self.assertEqual((wrong.status, json.loads(gzip.decompress(wrong.body))["error"]["code"]), (400, "parameter"))

    def test_the_answer_has_the_windows_with_events_oldest_first(self) -> None:
        self.fill()
        answer = self.get()
        said = answer.json
        self.assertEqual((answer.status, answer.headers["content-type"]), (200, "application/json"))
        self.assertEqual(list(said), ["batches", "gaps", "total_events", "next_from", "log_from_ms"])
        self.assertEqual(
            [batch["window_start"] for batch in said["batches"]], [1_000, 1_100, 1_300, 1_400, 1_600, 1_700, 1_900]
        )
        self.assertEqual((said["gaps"], said["total_events"], said["next_from"]), ([], 14, None))
        first = said["batches"][0]
        self.assertEqual(list(first), ["window_start", "window_end", "events", "summary"])
        self.assertEqual((first["window_end"], len(first["events"])), (1_100, 2))
        self.assertEqual(
            {name: count for name, count in first["summary"].items() if count}, {"wal_count": 1, "swim_count": 1}
        )

    def test_a_range_from_before_the_log_has_a_gap_and_says_where_the_log_begins(self) -> None:
        self.fill()
        said = self.get("from=10&to=1100").json
        gap = {"from_ms": 10, "to_ms": 1_000, "windows": None, "events": None, "reason": "restart"}
        self.assertEqual((said["gaps"], said["log_from_ms"], said["total_events"]), ([gap], 1_000, 2))

    def test_last_gives_the_newest_whole_windows_and_where_the_older_ones_end(self) -> None:
        self.fill()
        said = self.get("last=3").json
        self.assertEqual([batch["window_start"] for batch in said["batches"]], [1_700, 1_900])
        self.assertEqual((said["total_events"], said["next_to"], said["next_from"]), (4, 1_700, None))
        self.assertEqual(self.starts("last=2&to=1700"), [1_600])

    def test_with_last_a_limit_leaves_the_oldest_windows_to_the_next_request(self) -> None:
        self.fill()
        for limit, total_events, next_to in ((1, 2, 1_900), (3, 2, 1_900), (4, 4, 1_700), (99, 4, 1_700)):
            said = self.get(f"last=3&limit={limit}").json
            self.assertEqual((said["total_events"], said["next_to"], said["next_from"]), (total_events, next_to, None))

    def test_paging_backwards_with_a_limit_gives_each_event_once(self) -> None:
        self.fill()
        for query in ("last=3&limit=3", "last=99&limit=5", "last=5&limit=1", "last=1&limit=99"):
            said = self.get(query).json
            batches = said["batches"]
            while said["next_to"] is not None:
                said = self.get(f"{query}&to={said['next_to']}").json
                batches = said["batches"] + batches
            self.assertEqual(batches, self.get("").json["batches"], query)

    def test_next_to_is_null_if_no_older_event_passes(self) -> None:
        self.fill()
        said = self.get("last=1&nodes=3").json
        self.assertEqual((said["total_events"], said["next_to"]), (1, None))

    def test_last_is_at_least_1(self) -> None:
        self.assertEqual([self.get(f"last={text}").status for text in ("0", "-1", "x", "1")], [400, 400, 400, 200])

    def test_an_empty_log_is_an_empty_history(self) -> None:
        self.assertEqual(
            self.get().body, b'{"batches":[],"gaps":[],"total_events":0,"next_from":null,"log_from_ms":5000}'
        )

    def test_a_window_belongs_to_the_range_by_its_start(self) -> None:
        self.fill()
        for query, right in (
            ("from=1100&to=1400", [1_100, 1_300]),
            ("from=1101&to=1401", [1_300, 1_400]),
            ("to=1001", [1_000]),
            ("from=1900", [1_900]),
            ("from=1901", []),
            ("to=1000", []),
            ("from=1100&to=1100", []),
            (f"from=0&to={2**64 - 1}", [1_000, 1_100, 1_300, 1_400, 1_600, 1_700, 1_900]),
        ):
            self.assertEqual(self.starts(query), right, query)

    def test_a_limit_ends_the_answer_between_two_windows_and_sets_next_from(self) -> None:
        self.fill()
        for limit, right, following in (
            (1, [1_000], 1_100),
            (2, [1_000], 1_100),
            (3, [1_000], 1_100),
            (4, [1_000, 1_100], 1_300),
            (13, [1_000, 1_100, 1_300, 1_400, 1_600, 1_700], 1_900),
            (14, [1_000, 1_100, 1_300, 1_400, 1_600, 1_700, 1_900], None),
            (2**64 - 1, [1_000, 1_100, 1_300, 1_400, 1_600, 1_700, 1_900], None),
        ):
            said = self.get(f"limit={limit}").json
            self.assertEqual([batch["window_start"] for batch in said["batches"]], right, limit)
            self.assertEqual((said["next_from"], said["total_events"]), (following, 2 * len(right)))

    def test_requests_with_next_from_return_the_whole_history(self) -> None:
        self.fill(1_000)
        for query in ("limit=7", "limit=500", "limit=3&types=wal", "limit=1&nodes=3,4,700"):
            whole = self.starts(query.partition("&")[2])
            pieces, following = [], 0
            while following is not None:
                said = self.get(f"from={following}&{query}").json
                self.assertTrue(said["batches"], "one window at least")
                pieces += [batch["window_start"] for batch in said["batches"]]
                following = said["next_from"]
            self.assertEqual(pieces, whole)

    def test_a_filter_applies_to_events_summaries_and_counts(self) -> None:
        self.fill()
        said = self.get("types=SWIM&nodes=3,4").json
        self.assertEqual([batch["window_start"] for batch in said["batches"]], [1_300, 1_400])
        self.assertEqual([len(batch["events"]) for batch in said["batches"]], [1, 1])
        self.assertEqual((said["total_events"], said["batches"][0]["summary"]["wal_count"]), (2, 0))

    def test_an_invalid_parameter_is_answered_with_400_and_uses_no_slot(self) -> None:
        for query, name in (
            ("from=x", "from"), ("to=-1", "to"), ("limit=0", "limit"), ("types=waal", "types"), ("nodes=x", "nodes"),
            ("shards=-1", "shards"), ("from=2&to=1", "from"),
        ):  # fmt: skip
            answer = self.get(query)
            self.assertEqual((answer.status, answer.json["error"]["code"]), (400, "parameter"), query)
            self.assertTrue(answer.json["error"]["message"].startswith(f"{name}: "), answer.json)
        self.assertEqual(self.slots.taken, 0)

    def test_head_reads_nothing(self) -> None:
        self.fill()
        head = self.ask(method="HEAD").heard(to_head=True)
        self.assertEqual((head.status, head.headers["content-type"], head.rest), (200, "application/json", b""))
        self.assertEqual((self.log.reads, self.slots.taken), (0, 0))

    def test_the_answer_contains_no_windows_that_are_appended_after_the_request(self) -> None:
        self.fill(600)
        browser = self.ask()
        self.log.append(draft(10**6, fsyncs(1)))
        self.turn()
        self.assertEqual(browser.heard().json["batches"][-1]["window_start"], 1_000 + 100 * 598 + 100 * 0)

    def test_each_page_is_read_in_its_own_iteration(self) -> None:
        self.fill(1_000)
        browser = self.ask()
        between = 0
        while not browser.transport.value().endswith(b"0\r\n\r\n"):
            reads = self.log.reads
            step(self.clock)
            self.assertLessEqual(self.log.reads, reads + 1)
            between += 1
        self.assertGreater(between, 3)

    def test_nothing_is_read_from_the_log_while_the_client_does_not_read(self) -> None:
        self.fill(2_000)
        browser = self.ask()
        step(self.clock)
        browser.transport.producer.pauseProducing()
        self.turn()
        reads = self.log.reads
        for _ in range(5):
            self.clock.advance(10)
        self.assertEqual((self.log.reads, reads < 5), (reads, True))
        browser.transport.producer.resumeProducing()
        self.turn()
        self.assertEqual(browser.heard().json["total_events"], 2 * 1_334)

    def test_a_slow_answer_is_not_cut_by_the_timeout_of_requests(self) -> None:
        self.fill(2_000)
        browser = self.ask()
        step(self.clock)
        browser.transport.producer.pauseProducing()
        self.clock.advance(3_600)
        self.assertFalse(browser.transport.is_gone)
        browser.transport.producer.resumeProducing()
        self.turn()
        self.assertTrue(browser.heard().is_whole)

    def test_requests_wait_their_turn_and_too_many_are_answered_with_503(self) -> None:
        self.patch(read_slots, "MAX_WAITING", 4)
        self.fill()
        self.log.wait = Deferred()
        accepted = [self.ask() for _ in range(12)]
        answer = self.get()
        self.assertEqual((answer.status, answer.json["error"]["code"]), (503, "busy"))
        self.assertGreaterEqual(int(answer.headers["retry-after"]), 1)
        self.log.wait.callback(None)
        self.log.wait = None
        self.turn()
        self.assertEqual({browser.heard().json["total_events"] for browser in accepted}, {14})
        self.assertEqual((self.slots.taken, self.get().status), (0, 200))

    def test_a_client_that_disconnects_at_any_time_releases_its_slot(self) -> None:
        self.fill(2_000)

        def reading(browser: Browser) -> None:
            self.log.wait = Deferred()
            step(self.clock)

        def full(browser: Browser) -> None:
            browser.transport.producer.pauseProducing()
            step(self.clock)

        steps: list[Callable[[Browser], None]] = [lambda _: None, reading, full]
        for lead_there in steps:
            browser = self.ask()
            lead_there(browser)
            self.assertEqual(self.slots.taken, 0 if lead_there is full else 1)
            browser.transport.gone()
            self.turn()
            self.assertEqual(self.slots.taken, 0)
            waited, self.log.wait = self.log.wait, None
            if waited is not None:
                waited.callback(None)
                self.turn()
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_an_error_after_the_status_200_closes_the_connection_and_is_logged(self) -> None:
        self.fill(2_000)
        browser = self.ask()
        step(self.clock)
        self.log.wait = Deferred()
        step(self.clock)
        self.log.wait.errback(OSError("the disk is gone"))
        self.turn()
        self.assertTrue(browser.transport.is_gone)
        answer = browser.heard()
        self.assertEqual((answer.status, answer.is_whole, self.slots.taken), (200, False, 0))
        self.assertEqual(len(self.flushLoggedErrors(OSError)), 1)

    def test_windows_that_are_deleted_during_the_answer_cause_a_gap(self) -> None:
        self.serve(SlowLog(max_age_ms=250_000))
        self.fill(2_000)
        browser = self.ask()
        step(self.clock)
        browser.transport.producer.pauseProducing()
        step(self.clock)
        while self.log.oldest.seq < 1_000:
            self.log.append(draft(1_000 + 100 * self.log.head.seq, length_ms=100))
        browser.transport.producer.resumeProducing()
        self.turn()
        said = browser.heard().json
        [gap] = said["gaps"]
        self.assertEqual(list(gap), ["from_ms", "to_ms", "windows", "events", "reason"])
        self.assertEqual(gap["reason"], "trimmed")
        starts = [batch["window_start"] for batch in said["batches"]]
        expected = [1_000 + 100 * number for number in range(2_000) if number % 3 != 2]
        self.assertEqual(starts, [at for at in expected if not gap["from_ms"] <= at < gap["to_ms"]])
        self.assertEqual(gap["windows"], (gap["to_ms"] - gap["from_ms"]) // 100)
        self.assertEqual(said["total_events"], 2 * len(starts))

    def test_events_are_copied_unchanged_from_the_log(self) -> None:
        events = [
            window_event("Cache", name='sü"ß\n', hit_ratio=0.5),
            window_event("Lsm.FlushComplete", bytes=2**64 - 1),
        ]
        self.log.append(draft(1_000, events))
        body = self.get().body
        for _, text in events:
            self.assertIn(text, body)
        self.assertEqual(json.loads(body)["total_events"], 2)


assert ExcerptLimits().windows < 600, "the tests above need several pages"

"""Tests of ``vizd.web.endpoints.state``."""

import gzip
import json
import random
from collections.abc import Callable
from typing import Any

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.slow_logs import HOUR_MS, FoldedLog, busy
from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import fsyncs, window_event
from tests.support.folds.state_model import Model
from tests.support.folds.strategies import VALUES, Step, WindowWriter, all_of
from tests.support.folds.windows import mark
from tests.support.stream.conversation import Conversation
from tests.support.stream.reference_filter import passes
from tests.support.web.memory_http import Answer, Browser, step
from tests.support.web.parts import some_parts
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import WindowDraft
from vizd.events.catalogue import KINDS
from vizd.state.newest.projection import Projection
from vizd.stream.position import parse_position, position_to_text
from vizd.web import read_slots
from vizd.web.admission import Admission
from vizd.web.endpoints.state import StateEndpoint
from vizd.web.past_states import PastStates
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root, with_gzip

YEAR_MS = 365 * 24 * HOUR_MS
NOW_MS = 1_765_000_000_000


class Case(SynchronousTestCase):
    """A log with short segments, which ends at the current time."""

    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        self.clock = Clock()
        self.now_ms: int | None = None
        self.serve(FoldedLog(all_folds=True))

    def serve(self, log: FoldedLog, empty: Callable[[], Projection] | None = None) -> None:
        self.log = log
        turns = ReadScheduler(self.clock)
        self.instants = PastStates(log, log.folds.projection, empty or log.folds.new_projection, turns)
        admission = Admission()
        self.root = Root(admission)
        statuses = log.folds.cluster.statuses

        def now_ms() -> int:
            return self.now_ms or log.head.end_ms or NOW_MS

        endpoint = StateEndpoint(
            some_parts(
                admission,
                log=log,
                past_states=self.instants,
                statuses=statuses,
                status_history=log.folds.cluster.history,
                read_scheduler=turns,
                wall_ms=now_ms,
            )
        )
        self.root.add_endpoint("/api/state", with_gzip(endpoint))

    def fill(self, windows: int = 60) -> None:
        for number in range(windows):
            self.log.add(busy(number))

    def ask(self, query: str = "", method: str = "GET", **headers: str) -> Browser:
        browser = Browser(self.root, self.clock)
        browser.ask(f"/api/state?{query}", method, **headers)
        return browser

    def get(self, query: str = "", **headers: str) -> Answer:
        browser = self.ask(query, **headers)
        self.clock.advance(0)
        return browser.heard()

    def state(self, query: str = "") -> Any:
        answer = self.get(query)
        self.assertEqual(answer.status, 200, answer.body)
        return answer.json

    def seq_of(self, said: Any) -> int:
        return parse_position(self.log.epoch, said["position"]).position.seq

    def replayed(self, seq: int) -> Model:
        """Return the state after window ``seq``, computed by the model."""
        model = Model(HOUR_MS)
        for window in self.log.windows[:seq]:
            model.fold(window)
        return model

    def assert_is(self, said: Any, seq: int) -> None:
        """Check that ``said`` is the state after window ``seq``."""
        self.assertEqual(self.seq_of(said), seq)
        self.assertEqual(said["events"], list(map(json.loads, self.replayed(seq).fragments())))


class CurrentStateTests(Case):
    def test_the_answer_is_one_json_object(self) -> None:
        self.log.add([window_event("Swim.Alive", node=3), window_event("Cache", name='sü"ß', hit_ratio=0.5)])
        answer = self.get()
        position = position_to_text(b"an epoch", self.log.head)
        self.assertEqual((answer.status, answer.headers["content-type"]), (200, "application/json"))
        self.assertEqual(
            answer.body.decode(),
            f'{{"at":1050,"position":"{position}","events":['
            '{"ts":1,"node":1,"event":{"type":"Swim","data":{"node":3,"kind":"Alive"}}},'
            '{"ts":1,"node":1,"event":{"type":"Cache","data":{"name":"sü\\"ß","hit_ratio":0.5}}}'
            '],"nodes":[{"node":3,"name":null,"state":"alive","since_ms":1050,"verdict":"not-reporting",'
            '"stream":"none","label":"node 3","changed_ms":1050,"watched":false}],"shards":[]'
            ',"unknown":[],"truncated":false}',
        )

    def test_the_current_state_is_the_default(self) -> None:
        self.fill()
        self.assert_is(self.state(), 60)

    def test_the_current_state_includes_all_windows_if_the_log_is_ahead_of_the_clock(self) -> None:
        self.fill()
        self.now_ms = self.log.windows[40].end_ms
        self.assert_is(self.state(), 60)

    def test_past_states_are_available_if_the_clock_is_an_hour_behind_the_log(self) -> None:
        self.fill()
        self.now_ms = self.log.head.end_ms - HOUR_MS
        said = self.state(f"at={self.log.windows[40].end_ms}")
        self.assertEqual(said["at"], self.log.windows[40].end_ms)
        self.assert_is(said, 41)

    def test_a_time_in_the_future_returns_the_current_state(self) -> None:
        self.fill()
        now_ms = self.log.head.end_ms
        for at_ms in (now_ms, now_ms + 24 * HOUR_MS, 2**64 - 1):
            said = self.state(f"at={at_ms}")
            self.assertEqual(said["at"], now_ms)
            self.assert_is(said, 60)

    def test_an_empty_log_has_an_empty_state_at_any_time(self) -> None:
        for query in ("", "at=0", f"at={NOW_MS - YEAR_MS}", f"at={NOW_MS + 1}", "types=raft"):
            said = self.state(query)
            self.assertEqual(
                (self.seq_of(said), said["events"], said["unknown"], said["truncated"]), (0, [], [], False)
            )

    def test_the_current_state_does_not_wait_for_past_states(self) -> None:
        self.fill()
        self.log.wait = Deferred()
        past = [self.ask(f"at={self.log.windows[at].end_ms}") for at in range(8)]
        self.clock.advance(0)
        self.assert_is(self.state(), 60)
        self.log.wait.callback(None)
        self.log.wait = None
        self.clock.advance(0)
        self.assertEqual([self.seq_of(each.heard().json) for each in past], list(range(1, 9)))


class PastStateTests(Case):
    def test_a_window_is_included_from_its_end_on(self) -> None:
        self.fill()
        for window in self.log.windows[::7]:
            for more_ms, seq in ((-1, window.seq - 1), (0, window.seq), (1, window.seq)):
                at_ms = window.end_ms + more_ms
                said = self.state(f"at={at_ms}")
                self.assertEqual(said["at"], at_ms)
                self.assert_is(said, seq)

    def test_times_around_the_boundaries_of_segments(self) -> None:
        self.fill()
        borders = self.log.borders()[1:]
        self.assertGreater(len(borders), 5)
        for border in borders:
            for more_ms, seq in ((-1, border.seq - 1), (0, border.seq), (1, border.seq)):
                self.assert_is(self.state(f"at={border.end_ms + more_ms}"), seq)

    def test_a_long_window_is_not_included_before_its_end(self) -> None:
        self.fill(10)
        before_ms = self.log.head.end_ms
        self.log.add(busy(10), length_ms=5_000)
        self.assert_is(self.state(f"at={before_ms + 4_999}"), 10)
        self.assert_is(self.state(f"at={before_ms + 5_000}"), 11)

    def test_the_state_is_empty_in_the_first_window_and_not_available_before_it(self) -> None:
        self.fill()
        self.assert_is(self.state("at=1000"), 0)
        self.assert_is(self.state("at=1049"), 0)
        self.assert_gone("at=999", 1_000)

    def test_a_time_before_the_log_is_answered_with_410_and_the_oldest_time(self) -> None:
        self.serve(FoldedLog(1_500, all_folds=True))
        self.fill(150)
        oldest_ms = self.log.oldest_start_ms
        self.assertGreater(oldest_ms, 2_000)
        for at_ms in (0, 1_000, oldest_ms - 1):
            self.assert_gone(f"at={at_ms}", oldest_ms)
        self.assertEqual(self.seq_of(self.state(f"at={oldest_ms}")), self.log.oldest.seq)

    def test_last_year_is_answered_with_410(self) -> None:
        self.log.append(WindowDraft(NOW_MS, 50, [], [], ()))
        self.assert_gone(f"at={NOW_MS - YEAR_MS}", NOW_MS)

    def test_the_oldest_time_in_the_answer_410_is_available_even_if_windows_overlap(self) -> None:
        self.serve(FoldedLog(1_500, all_folds=True))
        for number in range(150):
            self.log.append(WindowDraft(1_000 + 50 * number, 53, [], [], ()))
        self.assertGreater(self.log.oldest.seq, 30)
        said = self.get("at=1000").json["error"]["message"]
        oldest_ms = int(said.rpartition(" ")[2])
        self.assert_gone(f"at={oldest_ms - 1}", oldest_ms)
        self.assertEqual(self.seq_of(self.state(f"at={oldest_ms}")), self.log.oldest.seq)

    def assert_gone(self, query: str, oldest_ms: int, **headers: str) -> None:
        answer = self.get(query, **headers)
        self.assertEqual((answer.status, answer.json["error"]["code"]), (410, "gone"))
        self.assertIn(f"the oldest is {oldest_ms}", answer.json["error"]["message"])

    def test_a_state_that_is_trimmed_during_the_request_is_answered_with_410(self) -> None:
        for headers in ({}, {"Accept-Encoding": "gzip"}):
            self.serve(FoldedLog(1_500, all_folds=True))
            self.fill(150)
            browser = self.ask(f"at={self.log.oldest_start_ms + 200}", **headers)
            while self.log.oldest.seq < 150:
                self.log.add(length_ms=1_000)
            self.clock.advance(0)
            answer = browser.heard()
            body = gzip.decompress(answer.body) if headers else answer.body
            self.assertEqual((answer.status, json.loads(body)["error"]["code"]), (410, "gone"))
            self.assertIn(str(self.log.oldest_start_ms), json.loads(body)["error"]["message"])

    def test_a_past_state_and_the_windows_after_it_give_the_current_state(self) -> None:
        self.fill(55)
        self.log.add([window_event("Swim.Leave", node=3)])
        for window in self.log.windows[5::9]:
            said = self.state(f"at={window.end_ms}")
            client = Conversation(self.log, position=said["position"])
            model = Model(HOUR_MS)
            for event in said["events"]:
                model.fold_event(json.dumps(event).encode())
            for message in client.hear_all():
                for event in message["data"]["events"]:
                    model.fold_event(json.dumps(event).encode())
            self.assertEqual(client.connected["position"], said["position"])
            ours = sorted(map(json.loads, model.fragments()), key=str)
            self.assertEqual(ours, sorted(self.state()["events"], key=str))


class ContentTests(Case):
    def test_the_filter_is_applied_to_the_newest_event_of_each_key(self) -> None:
        self.log.add([window_event("Raft.LeaderElected", shard=1, term=1, node=1), window_event("Swim.Alive", node=1)])
        self.log.add([window_event("Raft.LeaderElected", publisher=2, shard=1, term=2, node=2), *fsyncs(1, node=2)])
        self.log.add()
        for at in ("", f"&at={self.log.windows[1].end_ms}"):
            self.assertEqual([each["event"]["type"] for each in self.state(f"nodes=1{at}")["events"]], ["Swim"])
            self.assertEqual([each["event"]["type"] for each in self.state(f"nodes=2{at}")["events"]], ["Raft", "Wal"])

    def test_filters_are_the_same_as_for_the_live_stream(self) -> None:
        self.fill()
        everything = self.state()["events"]
        everyone: dict[str, Any] = {"types": [], "nodes": [], "shards": []}
        for query, asked in (
            ("types=raft,HEAT", {"types": ["Raft", "SlotHeat"]}),
            ("nodes=1,4", {"nodes": [1, 4]}),
            ("shards=0,2", {"shards": [0, 2]}),
            ("types=raft&nodes=1&shards=1", {"types": ["Raft"], "nodes": [1], "shards": [1]}),
            ("nodes=77&types=swim", {"nodes": [77], "types": ["Swim"]}),
        ):
            expected = [event for event in everything if passes(event, **everyone | asked)]
            self.assertEqual(self.state(query)["events"], expected, query)

    def test_nodes_without_an_open_stream_at_that_time_are_unknown(self) -> None:
        for marks in (
            [mark(3, connected=True), mark(7, connected=True), mark(2, connected=True)],
            [mark(7, connected=False)],
            [mark(2, connected=False), mark(3, connected=False)],
            [mark(7, 2, connected=True), mark(3, connected=True)],
            [],
        ):
            self.add_marks(*marks)
        ends_ms = [window.end_ms for window in self.log.windows]
        self.assertEqual([self.state(f"at={at_ms}")["unknown"] for at_ms in ends_ms], [[], [7], [2, 3, 7], [2], [2]])
        self.assertEqual(self.state(f"nodes=3&at={ends_ms[2]}")["unknown"], [2, 3, 7])

    def add_marks(self, *marks: PublisherMark) -> None:
        self.log.append(WindowDraft(self.log.head.end_ms or 1_000, 50, [], [], marks))

    def test_a_state_that_exceeds_the_limits_is_truncated(self) -> None:
        self.serve(self.log, lambda: Projection(HOUR_MS, max_keys=3))
        self.log.add(busy(0))
        self.log.add()
        self.assertFalse(self.state()["truncated"])
        said = self.state("at=1050")
        self.assertEqual((said["truncated"], len(said["events"])), (True, 3))
        self.assertTrue(self.state("at=1050&types=shard")["truncated"])

    def test_events_are_copied_unchanged_from_the_log(self) -> None:
        events = [
            window_event("Cache", name='sü"ß\n', hit_ratio=0.1),
            window_event("Lsm.FlushComplete", bytes=2**64 - 1),
        ]
        self.log.add(events)
        self.fill()
        for query in ("", "at=1050"):
            body = self.get(query).body
            for _, text in events:
                self.assertIn(text, body)


class AnswerTests(Case):
    def test_an_invalid_parameter_is_answered_with_400_and_its_name(self) -> None:
        for query, name in (
            ("at=x", "at"), ("at=-1", "at"), ("at=1,5", "at"), ("at=", "at"), (f"at={2**64}", "at"),
            ("types=waal", "types"), ("nodes=1,x", "nodes"), ("shards=-1", "shards"),
        ):  # fmt: skip
            answer = self.get(query)
            self.assertEqual((answer.status, answer.json["error"]["code"]), (400, "parameter"), query)
            self.assertTrue(answer.json["error"]["message"].startswith(f"{name}: "), answer.json)

    def test_head_computes_no_state(self) -> None:
        self.fill()
        for query, status in (("", 200), ("at=2000", 200), ("at=3", 410), ("at=x", 400)):
            browser = self.ask(query, "HEAD")
            self.clock.advance(0)
            head = browser.heard(to_head=True)
            self.assertEqual((head.status, head.headers["content-type"], head.rest), (status, "application/json", b""))
        self.assertEqual((self.log.reads, self.instants.slots.pending_count), (0, 0))

    def test_the_answer_is_compressed_on_request(self) -> None:
        self.fill()
        for query in ("", f"at={self.log.windows[30].end_ms}"):
            plain, packed = self.get(query), self.get(query, **{"Accept-Encoding": "gzip"})
            self.assertEqual(packed.headers["content-encoding"], "gzip")
            self.assertIn("Accept-Encoding", plain.headers["vary"])
            self.assertEqual(gzip.decompress(packed.body), plain.body)

    def test_too_many_waiting_requests_are_answered_with_503_and_retry_after(self) -> None:
        self.patch(read_slots, "MAX_WAITING", 7)
        self.fill()
        self.log.wait = Deferred()
        eight = [self.ask(f"at={self.log.windows[10].end_ms}") for _ in range(8)]
        answer = self.get("at=2000")
        self.assertEqual((answer.status, answer.json["error"]["code"]), (503, "busy"))
        self.assertGreaterEqual(int(answer.headers["retry-after"]), 1)
        self.log.wait.callback(None)
        self.log.wait = None
        self.clock.advance(0)
        self.assertEqual({self.seq_of(each.heard().json) for each in eight}, {11})
        self.assertEqual(self.get("at=2000").status, 200)

    def test_clients_that_read_their_states_slowly_do_not_block_other_requests(self) -> None:
        self.fill()
        for at in range(20):
            browser = self.ask(f"at={self.log.windows[at].end_ms}")
            while not browser.transport.producer:
                step(self.clock)
            browser.transport.producer.pauseProducing()
            self.clock.advance(0)
        self.assertEqual((self.instants.slots.pending_count, self.get("at=2000").status), (0, 200))

    def test_a_large_state_is_written_in_several_iterations_as_fast_as_the_client_reads(self) -> None:
        self.log.add([window_event("SlotHeat", node=1, slot=slot) for slot in range(20_000)])
        self.log.add()
        for query in ("", "at=1050"):
            browser, turns, most = self.ask(query), 0, 0
            while not browser.transport.value().endswith(b"0\r\n\r\n"):
                size_bytes = len(browser.transport.value())
                step(self.clock)
                most = max(most, len(browser.transport.value()) - size_bytes)
                turns += 1
                if turns % 3 == 0:
                    browser.transport.producer.pauseProducing()
                    step(self.clock)
                    size_bytes = len(browser.transport.value())
                    self.clock.advance(10)
                    self.assertEqual(len(browser.transport.value()), size_bytes)
                    browser.transport.producer.resumeProducing()
            self.assertEqual(len(browser.heard().json["events"]), 20_000)
            self.assertLess(most, 20_000 * 100 / 3)

    def test_events_that_are_appended_during_the_answer_are_not_in_it(self) -> None:
        self.log.add([window_event("SlotHeat", node=1, slot=slot, heat=1.0) for slot in range(10_000)])
        browser = self.ask()
        step(self.clock)
        self.log.add([window_event("SlotHeat", node=1, slot=slot, heat=2.0) for slot in range(10_001)])
        self.clock.advance(0)
        said = browser.heard().json
        heats = [event["event"]["data"]["heat"] for event in said["events"]]
        self.assertEqual((heats, self.seq_of(said)), ([1.0] * 10_000, 1))

    def test_a_client_can_disconnect_at_any_time(self) -> None:
        self.log.add([window_event("SlotHeat", node=1, slot=slot) for slot in range(10_000)])
        self.fill()
        for query in ("", "at=1500"):
            for turns in range(12):
                self.serve(self.log)  # Without kept states.
                browser, other = self.ask(query), self.ask("at=1600")
                for _ in range(turns):
                    step(self.clock)
                browser.transport.gone()
                self.clock.advance(0)
                self.assertEqual(self.seq_of(other.heard().json), 12)
                other.transport.gone()
                self.assertEqual((self.instants.slots.pending_count, self.clock.getDelayedCalls()), (0, []))

    def test_an_error_after_the_status_200_closes_the_connection_and_is_logged(self) -> None:
        self.fill()
        self.log.wait = Deferred()
        browser = self.ask("at=1500")
        self.clock.advance(0)
        self.log.wait.errback(OSError("the disk is gone"))
        self.clock.advance(0)
        self.assertTrue(browser.transport.is_gone)
        self.assertEqual((len(self.flushLoggedErrors(OSError)), self.instants.slots.pending_count), (1, 0))


class ModelTests(Case):
    """Random logs, compared with the model."""

    MAX_AGE_MS = 6_000

    def random_steps(self, chance: random.Random, windows: int) -> list[Step]:
        """Return random steps like ``tests.support.folds.strategies.steps``, but more of them."""
        events = [event for kind in KINDS for event in all_of(kind)]
        steps: list[Step] = []
        for _ in range(windows):
            happenings = [
                (
                    chance.choice(VALUES["node"]),
                    chance.choice(["message"] * 6 + ["late", "connect", "restart", "disconnect"]),
                    chance.choices(events, k=chance.randrange(8)),
                )
                for _ in range(chance.randrange(3))
            ]
            steps.append((chance.choice([0, 1, 50, 50, 50, 200, -100]), chance.choice([1, 50, 50, 200]), happenings))
        return steps

    def test_random_times_of_random_logs(self) -> None:
        answered = gone = 0
        for seed in range(12):
            chance = random.Random(seed)
            self.serve(FoldedLog(self.MAX_AGE_MS, all_folds=True))
            self.log.add_windows(list(WindowWriter().windows(self.random_steps(chance, 250))))
            self.now_ms = max(window.end_ms for window in self.log.windows) + 100
            first_ms, trimmed = self.log.windows[0].start_ms, self.log.windows[: self.log.oldest.seq]
            times_ms = [chance.randrange(first_ms - 100, self.now_ms) for _ in range(20)]
            answers = [(at_ms, self.get(f"at={at_ms}")) for at_ms in times_ms]
            model, folded = Model(self.MAX_AGE_MS), 0
            # In the order of time, so that the model folds each window once.
            for at_ms, answer in sorted(answers, key=lambda each: each[0]):
                if at_ms < max([first_ms, *(window.end_ms for window in trimmed)]):
                    self.assertEqual(answer.status, 410)
                    gone += 1
                    continue
                behind = next((each.seq - 1 for each in self.log.windows if each.end_ms > at_ms), self.log.head.seq)
                for window in self.log.windows[folded:behind]:
                    model.fold(window)
                folded = behind
                said = answer.json
                self.assertEqual((said["at"], self.seq_of(said)), (at_ms, behind))
                self.assertEqual(said["events"], list(map(json.loads, model.fragments())), (seed, at_ms))
                unknown = sorted(node for node, (_, _, is_open) in model.nodes.items() if not is_open)
                self.assertEqual(said["unknown"], unknown)
                answered += 1
        self.assertGreater(min(answered, gone), 20)

"""Tests of budgets and findings over real sockets, with a fake clock."""

import gc
import json
import socket
import weakref
from contextlib import ExitStack
from typing import Any

from twisted.internet import reactor as installed_reactor
from twisted.internet.task import deferLater
from twisted.internet.threads import blockingCallFromThread, deferToThread
from websockets.exceptions import InvalidStatus
from websockets.sync.client import ClientConnection

from tests.support.events.decoded import WindowEvent, draft, fsyncs, window_event
from tests.support.folds.windows import mark
from tests.support.processes.daemon import TIMEOUT_S, hear
from tests.support.stream.budget_case import events_of, heats, slots_of, swims
from tests.support.web.port_case import UPGRADE, PortCase, read_frame
from vizd.stream.budget.conflated_stream import KEPT_BATCHES
from vizd.stream.filter import Filter
from vizd.stream.head_reader import NEAR_WINDOWS
from vizd.stream.position import position_to_text
from vizd.web.websocket import liveness

reactor: Any = installed_reactor
THIN = "?json=true&max_kbps=20"


class BudgetCase(PortCase):
    """A log with a fake clock, and clients in threads."""

    timeout = 120
    max_clients = 250

    def setUp(self) -> None:
        super().setUp()
        self.patch(liveness, "INACTIVITY_TIMEOUT_S", 1e9)  # The fake clock leaves no time for pongs.

    def happen(self, *events: WindowEvent, pass_ms: int = 50) -> None:
        """Let time pass and append a window with events of node 1. Called from a thread."""

        def append() -> None:
            self.clock.advance(pass_ms / 1_000)
            marks = [mark(1, events=len(events))] if events else []
            self.log.append(draft(self.log.head.end_ms or 1_000, events, pass_ms, marks))

        blockingCallFromThread(reactor, append)

    def silence(self, seconds: int) -> None:
        for _ in range(seconds):
            self.happen(pass_ms=1_000)

    def until(self, ws: ClientConnection, kind: str) -> list[Any]:
        """Return the messages up to the next one of this type, including it."""
        heard = [hear(ws)]
        while heard[-1]["type"] != kind:
            heard.append(hear(ws))
        return heard

    def all_now(self, ws: ClientConnection) -> list[Any]:
        """Return all messages that the daemon has sent so far."""
        blockingCallFromThread(reactor, lambda: None)  # The clients that were woken have sent their frames.
        ws.send('{"type":"ping"}')
        heard = self.until(ws, "pong")[:-1]
        ws.send('{"type":"ping"}')  # Answers overtake frames that are not sent to the socket yet.
        return heard + self.until(ws, "pong")[:-1]


class InvalidBudgetTests(BudgetCase):
    async def test_an_invalid_budget_is_answered_with_400_and_a_description(self) -> None:
        for wrong in ("0", "-1", "1e12", "1000000000000", "abc", "", "20.5"):
            with self.assertRaises(InvalidStatus) as raised:
                await self.talk(hear, f"?json=true&max_kbps={wrong}")
            response = raised.exception.response
            self.assertEqual(response.status_code, 400, wrong)
            message = json.loads(response.body)["error"]["message"]
            self.assertTrue(message.startswith("max_kbps: "), message)
            self.assertIn("kilobits a second, a number from 1 to 10000000", message)

    async def test_the_minimum_and_the_maximum_are_valid(self) -> None:
        for right in (1, 10_000_000):
            self.assertEqual((await self.talk(hear, f"?json=true&max_kbps={right}"))["type"], "connected")


class BudgetStreamTests(BudgetCase):
    async def test_5000_transitions_are_sent_immediately_and_other_events_within_the_budget(self) -> None:
        burst = swims(5_000)

        def talk(ws: ClientConnection) -> None:
            hear(ws)
            self.all_now(ws)
            self.happen(*burst, *heats(range(20)))
            [batch] = self.until(ws, "batch")
            self.assertEqual((batch["sent"], batch["of"]), (5_000, 5_020))
            self.assertEqual(batch["data"]["events"], [json.loads(text) for _, text in burst])
            self.silence(100)
            self.assertEqual(slots_of(self.all_now(ws)), [])
            self.happen(*heats(range(10), ts=2))
            self.silence(200)
            heard = self.all_now(ws)
            newest = {each["event"]["data"]["slot"]: each["ts"] for each in events_of(heard)}
            self.assertEqual(newest, {slot: 2 if slot < 10 else 1 for slot in range(20)})

        await self.talk(talk, THIN)

    async def test_messagepack_has_the_same_content(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            self.all_now(ws)
            self.happen(*fsyncs(30), *swims(2), window_event("Raft.VoteReq", term=2**40))
            [batch] = self.until(ws, "batch")
            return batch["sent"], batch["of"], [each["event"]["type"] for each in batch["data"]["events"]]

        for query in (THIN, "?max_kbps=20"):
            self.assertEqual(await self.talk(talk, query), (4, 33, ["Swim", "Swim", "Wal", "Raft"]))

    async def test_200_clients_with_budgets_receive_all_transitions_and_others_receive_everything(self) -> None:
        def run() -> None:
            with ExitStack() as stack:
                whole = stack.enter_context(self.client())
                thin = [stack.enter_context(self.client(f"?json=true&max_kbps={10 + each}")) for each in range(200)]
                for ws in (whole, *thin):
                    hear(ws)
                for turn in range(10):
                    self.happen(*fsyncs(50, first=50 * turn), *swims(1, turn), pass_ms=250)
                numbers: list[int] = []
                while len(numbers) < 500:
                    events = hear(whole)["data"]["events"]
                    numbers += [each["event"]["data"]["kind"]["ms"] for each in events if "Wal" in str(each)]
                self.assertEqual(numbers, list(range(500)))
                for ws in thin:
                    heard: list[Any] = []
                    while sum(each.get("of", 0) for each in heard) < 510:
                        heard += self.until(ws, "batch")
                    transitions = [each["ts"] for each in events_of(heard) if each["event"]["type"] == "Swim"]
                    self.assertEqual(transitions, list(range(1, 11)))

        await deferToThread(run)

    async def test_a_stalled_client_receives_all_transitions_and_counts_and_delays_no_other_client(self) -> None:
        events, windows = 150, 110  # Some 1.2 MB: more than the kernel's buffers, and more frames than are kept.

        def run() -> None:
            with ExitStack() as stack:
                ours = stack.enter_context(self.client(THIN))
                hear(ours)
                stalled = stack.enter_context(socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S))
                stalled.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65_536)
                stalled.sendall(UPGRADE.replace(b"?json=true", THIN.encode()) % self.port)
                received = stack.enter_context(stalled.makefile("rb"))
                while received.readline() != b"\r\n":
                    pass
                read_frame(received)
                for turn in range(windows):
                    self.happen(*swims(events, events * turn), *fsyncs(5))
                    while (batch := self.until(ours, "batch")[-1])["sent"] < events:
                        self.assertLess(batch["sent"], 20, "events that were waiting")
                described = blockingCallFromThread(reactor, self.clients.stats_fields)
                self.assertGreater(max(each["lag_windows"] for each in described), KEPT_BATCHES)
                times: list[int] = []
                counted = 0
                while counted < windows * (events + 5):
                    message = json.loads(read_frame(received)[1])
                    self.assertIn(message["type"], ("batch", "position"))
                    times += [each["ts"] for each in events_of([message]) if each["event"]["type"] == "Swim"]
                    counted += message.get("of", 0)
                self.assertEqual(times, list(range(1, windows * events + 1)))
                self.assertEqual(counted, windows * (events + 5))

        await deferToThread(run)


class ConversationTests(BudgetCase):
    """A client with a budget can send the same messages as any other."""

    async def test_pause_and_resume(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            self.all_now(ws)
            ws.send('{"type":"pause"}')
            self.all_now(ws)
            self.happen(*swims(3), *fsyncs(4))
            self.assertEqual(self.all_now(ws), [])
            ws.send('{"type":"resume"}')
            [gap] = self.until(ws, "gap")
            self.assertEqual((gap["reason"], gap["windows"], gap["events"]), ("paused", 1, 7))
            ws.send('{"type":"pause"}')
            self.all_now(ws)
            self.happen(*swims(2, 3), *fsyncs(5))
            ws.send('{"type":"resume","catch_up":true}')
            [batch] = self.until(ws, "batch")
            self.assertEqual(([each["ts"] for each in batch["data"]["events"]], batch["of"]), ([4, 5], 7))

        await self.talk(talk, THIN)

    async def test_a_filter_applies_from_the_next_batch_on(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            self.all_now(ws)
            ws.send('{"type":"filter","types":["swim"]}')
            self.all_now(ws)
            self.happen(*swims(2), *fsyncs(9))
            [batch] = self.until(ws, "batch")
            self.assertEqual((batch["sent"], batch["of"], batch["data"]["summary"]["wal_count"]), (2, 2, 0))
            ws.send('{"type":"filter","state":true}')
            [state] = self.until(ws, "batch")
            self.assertTrue(state["snapshot"])
            self.assertEqual({each["event"]["type"] for each in state["data"]["events"]}, {"Swim", "Wal"})

        await self.talk(talk, THIN)

    async def test_a_history_is_not_limited_by_the_budget(self) -> None:
        def talk(ws: ClientConnection) -> None:
            for turn in range(50):
                self.happen(*fsyncs(100, first=100 * turn))
            hear(ws)
            self.all_now(ws)
            ws.send('{"type":"history","from_ms":0,"to_ms":100000000}')
            heard = self.until(ws, "history_end")
            self.assertEqual((heard[-1]["events"], heard[-1]["cancelled"]), (5_000, False))
            past = [each for each in heard if each.get("history") and each["type"] == "batch"]
            self.assertEqual(len(events_of(past)), 5_000)
            self.assertFalse(any("sent" in each or "position" in each for each in past))
            self.happen(*swims(1))
            self.assertEqual(self.until(ws, "batch")[-1]["sent"], 1)

        await self.talk(talk, THIN)

    async def test_the_rest_of_a_large_state_is_sent_beside_the_live_stream(self) -> None:
        def talk(ws: ClientConnection) -> None:
            self.assertNotIn("position", hear(ws))
            [first] = self.until(ws, "batch")
            self.assertEqual((first["snapshot"], first["truncated"], "position" in first), (True, True, True))
            self.assertEqual(first["data"]["events"][0]["event"]["type"], "Swim")
            self.silence(120)
            beside = [each for each in self.all_now(ws) if each["type"] == "batch"]
            self.assertEqual({(each["snapshot"], "position" in each) for each in beside}, {(True, False)})
            self.assertEqual(sorted(slots_of([first, *beside])), list(range(200)))

        await deferToThread(self.happen, *heats(range(200)), *swims(1))
        await self.talk(talk, THIN + "&state=true")

    async def test_a_client_that_reconnects_receives_the_missed_transitions_and_then_the_state(self) -> None:
        def run() -> None:
            with self.client(THIN) as ws:
                hear(ws)
                self.all_now(ws)
                self.happen(*swims(1))
                position = self.until(ws, "batch")[-1]["position"]
            for turn in range(30):
                self.happen(*swims(2, 1 + 2 * turn), *fsyncs(10, node=1 + turn % 3))
            with self.client(f"{THIN}&state=true&position={position}") as ws:
                self.assertEqual(hear(ws)["position"], position)
                since, state = self.until(ws, "batch") + self.until(ws, "batch")
                self.assertEqual([each["ts"] for each in since["data"]["events"]], list(range(2, 62)))
                self.assertEqual((since["sent"], since["of"]), (60, 360))
                self.assertEqual((state["snapshot"], state["truncated"]), (True, True))
                self.assertEqual([each["ts"] for each in state["data"]["events"]], [61], "the budget is used up")
                self.silence(60)
                beside = [each for each in self.all_now(ws) if each["type"] == "batch"]
                self.assertEqual(sum(each["data"]["summary"]["wal_count"] for each in beside), 3)
                self.assertTrue(all(each["snapshot"] for each in beside))

        await deferToThread(run)

    async def test_the_stats_contain_the_budget(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            return blockingCallFromThread(reactor, self.clients.stats_fields)

        [described] = await self.talk(talk, "?json=true&max_kbps=150")
        self.assertEqual((described["max_kbps"], described["lag_windows"], described["lag_ms"]), (150, 0, 0))
        [described] = await self.talk(talk)
        self.assertNotIn("max_kbps", described)


class FindingMessageTests(BudgetCase):
    has_findings = True

    async def test_open_findings_are_sent_first_and_then_each_change_with_the_same_id(self) -> None:
        def talk(ws: ClientConnection) -> None:
            self.assertEqual(hear(ws)["type"], "connected")
            at_once = hear(ws)
            self.assertEqual((at_once["type"], at_once["rule"], at_once["open"]), ("finding", "node-dead", True))
            self.happen(window_event("Swim.Confirm", node=3))
            opened = self.until(ws, "finding")[-1]
            self.assertEqual((opened["subject"]["node"], opened["open"], opened["severity"]), (3, True, "critical"))
            self.happen(window_event("Swim.Alive", node=2), window_event("Swim.Alive", node=3))
            closed = [self.until(ws, "finding")[-1] for _ in range(2)]
            self.assertEqual({each["id"] for each in closed}, {at_once["id"], opened["id"]})
            self.assertEqual([each["open"] for each in closed], [False, False])

        for query in ("?json=true&findings=true", "?findings=true", THIN + "&findings=true"):
            await deferToThread(self.happen, window_event("Swim.Confirm", node=2))
            await self.talk(talk, query)

    async def test_findings_are_sent_on_request_only(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            for node in range(5):
                self.happen(window_event("Swim.Confirm", node=node))
            self.assertEqual({each["type"] for each in self.all_now(ws)}, {"batch"})

        await self.talk(talk)
        await self.talk(talk, "?json=true&findings=false")

    async def test_a_value_that_is_neither_true_nor_false_is_answered_with_400(self) -> None:
        for name in ("findings", "incidents"):
            with self.assertRaises(InvalidStatus) as raised:
                await self.talk(hear, f"?json=true&{name}=maybe")
            self.assertEqual(raised.exception.response.status_code, 400)
            message = json.loads(raised.exception.response.body)["error"]["message"]
            self.assertEqual(message, f"{name}: 'maybe' is wrong: use true or false")


class GoneClientTests(BudgetCase):
    async def test_nothing_keeps_the_filter_of_a_client_that_has_gone(self) -> None:
        def catch_up_and_follow(ws: ClientConnection) -> None:
            self.until(ws, "batch")
            self.happen(window_event("Swim.Alive", node=1), pass_ms=1_000)
            self.all_now(ws)

        start = position_to_text(self.log.epoch, self.log.head)
        for _ in range(2 * NEAR_WINDOWS):
            await deferToThread(self.happen, window_event("Swim.Alive", node=1))
        for options in ("", "&max_kbps=100", f"&position={start}", f"&max_kbps=100&position={start}"):
            event_filter = Filter.of(nodes=[1, 4_711])
            await self.talk(catch_up_and_follow, f"?json=true&state=true&nodes=1,4711{options}")
            while self.clients.stats_fields():
                await deferLater(reactor, 0)
            self.assertTrue(event_filter.matches, "the client has used this object")
            reference = weakref.ref(event_filter)
            del event_filter
            gc.collect()  # The objects of a connection refer to each other.
            self.assertIsNone(reference(), options)

"""Tests of ``vizd.web.websocket.clients``."""

import math
from itertools import product
from typing import Any

from twisted.internet.defer import ensureDeferred
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import draft, window_event
from tests.support.web.fake_sockets import FakeSocketClient, FakeSocketServer
from tests.support.web.memory_http import step
from vizd.stream.traffic import Traffic
from vizd.web.admission import Refused
from vizd.web.websocket.client_waker import SLICE_S
from vizd.web.websocket.clients import DRAIN_TIMEOUT_S, Clients


class _Faulty:
    """A client whose methods raise errors."""

    def __init__(self) -> None:
        self.aborted = 0

    def add_traffic_to(self, traffic: Traffic) -> None:
        raise ZeroDivisionError

    def wake(self) -> None:
        raise ZeroDivisionError

    def check_liveness(self, now_s: float) -> None:
        raise ZeroDivisionError

    def abort(self) -> None:
        self.aborted += 1


class CheckRoomTests(SynchronousTestCase):
    def refusal(self, server: FakeSocketServer) -> Refused | None:
        try:
            server.clients.check_capacity()
        except Refused as why:
            return why
        return None

    def test_clients_above_the_maximum_are_refused(self) -> None:
        server = FakeSocketServer(max_clients=2)
        people = []
        for _ in range(2):
            self.assertIsNone(self.refusal(server))
            people.append(FakeSocketClient(server))
        why = self.refusal(server)
        self.assertEqual((why.status, why.code, why.retry_after_s), (503, "max_clients", 5))
        self.assertIn("--max-clients", why.text)
        people[0].dashboard.on_disconnected(1000, "")
        self.assertIsNone(self.refusal(server))

    def test_clients_are_refused_during_the_shutdown(self) -> None:
        server = FakeSocketServer()
        server.clients.is_accepting = False
        self.assertEqual((self.refusal(server).status, self.refusal(server).code), (503, "draining"))

    def test_a_client_that_is_removed_twice_is_counted_once(self) -> None:
        server = FakeSocketServer()
        client = FakeSocketClient(server)
        server.clients.remove_client(client.dashboard, 1000)
        server.clients.remove_client(client.dashboard, 1000)
        self.assertEqual((len(server.clients), server.clients.closes), (0, {1000: 1}))


class ErrorTests(SynchronousTestCase):
    def test_an_error_in_a_client_closes_only_its_connection(self) -> None:
        server = FakeSocketServer()
        faulty = _Faulty()
        server.clients.add_client(faulty)
        client = FakeSocketClient(server)
        server.append()
        self.assertEqual((client.numbers(), faulty.aborted), ([0], 1))
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    def test_an_error_in_a_client_does_not_stop_the_pings_of_others(self) -> None:
        server = FakeSocketServer()
        faulty = _Faulty()
        server.clients.add_client(faulty)
        client = FakeSocketClient(server)
        server.pass_time(45)
        self.assertEqual(client.socket.did, ["ping", "ping"])
        self.assertGreaterEqual(faulty.aborted, 1)
        self.flushLoggedErrors(ZeroDivisionError)


class DrainTests(SynchronousTestCase):
    def drain(self, server: FakeSocketServer) -> list[Any]:
        done: list[Any] = []
        ensureDeferred(server.clients.drain()).addBoth(done.append)
        return done

    def test_it_ends_when_all_clients_are_disconnected(self) -> None:
        server = FakeSocketServer()
        people = [FakeSocketClient(server) for _ in range(3)]
        server.append(turn=False)
        done = self.drain(server)
        server.clock.advance(0)
        for client in people:
            self.assertEqual((done, client.numbers(), client.socket.close_codes), ([], [0], [1001]))
            client.dashboard.on_disconnected(1001, "")
        self.assertEqual(done, [None])
        server.clients.stopService()
        self.assertEqual(server.clock.getDelayedCalls(), [])

    def test_all_elections_are_sent_with_and_without_a_budget_or_an_interval(self) -> None:
        terms = list(range(1, 61))
        for max_kbps, interval_ms in product((None, 1, 100_000), (0, 5_000)):
            server = FakeSocketServer()
            people = [FakeSocketClient(server, max_kbps=max_kbps, interval_ms=interval_ms) for _ in range(3)]
            for term in terms:
                election = window_event("Raft.LeaderElected", shard=1, node=1, term=term)
                server.log.append(draft(1_000 + 50 * term, [election]))
                server.clock.advance(0.05)
            self.drain(server)
            server.clock.advance(0)
            for client in people:
                batches = [message["data"] for message in client.heard() if message["type"] == "batch"]
                received = [event["event"]["data"]["term"] for batch in batches for event in batch["events"]]
                self.assertEqual((received, client.socket.close_codes), (terms, [1001]), (max_kbps, interval_ms))

    def test_without_clients_it_ends_immediately(self) -> None:
        self.assertEqual(self.drain(FakeSocketServer()), [None])

    def test_new_clients_are_refused(self) -> None:
        server = FakeSocketServer()
        self.drain(server)
        self.assertRaises(Refused, server.clients.check_capacity)

    def test_clients_that_do_not_answer_the_close_are_aborted(self) -> None:
        server = FakeSocketServer()
        polite, stalled, deaf = (FakeSocketClient(server) for _ in range(3))
        stalled.stall()
        server.append()
        done = self.drain(server)
        server.clock.advance(0)
        polite.dashboard.on_disconnected(1001, "")
        server.clock.advance(DRAIN_TIMEOUT_S - 0.01)
        self.assertEqual([client.socket.did.count("abort") for client in (polite, stalled, deaf)], [0, 0, 0])
        server.clock.advance(0.01)
        self.assertEqual([client.socket.did.count("abort") for client in (polite, stalled, deaf)], [0, 1, 1])
        for client in (stalled, deaf):
            client.dashboard.on_disconnected(1006, "")
        self.assertEqual(done, [None])

    def test_a_client_can_disconnect_while_it_is_being_closed(self) -> None:
        server = FakeSocketServer()
        people = [FakeSocketClient(server) for _ in range(3)]
        for client in people:
            client.socket.close = lambda code, reason, client=client: client.dashboard.on_disconnected(code, reason)
        done = self.drain(server)
        server.clock.advance(0)
        self.assertEqual((done, server.clients.closes), ([None], {1001: 3}))


class _Slow:
    """A client that takes a whole slice."""

    def __init__(self, now_s: list[float], woken: list[_Slow]) -> None:
        self._now_s = now_s
        self._woken = woken

    def wake(self) -> None:
        self._now_s[0] += SLICE_S
        self._woken.append(self)


class OverloadTests(SynchronousTestCase):
    def test_clients_that_take_too_long_are_served_in_turn_and_less_often(self) -> None:
        server = FakeSocketServer()
        now_s = [0.0]
        woken: list[_Slow] = []
        clients = Clients(
            server.log, 100, server.clock, lambda: now_s[0], count_updates=lambda: 0, reactor_limit=lambda: math.inf
        )
        slow = [_Slow(now_s, woken) for _ in range(10)]
        for each in slow:
            clients.add_client(each)
        for _ in range(20):
            before = len(woken)
            server.append(turn=False)
            step(server.clock)
            self.assertLessEqual(len(woken) - before, 2, "the next tick waits for no more")
        self.assertEqual(woken[:20], slow * 2)

    def overloaded(self) -> FakeSocketServer:
        server = FakeSocketServer()
        server.append()
        server.turns.is_overloaded = lambda: True
        return server

    def test_a_new_client_is_greeted_at_once_and_misses_nothing_until_its_turn(self) -> None:
        server = self.overloaded()
        client = FakeSocketClient(server)
        server.append(2, turn=False)
        self.assertEqual([each["type"] for each in client.heard()], ["connected"])
        server.clock.advance(0)
        self.assertEqual(client.numbers(), [1, 2])

    def test_a_message_of_a_new_client_is_answered_before_its_turn(self) -> None:
        client = FakeSocketClient(self.overloaded())
        client.tell(type="ping")
        self.assertEqual([each["type"] for each in client.heard()], ["connected", "pong"])

    def test_a_client_that_disconnects_gives_up_its_turn(self) -> None:
        server = self.overloaded()
        FakeSocketClient(server).dashboard.on_disconnected(1000, "")
        server.clock.advance(0)
        self.assertEqual(server.turns.cpu_s, 0)

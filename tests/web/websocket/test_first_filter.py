"""The stream of a client whose URL has no parameter but ``json`` waits for its first message."""

import json
from typing import Any

from twisted.internet.defer import ensureDeferred
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import SynchronousTestCase
from websockets.sync.client import connect

from tests.support.events.decoded import draft, elected, fsyncs
from tests.support.processes.daemon import TIMEOUT_S, hear
from tests.support.web.fake_sockets import FakeSocketClient, FakeSocketServer
from tests.support.web.memory_http import step
from tests.support.web.port_case import PortCase
from vizd.stream.snapshot import StateRequest
from vizd.web.websocket import dashboard


def event_types(message: dict[str, Any]) -> list[str]:
    return [event["event"]["type"] for event in message["data"]["events"]]


class WaitTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.server = FakeSocketServer()
        self.server.log.append(draft(1_000, [*fsyncs(1), elected()]))

    def connect(self) -> FakeSocketClient:
        client = FakeSocketClient(self.server, state=StateRequest.NEWEST, may_send_filter=True)
        self.assertEqual([message["type"] for message in client.heard()], ["connected"])
        return client

    def batches(self, client: FakeSocketClient) -> list[tuple[str, list[str]]]:
        """Return the kind and the types of events of each new batch."""
        self.server.clock.advance(0)
        batches = [message for message in client.heard() if message["type"] == "batch"]
        return [("state" if batch.get("snapshot") else "live", sorted(event_types(batch))) for batch in batches]

    def test_the_state_and_the_events_of_the_wait_pass_the_first_filter(self) -> None:
        client = self.connect()
        self.server.log.append(draft(1_050, [*fsyncs(1), elected(term=6)]))
        self.server.clock.advance(0.099)
        self.assertEqual(client.heard(), [])
        client.tell(type="filter", types=["Raft"])
        self.assertEqual(self.batches(client), [("state", ["Raft"]), ("live", ["Raft"])])
        self.server.clock.advance(1)
        self.assertEqual(client.heard(), [])

    def test_the_state_is_first_also_if_the_cluster_was_quiet(self) -> None:
        client = self.connect()
        self.server.log.append(draft(2_050, [elected(term=6)]))
        client.tell(type="filter", types=["Raft"])
        self.assertEqual(self.batches(client), [("state", ["Raft"]), ("live", ["Raft"])])

    def test_a_silent_client_receives_everything_after_100_ms(self) -> None:
        client = self.connect()
        self.server.append()
        self.server.clock.advance(0.1)
        self.assertEqual(self.batches(client), [("state", ["Raft", "Wal"]), ("live", ["Wal"])])
        self.server.append()
        self.assertEqual(self.batches(client), [("live", ["Wal"])])

    def test_any_message_ends_the_wait(self) -> None:
        client = self.connect()
        client.tell(type="ping")
        self.assertEqual(self.batches(client), [("state", ["Raft", "Wal"])])

    def test_in_an_overload_the_client_then_waits_for_its_turn(self) -> None:
        self.server.turns.is_overloaded = lambda: True
        client = self.connect()
        self.server.clock.rightNow += 0.1
        step(self.server.clock)
        self.assertEqual(client.heard(), [])
        self.server.pass_time(1)
        self.assertEqual(self.batches(client), [("state", ["Raft", "Wal"])])

    def test_a_stop_ends_the_wait(self) -> None:
        client = self.connect()
        self.server.append()
        ensureDeferred(self.server.clients.drain())
        self.assertEqual(self.batches(client), [("state", ["Raft", "Wal"]), ("live", ["Wal"])])
        self.assertEqual(client.socket.close_codes, [dashboard.GOING_AWAY])

    def test_a_client_that_disconnects_leaves_no_timer(self) -> None:
        self.connect().dashboard.on_disconnected(1000, "")
        self.server.clients.stopService()
        self.assertEqual(self.server.clock.getDelayedCalls(), [])


class UrlTests(PortCase):
    def setUp(self) -> None:
        super().setUp()
        self.patch(dashboard, "FIRST_MESSAGE_WAIT_S", 10 * TIMEOUT_S)
        self.log.append(draft(1_000, [*fsyncs(1), elected()]))

    def state_types(self, query: str, *messages: Any) -> list[str]:
        """Send these messages after ``connected``, and return the types of the events in the state."""
        with connect(f"ws://127.0.0.1:{self.port}/ws/events{query}", open_timeout=TIMEOUT_S) as ws:
            self.assertEqual(hear(ws)["type"], "connected")
            for message in messages:
                ws.send(json.dumps(message))
            return sorted(event_types(hear(ws)))

    async def test_a_plain_url_waits_for_the_filter(self) -> None:
        for query in ("", "?json=true", "?json=false"):
            types = await deferToThread(self.state_types, query, {"type": "filter", "types": ["Raft"]})
            self.assertEqual(types, ["Raft"], query)

    async def test_any_other_parameter_turns_the_wait_off(self) -> None:
        for query in ("?json=true&types=raft,wal", "?state=true"):
            self.assertEqual(await deferToThread(self.state_types, query), ["Raft", "Wal"], query)

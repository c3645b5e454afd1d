"""A dashboard that takes each batch for new events, as the one in the NoriKV repository does."""

import json
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, draft, window_event
from tests.support.web.fake_sockets import FakeSocketClient, FakeSocketServer
from vizd.stream.snapshot import StateRequest


class OldDashboard:
    """It knows only the messages ``connected``, ``batch``, ``pong`` and ``error``, and no position.

    :ivar elections: by shard. :ivar pressure: by node, the value of the last event. :ivar batches: their number.
    """

    def __init__(self) -> None:
        self.elections: dict[int, int] = {}
        self.pressure: dict[int, float] = {}
        self.batches = 0

    def receive(self, messages: list[dict[str, Any]]) -> None:
        for message in messages:
            if message["type"] == "batch":
                self.batches += 1
                for event in message["data"]["events"]:
                    self._apply(event["event"]["data"])

    def _apply(self, data: dict[str, Any]) -> None:
        match data:
            case {"shard": shard, "kind": {"kind": "LeaderElected"}}:
                self.elections[shard] = self.elections.get(shard, 0) + 1
            case {"node": node, "kind": {"kind": "WritePressureUpdate", "ratio": ratio}}:
                self.pressure[node] = ratio


class OldDashboardTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.server = FakeSocketServer(has_findings=True)
        self.dashboard = OldDashboard()

    def append(self, *events: WindowEvent) -> None:
        self.server.log.append(draft(self.server.log.head.end_ms or 1_000, events))
        self.server.clock.advance(0.05)

    def elect(self, shard: int, term: int) -> None:
        self.append(window_event("Raft.LeaderElected", shard=shard, term=term, node=1, ts=term))

    def connect(self, **options: Any) -> FakeSocketClient:
        client = FakeSocketClient(self.server, **options)
        self.server.clock.pump([0.01] * 5)
        self.dashboard.receive(client.heard())
        return client

    def test_it_ends_with_the_newest_value_of_a_node_that_has_several_engines(self) -> None:
        for number, owner in enumerate((3, 1, 2), 1):
            self.append(window_event("Lsm.WritePressureUpdate", owner=owner, node=1, ratio=number / 4, ts=number))
        self.connect(state=StateRequest.NEWEST)
        self.assertEqual(self.dashboard.pressure, {1: 0.75})

    def test_with_state_once_it_counts_no_election_twice_after_a_gap(self) -> None:
        for state, counts in ((StateRequest.NEWEST, {1: 2, 2: 2}), (StateRequest.ONCE, {1: 1, 2: 2})):
            self.dashboard = OldDashboard()
            self.server = FakeSocketServer(has_findings=True)
            self.elect(1, 1)
            self.elect(2, 1)
            client = self.connect(state=state, max_lag_ms=100)
            client.stall()
            self.elect(2, 2)
            for _ in range(10):
                self.append()
            client.take()
            self.server.clock.pump([0.01] * 5)
            heard = client.heard()
            self.assertEqual([each["type"] for each in heard], ["gap", "batch"], json.dumps(heard))
            self.dashboard.receive(heard)
            self.assertEqual(self.dashboard.elections, counts, state)

    def test_with_an_interval_it_receives_few_messages(self) -> None:
        client = self.connect(state=StateRequest.ONCE, interval_ms=500)
        for term in range(1, 41):
            self.elect(1, term)
        self.server.clock.advance(0.5)
        self.dashboard.receive(client.heard())
        self.assertEqual(self.dashboard.elections, {1: 40})
        self.assertLessEqual(self.dashboard.batches, 6)

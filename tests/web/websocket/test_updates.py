"""Findings, incidents and the summary for clients that are served in groups, with fake sockets."""

from collections import Counter
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import draft, window_event
from tests.support.folds.windows import mark
from tests.support.web.fake_sockets import FakeSocketClient, FakeSocketServer
from vizd.stream.filter import Filter
from vizd.web.websocket.dashboard import Dashboard


class GroupTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.server = FakeSocketServer(has_findings=True)
        self.woken = Counter[Dashboard]()
        wake = Dashboard.wake

        def counted(dashboard: Dashboard) -> None:
            self.woken[dashboard] += 1
            wake(dashboard)

        self.patch(Dashboard, "wake", counted)

    def people(self) -> list[FakeSocketClient]:
        """Return clients with different options. All but the last one receive incidents."""
        options: list[dict[str, Any]] = [{"incidents": True}, {"incidents": True, "findings": True}] * 2
        options += [{"incidents": True, "max_kbps": 150}, {"incidents": True, "by": Filter.of(["swim"])}, {}]
        people = [FakeSocketClient(self.server, **each) for each in options]
        for _ in range(3):
            self.server.append()
        for client in people:
            client.heard()
        self.woken.clear()
        return people

    def happen(self, kind: str, node: int) -> None:
        events = [window_event(f"Swim.{kind}", node=node)]
        self.server.log.append(draft(self.server.log.head.end_ms or 0, events, marks=[mark(1, events=1)]))
        self.server.clock.advance(0)

    def test_clients_are_not_woken_individually_without_an_update(self) -> None:
        people = self.people()
        for _ in range(10):
            self.server.append()
        self.assertEqual(self.woken, {})
        for client in (*people[:4], people[-1]):
            self.assertEqual(client.numbers(), list(range(3, 13)))

    def test_an_update_is_sent_to_each_client_that_has_requested_it_and_no_event_is_missing(self) -> None:
        people = self.people()
        self.happen("Confirm", 2)
        heard = [[each["type"] for each in client.heard()] for client in people]
        self.assertEqual(heard[0], ["summary", "incident", "batch"])
        self.assertEqual(heard[1], ["summary", "incident", "finding", "batch"])
        self.assertEqual(heard[2:], [*heard[:2], heard[0], heard[0], ["batch"]])
        self.assertEqual(self.woken[people[-1].dashboard], 0)

    def test_clients_return_to_their_group_after_an_update(self) -> None:
        people = self.people()
        self.happen("Confirm", 2)
        for client in people:
            client.heard()
        self.server.append()
        self.woken.clear()
        for _ in range(5):
            self.server.append()
        self.assertEqual(self.woken, {})
        for client in people[:4]:
            self.assertEqual(client.numbers(), list(range(3, 9)))

    def test_equal_clients_receive_the_same_frames(self) -> None:
        people = self.people()
        self.happen("Confirm", 2)
        self.assertTrue(
            all(one is two for one, two in zip(people[0].socket.frames[-2:], people[2].socket.frames[-2:], strict=True))
        )

    def test_a_client_that_does_not_read_receives_the_newest_version_later(self) -> None:
        client, _ = self.people()[:2]
        client.stall()
        for kind in ("Confirm", "Alive"):
            self.happen(kind, 2)
            for _ in range(800):
                self.server.append(0)
        client.take()
        incidents = [each for each in client.heard() if each["type"] == "incident"]
        self.assertEqual([each["open"] for each in incidents], [False])

    def test_a_client_that_disconnects_is_not_woken_again(self) -> None:
        people = self.people()
        people[0].dashboard.on_disconnected(1000, "")
        self.happen("Confirm", 2)
        self.assertEqual(people[0].heard(), [])

"""Tests of ``vizd.web.connections``."""

from collections import Counter

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.memory_http import LOCAL, Transport
from vizd.web.admission import Admission
from vizd.web.connections import Connections
from vizd.web.site import Root, make_site


class _Connection:
    """A connection that records whether it was cut."""

    is_cut = False

    def close_immediately(self) -> None:
        self.is_cut = True


class ConnectionsTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.refusals: Counter[str] = Counter()
        self.room = 3
        self.connections = Connections(lambda: self.room, self.refusals)
        self.all = [_Connection() for _ in range(5)]

    def add(self, *numbers: int) -> list[bool]:
        return [self.connections.add_connection(self.all[number]) for number in numbers]

    def cut(self) -> list[int]:
        return [number for number, each in enumerate(self.all) if each.is_cut]

    def test_the_connection_that_has_waited_longest_is_closed(self) -> None:
        self.assertEqual(self.add(0, 1, 2, 3), [True] * 4)
        self.assertEqual((self.cut(), len(self.connections), self.refusals["connections"]), ([0], 3, 1))

    def test_a_connection_is_not_closed_while_it_is_being_answered(self) -> None:
        self.add(0, 1, 2)
        self.connections.mark_answering(self.all[0])
        self.add(3)
        self.assertEqual(self.cut(), [1])
        self.connections.mark_waiting(self.all[0])
        self.add(4)
        self.assertEqual(self.cut(), [1, 2])

    def test_a_new_connection_is_refused_while_all_others_are_being_answered(self) -> None:
        self.add(0, 1, 2)
        for each in self.all[:3]:
            self.connections.mark_answering(each)
        self.assertEqual((self.add(3), self.cut(), self.refusals["connections"]), ([False], [], 1))
        self.connections.remove_connection(self.all[1])
        self.assertEqual(self.add(3), [True])

    def test_calls_for_a_closed_connection_have_no_effect(self) -> None:
        self.add(0, 1, 2, 3)
        self.connections.mark_answering(self.all[0])
        self.connections.mark_waiting(self.all[0])
        self.connections.remove_connection(self.all[0])
        self.assertEqual(len(self.connections), 3)


class FullSiteTests(SynchronousTestCase):
    def test_a_connection_that_can_replace_no_other_gets_503_and_its_request_is_ignored(self) -> None:
        site = make_site(Root(Admission()), Clock(), max_connections=lambda: 0)
        channel, transport = site.buildProtocol(LOCAL), Transport(hostAddress=LOCAL)
        transport.protocol = channel
        channel.makeConnection(transport)
        refusal = transport.value()
        self.assertTrue(refusal.startswith(b"HTTP/1.1 503 Service Unavailable\r\nRetry-After: 5\r\n"), refusal)
        channel.dataReceived(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
        self.assertEqual(transport.value(), refusal)

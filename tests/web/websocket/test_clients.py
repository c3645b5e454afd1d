"""Tests of ``vizd.web.websocket.clients``."""

from typing import Any

from twisted.internet.defer import ensureDeferred
from twisted.trial.unittest import SynchronousTestCase

from tests.web.sockets import House, Person
from vizd.stream.groups import Traffic
from vizd.web.admission import Refused
from vizd.web.websocket.clients import DRAIN_TIMEOUT_S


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
    def refusal(self, house: House) -> Refused | None:
        try:
            house.clients.check_capacity()
        except Refused as why:
            return why
        return None

    def test_clients_above_the_maximum_are_refused(self) -> None:
        house = House(max_clients=2)
        people = []
        for _ in range(2):
            self.assertIsNone(self.refusal(house))
            people.append(Person(house))
        why = self.refusal(house)
        self.assertEqual((why.status, why.code, why.retry_after_s), (503, "max_clients", 5))
        self.assertIn("--max-clients", why.text)
        people[0].dashboard.on_disconnected(1000, "")
        self.assertIsNone(self.refusal(house))

    def test_clients_are_refused_during_the_shutdown(self) -> None:
        house = House()
        house.clients.is_accepting = False
        self.assertEqual((self.refusal(house).status, self.refusal(house).code), (503, "draining"))

    def test_a_client_that_is_removed_twice_is_counted_once(self) -> None:
        house = House()
        person = Person(house)
        house.clients.remove_client(person.dashboard, 1000)
        house.clients.remove_client(person.dashboard, 1000)
        self.assertEqual((len(house.clients), house.clients.closes), (0, {1000: 1}))


class ErrorTests(SynchronousTestCase):
    def test_an_error_in_a_client_closes_only_its_connection(self) -> None:
        house = House()
        faulty = _Faulty()
        house.clients.add_client(faulty)
        person = Person(house)
        house.append()
        self.assertEqual((person.numbers(), faulty.aborted), ([0], 1))
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    def test_an_error_in_a_client_does_not_stop_the_pings_of_others(self) -> None:
        house = House()
        faulty = _Faulty()
        house.clients.add_client(faulty)
        person = Person(house)
        house.pass_time(45)
        self.assertEqual(person.socket.did, ["ping", "ping"])
        self.assertGreaterEqual(faulty.aborted, 1)
        self.flushLoggedErrors(ZeroDivisionError)


class DrainTests(SynchronousTestCase):
    def drain(self, house: House) -> list[Any]:
        done: list[Any] = []
        ensureDeferred(house.clients.drain()).addBoth(done.append)
        return done

    def test_it_ends_when_all_clients_are_disconnected(self) -> None:
        house = House()
        people = [Person(house) for _ in range(3)]
        house.append(turn=False)
        done = self.drain(house)
        house.clock.advance(0)
        for person in people:
            self.assertEqual((done, person.numbers(), person.socket.close_codes), ([], [0], [1001]))
            person.dashboard.on_disconnected(1001, "")
        self.assertEqual(done, [None])
        house.clients.stopService()
        self.assertEqual(house.clock.getDelayedCalls(), [])

    def test_without_clients_it_ends_immediately(self) -> None:
        self.assertEqual(self.drain(House()), [None])

    def test_new_clients_are_refused(self) -> None:
        house = House()
        self.drain(house)
        self.assertRaises(Refused, house.clients.check_capacity)

    def test_clients_that_do_not_answer_the_close_are_aborted(self) -> None:
        house = House()
        polite, stalled, deaf = (Person(house) for _ in range(3))
        stalled.stall()
        house.append()
        done = self.drain(house)
        house.clock.advance(0)
        polite.dashboard.on_disconnected(1001, "")
        house.clock.advance(DRAIN_TIMEOUT_S - 0.01)
        self.assertEqual([person.socket.did.count("abort") for person in (polite, stalled, deaf)], [0, 0, 0])
        house.clock.advance(0.01)
        self.assertEqual([person.socket.did.count("abort") for person in (polite, stalled, deaf)], [0, 1, 1])
        for person in (stalled, deaf):
            person.dashboard.on_disconnected(1006, "")
        self.assertEqual(done, [None])

    def test_a_client_can_disconnect_while_it_is_being_closed(self) -> None:
        house = House()
        people = [Person(house) for _ in range(3)]
        for person in people:
            person.socket.close = lambda code, reason, person=person: person.dashboard.on_disconnected(code, reason)
        done = self.drain(house)
        house.clock.advance(0)
        self.assertEqual((done, house.clients.closes), ([None], {1001: 3}))

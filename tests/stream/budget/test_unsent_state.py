"""A client with a budget receives each newest value, and no event twice."""

from typing import Any

from tests.support.events.decoded import window_event
from tests.support.stream.budget_case import StreamCase, heats, slots_of
from tests.support.stream.conversation import Conversation
from vizd.stream.filter import Filter
from vizd.stream.position import position_to_text
from vizd.stream.snapshot import StateRequest

KBPS = 64
SLOTS = range(100)


def last_position(heard: list[dict[str, Any]]) -> str:
    return [each["position"] for each in heard if "position" in each][-1]


def without_snapshots(heard: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [each for each in heard if "snapshot" not in each]


class ReconnectTests(StreamCase):
    """A client with ``state=false`` whose connection ends while values wait."""

    def reconnect(self, heard: list[dict[str, Any]]) -> Conversation:
        self.clients.pop().session.close()
        return self.reconnect_at(last_position(heard), KBPS)

    def test_values_that_waited_in_the_stream_are_sent_as_state(self) -> None:
        self.window(*heats(range(500, 510)))
        client = self.client(KBPS)
        self.window(*heats(SLOTS))
        before = client.hear_all()
        self.assertLess(len(slots_of(before)), 50)
        [after] = self.silence(30, self.reconnect(before))
        self.assertEqual(set(slots_of(before + after)), set(SLOTS))
        self.assertEqual(slots_of(without_snapshots(after)), [])

    def test_values_that_came_after_its_position_are_part_of_the_stream(self) -> None:
        client = self.client(KBPS)
        self.window(*heats(SLOTS))
        before = client.hear_all()
        self.window(*heats([500, 501]))
        [after] = self.silence(30, self.reconnect(before))
        self.assertEqual(slots_of(without_snapshots(after)), [501, 500])

    def test_values_that_were_counted_while_it_caught_up_are_sent(self) -> None:
        heard = [self.client(KBPS).connected]
        self.window(*heats(SLOTS))
        counts = self.reconnect(heard).hear()
        self.assertEqual((counts["sent"], counts["of"]), (0, len(SLOTS)))
        [after] = self.silence(30, self.reconnect([counts]))
        self.assertEqual(set(slots_of(after)), set(SLOTS))

    def test_the_rest_of_a_requested_state_is_sent(self) -> None:
        self.window(*heats(SLOTS))
        client = self.client(KBPS)
        client.tell(type="filter", state=True)
        [after] = self.silence(30, self.reconnect(client.hear_all()))
        self.assertEqual(set(slots_of(after)), set(SLOTS))

    def test_nothing_is_repeated_if_nothing_waited(self) -> None:
        client = self.client(KBPS)
        self.window(*heats(SLOTS))
        [before] = self.silence(30, client)
        [after] = self.silence(30, self.reconnect(before))
        self.assertEqual(slots_of(after), [])

    def test_old_values_are_not_repeated_although_newer_ones_always_wait(self) -> None:
        client = self.client(KBPS)
        self.window(*heats([500]), *heats(SLOTS))
        before = []
        for ts in range(2, 60):
            self.window(*heats(SLOTS, ts))
            before += client.hear_all()
        [after] = self.silence(30, self.reconnect(before))
        self.assertEqual(set(slots_of(after)), set(SLOTS))

    def test_a_client_that_resumes_with_the_state_has_plain_positions(self) -> None:
        client = self.client(KBPS, state=StateRequest.NEWEST)
        self.window(*heats(SLOTS))
        self.assertEqual(last_position(client.hear_all()), position_to_text(self.log.epoch, self.log.head))


class SharedStreamTests(StreamCase):
    """A client that joins the stream of another one while values wait in it."""

    def test_it_does_not_receive_values_again_that_it_has_from_its_previous_filter(self) -> None:
        client, other = self.client(KBPS, by=Filter.of(types=["wal"])), self.client(KBPS)
        self.window(*heats(SLOTS), window_event("Wal.Fsync"))
        self.assertEqual([each["sent"] for each in client.hear_all()], [1])
        other.hear_all()
        client.tell(type="filter")
        after, _ = self.silence(30, client, other)
        self.assertEqual({each["type"] for each in after}, {"position"})

    def test_it_does_not_receive_values_again_that_it_has_from_the_state(self) -> None:
        other = self.client(KBPS)
        self.window(*heats(SLOTS))
        other.hear_all()
        heard, _ = self.silence(30, self.reconnect_at(None, KBPS, state=StateRequest.NEWEST), other)
        self.assertEqual(sorted(slots_of(heard)), list(SLOTS))

"""No message exceeds 1 MiB, and the limit loses no event."""

from itertools import product
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, draft, followed, fsyncs, memory_log, window_event
from tests.support.stream.conversation import Conversation
from vizd.events.catalogue import KINDS
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.frames import MAX_BYTES
from vizd.stream.snapshot import StateRequest

MIB = 1 << 20
LONG_TEXT = "\x01" * 235
"""JSON needs six bytes for each of these characters."""
KINDS_OF_CLIENTS = list(product((JSON, MESSAGEPACK), (None, 10_000_000)))


def long_transition(number: int) -> WindowEvent:
    """Return a transition with the size of the longest events, so that a few fill a window."""
    facet, text = window_event("Swim.Alive", ts=number, node=number)
    return facet, text.removesuffix(b"}") + b',"padding":"%s"}' % (b"x" * 4_550)


class LimitedClient(Conversation):
    def hear(self) -> dict[str, Any] | None:
        before = self.session.sent.size_bytes
        message = super().hear()
        assert self.session.sent.size_bytes - before <= MIB
        return message

    def times(self) -> list[int]:
        """Return the ``ts`` of all events of the next ten seconds."""
        heard = []
        for _ in range(10):
            heard += self.hear_all()
            self.now_ms += 1_000
        return [event["ts"] for each in heard if each["type"] == "batch" for event in each["data"]["events"]]


class MessageSizeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.log = memory_log()
        self.projection = followed(self.log)
        self.times: list[int] = []

    def clients(self, **options: Any) -> list[LimitedClient]:
        return [
            LimitedClient(self.log, encoder, projection=self.projection, max_kbps=kbps, **options)
            for encoder, kbps in KINDS_OF_CLIENTS
        ]

    def append(self, events: Any) -> None:
        self.log.append(draft(self.log.head.end_ms or 1_000, events))

    def burst(self) -> None:
        """Append small and nearly full windows of transitions with different keys."""
        for count in (17, 215, 17, 215):
            times = range(len(self.times) + 1, len(self.times) + 1 + count)
            self.append([long_transition(ts) for ts in times])
            self.times += times

    def gauges(self) -> None:
        for first in range(1, 2_400, 600):
            times = range(first, first + 600)
            self.append([window_event("Cache", ts=ts, name=f"{LONG_TEXT}{ts}") for ts in times])
            self.times += times

    def test_a_live_stream(self) -> None:
        clients = self.clients() + self.clients(interval_ms=5_000)
        for client in clients:
            client.hear_all()
        self.burst()
        for client in clients:
            self.assertEqual(client.times(), self.times)

    def test_a_stream_that_resumes_far_behind_the_head(self) -> None:
        position = Conversation(self.log).connected["position"]
        self.burst()
        for _ in range(30):
            self.append([])
        for client in self.clients(position=position):
            self.assertEqual(client.times(), self.times)

    def test_a_state_of_transitions(self) -> None:
        self.burst()
        for client in self.clients(state=StateRequest.ALL):
            self.assertEqual(sorted(client.times()), self.times)

    def test_gauges_live_and_in_the_state(self) -> None:
        clients = self.clients()
        for client in clients:
            client.hear_all()
        self.gauges()
        for client in clients + self.clients(state=StateRequest.ALL):
            self.assertEqual(sorted(client.times()), self.times)

    def test_a_history_of_a_full_window(self) -> None:
        [event] = fsyncs(1, first=100_000)
        count = MAX_BYTES // len(event[1])
        self.append([event] * count)
        for client in self.clients():
            client.tell(type="history", from_ms=0, to_ms=10**6)
            self.assertEqual(len(client.times()), count)

    def test_a_larger_window_of_an_older_version_is_a_batch_of_its_own(self) -> None:
        client = Conversation(self.log)
        for count in (1, 11_000, 1):
            self.append(fsyncs(count))
        self.assertEqual([len(each["data"]["events"]) for each in client.hear_all()], [1, 11_000, 1])

    def test_no_event_is_longer_as_messagepack(self) -> None:
        # Zero is the worst case: as a float, it has 3 bytes in JSON and 9 in MessagePack.
        for kind in KINDS:
            _, text = window_event(str(kind))
            self.assertLess(len(MESSAGEPACK.events([text])[0]), len(text), kind)

"""Clients with a budget, and a log that a test appends to."""

import json
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, draft, followed, memory_log, window_event
from tests.support.stream.conversation import Conversation
from vizd.eventlog.memory import MemoryLog
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.source import ConflationSource
from vizd.stream.encoding import JSON
from vizd.stream.frames import Frame, FrameCache

_HEAT, _ = window_event("SlotHeat")
_SUSPECT, _ = window_event("Swim.Suspect")


def heats(slots: Any, ts: int = 1) -> list[WindowEvent]:
    """Return gauges with these keys."""
    text = '{"ts":%d,"node":1,"event":{"type":"SlotHeat","data":{"node":0,"level":0,"slot":%d,"heat":0.5,"k":0}}}'
    return [(_HEAT, (text % (ts, slot)).encode()) for slot in slots]


def suspects(count: int) -> list[WindowEvent]:
    """Return transitions of ``count`` nodes."""
    return [window_event("Swim.Suspect", node=number) for number in range(count)]


def swims(count: int, first: int = 0) -> list[WindowEvent]:
    """Return transitions that differ in ``ts``."""
    text = '{"ts":%d,"node":1,"event":{"type":"Swim","data":{"node":0,"kind":"Suspect"}}}'
    return [(_SUSPECT, (text % (number + 1)).encode()) for number in range(first, first + count)]


class StreamCase(SynchronousTestCase):
    """A log with a window every 50 ms, and its clients with a budget."""

    def setUp(self) -> None:
        self.use(memory_log())

    def use(self, log: MemoryLog) -> None:
        """Use this log from now on; it has no clients yet."""
        self.log = log
        self.projection = followed(self.log)
        self.source = ConflationSource(
            self.log, FrameCache(self.log.epoch), self.projection.view, self.projection.are_newest
        )
        self.streams = ConflatedStreams(self.source)
        self.now_ms = 0.0
        self.clients: list[Conversation] = []

    def client(self, kbps: int = 20, encoder: Any = JSON, position: str | None = None, **wish: Any) -> Conversation:
        """Connect a client that has joined its stream."""
        client = self.reconnect_at(position, kbps, encoder, **wish)
        client.hear_all()
        return client

    def reconnect_at(self, position: str | None, kbps: int = 20, encoder: Any = JSON, **wish: Any) -> Conversation:
        """Connect a client that has received only ``connected``."""
        client = Conversation(
            self.log, encoder, projection=self.projection, max_kbps=kbps, streams=self.streams, now_ms=self.now_ms,
            position=position, **wish,
        )  # fmt: skip
        self.clients.append(client)
        return client

    def window(self, *events: WindowEvent, length_ms: int = 50) -> None:
        """Append the next window, which ends now."""
        self.log.append(draft(1_000_000 + int(self.now_ms), events, length_ms))
        self.pass_time(length_ms)

    def pass_time(self, ms: float) -> None:
        self.now_ms += ms
        for client in self.clients:
            client.now_ms = self.now_ms

    def silence(self, seconds: int, *clients: Conversation) -> list[list[dict[str, Any]]]:
        """Return what each client receives while an empty window is appended every second."""
        heard: list[list[dict[str, Any]]] = [[] for _ in clients]
        for _ in range(seconds):
            self.window(length_ms=1_000)
            for each, client in zip(heard, clients, strict=True):
                each += client.hear_all()
        return heard


def message(frame: Frame | None) -> dict[str, Any]:
    """Return the content of a frame in JSON."""
    assert frame is not None
    parsed: dict[str, Any] = json.loads(frame.payload)
    return parsed


def batches(heard: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [each for each in heard if each["type"] == "batch"]


def events_of(heard: list[dict[str, Any]]) -> list[Any]:
    """Return all events of these messages, in order."""
    return [event for each in batches(heard) for event in each["data"]["events"]]


def slots_of(heard: list[dict[str, Any]]) -> list[int]:
    """Return the slots of the SlotHeats in these messages."""
    return [each["event"]["data"]["slot"] for each in events_of(heard) if each["event"]["type"] == "SlotHeat"]

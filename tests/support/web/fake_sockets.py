"""Dashboards with fake sockets and a fake clock; everything else is real."""

import json
from typing import Any

import msgpack
from twisted.internet.task import Clock

from tests.support.events.decoded import draft, followed, fsyncs, memory_log
from tests.support.web.parts import stream_parts_of
from vizd.eventlog.memory import MemoryLog
from vizd.stream.encoding import JSON
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame
from vizd.stream.snapshot import StateRequest
from vizd.web.websocket.dashboard import Dashboard
from vizd.web.websocket.options import ConnectionOptions

WALL_MS = 1_765_000_000_000


class FakeSocket:
    """A ``dashboard.Socket`` that accepts ``room`` frames and is then full.

    :ivar did: pings, closes and aborts, in order. :ivar reading: whether it reads from the client.
    """

    def __init__(self, room: int = 10**9) -> None:
        self.room = room
        self.dashboard: Dashboard | None = None
        self.frames: list[Frame] = []
        self.did: list[Any] = []
        self.reading = True
        self.taken: int | None = None

    def send(self, frame: Frame) -> None:
        self.frames.append(frame)
        self.room -= 1
        if self.room <= 0 and self.dashboard is not None:
            self.dashboard.on_socket_full()

    def ping(self) -> None:
        self.did.append("ping")

    def set_reading(self, is_reading: bool) -> None:
        self.reading = is_reading

    def acknowledged_bytes(self) -> int | None:
        return self.taken

    def close(self, code: int, reason: str) -> None:
        self.did.append((code, reason))

    def abort(self) -> None:
        self.did.append("abort")

    @property
    def close_codes(self) -> list[int]:
        return [each[0] for each in self.did if isinstance(each, tuple)]


class FakeSocketClient:
    """A client with a fake socket."""

    def __init__(self, server: FakeSocketServer, encoder: Any = JSON, by: Filter | None = None, **wish: Any) -> None:
        self.socket = FakeSocket()
        self.dashboard = Dashboard(
            server.around,
            self.socket,
            "test",
            ConnectionOptions(encoder, by or Filter.of(), **{"state": StateRequest.NONE, **wish}),
        )
        self.socket.dashboard = self.dashboard
        self._loads = json.loads if encoder is JSON else msgpack.unpackb
        self._heard = 0
        self.dashboard.start()

    def tell(self, **fields: Any) -> None:
        self.dashboard.on_message(json.dumps(fields).encode(), False)

    def heard(self) -> list[dict[str, Any]]:
        """Return the messages since the last call."""
        new = self.socket.frames[self._heard :]
        self._heard += len(new)
        return [self._loads(frame.payload) for frame in new]

    def numbers(self) -> list[int]:
        """Return the ``ms`` of the live Fsync events since the last call."""
        return [
            event["event"]["data"]["kind"]["ms"]
            for each in self.heard()
            if each["type"] == "batch" and "history" not in each
            for event in each["data"]["events"]
        ]

    def stall(self) -> None:
        """Accept no more frames."""
        self.socket.room = 0
        self.dashboard.on_socket_full()

    def take(self, room: int = 10**9) -> None:
        """Accept ``room`` more frames."""
        self.socket.room = room
        self.dashboard.on_socket_drained()


class FakeSocketServer:
    """A log, its clients and a clock."""

    def __init__(self, log: MemoryLog | None = None, max_clients: int = 100, *, has_findings: bool = False) -> None:
        """:param has_findings: see ``updates_of``."""
        self.log = log or memory_log()
        self.clock = Clock()
        self.around = stream_parts_of(
            self.log,
            followed(self.log),
            has_findings=has_findings,
            reactor=self.clock,
            monotonic=self.clock.seconds,
            wall_ms=lambda: WALL_MS,
            max_clients=max_clients,
        )
        self.slots, self.turns, self.clients = self.around.read_slots, self.around.read_scheduler, self.around.clients
        self.clients.startService()
        self._number = 0

    def append(self, events: int = 1, *, turn: bool = True) -> None:
        """Append a window of 50 ms with Fsync events, which have consecutive numbers."""
        at_ms = self.log.head.end_ms or 1_000
        self.log.append(draft(at_ms, fsyncs(events, first=self._number)))
        self._number += events
        if turn:
            self.clock.advance(0)

    def pass_time(self, seconds: int) -> None:
        for _ in range(seconds):
            self.clock.advance(1)

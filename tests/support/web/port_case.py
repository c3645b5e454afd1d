"""The HTTP port of a daemon with real sockets, in the process of the test."""

import socket
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Any

from twisted.internet import reactor
from twisted.internet.task import Clock
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase
from websockets.sync.client import ClientConnection, connect

from tests.support.certificates import Authority
from tests.support.events.decoded import draft, followed, fsyncs, memory_log
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.web.parts import stream_parts_of
from tests.support.web.secure_client import threaded_client_context
from vizd.web.http_channel import SPARE_CONNECTIONS
from vizd.web.service import BACKLOG
from vizd.web.site import Root, make_site
from vizd.web.tls import TlsConnectionCreator, tls_site
from vizd.web.websocket.endpoint import EventsEndpoint

__all__ = []


class PortCase(TestCase):
    """The HTTP port of a daemon, on a free port. Its timeouts use a fake clock.

    :cvar has_findings: see ``updates_of``.
    """

    timeout = 120
    max_clients = 3
    scheme = "ws"
    has_findings = False

    def setUp(self) -> None:
        self.clock = Clock()
        self.log = memory_log()
        self.projection = followed(self.log)
        parts = stream_parts_of(
            self.log,
            self.projection,
            has_findings=self.has_findings,
            reactor=reactor,
            monotonic=self.clock.seconds,
            wall_ms=lambda: 1_765_000_000_000,
            max_clients=self.max_clients,
        )
        self.turns, self.clients, self.admission = parts.read_scheduler, parts.clients, parts.admission
        root = Root(self.admission)
        root.add_endpoint("/ws/events", EventsEndpoint(parts))
        site = make_site(root, reactor, self.admission.refusals, self.room)
        listening = reactor.listenTCP(0, self.factory(site), backlog=BACKLOG, interface="127.0.0.1")
        self.addCleanup(self.close, listening)
        self.port = listening.getHost().port
        self.clients.startService()

    def factory(self, site: Any) -> Any:
        """Return the factory of the connections."""
        return site

    def dial(self, receive_buffer_bytes: int | None = None) -> socket.socket:
        """Return a new connection."""
        raw = socket.socket()
        raw.settimeout(TIMEOUT_S)
        if receive_buffer_bytes is not None:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer_bytes)
        raw.connect(("127.0.0.1", self.port))
        return raw

    def room(self) -> int:
        return SPARE_CONNECTIONS + self.max_clients - len(self.clients)

    async def close(self, listening: Any) -> None:
        await self.clients.drain()
        self.clients.stopService()
        await listening.stopListening()
        for call in reactor.getDelayedCalls():
            if "_notify_bucket" in str(call):  # Autobahn does not cancel its timeout for a close that was aborted.
                call.cancel()

    def client(self, query: str = "", **options: Any) -> Any:
        options = {
            "max_size": None,
            "compression": None,
            "open_timeout": TIMEOUT_S,
            "close_timeout": TIMEOUT_S,
            "ping_interval": None,
        } | options
        if "state=" not in query:
            query += f"{'&' if query else '?'}state=false"
        return connect(f"{self.scheme}://127.0.0.1:{self.port}/ws/events{query}", **options)

    async def talk(self, talk: Callable[[ClientConnection], Any], query: str = "?json=true", **options: Any) -> Any:
        """Run ``talk`` with a client in a thread."""

        def run() -> Any:
            with self.client(query, **options) as ws:
                return talk(ws)

        return await deferToThread(run)

    def append(self, first: int = 0, count: int = 1) -> None:
        """Append a window. Can be called from any thread."""
        reactor.callFromThread(self._append, first, count)

    def _append(self, first: int, count: int) -> None:
        self.log.append(draft(self.log.head.end_ms or 1_000, fsyncs(count, first=first)))


UPGRADE = (
    b"GET /ws/events?json=true&state=false HTTP/1.1\r\nHost: 127.0.0.1:%d\r\n"
    b"Upgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
)


def read_frame(received: Any) -> tuple[int, bytes]:
    """Return opcode and payload of an unmasked frame. Raise EOFError if there is none."""
    head = received.read(2)
    if len(head) < 2:
        raise EOFError
    length = head[1] & 127
    if length >= 126:
        length = int.from_bytes(received.read(2 if length == 126 else 8), "big")
    return head[0] & 15, received.read(length)


class Secured:
    """Makes the connections of a ``PortCase`` use TLS."""

    scheme = "wss"

    def factory(self, site: Any) -> Any:
        self.authority = Authority(Path(self.mktemp()))
        self.trust = ssl.create_default_context(cafile=str(self.authority.path))
        return tls_site(
            site, TlsConnectionCreator(*self.authority.signed("127.0.0.1")), self.admission.refusals, reactor
        )

    def client(self, query: str = "", **options: Any) -> Any:
        context = threaded_client_context(self.authority.path)
        return super().client(query, **{"ssl": context} | options)

    def dial(self, receive_buffer_bytes: int | None = None) -> socket.socket:
        return self.trust.wrap_socket(super().dial(receive_buffer_bytes), server_hostname="127.0.0.1")

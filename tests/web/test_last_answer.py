"""A TLS connection after an answer with ``Connection: close``: real sockets, and timeouts in simulated time."""

import socket
import ssl
from collections import Counter
from pathlib import Path

from twisted.internet import reactor
from twisted.internet.task import Clock, deferLater
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase
from twisted.web.server import Request

from tests.support.certificates import Authority
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.web.memory_http import Answer
from vizd.web.admission import Admission
from vizd.web.base_endpoint import Endpoint
from vizd.web.http_channel import IDLE_TIMEOUT_S
from vizd.web.site import Root, make_site
from vizd.web.tcp_progress import CHECK_EVERY_S, INACTIVITY_TIMEOUT_S
from vizd.web.tls import TlsConnectionCreator, tls_site

BUFFER_BYTES = 16_384
LARGE_BYTES = 200 * BUFFER_BYTES


class Zeros(Endpoint):
    """Writes its whole answer at once."""

    def get(self, request: Request) -> bytes:
        return bytes(int(request.args[b"size"][0]))


class LastAnswerTests(TestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.authority = Authority(Path(self.mktemp()).absolute())
        root = Root(Admission())
        root.add_endpoint("/", Zeros(Admission()))
        self.site = make_site(root, self.clock)
        creator = TlsConnectionCreator(*self.authority.signed("127.0.0.1"))
        self.port = reactor.listenTCP(0, tls_site(self.site, creator, Counter(), reactor), interface="127.0.0.1")
        self.port.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_BYTES)
        self.addCleanup(self.port.stopListening)

    def request(self, size: int) -> bytes:
        """Request an answer, and return its first byte. This blocks."""
        trust = ssl.create_default_context(cafile=self.authority.path)
        client = self.enterContext(trust.wrap_socket(socket.socket(), server_hostname="127.0.0.1"))
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
        client.settimeout(TIMEOUT_S)
        client.connect(self.port.socket.getsockname())
        client.sendall(b"GET /?size=%d HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n" % size)
        self.reader = self.enterContext(client.makefile("rb"))
        return self.reader.read(1)

    async def until_closed(self, step_s: float = 0) -> None:
        """Wait until the server has closed its socket, and let ``step_s`` pass in each iteration of the reactor."""
        for _ in range(TIMEOUT_S * 100):
            if len(self.site.connections) == 0:
                return
            self.clock.advance(step_s)
            await deferLater(reactor, 0.01)
        self.fail("the connection is still open")

    async def test_a_client_that_hangs_is_closed_like_an_idle_one_and_can_still_read_its_answer(self) -> None:
        start = await deferToThread(self.request, BUFFER_BYTES)
        self.clock.advance(IDLE_TIMEOUT_S)
        await self.until_closed()
        self.assertEqual(Answer(start + self.reader.read()).body, bytes(BUFFER_BYTES))
        await self.port.stopListening()
        self.assertEqual(self.clock.getDelayedCalls(), [])

    async def test_a_client_that_hangs_in_a_large_answer_is_aborted(self) -> None:
        await deferToThread(self.request, LARGE_BYTES)
        await self.until_closed(step_s=CHECK_EVERY_S)
        self.assertGreaterEqual(self.clock.seconds(), IDLE_TIMEOUT_S + INACTIVITY_TIMEOUT_S)

    async def test_a_slow_reader_gets_its_whole_answer(self) -> None:
        received = await deferToThread(self.request, LARGE_BYTES)
        while piece := await deferToThread(self.reader.read, LARGE_BYTES // 30):
            received += piece
            self.clock.advance(CHECK_EVERY_S)
        self.assertEqual(len(Answer(received).body), LARGE_BYTES)
        await self.until_closed()

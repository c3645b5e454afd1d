"""Tests of ``vizd.web.websocket.direct_write``, over real sockets."""

import socket
from collections.abc import Callable
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.tcp import Server
from twisted.internet.testing import StringTransport
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import SynchronousTestCase, TestCase

from vizd.stream.frames import Frame
from vizd.web.websocket.direct_write import frame_writer

MANY = 2_000_000


def direct_writer(transport: Any) -> Callable[[bytes], None]:
    """Return a function that writes bytes as a frame without framing."""
    write = frame_writer(transport, lambda frame: frame.payload)
    return lambda data: write(Frame(data, is_binary=True))


class _Server(Protocol):
    def __init__(self) -> None:
        self.made: Deferred[Any] = Deferred()
        self.lost: Deferred[Any] = Deferred()

    def connectionMade(self) -> None:
        self.made.callback(self.transport)

    def connectionLost(self, reason: Any = None) -> None:
        self.lost.callback(None)


class DirectWriteTests(TestCase):
    async def connected(self) -> Any:
        """Return the transport of a server whose client is a plain socket."""
        self.server = _Server()
        port = reactor.listenTCP(0, Factory.forProtocol(lambda: self.server), interface="127.0.0.1")  # type: ignore
        self.client = socket.create_connection(("127.0.0.1", port.getHost().port))
        transport = await self.server.made
        await port.stopListening()
        self.addCleanup(self.end, transport)
        return transport

    async def end(self, transport: Any) -> None:
        self.client.close()
        transport.abortConnection()
        await self.server.lost

    def received(self, count: int) -> bytes:
        self.client.settimeout(20)
        found = b""
        while len(found) < count and (more := self.client.recv(1 << 20)):
            found += more
        return found

    async def test_data_is_sent_in_the_same_iteration(self) -> None:
        transport = await self.connected()
        direct_writer(transport)(b"now")
        self.assertEqual(self.received(3), b"now")

    async def test_data_that_the_kernel_does_not_accept_follows_in_order(self) -> None:
        transport = await self.connected()
        write = direct_writer(transport)
        sent = b"".join(bytes([at % 256]) * (MANY // 10) for at in range(20))
        for at in range(0, len(sent), MANY // 10):
            write(sent[at : at + MANY // 10])
            if at % 3 == 0:
                transport.write(b"")
        self.assertTrue(transport.dataBuffer or transport._tempDataBuffer, "it was more than fits")
        self.assertEqual(await deferToThread(self.received, len(sent)), sent)

    async def test_data_does_not_overtake_earlier_writes(self) -> None:
        transport = await self.connected()
        transport.write(b"first ")
        direct_writer(transport)(b"second")
        self.assertEqual(await deferToThread(self.received, 12), b"first second")

    async def test_data_does_not_overtake_what_others_write_between_two_frames(self) -> None:
        transport = await self.connected()
        write = direct_writer(transport)
        for write_other in (transport.write, lambda data: transport.writeSequence([data])):
            write(b"1")
            write_other(b"2")
            write(b"3")
            self.assertEqual(await deferToThread(self.received, 3), b"123")

    async def test_a_write_to_a_disconnected_peer_is_ignored(self) -> None:
        transport = await self.connected()
        self.client.close()
        write = direct_writer(transport)
        while not self.server.lost.called:
            write(b"x" * 1000)
            await deferToThread(lambda: None)  # One reactor iteration.
        buffered = (transport.dataBuffer, list(transport._tempDataBuffer))
        write(b"after the end")
        self.assertEqual((transport.dataBuffer, transport._tempDataBuffer), buffered)
        self.assertNotIn(transport, reactor.getWriters())

    async def test_a_write_while_the_connection_closes_is_still_sent(self) -> None:
        transport = await self.connected()
        write = direct_writer(transport)
        transport.write(b"the end")
        transport.loseConnection()
        write(b", or is it")
        self.assertEqual(await deferToThread(self.received, 100), b"the end, or is it")


class OtherTransportTests(SynchronousTestCase):
    def test_other_transports_use_their_own_write(self) -> None:
        transport = StringTransport()
        direct_writer(transport)(b"data")
        self.assertEqual(transport.value(), b"data")

    def test_a_tcp_transport_without_the_private_attributes_is_written_to_as_usual(self) -> None:
        written: list[bytes] = []
        transport: Any = Server.__new__(Server)
        transport.write = written.append
        direct_writer(transport)(b"frame")
        self.assertEqual(written, [b"frame"])

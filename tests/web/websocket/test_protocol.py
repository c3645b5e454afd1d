"""Tests of ``vizd.web.websocket.protocol``, over loopback and with the client of another library."""

import contextlib
import json
import threading
from collections.abc import Iterator
from typing import Any

import msgpack
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.internet.tcp import Server
from twisted.internet.threads import blockingCallFromThread, deferToThread
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.frames import Frame, Opcode
from websockets.sync.client import ClientConnection, connect

from tests.support.events.decoded import fsyncs
from tests.support.processes.daemon import TIMEOUT_S, hear, send_bytes
from tests.support.web.port_case import UPGRADE, PortCase, Secured, read_frame
from vizd.web.websocket import dashboard, protocol
from vizd.web.websocket.protocol import MAX_CLIENT_MESSAGE_BYTES, SUBPROTOCOL


def close_of(ws: ClientConnection) -> tuple[int, str]:
    """Receive messages until the server closes, and return its code and reason."""
    with contextlib.suppress(ConnectionClosed):
        while True:
            ws.recv(TIMEOUT_S)
    received = ws.protocol.close_rcvd
    return (received.code, received.reason) if received else (1006, "")


def send_raw(ws: ClientConnection, opcode: Opcode, data: bytes, fin: bool = True) -> None:
    """Send one frame, valid or invalid."""
    send_bytes(ws, Frame(opcode, data, fin).serialize(mask=True))


class StreamTests(PortCase):
    """Messages in both encodings and both directions."""

    async def test_json_is_text(self) -> None:
        def talk(ws: ClientConnection) -> None:
            text = ws.recv(TIMEOUT_S)
            self.assertIsInstance(text, str)
            self.assertTrue(text.startswith('{"type":"connected","version":"'))
            self.append()
            self.assertEqual(hear(ws)["data"]["window_start"], 1_000)

        await self.talk(talk)

    async def test_messagepack_is_binary_and_the_default(self) -> None:
        def talk(ws: ClientConnection) -> None:
            first = ws.recv(TIMEOUT_S)
            self.assertIsInstance(first, bytes)
            self.assertEqual(msgpack.unpackb(first)["type"], "connected")
            self.append()
            self.assertEqual(msgpack.unpackb(ws.recv(TIMEOUT_S))["type"], "batch")

        for query in ("", "?json=false", "?other=1"):
            await self.talk(talk, query)

    async def test_clients_can_send_both_encodings(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            for said in ('{"type":"ping"}', msgpack.packb({"type": "ping"})):
                ws.send(said)
                self.assertEqual(hear(ws), {"type": "pong", "timestamp_ms": 1_765_000_000_000})

        await self.talk(talk, "?json=true")
        await self.talk(talk, "")

    async def test_the_query_contains_the_first_filter(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            self.append()
            ws.send('{"type":"filter"}')
            ws.send('{"type":"ping"}')
            self.assertEqual(hear(ws)["type"], "pong")
            self.append()
            self.assertEqual(hear(ws)["type"], "batch")

        await self.talk(talk, "?json=true&nodes=7&types=raft,swim&shards=1,2,3")

    async def test_all_parameters_are_accepted_together(self) -> None:
        query = "?json=true&position=abc&state=all&max_kbps=1&max_lag_ms=0&findings=true"
        self.assertEqual((await self.talk(hear, query))["type"], "connected")

    async def test_invalid_messages_are_answered_with_errors_and_the_connection_stays_open(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            for said, code in (
                ("hello", "malformed"), (b"\xc1", "malformed"), ("[]", "malformed"), (b"", "malformed"),
                ("", "malformed"),
                ('{"type":"subscribe"}', "unknown_type"), ("{}", "unknown_type"),
                ('{"type":"filter","types":["Waal"]}', "invalid"),
                (msgpack.packb({"type": "filter", "nodes": "1"}), "invalid"),
            ):  # fmt: skip
                ws.send(said)
                error = hear(ws)
                self.assertEqual((error["type"], error["code"]), ("error", code), said)
            ws.send('{"type":"ping"}')
            self.assertEqual(hear(ws)["type"], "pong")

        await self.talk(talk)

    async def test_the_subprotocol_is_selected(self) -> None:
        chosen = await self.talk(lambda ws: ws.subprotocol, subprotocols=[SUBPROTOCOL, "bearer.x"])
        self.assertEqual(chosen, "norikv.viz.v1")
        self.assertIsNone(await self.talk(lambda ws: ws.subprotocol))

    async def test_a_large_batch_arrives_whole(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            self.append(0, 9_999)
            numbers = [event["event"]["data"]["kind"]["ms"] for event in hear(ws)["data"]["events"]]
            self.assertEqual(numbers, list(range(9_999)))

        await self.talk(talk)
        await self.talk(talk, "")

    async def test_a_fragmented_message_is_accepted(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            send_raw(ws, Opcode.TEXT, b'{"type"', fin=False)
            send_raw(ws, Opcode.PING, b"between")
            send_raw(ws, Opcode.CONT, b':"pi', fin=False)
            send_raw(ws, Opcode.CONT, b'ng"}')
            self.assertEqual(hear(ws)["type"], "pong")

        await self.talk(talk)

    async def test_a_clients_ping_is_answered_with_its_pong(self) -> None:
        self.assertTrue(await self.talk(lambda ws: ws.ping(b"abc").wait(TIMEOUT_S)))

    async def test_a_client_that_closes_receives_an_answer_and_is_removed(self) -> None:
        gone: Deferred[None] = Deferred()
        original = self.clients.remove_client

        def remove(client: Any, code: int) -> None:
            original(client, code)
            gone.callback(None)

        self.clients.remove_client = remove
        await self.talk(lambda ws: (hear(ws), ws.close(4321, "enough")))
        await gone
        self.assertEqual((len(self.clients), dict(self.clients.closes)), (0, {4321: 1}))


class LimitTests(PortCase):
    """Messages and frames that close the connection."""

    async def test_64_kib_are_accepted_and_one_byte_more_closes_with_1009(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            padding = MAX_CLIENT_MESSAGE_BYTES - len('{"type":"ping","x":""}')
            ws.send('{"type":"ping","x":"%s"}' % ("x" * padding))
            self.assertEqual(hear(ws)["type"], "pong")
            ws.send('{"type":"ping","x":"%s"}' % ("x" * (padding + 1)))
            return close_of(ws)[0]

        self.assertEqual(MAX_CLIENT_MESSAGE_BYTES, 65_536)
        self.assertEqual(await self.talk(talk), 1009)

    async def test_fragments_of_more_than_64_kib_close_with_1009(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            send_raw(ws, Opcode.TEXT, b"x" * 40_000, fin=False)
            send_raw(ws, Opcode.CONT, b"x" * 40_000, fin=False)
            return close_of(ws)[0]

        self.assertEqual(await self.talk(talk), 1009)

    async def test_text_that_is_not_utf_8_closes_with_1007(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            send_raw(ws, Opcode.TEXT, b'{"type":"\xff\xfe"}')
            return close_of(ws)[0]

        self.assertEqual(await self.talk(talk), 1007)

    async def test_protocol_errors_close_with_1002(self) -> None:
        def unmasked(ws: ClientConnection) -> None:
            send_bytes(ws, Frame(Opcode.TEXT, b"{}").serialize(mask=False))

        def reserved(ws: ClientConnection) -> None:
            right = Frame(Opcode.TEXT, b"{}").serialize(mask=True)
            send_bytes(ws, bytes([right[0] | 0x40]) + right[1:])

        def stray(ws: ClientConnection) -> None:
            send_raw(ws, Opcode.CONT, b"{}")

        for send in (unmasked, reserved, stray):
            code = await self.talk(lambda ws, send=send: (hear(ws), send(ws), close_of(ws)[0])[2])
            self.assertEqual(code, 1002, send.__name__)

    async def test_no_message_follows_a_close(self) -> None:
        def talk() -> list[int]:
            with self.dial() as raw:
                raw.sendall(UPGRADE % self.port)
                received = raw.makefile("rb")
                skip_head(received)
                opcodes = [read_frame(received)[0]]
                raw.sendall(Frame(Opcode.TEXT, b"x" * (MAX_CLIENT_MESSAGE_BYTES + 1)).serialize(mask=True))
                opcodes.append(read_frame(received)[0])
                self.append()
                for _ in range(3):  # Reactor iterations, in which clients are woken.
                    blockingCallFromThread(reactor, deferLater, reactor, 0)
                raw.sendall(Frame(Opcode.CLOSE, b"\x03\xef").serialize(mask=True))
                with contextlib.suppress(EOFError, OSError):
                    while True:
                        opcodes.append(read_frame(received)[0])
                return opcodes

        self.assertEqual(await deferToThread(talk), [Opcode.TEXT, Opcode.CLOSE])


def skip_head(received: Any) -> None:
    """Skip the status and headers of an answer. Raise EOFError if they do not end."""
    while (line := received.readline()) != b"\r\n":
        if not line:
            raise EOFError


class AdmissionTests(PortCase):
    """Connections that are refused before the upgrade."""

    def refusal(self, query: str = "", **options: Any) -> Iterator[Any]:
        try:
            with self.client(query, **options):
                raise AssertionError("the connection was accepted")
        except InvalidStatus as why:
            return why.response

    async def assert_refused(self, status: int, code: str, query: str = "", **options: Any) -> Any:
        response = await deferToThread(self.refusal, query, **options)
        error = json.loads(response.body)["error"]
        self.assertEqual((response.status_code, error["code"]), (status, code))
        self.assertEqual(response.headers["Content-Type"], "application/json")
        return response, error["message"]

    async def test_an_invalid_parameter_is_answered_with_400_and_its_name(self) -> None:
        for query, name in (
            ("?json=maybe", "json"), ("?nodes=1,x", "nodes"), ("?types=raft,waal", "types"), ("?shards=-1", "shards"),
        ):  # fmt: skip
            _, message = await self.assert_refused(400, "parameter", query)
            self.assertTrue(message.startswith(f"{name}: "), message)

    async def test_a_foreign_origin_is_403(self) -> None:
        for origin in ("http://evil.example", "null"):
            await self.assert_refused(403, "origin", origin=origin)
        for origin in ("http://localhost:3000", f"http://127.0.0.1:{self.port}"):
            self.assertEqual((await self.talk(hear, origin=origin))["type"], "connected")

    async def test_a_foreign_host_is_403(self) -> None:
        def run() -> Any:
            with self.dial() as sock:
                try:
                    connect("ws://evil.example/ws/events", sock=sock)
                except InvalidStatus as why:
                    return why.response
            raise AssertionError("the connection was accepted")

        response = await deferToThread(run)
        self.assertEqual((response.status_code, json.loads(response.body)["error"]["code"]), (403, "host"))

    async def test_more_than_max_clients_are_answered_with_503_and_retry_after(self) -> None:
        def run() -> Any:
            with contextlib.ExitStack() as stack:
                people = [stack.enter_context(self.client("?json=true")) for _ in range(self.max_clients)]
                self.assertEqual([hear(ws)["type"] for ws in people], ["connected"] * self.max_clients)
                return self.refusal()

        response = await deferToThread(run)
        self.assertEqual((response.status_code, json.loads(response.body)["error"]["code"]), (503, "max_clients"))
        self.assertGreaterEqual(int(response.headers["Retry-After"]), 1)

    async def test_a_missing_or_incomplete_upgrade_is_answered_with_400_in_json(self) -> None:
        whole = UPGRADE % self.port
        lines = whole.split(b"\r\n")

        def without(name: bytes, instead: bytes = b"X: y") -> bytes:
            return b"\r\n".join(instead if line.startswith(name) else line for line in lines)

        def run(raw: bytes) -> tuple[bytes, Any]:
            with self.dial() as sock:
                sock.sendall(raw)
                received = sock.makefile("rb")
                status = received.readline().split()[1]
                length = 0
                while (line := received.readline()) not in (b"\r\n", b""):
                    if line.lower().startswith(b"content-length:"):
                        length = int(line.split()[1])
                return status, json.loads(received.read(length))["error"]["code"] if status != b"101" else None

        for raw in (
            without(b"Upgrade:"),
            without(b"Upgrade:", b"Upgrade: h2c"),
            without(b"Connection:"),
            without(b"Sec-WebSocket-Key:"),
            without(b"Sec-WebSocket-Key:", b"Sec-WebSocket-Key: short"),
            without(b"Sec-WebSocket-Version:"),
            without(b"Sec-WebSocket-Version:", b"Sec-WebSocket-Version: 7"),
            without(b"Sec-WebSocket-Version:", b"Sec-WebSocket-Version: x"),
        ):
            self.assertEqual(await deferToThread(run, raw), (b"400", "upgrade"), raw)
        self.assertEqual(await deferToThread(run, whole), (b"101", None))


async def stalled_client(case: PortCase) -> tuple[Any, Any]:
    """Connect a client with a small buffer that reads only ``connected``. Return its socket, and a file to read it."""

    def open_stream() -> tuple[Any, Any]:
        raw = case.dial(receive_buffer_bytes=4_096)
        raw.sendall(UPGRADE % case.port)
        received = raw.makefile("rb")
        skip_head(received)
        read_frame(received)
        return raw, received

    raw, received = await deferToThread(open_stream)
    case.addCleanup(raw.close)
    case.addCleanup(received.close)
    return raw, received


class FlowTests(PortCase):
    """Clients that stall or are silent."""

    async def test_a_client_that_stalls_receives_everything_afterwards(self) -> None:
        def talk(ws: ClientConnection) -> int:
            hear(ws)
            ws.send('{"type":"pause"}')
            ws.send('{"type":"ping"}')
            self.assertEqual(hear(ws)["type"], "pong")
            for number in range(60):
                self.append(2_000 * number, 2_000)
            ws.send('{"type":"resume","catch_up":true}')
            numbers: list[int] = []
            while len(numbers) < 120_000:
                numbers += [event["event"]["data"]["kind"]["ms"] for event in hear(ws)["data"]["events"]]
            self.assertEqual(numbers, list(range(120_000)))
            return len(numbers)

        await self.talk(talk, max_queue=1)

    async def test_buffers_hold_little_data_for_a_client_that_stalls(self) -> None:
        _, received = await stalled_client(self)
        for number in range(190):
            self._append(200 * number, 200)
            for _ in range(2):
                await deferLater(reactor, 0)
        sent_bytes = self.clients.total_traffic().events * len(fsyncs(1, first=10_000)[0][1])
        self.assertGreater(38_000 * 90, 3 << 20)
        self.assertLess(sent_bytes, 1 << 20, "else a slow client could lag by minutes before the daemon detects it")

        def catch_up() -> list[int]:
            numbers: list[int] = []
            while len(numbers) < 38_000:
                said = json.loads(read_frame(received)[1])
                numbers += [event["event"]["data"]["kind"]["ms"] for event in said["data"]["events"]]
            return numbers

        self.assertEqual(await deferToThread(catch_up), list(range(38_000)))

    async def test_a_silent_client_is_closed_with_4008_and_a_reason(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            reactor.callFromThread(self.clock.advance, 61)
            return close_of(ws)

        code, reason = await self.talk(talk)
        self.assertEqual((code, "60 s" in reason), (4008, True))
        self.assertEqual(dict(self.clients.closes), {4008: 1})

    async def test_a_client_that_answers_pings_stays_connected(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            return self.ping_arrives(ws)

        self.assertEqual((await self.talk(talk))["type"], "batch")

    def ping_arrives(self, ws: ClientConnection) -> Any:
        """The library answers pings while it receives."""
        for _ in range(3):
            reactor.callFromThread(self.clock.advance, 21)
            reactor.callFromThread(reactor.callLater, 1.1, self._append, 0, 1)
            message = hear(ws)
        return message

    async def test_at_the_shutdown_a_client_receives_the_remaining_events_and_1001(self) -> None:
        def talk(ws: ClientConnection) -> Any:
            hear(ws)
            self.append()
            reactor.callFromThread(lambda: Deferred.fromCoroutine(self.clients.drain()))
            return hear(ws)["type"], close_of(ws)

        kind, (code, reason) = await self.talk(talk)
        self.assertEqual((kind, code, bool(reason)), ("batch", 1001, True))
        self.assertEqual(dict(self.clients.closes), {1001: 1})


class DeafTests(PortCase):
    """A client that does not answer the close."""

    def setUp(self) -> None:
        self.patch(protocol, "HANDSHAKE_TIMEOUT_S", 1)
        super().setUp()

    async def test_it_is_disconnected_after_a_timeout_and_counted_with_the_code_of_the_close(self) -> None:
        def run() -> int:
            with self.dial() as raw:
                raw.sendall(UPGRADE % self.port)
                received = raw.makefile("rb")
                skip_head(received)
                read_frame(received)
                reactor.callFromThread(self.clock.advance, 61)
                opcode, payload = read_frame(received)
                self.assertEqual(opcode, Opcode.CLOSE)
                with contextlib.suppress(ConnectionResetError):
                    self.assertEqual(received.read(), b"", "the end of the connection")
                return int.from_bytes(payload[:2], "big")

        self.assertEqual(await deferToThread(run), 4008)
        while len(self.clients):
            await deferLater(reactor, 0)
        self.assertEqual(dict(self.clients.closes), {4008: 1})


class ClosingClientTests(PortCase):
    """A client that stops reading, and sends a close frame while some bytes wait in Twisted's buffer."""

    async def stall_and_close(self) -> tuple[Any, int]:
        """Return the file from which the client reads, and the number of events that it was sent."""
        raw, received = await stalled_client(self)
        [connection] = [each for each in reactor.getReaders() if isinstance(each, Server)]
        appended = 0
        # The kernel can take a little more after its first refusal. With 64 KiB, the daemon would stop reading.
        while _buffered_bytes(connection) < 32 << 10:
            self._append(appended, 50)
            appended += 50
            for _ in range(2):
                await deferLater(reactor, 0)
        raw.sendall(Frame(Opcode.CLOSE, (1000).to_bytes(2, "big")).serialize(mask=True))
        [client] = self.clients._clients
        while client._stage is not dashboard._Stage.CLOSING:
            await deferLater(reactor, 0)
        return received, self.clients.total_traffic().events

    async def pass_time(self, seconds: int) -> None:
        """Advance the clock, and let the daemon check its clients after each second."""
        for _ in range(seconds):
            self.clock.advance(1)
            self.clients._check_liveness()
            await deferLater(reactor, 0)

    async def test_it_is_aborted_after_sixty_seconds_without_progress(self) -> None:
        await self.stall_and_close()
        await self.pass_time(59)
        self.assertEqual(len(self.clients), 1)
        # A late acknowledgement of the client's kernel starts the timeout again.
        for _ in range(200):
            if len(self.clients):
                await self.pass_time(1)
        self.assertEqual(dict(self.clients.closes), {1000: 1})

    async def test_if_it_reads_in_time_it_receives_all_events_and_the_reply(self) -> None:
        received, sent_count = await self.stall_and_close()
        await self.pass_time(59)

        def read_until_close() -> list[int]:
            numbers: list[int] = []
            while (frame := read_frame(received))[0] != Opcode.CLOSE:
                numbers += [event["event"]["data"]["kind"]["ms"] for event in json.loads(frame[1])["data"]["events"]]
            return numbers

        self.assertEqual(await deferToThread(read_until_close), list(range(sent_count)))


def _buffered_bytes(connection: Any) -> int:
    return len(connection.dataBuffer) - connection.offset + connection._tempDataLen


class TlsStreamTests(Secured, StreamTests):
    """The same tests with TLS."""


class TlsFlowTests(Secured, FlowTests):
    """The same tests with TLS, and one for a client that stalls."""

    async def test_a_client_that_stalls_receives_every_event_in_order_afterwards(self) -> None:
        stalled: Deferred[None] = Deferred()
        go_on = threading.Event()

        def talk() -> list[int]:
            with self.client("?json=true&max_lag_ms=0", max_queue=1) as ws:
                hear(ws)
                reactor.callFromThread(stalled.callback, None)
                go_on.wait(TIMEOUT_S)
                numbers: list[int] = []
                while len(numbers) < 400 * 500:
                    message = hear(ws)
                    numbers += [each["event"]["data"]["kind"]["ms"] for each in message["data"]["events"]]
                return numbers

        talking = deferToThread(talk)
        await stalled
        for number in range(400):
            self._append(500 * number, 500)
            await deferLater(reactor, 0)
        go_on.set()
        self.assertEqual(await talking, list(range(400 * 500)))


class TlsDeafTests(Secured, DeafTests):
    """The same tests with TLS."""


class TlsClosingClientTests(Secured, ClosingClientTests):
    """The same tests with TLS."""

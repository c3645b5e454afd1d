"""Tests of ``vizd.web.tls``: WebSocket clients with TLS, and clients without it."""

import contextlib
import http.client
import json
import socket
import ssl
from pathlib import Path
from typing import Any

from OpenSSL import SSL
from twisted.internet import reactor
from twisted.internet.task import deferLater
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from tests.support.certificates import Authority
from tests.support.processes.daemon import TIMEOUT_S, Daemon, hear
from tests.support.web.port_case import PortCase, Secured
from vizd.web.tls import HANDSHAKES_PER_ITERATION


class HandshakeTests(Secured, PortCase):
    """The handshake."""

    def handshake(self, **limits: Any) -> str | None:
        context = ssl.create_default_context(cafile=str(self.authority.path))
        for name, value in limits.items():
            setattr(context, name, value)
        with (
            socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as raw,
            context.wrap_socket(raw, server_hostname="127.0.0.1") as secured,
        ):
            return secured.version()

    async def test_only_tls_1_2_and_1_3_are_accepted(self) -> None:
        self.assertEqual(await deferToThread(self.handshake), "TLSv1.3")
        two = ssl.TLSVersion.TLSv1_2
        self.assertEqual(await deferToThread(self.handshake, maximum_version=two), "TLSv1.2")

        def old() -> None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(str(self.authority.path))
            context.set_ciphers("ALL:@SECLEVEL=0")
            context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_1
            with socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as raw:
                context.wrap_socket(raw, server_hostname="127.0.0.1")

        with self.assertRaises(ssl.SSLError):
            await deferToThread(old)

    async def test_http_2_is_not_selected(self) -> None:
        def agreed() -> str | None:
            context = ssl.create_default_context(cafile=str(self.authority.path))
            context.set_alpn_protocols(["h2", "http/1.1"])
            with (
                socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as raw,
                context.wrap_socket(raw, server_hostname="127.0.0.1") as secured,
            ):
                return secured.selected_alpn_protocol()

        self.assertIsNone(await deferToThread(agreed), "the client then uses HTTP/1.1")

    async def test_connections_without_tls_are_closed_and_counted(self) -> None:
        def ends(sent: bytes) -> bytes:
            with socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as raw:
                raw.sendall(sent)
                heard = b""
                with contextlib.suppress(ConnectionResetError):
                    while received := raw.recv(4_096):
                        heard += received
                return heard

        for sent in (b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n", b"\x00" * 500, b"\x16\x03\x01\xff\xff" * 99):
            self.assertNotIn(b"HTTP", await deferToThread(ends, sent))
        await deferToThread(lambda: socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S).close())
        while self.admission.refusals["tls"] < 4:
            await deferLater(reactor, 0.01)
        self.assertEqual((await self.talk(hear))["type"], "connected")

    async def test_a_client_that_does_not_trust_the_ca_does_not_affect_others(self) -> None:
        def distrust() -> None:
            with socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S) as raw:
                ssl.create_default_context().wrap_socket(raw, server_hostname="127.0.0.1")

        with self.assertRaises(ssl.SSLCertVerificationError):
            await deferToThread(distrust)
        self.assertEqual((await self.talk(hear))["type"], "connected")

    async def test_a_hundred_simultaneous_handshakes_take_several_iterations(self) -> None:
        """The tick of the daemon runs between them."""
        turns = 0
        is_done = False

        def count() -> None:
            nonlocal turns
            turns += 1
            if not is_done:
                reactor.callLater(0, count)

        def together() -> int:
            with contextlib.ExitStack() as stack:
                context, ends = self.trust, []
                for _ in range(100):
                    raw = stack.enter_context(socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S))
                    into, out = ssl.MemoryBIO(), ssl.MemoryBIO()
                    end = context.wrap_bio(into, out, server_hostname="127.0.0.1")
                    with contextlib.suppress(ssl.SSLWantReadError):
                        end.do_handshake()
                    ends.append((raw, out.read()))
                reactor.callFromThread(count)
                for raw, hello in ends:
                    raw.sendall(hello)
                return sum(raw.recv(5)[:1] == b"\x16" for raw, _ in ends)

        self.room = lambda: 1_000  # type: ignore[method-assign]
        self.assertEqual(await deferToThread(together), 100)
        is_done = True
        self.assertGreaterEqual(turns, 100 // HANDSHAKES_PER_ITERATION - 1)
        await deferLater(reactor, 0)


class DaemonTests(TestCase):
    """``--tls-cert`` and ``--tls-key``, as a user gives them."""

    timeout = 120

    def test_the_http_port_uses_https_without_session_tickets_and_sends_hsts(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute())
        cert, key = authority.signed("localhost", "127.0.0.1")
        daemon = Daemon("--tls-cert", str(cert), "--tls-key", str(key), "--allowed-hosts", "vizd.example")
        self.addCleanup(daemon.kill)
        self.assertTrue(daemon.has_said("listening: https://"))
        context = ssl.create_default_context(cafile=str(authority.path))

        def get(path: str, host: str) -> tuple[int, Any, Any]:
            connection = http.client.HTTPSConnection("localhost", daemon.http_port, timeout=TIMEOUT_S, context=context)
            with contextlib.closing(connection):
                connection.request("GET", path, headers={"Host": host})
                response = connection.getresponse()
                if SSL.OPENSSL_VERSION_NUMBER >= 0x4010_0000:
                    self.assertFalse(connection.sock.session.has_ticket)
                return response.status, response.headers, response.read()

        status, headers, body = get("/api/stats", "vizd.example")
        self.assertEqual((status, json.loads(body)["connected_clients"]), (200, 0))
        self.assertIn("max-age=", headers["Strict-Transport-Security"])
        for path in ("/", "/health", "/api/stats"):
            status, headers, _ = get(path, "localhost")
            self.assertEqual(
                (status, headers["Strict-Transport-Security"]), (200, None), "HSTS applies to all ports of a host"
            )
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if "rror" in line or "Traceback" in line], [])

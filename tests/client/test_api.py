"""Tests of ``vizd.client.api`` with a daemon, and with servers that are not a daemon."""

import asyncio
import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from twisted.trial.unittest import TestCase

from tests.support.certificates import Authority
from tests.support.events.protobuf import fsyncs
from tests.support.ports import reserved_port
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.tcp_proxy import Proxy
from tests.support.tokens import both_ports, token_named
from tests.support.web.scripted_daemon import serve_once
from vizd.client import api as api_module
from vizd.client import http_client
from vizd.client.api import Api
from vizd.client.errors import DaemonError


class ApiTests(TestCase):
    timeout = 120

    def daemon(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def ask(self, port: int, question: Callable[[Api], Awaitable[Any]], scheme: str = "http", **options: Any) -> Any:
        async def ask() -> Any:
            async with Api(f"{scheme}://127.0.0.1:{port}", **options) as api:
                return await question(api)

        return asyncio.run(asyncio.wait_for(ask(), TIMEOUT_S))

    @staticmethod
    async def all(items: Any) -> list[dict[str, Any]]:
        return [each async for each in items]

    def error_of(self, port: int, question: Callable[[Api], Awaitable[Any]], **options: Any) -> DaemonError:
        """Return the error that a request raises, and check that its text is one line."""
        with self.assertRaises(DaemonError) as refused:
            self.ask(port, question, **options)
        self.assertNotIn("\n", str(refused.exception))
        return refused.exception

    def test_a_silent_daemon_is_a_timeout_with_and_without_tls(self) -> None:
        _, port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()
        for scheme in ("http", "https"):
            error = self.error_of(port, Api.stats, scheme=scheme, timeout_s=0.5)
            self.assertEqual((str(error), error.retryable), (f"{scheme}://127.0.0.1:{port}/api/stats: timeout", True))

    def test_the_use_in_a_second_event_loop_names_the_remedy(self) -> None:
        api = Api(f"http://127.0.0.1:{self.daemon().http_port}")
        for call in (api.stats, api.close):
            asyncio.run(api.stats())
            with self.assertRaisesRegex(RuntimeError, "^Event loop is closed: .* Use one Api for each loop"):
                asyncio.run(call())

    def test_each_endpoint_has_a_method(self) -> None:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)
        publisher.send(fsyncs(1, 2))
        publisher.wait_stored()

        async def question(api: Api) -> None:
            self.assertEqual((await api.stats())["total_events_received"], 2)
            self.assertEqual((await api.health())["status"], "ok")
            self.assertEqual([each["event"]["type"] for each in (await api.state(types=["wal"]))["events"]], ["Wal"])
            self.assertEqual((await api.state(nodes=[9]))["events"], [])
            self.assertEqual([each["name"] for each in (await api.coverage())["nodes"]], ["one"])
            self.assertEqual((await api.insight())["findings"], [])
            answer = await api.incidents(only_open=True, from_ms=1, to_ms=2)
            self.assertEqual((answer["summary"]["nodes"]["total"], answer["incidents"]), (1, []))
            self.assertIn("no data", (await api.incidents(at_ms=1))["summary"]["title"])
            self.assertEqual([each["node"] for each in (await api.reachability())["nodes"]], [1])
            self.assertEqual(await api.copies(), [], "the events have no shard")
            self.assertEqual(sum((await api.timeline(step_ms=1_000))["counts"]["wal"]), 2)
            batch, totals = await self.all(api.history(types=["wal"], limit=1))
            self.assertEqual((len(batch["events"]), totals["total_events"]), (2, 2))

        self.ask(daemon.http_port, question)

    def test_one_value_of_a_filter_can_be_given_without_a_list(self) -> None:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)
        publisher.send(fsyncs(1, 2))
        publisher.wait_stored()
        for types, nodes, count in (("wal", 1, 1), ("raft,wal", "1,2", 1), ("raft", (), 0)):
            state = self.ask(daemon.http_port, lambda api, t=types, n=nodes: api.state(types=t, nodes=n))
            self.assertEqual(len(state["events"]), count, types)

    def test_an_untrusted_certificate_and_a_server_without_tls_do_not_pass_by_themselves(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute())
        cert, key = authority.signed("127.0.0.1")
        daemon = self.daemon("--tls-cert", str(cert), "--tls-key", str(key))
        for port, text in (
            (daemon.http_port, "certificate verify failed: .*pass the PEM file"),
            (self.daemon().http_port, "the server does not use TLS on this port: use http://"),
        ):
            refused = self.error_of(port, lambda api: api.stats(), scheme="https")
            self.assertRegex(str(refused), text)
            self.assertFalse(refused.retryable)
        without_tls = self.error_of(daemon.http_port, lambda api: api.stats())
        self.assertRegex(str(without_tls), "may have stopped. Or it uses TLS: then use https://")

    def test_a_server_with_tls_1_3_that_requires_a_client_certificate_is_a_daemon_error(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute())
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(*authority.signed("127.0.0.1"))
        tls.minimum_version = ssl.TLSVersion.TLSv1_3
        tls.verify_mode = ssl.CERT_REQUIRED
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        has_failed = threading.Event()
        self.addCleanup(has_failed.set)

        def refuse() -> None:
            connection, _ = server.accept()
            with tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False) as client:
                with contextlib.suppress(ssl.SSLError):
                    client.do_handshake()
                # If it closed now, the client could get a reset before the alert.
                has_failed.wait(TIMEOUT_S)

        threading.Thread(target=refuse, daemon=True).start()
        error = self.error_of(server.getsockname()[1], Api.stats, scheme="https", ca=authority.path)
        self.assertRegex(str(error), "^https://127.0.0.1:.*: the server requires a client certificate")
        self.assertFalse(error.retryable)

    def test_an_error_contains_the_message_of_the_daemon(self) -> None:
        daemon = self.daemon()
        wrong = self.error_of(daemon.http_port, lambda api: api.state(types=["walrus"]))
        self.assertEqual(wrong.status, 400)
        self.assertRegex(str(wrong), r"/api/state refused the request with status 400: .*walrus")
        past = self.error_of(daemon.http_port, lambda api: self.all(api.history(from_ms=2, to_ms=1)))
        self.assertEqual(past.status, 400)

    def test_a_token_is_sent_and_is_never_part_of_an_error(self) -> None:
        tokens = Path(self.mktemp())
        tokens.write_text(token_named("secret-one"))
        daemon = self.daemon(*both_ports(tokens))
        self.assertEqual(self.error_of(daemon.http_port, lambda api: api.stats()).status, 401)
        wrong = self.error_of(daemon.http_port, lambda api: api.stats(), token="secret-two")
        self.assertNotIn("secret", str(wrong))
        self.assertFalse(wrong.retryable)
        answer = self.ask(daemon.http_port, lambda api: api.stats(), token=lambda: token_named("secret-one"))
        self.assertEqual(answer["connected_clients"], 0)

    def test_an_incomplete_history_raises_an_error(self) -> None:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)
        for begin in range(0, 20_000, 1_000):
            publisher.send(fsyncs(*range(begin, begin + 1_000)))
            publisher.wait_stored()
        proxy = Proxy(daemon.http_port)
        self.addCleanup(proxy.close)
        proxy.truncate(proxy.down, 4_000)
        cut = self.error_of(proxy.port, lambda api: self.all(api.history()))
        self.assertTrue(cut.retryable)

    def test_a_server_that_is_not_a_daemon_is_reported(self) -> None:
        refused = self.error_of(1, lambda api: api.stats())
        self.assertEqual(str(refused), "no daemon at http://127.0.0.1:1: Connection refused")
        page = b"HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n<html></html>"
        self.assertRegex(str(self.error_of(serve_once(self, page), lambda api: api.stats())), "the answer is not JSON")
        absent = b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"
        self.assertRegex(str(self.error_of(serve_once(self, absent), lambda api: api.stats())), "is this norikv-vizd")
        self.assertRegex(str(self.error_of(serve_once(self, b"SSH-2.0\r\n"), lambda api: api.stats())), "/api/stats")
        listing = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]"
        self.assertRegex(str(self.error_of(serve_once(self, listing), lambda api: api.stats())), "not a JSON object")

    def test_a_redirect_is_not_followed_and_its_error_advises_the_final_address(self) -> None:
        for status, location, advice in (
            *((status, b"https://127.0.0.1:1/a/api/stats", ", https://127.0.0.1:1/a") for status in (301, 302, 303)),
            *((status, b"https://127.0.0.1:1/api/stats?a=b", ", https://127.0.0.1:1") for status in (307, 308)),
            (302, b"https://a:secret@127.0.0.1:1/login?secret", " (the redirect leads to https://127.0.0.1:1/login)"),
            (301, b"http://127.0.0.1:1/api/stats", " (the redirect leads to http://127.0.0.1:1/api/stats)"),
            (300, b"", ""),
        ):
            port = serve_once(self, b"HTTP/1.0 %d \r\nLocation: %s\r\n\r\n" % (status, location))
            error = self.error_of(port, lambda api: api.stats())
            self.assertEqual((error.status, error.retryable), (status, False))
            self.assertIn("this is a redirect", str(error))
            self.assertEqual(str(error).partition("final address")[2], advice)

    def serve_body(self, body: bytes, status: int = 200, missing_bytes: int = 0) -> int:
        length = len(body) + missing_bytes
        return serve_once(self, b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n%s" % (status, length, body))

    def test_an_answer_that_ends_early_may_be_requested_again(self) -> None:
        batch = b'{"window_start":0,"window_end":50,"events":[],"summary":{}}\n'
        for body in (batch, batch + b'{"total_ev'):
            error = self.error_of(self.serve_body(body), lambda api: self.all(api.history()))
            self.assertEqual((str(error).rpartition(": ")[2], error.retryable), ("the answer is incomplete", True))
        cut = self.error_of(self.serve_body(b"x", missing_bytes=1), lambda api: self.all(api.incident_file("a")))
        self.assertIn("/api/incidents/a/file: ", str(cut))
        self.assertRegex(str(cut), r"has ended too early \(.*\); the daemon may have stopped$")
        self.assertTrue(cut.retryable)

    def test_an_answer_that_is_too_large_is_not_read_to_its_end(self) -> None:
        for name in ("MAX_ANSWER_BYTES", "MAX_LINE_BYTES"):
            self.patch(api_module, name, 10)
        self.patch(http_client, "_MAX_REFUSAL_BYTES", 10)
        for status, question, text in (
            (200, lambda api: api.stats(), "the answer is larger than"),
            (200, lambda api: self.all(api.history()), "a line is larger than"),
            (500, lambda api: self.all(api.history()), "refused the request with status 500"),
        ):
            self.assertIn(text, str(self.error_of(self.serve_body(b"x" * 11, status, missing_bytes=1), question)))

    def test_a_server_that_does_not_answer_is_reported(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            error = self.error_of(silent.getsockname()[1], lambda api: api.stats(), timeout_s=0.05)
        self.assertEqual((str(error).rpartition(": ")[2], error.retryable), ("timeout", True))

    def test_a_costly_request_waits_while_the_daemon_lives_and_no_longer(self) -> None:
        def export(checks_until_dead: int) -> tuple[bytes, int]:
            """The file comes after ten checks of the health, which is longer than the timeout."""
            checks = []

            async def run() -> bytes:
                is_ready = asyncio.Event()

                async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                    with contextlib.closing(writer):
                        if b"/health" not in await reader.readuntil(b"\r\n\r\n"):
                            await is_ready.wait()
                            writer.write(b"HTTP/1.0 200 OK\r\n\r\nfile")
                        elif len(checks) < checks_until_dead:
                            writer.write(b'HTTP/1.0 200 OK\r\n\r\n{"status":"ok"}')
                        else:
                            writer.write(b'HTTP/1.0 503 \r\n\r\n{"status":503,"message":"no server"}')

                def on_wait() -> None:
                    checks.append(None)
                    if len(checks) == 5:
                        is_ready.set()

                async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
                    url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
                    async with Api(url, timeout_s=1.5, on_wait=on_wait) as api:
                        try:
                            return b"".join([piece async for piece in api.export_file()])
                        finally:
                            is_ready.set()

            return asyncio.run(run()), len(checks)

        self.assertEqual(export(checks_until_dead=5), (b"file", 5))
        with self.assertRaisesRegex(DaemonError, "/api/export: timeout"):
            export(checks_until_dead=1)

    def test_the_report_of_an_unhealthy_daemon_is_returned(self) -> None:
        report = {"status": "unhealthy", "version": "1.5.4", "reasons": ["the tick is 6 s late"]}
        port = serve_once(self, b"HTTP/1.0 503 \r\n\r\n" + json.dumps(report).encode())
        self.assertEqual(self.ask(port, lambda api: api.health()), report)

    def test_a_503_that_is_no_health_report_is_a_retryable_error(self) -> None:
        for body in (b"", b"<h1>No server</h1>", b"[]", b'{"message":"no server"}', b'{"status":503}', b"\xff"):
            port = serve_once(self, b"HTTP/1.0 503 \r\nRetry-After: 5\r\n\r\n" + body)
            error = self.error_of(port, lambda api: api.health())
            self.assertEqual((error.status, error.retryable, error.retry_after_s), (503, True, 5), body)

    def test_the_refusal_of_an_address_repeats_no_token_or_password(self) -> None:
        for wrong in (
            "http://127.0.0.1:1/#token=secret",
            "127.0.0.1:1/#token=secret",
            "http://127.0.0.1:1/?token=a@secret",
            "http://user:secret#a@127.0.0.1:1",
            "http://user:secret\u2100@127.0.0.1:1",
        ):
            self.assertNotIn("secret", str(self.assertRaises(ValueError, Api, wrong)))

    def test_a_url_that_only_httpx_refuses_is_a_value_error_too(self) -> None:
        with self.assertRaisesRegex(ValueError, "^'http://127.0.0.01:9090': the URL is invalid: .*IPv4"):
            Api("http://127.0.0.01:9090")
        with self.assertRaisesRegex(ValueError, "the URL is invalid: .*too long"):
            self.ask(reserved_port(), lambda api: api.state(nodes=range(100_000)))

    def test_an_invalid_address_is_rejected_immediately(self) -> None:
        for wrong in ("127.0.0.1:9090", "ftp://localhost", "http://", "http://a:b", "http://user:secret@localhost"):
            with self.assertRaises(ValueError) as refused:
                Api(wrong)
            self.assertNotIn("secret", str(refused.exception))
            self.assertIn("http", str(refused.exception))

"""Tests of the live stream of the client library. Each test runs with asyncio and with Twisted."""

import asyncio
import contextlib
import http.server
import socket
import ssl
import threading
from collections.abc import Awaitable, Callable, Coroutine
from pathlib import Path
from typing import Any

import msgspec
from twisted.internet import reactor
from twisted.internet.defer import Deferred, ensureDeferred
from twisted.internet.task import Clock, deferLater
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import TestCase
from websockets.server import ServerProtocol

from tests.support.certificates import Authority
from tests.support.durations import timed
from tests.support.events.protobuf import fsyncs
from tests.support.host_names import install_hosts
from tests.support.processes.daemon import Daemon
from tests.support.stepped_loop import SteppedLoop, run_stepped
from tests.support.tcp_proxy import Proxy
from tests.support.tokens import both_ports, token_named
from tests.support.web.scripted_daemon import ScriptedDaemon, closing, serve_once
from vizd.client.errors import DaemonError
from vizd.client.follower import ConnectionEnded, Follower
from vizd.client.messages import Batch, Connected, Disconnected, Error, Gap, HistoryEnd, Message, Pong
from vizd.client.subscriber import MAX_PONG_WAITS, PING_AFTER_S, Subscriber
from vizd.client.subscription import Subscription
from vizd.client.tx.connection import WebSocket
from vizd.client.tx.subscriber import TxSubscriber
from vizd.client.websocket_connection import CLOSE_WITHIN_S, MAX_WAITING_MESSAGES
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SwimEvt, VizEvent


def numbers(message: Message) -> list[int]:
    """Return the durations of the fsyncs in a batch of new events."""
    if not isinstance(message, Batch) or message.snapshot or message.history:
        return []
    return [each["event"]["data"]["kind"]["ms"] for each in message.data.events if each["event"]["type"] == "Wal"]


class Cases:
    """The tests, without an event loop."""

    timeout = 120
    make: Callable[..., Follower]
    rest: Callable[[float], Awaitable[Any]]
    run_with: Callable[[Coroutine[Any, Any, None]], Any]

    def daemon(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)  # type: ignore[attr-defined]
        return daemon

    def proxy(self, port: int) -> Proxy:
        proxy = Proxy(port)
        self.addCleanup(proxy.close)  # type: ignore[attr-defined]
        return proxy

    async def until(self, stream: Any, is_it: Callable[[Message], bool]) -> Message:
        """Return the next message for which ``is_it`` is true."""
        async for message in stream:
            if is_it(message):
                return message
        raise AssertionError("the stream has ended")

    def test_the_state_arrives_first_then_new_events_and_each_request_is_answered(self) -> Any:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)
        publisher.send(fsyncs(1))
        publisher.wait_stored()

        async def talk() -> None:
            async with self.make(f"http://127.0.0.1:{daemon.http_port}") as stream:
                messages = aiter(stream)
                self.assertIsInstance(await anext(messages), Connected)
                state = await anext(messages)
                self.assertTrue(isinstance(state, Batch) and state.snapshot and len(state.data.events) == 1)
                publisher.send(fsyncs(2))
                self.assertEqual(numbers(await self.until(messages, numbers)), [2])  # type: ignore[arg-type]
                await stream.ping()
                await self.until(messages, lambda each: isinstance(each, Pong))
                await stream.history(0, 2**53)
                ended = await self.until(messages, lambda each: isinstance(each, HistoryEnd))
                self.assertEqual(ended.events, 2)
                await stream.filter(types=["swim"])
                await stream.ping()
                await self.until(messages, lambda each: isinstance(each, Pong))
                publisher.send([*fsyncs(3), VizEvent(ts_ms=4, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
                only = await self.until(messages, lambda each: isinstance(each, Batch))
                self.assertEqual([each["event"]["type"] for each in only.data.events], ["Swim"])
                await stream.pause()
                await stream.filter()
                await stream.ping()
                await self.until(messages, lambda each: isinstance(each, Pong))
                publisher.send(fsyncs(5))
                publisher.wait_stored()
                await stream.resume(catch_up=True)
                self.assertEqual(numbers(await self.until(messages, numbers)), [5])  # type: ignore[arg-type]

        return self.run_with(talk())

    def test_no_event_is_missing_or_repeated_after_lost_connections(self) -> Any:
        daemon = self.daemon()
        proxy = self.proxy(daemon.http_port)
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)

        async def talk() -> None:
            heard: list[int] = []
            broken = sent = 0
            stream = self.make(f"http://127.0.0.1:{proxy.port}", Subscription(state="none"))
            async with stream:
                async for message in stream:
                    self.assertNotIsInstance(message, Gap)
                    heard += numbers(message)
                    if isinstance(message, Connected) or (heard and heard[-1] == sent):
                        publisher.send(fsyncs(*range(sent + 1, sent + 51)))
                        sent += 50
                        publisher.wait_stored()
                        if broken < 4:
                            (proxy.reset if broken % 2 else lambda: proxy.truncate(proxy.down, 700))()
                    if isinstance(message, Disconnected):
                        broken += 1
                        proxy.heal()
                    if broken >= 4 and sent >= 500:
                        break
                await stream.ping()
                await self.until(stream, lambda each: isinstance(each, Pong) or heard.extend(numbers(each)))
            self.assertEqual(heard, list(range(1, len(heard) + 1)))
            self.assertGreaterEqual(len(heard), 450)

        return self.run_with(talk())

    def test_after_a_restart_of_the_daemon_the_stream_continues_with_a_gap(self) -> Any:
        first = self.daemon()
        port = first.http_port

        async def talk() -> None:
            async with self.make(f"http://127.0.0.1:{port}") as stream:
                messages = aiter(stream)
                publisher = first.publisher()
                publisher.send(fsyncs(1))
                await self.until(messages, numbers)  # type: ignore[arg-type]
                publisher.close()
                first.kill()
                gone = await self.until(messages, lambda each: isinstance(each, Disconnected))
                self.assertTrue(gone.reason)
                self.daemon("--port", str(port))
                gap = await self.until(messages, lambda each: isinstance(each, Gap))
                self.assertEqual((gap.reason, gap.windows), ("restart", None))

        return self.run_with(talk())

    def test_after_a_refused_filter_the_filter_in_force_stays_also_in_later_connections(self) -> Any:
        daemon = self.daemon()
        proxy = self.proxy(daemon.http_port)

        async def talk() -> None:
            async with self.make(f"http://127.0.0.1:{proxy.port}", Subscription(types=["raft"])) as stream:
                messages = aiter(stream)
                await stream.filter(types=["Wal.Fsync"], nodes=["3"])
                await stream.filter(types=["LeaderElected"])
                await self.until(messages, lambda each: isinstance(each, Error))
                self.assertEqual(stream.subscription.wanted.types, ("Wal.Fsync",))
                proxy.reset()
                await self.until(messages, lambda each: isinstance(each, Disconnected))
                # Without a connection, the daemon can refuse a filter only in the next handshake.
                await stream.filter(nodes=[-1])
                error = await self.until(messages, lambda each: isinstance(each, Error))
                self.assertIn("'-1' is not an id", error.message)
                await self.until(messages, lambda each: isinstance(each, Connected))
                filters = [client["filter"] for client in daemon.get("/api/stats")[1]["clients"]]
                self.assertEqual(filters[-1], {"kinds": ["Wal.Fsync"], "nodes": [3]})

        return self.run_with(talk())

    def test_a_token_is_read_for_each_connection_and_an_invalid_one_raises_an_error(self) -> Any:
        tokens = Path(self.mktemp())  # type: ignore[attr-defined]
        tokens.write_text(token_named("right"))
        daemon = self.daemon(*both_ports(tokens))
        proxy = self.proxy(daemon.http_port)
        url = f"http://127.0.0.1:{proxy.port}"

        async def talk() -> None:
            for wrong in (None, "wrong"):
                with self.assertRaises(DaemonError) as refused:  # type: ignore[attr-defined]
                    async with self.make(url, token=wrong):
                        self.fail("the daemon has accepted the token")
                self.assertEqual((refused.exception.status, refused.exception.retryable), (401, False))
                self.assertNotIn("wrong", str(refused.exception))
                self.assertNotIn("\n", str(refused.exception))
            known = iter([token_named("right"), "stale"])
            async with self.make(url, token=lambda: next(known)) as stream:
                messages = aiter(stream)
                self.assertIsInstance(await anext(messages), Connected)
                proxy.reset()
                await self.until(messages, lambda each: isinstance(each, Disconnected))
                with self.assertRaises(DaemonError) as refused:
                    await anext(messages)
                self.assertEqual(refused.exception.status, 401)

        return self.run_with(talk())

    def test_the_position_is_an_attribute_of_the_stream(self) -> Any:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)  # type: ignore[attr-defined]

        async def talk() -> None:
            async with self.make(f"http://127.0.0.1:{daemon.http_port}", Subscription(state="none")) as stream:
                messages = aiter(stream)
                connected = await anext(messages)
                self.assertEqual(stream.position, connected.position)
                publisher.send(fsyncs(1))
                batch = await self.until(messages, numbers)  # type: ignore[arg-type]
                self.assertEqual((stream.position, stream.subscription.position), (batch.position, batch.position))
                self.assertNotEqual(batch.position, connected.position)

        return self.run_with(talk())

    def test_one_type_can_be_given_as_a_string(self) -> Any:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)  # type: ignore[attr-defined]
        events = [*fsyncs(1), VizEvent(ts_ms=2, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))]

        async def talk() -> None:
            subscription = Subscription(types="swim", nodes=1, state="none")
            async with self.make(f"http://127.0.0.1:{daemon.http_port}", subscription) as stream:
                messages = aiter(stream)
                for name in ("Swim", "Wal"):
                    publisher.send(events)
                    batch = await self.until(messages, lambda each: isinstance(each, Batch))
                    self.assertEqual([each["event"]["type"] for each in batch.data.events], [name])
                    await stream.filter(types="wal", nodes="1,2")
                    await stream.ping()
                    await self.until(messages, lambda each: isinstance(each, Pong))

        return self.run_with(talk())

    def test_without_a_daemon_it_raises_an_error_or_retries_until_it_is_closed(self) -> Any:
        gone = self.daemon()
        port = gone.http_port
        gone.kill()

        async def talk() -> None:
            with self.assertRaisesRegex(DaemonError, rf"no daemon at http://127.0.0.1:{port}: Connection refused"):
                async with self.make(f"http://127.0.0.1:{port}"):
                    self.fail("a daemon is running")
            stream = self.make(f"http://127.0.0.1:{port}", wait=True)
            tries = 0
            async for message in stream:
                self.assertIsInstance(message, Disconnected)
                tries += 1
                if tries == 3:
                    await stream.close()
            self.assertEqual(tries, 3)

        return self.run_with(talk())

    def test_a_server_that_is_not_a_daemon_is_reported(self) -> Any:
        class Site(http.server.SimpleHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def log_message(self, *_: Any) -> None:
                """Log nothing."""

        server = http.server.HTTPServer(("127.0.0.1", 0), Site)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()

        def stop() -> None:
            server.shutdown()
            thread.join()
            server.server_close()

        self.addCleanup(stop)  # type: ignore[attr-defined]

        async def talk() -> None:
            with self.assertRaisesRegex(DaemonError, "404.*is this norikv-vizd") as refused:
                async with self.make(f"http://127.0.0.1:{server.server_port}"):
                    self.fail("the server was accepted as a daemon")
            self.assertFalse(refused.exception.retryable)

        return self.run_with(talk())

    def test_a_server_that_does_not_answer_is_reported(self) -> Any:
        silent = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(silent.close)

        async def talk() -> None:
            with self.assertRaisesRegex(
                DaemonError, r"no answer from ws://.* within 0.2 s|no daemon at .*(?i:time)"
            ) as refused:
                await self.make(f"http://127.0.0.1:{silent.getsockname()[1]}", timeout_s=0.2).__aenter__()
            self.assertTrue(refused.exception.retryable)

        return self.run_with(talk())

    def test_a_connection_that_is_closed_before_the_answer_is_retried(self) -> Any:
        async def talk() -> None:
            port = serve_once(self, b"")
            async with self.make(f"http://127.0.0.1:{port}", wait=True) as stream:
                self.assertIsInstance(await anext(aiter(stream)), Disconnected)

        return self.run_with(talk())

    def test_a_connection_that_is_closed_during_the_tls_handshake_has_a_reason(self) -> Any:
        async def talk() -> None:
            port = serve_once(self, b"")
            with self.assertRaisesRegex(
                DaemonError, rf"no daemon at https://127.0.0.1:{port}: .*(closed|lost)"
            ) as lost:
                await self.make(f"https://127.0.0.1:{port}").__aenter__()
            self.assertTrue(lost.exception.retryable)

        return self.run_with(talk())

    def test_of_several_retry_after_headers_the_longest_wait_counts(self) -> Any:
        waits = b"Retry-After: 3\r\nRetry-After: 7\r\nRetry-After: Sat, 02 Jan 2027 12:00:00 GMT\r\n"
        port = serve_once(self, b"HTTP/1.1 503 Busy\r\n%sContent-Length: 0\r\n\r\n" % waits)

        async def talk() -> None:
            with self.assertRaisesRegex(DaemonError, "refused the request with status 503") as refused:
                await self.make(f"http://127.0.0.1:{port}").__aenter__()
            self.assertEqual((refused.exception.retryable, refused.exception.retry_after_s), (True, 7))

        return self.run_with(talk())

    def test_an_answer_that_is_not_http_is_not_retried(self) -> Any:
        async def talk() -> None:
            port = serve_once(self, b"SSH-2.0-OpenSSH\r\n")
            async with self.make(f"http://127.0.0.1:{port}", wait=True) as stream:
                with self.assertRaisesRegex(DaemonError, "is not a WebSocket endpoint"):
                    await anext(aiter(stream))

        return self.run_with(talk())

    def test_a_redirect_to_a_login_page_is_reported_as_a_refusal(self) -> Any:
        login = ScriptedDaemon(self).url.encode()
        port = serve_once(self, b"HTTP/1.1 302 Found\r\nLocation: %s/login\r\nContent-Length: 0\r\n\r\n" % login)

        async def talk() -> None:
            with self.assertRaisesRegex(DaemonError, "refused the request with status 302"):
                await self.make(f"http://127.0.0.1:{port}").__aenter__()

        return self.run_with(talk())

    def redirecting_url(self, location: str) -> str:
        answer = f"HTTP/1.1 301 Moved\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n"
        return f"http://127.0.0.1:{serve_once(self, answer.encode())}"

    def test_the_error_for_a_redirect_advises_the_final_address(self) -> Any:
        async def talk() -> None:
            for location, advice in (
                ("https://127.0.0.1:1/ws/events?a=b", ", https://127.0.0.1:1$"),
                ("wss://127.0.0.1:1/ws/events", ", https://127.0.0.1:1$"),
                ("/a\r\nLocation: /b", r" \(the redirect leads to /a /b\)$"),
            ):
                with self.assertRaisesRegex(DaemonError, f"this is a redirect.*final address{advice}"):
                    await self.make(self.redirecting_url(location)).__aenter__()

        return self.run_with(talk())

    def test_messages_of_a_newer_daemon_are_skipped_and_an_invalid_one_ends_the_stream(self) -> Any:
        def binary(**message: Any) -> Any:
            return lambda connection: connection.send(msgspec.msgpack.encode(message))

        async def talk() -> None:
            for invalid in ({"type": "pong"}, binary(type="pong")):
                fragments = ['{"type":"pong",', '"timestamp_ms":7}']
                daemon = ScriptedDaemon(self, [{"type": "newer"}, binary(type="newer"), fragments, invalid])
                async with self.make(daemon.url) as stream:
                    messages = aiter(stream)
                    self.assertEqual(await anext(messages), Pong(timestamp_ms=7))
                    with self.assertRaisesRegex(DaemonError, "invalid message .*timestamp_ms"):
                        await anext(messages)

        return self.run_with(talk())

    def test_a_text_message_that_is_not_utf8_ends_the_connection(self) -> Any:
        def send_invalid_text(connection: Any) -> None:
            connection.send(b"\xff", text=True)

        async def talk() -> None:
            steps = [{"type": "pong", "timestamp_ms": 1}, send_invalid_text, {"type": "pong", "timestamp_ms": 2}]
            async with self.make(ScriptedDaemon(self, steps).url) as stream:
                messages = aiter(stream)
                self.assertEqual(await anext(messages), Pong(timestamp_ms=1))
                self.assertIsInstance(await anext(messages), Disconnected)

        return self.run_with(talk())

    def test_a_closed_connection_is_reported_with_its_reason_and_takes_no_request(self) -> Any:
        async def talk() -> None:
            for step, reason in (
                (closing(1001), "the daemon is shutting down"),
                (closing(4008, "too slow"), "closed with code 4008 (too slow)"),
            ):
                daemon = ScriptedDaemon(self, [step])
                async with self.make(daemon.url) as stream:
                    self.assertEqual((await anext(aiter(stream))).reason, f"{daemon.url}: {reason}")
                    with self.assertRaisesRegex(DaemonError, "not connected"):
                        await stream.ping()

        return self.run_with(talk())

    def test_tls_trusts_only_the_given_authority(self) -> Any:
        authority = Authority(Path(self.mktemp()).absolute())  # type: ignore[attr-defined]
        cert, key = authority.signed("localhost", "127.0.0.1")
        daemon = self.daemon("--tls-cert", str(cert), "--tls-key", str(key))

        async def talk() -> None:
            for ca in (authority.path, str(authority.path)):
                async with self.make(f"https://localhost:{daemon.http_port}", ca=ca) as stream:
                    self.assertIsInstance(await anext(aiter(stream)), Connected)
            with self.assertRaisesRegex(DaemonError, "(?i)certificate.verify.failed"):
                async with self.make(f"https://localhost:{daemon.http_port}"):
                    self.fail("the certificate was accepted")

        return self.run_with(talk())

    def test_a_wrong_certificate_ends_the_attempts(self) -> Any:
        """It needs a change, so ``wait=True`` does not retry."""
        authority = Authority(Path(self.mktemp()).absolute())  # type: ignore[attr-defined]
        cert, key = authority.signed("localhost")
        daemon = self.daemon("--tls-cert", str(cert), "--tls-key", str(key))

        async def talk() -> None:
            for host, ca, text in (
                ("localhost", None, "certificate verify failed"),
                ("localhost", "", "certificate verify failed"),
                ("127.0.0.1", authority.path, "certificate verify failed: .*not valid for"),
            ):
                with self.assertRaisesRegex(DaemonError, text) as refused:
                    async for message in self.make(f"https://{host}:{daemon.http_port}", ca=ca, wait=True):
                        self.fail(f"it retries: {message}")
                self.assertFalse(refused.exception.retryable)
                self.assertNotIn("\n", str(refused.exception))

        return self.run_with(talk())

    def test_only_an_unknown_authority_gets_advice_about_the_ca(self) -> Any:
        authority = Authority(Path(self.mktemp()).absolute())  # type: ignore[attr-defined]
        cert, key = authority.signed("localhost")
        daemon = self.daemon("--tls-cert", str(cert), "--tls-key", str(key))

        async def talk() -> None:
            with self.assertRaisesRegex(DaemonError, "pass the PEM file"):
                await self.make(f"https://localhost:{daemon.http_port}").__aenter__()
            with self.assertRaisesRegex(DaemonError, "not valid for") as refused:
                await self.make(f"https://127.0.0.1:{daemon.http_port}", ca=authority.path).__aenter__()
            self.assertNotIn("pass the PEM file", str(refused.exception))

        return self.run_with(talk())

    def test_a_server_with_the_certificate_of_another_host_receives_no_token(self) -> Any:
        authority = Authority(Path(self.mktemp()).absolute())  # type: ignore[attr-defined]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*authority.signed("another-host"))
        listener = socket.create_server(("127.0.0.1", 0))
        listener.settimeout(self.timeout)
        self.addCleanup(listener.close)  # type: ignore[attr-defined]
        received = bytearray()

        def serve() -> None:
            connection, _ = listener.accept()
            with contextlib.suppress(OSError), context.wrap_socket(connection, server_side=True) as secured:
                received.extend(secured.recv(4096))

        server = threading.Thread(target=serve, daemon=True)
        server.start()

        async def talk() -> None:
            url = f"https://127.0.0.1:{listener.getsockname()[1]}"
            with self.assertRaisesRegex(DaemonError, "not valid for"):
                async with self.make(url, token="secret", ca=authority.path):
                    self.fail("the certificate was accepted")
            while server.is_alive():
                await self.rest(0)
            self.assertEqual(received, b"")

        return self.run_with(talk())

    def test_a_client_closes_while_more_messages_wait_than_it_buffers(self) -> Any:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)

        async def talk() -> None:
            async with self.make(f"http://127.0.0.1:{daemon.http_port}", Subscription(state="none")) as stream:
                await anext(aiter(stream))
                for number in range(2 * MAX_WAITING_MESSAGES + 2):  # Each is a window, and so a message.
                    publisher.send(fsyncs(number))
                    publisher.wait_stored()
                    await self.rest(0.01)
                with timed("subscriber-close"):
                    await stream.close()
                self.assertEqual([message async for message in stream], [])

        return self.run_with(talk())

    def test_a_client_that_reads_nothing_for_a_long_time_receives_all_events_in_order(self) -> Any:
        """The client reads only a few messages in advance, and the daemon keeps the others."""
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)

        async def talk() -> None:
            subscription = Subscription(state="none", max_lag_ms=0)
            async with self.make(f"http://127.0.0.1:{daemon.http_port}", subscription) as stream:
                messages = aiter(stream)
                await anext(messages)
                for begin in range(0, 100_000, 2_000):
                    publisher.send(fsyncs(*range(begin, begin + 2_000)))
                    publisher.wait_stored()
                    await self.rest(0)
                heard: list[int] = []
                while len(heard) < 100_000:
                    heard += numbers(await anext(messages))
                self.assertEqual(heard, list(range(100_000)))

        return self.run_with(talk())


class AsyncioTests(Cases, TestCase):
    """``Subscriber``."""

    def make(self, url: str, *arguments: Any, **options: Any) -> Follower:
        return Subscriber(url, *arguments, **options)

    async def rest(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def run_with(self, coroutine: Coroutine[Any, Any, None]) -> None:
        asyncio.run(asyncio.wait_for(coroutine, self.timeout))

    def test_without_a_token_it_follows_a_redirect_to_the_websocket_of_another_daemon(self) -> None:
        other = ScriptedDaemon(self, [{"type": "pong", "timestamp_ms": 7}])
        url = self.redirecting_url(other.url.replace("http", "ws") + "/ws/events")

        async def talk() -> None:
            async with self.make(url) as stream:
                self.assertEqual(await anext(aiter(stream)), Pong(timestamp_ms=7))

        self.run_with(talk())

    def test_a_slow_program_is_not_disconnected_by_the_keep_alive(self) -> None:
        daemon = self.daemon()
        publisher = daemon.publisher()
        self.addCleanup(publisher.close)
        count = 3 * MAX_WAITING_MESSAGES

        async def talk(loop: SteppedLoop) -> None:
            subscription = Subscription(state="none", max_lag_ms=0)
            async with self.make(f"http://127.0.0.1:{daemon.http_port}", subscription) as stream:
                messages = aiter(stream)
                await anext(messages)
                for number in range(count):  # Each is a message, so the client stops reading.
                    publisher.send(fsyncs(number))
                    publisher.wait_stored()
                    await asyncio.sleep(0)
                for _ in range(10):  # The program is busy.
                    await loop.advance(PING_AFTER_S)
                heard: list[int] = []
                while len(heard) < count:
                    message = await anext(messages)
                    self.assertNotIsInstance(message, Disconnected)
                    heard += numbers(message)
                self.assertEqual(heard, list(range(count)))

        run_stepped(talk)

    def test_an_idle_connection_stays_open_and_a_dead_one_is_detected(self) -> None:
        daemon = self.daemon()
        proxy = self.proxy(daemon.http_port)

        async def talk(loop: SteppedLoop) -> None:
            async with self.make(f"http://127.0.0.1:{proxy.port}", Subscription(state="none", types="swim")) as stream:
                messages = aiter(stream)
                await anext(messages)
                socket = stream._connection._socket
                message = asyncio.ensure_future(anext(messages))
                await loop.advance(0)
                for _ in range(10):
                    await loop.advance(PING_AFTER_S)
                    await loop.until(lambda: not socket.pending_pings)
                proxy.stall(proxy.up, proxy.down)
                for _ in range(MAX_PONG_WAITS + 1):
                    self.assertFalse(message.done())
                    await loop.advance(PING_AFTER_S)
                await loop.advance(CLOSE_WITHIN_S)
                lost = await message
                self.assertIsInstance(lost, Disconnected)
                self.assertIn("no answer for 60 s", lost.reason)
                proxy.heal()

        run_stepped(talk)

    def check_reads_with_a_timeout(self, *, timeout_s: int, busy_s: int, expected_s: int) -> None:
        """A quiet connection has to stay, and a silent one has to be replaced after ``expected_s``."""
        proxy = self.proxy(self.daemon().http_port)

        async def read(loop: SteppedLoop, stream: Follower) -> Message | None:
            await loop.advance(busy_s)
            reading = asyncio.ensure_future(asyncio.wait_for(anext(aiter(stream)), timeout_s))
            await loop.advance(0)
            await loop.advance(timeout_s)
            with contextlib.suppress(TimeoutError):
                return await reading

        async def talk(loop: SteppedLoop) -> None:
            async with self.make(f"http://127.0.0.1:{proxy.port}", Subscription(state="none", types="swim")) as stream:
                await anext(aiter(stream))
                socket = stream._connection._socket
                for _ in range(20):
                    self.assertIsNone(await read(loop, stream))
                    await loop.until(lambda: not socket.pending_pings)
                await stream.ping()
                self.assertIsInstance(await anext(aiter(stream)), Pong)
                proxy.stall(proxy.up, proxy.down)
                deadline_s = loop.time() + expected_s
                while (message := await read(loop, stream)) is None:
                    self.assertLessEqual(loop.time(), deadline_s)
                self.assertGreaterEqual(loop.time(), deadline_s)
                self.assertIn("no answer for 60 s", message.reason)
                proxy.heal()
                self.assertIsInstance(await anext(aiter(stream)), Connected)

        run_stepped(talk)

    def test_reads_with_a_timeout_notice_a_silent_daemon(self) -> None:
        self.check_reads_with_a_timeout(timeout_s=5, busy_s=0, expected_s=60)

    def test_the_time_between_short_reads_counts_as_silence(self) -> None:
        self.check_reads_with_a_timeout(timeout_s=1, busy_s=20, expected_s=63)

    def test_a_long_pause_between_reads_counts_as_one_period(self) -> None:
        self.check_reads_with_a_timeout(timeout_s=1, busy_s=99, expected_s=300)


class TwistedTests(Cases, TestCase):
    """``TxSubscriber``."""

    def make(self, url: str, *arguments: Any, **options: Any) -> Follower:
        return TxSubscriber(reactor, url, *arguments, **options)

    async def rest(self, seconds: float) -> None:
        await deferLater(reactor, seconds)

    def run_with(self, coroutine: Coroutine[Any, Any, None]) -> Deferred[None]:
        return ensureDeferred(coroutine)

    async def test_a_host_name_may_contain_an_underscore(self) -> None:
        authority = Authority(Path.cwd() / self.mktemp())
        cert, key = authority.signed("vizd_1")
        daemon = self.daemon("--tls-cert", str(cert), "--tls-key", str(key), "--allowed-hosts", "vizd_1")
        install_hosts(self, vizd_1=[daemon.http_port], vizd_2=[daemon.http_port])
        async with self.make("https://vizd_1", ca=authority.path) as stream:
            self.assertIsInstance(await anext(aiter(stream)), Connected)
        with self.assertRaisesRegex(DaemonError, "not valid for this host"):
            async with self.make("https://vizd_2", ca=authority.path):
                self.fail("the certificate was accepted")

    def test_it_follows_no_redirect(self) -> Any:
        other = ScriptedDaemon(self, [])

        async def talk() -> None:
            for location in ("/login", other.url.replace("http", "ws") + "/ws/events"):
                advice = rf"this is a redirect.*final address \(the redirect leads to {location}\)$"
                with self.assertRaisesRegex(DaemonError, advice):
                    await self.make(self.redirecting_url(location), token="secret").__aenter__()
            self.assertEqual(other.targets, [])

        return self.run_with(talk())

    def test_a_connection_may_be_closed_in_the_packet_of_its_handshake(self) -> None:
        client, server, transport = WebSocket("ws://127.0.0.1/ws/events", {}), ServerProtocol(), StringTransport()
        client.makeConnection(transport)
        server.receive_data(transport.value())
        server.send_response(server.accept(*server.events_received()))
        server.send_text(b"last")
        server.send_close(1001)
        client.dataReceived(b"".join(server.data_to_send()))
        self.successResultOf(client.opened)
        self.failureResultOf(ensureDeferred(client.send(b"")), ConnectionEnded)
        client.connectionLost()
        self.assertEqual(self.successResultOf(ensureDeferred(client.receive())), "last")
        self.assertIn(
            "shutting down", str(self.failureResultOf(ensureDeferred(client.receive()), ConnectionEnded).value)
        )

    def test_reading_earlier_messages_does_not_delay_the_end_after_an_invalid_one(self) -> None:
        client, server, transport = WebSocket("ws://127.0.0.1/ws/events", {}), ServerProtocol(), StringTransport()
        clock = Clock()
        client.callLater = clock.callLater
        client.makeConnection(transport)
        server.receive_data(transport.value())
        server.send_response(server.accept(*server.events_received()))
        for _ in range(MAX_WAITING_MESSAGES):
            server.send_text(b"valid")
        server.send_text(b"\xff")
        transport.loseWriteConnection = lambda: None
        client.dataReceived(b"".join(server.data_to_send()))
        for _ in range(MAX_WAITING_MESSAGES):
            self.assertEqual(self.successResultOf(ensureDeferred(client.receive())), "valid")
        clock.advance(CLOSE_WITHIN_S)
        self.assertTrue(transport.disconnected)

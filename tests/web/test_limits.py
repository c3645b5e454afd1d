"""Tests of limits for clients that send too much, too slowly or wrong lengths, over real sockets.

``Steady`` checks meanwhile that the daemon serves another client.
"""

import contextlib
import resource
import socket
import struct
import time
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase, TestCase
from websockets.frames import Frame, Opcode

from tests.support.durations import record_duration
from tests.support.processes.bad_network import Steady, descriptors, rss_mb
from tests.support.processes.daemon import TIMEOUT_S, Daemon, close_of, hear
from tests.support.tokens import both_ports, token_named
from tests.support.web.memory_http import Browser
from tests.support.web.parts import some_parts
from vizd.access.rate_limits import RateLimits
from vizd.web.admission import Admission
from vizd.web.endpoints.monitoring import HealthEndpoint, StatsEndpoint
from vizd.web.http_channel import MAX_HEADER_BYTES, REQUESTS_PER_ITERATION, SPARE_CONNECTIONS
from vizd.web.site import Root
from vizd.web.websocket.protocol import MAX_FRAGMENTS, MAX_FRAME_BURST


class RateTests(SynchronousTestCase):
    """The rate limit for requests of one address."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.admission = Admission(request_rates=RateLimits(2, 5, self.clock.seconds))
        self.root = Root(self.admission)
        self.root.add_endpoint("/api/stats", StatsEndpoint(some_parts(self.admission, stats=dict)))
        self.root.add_endpoint("/health", HealthEndpoint(some_parts(self.admission, health=lambda: (200, {}))))

    def get(self, path: str = "/api/stats") -> Any:
        return Browser(self.root, self.clock).get(path)

    def test_too_many_requests_are_answered_with_429_and_retry_after(self) -> None:
        self.assertEqual([self.get().status for _ in range(7)], [200] * 5 + [429] * 2)
        answer = self.get()
        self.assertEqual(answer.status_line, "HTTP/1.1 429 Too Many Requests")
        self.assertEqual((answer.json["error"]["code"], answer.headers["retry-after"]), ("rate", "1"))
        self.assertEqual(self.admission.refusals, {"rate": 3})
        self.clock.advance(1)
        self.assertEqual([self.get().status for _ in range(3)], [200, 200, 429])

    def test_a_page_of_an_allowed_origin_can_read_the_refusal(self) -> None:
        origin = "http://localhost:3000"
        answers = [Browser(self.root, self.clock).get("/api/stats", Origin=origin) for _ in range(6)]
        self.assertEqual((answers[-1].status, answers[-1].headers["access-control-allow-origin"]), (429, origin))
        self.assertEqual(
            answers[-1].headers["access-control-expose-headers"], "retry-after, content-disposition, vizd-pending-from"
        )

    def test_health_checks_are_not_limited(self) -> None:
        self.assertEqual({self.get("/health").status for _ in range(20)}, {200})

    def test_the_connection_is_closed_and_later_requests_are_not_answered(self) -> None:
        for _ in range(5):
            self.get()
        browser = Browser(self.root, self.clock)
        browser.send(b"GET /api/stats HTTP/1.1\r\nHost: localhost\r\n\r\n" * 50)
        self.assertEqual(browser.transport.value().count(b"HTTP/1.1 "), 1)
        self.assertTrue(browser.transport.is_gone)

    def test_pipelined_requests_are_answered_in_several_iterations(self) -> None:
        self.admission.request_rates = RateLimits(1_000, 1_000, self.clock.seconds)
        browser = Browser(self.root, self.clock)
        browser.send(b"GET /api/stats HTTP/1.1\r\nHost: localhost\r\n\r\n" * 100)
        self.assertLessEqual(browser.transport.value().count(b"HTTP/1.1 200"), REQUESTS_PER_ITERATION)
        self.clock.pump([0] * 20)
        self.assertEqual(browser.transport.value().count(b"HTTP/1.1 200"), 100)


class OverloadTests(TestCase):
    """A real daemon and clients that try to overload it."""

    timeout = 150

    @contextlib.contextmanager
    def serving_others(self, *options: str, **watch: Any) -> Iterator[Daemon]:
        """Start a daemon. At the end, check that it has served another client, works and has not grown."""
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        before_mb = rss_mb(daemon)
        steady = Steady(daemon, **watch)
        try:
            yield daemon
        finally:
            steady.end()
        self.assertGreater(steady.pongs, 0)
        record_duration("http-flood", steady.slowest_s)
        self.assertLess(rss_mb(daemon) - before_mb, 100)
        self.assertEqual(daemon.get("/health")[0], 200)
        self.assertEqual([line for line in daemon.lines if "Traceback" in line], [])

    def dial(self, daemon: Daemon) -> socket.socket:
        return socket.create_connection(("127.0.0.1", daemon.http_port), TIMEOUT_S)

    def test_a_thousand_invalid_tokens_cause_few_log_lines(self) -> None:
        path = Path(self.mktemp()).absolute()
        path.write_text(token_named("right"))
        right = {"Authorization": f"Bearer {token_named('right')}"}
        first_minute = time.monotonic() // 60
        with self.serving_others(*both_ports(path), additional_headers=right) as daemon:
            request = b"GET /api/stats HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer wrong-%d\r\n\r\n"
            answers = 0
            for number in range(1_000):
                with self.dial(daemon) as raw:
                    raw.sendall(request % number)
                    answers += raw.recv(12) in (b"HTTP/1.1 401", b"HTTP/1.1 429")
            self.assertEqual(answers, 1_000)
            refusals = daemon.get("/api/stats", **right)[1]["refusals"]
            self.assertEqual(refusals["UNAUTHENTICATED"] + refusals["wrong_tokens"], 1_000)
            further_minutes = time.monotonic() // 60 - first_minute
            self.assertLess(sum("invalid token" in line for line in daemon.lines), 5 + further_minutes)
            self.assertFalse(daemon.has_said("wrong-1"))

    def test_ten_thousand_idle_connections_do_not_block_requests(self) -> None:
        """If this process may not open so many sockets, it closes the oldest, which the daemon has closed by then."""
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.enterContext(file_limit(most))
        held: deque[socket.socket] = deque()
        self.addCleanup(lambda: [each.close() for each in held])
        with self.serving_others("--max-clients", "10") as daemon:
            for count in range(1, 10_001):
                held.append(self.dial(daemon))
                if len(held) > most - 200:
                    held.popleft().close()
                if count % 500 == 0:
                    self.assertEqual(daemon.get("/health")[0], 200, f"with {count} idle ones")
            self.assertLess(descriptors(daemon), SPARE_CONNECTIONS + 10 + 100)
            self.assertGreater(daemon.get("/api/stats")[1]["refusals"]["connections"], 10_000 - SPARE_CONNECTIONS - 100)

    def test_the_connection_is_closed_if_headers_are_too_slow_or_too_long(self) -> None:
        def ended(raw: socket.socket) -> bytes:
            heard = b""
            with contextlib.suppress(ConnectionError):
                while received := raw.recv(4_096):
                    heard += received
            return heard

        def send(raw: socket.socket, data: bytes) -> None:
            with contextlib.suppress(ConnectionError):
                raw.sendall(data)

        flood = b"".join(b"X-%d: %s\r\n" % (at, b"y" * 900) for at in range(MAX_HEADER_BYTES // 900 * 2))
        tiny = b"".join(b"a%d:\r\n" % at for at in range(20_000))
        folded = b"X: y\r\n" + b" z\r\n" * 60_000
        with self.serving_others() as daemon, self.dial(daemon) as dripping:
            dripping.sendall(b"GET / HTTP/1.1\r\nX: ")
            for head in (flood, tiny, folded, b"x" * (3 * MAX_HEADER_BYTES), b"\x00" * 70_000, b"\r\n" * 70_000):
                with self.dial(daemon) as raw:
                    send(raw, b"GET /api/stats HTTP/1.1\r\n" + head)
                    self.assertNotIn(b" 200 ", ended(raw))
            began_s = time.monotonic()
            alive = True
            while alive and time.monotonic() - began_s < TIMEOUT_S:
                try:
                    dripping.sendall(b"y")
                    time.sleep(0.2)
                except ConnectionError:
                    alive = False
            self.assertFalse(alive, "headers that never end")

    def test_queries_and_cookies_with_many_separators_are_answered(self) -> None:
        with self.serving_others() as daemon:
            for head in (b"?" + b"&" * 100_000, b"?" + b";a" * 50_000):
                with self.dial(daemon) as raw:
                    raw.sendall(b"GET /api/stats" + head + b" HTTP/1.1\r\nHost: localhost\r\n\r\n")
                    self.assertEqual(raw.recv(12), b"HTTP/1.1 400")
            with self.dial(daemon) as raw:
                raw.sendall(b"GET /api/stats HTTP/1.1\r\nHost: localhost\r\nCookie: " + b";=" * 50_000 + b"\r\n\r\n")
                self.assertEqual(raw.recv(12), b"HTTP/1.1 200")


class FrameTests(TestCase):
    """WebSocket clients that send too many or invalid frames."""

    timeout = 150

    def setUp(self) -> None:
        self.daemon = Daemon()
        self.addCleanup(self.daemon.kill)

    def close_after(self, send: Callable[[socket.socket], None]) -> int:
        """Return the close code that a client receives after ``send``."""
        steady = Steady(self.daemon)
        try:
            with self.daemon.watch() as ws:
                hear(ws)
                with contextlib.suppress(OSError):
                    send(ws.socket)
                code = close_of(ws)[1]
        finally:
            steady.end()
        record_duration("http-flood", steady.slowest_s)
        return code

    def test_too_many_frames_of_any_kind_are_closed_with_1008(self) -> None:
        for opcode, payload in ((Opcode.PING, b""), (Opcode.PONG, b"x" * 125), (Opcode.TEXT, b'{"type":"nonsense"}')):
            frame = Frame(opcode, payload).serialize(mask=True)
            self.assertEqual(self.close_after(lambda raw, frame=frame: raw.sendall(frame * MAX_FRAME_BURST * 2)), 1008)
        self.assertEqual(self.daemon.get("/api/stats")[1]["refusals"]["frames"], 3)

    def test_a_message_with_too_many_fragments_is_closed_with_1008(self) -> None:
        first, piece = (Frame(opcode, b"", fin=False).serialize(mask=True) for opcode in (Opcode.TEXT, Opcode.CONT))
        ping = Frame(Opcode.PING, b"between").serialize(mask=True)
        self.assertEqual(self.close_after(lambda raw: raw.sendall(first + piece * MAX_FRAGMENTS)), 1008)
        between = first + (piece * 50 + ping) * (MAX_FRAGMENTS // 50 + 1)
        self.assertEqual(self.close_after(lambda raw: raw.sendall(between)), 1008)

    def test_invalid_lengths_are_closed_with_1002_or_1009(self) -> None:
        mask = b"\x00" * 4
        for head, code in (
            (b"\x82\xff" + struct.pack("!Q", 1 << 62), 1009),  # Much more than follows.
            (b"\x82\xff" + struct.pack("!Q", 1 << 63), 1002),  # Above the maximum of the protocol.
            (b"\x82\xff" + struct.pack("!Q", 5), 1002),  # Not the shortest form of the length.
            (b"\x82\xfe" + struct.pack("!H", 5), 1002),
            (b"\x89\xfe" + struct.pack("!H", 126), 1002),  # A ping may have 125 bytes.
        ):
            self.assertEqual(self.close_after(lambda raw, head=head: raw.sendall(head + mask + b"x" * 99)), code, head)


@contextlib.contextmanager
def file_limit(count: int) -> Iterator[None]:
    """Set how many files this process may open."""
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (count, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)

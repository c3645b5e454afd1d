"""A dashboard with a bad network reconnects with its position, and receives each event of the log once."""

import contextlib
import threading
from collections.abc import Callable
from typing import Any

from websockets.exceptions import InvalidHandshake, InvalidMessage, WebSocketException
from websockets.sync.client import connect

from tests.support.processes.bad_network import FaultCase, numbered, numbers
from tests.support.processes.daemon import TIMEOUT_S, Publisher, hear
from tests.support.tcp_proxy import Proxy

PART = 2_000
PARTS = 10
"""Published while the network is bad: about 2 MB, more than all buffers on the way can hold."""


class Following:
    """A dashboard that reconnects with its position until it is stopped, in a thread.

    :ivar numbers: of the received events, in order.
    :ivar gaps: the received gaps.
    :ivar connections: how many there have been.
    """

    def __init__(self, port: int) -> None:
        self.numbers: list[int] = []
        self.gaps: list[Any] = []
        self.connections = 0
        self._port = port
        self._position = ""
        self._changed = threading.Condition()
        self._is_over = False
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self._thread.start()

    def _follow(self) -> None:
        while not self._is_over:
            with contextlib.suppress(WebSocketException, InvalidHandshake, InvalidMessage, OSError, EOFError):
                self._connect()

    def _connect(self) -> None:
        url = f"ws://127.0.0.1:{self._port}/ws/events?json=true&state=false&types=wal&max_lag_ms=0"
        url += f"&position={self._position}" if self._position else ""
        # Compressed, the events could end before a cut, or fit into the buffers of a stalled connection.
        with connect(url, open_timeout=TIMEOUT_S, max_size=None, close_timeout=1, compression=None) as socket:
            self.connections += 1
            while not self._is_over:
                self._take(hear(socket))

    def _take(self, message: Any) -> None:
        with self._changed:
            self._position = message.get("position", self._position)
            if message["type"] == "batch":
                self.numbers += numbers(message["data"]["events"])
            if message["type"] == "gap":
                self.gaps.append(message)
            self._changed.notify_all()

    def wait_for(self, is_so: Callable[[], bool]) -> None:
        """Return as soon as ``is_so`` returns true."""
        with self._changed:
            if not self._changed.wait_for(is_so, 2 * TIMEOUT_S):
                raise AssertionError(f"received {len(self.numbers)} events in {self.connections} connections")

    def wait_connected(self) -> None:
        """Return when it has received a position."""
        self.wait_for(lambda: bool(self._position))

    def end(self) -> None:
        """Disconnect after the next message."""
        self._is_over = True


class DashboardTests(FaultCase):
    def follow_through(self, spoil: Callable[[Proxy], None], *, cuts: bool = False, waits: bool = False) -> None:
        """Publish events before, during and after a fault of the network.

        :param spoil: causes the fault.
        :param cuts: the fault ends connections.
        :param waits: the dashboard receives nothing during the fault.
        """
        proxy = self.proxy(self.daemon.http_port)
        following = Following(proxy.port)
        following.wait_connected()
        node = self.daemon.publisher()
        self.addCleanup(node.close)
        self.publish(node, 0, 1)
        following.wait_for(lambda: len(following.numbers) == PART)
        spoil(proxy)
        self.publish(node, 1, PARTS)
        if cuts:
            proxy.wait_ended()
        elif waits:
            # It still receives what the proxy had read before the fault, which is only a small part.
            self.assertLess(len(following.numbers), 3 * PART)
        proxy.heal()
        self.publish(node, PARTS + 1, 1)
        total = (PARTS + 2) * PART
        following.wait_for(lambda: len(following.numbers) >= total)
        self.assertEqual(following.numbers, list(range(total)))
        self.assertEqual(following.gaps, [])
        self.assertEqual(following.connections > 1, cuts)
        following.end()
        self.publish(node, PARTS + 2, 1)
        node.close()
        proxy.wait_ended(proxy.connections)
        self.assert_unharmed()

    def publish(self, node: Publisher, part: int, parts: int) -> None:
        """Publish so many parts, each when the previous one is stored."""
        for each in range(part, part + parts):
            node.send(numbered(each * PART, PART))
            node.wait_stored()

    def test_a_stall_delays_events_and_loses_none(self) -> None:
        self.follow_through(lambda proxy: proxy.stall(proxy.down), waits=True)

    def test_a_stall_in_both_directions_loses_no_events(self) -> None:
        self.follow_through(lambda proxy: proxy.stall(proxy.up, proxy.down), waits=True)

    def test_frames_can_arrive_in_pieces(self) -> None:
        self.follow_through(lambda proxy: proxy.slow(proxy.up, proxy.down, delay_s=0.001, piece_bytes=101))

    def test_a_high_latency_only_delays_events(self) -> None:
        self.follow_through(lambda proxy: proxy.slow(proxy.up, proxy.down, delay_s=0.05))

    def test_after_a_reset_it_continues_at_its_position(self) -> None:
        self.follow_through(Proxy.reset, cuts=True)

    def test_an_incomplete_frame_is_sent_again(self) -> None:
        def spoil(proxy: Proxy) -> None:
            proxy.truncate(proxy.down, 300_001)

        self.follow_through(spoil, cuts=True)

    def test_an_incomplete_frame_header_is_sent_again(self) -> None:
        self.follow_through(lambda proxy: proxy.truncate(proxy.down, 3), cuts=True)

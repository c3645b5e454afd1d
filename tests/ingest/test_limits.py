"""What one peer can use of the gRPC port: connections, time and memory."""

import resource
import threading
import time
from collections.abc import Callable, Iterable
from itertools import islice, repeat
from pathlib import Path

from twisted.trial.unittest import TestCase

from tests.support.durations import record_duration, timed
from tests.support.grpc.http2 import (
    ACK,
    CONTINUATION,
    DATA,
    END_HEADERS,
    HEADERS,
    PING,
    PREFACE,
    RST_STREAM,
    SETTINGS,
    Peer,
    frame,
    header_block,
)
from tests.support.grpc.server import PATIENCE_S, Daemon, Node, ServerTests
from vizd.ingest.access import AccessRules
from vizd.ingest.limits import Limits

SHORT_S = 0.5
"""The timeout that a test checks."""
NEVER_S = 3_600.0
"""All other timeouts, so that only the checked one can close a connection."""
CONNECTIONS = 40
MOST_MORE_BYTES = 64 << 20
"""Additional memory of the process, for the clients and the daemon together."""


class LimitsTests(ServerTests):
    def peer(self, *, speaks: bool = True) -> Peer:
        peer = Peer(self.daemon.port, speaks=speaks)
        self.addCleanup(peer.close)
        return peer


class Silence(LimitsTests):
    def setUp(self) -> None:
        """Each test starts its daemon."""

    def start(self, **timeouts_s: float) -> None:
        never = dict.fromkeys(("handshake_s", "idle_s", "ping_s", "pong_s"), NEVER_S)
        self.daemon = Daemon(AccessRules(limits=Limits(**never | timeouts_s))).start()
        self.addCleanup(self.daemon.stop)
        self._timeout_s = sum(timeouts_s.values())

    def assert_closed(self, peer: Peer, pieces: Iterable[bytes] = ()) -> None:
        """Check that the daemon closes the connection, although the peer slowly sends ``pieces``."""
        began_s = time.monotonic()
        if pieces:
            peer.begin_to_read()
            for piece in islice(pieces, round(PATIENCE_S / (SHORT_S / 10))):
                if not peer.say(piece):
                    break
                time.sleep(SHORT_S / 10)  # The client is slow; the test waits for nothing here.
            else:
                self.fail("the connection is still open")
        else:
            peer.until_closed()
        record_duration("grpc-timeouts", time.monotonic() - began_s - self._timeout_s)

    def test_a_connection_that_sends_nothing_is_closed(self) -> None:
        self.start(handshake_s=SHORT_S)
        self.assert_closed(self.peer(speaks=False))

    def test_sending_the_handshake_byte_by_byte_does_not_extend_the_timeout(self) -> None:
        self.start(handshake_s=SHORT_S)
        handshake = PREFACE + frame(SETTINGS, 0, 0, b"\0\x04\0\0\xff\xff" * 1_000)
        self.assert_closed(self.peer(speaks=False), (bytes([byte]) for byte in handshake))

    def test_a_connection_without_a_call_is_closed_after_the_idle_time(self) -> None:
        self.start(idle_s=SHORT_S)
        self.assert_closed(self.peer())

    def test_frames_without_a_call_do_not_keep_a_connection_open(self) -> None:
        self.start(idle_s=SHORT_S)
        for words in (frame(0x77, 0, 0, b"x" * 100), frame(PING, ACK, 0, bytes(8)), frame(CONTINUATION, 0, 1)):
            peer = self.peer()
            if words[3] == CONTINUATION:
                peer.say(frame(HEADERS, 0, 1, header_block()))
            self.assert_closed(peer, repeat(words))

    def test_a_connection_is_closed_during_a_call_if_a_ping_is_not_answered(self) -> None:
        self.start(ping_s=SHORT_S, pong_s=SHORT_S)
        peer = self.peer()
        peer.say(frame(HEADERS, END_HEADERS, 1, header_block()))
        self.assert_closed(peer)
        self.assertIn(PING, [kind for kind, *_ in peer.frames()])

    def test_a_silent_node_keeps_its_stream(self) -> None:
        self.start(idle_s=SHORT_S)
        node = self.connected()
        self.assert_closed(self.peer())  # The node has been silent for longer than this connection.
        node.stored_through(node.send(1))


class Connections(LimitsTests):
    def access(self) -> AccessRules:
        limits = Limits(connections=CONNECTIONS, handshake_s=NEVER_S, idle_s=NEVER_S, ping_s=NEVER_S, pong_s=NEVER_S)
        return AccessRules(limits=limits)

    def test_connections_above_the_limit_are_closed_and_earlier_ones_stay_open(self) -> None:
        node = self.connected()
        before = open_files()
        peers = [self.peer() for _ in range(CONNECTIONS - 1)]
        one_more = self.peer()
        one_more.until_closed()
        self.assertEqual(one_more.heard, b"")
        node.stored_through(node.send(1))
        for peer in peers:
            peer.begin_to_read()
            peer.say(frame(PING, 0, 0, b"is open?"))
        self.daemon.until(lambda: all((PING, ACK, 0, b"is open?") in each.frames() for each in peers), "all answer")
        for peer in peers:
            peer.close()
        self.daemon.until(lambda: open_files() <= before + 10, "the daemon has closed them")
        self.connected(node=2, node_name="two")

    def test_thousands_of_idle_sockets_stay_within_the_limit_and_leave_no_open_files(self) -> None:
        sockets = 4_000
        before, most = open_files(), 0
        node = Node(self.daemon.port)
        self.addCleanup(node.close)
        node.hello()
        for _ in range(sockets // 100):
            hundred = [Peer(self.daemon.port, speaks=False) for _ in range(100)]
            most = max(most, open_files())
            for each in hundred:
                each.close()
        node.stored_through(node.send(1))
        self.assertLessEqual(most, before + 100 + CONNECTIONS + 50)
        self.daemon.until(lambda: open_files() <= before + 10, "all files are closed")


class Calls(LimitsTests):
    def access(self) -> AccessRules:
        return AccessRules(limits=Limits(calls_per_connection=10))

    def test_the_calls_of_a_connection_are_limited(self) -> None:
        peer = self.peer()
        peer.begin_to_read()
        for number in range(200):
            peer.say(frame(HEADERS, END_HEADERS, 2 * number + 1, header_block()))
        peer.say(frame(PING, 0, 0, b"all said"))
        self.daemon.until(lambda: (PING, ACK, 0, b"all said") in peer.frames(), "all is read")
        calls = self.daemon.server._calls
        assert calls is not None
        self.assertLessEqual(len(calls._calls), 10)
        node = Node(self.daemon.port)
        self.addCleanup(node.close)
        node.hello()

    def test_headers_above_the_limit_open_no_call(self) -> None:
        # gRPC refuses them from a peer that has acknowledged its settings, the daemon from one that has not.
        for words in (frame(SETTINGS, ACK, 0), b""):
            peer = self.peer()
            peer.begin_to_read()
            peer.say(words + frame(HEADERS, END_HEADERS, 1, header_block(("x", "y" * 12_000))))
            self.daemon.until(lambda peer=peer: b"grpc-status\x018" in peer.heard, "it is refused: RESOURCE_EXHAUSTED")
        self.daemon.until(lambda: self.daemon.refusals == {"grpc_headers": 1}, "the daemon has counted the second one")
        calls = self.daemon.server._calls
        assert calls is not None
        self.assertEqual(len(calls._calls), 0)


class Floods(ServerTests):
    """A node publishes during a flood, and its events are stored."""

    def flood(self, say: Callable[[Peer], None], peers: int = 4, *, reads: bool = True) -> None:
        node = self.connected()
        node.stored_through(node.send(1))
        before_bytes = memory_bytes()
        flooding = [Peer(self.daemon.port) for _ in range(peers)]
        for peer in flooding:
            self.addCleanup(peer.close)
            if reads:
                peer.begin_to_read()
        threads = [threading.Thread(target=say, args=(peer,)) for peer in flooding]
        for thread in threads:
            thread.start()
        while any(thread.is_alive() for thread in threads):
            with timed("grpc-flood"):
                node.stored_through(node.send(1))
        self.assertLess(memory_bytes() - before_bytes, MOST_MORE_BYTES)
        for peer in flooding:
            peer.close()
        calls = self.daemon.server._calls
        assert calls is not None
        self.daemon.until(lambda: len(calls._calls) == 1, "only the node is left")
        node.stored_through(node.send(1))

    @staticmethod
    def reset_rapidly(peer: Peer) -> None:
        block, cancel = header_block(), b"\0\0\0\x08"
        for number in range(5_000):
            stream = 2 * number + 1
            if not peer.say(frame(HEADERS, END_HEADERS, stream, block) + frame(RST_STREAM, 0, stream, cancel)):
                return

    def test_streams_that_are_opened_and_reset_at_once(self) -> None:
        self.flood(self.reset_rapidly)

    def test_streams_that_are_opened_and_reset_by_a_peer_that_reads_nothing(self) -> None:
        self.flood(self.reset_rapidly, reads=False)

    def test_streams_that_are_opened_and_send_nothing(self) -> None:
        def open_many(peer: Peer) -> None:
            for number in range(2_000):
                if not peer.say(frame(HEADERS, END_HEADERS, 2 * number + 1, header_block())):
                    return

        self.flood(open_many)

    def test_pings(self) -> None:
        def ping(peer: Peer) -> None:
            for _ in range(200):
                if not peer.say(frame(PING, 0, 0, b"12345678") * 100):
                    return

        self.flood(ping)

    def test_a_peer_that_sends_too_many_pings_is_closed_with_the_reason(self) -> None:
        # One small write. If a peer writes after the daemon has closed, the reset can discard the GOAWAY.
        peer = Peer(self.daemon.port)
        self.addCleanup(peer.close)
        peer.say(frame(PING, 0, 0, b"12345678") * 10)
        peer.until_closed()
        self.assertIn(b"too_many_pings", peer.heard)

    def test_settings(self) -> None:
        def settle(peer: Peer) -> None:
            for _ in range(2_000):
                if not peer.say(frame(SETTINGS, 0, 0, b"\0\x04\0\0\xff\xff") * 10):
                    return

        self.flood(settle)
        self.flood(settle, reads=False)

    def test_headers_that_never_end(self) -> None:
        def go_on(peer: Peer) -> None:
            peer.say(frame(HEADERS, 0, 1, header_block()))
            # The beginning of a value of 256 MiB.
            peer.say(frame(CONTINUATION, 0, 1, b"\0\x01x\x7f\xff\xff\xff\x7f"))
            for _ in range(2_000):
                if not peer.say(frame(CONTINUATION, 0, 1, b"y" * 15_000)):
                    return

        self.flood(go_on)

    def test_a_message_that_never_ends(self) -> None:
        def go_on(peer: Peer) -> None:
            peer.say(frame(HEADERS, END_HEADERS, 1, header_block()))
            peer.say(frame(DATA, 0, 1, b"\0\0\x0f\xff\xff"))
            for _ in range(20_000):
                if not peer.say(frame(DATA, 0, 1, b"z")):
                    return

        self.flood(go_on)

    def test_empty_frames(self) -> None:
        def go_on(peer: Peer) -> None:
            peer.say(frame(HEADERS, END_HEADERS, 1, header_block()))
            for _ in range(2_000):
                if not peer.say(frame(DATA, 0, 1) * 100):
                    return

        self.flood(go_on)

    def test_frames_with_a_wrong_length(self) -> None:
        for length in (0xFFFF, 0xFFFFFF):

            def lie(peer: Peer, length: int = length) -> None:
                peer.say(frame(HEADERS, END_HEADERS, 1, header_block()) + frame(DATA, 0, 1, b"abc", length))
                peer.until_closed()

            self.flood(lie, reads=False)

    def test_a_message_whose_header_has_a_length_above_the_limit(self) -> None:
        def lie(peer: Peer) -> None:
            peer.say(
                frame(HEADERS, END_HEADERS, 1, header_block()) + frame(DATA, 0, 1, b"\0\xff\xff\xff\xff" + b"z" * 100)
            )

        self.flood(lie)


class Options(TestCase):
    def connections(self, addresses: int, files: int) -> int:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files, hard))
        try:
            return dict(Limits().channel_options(addresses))["grpc.max_allowed_incoming_connections"]
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))

    def test_connections_use_at_most_half_of_the_open_files(self) -> None:
        self.assertEqual(self.connections(1, 1024), 512)

    def test_the_addresses_share_the_connections(self) -> None:
        self.assertEqual(self.connections(2, 1024), 256)


def open_files() -> int:
    return sum(1 for _ in Path("/proc/self/fd").iterdir())


def memory_bytes() -> int:
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return pages * resource.getpagesize()

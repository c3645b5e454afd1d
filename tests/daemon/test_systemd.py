"""Tests of ``vizd.daemon.systemd``, over real sockets."""

import contextlib
import os
import secrets
import signal
import socket
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import Daemon
from vizd.daemon import systemd
from vizd.daemon.systemd import SupervisorNotifier

PATIENCE_S = 60
READY_MESSAGE = "READY=1\nSTATUS=HTTP on {http}, gRPC on {grpc}"


@contextlib.contextmanager
def supervisor(address: str) -> Iterator[socket.socket]:
    """Open a socket that receives messages as systemd does."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        sock.bind(address.replace("@", "\0", 1))
        sock.settimeout(PATIENCE_S)
        yield sock


def received(sock: socket.socket) -> list[str]:
    """Return all messages that were received so far."""
    messages = []
    sock.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            messages.append(sock.recv(4096).decode())
    sock.settimeout(PATIENCE_S)
    return messages


def abstract_address() -> str:
    return "@vizd-test-" + secrets.token_hex(8)


class SupervisorNotifierTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.address = abstract_address()
        self.sock = self.enterContext(supervisor(self.address))

    def notifier(self, **variables: str) -> SupervisorNotifier:
        return SupervisorNotifier({"NOTIFY_SOCKET": self.address} | variables, self.clock)

    def test_it_reports_ready_and_stopping_once(self) -> None:
        notifier = self.notifier()
        self.assertEqual(received(self.sock), [])
        notifier.report_ready("all ports are open", lambda: True)
        self.clock.advance(3_600)
        self.assertEqual(received(self.sock), ["READY=1\nSTATUS=all ports are open"])
        notifier.report_stopping()
        self.assertEqual(received(self.sock), ["STOPPING=1\nSTATUS=draining"])

    def test_a_watchdog_receives_three_messages_within_its_timeout_until_the_drain(self) -> None:
        notifier = self.notifier(WATCHDOG_USEC="30000000", WATCHDOG_PID=str(os.getpid()))
        notifier.report_ready("", lambda: True)
        received(self.sock)
        self.clock.pump([1] * 30)
        self.assertEqual(received(self.sock), ["WATCHDOG=1"] * 3)
        notifier.report_stopping()
        received(self.sock)
        self.clock.pump([1] * 30)
        self.assertEqual(received(self.sock), [])

    def test_the_timeout_for_the_start_is_extended_while_the_log_is_read(self) -> None:
        notifier = self.notifier(WATCHDOG_USEC="6000000")
        ended = notifier.report_loading(10.0)
        asked = "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=reading the log"
        self.assertEqual(received(self.sock), [asked])
        self.clock.advance(10)
        self.assertEqual(received(self.sock), [asked])
        ended()
        self.clock.advance(10)
        self.assertEqual(received(self.sock), [])
        for _ in range(2):  # Two daemons, one after the other, in one process.
            notifier.report_ready("here", lambda: True)
            self.assertIn("READY=1\nSTATUS=here", received(self.sock))
        notifier.report_stopping()

    def test_the_timeout_for_the_start_is_extended_while_the_reactor_is_blocked(self) -> None:
        notifier = self.notifier()
        with self.assertRaises(OSError), notifier.report_loading_from_thread():
            raise OSError
        self.patch(systemd, "LOADING_INTERVAL_S", 0.01)
        with notifier.report_loading_from_thread():
            messages = [self.sock.recv(4096).decode() for _ in range(2)]
        self.assertEqual(messages, ["EXTEND_TIMEOUT_USEC=30000\nSTATUS=reading the log"] * 2)
        received(self.sock)

    def test_the_watchdog_receives_nothing_while_the_daemon_is_unhealthy(self) -> None:
        is_healthy = False
        notifier = self.notifier(WATCHDOG_USEC="3000000")
        notifier.report_ready("", lambda: is_healthy)
        received(self.sock)
        self.clock.pump([1] * 5)
        self.assertEqual(received(self.sock), [])
        is_healthy = True
        self.clock.pump([1] * 2)
        self.assertEqual(received(self.sock), ["WATCHDOG=1"] * 2)

    def test_a_watchdog_of_another_process_or_with_an_invalid_timeout_is_ignored(self) -> None:
        for variables in (
            {"WATCHDOG_USEC": "1000000", "WATCHDOG_PID": str(os.getpid() + 1)},
            {"WATCHDOG_USEC": "0"},
            {"WATCHDOG_USEC": "-1"},
            {"WATCHDOG_USEC": "soon"},
            {},
        ):
            self.assertIsNone(self.notifier(**variables).watchdog_s, variables)
        self.assertEqual(self.notifier(WATCHDOG_USEC="1500000").watchdog_s, 1.5)

    def test_a_missing_supervisor_is_no_error(self) -> None:
        self.sock.close()
        for address in (self.address, "/no/such/socket", "x" * 500, ""):
            notifier = SupervisorNotifier({"NOTIFY_SOCKET": address, "WATCHDOG_USEC": "1000000"}, self.clock)
            notifier.report_ready("", lambda: True)
            self.clock.pump([1] * 3)
            self.assertEqual(len(self.clock.getDelayedCalls()), 1 if address else 0, "the watchdog goes on")
            notifier.report_stopping()
            self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_a_supervisor_that_starts_late_gets_the_next_message(self) -> None:
        self.sock.close()
        self.notifier(WATCHDOG_USEC="3000000").report_ready("", lambda: True)
        with supervisor(self.address) as sock:
            self.clock.advance(1)
            self.assertEqual(received(sock), ["WATCHDOG=1"])

    def test_a_supervisor_that_reads_nothing_does_not_block(self) -> None:
        notifier = self.notifier(WATCHDOG_USEC="3")
        notifier.report_ready("", lambda: True)
        self.clock.pump([0.1] * 2_000)  # More than any queue of datagrams holds.
        self.assertIn(len(received(self.sock)), range(1, 2_000), "the rest was dropped")
        notifier.report_stopping()
        self.assertEqual(received(self.sock), ["STOPPING=1\nSTATUS=draining"])


class DaemonTests(SynchronousTestCase):
    """A real daemon, started as by a supervisor."""

    def check_start_and_drain(self, address: str) -> None:
        with supervisor(address) as sock:
            daemon = Daemon(NOTIFY_SOCKET=address, WATCHDOG_USEC="300000")
            self.addCleanup(daemon.kill)
            self.assertEqual(
                sock.recv(4096).decode(), READY_MESSAGE.format(http=daemon.http_port, grpc=daemon.grpc_port)
            )
            for port in (daemon.http_port, daemon.grpc_port):
                socket.create_connection(("127.0.0.1", port), PATIENCE_S).close()
            self.assertEqual([sock.recv(4096) for _ in range(3)], [b"WATCHDOG=1"] * 3)
            self.assertEqual(daemon.end(signal.SIGTERM), 0)
            messages = received(sock)
            self.assertEqual([each for each in messages if each != "WATCHDOG=1"], ["STOPPING=1\nSTATUS=draining"])
            self.assertEqual(messages[-1], "STOPPING=1\nSTATUS=draining")

    def test_the_repair_of_a_damaged_database_extends_the_timeout_for_the_start(self) -> None:
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        (directory / "log.sqlite3").write_bytes(b"damaged" * 10_000)
        program = "import vizd.daemon.systemd as s; s.LOADING_INTERVAL_S = 0.001\n"
        program += "from twisted.scripts.twistd import run; run()"
        extensions: list[str] = []

        def read_until_ready() -> None:
            while message := sock.recv(4096).decode():
                if message.startswith("READY=1"):
                    return
                extensions.append(message)

        address = abstract_address()
        sock = self.enterContext(supervisor(address))
        reader = threading.Thread(target=read_until_ready)
        reader.start()
        # If the daemon does not start, an empty message ends the reader before its socket is closed.
        self.addCleanup(reader.join)
        self.addCleanup(sock.sendto, b"", sock.getsockname())
        daemon = Daemon(
            "--data-dir", str(directory), twistd=[sys.executable, "-c", program, "-n"], NOTIFY_SOCKET=address
        )
        self.addCleanup(daemon.kill)
        reader.join()
        self.assertTrue(daemon.has_said("the history was damaged"))
        self.assertEqual(set(extensions), {"EXTEND_TIMEOUT_USEC=3000\nSTATUS=reading the log"})
        self.assertEqual(daemon.end(), 0)

    def test_it_reports_open_ports_and_its_drain_to_a_socket_with_a_path(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            self.check_start_and_drain(str(Path(directory, "notify")))

    def test_it_reports_open_ports_and_its_drain_to_an_abstract_socket(self) -> None:
        self.check_start_and_drain(abstract_address())

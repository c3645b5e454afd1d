"""The signals that the manual names: from logrotate, a terminal, a wrapper and a supervisor, and for PID 1."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path
from unittest import SkipTest

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, TWISTD, Daemon, environment
from tests.support.programs import program
from tests.support.waiting import wait_until

HANDSHAKE = (
    b"GET /ws/events HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)
BLOCKED_REACTOR = """
import ctypes, os, vizd.tap
from twisted.internet import reactor
vizd.tap.STOP_LIMIT_S = 0.6

def block():
    mutex, lock = ctypes.create_string_buffer(64), ctypes.CDLL(None).pthread_mutex_lock
    lock(mutex)
    os.write(2, b"blocked\\n")
    lock(mutex)

reactor.callWhenRunning(reactor.callLater, 0, block)
"""
"""The main thread waits in C code, where Python runs no signal handler."""
SIGNALS_DURING_START = """
import os, signal, sys

def send_signals(event, arguments):
    if event == "socket.bind":
        os.kill(os.getpid(), signal.SIGHUP)
        os.kill(os.getpid(), signal.SIGUSR1)

sys.addaudithook(send_signals)
"""
"""The daemon first binds a socket while it reads its options, to find out whether the machine has IPv6."""
SIGNALS_DURING_EXIT = """
import os, signal, sys
from twisted.internet import reactor
from twisted.scripts.twistd import run

class SignalsWhenDeleted:
    def __del__(self, send=signal.raise_signal, numbers=(signal.SIGINT, signal.SIGTERM), write=os.write):
        for number in numbers:
            send(number)
        write(2, b"survived")

sys.last_value = SignalsWhenDeleted()
reactor.callWhenRunning(reactor.callLater, 0, signal.raise_signal, signal.SIGINT)
run()
"""
"""At its exit, Python first removes the signal handlers, and then clears ``sys.last_value``."""


class HangupTests(SynchronousTestCase):
    def test_a_daemon_that_logs_to_standard_output_continues_also_during_its_start(self) -> None:
        daemon = Daemon(prelude=SIGNALS_DURING_START)
        self.addCleanup(daemon.kill)
        daemon.process.send_signal(signal.SIGHUP)
        daemon.process.send_signal(signal.SIGUSR1)
        self.assertEqual(daemon.get("/health")[0], 200)
        self.assertEqual(daemon.end(), 0)
        self.assertTrue(daemon.has_said("stopped"))

    def test_a_log_file_that_logrotate_has_moved_is_created_again(self) -> None:
        path = Path(self.mktemp()).absolute()
        process = Child([*TWISTD, "--logfile", str(path), "vizd", "--port=0", "--grpc-port=0"], env=environment())
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        wait_until(lambda: path.exists() and "listening" in path.read_text())
        path.rename(path.with_suffix(".1"))
        process.send_signal(signal.SIGHUP)
        wait_until(path.exists)
        process.send_signal(signal.SIGTERM)
        self.assertEqual(process.wait(TIMEOUT_S), 0)
        self.assertIn("stopped", path.read_text())

    def test_the_end_of_its_terminal_starts_a_drain(self) -> None:
        terminal, its_input = os.openpty()
        # Not ``preexec_fn``: it forks this process, which is not safe beside threads of gRPC.
        process = Child(
            [program("setsid"), "--ctty", *TWISTD, "vizd", "--port=0", "--grpc-port=0"],
            env=environment(), stdin=its_input, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        os.close(its_input)
        assert process.stdout is not None
        with process.stdout as output:
            lines = iter(output.readline, "")
            self.assertTrue(any("listening" in line for line in lines))
            os.close(terminal)
            rest = list(lines)
        self.assertEqual(process.wait(TIMEOUT_S), 0)
        self.assertTrue(any("draining" in line for line in rest), rest)
        self.assertIn("stopped", rest[-1])


class StopTests(SynchronousTestCase):
    def draining_daemon(self, same_signal_s: float) -> tuple[Daemon, socket.socket]:
        """Return a daemon after Ctrl-C, and a client that holds up its drain."""
        daemon = Daemon(prelude=f"import vizd.daemon.signals; vizd.daemon.signals.SAME_SIGNAL_S = {same_signal_s}")
        self.addCleanup(daemon.kill)
        client = socket.create_connection(("127.0.0.1", daemon.http_port), TIMEOUT_S)
        self.addCleanup(client.close)
        client.sendall(HANDSHAKE)
        daemon.wait_for(" connected with ")
        daemon.process.send_signal(signal.SIGINT)
        daemon.wait_for("draining")
        return daemon, client

    def test_a_ctrl_c_that_a_wrapper_forwards_and_its_sigterm_do_not_end_the_drain(self) -> None:
        daemon, client = self.draining_daemon(same_signal_s=TIMEOUT_S)
        daemon.process.send_signal(signal.SIGINT)
        daemon.process.send_signal(signal.SIGTERM)
        client.close()
        self.assertEqual(daemon.wait(), 0)
        self.assertTrue(daemon.has_said("stopped"))
        self.assertFalse(daemon.has_said("Traceback"))

    def test_a_signal_while_python_exits_does_not_change_the_status(self) -> None:
        # Not ``Daemon``, whose process ends without Python's own cleanup.
        command = [sys.executable, "-c", SIGNALS_DURING_EXIT, "-n", "vizd", "--port=0", "--grpc-port=0"]
        done = subprocess.run(
            command, env=environment(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        self.assertEqual((done.returncode, done.stderr), (0, "survived"))

    def test_a_later_ctrl_c_ends_it(self) -> None:
        daemon, _ = self.draining_daemon(same_signal_s=1e-9)
        self.assertEqual(daemon.end(signal.SIGINT), 128 + signal.SIGINT)

    def test_the_limit_holds_while_the_reactor_is_blocked(self) -> None:
        daemon = Daemon(prelude=BLOCKED_REACTOR, until="^blocked")
        self.addCleanup(daemon.kill)
        self.assertEqual(daemon.end(), 0)
        self.assertFalse(daemon.has_said("draining"))


class FirstProcessTests(SynchronousTestCase):
    """The daemon is PID 1 of a namespace, as in a container."""

    def test_sigterm_during_the_start_ends_it(self) -> None:
        unshare = [program("unshare"), "--user", "--map-root-user", "--pid", "--fork", "--kill-child"]
        if subprocess.run([*unshare, "true"], capture_output=True, timeout=60, check=False).returncode != 0:
            raise SkipTest("this user may not create namespaces")
        # The daemon opens its log file during the start, and waits there for a reader.
        pipe = Path(self.mktemp()).absolute()
        os.mkfifo(pipe)
        command = [*unshare, *TWISTD, "--logfile", str(pipe), "vizd", "--port=0", "--grpc-port=0"]
        process = Child(command, env=environment())
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        children = Path(f"/proc/{process.pid}/task/{process.pid}/children")
        wait_until(lambda: bool(children.read_text()))
        pid = int(children.read_text())
        wait_until(lambda: _has_handler(pid, signal.SIGTERM))
        os.kill(pid, signal.SIGTERM)
        self.assertEqual(process.wait(TIMEOUT_S), 128 + signal.SIGTERM)


def _has_handler(pid: int, number: int) -> bool:
    status = Path(f"/proc/{pid}/status").read_text()
    caught = int(status.partition("SigCgt:")[2].split()[0], 16)
    return bool(caught >> (number - 1) & 1)

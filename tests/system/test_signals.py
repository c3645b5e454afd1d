"""SIGHUP: from logrotate, and from a terminal that is closed. SIGTERM for PID 1."""

import os
import signal
import subprocess
from pathlib import Path
from unittest import SkipTest

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, TWISTD, Daemon, environment
from tests.support.programs import program


class HangupTests(SynchronousTestCase):
    def test_a_daemon_that_logs_to_standard_output_continues(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        daemon.process.send_signal(signal.SIGHUP)
        self.assertEqual(daemon.get("/health")[0], 200)
        self.assertEqual(daemon.end(), 0)
        self.assertTrue(daemon.has_said("stopped"))

    def test_a_log_file_that_logrotate_has_moved_is_created_again(self) -> None:
        path = Path(self.mktemp()).absolute()
        process = Child([*TWISTD, "--logfile", str(path), "vizd", "--port=0", "--grpc-port=0"], env=environment())
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        Daemon.wait_until(lambda: path.exists() and "listening" in path.read_text())
        path.rename(path.with_suffix(".1"))
        process.send_signal(signal.SIGHUP)
        Daemon.wait_until(path.exists)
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
        Daemon.wait_until(lambda: bool(children.read_text()))
        pid = int(children.read_text())
        Daemon.wait_until(lambda: _has_handler(pid, signal.SIGTERM))
        os.kill(pid, signal.SIGTERM)
        self.assertEqual(process.wait(TIMEOUT_S), 128 + signal.SIGTERM)


def _has_handler(pid: int, number: int) -> bool:
    status = Path(f"/proc/{pid}/status").read_text()
    caught = int(status.partition("SigCgt:")[2].split()[0], 16)
    return bool(caught >> (number - 1) & 1)

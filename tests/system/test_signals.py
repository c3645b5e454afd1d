"""SIGHUP: from logrotate, and from a terminal that is closed."""

import os
import signal
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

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
        process = subprocess.Popen(
            [*TWISTD, "--logfile", str(path), "vizd", "--port=0", "--grpc-port=0"], env=environment()
        )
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
        process = subprocess.Popen(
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

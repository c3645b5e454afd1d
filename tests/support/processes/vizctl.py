"""Runs ``vizctl`` against a daemon."""

import json
import os
import pty
import shutil
import signal
import subprocess
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.ports import reserved_port
from tests.support.processes import preloaded
from tests.support.processes.child import with_read_limit
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from vizd.wire.vizd_pb2 import (
    CacheEvt,
    RaftEvt,
    VizEvent,
    WalEvt,
)

__all__ = []


VIZCTL = shutil.which("vizctl", path=sysconfig.get_path("scripts")) or "vizctl"


NAME = "no\x1b[31mde"
"""The name of a node. It contains an escape sequence that would change the colour in a terminal."""


def environment(**extra: str) -> dict[str, str]:
    """Return the environment without variables that change the output."""
    dropped = ("VIZCTL_", "NO_COLOR", "FORCE_COLOR", "TTY_COMPATIBLE", "COLUMNS", "LINES")
    return {name: text for name, text in os.environ.items() if not name.startswith(dropped)} | extra


def run_in_terminal(columns: int, *arguments: str, stdout: int | None = None, **extra: str) -> str:
    """Run ``vizctl``, which has to succeed. Return what both of its streams have printed to a terminal of this width.

    :param stdout: a file descriptor that gets the standard output instead.
    """
    far, near = pty.openpty()
    process = preloaded.PreloadedProcess(
        "vizctl",
        *arguments,
        cwd=str(Path.cwd()),
        stdout=near if stdout is None else stdout,
        stderr=near,
        environment=environment(TERM="xterm-256color", COLUMNS=str(columns), **extra),
    )
    os.close(near)
    printed = b""
    try:
        while piece := os.read(far, 1 << 16):
            printed += piece
    except OSError:  # The process has closed its end of the terminal.
        pass
    os.close(far)
    status = process.wait(TIMEOUT_S)
    assert status == 0, f"vizctl has ended with {status}: {printed!r}"
    return printed.decode()


class RunningCommand:
    """A running ``vizctl``. Its standard output is read line by line, and its messages when it has ended."""

    def __init__(self, *arguments: str) -> None:
        reading, writing = os.pipe()
        self.stdout = with_read_limit(os.fdopen(reading))
        self._messages = tempfile.TemporaryFile("w+")  # noqa: SIM115
        self._process = preloaded.PreloadedProcess(
            "vizctl", *arguments, cwd=str(Path.cwd()), environment=environment(),
            stdout=writing, stderr=self._messages.fileno(),
        )  # fmt: skip
        self.pid = self._process.pid
        os.close(writing)

    def send_signal(self, number: int) -> None:
        self._process.send_signal(number)

    def end(self, number: int) -> tuple[int, str]:
        """Send a signal. Return the exit status and the messages."""
        self._process.send_signal(number)
        self.stdout.read()
        status = self._process.wait(TIMEOUT_S)
        self._messages.seek(0)
        return status, self._messages.read()

    def kill(self) -> None:
        """Kill the process if it is still running, and close its output."""
        self._process.kill()
        self._process.wait()
        self.stdout.close()
        self._messages.close()


class VizctlCase(SynchronousTestCase):
    """A test case with a daemon. ``publish`` adds a node with three events."""

    options: tuple[str, ...] = ()

    def setUp(self) -> None:
        self.daemon = Daemon(*self.options)
        self.addCleanup(self.daemon.kill)

    def publish(self) -> Any:
        publisher = self.daemon.publisher(1, NAME)
        self.addCleanup(publisher.close)
        elected = RaftEvt(shard=7, term=3, leader_elected=RaftEvt.LeaderElected(node=1))
        publisher.send(
            [
                VizEvent(ts_ms=1_700_000_000_001, raft=elected),
                VizEvent(
                    ts_ms=1_700_000_000_002, owner_shard=2, wal=WalEvt(node=1, seg=1, fsync=WalEvt.Fsync(ms=1_240))
                ),
                VizEvent(ts_ms=1_700_000_000_003, cache=CacheEvt(name="blo[red]ck\x07", hit_ratio=0.5)),
            ]
        )
        publisher.wait_stored()
        return publisher

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.daemon.http_port}"

    def vizctl(self, *arguments: str, status: int = 0, **extra: str) -> subprocess.CompletedProcess[str]:
        """Run ``vizctl`` to its end."""
        if preloaded.can_run(environment(**extra)):
            done = preloaded.run("vizctl", *arguments, environment=environment(**extra), timeout=TIMEOUT_S)
        else:
            done = subprocess.run(
                [VIZCTL, *arguments],
                capture_output=True,
                text=True,
                timeout=TIMEOUT_S,
                env=environment(**extra),
                check=False,
            )
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        self.assertNotIn("Traceback", done.stderr)
        return done

    def closed_port(self) -> str:
        """Return an address at which connections are refused."""
        return f"127.0.0.1:{reserved_port()}"

    def ask(self, *arguments: str, **extra: str) -> str:
        return self.vizctl("--url", self.url, *arguments, **extra).stdout

    def items(self, *arguments: str) -> list[dict[str, Any]]:
        """Return the JSON items that a command prints."""
        return [json.loads(line) for line in self.ask("--json", *arguments).splitlines()]

    def trouble(self, *arguments: str, status: int = 1, **extra: str) -> str:
        """Return the error message of a command, and check that it is one line."""
        done = self.vizctl(*arguments, status=status, **extra)
        [line] = done.stderr.splitlines()
        self.assertTrue(line.startswith("vizctl: "), line)
        return line

    def start(self, *arguments: str) -> RunningCommand:
        """Start a command that runs until it is stopped."""
        command = RunningCommand("--url", self.url, *arguments)
        self.addCleanup(command.kill)
        return command

    def end(self, command: RunningCommand, number: int = signal.SIGINT) -> tuple[int, str]:
        """Stop a command. Return its exit status and its messages on standard error."""
        return command.end(number)

    @staticmethod
    def line(command: RunningCommand) -> str:
        return command.stdout.readline()

    def wait_for_line(self, command: RunningCommand, text: str) -> None:
        """Read lines until one contains ``text``."""
        while text not in (line := self.line(command)):
            self.assertTrue(line, f"the output ended without {text!r}")


class FileCase(VizctlCase):
    """A test case without a daemon, for commands with ``--file``."""

    def setUp(self) -> None:
        self.folder = Path(self.mktemp()).absolute()
        self.folder.mkdir()

    def saved(self, content: bytes, name: str = "run.vizd") -> str:
        """Write a file, and return its path."""
        (self.folder / name).write_bytes(content)
        return str(self.folder / name)

    def printed_json(self, *arguments: str, status: int = 0) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.vizctl("--json", *arguments, status=status).stdout.splitlines()]

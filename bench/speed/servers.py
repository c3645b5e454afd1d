"""Starts the daemon and the reference servers as separate processes on the server's core."""

import selectors
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.harness.cores import SERVER, on
from bench.harness.daemon import Daemon, cpu_s
from vizd.eventlog.memory import MemoryLog

__all__ = ["Server", "Unavailable", "daemon", "node_reference", "reference", "with_filled_log"]

START_TIMEOUT_S = 20.0
NPM_TIMEOUT_S = 60.0
_WS = Path(__file__).parent / "references" / "ws"
_FILL_LOG = """
import sys
sys.path.insert(0, {tree!r})
import vizd.daemon.log_service
from {module} import {name} as _fill
_log = vizd.daemon.log_service.MemoryLog
vizd.daemon.log_service.MemoryLog = lambda **options: _fill(_log(**options))
"""


class Unavailable(Exception):
    """A reference server is not available on this machine, for the reason in the text."""


@dataclass(frozen=True, slots=True)
class Server:
    """A process that listens on a port.

    :ivar query: the query for ``/ws/events`` that its clients use.
    :ivar publishing: returns a context in which the server receives data for its clients.
    :ivar deflates: its clients offer compression.
    """

    name: str
    pid: int
    port: int
    query: str = ""
    publishing: Callable[[], AbstractContextManager[None]] = nullcontext
    deflates: bool = False

    @property
    def cpu_s(self) -> float:
        """The CPU time of the process so far."""
        return cpu_s(self.pid)


@contextmanager
def daemon(directory: Path, *options: str, before: str = "") -> Iterator[Daemon]:
    """Run the daemon on the server's core; see ``bench.harness.daemon.Daemon``."""
    with on(SERVER):
        running = Daemon(directory, *options, before=before)
    try:
        yield running
    finally:
        running.kill()


def with_filled_log(fill: Callable[[MemoryLog], MemoryLog]) -> str:
    """Return the ``before`` of a daemon whose own process passes its new log in memory to ``fill``."""
    return _FILL_LOG.format(tree=str(Path(__file__).parents[2]), module=fill.__module__, name=fill.__name__)


@contextmanager
def reference(module: str, name: str, *arguments: str) -> Iterator[Server]:
    """Run a server of ``bench.speed.references``.

    :raises Unavailable: if it does not start, with the last line of its output.
    """
    with _started(name, [sys.executable, "-m", f"bench.speed.references.{module}", *arguments]) as server:
        yield server


@contextmanager
def node_reference(name: str, *arguments: str) -> Iterator[Server]:
    """Run Node's ``ws``, which npm installs for this run.

    :raises Unavailable: if node, npm or the network is missing.
    """
    npm, node = shutil.which("npm"), shutil.which("node")
    if npm is None or node is None:
        raise Unavailable("node and npm are not installed on this machine")
    with TemporaryDirectory(prefix="vizd-ws-") as directory:
        shutil.copytree(_WS, directory, dirs_exist_ok=True)
        try:
            subprocess.run(
                [npm, "install", "--no-audit", "--no-fund", "--silent"],
                cwd=directory, check=True, capture_output=True, timeout=NPM_TIMEOUT_S,
            )  # fmt: skip
        except subprocess.SubprocessError as why:
            raise Unavailable(f"npm could not install ws: {why}") from None
        with _started(name, [node, str(Path(directory) / "server.mjs"), *arguments]) as server:
            yield server


@contextmanager
def _started(name: str, command: list[str]) -> Iterator[Server]:
    with on(SERVER):
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    try:
        yield Server(name, process.pid, _port(process))
    finally:
        process.kill()
        process.wait()
        for pipe in (process.stdout, process.stderr):
            if pipe is not None:
                pipe.close()


def _port(process: subprocess.Popen[bytes]) -> int:
    assert process.stdout is not None and process.stderr is not None
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ)
        is_there = selector.select(START_TIMEOUT_S)
    line = process.stdout.readline() if is_there else b""
    if not line.startswith(b"port "):
        process.kill()
        words = process.stderr.read().decode().strip().splitlines()
        raise Unavailable(words[-1] if words else f"it did not listen within {START_TIMEOUT_S:g} s")
    return int(line.split()[1])

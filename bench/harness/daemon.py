"""Start the daemon as a process, and read CPU time and memory of processes from ``/proc``."""

import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from tests.support.ports import reserved_port
from tests.support.processes.preloaded import PreloadedProcess

__all__ = ["Daemon", "busy_cpu_s", "cpu_s", "cpu_share", "rss_bytes", "rss_peak_bytes", "twistd"]

START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 30.0
REQUEST_TIMEOUT_S = 30.0
_LISTENING = re.compile(r"listening: http://\S+:(\d+) and gRPC on \S+:(\d+)")
_COMPLAINT = re.compile(r"Traceback|^\S+Z (error|critical) +(?!findings |incidents )|Unhandled")
"""Findings about the cluster are logged at these levels, too. They are not errors of the daemon."""

_RUN_TWISTD = "from twisted.scripts.twistd import run; run()"
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_CPUCLOCK_SCHED = 2
"""Combined with a process id, this is the id of the CPU clock of that process; see clock_getcpuclockid(3)."""


def cpu_s(pid: int) -> float:
    """Return the CPU time of the process and its threads, in seconds with nanosecond precision; 0 if it has ended."""
    try:
        return time.clock_gettime(~pid << 3 | _CPUCLOCK_SCHED)
    except OSError:
        return 0.0


def cpu_share(pid: int, seconds: float) -> float:
    """Return the share of a core that the process uses in the next ``seconds``."""
    began_s, used_s = time.monotonic(), cpu_s(pid)
    time.sleep(seconds)
    return (cpu_s(pid) - used_s) / (time.monotonic() - began_s)


def busy_cpu_s() -> float:
    """Return the CPU time of all processes on this machine, in seconds."""
    user, nice, system, _idle, _wait, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / _TICKS_PER_S


def rss_bytes(pid: int) -> int:
    """Return the resident memory of the process."""
    return _status(pid, "VmRSS")


def rss_peak_bytes(pid: int) -> int:
    """Return the highest resident memory so far, as recorded by the kernel, also between two samples."""
    return _status(pid, "VmHWM")


def _status(pid: int, name: str) -> int:
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith(f"{name}:"):
            return int(line.split()[1]) * 1024
    raise ValueError(f"/proc/{pid}/status has no {name}")


class Daemon:
    """A process of ``twistd vizd`` on reserved ports. After its end, another one can be started on them.

    :ivar pid: the process id.
    :ivar http_port: the port from the daemon's log; ``grpc_port`` likewise.
    """

    def __init__(self, directory: Path, *options: str, before: str = "", forked: bool = False) -> None:
        """Start the daemon and wait until it listens.

        :param directory: its working directory, which also receives its log.
        :param options: options of the daemon, such as ``--buffer-mb=64``.
        :param before: Python code that its process runs first.
        :param forked: fork a process that has already imported the modules. This saves a second of CPU time, but the
            start time and the memory are then not those of a real daemon.
        :raises RuntimeError: if it did not start.
        """
        self._log = directory / "daemon.log"
        ports = [f"--port={reserved_port()}", f"--grpc-port={reserved_port()}"]
        arguments = ["--nodaemon", "--pidfile=", "vizd", *ports, "--interface=127.0.0.1", *options]
        code = ["-c", f"{before}\n{_RUN_TWISTD}"]
        self._process: subprocess.Popen[bytes] | PreloadedProcess
        with self._log.open("wb") as log:
            if forked:
                self._process = PreloadedProcess(
                    *code, *arguments,
                    cwd=str(directory), environment=os.environ, stdout=log.fileno(), stderr=log.fileno(),
                )  # fmt: skip
            else:
                start = [sys.executable, *code] if before else [twistd()]
                self._process = subprocess.Popen([*start, *arguments], cwd=directory, stdout=log, stderr=log)
        self.pid = self._process.pid
        self.http_port, self.grpc_port = self._ports()

    def _ports(self) -> tuple[int, int]:
        give_up_s = time.monotonic() + START_TIMEOUT_S
        while self._process.poll() is None and time.monotonic() < give_up_s:
            found = _LISTENING.search(self._log.read_text())
            if found:
                return int(found[1]), int(found[2])
            time.sleep(0.02)
        self.kill()
        raise RuntimeError(f"the daemon did not start:\n{self._log.read_text()[-2000:]}")

    def get(self, path: str) -> bytes:
        """Return the body of a GET request.

        :raises RuntimeError: if the status is not 200.
        """
        connection = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=REQUEST_TIMEOUT_S)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            body = answer.read()
        finally:
            connection.close()
        if answer.status != 200:
            raise RuntimeError(f"GET {path}: {answer.status} {body[:200]!r}")
        return body

    def stats(self) -> dict[str, Any]:
        """Return the answer of ``/api/stats``."""
        answer: dict[str, Any] = json.loads(self.get("/api/stats"))
        return answer

    @property
    def complaints(self) -> list[str]:
        """The lines of its log that report errors."""
        return [line for line in self.lines if _COMPLAINT.search(line)]

    @property
    def lines(self) -> list[str]:
        """All lines of its log so far."""
        return self._log.read_text().splitlines()

    def stop(self) -> int:
        """Send SIGTERM, wait until the daemon has drained, and return the exit status."""
        self._process.send_signal(signal.SIGTERM)
        return self._process.wait(STOP_TIMEOUT_S)

    def kill(self) -> None:
        """Kill the process if it is still running."""
        if self._process.poll() is None:
            self._process.kill()
            self._process.wait()


def twistd() -> str:
    """Return the path of ``twistd`` in the environment of this interpreter."""
    beside = Path(sys.executable).with_name("twistd")
    found = str(beside) if beside.exists() else shutil.which("twistd")
    if found is None:
        raise RuntimeError("twistd was not found: install norikv-vizd into this environment")
    return found

"""Faults below the daemon during a run: its process is killed, or its disk is slow or full.

The invariants hold during these faults, too. Connected clients reconnect with their positions. Provisional batches,
which the daemon sends while its log stalls, are not covered by the invariants.
"""

import time
from contextlib import suppress
from functools import partial
from http.client import HTTPException
from pathlib import Path
from random import Random

from bench.harness.daemon import Daemon

__all__ = ["FAULTS", "Lives"]

_BEFORE = """
import random, time
from vizd.eventlog.disk.writer import LogWriter
_write = LogWriter.write
def write(self, turn):
    is_time = time.monotonic() % {every_s} < {for_s}
    {fault}
    return _write(self, turn)
LogWriter.write = write
"""
"""Python code that the daemon's process runs first."""
_SLOW = _BEFORE.format(every_s=6, for_s=3, fault="time.sleep(2.5 if is_time else random.uniform(0, 0.05))")
_FULL = _BEFORE.format(
    every_s=6, for_s=3, fault='self._connection.execute(f"PRAGMA max_page_count = {1 if is_time else 1 << 30}")'
)
"""``max_page_count`` cannot be less than the current number of pages. SQLite then has no free pages left."""
FAULTS = {"killed": "", "slow": _SLOW, "full": _FULL}
"""The faults, with the code that causes them in the daemon's process."""
_LIFE_S = (1.5, 5.0)
_EXPECTED = ("the log can't be written",)


class Lives:
    """The daemon of a run. When it is killed, the next one uses the same ports and directory.

    :ivar daemon: the running daemon.
    :ivar kills: how often a daemon was killed.
    """

    def __init__(
        self, directory: Path, options: list[str], fault: str | None, seed: int, before: str, forked: bool
    ) -> None:
        """:param fault: a key of ``FAULTS``; ``None`` for no fault and history in memory."""
        self._fault = fault
        self._chance = Random(seed)
        if fault:
            before, options = f"{before}\n{FAULTS[fault]}", [*options, f"--data-dir={directory / 'data'}"]
        self._start = partial(Daemon, directory, *options, before=before, forked=forked)
        self.daemon = self._start()
        self._ports = [f"--port={self.daemon.http_port}", f"--grpc-port={self.daemon.grpc_port}"]
        self.kills = 0
        self._complaints: list[str] = []
        self._end_s = self._next_end_s()

    def _next_end_s(self) -> float:
        return time.monotonic() + self._chance.uniform(*_LIFE_S)

    def turn(self) -> None:
        """Kill the daemon if it is time, and start the next one. Call this often."""
        if self._fault == "killed" and time.monotonic() >= self._end_s:
            self.daemon.kill()
            self.kills += 1
            self._complaints += self.daemon.complaints
            self.daemon = self._start(*self._ports)
            self._end_s = self._next_end_s()

    @property
    def complaints(self) -> list[str]:
        """The errors in the logs of all daemons, without those that the fault explains."""
        complaints = [*self._complaints, *self.daemon.complaints]
        return [line for line in complaints if not self._fault or not any(each in line for each in _EXPECTED)]

    @property
    def daemons(self) -> list[Daemon]:
        """The running daemon, as a list."""
        return [self.daemon]

    def heal(self) -> None:
        """Do nothing, because these faults do not last."""

    def stop(self) -> int:
        """Let the daemon drain, and return its exit status."""
        return self.daemon.stop()

    def kill(self) -> None:
        """Kill the daemon if it is still running."""
        self.daemon.kill()

    def has_stalled(self) -> bool:
        """Return whether the daemon reports that it cannot store events."""
        with suppress(HTTPException, OSError):
            return b"degraded" in self.daemon.get("/health")
        return False

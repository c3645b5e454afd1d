"""Faults of two daemons that share a log in Redis: a daemon or Redis is killed, or a daemon loses its link to Redis.

Half of the clients use one daemon, half the other, and each reconnects to its own. Publishers know both daemons and use
the one that answers.
"""

import time
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path
from random import Random

from bench.harness.daemon import Daemon
from tests.support.processes.redis_server import RedisServer
from tests.support.tcp_proxy import Proxy

__all__ = ["SHARED_FAULTS", "SharedLives"]

SHARED_FAULTS = ("daemons", "redis", "links")
"""``links``: the connection of a daemon to Redis is cut or stalls."""
_LIFE_S = (1.5, 3.0)
_DOWN_S = (0.2, 2.0)
"""How long Redis is down."""
_CUT_S = (0.5, 4.5)
"""How long a link is down. Its daemon cannot send new positions meanwhile, and a client waits at most 10 s for one."""
_EXPECTED = ("the log in Redis is unavailable",)


class SharedLives:
    """Two daemons, of which one is killed or cut off at a time. It has the same methods as ``faults.Lives``."""

    def __init__(self, directory: Path, options: list[str], fault: str, seed: int, before: str, forked: bool) -> None:
        """:param fault: one of ``SHARED_FAULTS``."""
        self._fault = fault
        self._chance = Random(seed)
        self.server = RedisServer()
        self._options, self._before, self._forked = options, before, forked
        self._links = [Proxy(self.server.port) for _ in range(2)]
        self._places = [directory / f"daemon-{at}" for at in range(2)]
        for place in self._places:
            place.mkdir()
        self._complaints: list[str] = []
        self.kills = 0
        self._next = 0
        self._back_s: float | None = None
        self.daemons = [self._daemon(at) for at in range(2)]
        self._ports = [[f"--port={each.http_port}", f"--grpc-port={each.grpc_port}"] for each in self.daemons]
        self._end_s = self._next_end_s()

    def _daemon(self, at: int, *options: str) -> Daemon:
        url = f"redis://127.0.0.1:{self._links[at].port}"
        all_options = (*self._options, f"--redis-url={url}", *options)
        return Daemon(self._places[at], *all_options, before=self._before, forked=self._forked)

    @property
    def daemon(self) -> Daemon:
        """The first daemon."""
        return self.daemons[0]

    def _next_end_s(self) -> float:
        return time.monotonic() + self._chance.uniform(*_LIFE_S)

    def turn(self) -> None:
        """Cause the next fault if it is time, or end the current one. Call this often."""
        now_s = time.monotonic()
        if self._back_s is not None:
            if now_s >= self._back_s:
                self.heal()
        elif now_s >= self._end_s:
            self.kills += 1
            if self._fault == "redis":
                self.server.kill()
                self._back_s = now_s + self._chance.uniform(*_DOWN_S)
            elif self._fault == "links":
                self._break_a_link()
                self._back_s = now_s + self._chance.uniform(*_CUT_S)
            else:
                self._kill_a_daemon()

    def _break_a_link(self) -> None:
        link = self._links[self._next]
        self._next = 1 - self._next
        if self._chance.random() < 0.5:
            link.stall(link.up, link.down)
        else:
            link.truncate(self._chance.choice((link.up, link.down)), self._chance.randrange(20_000))

    def _kill_a_daemon(self) -> None:
        at = self._next
        self._next = 1 - at
        self.daemons[at].kill()
        self._complaints += self.daemons[at].complaints
        self.daemons[at] = self._daemon(at, *self._ports[at])
        self._end_s = self._next_end_s()

    def heal(self) -> None:
        """Restart Redis and restore the links, if they are down."""
        if self._back_s is not None:
            if self._fault == "redis":
                self.server.start()
            for link in self._links:
                link.heal()
            self._back_s = None
            self._end_s = self._next_end_s()

    @property
    def complaints(self) -> list[str]:
        """The errors in the logs of all daemons, without those that the fault explains."""
        complaints = [*self._complaints, *(line for each in self.daemons for line in each.complaints)]
        return [line for line in complaints if self._fault == "daemons" or not any(each in line for each in _EXPECTED)]

    def has_stalled(self) -> bool:
        """Return whether one of the daemons reports that it cannot store events."""
        for daemon in self.daemons:
            with suppress(HTTPException, OSError):
                if b"degraded" in daemon.get("/health"):
                    return True
        return False

    def stop(self) -> int:
        """Let the daemons drain, and return the worst exit status."""
        return max((each.stop() for each in self.daemons), key=abs)

    def kill(self) -> None:
        """Kill everything that is still running."""
        for daemon in self.daemons:
            daemon.kill()
        for link in self._links:
            link.close()
        self.server.close()

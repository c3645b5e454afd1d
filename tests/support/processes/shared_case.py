"""The base class for tests of daemons that share a Redis."""

import time
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.bad_network import numbers
from tests.support.processes.daemon import Daemon, Publisher, hear
from tests.support.processes.redis_server import RedisServer
from vizd.client.publisher import Publisher as Client

__all__ = []


class SharedCase(SynchronousTestCase):
    """Starts a Redis, and daemons that use it.

    :ivar server: the Redis of this test.
    """

    def redis(self, *arguments: str, **options: Any) -> RedisServer:
        self.server = RedisServer(*arguments, **options)
        self.addCleanup(self.server.close)
        return self.server

    def daemon(self, *options: str, **extra: str) -> Daemon:
        daemon = Daemon(f"--redis-url={self.server.url}", *options, **extra)
        self.addCleanup(daemon.kill)
        return daemon

    def watch(self, daemon: Daemon, query: str = "?json=true&state=false&types=wal&provisional=true") -> Any:
        ws = daemon.watch(query)
        self.addCleanup(ws.close)
        self.assertEqual(hear(ws)["type"], "connected")
        return ws

    def publisher(self, daemon: Daemon, node: int = 1, name: str = "one") -> Publisher:
        publisher = daemon.publisher(node, name)
        self.addCleanup(publisher.close)
        return publisher

    def client(self, daemon: Daemon, node: int = 1, name: str = "one") -> Client:
        """Return a publisher that reconnects by itself."""
        client = Client(f"127.0.0.1:{daemon.grpc_port}", node, name)
        self.addCleanup(client.close, 0)
        client.start()
        return client

    def stored(self, daemon: Daemon) -> list[int]:
        """Return the numbers of all WAL events in the history."""
        return [number for batch in self.history(daemon) for number in numbers(batch["events"])]

    @staticmethod
    def history(daemon: Daemon) -> list[Any]:
        return list(
            daemon.get(f"/api/history?from=0&to={time.time_ns() // 1_000_000 + 60_000}&types=wal")[1]["batches"]
        )

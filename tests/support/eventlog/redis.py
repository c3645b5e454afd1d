"""Logs in Redis for tests."""

import secrets
import time
from collections.abc import Callable
from typing import Any, cast

from twisted.internet import reactor as global_reactor
from twisted.internet.defer import ensureDeferred
from twisted.internet.task import deferLater
from twisted.trial.unittest import TestCase

from tests.support.eventlog.drafts import PUBLISHER, mark
from tests.support.processes.redis_server import RedisServer
from vizd.eventlog.marks import PublisherId
from vizd.eventlog.redis.connection import RedisError
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.startup import StartingPoint, find_starting_point
from vizd.eventlog.redis.url import parse_address
from vizd.eventlog.window import WindowDraft
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facets

reactor = cast(Any, global_reactor)


class Logs(TestCase):
    """A test case that closes its servers and logs at the end of the test.

    :ivar beginning: the starting point of the log that was opened last.
    """

    beginning: StartingPoint

    timeout = 120
    KEEPS = True

    def redis(self, *arguments: str, **options: Any) -> RedisServer:
        server = RedisServer(*arguments, keeps=self.KEEPS, **options)
        self.addCleanup(server.close)
        return server

    async def replica_of(self, primary: RedisServer) -> RedisServer:
        """Return a new server that has copied ``primary``."""
        # Without a disk, the primary would send new commands only after up to a second.
        primary.ask("CONFIG", "SET", "repl-diskless-sync", "no")
        replica = self.redis("--replicaof", "127.0.0.1", str(primary.port))
        await self.until(lambda: "master_link_status:up" in replica.ask("INFO", "replication"))
        return replica

    async def connect_error(self, url: str) -> str:
        """Return the error with which a connection to ``url`` fails."""
        connector = Connector(parse_address(url), None, reactor)
        return str(await self.assertFailure(ensureDeferred(connector.connect()), RedisError))

    async def opened(
        self,
        url: str,
        *,
        max_age_ms: int = 3_600_000,
        max_bytes: int = 1 << 30,
        keyframe: Any = tuple,
        nodes: tuple[int, ...] = (PUBLISHER.node,),
        origin: str = "",
        pace_s: float = 0.001,
        wall_s: Callable[[], float] = time.time,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> RedisLog:
        """Return a log that has read the stream to its end and has claimed ``nodes``."""
        dialer = Connector(parse_address(url), None, reactor)
        connection = await dialer.connect()
        self.beginning = await find_starting_point(connection, max_bytes)
        await connection.close()

        def parts(whole: bool) -> list[tuple[str, bytes]]:
            state = [("state", piece) for piece in keyframe()]
            return [*state, ("others", b"all")] if whole else state

        log = RedisLog(
            dialer, self.beginning, origin or secrets.token_hex(4), max_age_ms, max_bytes, reactor,
            parts,
            monotonic,
            pace_s=pace_s, wall_s=wall_s,
        )  # fmt: skip
        self.addCleanup(log.close)
        await log.catch_up()
        log.start()
        await log.wait_connected()
        for node in nodes:
            await log.nodes.claim(node)
        return log

    async def moment(self) -> None:
        await deferLater(reactor, 0.01)

    async def until(self, is_so: Any) -> None:
        """Wait until ``is_so`` returns true. The timeout of the test ends it."""
        while not is_so():
            await self.moment()


def lose_newest(server: RedisServer) -> None:
    """Delete the newest window in one step, as if Redis had restarted without it."""
    server.ask(
        "EVAL",
        "local newest = redis.call('XREVRANGE', KEYS[2], '+', '-', 'COUNT', 1)[1];"
        "local seq, events = string.match(newest[2][2], '^1 (%d+) (%d+)');"
        "redis.call('XDEL', KEYS[2], newest[1]);"
        "return redis.call('HSET', KEYS[1], 'seq', seq - 1, 'events', events)",
        "2", "{norikv-vizd}:log", "{norikv-vizd}:stream",
    )  # fmt: skip
    server.ask("CLIENT", "KILL", "TYPE", "normal")


OTHER = PublisherId(2, "two", 7)


def numbered_events(first: int, count: int, publisher: PublisherId = PUBLISHER, opened_ms: int = 1_000) -> WindowDraft:
    """Return a draft with ``count`` numbered events of one publisher."""
    facet = Facets().facet_of(KINDS[0], (publisher.node,), None)
    fragments = [b'{"ts":1,"of":%d,"is":%d}' % (publisher.node, seq) for seq in range(first, first + count)]
    marks = [mark(first + count - 1, count, publisher)]
    return WindowDraft(opened_ms, 50, [facet] * count, fragments, marks)


def windows_of(log: RedisLog) -> list[Any]:
    """Return the content of all plain windows."""
    found, position = [], log.oldest
    while (window := log.window_after(position)) is not None:
        found.append(window)
        position = window.position
    return [
        (each.seq, each.start_ms, each.end_ms, each.origin, list(each.fragments), list(each.marks), each.position)
        for each in found
    ]


def events_of(log: RedisLog) -> list[bytes]:
    return [fragment for *_, fragments, _marks, _position in windows_of(log) for fragment in fragments]

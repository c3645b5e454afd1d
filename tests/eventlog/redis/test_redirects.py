"""Logs whose address leads to another node of a Redis Cluster, or to a Sentinel."""

import subprocess
from pathlib import Path
from typing import Any

from twisted.internet.defer import CancelledError, ensureDeferred
from twisted.internet.task import Clock
from twisted.logger import capturedLogs, formatEvent

from tests.support.eventlog.drafts import draft
from tests.support.eventlog.redis import Logs, reactor
from tests.support.paths import ROOT
from tests.support.ports import reserved_port, wait_for_port
from tests.support.processes.child import Child
from tests.support.processes.redis_server import RedisServer
from tests.support.programs import program
from vizd.eventlog.redis import sentinel as sentinel_module
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.connector import SENTINEL_RIGHTS, Connector, moved_address
from vizd.eventlog.redis.scripts import STREAM
from vizd.eventlog.redis.url import RedisAddress, parse_address


def has_role(server: RedisServer, role: str) -> bool:
    try:
        return f"role:{role}" in server.ask("INFO", "replication")
    except subprocess.CalledProcessError:  # A Sentinel disconnects all clients when it changes the role.
        return False


class ClusterTests(Logs):
    def node(self) -> RedisServer:
        server = RedisServer("--cluster-enabled", "yes", "--cluster-port", str(reserved_port()), keeps=False)
        self.addCleanup(server.close)
        return server

    async def test_the_log_is_on_the_node_to_which_the_cluster_refers_also_when_the_first_is_gone(self) -> None:
        empty = self.node()
        owner = self.node()
        owner.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        bus = owner.ask("CONFIG", "GET", "cluster-port").split()[1]
        empty.ask("CLUSTER", "MEET", "127.0.0.1", str(owner.port), bus)
        await self.until(lambda: "MOVED" in empty.ask("XLEN", STREAM) and owner.ask("XLEN", STREAM) == "0\n")
        log = await self.opened(empty.url)
        log.append(draft(0, 3))
        await log.flush()
        self.assertEqual(owner.ask("XLEN", STREAM), "1\n")
        empty.kill()
        owner.ask("CLIENT", "KILL", "TYPE", "normal")
        log.append(draft(1_000, 3))
        await self.until(lambda: log.head.seq == 2)

    async def test_a_database_other_than_0_is_refused_with_advice(self) -> None:
        self.assertIn("only database 0: remove the number", await self.connect_error(f"{self.node().url}/1"))

    def test_a_redirect_without_a_host_leads_to_the_same_host(self) -> None:
        address = parse_address("rediss://me:secret@redis.example:7000")
        for given, host in (("", "redis.example"), ("?", "redis.example"), ("::1", "::1")):
            moved = moved_address(f"MOVED 1 {given}:7001", address)
            self.assertEqual(moved, RedisAddress(host, 7_001, username="me", password="secret", is_tls=True))
        self.assertIsNone(moved_address("ERR unknown command", address))


class SentinelTests(Logs):
    timeout = 60  # A failover takes several seconds.
    KEEPS = False

    def sentinel(self, configuration: str = "") -> int:
        """Start a Sentinel and return its port."""
        port = reserved_port()
        place = Path(self.mktemp()).absolute()
        place.mkdir()
        file = place / "sentinel.conf"
        file.write_text(f"port {port}\nbind 127.0.0.1\ndir {place}\n{configuration}\n")
        process = Child([program("redis-server"), str(file), "--sentinel"], stdout=subprocess.DEVNULL)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        wait_for_port(port)
        # With its usual intervals a failover takes 20 s, and 30 s more on a busy machine.
        periods_ms = ("INFO-PERIOD", "1000", "PUBLISH-PERIOD", "200", "TILT-TRIGGER", "60000")
        self.assertEqual(self.command(port, "DEBUG", *periods_ms), "OK\n")
        return port

    @staticmethod
    def command(port: int, *words: str, group: str = "SENTINEL") -> str:
        """Send a command to a Sentinel and return its answer."""
        arguments = [program("redis-cli"), "-p", str(port), group, *words]
        return subprocess.run(arguments, check=True, capture_output=True, text=True, timeout=60).stdout

    async def test_the_log_is_on_the_primary_that_the_sentinel_names(self) -> None:
        server = self.redis(password="s3cret")
        port = self.sentinel()
        url = f"redis://:s3cret@127.0.0.1:{port}/3"
        connector = Connector(parse_address(url), None, reactor)
        why = await self.assertFailure(ensureDeferred(connector.connect()), RedisError)
        self.assertIn("set --redis-url to the address of the right one; it monitors none", str(why))
        self.command(port, "MONITOR", "one", "127.0.0.1", str(server.port), "1")
        log = await self.opened(url)
        log.append(draft(0, 3))
        await log.flush()
        self.assertEqual(server.ask("-n", "3", "XLEN", STREAM), "1\n")
        self.command(port, "MONITOR", "two", "127.0.0.1", str(self.redis().port), "1")
        why = await self.assertFailure(ensureDeferred(connector.connect()), RedisError)
        self.assertIn(f"redis://127.0.0.1:{server.port}/3 (one)", str(why))
        self.assertNotIn("s3cret", str(why))

    async def test_after_a_failover_the_log_continues_on_the_new_primary(self) -> None:
        """The old primary still stores windows. None of them is lost, and the epoch stays."""
        self.patch(sentinel_module, "FAILOVER_WAIT_S", self.timeout)
        first = self.redis()
        port = self.sentinel()
        second = await self.replica_of(first)
        self.command(port, "MONITOR", "one", "127.0.0.1", str(first.port), "1")
        log = await self.opened(f"redis://127.0.0.1:{port}")
        ended: list[str] = []
        log.when_replaced.addCallback(ended.append)
        log.append(draft(0, 3))
        await log.flush()
        await self.until(lambda: second.ask("XLEN", STREAM) == "1\n")
        # The Sentinel refuses until it knows the replica.
        await self.until(lambda: self.command(port, "FAILOVER", "one").startswith("OK"))
        await self.until(lambda: has_role(second, "master"))
        log.append(draft(1_000, 3))
        await self.until(lambda: log.head.seq == 2 and log.stall is None)
        self.assertEqual((second.ask("XLEN", STREAM), ended), ("2\n", []))

    async def test_if_a_replica_fails_the_log_continues_on_the_primary(self) -> None:
        self.patch(sentinel_module, "FAILOVER_WAIT_S", 0.1)
        primary = self.redis()
        port = self.sentinel()
        replica = await self.replica_of(primary)
        self.command(port, "MONITOR", "one", "127.0.0.1", str(primary.port), "1")
        log = await self.opened(f"redis://127.0.0.1:{port}")
        replica.kill()
        log.append(draft(0, 3))
        await log.flush()
        self.assertEqual((log.head.seq, log.stall), (1, None))

    async def test_a_sentinel_that_cannot_be_reached_is_logged_once(self) -> None:
        address = RedisAddress("127.0.0.1", reserved_port())
        primary = RedisConnection(None, address)
        primary.is_from_sentinel = True
        clock = Clock()
        watch = sentinel_module.SentinelWatch(Connector(address, None, reactor), clock)
        events: Any
        with capturedLogs() as events:
            watching = ensureDeferred(watch.watch(primary))
            await self.until(clock.getDelayedCalls)
            clock.advance(sentinel_module.ASK_INTERVAL_S)
            await self.until(clock.getDelayedCalls)
        watching.cancel()
        self.failureResultOf(watching, CancelledError)
        [line] = map(formatEvent, events)
        self.assertRegex(line, "a failover may not be noticed: .* can't be reached")

    async def test_a_user_without_rights_at_the_sentinel_is_told_those_of_the_guide(self) -> None:
        server = self.redis()
        port = self.sentinel("user vizd on >pw +@connection")
        server.ask("ACL", "SETUSER", "vizd", "on", ">pw", "+@all", "~*")
        self.command(port, "MONITOR", "one", "127.0.0.1", str(server.port), "1")
        url = f"redis://vizd:pw@127.0.0.1:{port}"
        self.assertIn(f"needs the rights {SENTINEL_RIGHTS}", await self.connect_error(url))
        self.assertIn(f"`{SENTINEL_RIGHTS}`", (ROOT / "docs" / "howto/scale-out.md").read_text(encoding="utf-8"))
        self.command(port, "SETUSER", "vizd", *SENTINEL_RIGHTS.split(), group="ACL")
        self.assertIsNone((await self.opened(url)).stall)

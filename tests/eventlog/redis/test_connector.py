"""Host names of Redis, and what the daemon says about a server."""

import socket
from pathlib import Path
from typing import Any

from OpenSSL import crypto
from twisted.internet.defer import ensureDeferred
from twisted.internet.task import deferLater
from twisted.logger import capturedLogs, formatEvent

from tests.support.certificates import Authority
from tests.support.eventlog.redis import Logs, reactor
from tests.support.host_names import install_hosts
from tests.support.tcp_proxy import Proxy
from vizd.access.client_certificate import ClientCertificate
from vizd.eventlog.redis import eviction
from vizd.eventlog.redis.connection import RedisError, refusal_text
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.url import parse_address


class HostNameTests(Logs):
    KEEPS = False

    async def test_a_name_may_contain_an_underscore(self) -> None:
        install_hosts(self, redis_cache=[self.redis().port])
        self.assertIsNone((await self.opened("redis://redis_cache")).stall)

    async def test_the_certificate_has_to_be_trusted_and_for_the_name_in_the_url(self) -> None:
        authority = Authority(Path.cwd() / self.mktemp())
        server = self.redis(tls=authority.signed("right", "127.0.0.1"))
        install_hosts(self, right=[server.port], wrong=[server.port])
        trusted = [crypto.load_certificate(crypto.FILETYPE_PEM, authority.path.read_bytes())]
        connection = await Connector(parse_address("rediss://right"), trusted, reactor).connect()
        await connection.close()
        with self.assertRaisesRegex(RedisError, "not valid for 'wrong'"):
            await Connector(parse_address("rediss://wrong"), trusted, reactor).connect()
        self.assertIn("TLS failed", await self.connect_error("rediss://right"))

    async def test_the_next_address_is_used_if_a_server_accepts_connections_and_hangs(self) -> None:
        hanging = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(hanging.close)
        install_hosts(self, servers=[hanging.getsockname()[1], self.redis().port])
        self.assertIsNone((await self.opened("redis://servers")).stall)

    async def test_the_answer_of_a_server_is_reported_rather_than_an_address_without_one(self) -> None:
        gone = self.redis()
        server = self.redis(password="right")
        gone.kill()
        install_hosts(self, servers=[gone.port, server.port])
        self.assertIn("login failed", await self.connect_error("redis://:wrong@servers"))

    async def test_a_name_without_an_address_is_an_error(self) -> None:
        install_hosts(self)
        self.assertIn("no address was found for nowhere", await self.connect_error("redis://nowhere"))
        self.assertIn("invalid host name: a..b", await self.connect_error("redis://a..b"))


class ServerTests(Logs):
    KEEPS = False

    async def test_a_required_client_certificate_is_named_and_a_renewed_one_is_sent(self) -> None:
        authority = Authority(Path.cwd() / self.mktemp())
        trusted = [crypto.X509.from_cryptography(authority.certificate)]
        for version in ("TLSv1.2", "TLSv1.3"):
            options = ("--tls-auth-clients", "yes", "--tls-ca-cert-file", str(authority.path))
            server = self.redis(*options, "--tls-protocols", version, tls=authority.signed("127.0.0.1"))
            address = parse_address(server.url)
            with self.assertRaisesRegex(RedisError, "set --redis-cert"):
                await Connector(address, trusted, reactor).connect()
            files = authority.signed("vizd", begins_days=-2, ends_days=-1)
            certificate = ClientCertificate("--redis-cert", *files)
            connector = Connector(address, trusted, reactor, certificate.add_to)
            for renewed, used in zip(authority.signed("vizd"), files, strict=True):
                renewed.replace(used)
            certificate.reload()
            connection = await connector.connect()
            await connection.close()

    async def test_a_connection_with_tls_can_be_closed_after_the_server_has_ended_it(self) -> None:
        authority = Authority(Path.cwd() / self.mktemp())
        server = self.redis(tls=authority.signed("127.0.0.1"))
        trusted = [crypto.X509.from_cryptography(authority.certificate)]
        connection = await Connector(parse_address(server.url), trusted, reactor).connect()
        server.kill()
        with self.assertRaisesRegex(RedisError, "is lost"):
            await connection.call("PING")
        await deferLater(reactor, 0)
        await connection.close()

    async def test_a_policy_that_evicts_is_named_once(self) -> None:
        server = self.redis()
        connector = Connector(parse_address(server.url), None, reactor)
        events: Any
        with capturedLogs() as events:
            server.ask("CONFIG", "SET", "maxmemory", "1gb")
            for policy in ("noeviction", "allkeys-lru", "allkeys-lru"):
                server.ask("CONFIG", "SET", "maxmemory-policy", policy)
                connection = await connector.connect()
                await connection.close()
        [line] = map(formatEvent, events)
        self.assertRegex(line, "maxmemory-policy allkeys-lru .* set it to noeviction")

    async def test_the_warning_about_the_policy_ends_without_a_new_connection(self) -> None:
        self.patch(eviction, "CHECK_INTERVAL_S", 0.01)
        server = self.redis("--maxmemory-policy", "allkeys-lru", "--maxmemory", "1gb")
        connector = Connector(parse_address(server.url), None, reactor)
        connection = await connector.connect()
        self.assertIn("allkeys-lru", connector.eviction.warning)
        watching = ensureDeferred(connector.eviction.watch(connection, reactor=reactor))
        server.ask("CONFIG", "SET", "maxmemory-policy", "noeviction")
        while connector.eviction.warning:
            await deferLater(reactor, 0.01)
        watching.addErrback(lambda _: None).cancel()
        await connection.close()

    async def test_the_reason_of_a_server_with_too_many_clients_is_reported_with_its_address(self) -> None:
        for password in ("", "right"):
            address = parse_address(self.redis(password=password).url)
            connector = Connector(address, None, reactor)
            only_client = await connector.connect()
            await only_client.call("CONFIG", "SET", "maxclients", 1)
            with self.assertRaises(RedisError) as raised:
                await connector.connect()
            with self.assertRaisesRegex(RedisError, "max number of clients reached"):
                await connector.connect_to_sentinel()
            await only_client.close()
            self.assertRegex(str(raised.exception), f"^{address} has closed .* max number of clients reached$")

    async def test_the_reason_of_protected_mode_is_reported_without_the_ways_to_switch_it_off(self) -> None:
        server = self.redis("--protected-mode", "yes")
        # For Redis, only 127.0.0.1 is local.
        forwarder = Proxy(server.port, source="127.0.0.2")
        self.addCleanup(forwarder.close)
        error = await self.connect_error(f"redis://127.0.0.1:{forwarder.port}")
        self.assertRegex(error, f"127.0.0.1:{forwarder.port}.* DENIED Redis is running in protected mode")
        self.assertNotIn("CONFIG SET", error)
        self.assertLess(len(error), 300)

    async def test_an_error_after_the_login_is_not_given_as_the_reason_of_a_lost_connection(self) -> None:
        server = self.redis()
        connection = await Connector(parse_address(server.url), None, reactor).connect()
        with self.assertRaisesRegex(RedisError, "unknown command"):
            await connection.call("NO-SUCH-COMMAND")
        server.kill()
        with self.assertRaisesRegex(RedisError, "^the connection to Redis is lost$"):
            await connection.call("PING")
        await deferLater(reactor, 0)
        await connection.close()

    async def test_errors_contain_neither_the_user_nor_the_password(self) -> None:
        server = self.redis("--rename-command", "AUTH", "")
        error = await self.connect_error(f"redis://secretname:secretword@127.0.0.1:{server.port}")
        self.assertIn("unknown command", error)
        self.assertNotIn("secret", error)
        server = self.redis()
        server.ask("ACL", "SETUSER", "secretname", "on", ">secretword", "+@connection")
        error = await self.connect_error(f"redis://secretname:secretword@127.0.0.1:{server.port}")
        self.assertIn("has no permissions to run the 'hlen' command", error)
        self.assertNotIn("secret", error)

    def test_the_user_is_removed_from_the_answers_of_redis_7_2_and_newer(self) -> None:
        self.assertEqual(
            refusal_text("NOPERM User secretname has no permissions to run the 'eval' command"),
            "Redis answered with an error: NOPERM User has no permissions to run the 'eval' command",
        )

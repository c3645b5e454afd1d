"""Which state the sender continues with, when a real Redis returns to a snapshot."""

from tests.support.eventlog.redis import Logs, reactor
from vizd.diagnosis.notify.redis_store import RedisStore
from vizd.diagnosis.notify.stores import LastRedisState, StoreUnavailable
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.url import parse_address

KEY = "record"


class RedisStoreTests(Logs):
    KEEPS = False

    async def setUp(self) -> None:
        self.server = self.redis()
        await self.connect()
        self.first, self.second = (
            RedisStore(lambda: self.connection, KEY, name, LastRedisState()) for name in ("a", "b")
        )
        await self.take_over(self.first)
        await self.first.save(b"at the snapshot")
        self.server.ask("SAVE")

    async def connect(self) -> None:
        self.connection = await Connector(parse_address(self.server.url), None, reactor).connect()
        self.addCleanup(self.connection.close)

    async def restart_redis(self) -> None:
        self.server.kill()
        self.server.start()
        await self.connect()

    async def take_over(self, store: RedisStore) -> bytes:
        """Let the lease expire, and return the state with which a daemon continues."""
        self.server.ask("HSET", KEY, "until", "0")
        sender = await store.acquire(is_failing=False)
        self.assertIsNotNone(sender.term)
        return await store.load()

    async def test_the_sender_continues_with_its_copy(self) -> None:
        await self.first.save(b"later")
        await self.restart_redis()
        self.assertEqual(await self.take_over(self.first), b"later")

    async def test_so_does_another_daemon_that_gets_the_lease_first(self) -> None:
        await self.first.save(b"later")
        self.assertIsNone((await self.second.acquire(is_failing=False)).term)
        await self.restart_redis()
        self.assertEqual(await self.take_over(self.second), b"later")

    async def test_a_copy_has_what_redis_was_down_for(self) -> None:
        self.server.kill()
        with self.assertRaises(StoreUnavailable):
            await self.first.save(b"not in Redis")
        self.server.start()
        await self.connect()
        self.assertEqual(await self.take_over(self.first), b"not in Redis")

    async def test_what_another_daemon_has_sent_meanwhile_counts_even_against_more_saves(self) -> None:
        for _ in range(5):
            await self.first.save(b"later")
        await self.restart_redis()
        await self.take_over(self.second)
        await self.second.save(b"of the second")
        await self.first.save(b"of a daemon that has lost the lease")
        self.assertEqual(await self.take_over(self.first), b"of the second")

    async def test_a_state_that_release_3_1_has_saved_without_a_revision_counts(self) -> None:
        self.server.ask("HSET", KEY, "state", "of 3.1.0")
        self.assertEqual(await self.take_over(self.first), b"of 3.1.0")

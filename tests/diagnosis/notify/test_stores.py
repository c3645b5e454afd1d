"""Which record a daemon loads if the one in Redis differs from its own copy."""

import msgspec

from tests.support.eventlog.redis import Logs, reactor
from vizd.diagnosis.notify.state import State
from vizd.diagnosis.notify.stores import Memory, RedisStore
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.url import parse_address

OLDER = msgspec.json.encode(State(now_s=1))
NEWER = msgspec.json.encode(State(now_s=2))


class RedisStoreTests(Logs):
    KEEPS = False

    def setUp(self) -> None:
        self.server = self.redis()

    async def sender(self, memory: Memory) -> RedisStore:
        connection = await Connector(parse_address(self.server.url), None, reactor).connect()
        self.addCleanup(connection.close)
        store = RedisStore(lambda: connection, memory)
        await store.acquire(is_failing=False)
        return store

    async def test_the_copy_wins_after_a_restart_from_a_snapshot(self) -> None:
        memory = Memory()
        before = await self.sender(memory)
        await before.save(OLDER)
        self.server.ask("SAVE")
        await before.save(NEWER)
        self.server.kill()
        self.server.start()
        after = await self.sender(memory)
        self.assertEqual(await after.load(), NEWER)

    async def test_redis_wins_if_another_daemon_has_sent_meanwhile(self) -> None:
        paused = await self.sender(Memory())
        await paused.save(OLDER)
        await paused.release()
        other = await self.sender(Memory())
        await other.save(NEWER)
        await other.release()
        await paused.acquire(is_failing=False)
        self.assertEqual(await paused.load(), NEWER)

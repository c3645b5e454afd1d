"""A replica is promoted while the old primary continues, and the address then leads to the new one."""

from tests.support.eventlog.drafts import PUBLISHER
from tests.support.eventlog.redis import OTHER, Logs, events_of, numbered_events
from tests.support.host_names import install_hosts
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.scripts import CHANGE_EPOCH, FOLDS, KEYFRAMES, LOG, STREAM, daemon_key

URL = "redis://primary"


class FailoverTests(Logs):
    KEEPS = False

    async def setUp(self) -> None:
        self.old = self.redis()
        self.new = await self.replica_of(self.old)
        self.hosts = install_hosts(self, primary=[self.old.port])
        self.log = await self.opened(URL)
        self.ended: list[str] = []
        self.log.when_replaced.addCallback(self.ended.append)
        await self.store(self.log, 1)

    async def store(self, log: RedisLog, number: int) -> None:
        """Store one event. Each daemon has its own publisher."""
        publisher = PUBLISHER if log is self.log else OTHER
        log.append(numbered_events(number, 1, publisher))
        await log.flush()

    async def promote(self) -> None:
        """Wait until the replica has everything, and make it a second primary."""
        self.old.ask("SET", "replicated", "yes")
        await self.until(lambda: self.new.ask("GET", "replicated") == "yes\n")
        self.new.ask("REPLICAOF", "NO", "ONE")

    def end_partition(self) -> None:
        """Kill the old primary, and let the address lead to the new one."""
        self.hosts["primary"] = [self.new.port]
        self.old.kill()

    def epoch_of_new(self) -> bytes:
        return bytes.fromhex(self.new.ask("HGET", LOG, "epoch"))

    async def test_another_window_with_the_same_id_and_seq_changes_the_epoch(self) -> None:
        reader = await self.opened(URL, nodes=())
        reader.when_replaced.addCallback(self.ended.append)
        self.old.ask("XSETID", STREAM, "9999999999999-0")  # Both servers count their ids from here.
        await self.promote()
        await self.store(self.log, 2)
        await self.until(lambda: reader.head.seq == 2)
        await self.log.close()
        other = await self.opened(self.new.url, nodes=(OTHER.node,))
        await self.store(other, 1)
        self.end_partition()
        await self.until(lambda: self.ended)
        self.assertEqual(self.ended, ["the log in Redis lacks windows that it had: it ends at 2"])
        self.assertNotEqual(self.epoch_of_new(), other.epoch)

    async def test_lost_windows_change_the_epoch_also_if_their_place_is_trimmed(self) -> None:
        await self.promote()
        await self.store(self.log, 2)
        other = await self.opened(self.new.url, nodes=(OTHER.node,))
        await self.store(other, 1)
        await self.store(other, 2)
        self.new.ask("XTRIM", STREAM, "MAXLEN", "1")
        self.end_partition()
        await self.until(lambda: self.ended)
        self.assertNotEqual(self.epoch_of_new(), other.epoch)

    async def test_windows_that_are_lost_after_a_change_of_the_epoch_change_it_again(self) -> None:
        await self.promote()
        other_epoch = "ab" * len(self.log.epoch)
        self.new.ask("EVAL", CHANGE_EPOCH, "3", LOG, KEYFRAMES, FOLDS, self.log.epoch.hex(), other_epoch)
        changed = self.epoch_of_new()
        await self.store(self.log, 2)
        self.end_partition()
        await self.until(lambda: self.ended)
        self.assertNotIn(self.epoch_of_new(), (changed, self.log.epoch))

    async def test_if_only_the_appends_fail_the_log_is_also_read_from_the_new_primary(self) -> None:
        await self.promote()
        self.old.ask("CONFIG", "SET", "min-replicas-to-write", "1")
        self.hosts["primary"] = [self.new.port]
        self.log.append(numbered_events(2, 1))
        await self.until(lambda: self.log.head.seq == 2 and self.log.stall is None)
        self.assertEqual((self.new.ask("XLEN", STREAM), self.ended), ("2\n", []))

    async def test_windows_that_were_not_read_from_the_old_primary_are_stored_again(self) -> None:
        await self.promote()
        self.old.ask("ACL", "SETUSER", "default", "-xread")
        self.log.append(numbered_events(2, 1))
        await self.until(lambda: self.old.ask("XLEN", STREAM) == "2\n")
        self.end_partition()
        self.log.append(numbered_events(3, 1))
        await self.until(lambda: not self.log.waiting_count)
        self.assertEqual((events_of(self.log), self.ended), (list(numbered_events(1, 3).fragments), []))

    async def test_a_server_that_becomes_a_replica_behind_an_open_connection_is_checked(self) -> None:
        await self.promote()
        await self.store(self.log, 2)
        other = await self.opened(self.new.url, nodes=(OTHER.node,))
        await self.store(other, 1)
        self.new.ask("CONFIG", "SET", "repl-diskless-sync-delay", "0")
        self.old.ask("REPLICAOF", "127.0.0.1", str(self.new.port))
        await self.until(lambda: "master_link_status:up" in self.old.ask("INFO", "replication"))
        self.old.ask("REPLICAOF", "NO", "ONE")
        self.log.append(numbered_events(3, 1))
        await self.until(lambda: self.ended)
        self.assertNotEqual(bytes.fromhex(self.old.ask("HGET", LOG, "epoch")), self.log.epoch)

    async def test_no_window_is_stored_on_a_server_that_lacks_the_previous_one(self) -> None:
        """A proxy can change the server behind an open connection. The window would hide the missing events."""
        await self.store(self.log, 2)
        [key] = self.old.ask("KEYS", daemon_key("*")).split()
        self.old.ask("DECR", key)
        self.log.append(numbered_events(3, 1))
        await self.until(lambda: self.ended or not self.log.waiting_count)
        self.assertEqual((self.old.ask("XLEN", STREAM), len(self.ended)), ("2\n", 1))

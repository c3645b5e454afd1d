"""Tests of the keyframes in Redis: which are deleted, and that damage is noticed."""

import random

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.drafts import draft
from tests.support.eventlog.redis import Logs
from tests.support.processes.redis_server import RedisServer
from tests.support.tcp_proxy import Proxy
from vizd.eventlog.keyframe import STATE, MultipartKeyframe
from vizd.eventlog.redis.keyframe_schedule import MIN_INTERVAL_MS
from vizd.eventlog.redis.keyframe_uploader import MAX_SHARED_BYTES
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES, LOG, PRUNE_KEYFRAMES
from vizd.eventlog.window import START
from vizd.eventlog.zstd import decompress


class PruningTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.server = RedisServer(keeps=False)
        self.addCleanup(self.server.close)
        self.server.ask("HSET", LOG, "epoch", "bb")
        self.names = {"aa 30 0 0", "bb 5 0 0", "bb 20 0 0", "bb 90 0 0", "bb 100 0 0", "nonsense"}
        fields = [word for name in self.names for word in (name, "value")]
        for key in (KEYFRAMES, FOLDS):
            self.server.ask("HSET", key, *fields)

    def prune(self, epoch: str) -> list[set[str]]:
        """Prune as a daemon whose log starts after window 20, and return the remaining fields of both hashes."""
        self.server.ask("EVAL", PRUNE_KEYFRAMES, "3", LOG, KEYFRAMES, FOLDS, epoch, "20", "2")
        return [set(self.server.ask("HKEYS", key).splitlines()) for key in (KEYFRAMES, FOLDS)]

    def test_all_usable_states_stay_and_the_newest_other_parts(self) -> None:
        self.assertEqual(self.prune("bb"), [{"bb 20 0 0", "bb 90 0 0", "bb 100 0 0"}, {"bb 90 0 0", "bb 100 0 0"}])

    def test_a_daemon_of_an_earlier_epoch_deletes_nothing(self) -> None:
        self.assertEqual(self.prune("aa"), [self.names, self.names])


class UploadTests(Logs):
    KEEPS = False

    async def test_a_large_keyframe_is_stored_on_an_extra_connection_that_ends_afterwards(self) -> None:
        server = self.redis()
        proxy = Proxy(server.port)
        self.addCleanup(proxy.close)
        piece = random.Random(1).randbytes(MAX_SHARED_BYTES + 1)
        log = await self.opened(f"redis://127.0.0.1:{proxy.port}", keyframe=lambda: [piece])
        connections = proxy.connections
        # One keyframe is due after these windows. Its pieces are made during the next appends.
        log.append(draft(0))
        log.append(draft(50, length_ms=MIN_INTERVAL_MS))
        while not int(server.ask("HLEN", FOLDS)):
            log.append(draft(MIN_INTERVAL_MS, length_ms=1))
            await log.flush()
        self.assertEqual(proxy.connections, connections + 1)
        # The shared connection remains, beside the one that asks.
        await self.until(lambda: len(server.ask("CLIENT", "LIST").splitlines()) == 2)
        await self.opened(server.url)
        self.assertEqual(list(self.beginning.pieces(STATE)), [piece])


class DamageTests(SynchronousTestCase):
    def test_a_changed_byte_of_a_piece_is_noticed(self) -> None:
        # Random bytes are stored as they are, so the changed piece still has a valid structure.
        keyframe = MultipartKeyframe(START, [(STATE, random.Random(1).randbytes(200))])
        keyframe.make_pieces(2)
        piece = bytearray(keyframe.parts[STATE][0])
        piece[100] ^= 1
        self.assertRaises(ValueError, decompress, bytes(piece))

"""Keyframes in Redis, for daemons that start later.

Several keyframes are kept with the state, for readers of the history. Only the newest ones are kept with everything
that the folds know, for the start of a daemon.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import cast

import msgspec
from twisted.internet.defer import ensureDeferred
from twisted.logger import Logger

from vizd.eventlog.keyframe import STATE, Keyframe, MultipartKeyframe
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.reader import read_first_position
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES
from vizd.eventlog.window import START, Position

__all__ = ["KeyframeName", "KeyframeUploader", "longest_interval_ms", "read_names", "read_parts"]

_logger = Logger("vizd.keyframes")

MIN_KEPT_KEYFRAMES = 12
"""The minimum number of keyframes within the retention time."""
COMPLETE_KEYFRAMES = 2
"""A daemon starts from the newest complete keyframe, or from the one before if that can't be read."""
MIN_INTERVAL_MS = 60_000
BYTES_PER_S = 4_096
"""The interval between two keyframes is their size divided by this. Small ones are stored more often, so that daemons
start faster, and are still a small part of the data in Redis.
"""
MAX_BYTES = 64 << 20


def longest_interval_ms(max_age_ms: int) -> int:
    """Return the longest time between two keyframes.

    :param max_age_ms: the retention time.
    """
    return max(MIN_INTERVAL_MS, max_age_ms // MIN_KEPT_KEYFRAMES)


@dataclass(frozen=True, slots=True)
class KeyframeName:
    """The name of a keyframe in Redis."""

    epoch: bytes
    position: Position

    def text(self) -> str:
        """Return the name as text."""
        at = self.position
        return f"{self.epoch.hex()} {at.seq} {at.total_events} {at.end_ms}"

    @classmethod
    def parse(cls, text: bytes) -> "KeyframeName":
        """Parse the result of ``text``."""
        epoch, seq, events, end_ms = text.decode().split(" ")
        return cls(bytes.fromhex(epoch), Position(int(seq), int(events), int(end_ms)))


async def read_names(connection: RedisConnection, key: str, epoch: bytes, first: Position) -> list[KeyframeName]:
    """Return the names of all usable keyframes, in order.

    :param first: the position before the oldest window.
    """
    names = [KeyframeName.parse(text) for text in await connection.call("HKEYS", key)]
    return sorted(
        (name for name in names if name.epoch == epoch and name.position.seq >= first.seq),
        key=lambda name: name.position.seq,
    )


async def read_parts(connection: RedisConnection, key: str, name: KeyframeName) -> dict[str, list[bytes]]:
    """Return the compressed pieces of each part. The result is empty if the keyframe can't be read."""
    blob = await connection.call("HGET", key, name.text())
    try:
        return msgspec.msgpack.decode(blob or b"", type=dict[str, list[bytes]])
    except msgspec.DecodeError:
        return {}


class KeyframeUploader:
    """Store complete keyframes of this daemon in Redis. Its other keyframes have only the state and are not stored.

    :ivar needed_from_ms: the stream has to keep the windows after this time: that of the newest keyframe in Redis. A
        keyframe that could not be stored also counts, so that the stream can't grow without limit. ``None``: there is
        no keyframe yet.
    """

    def __init__(self, epoch: bytes, max_age_ms: int, newest_ms: int | None) -> None:
        """
        :param max_age_ms: the retention time.
        :param newest_ms: the time of the newest keyframe that is known.
        """
        self._epoch = epoch
        self._longest_ms = longest_interval_ms(max_age_ms)
        self._interval_ms = MIN_INTERVAL_MS
        self._newest_ms = newest_ms
        self._drawn_seq: int | None = None
        self.needed_from_ms = newest_ms

    def begin_if_due(self, head: Position) -> bool:
        """Return whether the keyframe at ``head`` has to be complete, because it is time to store one."""
        end_ms = head.end_ms or 0
        if self._newest_ms is not None and end_ms - self._newest_ms < self._interval_ms:
            return False
        self._newest_ms, self._drawn_seq = end_ms, head.seq
        return True

    def store_when_made(self, connection: RedisConnection, keyframes: Iterable[Keyframe | None]) -> None:
        """Store the newest complete keyframe in ``keyframes``, once, as soon as all of its pieces are made."""
        for keyframe in keyframes if self._drawn_seq is not None else ():
            if keyframe is not None and keyframe.position.seq == self._drawn_seq and keyframe.is_made:
                self._drawn_seq = None
                storing = ensureDeferred(self._store(connection, cast(MultipartKeyframe, keyframe)))
                storing.addErrback(lambda failure: _logger.failure("can't store a keyframe", failure))

    async def _store(self, connection: RedisConnection, keyframe: MultipartKeyframe) -> None:
        newest = keyframe.position
        try:
            newest = await self._upload(connection, keyframe, await read_first_position(connection) or START)
        except RedisError as why:
            _logger.info("can't store a keyframe: {why}", why=why)
        finally:
            self.needed_from_ms = newest.end_ms
            keyframe.drop_other_parts()

    async def _upload(self, connection: RedisConnection, keyframe: MultipartKeyframe, first: Position) -> Position:
        """Store ``keyframe``, unless another daemon has stored one recently, and delete the keyframes that are no
        longer needed. Return the position of that recent keyframe, or else of ``keyframe``.

        :param first: the position before the oldest window.
        :raises RedisError: Redis does not answer.
        """
        others = {part: pieces for part, pieces in keyframe.parts.items() if part != STATE}
        blobs = {
            KEYFRAMES: msgspec.msgpack.encode({STATE: keyframe.parts[STATE]}),
            FOLDS: msgspec.msgpack.encode(others),
        }
        self._interval_ms = min(
            self._longest_ms, max(MIN_INTERVAL_MS, sum(map(len, blobs.values())) * 1_000 // BYTES_PER_S)
        )
        states = await read_names(connection, KEYFRAMES, self._epoch, first)
        since_ms = (keyframe.position.end_ms or 0) - (states[-1].position.end_ms or 0) if states else None
        if since_ms is not None and since_ms < self._interval_ms:
            return states[-1].position
        if max(map(len, blobs.values())) > MAX_BYTES:
            return keyframe.position
        name = KeyframeName(self._epoch, keyframe.position)
        for key, blob in blobs.items():
            await connection.call("HSET", key, name.text(), blob)
        folds = await read_names(connection, FOLDS, self._epoch, first)
        for key, kept in ((KEYFRAMES, [*states, name]), (FOLDS, folds[-COMPLETE_KEYFRAMES:])):
            texts = {each.text().encode() for each in kept}
            useless = [text for text in await connection.call("HKEYS", key) if text not in texts]
            if useless:
                await connection.call("HDEL", key, *useless)
        return keyframe.position

"""Keyframes in Redis, for daemons that start later.

A keyframe is the saved content of the folds at one position of the log. Its part with the state is kept in the hash
``KEYFRAMES`` for as long as the windows after it, for readers of the history. Its other parts are in the hash ``FOLDS``
and are only needed to start a daemon, so only the newest keyframes are *complete*.

A damaged keyframe is logged and counts as missing, so that its reader uses an earlier one.
"""

from collections.abc import Callable, Iterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from dataclasses import dataclass
from itertools import chain
from typing import cast

import msgspec
from twisted.internet.defer import ensureDeferred
from twisted.logger import Logger

from vizd.eventlog.keyframe import STATE, Keyframe, MultipartKeyframe
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.reader import read_first_position
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES, LOG, PRUNE_KEYFRAMES
from vizd.eventlog.window import START, Position
from vizd.eventlog.zstd import decompress

__all__ = [
    "ExtraConnection",
    "KeyframeName",
    "KeyframeUploader",
    "longest_interval_ms",
    "read_names",
    "read_other_parts",
    "read_state",
]

_logger = Logger("vizd.keyframes")

MIN_KEPT_KEYFRAMES = 12
"""Even large keyframes are stored this often within the retention time, unless ``MIN_INTERVAL_MS`` forbids it."""
COMPLETE_KEYFRAMES = 2
"""A daemon starts from the newest complete keyframe, or from the one before if that can't be read."""
MIN_INTERVAL_MS = 60_000
"""The shortest time between two stored keyframes: the usual length of a segment."""
BYTES_PER_S = 4_096
"""The interval between two keyframes is their size divided by this. A shorter interval lets daemons start faster, but
takes more memory in Redis.
"""
MAX_BYTES = 192 << 20
"""A keyframe is not stored if its value in one of the two hashes would be larger. The limits of the folds' histories
add up to 132 MiB, and the rest is for what they have not packed. Redis accepts values of 512 MiB."""
MAX_SHARED_BYTES = 1 << 20
"""A larger keyframe is sent on an extra connection, because the windows would wait behind it on a slow link."""
UPLOAD_TIMEOUT_S = MIN_INTERVAL_MS / 1_000
"""The time for each value on that connection. It is enough for ``MAX_BYTES`` at 30 Mbit/s."""

ExtraConnection = Callable[[], AbstractAsyncContextManager[RedisConnection]]


def longest_interval_ms(max_age_ms: int) -> int:
    """Return the longest time between two keyframes.

    :param max_age_ms: the retention time.
    """
    return max(MIN_INTERVAL_MS, max_age_ms // MIN_KEPT_KEYFRAMES)


@dataclass(frozen=True, slots=True)
class KeyframeName:
    """Identifies a keyframe in Redis. Its text is the field in both hashes."""

    epoch: bytes
    position: Position

    def text(self) -> str:
        """Return the field in the hashes. The scripts ``CHANGE_EPOCH`` and ``PRUNE_KEYFRAMES`` parse it too."""
        position = self.position
        return f"{self.epoch.hex()} {position.seq} {position.total_events} {position.end_ms}"

    @classmethod
    def parse(cls, text: bytes) -> "KeyframeName":
        """Parse the result of ``text``.

        :raises ValueError: it has another form.
        """
        epoch, seq, events, end_ms = text.decode().split(" ")
        return cls(bytes.fromhex(epoch), Position(int(seq), int(events), int(end_ms)))


async def read_names(connection: RedisConnection, key: str, epoch: bytes, first: Position) -> list[KeyframeName]:
    """Return the names of the keyframes of this epoch whose windows are still in the stream, the oldest first.

    :param key: ``KEYFRAMES`` or ``FOLDS``.
    :param first: the position before the oldest window.
    """
    names = []
    for text in await connection.call("HKEYS", key):
        try:
            name = KeyframeName.parse(text)
        except ValueError:
            _logger.error("the field {field!r} of {key} is ignored: it is not a keyframe", field=text, key=key)
            continue
        if name.epoch == epoch and name.position.seq >= first.seq:
            names.append(name)
    return sorted(names, key=lambda name: name.position.seq)


async def read_state(connection: RedisConnection, name: KeyframeName) -> list[bytes] | None:
    """Return the compressed pieces of the state of a keyframe; ``None`` if they are missing or damaged."""
    parts = await _read_parts(connection, KEYFRAMES, name)
    return parts.get(STATE)


async def read_other_parts(connection: RedisConnection, name: KeyframeName) -> dict[str, list[bytes]] | None:
    """Return the compressed pieces of all parts but the state; ``None`` if they are missing or damaged."""
    return await _read_parts(connection, FOLDS, name) or None


async def _read_parts(connection: RedisConnection, key: str, name: KeyframeName) -> dict[str, list[bytes]]:
    """Return the compressed pieces of each part in the hash ``key``; no parts if the value is missing or damaged."""
    blob = await connection.call("HGET", key, name.text())
    if blob is None:
        return {}
    try:
        parts = msgspec.msgpack.decode(blob, type=dict[str, list[bytes]])
        # A damaged piece has to be found now, while an earlier keyframe can still be chosen. Decompression checks the
        # checksum of each piece. Those of version 0.1.0 have none, so only their structure is checked.
        for piece in chain.from_iterable(parts.values()):
            decompress(piece)
    except (msgspec.DecodeError, ValueError) as why:
        _logger.error(
            "the keyframe after window {seq} in {key} is damaged and is not used: {why}",
            seq=name.position.seq,
            key=key,
            why=why,
        )
        return {}
    return parts


class KeyframeUploader:
    """Decides which keyframes of this daemon are complete, and stores these in Redis.

    The other keyframes have only the state, and stay in the daemon's memory.

    :ivar needed_from_ms: the stream has to keep the windows after this time; ``None``: all. It is that of the newest
        keyframe that was due, even if it could not be stored. Otherwise the stream would grow without limit.
    """

    def __init__(self, epoch: bytes, max_age_ms: int, newest_ms: int | None) -> None:
        """
        :param max_age_ms: the retention time.
        :param newest_ms: the time of the keyframe or window at which this daemon starts; ``None`` in a new log.
        """
        self._epoch = epoch
        self._longest_interval_ms = longest_interval_ms(max_age_ms)
        self._interval_ms = MIN_INTERVAL_MS
        self._last_chosen_ms = newest_ms
        """The time of the last keyframe that was chosen, whether or not it has been stored."""
        self._awaited_seq: int | None = None
        """The position of the complete keyframe that is being made."""
        self.needed_from_ms = newest_ms

    def start_if_due(self, head: Position) -> bool:
        """If it is time to store a keyframe, choose the one at ``head``. Return whether it is chosen."""
        end_ms = head.end_ms or 0
        if self._last_chosen_ms is not None and end_ms - self._last_chosen_ms < self._interval_ms:
            return False
        self._last_chosen_ms = end_ms
        self._awaited_seq = head.seq
        return True

    def store_when_made(
        self, connection: RedisConnection, extra_connection: ExtraConnection, keyframes: Iterable[Keyframe | None]
    ) -> None:
        """Start to store the chosen keyframe, if it is among ``keyframes`` and all of its pieces are made."""
        if self._awaited_seq is None:
            return
        for keyframe in keyframes:
            if keyframe is not None and keyframe.position.seq == self._awaited_seq and keyframe.is_made:
                self._awaited_seq = None
                # ``RedisLog`` makes all its keyframes with this class.
                storing = ensureDeferred(self._store(connection, extra_connection, cast(MultipartKeyframe, keyframe)))
                storing.addErrback(lambda failure: _logger.failure("can't store a keyframe", failure))
                return

    async def _store(
        self, connection: RedisConnection, extra_connection: ExtraConnection, keyframe: MultipartKeyframe
    ) -> None:
        """Try to upload ``keyframe``. Afterwards it has only the state, whatever the result."""
        newest = keyframe.position
        size_bytes = sum(map(len, chain.from_iterable(keyframe.parts.values())))
        try:
            async with AsyncExitStack() as stack:
                if size_bytes > MAX_SHARED_BYTES:
                    connection = await stack.enter_async_context(extra_connection())
                    connection.allow_silence(UPLOAD_TIMEOUT_S)
                newest = await self._upload(connection, keyframe)
        except RedisError as why:
            _logger.info("can't store a keyframe: {why}", why=why)
        finally:
            self.needed_from_ms = newest.end_ms
            keyframe.drop_other_parts()

    async def _upload(self, connection: RedisConnection, keyframe: MultipartKeyframe) -> Position:
        """Store ``keyframe``, and delete those that are no longer needed.

        Nothing is stored if it is too large, or if another daemon has stored one recently.

        :returns: the position of that recent keyframe, or else of ``keyframe``.
        :raises RedisError: Redis does not answer, or refuses a command.
        :raises ValueError: the first entry of the stream is not a window.
        """
        first = await read_first_position(connection) or START
        other_parts = {part: pieces for part, pieces in keyframe.parts.items() if part != STATE}
        state_blob = msgspec.msgpack.encode({STATE: keyframe.parts[STATE]})
        folds_blob = msgspec.msgpack.encode(other_parts)
        self._adapt_interval(len(state_blob) + len(folds_blob))

        state_names = await read_names(connection, KEYFRAMES, self._epoch, first)
        if state_names:
            newest = state_names[-1].position
            age_ms = (keyframe.position.end_ms or 0) - (newest.end_ms or 0)
            if age_ms < self._interval_ms:
                return newest
        if max(len(state_blob), len(folds_blob)) > MAX_BYTES:
            _logger.warn("can't store a keyframe: it is larger than {limit} MiB", limit=MAX_BYTES >> 20)
            return keyframe.position

        name = KeyframeName(self._epoch, keyframe.position)
        await connection.call("HSET", KEYFRAMES, name.text(), state_blob)
        await connection.call("HSET", FOLDS, name.text(), folds_blob)
        # One script decides and deletes, because another daemon may store a keyframe or change the epoch at any time.
        arguments: list[str | bytes | int] = [self._epoch.hex(), first.seq, COMPLETE_KEYFRAMES]
        await connection.run_script(PRUNE_KEYFRAMES, [LOG, KEYFRAMES, FOLDS], arguments)
        return keyframe.position

    def _adapt_interval(self, keyframe_bytes: int) -> None:
        """Set the time between two keyframes from their size."""
        interval_ms = keyframe_bytes * 1_000 // BYTES_PER_S
        self._interval_ms = min(max(interval_ms, MIN_INTERVAL_MS), self._longest_interval_ms)

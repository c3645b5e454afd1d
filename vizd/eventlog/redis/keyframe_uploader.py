"""Stores the complete keyframes of this daemon in Redis, and checks that Redis still has one to start from.

The other keyframes of the daemon have only the state, and stay in its memory. ``keyframe_schedule`` decides which is
which.
"""

from collections.abc import Callable, Coroutine, Iterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, suppress
from itertools import chain
from typing import Any

import msgspec
from twisted.internet.defer import ensureDeferred
from twisted.logger import Logger

from vizd.eventlog.keyframe import STATE, MultipartKeyframe
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.full_memory import make_room_for_keyframe
from vizd.eventlog.redis.keyframe_schedule import MIN_INTERVAL_MS, KeyframeSchedule, StreamStart
from vizd.eventlog.redis.keyframes import KeyframeName, prune_keyframes, read_stream_start
from vizd.eventlog.redis.scripts import FOLDS, KEYFRAMES
from vizd.eventlog.window import Position

__all__ = ["ExtraConnection", "KeyframeUploader"]

_logger = Logger("vizd.keyframes")

MAX_BYTES = 192 << 20
"""A keyframe is not stored if its value in one of the two hashes would be larger. The limits of the folds' histories
add up to 132 MiB, and the rest is for what they have not packed. Redis accepts values of 512 MiB."""
MAX_SHARED_BYTES = 1 << 20
"""A larger keyframe is sent on an extra connection, because the windows would wait behind it on a slow link."""
MAX_URGENT_SHARED_BYTES = 32 << 10
"""The same for an urgent keyframe. Redis may be full, and keeps the buffer for a larger value with the connection."""
UPLOAD_TIMEOUT_S = MIN_INTERVAL_MS / 1_000
"""The time for each value on the extra connection. It is enough for ``MAX_BYTES`` at 30 Mbit/s."""
CHECK_EVERY_MS = 1_000
"""How often Redis is asked for its keyframe, by the time of the log. No daemon tells the others what it has trimmed."""

ExtraConnection = Callable[[], AbstractAsyncContextManager[RedisConnection]]


class KeyframeUploader:
    """Runs one upload or check at a time.

    :ivar foreign_seq: the position of the last keyframe of another daemon that was found to be the newest in Redis.
    """

    def __init__(self, epoch: bytes, schedule: KeyframeSchedule) -> None:
        self.foreign_seq = 0
        self._epoch = epoch
        self._schedule = schedule
        self._last_sent_seq = 0
        self._has_warned = False
        self._chosen: MultipartKeyframe | None = None
        """The complete keyframe whose upload has not begun."""
        self._is_busy = False
        self._next_check_ms = 0

    def create_keyframe(self, head: Position, pieces: Iterable[tuple[str, bytes]]) -> MultipartKeyframe:
        """Return the keyframe at ``head``. If one is due, ``pieces`` must be complete, and it is stored later."""
        keyframe = MultipartKeyframe(head, pieces)
        if self._schedule.is_due(head):
            if self._chosen is not None:
                # It was made while Redis could not be written, as during the start.
                self._chosen.drop_other_parts()
            self._chosen = keyframe
            self._schedule.note_chosen(head)
        return keyframe

    def needs_keyframe_now(self, head: Position) -> bool:
        """Return whether the log should begin or finish a keyframe without waiting for further windows."""
        if self._chosen is None:
            return not self._is_busy and self._schedule.is_urgent(head)
        is_finished = self._chosen.is_made or self._chosen.has_failed
        return not is_finished and self._schedule.is_at_risk(head)

    def advance(self, head: Position, connection: RedisConnection, extra_connection: ExtraConnection) -> None:
        """Begin to store the chosen keyframe if it is made, or else to check Redis if it is time."""
        if self._is_busy:
            return
        keyframe = self._chosen
        head_ms = head.end_ms or 0
        if keyframe is not None and (keyframe.is_made or keyframe.has_failed):
            self._chosen = None
            ensureDeferred(self._run(self._store(connection, extra_connection, keyframe)))
        elif head_ms >= self._next_check_ms:
            self._next_check_ms = head_ms + CHECK_EVERY_MS
            ensureDeferred(self._run(self._check_stream(connection)))

    async def _run(self, work: Coroutine[Any, Any, object]) -> None:
        self._is_busy = True
        try:
            # The log reports errors of the connection itself, and the next check follows soon.
            with suppress(RedisError):
                await work
        except Exception:
            _logger.failure("unexpected error with the keyframes in Redis")
        finally:
            self._is_busy = False

    async def _check_stream(self, connection: RedisConnection) -> StreamStart:
        """Tell the schedule what Redis has, and return it."""
        stream = await read_stream_start(connection, self._epoch)
        self._schedule.note_stream(stream)
        if stream.keyframe.seq > self._last_sent_seq:
            self.foreign_seq = stream.keyframe.seq
        return stream

    async def _store(
        self, connection: RedisConnection, extra_connection: ExtraConnection, keyframe: MultipartKeyframe
    ) -> None:
        """Try to upload ``keyframe``. Afterwards it has only the state, whatever the result."""
        has_succeeded = False
        try:
            if not keyframe.has_failed:
                has_succeeded = await self._upload_if_needed(connection, extra_connection, keyframe)
        except RedisError as why:
            self._log_failure(why)
        finally:
            keyframe.drop_other_parts()
            if not has_succeeded:
                self._schedule.note_failure()

    def _log_failure(self, why: RedisError) -> None:
        if self._schedule.is_keyframe_lost and not self._has_warned:
            self._has_warned = True
            _logger.warn("can't store a keyframe: {why}; without one, a restart loses silences and verdicts", why=why)
        else:
            _logger.info("can't store a keyframe: {why}", why=why)

    async def _upload_if_needed(
        self, connection: RedisConnection, extra_connection: ExtraConnection, keyframe: MultipartKeyframe
    ) -> bool:
        """Store ``keyframe`` unless another daemon has stored one recently. Return whether Redis now has either.

        :raises RedisError: Redis does not answer, refuses a command, or has no room.
        """
        position = keyframe.position
        size_bytes = sum(map(len, chain.from_iterable(keyframe.parts.values())))
        self._schedule.note_size(size_bytes)
        await self._check_stream(connection)
        if self._schedule.is_redundant(position):
            return True

        other_parts = {part: pieces for part, pieces in keyframe.parts.items() if part != STATE}
        state_blob = msgspec.msgpack.encode({STATE: keyframe.parts[STATE]})
        folds_blob = msgspec.msgpack.encode(other_parts)
        sizes = [len(state_blob), len(folds_blob)]
        if max(sizes) > MAX_BYTES:
            _logger.warn("can't store a keyframe: it is larger than {limit} MiB", limit=MAX_BYTES >> 20)
            return False

        is_urgent = self._schedule.is_at_risk(position)
        # A value that does not fit is not even sent, because Redis would refuse windows while it receives that.
        if is_urgent and not await make_room_for_keyframe(connection, self._epoch, sizes):
            raise RedisError("the memory of Redis is too small for it: increase its maxmemory")

        name = KeyframeName(self._epoch, position).text()
        self._last_sent_seq = position.seq
        async with AsyncExitStack() as stack:
            if size_bytes > (MAX_URGENT_SHARED_BYTES if is_urgent else MAX_SHARED_BYTES):
                connection = await stack.enter_async_context(extra_connection())
                connection.allow_silence(UPLOAD_TIMEOUT_S)
            await connection.call("HSET", KEYFRAMES, name, state_blob)
            await connection.call("HSET", FOLDS, name, folds_blob)
            self._schedule.note_sent()
            self._has_warned = False
            stream = await self._check_stream(connection)
            await prune_keyframes(connection, self._epoch, stream.trimmed_seq)
        # A full Redis may have deleted its windows in the meantime.
        return stream.keyframe.seq >= position.seq

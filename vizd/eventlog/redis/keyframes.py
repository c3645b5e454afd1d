"""Keyframes in Redis, for daemons that start later.

A keyframe is the saved content of the folds at one position of the log. Its part with the state is kept in the hash
``KEYFRAMES`` for as long as the windows after it, for readers of the history. Its other parts are in the hash ``FOLDS``
and are only needed to start a daemon, so only the newest keyframes are *complete*.

A damaged keyframe is logged and counts as missing, so that its reader uses an earlier one.
"""

from dataclasses import dataclass
from itertools import chain

import msgspec
from twisted.logger import Logger

from vizd.eventlog.keyframe import STATE
from vizd.eventlog.redis.connection import RedisConnection
from vizd.eventlog.redis.keyframe_schedule import StreamStart
from vizd.eventlog.redis.scripts import FIND_START, FOLDS, KEYFRAMES, LOG, PRUNE_KEYFRAMES, STREAM
from vizd.eventlog.window import START, Position
from vizd.eventlog.zstd import decompress

__all__ = [
    "KeyframeName",
    "prune_keyframes",
    "read_names",
    "read_other_parts",
    "read_state",
    "read_stream_start",
]

_logger = Logger("vizd.keyframes")

COMPLETE_KEYFRAMES = 2
"""A daemon starts from the newest complete keyframe, or from the one before if that can't be read."""


@dataclass(frozen=True, slots=True)
class KeyframeName:
    """Identifies a keyframe in Redis. Its text is the field in both hashes."""

    epoch: bytes
    position: Position

    def text(self) -> str:
        """Return the field in the hashes. Several ``scripts`` parse it too."""
        position = self.position
        return f"{self.epoch.hex()} {position.seq} {position.total_events} {position.end_ms}"

    @classmethod
    def parse(cls, text: bytes) -> KeyframeName:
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


async def read_stream_start(connection: RedisConnection, epoch: bytes) -> StreamStart:
    """Return how far the stream is trimmed, and from which keyframe a daemon would start. This reads no keyframe."""
    trimmed_seq, name = await connection.run_script(FIND_START, [STREAM, KEYFRAMES, FOLDS], [epoch.hex()])
    position = KeyframeName.parse(name).position if name else START
    return StreamStart(int(trimmed_seq), position)


async def prune_keyframes(connection: RedisConnection, epoch: bytes, trimmed_seq: int) -> int:
    """Delete the keyframes and parts that are no longer needed. Return the number of deleted values."""
    # One script decides and deletes, because another daemon may store a keyframe or change the epoch at any time.
    arguments: list[str | bytes | int] = [epoch.hex(), trimmed_seq, COMPLETE_KEYFRAMES]
    return int(await connection.run_script(PRUNE_KEYFRAMES, [LOG, KEYFRAMES, FOLDS], arguments))

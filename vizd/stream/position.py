"""Positions in the log as text for clients, which do not interpret it.

    8 bytes   epoch of the log; a log that begins anew has another one
    8 bytes   seq
    8 bytes   number of events up to here, so that the size of a gap is known after its windows were deleted
    8 bytes   end of the window in ms; 0 before the first window
    6 bytes   only for a client with a budget: phases and gauges after this time, in ms, were still to be sent
    4 bytes   CRC-32 of these, so that a text with a wrong character is not taken for another position; its initial
              value also says whether the state as of the position was still to be sent

They are encoded in base64 with the URL-safe alphabet: 48 or 56 characters, of the 64 that
``docs/reference/websocket.md``, "Positions", allows.
"""

import base64
import re
import struct
import zlib

from vizd.eventlog.interfaces import EPOCH_BYTES, ILog
from vizd.eventlog.window import Position

__all__ = [
    "UNSENT_CHARACTERS",
    "is_after_head",
    "is_before_state",
    "position_from_text",
    "parse_position_of",
    "position_to_text",
    "unsent_after_ms",
]

_FIELDS = struct.Struct(f">{EPOCH_BYTES}sQQQ")
_CHECK = struct.Struct(">I")
_BEFORE_STATE = 1
"""The initial value of the CRC for a position that was sent before the state; it is 0 for all others."""
_TEXT = re.compile(r"[A-Za-z0-9_-]{48}(?:[A-Za-z0-9_-]{8})?")
_UNSENT_BYTES = 6
_MAX_UNSENT_MS = 256**_UNSENT_BYTES - 1
UNSENT_CHARACTERS = 8
"""How much longer a position with ``unsent_after_ms`` is."""


def position_to_text(
    epoch: bytes, position: Position, *, is_before_state: bool = False, unsent_after_ms: int | None = None
) -> str:
    """Encode ``position`` for a client.

    :param epoch: the epoch of the log, ``EPOCH_BYTES`` long.
    :param is_before_state: the client has not received the state as of this position. If it reconnects with the text,
        it receives the state.
    :param unsent_after_ms: the client has not received all phases and gauges of the windows that ended later.
    """
    fields = _FIELDS.pack(epoch, position.seq, position.total_events, position.end_ms or 0)
    if unsent_after_ms is not None:
        fields += min(unsent_after_ms, _MAX_UNSENT_MS).to_bytes(_UNSENT_BYTES)
    check = zlib.crc32(fields, _BEFORE_STATE if is_before_state else 0)
    return base64.urlsafe_b64encode(fields + _CHECK.pack(check)).decode()


def position_from_text(epoch: bytes, text: str) -> Position:
    """Parse a position that a client has sent.

    :raises ValueError: it is malformed, or belongs to another log.
    """
    theirs, seq, total_events, end_ms = _FIELDS.unpack_from(_parse_text(text)[0])
    if theirs != epoch:
        raise ValueError("it belongs to another log")
    return Position(seq, total_events, end_ms or None)


def is_before_state(text: str) -> bool:
    """Return whether the state was still to be sent when the client received this position.

    :raises ValueError: it is malformed.
    """
    return _parse_text(text)[1]


def unsent_after_ms(text: str) -> int | None:
    """Return the ``unsent_after_ms`` with which this position was encoded.

    :raises ValueError: it is malformed.
    """
    field = _parse_text(text)[0][_FIELDS.size :]
    return int.from_bytes(field) if field else None


def _parse_text(text: str) -> tuple[bytes, bool]:
    """Return the packed fields, and whether the state was still to be sent."""
    if not _TEXT.fullmatch(text):
        raise ValueError("malformed: use one that this daemon has sent")
    packed = base64.b64decode(text, altchars=b"-_")
    fields = packed[: -_CHECK.size]
    (check,) = _CHECK.unpack(packed[-_CHECK.size :])
    if check not in (zlib.crc32(fields), zlib.crc32(fields, _BEFORE_STATE)):
        raise ValueError("malformed: its checksum is wrong")
    return fields, check != zlib.crc32(fields)


def is_after_head(log: ILog, text: str) -> bool:
    """Return whether ``log`` has not reached this position yet."""
    try:
        return position_from_text(log.epoch, text).seq > log.head.seq
    except ValueError:
        return False


def parse_position_of(log: ILog, text: str) -> Position:
    """Parse a position that a client has sent, and check that it belongs to ``log``; its windows may have been trimmed.

    A log that was restored from a copy has used the seqs after the copy twice. So the number of events up to the
    position and the end of its window have to match, too.

    :raises ValueError: it is malformed, or not a position of ``log``.
    """
    position = position_from_text(log.epoch, text)
    if position.seq > log.head.seq:
        raise ValueError("it is after the head of the log")
    known, oldest = log.position_after(position.seq), log.oldest
    is_trimmed = (
        position.seq < oldest.seq
        and position.total_events <= oldest.total_events
        and (position.end_ms or 0) <= (oldest.end_ms or 0)
    )
    if (known is not None and known != position) or (position.seq < oldest.seq and not is_trimmed):
        raise ValueError("it belongs to windows that were lost when the log was restored from a copy")
    return position

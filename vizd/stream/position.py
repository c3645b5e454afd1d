"""Positions in the log as text. A client does not interpret the text; it sends it back to resume its stream.

The text contains these fields:

    8 bytes   epoch of the log; a log that starts anew has another one
    8 bytes   seq
    8 bytes   number of events up to here, so that the size of a gap is known after its windows were deleted
    8 bytes   end of the window in ms; 0 before the first window
    6 bytes   optional, for a client with a budget: phases and gauges after this time, in ms, were still to be sent
    4 bytes   CRC-32 of these, so that a text with a wrong character is not taken for another position

One more bit says whether the state as of the position was still to be sent. It takes no room: it is the initial value
of the CRC, and the parser tries both values.

The bytes are encoded in base64 with the URL-safe alphabet. That makes 48 or 56 characters; clients have to accept up to
64 (``docs/reference/websocket.md``, "Positions").
"""

import base64
import re
import struct
import zlib
from typing import NamedTuple

from vizd.eventlog.interfaces import EPOCH_BYTES, ILog
from vizd.eventlog.window import Position

__all__ = [
    "UNSENT_CHARACTERS",
    "ParsedPosition",
    "is_after_head",
    "parse_and_check_against_log",
    "parse_position",
    "position_to_text",
]

_FIELDS = struct.Struct(f">{EPOCH_BYTES}sQQQ")
_CHECKSUM = struct.Struct(">I")
_BEFORE_STATE = 1
"""The initial value of the CRC for a position that was sent before the state; it is 0 for all others."""
_UNSENT_BYTES = 6
_MAX_UNSENT_MS = 256**_UNSENT_BYTES - 1

# Base64 has 4 characters for 3 bytes. Both sizes are multiples of 3, so a text has no padding.
_BASE64 = re.compile(r"[A-Za-z0-9_-]+")
_CHARACTERS = (_FIELDS.size + _CHECKSUM.size) // 3 * 4
UNSENT_CHARACTERS = _UNSENT_BYTES // 3 * 4
"""How much longer a position with ``unsent_after_ms`` is."""


class ParsedPosition(NamedTuple):
    """What the text of a position contains, apart from the epoch. ``position_to_text`` describes the fields."""

    position: Position
    is_before_state: bool
    unsent_after_ms: int | None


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
    initial_crc = _BEFORE_STATE if is_before_state else 0
    checksum = _CHECKSUM.pack(zlib.crc32(fields, initial_crc))
    return base64.urlsafe_b64encode(fields + checksum).decode()


def parse_position(epoch: bytes, text: str) -> ParsedPosition:
    """Parse a position that a client has sent. Of the log, only the epoch is compared.

    :raises ValueError: it is malformed, or belongs to a log with another epoch.
    """
    if not _BASE64.fullmatch(text) or len(text) not in (_CHARACTERS, _CHARACTERS + UNSENT_CHARACTERS):
        raise ValueError("malformed: use one that this daemon has sent")
    packed = base64.urlsafe_b64decode(text)
    fields = packed[: -_CHECKSUM.size]
    (checksum,) = _CHECKSUM.unpack(packed[-_CHECKSUM.size :])
    before_state_checksum = zlib.crc32(fields, _BEFORE_STATE)
    if checksum not in (zlib.crc32(fields), before_state_checksum):
        raise ValueError("malformed: its checksum is wrong")

    epoch_in_text, seq, total_events, end_ms = _FIELDS.unpack_from(fields)
    if epoch_in_text != epoch:
        raise ValueError("it belongs to another log")
    unsent_field = fields[_FIELDS.size :]
    return ParsedPosition(
        position=Position(seq, total_events, end_ms=end_ms or None),
        is_before_state=checksum == before_state_checksum,
        unsent_after_ms=int.from_bytes(unsent_field) if unsent_field else None,
    )


def is_after_head(log: ILog, text: str) -> bool:
    """Return whether this is a position of ``log`` that the log has not reached yet; ``False`` for any other text."""
    try:
        return parse_position(log.epoch, text).position.seq > log.head.seq
    except ValueError:
        return False


def parse_and_check_against_log(log: ILog, text: str) -> ParsedPosition:
    """Parse a position that a client has sent, and check that ``log`` has reached it; its window may be trimmed.

    :raises ValueError: it is malformed, or not a position of ``log``.
    """
    parsed = parse_position(log.epoch, text)
    if parsed.position.seq > log.head.seq:
        raise ValueError("it is after the head of the log")
    if _contradicts_log(parsed.position, log):
        raise ValueError("it belongs to windows that were lost when the log was restored from a copy")
    return parsed


def _contradicts_log(position: Position, log: ILog) -> bool:
    """Return whether the log's window with the seq of ``position`` is another than the client has received.

    A log that was restored from a backup uses the seqs after the backup a second time. So the number of events up to
    the position and the end of its window have to match, too.
    """
    stored = log.position_after(position.seq)
    if stored is not None and stored != position:
        return True
    oldest = log.oldest
    if position.seq >= oldest.seq:
        return False
    # Of a trimmed window, the log only knows that it came before the oldest one.
    has_more_events = position.total_events > oldest.total_events
    ends_later = (position.end_ms or 0) > (oldest.end_ms or 0)
    return has_more_events or ends_later

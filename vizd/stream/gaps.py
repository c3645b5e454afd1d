"""Gaps: the parts of the log that a reader does not receive, and how a message describes them."""

from typing import Any, Literal, NamedTuple

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Gap, Position

__all__ = ["Skip", "SkipReason", "gap_fields", "pending_gap", "restart_gap", "skipped_gap", "start_gap", "trimmed_gap"]

SkipReason = Literal["slow", "trimmed", "budget", "paused", "corrupt"]
"""Why a live stream skips windows. ``docs/reference/websocket.md``, "Gaps", explains each reason."""


class Skip(NamedTuple):
    """The position at which a live stream has to continue, and the reason of the gap."""

    position: Position
    reason: SkipReason


def gap_fields(gap: Gap) -> dict[str, Any]:
    """Return the fields that describe ``gap`` in a message."""
    return {
        "from_ms": gap.from_ms,
        "to_ms": gap.to_ms,
        "windows": gap.windows,
        "events": gap.events,
        "reason": gap.reason,
    }


def skipped_gap(log: ILog, position: Position, next_position: Position, reason: SkipReason) -> Gap | None:
    """Return the gap for a live reader that continues at ``next_position``; ``None``: it misses nothing.

    :param position: the position of the reader.
    :param next_position: the oldest position, the head, or the position after damaged windows.
    """
    # A gap ends where the next window starts. That time is at hand only for the oldest window; elsewhere, the end of
    # the last skipped window stands in for it.
    if next_position.seq == log.oldest.seq:
        to_ms = log.oldest_start_ms
    else:
        to_ms = next_position.end_ms
    return Gap.between(position, next_position, to_ms, reason)


def trimmed_gap(log: ILog, from_ms: int, to_ms: int | None) -> Gap | None:
    """Return the gap for what was trimmed from a range before it was requested; ``None``: nothing was.

    Its numbers of windows and events are not known: the log remembers where it was trimmed, not what was before that.

    :param to_ms: the end of the range; ``None``: the head.
    """
    trimmed_until_ms = log.oldest.end_ms
    oldest_start_ms = log.oldest_start_ms
    if trimmed_until_ms is None or oldest_start_ms is None:
        return None
    is_empty_range = from_ms == to_ms
    if is_empty_range or from_ms >= trimmed_until_ms:
        return None

    gap_end_ms = oldest_start_ms
    if to_ms is not None:
        gap_end_ms = min(gap_end_ms, to_ms)
    return Gap(from_ms, gap_end_ms, windows=None, events=None, reason="trimmed")


def start_gap(log: ILog, from_ms: int, to_ms: int | None, now_ms: int) -> Gap | None:
    """Return the gap for the part of a history that is before the log; ``None``: it has no such part.

    :param to_ms: the end of the range; ``None``: the head.
    """
    was_trimmed = log.oldest.end_ms is not None
    if was_trimmed:
        return trimmed_gap(log, from_ms, to_ms)

    gap_end_ms = log.next_start_ms(now_ms) if log.oldest_start_ms is None else log.oldest_start_ms
    if to_ms is not None:
        gap_end_ms = min(gap_end_ms, to_ms)
    # 0 is no time at which the client has stopped reading: it asks for the whole log.
    if not 0 < from_ms < gap_end_ms:
        return None
    return Gap(from_ms, gap_end_ms, windows=None, events=None, reason="restart")


def pending_gap(from_ms: int | None, to_ms: int | None, pending_from_ms: int | None) -> Gap | None:
    """Return the gap for the end of a history that is not final; ``None``: it has none. No window in it may be sent.

    :param pending_from_ms: the log can still get windows that start at or after this time; ``None``: not in this range.
    """
    if to_ms is None or pending_from_ms is None or from_ms == to_ms:
        return None
    return Gap(max(from_ms or 0, pending_from_ms), to_ms, windows=None, events=None, reason="pending")


def restart_gap(log: ILog) -> Gap:
    """Return the gap for a client whose position does not belong to ``log``. It continues at the head."""
    return Gap(from_ms=None, to_ms=log.head.end_ms, windows=None, events=None, reason="restart")

"""The parts of the log that a client does not receive, and the fields of a ``gap`` message."""

from typing import Any

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Gap, Position

__all__ = ["GAP_REASONS", "gap_fields", "skipped_gap", "trimmed_gap"]

GAP_REASONS = ("trimmed", "paused", "slow", "restart", "corrupt", "budget")
"""All reasons in ``docs/reference/websocket.md``, "Gaps"."""


def gap_fields(gap: Gap) -> dict[str, Any]:
    """Return the fields that describe ``gap`` in a message."""
    return {
        "from_ms": gap.from_ms,
        "to_ms": gap.to_ms,
        "windows": gap.windows,
        "events": gap.events,
        "reason": gap.reason,
    }


def skipped_gap(log: ILog, position: Position, next_position: Position, reason: str) -> Gap | None:
    """Return the gap for a live reader that continues at ``next_position``; ``None``: it misses nothing.

    :param position: the position of the reader.
    :param next_position: the oldest position, the head, or the position after damaged windows.
    """
    is_oldest = next_position.seq == log.oldest.seq
    to_ms = log.oldest_start_ms if is_oldest else next_position.end_ms  # At the head there is no next window.
    return Gap.between(position, next_position, to_ms, reason)


def trimmed_gap(log: ILog, from_ms: int, to_ms: int | None) -> Gap | None:
    """Return the gap for what was trimmed from a range before it was requested; ``None``: nothing was.

    The size is not known: the log remembers where it was trimmed, not what was before that.

    :param to_ms: the end of the range; ``None``: the head.
    """
    oldest_ms = log.oldest_start_ms
    if log.oldest.end_ms is None or log.oldest.end_ms <= from_ms or from_ms == to_ms or oldest_ms is None:
        return None
    return Gap(from_ms, oldest_ms if to_ms is None else min(oldest_ms, to_ms), None, None, "trimmed")

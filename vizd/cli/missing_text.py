"""The warnings about times and events that an answer lacks. The functions are pure."""

from collections.abc import Callable, Sequence

from vizd.cli.text import quantity_text
from vizd.cli.times import with_span
from vizd.client.timestamps import time_text
from vizd.diagnosis.verdicts.phrases import joined
from vizd.messages.limits import Unrecorded
from vizd.messages.websocket import Loss

__all__ = ["lost_text", "unrecorded_text"]

_MAX_NAMED = 3
"""A warning names this many periods or nodes, and counts the others, so that it stays a few lines long."""


def unrecorded_text(periods: Sequence[Unrecorded]) -> str:
    """Return the warning for the field ``unrecorded`` of an answer. It names the longest periods."""
    longest_first = sorted(periods, key=lambda period: period["from_ms"] - period["to_ms"])
    named = sorted(longest_first[:_MAX_NAMED], key=lambda period: period["from_ms"])
    texts = [_period_text(period) for period in named]
    if len(periods) > _MAX_NAMED:
        texts.append(f"in {quantity_text(len(periods) - _MAX_NAMED, 'further period')}")
    return f"the daemon has no record of the time {joined(texts)}, so what happened then may be missing"


def _period_text(period: Unrecorded) -> str:
    if period["from_ms"] == 0:
        return f"before {time_text(period['to_ms'])}"
    return with_span("", period["from_ms"], period["to_ms"]).lstrip()


def lost_text(losses: Sequence[Loss], name_of: Callable[[int], str]) -> str:
    """Return the warning for the field ``lost`` of a history. It names the nodes that have lost the most."""
    most_first = sorted(losses, key=lambda loss: -loss["events"])
    texts = [f"{quantity_text(loss['events'], 'event')} of {name_of(loss['node'])}" for loss in most_first[:_MAX_NAMED]]
    if others := most_first[_MAX_NAMED:]:
        event_count = sum(loss["events"] for loss in others)
        texts.append(f"{quantity_text(event_count, 'event')} of {quantity_text(len(others), 'further node')}")
    from_ms = min(loss["from_ms"] for loss in losses)
    to_ms = max(loss["to_ms"] for loss in losses)
    noticed = with_span("noticed", from_ms, to_ms)
    return f"lost on the way to the daemon, of any type or shard: {joined(texts)} ({noticed})"

"""The validators for clients with a budget: the promises of "Budgets" in ``docs/reference/websocket.md``.

Such a client receives only some events, so the events do not tell where in the log it is. Its positions do, because
each contains the number of events before it.
"""

import base64
import struct
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from bench.invariants.events import slot_of
from bench.invariants.walk import Walk

__all__ = ["BUDGET_VALIDATORS"]

SPAN_MS = 2_000
"""The budget holds over any time of this length."""
_POSITION = struct.Struct(">8sQQQ")


class _Stretch(NamedTuple):
    """A live batch, and the events that it has to count: those that pass the filter since the previous batch."""

    batch: dict[str, Any]
    ids: list[int]


def _events_before(position: str) -> int:
    _epoch, _windows, events, _ = _POSITION.unpack_from(base64.urlsafe_b64decode(position))
    return int(events)


def _stretches(walk: Walk) -> Iterator[_Stretch]:
    counted_through: int | None = None
    for step in walk.steps:
        connect = step.note("connect")
        if connect is not None and connect.get("position") is None:
            counted_through = None
        message = step.gap or step.note("connected", "position", "budgeted")
        if message is None or message.get("position") is None:
            continue
        place = step.under.first_at(_events_before(message["position"]))
        if counted_through is None or step.gap is not None:
            # The counting starts at the first position of a new stream, and again after a gap.
            counted_through = place
        elif step.note("budgeted") is not None and not message["is_state"]:
            yield _Stretch(message, step.under.ids_between(counted_through, place))
            counted_through = place


def _batches(walk: Walk) -> Iterator[dict[str, Any]]:
    for step in walk.steps:
        batch = step.note("budgeted")
        if batch is not None:
            yield batch


def _transitions(walk: Walk, ids: list[int]) -> list[int]:
    is_transition = walk.log.forms.is_transition
    return [event_id for event_id in ids if is_transition[slot_of(event_id)]]


def all_transitions(walk: Walk) -> Iterator[str]:
    """Each transition is in the batch that counts it, in the order of the log.

    A gap may skip only windows that the log has deleted. On a busy machine, any client can lag that far.
    """
    for batch, ids in _stretches(walk):
        received = _transitions(walk, batch["ids"])
        expected = _transitions(walk, ids)
        if received != expected:
            yield f"batch to {batch['end_ms']}: its {len(received)} transitions are not the {len(expected)} of the log"
    for step in walk.steps:
        gap = step.gap
        if gap is None:
            continue
        is_deleted = gap["reason"] == "budget" and walk.log.was_trimmed(gap["to_ms"] - 1, step.record.at_us)
        if not is_deleted:
            yield f"gap {gap}"


def complete_counts(walk: Walk) -> Iterator[str]:
    """Each event that passes the filter is counted once, by its type, whether it is sent or not."""
    counts_at = walk.log.forms.counts_at
    for batch, ids in _stretches(walk):
        counts = [0] * len(batch["counts"])
        for event_id in ids:
            counts[counts_at[slot_of(event_id)]] += 1
        if batch["counts"] != counts or batch["of"] != len(ids):
            yield f"batch to {batch['end_ms']}: it counts {batch['of']} as {batch['counts']}, the log has {counts}"
        if batch["sent"] != len(batch["ids"]):
            yield f"batch to {batch['end_ms']}: it has {len(batch['ids'])} events, and sent is {batch['sent']}"


def newest_values(walk: Walk) -> Iterator[str]:
    """At the end, the client has the newest event of each phase and gauge that has passed its filter since a gap."""
    if walk.steps[-1].note("finished") is None:
        yield "the client did not reach the end of the log in time"
        return
    keys = walk.log.forms.keys
    received = {}
    for batch in _batches(walk):
        if not batch["is_provisional"]:
            received.update((keys[slot_of(event_id)], event_id) for event_id in batch["ids"])
    # A gauge leaves the state together with its window, so the state after a gap does not make up for it.
    gap_ends = [_events_before(step.gap["position"]) for step in walk.steps if step.gap and "position" in step.gap]
    first = walk.under.first_at(max(gap_ends, default=0))
    expected = {keys[slot_of(event_id)]: event_id for event_id in walk.under.ids_between(first, len(walk.under))}
    expected.pop(None, None)
    stale = [key for key, event_id in expected.items() if received.get(key) != event_id]
    if stale:
        yield f"{len(stale)} of {len(expected)} phases and gauges do not have their newest event, such as {stale[0]}"


def limited_bandwidth(walk: Walk) -> Iterator[str]:
    """The batches without transitions stay within the budget over any two seconds.

    On a busy machine, batches can arrive closer together than they were sent. So only those count together that were
    certainly sent within two seconds: none is sent before the end of its window, or after it has arrived.
    """
    recent: deque[tuple[int, int]] = deque()
    not_before_ms = 0
    allowed_bytes = 0
    for step in walk.steps:
        connect = step.note("connect")
        if connect is not None:
            recent.clear()
            not_before_ms = step.record.at_us // 1000
            allowed_bytes = connect["max_kbps"] * SPAN_MS // 8
        batch = step.note("budgeted")
        if batch is None:
            continue
        not_before_ms = max(not_before_ms, batch["end_ms"])
        if _transitions(walk, batch["ids"]):
            continue
        recent.append((not_before_ms, batch["bytes"]))
        while recent and step.record.at_us / 1000 - recent[0][0] > SPAN_MS:
            recent.popleft()
        sent_bytes = sum(size_bytes for _, size_bytes in recent)
        if sent_bytes > allowed_bytes:
            yield f"batch to {batch['end_ms']}: {sent_bytes:,} bytes in two seconds, allowed are {allowed_bytes:,}"


BUDGET_VALIDATORS: tuple[tuple[str, Callable[[Walk], Iterator[str]]], ...] = (
    ("all transitions", all_transitions),
    ("complete counts", complete_counts),
    ("newest values", newest_values),
    ("limited bandwidth", limited_bandwidth),
)

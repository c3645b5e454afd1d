"""Requests events that count writes and reads apart."""

from tests.support.events.decoded import WindowEvent, window_event

__all__ = ["requests_event"]

_ANSWERS = ("succeeded", "not_leader", "failed")


def requests_event(node: int, **counts: int) -> WindowEvent:
    """Return the event of one second with these fields, such as ``writes_failed``. The totals follow from them."""
    names = [f"{operation}_{outcome}" for operation in ("writes", "reads") for outcome in (*_ANSWERS, "unanswered")]
    fields = dict.fromkeys(names, 0) | counts
    totals = {each: fields[f"writes_{each}"] + fields[f"reads_{each}"] for each in _ANSWERS}
    return window_event("Requests", node=node, interval_ms=1_000, total_ms=0.0, **totals, **fields)

"""The values of the metrics about single nodes, from the verdicts and the timeline."""

import re
from collections.abc import Iterator
from heapq import nsmallest

from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.readings import StorageReading
from vizd.verdicts.status import TALKING, NodeStatus, Statuses

__all__ = ["MAX_NODES", "escape_controls", "fsync_seconds", "labelled_nodes"]

MAX_NODES = 256
"""The number of nodes with series of their own. Each has four, and a scrape delays the reactor."""
_FSYNC_STEP_S, _FSYNC_STEPS = 10, 6
"""Fsyncs count for about a minute. The timeline has records of 10 s, so that few have to be merged."""
_CONTROLS = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
"""Control characters, line separators, and characters that change the direction of the text after them."""


def escape_controls(name: str) -> str:
    r"""Return the name of a node with escapes such as ``\x1b``. Alerts repeat labels in terminals and chats."""
    return _CONTROLS.sub(lambda found: ascii(found[0])[1:-1], name)


def labelled_nodes(statuses: Statuses) -> Iterator[tuple[int, tuple[str, str]]]:
    """Yield the members that have series, each with its labels ``node`` and ``number``. Names need not be unique."""

    def rank(status: NodeStatus) -> tuple[bool, int]:
        return status.stream != TALKING, status.node

    for status in nsmallest(MAX_NODES, statuses.nodes.values(), key=rank):
        yield status.node, (escape_controls(status.name or status.label), str(status.node))


def fsync_seconds(timeline: Timeline, node: int, now_ms: int) -> dict[str, float]:
    """Return the durations of the recent fsyncs of a node, by rank; nothing if it has reported none.

    The timeline has to be flushed first.
    """
    subject, reading = timeline.nodes.get(node), StorageReading()
    if subject is not None:
        to_s = (now_ms // 1_000 // _FSYNC_STEP_S + 1) * _FSYNC_STEP_S
        for _, record in subject.readings.read(to_s - _FSYNC_STEPS * _FSYNC_STEP_S, to_s, _FSYNC_STEP_S):
            reading.add_packed(record)
    if not reading.bins:
        return {}
    median_ms, slow_ms = reading.percentiles(50, 99)
    return {"0.5": median_ms / 1_000, "0.99": slow_ms / 1_000, "1": reading.longest_ms / 1_000}

"""What ``top`` knows about one node, and which of its measurements are still current.

``Model`` fills a ``NodeRow`` from four sources: the node's *status* in ``/api/cluster``, its entry in
``/api/coverage``, its measurements in ``/api/timeline``, and its events.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import cast

from vizd.cli.table_text import state_word
from vizd.messages.timeline import Column, NodeTimeline, Timeline

__all__ = ["STEP_MS", "TIMELINE_MS", "NodeRow", "current_measures", "has_young_step", "measured_arrays", "steps_after"]

TIMELINE_MS = 60_000
"""The span of the timeline that is read. A report of write pressure stays valid for this long."""
STEP_MS = 5_000
"""The resolution in which the timeline is read."""
_RECENT_STEPS = 3
"""A measurement is current if it is from the running step of the timeline, or from the two before it."""
_ALL_STEPS = TIMELINE_MS // STEP_MS + 1
"""The steps that ``TIMELINE_MS`` touches. It starts and ends in the middle of a step, which adds one."""
_CURRENT_STEPS = {
    "fsync_p99": _RECENT_STEPS,
    "requests": _RECENT_STEPS,
    "requests_failed": _RECENT_STEPS,
    "writes_unanswered": _RECENT_STEPS,
    "writes_not_leader": _RECENT_STEPS,
    "request_mean_ms": _RECENT_STEPS,
    "pressure": _ALL_STEPS,
}
"""The measurements that are taken from the timeline, each with the number of newest steps whose values are current."""
_YOUNG_MS = 1_500
"""A step is *young* for this time after its start: it may not yet have the fsyncs of a whole second."""


@dataclass(slots=True)
class NodeRow:
    """What is known about one node.

    :ivar name: the name that the node has given itself; empty if it is not known.
    :ivar state: the state in its status, such as ``alive``; empty if it has no status.
    :ivar verdict: the verdict in its status, such as ``unreachable``; empty if it has no status yet. The
        properties then judge by ``is_connected``.
    :ivar label: the short name in its status, or empty.
    :ivar is_connected: whether the node publishes; ``None`` if it never did.
    :ivar fsync_ms: the duration of its newest fsync.
    :ivar fsync_ts: the timestamp of that fsync, by the clock of the node.
    :ivar measures: the current values, by the name of their array in ``/api/timeline``.
    :ivar since_ms: when its state started; ``None`` if it never had a status.
    :ivar is_watched: whether a watcher publishes for it, so that it has no measurements of its storage.
    :ivar compactions: the shard and the level of each compaction whose events have shown no end. The shard is ``None``
        if it is not reported. See ``Model.compaction_count``.
    :ivar lost: the number of its events that were lost.
    :ivar had_fsyncs: its timeline has had an fsync.
    """

    number: int
    name: str = ""
    state: str = ""
    verdict: str = ""
    label: str = ""
    is_connected: bool | None = None
    fsync_ms: int | None = None
    fsync_ts: int = 0
    measures: dict[str, float] = field(default_factory=dict)
    since_ms: int | None = None
    is_watched: bool = False
    compactions: set[tuple[int | None, int]] = field(default_factory=set)
    lost: int = 0
    had_fsyncs: bool = False

    @property
    def is_disconnected(self) -> bool:
        """Whether the node has published, and does not now."""
        return self.is_connected is False

    @property
    def is_healthy(self) -> bool:
        """Whether no problem of the node is known."""
        if self.verdict:
            return self.verdict == "up"
        return not self.is_disconnected

    @property
    def sends_data(self) -> bool:
        """Whether the node's events reach the daemon, so that its measurements are current."""
        if self.verdict:
            return self.verdict in ("up", "partitioned")
        return not self.is_disconnected

    @property
    def state_word(self) -> str:
        """The word in the column ``state``: for the node's verdict, or else its connection."""
        connection = ""
        if self.is_connected is not None:
            connection = "connected" if self.is_connected else "disconnected"
        return state_word(self.verdict or connection)

    @property
    def has_no_writes(self) -> bool:
        """Whether it is up and has reported fsyncs, but none in the last seconds."""
        return self.is_healthy and self.had_fsyncs and "fsync_p99" not in self.measures

    def measure(self, name: str) -> float | None:
        """Return one of ``measures``; ``None`` if it is not known, or the node sends no data."""
        if not self.sends_data:
            return None
        return self.measures.get(name)

    def note_fsync(self, duration_ms: int, ts: int, *, is_from_state: bool) -> None:
        """Keep an fsync if it is the newest."""
        # The state has the last fsync of each shard, however old, and a part of it can arrive after live events.
        # A live event counts whatever its timestamp, because the clock of the node may have been set back.
        if is_from_state and self.fsync_ms is not None and ts <= self.fsync_ts:
            return
        self.fsync_ms = duration_ms
        self.fsync_ts = ts


def has_young_step(timeline: Timeline, requested_ms: int) -> bool:
    """Return whether the newest step of an answer of ``/api/timeline`` was young when it was requested."""
    step_count = len(timeline["counts"]["wal"])
    if not step_count or timeline["from"] is None:
        return False
    newest_start_ms = timeline["from"] + (step_count - 1) * timeline["step_ms"]
    return requested_ms - newest_start_ms < _YOUNG_MS


def current_measures(arrays: Mapping[str, Column], *, is_step_young: bool) -> dict[str, float]:
    """Return the current value in each array of a node's timeline: usually the newest, unless it is too old.

    Where the newest step may lack a peak, the value is the highest of several steps.
    """
    peak_steps = {
        "fsync_p99": 2 if is_step_young else 1,
        # Each engine reports every 10 s, so it takes two complete steps to have a report of each.
        "pressure": _RECENT_STEPS,
    }
    values = {}
    for name, step_count in _CURRENT_STEPS.items():
        array = arrays.get(name, ())
        current_values = _known_values(array, step_count)
        if current_values:
            peak_values = _known_values(array, peak_steps.get(name, 1))
            values[name] = max(peak_values, default=current_values[-1])
    return values


def _known_values(array: Sequence[float | None], step_count: int) -> list[float]:
    """Return the values that the last ``step_count`` steps have, oldest first."""
    return [value for value in array[-step_count:] if value is not None]


def measured_arrays(node: NodeTimeline) -> dict[str, Column]:
    """Return the arrays of a node's timeline that its row shows, by name."""
    return {name: cast(Column, array) for name, array in node.items() if name in _CURRENT_STEPS}


def steps_after(at_ms: int, arrays: Mapping[str, Column], timeline: Timeline) -> dict[str, Column]:
    """Return arrays of ``timeline`` with only the steps after an instant."""
    first_step = max(0, (at_ms - (timeline["from"] or 0)) // timeline["step_ms"] + 1)
    return {name: array[first_step:] for name, array in arrays.items()}

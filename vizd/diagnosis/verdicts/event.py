"""What verdicts and rules receive from the log: decoded events, and the time.

A window of the log has its events as JSON, and marks: notes on the streams of the publishers. Each mark accounts for
some of the events, in order.
"""

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from vizd.diagnosis.verdicts.pause import MIN_PAUSE_MS, Pause
from vizd.diagnosis.verdicts.storage.span import Engine, subject_of
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import START, Position, Window
from vizd.events.facet import Facet

__all__ = ["COUNTED_MS", "NEVER_MS", "Event", "LogTime", "group_by_mark", "read_event"]

NEVER_MS = 2**63
"""Later than every time of the log."""
COUNTED_MS = 1_000
"""An engine reports its counters at this interval, so a report can have writes that are this much older."""
_decode = msgspec.json.Decoder().decode


class LogTime(msgspec.Struct, array_like=True):
    """The time of the log as of the current window, and whether the daemon keeps up. Its users share one object.

    :ivar now_ms: the current time, in milliseconds since the Unix epoch: the latest end of any window so far.
    :ivar window_start_ms: the start of the current window.
    :ivar position: the position after the current window.
    :ivar second: the second of Unix time in which the current window starts.
    :ivar previous_second: the second in which the previous window started.
    :ivar late_ms: how late the daemon reads the messages of most nodes; 0 if it is in time.
    :ivar overload: above 0 while the daemon makes nodes wait, and briefly after it has done so for several seconds.
    :ivar pause_from_ms, pause_to_ms: the stored form of ``pause``.
    """

    now_ms: int = 0
    window_start_ms: int = 0
    position: Position = START
    second: int = 0
    previous_second: int = 0
    pause_to_ms: int = 0
    late_ms: int = 0
    overload: int = 0
    pause_from_ms: int = 0

    @property
    def is_new_second(self) -> bool:
        """Whether the current window starts in another second than the previous one."""
        return self.second != self.previous_second

    @property
    def pause(self) -> Pause:
        """The daemon's last pause."""
        return Pause(self.pause_from_ms, self.pause_to_ms)

    @property
    def may_be_from_ms(self) -> int:
        """The earliest time of what the current window shows."""
        return self.pause.may_be_from_ms(self.now_ms)

    def advance(self, window: Window) -> None:
        """Move the time on to the next window."""
        if self.now_ms and window.end_ms - self.now_ms > MIN_PAUSE_MS:
            self.pause_from_ms = self.now_ms
            self.pause_to_ms = window.end_ms
        # The clock of a daemon can be set back, but the time of the log never decreases.
        self.now_ms = max(self.now_ms, window.end_ms)
        self.window_start_ms = window.start_ms
        self.position = window.position
        self.previous_second = self.second
        self.second = window.start_ms // 1_000

    def restore(self, stored: LogTime) -> None:
        """Take the values of a keyframe. This object is changed in place, because others refer to it."""
        for name in self.__struct_fields__:
            setattr(self, name, getattr(stored, name))


class Event(NamedTuple):
    """A decoded event, as verdicts and rules receive it.

    :ivar ts: the time of the event by the clock of its publisher, in milliseconds since the Unix epoch.
    :ivar kind: the name of the kind without its type, such as ``LeaderElected``.
    :ivar node: the number of the node that published the event.
    :ivar shard: the shard of the event, or the shard whose engine produced it; ``None`` if there is none.
    :ivar facet: what the log knows about the event without decoding it: its kind, its nodes and its shard.
    :ivar data: the fields of the type and of the kind.
    :ivar restated: the publisher has sent the event again, for a daemon that may have lost it. It can be of any age.
    :ivar is_from_replaced_process: a newer process has replaced the process that sent the event.
    """

    ts: int
    kind: str
    node: int
    shard: int | None
    facet: Facet
    data: Mapping[str, Any]
    restated: bool
    is_from_replaced_process: bool

    @property
    def subject_node(self) -> int:
        """The node that the event is about. For Raft and Shard events, which are about shards, it is the publisher."""
        return self.facet.nodes[0]

    @property
    def engine(self) -> Engine:
        """The storage engine of the event."""
        return self.facet.nodes[0], self.shard

    @property
    def engine_subject(self) -> dict[str, Any]:
        """The subject of a finding about that engine."""
        return subject_of(self.engine)


def read_event(window: Window, index: int, mark: PublisherMark | None, *, is_replaced: bool) -> Event:
    """Decode an event of a window.

    :param mark: the mark that accounts for the event; ``None``: no mark does.
    :param is_replaced: a newer process has replaced the process that sent the event.
    """
    facet = window.facets[index]
    decoded = _decode(window.fragments[index])
    data = decoded["event"]["data"]
    # In the JSON, a kind is either its name, or an object with its name and its own fields, which join the data.
    kind = data.get("kind")
    if isinstance(kind, dict):
        data |= kind
    data.pop("kind", None)
    restated = mark is not None and mark.restated
    # Without keywords, which are slower. This runs for each event that a verdict or a rule needs.
    return Event(decoded["ts"], facet.kind.name, decoded["node"], facet.shard, facet, data, restated, is_replaced)


def group_by_mark(
    window: Window, event_indexes: Sequence[int]
) -> Iterator[tuple[int, PublisherMark | None, Sequence[int]]]:
    """For each mark of a window, yield its index, the mark, and the part of ``event_indexes`` that it accounts for.

    Events that no mark accounts for come last, with ``None`` and an index that no mark has.

    :param event_indexes: the indexes of some events of the window, ascending.
    """
    accounted_events = 0
    start = 0
    for mark_index, mark in enumerate(window.marks):
        accounted_events += mark.events
        end = bisect_left(event_indexes, accounted_events, start)
        yield mark_index, mark, event_indexes[start:end]
        start = end
    if start < len(event_indexes):
        yield len(window.marks), None, event_indexes[start:]

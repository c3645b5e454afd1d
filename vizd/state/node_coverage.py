"""The coverage of one node: the data that ``Coverage`` stores, and its answer for a time range."""

from dataclasses import dataclass, field
from typing import Any

from vizd.eventlog.window import Publisher
from vizd.state.received_counts import ReceivedCounts
from vizd.state.snapshots import CopiedDict
from vizd.state.time_spans import Span, Spans

__all__ = ["COMPLETE", "DISCONNECTED", "LOSSY", "RangeCoverage", "NodeCoverage", "new_node_dict"]

COMPLETE, LOSSY, DISCONNECTED = "complete", "lossy", "disconnected"

_NODES_IN_PART = 16
"""Nodes per part of a copy. A node takes 6 kB after an hour, and at most 50 kB."""


@dataclass(frozen=True, slots=True)
class RangeCoverage:
    """The coverage of a node in a time range.

    :ivar lost: the number of lost events, in all seconds that overlap the range.
    :ivar disconnected_ms: for how many milliseconds of the range the node was disconnected.
    :ivar is_uncertain: more events were lost, and their number is not known.
    """

    lost: int
    disconnected_ms: int
    is_uncertain: bool = False

    @property
    def status(self) -> str:
        """The worst status in the range: ``disconnected``, else ``lossy``, else ``complete``."""
        return DISCONNECTED if self.disconnected_ms else LOSSY if self.lost or self.is_uncertain else COMPLETE


@dataclass(slots=True, eq=False)
class NodeCoverage:
    """The data of a node.

    :ivar disconnected_ms: when the node disconnected; ``None``: it is connected.
    """

    publisher: Publisher
    first_seen_ms: int
    disconnected_ms: int | None = None
    skew_ms: int | None = None
    lost: Spans = field(default_factory=Spans)
    disconnected: Spans = field(default_factory=Spans)
    received: ReceivedCounts = field(default_factory=ReceivedCounts)

    def disconnected_spans(self, from_ms: int, to_ms: int) -> list[Span]:
        """Return the disconnected spans, cut to the range, including one that has not ended yet."""
        spans = self.disconnected.overlapping(from_ms, to_ms)
        if self.disconnected_ms is not None and self.disconnected_ms < to_ms:
            spans.append((self.disconnected_ms, to_ms, 0))
        return [(max(begin, from_ms), min(end, to_ms), 0) for begin, end, _ in spans if end > from_ms]


def new_node_dict() -> CopiedDict[int, NodeCoverage]:
    """Return an empty dict for nodes."""
    return CopiedDict(tuple[int, NodeCoverage], _columns, _of_columns, _NODES_IN_PART)


def _columns(series: Any) -> Any:
    return series.to_columns()


def _of_columns(kind: type, columns: Any) -> Any:
    return ReceivedCounts.from_columns(*columns) if kind is ReceivedCounts else Spans.from_columns(columns)

"""The counters for ``/metrics`` that no other package keeps: events, lost events and opened findings."""

from collections import Counter

from vizd.diagnosis.findings.finding import Finding
from vizd.eventlog.window import Window
from vizd.events.catalogue import TYPES
from vizd.monitoring.label_values import escape_controls

__all__ = ["Tally"]


class Tally:
    """Counts since the start of the daemon. This costs a few additions for each window, and none for each event.

    :ivar events: by the name of their type.
    :ivar lost_events: by the name of their node.
    :ivar opened_findings: by their rule.
    :cvar MAX_NODES: the number of nodes that are counted separately. Publishers choose the names, and each name is a
        line of every scrape.
    :cvar OTHER: the name for all further nodes.
    """

    MAX_NODES = 1_000
    OTHER = "other"

    def __init__(self) -> None:
        self.events: dict[str, int] = {event_type.name: 0 for event_type in TYPES}
        self.lost_events: dict[str, int] = {}
        self.opened_findings: Counter[str] = Counter()

    def count_window(self, window: Window) -> None:
        """Count the events of a window. A listener of the log."""
        for event_type, count in zip(TYPES, window.counts, strict=True):
            self.events[event_type.name] += count
        # A mark says what the window has of one node's stream, and how many of its events were lost.
        for mark in window.marks:
            # The series of a node starts with 0 when it connects, so that Prometheus sees its first loss.
            if mark.lost or mark.connected:
                name = self._node_label(escape_controls(mark.publisher.name))
                self.lost_events[name] = self.lost_events.get(name, 0) + mark.lost

    def _node_label(self, name: str) -> str:
        if name in self.lost_events or len(self.lost_events) < self.MAX_NODES:
            return name
        return self.OTHER

    def count_finding(self, finding: Finding, change: str) -> None:
        """Count a finding when it opens. A listener of ``Insight``.

        :param change: ``opened``, ``updated`` or ``closed``.
        """
        if change == "opened":
            self.opened_findings[finding.rule] += 1

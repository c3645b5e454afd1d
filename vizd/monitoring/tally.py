"""Counts events, lost events and opened findings since the start of the daemon, since no other package does."""

import re
from collections import Counter

from vizd.eventlog.window import Window
from vizd.events.catalogue import TYPES
from vizd.insight.finding import Finding

__all__ = ["Tally", "escape_controls"]


class Tally:
    """The cost is a few additions for each window, and none for each event.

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
        self.events: dict[str, int] = dict.fromkeys((each.name for each in TYPES), 0)
        self.lost_events: dict[str, int] = {}
        self.opened_findings: Counter[str] = Counter()

    def count_window(self, window: Window) -> None:
        """Count the events of a window. A listener of the log."""
        for type_, count in zip(TYPES, window.counts, strict=True):
            self.events[type_.name] += count
        for mark in window.marks:
            if mark.lost or mark.connected:  # The series of a node starts with 0 at its first Hello.
                name = self._node_label(escape_controls(mark.publisher.name))
                self.lost_events[name] = self.lost_events.get(name, 0) + mark.lost

    def _node_label(self, name: str) -> str:
        return name if name in self.lost_events or len(self.lost_events) < self.MAX_NODES else self.OTHER

    def count_finding(self, finding: Finding, change: str) -> None:
        """Count a finding when it opens. A listener of ``Insight``."""
        if change == "opened":
            self.opened_findings[finding.rule] += 1


_CONTROLS = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
"""Control characters, line separators, and characters that change the direction of the text after them."""


def escape_controls(name: str) -> str:
    r"""Return the name of a node with escapes such as ``\x1b``. Alerts repeat labels in terminals and chats."""
    return _CONTROLS.sub(lambda found: ascii(found[0])[1:-1], name)

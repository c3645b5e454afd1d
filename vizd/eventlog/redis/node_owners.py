"""Find out from the log to which daemon each node belongs, and which daemons are silent."""

from typing import NamedTuple

from vizd.eventlog.window import Publisher, PublisherMark, Window
from vizd.util.listening_time import ListeningTime

__all__ = ["SILENT_AFTER_S", "NodeOwners"]

SILENT_AFTER_S = 5.0
"""A daemon appends at least one window a second. If there is none for this time, the daemon is dead or can't reach
Redis.
"""
MAX_STEP_S = 2.0
"""At most this time counts between two reads of the stream: twice the longest window."""
MAX_DAEMONS = 1_024
"""Daemons that are remembered. Beyond it, the one that has been silent the longest is forgotten."""


class _LastWindow(NamedTuple):
    """When the last window of a daemon was read: by the monotonic clock, and by the listening time."""

    at_s: float
    listened_s: float


class NodeOwners:
    """A fold over the log that also uses the time at which windows are read.

    The silence of other daemons is measured only while the stream is read to its end. A daemon that was paused has not
    yet read what the others appended in the meantime. The time that a slow read took is no silence of the daemons
    whose windows it brought.
    """

    def __init__(self, now_s: float) -> None:
        """:param now_s: the time of a monotonic clock."""
        self._listened = ListeningTime(now_s, MAX_STEP_S)
        self._began = _LastWindow(now_s, 0.0)
        self._last_windows: dict[str, _LastWindow] = {}
        self._owners: dict[int, tuple[Publisher, str]] = {}

    def fold(self, window: Window, now_s: float) -> None:
        """Process the next window of the log, which was read at ``now_s``."""
        self._last_windows.pop(window.origin, None)
        self._last_windows[window.origin] = _LastWindow(now_s, self._listened.seconds)
        if len(self._last_windows) > MAX_DAEMONS:
            del self._last_windows[next(iter(self._last_windows))]
        for mark in window.marks:
            if mark.is_of_stream:
                self._process_mark(mark, window.origin)

    def _process_mark(self, mark: PublisherMark, origin: str) -> None:
        publisher = mark.publisher
        known = self._owners.get(publisher.node)
        if known is None or known[0] == publisher or mark.connected:
            if mark.connected is False:
                self._owners.pop(publisher.node, None)
            else:
                self._owners[publisher.node] = publisher, origin

    def note_read(self, until_s: float) -> None:
        """Note that all windows that were in the stream at this time have been processed.

        :param until_s: by the same clock as ``now_s``.
        """
        self._listened.count_until(until_s)

    def add_owner(self, publisher: Publisher, origin: str) -> None:
        """Add the daemon of a publisher that the log does not contain any more."""
        self._owners.setdefault(publisher.node, (publisher, origin))

    def __contains__(self, node: int) -> bool:
        return node in self._owners

    def start_listening(self) -> None:
        """Start to measure the silence of daemons. The log must have been read to its end."""
        self._began = _LastWindow(self._listened.counted_until_s, self._listened.seconds)
        self._last_windows.clear()

    def orphaned_publishers(self) -> dict[Publisher, str]:
        """Return the publishers that are connected to a silent daemon, and the name of that daemon."""
        return {publisher: origin for publisher, origin in self._owners.values() if self._is_silent(origin)}

    def _is_silent(self, origin: str) -> bool:
        last, listened = self._last_windows.get(origin, self._began), self._listened
        return min(listened.counted_until_s - last.at_s, listened.seconds - last.listened_s) >= SILENT_AFTER_S

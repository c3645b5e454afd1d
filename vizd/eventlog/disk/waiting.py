"""The queue of the windows that are appended to the log on disk, but not committed yet.

These windows already have their positions. So the next window follows the end of this queue, not the head of the log.
"""

from collections import deque
from itertools import islice

from vizd.eventlog.disk.writer import Entry
from vizd.eventlog.window import Position, Window

__all__ = ["WaitingWindows"]


class WaitingWindows:
    """The waiting windows, the oldest first.

    :ivar end: the position after the newest window, whether it waits or is committed.
    :ivar newest_start_ms: the start of that window; ``None`` if the log is empty.
    :ivar memory_bytes: the estimated size of the waiting windows.
    """

    def __init__(self, head: Position, newest_start_ms: int | None, latest_ms: int) -> None:
        """
        :param head: the position after the committed windows.
        :param newest_start_ms: the start of the newest committed window.
        :param latest_ms: the latest end of all committed windows.
        """
        self.end = head
        self.newest_start_ms = newest_start_ms
        self.memory_bytes = 0
        self._latest_ms = latest_ms
        self._entries: deque[Entry] = deque()

    def __len__(self) -> int:
        return len(self._entries)

    def add(self, window: Window) -> None:
        """Add the window that follows ``end``."""
        self._entries.append(Entry(before=self.end, latest_before_ms=self._latest_ms, window=window))
        self.end = window.position
        self.newest_start_ms = window.start_ms
        self.memory_bytes += window.memory_bytes
        self._latest_ms = max(self._latest_ms, window.end_ms)

    def oldest_entries(self, max_count: int, room_bytes: int) -> list[Entry]:
        """Return the oldest windows, in the form that the writer needs. They stay in the queue.

        :param room_bytes: the result ends with the window that fills this much memory.
        """
        entries = []
        for entry in islice(self._entries, max_count):
            if room_bytes <= 0:
                break
            entries.append(entry)
            room_bytes -= entry.window.memory_bytes
        return entries

    def pop_oldest(self) -> Window:
        """Remove the oldest window, and return it."""
        window = self._entries.popleft().window
        self.memory_bytes -= window.memory_bytes
        return window

    def window_after(self, seq: int) -> Window | None:
        """Return the first waiting window with a higher seq; ``None`` if there is none."""
        committed_seq = self.end.seq - len(self._entries)
        index = max(0, seq - committed_seq)
        if index >= len(self._entries):
            return None
        return self._entries[index].window

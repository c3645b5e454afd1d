"""Read what a directory contains when a daemon starts: the headers of all blocks, and the newest windows.

This is a small part of the database. Damaged data is left out and reported:

- Blocks with damaged headers become a gap. Its size follows from the neighbouring blocks.
- If one of the newest windows is damaged, it remains a block, as do the windows before it. Its readers receive a gap.
- If the last rows are damaged, the end of the log is unknown, and ``lost_end`` is set.
"""

import sqlite3
from array import array
from dataclasses import dataclass, field

from vizd.eventlog.block_head import BlockHead
from vizd.eventlog.disk.rows import Damaged, StoredSummary, block_of, head_of, window_of
from vizd.eventlog.window import START, Position, Window
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facets

__all__ = ["Contents", "LostBlocks", "read_contents"]

NOTHING = StoredSummary(0, frozenset(), frozenset())


class LostBlocks(BlockHead):
    """A replacement for blocks with damaged headers. It has one window, of which only the bounds are known."""

    def __init__(self, left: BlockHead, right: BlockHead) -> None:
        """Fill the gap between ``left`` and ``right``."""
        start_ms, end_ms = left.starts[-1] + 1, right.before.end_ms or 0
        counts = array("I", [0] * len(TYPES))
        super().__init__(
            left.behind, left.latest_ms, [""], array("Q", [start_ms]), array("Q", [end_ms]), counts, NOTHING, NOTHING, 0
        )
        self.latest_ms = right.latest_before_ms
        self.behind = right.before

    def position(self, window: int) -> Position:
        """See ``BlockHead``."""
        return self.before if window < 0 else self.behind


@dataclass(slots=True)
class Contents:
    """The headers and the newest windows of a stored log.

    :ivar heads: of consecutive blocks.
    :ivar windows: the windows after these blocks.
    :ivar keyframes: for each keyframe, in order, the seq of the window before it and its size in bytes.
    :ivar damaged: descriptions of the damaged data, for users.
    :ivar lost_end: the end of the log is unknown.
    :ivar before: the position before ``windows``.
    :ivar latest_before_ms: the latest end of all windows before ``windows``.
    """

    heads: list[BlockHead] = field(default_factory=list)
    windows: list[Window] = field(default_factory=list)
    keyframes: list[tuple[int, int]] = field(default_factory=list)
    damaged: list[str] = field(default_factory=list)
    lost_end: bool = False
    before: Position = START
    latest_before_ms: int = 0

    @property
    def behind(self) -> Position:
        """The position after the newest window."""
        return self.windows[-1].position if self.windows else self.before


def read_contents(connection: sqlite3.Connection) -> Contents:
    """Read the headers and the newest windows.

    :raises sqlite3.DatabaseError: the database can't be read.
    """
    contents = Contents()
    shared: dict[StoredSummary, StoredSummary] = {}
    unsealed: set[int] = set()
    for seq, is_sealed, sealed in connection.execute("SELECT seq, is_sealed, head FROM blocks ORDER BY seq"):
        try:
            head = head_of(seq, sealed, shared)
        except Damaged as why:
            contents.damaged.append(str(why))
            contents.lost_end = True
            continue
        last = contents.heads[-1].behind.seq if contents.heads else head.before.seq
        if head.before.seq > last:
            contents.heads.append(LostBlocks(contents.heads[-1], head))
        elif head.before.seq < last:
            contents.damaged.append(f"row {seq}: another row has the same windows")
            continue
        contents.lost_end = False
        contents.heads.append(head)
        if not is_sealed and len(head) == 1:
            unsealed.add(seq)
    if contents.heads:
        contents.before, contents.latest_before_ms = contents.heads[-1].behind, contents.heads[-1].latest_ms
    _restore_windows(connection, contents, unsealed)
    sizes = "SELECT seq, total(length(pieces)) FROM keyframes GROUP BY seq ORDER BY seq"
    contents.keyframes = [(seq, int(size_bytes)) for seq, size_bytes in connection.execute(sizes)]
    return contents


def _restore_windows(connection: sqlite3.Connection, contents: Contents, unsealed: set[int]) -> None:
    """Turn the newest blocks into plain windows again, back to the first one that is sealed or damaged."""
    facets = Facets()
    windows: list[Window] = []
    while contents.heads and contents.heads[-1].before.seq + 1 in unsealed:
        try:
            windows.append(_read_window(connection, contents.heads[-1], facets))
        except Damaged as why:
            contents.damaged.append(str(why))
            break
        head = contents.heads.pop()
        contents.before, contents.latest_before_ms = head.before, head.latest_before_ms
    contents.windows = windows[::-1]


def _read_window(connection: sqlite3.Connection, head: BlockHead, facets: Facets) -> Window:
    seq = head.before.seq + 1
    rest, whole = connection.execute("SELECT rest, whole FROM blocks WHERE seq = ?", (seq,)).fetchone()
    return window_of(block_of(head, rest, whole, "whole", facets))

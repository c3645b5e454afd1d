"""Reads what a daemon needs of the database at its start: the headers of all blocks, and the newest windows.

This is a small part of the database. Damaged data is left out and reported:

- Blocks with damaged headers become a gap, whose size follows from the neighbouring blocks. If they are the oldest
  blocks, they count as trimmed.
- If one of the newest windows is damaged, it remains a block, as do the windows before it. Its readers receive a gap.
- If the header of the last row is damaged, or a keyframe is newer than that row, the end of the log is unknown, and
  ``lost_end`` is set.
"""

import sqlite3
from array import array
from collections.abc import Sequence
from dataclasses import dataclass, field

from vizd.eventlog.block import BlockHeader
from vizd.eventlog.disk.rows import Damaged, StoredSummary, decode_block, decode_header, to_plain_window
from vizd.eventlog.window import START, Position, Window
from vizd.events.catalogue import TYPES

__all__ = ["Contents", "LostBlocks", "read_contents"]

_NO_EVENTS = StoredSummary(types=0, nodes=frozenset(), shards=frozenset())


class LostBlocks(BlockHeader):
    """Takes the place of blocks with damaged headers. It looks like one empty window that covers all of them."""

    def __init__(self, previous: BlockHeader, following: BlockHeader) -> None:
        """Fill the gap between two readable blocks. It starts just after the last start in ``previous``."""
        super().__init__(
            before=previous.after,
            latest_before_ms=previous.latest_ms,
            origins=[""],
            starts=array("Q", [previous.starts[-1] + 1]),
            ends=array("Q", [following.before.end_ms or 0]),
            counts_by_type=array("I", [0] * len(TYPES)),
            everything=_NO_EVENTS,
            common=_NO_EVENTS,
            memory_bytes=0,
        )
        # The base class has computed these for one empty window. The next block knows the true values.
        self.latest_ms = following.latest_before_ms
        self.after = following.before

    def position(self, index: int) -> Position:
        """Return ``before`` or ``after``. The positions between them are lost."""
        return self.before if index < 0 else self.after


@dataclass(slots=True)
class Contents:
    """The headers and the newest windows of a stored log.

    :ivar headers: the headers of all blocks, in order and without holes.
    :ivar windows: the windows after these blocks, which are not sealed into a block yet.
    :ivar keyframe_bytes: the size of each keyframe, by the seq of the window before it.
    :ivar damaged: descriptions of the damaged data, for users.
    :ivar lost_end: the end of the log is unknown.
    :ivar oldest: the position before the oldest stored window.
    :ivar trimmed_latest_ms: the latest end of all windows before that position.
    """

    headers: list[BlockHeader] = field(default_factory=list)
    windows: list[Window] = field(default_factory=list)
    keyframe_bytes: dict[int, int] = field(default_factory=dict)
    damaged: list[str] = field(default_factory=list)
    lost_end: bool = False
    oldest: Position = START
    trimmed_latest_ms: int = 0

    @property
    def tail(self) -> Position:
        """The position after the blocks, and before ``windows``."""
        return self.headers[-1].after if self.headers else self.oldest

    @property
    def head(self) -> Position:
        """The position after the newest window."""
        return self.windows[-1].position if self.windows else self.tail


def read_contents(connection: sqlite3.Connection, uncounted_parts: Sequence[str]) -> Contents:
    """Read the headers, the newest windows and the sizes of the keyframes.

    :param uncounted_parts: the parts that the size of a keyframe does not include.
    :raises sqlite3.DatabaseError: the database can't be read.
    """
    contents = Contents()
    unsealed_seqs = _read_headers(connection, contents)
    _restore_windows(connection, contents, unsealed_seqs)
    # The connection returns texts as bytes.
    uncounted = {part.encode() for part in uncounted_parts}
    for seq, part, size_bytes in connection.execute("SELECT seq, part, length(pieces) FROM keyframes ORDER BY seq"):
        contents.keyframe_bytes.setdefault(seq, 0)
        if part not in uncounted:
            contents.keyframe_bytes[seq] += size_bytes or 0
    # A repair can keep a keyframe although it has lost the windows before it.
    if connection.execute("SELECT 1 FROM keyframes WHERE seq > ?", (contents.head.seq,)).fetchone():
        contents.damaged.append(f"the windows after {contents.head.seq} are missing")
        contents.lost_end = True
    return contents


def _read_headers(connection: sqlite3.Connection, contents: Contents) -> set[int]:
    """Add the header of each row to ``contents``, and note the damaged ones there.

    :returns: the seqs of the rows that hold one unsealed window.
    """
    headers = contents.headers
    unsealed_seqs = set()
    for seq, is_sealed, column in connection.execute("SELECT seq, is_sealed, head FROM blocks ORDER BY seq"):
        try:
            header = decode_header(seq, column)
        except Damaged as why:
            contents.damaged.append(str(why))
            # This is reset if a readable row follows.
            contents.lost_end = True
            continue
        if headers and header.before.seq < headers[-1].after.seq:
            contents.damaged.append(f"row {seq}: another row has the same windows")
            continue
        if headers and header.before.seq > headers[-1].after.seq:
            headers.append(LostBlocks(headers[-1], header))
        headers.append(header)
        contents.lost_end = False
        # The flag has no checksum, so it is not believed for a block of several windows.
        if not is_sealed and len(header) == 1:
            unsealed_seqs.add(seq)
    if headers:
        contents.oldest = headers[0].before
        contents.trimmed_latest_ms = headers[0].latest_before_ms
    return unsealed_seqs


def _restore_windows(connection: sqlite3.Connection, contents: Contents, unsealed_seqs: set[int]) -> None:
    """Replace the last headers of ``contents`` by their windows, back to a row that is sealed or damaged."""
    while contents.headers and contents.headers[-1].before.seq + 1 in unsealed_seqs:
        try:
            window = _read_window(connection, contents.headers[-1])
        except Damaged as why:
            contents.damaged.append(str(why))
            break
        if window.position != contents.headers[-1].after:
            # It has events of unknown kinds. The row stays as it is, because sealing it would delete them.
            break
        contents.windows.append(window)
        contents.headers.pop()
    contents.windows.reverse()


def _read_window(connection: sqlite3.Connection, header: BlockHeader) -> Window:
    """Return the only window of a row.

    :raises Damaged: the row is damaged.
    :raises sqlite3.DatabaseError: the table is damaged.
    """
    seq = header.before.seq + 1
    row = connection.execute("SELECT rest, whole FROM blocks WHERE seq = ?", (seq,)).fetchone()
    if row is None:
        # The scan for the headers has read this row, so the keys of the B-tree are wrong. SQLite does not notice that.
        raise sqlite3.DatabaseError(f"row {seq} can't be found by its key")
    rest, whole = row
    block = decode_block(header, rest, whole, "whole")
    return to_plain_window(block)

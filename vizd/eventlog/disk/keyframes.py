"""Keyframes in the database."""

from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.window import Position

__all__ = ["StoredKeyframe"]


class StoredKeyframe(Keyframe):
    """A keyframe in the database. Its pieces are not in memory."""

    def __init__(self, position: Position, size_bytes: int) -> None:
        super().__init__(position, ())
        self.memory_bytes = size_bytes
        self.is_made = True

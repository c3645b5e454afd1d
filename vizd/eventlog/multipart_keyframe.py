"""Keyframes that are stored outside of this process, in named parts. Some parts are kept longer than others."""

from collections.abc import Iterable, Iterator

from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.window import Position
from vizd.eventlog.zstd import compress

__all__ = ["STATE", "MultipartKeyframe"]

STATE = "state"
"""The part with which readers of the history begin. ``ILog.read_keyframe`` returns only this part."""


class MultipartKeyframe(Keyframe):
    """A keyframe that is being made or waits to be stored.

    :ivar parts: the compressed pieces of each part.
    """

    def __init__(self, position: Position, pieces: Iterable[tuple[str, bytes]]) -> None:
        """:param pieces: each with the name of its part."""
        super().__init__(position, ())
        self._parted: Iterator[tuple[str, bytes]] = iter(pieces)
        self.parts: dict[str, list[bytes]] = {STATE: self._made}

    def make_pieces(self, count: int) -> bool:
        """See ``Keyframe``."""
        for _ in range(count):
            parted = self._next_piece(self._parted)
            if parted is None:
                self.is_made = True
                return False
            part, piece = parted
            packed = compress(piece)
            self.parts.setdefault(part, []).append(packed)
            self.memory_bytes += len(packed)
        return True

    def drop_other_parts(self) -> None:
        """Drop all parts except ``STATE``, after they have been stored."""
        others = [piece for part, pieces in self.parts.items() if part != STATE for piece in pieces]
        self.memory_bytes -= sum(map(len, others))
        self.parts = {STATE: self._made}

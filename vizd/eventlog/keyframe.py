"""The state of the folds at a position of the log, so that readers do not have to begin at the start of the log.

A keyframe consists of pieces. They are made and compressed a few at a time, so that no append takes long. Their content
is defined by the folds.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import TypeVar

from vizd.eventlog.window import START, Position
from vizd.eventlog.zstd import compress, decompress

__all__ = ["BEGINNING", "Keyframe", "STATE", "MultipartKeyframe"]

T = TypeVar("T")
_PIECE_OVERHEAD_BYTES = 33 + 8
"""A ``bytes`` object and the pointer to it."""


class Keyframe:
    """The state of the folds at one position.

    :ivar position: the keyframe includes all windows before this position.
    :ivar is_made: all pieces are made.
    :ivar memory_bytes: the estimated size.
    :ivar has_failed: a piece could not be made, so the keyframe must not be used.
    """

    def __init__(self, position: Position, pieces: Iterable[bytes]) -> None:
        """
        :param pieces: are read one at a time, when they are needed. Their content must not change in the meantime.
        """
        self.position = position
        self._left = iter(pieces)
        self._made: list[bytes] = []
        self.is_made = False
        self.has_failed = False
        self.memory_bytes = 0

    @classmethod
    def from_packed(cls, position: Position, packed: Sequence[bytes]) -> "Keyframe":
        """Return a keyframe that was stored elsewhere, from its compressed pieces."""
        keyframe = cls(position, ())
        keyframe._made = list(packed)
        keyframe.memory_bytes = sum(len(each) + _PIECE_OVERHEAD_BYTES for each in packed)
        keyframe.is_made = True
        return keyframe

    def make_pieces(self, count: int) -> bool:
        """Make up to ``count`` more pieces. Return whether there may be more.

        :raises ValueError: a piece can't be made.
        """
        for _ in range(count):
            piece = self._next_piece(self._left)
            if piece is None:
                self.is_made = True
                return False
            packed = compress(piece)
            self._made.append(packed)
            self.memory_bytes += len(packed) + _PIECE_OVERHEAD_BYTES
        return True

    def _next_piece(self, left: Iterator[T]) -> T | None:
        """Return the next item of ``left``; ``None`` if there is none.

        :raises ValueError: this item, or an earlier one, can't be made.
        """
        try:
            if not self.has_failed:
                return next(left, None)
        except Exception as why:
            self.has_failed = True
            raise ValueError(f"can't make a keyframe: {why}") from why
        raise ValueError("the keyframe is unusable: one of its pieces could not be made")

    def pieces(self) -> Iterator[bytes]:
        """Yield all pieces in order. Missing ones are made when they are needed."""
        at = 0
        while at < len(self._made) or self.make_pieces(1):
            if at < len(self._made):
                yield decompress(self._made[at])
                at += 1


BEGINNING = Keyframe(START, ())
"""The keyframe at the start of a log. It has no pieces."""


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

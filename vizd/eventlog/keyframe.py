"""A keyframe: the saved content of the folds at one position, so that a reader need not start at the oldest window.

A fold computes something from all windows in order, such as the state. It saves its content as *pieces*, whose format
only the fold knows. The pieces are made and compressed a few at a time, so that no append takes long.
"""

from collections.abc import Iterable, Iterator, Sequence

from vizd.eventlog.window import START, Position
from vizd.eventlog.zstd import compress_with_checksum, decompress

__all__ = ["BEGINNING", "STATE", "Keyframe", "MultipartKeyframe"]

STATE = "state"
"""The name of the part with the newest event of each key. ``ILog.read_keyframe`` returns only this part."""
_PIECE_OVERHEAD_BYTES = 33 + 8
"""The size of an empty ``bytes`` object, and of the pointer to it."""


class Keyframe:
    """A keyframe that has only the state. This is enough for readers of the history.

    :ivar position: the keyframe includes all windows before this position.
    :ivar is_made: all pieces are made.
    :ivar memory_bytes: the estimated size.
    :ivar has_failed: a piece could not be made, so the keyframe must not be used.
    """

    def __init__(self, position: Position, pieces: Iterable[bytes]) -> None:
        """:param pieces: is iterated later, a few at a time. It must then still yield the content at ``position``."""
        self.position = position
        self._remaining = iter(pieces)
        self._packed: list[bytes] = []
        self.is_made = False
        self.has_failed = False
        self.memory_bytes = 0

    @classmethod
    def from_packed(cls, position: Position, packed: Sequence[bytes]) -> Keyframe:
        """Return a keyframe that was stored elsewhere, from its compressed pieces."""
        keyframe = cls(position, ())
        keyframe._packed = list(packed)
        keyframe.memory_bytes = sum(len(piece) + _PIECE_OVERHEAD_BYTES for piece in packed)
        keyframe.is_made = True
        return keyframe

    def pieces(self) -> Iterator[bytes]:
        """Yield all pieces in order, decompressed. Missing ones are made when they are needed.

        :raises ValueError: a piece can't be made.
        """
        index = 0
        while index < len(self._packed) or self.make_pieces(1):
            # In a ``MultipartKeyframe``, the piece just made can belong to another part. The loop then makes the next.
            if index < len(self._packed):
                yield decompress(self._packed[index])
                index += 1

    def make_pieces(self, count: int) -> bool:
        """Make up to ``count`` more pieces. Return whether there may be more.

        :raises ValueError: a piece can't be made.
        """
        for _ in range(count):
            if not self._make_piece():
                self.is_made = True
                return False
        return True

    def _make_piece(self) -> bool:
        """Compress and keep the next piece. Return whether there was one."""
        piece = self._take_next(self._remaining)
        if piece is None:
            return False
        packed = compress_with_checksum(piece)
        self._packed.append(packed)
        self.memory_bytes += len(packed) + _PIECE_OVERHEAD_BYTES
        return True

    def _take_next[T](self, remaining: Iterator[T]) -> T | None:
        """Return the next item of ``remaining``; ``None`` if there is none.

        :raises ValueError: this item, or an earlier one, can't be made.
        """
        if self.has_failed:
            raise ValueError("the keyframe is unusable: one of its pieces could not be made")
        try:
            return next(remaining, None)
        except Exception as why:
            self.has_failed = True
            raise ValueError(f"can't make a keyframe: {why}") from why


BEGINNING = Keyframe(START, ())
"""The keyframe at the start of a log. It has no pieces."""


class MultipartKeyframe(Keyframe):
    """A keyframe with named parts for all folds, from which a daemon can restart. ``pieces`` yields the part ``STATE``.

    :ivar parts: the compressed pieces of each part.
    """

    def __init__(self, position: Position, pieces: Iterable[tuple[str, bytes]]) -> None:
        """:param pieces: pairs of the name of a part and a piece."""
        super().__init__(position, ())
        self._remaining_pairs = iter(pieces)
        # The list is shared with the base class, so that ``pieces`` finds what is added to this part.
        self.parts: dict[str, list[bytes]] = {STATE: self._packed}

    def _make_piece(self) -> bool:
        pair = self._take_next(self._remaining_pairs)
        if pair is None:
            return False
        part, piece = pair
        packed = compress_with_checksum(piece)
        self.parts.setdefault(part, []).append(packed)
        # The other parts leave the memory when they are stored. They can be larger than the log, and must not trim it.
        if part == STATE:
            self.memory_bytes += len(packed)
        return True

    def drop_other_parts(self) -> None:
        """Drop all parts except ``STATE``, after they have been stored."""
        self.parts = {STATE: self._packed}

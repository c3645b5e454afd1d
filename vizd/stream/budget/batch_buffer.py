"""The newest batches of a conflated stream, for readers whose socket was full for a moment.

The batches are numbered from 0, and each reader remembers the number of its next one. The buffer does not know its
readers: it drops the oldest batch when it is full, and a reader that asks for that batch learns that it is too late.
"""

from collections import deque

from vizd.stream.budget.conflated_batch import ConflatedBatch
from vizd.stream.interfaces import TooFarBehind

__all__ = ["BatchBuffer"]


class BatchBuffer:
    """The batches of one stream.

    :ivar next_number: the number that the next batch will have.
    :ivar transitions_end: no batch from this number on has a transition.
    """

    def __init__(self, max_batches: int, max_bytes: int) -> None:
        """
        :param max_bytes: the limit of all messages together. The newest batch is kept whatever its size.
        """
        self.next_number = 0
        self.transitions_end = 0
        self._max_batches = max_batches
        self._max_bytes = max_bytes
        self._batches: deque[ConflatedBatch] = deque()
        self._size_bytes = 0

    def append_batch(self, batch: ConflatedBatch) -> None:
        """Add the next batch, and drop the oldest ones that exceed a limit."""
        batches = self._batches
        batches.append(batch)
        self._size_bytes += batch.size_bytes
        self.next_number += 1
        if batch.transitions:
            self.transitions_end = self.next_number
        while len(batches) > 1 and (len(batches) > self._max_batches or self._size_bytes > self._max_bytes):
            self._size_bytes -= batches.popleft().size_bytes

    def get_batch(self, number: int) -> ConflatedBatch | None:
        """Return the batch with this number; ``None``: there is none yet.

        :raises TooFarBehind: it is no longer kept.
        """
        if number >= self.next_number:
            return None
        oldest_number = self.next_number - len(self._batches)
        if number < oldest_number:
            raise TooFarBehind(f"batch {number} is no longer kept")
        return self._batches[number - oldest_number]

    def drop_all(self) -> None:
        """Drop all batches and skip a number, so that even a reader that has read all of them gets ``TooFarBehind``."""
        self.next_number += 1
        self._batches.clear()
        self._size_bytes = 0

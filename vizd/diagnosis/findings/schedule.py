"""Timers that run on the time of the log, for code that has no clock.

No timer fires by itself: at the end of each window, the owner of a schedule asks which items are due. Each item stores
when it is due, so the schedule need not be saved. It can be rebuilt from the saved items.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, Protocol

__all__ = ["MAX_OUTDATED", "Schedulable", "Schedule"]

MAX_OUTDATED = 1_000
"""Outdated entries are removed when the heap has more than two entries for each item, plus this many. The removal
visits the whole heap, so it should be rare."""


class Schedulable(Protocol):
    """An item of a ``Schedule``.

    :ivar due_ms: when it is due; ``None``: it is not scheduled. Setting it to ``None`` cancels the item.
    :ivar turn: a serial number. Of two items that are due at the same time, the one with the lower number is first.
    """

    due_ms: int | None
    turn: int


class _Entry[Item: Schedulable](NamedTuple):
    """An item with the time and the turn that it was given. Turns are unique, so items are never compared."""

    due_ms: int
    turn: int
    item: Item

    @property
    def is_current(self) -> bool:
        """Whether the item was neither cancelled nor given another time since."""
        return self.item.due_ms is not None and self.item.turn == self.turn


class Schedule[Item: Schedulable]:
    """The items that will be due, in a heap.

    A heap can't remove an entry quickly. So if an item is cancelled or gets an earlier time, its old entry stays. Such
    an entry is *outdated*, and is skipped when its time comes.
    """

    def __init__(self, before_change: Callable[[Item], object]) -> None:
        """
        :param before_change: ``pop_due`` calls it with each due item, just before it clears the item's ``due_ms``.
        """
        self._before_change = before_change
        self._heap: list[_Entry[Item]] = []
        self._last_turn = 0

    def __len__(self) -> int:
        """Return the number of entries, including outdated ones."""
        return len(self._heap)

    def add_item(self, item: Item, at_ms: int, item_count: int) -> None:
        """Schedule an item, unless it is already scheduled for this time or an earlier one.

        :param item_count: the number of all items of the caller. It decides when outdated entries are removed.
        """
        if item.due_ms is not None and item.due_ms <= at_ms:
            return
        self._last_turn += 1
        item.due_ms = at_ms
        item.turn = self._last_turn
        heapq.heappush(self._heap, _Entry(at_ms, item.turn, item))
        if len(self._heap) > 2 * item_count + MAX_OUTDATED:
            self._remove_outdated()

    def _remove_outdated(self) -> None:
        self._heap = [entry for entry in self._heap if entry.is_current]
        heapq.heapify(self._heap)

    def pop_due(self, now_ms: int) -> Iterator[Item]:
        """Remove and yield the items that are due at ``now_ms``, the earliest first. Items may be added meanwhile."""
        while self._heap and self._heap[0].due_ms <= now_ms:
            entry = heapq.heappop(self._heap)
            if entry.is_current:
                self._before_change(entry.item)
                entry.item.due_ms = None
                yield entry.item

    def restore(self, items: Iterable[Item]) -> None:
        """Restore the schedule from the ``due_ms`` and ``turn`` of its items."""
        self._heap = [_Entry(item.due_ms, item.turn, item) for item in items if item.due_ms is not None]
        heapq.heapify(self._heap)
        self._last_turn = max((entry.turn for entry in self._heap), default=0)

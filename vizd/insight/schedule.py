"""Timers in the time of the log, for code that has no clock: at the end of a window, it asks which items are due.

Each item stores its own time. So a keyframe of the items contains the whole schedule.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator
from typing import Protocol, TypeVar

__all__ = ["MAX_OUTDATED", "Schedulable", "Schedule"]

MAX_OUTDATED = 1_000
"""Outdated entries are removed when they outnumber the items by more than this. That visits the whole heap, so it
should be rare."""


class Schedulable(Protocol):
    """An item of a ``Schedule``.

    :ivar due_ms: when it is due; ``None``: it is not scheduled. Setting it to ``None`` cancels the item.
    :ivar turn: a serial number. Of two items that are due at the same time, the one with the lower number is first.
    """

    due_ms: int | None
    turn: int


Item = TypeVar("Item", bound=Schedulable)


class Schedule(list[tuple[int, int, Item]]):
    """A heap of entries, each with the ``due_ms`` and the ``turn`` that an item was given, and the item.

    A heap can't remove an entry quickly. So if an item is cancelled or gets an earlier time, its old entry stays. It is
    outdated, and is skipped when its time comes.
    """

    def __init__(self, before_change: Callable[[Item], object] = lambda item: None) -> None:
        """
        :param before_change: is called with each due item before its ``due_ms`` is cleared.
        """
        self._before_change = before_change
        self._last_turn = 0

    def add_item(self, item: Item, at_ms: int, item_count: int) -> None:
        """Schedule an item, unless it is already scheduled for an earlier time.

        :param item_count: the number of items that can be scheduled. It limits the size of the heap.
        """
        if item.due_ms is not None and item.due_ms <= at_ms:
            return
        self._last_turn += 1
        item.due_ms = at_ms
        item.turn = self._last_turn
        heapq.heappush(self, (at_ms, item.turn, item))
        if len(self) > 2 * item_count + MAX_OUTDATED:
            self._remove_outdated()

    def _remove_outdated(self) -> None:
        self[:] = [(at_ms, turn, item) for at_ms, turn, item in self if _is_current(item, turn)]
        heapq.heapify(self)

    def pop_due(self, now_ms: int) -> Iterator[Item]:
        """Remove and yield the items that are due at ``now_ms``, the earliest first."""
        while self:
            at_ms, turn, item = self[0]
            if at_ms > now_ms:
                return
            heapq.heappop(self)
            if _is_current(item, turn):
                self._before_change(item)
                item.due_ms = None
                yield item

    def restore(self, items: Iterable[Item]) -> None:
        """Restore the schedule from the ``due_ms`` and ``turn`` of its items."""
        self[:] = [(item.due_ms, item.turn, item) for item in items if item.due_ms is not None]
        heapq.heapify(self)
        self._last_turn = max((turn for _, turn, _ in self), default=0)


def _is_current(item: Schedulable, turn: int) -> bool:
    """Return whether the entry of an item with this turn is not outdated."""
    return item.due_ms is not None and item.turn == turn

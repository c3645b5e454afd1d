"""A cache with a maximum number of items and of bytes, for results that several clients need at about the same time."""

from collections import OrderedDict

__all__ = ["BoundedCache"]


class BoundedCache[K, V]:
    """A mapping that drops its oldest items when it exceeds a limit.

    Reading an item does not renew it. All readers of an item come soon after it was made, so that would gain nothing.
    """

    def __init__(self, max_items: int, max_bytes: int) -> None:
        self._max_items = max_items
        self._max_bytes = max_bytes
        self._items: OrderedDict[K, tuple[V, int]] = OrderedDict()
        """Each value with its size in bytes, oldest first."""
        self._bytes = 0

    def __contains__(self, key: K) -> bool:
        return key in self._items

    def __getitem__(self, key: K) -> V:
        value, _ = self._items[key]
        return value

    def get(self, key: K) -> V | None:
        """Return the value of ``key``; ``None`` if there is none."""
        item = self._items.get(key)
        if item is None:
            return None
        value, _ = item
        return value

    def store(self, key: K, value: V, size_bytes: int) -> V:
        """Store ``value`` under ``key``, in place of an earlier one, and return it.

        A value that is larger than ``max_bytes`` is not stored, and the earlier one is dropped all the same.
        """
        # Two readers may have made the same item at the same time.
        if key in self._items:
            _, replaced_bytes = self._items.pop(key)
            self._bytes -= replaced_bytes
        if size_bytes > self._max_bytes:
            return value
        self._items[key] = (value, size_bytes)
        self._bytes += size_bytes
        while len(self._items) > self._max_items or self._bytes > self._max_bytes:
            _, (_, dropped_bytes) = self._items.popitem(last=False)
            self._bytes -= dropped_bytes
        return value

"""A bounded dict for what a rule stores about each of its subjects."""

from collections.abc import Hashable
from typing import TypeVar

from vizd.state.snapshots import CopiedDict

__all__ = ["Subjects"]

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


class Subjects(CopiedDict[K, V]):
    """Its order is the order of the ``set_newest`` calls.

    :cvar MAX: the number of entries: ten times NoriKV's default number of shards. Beyond it the oldest is removed.
    """

    MAX = 10_000

    def set_newest(self, key: K, value: V) -> None:
        """Set a value, and make it the newest entry."""
        self.pop(key, None)
        self[key] = value
        if len(self) > self.MAX:
            del self[next(iter(self))]

"""The earlier versions of an incident or of the summary, so that ``at=`` answers what was known at that time."""

from bisect import bisect_right
from dataclasses import fields
from typing import Any, TypeVar

import msgspec

__all__ = ["History"]

_MAX_BYTES = 256 * 1024
"""The size of the changes of one history: about an hour of a number that changes each second."""
_VERSION_BYTES = 20
"""The size of a version without its fields."""

T = TypeVar("T")
_Version = tuple[int, dict[str, bytes]]
"""Since when it holds, and the MessagePack of the fields that differ from the previous version."""


class History(msgspec.Struct, array_like=True):
    """The versions of a dataclass, in the order of time.

    Beyond ``_MAX_BYTES``, short versions are merged with the next one. The answer for their time is then the version
    before them.

    :ivar size_bytes: the size of all versions except the first.
    """

    versions: list[_Version] = []
    size_bytes: int = 0

    def append(self, at_ms: int, value: Any, before: Any) -> None:
        """Add a version.

        :param before: the previous version; ``None`` if there is none.
        """
        changed = {
            each.name: msgspec.msgpack.encode(getattr(value, each.name))
            for each in fields(value)
            if not self.versions or getattr(value, each.name) != getattr(before, each.name)
        }
        if self.versions:
            at_ms, self.size_bytes = max(at_ms, self.versions[-1][0]), self.size_bytes + _size(changed)
        self.versions.append((at_ms, changed))
        while self.size_bytes > _MAX_BYTES and len(self.versions) > 2:
            self._merge_shortest()

    def trim(self, before_ms: int) -> None:
        """Remove the versions that were replaced before ``before_ms``. Fast if there are none."""
        while len(self.versions) > 1 and self.versions[1][0] <= before_ms:
            (_, first), (at_ms, second) = self.versions[:2]
            self.versions[:2] = [(at_ms, first | second)]
            self.size_bytes -= _size(second)

    def rewind(self, at_ms: int) -> None:
        """Remove the versions after an instant. ``append`` must not be called any more."""
        del self.versions[bisect_right(self.versions, at_ms, key=lambda each: each[0]) :]

    def _merge_shortest(self) -> None:
        """Merge a quarter of the versions, no two of which follow each other, with the next one."""
        versions = self.versions
        indexes = sorted(range(1, len(versions) - 1, 2), key=lambda each: versions[each + 1][0] - versions[each][0])
        for index in sorted(indexes[: len(indexes) // 2 + 1], reverse=True):
            (_, first), (at_ms, second) = self.versions[index : index + 2]
            self.versions[index : index + 2] = [(at_ms, first | second)]
        self.size_bytes = sum(_size(changed) for _, changed in self.versions[1:])

    def at(self, at_ms: int, kind: type[T]) -> T | None:
        """Return the version that held at an instant; ``None`` if there was none."""
        encoded: dict[str, bytes] = {}
        for _, changed in self.versions[: bisect_right(self.versions, at_ms, key=lambda each: each[0])]:
            encoded |= changed
        whole = msgspec.msgpack.encode({name: msgspec.Raw(value) for name, value in encoded.items()})
        return msgspec.msgpack.decode(whole, type=kind) if encoded else None

    def copy(self) -> "History":
        """Return a copy for a keyframe."""
        return History(list(self.versions), self.size_bytes)


def _size(changed: dict[str, bytes]) -> int:
    return _VERSION_BYTES + sum(map(len, changed.values()))

"""The earlier versions of an incident or of the summary, so that a client can ask what was known at a past time.

Only the first version is stored completely. Each later one has the fields that differ from the one before.
"""

from bisect import bisect_right
from dataclasses import fields
from typing import Any, NamedTuple, TypeVar

import msgspec

__all__ = ["History"]

_MAX_BYTES = 256 * 1024
"""The limit for ``History.size_bytes``: about an hour of a number that changes each second."""
_VERSION_BYTES = 20
"""What a version counts for that limit, beside its fields."""

T = TypeVar("T")


class _Version(NamedTuple):
    """One entry of a history.

    :ivar since_ms: since when it holds.
    :ivar changed: by name, the MessagePack of the fields that differ from the previous version.
    """

    since_ms: int
    changed: dict[str, bytes]

    @property
    def size_bytes(self) -> int:
        return _VERSION_BYTES + sum(map(len, self.changed.values()))


class History(msgspec.Struct, array_like=True):
    """The versions of a dataclass, in the order of time.

    Beyond ``_MAX_BYTES``, versions that have held for a short time are merged into the next one. The answer for their
    time is then the version before them.

    :ivar size_bytes: the size of all versions except the first.
    """

    versions: list[_Version] = []
    size_bytes: int = 0

    @property
    def newest_ms(self) -> int:
        """Since when the newest version holds. There must be one."""
        return self.versions[-1].since_ms

    def append(self, at_ms: int, value: Any, before: Any) -> None:
        """Add a version.

        :param before: the previous version; ``None`` if there is none.
        """
        names = [field.name for field in fields(value)]
        if not self.versions:
            self.versions.append(_Version(at_ms, _encode_fields(value, names)))
            return
        changed_names = [name for name in names if getattr(value, name) != getattr(before, name)]
        # The versions must stay sorted, because they are searched by time.
        since_ms = max(at_ms, self.newest_ms)
        version = _Version(since_ms, _encode_fields(value, changed_names))
        self.versions.append(version)
        self.size_bytes += version.size_bytes
        while self.size_bytes > _MAX_BYTES and len(self.versions) > 2:
            self._merge_shortest()

    def at(self, at_ms: int, value_type: type[T]) -> T | None:
        """Return the version that held at an instant; ``None`` if there was none."""
        encoded_fields: dict[str, bytes] = {}
        for version in self.versions[: self._count_until(at_ms)]:
            encoded_fields |= version.changed
        if not encoded_fields:
            return None
        # ``Raw`` joins the encoded fields into one map as they are, and msgspec makes the dataclass from that.
        encoded = msgspec.msgpack.encode({name: msgspec.Raw(value) for name, value in encoded_fields.items()})
        return msgspec.msgpack.decode(encoded, type=value_type)

    def trim(self, before_ms: int) -> None:
        """Remove the versions that were replaced before ``before_ms``. Fast if there are none."""
        while len(self.versions) > 1 and self.versions[1].since_ms <= before_ms:
            # The second version becomes the first, which does not count.
            self.size_bytes -= self.versions[1].size_bytes
            self._merge_into_next(0)

    def rewind(self, at_ms: int) -> None:
        """Remove the versions after an instant."""
        kept_count = self._count_until(at_ms)
        # The first version does not count for the size.
        self.size_bytes -= sum(version.size_bytes for version in self.versions[max(kept_count, 1) :])
        del self.versions[kept_count:]

    def copy(self) -> "History":
        """Return a copy that later versions do not change."""
        return History(list(self.versions), self.size_bytes)

    def _count_until(self, at_ms: int) -> int:
        return bisect_right(self.versions, at_ms, key=lambda version: version.since_ms)

    def _merge_shortest(self) -> None:
        """Merge about a quarter of the versions into their successors, preferring those that held for a short time."""

        def duration_ms(index: int) -> int:
            return self.versions[index + 1].since_ms - self.versions[index].since_ms

        # Only every second version is a candidate, so that no long run of short ones disappears as a whole.
        candidates = sorted(range(1, len(self.versions) - 1, 2), key=duration_ms)
        shortest = candidates[: len(candidates) // 2 + 1]
        # From the end, so that the other indexes stay valid.
        for index in sorted(shortest, reverse=True):
            self._merge_into_next(index)
        self.size_bytes = sum(version.size_bytes for version in self.versions[1:])

    def _merge_into_next(self, index: int) -> None:
        earlier = self.versions.pop(index)
        later = self.versions[index]
        self.versions[index] = _Version(later.since_ms, earlier.changed | later.changed)


def _encode_fields(value: Any, names: list[str]) -> dict[str, bytes]:
    return {name: msgspec.msgpack.encode(getattr(value, name)) for name in names}

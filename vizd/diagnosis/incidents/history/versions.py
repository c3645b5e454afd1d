"""The earlier versions of an incident or of the summary, so that a client can ask what was known at a past time.

Only the first version is stored completely. Each later one has the fields that differ from the one before. When
there are many, they are compressed, and the newest one becomes the first.
"""

from bisect import bisect_right
from dataclasses import fields
from typing import Any, NamedTuple

import msgspec

from vizd.state.packed_history import Chunk, PackedHistory, TimeRange, pack, unpack

__all__ = ["History"]

_CHUNK_BYTES = 256 * 1024
"""The versions are compressed when ``History.size_bytes`` exceeds this. That takes about 1 ms."""
_MAX_PACKED_BYTES = 4 << 20
"""The limit for the compressed versions of one history. An hour of a restart loop needs less than half of it."""
_MAX_UNPACKED_BYTES = 16 * _CHUNK_BYTES
"""A chunk also has its first version, and the names of the fields."""
_VERSION_BYTES = 20
"""What a version counts for ``History.size_bytes``, beside its fields."""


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

    :ivar versions: the last ones.
    :ivar size_bytes: the size of these, except the first.
    :ivar packed: the earlier ones.
    """

    versions: list[_Version] = []
    size_bytes: int = 0
    packed: PackedHistory = msgspec.field(default_factory=PackedHistory)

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
        if self.size_bytes > _CHUNK_BYTES:
            chunk = Chunk(self.versions[0].since_ms, since_ms, pack(self.versions[:-1]))
            self.packed.append(chunk, _MAX_PACKED_BYTES)
            self.versions = [_Version(since_ms, _encode_fields(value, names))]
            self.size_bytes = 0

    def at[T](self, at_ms: int, value_type: type[T]) -> T | None:
        """Return the version that held at an instant; ``None`` if there was none, or it was dropped."""
        encoded_fields: dict[str, bytes] = {}
        for version in self._versions_until(at_ms):
            encoded_fields |= version.changed
        if not encoded_fields:
            return None
        # ``Raw`` joins the encoded fields into one map as they are, and msgspec makes the dataclass from that.
        encoded = msgspec.msgpack.encode({name: msgspec.Raw(value) for name, value in encoded_fields.items()})
        return msgspec.msgpack.decode(encoded, type=value_type)

    def trim(self, before_ms: int) -> None:
        """Remove the versions that were replaced before ``before_ms``. Fast if there are none."""
        self.packed.trim(before_ms)
        while len(self.versions) > 1 and self.versions[1].since_ms <= before_ms:
            # The second version becomes the first, which does not count.
            first, second = self.versions[:2]
            self.size_bytes -= second.size_bytes
            self.versions[:2] = [_Version(second.since_ms, first.changed | second.changed)]

    def rewind(self, at_ms: int) -> None:
        """Remove the versions after an instant."""
        self.versions = self._versions_until(at_ms)
        self.size_bytes = sum(version.size_bytes for version in self.versions[1:])
        self.packed.remove_after(at_ms)

    def copy(self, time_range: TimeRange) -> History:
        """Return a copy that later versions do not change. It has the newest version, and all of a time range."""
        return History(list(self.versions), self.size_bytes, self.packed.copy(time_range))

    def _versions_until(self, at_ms: int) -> list[_Version]:
        """Return the versions up to an instant, from the last complete one on."""
        chunks = self.packed.at(at_ms)
        versions = unpack(chunks[0].content, list[_Version], _MAX_UNPACKED_BYTES) if chunks else self.versions
        count = bisect_right(versions, at_ms, key=lambda version: version.since_ms)
        return versions[:count]


def _encode_fields(value: Any, names: list[str]) -> dict[str, bytes]:
    return {name: msgspec.msgpack.encode(getattr(value, name)) for name in names}

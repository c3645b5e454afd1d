"""Dicts that can be copied or read as they were, while they change.

The copy has the content of the moment in which it was started: an entry that changes before it was copied is encoded
first. During a copy, a window therefore has additional costs only for the entries that it changes.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from typing import Any, Generic, TypeVar

import msgspec

__all__ = ["CopiedDict", "Entries", "SnapshotDict"]

Entries = list[msgspec.Raw]
"""A part of a copy. Each item is the MessagePack of [key, value]."""

_ROWS = 128
"""Entries per part, if they are small. Such a part takes about 0.3 ms."""

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


class CopiedDict(dict[K, V]):
    """To change a value in place, get it by its key and finish the change before the next part of a copy is made.

    Values from ``values`` and ``items`` must not be changed.
    """

    def __init__(
        self,
        entry: Any,
        enc_hook: Callable[[Any], Any] | None = None,
        dec_hook: Callable[[type, Any], Any] | None = None,
        rows: int | None = None,
    ) -> None:
        """
        :param entry: the type of (key, value) for msgspec. The hooks convert types that msgspec does not support.
        :param rows: entries per part, if they are large.
        """
        super().__init__()
        self._encode = msgspec.msgpack.Encoder(enc_hook=enc_hook).encode
        self._decode = msgspec.msgpack.Decoder(entry, dec_hook=dec_hook).decode
        self._rows = rows
        self._uncopied_keys: set[K] = set()
        self._encoded_entries: dict[K, msgspec.Raw] = {}

    def __getitem__(self, key: K) -> V:
        if self._uncopied_keys:
            self._encode_for_copy(key)
        return super().__getitem__(key)

    def __setitem__(self, key: K, value: V) -> None:
        if self._uncopied_keys:
            self._encode_for_copy(key)
        super().__setitem__(key, value)

    def __delitem__(self, key: K) -> None:
        if self._uncopied_keys:
            self._encode_for_copy(key)
        super().__delitem__(key)

    def get(self, key: K, default: Any = None) -> Any:
        if self._uncopied_keys:
            self._encode_for_copy(key)
        return super().get(key, default)

    def pop(self, key: K, *default: Any) -> Any:
        if self._uncopied_keys:
            self._encode_for_copy(key)
        return super().pop(key, *default)

    def copy_in_parts(self) -> Iterator[Entries]:
        """Return a copy of the current content, in order. If the previous copy is not complete, encode its rest now."""
        for key in list(self._uncopied_keys):
            self._encode_for_copy(key)
        order = list(self)
        self._uncopied_keys, self._encoded_entries = set(order), {}
        return self._copy_parts(order, self._uncopied_keys, self._encoded_entries)

    def _copy_parts(
        self, order: list[K], uncopied_keys: set[K], encoded_entries: dict[K, msgspec.Raw]
    ) -> Iterator[Entries]:
        rows = self._rows or _ROWS
        for begin in range(0, len(order), rows):
            keys = order[begin : begin + rows]
            for key in keys:
                if key in uncopied_keys:
                    self._encode_for_copy(key)
            yield [encoded_entries.pop(key) for key in keys]

    def _encode_for_copy(self, key: K) -> None:
        if key in self._uncopied_keys:
            self._uncopied_keys.discard(key)
            self._encoded_entries[key] = msgspec.Raw(self._encode((key, super().__getitem__(key))))

    def decode_entries(self, entries: Iterable[msgspec.Raw]) -> list[tuple[K, V]]:
        """Decode a part of a copy. The dict does not change.

        :raises ValueError: the part is invalid.
        """
        try:
            return [self._decode(each) for each in entries]
        except msgspec.DecodeError as why:
            raise ValueError(f"keyframe: {why}") from None


class SnapshotDict(Generic[K, V]):
    """For data that changes rarely: the first change after a snapshot copies the dict.

    :ivar current: the current content. Callers must not change or store it.
    """

    def __init__(self) -> None:
        self.current: dict[K, V] = {}
        self._is_shown = False

    def snapshot(self) -> Mapping[K, V]:
        """Return a snapshot of the current content."""
        self._is_shown = True
        return self.current

    def set_last(self, key: K, value: V) -> None:
        """Set a value and move its key to the end."""
        own = self._writable()
        own.pop(key, None)
        own[key] = value

    def delete_key(self, key: K) -> None:
        """Delete a key if it exists."""
        if key in self.current:
            del self._writable()[key]

    def _writable(self) -> dict[K, V]:
        if self._is_shown:
            self.current = dict(self.current)
            self._is_shown = False
        return self.current

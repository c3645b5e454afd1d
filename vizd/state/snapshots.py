"""Dicts whose content at one moment can be read later, while they go on changing.

Keyframes and answers are made in small steps, and windows are processed between these. Copying all data before the
first step would block the reactor, so both classes put it off until it is needed:

- ``CopiedDict`` is for keyframes of large data that changes often. It saves an entry just before it may change.
- ``SnapshotDict`` is for data that changes rarely. It copies the whole dict before the next change.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from typing import Any

import msgspec

__all__ = ["CopiedDict", "Entries", "SnapshotDict"]

Entries = list[msgspec.Raw]
"""A part of a copy. Each item is the MessagePack of [key, value]."""

_ROWS = 128
"""The default number of entries in a part. Encoding so many small ones takes about 0.3 ms."""


class CopiedDict[K: Hashable, V](dict[K, V]):
    """A dict that can be encoded in parts, each with the content of the moment in which the copy was started.

    Values may be changed in place. So during a copy, any access by key first encodes the entry, unless the copy has it
    already. This has two consequences for callers:

    - To change a value, get it by its key, and finish the change before the next copy starts or continues.
    - Values from ``values`` and ``items`` must not be changed.

    Only the methods that are overridden here protect a copy. Others, such as ``update``, must not run during one.

    The accessors are hot, so they check for a running copy before they call anything, and the readers avoid ``super``.
    """

    def __init__(
        self,
        entry: Any,
        enc_hook: Callable[[Any], Any] | None = None,
        dec_hook: Callable[[type, Any], Any] | None = None,
        rows: int | None = None,
    ) -> None:
        """
        :param entry: the type ``tuple[K, V]``, for msgspec.
        :param enc_hook: with ``dec_hook``, converts the types that msgspec does not support.
        :param rows: the number of entries in a part. Use fewer than the default if they are large.
        """
        super().__init__()
        self._encode = msgspec.msgpack.Encoder(enc_hook=enc_hook).encode
        self._decode = msgspec.msgpack.Decoder(entry, dec_hook=dec_hook).decode
        self._rows = rows
        self._uncopied_keys: set[K] = set()
        """The keys that the running copy has not encoded yet; empty if none is running."""
        self._encoded_entries: dict[K, msgspec.Raw] = {}
        """The entries that it has encoded, but not yet returned in a part."""

    def __getitem__(self, key: K) -> V:
        if self._uncopied_keys:
            self._encode_for_copy(key)
        return dict.__getitem__(self, key)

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
        return dict.get(self, key, default)

    def pop(self, key: K, *default: Any) -> Any:
        if self._uncopied_keys:
            self._encode_for_copy(key)
        return super().pop(key, *default)

    def copy_in_parts(self) -> Iterator[Entries]:
        """Start a copy of the current content, and return its parts. Each is encoded when it is requested."""
        # Only one copy can follow the changes, so the rest of the previous one is encoded now.
        for key in list(self._uncopied_keys):
            self._encode_for_copy(key)
        order = list(self)
        self._uncopied_keys = set(order)
        self._encoded_entries = {}
        # The iterator gets these objects as arguments, because a later copy replaces the attributes.
        return self._copy_parts(order, self._uncopied_keys, self._encoded_entries)

    def _copy_parts(
        self, order: list[K], uncopied_keys: set[K], encoded_entries: dict[K, msgspec.Raw]
    ) -> Iterator[Entries]:
        rows = self._rows or _ROWS
        for start in range(0, len(order), rows):
            keys = order[start : start + rows]
            for key in keys:
                if key in uncopied_keys:
                    self._encode_for_copy(key)
            yield [encoded_entries.pop(key) for key in keys]

    def _encode_for_copy(self, key: K) -> None:
        """Encode the entry now, if the running copy still needs it."""
        if key in self._uncopied_keys:
            self._uncopied_keys.discard(key)
            value = super().__getitem__(key)
            self._encoded_entries[key] = msgspec.Raw(self._encode((key, value)))

    def decode_entries(self, entries: Iterable[msgspec.Raw]) -> list[tuple[K, V]]:
        """Decode a part of a copy. The dict does not change.

        :raises ValueError: the part is invalid.
        """
        try:
            return [self._decode(entry) for entry in entries]
        except (msgspec.DecodeError, RecursionError) as why:
            raise ValueError(f"keyframe: {why}") from None


class SnapshotDict[K: Hashable, V]:
    """A dict with snapshots that cost nothing until it changes: the first change after a snapshot copies the dict.

    :ivar current: the current content. Callers must not change it, or keep it across a change.
    """

    def __init__(self) -> None:
        self.current: dict[K, V] = {}
        self._is_shared = False

    def snapshot(self) -> Mapping[K, V]:
        """Return the current content. The result never changes."""
        self._is_shared = True
        return self.current

    def set_last(self, key: K, value: V) -> None:
        """Set a value and move its key to the end."""
        content = self._writable()
        content.pop(key, None)
        content[key] = value

    def delete_key(self, key: K) -> None:
        """Delete a key if it exists."""
        if key in self.current:
            del self._writable()[key]

    def _writable(self) -> dict[K, V]:
        if self._is_shared:
            self.current = dict(self.current)
            self._is_shared = False
        return self.current

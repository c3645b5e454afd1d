"""Finds values in the JSON of events without parsing it, for hot code. No other package knows the layout of this text.

``to_json`` writes the fields in the order of the catalogue, without spaces::

    {"ts":1700000000000,"node":1,"event":{"type":"Wal","data":{...,"kind":{"kind":"Fsync","ms":7}}},"shard":3}
"""

import re
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from operator import itemgetter

from vizd.events.catalogue import Kind
from vizd.events.facet import Facet

__all__ = [
    "EVENT_START",
    "Extractor",
    "duration_of",
    "fsync_tail_slice",
    "fsync_tails",
    "make_extractor",
    "split_events",
    "term_of",
    "ts_of",
    "without_milliseconds",
]

EVENT_START = b'{"ts":'
"""Each event starts with this. Nothing else in an event looks like it, because quotes in strings are escaped."""
_U32_DIGITS = 10
"""The digits of the longest possible duration."""
_tail_of = itemgetter(slice(-_U32_DIGITS, None))
_SHORTEST_HEAD = len(b'{"ts":1,"node":1,"event":{"type":"')
"""A search for a field of an event starts at this offset, because the JSON begins with the ``node`` of the publisher,
and a field can have the same name. No field starts before the offset."""
_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
"""A JSON string with its quotes. It may contain escaped quotes."""
_OTHER_VALUE = r"[^,}]+"
"""Any other plain JSON value: it ends at a comma or a brace."""

Extractor = Callable[[bytes], bytes]
"""Returns some values from the JSON of an event."""


def split_events(text: bytes) -> list[bytes]:
    """Split the JSON of events that are separated by commas."""
    if not text:
        return []
    # Line breaks in strings are escaped, so they can serve as separators.
    return text.replace(b',{"ts":', b'\n{"ts":').split(b"\n")


def make_extractor(kind: Kind, names: list[str]) -> Extractor:
    """Return a function that finds these values in the JSON of an event, and joins them with commas.

    :param names: names of fields, or ``publisher`` for the first ``node`` in the JSON.
    """
    # No string in the JSON contains one of these patterns, because the quotes in strings are escaped.
    patterns = {"publisher": f'"node":({_OTHER_VALUE})'}
    for field in (*kind.type.fields, *kind.fields):
        value = _STRING if field.value_type == "string" else _OTHER_VALUE
        patterns[field.name] = f'"{field.name}":({value})'
    json_order = [name for name in patterns if name in names]
    pattern = ".*?".join(patterns[name] for name in json_order)
    search = re.compile(pattern.encode()).search
    # The result has the values in the order of ``names``. The groups of a pattern count from 1.
    groups = [1 + json_order.index(name) for name in names]
    start = 0 if "publisher" in names else _SHORTEST_HEAD

    def extract(fragment: bytes) -> bytes:
        match = search(fragment, start)
        if match is None:
            raise ValueError(f"not an event of kind {kind}: {fragment[:200]!r}")
        if len(groups) == 1:
            return match[1]
        return b",".join(match.group(*groups))

    return extract


def term_of(fragment: bytes) -> int:
    """Return the term from the JSON of a LeaderElected or StepDown. It is never the last field."""
    start = fragment.index(b'"term":', _SHORTEST_HEAD) + len(b'"term":')
    end = fragment.index(b",", start)
    return int(fragment[start:end])


def ts_of(fragment: bytes) -> int:
    """Return ``ts`` from the JSON of an event, which starts with it."""
    return int(fragment[6 : fragment.index(b",")])


def without_milliseconds(fragments: Iterable[bytes]) -> list[bytes]:
    """Return the JSON of each event without the last 3 of the 13 digits of its ``ts``."""
    return [fragment[:16] + fragment[19:] for fragment in fragments]


# The *tail* of an fsync is a short text that ends with its duration, such as ``nc","ms":7``.


def fsync_tails(fragments: Iterable[bytes]) -> Iterator[bytes]:
    """Return the tail of each of these fsyncs."""
    # Only the duration is followed by three braces. The last part is the rest of the last event.
    parts = b"".join(fragments).split(b"}}}")
    return map(_tail_of, parts[:-1])


def fsync_tail_slice(facet: Facet) -> slice:
    """Return where the JSON of each fsync with this facet has its tail."""
    # The duration is the last value of the event. Only the shard can follow it.
    after_duration = "}}}}"
    if facet.shard is not None:
        after_duration = '}}},"shard":' + str(facet.shard) + "}"
    end = -len(after_duration)
    return slice(end - _U32_DIGITS, end)


@lru_cache(maxsize=1_024)  # Nearly all fsyncs take less than a second.
def duration_of(tail: bytes) -> int:
    """Return the milliseconds in the tail of an fsync. Raise ``ValueError`` if it has none."""
    _, _, digits = tail.rpartition(b":")
    return int(digits)

"""Declares and parses query parameters, and the headers in which a client lists what it accepts.

Unknown parameters are ignored, like unknown keys of messages, so that a newer client works with an older daemon.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from vizd.events.catalogue import TYPES
from vizd.messages.incidents import Stale
from vizd.schema.messages import schema_of
from vizd.schema.openapi import Parameter
from vizd.schema.schema import (
    BOOLEAN,
    MAX_U64,
    MS,
    U32,
    array,
    integer,
    nullable,
    object_with,
    string_enum,
)
from vizd.stream.filter import Filter, ids_from_text

__all__ = [
    "AT",
    "FILTER",
    "FROM",
    "NODES",
    "OUTSIDE",
    "STALE",
    "SHARDS",
    "TO",
    "Query",
    "accepts_gzip",
    "flag",
    "instant",
    "number",
    "parse_weights",
]

T = TypeVar("T")


def number(
    name: str, description: str, expected: str = "", least: int = 0, most: int = MAX_U64
) -> Parameter[int | None]:
    """Declare a whole number; ``None`` if it is not given.

    :param expected: describes valid values in an error.
    """

    def parse(text: str | None) -> int | None:
        if text is None:
            return None
        if not (text.isascii() and text.isdigit() and len(text) <= 20 and least <= int(text) <= most):
            raise ValueError(f"{name}: {text[:40]!r} is wrong: use {expected or f'a number of {least} or more'}")
        return int(text)

    return Parameter(name, integer(least, most), description, parse)


def instant(name: str, remark: str = "") -> Parameter[int | None]:
    """Declare a time in milliseconds since the Unix epoch, or in seconds if it has ten digits."""
    unit = "milliseconds since the Unix epoch"
    description = f"{unit}, or seconds with ten digits"
    plain = number(name, f"{description}; {remark}" if remark else description, f"{unit}, such as 1765000000000")

    def parse(text: str | None) -> int | None:
        value = plain.parse(text)
        return value * 1_000 if value is not None and 10**9 <= value < 10**10 else value

    return replace(plain, parse=parse)


def flag(name: str, description: str) -> Parameter[bool]:
    """Declare a boolean; false if it is not given."""

    def parse(text: str | None) -> bool:
        text = (text or "false").lower()
        if text not in ("true", "false", "1", "0"):
            raise ValueError(f"{name}: {text[:40]!r} is wrong: use true or false")
        return text in ("true", "1")

    return Parameter(name, BOOLEAN | {"default": False}, description, parse)


def _ids(name: str, description: str) -> Parameter[list[int]]:
    return Parameter(name, array(U32), description, lambda text: ids_from_text(name, text or ""))


def _names(text: str | None) -> list[str]:
    return [name for each in (text or "").split(",") if (name := each.strip())]


FROM, TO = instant("from", "not after `to`"), instant("to", "not part of the range")
_FROM_AS_GIVEN, _TO_AS_GIVEN = number("from", ""), number("to", "")
OUTSIDE = {
    "outside": object_with(
        {"from_ms": nullable(MS), "to_ms": nullable(MS), "stored_from_ms": MS, "stored_to_ms": MS},
        description="only if the range lies wholly outside the log: the range as it was read, and that of the log",
    )
}
"""An optional field of each answer about a time range."""
STALE = {"stale": schema_of(Stale, "only while the daemon stores no new events")}
"""An optional field of each answer that is made from the folds."""
AT = instant("at", "a time in the future means now")
_TYPE_NAMES = [each.name for each in TYPES]
_ACCEPTED_TYPES = list(
    dict.fromkeys([*_TYPE_NAMES, *map(str.lower, _TYPE_NAMES), *(each.count_name for each in TYPES)])
)
_TYPES = Parameter(
    "types", array(string_enum(_ACCEPTED_TYPES)), "only events of these types, in upper or lower case", _names
)
NODES = _ids("nodes", "only events about these nodes")
SHARDS = _ids("shards", "only events of these shards, and events without a shard")
FILTER = (_TYPES, NODES, SHARDS)


class Query:
    """The parameters of one request. Repeated lists are joined; of other parameters, the last value is used.

    Reading an invalid one raises ``ValueError``. Reading one that the endpoint has not declared raises ``KeyError``.
    """

    def __init__(self, arguments: Mapping[bytes, list[bytes]], declared: Sequence[Parameter[Any]]) -> None:
        self._values = {each.name: arguments.get(each.name.encode()) for each in declared}

    def __getitem__(self, parameter: Parameter[T]) -> T:
        values = self._values[parameter.name]
        if not values:
            return parameter.parse(None)
        text = b",".join(values) if "items" in parameter.schema else values[-1]
        return parameter.parse(text.decode("utf-8", "replace").strip())

    def range_ms(self) -> tuple[int | None, int | None]:
        """Return ``FROM`` and ``TO``."""
        from_ms, to_ms = self[FROM], self[TO]
        if from_ms is not None and to_ms is not None and from_ms > to_ms:
            # Older versions accept seconds with a later `to` in milliseconds, because they read them as in 1970.
            if self[_FROM_AS_GIVEN] != from_ms and self[_TO_AS_GIVEN] == to_ms >= from_ms // 1_000:
                return from_ms, from_ms
            raise ValueError(f"from: {from_ms} is after to, {to_ms}: use a from that is not after to")
        return from_ms, to_ms

    def filter(self) -> Filter:
        """Return the filter from the parameters ``FILTER``."""
        return Filter.of(self[_TYPES], self[NODES], self[SHARDS])


MAX_READ_BYTES = 2_048
"""Browsers and Prometheus send less than 400. Entries after these bytes are ignored: 128 KiB would take 0.1 s."""


def parse_weights(values: Sequence[bytes]) -> dict[bytes, float]:
    """Return the weight of each entry, in lower case. 0 means that the client does not accept it.

    Entries that differ only in their parameters, such as a version, have the highest of their weights.

    :param values: all values of the header.
    """
    weights: dict[bytes, float] = {}
    text = b",".join(values)
    if len(text) > MAX_READ_BYTES:
        text = text[:MAX_READ_BYTES].rpartition(b",")[0]
    for entry in text.split(b","):
        name, *parameters = (part.strip().lower() for part in entry.split(b";"))
        if name:
            weight = next((_parse_weight(each) for each in parameters if each.startswith(b"q=")), 1.0)
            weights[name] = max(weights.get(name, 0.0), weight)
    return weights


def _parse_weight(parameter: bytes) -> float:
    try:
        return float(parameter[2:])
    except ValueError:
        return 0.0


def accepts_gzip(accept_encoding: Sequence[bytes]) -> bool:
    """Return whether a client accepts gzip.

    :param accept_encoding: the values of its ``Accept-Encoding`` headers.
    """
    weights = parse_weights(accept_encoding)
    return weights.get(b"gzip", weights.get(b"*", 0.0)) > 0

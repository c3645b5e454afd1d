"""Query parameters: functions that declare them, those that several endpoints share, and the values of one request.

An endpoint lists its parameters in its ``Operation``, and reads a value as ``query[PARAMETER]``.

Unknown parameters are ignored, like unknown keys of messages, so that a newer client works with an older daemon.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from typing import Any, TypeVar

from vizd.events.catalogue import TYPES
from vizd.schema.openapi import Parameter
from vizd.schema.schema import BOOLEAN, MAX_U64, U32, array, integer, string_enum
from vizd.stream.filter import Filter, ids_from_text

__all__ = [
    "AT",
    "FILTER",
    "FROM",
    "NODES",
    "SHARDS",
    "TO",
    "InvalidParameter",
    "Query",
    "choice",
    "flag",
    "instant",
    "invalid_value",
    "number",
]

T = TypeVar("T")

_MAX_DIGITS = len(str(MAX_U64))
_TEN_DIGITS = range(10**9, 10**10)
"""As seconds, these are the years 2001 to 2286. As milliseconds they would be in 1970, which nobody asks for."""
_MAX_QUOTED_LENGTH = 40
_SYNONYMS = {"from_ms": "from", "to_ms": "to"}
"""The names that these parameters have in the messages of the WebSocket."""
_LIST_ITEM = re.compile(r"(?P<name>\w+)\[[0-9]*\]")
"""How axios, jQuery and qs name an item of an array: ``types[]`` or ``types[0]``."""


class InvalidParameter(ValueError):
    """A request has an invalid parameter, and is answered with 400. The text names it, and says what to use."""


def invalid_value(name: str, text: str, expected: str) -> InvalidParameter:
    """Return the error for the parameter ``name`` with the value ``text``.

    :param expected: describes the valid values, such as ``json or csv``.
    """
    return InvalidParameter(f"{name}: {text[:_MAX_QUOTED_LENGTH]!r} is wrong: use {expected}")


def number(
    name: str, description: str, expected: str = "", minimum: int = 0, maximum: int = MAX_U64
) -> Parameter[int | None]:
    """Declare a whole number; ``None`` if it is not given.

    :param description: its meaning, for the OpenAPI document.
    :param expected: describes the valid values in an error. The default names only the minimum.
    """
    if not expected:
        expected = f"a number of {minimum} or more"

    def parse(text: str | None) -> int | None:
        if text is None:
            return None
        # ``int`` alone would also accept signs, underscores and the digits of other scripts.
        is_number = text.isascii() and text.isdigit() and len(text) <= _MAX_DIGITS
        if not is_number or not minimum <= int(text) <= maximum:
            raise invalid_value(name, text, expected)
        return int(text)

    return Parameter(name, integer(minimum, maximum), description, parse)


def instant(name: str, remark: str = "") -> Parameter[int | None]:
    """Declare a time in milliseconds since the Unix epoch, or in seconds if it has ten digits.

    :param remark: is appended to the description.
    """
    unit = "milliseconds since the Unix epoch"
    description = f"{unit}, or seconds with ten digits"
    if remark:
        description += f"; {remark}"
    as_number = number(name, description, expected=f"{unit}, such as 1765000000000")

    def parse(text: str | None) -> int | None:
        value = as_number.parse(text)
        if value is not None and value in _TEN_DIGITS:
            return value * 1_000
        return value

    return replace(as_number, parse=parse)


def flag(name: str, description: str) -> Parameter[bool]:
    """Declare a boolean; false if it is not given."""

    def parse(text: str | None) -> bool:
        text = (text or "false").lower()
        if text not in ("true", "false", "1", "0"):
            raise invalid_value(name, text, "true or false")
        return text in ("true", "1")

    return Parameter(name, BOOLEAN | {"default": False}, description, parse)


def choice(name: str, values: Sequence[str], description: str) -> Parameter[str | None]:
    """Declare one of some words; ``None`` if it is not given."""

    def parse(text: str | None) -> str | None:
        if text is not None and text not in values:
            raise invalid_value(name, text, " or ".join(values))
        return text

    return Parameter(name, string_enum(values), description, parse)


def _ids(name: str, description: str) -> Parameter[list[int]]:
    """Declare a list of nodes or shards; empty if it is not given."""

    def parse(text: str | None) -> list[int]:
        try:
            return ids_from_text(name, text or "")
        except ValueError as why:
            raise InvalidParameter(str(why)) from None

    return Parameter(name, array(U32), description, parse)


def _parse_names(text: str | None) -> list[str]:
    names = [name.strip() for name in (text or "").split(",")]
    return [name for name in names if name]


def _type_names() -> list[str]:
    """Return the usual spellings of the event types, each once."""
    names = [event_type.name for event_type in TYPES]
    names += [event_type.name.lower() for event_type in TYPES]
    names += [event_type.count_name for event_type in TYPES]
    return list(dict.fromkeys(names))


AT = instant("at", "a time in the future means now")
FROM = instant("from", "not after `to`")
TO = instant("to", "not part of the range")
# The same two without the conversion of seconds.
_FROM_AS_GIVEN = number("from", "")
_TO_AS_GIVEN = number("to", "")

_TYPES = Parameter(
    "types", array(string_enum(_type_names())), "only events of these types, in upper or lower case", _parse_names
)
NODES = _ids("nodes", "only events about these nodes")
SHARDS = _ids("shards", "only events of these shards, and events without a shard")
FILTER = (_TYPES, NODES, SHARDS)


class Query:
    """The parameters of one request. Repeated lists are joined; of other parameters, the last value is used.

    Reading an invalid one raises ``InvalidParameter``, and reading one that the endpoint has not declared ``KeyError``.

    :ivar unknown_names: those of the parameters that are ignored.
    """

    def __init__(self, arguments: Mapping[bytes, list[bytes]], declared: Sequence[Parameter[Any]]) -> None:
        self._values: dict[str, list[bytes]] = {parameter.name: [] for parameter in declared}
        self.unknown_names: list[str] = []
        list_names = {parameter.name for parameter in declared if parameter.is_list}
        for raw_name, values in arguments.items():
            name = raw_name.decode("utf-8", "replace")
            item = _LIST_ITEM.fullmatch(name)
            if item and item["name"] in list_names:
                self._values[item["name"]] += values
            elif name in self._values:
                self._values[name] += values
            elif _SYNONYMS.get(name) in self._values:
                # The last value is used, so the plain name wins if a request has both.
                self._values[_SYNONYMS[name]][:0] = values
            else:
                # A name without a value may be a token. One in Base64 can end with "==".
                has_value = any(value.strip(b"=") for value in values)
                self.unknown_names.append(name if has_value else "...")

    def nearest_name(self, unknown_name: str) -> str | None:
        """Return the name of the most similar declared parameter; ``None`` if there is none at all."""
        matches = get_close_matches(unknown_name.lower(), self._values, n=1, cutoff=0)
        return matches[0] if matches else None

    @property
    def key(self) -> tuple[tuple[bytes, ...], ...]:
        """A value that is equal for requests with equal parameters."""
        return tuple(tuple(values) for values in self._values.values())

    def __getitem__(self, parameter: Parameter[T]) -> T:
        values = self._values[parameter.name]
        if not values:
            return parameter.parse(None)
        text = b",".join(values) if parameter.is_list else values[-1]
        return parameter.parse(text.decode("utf-8", "replace").strip())

    def range_ms(self) -> tuple[int | None, int | None]:
        """Return the values of ``FROM`` and ``TO``; ``None`` for one that is not given.

        :raises InvalidParameter: one is invalid, or the range ends before it starts.
        """
        from_ms = self[FROM]
        to_ms = self[TO]
        if from_ms is None or to_ms is None or from_ms <= to_ms:
            return from_ms, to_ms

        # Older versions read every number as milliseconds. A request that they accepted must not become an error, so
        # its range is empty if only the conversion of seconds has put `from` after `to`.
        given_from = self[_FROM_AS_GIVEN] or 0
        given_to = self[_TO_AS_GIVEN] or 0
        if given_from <= given_to:
            return from_ms, from_ms
        raise InvalidParameter(f"from: {from_ms} is after to, {to_ms}: use a from that is not after to")

    def filter(self) -> Filter:
        """Return the filter from the parameters ``FILTER``.

        :raises InvalidParameter: one of them is invalid.
        """
        types = self[_TYPES]
        nodes = self[NODES]
        shards = self[SHARDS]
        try:
            return Filter.of(types, nodes, shards)
        except ValueError as why:
            raise InvalidParameter(str(why)) from None

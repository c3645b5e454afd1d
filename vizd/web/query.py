"""Query parameters: functions that declare them, those that several endpoints share, and the values of one request.

An endpoint lists its parameters in its ``Operation``, and reads a value as ``query[PARAMETER]``.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from vizd.events.selection import TYPES_ITEMS, parse_id, split_list
from vizd.schema.openapi import Parameter
from vizd.schema.schema import BOOLEAN, MAX_U64, NUMBER, U32, array, integer, string_enum
from vizd.stream.filter import Filter
from vizd.stream.mistaken_names import describe_mistake, describe_unknown
from vizd.util.time_units import parse_unix_time, unix_time_ms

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


_MAX_DIGITS = len(str(MAX_U64))
_MAX_QUOTED_LENGTH = 40
_SYNONYMS = {"from_ms": "from", "to_ms": "to"}
"""The names that these parameters have in the messages of the WebSocket."""
_LIST_ITEM = re.compile(r"(?P<name>\w+)\[[0-9]*\]")
"""How axios, jQuery and qs name an item of an array: ``types[]`` or ``types[0]``."""
_INDEX_START = re.compile(r"\[|%5[Bb]")
"""Where the index of such an item starts, before the query is decoded."""
_ASKS_FOR_JSON = {"format": {b"json"}, "json": {b"", b"true", b"1"}}
"""Tools add these to any URL. They are ignored where they are unknown, although other paths take these names."""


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
    description = "milliseconds since the Unix epoch, or seconds with ten digits; it may have a fraction"
    if remark:
        description += f"; {remark}"

    def parse(text: str | None) -> int | None:
        if text is None:
            return None
        given = parse_unix_time(text)
        if given is None or given > MAX_U64:
            raise invalid_value(name, text, "milliseconds since the Unix epoch, such as 1765000000000")
        return unix_time_ms(given)

    # Without the format, a generated client may use a float32, which rounds today's times to 131 s.
    return Parameter(name, NUMBER | {"format": "double", "minimum": 0, "maximum": MAX_U64}, description, parse)


def flag(name: str, description: str) -> Parameter[bool]:
    """Declare a boolean; false if it is not given, and true if it has no value."""

    def parse(text: str | None) -> bool:
        if text is None:
            return False
        text = text.lower() or "true"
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
            return [parse_id(item) for item in split_list(text)]
        except ValueError as why:
            raise InvalidParameter(f"{name}: {why}") from None

    return Parameter(name, array(U32), description, parse)


AT = instant("at", "a time in the future means now")
FROM = instant("from", "not after `to`")
TO = instant("to", "not part of the range")

NODES = _ids("nodes", "only events about these nodes")
SHARDS = _ids("shards", "only events of these shards, and events without a shard")
_FILTER_TYPES = Parameter(
    "types",
    array(string_enum(TYPES_ITEMS)),
    "only events of these types or kinds, in upper or lower case; a leading `-` leaves them out",
    split_list,
)
_FILTER_NODES = Parameter("nodes", NODES.schema, f"{NODES.description}; `not:3` leaves out node 3", split_list)
_FILTER_SHARDS = Parameter("shards", SHARDS.schema, f"{SHARDS.description}; `not:7` leaves out shard 7", split_list)
FILTER = (_FILTER_TYPES, _FILTER_NODES, _FILTER_SHARDS)


class Query:
    """The parameters of one request. Repeated lists are joined; of other parameters, the last value is used.

    Reading an invalid one raises ``InvalidParameter``, and reading one that the endpoint has not declared ``KeyError``.

    :ivar names: the names of all its parameters, known or not.
    :ivar unknown_names: those of the ignored parameters that have a ``=``, for the log.
    """

    def __init__(
        self, arguments: Mapping[bytes, list[bytes]], declared: Sequence[Parameter[Any]], target: bytes = b""
    ) -> None:
        """
        :param arguments: as Twisted has parsed them. It splits at ``&`` and ``;``, and drops each item without ``=``.
        :param target: the path with the query, which still has these items.
        """
        self._values: dict[str, list[bytes]] = {parameter.name: [] for parameter in declared}
        self._list_names = {parameter.name for parameter in declared if parameter.is_list}
        self._unknown: dict[str, list[bytes]] = {}
        self._cut_list: str | None = None
        self.names: set[str] = set()
        self.unknown_names: list[str] = []
        for raw_name, values in arguments.items():
            self._add_argument(raw_name.decode("utf-8", "replace"), values)
        flag_names = {parameter.name for parameter in declared if parameter.schema.get("type") == "boolean"}
        for part in target.decode("latin-1").partition("?")[2].split("&"):
            self._add_bare_items(part, flag_names)

    def _add_argument(self, name: str, values: list[bytes]) -> None:
        self.names.add(name)
        item = _LIST_ITEM.fullmatch(name)
        if item and item["name"] in self._list_names:
            self._values[item["name"]] += values
        elif name in self._values:
            self._values[name] += values
        elif _SYNONYMS.get(name) in self._values:
            # The last value is used, so the plain name wins if a request has both.
            self._values[_SYNONYMS[name]][:0] = values
        else:
            self._unknown[item["name"] if item else name] = values
            # A name without a value may be a token. One in Base64 can end with "==".
            has_value = any(value.strip(b"=") for value in values)
            self.unknown_names.append(name if has_value else "...")

    def _add_bare_items(self, part: str, flag_names: set[str]) -> None:
        """Add the items without ``=`` of the text between two ``&``."""
        previous_name = ""
        for item in filter(None, part.split(";")):
            name, equals_sign, _ = item.partition("=")
            if equals_sign:
                # In ``types=wal;nodes=1``, the semicolon is meant to start a parameter.
                previous_name = _INDEX_START.split(name, maxsplit=1)[0]
                continue
            self.names.add(name)
            if name in flag_names:
                self._values[name] = self._values[name] or [b""]
            elif previous_name in self._list_names:
                self._cut_list = previous_name
            elif _SYNONYMS.get(name, name) not in self._values:
                self._unknown.setdefault(name, [b""])

    def check_names(self, known_names: Sequence[str], *, is_strict: bool) -> None:
        """Check that no part of the query would be ignored, although it is meant to change the answer.

        :param is_strict: refuse each unknown name that does not begin with ``_``, and not only likely mistakes.
        :raises InvalidParameter: there is such a part.
        """
        if self._cut_list:
            raise InvalidParameter(f"{self._cut_list}: a semicolon ends the list: separate its items with commas")
        suspects = [
            name for name, values in self._unknown.items() if values[-1].lower() not in _ASKS_FOR_JSON.get(name, ())
        ]
        if is_strict:
            refused_name = next((name for name in suspects if not name.startswith("_")), None)
            mistake = None if refused_name is None else describe_unknown(refused_name, known_names)
        else:
            mistake = describe_mistake(suspects, known_names)
        if mistake:
            raise InvalidParameter(mistake)

    @property
    def key(self) -> tuple[tuple[bytes, ...], ...]:
        """A value that is equal for requests with equal parameters."""
        return tuple(tuple(values) for values in self._values.values())

    def __getitem__[T](self, parameter: Parameter[T]) -> T:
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
        raise InvalidParameter(f"from: {from_ms} is after to, {to_ms}: use a from that is not after to")

    def filter(self) -> Filter:
        """Return the filter from the parameters ``FILTER``.

        :raises InvalidParameter: one of them is invalid.
        """
        try:
            return Filter.of(self[_FILTER_TYPES], self[_FILTER_NODES], self[_FILTER_SHARDS])
        except ValueError as why:
            raise InvalidParameter(str(why)) from None

"""Parses the texts of the catalogue, which describe events to people.

A text such as ``"flush done, [{bytes:bytes}]"`` contains the names of fields in braces, each with an optional format.
``publisher`` is the publishing node. The brackets mark the most important value: the page shows it in a column of its
own, ``vizctl`` prints the text without the brackets.

``vizd/cli/event_text.py`` inserts the values for ``vizctl``, and ``vizd/page/text/describe.js`` for the page. A new
format is a line here and a function in both.
"""

import re
from dataclasses import dataclass
from string import Formatter

from vizd.events.catalogue import Kind

__all__ = ["FORMATS", "Part", "Placeholder", "TextTemplate", "parse_template"]

FORMATS = {
    "plain": "the value",
    "yes_no": "a bool as `yes` or `no`",
    "ratio": "two decimals: `0.83`",
    "reason": "the value in `REASON_TEXTS`",
    "node": "the name of a node. With a second field: the name of that node, if the first is not known",
    "bytes": "`64 MB`",
    "space": "the free and the total space of a disk: `55 GiB of 100 GiB free`; `space not known` if the total is 0",
    "ms": "`1,240 ms`",
    "percent": "`62%`",
    "levels": "a level and the next one: `L0 to L1`",
    "change": "two counts: `6 to 9`",
    "bytes_change": "two sizes: `212 MB into 198 MB`",
}
"""The formats of fields. The examples are those of ``vizctl``; on the page they can be shorter."""

_DEFAULT_FORMATS = {"f32": "ratio", "f64": "ratio", "bool": "yes_no", "reason": "reason"}
"""The format of a field without one, by value type; ``plain`` for all others."""
_FIELD_COUNTS = {"node": {1, 2}, "space": {2}, "change": {2}, "bytes_change": {2}}
"""The numbers of fields that a format accepts. All other formats accept one."""

_TEMPLATE = re.compile(r"(?P<text>[^\[\]]+?)((?P<separator>[,:]? )\[(?P<value>[^\[\]]+)\])?")
"""A text without brackets, optionally followed by a separator and a value in brackets."""


@dataclass(frozen=True, slots=True)
class Placeholder:
    """The place of one or two fields in a text, such as ``{in_bytes,out_bytes:bytes_change}``.

    :ivar format: a key of ``FORMATS``.
    :ivar fields: the names of the fields.
    """

    format: str
    fields: tuple[str, ...]


Part = str | Placeholder
"""Literal text, or the place of a value."""


@dataclass(frozen=True, slots=True)
class TextTemplate:
    """A parsed text.

    :ivar text: the part before the brackets.
    :ivar separator: stands between the text and the value, such as ``", "``.
    :ivar value: the part in brackets; empty if there is none.
    """

    text: tuple[Part, ...]
    separator: str = ""
    value: tuple[Part, ...] = ()


def parse_template(kind: Kind, template: str) -> TextTemplate:
    """Parse ``template``, which is the ``text`` or ``page_text`` of ``kind``.

    :raises ValueError: the template is invalid. The message says what would be valid.
    """
    match = _TEMPLATE.fullmatch(template)
    if match is None:
        raise ValueError(f"{kind}: text {template!r}: it is a text, optionally with a value in brackets at its end")
    try:
        text = _parse_parts(kind, match["text"])
        value = _parse_parts(kind, match["value"] or "")
    except ValueError as error:
        raise ValueError(f"{kind}: text {template!r}: {error}") from None
    return TextTemplate(text, match["separator"] or "", value)


def _parse_parts(kind: Kind, template: str) -> tuple[Part, ...]:
    parts: list[Part] = []
    for literal, names, format_name, _ in Formatter().parse(template):
        if literal:
            parts.append(literal)
        if names is not None:
            parts.append(_parse_placeholder(kind, names, format_name))
    return tuple(parts)


def _parse_placeholder(kind: Kind, names: str, format_name: str | None) -> Placeholder:
    """Parse ``{names:format_name}``."""
    value_types = {field.name: field.value_type for field in kind.all_fields}
    value_types["publisher"] = "u32"
    fields = tuple(names.split(","))
    for name in fields:
        if name not in value_types:
            raise ValueError(f"no field {name!r}: use one of {', '.join(value_types)}")
    if not format_name:
        format_name = _DEFAULT_FORMATS.get(value_types[fields[0]], "plain")
    if format_name not in FORMATS:
        raise ValueError(f"no format {format_name!r}: use one of {', '.join(FORMATS)}")
    if len(fields) not in _FIELD_COUNTS.get(format_name, {1}):
        raise ValueError(f"the format {format_name!r} does not accept {len(fields)} fields")
    return Placeholder(format_name, fields)

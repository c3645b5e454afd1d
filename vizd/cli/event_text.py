"""Short texts for events, from the templates in the catalogue of events. The functions are pure.

An event is a map as clients receive it, such as ``{"ts": ..., "node": 1, "event": {"type": "Wal", "data": {...}}}``.
The ``kind`` in its ``data`` is a name, or a map with the name and the fields of that kind.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from typing import Any

from vizd.events.catalogue import KINDS, REASON_TEXTS, TYPES, TYPES_BY_NAME, EventClass
from vizd.events.text_template import Part, parse_template
from vizd.util.printable import escape_unprintable

__all__ = [
    "TYPE_LABELS",
    "NameOf",
    "event_class_of",
    "event_text",
    "event_text_with_reporter",
    "fields_of",
    "kind_of",
    "subject_text",
    "with_known_nodes",
]

TYPE_LABELS = {event_type.name: event_type.label for event_type in TYPES}
"""The short label of each event type, by its name."""
_SHARD_FIELDS = {event_type.name: event_type.subject_shard for event_type in TYPES if event_type.subject_shard}
"""For each type whose events are about a shard, the field with that shard."""
_TEMPLATES = {(kind.type.name, kind.name): parse_template(kind, kind.text) for kind in KINDS}
"""The template of each kind, by the names of its type and of the kind. ``vizd.events.text_template`` has the syntax."""
_REPORTED_NODE_FIELDS = {
    (kind.type.name, kind.name): kind.subject or kind.type.subject for kind in KINDS if "{publisher" not in kind.text
}
"""The field with the node that a kind is about, or empty. Kinds whose text always names the publisher are left out."""
_BINARY_UNITS = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")
_BYTE_UNITS = ("B", "KB", "MB", "GB", "TB", "PB", "EB")

NameOf = Callable[[int], str]
"""Returns the name of a node, in a form that can be printed."""


def kind_of(event: Mapping[str, Any]) -> str:
    """Return the kind of an event, such as ``Fsync``; empty for a type without kinds."""
    kind = event["event"]["data"].get("kind", "")
    if isinstance(kind, dict):
        return str(kind.get("kind", ""))
    return str(kind)


def fields_of(event: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of an event's type and those of its kind in one new map."""
    fields = dict(event["event"]["data"])
    if isinstance(fields.get("kind"), dict):
        fields.update(fields["kind"])
    return fields


def event_class_of(event: Mapping[str, Any]) -> EventClass | None:
    """Return the class of an event; ``None`` if only a newer daemon knows its type or kind."""
    event_type = TYPES_BY_NAME.get(event["event"]["type"].lower())
    if event_type is None:
        return None
    kind_name = kind_of(event)
    for kind in event_type.kinds:
        # In the catalogue, a type without kinds has one kind without a name.
        if kind.name in (kind_name, ""):
            return kind.event_class
    return None


def with_known_nodes(event: Mapping[str, Any], known: Container[int]) -> Mapping[str, Any]:
    """Return the event, or a copy in which its publisher replaces the two wrong node numbers that NoriKV sends.

    NoriKV reports an elected leader by a hash that is not the number of a node, and the log of a Raft group reports
    node 0. In both cases the node that is meant has published the event.

    :param known: the numbers of the known nodes.
    """
    data = event["event"]["data"]
    publisher = event["node"]
    if kind_of(event) == "LeaderElected" and data["kind"]["node"] not in known:
        data = {**data, "kind": {**data["kind"], "node": publisher}}
    elif data.get("node") == 0 and 0 not in known:
        data = {**data, "node": publisher}
    else:
        return event
    return {**event, "event": {**event["event"], "data": data}}


def subject_text(event: Mapping[str, Any], name_of: NameOf) -> str:
    """Return the shard (``s7``) or the node that an event is about."""
    data = event["event"]["data"]
    shard_field = _SHARD_FIELDS.get(event["event"]["type"])
    if shard_field is not None:
        return f"s{data[shard_field]}"
    return name_of(data.get("node", event["node"]))


def event_text(event: Mapping[str, Any], name_of: NameOf) -> str:
    """Return what happened, with the most important value. An unknown kind is described by its name."""
    kind = kind_of(event)
    template = _TEMPLATES.get((event["event"]["type"], kind))
    if template is None:
        return escape_unprintable(kind)
    fields = fields_of(event)
    fields["publisher"] = event["node"]
    parts = (*template.text, template.separator, *template.value)
    return escape_unprintable("".join([_part_text(part, fields, name_of) for part in parts]))


def event_text_with_reporter(event: Mapping[str, Any], name_of: NameOf) -> str:
    """Return the text of an event. If it is about another node than its publisher, the text names the publisher."""
    text = event_text(event, name_of)
    publisher = event["node"]
    node_field = _REPORTED_NODE_FIELDS.get((event["event"]["type"], kind_of(event)), "")
    reported_node = fields_of(event).get(node_field, publisher)
    if reported_node == publisher:
        return text
    return f"{text}, reported by {name_of(publisher)}"


def _part_text(part: Part, fields: Mapping[str, Any], name_of: NameOf) -> str:
    """Return a literal part of a template as it is, and a placeholder as the text of its fields."""
    if isinstance(part, str):
        return part
    values: list[Any] = [fields.get(name) for name in part.fields]
    # A value is ``None`` if its field is missing, or if it was NaN or infinite, which JSON sends as null.
    if None in values:
        return "-"
    # The format ``node`` can have a second field, which stands in for an unknown node. It is ignored here, because
    # ``with_known_nodes`` makes that replacement.
    if part.format == "node":
        return name_of(values[0])
    return _FORMATS[part.format](*values)


def _bytes_text(size: float, units: Sequence[str] = _BYTE_UNITS, factor: int = 1_000) -> str:
    """Return a text such as ``512 B``, ``1.5 KB`` or ``64 MB``. Each unit is ``factor`` times the previous one."""
    exponent = 0
    while size >= 1_000 and exponent < len(units) - 1:
        size /= factor
        exponent += 1
    unit = units[exponent]
    if size >= 10 or unit == "B":
        return f"{size:.0f} {unit}"
    return f"{size:.1f} {unit}"


def _space_text(free_bytes: int, total_bytes: int) -> str:
    """Return the space of a disk, in binary units as in findings. A total of 0 stands for an unknown size."""
    if not total_bytes:
        return "space not known"
    free, total = (_bytes_text(size, _BINARY_UNITS, factor=1_024) for size in (free_bytes, total_bytes))
    return f"{free} of {total} free"


_FORMATS: dict[str, Callable[..., str]] = {
    "plain": str,
    "yes_no": lambda value: "yes" if value else "no",
    "ratio": lambda value: f"{value:.2f}",
    "reason": lambda value: str(REASON_TEXTS.get(value, value)),
    "bytes": _bytes_text,
    "space": _space_text,
    "ms": lambda value: f"{value:,} ms",
    "percent": lambda value: f"{value}%",
    "levels": lambda level: f"L{level} to L{level + 1}",
    "change": lambda before, after: f"{before} to {after}",
    # NoriKV reports the output of a compaction as its input, too.
    "bytes_change": lambda old, new: f"{_bytes_text(old)} " + ("out" if old == new else f"into {_bytes_text(new)}"),
}
"""For each format of ``vizd.events.text_template`` except ``node``, the function that turns its values into text."""

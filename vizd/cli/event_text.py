"""Short texts for events, from the catalogue of events. The functions are pure."""

from collections.abc import Callable, Container, Mapping
from typing import Any

from vizd.cli.text import escape_unprintable
from vizd.events.catalogue import KINDS, REASON_TEXTS, TYPES
from vizd.events.text_template import Part, parse_template

__all__ = [
    "SHORT_TYPES",
    "kind_of",
    "event_text",
    "shard_text",
    "subject_text",
    "with_known_nodes",
    "writes_of",
    "WRITES_TEXTS",
]

SHORT_TYPES = {each.name: each.label for each in TYPES}
"""The labels of the types, by name."""
WRITES_TEXTS = {"no": "no writes", "at-risk": "probably no writes", "unknown": "writes not known"}
"""The words for the results of ``writes_of`` other than ``yes``."""
_UNITS = ("B", "KB", "MB", "GB", "TB", "PB", "EB")

_SUBJECT_SHARDS = {each.name: each.subject_shard for each in TYPES if each.subject_shard}
_TEMPLATES = {(kind.type.name, kind.name): parse_template(kind, kind.text) for kind in KINDS}

NameOf = Callable[[int], str]


def kind_of(event: Mapping[str, Any]) -> str:
    """Return the kind of an event, such as ``Fsync``; empty for a type without kinds."""
    kind = event["event"]["data"].get("kind", "")
    return str(kind.get("kind", "")) if isinstance(kind, dict) else str(kind)


def with_known_nodes(event: Mapping[str, Any], known: Container[int]) -> Mapping[str, Any]:
    """Return the event with its publisher in place of an unknown node.

    Real nodes report a leader by a hash that is not the number of a node, and the log of a Raft group reports node 0.
    """
    data, publisher = event["event"]["data"], event["node"]
    kind = data.get("kind")
    if kind_of(event) == "LeaderElected" and kind["node"] not in known:
        data = {**data, "kind": {**kind, "node": publisher}}
    elif data.get("node") == 0 and 0 not in known:
        data = {**data, "node": publisher}
    return {**event, "event": {**event["event"], "data": data}}


def writes_of(status: Mapping[str, Any]) -> str | None:
    """Return ``writes`` of a shard, but ``at-risk`` if it is; ``None`` if an older daemon does not say."""
    return "at-risk" if status.get("at_risk") else status.get("writes")


def shard_text(status: Mapping[str, Any], name_of: NameOf) -> str:
    """Return why a shard takes no writes, or why this is not known; an empty string if it takes writes.

    Older daemons know only whether it has a leader.

    :param status: the status of the shard in ``/api/cluster``.
    """
    if "writes" in status:
        words = WRITES_TEXTS.get(writes_of(status) or "", "")
        led = "" if status["leader"] is None else f", led by {name_of(status['leader'])}"
        return words and f"{words}{led}: {escape_unprintable(status['writes_detail'])}"
    if status["state"] == "led":
        return ""
    last = "" if status["last_leader"] is None else f", last led by {name_of(status['last_leader'])}"
    leader = "no leader" if status["state"] == "none" else "leader not known"
    return f"{leader}: {escape_unprintable(status['reason'])}{last}"


def subject_text(event: Mapping[str, Any], name_of: NameOf) -> str:
    """Return the shard (``s7``) or the node that an event is about.

    :param name_of: returns the name of a node, in a form that can be printed.
    """
    data = event["event"]["data"]
    shard = _SUBJECT_SHARDS.get(event["event"]["type"])
    if shard is not None:
        return f"s{data[shard]}"
    return name_of(data.get("node", event["node"]))


def event_text(event: Mapping[str, Any], name_of: NameOf) -> str:
    """Return what happened, with the most important value. An unknown kind is described by its name."""
    data, kind = event["event"]["data"], kind_of(event)
    template = _TEMPLATES.get((event["event"]["type"], kind))
    if template is None:
        return escape_unprintable(kind)
    fields = data["kind"] if isinstance(data.get("kind"), dict) else {}
    values = {**data, **fields, "publisher": event["node"]}
    parts = (*template.text, template.separator, *template.value)
    return escape_unprintable("".join(_part_text(each, values, name_of) for each in parts))


def _part_text(part: Part, values: Mapping[str, Any], name_of: NameOf) -> str:
    if isinstance(part, str):
        return part
    found: list[Any] = [values.get(name) for name in part.fields]
    if None in found:
        return "-"  # NaN and the infinities are null in JSON.
    return name_of(found[0]) if part.format == "node" else _FORMATS[part.format](*found)


def _bytes(size: float) -> str:
    for unit in _UNITS:
        if size < 1_000 or unit == _UNITS[-1]:
            break
        size /= 1_000
    return f"{size:.0f} {unit}" if size >= 10 or unit == "B" else f"{size:.1f} {unit}"


_FORMATS: dict[str, Callable[..., str]] = {
    "plain": str,
    "yes_no": lambda value: "yes" if value else "no",
    "ratio": lambda value: f"{value:.2f}",
    "reason": lambda value: str(REASON_TEXTS.get(value, value)),
    "bytes": _bytes,
    "ms": lambda value: f"{value:,} ms",
    "percent": lambda value: f"{value}%",
    "levels": lambda level: f"L{level} to L{level + 1}",
    "change": lambda before, after: f"{before} to {after}",
    "bytes_change": lambda before, after: f"{_bytes(before)} into {_bytes(after)}",
}
"""The formats of ``text_template``, without ``node``."""

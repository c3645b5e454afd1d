"""Formats the catalogue as the table in ``docs/reference/events.md``. ``python -m vizd.events.table`` prints it."""

from collections.abc import Iterable

from vizd.events.catalogue import TYPES, EventType, Field, Kind

__all__ = ["markdown"]


def markdown() -> str:
    """Return a Markdown table with a row for each type, followed by a row for each of its kinds."""
    lines = ["| kind | fields | class | key |", "|---|---|---|---|"]
    for event_type in TYPES:
        if len(event_type.kinds) > 1:
            lines.append(f"| **{event_type.name}** | {_fields(event_type.fields)} | | |")
        lines += [_row(event_type, kind) for kind in event_type.kinds]
    return "\n".join(lines) + "\n"


def _row(event_type: EventType, kind: Kind) -> str:
    name = str(kind) if kind.name else f"**{kind}**"
    fields = _fields(kind.fields if kind.name else event_type.fields)
    key = ", ".join(kind.key)
    if kind.key and kind.name and kind.lifecycle != kind.name:
        key += f" ({kind.lifecycle})"
    if kind.expires_after_ms is not None:
        key += f", for {kind.expires_after_ms // 1_000} s" if kind.expires_after_ms else ", while the log contains it"
    return f"| {name} | {fields} | {kind.event_class.value} | {key} |"


def _fields(fields: Iterable[Field]) -> str:
    return ", ".join(f"`{each.name}` {each.value_type}" for each in fields)


if __name__ == "__main__":
    print(markdown(), end="")  # noqa: T201

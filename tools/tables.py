"""The tables and lists of the documentation that follow from declarations in the code."""

import json
import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from tools.samples import example
from vizd.diagnosis.findings.rule import NodeRule, after_s
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.rules.disk import NEEDS_PROBE
from vizd.diagnosis.incidents.tracking.problem import CAUSES
from vizd.events.catalogue import TYPES, Field, Kind
from vizd.messages import incidents, stops
from vizd.messages.daemon import Stats, StatsClient, StatsPublisher
from vizd.monitoring.metric_definitions import METRICS
from vizd.schema.messages import schema_of
from vizd.schema.schema import Schema
from vizd.schema.shared import ALL_FORMATS

__all__ = ["TABLES", "markdown"]

Rows = Iterator[Sequence[object]]
"""The first row has the headings."""

_LINE_WIDTH = 125


def markdown(name: str) -> str:
    """Return a table in Markdown.

    :raises ValueError: there is no table with this name.
    """
    if name not in TABLES:
        raise ValueError(f"there is no generated table {name!r}: use one of {', '.join(TABLES)}")
    return TABLES[name]()


def _as_columns(table: Rows) -> str:
    headings, *rows = table
    head, *lines = (f"| {' | '.join(map(str, row))} |\n" for row in (headings, *rows))
    return "".join([head, "|---" * len(headings) + "|\n", *lines])


def _as_list(table: Rows) -> str:
    """Return a table whose cells have several sentences, which are hard to read in columns."""
    headings, *rows = table
    return "".join(_list_item(headings, row) for row in rows)


def _list_item(headings: Sequence[object], row: Sequence[object]) -> str:
    """Return the first cell as an item, with a nested item for each other cell that is not empty."""
    subject, *cells = row
    nested = (f"  - *{heading}:* {cell}\n" for heading, cell in zip(headings[1:], cells, strict=True) if cell)
    return "".join([f"- {subject}\n", *nested])


_NOT_SENT_BY_NORIKV = (
    *("Compaction.Scheduled", "Compaction.Progress", "Compaction.GuardRebalance"),
    *("Raft.VoteReq", "Raft.VoteGranted", "Raft.StepDown", "Shard", "Cache"),
)
"""The types and kinds that NoriKV declares, and never emits."""


def _events() -> Rows:
    yield "kind", "fields", "class", "key"
    for event_type in TYPES:
        if len(event_type.kinds) > 1:
            yield f"**{event_type.name}**", _event_fields(event_type.fields), "", ""
        for kind in event_type.kinds:
            name, fields = (str(kind), kind.fields) if kind.name else (f"**{kind}**", event_type.fields)
            mark = " ⚠" if kind.is_warning else ""
            mark += " †" if str(kind) in _NOT_SENT_BY_NORIKV or event_type.name in _NOT_SENT_BY_NORIKV else ""
            yield name + mark, _event_fields(fields), kind.event_class.value, _key(kind)


def _event_fields(fields: Iterable[Field]) -> str:
    return ", ".join(f"`{each.name}` {each.value_type}" for each in fields)


def _key(kind: Kind) -> str:
    key = ", ".join(kind.key)
    if kind.key and kind.name and kind.lifecycle != kind.name:
        key += f" ({kind.lifecycle})"
    if kind.expires_after_ms is not None:
        key += f", for {kind.expires_after_ms // 1_000} s" if kind.expires_after_ms else ", while the log contains it"
    return key


def _event_examples() -> str:
    """Return a code block with one event of each type."""
    lines = [json.dumps(example(event_type), separators=(",", ":")) for event_type in TYPES]
    return "\n".join(["```json", *lines, "```\n"])


def _rules() -> Rows:
    yield "rule", "Opens", "Closes", "Limits"
    for rule in RULES:
        labels = [rule.severity]
        if rule.adds_up:
            labels.append("adds up")
        if issubclass(rule, NodeRule):
            labels.append("closes on disconnect")
        if rule.limitations.startswith(NEEDS_PROBE):
            labels.append("needs a probe")
        limits = rule.limitations.removeprefix(NEEDS_PROBE).strip()
        yield f"**`{rule.name}`** ({', '.join(labels)})", rule.opens_when, rule.closes_when, limits


def _thresholds() -> Rows:
    """Yield each threshold of each rule. The record of a release takes their names from these rows."""
    yield "rule", "threshold", "default", "range", "meaning"
    for rule in RULES:
        for each in rule.thresholds:
            is_common_wait = each == after_s(each.default)
            meaning = "the wait" if is_common_wait else each.meaning
            yield f"`{rule.name}`", f"`{each.name}`", each.default, f"{each.minimum} to {each.maximum}", meaning


def _causes() -> str:
    """Return the names of the rules, in the order in which they explain each other."""
    names = ", ".join(f"`{rule}`" for rule in CAUSES)
    return textwrap.fill(f"{names}.", _LINE_WIDTH, break_on_hyphens=False) + "\n"


def _metrics() -> Rows:
    yield "metric", "type", "labels", "meaning"
    for metric in METRICS:
        yield f"`{metric.name}`", metric.kind, ", ".join(f"`{label}`" for label in metric.labels), metric.meaning


def _fields(properties: Mapping[str, Schema]) -> Rows:
    """Yield the fields of an object, and those of the objects in it that have a description."""
    yield "field", "meaning"
    for name, schema in properties.items():
        yield f"`{name}`", schema["description"]
        for separator, inner in (("[].", schema.get("items", {})), (".", schema)):
            for each, member in inner.get("properties", {}).items():
                if "description" in member:
                    yield f"`{name}{separator}{each}`", member["description"]


def _stats() -> Rows:
    items = {"clients": schema_of(StatsClient), "publishers": schema_of(StatsPublisher)}
    properties = schema_of(Stats)["properties"]
    # The section about opened files describes it.
    del properties["file"]
    return _fields(properties | {name: properties[name] | {"items": each} for name, each in items.items()})


def _message_fields(message: type) -> Rows:
    return _fields(schema_of(message, formats=ALL_FORMATS)["properties"])


def _answer_fields(answer: type) -> Rows:
    """Yield the fields of an answer, without those inside ``stale`` and ``unrecorded``, which other sections have."""
    properties = schema_of(answer)["properties"] | {"stale": {"description": "as in the [summary](#incidents)"}}
    if "unrecorded" in properties:
        properties["unrecorded"] = {"description": "as for [all paths](#rules-for-all-paths)"}
    return _fields(properties)


TABLES: dict[str, Callable[[], str]] = {
    "events": lambda: _as_columns(_events()),
    "event examples": _event_examples,
    "rules": lambda: _as_list(_rules()),
    "thresholds": lambda: _as_columns(_thresholds()),
    "causes": _causes,
    "metrics": lambda: _as_columns(_metrics()),
    "stats": lambda: _as_columns(_stats()),
    "summary": lambda: _as_columns(_message_fields(incidents.Summary)),
    "incident": lambda: _as_columns(_message_fields(incidents.IncidentUpdate)),
    "reachability": lambda: _as_columns(_answer_fields(incidents.Reachability)),
    "spares": lambda: _as_columns(_answer_fields(stops.Spares)),
    "copies": lambda: _as_columns(_answer_fields(incidents.Copies)),
}

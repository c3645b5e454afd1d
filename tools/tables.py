"""The tables of the documentation that follow from declarations in the code."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.incidents.text.sentences import problem_clause
from vizd.diagnosis.incidents.tracking.problem import CAUSES, RULES_BY_NAME, Problem
from vizd.diagnosis.verdicts.labels import Labels
from vizd.eventlog.window import START
from vizd.events.catalogue import TYPES, Field, Kind
from vizd.messages import incidents
from vizd.monitoring.metric_definitions import METRICS
from vizd.schema import daemon_stats
from vizd.schema.messages import schema_of
from vizd.schema.schema import Schema
from vizd.schema.shared import ALL_FORMATS

__all__ = ["TABLES", "markdown"]

Rows = Iterator[Sequence[object]]
"""The first row has the headings."""

_EXAMPLE_VALUES = {"free": "less than 4 GiB",
    "outcome": "end with an error",
    "percent": "at least 30 %", "address": "10.0.1.10:7447", "trouble": "refuses connections",
    "leaders": "nodes 1 and 4", "count": "6", "time": "25 s", "p99": "197 ms", "reason": "no compaction runs",
    "pressure": "92 %", "skew": "3 s ahead", "late": "12 s",
}  # fmt: skip
"""Examples of ``Case.values``."""
_WRITTEN_AS_LISTS = {"rules"}
"""Their cells have several sentences, which are hard to read in columns."""


def markdown(name: str) -> str:
    """Return a table in Markdown.

    :raises ValueError: there is no table with this name.
    """
    if name not in TABLES:
        raise ValueError(f"there is no generated table {name!r}: use one of {', '.join(TABLES)}")
    headings, *rows = TABLES[name]()
    if name in _WRITTEN_AS_LISTS:
        return "".join(_list_item(headings, row) for row in rows)
    head, *lines = (f"| {' | '.join(map(str, row))} |\n" for row in (headings, *rows))
    return "".join([head, "|---" * len(headings) + "|\n", *lines])


def _list_item(headings: Sequence[object], row: Sequence[object]) -> str:
    """Return the first cell as an item, with a nested item for each other cell."""
    subject, *cells = row
    nested = (f"  - *{heading}:* {cell}\n" for heading, cell in zip(headings[1:], cells, strict=True))
    return "".join([f"- {subject}\n", *nested])


def _events() -> Rows:
    yield "kind", "fields", "class", "key"
    for event_type in TYPES:
        if len(event_type.kinds) > 1:
            yield f"**{event_type.name}**", _event_fields(event_type.fields), "", ""
        for kind in event_type.kinds:
            name, fields = (str(kind), kind.fields) if kind.name else (f"**{kind}**", event_type.fields)
            mark = " ⚠" if kind.is_warning else ""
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


def _rules() -> Rows:
    yield "rule", "Opens", "Closes", "Limits"
    for rule in RULES:
        properties = f"{rule.severity}, adds up" if rule.adds_up else rule.severity
        yield f"**`{rule.name}`** ({properties})", rule.opens_when, rule.closes_when, rule.limitations


def _thresholds() -> Rows:
    yield "rule", "threshold", "default", "range", "meaning"
    for rule in RULES:
        for each in rule.thresholds:
            yield f"`{rule.name}`", f"`{each.name}`", each.default, f"{each.minimum} to {each.maximum}", each.meaning


def _sentences() -> Rows:
    """Yield examples about node 2 and shard 7. The rules are in the order in which they explain each other."""
    yield "rule", "title", "second sentence", "after the end"
    labels = Labels()
    for rule in CAUSES:
        wording, problem = RULES_BY_NAME[rule].wording, Problem(rule, "", 2, 7, 0, START, values=_EXAMPLE_VALUES)
        # Its values only select the sentence for a node with a probe, and most nodes have none.
        if rule == "fsync-stopped":
            problem.values = {}
        clauses = (problem_clause(each, [problem], labels) for each in (wording.title, wording.rest, wording.ended))
        yield f"`{rule}`", *(("see below", "", "") if problem.traits.is_absence else map(labels.sentence, clauses))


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
    items = {
        "clients": daemon_stats.CLIENT_SCHEMA,
        "publishers": daemon_stats.fields_schema(daemon_stats.PUBLISHER_FIELDS),
    }
    properties = daemon_stats.fields_schema(daemon_stats.STATS)["properties"]
    return _fields(properties | {name: properties[name] | {"items": each} for name, each in items.items()})


TABLES: dict[str, Callable[[], Rows]] = {
    "events": _events,
    "rules": _rules,
    "thresholds": _thresholds,
    "sentences": _sentences,
    "metrics": _metrics,
    "stats": _stats,
    "summary": partial(_fields, schema_of(incidents.Summary, formats=ALL_FORMATS)["properties"]),
    "incident": partial(_fields, schema_of(incidents.IncidentUpdate, formats=ALL_FORMATS)["properties"]),
    "reachability": partial(_fields, schema_of(incidents.Reachability)["properties"]),
    "copies": partial(_fields, schema_of(incidents.Copies)["properties"]),
}

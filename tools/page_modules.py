"""The generated modules of the built-in page: the types and kinds of events, and the symbols of rules."""

import json
from collections.abc import Mapping

from vizd.diagnosis.findings.rules import RULES
from vizd.events.catalogue import OWNER_SHARD, REASON_TEXTS, TYPES, EventClass, EventType, Kind
from vizd.events.text_template import Part, parse_template
from vizd.incident_file import replay
from vizd.sim import runner

__all__ = ["javascript", "symbols"]

_HEADER = """\
/**
 * Generated from `vizd/events/catalogue.py`; do not edit. To update it, run `python tools/generate.py`.
 *
 * Of a type: `countName` is its name in counts. `subjectShard` is the field with the shard that its events are about;
 * it is empty if they are about a node.
 *
 * Of a kind: `text`, and after a `separator` the most important `value`, are lists of strings and fields. A field is
 * the name of its format in `describe.js`, followed by the names of one or two values. `subject` is the field with the
 * node that filters select the event by; without one, it is the publisher. `topic` is a further word that finds
 * the kind. False flags are left out.
 */
"""
_TITLES = {
    "Wal": "Write-ahead log",
    "Lsm": "LSM tree",
    "Swim": "Membership",
    "Shard": "Shard moves",
    "SlotHeat": "Key heat",
    "Requests": "Request counts",
    "Watch": "Watcher",
}
"""The titles of the types whose name says too little. Any other type has its name as its title."""


def javascript() -> str:
    """Return the source of the module."""
    types = "".join(_type_entry(each) for each in TYPES)
    reasons = json.dumps(REASON_TEXTS)
    versions = json.dumps({"simulator": runner.NODE_VERSION, "replay": replay.NODE_VERSION})
    return (
        f"{_HEADER}export const EVENT_TYPES = {{\n{types}}};\n\n"
        f"export const REASON_TEXTS = {reasons};\n"
        f"export const NODE_VERSIONS = {versions};\n"
    )


def _type_entry(event_type: EventType) -> str:
    facts = {
        "label": event_type.label,
        "title": _TITLES.get(event_type.name, event_type.name),
        "countName": event_type.count_name,
        "subjectShard": event_type.subject_shard,
    }
    kinds = "".join(f"    {json.dumps(kind.name)}: {{ {_kind_entry(kind)} }},\n" for kind in event_type.kinds)
    return f"  {event_type.name}: {{ {_properties(facts)}, kinds: {{\n{kinds}  }} }},\n"


def _kind_entry(kind: Kind) -> str:
    template = parse_template(kind, kind.page_text or kind.text)
    # The key of a kind has the shard if its events have one. Only the class `log` has no key.
    has_shard = bool(kind.type.shard) and (not kind.key or "shard" in kind.key)
    facts = {
        "text": [_part(each) for each in template.text],
        "separator": template.separator,
        "value": [_part(each) for each in template.value],
        "topic": kind.topic,
        "subject": kind.subject or kind.type.subject,
        "isOfEngine": kind.type.shard == OWNER_SHARD,
        "isGauge": kind.event_class is EventClass.GAUGE,
        "isWarning": kind.is_warning,
        "hasNoShard": not has_shard,
    }
    return _properties({name: fact for name, fact in facts.items() if fact})


def _properties(facts: Mapping[str, object]) -> str:
    return ", ".join(f"{name}: {json.dumps(fact, ensure_ascii=False)}" for name, fact in facts.items())


def _part(part: Part) -> str | list[str]:
    if isinstance(part, str):
        return part
    return [part.format, *part.fields]


_SYMBOLS_HEADER = """\
/**
 * Generated from `vizd/diagnosis/findings/rules/`; do not edit. To update it, run `python tools/generate.py`.
 *
 * The symbol of each rule, for the incidents that it causes. The symbols are in `index.html`.
 */
"""


def symbols() -> str:
    """Return the module with the symbol of each rule."""
    lines = [f"  {json.dumps(rule.name)}: {json.dumps(rule.symbol)}," for rule in RULES]
    return "\n".join([f"{_SYMBOLS_HEADER}export const SYMBOLS = {{", *lines, "};"]) + "\n"

"""The generated modules of the built-in page: the texts of events, and the symbols of rules."""

import json

from vizd.events.catalogue import REASON_TEXTS, TYPES, EventType, Kind
from vizd.events.text_template import Part, parse_template
from vizd.incident_file import replay
from vizd.insight.rules import RULES
from vizd.sim import runner

__all__ = ["javascript", "symbols"]

_HEADER = """\
/**
 * Generated from `vizd/events/catalogue.py`; do not edit. To update it, run `python tools/generate.py`.
 *
 * `subjectShard` is the field with the shard that the events are about; it is empty if they are about a node.
 * The texts of a type are by kind: a text, and the most important value if there is one. Each is a list of strings and
 * fields; a field is the name of its format in `describe.js`, followed by the names of one or two values.
 */
"""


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
    head = f"label: {json.dumps(event_type.label)}, subjectShard: {json.dumps(event_type.subject_shard)}"
    texts = "".join(f"    {json.dumps(kind.name)}: {_text(kind)},\n" for kind in event_type.kinds)
    return f"  {event_type.name}: {{ {head}, texts: {{\n{texts}  }} }},\n"


def _text(kind: Kind) -> str:
    template = parse_template(kind, kind.page_text or kind.text)
    columns = (template.text, template.value) if template.value else (template.text,)
    return json.dumps([[_part(each) for each in column] for column in columns], ensure_ascii=False)


def _part(part: Part) -> str | list[str]:
    return part if isinstance(part, str) else [part.format, *part.fields]


_SYMBOLS_HEADER = """\
/**
 * Generated from the rules in `vizd/insight/rules/`; do not edit. To update it, run `python tools/generate.py`.
 *
 * The symbol of each rule, for the incidents that it causes. The symbols are in `index.html`.
 */
"""


def symbols() -> str:
    """Return the module with the symbol of each rule."""
    lines = [f"  {json.dumps(rule.name)}: {json.dumps(rule.symbol)}," for rule in RULES]
    return "\n".join([f"{_SYMBOLS_HEADER}export const SYMBOLS = {{", *lines, "};"]) + "\n"

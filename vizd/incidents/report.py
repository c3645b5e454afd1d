"""The report of an incident, in Markdown with the tables of GitHub.

It depends only on the incident and the name of the cluster, so that of an ended incident never changes. Nodes choose
their names and versions. A word that could be markup, a link or a mention is therefore written as code.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime

from vizd.incidents.impact import impact_sentences
from vizd.incidents.incident import Incident, Observation
from vizd.verdicts.phrases import duration_text, joined

__all__ = ["iso_time", "report"]

_LETTERS = r"(?:[^\W_]|[\u2068\u2069])+"
_PLAIN_WORD = re.compile(rf"\(?(?:{_LETTERS}(?:[-'/…]{_LETTERS})*|[0-9]+(?:[.,:][0-9]+)*|[%→])")
_MAX_SHARDS = 32
"""The number of shards that are listed."""


def report(incident: Incident, cluster_name: str | None = None) -> str:
    """Return the report."""
    cluster = [f"Cluster: {_code(cluster_name)}"] if cluster_name else []
    blocks = [f"# {_text(incident.title)}", _text(incident.rest), _list([*cluster, *_facts(incident)])]
    if incident.part_of is None:
        seen = incident.observation
        for heading, content in (
            ("Impact", _list(_impact(incident))),
            ("Steps", _steps(incident)),
            ("What changed", _list(_text(each.text) for each in incident.changes) or "No measurement changed much."),
            (
                "What to do",
                _list(f"{_text(each.text)} {each.command and _code(each.command)}".strip() for each in incident.advice),
            ),
            ("Versions", (seen and _list(_versions(seen))) or "Not recorded."),
            ("What the daemon could not see", _unseen(seen) if seen else "Not recorded."),
        ):
            blocks += [f"## {heading}", content] if content else []
    return "\n\n".join(filter(None, blocks)) + "\n"


def _facts(incident: Incident) -> Iterator[str]:
    yield f"Incident: {_code(incident.id)}"
    yield f"Severity: {incident.severity}"
    yield f"Cause: {_code(incident.cause)}"
    yield f"Began: {_time(incident.from_ms)} UTC"
    if incident.part_of is not None:
        yield f"Merged into {_code(incident.part_of)}, whose report has the details"
    elif incident.to_ms is None:
        yield "Ended: not when this report was made"
    elif incident.observation and incident.observation.is_interrupted:
        yield f"Ended: not known; it was still open at {_time(incident.to_ms)} UTC"
    else:
        yield f"Ended: {_time(incident.to_ms)} UTC, after {duration_text(incident.to_ms - incident.from_ms)}"


def _impact(incident: Incident) -> Iterator[str]:
    impact = incident.impact
    yield from impact_sentences(impact, _seconds)
    # Shards count for the impact only after some seconds. Until then, the effects below have them.
    if not (impact.shards or impact.unknown_shards or incident.headline.stake):
        yield "No shard is known to have stopped taking writes."
    if impact.may_have_lost_data:
        yield "Acknowledged writes may be lost."
    yield from (f"Now: {_text(each.text)}" for each in incident.effects)
    if listed := [str(each) for each in incident.shards[:_MAX_SHARDS]]:
        more = len(incident.shards) + incident.omitted.get("shards", 0) - len(listed)
        yield f"Shards involved: {joined([*listed, f'{more:,} more'] if more else listed)}."


def _steps(incident: Incident) -> str:
    rows = [(_time(each.at_ms), _seconds(each.at_ms - incident.from_ms), _text(each.text)) for each in incident.steps]
    left_out = incident.omitted.get("steps")
    return _table(("time (UTC)", "after", "step"), rows) + (f"\n\nSteps left out: {left_out:,}." if left_out else "")


def _versions(seen: Observation) -> Iterator[str]:
    for each in seen.versions:
        yield f"{_text(each.nodes)}: " + ", then ".join(_code(one) if one else "not reported" for one in each.versions)


def _unseen(seen: Observation) -> str:
    rows = [(_time(each.from_ms), _time(each.to_ms) if each.to_ms else "", _text(each.text)) for each in seen.unseen]
    blocks = [
        _table(("from (UTC)", "to", "events are missing because"), rows)
        if rows
        else "No events are known to be missing."
    ]
    if seen.is_truncated:
        blocks.append("There were more such times, or more versions, than this report lists.")
    if seen.log_began_ms is not None:
        blocks.append(f"The log began at {_time(seen.log_began_ms)} UTC, so the problem may be older.")
    if rules := [_code(each) for each in seen.rules_without_data]:
        blocks.append(f"Rules that had received no input, and so could find nothing: {', '.join(rules)}.")
    return "\n\n".join(blocks)


def _list(items: Iterable[str]) -> str:
    return "\n".join(f"- {each}" for each in items)


def _table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (columns, ["---"] * len(columns), *rows))


def _seconds(duration_ms: int) -> str:
    """Rounded down, as the durations in sentences."""
    return f"{duration_ms // 100 / 10:,.1f} s"


def _time(at_ms: int) -> str:
    return f"{datetime.fromtimestamp(at_ms // 1_000, UTC):%Y-%m-%d %H:%M:%S}.{at_ms % 1_000 // 100}"


def _text(sentences: str) -> str:
    """Return sentences of the daemon, which contain names of nodes."""
    words = []
    for each in sentences.split(" "):
        word = each.rstrip(".,:;)")
        words.append(each if not word or _PLAIN_WORD.fullmatch(word) else _code(word) + each[len(word) :])
    return " ".join(words)


def _code(text: str) -> str:
    """Return any text as code. Characters that could end the code, its line or its cell are written as escapes."""
    return f"`{''.join(each if each.isprintable() and each not in '`|' else _escape(each) for each in text)}`"


def _escape(character: str) -> str:
    return f"\\x{ord(character):02x}" if character.isascii() else ascii(character)[1:-1]


def iso_time(at_ms: int) -> str:
    """Return a time as ``2026-01-31T12:00:00Z``."""
    return f"{datetime.fromtimestamp(at_ms // 1_000, UTC):%Y-%m-%dT%H:%M:%SZ}"

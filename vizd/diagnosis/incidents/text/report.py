"""The report of an incident, for a ticket or a post-mortem. It is Markdown, with the tables of GitHub.

A report depends only on the incident, its notifications and the name of the cluster.
Nodes choose their names and versions, and operators their notes. A word that could be markup, a link or a mention is
therefore written as code.
"""

import heapq
import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from operator import itemgetter

from vizd.diagnosis.incidents.incident import Action, Advice, Incident, NodeVersion, Observation, Unseen
from vizd.diagnosis.incidents.tracking.impact import impact_sentences
from vizd.diagnosis.verdicts.phrases import exact_duration_text, joined
from vizd.messages.notifications import HELD, NOT_RECORDED, PAGE, SENT, Account, Notification, is_below_critical
from vizd.util.printable import escape_unprintable

__all__ = ["iso_time", "report", "with_damage_note"]

_LETTERS = r"(?:[^\W_]|[\u2068\u2069])+"
"""Letters and digits, and the characters that isolate a name which is written from right to left."""
_WORD = rf"{_LETTERS}(?:[-'/…]{_LETTERS})*"
_NUMBER = r"[0-9]+(?:[.,:][0-9]+)*"
_PLAIN_WORD = re.compile(rf"\(?(?:{_WORD}|{_NUMBER}|[%→])")
"""Matches what means nothing special in Markdown."""
_MAX_SHARDS = 32
"""At most this many shards are listed. The others are counted."""
_NOT_RECORDED = "Not recorded."
_MESSAGES = {
    "page": "A page",
    "reminder": "A reminder",
    "better": "A message about an improvement",
    "acknowledged": "A message about an acknowledgement",
    "end": "A message about the end",
    "unknown": "A message about the loss of the incident",
}
"""By the kind of a notification."""


def report(incident: Incident, cluster_name: str | None = None, account: Account = NOT_RECORDED) -> str:
    """Return the report of an incident as Markdown."""
    blocks = [f"# {_text(incident.title)}"]
    if incident.rest:
        blocks.append(_text(incident.rest))
    blocks.append(_list(_facts(incident, cluster_name)))
    # The details of a merged incident are in the report of the other one.
    if incident.part_of is None:
        for heading, content in _sections(incident, account).items():
            if content:
                blocks += [f"## {heading}", content]
    return "\n\n".join(blocks) + "\n"


def with_damage_note(markdown: str, end_ms: int) -> str:
    """Return the report from a damaged incident file, whose readable part ends at ``end_ms``."""
    note = "This report is from an incomplete file, which is damaged or cut off. It can lack problems and outages."
    return f"> {note} Nothing is known about the time after {iso_time(end_ms)}.\n\n{markdown}"


def iso_time(at_ms: int) -> str:
    """Return a time as ``2026-01-31T12:00:00Z``."""
    return f"{_datetime(at_ms):%Y-%m-%dT%H:%M:%SZ}"


# The sections.


def _facts(incident: Incident, cluster_name: str | None) -> Iterator[str]:
    if cluster_name:
        yield f"Cluster: {_code(cluster_name)}"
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
    elif incident.headline.is_end_unknown:
        yield f"Ended: not known; by {_time(incident.to_ms)} UTC, after {incident.duration_text(incident.to_ms)}"
    else:
        yield f"Ended: {_time(incident.to_ms)} UTC, after {incident.duration_text(incident.to_ms)}"


def _sections(incident: Incident, account: Account) -> dict[str, str]:
    """Return the content of each section by its heading. It is empty for a section that is left out."""
    changes = _list(_text(change.text) for change in incident.changes)
    versions = ""
    unseen = ""
    if incident.observation is not None:
        versions = _list(map(_version_item, incident.observation.versions))
        unseen = _unseen_section(incident.observation)
    return {
        "Impact": _list(_impact_items(incident)),
        "Steps": _steps_section(incident, account),
        "Actions": _actions_section(incident),
        "What changed": changes or "No measurement changed much.",
        "What to do": _list(map(_advice_item, incident.advice)),
        "Versions": versions or _NOT_RECORDED,
        "What the daemon could not see": unseen or _NOT_RECORDED,
    }


def _impact_items(incident: Incident) -> Iterator[str]:
    impact = incident.impact
    yield from impact_sentences(impact, exact_duration_text)
    # Shards count for the impact only after some seconds. Until then, the effects below have them.
    if not (impact.shards or impact.unknown_shards or incident.headline.stake):
        yield "No shard is known to have stopped taking writes."
    if impact.may_have_lost_data:
        yield "Acknowledged writes may be lost."
    for effect in incident.effects:
        yield f"Now: {_text(effect.text)}"
    if incident.node_labels:
        labels = [_text(label) for label in incident.node_labels]
        yield f"Nodes involved: {_with_more(labels, incident.omitted.get('nodes', 0))}."
    if incident.shards:
        listed = [str(shard) for shard in incident.shards[:_MAX_SHARDS]]
        unlisted_count = len(incident.shards) + incident.omitted.get("shards", 0) - len(listed)
        yield f"Shards involved: {_with_more(listed, unlisted_count)}."


def _with_more(listed: Sequence[str], unlisted_count: int) -> str:
    more = [f"{unlisted_count:,} more"] if unlisted_count else []
    return joined([*listed, *more])


def _steps_section(incident: Incident, account: Account) -> str:
    steps = [(step.at_ms, step.text) for step in incident.steps]
    notified = [(max(item["at_ms"], incident.from_ms), _notification_text(item)) for item in account.items]
    rows = [
        (_time(at_ms), exact_duration_text(at_ms - incident.from_ms), _text(text))
        for at_ms, text in heapq.merge(steps, notified, key=itemgetter(0))
    ]
    section = _table(("time (UTC)", "after", "step"), rows)
    omitted_count = incident.omitted.get("steps")
    if omitted_count:
        section += f"\n\nSteps left out: {omitted_count:,}."
    if account.remark:
        section += f"\n\n{_text(account.remark)}"
    return section


def _notification_text(item: Notification) -> str:
    is_mild_news = item["kind"] == PAGE and is_below_critical(item["title"])
    what = "A message" if is_mild_news else _MESSAGES.get(item["kind"], "A message")
    subject = f"{what} to {item['receiver']}"
    attempts = f" after {item['attempts']:,} attempts" if item["attempts"] > 1 else ""
    if item["result"] == HELD:
        return f"{subject} was held back by {item['reason']}."
    reason = f": {item['reason']}" if item["reason"] else ""
    outcome = "was sent" if item["result"] == SENT else "failed"
    return f"{subject} {outcome}{attempts}{reason}.{_lateness_text(item)}"


def _lateness_text(item: Notification) -> str:
    """Return sentences, each after a space, if only a retry has sent a message; else an empty string."""
    if "failed_ms" not in item:
        return ""
    delay = exact_duration_text(item["at_ms"] - item["failed_ms"])
    text = f" It came late: the first attempt failed {delay} earlier."
    if "failed_title" in item:
        text += f" It was sent instead of: {item['failed_title']}"
    return text


def _actions_section(incident: Incident) -> str:
    if not incident.actions:
        return ""
    section = _table(("time (UTC)", "action"), map(_action_row, incident.actions))
    omitted_count = incident.omitted.get("actions")
    if omitted_count:
        section += f"\n\nActions left out: {omitted_count:,}."
    return section


def _action_row(action: Action) -> list[str]:
    return [_time(action.at_ms), _text(action.text)]


def _advice_item(advice: Advice) -> str:
    if advice.command:
        return f"{_text(advice.text)} {_code(advice.command)}"
    return _text(advice.text)


def _version_item(node_version: NodeVersion) -> str:
    versions = ", then ".join(map(_version_text, node_version.versions))
    return f"{_text(node_version.nodes)}: {versions}"


def _version_text(version: str) -> str:
    return _code(version) if version else "not reported"


def _unseen_section(observation: Observation) -> str:
    if observation.unseen:
        blocks = [_table(("from (UTC)", "to", "events are missing because"), map(_unseen_row, observation.unseen))]
    else:
        blocks = ["No events are known to be missing."]
    if observation.is_truncated:
        blocks.append("There were more such times, or more versions, than this report lists.")
    if observation.log_began_ms is not None:
        blocks.append(f"The log began at {_time(observation.log_began_ms)} UTC, so the problem may be older.")
    if observation.rules_without_data:
        rules = ", ".join(map(_code, observation.rules_without_data))
        blocks.append(f"Rules that had received no input, and so could find nothing: {rules}.")
    return "\n\n".join(blocks)


def _unseen_row(unseen: Unseen) -> list[str]:
    end = _time(unseen.to_ms) if unseen.to_ms else ""
    return [_time(unseen.from_ms), end, _text(unseen.text)]


# Markdown.


def _list(items: Iterable[str]) -> str:
    return "\n".join(f"- {item}" for item in items)


def _table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    separator = ["---"] * len(columns)
    # A bar would end its cell, even in code.
    escaped = ([cell.replace("|", "\\|") for cell in row] for row in rows)
    return "\n".join(f"| {' | '.join(row)} |" for row in (columns, separator, *escaped))


def _text(sentences: str) -> str:
    """Return sentences of the daemon as Markdown. They contain names of nodes, which can be anything."""
    return " ".join(map(_safe_word, sentences.split(" ")))


def _safe_word(word: str) -> str:
    """Return a plain word as it is, and any other as code. Quotes, and punctuation after it, stay outside."""
    quote = '"' if word.startswith('"') else ""
    stem = word.removeprefix(quote).rstrip('.,:;)"')
    if not stem or _PLAIN_WORD.fullmatch(stem):
        return word
    punctuation = word.removeprefix(quote + stem)
    return quote + _code(stem) + punctuation


def _code(text: str) -> str:
    """Return any text as code."""
    escaped = escape_unprintable(text)
    # Code ends only at a run of as many backticks as it begins with. Markdown removes one space from each end.
    fence = "`" * (1 + max(map(len, re.findall("`+", escaped)), default=0))
    padding = " " if "`" in escaped else ""
    return f"{fence}{padding}{escaped}{padding}{fence}"


# Times.


def _time(at_ms: int) -> str:
    """Return a time in UTC as ``2026-01-31 12:00:00.5``."""
    tenths = at_ms % 1_000 // 100
    return f"{_datetime(at_ms):%Y-%m-%d %H:%M:%S}.{tenths}"


def _datetime(at_ms: int) -> datetime:
    return datetime.fromtimestamp(at_ms // 1_000, UTC)

"""The content of the screen of ``top``, except ``node_table`` and ``shard_sections``. The functions are pure.

Each public function whose name ends in ``_lines`` returns one section, which is empty if there is nothing to show.
``screen`` decides how many of its lines fit.
"""

from collections.abc import Sequence

from rich.text import Text

from vizd.cli.action_text import acknowledgement_texts, silence_text
from vizd.cli.event_text import TYPE_LABELS
from vizd.cli.incident_text import impact_texts
from vizd.cli.table_text import next_steps, watched_note
from vizd.cli.times import DATE, TIME_OF_DAY
from vizd.cli.top.lines import INDENT, STYLES, list_item, more_line, paragraph, symbol, titled, with_dots
from vizd.cli.top.model import Model
from vizd.cli.top.verdict import verdict_of
from vizd.client.incidents import Impact
from vizd.client.timestamps import time_text
from vizd.util.printable import escape_unprintable
from vizd.util.time_units import DAY_MS, two_units_text

__all__ = [
    "acknowledgement_lines",
    "advice_lines",
    "connection_line",
    "finding_lines",
    "impact_lines",
    "next_step_lines",
    "rate_lines",
    "silence_lines",
    "step_lines",
    "verdict_lines",
    "watched_lines",
]

_TIME_WITH_TENTHS = slice(TIME_OF_DAY.start, TIME_OF_DAY.stop + len(".1"))
"""The part of a ``time_text`` such as 12:00:00.1."""
_BARS = "▁▂▃▄▅▆▇█"
_ASCII_BARS = "_.-=+*%#"
_RATE_LABEL_WIDTH = 16
"""The width that is reserved before a sparkline, for the event type and its rate."""

_MAX_NOTES = 2
"""More silences, or more acknowledgements, would take lines from the problems of the cluster."""
_MAX_FINDINGS = 100
"""More findings would fit on no screen, and would make a printed screen very long."""
_MAX_FINDINGS_BESIDE_INCIDENT = 5
"""The incident already tells most of what its findings say."""


# The top lines.


def verdict_lines(model: Model, width: int, max_lines: int) -> list[Text]:
    """Return how the cluster is doing, in at most ``max_lines``. That must be at least 1."""
    verdict = verdict_of(model)
    style = STYLES.get(verdict.severity, STYLES["warning"])
    *lines, last_line = list_item(symbol(verdict.severity), verdict.text, width, style)[:max_lines]
    # The verdict has no heading that could say that it is cut.
    return [*lines, with_dots(last_line, width, may_lose_words=True)]


def connection_line(model: Model, now_ms: int, url: str, is_paused: bool) -> Text:
    """Return the line that says whether the screen is current, and whether events are missing."""
    if model.connection_error is not None:
        return Text(escape_unprintable(f"not connected: {model.connection_error}"), STYLES["unknown"])
    if model.summary is not None and model.summary.stale is not None:
        as_of = time_text(model.summary.stale["since_ms"])[TIME_OF_DAY]
        return Text(escape_unprintable(f"not live: everything below is as of {as_of}Z  {url}"), STYLES["unknown"])
    if model.request_error is not None:
        return Text(escape_unprintable(f"partly outdated: {model.request_error}"), STYLES["unknown"])
    source = "file" if model.is_file else "live"
    mode = "paused" if is_paused else source
    parts = [mode, time_text(now_ms)[TIME_OF_DAY] + "Z"]
    if model.gap_count:
        parts.append(f"{model.gap_count} gaps")
    lost = sum(node.lost for node in model.nodes.values())
    if lost:
        parts.append(f"{lost:,} events lost by nodes")
    if model.is_truncated:
        parts.append("the state is not complete")
    parts.append(escape_unprintable(url))
    return Text("  ".join(parts), "dim")


def silence_lines(model: Model, width: int) -> list[Text]:
    """Return the silences that are in force."""
    return _note_lines(list(map(silence_text, model.silences)), "silences", width)


def acknowledgement_lines(model: Model, width: int) -> list[Text]:
    """Return who works on the open incidents."""
    return _note_lines(acknowledgement_texts(model.incidents.values()), "acknowledgements", width)


def _note_lines(sentences: Sequence[str], noun: str, width: int) -> list[Text]:
    lines = []
    for sentence in sentences[:_MAX_NOTES]:
        lines += paragraph(sentence, width, INDENT, "cyan")
    if len(sentences) > _MAX_NOTES:
        lines.append(Text(f"   more {noun}: vizctl status", "dim"))
    return lines


# The worst incident, and the findings.


def advice_lines(model: Model, width: int) -> list[Text]:
    """Return what to do about the incident."""
    incident = model.worst_incident
    if incident is None:
        return []
    lines = []
    for advice in incident["advice"]:
        lines += list_item("-", advice["text"], width)
        if "command" in advice:
            lines += list_item("  $", advice["command"], width, "bold")
    return titled("what to do", lines)


def impact_lines(model: Model, width: int) -> list[Text]:
    """Return what the incident affects now, and what it has affected."""
    incident = model.worst_incident
    if incident is None:
        return []
    texts = [effect["text"] for effect in incident["effects"]]
    if incident["impact"]:
        texts += impact_texts(_past_impact(model, incident["impact"]))
    lines = [line for text in texts for line in list_item("-", text, width)]
    return titled("what it affects", lines)


def _past_impact(model: Model, impact: Impact) -> Impact:
    """Return a copy of an impact without the outages that still last.

    The incident's effects already describe these outages, and their durations in the impact would be outdated.
    """
    impact = impact.copy()
    if model.shards_by_writes("no"):
        impact["shards"] = 0
    if model.at_risk:
        impact["unknown_shards"] = 0
        impact["unknown_ms"] = 0
    if model.shards_by_writes("no") or model.at_risk:
        impact["outage_ms"] = 0
    return impact


def step_lines(model: Model, width: int) -> list[Text]:
    """Return the steps of the incident, and the measurements that have changed."""
    incident = model.worst_incident
    if incident is None:
        return []
    steps = incident["steps"]
    has_dates = bool(steps) and steps[-1]["at_ms"] - steps[0]["at_ms"] >= DAY_MS
    lines = []
    previous_date = ""
    for step in steps:
        style = "dim" if step["over"] else ""
        instant = time_text(step["at_ms"])
        date, time = instant[DATE], instant[_TIME_WITH_TENTHS]
        if has_dates and date != previous_date:
            # A date in a line of its own could be all that a small screen shows of the steps.
            lines += list_item(date, f"{time} {step['text']}", width, style)
        else:
            lines += list_item(time, step["text"], width, style)
        previous_date = date
    for change in incident["changes"]:
        # The bullet is as wide as the time of a step.
        lines += list_item("changed   ", change["text"], width)
    return titled("what happened", lines)


def finding_lines(model: Model, now_ms: int, width: int) -> list[Text]:
    """Return the open findings with their age, the worst first."""
    findings = model.open_findings
    limit = _MAX_FINDINGS_BESIDE_INCIDENT if model.incidents else _MAX_FINDINGS
    lines = []
    for finding in findings[:limit]:
        age = two_units_text(now_ms - finding.first_ms)
        bullet = f"{symbol(finding.severity)} {age:>6} "
        caveat = "" if finding.conclusive else " (some events are missing)"
        lines += list_item(bullet, finding.detail + caveat, width, STYLES.get(finding.severity, ""))
    if len(findings) > limit:
        lines.append(more_line("vizctl findings"))
    return titled(f"findings ({len(findings)})", lines)


# Nodes.


def watched_lines(model: Model, width: int, url: str) -> list[Text]:
    """Return why measurements are missing, if a node is watched."""
    if not any(node.is_watched for node in model.members):
        return []
    return paragraph(watched_note(url), width, indent=0, style="dim")


def next_step_lines(model: Model, width: int, url: str) -> list[Text]:
    """Return how to connect nodes, if the daemon knows none."""
    if not model.has_no_nodes:
        return []
    return [line for step in next_steps(url) for line in list_item("-", step, width)]


# Event rates.


def rate_lines(model: Model, now_ms: int, width: int, has_unicode: bool) -> list[Text]:
    """Return the rate of each type of events in the last second, with a sparkline of the seconds before."""
    rates = model.rates.per_second(now_ms)
    bars = _BARS if has_unicode else _ASCII_BARS
    lines = []
    for type_name, counts in rates.items():
        sparkline = _sparkline(counts, width - _RATE_LABEL_WIDTH, bars)
        lines.append(Text(f"{TYPE_LABELS[type_name]:<5} {counts[-1]:>7,} {sparkline}"))
    total = sum(counts[-1] for counts in rates.values())
    return titled(f"events ({total:,}/s)", lines)


def _sparkline(counts: Sequence[int], width: int, bars: str) -> str:
    """Return a character for each of the last ``width`` counts: a space for 0, else one of ``bars``."""
    if width <= 0:
        return ""
    shown = counts[-width:]
    highest = max(shown)

    def bar(count: int) -> str:
        if count == 0:
            return " "
        # With 1 added, the highest count gets the last bar, and not an index beyond it.
        return bars[count * len(bars) // (highest + 1)]

    return "".join(map(bar, shown))

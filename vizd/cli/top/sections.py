"""The content of the screen of ``top``, except its table of nodes. The functions are pure.

Each public function whose name ends in ``_lines`` returns one section, which is empty if there is nothing to show.
``screen`` decides how many of its lines fit.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from rich.text import Text

from vizd.cli.event_text import TYPE_LABELS
from vizd.cli.incident_text import impact_texts, silence_text
from vizd.cli.shard_text import WRITES_TEXTS, ShardTable, measured_spans_text, shard_problems, writes_of
from vizd.cli.table_text import watched_note
from vizd.cli.text import escape_unprintable, wrap
from vizd.cli.times import TIME_OF_DAY, two_units_text
from vizd.cli.top.model import Model
from vizd.cli.top.verdict import verdict_of
from vizd.client.incidents import Impact
from vizd.client.timestamps import time_text

__all__ = [
    "advice_lines",
    "connection_line",
    "finding_lines",
    "heading",
    "impact_lines",
    "more_line",
    "rate_lines",
    "shard_lines",
    "shard_table_lines",
    "silence_lines",
    "step_lines",
    "verdict_lines",
    "watched_lines",
]

_STYLES = {"critical": "bold red", "warning": "yellow", "unknown": "magenta", "well": "green"}
"""The style of a line, by the severity of its ``Verdict``, finding or list of shards."""
_SYMBOLS = {"critical": "!!", "warning": "! ", "unknown": "? ", "well": "ok"}
"""The start of such a line, which shows the severity even without colours."""
_INDENT = 3
"""The width of a symbol with its space."""
_TIME_WITH_TENTHS = slice(TIME_OF_DAY.start, TIME_OF_DAY.stop + len(".1"))
"""The part of a ``time_text`` such as 12:00:00.1."""
_BARS = "▁▂▃▄▅▆▇█"
_ASCII_BARS = "_.-=+*%#"
_RATE_LABEL_WIDTH = 16
"""The width that is reserved before a sparkline, for the event type and its rate."""

_MAX_SILENCES = 2
"""More silences would take lines from the problems of the cluster."""
_MAX_FINDINGS = 100
"""More findings would fit on no screen, and would make a printed screen very long."""
_MAX_FINDINGS_BESIDE_INCIDENT = 5
"""The incident already tells most of what its findings say."""
_MAX_LISTED_SHARDS = 100
"""More shards do not fit into a line."""
_MAX_SHARDS_WITH_LEADERS = 64
"""The leaders of more shards would fill a small screen."""
_MAX_REASONS = 3
"""The most reasons that are shown below each list of shards."""
_MIN_TABLE_ROWS = 3
"""The table of shards has this many rows even if there seems to be no room. ``screen`` cuts off what does not fit."""
_TABLE_FRAME_LINES = 2
"""The lines of that table that are no rows: its heading, and the note below it."""
_WRITES_SEVERITIES = {"no": "critical", "at-risk": "critical", "failing": "critical", "unknown": "unknown"}
"""The results of ``writes_of`` whose shards are listed, in this order, each with the severity of its line."""


def heading(title: str) -> Text:
    """Return the first line of a section."""
    return Text(title, "bold cyan")


def more_line(command: str) -> Text:
    """Return the last line of an incomplete section, with the command that shows all of it."""
    return Text(f"   more: {command}", "dim")


def _titled(title: str, lines: list[Text]) -> list[Text]:
    """Return ``lines`` below a heading. Without lines, there is no heading either."""
    if not lines:
        return []
    return [heading(title), *lines]


def _paragraph(text: str, width: int, indent: int, style: str = "") -> list[Text]:
    return [Text(line, style) for line in wrap(text, width, indent)]


def _item(bullet: str, text: str, width: int, style: str = "") -> list[Text]:
    """Return an item of a list, with a hanging indent."""
    return _paragraph(f"{bullet} {text}", width, len(bullet) + 1, style)


def _symbol(severity: str) -> str:
    """Return the symbol of a severity. One that has none, such as ``info``, is shown as a warning."""
    return _SYMBOLS.get(severity, _SYMBOLS["warning"])


# The top lines.


def verdict_lines(model: Model, width: int, max_lines: int) -> list[Text]:
    """Return how the cluster is doing."""
    verdict = verdict_of(model)
    style = _STYLES.get(verdict.severity, _STYLES["warning"])
    return _item(_symbol(verdict.severity), verdict.text, width, style)[:max_lines]


def connection_line(model: Model, now_ms: int, url: str, is_paused: bool) -> Text:
    """Return the line that says whether the screen is current, and whether events are missing."""
    if model.connection_error is not None:
        return Text(escape_unprintable(f"not connected: {model.connection_error}"), _STYLES["unknown"])
    if model.summary is not None and model.summary.stale is not None:
        as_of = time_text(model.summary.stale["since_ms"])[TIME_OF_DAY]
        return Text(escape_unprintable(f"not live: everything below is as of {as_of}Z  {url}"), _STYLES["unknown"])
    if model.request_error is not None:
        return Text(escape_unprintable(f"partly outdated: {model.request_error}"), _STYLES["unknown"])
    mode = "paused" if is_paused else "live"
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
    lines = []
    for silence in model.silences[:_MAX_SILENCES]:
        lines += _paragraph(silence_text(silence), width, _INDENT, "cyan")
    if len(model.silences) > _MAX_SILENCES:
        lines.append(Text("   more silences: vizctl status", "dim"))
    return lines


# The worst incident, and the findings.


def advice_lines(model: Model, width: int) -> list[Text]:
    """Return what to do about the incident."""
    incident = model.worst_incident
    if incident is None:
        return []
    lines = []
    for advice in incident["advice"]:
        lines += _item("-", advice["text"], width)
        if "command" in advice:
            lines += _item("  $", advice["command"], width, "bold")
    return _titled("what to do", lines)


def impact_lines(model: Model, width: int) -> list[Text]:
    """Return what the incident affects now, and what it has affected."""
    incident = model.worst_incident
    if incident is None:
        return []
    texts = [effect["text"] for effect in incident["effects"]]
    if incident["impact"]:
        texts += impact_texts(_past_impact(model, incident["impact"]))
    lines = [line for text in texts for line in _item("-", text, width)]
    return _titled("what it affects", lines)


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
    return impact


def step_lines(model: Model, width: int) -> list[Text]:
    """Return the steps of the incident, and the measurements that have changed."""
    incident = model.worst_incident
    if incident is None:
        return []
    lines = []
    for step in incident["steps"]:
        style = "dim" if step["over"] else ""
        lines += _item(time_text(step["at_ms"])[_TIME_WITH_TENTHS], step["text"], width, style)
    for change in incident["changes"]:
        # The bullet is as wide as the time of a step.
        lines += _item("changed   ", change["text"], width)
    return _titled("what happened", lines)


def finding_lines(model: Model, now_ms: int, width: int) -> list[Text]:
    """Return the open findings with their age, the worst first."""
    findings = model.open_findings
    limit = _MAX_FINDINGS_BESIDE_INCIDENT if model.incidents else _MAX_FINDINGS
    lines = []
    for finding in findings[:limit]:
        age = two_units_text(now_ms - finding.first_ms)
        bullet = f"{_symbol(finding.severity)} {age:>6} "
        caveat = "" if finding.conclusive else " (some events are missing)"
        lines += _item(bullet, finding.detail + caveat, width, _STYLES.get(finding.severity, ""))
    if len(findings) > limit:
        lines.append(more_line("vizctl findings"))
    return _titled(f"findings ({len(findings)})", lines)


# Nodes and shards.


def watched_lines(model: Model, width: int, url: str) -> list[Text]:
    """Return why measurements are missing, if a node is watched."""
    if not any(node.is_watched for node in model.members):
        return []
    return _paragraph(watched_note(url.rstrip("/")), width, indent=0, style="dim")


def shard_lines(model: Model, width: int, with_leaders: bool) -> list[Text]:
    """Return the shards that have a problem or are moving.

    :param with_leaders: add the leader of each shard, for a screen without the table of shards.
    """
    if not model.shards and not model.moves:
        return []
    lines = [heading(f"shards ({len(model.shards):,})")]
    daemon_judges_writes = any("writes" in status for status in model.shards.values())
    if daemon_judges_writes:
        lines += _write_problem_lines(model, width)
        lines += _other_problem_lines(model, width)
    else:
        lines += _leader_problem_lines(model, width)
    if model.moves:
        moves = "  ".join(f"s{shard} {escape_unprintable(step)}" for shard, step in sorted(model.moves.items()))
        lines.append(Text(f"moving: {moves}", "cyan"))
    if with_leaders and len(model.shards) <= _MAX_SHARDS_WITH_LEADERS:
        lines += _leader_lines(model, width)
    return lines


def _write_problem_lines(model: Model, width: int) -> list[Text]:
    """Return the shards that may take no writes, with the most frequent reasons."""
    lines = []
    for writes, severity in _WRITES_SEVERITIES.items():
        shards = sorted(shard for shard, status in model.shards.items() if writes_of(status) == writes)
        if shards:
            lines.append(_shard_list(severity, WRITES_TEXTS[writes], shards, width))
            lines += _reason_lines(model, shards, width)
    return lines


def _reason_lines(model: Model, shards: Sequence[int], width: int) -> list[Text]:
    """Return lines such as ``s0 +5: Too few replicas.``, for shard 0 and five more."""
    shards_by_reason = defaultdict(list)
    for shard in shards:
        shards_by_reason[model.shards[shard]["writes_detail"]].append(shard)
    reasons = sorted(shards_by_reason, key=lambda reason: len(shards_by_reason[reason]), reverse=True)
    lines = []
    for reason in reasons[:_MAX_REASONS]:
        first, *others = shards_by_reason[reason]
        more = f" +{len(others):,}" if others else ""
        lines += _paragraph(f"   s{first}{more}: {reason}", width, _INDENT)
    return lines


def _other_problem_lines(model: Model, width: int) -> list[Text]:
    """Return the shards that take writes, but have another problem such as two leaders."""
    shards_by_cause = defaultdict(list)
    for shard, cause in shard_problems(model.incidents.values()).items():
        status = model.shards.get(shard, {})
        if status.get("writes") == "yes":
            shards_by_cause[cause].append(shard)
    return [_shard_list("warning", cause, sorted(shards), width) for cause, shards in sorted(shards_by_cause.items())]


def _leader_problem_lines(model: Model, width: int) -> list[Text]:
    """Return the shards that may have no leader. That is all that an older daemon knows."""
    lines = []
    if model.leaderless:
        lines.append(_shard_list("critical", "no leader", model.leaderless, width))
    if model.unknown_leaders:
        lines.append(_shard_list("unknown", "leader not known", model.unknown_leaders, width))
    return lines


def _shard_list(severity: str, problem: str, shards: Sequence[int], width: int) -> Text:
    """Return a line with a problem and its shards. If not all of them fit, it ends with their number."""
    names = " ".join(f"s{shard}" for shard in shards[:_MAX_LISTED_SHARDS])
    text = f"{_SYMBOLS[severity]} {problem}: {names}"
    if len(text) > width or len(shards) > _MAX_LISTED_SHARDS:
        total = f" ... ({len(shards):,})"
        first_line, *_ = wrap(text, width - len(total))
        text = first_line + total
    return Text(escape_unprintable(text), _STYLES[severity])


def _leader_lines(model: Model, width: int) -> list[Text]:
    """Return lines such as ``s0:node 1  s1:node 3``."""
    labels = model.labels
    cells = []
    for shard, status in sorted(model.shards.items()):
        leader = status["leader"]
        if leader is not None:
            cells.append(escape_unprintable(f"s{shard}:{labels.get(leader, leader)}"))
    return [Text(line) for line in _pack(cells, width)]


def _pack(cells: Iterable[str], width: int) -> list[str]:
    """Return lines of cells. Unlike ``wrap``, this does not divide a cell that has spaces."""
    lines: list[str] = []
    for cell in cells:
        appended = f"  {cell}"
        if lines and len(lines[-1]) + len(appended) <= width:
            lines[-1] += appended
        else:
            lines.append(cell)
    return lines


def shard_table_lines(model: Model, width: int, room: int) -> list[Text]:
    """Return the table of the worst shards in about ``room`` lines, with its heading and a note below it."""
    if not model.shards:
        return []
    states = {node.number: node.state_word for node in model.members}
    table = ShardTable(model.labels, states, shard_problems(model.incidents.values()))
    rows = table.sort(_shard_rows(model))
    shown = rows[: max(_MIN_TABLE_ROWS, room - _TABLE_FRAME_LINES)]
    notes = []
    if len(rows) > len(shown):
        notes.append(f"{len(rows) - len(shown):,} more: vizctl shards")
    if model.shard_measurements:
        notes.append(measured_spans_text(model.shard_measurements))
    return [*table.lines(shown, width), Text("; ".join(notes), "dim")]


def _shard_rows(model: Model) -> list[Mapping[str, Any]]:
    """Return the status of each shard, joined with its measurements if there are any."""
    rows = dict(model.shards)
    if model.shard_measurements:
        for measured in model.shard_measurements["shards"]:
            status = model.shards.get(measured["shard"])
            # The status is newer, so its fields win. The exception is ``replicas``, where a status has no measurements.
            if status is not None:
                rows[measured["shard"]] = {**measured, **status, "replicas": measured["replicas"]}
    return list(rows.values())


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
    return _titled(f"events ({total:,}/s)", lines)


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

"""Draws the screen of ``top`` as lines that fit into the terminal. The functions are pure."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from rich.text import Text

from vizd.cli.event_text import SHORT_TYPES, WRITES_TEXTS, writes_of
from vizd.cli.incident_text import impact_texts, silence_text
from vizd.cli.table_text import (
    ShardTable,
    count_text,
    ms_text,
    name_order,
    percent_text,
    rate_text,
    shard_problems,
    spans_text,
    table_lines,
)
from vizd.cli.text import escape_unprintable, wrap
from vizd.cli.times import duration_text
from vizd.cli.top.model import WATCHED_NOTE, Model, NodeRow
from vizd.client.timestamps import time_text

__all__ = ["draw", "is_large"]

_STYLES = {"critical": "bold red", "warning": "yellow", "unknown": "magenta", "well": "green"}
_MARKS = {"critical": "!!", "warning": "! ", "unknown": "? ", "well": "ok"}
"""They show the severity also without colours."""
_BARS = "▁▂▃▄▅▆▇█"
_BARS_ASCII = "_.-=+*%#"
_WIDE = 120
"""From this width on, the incident is beside the cluster."""
_LARGE = 30
"""From this height on, a wide screen has the table of shards."""
_MAX_TABLE_ROWS = 20
"""For a screen that is printed, and has no height."""
_FINDINGS_BESIDE_INCIDENT = 5
_LESSER_RANK = 5
"""Such a section gets further lines only if all others are complete."""
_STATE_RANKS = {"dead": 0, "unreachable": 1, "partitioned": 2, "left": 4}
_FEW_SHARDS = 64
_MAX_REASONS = 3
"""The number of reasons that are shown for each value of ``writes``."""
_MAX_SILENCES = 2
"""Their lines are taken from the problems of the cluster."""
_MAX_LISTED = 100
"""More shards do not fit into a line."""
_OF_WRITES = {"writes unanswered": "writes_unanswered", "writes not leader": "writes_not_leader"}
"""The columns that are shown only while a node has such writes, each with its measure."""
_NODE_COLUMNS = (
    "node",
    "state",
    "leads",
    "fsync",
    "write pressure",
    "requests",
    "failed",
    *_OF_WRITES,
    "mean latency",
    "compacts",
    "lost",
)
_OF_REQUESTS = ("requests", "failed", "mean latency")
_DROPPED_FIRST = (
    "compacts",
    "lost",
    "mean latency",
    "write pressure",
    "writes not leader",
    "failed",
    "writes unanswered",
    "leads",
    "fsync",
    "requests",
)
KEYS = "q quit   p pause   up/down scroll"


class _Section(NamedTuple):
    """A part of the screen.

    :ivar wanted: it gets up to this many lines before any section gets more.
    :ivar rank: sections with a lower one get their lines first.
    :ivar hint: its last line, if others are left out.
    """

    lines: list[Text]
    wanted: int
    rank: int
    hint: str = ""


def is_large(width: int, height: int) -> bool:
    """Return whether a screen has the table of shards."""
    return width >= _WIDE and height >= _LARGE


def draw(
    model: Model,
    now_ms: int,
    width: int,
    height: int,
    *,
    url: str = "",
    scroll: int = 0,
    is_paused: bool = False,
    has_unicode: bool = True,
    with_keys: bool = True,
) -> list[Text]:
    """Return the lines of the screen: at most ``height``, each at most ``width`` wide.

    :param scroll: the number of nodes to skip.
    :param has_unicode: whether characters other than ASCII can be used.
    """
    width, height = max(1, width), max(1, height)
    lines = [*_verdict(model, width, height), _status(model, now_ms, url, is_paused), *_silences(model, width)]
    room = height - len(lines) - (with_keys and height > 4)
    has_two_columns = width >= _WIDE and bool(model.incidents or model.findings)
    left_width = min(80, width * 2 // 5) if has_two_columns else width
    right_width = width - left_width - 3 if has_two_columns else width
    advice, impact, steps = _story(model, left_width)
    findings = _Section(
        _findings(model, now_ms, left_width), 2 if model.incidents else 4, _LESSER_RANK, "vizctl findings"
    )
    nodes = _Section(_nodes(model, right_width, scroll, now_ms, room), 7, 2)
    note = _Section(_watched_note(model, right_width, url), 3, 4)
    shards = _Section(_shards(model, right_width, not is_large(width, height)), 3, 3)
    rates = _Section(_rates(model, now_ms, left_width, has_unicode), 3, _LESSER_RANK)
    left = [advice, impact, steps, findings, rates]
    right = [nodes, note, shards] if has_two_columns else [advice, impact, nodes, note, shards, steps, findings, rates]
    if is_large(width, height):
        free = room - sum(min(len(each.lines), room // 3) for each in right) if with_keys else _MAX_TABLE_ROWS + 2
        table = _shard_table(model, right_width, free)
        right.insert([each is shards for each in right].index(True) + 1, _Section(table, len(table), 4))
    lines += _join_columns(_fit(left, room), _fit(right, room), left_width) if has_two_columns else _fit(right, room)
    lines = lines[: height - 1] if with_keys and height > 4 else lines[:height]
    if with_keys and height > 4:
        lines += [Text()] * (height - 1 - len(lines)) + [Text(KEYS, "dim")]
    for line in lines:
        if not has_unicode:
            line.plain = line.plain.replace("→", "->").replace("…", "...")
        line.truncate(width)
    return lines


def _fit(sections: Sequence[_Section], room: int) -> list[Text]:
    """Return at most ``room`` lines of the sections, in their order."""
    counts = [0] * len(sections)
    by_rank = sorted(enumerate(sections), key=lambda each: each[1].rank)
    shortest_first = sorted(by_rank, key=lambda each: (each[1].rank >= _LESSER_RANK, len(each[1].lines)))
    for order in (by_rank, shortest_first):
        for index, (lines, wanted, _, _) in order:
            more = min(room, min(len(lines), wanted if order is by_rank else len(lines)) - counts[index])
            if counts[index] + more >= min(2, len(lines)):  # A heading needs at least one line.
                counts[index] += more
                room -= more
    shown: list[Text] = []
    for (lines, _, _, hint), count in zip(sections, counts, strict=True):
        shown += lines[:count]
        if hint and 2 < count < len(lines):
            shown[-1] = Text(f"   more: {hint}", "dim")
    return shown


def _story(model: Model, width: int) -> tuple[_Section, _Section, _Section]:
    """Return what to do, what the incident affects, and what happened."""
    advice: list[Text] = []
    impact: list[Text] = []
    steps: list[Text] = []
    if incident := model.worst_incident:
        for each in incident["advice"]:
            advice += _item("-", each["text"], width)
            advice += _item("  $", each["command"], width, "bold") if "command" in each else []
        texts = [each["text"] for each in incident["effects"]]
        if noticed := incident["impact"]:
            # While shards take no writes, the effects name them, and the duration in the impact is out of date.
            if model.with_writes("no"):
                noticed = {**noticed, "shards": 0}
            if model.at_risk:
                noticed = {**noticed, "unknown_shards": 0, "unknown_ms": 0}
            texts += impact_texts(noticed)
        impact = [line for text in texts for line in _item("-", text, width)]
        for step in incident["steps"]:
            steps += _item(time_text(step["at_ms"])[11:21], step["text"], width, "dim" if step["over"] else "")
        steps += [line for each in incident["changes"] for line in _item("changed   ", each["text"], width)]

    def section(title: str, lines: list[Text], wanted: int, rank: int) -> _Section:
        return _Section([_heading(title), *lines] if lines else [], wanted, rank, "vizctl incidents")

    return (
        section("what to do", advice, 7, 0),
        section("what it affects", impact, 4, 1),
        section("what happened", steps, 4, 3),
    )


def _item(mark: str, text: str, width: int, style: str = "") -> list[Text]:
    return [Text(line, style) for line in wrap(f"{mark} {text}", width, len(mark) + 1)]


def _verdict(model: Model, width: int, height: int) -> list[Text]:
    severity, sentence = model.verdict
    wrapped = wrap(f"{_MARKS.get(severity, '! ')} {sentence}", width, 3)
    return [Text(line, _STYLES.get(severity, "yellow")) for line in wrapped[: max(1, height // 3)]]


def _status(model: Model, now_ms: int, url: str, is_paused: bool) -> Text:
    if model.connection_error is not None:
        return Text(escape_unprintable(f"not connected: {model.connection_error}"), "magenta")
    if model.summary is not None and model.summary.stale is not None:
        as_of = time_text(model.summary.stale["since_ms"])[11:19]
        return Text(escape_unprintable(f"not live: everything below is as of {as_of}Z  {url}"), "magenta")
    parts = ["paused" if is_paused else "live", time_text(now_ms)[11:19] + "Z"]
    if model.gaps:
        parts.append(f"{model.gaps} gaps")
    lost = sum(node.lost for node in model.nodes.values())
    if lost:
        parts.append(f"{lost:,} events lost by nodes")
    if model.is_truncated:
        parts.append("the state is not complete")
    return Text("  ".join([*parts, escape_unprintable(url)]), "dim")


def _silences(model: Model, width: int) -> list[Text]:
    shown = model.silences[:_MAX_SILENCES]
    lines = [Text(line, "cyan") for each in shown for line in wrap(silence_text(each), width, 3)]
    if len(shown) < len(model.silences):
        lines.append(Text("   more silences: vizctl status", "dim"))
    return lines


def _findings(model: Model, now_ms: int, width: int) -> list[Text]:
    found = model.open_findings
    lines = [_heading(f"findings ({len(found)})")] if found else []
    shown = found[: _FINDINGS_BESIDE_INCIDENT if model.incidents else _MAX_LISTED]
    for each in shown:
        mark = f"{_MARKS.get(each.severity, '! ')} {duration_text(now_ms - each.first_ms):>6} "
        doubt = "" if each.conclusive else " (some events are missing)"
        lines += _item(mark, each.detail + doubt, width, _STYLES.get(each.severity, ""))
    return [*lines, Text("   more: vizctl findings", "dim")] if len(shown) < len(found) else lines


def _nodes(model: Model, width: int, scroll: int, now_ms: int, room: int) -> list[Text]:
    led, labels = model.led_shards(), model.labels
    # Nodes with a problem come first, the worst before the others.
    ordered = sorted(
        model.members,
        key=lambda node: (node.is_healthy, _STATE_RANKS.get(node.state_word, 3), name_order(labels[node.number])),
    )
    shown = ordered[min(scroll, max(0, len(ordered) - 1)) :][: max(0, room)]
    rows = [
        {
            "node": _fit_label(labels[node.number], node.number, max(12, width // 3)),
            "leads": count_text(led[node.number] if model.has_statuses else None),
            **_node_cells(node, now_ms),
        }
        for node in shown
    ]
    unused = set() if any(node.is_watched or "requests" in node.measures for node in shown) else {*_OF_REQUESTS}
    unused |= {column for column, name in _OF_WRITES.items() if not any(node.measure(name) for node in shown)}
    if shown and all(node.is_watched for node in shown):
        unused |= {"write pressure", "compacts"}
    lines = table_lines([each for each in _NODE_COLUMNS if each not in unused], rows, width, _DROPPED_FIRST)
    styles = ["bold", *("" if node.is_healthy else "red" for node in shown)]
    return [_heading(f"nodes ({len(ordered)})"), *map(Text, lines, styles)]


def _fit_label(label: str, number: int, width: int) -> str:
    """Return a label that is too long with the number of its node, so that it still differs from the others."""
    return label if len(label) <= width else f"{label[: max(1, width - len(str(number)) - 1)]}#{number}"


def _node_cells(node: NodeRow, now_ms: int) -> dict[str, str]:
    age_ms = 0 if node.is_healthy or node.since_ms is None else now_ms - node.since_ms
    age = f", {' '.join(duration_text(age_ms).split()[:2])}" if age_ms >= 1_000 else ""
    return {
        "state": node.state_word + age,
        "fsync": "not available" if node.is_watched else ms_text(node.measure("fsync_p99")),
        "write pressure": percent_text(node.measure("pressure")),
        "requests": rate_text(node.measure("requests")),
        "failed": rate_text(node.measure("requests_failed")),
        **{column: rate_text(node.measure(name)) for column, name in _OF_WRITES.items()},
        "mean latency": ms_text(node.measure("request_mean_ms")),
        "compacts": count_text(len(node.compactions) if node.sends_data and not node.is_watched else None),
        "lost": count_text(node.lost),
    }


def _watched_note(model: Model, width: int, url: str) -> list[Text]:
    is_watched = any(node.is_watched for node in model.members)
    return [Text(line, "dim") for line in wrap(WATCHED_NOTE.format(url=url.rstrip("/")), width) if is_watched]


def _shard_table(model: Model, width: int, room: int) -> list[Text]:
    """Return the worst shards. Their statuses are newer than their measurements, and replace the fields in these."""
    if not model.shards:
        return []
    measured = {each["shard"]: each for each in model.measured["shards"]} if model.measured else {}
    states = {node.number: node.state_word for node in model.members}
    table = ShardTable(model.labels, states, shard_problems(model.incidents.values()))
    rows = table.sort(
        {**measured[number], **status, "replicas": measured[number]["replicas"]} if number in measured else status
        for number, status in model.shards.items()
    )
    shown = rows[: max(3, room - 2)]
    notes = [f"{len(rows) - len(shown):,} more: vizctl shards"] if len(rows) > len(shown) else []
    notes += [spans_text(model.measured)] if model.measured else []
    return [*table.lines(shown, width), Text("; ".join(notes), "dim")]


def _shards(model: Model, width: int, with_leaders: bool) -> list[Text]:
    if not model.shards and not model.moves:
        return []
    lines = [_heading(f"shards ({len(model.shards):,})")]
    lines += _shard_problems(model, width)
    if model.moves:
        moving = "  ".join(f"s{shard} {escape_unprintable(kind)}" for shard, kind in sorted(model.moves.items()))
        lines.append(Text(f"moving: {moving}", "cyan"))
    if with_leaders and len(model.shards) <= _FEW_SHARDS:
        names = model.labels
        leaders = {number: shard["leader"] for number, shard in sorted(model.shards.items())}
        cells = [f"s{number}:{names.get(leader, leader)}" for number, leader in leaders.items() if leader is not None]
        lines += map(Text, _pack(map(escape_unprintable, cells), width))
    return lines


def _pack(cells: Iterable[str], width: int) -> list[str]:
    """Return lines of cells. A cell can have spaces, and is not divided."""
    lines: list[str] = []
    for cell in cells:
        if lines and len(lines[-1]) + 2 + len(cell) <= width:
            lines[-1] += f"  {cell}"
        else:
            lines.append(cell)
    return lines


def _shard_problems(model: Model, width: int) -> Iterator[Text]:
    """Yield the shards that take no writes, probably none, or of which this is not known; with the main reasons."""
    if not any("writes" in shard for shard in model.shards.values()):  # An older daemon.
        if model.leaderless:
            yield _shard_list("critical", "no leader", model.leaderless, width)
        if model.unknown_leaders:
            yield _shard_list("unknown", "leader not known", model.unknown_leaders, width)
    for writes, severity in (("no", "critical"), ("at-risk", "critical"), ("unknown", "unknown")):
        if shards := sorted(number for number, shard in model.shards.items() if writes_of(shard) == writes):
            yield _shard_list(severity, WRITES_TEXTS[writes], shards, width)
            by_reason: dict[str, list[int]] = {}
            for number in shards:
                by_reason.setdefault(model.shards[number]["writes_detail"], []).append(number)
            for reason, (first, *others) in sorted(by_reason.items(), key=lambda each: -len(each[1]))[:_MAX_REASONS]:
                more = f" +{len(others):,}" if others else ""
                yield from map(Text, wrap(f"   s{first}{more}: {reason}", width, 3))
    problems = {
        shard: cause
        for shard, cause in shard_problems(model.incidents.values()).items()
        if model.shards.get(shard, {}).get("writes") == "yes"
    }
    for cause in sorted({*problems.values()}):
        yield _shard_list("warning", cause, sorted(shard for shard, its in problems.items() if its == cause), width)


def _shard_list(severity: str, words: str, shards: Sequence[int], width: int) -> Text:
    text = f"{_MARKS[severity]} {words}: " + " ".join(f"s{shard}" for shard in shards[:_MAX_LISTED])
    if len(text) > width or len(shards) > _MAX_LISTED:
        total = f" ... ({len(shards):,})"
        text = wrap(text, width - len(total))[0] + total
    return Text(escape_unprintable(text), _STYLES[severity])


def _rates(model: Model, now_ms: int, width: int, has_unicode: bool) -> list[Text]:
    rates = model.rates(now_ms)
    if not rates:
        return []
    total = sum(counts[-1] for counts in rates.values())
    lines = [_heading(f"events ({total:,}/s)")]
    room = max(0, min(60, width - 16))
    for name, counts in rates.items():
        lines.append(Text(f"{SHORT_TYPES.get(name, name):<5} {counts[-1]:>7,} {_sparkline(counts, room, has_unicode)}"))
    return lines


def _sparkline(counts: Sequence[int], width: int, has_unicode: bool) -> str:
    bars = _BARS if has_unicode else _BARS_ASCII
    shown = counts[-width:] if width else ()
    most = max(shown, default=0)
    return "".join(bars[count * 8 // (most + 1)] if count else " " for count in shown)


def _heading(text: str) -> Text:
    return Text(text, "bold cyan")


def _join_columns(left: list[Text], right: list[Text], left_width: int) -> list[Text]:
    lines = []
    for index in range(max(len(left), len(right))):
        line = Text().append_text(left[index]) if index < len(left) else Text()  # Its style must not cover the right.
        line.truncate(left_width, pad=True)
        line.append("   ")
        if index < len(right):
            line.append_text(right[index])
        lines.append(line)
    return lines

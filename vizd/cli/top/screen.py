"""Draws the screen of ``top`` as lines that fit into the terminal. The functions are pure."""

import textwrap
from collections.abc import Iterator, Sequence

from rich.text import Text

from vizd.cli.event_text import SHORT_TYPES, WRITES_TEXTS, escape_unprintable
from vizd.cli.times import duration_text
from vizd.cli.top.model import Model, NodeRow
from vizd.client.messages import FindingUpdate
from vizd.client.timestamps import clock

__all__ = ["draw"]

_STYLES = {"critical": "bold red", "warning": "yellow", "unknown": "magenta", "well": "green"}
_MARKS = {"critical": "!!", "warning": "! ", "unknown": "? ", "well": "ok"}
"""They show the severity also without colours."""
_BARS = "▁▂▃▄▅▆▇█"
_BARS_ASCII = "_.-=+*%#"
_WIDE = 120
_FEW_SHARDS = 64
_MAX_REASONS = 3
"""The number of reasons that are shown for each value of ``writes``."""
_MAX_LISTED = 100
"""More shards do not fit into a line."""
_STATE_WIDTH = len("unreachable")
_READINGS_WIDTH, _ALL_WIDTH = 28, 54
"""The width of the columns after the name: up to ``fsync``, and all."""
_STATE_WORDS = {"not-reporting": "no data", "connected": "up", "disconnected": "no data", "": "-"}
KEYS = "q quit   p pause   up/down scroll"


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
    lines = [*_verdict(model, width, height), _status(model, now_ms, url, is_paused)]
    if width >= _WIDE:
        half = (width - 3) // 2
        left = _nodes(model, half, scroll, now_ms)
        right = [*_findings(model, now_ms), *_shards(model, half), *_rates(model, now_ms, half, has_unicode)]
        lines += _join_columns(left, right, half)
    else:
        room = max(0, height - len(lines) - 2)
        nodes = _nodes(model, width, scroll, now_ms)
        findings = _findings(model, now_ms)[: 1 + max(1, room // 3)]
        rest = [*_shards(model, width), *_rates(model, now_ms, width, has_unicode)]
        lines += findings + nodes[: max(3, room - len(findings) - min(len(rest), room // 3))] + rest
    lines = lines[: height - 1] if with_keys and height > 4 else lines[:height]
    if with_keys and height > 4:
        lines += [Text()] * (height - 1 - len(lines)) + [Text(KEYS, "dim")]
    for line in lines:
        line.truncate(width)
    return lines


def _verdict(model: Model, width: int, height: int) -> list[Text]:
    severity, sentence = model.verdict
    wrapped = textwrap.wrap(f"{_MARKS.get(severity, '! ')} {escape_unprintable(sentence)}", width) or [""]
    return [Text(line, _STYLES.get(severity, "yellow")) for line in wrapped[: max(1, height // 3)]]


def _status(model: Model, now_ms: int, url: str, is_paused: bool) -> Text:
    if model.connection_error is not None:
        return Text(escape_unprintable(f"not connected: {model.connection_error}"), "magenta")
    parts = ["paused" if is_paused else "live", clock(now_ms)[11:19] + "Z"]
    if model.gaps:
        parts.append(f"{model.gaps} gaps")
    lost = sum(node.lost for node in model.nodes.values())
    if lost:
        parts.append(f"{lost:,} events lost by nodes")
    if model.is_truncated:
        parts.append("the state is not complete")
    return Text("  ".join([*parts, escape_unprintable(url)]), "dim")


def _findings(model: Model, now_ms: int) -> list[Text]:
    found = model.open_findings
    return [_heading(f"findings ({len(found)})"), *(_finding(each, now_ms) for each in found)] if found else []


def _finding(finding: FindingUpdate, now_ms: int) -> Text:
    mark = _MARKS.get(finding.severity, "! ")
    text = f"{mark} {duration_text(now_ms - finding.first_ms):>9}  {escape_unprintable(finding.detail)}"
    return Text(text + ("" if finding.conclusive else " (some events are missing)"), _STYLES.get(finding.severity, ""))


def _nodes(model: Model, width: int, scroll: int, now_ms: int) -> list[Text]:
    led = model.led_shards()
    # Nodes with a problem come first. The others keep their places.
    ordered = sorted(model.members, key=lambda node: (node.is_healthy, node.number))
    shown = ordered[min(scroll, max(0, len(ordered) - 1)) :]
    name_width = min(max([len(escape_unprintable(node.label)) for node in shown[:200]] + [4]), max(6, width // 3))
    head = f"{'node':<{name_width}} {'state':<{_STATE_WIDTH}}"
    if width >= name_width + _READINGS_WIDTH:
        head += f" {'leads':>6} {'fsync':>8}"
    if width >= name_width + _ALL_WIDTH:
        head += f" {'pressure':>8} {'compacts':>8} {'lost':>7}"
    rows = [_node(node, led[node.number], name_width, width, now_ms) for node in shown]
    return [_heading(f"nodes ({len(ordered)})"), Text(head, "bold"), *rows]


def _node(node: NodeRow, led_count: int, name_width: int, width: int, now_ms: int) -> Text:
    state = node.verdict or node.state
    state = _STATE_WORDS.get(state, state)
    text = f"{escape_unprintable(node.label)[:name_width]:<{name_width}} {escape_unprintable(state):<{_STATE_WIDTH}}"
    if width >= name_width + _READINGS_WIDTH:
        fsync = "-" if node.fsync_ms is None else f"{node.fsync_ms:,} ms"
        text += f" {led_count:>6} {fsync:>8}"
    if width >= name_width + _ALL_WIDTH:
        ratio = node.pressure_at(now_ms)
        pressure = "-" if ratio is None else f"{ratio:.2f}"
        text += f" {pressure:>8} {len(node.compactions):>8} {node.lost:>7,}"
    return Text(text, "" if node.is_healthy else "red")


def _shards(model: Model, width: int) -> list[Text]:
    if not model.shards and not model.moves:
        return []
    lines = [_heading(f"shards ({len(model.shards)})")]
    lines += _shard_problems(model)
    if model.moves:
        moving = "  ".join(f"s{shard} {escape_unprintable(kind)}" for shard, kind in sorted(model.moves.items()))
        lines.append(Text(f"moving: {moving}", "cyan"))
    names = {node.number: escape_unprintable(node.label) for node in model.nodes.values()}
    if len(model.shards) <= _FEW_SHARDS:
        leaders = {number: shard["leader"] for number, shard in sorted(model.shards.items())}
        cells = [f"s{number}:{names.get(leader, leader)}" for number, leader in leaders.items() if leader is not None]
        lines += [Text(line) for line in textwrap.wrap("  ".join(cells), width)]
    return lines


def _shard_problems(model: Model) -> Iterator[Text]:
    """Yield the shards that take no writes, then those of which this is not known, each with the main reasons."""
    if not any("writes" in shard for shard in model.shards.values()):  # An older daemon.
        if model.leaderless:
            yield _shard_list("critical", "no leader", model.leaderless)
        if model.unknown_leaders:
            yield _shard_list("unknown", "leader not known", model.unknown_leaders)
    for writes, severity in (("no", "critical"), ("unknown", "unknown")):
        if shards := model.with_writes(writes):
            yield _shard_list(severity, WRITES_TEXTS[writes], shards)
            by_reason: dict[str, list[int]] = {}
            for number in shards:
                by_reason.setdefault(model.shards[number]["writes_detail"], []).append(number)
            for reason, (first, *others) in sorted(by_reason.items(), key=lambda each: -len(each[1]))[:_MAX_REASONS]:
                more = f" +{len(others):,}" if others else ""
                yield Text(f"   s{first}{more}: {escape_unprintable(reason)}")


def _shard_list(severity: str, words: str, shards: Sequence[int]) -> Text:
    numbers = " ".join(f"s{shard}" for shard in shards[:_MAX_LISTED])
    return Text(f"{_MARKS[severity]} {words}: {numbers}", _STYLES[severity])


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
        line = left[index].copy() if index < len(left) else Text()
        line.truncate(left_width, pad=True)
        line.append("   ")
        if index < len(right):
            line.append_text(right[index])
        lines.append(line)
    return lines

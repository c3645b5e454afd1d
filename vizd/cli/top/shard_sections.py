"""The two sections of the screen of ``top`` about shards: the list of their problems, and their table.

The functions are pure. As in ``sections``, a section is empty if there is nothing to show.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import cast

from rich.cells import cell_len
from rich.text import Text

from vizd.cli.shard_text import WRITES_TEXTS, Row, ShardTable, measured_spans_text, shard_problems, writes_of
from vizd.cli.text import wrap
from vizd.cli.top.lines import INDENT, STYLES, heading, paragraph, symbol
from vizd.cli.top.model import Model
from vizd.messages.statuses import MeasuredShard
from vizd.util.printable import escape_unprintable

__all__ = ["shard_lines", "shard_table_lines"]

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


def shard_lines(model: Model, width: int, with_leaders: bool) -> list[Text]:
    """Return the shards that have a problem or are moving.

    :param with_leaders: add the leader of each shard, for a screen without the table of shards.
    """
    if not model.shards and not model.moves:
        return []
    lines = [heading(f"shards ({len(model.shards):,})")]
    lines += _write_problem_lines(model, width)
    lines += _other_problem_lines(model, width)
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
        lines += paragraph(f"   s{first}{more}: {reason}", width, INDENT)
    return lines


def _other_problem_lines(model: Model, width: int) -> list[Text]:
    """Return the shards that take writes, but have another problem such as two leaders."""
    shards_by_cause = defaultdict(list)
    for shard, cause in shard_problems(model.incidents.values()).items():
        status = model.shards.get(shard)
        if status is not None and status["writes"] == "yes":
            shards_by_cause[cause].append(shard)
    return [_shard_list("warning", cause, sorted(shards), width) for cause, shards in sorted(shards_by_cause.items())]


def _shard_list(severity: str, problem: str, shards: Sequence[int], width: int) -> Text:
    """Return a line with a problem and its shards. If not all of them fit, it ends with their number."""
    names = " ".join(f"s{shard}" for shard in shards[:_MAX_LISTED_SHARDS])
    text = f"{symbol(severity)} {problem}: {names}"
    if len(text) > width or len(shards) > _MAX_LISTED_SHARDS:
        total = f" ... ({len(shards):,})"
        first_line, *_ = wrap(text, width - len(total))
        text = first_line + total
    return Text(escape_unprintable(text), STYLES[severity])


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
        if lines and cell_len(lines[-1] + appended) <= width:
            lines[-1] += appended
        else:
            lines.append(cell)
    return lines


def shard_table_lines(model: Model, width: int, room: int) -> list[Text]:
    """Return the table of the worst shards in about ``room`` lines, with its heading and a note below it."""
    if not model.shards:
        return []
    states = {node.number: node.state_word for node in model.members}
    names = {number: node.name for number, node in model.nodes.items()}
    table = ShardTable(model.labels, states, shard_problems(model.incidents.values()), names)
    rows = table.sort(_shard_rows(model))
    shown = rows[: max(_MIN_TABLE_ROWS, room - _TABLE_FRAME_LINES)]
    notes = []
    if len(rows) > len(shown):
        notes.append(f"{len(rows) - len(shown):,} more: vizctl shards")
    if model.shard_measurements:
        notes.append(measured_spans_text(model.shard_measurements))
    return [*table.lines(shown, width), Text("; ".join(notes), "dim")]


def _shard_rows(model: Model) -> list[Row]:
    """Return the status of each shard, joined with its measurements if there are any."""
    rows: dict[int, Row] = dict(model.shards)
    if model.shard_measurements:
        for measured in model.shard_measurements["shards"]:
            status = model.shards.get(measured["shard"])
            # The status is newer, so its fields win. The exception is ``replicas``, where a status has no measurements.
            if status is not None:
                joined = {**measured, **status, "replicas": measured["replicas"]}
                rows[measured["shard"]] = cast(MeasuredShard, joined)
    return list(rows.values())

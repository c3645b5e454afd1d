"""Lays out the screen of ``top``: it decides where each section stands, and how many lines it gets. It is pure.

The verdict and the connection are always at the top. A wide screen with a problem has two columns: the problem on the
left, nodes and shards on the right. Any other screen has one column.
"""

from collections.abc import Sequence
from enum import IntEnum, auto
from itertools import zip_longest
from typing import NamedTuple

from rich.text import Text

from vizd.cli.top import sections
from vizd.cli.top.model import Model
from vizd.cli.top.node_table import node_lines

__all__ = ["KEYS", "draw", "is_large"]

KEYS = "q quit   p pause   up/down scroll"
_MIN_HEIGHT_WITH_KEYS = 5
"""A lower screen needs its last line for the cluster."""
_WIDE = 120
"""From this width on, the incident is beside the cluster."""
_TALL = 30
"""From this height on, a wide screen has the table of shards."""
_MAX_LEFT_WIDTH = 80
"""The left column has sentences, which are hard to read in longer lines. Below this width it gets two fifths."""
_COLUMN_GAP = "   "
_PRINTED_TABLE_LINES = 22
"""A printed screen has no height. Its table of shards has a heading, 20 rows and a note."""
_MIN_SECTION_LINES = 2
"""A heading is of no use without a line below it."""


class _Priority(IntEnum):
    """The order in which sections get their lines."""

    ADVICE = auto()
    IMPACT = auto()
    NODES = auto()
    DETAILS = auto()
    EXTRAS = auto()
    LOWEST = auto()
    """Such a section gets more than its wanted lines only after all others."""


class _Section(NamedTuple):
    """A part of the screen.

    :ivar wanted: it gets up to this many lines before any section gets more.
    :ivar command: shows all of it. If lines are left out, the last one names this command.
    """

    lines: list[Text]
    wanted: int
    priority: _Priority
    command: str = ""


def is_large(width: int, height: int) -> bool:
    """Return whether a screen has the table of shards."""
    return width >= _WIDE and height >= _TALL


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
    is_live: bool = True,
) -> list[Text]:
    """Return the lines of the screen: at most ``height``, each at most ``width`` wide.

    :param url: that of the daemon.
    :param scroll: the number of nodes to skip.
    :param has_unicode: whether characters other than ASCII can be used.
    :param is_live: whether the screen is redrawn, and not printed. Its last line then lists the keys.
    """
    width = max(1, width)
    height = max(1, height)
    has_key_line = is_live and height >= _MIN_HEIGHT_WITH_KEYS
    content_height = height - 1 if has_key_line else height

    # A long verdict must leave most of the screen to its details.
    lines = sections.verdict_lines(model, width, max_lines=max(1, height // 3))
    lines.append(sections.connection_line(model, now_ms, url, is_paused))
    lines += sections.silence_lines(model, width)
    lines += _body(
        model,
        now_ms,
        width,
        room=content_height - len(lines),
        url=url,
        scroll=scroll,
        has_unicode=has_unicode,
        has_table=is_large(width, height),
        is_live=is_live,
    )
    del lines[content_height:]
    if has_key_line:
        lines += [Text() for _ in range(content_height - len(lines))]
        lines.append(Text(KEYS, "dim"))

    for line in lines:
        # The sentences of the daemon can have these two characters.
        if not has_unicode:
            line.plain = line.plain.replace("→", "->").replace("…", "...")
        line.truncate(width)
    return lines


def _body(
    model: Model,
    now_ms: int,
    width: int,
    *,
    room: int,
    url: str,
    scroll: int,
    has_unicode: bool,
    has_table: bool,
    is_live: bool,
) -> list[Text]:
    """Return the sections below the top lines, in at most ``room`` lines."""
    has_two_columns = width >= _WIDE and bool(model.incidents or model.findings)
    left_width = right_width = width
    if has_two_columns:
        left_width = min(_MAX_LEFT_WIDTH, width * 2 // 5)
        right_width = width - left_width - len(_COLUMN_GAP)

    urgent = _urgent_sections(model, left_width)
    nodes = node_lines(model, now_ms, right_width, scroll=scroll, max_rows=room)
    watched = sections.watched_lines(model, right_width, url)
    shards = sections.shard_lines(model, right_width, with_leaders=not has_table)
    cluster = [
        _Section(nodes, wanted=7, priority=_Priority.NODES),
        _Section(watched, wanted=3, priority=_Priority.EXTRAS),
        _Section(shards, wanted=3, priority=_Priority.DETAILS),
    ]
    background = _background_sections(model, now_ms, left_width, has_unicode=has_unicode)
    if has_table:
        neighbours = cluster if has_two_columns else urgent + cluster + background
        table_room = _room_beside(neighbours, room) if is_live else _PRINTED_TABLE_LINES
        table = sections.shard_table_lines(model, right_width, table_room)
        cluster.append(_Section(table, wanted=len(table), priority=_Priority.EXTRAS))

    if has_two_columns:
        return _join_columns(_fit(urgent + background, room), _fit(cluster, room), left_width)
    return _fit(urgent + cluster + background, room)


def _urgent_sections(model: Model, width: int) -> list[_Section]:
    """Return what to do about the incident, and what it affects."""
    advice = sections.advice_lines(model, width)
    impact = sections.impact_lines(model, width)
    return [
        _Section(advice, wanted=7, priority=_Priority.ADVICE, command="vizctl incidents"),
        _Section(impact, wanted=4, priority=_Priority.IMPACT, command="vizctl incidents"),
    ]


def _background_sections(model: Model, now_ms: int, width: int, *, has_unicode: bool) -> list[_Section]:
    """Return the steps of the incident, the findings, and the event rates."""
    steps = sections.step_lines(model, width)
    findings = sections.finding_lines(model, now_ms, width)
    rates = sections.rate_lines(model, now_ms, width, has_unicode)
    # An incident already tells most of what its findings say.
    wanted_findings = 2 if model.incidents else 4
    return [
        _Section(steps, wanted=4, priority=_Priority.DETAILS, command="vizctl incidents"),
        _Section(findings, wanted=wanted_findings, priority=_Priority.LOWEST, command="vizctl findings"),
        _Section(rates, wanted=3, priority=_Priority.LOWEST),
    ]


def _room_beside(neighbours: Sequence[_Section], room: int) -> int:
    """Return the lines for the table of shards, if no other section of its column takes more than a third of all."""
    return room - sum(min(len(section.lines), room // 3) for section in neighbours)


def _fit(column: Sequence[_Section], room: int) -> list[Text]:
    """Return at most ``room`` lines of the sections, in their order."""
    lines = []
    for section, count in zip(column, _share_lines(column, room), strict=True):
        lines += section.lines[:count]
        # The command does not replace the only line below a heading.
        if section.command and _MIN_SECTION_LINES < count < len(section.lines):
            lines[-1] = sections.more_line(section.command)
    return lines


def _share_lines(column: Sequence[_Section], room: int) -> list[int]:
    """Return how many lines each section gets.

    First each gets the lines that it wants, by priority. With the rest, the shortest sections are completed first.
    """
    counts = [0] * len(column)

    def grow(index: int, limit: int) -> None:
        """Give a section free lines, until it has ``limit`` or all of its own."""
        length = len(column[index].lines)
        free = room - sum(counts)
        count = min(length, limit, counts[index] + free)
        if count >= min(_MIN_SECTION_LINES, length):
            counts[index] = count

    def completion_order(index: int) -> tuple[bool, int]:
        return column[index].priority is _Priority.LOWEST, len(column[index].lines)

    by_priority = sorted(range(len(column)), key=lambda index: column[index].priority)
    for index in by_priority:
        grow(index, limit=column[index].wanted)
    for index in sorted(by_priority, key=completion_order):
        grow(index, limit=len(column[index].lines))
    return counts


def _join_columns(left: list[Text], right: list[Text], left_width: int) -> list[Text]:
    lines = []
    for left_line, right_line in zip_longest(left, right, fillvalue=Text()):
        # A new line, because the style of the left one would also cover what is appended to it.
        line = Text().append_text(left_line)
        line.truncate(left_width, pad=True)
        line.append(_COLUMN_GAP)
        line.append_text(right_line)
        lines.append(line)
    return lines

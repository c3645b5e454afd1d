"""Lays out the screen of ``top``: it decides where each section stands, and how many lines it gets. It is pure.

The verdict and the connection are always at the top. A wide screen with a problem has two columns: the problem on the
left, nodes and shards on the right. Any other screen has one column.
"""

from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum, auto
from itertools import chain, zip_longest
from typing import NamedTuple

from rich.text import Text

from vizd.cli.top import sections, shard_sections
from vizd.cli.top.lines import fit_line, more_line, with_dots, with_more
from vizd.cli.top.model import Model
from vizd.cli.top.node_table import LINES_ABOVE_ROWS, NodeTable

__all__ = ["KEYS", "Screen", "View", "draw", "is_large"]

KEYS = "q quit   p pause   up/down scroll"
_MIN_HEIGHT_WITH_KEYS = 5
"""A screen with fewer lines does not list the keys, because it needs all its lines for the cluster."""
_WIDE = 120
"""From this width on, a screen with a problem has two columns."""
_TALL = 30
"""From this height on, a wide screen has the table of shards."""
_MAX_LEFT_WIDTH = 80
"""The left column gets two fifths of the screen, up to this width. Its sentences are hard to read in longer lines."""
_COLUMN_GAP = "   "
_PRINTED_TABLE_LINES = 22
"""The lines of the table of shards in a printed screen, whose height sets no limit: a heading, 20 rows and a note."""
_MIN_SECTION_LINES = 2
"""A heading is of no use without a line below it."""


class View(NamedTuple):
    """How the model is shown.

    :ivar url: the daemon's URL.
    :ivar file: the name of the file that is shown instead of a daemon; empty if there is none.
    :ivar scroll: the number of nodes to skip; of a higher one than ``Screen.max_scroll``, only that.
    :ivar is_paused: whether the line about the connection says ``paused`` instead of ``live`` or ``file``.
    :ivar has_unicode: whether characters other than ASCII can be used.
    :ivar is_live: whether the screen is redrawn, and not printed. Its last line then lists the keys.
    """

    url: str = ""
    scroll: int = 0
    is_paused: bool = False
    has_unicode: bool = True
    is_live: bool = True
    file: str = ""


class Screen(NamedTuple):
    """The lines of the screen, or of its part below the top lines.

    :ivar max_scroll: the ``View.scroll`` with which the last node comes into view; 0 if all nodes fit.
    """

    lines: list[Text]
    max_scroll: int


class _Priority(IntEnum):
    """The order in which sections get their lines."""

    ADVICE = auto()
    IMPACT = auto()
    NODES = auto()
    DETAILS = auto()
    EXTRAS = auto()
    LOWEST = auto()
    """A section with this priority also gets its further lines last, after all other sections have got theirs."""


class _Section(NamedTuple):
    """A part of the screen.

    :ivar lines: all its lines, including the heading.
    :ivar wanted: the number of lines that show its most important part. Each section gets these before any gets more.
    :ivar command: the command that prints the whole content, if there is one. If the section is cut short, its heading
        names this command, or else its last line.
    :ivar has_dots: whether a paragraph that is cut ends with dots.
    :ivar with_length: returns the section in fewer lines, if it can do better than to lose its last ones.
    """

    lines: list[Text]
    wanted: int
    priority: _Priority
    command: str = ""
    has_dots: bool = True
    with_length: Callable[[int], list[Text]] | None = None


def is_large(width: int, height: int) -> bool:
    """Return whether a screen is large enough for the table of shards."""
    return width >= _WIDE and height >= _TALL


def draw(model: Model, now_ms: int, width: int, height: int, view: View) -> Screen:
    """Return the screen: at most ``height`` lines, each at most ``width`` wide.

    :param now_ms: the daemon's time, from which ages and event rates are computed.
    """
    width = max(1, width)
    height = max(1, height)
    has_key_line = view.is_live and height >= _MIN_HEIGHT_WITH_KEYS
    content_height = height - 1 if has_key_line else height

    # A long verdict is cut at a third of the screen, to leave room for the sections below it.
    lines = sections.verdict_lines(model, width, max_lines=max(1, height // 3))
    lines.append(sections.connection_line(model, now_ms, view.file or view.url, view.is_paused))
    lines += sections.acknowledgement_lines(model, width)
    lines += sections.silence_lines(model, width)
    lines += sections.next_step_lines(model, width, view.url)
    body = _body(model, now_ms, width, view, room=content_height - len(lines), has_table=is_large(width, height))
    lines += body.lines
    del lines[content_height:]
    if has_key_line:
        lines += [Text() for _ in range(content_height - len(lines))]
        lines.append(Text(KEYS, "dim"))

    for line in lines:
        fit_line(line, width, has_unicode=view.has_unicode)
    return Screen(lines, body.max_scroll)


def _body(model: Model, now_ms: int, width: int, view: View, *, room: int, has_table: bool) -> Screen:
    """Return the sections below the top lines, in at most ``room`` lines.

    They form three groups: the urgent ones, those about the cluster, and the background. One column has them in this
    order. With two columns, the cluster is on the right.

    :param has_table: whether to include the table of shards.
    """
    has_two_columns = width >= _WIDE and bool(model.incidents or model.findings)
    left_width = width
    right_width = width
    if has_two_columns:
        left_width = min(_MAX_LEFT_WIDTH, width * 2 // 5)
        right_width = width - left_width - len(_COLUMN_GAP)

    node_table = NodeTable(model, now_ms, right_width, has_unicode=view.has_unicode)

    def nodes_in(line_count: int) -> list[Text]:
        return node_table.lines(scroll=view.scroll, max_rows=line_count - LINES_ABOVE_ROWS)

    urgent = _urgent_sections(model, left_width)
    watched = sections.watched_lines(model, right_width, view.url)
    shards = shard_sections.shard_lines(model, right_width, with_leaders=not has_table)
    cluster = [
        _Section(nodes_in(room), wanted=7, priority=_Priority.NODES, with_length=nodes_in),
        _Section(watched, wanted=3, priority=_Priority.EXTRAS),
        # In a list of shards, dots already stand for further shards before their total.
        _Section(shards, wanted=3, priority=_Priority.DETAILS, command="vizctl shards", has_dots=False),
    ]
    background = _background_sections(model, now_ms, left_width, has_unicode=view.has_unicode)
    if has_table:
        neighbours = cluster if has_two_columns else urgent + cluster + background
        table_room = _room_beside(neighbours, room) if view.is_live else _PRINTED_TABLE_LINES
        table = shard_sections.shard_table_lines(model, right_width, table_room)
        cluster.append(_Section(table, wanted=len(table), priority=_Priority.EXTRAS, command="vizctl shards"))

    if has_two_columns:
        left = _fit(urgent + background, left_width, room)
        right = _fit(cluster, right_width, room)
        lines = _join_columns(chain(*left), chain(*right), left_width, has_unicode=view.has_unicode)
        shown_nodes = right[0]
    else:
        column = _fit(urgent + cluster + background, width, room)
        lines = list(chain(*column))
        shown_nodes = column[len(urgent)]
    row_count = len(shown_nodes) - LINES_ABOVE_ROWS
    max_scroll = len(model.members) - row_count if row_count > 0 else 0
    return Screen(lines, max_scroll)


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
    """Return how many lines the other sections of a column leave for the table of shards.

    Each of them is counted with at most a third of ``room``, so that a long one does not displace the table.
    """
    return room - sum(min(len(section.lines), room // 3) for section in neighbours)


def _fit(column: Sequence[_Section], width: int, room: int) -> list[list[Text]]:
    """Return the lines that each section shows. Together, these are at most ``room``."""
    counts = _share_lines(column, room)
    return [_shorten(section, count, width) for section, count in zip(column, counts, strict=True)]


def _shorten(section: _Section, count: int, width: int) -> list[Text]:
    """Return a section in ``count`` lines. If it has more, they say so where that has room."""
    lines = section.lines[:count]
    if count in (0, len(section.lines)):
        return lines
    if section.with_length is not None:
        return section.with_length(count)

    hint_lines = []
    if section.command:
        first_line = with_more(lines[0], section.command)
        if first_line.cell_len <= width:
            lines[0] = first_line
        # The hint at the command must not replace the only line below the heading.
        elif count > _MIN_SECTION_LINES:
            lines.pop()
            hint_lines = [more_line(section.command)]
    if section.has_dots:
        lines[-1] = with_dots(lines[-1], width)
    return lines + hint_lines


def _share_lines(column: Sequence[_Section], room: int) -> list[int]:
    """Return how many lines each section gets.

    First each section gets its ``wanted`` lines, in the order of priority. The remaining lines then complete the
    sections, the shortest first, but those of the ``LOWEST`` priority last.
    """
    counts = [0] * len(column)

    def grow(index: int, limit: int) -> None:
        """Give a section free lines, until it has ``limit`` or is complete. It gets none if only its heading fits."""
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


def _join_columns(left: Iterable[Text], right: Iterable[Text], left_width: int, *, has_unicode: bool) -> list[Text]:
    lines = []
    for left_line, right_line in zip_longest(left, right, fillvalue=Text()):
        # Start with an empty ``Text``, or the style of the left line would also cover what is appended to it.
        line = Text().append_text(left_line)
        fit_line(line, left_width, has_unicode=has_unicode)
        line.pad_right(left_width - line.cell_len)
        line.append(_COLUMN_GAP)
        line.append_text(right_line)
        lines.append(line)
    return lines

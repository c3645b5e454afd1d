"""Writes the results into ``docs/reference/performance.md``, and three of them into the README.

The manual has the figures that help to choose or size a daemon, with their ratios. ``python -m bench`` also prints the
other figures, and the targets.
"""

import re
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from statistics import median
from typing import NamedTuple

from bench.speed.record import Measured, Record
from bench.speed.table import TARGETS, Row

__all__ = ["BEGIN", "END", "results_text", "with_figures", "with_generated"]

BEGIN = "<!-- generated: written by python -m bench -->"
END = "<!-- end of the generated part -->"


class _Section(NamedTuple):
    """A section of the results.

    :ivar groups: how the names of its measurements begin.
    :ivar setup: the paragraph before its tables, which explains their labels.
    """

    heading: str
    groups: tuple[str, ...]
    setup: str


_SECTIONS = (
    _Section(
        "Sending",
        ("fanout", "compression"),
        "Each server sends 20 JSON messages of 10 KB a second to 1,000 clients without a filter or a budget. The"
        " CPU time is that with 1,000 clients minus that with one, divided by the additional messages. The reference"
        " servers repeat one uncompressed message of the daemon. The *raw send loop* is a Python loop that calls `send`"
        " once for each client. Centrifugo is fed over HTTP, and uses its unidirectional WebSocket.",
    ),
    _Section(
        "Receiving",
        ("ingest", "quiet"),
        "The *minimal gRPC server* parses and acks the same messages as the daemon, and stores nothing. The second row"
        " uses the events of the simulator, and the other rows those of the real mix.",
    ),
    _Section(
        "In a flood",
        ("flood-1", "flood-200", "flood-900", "flood-filters"),
        "In a *flood*, ten nodes send the real mix as fast as the daemon accepts it. Two further nodes use the Python"
        " publisher, and report ten elections a second each. The *quiet node* sends nothing else. The *busy node* also"
        " sends 25,000 fsync events a second, so the daemon makes it wait. The delay of an election is the time from"
        " the node to a client. The dashboards connect before the flood, and its seconds 7 to 13 are measured.",
    ),
    _Section(
        "Memory",
        ("memory",),
        "RSS is the resident memory of the process. The log also keeps its own estimate of its size, and compares"
        " that with `--buffer-mb`.",
    ),
)
_LINE_LENGTH = 120
_NAMED_VERSIONS = ("Python ", "norikv-vizd ")
"""The versions that the manual names. The record has those of the libraries, too."""


class _Headline(NamedTuple):
    """How the README writes the figure of a row.

    :ivar digits: the figure is rounded to this many decimal places; -3 is to thousands.
    :ivar number: for ``str.format``.
    """

    digits: int
    number: str
    unit: str


_HEADLINES = {"saturated": _Headline(-3, "{:,.0f}", "events/s"), "quiet": _Headline(3, "{:.1%}", "of a core")}
"""By the key of the row. The README has each between ``<!--KEY-->`` and ``<!--end-->``."""
_SENDING = "frame-websockets-1000"
"""Of this row, the README has the ratio, between the same marks."""


def with_generated(document: str, text: str) -> str:
    """Return the document with ``text`` between the marks.

    :raises ValueError: if the marks are missing.
    """
    before, begin, rest = document.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"the document has no part to replace: {BEGIN!r} and {END!r} have to be in it, in this order")
    return f"{before}{BEGIN}\n\n{text}\n{END}{after}"


def with_figures(readme: str, record: Record) -> str:
    """Return the README with the figures of this record."""
    for key, row in _rows_by_key(record).items():
        if key in _HEADLINES:
            text = _headline_text(_HEADLINES[key], row.by_round)
        elif key == _SENDING:
            text = _ratio_text(row)
        else:
            continue
        readme = re.sub(f"(?<=<!--{key}-->).*?(?=<!--end-->)", text, readme)
    return readme


def _headline_text(headline: _Headline, values: Sequence[float]) -> str:
    """Return the rounded median of the values of the rounds. Only the manual has their range."""
    rounded = round(median(values), headline.digits)
    return f"about {headline.number.format(rounded)} {headline.unit}"


def results_text(record: Record) -> str:
    """Return the generated part of the page: the machine, and for each subject its setup, tables and commands."""
    by_key = _rows_by_key(record)
    machines = dict.fromkeys(measured.machine for measured in record.values())
    paragraphs = [f"Machine: {machine}." for machine in machines if len(machines) == 1]
    single_run = _single_run(record)
    if single_run:
        paragraphs.append(single_run)
    for heading, groups, setup in _SECTIONS:
        rows = [by_key[key] for key, target in TARGETS.items() if key in by_key and target.group.startswith(groups)]
        if not rows:
            continue
        of_section = {name: measured for name, measured in record.items() if name.startswith(groups)}
        runs = () if single_run else _runs(of_section, with_machine=len(machines) > 1)
        paragraphs += [f"### {heading}", _wrapped(setup), *_tables(rows), *runs]
    return "\n\n".join(paragraphs) + "\n"


def _wrapped(paragraph: str) -> str:
    return textwrap.fill(paragraph, _LINE_LENGTH, break_long_words=False, break_on_hyphens=False)


def _tables(rows: Sequence[Row]) -> Iterator[str]:
    frames = [row for row in rows if row.key.startswith("frame-")]
    floods = [row for row in rows if row.key.startswith("flood-") and row.details]
    others = [row for row in rows if row not in frames and row not in floods]
    if frames:
        yield _servers_table(frames)
    if floods:
        yield _floods_table(floods)
    if others:
        yield _table(("what", "measured", "reference", "ratio", "notes"), map(_cells, others))
    yield from (_table(("what", "measured"), row.details) for row in others if row.details)


def _servers_table(rows: Sequence[Row]) -> str:
    """Return a table of rows that compare one figure of the daemon with several references."""
    lines = [("**norikv-vizd**", rows[0].measured, "", "")]
    lines += [(name, value, "", "") for row in rows for name, value in row.details]
    lines += [(row.target.reference, row.reference, _ratio_text(row), _notes(row)) for row in rows]
    return _table(("server", rows[0].target.what, "norikv-vizd divided by this server", "notes"), lines)


def _floods_table(rows: Sequence[Row]) -> str:
    """Return a table with a column for each number of dashboards."""
    crowds = [row.target.what.removeprefix("in a flood, ").partition(":")[0] for row in rows]
    # The results of an earlier run can lack a detail, until their flood is measured again.
    lines = [(name, *(dict(row.details).get(name, "") for row in rows)) for name, _ in rows[0].details]
    lines.append(("p95 delay of the quiet node's elections", *(row.measured for row in rows)))
    lines.append(("p95 delay of the quiet node's elections before the flood", *(row.reference for row in rows)))
    if any(row.faults for row in rows):
        lines.append(("notes", *("; ".join(row.faults) for row in rows)))
    return _table(("", *crowds), lines)


def _table(headings: Sequence[str], lines: Iterable[Sequence[str]]) -> str:
    head, *body = (f"| {' | '.join(cells)} |" for cells in (headings, *lines))
    return "\n".join([head, "|---" * len(headings) + "|", *body])


def _ratio_text(row: Row) -> str:
    if row.ratio is None:
        return "not measured"
    return f"{row.ratio:.3f}" if row.ratio < 0.05 else f"{row.ratio:.2f}"


def _rows_by_key(record: Record) -> dict[str, Row]:
    return {row.key: row for measured in record.values() for row in measured.rows}


def _notes(row: Row) -> str:
    # The faults belong to the measured figure, and a note may be about other runs.
    return "; ".join(filter(None, (row.range_text, *row.faults, row.note)))


def _cells(row: Row) -> tuple[str, ...]:
    reference = f"{row.target.reference}: {row.reference}"
    return row.target.what, row.measured, reference, _ratio_text(row), _notes(row)


def _named_versions(measured: Measured) -> str:
    return ", ".join(version for version in measured.versions.split(", ") if version.startswith(_NAMED_VERSIONS))


def _single_run(record: Record) -> str | None:
    """Return a sentence with the command, if all results are from one run."""
    runs = {measured.run for measured in record.values()}
    if len(runs) != 1 or "" in runs:
        return None
    first, *_ = record.values()
    command = f"python -m bench --rounds {first.rounds}"
    return f"All results are from one run of `{command}` on {first.when} ({_named_versions(first)})."


def _runs(record: Record, *, with_machine: bool) -> Iterator[str]:
    """Yield a sentence with the command for each combination of date, rounds, machine and versions."""
    together: dict[tuple[str, int, str, str], list[str]] = {}
    for name, measured in record.items():
        versions = _named_versions(measured)
        together.setdefault((measured.when, measured.rounds, measured.machine, versions), []).append(name)
    for (when, rounds, machine, versions), names in together.items():
        command = f"python -m bench --rounds {rounds} --only {' '.join(names)}"
        setting = f"{versions}, {machine}" if with_machine else versions
        yield f"Measured with `{command}` on {when} ({setting})."

"""Writes the results into ``docs/reference/performance.md``, and two of them into the README.

The manual has the figures and their ratios, but not the targets. ``python -m bench`` prints those.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from bench.speed.record import Record
from bench.speed.table import TARGETS, Row

__all__ = ["BEGIN", "END", "results_text", "with_figures", "with_generated"]

BEGIN = "<!-- generated: written by python -m bench -->"
END = "<!-- end of the generated part -->"
_SECTIONS = {
    "Sending": ("fanout", "compression", "dashboards", "joining"),
    "Receiving": ("ingest", "quiet", "failures"),
    "In a flood": ("flood",),
    "Memory": ("memory",),
    "Reading the past": ("history", "past", "playback", "day"),
    "Pictures of the storage": ("storage",),
}
"""The headings of the manual, each with how the names of its measurements begin."""
_IN_README = {
    "saturated": r"(?<=events of 1,024 shards at )[\d,]+/s",
    "quiet": r"(?<=the daemon uses )[\d.]+% of a core",
}
"""Where the README has the figure of a row."""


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
        if key in _IN_README:
            readme = re.sub(_IN_README[key], row.measured, readme)
    return readme


def results_text(record: Record) -> str:
    """Return the generated part of the page: when and where each row was measured, and tables by subject."""
    by_key = _rows_by_key(record)
    paragraphs = ["\n".join(_circumstances(record))]
    for heading, groups in _SECTIONS.items():
        rows = [by_key[key] for key, target in TARGETS.items() if key in by_key and target.group.startswith(groups)]
        if rows:
            paragraphs += [f"### {heading}", *_tables(rows)]
    return "\n\n".join(paragraphs) + "\n"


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
    lines += [(row.target.reference, row.reference, _ratio_text(row), _notes(row)) for row in rows]
    return _table(("server", rows[0].target.what, "the daemon's ratio to it", "notes"), lines)


def _floods_table(rows: Sequence[Row]) -> str:
    """Return a table with a column for each number of dashboards."""
    crowds = [row.target.what.removeprefix("in a flood, ").partition(":")[0] for row in rows]
    lines = [(name, *(dict(row.details)[name] for row in rows)) for name, _ in rows[0].details]
    lines.append(("an election reaches a dashboard, p95", *(row.measured for row in rows)))
    lines.append(("the same before the flood", *(row.reference for row in rows)))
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
    return "; ".join(filter(None, (row.note, *row.faults)))


def _cells(row: Row) -> tuple[str, ...]:
    # The reference of such a row is its target, and not a measurement.
    if row.target.reference == "limit":
        return row.target.what, row.measured, "", "", _notes(row)
    reference = f"{row.target.reference}: {row.reference}"
    return row.target.what, row.measured, reference, _ratio_text(row), _notes(row)


def _circumstances(record: Record) -> Iterator[str]:
    """Yield one item for each combination of date, rounds, machine and versions."""
    together: dict[tuple[str, int, str, str], list[str]] = {}
    for name, measured in record.items():
        together.setdefault((measured.when, measured.rounds, measured.machine, measured.versions), []).append(name)
    for (when, rounds, machine, versions), names in together.items():
        yield f"- Measured on {when} with `--rounds {rounds}`: {', '.join(names)}. {machine}. {versions}."

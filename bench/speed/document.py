"""Generates the tables of results between two marks of a document. Other text is not changed.

``bench/RESULTS.md`` has all rows with their targets. The manual has those that users need, without targets.
"""

from collections.abc import Iterable, Iterator, Sequence

from bench.speed.record import Record
from bench.speed.table import TARGETS, Row

__all__ = ["BEGIN", "END", "manual_text", "results_text", "with_generated"]

BEGIN = "<!-- generated: written by python -m bench -->"
END = "<!-- end of the generated part -->"
_SECTIONS = {
    "Sending": ("fanout", "compression"),
    "Receiving": ("ingest", "quiet", "failures"),
    "In a flood": ("flood",),
    "Memory": ("memory",),
    "Reading the past": ("past", "playback", "day"),
    "Pictures of the storage": ("storage",),
}
"""The headings of the manual, each with how the names of its measurements begin."""


def with_generated(document: str, text: str) -> str:
    """Return the document with ``text`` between the marks.

    :raises ValueError: if the marks are missing.
    """
    before, begin, rest = document.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"the document has no part to replace: {BEGIN!r} and {END!r} have to be in it, in this order")
    return f"{before}{BEGIN}\n\n{text}\n{END}{after}"


def results_text(record: Record) -> str:
    """Return the generated part of ``bench/RESULTS.md``."""
    rows = _rows_by_key(record)
    lines = ["| what | measured | reference | ratio | target | | notes |", "|---|---|---|---|---|---|---|"]
    for key, target in TARGETS.items():
        row = rows.get(key)
        if row is None:
            lines.append(f"| {target.what} | | {target.reference} | | {target.words} | not measured | |")
            continue
        verdict = row.verdict if row.is_met else f"**{row.verdict}**"
        lines.append(f"{_figures(row)} {target.words} | {verdict} | {row.remarks} |")
    return "\n".join([*lines, "", *_circumstances(record)]) + "\n"


def manual_text(record: Record) -> str:
    """Return the generated part of ``docs/reference/performance.md``: for each machine, tables by subject."""
    paragraphs = []
    for machine in dict.fromkeys(each.machine for each in record.values()):
        by_key = _rows_by_key({name: each for name, each in record.items() if each.machine == machine})
        documented = [by_key[key] for key, target in TARGETS.items() if key in by_key and target.is_documented]
        if documented:
            paragraphs.append(f"On {machine}:")
        for heading, groups in _SECTIONS.items():
            rows = [row for row in documented if row.ratio is not None and row.target.group.startswith(groups)]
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
        head = _table(("what", "measured", "reference", "ratio", "notes"), ())
        # The manual has only the first remark. The others are about the run, and stay in ``RESULTS.md``.
        yield "\n".join([head, *(f"{_figures(row)} {row.note.partition('; ')[0]} |" for row in others)])
    yield from (_table(("what", "measured"), row.details) for row in others if row.details)


def _servers_table(rows: Sequence[Row]) -> str:
    """Return a table of rows that compare one figure of the daemon with several references."""
    lines = [("**norikv-vizd**", rows[0].measured, "")]
    lines += [(row.target.reference, row.reference, _ratio_text(row)) for row in rows]
    return _table(("server", rows[0].target.what, "the daemon's ratio to it"), lines)


def _floods_table(rows: Sequence[Row]) -> str:
    """Return a table with a column for each number of dashboards."""
    crowds = [row.target.what.removeprefix("in a flood, ").partition(":")[0] for row in rows]
    lines = [(name, *(dict(row.details)[name] for row in rows)) for name, _ in rows[0].details]
    lines.append(("an election reaches a dashboard, p95", *(row.measured for row in rows)))
    lines.append(("the same before the flood", *(row.reference for row in rows)))
    return _table(("", *crowds), lines)


def _table(headings: Sequence[str], lines: Iterable[Sequence[str]]) -> str:
    head, *body = (f"| {' | '.join(cells)} |" for cells in (headings, *lines))
    return "\n".join([head, "|---" * len(headings) + "|", *body])


def _ratio_text(row: Row) -> str:
    if row.ratio is None:
        return ""
    return f"{row.ratio:.3f}" if row.ratio < 0.05 else f"{row.ratio:.2f}"


def _rows_by_key(record: Record) -> dict[str, Row]:
    return {row.key: row for measured in record.values() for row in measured.rows}


def _figures(row: Row) -> str:
    ratio = _ratio_text(row)
    return f"| {row.target.what} | {row.measured} | {row.target.reference}: {row.reference} | {ratio} |"


def _circumstances(record: Record) -> Iterator[str]:
    """Yield one item for each combination of date, machine and versions."""
    together: dict[tuple[str, str, str], list[str]] = {}
    for name, measured in record.items():
        together.setdefault((measured.when, measured.machine, measured.versions), []).append(name)
    for (when, machine, versions), names in together.items():
        yield f"- Measured on {when}: {', '.join(names)}. {machine}. {versions}."

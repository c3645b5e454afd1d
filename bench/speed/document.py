"""Generates the tables of results between two marks of a document. Other text is not changed.

``bench/RESULTS.md`` has all rows with their targets. The manual has those that users need, without targets.
"""

from collections.abc import Iterator

from bench.speed.record import Record
from bench.speed.table import TARGETS, Row

__all__ = ["BEGIN", "END", "manual_text", "results_text", "with_generated"]

BEGIN = "<!-- generated: written by python -m bench -->"
END = "<!-- end of the generated part -->"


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
        notes = "; ".join(filter(None, (row.note, *row.faults)))
        lines.append(f"{_figures(row)} {target.words} | {verdict} | {notes} |")
    return "\n".join([*lines, "", *_circumstances(record)]) + "\n"


def manual_text(record: Record) -> str:
    """Return the generated part of ``docs/reference/performance.md``: a table for each machine."""
    tables = []
    for machine in dict.fromkeys(each.machine for each in record.values()):
        rows = _rows_by_key({name: each for name, each in record.items() if each.machine == machine})
        lines = [f"On {machine}:", "", "| what | measured | reference | ratio | notes |", "|---|---|---|---|---|"]
        for key, target in TARGETS.items():
            row = rows.get(key)
            if row is not None and row.ratio is not None and target.is_documented:
                lines.append(f"{_figures(row)} {row.note} |")
        tables.append("\n".join(lines) + "\n")
    return "\n".join(tables)


def _rows_by_key(record: Record) -> dict[str, Row]:
    return {row.key: row for measured in record.values() for row in measured.rows}


def _figures(row: Row) -> str:
    ratio = "" if row.ratio is None else f"{row.ratio:.2f}"
    return f"| {row.target.what} | {row.measured} | {row.target.reference}: {row.reference} | {ratio} |"


def _circumstances(record: Record) -> Iterator[str]:
    """Yield one item for each combination of date, machine and versions."""
    together: dict[tuple[str, str, str], list[str]] = {}
    for name, measured in record.items():
        together.setdefault((measured.when, measured.machine, measured.versions), []).append(name)
    for (when, machine, versions), names in together.items():
        yield f"- Measured on {when}: {', '.join(names)}. {machine}. {versions}."

"""Generates the table of ``docs/reference/performance.md`` between two marks. Other text is not changed."""

from collections.abc import Iterator

from bench.speed.record import Record
from bench.speed.table import TARGETS, Row

__all__ = ["BEGIN", "END", "measured_text", "with_measured"]

BEGIN = "<!-- generated: written by python -m bench -->"
END = "<!-- end of the generated part -->"


def with_measured(document: str, record: Record) -> str:
    """Return the document with a new part between the marks.

    :raises ValueError: if the marks are missing.
    """
    before, begin, rest = document.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"the document has no part to replace: {BEGIN!r} and {END!r} have to be in it, in this order")
    return f"{before}{BEGIN}\n\n{measured_text(record)}\n{END}{after}"


def measured_text(record: Record) -> str:
    """Return the generated part as Markdown."""
    parts = ["\n".join(_table(record)), "\n".join(_circumstances(record))]
    return "\n\n".join(parts) + "\n"


def _table(record: Record) -> Iterator[str]:
    rows = {row.key: row for measured in record.values() for row in measured.rows if row.target.is_documented}
    yield "| what | measured | reference | ratio | target | |"
    yield "|---|---|---|---|---|---|"
    for key, target in TARGETS.items():
        if not target.is_documented:
            continue
        row = rows.get(key)
        if row is None:
            yield f"| {target.what} | | {target.reference} | | {target.words} | not measured |"
            continue
        ratio = "" if row.ratio is None else f"{row.ratio:.2f}"
        yield (
            f"| {target.what} | {row.measured} | {target.reference}: {row.reference} | {ratio} | {target.words}"
            f" | {_verdict(row)} |"
        )
    notes = [f"- {TARGETS[key].what}: {_note(rows[key])}" for key in TARGETS if key in rows]
    said = [note for note in notes if not note.endswith(": ")]
    if said:
        yield ""
        yield from said


def _verdict(row: Row) -> str:
    return row.verdict if row.is_met else f"**{row.verdict}**"


def _note(row: Row) -> str:
    return "; ".join(filter(None, (row.note, *row.faults)))


def _circumstances(record: Record) -> Iterator[str]:
    """Yield one line for each combination of date, machine and versions."""
    together: dict[tuple[str, str, str], list[str]] = {}
    for name, measured in record.items():
        if any(row.target.is_documented for row in measured.rows):
            together.setdefault((measured.when, measured.machine, measured.versions), []).append(name)
    for (when, machine, versions), names in together.items():
        yield f"Measured on {when}: {', '.join(names)}. {machine}. {versions}."

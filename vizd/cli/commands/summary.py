"""The command ``summary``, which prints the figures of a run, or compares those of two."""

import math
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

import click

from vizd.cli.options import CommonOptions, with_file_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.table_text import UNKNOWN
from vizd.cli.times import Time, with_span_options
from vizd.cli.workbench.sources import read_runs, require_duckdb, warn_about_gaps
from vizd.util.name_order import name_order

if TYPE_CHECKING:
    from vizd.cli.workbench.figures import Figure, Group

__all__ = ["summary"]


class _Row(NamedTuple):
    """A figure with its value in each run. With two runs, a total is a rate, and its unit ends with ``/s``."""

    figure: Figure
    unit: str
    values: list[float | None]

    @property
    def ratio(self) -> float | None:
        """The last value divided by the first."""
        first, last = self.values[0], self.values[-1]
        return last / first if first and last is not None and not math.isnan(last / first) else None


@click.command()
@with_span_options
@with_file_options
def summary(options: CommonOptions, start: Time | None, end: Time | None) -> None:
    """Show the figures of a run, such as its fsync p99; with two --file, compare them."""
    if len(options.files) > 2:
        raise click.UsageError("summary compares at most two files; sql reads any number")
    require_duckdb()
    run_to_end(_print_summary(options, start, end))


async def _print_summary(options: CommonOptions, start: Time | None, end: Time | None) -> None:
    from vizd.cli.workbench.figures import figures_of  # Imported here because it needs the extra.

    output = Output(options.is_json)
    names = []
    is_comparison = len(options.files) > 1
    groups_by_run = []
    async for run in read_runs(options, start, end, output=None):
        groups_by_run.append(await figures_of(run, with_rates=is_comparison))
        names.append(run.name)
        warn_about_gaps(output, run)

    rows = list(_rows(groups_by_run))
    if output.is_json:
        for row in rows:
            subject = {"figure": row.figure.name, "node": row.figure.node, "level": row.figure.level, "unit": row.unit}
            values = {"values": row.values, "ratio": row.ratio} if is_comparison else {"value": row.values[0]}
            output.print_json(subject | values)
    else:
        columns = ["figure", "of", *names, *(["ratio"] if is_comparison else [])]
        output.print_table(columns, map(_cells, rows))


def _rows(groups_by_run: Sequence[Sequence[Group]]) -> Iterator[_Row]:
    """Yield each figure that any of the runs has."""
    for groups in zip(*groups_by_run, strict=True):
        for figure in sorted(_figures_in(groups), key=lambda each: (name_order(each.node or ""), each.level or 0)):
            unit = f"{figure.unit}/s" if len(groups) > 1 and figure.is_total else figure.unit
            yield _Row(figure, unit, [group.value_of(figure) for group in groups])


def _figures_in(groups: Sequence[Group]) -> list[Figure]:
    """Return the figures to print of the same group of each run."""
    if reported := dict.fromkeys(figure for group in groups for figure in group.values):
        return list(reported)
    # If no run has any figure of a group, that is said once.
    figures = groups[0].figures
    zeros = [figure for figure in figures if any(group.value_of(figure) == 0 for group in groups)]
    return zeros or [figures[0]]


def _cells(row: _Row) -> list[str]:
    figure = row.figure
    subject = figure.node or ("" if figure.level is None else f"level {figure.level}")
    cells = [figure.name.replace("_", " "), subject, *(_value_text(value, row.unit) for value in row.values)]
    if len(row.values) > 1:
        cells.append(UNKNOWN if row.ratio is None else f"{row.ratio:.2f}")
    return cells


def _value_text(value: float | None, unit: str) -> str:
    if value is None:
        return "not reported"
    if math.isnan(value):
        return "not known"
    # Three digits are enough, but a large number needs no exponent.
    number = f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
    return f"{number} {unit}".replace(" /", "/").rstrip()

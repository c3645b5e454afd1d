"""Asks the daemon about a run, waits for its last answer, and prints it. ``vizd.diagnosis.runs`` has the judgement."""

from collections import Counter
from collections.abc import AsyncIterable, Iterator, Sequence
from enum import IntEnum

import click

from vizd.cli.incident_text import SEVERITY_WIDTH
from vizd.cli.output import Output
from vizd.cli.progress import status_line
from vizd.cli.text import quantity_text
from vizd.cli.times import with_span
from vizd.client.timestamps import time_text
from vizd.messages.runs import RunProblem, RunResult
from vizd.util.printable import escape_unprintable

__all__ = ["Status", "last_result", "print_result", "status_of"]

_MAX_LINES_PER_RULE = 10
"""An outage has a finding for each shard. ``--json`` has all."""


class Status(IntEnum):
    """The exit statuses. The name is the first word of the last line."""

    PASS = 0
    FAIL = 1
    UNKNOWN = 3


def status_of(result: RunResult) -> Status:
    """Return the exit status for a result."""
    if result["problems"]:
        return Status.FAIL
    return Status.UNKNOWN if result["doubts"] else Status.PASS


async def last_result(results: AsyncIterable[RunResult]) -> RunResult:
    """Return the final result. Until then, a terminal shows what is awaited."""
    with status_line() as show:
        async for result in results:
            show(f"waiting up to a minute: {' '.join(result['pending'])}" if result["pending"] else "")
    return result


def print_result(output: Output, result: RunResult) -> None:
    """Print what was allowed, each problem, each doubt, and a last line with the status."""
    status = status_of(result)
    if output.is_json:
        fields = {name: value for name, value in result.items() if name != "pending"}
        output.print_json({"status": status.value} | fields)
        return
    for line, severity in _problem_lines(result["tolerated"], label="allowed"):
        output.print_finding(line, severity, is_open=False)
    for line, severity in _problem_lines(result["problems"]):
        output.print_finding(line, severity, is_open=True)
    for doubt in result["doubts"]:
        output.print_finding("doubt".ljust(SEVERITY_WIDTH) + doubt, "warning", is_open=True)
    counts = [quantity_text(len(result["problems"]), "problem"), quantity_text(len(result["doubts"]), "doubt")]
    if result["tolerated"]:
        counts.append(f"{len(result['tolerated']):,} allowed")
    run_text = with_span(quantity_text(result["nodes"], "node"), result["from_ms"], result["to_ms"])
    click.echo(escape_unprintable(f"{status.name}: {', '.join(counts)}; {run_text}"))


def _problem_lines(problems: Sequence[RunProblem], label: str = "") -> Iterator[tuple[str, str]]:
    """Yield each line with its severity. It ends with the rule, which ``--allow`` takes.

    :param label: replaces the severity at the start of each line.
    """
    totals = Counter(problem["rule"] for problem in problems)
    counts = Counter[str]()
    for problem in problems:
        rule, severity = problem["rule"], problem["severity"]
        counts[rule] += 1
        start = f"{(label or severity).ljust(SEVERITY_WIDTH)}{time_text(problem['first_ms'])}"
        if counts[rule] <= _MAX_LINES_PER_RULE:
            yield f"{start}  {problem['detail']} [{rule}]", severity
        elif counts[rule] == _MAX_LINES_PER_RULE + 1:
            yield f"{start}  And {totals[rule] - _MAX_LINES_PER_RULE:,} more. [{rule}]", severity

"""The command ``check``, which judges a whole run for a CI job."""

import sys
import traceback
from enum import IntEnum

import click

from vizd.cli.incident_text import title_line
from vizd.cli.lookup import resolve_span
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import exit_with_error, run_to_end
from vizd.cli.text import quantity_text
from vizd.cli.times import Time, with_span, with_span_options
from vizd.cli.workbench.gate import Criteria, Judgement, judge
from vizd.util.name_hints import name_hint
from vizd.util.printable import escape_unprintable

__all__ = ["check"]


class _Result(IntEnum):
    """The exit statuses. The name is the first word of the last line."""

    PASS = 0
    FAIL = 1
    UNKNOWN = 3


def _check_rules(_context: click.Context, _option: click.Parameter, names: tuple[str, ...]) -> tuple[str, ...]:
    if not names:
        return names
    from vizd.diagnosis.findings.rules import RULES  # Imported here because it loads the daemon's code, which is slow.

    known_names = [rule.name for rule in RULES]
    for name in names:
        if name not in known_names:
            raise click.BadParameter(f"there is no rule {name!r}: {name_hint(name, known_names)}")
    return names


def _absences_among(names: tuple[str, ...]) -> list[str]:
    """Return the names of those rules whose problems are nodes that are away."""
    if not names:
        return []
    from vizd.diagnosis.findings.rules import RULES  # As in ``_check_rules``.

    return [rule.name for rule in RULES if rule.name in names and rule.traits.is_of_missing_node]


@click.command()
@with_span_options
@click.option(
    "--fail-on",
    type=click.Choice(("warning", "critical")),
    default="warning",
    help="the lowest severity that fails the run  [warning]",
)
@click.option(
    "--allow",
    metavar="RULE",
    multiple=True,
    callback=_check_rules,
    help="except incidents with this cause, unless shards stopped or writes may be lost; can be repeated",
)
@click.option("--expect-nodes", type=click.IntRange(1), default=1, metavar="N", help="so many must send events  [1]")
@click.option("--ignore-shutdown", is_flag=True, help="end the range before all nodes end or leave within 5 s")
@with_reading_options
def check(
    options: CommonOptions,
    start: Time | None,
    end: Time | None,
    fail_on: str,
    allow: tuple[str, ...],
    expect_nodes: int,
    ignore_shutdown: bool,
) -> None:
    """Say whether anything went wrong in a run, for a CI job.

    The exit status is 0 if it has passed, 1 if an incident has reached --fail-on, and 3 if that is not known. Check
    before you stop the nodes, because their end looks like a crash.
    """
    criteria = Criteria(fail_on, allow, _absences_among(allow), expect_nodes, ignore_shutdown)
    try:
        result = run_to_end(_check_run(options, start, end, criteria), error_status=_Result.UNKNOWN.value)
    except Exception:
        # Python would exit with 1, which means a problem of the cluster.
        traceback.print_exc()
        exit_with_error("the run cannot be judged because of the error above", _Result.UNKNOWN.value)
    sys.exit(result.value)


async def _check_run(options: CommonOptions, start: Time | None, end: Time | None, criteria: Criteria) -> _Result:
    loaded = options.served.loaded if options.served else None
    async with options.api() as api:
        from_ms, to_ms = await resolve_span(api, start, end)
        if loaded and not loaded.lacks_start(from_ms):
            # The API takes the time before any file for deleted, also if its user has chosen where the file starts.
            from_ms = max(from_ms or 0, loaded.info.from_ms)
        judgement = await judge(api, from_ms, to_ms, criteria)

    result = _Result.UNKNOWN if judgement.doubts else _Result.PASS
    if judgement.problems:
        result = _Result.FAIL
    _print_judgement(Output(options.is_json), judgement, result)
    return result


def _print_judgement(output: Output, judgement: Judgement, result: _Result) -> None:
    if output.is_json:
        fields = {name: getattr(judgement, name) for name in ("from_ms", "to_ms", "problems", "tolerated", "doubts")}
        output.print_json({"status": result.value, "nodes": judgement.node_count} | fields)
        return
    for incident in judgement.problems:
        # The cause is what --allow takes.
        line = f"{title_line(incident, judgement.to_ms)} Cause: {incident['cause']}."
        output.print_finding(line, incident["severity"], is_open=True)
    for doubt in judgement.doubts:
        output.print_finding(f"doubt    {doubt}", "warning", is_open=True)
    counts = [quantity_text(len(judgement.problems), "problem"), quantity_text(len(judgement.doubts), "doubt")]
    if judgement.tolerated:
        counts.append(quantity_text(len(judgement.tolerated), "tolerated incident"))
    run_text = with_span(quantity_text(judgement.node_count, "node"), judgement.from_ms, judgement.to_ms)
    click.echo(escape_unprintable(f"{result.name}: {', '.join(counts)}; {run_text}"))

"""The command ``check``, which judges a whole run for a CI job."""

import sys
import traceback

import click

from vizd.cli.lookup import resolve_span
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import exit_with_error, run_to_end
from vizd.cli.times import Time, with_span_options
from vizd.cli.workbench.gate import Status, last_result, print_result, status_of
from vizd.client.api import request_check
from vizd.client.http_client import Parameters
from vizd.client.timestamps import MAX_MS
from vizd.util.name_hints import name_hint

__all__ = ["check"]


def _check_rules(_context: click.Context, _option: click.Parameter, items: tuple[str, ...]) -> tuple[str, ...]:
    """Refuse a mistyped rule in the words of the command line, and before a large file is loaded."""
    if not items:
        return items
    from vizd.diagnosis.runs.criteria import ALLOWABLE  # Imported here because it loads the rules, which is slow.

    for item in items:
        # The daemon would split the item, and take a second node for a rule.
        if "," in item:
            raise click.BadParameter(f"{item!r} is a list: repeat --allow for each rule, and for each node")
        rule, _, _ = item.partition(":")
        if rule not in ALLOWABLE:
            raise click.BadParameter(f"there is no rule {rule!r}: {name_hint(rule, ALLOWABLE)}")
    return items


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
    metavar="RULE[:NODE]",
    multiple=True,
    callback=_check_rules,
    help="except the findings of this rule, but no stopped shards or lost writes; can be repeated",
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

    The exit status is 0 if it has passed, 1 if a finding or a crash has reached --fail-on, and 3 if that is not known.
    Check before you stop the nodes, because their end looks like a crash.
    """
    criteria = {
        "fail_on": fail_on,
        "allow": ",".join(allow) or None,
        "expect_nodes": expect_nodes,
        "ignore_shutdown": int(ignore_shutdown),
    }
    try:
        status = run_to_end(_check_run(options, start, end, criteria), error_status=Status.UNKNOWN.value)
    except Exception:
        # Python would exit with 1, which means a problem of the cluster.
        traceback.print_exc()
        exit_with_error("the run cannot be judged because of the error above", Status.UNKNOWN.value)
    sys.exit(status.value)


async def _check_run(options: CommonOptions, start: Time | None, end: Time | None, criteria: Parameters) -> Status:
    output = Output(options.is_json)
    loaded = options.served.loaded if options.served else None
    async with options.api() as api:
        from_ms, to_ms = await resolve_span(api, start, end)
        if loaded and not loaded.lacks_start(from_ms):
            # The API takes the time before any file for deleted, also if its user has chosen where the file starts.
            from_ms = min(max(from_ms or 0, loaded.info.from_ms), MAX_MS if to_ms is None else to_ms)
        result = await last_result(request_check(api, {"from": from_ms, "to": to_ms, **criteria}))
    print_result(output, result)
    return status_of(result)

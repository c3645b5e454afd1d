"""The command ``shards``, which prints a table with the verdict and the measurements of each shard.

Beside the shards, it requests the nodes to show their names and states, and the open incidents to show problems such as
two leaders.
"""

import shutil
import sys
from collections.abc import Iterable, Sequence

import click

from vizd.cli.lookup import read_state_without_events, resolve_at
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.shard_text import SHARD_COLUMNS, Row, ShardTable, measured_spans_text, shard_problems
from vizd.cli.table_text import state_word, watched_note
from vizd.cli.text import quantity_text
from vizd.cli.times import TIME_TYPE, Time
from vizd.client.incidents import Incident
from vizd.messages.statuses import NodeStatus

__all__ = ["shards"]


@click.command()
@click.option(
    "--sort",
    "column",
    type=click.Choice(SHARD_COLUMNS, case_sensitive=False),
    default="writes",
    help="the order of the rows; the worst is first  [writes]",
)
@click.option(
    "--at", type=TIME_TYPE, metavar="TIME", help="as they were then: 18:51, -5m, ISO 8601 or Unix time  [now]"
)
@with_reading_options
def shards(options: CommonOptions, column: str, at: Time | None) -> None:
    """Show each shard with its leader, replicas, elections, fsync p99, stalls, heat and load."""
    run_to_end(_print_shards(options, column, at))


async def _print_shards(options: CommonOptions, column: str, at: Time | None) -> None:
    output = Output(options.is_json)
    async with options.api() as api:
        at_ms = await resolve_at(api, at)
        answer = await api.shards(at_ms=at_ms)
        state = await read_state_without_events(api, at_ms)
        incidents = await api.incidents(at_ms=at_ms, only_open=True)
    output.warn_if_stale(answer)
    output.warn_if_unrecorded(answer)
    output.warn_if_incomplete(answer)
    nodes = state["nodes"]
    table = _new_table(nodes, incidents["incidents"])
    rows = table.sort(answer["shards"], column)

    if output.is_json:
        for row in rows:
            output.print_json(row)
    elif rows:
        _print_table(table, rows, column)
        output.print_message(f"{quantity_text(len(rows), 'shard')}; {measured_spans_text(answer)}")
    else:
        output.print_message("no node has reported a shard")
    if not nodes and at is None:
        output.print_next_steps(options.url)
    if any(node["watched"] for node in nodes):
        output.print_message(watched_note(options.url))


def _new_table(nodes: Iterable[NodeStatus], incidents: Iterable[Incident]) -> ShardTable:
    """Return a table that knows the labels and states of these nodes, and the problems in these incidents."""
    labels = {}
    states = {}
    names = {}
    for node in nodes:
        names[node["node"]] = node["name"]
        label = node["label"] or node["name"]
        if label:
            labels[node["node"]] = label
        states[node["node"]] = state_word(node["verdict"])
    return ShardTable(labels=labels, states=states, problems=shard_problems(incidents), names=names)


def _print_table(table: ShardTable, rows: Sequence[Row], sorted_column: str) -> None:
    # A file or a pipe has no width, so it gets all columns.
    width = shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize
    heading, *lines = table.lines(rows, width, kept_column=sorted_column)
    # The style of a row is the name of a colour, or empty.
    styled = [click.style(line.plain, fg=str(line.style) or None) for line in lines]
    click.echo("\n".join([click.style(heading.plain, bold=True), *styled]))

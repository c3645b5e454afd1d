"""The command ``state``, which prints the daemon's verdicts, and the newest event of each key.

A key is what an event is about, such as the leadership of one shard.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

import click

from vizd.cli.event_text import TYPE_LABELS, NameOf, event_text_with_reporter, subject_text, with_known_nodes
from vizd.cli.filters import FilterOptions, resolve_filter, with_filter_options
from vizd.cli.lookup import load_node_names, resolve_at
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.shard_text import shard_text
from vizd.cli.times import TIME_TYPE, Time
from vizd.client.timestamps import time_text
from vizd.messages.statuses import State, Status
from vizd.util.name_order import name_order, sorted_nodes

__all__ = ["state"]

_COLUMNS = ("type", "subject", "", "since")
"""The column with the text of the event or the verdict has no heading."""


class _Subject(NamedTuple):
    """What an event or a verdict is about.

    :ivar type: the event's type. A verdict about a node counts as ``Swim``, and one about a shard as ``Raft``.
    :ivar number: the shard if the type is ``Raft``, and otherwise the node; ``None`` if the event names no node.
    """

    type: str
    number: int | None


class _Row(NamedTuple):
    """The cells of ``_COLUMNS``."""

    type: str
    subject: str
    text: str
    since: str


@click.command()
@click.option(
    "--at", type=TIME_TYPE, metavar="TIME", help="time of the state: 18:51, -5m, ISO 8601 or Unix time  [now]"
)
@with_filter_options
@with_reading_options
def state(options: CommonOptions, at: Time | None, filter_options: FilterOptions) -> None:
    """Show the verdicts about nodes and shards, and the newest event of each key."""
    run_to_end(_print_state(options, at, filter_options))


async def _print_state(options: CommonOptions, at: Time | None, filter_options: FilterOptions) -> None:
    output = Output(options.is_json)
    async with options.api() as api:
        at_ms = await resolve_at(api, at)
        filter_lists = await resolve_filter(output, api, filter_options)
        answer = await api.state(at_ms=at_ms, **filter_lists)
        if not output.is_json:
            await load_node_names(output, api)
    output.warn_if_stale(answer)
    output.warn_if_unrecorded(answer)
    if output.is_json:
        # Each event gets a line, and the rest of the answer follows in the last one.
        for event in answer["events"]:
            output.print_json(event)
        output.print_json({name: value for name, value in answer.items() if name != "events"})
    else:
        output.print_table(_COLUMNS, _rows(output, answer, is_filtered=not filter_options.is_empty))
        _print_notes(output, answer)
        if not output.node_names:
            output.print_next_steps(options.url)


def _rows(output: Output, answer: State, is_filtered: bool) -> list[_Row]:
    """Return the rows of the table.

    An event only shows what one node has reported. So if the daemon has a verdict about the same subject, the verdict
    replaces the event.

    :param is_filtered: whether the request had a filter. A verdict is then shown only in place of a matching event.
    """
    verdicts = _verdict_rows(answer, output.node_name)
    shown_verdicts = set() if is_filtered else set(verdicts)
    rows = []
    for reported_event in answer["events"]:
        event = with_known_nodes(reported_event, output.node_names)
        subject = _subject_of(event)
        if subject in verdicts:
            shown_verdicts.add(subject)
        else:
            rows.append(_event_row(event, output.node_name))
    rows += [verdicts[subject] for subject in shown_verdicts]
    names = {output.node_name(node): name for node, name in output.node_names.items()}
    return sorted(
        rows, key=lambda row: (row.type, name_order(row.subject, names.get(row.subject)), row.text, row.since)
    )


def _verdict_rows(answer: State, name_of: NameOf) -> dict[_Subject, _Row]:
    """Return a row for each node, and for each shard that may take no writes."""
    rows = {}
    for status in answer["nodes"]:
        verdict = status["verdict"]
        node = status["node"]
        rows[_Subject("Swim", node)] = _Row("Swim", subject=name_of(node), text=verdict, since=_since(status))
    for shard in answer["shards"]:
        problem = shard_text(shard, name_of)
        if problem:
            number = shard["shard"]
            rows[_Subject("Raft", number)] = _Row("Raft", subject=f"s{number}", text=problem, since=_since(shard))
    return rows


def _since(status: Status) -> str:
    """Return when a status has last changed."""
    return time_text(status["changed_ms"])


def _subject_of(event: Mapping[str, Any]) -> _Subject:
    type_name = event["event"]["type"]
    subject_field = "shard" if type_name == "Raft" else "node"
    return _Subject(type_name, event["event"]["data"].get(subject_field))


def _event_row(event: Mapping[str, Any], name_of: NameOf) -> _Row:
    type_name = event["event"]["type"]
    return _Row(
        type=TYPE_LABELS.get(type_name, type_name),
        subject=subject_text(event, name_of),
        text=event_text_with_reporter(event, name_of),
        since=time_text(event["ts"]),
    )


def _print_notes(output: Output, answer: State) -> None:
    """Print the time of the state, and why it may be outdated or incomplete."""
    output.print_message(f"{len(answer['events']):,} keys as of {time_text(answer['at'])}")
    if answer["unknown"]:
        labels = {node: output.node_name(node) for node in answer["unknown"]}
        in_order = sorted_nodes(labels, output.node_names)
        names = ", ".join(labels[node] for node in in_order)
        output.print_message(f"these nodes have no open stream, so their state may have changed: {names}")
    if answer["truncated"]:
        output.print_message("some keys are missing: there are more than the daemon keeps")

"""Looks up at the daemon what a user has typed or will read: times by its clock, and the names of nodes and shards."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import click

from vizd.cli.output import Output
from vizd.cli.times import Time
from vizd.client.api import Api
from vizd.client.timestamps import time_text

__all__ = [
    "Filter",
    "daemon_now_ms",
    "distinct_labels",
    "load_node_names",
    "read_state_without_events",
    "resolve_filter",
    "resolve_span",
    "resolve_time",
]

_MAX_ID = 2**32 - 1
_MAX_NAME = 24
"""The daemon shortens longer names in its sentences."""
_MAX_LISTED = 8
_NUMBERED = re.compile(r"(?:node[ -]?)?0*([0-9]{1,10})")


class Filter(NamedTuple):
    """The values of the filter options. An empty list matches all events.

    :ivar nodes: as they were typed: numbers, names or labels.
    """

    nodes: Sequence[str]
    types: Sequence[str]
    shards: Sequence[int]


async def read_state_without_events(api: Api, at_ms: int | None = None) -> dict[str, Any]:
    """Return a small answer of ``/api/state``: its time, its position and the statuses of the nodes."""
    return await api.state(at_ms=at_ms, types=("shard",), shards=(_MAX_ID,))


async def daemon_now_ms(api: Api) -> int:
    """Return the time of the daemon, which can differ from that of this machine. For a file, it is the end."""
    return int((await read_state_without_events(api))["at"])


async def resolve_time(api: Api, typed: Time | None) -> int | None:
    """Return a time in milliseconds since the Unix epoch."""
    return (await resolve_span(api, typed, None))[0]


async def resolve_span(api: Api, begin: Time | None, end: Time | None) -> tuple[int | None, int | None]:
    """Return ``--from`` and ``--to`` in milliseconds since the Unix epoch.

    :raises ValueError: they are in the wrong order.
    """
    now_ms = await daemon_now_ms(api) if any(each and each.kind != "fixed" for each in (begin, end)) else 0
    from_ms = None if begin is None else begin.resolve(now_ms)
    to_ms = None if end is None else end.resolve(now_ms, from_ms if begin and begin.kind == "of-day" else None)
    if from_ms is not None and to_ms is not None and from_ms > to_ms:
        raise ValueError(f"--from is {time_text(from_ms)}, which is after --to, {time_text(to_ms)}")
    return from_ms, to_ms


def distinct_labels(names: Mapping[int, str], labels: Mapping[int, str]) -> dict[int, str]:
    """Return a different text for each node: the daemon's label, or else its name, if necessary with its number."""
    counts = Counter(names.values())
    own = {node: name if counts[name] == 1 else f"{name}#{node}" for node, name in names.items() if name}
    return own | {node: label for node, label in labels.items() if label}


async def _read_labels(api: Api) -> dict[int, str]:
    return {each["node"]: each.get("label", "") for each in (await read_state_without_events(api)).get("nodes", ())}


async def load_node_names(output: Output, api: Api) -> None:
    """Store the names of all nodes in ``output``, and a label for each whose name is long or is not only its own."""
    names = output.node_names
    names.update({each["node"]: each["name"] for each in (await api.coverage())["nodes"]})
    counts = Counter(names.values())
    if unclear := [node for node, name in names.items() if name and (len(name) > _MAX_NAME or counts[name] > 1)]:
        labels = distinct_labels(names, await _read_labels(api))
        output.node_labels = {node: labels[node] for node in unclear}


async def resolve_filter(output: Output, api: Api, typed: Filter) -> dict[str, Any]:
    """Return ``nodes``, ``types`` and ``shards`` for a request, and warn about numbers that the daemon does not know.

    :raises click.UsageError: no node has one of the names.
    """
    nodes: list[int] = []
    if typed.nodes:
        await load_node_names(output, api)
        labels = distinct_labels(output.node_names, await _read_labels(api))
        nodes = [node for word in typed.nodes for node in _find_nodes(output, word, labels)]
    if typed.shards:
        state = await api.state(types=("shard",), shards=typed.shards)
        if "shards" in state and (unknown := {*typed.shards} - {each["shard"] for each in state["shards"]}):
            output.print_warning(f"--shards: the daemon knows no shard {', '.join(map(str, sorted(unknown)))}")
    return {"nodes": nodes, "types": typed.types, "shards": typed.shards}


def _find_nodes(output: Output, word: str, labels: Mapping[int, str]) -> list[int]:
    """Return the nodes that a word means. A number that no node has can be that of a node which connects later."""
    numbered = _NUMBERED.fullmatch(word.lower())
    number = [int(numbered[1])] if numbered and int(numbered[1]) <= _MAX_ID else []
    if word.isdigit() and number and number[0] in labels:
        return number
    wanted = _plain(word)
    found = [node for node, label in labels.items() if wanted == _plain(label)]
    found = found or [node for node, name in output.node_names.items() if name and wanted == _plain(name)]
    if found or (number and number[0] in labels):
        return found or number
    known = sorted(labels.values())
    listed = ", ".join(known[:_MAX_LISTED]) + (", ..." if len(known) > _MAX_LISTED else "")
    text = f"--nodes: the daemon knows no node {word!r}" + (f"; it has {listed}" if known else "")
    if not number:
        raise click.UsageError(text)
    output.print_warning(text)
    return number


def _plain(name: str) -> str:
    """Return a name for comparisons: ``node 2``, ``Node-2`` and ``2`` are the same."""
    name = name.lower().strip("\u2068\u2069")
    return numbered[1] if (numbered := _NUMBERED.fullmatch(name)) else name

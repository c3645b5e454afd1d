"""Asks the daemon for what a command needs beside its main request: the daemon's time, and the names of its nodes.

A node chooses its *name* itself, so a name can be long, or the same as that of another node. Its *label* is the short
form that the daemon uses in sentences, such as ``node 2``.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import cast

from vizd.cli.output import Output
from vizd.cli.times import Time
from vizd.client.api import Api
from vizd.client.timestamps import MAX_MS, time_text
from vizd.events.selection import MAX_ID
from vizd.messages.history import HistoryItem, Totals
from vizd.messages.statuses import State
from vizd.util.time_units import two_units_text

__all__ = [
    "daemon_now_ms",
    "distinct_labels",
    "load_node_names",
    "read_gaps_and_totals",
    "read_labels",
    "read_node_names",
    "read_state_without_events",
    "read_totals",
    "resolve_at",
    "resolve_span",
    "resolve_time",
    "span_at",
    "with_log_length",
]

_MAX_NAME_LENGTH = 24
"""A node with a longer name is printed with its label, as in the daemon's sentences."""
_MAX_AHEAD_MS = 60_000
"""An ``--at`` may be this much after the daemon's time, because it can come from another clock, or be rounded."""


async def read_state_without_events(api: Api, at_ms: int | None = None) -> State:
    """Return a small answer of ``/api/state``: its time, its position and the statuses of the nodes."""
    # The endpoint can't leave out the events, so this asks for those of a shard that no real cluster has.
    return await api.state(at_ms=at_ms, types=("shard",), shards=(MAX_ID,))


async def read_totals(api: Api, from_ms: int, to_ms: int | None, nodes: Iterable[int | str] = ()) -> Totals:
    """Return the last item of a history without events, which says what a range lacks."""
    items = await read_gaps_and_totals(api, from_ms, to_ms, nodes)
    return cast(Totals, items[-1])


async def read_gaps_and_totals(
    api: Api, from_ms: int, to_ms: int | None, nodes: Iterable[int | str] = ()
) -> list[HistoryItem]:
    """Return all items of a history without events."""
    history = api.history(from_ms=from_ms, to_ms=to_ms, nodes=nodes, types=("shard",), shards=(MAX_ID,))
    return [item async for item in history]


# Times.


async def daemon_now_ms(api: Api) -> int:
    """Return the current time by the daemon's clock. A daemon that serves an incident file gives the file's end."""
    state = await read_state_without_events(api)
    return state["at"]


async def with_log_length(api: Api, text: str) -> str:
    """Return a text such as ``no incidents`` with the time for which it holds, which is short after a start."""
    stats = await api.stats()
    return f"{text} in the {two_units_text(stats['retention_ms'])} that the log has"


async def resolve_time(api: Api, time: Time | None) -> int | None:
    """Return the time of an option in milliseconds since the Unix epoch; ``None`` if the option was not given."""
    time_ms, _ = await resolve_span(api, start=time, end=None)
    return time_ms


async def resolve_at(api: Api, at: Time | None) -> int | None:
    """Return ``--at`` in milliseconds since the Unix epoch; ``None`` if it was not given.

    :raises ValueError: it is in the future. The daemon would answer with the present.
    """
    if at is None:
        return None
    now_ms = await daemon_now_ms(api)
    at_ms = at.resolve(now_ms)
    if at_ms > now_ms + _MAX_AHEAD_MS:
        raise ValueError(
            f"--at is {time_text(at_ms)}, but nothing is known after {time_text(now_ms)}, the daemon's time or the "
            "end of the opened file: use an earlier time, or no --at"
        )
    return at_ms


async def resolve_span(api: Api, start: Time | None, end: Time | None) -> tuple[int | None, int | None]:
    """Return ``--from`` and ``--to`` in milliseconds since the Unix epoch; ``None`` for one that was not given.

    The daemon is asked for its time only if one of them depends on it.

    :raises ValueError: ``start`` is after ``end``.
    """
    needs_now = any(time is not None and time.kind != "fixed" for time in (start, end))
    # A fixed time ignores ``now_ms``, so any value will do for it.
    now_ms = await daemon_now_ms(api) if needs_now else 0
    return span_at(now_ms, start, end)


def span_at(now_ms: int, start: Time | None, end: Time | None) -> tuple[int | None, int | None]:
    """As ``resolve_span``, if the present time is known."""
    from_ms = None
    to_ms = None
    if start is not None:
        from_ms = start.resolve(now_ms)
    if end is not None:
        # If both are times of day, the end is the first such time after the start, as in --from 23:50 --to 00:10.
        starts_at_time_of_day = start is not None and start.kind == "of-day"
        after_ms = from_ms if starts_at_time_of_day else None
        to_ms = end.resolve(now_ms, after_ms)
    if from_ms is not None and to_ms is not None and from_ms > to_ms:
        raise ValueError(f"--from is {time_text(from_ms)}, which is after --to, {time_text(to_ms)}")
    return from_ms, to_ms


# Names.


async def load_node_names(output: Output, api: Api) -> None:
    """Store the names of all nodes in ``output``, and a label for each node whose name is long or not unique."""
    output.node_names.update(await read_node_names(api))
    names = output.node_names
    name_counts = Counter(names.values())

    def needs_label(name: str) -> bool:
        return len(name) > _MAX_NAME_LENGTH or name_counts[name] > 1

    nodes_to_label = [node for node, name in names.items() if name and needs_label(name)]
    labels = distinct_labels(names, await read_labels(api)) if nodes_to_label else {}
    output.node_labels = {node: labels[node] for node in nodes_to_label}


async def read_node_names(api: Api) -> dict[int, str]:
    """Return the name of each node that has published, by its number."""
    # Each node is listed for any range. For one in the future, the answer lacks its losses and disconnections.
    coverage = await api.coverage(from_ms=MAX_MS)
    return {node["node"]: node["name"] for node in coverage["nodes"]}


async def read_labels(api: Api) -> dict[int, str]:
    """Return the label of each node, by its number."""
    state = await read_state_without_events(api)
    return {status["node"]: status["label"] for status in state["nodes"]}


def distinct_labels(names: Mapping[int, str], labels: Mapping[int, str]) -> dict[int, str]:
    """Return a text for each node that tells it from the others: its label, or else its name.

    A name that several nodes have is followed by the number, as in ``db#2``. A node without a label and without a name
    is left out.
    """
    name_counts = Counter(names.values())
    texts = {}
    for node, name in names.items():
        if name:
            texts[node] = name if name_counts[name] == 1 else f"{name}#{node}"
    texts.update({node: label for node, label in labels.items() if label})
    return texts

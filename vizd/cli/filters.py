"""The options ``--nodes``, ``--types`` and ``--shards``, from what a user types to the filter of a request."""

import functools
import re
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any, NamedTuple

import click
from click.shell_completion import CompletionItem

from vizd.cli.lookup import MAX_ID, distinct_labels, load_node_names, read_labels
from vizd.cli.options import Command
from vizd.cli.output import Output
from vizd.client.api import Api
from vizd.events.catalogue import TYPES, TYPES_BY_NAME

__all__ = ["Filter", "resolve_filter", "with_filter_options"]

_NUMBERED_NODE = re.compile(r"(?:node[ -]?)?0*([0-9]{1,10})")
"""``2``, ``node 2`` or ``node-02``. The group is the number without leading zeros."""
_NUMBERED_SHARD = re.compile(r"(?:s|shard[ -]?)?0*([0-9]{1,10})")
"""``2``, ``s2`` or ``shard 2``, with the same group."""
_TYPES_BY_WORD = TYPES_BY_NAME | {event_type.label.lower(): event_type for event_type in TYPES}
"""A user can also type the short label that the output has."""
_ISOLATES = "\u2068\u2069"
"""The daemon puts these invisible characters around a name that is written from right to left."""
_MAX_LISTED = 8
"""A message about an unknown node lists this many known ones."""


class Filter(NamedTuple):
    """The values of the filter options. An empty list matches all events.

    :ivar nodes: as they were typed: numbers, names or labels.
    """

    nodes: Sequence[str]
    types: Sequence[str]
    shards: Sequence[int]

    @property
    def is_empty(self) -> bool:
        """Whether all events match."""
        return not (self.nodes or self.types or self.shards)


# The options.


class _List(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.2.
    """Items with commas between them."""

    name = "list"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> list[Any]:
        try:
            return [self.convert_item(part.strip()) for part in str(value).split(",")]
        except ValueError as error:
            self.fail(f"{error}, with commas between them", param, ctx)

    @abstractmethod
    def convert_item(self, text: str) -> Any:
        """Return the value of one item.

        :raises ValueError: it is invalid. The message says what would be valid.
        """


class _Nodes(_List):
    def convert_item(self, text: str) -> str:
        if not text:
            raise ValueError("a node is empty: use names or numbers")
        return text


class _Shards(_List):
    def convert_item(self, text: str) -> int:
        shard = _parse_id(_NUMBERED_SHARD, text)
        if shard is None:
            raise ValueError(f"{text!r} is not a shard: use numbers such as 2 or s2")
        return shard


class _Types(_List):
    def convert_item(self, text: str) -> str:
        if text.lower() not in _TYPES_BY_WORD:
            names = ", ".join(event_type.name for event_type in TYPES)
            raise ValueError(f"{text!r} is not an event type: use {names}")
        return _TYPES_BY_WORD[text.lower()].name

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        earlier_items, comma, prefix = incomplete.rpartition(",")
        names = [event_type.name.lower() for event_type in TYPES]
        return [CompletionItem(f"{earlier_items}{comma}{name}") for name in names if name.startswith(prefix.lower())]


def _parse_id(pattern: re.Pattern[str], text: str) -> int | None:
    """Return the number in a text such as ``s2`` or ``node 2``; ``None`` if it has no valid one."""
    match = pattern.fullmatch(text.lower())
    if match is None or int(match[1]) > MAX_ID:
        return None
    return int(match[1])


def with_filter_options(command: Command) -> Command:
    """Add the options to ``command``, as its parameter ``event_filter``. Repeated options are joined."""

    @click.option(
        "--nodes",
        type=_Nodes(),
        multiple=True,
        metavar="NODE,..",
        help="only events about these nodes, by name or number",
    )
    @click.option("--types", type=_Types(), multiple=True, metavar="TYPE,..", help="event types, such as raft,swim")
    @click.option("--shards", type=_Shards(), multiple=True, metavar="N,..", help="only events of these shards")
    @functools.wraps(command)
    def run_with_filter(
        *arguments: Any,
        nodes: Sequence[list[str]],
        types: Sequence[list[str]],
        shards: Sequence[list[int]],
        **values: Any,
    ) -> Any:
        # Each use of an option has given one list.
        event_filter = Filter(nodes=list(chain(*nodes)), types=list(chain(*types)), shards=list(chain(*shards)))
        return command(*arguments, event_filter=event_filter, **values)

    return run_with_filter


# From names to numbers.


async def resolve_filter(output: Output, api: Api, event_filter: Filter) -> dict[str, Any]:
    """Return ``nodes``, ``types`` and ``shards`` for a request, and warn about numbers that the daemon does not know.

    If there is a filter for nodes, their names are also stored in ``output``.

    :raises click.UsageError: one of the names is not that of any node.
    """
    nodes: list[int] = []
    if event_filter.nodes:
        await load_node_names(output, api)
        labels = distinct_labels(output.node_names, await read_labels(api))
        for word in event_filter.nodes:
            nodes += _resolve_node(output, word, labels)
    if event_filter.shards:
        await _warn_about_unknown_shards(output, api, event_filter.shards)
    return {"nodes": nodes, "types": event_filter.types, "shards": event_filter.shards}


async def _warn_about_unknown_shards(output: Output, api: Api, shards: Sequence[int]) -> None:
    # Only the statuses are needed. Events of this type are rare, so the answer is small.
    state = await api.state(types=("shard",), shards=shards)
    # Older daemons do not list their shards.
    if "shards" not in state:
        return
    unknown = set(shards) - {status["shard"] for status in state["shards"]}
    if unknown:
        numbers = ", ".join(map(str, sorted(unknown)))
        output.print_warning(f"--shards: the daemon knows no shard {numbers}")


def _resolve_node(output: Output, word: str, labels: Mapping[int, str]) -> list[int]:
    """Return the nodes that a word means. These are several if they have the same name."""
    number = _parse_id(_NUMBERED_NODE, word)
    # For "2", the node with this number has priority. For "node 2", a node with this label or name has.
    if number is not None and number in labels and word.isdigit():
        return [number]
    named_nodes = _nodes_called(word, labels) or _nodes_called(word, output.node_names)
    if named_nodes:
        return named_nodes
    if number is None:
        raise click.UsageError(_unknown_node_text(word, labels))
    # An unknown number is no error, because its node can connect later.
    if number not in labels:
        output.print_warning(_unknown_node_text(word, labels))
    return [number]


def _nodes_called(word: str, names: Mapping[int, str]) -> list[int]:
    wanted = _normalize(word)
    return [node for node, name in names.items() if name and _normalize(name) == wanted]


def _normalize(name: str) -> str:
    """Return a name for comparisons: ``node 2``, ``Node-2`` and ``2`` are the same."""
    name = name.lower().strip(_ISOLATES)
    match = _NUMBERED_NODE.fullmatch(name)
    return match[1] if match else name


def _unknown_node_text(word: str, labels: Mapping[int, str]) -> str:
    text = f"--nodes: the daemon knows no node {word!r}"
    known = sorted(labels.values())
    if known:
        text += "; it has " + ", ".join(known[:_MAX_LISTED])
    if len(known) > _MAX_LISTED:
        text += ", ..."
    return text

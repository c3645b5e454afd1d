"""The options ``--nodes``, ``--types`` and ``--shards``, from what a user types to the filter of a request."""

import functools
import re
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any, NamedTuple

import click
from click.shell_completion import CompletionItem

from vizd.cli.lookup import distinct_labels, read_labels, read_node_names
from vizd.cli.options import Command
from vizd.cli.output import Output
from vizd.cli.text import without_isolates
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.events.catalogue import KINDS, TYPES
from vizd.events.selection import ID_EXCLUSION, KIND_EXCLUSION, MAX_ID, IdSelection, KindSelection, split_list
from vizd.util.name_order import sorted_nodes

__all__ = ["FilterOptions", "resolve_filter", "select_nodes", "with_filter_options"]

_NUMBERED_NODE = re.compile(r"(?:node[ -]?)?0*([0-9]{1,10})")
"""``2``, ``node 2`` or ``node-02``. The group is the number without leading zeros."""
_NUMBERED_SHARD = re.compile(r"(?:s|shard[ -]?)?0*([0-9]{1,10})")
"""``2``, ``s2`` or ``shard 2``. The group is the number without leading zeros."""
_TYPES_BY_LABEL = {event_type.label.lower(): event_type for event_type in TYPES}
"""A user can also type the label that a type has in the output."""
_MAX_LISTED_NODES = 8
"""A message about an unknown node lists at most this many known ones."""


class FilterOptions(NamedTuple):
    """The values of the filter options. An empty list matches all events.

    :ivar nodes: as they were typed: numbers, names or labels. ``resolve_filter`` turns them into numbers.
    :ivar types: the names of types and kinds, such as ``Raft`` or ``-Wal.Fsync``.
    :ivar shards: the numbers of shards, and exclusions such as ``not:7``.
    :ivar empty_options: the options that were given without any item, such as ``--nodes``.
    """

    nodes: Sequence[str]
    types: Sequence[str]
    shards: Sequence[int | str]
    empty_options: Sequence[str] = ()

    @property
    def is_empty(self) -> bool:
        """Whether all events match."""
        return not (self.nodes or self.types or self.shards)


# The options.


class _List(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.4.
    """The type of an option whose value is a list of items with commas between them."""

    name = "list"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> list[Any]:
        try:
            return [self.convert_item(item) for item in split_list(str(value))]
        except ValueError as error:
            self.fail(str(error), param, ctx)

    @abstractmethod
    def convert_item(self, text: str) -> Any:
        """Return the value of one item.

        :raises ValueError: the item is invalid. The message is shown to the user.
        """


class _Nodes(_List):
    def convert_item(self, text: str) -> str:
        return text


class _Shards(_List):
    def convert_item(self, text: str) -> int | str:
        shard = _parse_id(_NUMBERED_SHARD, text.removeprefix(ID_EXCLUSION))
        if shard is None:
            problem = f"{text!r} is not a shard: use numbers such as 2 or s2, with commas between them"
            raise ValueError(problem + _exclusion_hint(text))
        return _keep_exclusion(text, shard)


class _Types(_List):
    def convert_item(self, text: str) -> str:
        word = text.removeprefix(KIND_EXCLUSION)
        if event_type := _TYPES_BY_LABEL.get(word.lower()):
            text = text.replace(word, event_type.name)
        [name] = KindSelection.parse([text]).names()
        return name

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        """Complete the last item of the list, for the Tab key of a shell."""
        earlier_items, comma, prefix = incomplete.rpartition(",")
        sign = KIND_EXCLUSION if prefix.startswith(KIND_EXCLUSION) else ""
        # Kinds are offered after the dot. Before it, they would hide the few types.
        choices = map(str, KINDS) if "." in prefix else (event_type.name for event_type in TYPES)
        names = [sign + choice.lower() for choice in choices]
        return [CompletionItem(f"{earlier_items}{comma}{name}") for name in names if name.startswith(prefix.lower())]


def _keep_exclusion(word: str, number: int) -> int | str:
    """Return the number that a word stands for, or its exclusion if the word is one."""
    return f"{ID_EXCLUSION}{number}" if word.startswith(ID_EXCLUSION) else number


def _exclusion_hint(word: str) -> str:
    """Return an addition to the error about a word such as ``-3``, which is how a type is left out; otherwise none."""
    name = word.removeprefix(KIND_EXCLUSION)
    return f"; to leave out {name}, use {ID_EXCLUSION}{name}" if name and name != word else ""


def _parse_id(pattern: re.Pattern[str], text: str) -> int | None:
    """Return the number in a text such as ``s2`` or ``node 2``; ``None`` if it has no valid one."""
    match = pattern.fullmatch(text.lower())
    if match is None or int(match[1]) > MAX_ID:
        return None
    return int(match[1])


def with_filter_options(command: Command) -> Command:
    """Add the three options to ``command``, which receives them in its parameter ``filter_options``."""

    @click.option(
        "--nodes",
        type=_Nodes(),
        multiple=True,
        metavar="NODE,..",
        help="only events about these nodes, by name or number; not:3 leaves out 3",
    )
    @click.option(
        "--types",
        type=_Types(),
        multiple=True,
        metavar="TYPE,..",
        help="types or kinds, such as raft,Lsm.L0Stall; -Wal.Fsync leaves that out",
    )
    @click.option(
        "--shards",
        type=_Shards(),
        multiple=True,
        metavar="N,..",
        help="only events of these shards; not:7 leaves out 7",
    )
    @functools.wraps(command)
    def run_with_filter(
        *arguments: Any,
        nodes: Sequence[list[str]],
        types: Sequence[list[str]],
        shards: Sequence[list[int | str]],
        **values: Any,
    ) -> Any:
        # An option can be repeated. Each use of it has given one list, and these are joined.
        uses_by_option = {"--nodes": nodes, "--types": types, "--shards": shards}
        filter_options = FilterOptions(
            nodes=list(chain(*nodes)),
            types=list(chain(*types)),
            shards=list(chain(*shards)),
            empty_options=[option for option, uses in uses_by_option.items() if uses and not any(uses)],
        )
        return command(*arguments, filter_options=filter_options, **values)

    return run_with_filter


# From names to numbers.


async def resolve_filter(output: Output, api: Api, filter_options: FilterOptions) -> dict[str, Any]:
    """Return the arguments ``nodes``, ``types`` and ``shards`` of a request, with each node as its number.

    :param output: receives a warning for each empty option, and each number of a node or shard that is not known.
    :raises click.UsageError: no node has one of the names.
    """
    for option in filter_options.empty_options:
        output.print_warning(f"{option} is empty, so it selects all {option.removeprefix('--')}")
    nodes: list[int | str] = []
    if filter_options.nodes:
        nodes = await _resolve_nodes(output, api, filter_options.nodes)
    _warn_about_partial_exclusion(output, "--nodes", filter_options.nodes)
    _warn_about_partial_exclusion(output, "--shards", [str(shard) for shard in filter_options.shards])
    included_shards = IdSelection.parse(filter_options.shards).included
    if included_shards:
        await _warn_about_unknown_shards(output, api, sorted(included_shards))
    return {"nodes": nodes, "types": filter_options.types, "shards": filter_options.shards}


def _warn_about_partial_exclusion(output: Output, option: str, words: Sequence[str]) -> None:
    """Warn about a list such as ``not:1,2``. It is valid, but reads as if it left out both."""
    included = ",".join(word for word in words if not word.startswith(ID_EXCLUSION))
    # In ``not:2,1,2``, the exclusion has an effect, so the list is meant as it is.
    narrows_included = any(ID_EXCLUSION + word in words for word in words)
    if included and words[0].startswith(ID_EXCLUSION) and not narrows_included:
        exclusions = ",".join(ID_EXCLUSION + word.removeprefix(ID_EXCLUSION) for word in words)
        output.print_warning(f"{option}: this selects only {included}; to leave out the whole list, use {exclusions}")


async def _warn_about_unknown_shards(output: Output, api: Api, shards: Sequence[int]) -> None:
    # Only the statuses of the shards are needed. Events of the type ``Shard`` are rare, so the answer is small.
    state = await api.state(types=("shard",), shards=shards)
    unknown = set(shards) - {status["shard"] for status in state["shards"]}
    if unknown:
        numbers = ", ".join(map(str, sorted(unknown)))
        output.print_warning(f"--shards: the daemon knows no shard {numbers}")


async def _resolve_nodes(output: Output, api: Api, words: Sequence[str]) -> list[int | str]:
    """Return the numbers of the nodes that a user has typed."""
    try:
        names = await read_node_names(api)
    except DaemonError as error:
        numbers = [_parse_id(_NUMBERED_NODE, typed.removeprefix(ID_EXCLUSION)) for typed in words]
        if not error.is_refusal or None in numbers:
            raise
        # Numbers need no names, which a proxy may refuse.
        return [_keep_exclusion(typed, number or 0) for typed, number in zip(words, numbers, strict=True)]
    labels = distinct_labels(names, await read_labels(api))
    nodes = []
    for typed in words:
        word = typed.removeprefix(ID_EXCLUSION)
        matches = _matching_nodes(word, names, labels)
        if not matches:
            raise click.UsageError(_unknown_node_text(word, names, labels) + _exclusion_hint(word))
        # An unknown number is only worth a warning, because its node can connect later.
        if any(node not in labels for node in matches):
            output.print_warning(_unknown_node_text(word, names, labels))
        nodes += [_keep_exclusion(typed, node) for node in matches]
    return nodes


async def select_nodes(api: Api, words: Sequence[str], names: Mapping[int, str]) -> list[int | str]:
    """Return what ``--nodes`` selects among nodes with these names. A word that means no node is left out."""
    labels = distinct_labels(names, await read_labels(api))
    return [
        _keep_exclusion(typed, node)
        for typed in words
        for node in _matching_nodes(typed.removeprefix(ID_EXCLUSION), names, labels)
    ]


def _matching_nodes(word: str, names: Mapping[int, str], labels: Mapping[int, str]) -> list[int]:
    """Return the nodes that a word means. The first of these readings that fits is used:

    1. The word is only digits, and a known node has this number.
    2. The word is a name or a label. It means each node that has it, such as a forgotten one and its replacement.
    3. The word is a name or a label with a number, such as ``db#2``. It means only that node.
    4. The word is a number such as ``2`` or ``node 2``, whether or not such a node is known.
    """
    number = _parse_id(_NUMBERED_NODE, word)
    by_number = [] if number is None else [number]
    if word.isdigit() and number in labels:
        return by_number
    name, _, suffix = word.rpartition("#")
    by_name_and_number = [node for node in _namesakes(name, names, labels) if str(node) == suffix]
    return _namesakes(word, names, labels) or by_name_and_number or by_number


def _namesakes(word: str, names: Mapping[int, str], labels: Mapping[int, str]) -> list[int]:
    """Return the nodes that have a word as their name or label, and the others with the names of these."""
    plain_labels = {node: label.removesuffix(f"#{node}") for node, label in labels.items()}
    called = {*_nodes_called(word, plain_labels), *_nodes_called(word, names)}
    # A label can be a short form of the name, and a forgotten node has none.
    full_names = {names[node] for node in called if names.get(node)}
    return sorted(called.union(node for node, name in names.items() if name in full_names))


def _nodes_called(word: str, names: Mapping[int, str]) -> list[int]:
    wanted = _normalize(word)
    return [node for node, name in names.items() if name and _normalize(name) == wanted]


def _normalize(name: str) -> str:
    """Return a name for comparisons: ``node 2``, ``Node-2`` and ``2`` are the same."""
    name = without_isolates(name).lower()
    match = _NUMBERED_NODE.fullmatch(name)
    return match[1] if match else name


def _unknown_node_text(word: str, names: Mapping[int, str], labels: Mapping[int, str]) -> str:
    text = f"--nodes: the daemon knows no node {word!r}"
    in_order = sorted_nodes(labels, names)
    known = [labels[node] for node in in_order]
    if known:
        text += "; it has " + ", ".join(known[:_MAX_LISTED_NODES])
    if len(known) > _MAX_LISTED_NODES:
        text += ", ..."
    return text

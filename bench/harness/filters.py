"""Filters of clients, and the rules for the events that pass them.

This module implements ``docs/reference/websocket.md``, "Filters", again, event by event and without optimisation. The
daemon's filters are compared with it, so it imports nothing from ``vizd``.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice
from random import Random
from urllib.parse import urlencode

import msgspec
from msgspec import UNSET, UnsetType

__all__ = ["SUMMARY_NAMES", "Asked", "Event", "asked_by", "facet_of", "passes"]

SUMMARY_NAMES = {
    "Wal": "wal_count",
    "Compaction": "compaction_count",
    "Lsm": "lsm_count",
    "Raft": "raft_count",
    "Swim": "swim_count",
    "Shard": "shard_count",
    "Cache": "cache_count",
    "SlotHeat": "heat_count",
    "Requests": "requests_count",
    "Watch": "watch_count",
}
"""The key of a batch's summary for each event type."""


class _Kind(msgspec.Struct):
    kind: str
    node: int | UnsetType = UNSET
    voter: int | UnsetType = msgspec.field(default=UNSET, name="from")


class _Data(msgspec.Struct):
    node: int | UnsetType = UNSET
    shard: int | UnsetType = UNSET
    kind: _Kind | str | UnsetType = UNSET


class _Typed(msgspec.Struct):
    type: str
    data: _Data


class Event(msgspec.Struct):
    """The parts of an event's JSON that the filter rules use. Other parts are not decoded.

    :ivar node: the publishing node. :ivar shard: the owner shard.
    """

    ts: int
    node: int
    event: _Typed
    shard: int | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class Asked:
    """The subscription of one client.

    :ivar types: event types as the client writes them.
    :ivar by_message: whether the client sends its filter in a ``filter`` message instead of the query.
    """

    name: str
    types: tuple[str, ...] = ()
    nodes: tuple[int, ...] = ()
    shards: tuple[int, ...] = ()
    is_json: bool = True
    by_message: bool = False

    @property
    def is_open(self) -> bool:
        """Whether the client requests all events."""
        return not (self.types or self.nodes or self.shards)

    @property
    def query(self) -> str:
        """The query of its URL. It has no state, because the test would count events of the state twice."""
        parameters = {"state": "false", "json": str(self.is_json).lower()}
        if not self.by_message:
            axes = {"types": self.types, "nodes": self.nodes, "shards": self.shards}
            parameters |= {axis: ",".join(map(str, values)) for axis, values in axes.items() if values}
        return urlencode(parameters, safe=",")

    @property
    def described(self) -> str:
        """The subscription as text."""
        axes = {"types": self.types, "nodes": self.nodes, "shards": self.shards}
        text = " ".join(f"{axis}={','.join(map(str, values))}" for axis, values in axes.items() if values)
        return f"{text or 'everything'} as {'JSON' if self.is_json else 'MessagePack'}"


Facet = tuple[str, frozenset[int], int | None]


def facet_of(event: Event) -> Facet:
    """Return the type, nodes and shard by which a filter selects the event.

    The subject node of a Raft event is the leader or the voter. A ``LeaderElected`` also matches its publishing node.
    An event without a subject node matches its publishing node.
    """
    name, data = event.event.type, event.event.data
    kind = data.kind if isinstance(data.kind, _Kind) else None
    subject = data.node
    if name == "Raft" and kind is not None:
        subject = kind.node if kind.voter is UNSET else kind.voter
    nodes = {event.node if subject is UNSET else subject}
    if name == "Raft" and kind is not None and kind.kind == "LeaderElected":
        nodes.add(event.node)
    shard = data.shard if name in ("Raft", "Shard") else event.shard
    return name, frozenset(nodes), None if shard is UNSET else shard


def passes(facet: Facet, asked: Asked) -> bool:
    """Return whether a client with this subscription receives events with this facet."""
    name, nodes, shard = facet
    types = {"slotheat" if each.lower() == "heat" else each.lower() for each in asked.types}
    if types and name.lower() not in types:
        return False
    if asked.nodes and not nodes & set(asked.nodes):
        return False
    return not asked.shards or shard is None or shard in asked.shards


_FIRST = (
    Asked("everything"),
    Asked("everything-packed", is_json=False),
    Asked("membership", types=("raft", "swim")),
    Asked("membership-packed", types=("Raft", "SWIM"), is_json=False, by_message=True),
    Asked("lsm", types=("lsm",)),
    Asked("compaction", types=("compaction",), is_json=False),
    Asked("slotheat", types=("slotheat",), by_message=True),
    Asked("heat", types=("Heat",), is_json=False),
    Asked("shard", types=("shard",)),
    Asked("wal", types=("Wal",), is_json=False, by_message=True),
    Asked("cache", types=("cache",)),
    Asked("node-1", nodes=(1,), by_message=True),
    Asked("nodes-2-3", nodes=(2, 3), is_json=False),
    Asked("shard-0", shards=(0,)),
    Asked("shards-5-7", shards=(5, 6, 7), is_json=False, by_message=True),
    Asked("node-4-of-shards", nodes=(4,), shards=(1, 2)),
    Asked("engine-of-node-5", types=("wal", "lsm"), nodes=(5,), is_json=False),
    Asked("raft-of-node-1", types=("raft",), nodes=(1,), by_message=True),
    Asked("moves-of-shard-3", types=("compaction", "shard"), shards=(3,), is_json=False),
    Asked("three-axes", types=("raft", "swim", "shard", "cache"), nodes=(2,), shards=(0, 1, 2), by_message=True),
)


def asked_by(clients: int, nodes: int, shards: int, seed: int) -> list[Asked]:
    """Return the subscriptions of ``clients`` clients. The first two request all events, the first of them in JSON.

    :param nodes: number of nodes, which are numbered from 1.
    :param shards: number of shards, which are numbered from 0.
    :param seed: seed of the filters after the 20th.
    """
    return list(islice(_readers(nodes, shards, Random(seed)), clients))


def _readers(nodes: int, shards: int, rng: Random) -> Iterator[Asked]:
    yield from _FIRST
    number = len(_FIRST)
    while True:
        number += 1
        yield Asked(
            f"random-{number}",
            types=tuple(rng.sample(list(SUMMARY_NAMES), rng.randint(0, 3))),
            nodes=tuple(rng.sample(range(1, nodes + 1), rng.randint(0, min(2, nodes)))),
            shards=tuple(rng.sample(range(shards), rng.randint(1, min(4, shards)))),
            is_json=rng.random() < 0.5,
            by_message=rng.random() < 0.5,
        )

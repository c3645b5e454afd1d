"""Apply a filter to the JSON of single events: slow, and simple to check."""

import json
from collections.abc import Collection
from typing import Any

from hypothesis import strategies as st

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.folds.state_model import ENGINES
from vizd.events.catalogue import KINDS, OWNER_SHARD


def passes(
    event: dict[str, Any], types: Collection[str], nodes: Collection[int | str], shards: Collection[int | str]
) -> bool:
    """Return whether an event passes, by the rules in ``docs/reference/websocket.md``, "Filters"."""
    data = event["event"]["data"]
    shard = data["shard"] if event["event"]["type"] in ("Raft", "Shard") else event.get("shard")
    return (
        _list_passes([each.lower() for each in types], "-", _names(event))
        and _list_passes(nodes, "not:", _nodes(event))
        and (shard is None or _list_passes(shards, "not:", {shard}))
    )


def _list_passes(items: Collection[int | str], exclusion: str, values: Collection[int | str]) -> bool:
    texts = [str(each) for each in items]
    included = [each for each in texts if not each.startswith(exclusion)]
    is_excluded = any(f"{exclusion}{value}" in texts for value in values)
    return not is_excluded and (not included or any(str(value) in included for value in values))


def _names(event: dict[str, Any]) -> set[str]:
    """Return the names by which a filter can select an event, in lower case."""
    name, kind = event["event"]["type"], event["event"]["data"].get("kind")
    names = {name, "heat"} if name == "SlotHeat" else {name}
    if kind is not None:
        names.add(f"{name}.{kind if isinstance(kind, str) else kind['kind']}")
    return {each.lower() for each in names}


def _nodes(event: dict[str, Any]) -> set[int]:
    name, data, publisher = event["event"]["type"], event["event"]["data"], event["node"]
    if name == "Raft":
        kind = data["kind"]
        if kind["kind"] == "LeaderElected":
            return {kind["node"], publisher}
        return {kind.get("from", publisher)}
    if name in ENGINES or name == "Watch":  # As engines, it has the shard beside its data.
        return {data["node"] or publisher}
    return {data.get("node", publisher)}


def expected(events: Collection[WindowEvent], **limits: Collection[Any]) -> list[bytes]:
    """Return the fragments that pass, in order."""
    return [text for _, text in events if passes(json.loads(text), **limits)]


def _pool() -> list[WindowEvent]:
    """Return events of each kind, with so few nodes and shards that filters match some of them."""
    pool = []
    for number, kind in enumerate(KINDS):
        for at in range(6):
            names = {each.name for each in (*kind.type.fields, *kind.fields)}
            values: dict[str, Any] = {name: (at + number) % 4 for name in ("node", "from", "shard") if name in names}
            owner = at % 3 if kind.type.shard == OWNER_SHARD and at % 2 else None
            pool.append(window_event(str(kind), publisher=at % 3 + 1, owner=owner, ts=number * 10 + at + 1, **values))
    return pool


POOL = _pool()
EVENTS = st.lists(st.sampled_from(POOL), max_size=20)
"""Events of a window."""

_NAMES = {each.type.name for each in KINDS} | set(map(str, KINDS)) | {"heat", "RAFT", "slotheat", "wAl", "lsm.l0stall"}
TYPE_ITEMS = [sign + name for sign in ("", "-") for name in sorted(_NAMES)]
ID_ITEMS = [*range(6), "not:0", "not:1", "not:2"]
TYPES = st.lists(st.sampled_from(TYPE_ITEMS))
LIMITS = st.fixed_dictionaries({
    "types": st.just([]) | TYPES,
    "nodes": st.lists(st.sampled_from(ID_ITEMS), max_size=3),
    "shards": st.lists(st.sampled_from(ID_ITEMS), max_size=3),
})  # fmt: skip

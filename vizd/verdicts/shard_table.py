"""The table of shards: each status with its elections, and with what the storage of its replicas has reported.

It is computed from windows of the log, and only on request.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import msgspec

from vizd.eventlog.window import Window
from vizd.events.facet import Facet
from vizd.state.timeline.fsync_tally import duration_slice
from vizd.verdicts.status import FORGOTTEN, TALKING, NodeStatus, ShardStatus, Statuses, is_new_election, status_fields

__all__ = ["ShardStorage", "ShardTable"]

ELECTIONS_MS = 3_600_000
_STORAGE_TYPES = ("Wal", "Compaction", "Lsm", "SlotHeat")


@dataclass(slots=True)
class _Replica:
    fsyncs_ms: list[int] = field(default_factory=list)
    stalls: int = 0
    pressure: float | None = None
    heat: float | None = None

    def fields(self) -> dict[str, Any]:
        self.fsyncs_ms.sort()
        p99_ms = self.fsyncs_ms[-(-len(self.fsyncs_ms) * 99 // 100) - 1] if self.fsyncs_ms else None
        return {"fsync_p99_ms": p99_ms, "stalls": self.stalls, "pressure": self.pressure, "heat": self.heat}


def _highest(values: Iterable[Any]) -> Any:
    return max((each for each in values if each is not None), default=None)


class ShardStorage:
    """The storage events of a time span, by shard and node."""

    def __init__(self, from_ms: int, to_ms: int) -> None:
        self.from_ms, self.to_ms = from_ms, to_ms
        self.replicas: dict[int, dict[int, _Replica]] = {}
        self._uses: dict[Facet, tuple[str, _Replica, slice]] = {}

    def add_window(self, window: Window) -> None:
        """Add the events of a window. Only those with a heat or a write pressure are parsed."""
        for facet, fragment in zip(window.facets, window.fragments, strict=True):
            kind, replica, duration = self._uses.get(facet) or self._add_facet(facet)
            if kind == "Fsync":
                replica.fsyncs_ms.append(int(fragment[duration].rpartition(b":")[2]))
            elif kind == "L0Stall":
                replica.stalls += 1
            elif kind == "SlotHeat":
                replica.heat = _highest((replica.heat, _data(fragment)["heat"]))
            elif kind == "WritePressureUpdate":
                replica.pressure = _highest((replica.pressure, _data(fragment)["kind"]["ratio"]))

    def _add_facet(self, facet: Facet) -> tuple[str, _Replica, slice]:
        kind, replica = "", _Replica()
        if facet.shard is not None and facet.kind.type.name in _STORAGE_TYPES:
            kind = facet.kind.name or facet.kind.type.name
            replica = self.replicas.setdefault(facet.shard, {}).setdefault(facet.nodes[0], replica)
        use = self._uses[facet] = kind, replica, duration_slice(facet)
        return use


def _data(fragment: bytes) -> Any:
    return msgspec.json.decode(fragment)["event"]["data"]


class ShardTable:
    """The statuses at one time, and the elections before it.

    :ivar elections_from_ms: an hour earlier, or the time since which all changes of the statuses are kept.
    """

    def __init__(self, statuses: Statuses, oldest_ms: int, at_ms: int) -> None:
        """
        :param oldest_ms: when the log begins.
        """
        dropped_ms = (each.changed_ms for each in statuses.stored_statuses()[0])
        self.elections_from_ms = min(at_ms, max(at_ms - ELECTIONS_MS, oldest_ms, *dropped_ms))
        self._nodes: dict[int, NodeStatus] = {}
        self._shards: dict[int, ShardStatus] = {}
        self._elections = Counter[int]()
        known, changes = statuses.between(self.elections_from_ms, at_ms)
        for status in known + changes:
            if isinstance(status, NodeStatus):
                self._nodes[status.node] = status
                continue
            before = self._shards.pop(status.shard, None)
            if status.state != FORGOTTEN:
                self._shards[status.shard] = status
            if before is not None and is_new_election(status, before):
                self._elections[status.shard] += 1

    def rows(self, storage: ShardStorage, only: Collection[int] = ()) -> Iterator[dict[str, Any]]:
        """Yield the items of ``/api/shards``, in the order of the shards.

        :param only: the numbers of the shards; empty: all.
        """
        for shard in sorted(self._shards.keys() & only if only else self._shards):
            status, measured = self._shards[shard], storage.replicas.get(shard, {})
            replicas = [self._replica_fields(node, measured) for node in status.replicas]
            stalls = [each["stalls"] for each in replicas if each["stalls"] is not None]
            yield status_fields(status) | {
                "elections": self._elections[shard],
                "fsync_p99_ms": _highest(each["fsync_p99_ms"] for each in replicas),
                "stalls": sum(stalls) if stalls else None,
                "heat": _highest(each["heat"] for each in replicas),
                "replicas": replicas,
            }

    def _replica_fields(self, node: int, measured: Mapping[int, _Replica]) -> dict[str, Any]:
        fields = {"node": node, **measured.get(node, _Replica()).fields()}
        status = self._nodes.get(node)
        would_report = status is not None and status.stream == TALKING and not status.watched
        return fields if node in measured or would_report else fields | {"stalls": None}

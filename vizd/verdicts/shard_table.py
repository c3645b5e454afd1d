"""The rows of ``/api/shards``: each status with its elections, and with what the storage of its replicas has reported.

They are computed only on request: ``ShardTable`` from the history of the statuses, and ``ShardStorage`` from the
windows of the log.
"""

import math
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import msgspec

from vizd.eventlog.window import Window
from vizd.events.facet import Facet
from vizd.state.timeline.fsync_tally import duration_slice
from vizd.verdicts.status import FORGOTTEN, TALKING, NodeStatus, ShardStatus, Statuses, is_new_election, status_fields

__all__ = ["ShardStorage", "ShardTable"]

ELECTIONS_MS = 3_600_000
"""The elections of a shard are counted over this time: the last hour."""
_STORAGE_TYPES = ("Wal", "Compaction", "Lsm", "SlotHeat")


@dataclass(slots=True)
class _Replica:
    """The storage events of one shard on one node. ``pressure`` and ``heat`` are the highest reported values."""

    fsyncs_ms: list[int] = field(default_factory=list)
    stalls: int = 0
    pressure: float | None = None
    heat: float | None = None

    def fields(self) -> dict[str, Any]:
        """Return the measurements as a row has them."""
        return {"fsync_p99_ms": self._p99_ms(), "stalls": self.stalls, "pressure": self.pressure, "heat": self.heat}

    def _p99_ms(self) -> int | None:
        if not self.fsyncs_ms:
            return None
        durations_ms = sorted(self.fsyncs_ms)
        rank = math.ceil(len(durations_ms) * 99 / 100)
        return durations_ms[rank - 1]


class _Target(NamedTuple):
    """How the events with one facet are counted. A facet is the kind, the nodes and the shard that many events share.

    :ivar kind: the name of their kind; empty if they are not about the storage of a shard, and are ignored.
    :ivar replica: where they are counted.
    :ivar duration: for fsyncs, the part of their JSON that ends with the duration.
    """

    kind: str
    replica: _Replica
    duration: slice


def _highest(values: Iterable[Any]) -> Any:
    """Return the highest of the values that are not ``None``; ``None`` if there is none."""
    return max((value for value in values if value is not None), default=None)


class ShardStorage:
    """The storage events of a time span.

    :ivar replicas: by shard, then by node.
    """

    def __init__(self, from_ms: int, to_ms: int) -> None:
        self.from_ms = from_ms
        self.to_ms = to_ms
        self.replicas: dict[int, dict[int, _Replica]] = {}
        self._targets: dict[Facet, _Target] = {}

    def add_window(self, window: Window) -> None:
        """Add the events of a window. Only those with a heat or a write pressure are parsed."""
        for facet, fragment in zip(window.facets, window.fragments, strict=True):
            kind, replica, duration = self._targets.get(facet) or self._add_target(facet)
            if kind == "Fsync":
                # Most events are fsyncs, so their JSON is not parsed. The duration is the number after the last colon.
                _, _, digits = fragment[duration].rpartition(b":")
                replica.fsyncs_ms.append(int(digits))
            elif kind == "L0Stall":
                replica.stalls += 1
            elif kind == "SlotHeat":
                replica.heat = _highest((replica.heat, _data(fragment)["heat"]))
            elif kind == "WritePressureUpdate":
                replica.pressure = _highest((replica.pressure, _data(fragment)["kind"]["ratio"]))

    def _add_target(self, facet: Facet) -> _Target:
        kind = ""
        replica = _Replica()
        if facet.shard is not None and facet.kind.type.name in _STORAGE_TYPES:
            # The only kind of SlotHeat has no name of its own.
            kind = facet.kind.name or facet.kind.type.name
            replicas = self.replicas.setdefault(facet.shard, {})
            replica = replicas.setdefault(facet.nodes[0], replica)
        target = self._targets[facet] = _Target(kind, replica, duration_slice(facet))
        return target


def _data(fragment: bytes) -> Any:
    return msgspec.json.decode(fragment)["event"]["data"]


class ShardTable:
    """The statuses at one time, and the elections before it.

    :ivar elections_from_ms: since when elections are counted: for ``ELECTIONS_MS``, or as far back as they are known.
    """

    def __init__(self, statuses: Statuses, oldest_ms: int, at_ms: int) -> None:
        """
        :param oldest_ms: when the log starts.
        :param at_ms: the time of the table.
        """
        # Only a limited number of changes is kept. Of the earlier ones, the last status of each subject is left.
        dropped, _ = statuses.stored_statuses()
        last_dropped_ms = max((status.changed_ms for status in dropped), default=oldest_ms)
        from_ms = max(at_ms - ELECTIONS_MS, oldest_ms, last_dropped_ms)
        self.elections_from_ms = min(from_ms, at_ms)
        self._nodes: dict[int, NodeStatus] = {}
        self._shards: dict[int, ShardStatus] = {}
        self._elections = Counter[int]()
        known, changes = statuses.between(self.elections_from_ms, at_ms)
        for status in known + changes:
            if isinstance(status, NodeStatus):
                self._nodes[status.node] = status
            else:
                self._add_shard_status(status)

    def _add_shard_status(self, status: ShardStatus) -> None:
        before = self._shards.pop(status.shard, None)
        if status.state != FORGOTTEN:
            self._shards[status.shard] = status
        if before is not None and is_new_election(status, before):
            self._elections[status.shard] += 1

    def rows(self, storage: ShardStorage, only: Collection[int] = ()) -> Iterator[dict[str, Any]]:
        """Yield the items of ``/api/shards``, in the order of the shards.

        :param only: the numbers of the shards; empty: all.
        """
        shards = set(self._shards)
        if only:
            shards.intersection_update(only)
        for shard in sorted(shards):
            yield self._row(self._shards[shard], storage.replicas.get(shard, {}))

    def _row(self, status: ShardStatus, measured: Mapping[int, _Replica]) -> dict[str, Any]:
        replicas = [self._replica_fields(node, measured) for node in status.replicas]
        known_stalls = [replica["stalls"] for replica in replicas if replica["stalls"] is not None]
        stalls = sum(known_stalls) if known_stalls else None
        return status_fields(status) | {
            "elections": self._elections[status.shard],
            "fsync_p99_ms": _highest(replica["fsync_p99_ms"] for replica in replicas),
            "stalls": stalls,
            "heat": _highest(replica["heat"] for replica in replicas),
            "replicas": replicas,
        }

    def _replica_fields(self, node: int, measured: Mapping[int, _Replica]) -> dict[str, Any]:
        replica = measured.get(node, _Replica())
        fields = {"node": node, **replica.fields()}
        status = self._nodes.get(node)
        would_report = status is not None and status.stream == TALKING and not status.watched
        # The lack of events means "no stalls" only if the node would have reported them.
        if node not in measured and not would_report:
            fields["stalls"] = None
        return fields

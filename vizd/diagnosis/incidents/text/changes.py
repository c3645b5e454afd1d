"""Ranks the measurements that have changed in an incident, and puts them into words: "fsync p99: 5 → 190 ms".

The size of a change is the factor by which its value has risen or fallen. So changes in different units can be
compared, and an incident shows only the largest ones. ``measurements`` reads the values.
"""

from collections.abc import Iterable, Sequence
from math import log2
from typing import NamedTuple

from msgspec.structs import replace

from vizd.diagnosis.incidents.incident import Change
from vizd.diagnosis.incidents.tracking.record import Measured
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.members import UNSEEN

__all__ = [
    "ELECTIONS",
    "FAILURES",
    "FSYNC",
    "LATENCY",
    "PRESSURE",
    "REQUESTS",
    "SHARDS_LED",
    "count_led_shards",
    "current_changes",
    "describe_change",
    "has_changed_by",
    "largest_changes",
]

_MAX_CHANGES = 3
"""An incident shows at most this many changes, so that they can be read at a glance."""
_LEAST_FACTOR = 1.4
"""A value must have changed by this factor to be shown."""

# The measures, with the names that clients receive.
FSYNC = "fsync_p99_ms"
PRESSURE = "write_pressure_percent"
REQUESTS = "successful_requests_per_s"
FAILURES = "failed_requests_percent"
LATENCY = "request_mean_ms"
SHARDS_LED = "shards_led"
ELECTIONS = "elections_per_minute"


class _Measure(NamedTuple):
    """How the changes of a measure are described and compared.

    :ivar noise: is added to both values before they are compared, so that changes of small values do not count.
    """

    template: str
    noise: int


_MEASURES = {
    FSYNC: _Measure("fsync p99 of {node}: {before:,.0f} → {now:,.0f} ms", noise=100),
    PRESSURE: _Measure("write pressure of {node}: {before:,.0f} → {now:,.0f} %", noise=30),
    REQUESTS: _Measure("successful requests of {node}: {before:,.0f} → {now:,.0f} a second", noise=10),
    FAILURES: _Measure("failed requests of {node}: {before:,.0f} → {now:,.0f} %", noise=10),
    LATENCY: _Measure("mean request time of {node}: {before:,.0f} → {now:,.0f} ms", noise=100),
    SHARDS_LED: _Measure("shards led by {node}: {before:,.0f} → {now:,.0f}", noise=4),
    ELECTIONS: _Measure("elections: {before:,.0f} → {now:,.0f} a minute", noise=4),
}


def largest_changes(changes: Sequence[Measured]) -> list[Measured]:
    """Return the largest changes, at most one for each measure and node. Small ones are left out."""
    largest: dict[tuple[str, int | None], Measured] = {}
    for change in sorted(changes, key=_size, reverse=True):
        if has_changed_by(change, _LEAST_FACTOR):
            largest.setdefault((change.measure, change.node), change)
    return list(largest.values())[:_MAX_CHANGES]


def current_changes(changes: Iterable[Measured], cluster: Cluster) -> list[Measured]:
    """Return the changes with the present numbers of led shards, which clients show beside other counts."""
    current = []
    for change in changes:
        if change.measure != SHARDS_LED:
            current.append(change)
        elif (led := count_led_shards(cluster, change.node)) is not None:
            current.append(replace(change, now=led))
    return largest_changes(current)


def count_led_shards(cluster: Cluster, node: int | None) -> int | None:
    """Return how many shards a node leads; ``None`` if that is not known, because it sends no data and may run."""
    if node is None or cluster.members.liveness(node) == UNSEEN:
        return None
    return cluster.statuses.shards_by_leader[node]


def describe_change(measured: Measured, labels: Labels) -> Change:
    """Return a change as clients receive it."""
    label = "" if measured.node is None else labels[measured.node]
    text = _MEASURES[measured.measure].template.format(node=label, before=measured.before, now=measured.now)
    return Change(measured.measure, measured.node, measured.before, measured.now, text)


def has_changed_by(change: Measured, factor: float) -> bool:
    """Return whether a value has risen or fallen by at least this factor, beyond the noise of its measure."""
    return _size(change) >= log2(factor)


def _size(change: Measured) -> float:
    """Return how many times the value has doubled or halved, after the noise of its measure is added."""
    noise = _MEASURES[change.measure].noise
    return abs(log2((change.now + noise) / (change.before + noise)))

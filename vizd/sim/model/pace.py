"""How often things happen in a simulated cluster.

Rare events, such as elections, are a little more frequent than in a real cluster, so that viewers see them. If they
would be too large a part of the requested rate, the intervals between them grow. Readings make up the rest of the rate.
"""

from dataclasses import dataclass

__all__ = ["Pace"]

_CYCLE_EVENTS = 18
"""The approximate number of events of a memtable flush and the compaction that follows."""
_ELECTION_EVENTS = 5
_MOVE_EVENTS = 4


@dataclass(frozen=True, slots=True)
class Pace:
    """Average times between two occurrences in the whole cluster, in milliseconds.

    :ivar cycle_ms: flushes, each with the compaction that follows.
    :ivar election_ms: elections; the shortest time between two.
    :ivar transfer_ms: leadership transfers that only balance the load.
    :ivar move_ms: shard moves.
    :ivar disturbance_ms: nodes that are suspected, die or leave.
    :ivar pressure_ms: increases of the write pressure of an engine.
    :ivar heat_ms: changes of a hot slot.
    :ivar stall_ms: L0 stall events of an engine that is stalled.
    """

    cycle_ms: float
    election_ms: float
    transfer_ms: float
    move_ms: float
    disturbance_ms: float
    pressure_ms: float
    heat_ms: float
    stall_ms: float

    @classmethod
    def for_cluster(cls, engines: int, shards: int, rate: int) -> "Pace":
        """Return the pace for a cluster.

        :param engines: number of replicas of all shards.
        :param shards: number of shards.
        :param rate: events per second of the whole cluster.
        """

        def taking(share: float, events: int) -> float:
            """Return the interval in ms at which things of ``events`` events each use ``share`` of the rate."""
            return events * 1000 / (share * rate)

        return cls(
            cycle_ms=max(30_000 / engines, taking(0.25, _CYCLE_EVENTS)),
            election_ms=max(20, taking(0.15, _ELECTION_EVENTS)),
            transfer_ms=max(20_000, taking(0.05, _ELECTION_EVENTS)),
            move_ms=max(20_000, taking(0.05, _MOVE_EVENTS)),
            disturbance_ms=40_000,
            pressure_ms=25_000,
            heat_ms=max(2_000 / shards, 10),
            stall_ms=max(1, taking(0.1, 1)),
        )

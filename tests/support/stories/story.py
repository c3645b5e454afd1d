"""What happens to a cluster and to its daemon. Times are seconds since the start of the story."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple

LOOP_CRASH_S = 1.5
"""A node in a restart loop is down for this time after each crash."""
OVERLAP_S = 3
"""In a takeover, the new process is refused for this time before the old one ends."""
TAKEOVER_S = 9
"""After this time, the new process of a takeover has joined the cluster."""
SLOW_FLUSH_S = 100
"""Longer than any flush of a simulated engine may take."""
FLUSHES_APART_S = 14
REMINDER_S = 30
"""The time between reminders in a story with an operator on call."""


class Kind(StrEnum):
    CRASH = "crash"
    FREEZE = "freeze"
    HANGING_DISK = "hanging disk"
    SLOW_DISK = "slow disk"
    SLOW_FLUSHES = "slow flushes"
    STALL = "stall"
    LOST_WRITE = "lost write"
    PARTITION = "partition"
    LEAVE = "leave"
    RESTART_LOOP = "restart loop"
    REPLACEMENT = "replacement"
    """The process ends, and a later one has a new name."""
    TAKEOVER = "takeover"
    """A replacement whose new process starts while the old one still runs."""


OF_PROCESS = frozenset({Kind.CRASH, Kind.FREEZE, Kind.LEAVE, Kind.RESTART_LOOP, Kind.REPLACEMENT, Kind.TAKEOVER})
"""The faults that stop the process of a node."""


class Span(NamedTuple):
    from_s: float
    to_s: float

    def has(self, at_s: float) -> bool:
        return self.from_s <= at_s < self.to_s

    def overlaps(self, from_s: float, to_s: float) -> bool:
        return self.from_s <= to_s and from_s <= self.to_s

    @property
    def length_s(self) -> float:
        return self.to_s - self.from_s


@dataclass(frozen=True)
class Fault:
    """One fault, which strikes its nodes at the same instant.

    :ivar repairs_s: when each of its nodes is repaired. The nodes of a partition are one of its sides.
    :ivar amount: of a stall, the writes that end in a second; of a restart loop, the seconds between two crashes.
    :ivar is_forgotten: of a takeover, whether its repair is that an operator forgets the old name.
    """

    kind: Kind
    at_s: float
    repairs_s: Mapping[int, float]
    amount: int = 0
    is_forgotten: bool = False

    @property
    def nodes(self) -> frozenset[int]:
        return frozenset(self.repairs_s)

    @property
    def span(self) -> Span:
        """From its start to its last repair."""
        return Span(self.at_s, max(self.repairs_s.values()))

    def spans_without_process(self, node: int) -> list[Span]:
        """Return when the process that this node had before the fault is frozen or gone."""
        if self.kind not in OF_PROCESS or node not in self.nodes:
            return []
        if self.kind is Kind.RESTART_LOOP:
            count = int((self.span.length_s - LOOP_CRASH_S) // self.amount) + 1
            crashes_s = (self.at_s + index * self.amount for index in range(count))
            return [Span(at_s, at_s + LOOP_CRASH_S) for at_s in crashes_s]
        overlap_s = OVERLAP_S if self.kind is Kind.TAKEOVER else 0
        return [Span(self.at_s + overlap_s, self.repairs_s[node])]


class Silence(NamedTuple):
    """Each has another owner.

    :ivar nodes: empty: the whole cluster.
    :ivar is_planned: it is requested at the start of the story.
    :ivar is_cut_short: it is requested for longer, and an operator ends it.
    """

    span: Span
    nodes: frozenset[int] = frozenset()
    is_planned: bool = False
    is_cut_short: bool = False


class OnCall(NamedTuple):
    """An operator who acknowledges each page after some time. The daemon then sends reminders, too."""

    after_s: float
    for_s: float


@dataclass(frozen=True)
class Story:
    """
    :ivar downtimes: when the daemon does not run.
    :ivar idle: when no client writes.
    :ivar has_seeds: a node that starts reports the nodes that are missing then.
    """

    seed: int
    nodes: int
    faults: tuple[Fault, ...]
    silences: tuple[Silence, ...] = ()
    downtimes: tuple[Span, ...] = ()
    idle: tuple[Span, ...] = ()
    has_swim: bool = True
    has_seeds: bool = False
    on_call: OnCall | None = None

    @property
    def shards(self) -> int:
        return max(6, self.nodes)

    @property
    def last_change_s(self) -> float:
        """When all is repaired, the daemon runs, the clients write, and no silence is left."""
        spans = [*(each.span for each in (*self.faults, *self.silences)), *self.downtimes, *self.idle]
        return max((span.to_s for span in spans), default=0)

    def is_silenced(self, at_s: float, nodes: frozenset[int] = frozenset()) -> bool:
        """Return whether the whole cluster is silenced, or else each of some nodes."""
        active = [silence.nodes for silence in self.silences if silence.span.has(at_s)]
        return frozenset() in active or (bool(nodes) and nodes <= frozenset().union(*active))

    def has_daemon(self, from_s: float, to_s: float) -> bool:
        """Return whether the daemon runs throughout this time."""
        return not any(downtime.overlaps(from_s, to_s) for downtime in self.downtimes)

    def has_clients(self, from_s: float, to_s: float) -> bool:
        """Return whether clients try to write throughout this time."""
        return not any(idle.overlaps(from_s, to_s) for idle in self.idle)

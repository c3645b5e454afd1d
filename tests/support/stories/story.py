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
RESPAWN_S = 1
"""A supervisor starts a process this time after the end of the previous one."""
TWIN_WAIT_S = 25
"""A twin is refused for this time before the real process dies."""
MOVED_S, WOKEN_S, SECOND_DEATH_S = 20, 30, 100
"""So long after the pause of its machine, a node starts elsewhere, its old process wakes up, and the new one dies."""
LINK_DOWN_S = 3
"""The real process can't reach the daemon for this time, in which a brief twin connects."""
SLOW_FLUSH_S = 100
"""Longer than any flush of a simulated engine may take."""
FLUSHES_APART_S = 14
REMINDER_S = 30
"""The time between reminders in a story with an operator on call."""


class Kind(StrEnum):
    CRASH = "crash"
    FREEZE = "freeze"
    HANGING_DISK = "hanging disk"
    FULL_DISK = "full disk"
    SLOW_DISK = "slow disk"
    SLOW_FLUSHES = "slow flushes"
    FAILED_FLUSH = "failed flush"
    STALL = "stall"
    LOST_WRITE = "lost write"
    PARTITION = "partition"
    LEAVE = "leave"
    RESTART_LOOP = "restart loop"
    REPLACEMENT = "replacement"
    """The process ends, and a later one has a new name."""
    TAKEOVER = "takeover"
    """A replacement whose new process starts while the old one still runs."""
    FAILING_START = "failing start"
    """A crash. Each new process connects to the daemon, and ends before it has joined the cluster."""
    HANGING_START = "hanging start"
    """A crash. The new process connects to the daemon, and does nothing else."""
    TWIN = "twin"
    """A process outside of the cluster waits for the number of a node, and gets it when that node crashes."""
    WOKEN_PROCESS = "woken process"
    """A paused process, which another one has replaced, wakes up and becomes a twin. The daemon must have restarted."""
    BRIEF_TWIN = "brief twin"
    """A twin connects for a moment, while a healthy node has lost its connection to the daemon."""


OF_START = frozenset({Kind.FAILING_START, Kind.HANGING_START})
OF_TWIN = frozenset({Kind.TWIN, Kind.WOKEN_PROCESS})
OF_PROCESS = frozenset(
    {Kind.CRASH, Kind.FREEZE, Kind.LEAVE, Kind.RESTART_LOOP, Kind.REPLACEMENT, Kind.TAKEOVER, *OF_START, *OF_TWIN}
)
"""The faults that stop the process of a node."""
OF_LOSS = frozenset({Kind.LOST_WRITE, Kind.FAILED_FLUSH})


class DaemonFault(StrEnum):
    """Why the daemon does not run."""

    RESTART = "stopped"
    KILL = "killed"
    """The next daemon starts from an older keyframe."""
    FREEZE = "frozen"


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
    :ivar amount: of a stall, the writes that end in a second; of a restart loop, the seconds between two crashes; of
        a failing start, the seconds for which each process runs; of a leave, those that the next start takes.
    :ivar is_forgotten: of a takeover, whether its repair is that an operator forgets the old name.
    :ivar has_other_name: of a twin, whether its name differs from that of the node.
    """

    kind: Kind
    at_s: float
    repairs_s: Mapping[int, float]
    amount: int = 0
    is_forgotten: bool = False
    has_other_name: bool = False

    @property
    def nodes(self) -> frozenset[int]:
        return frozenset(self.repairs_s)

    @property
    def span(self) -> Span:
        """From its start to its last repair."""
        return Span(self.at_s, max(self.repairs_s.values()))

    def spans_without_process(self, node: int) -> list[Span]:
        """Return when this node is down: its process is frozen, gone or in its start, or another has its number."""
        if self.kind not in OF_PROCESS or node not in self.nodes:
            return []
        if self.kind is Kind.RESTART_LOOP:
            count = int((self.span.length_s - LOOP_CRASH_S) // self.amount) + 1
            crashes_s = (self.at_s + index * self.amount for index in range(count))
            return [Span(at_s, at_s + LOOP_CRASH_S) for at_s in crashes_s]
        if self.kind is Kind.WOKEN_PROCESS:
            return [Span(self.at_s, self.at_s + MOVED_S), Span(self.at_s + SECOND_DEATH_S, self.repairs_s[node])]
        overlap_s = {Kind.TAKEOVER: OVERLAP_S, Kind.TWIN: TWIN_WAIT_S}.get(self.kind, 0)
        return [Span(self.at_s + overlap_s, self.repairs_s[node])]

    def spans_in_start(self, node: int) -> list[Span]:
        """Return when a new process of this node is connected to the daemon, and has not joined the cluster."""
        if node not in self.nodes:
            return []
        repair_s = self.repairs_s[node]
        if self.kind is Kind.LEAVE and self.amount:
            # It ends after the node is back, since this is the process that then works.
            return [Span(repair_s - self.amount, repair_s + 1)]
        if self.kind not in OF_START:
            return []
        runs_s = self.amount if self.kind is Kind.FAILING_START else repair_s - self.at_s - 2 * RESPAWN_S
        period_s = RESPAWN_S + runs_s
        count = int((repair_s - RESPAWN_S - self.at_s) // period_s)
        starts_s = (self.at_s + RESPAWN_S + index * period_s for index in range(count))
        return [Span(start_s, start_s + runs_s) for start_s in starts_s]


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
    :ivar swim_gives_up: as in NoriKV, a node never again probes one that it has confirmed as dead.
    :ivar failing_receivers: when a further receiver refuses each request, by its key.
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
    swim_gives_up: bool = False
    daemon_fault: DaemonFault = DaemonFault.RESTART
    failing_receivers: Mapping[str, Span] = frozendict()

    @property
    def shards(self) -> int:
        return max(6, self.nodes)

    @property
    def last_change_s(self) -> float:
        """When all is repaired, the daemon runs, the clients write, and no silence is left."""
        spans = [*(each.span for each in (*self.faults, *self.silences)), *self.downtimes, *self.idle]
        return max((span.to_s for span in spans), default=0)

    def absences_of(self, node: int) -> list[Span]:
        """Return the ``spans_without_process`` of all faults."""
        return [span for fault in self.faults for span in fault.spans_without_process(node)]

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

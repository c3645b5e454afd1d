"""What notifications depend on beside the incidents: the options of the daemon, and the situation at each tick."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.response.faults import Fault
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.notify.basis import Basis
from vizd.diagnosis.notify.briefing import level_of
from vizd.diagnosis.verdicts.pause import NO_PAUSE, Pause
from vizd.state.silences import Silence

__all__ = ["Settings", "Situation"]


@dataclass(frozen=True, slots=True)
class Settings:
    """The options of the daemon that notifications depend on.

    :ivar severity: an incident is sent when it reaches this one, unless a receiver has its own.
    :ivar repeat_s: the time until a reminder about a critical incident; 0 for none.
    :ivar cluster_name: starts the title of each message.
    :ivar public_url: the address of the page, for a link to the incident.
    :ivar names_ids: messages name the id of their incident, because ``vizctl`` knows it.
    :ivar basis: that of the incidents; ``None`` if they are not those of a log that was read in full.
    :ivar is_severity_fixed: ``severity`` also holds for the receivers that have their own.
    """

    severity: str = "critical"
    repeat_s: float = 0
    cluster_name: str | None = None
    public_url: str | None = None
    names_ids: bool = True
    basis: Basis | None = None
    is_severity_fixed: bool = False

    @property
    def without_incidents(self) -> Settings:
        """Those for messages about the daemon. They have no link and no id, because the log has no such incident."""
        return replace(self, public_url=None, names_ids=False, basis=None)


@dataclass(frozen=True, slots=True)
class Situation:
    """What is true of the cluster and the daemon at one tick.

    :ivar count_unrecovered: returns how many of some shards are not known to take writes.
    :ivar find_troubled: returns the shards of some nodes that take no writes or are at risk.
    :ivar count_threatened: returns how many shards take no writes, or may soon turn out to take none.
    :ivar describe_faults: see ``Incidents.describe_faults``.
    :ivar failing_nodes: the nodes on which writes fail, whichever shards these are for.
    :ivar log_ms: the time of the log; 0 if it is not known.
    :ivar log_seq: the newest window of the log that the daemon has read.
    :ivar pause: the daemon's last pause, by the time of the log.
    :ivar has_just_resumed: the daemon has started so recently that nodes may not have reconnected yet.
    :ivar silences: those that ``silenced`` is made from.
    :ivar caveat: a sentence which says that the daemon's knowledge is old; empty if it is not.
    :ivar is_in_doubt: there is no evidence that all is well, so the end of an incident is not sent as a ``success``.
    :ivar open_elsewhere: the severity of each open incident of the daemon's other dispatcher. It has one for the
        incidents of the log, and one for a log that stores nothing.
    """

    count_unrecovered: Callable[[Collection[int]], int] = lambda shards: 0
    find_troubled: Callable[[Collection[int]], set[int]] = lambda nodes: set()
    count_threatened: Callable[[], int] = lambda: 0
    describe_faults: Callable[[str, Collection[Fault]], Sequence[Incident]] = lambda incident_id, faults: ()
    failing_nodes: frozenset[int] = frozenset()
    log_ms: int = 0
    log_seq: int = 0
    pause: Pause = NO_PAUSE
    has_just_resumed: bool = False
    silenced: Silenced = field(default_factory=Silenced)
    silences: Sequence[Silence] = ()
    caveat: str = ""
    is_in_doubt: bool = False
    open_elsewhere: Collection[str] = ()

    def name_silences(self, nodes: Collection[int]) -> str:
        """Return the silences for the cluster, or else for any of some nodes, with their owners; or nothing."""
        of_cluster = [silence for silence in self.silences if not silence.nodes]
        covering = of_cluster or [silence for silence in self.silences if not set(nodes).isdisjoint(silence.nodes)]
        return ", ".join(f"the silence {each.id}" + (f" of {each.by}" if each.by else "") for each in covering)

    def count_open_elsewhere(self, least_severity: str) -> int:
        """Return how many incidents of ``open_elsewhere`` have this severity or a higher one."""
        return sum(level_of(severity) >= level_of(least_severity) for severity in self.open_elsewhere)

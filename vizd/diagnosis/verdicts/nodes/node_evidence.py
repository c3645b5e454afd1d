"""What is stored about one node between two verdicts. ``members`` keeps it for all nodes.

Keyframes store the fields by position, so a new field goes at the end and needs a default. Only the methods of
``Member`` assign ``missed_by``, ``has_contact`` and ``awaited_until_ms``; ``docs/internals/verdicts.md`` has their
transitions as a table.
"""

from collections.abc import Collection, Set

import msgspec

from vizd.diagnosis.verdicts.event import NEVER_MS, LogTime
from vizd.diagnosis.verdicts.nodes.reports import Report
from vizd.diagnosis.verdicts.pause import NO_PAUSE, Pause
from vizd.diagnosis.verdicts.status import NEVER_OPENED, TALKING
from vizd.diagnosis.verdicts.timings import CATCHING_UP_MS, MAX_START_MS, USUAL_CONFIRMING_MS
from vizd.eventlog.marks import CLOSED, INTERRUPTED
from vizd.events.watchers import is_stand_in

__all__ = [
    "LEAVING_MS",
    "MAX_CONFIRMATIONS",
    "RESTATING_MS",
    "SILENCE_MS",
    "SILENCE_NOTICED_MS",
    "FormerMember",
    "Member",
    "is_reload",
]

RESTATING_MS = 3_000
"""The time for a node that has connected to restate its reports, and to count a write."""
LEAVING_MS = 115_000
"""A process that writes for 2 minutes after a Leave has not left. Its last write in them can be some seconds early."""
SILENCE_MS = 5_000
"""A stream is marked as silent after this time without a message. It must equal ``SILENT_AFTER_S`` of the ingest."""
SILENCE_NOTICED_MS = 7_000
"""The log has no heartbeats. If they stop, it shows that within this time."""
_OVERDUE_MS = 1_500
"""A node that probes its disk, or stores writes, sends events more often than this."""
_DEPOSING_MS = 1_000
"""The election that replaces a leader can be dated this long before the end of its stream."""
MAX_CONFIRMATIONS = 8
"""A member remembers at most this many nodes that have confirmed it. By then, gossip has told all others."""
_RELOAD_MS = 1_000
"""The time for a node to connect again after a proxy has closed its stream."""
_QUICK_START_MS = 5_000
"""An ordinary start shows within this time of its connect that it works."""
_REFUSING_MS = USUAL_CONFIRMING_MS
"""A watched node whose port has been closed for this time is dead. Swim needs as long to confirm a node, but it can't
if no other node is left, as in a cluster of one."""


def is_reload(closed_ms: int, at_ms: int) -> bool:
    """Return whether a stream has been closed for so short a time that the reload of a proxy can explain it."""
    return at_ms - closed_ms <= _RELOAD_MS


class Member(msgspec.Struct, array_like=True):
    """The evidence about one node. Each new process of the node gets a new ``Member``.

    Its process and its stream:

    :ivar name: the full name of the node; ``None`` if it is not known.
    :ivar incarnation: identifies the process; ``None`` if the node has never published.
    :ivar process_ms: when its process first connected.
    :ivar first_swim_ms: the time of the earliest Swim event of its process; ``NEVER_MS`` if it has sent none.
    :ivar is_restart: this process has replaced another one.
    :ivar former_left_ms: when that process left; ``None`` if it has not left in order.
    :ivar awaits_contact: it has restarted, and has not been seen working with another node since.
    :ivar is_new: this process had never published before ``process_ms``.
    :ivar duplicates_ms: when each process with the same name was first known to be refused, by its incarnation.
    :ivar stream: one of ``status.STREAMS``.
    :ivar stream_ms: when ``stream`` last changed.
    :ivar heard_ms: when the daemon last heard from it. A disconnect does not count.
    :ivar may_reconnect: its stream has closed a moment ago. A proxy that is reloaded causes that, too.
    :ivar away_ms: when the node went away; ``None`` if it is talking, or has never published and is not suspected.
    :ivar gap_from_ms: what ``heard_ms`` was when it last began to talk; 0 if that was its first time.

    How late and how complete its events are:

    :ivar skew_ms: when its last message was sent by the node's clock, minus when it arrived by the daemon's clock;
        ``None`` if the node does not send its time.
    :ivar max_skew_ms: the highest ``skew_ms`` of this process, which belongs to its fastest message.
    :ivar lost_ms: when some of its events were last lost.
    :ivar is_waiting: the daemon is overloaded and makes it wait, so its events may be old, and its gauges held back.
    :ivar waited_ms: when it last stopped waiting.
    :ivar is_behind: it waits, or did so a moment ago. The daemon may not have read the end of its stream yet.

    What the other nodes report about it through Swim, which first suspects a node and then confirms it as dead:

    :ivar is_alive: Swim has reported it as alive, and nothing else since.
    :ivar vouched_ms: when Swim last reported it as alive, or a watched node listed it; ``None``: never.
    :ivar voucher: the last other node that has done so for this process; ``None`` if none has.
    :ivar is_dead: Swim has confirmed it and its stream is closed, or its watched port stays closed. The node stays dead
        even if the nodes that have confirmed it go away.
    :ivar confirmed_ms: when each reporter confirmed the node as dead, until it reports the node as alive.
    :ivar overruled_ms: when newer evidence last ended a suspicion of it. Swim may still confirm that suspicion.
    :ivar has_won: it has won an election since the first of the present reports about it.
    :ivar healed_ms: when the node came back after a confirmation; ``None`` once Swim has had the time to agree.
    :ivar left_ms: when it was reported to leave; ``None`` if it has not left.
    :ivar is_unproven: it was reported as unreachable before its restart, and not as alive since.
    :ivar missed_by: the nodes that had confirmed an earlier process as dead. This process may still be cut off from
        them, because a node that restarts in a partition is not reported again. An entry is removed when one of the two
        nodes reports the other as alive.
    :ivar is_still_reached: it sends no data, but the others seem to reach it: they follow it, or Swim would have
        suspected it by now.
    :ivar awaited_until_ms: the reports about it may be history, and do not count before this time; else 0.

    What its shards show:

    :ivar written_ms: when it last applied a write; or had an fsync, in a shard whose writes it does not count.
    :ivar followed_ms: when a follower last applied one of its writes, if that is recent and it sends no data; else 0.
    :ivar deposed_ms: when another node was last elected in its place.

    What it publishes:

    :ivar reports_swim: this or an earlier process has published Swim events.
    :ivar awaits_swim: an earlier process has, and this one has not yet. So its Swim has not started.
    :ivar reports_engines: this or an earlier process has published the regular report of an open engine.
    :ivar has_listed_shards: its process would have reported each shard that it has open.
    :ivar voters: the number of voters of its shards, as its process has stated it; 0 if it has not.
    :ivar had_full_disk: the last probe of this or an earlier process has found its disk full. NoriKV then can't start.

    What watchers report about it:

    :ivar address: where it was last watched; ``None`` if it never was, or another node has that address now.
    :ivar has_contact: its process has led a shard, or has learned a commit index from a leader. For a node that
        publishes: it has stored writes together with another replica.
    """

    stream_ms: int
    name: str | None = None
    incarnation: int | None = None
    stream: str = NEVER_OPENED
    process_ms: int = 0
    is_restart: bool = False
    is_new: bool = False
    away_ms: int | None = None
    is_alive: bool = False
    is_dead: bool = False
    left_ms: int | None = None
    is_unproven: bool = False
    skew_ms: int | None = None
    max_skew_ms: int | None = None
    lost_ms: int = 0
    healed_ms: int | None = None
    missed_by: frozenset[int] = frozenset()
    heard_ms: int = 0
    has_contact: bool = False
    vouched_ms: int | None = None
    confirmed_ms: dict[int, int] = {}
    address: str | None = None
    is_waiting: bool = False
    waited_ms: int = 0
    is_still_reached: bool = False
    is_behind: bool = False
    reports_swim: bool = False
    awaits_swim: bool = False
    reports_engines: bool = False
    has_listed_shards: bool = False
    may_reconnect: bool = False
    former_left_ms: int | None = None
    awaits_contact: bool = False
    overruled_ms: int = 0
    has_won: bool = False
    voucher: int | None = None
    awaited_until_ms: int = 0
    written_ms: int = 0
    followed_ms: int = 0
    deposed_ms: int = 0
    duplicates_ms: dict[int, int] = {}
    gap_from_ms: int = 0
    voters: int = 0
    first_swim_ms: int = NEVER_MS
    had_full_disk: bool = False

    @property
    def is_watched(self) -> bool:
        """Whether a watcher publishes for it."""
        return is_stand_in(self.incarnation)

    @property
    def is_seen_from_outside(self) -> bool:
        """Whether the node publishes nothing itself, and is known only through a watcher or through other nodes."""
        return self.incarnation is None or self.is_watched

    @property
    def is_away(self) -> bool:
        """Whether the node is missing. A stream that the daemon itself has ended is no evidence of that."""
        return self.away_ms is not None and self.stream != INTERRUPTED

    @property
    def has_left(self) -> bool:
        """Whether Swim has reported that it leaves."""
        return self.left_ms is not None and not self.awaited_until_ms

    @property
    def running_since_ms(self) -> int:
        """Since when its process is known to run. It can have started long before the daemon could hear of it."""
        return min(self.process_ms, self.first_swim_ms)

    @property
    def is_deposed(self) -> bool:
        """Whether another node was elected in its place since it went away."""
        return self.away_ms is not None and self.deposed_ms >= self.away_ms - _DEPOSING_MS

    def has_outlived(self, leave_ms: int, now_ms: int) -> bool:
        """Return whether it has worked for too long after a Leave to have left."""
        # A watcher sees few writes. But a node that leaves closes its ports at once, so each answer counts.
        worked_ms = (self.away_ms or now_ms) if self.is_watched else self.written_ms
        return worked_ms - leave_ms >= LEAVING_MS

    @property
    def lag_ms(self) -> int:
        """How much longer its last message took than its fastest one."""
        if self.skew_ms is None:
            return 0
        # A slower message has a lower skew. But the skew also falls when a clock that was ahead is corrected, and that
        # is no lag. So only the part of the fall below zero counts.
        usual_skew_ms = min(self.max_skew_ms or 0, 0)
        return max(0, usual_skew_ms - self.skew_ms)

    def is_mute(self, reports: Collection[Report]) -> bool:
        """Return whether it has sent nothing since some reports about it. One that is only cut off reports others."""
        are_all_later = bool(reports) and all(self.heard_ms < report.since_ms for report in reports)
        return are_all_later and self.reports_swim and not self.is_behind

    def may_be_frozen(self, reports: Collection[Report], now_ms: int) -> bool:
        """Return whether it is mute, and may count as talking only because its silence has not been noticed yet."""
        if self.stream != TALKING or self.is_watched or not self.is_mute(reports):
            return False
        return now_ms - min(report.since_ms for report in reports) < SILENCE_NOTICED_MS

    def seems_frozen(self, reports: Collection[Report], now_ms: int) -> bool:
        """Return whether it may be frozen, and its next event is overdue."""
        return now_ms - self.heard_ms >= _OVERDUE_MS and self.may_be_frozen(reports, now_ms)

    def note_confirmation(self, reporter: int, at_ms: int) -> None:
        """Record who has confirmed it as dead. The mapping is replaced, because the copies for keyframes share it."""
        if len(self.confirmed_ms) < MAX_CONFIRMATIONS:
            self.confirmed_ms = {**self.confirmed_ms, reporter: at_ms}

    def is_starting(self, now_ms: int) -> bool:
        """Return whether it has restarted, and may be too early in its start to answer the other nodes."""
        return self.awaits_contact and now_ms - self.process_ms < MAX_START_MS

    def returned_ms(self, now_ms: int) -> int:
        """Return since when a node is back that has just shown that. A quick start counts from its connect."""
        is_quick_start = self.stream == TALKING and now_ms - self.process_ms <= _QUICK_START_MS
        return self.process_ms if is_quick_start else now_ms

    def may_be_starting(self, now_ms: int) -> bool:
        """Return whether its process is so new that it may not work with the other nodes yet."""
        return (self.is_new or self.is_restart) and now_ms - self.process_ms < MAX_START_MS

    def has_undecided_confirmation(self, now_ms: int) -> bool:
        """Return whether it was confirmed before it first connected, and has not been seen working with others."""
        if not self.missed_by or self.is_restart or self.is_watched:
            return False
        return not (self.written_ms or self.has_contact or self.may_be_starting(now_ms))

    def complete_since_ms(self, now_ms: int) -> int:
        """Return since when it has neither lost events nor waited for the daemon. While it waits, that is now."""
        if self.is_waiting:
            return now_ms
        return max(self.lost_ms, self.waited_ms)

    def stream_observed_from_ms(self, time: LogTime) -> int:
        """Return since when a running daemon has seen its stream in the present state."""
        return time.pause.observed_from_ms(self.stream_ms)

    def observed_ms(self, time: LogTime, from_ms: int) -> int:
        """Return for how long since an instant, and up to now, all events of a talking node would have arrived."""
        observed_from_ms = max(from_ms, self.stream_observed_from_ms(time), self.complete_since_ms(time.now_ms))
        return time.now_ms - observed_from_ms

    def keeps_refusing(self, now_ms: int, pause: Pause = NO_PAUSE) -> bool:
        """Return whether its watched port has been closed for so long that its process has ended."""
        closed_ms = now_ms - pause.observed_from_ms(self.stream_ms)
        return self.is_seen_from_outside and self.stream == CLOSED and closed_ms >= _REFUSING_MS

    # Reports that may be history.

    def suspend_reports(self, until_ms: int) -> None:
        """Do not count the reports about it before this time, so that it can refute them. With 0, they count now."""
        self.awaited_until_ms = until_ms

    def end_wait(self, confirmed_by: Set[int]) -> None:
        """Let the reports about it count again.

        :param confirmed_by: the nodes whose confirmations were dropped as being about an earlier process.
        """
        self.awaited_until_ms = 0
        # As after any restart, it may still be partitioned from those that had confirmed it.
        if confirmed_by and not self.written_ms:
            self.missed_by |= confirmed_by
            # Its restated elections may be older than these reports, and are compared again.
            self.has_contact = False

    # Doubts whether a new process reaches the other nodes.

    def inherit_doubts(self, missed_by: Set[int], *, is_unproven: bool) -> None:
        """Take over who could not reach the previous process. The new one may be partitioned from the same nodes."""
        self.missed_by = frozenset(missed_by)
        self.is_unproven = is_unproven

    def note_reached(self, other: int) -> None:
        """Record that it and another node reach each other. That ends the doubt about this link."""
        self.missed_by -= {other}

    def note_contact(self) -> None:
        """Record that this process has worked with another node."""
        self.has_contact = True

    def note_election(self, at_ms: int) -> None:
        """Record that it has won an election. That shows contact, unless it was restated from before a confirmation."""
        confirmed_ms = max((self.confirmed_ms.get(reporter, 0) for reporter in self.missed_by), default=0)
        if at_ms > min(confirmed_ms, self.process_ms) or self.is_restart:
            self.note_contact()

    def expire_doubts(self, now_ms: int) -> bool:
        """End all doubts if it has contact, and has had the time to catch up. Return whether any have ended."""
        # The Swim of NoriKV keeps a restarted node as failed, so no report would ever end these doubts.
        is_doubted = self.is_unproven or bool(self.missed_by)
        if not is_doubted or not self.has_contact or now_ms - self.process_ms < CATCHING_UP_MS:
            return False
        self.is_unproven = False
        self.missed_by = frozenset()
        return True


class FormerMember(msgspec.Struct, array_like=True, frozen=True):
    """A node that is not a member any more. Reports about it are ignored until it connects again.

    :ivar at_ms: when it was removed.
    :ivar away_ms: since when it was away.
    :ivar label: its short name in sentences.
    :ivar by_operator: an operator has removed it. Otherwise it was away for too long, or there were too many members.
    """

    at_ms: int
    away_ms: int
    label: str
    by_operator: bool

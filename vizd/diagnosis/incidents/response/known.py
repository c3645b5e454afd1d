"""Decides whether a change of an incident is news, and so whether a pager rings again.

The evidence of one failure arrives over many seconds, and a fault can end and return. Neither should ring twice, but a
second failure must ring. So ``Known`` keeps the faults and the shards that pages have covered, and compares the
incident with them. These are news:

- a higher severity
- in a critical incident, a critical fault of a node that is not known, here or in another open incident
- a possible loss that is not known, or a further one that ``known_losses`` selects
- shards that stop, as ``known_outage`` describes

A fault of a node stays known until it has been over for 1 minute, or its incident ends. In a restart loop that time is
about 2 minutes, and for low space 10. So a node that dies again 20 s after its return does not ring, and one that dies
again after 90 s does. A silenced fault is not news, but does not become known either. So it rings if it lasts longer
than its silence.

The notifier keeps a ``Known`` for its pages. The fold keeps another one for the acknowledgement, because only one
daemon notifies, and an acknowledgement has to end on all of them. Both follow it in the same way, by the time of the
log.
"""

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.response.faults import (
    ANY_LOSS,
    AWAY,
    ENGINE,
    FULL_DISK,
    GROWTH,
    HANGING_DISK,
    LOW_SPACE,
    MINOR,
    OUTAGE,
    SEVERITY,
    STORAGE_KINDS,
    Fault,
    PresentFaults,
    away_nodes_of,
)
from vizd.diagnosis.incidents.response.known_loops import KnownLoops
from vizd.diagnosis.incidents.response.known_losses import KnownLosses
from vizd.diagnosis.incidents.response.known_outage import KnownOutage, outage_size
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, RULES_BY_NAME
from vizd.diagnosis.verdicts.pause import NO_PAUSE, RECONNECT_MS, Pause

__all__ = ["MAX_HOLD_MS", "Circumstances", "Known"]

MAX_HOLD_MS = 8_000
"""A page waits at most this long for the verdicts about further shards."""
_BACK_MS = 60_000
"""A fault that returns within this time is the same fault."""
_BACK_FROM_LOOP_MS = 115_000
"""The same for a node in a restart loop. The end of one that has worked for 2 minutes always pages."""
_BACK_FROM_LOW_SPACE_MS = 600_000
"""The same for a disk that is running out. It may swing around its limit."""
_FURTHER_LOW_SPACE_MS = 60_000
"""Replicas fill at the same pace. So further disks that are running out wait this long after a page, and share one."""
_SLOW_FLUSH_MS = 60_000
"""An overdue flush looks like one that has failed. After one has finished, a further one may take so much longer."""
_OUTLASTS_MS = 15_000
"""The disk of a frozen node seems to hang. If it still fails so long after the node is back, it has its own fault."""
_GOSSIP_MS = 5_000
"""A minor fault that ends so soon after its page may have been a false suspicion, so its end is no repair."""
_SAME_FAILURE_MS = 5_000
"""If the rules find one failure as two kinds in turn, the second begins within this time of the end of the first."""
_HARMFUL_KINDS = (AWAY, *STORAGE_KINDS)
"""The rules can find several of these for one failure of a node, one after the other."""
_DISK_KINDS = (HANGING_DISK, FULL_DISK)
_FLUSH_RULES = tuple(name for name, rule in RULES_BY_NAME.items() if rule.traits.recovery_keeps_data)


class Circumstances(NamedTuple):
    """What decides about news, beside the incident.

    :ivar now_ms: the time of the log.
    :ivar count_unrecovered: returns how many of some shards are not known to take writes.
    :ivar may_be_better: the shards that the incident does not count are known to take writes.
    :ivar pause: the daemon's last pause.
    :ivar others: what the same people know of all open incidents.
    """

    now_ms: int
    silenced: Silenced = Silenced()
    count_unrecovered: Callable[[Collection[int]], int] = lambda shards: 0
    may_be_better: bool = True
    pause: Pause = NO_PAUSE
    others: Sequence[Known] = ()

    def is_known_elsewhere(self, fault: Fault) -> bool:
        """Return whether another incident has reported a fault. A loss needs its own alert, which stays open."""
        return not fault.is_loss and any(other.has(fault) for other in self.others)

    def has_paged_stop(self, shard: int, from_ms: int) -> bool:
        """Return whether a page about any incident has covered the stop of a shard that began at this time."""
        return any(other.page_ms >= from_ms and shard in other.outage.shards for other in self.others)


class Known(msgspec.Struct):
    """What people have been told about one incident.

    ``follow`` returns the news, and removes the faults that have been over for long enough. ``accept`` adds what a page
    covers. The names of the fields are stored.

    :ivar severity: the highest so far; ``None`` before the first ``accept``.
    :ivar faults: those of nodes, and the losses.
    :ivar ends_ms: those of them that are over, each with the time of its end.
    :ivar page_ms: the time of the last ``accept``.
    :ivar news_ms: the same, for one with news. Its page can have waited since then.
    :ivar are_flushes_slow: a known loss was disproved.
    :ivar overdue_ms: since then, when each further flush became overdue, by the key of its problem.
    :ivar lacks_nodes: the pages so far have come from a record or a version that an older daemon has stored without the
        faults of nodes. So the first ones that a version lists count as known.
    """

    severity: str | None = None
    faults: frozenset[Fault] = frozenset()
    ends_ms: tuple[tuple[Fault, int], ...] = ()
    outage: KnownOutage = msgspec.field(default_factory=KnownOutage)
    page_ms: int = 0
    news_ms: int = 0
    are_flushes_slow: bool = False
    overdue_ms: dict[str, int] = {}
    lacks_nodes: bool = False
    losses: KnownLosses = msgspec.field(default_factory=KnownLosses)
    loops: KnownLoops = msgspec.field(default_factory=KnownLoops)

    def has(self, fault: Fault) -> bool:
        """Return whether people know a fault of a node, or a loss."""
        return any(each.is_loss for each in self.faults) if fault == ANY_LOSS else fault in self.faults

    def is_less_severe_than(self, severity: str) -> bool:
        """Return whether a severity is higher than all so far."""
        return self.severity is None or SEVERITIES.index(severity) < SEVERITIES.index(self.severity)

    def follow(self, incident: Incident, circumstances: Circumstances) -> set[Fault]:
        """Process the incident as it is now, and return why it is worse than people know; nothing if it is not.

        Call it about once a second, and call ``accept`` if there is news.
        """
        now_ms = circumstances.now_ms
        present = PresentFaults.of(incident)
        self._forget_stuck_loops(incident, present, circumstances)
        self._forget_ended(incident, present, circumstances)
        self._take_late_evidence(incident, present, circumstances.silenced)
        self._forget_disproved(incident, present)
        unnamed = self._find_unknown(incident, present, circumstances) - self._excuse_flushes(incident, present, now_ms)
        further_losses = self.losses.follow(incident, present, self.faults, now_ms)
        unnamed |= {fault for fault in further_losses if not circumstances.silenced.covers(fault)}
        unknown = unnamed - self._excuse_disks(present, now_ms)
        # The message that first names a fault must not be good news. A disk is named only when its node is back.
        nameable = unknown | {fault for fault in unnamed if Fault(AWAY, fault.node) not in present.starts_ms}
        is_calm = circumstances.may_be_better and all(fault.kind == MINOR for fault in nameable)
        self._forget_working_shards(incident, circumstances)
        self.outage.follow_size(incident, now_ms, is_calm=is_calm)

        news = {SEVERITY} if self.is_less_severe_than(incident.severity) else set()
        news |= {fault for fault in unknown & present.critical if not circumstances.is_known_elsewhere(fault)}
        if now_ms - self.page_ms < _FURTHER_LOW_SPACE_MS and any(fault.kind == LOW_SPACE for fault in self.faults):
            news = {fault for fault in news if fault.kind != LOW_SPACE}
        if outage_size(incident) and not circumstances.silenced.covers(OUTAGE):
            causes = unknown - _gossip_of(incident)
            news |= self._news_of_shards(incident, present, circumstances, has_new_cause=bool(causes))
        return news

    def find_silenced(self, incident: Incident, circumstances: Circumstances) -> set[Fault]:
        """Return what ``follow`` would return if all silences ended now. Nothing changes."""
        unsilenced = circumstances._replace(silenced=Silenced())
        # Only these parts are changed in place.
        outage = replace(self.outage, shards=dict(self.outage.shards))
        copy = replace(self, outage=outage, losses=replace(self.losses), loops=replace(self.loops))
        return copy.follow(incident, unsilenced)

    def accept(self, incident: Incident, circumstances: Circumstances, news: Collection[Fault] = ()) -> set[Fault]:
        """Take all that is wrong now as known, also what is too little for news, but nothing that is silenced.

        Return the faults that were not known, and that a page has to name.

        :param news: the result of ``follow``.
        """
        is_first = self.severity != CRITICAL
        if self.is_less_severe_than(incident.severity):
            self.severity = incident.severity
        if self.severity != CRITICAL or circumstances.silenced.covers(OUTAGE):
            return set(news) - {SEVERITY}

        added = self._find_unknown(incident, PresentFaults.of(incident), circumstances)
        # This incident may join the other one before its page goes out, and must not bring news then.
        nameable = {each for each in added if each.kind != MINOR}
        reported = {each for each in nameable if not circumstances.is_known_elsewhere(each)}
        reported |= set(news) - {SEVERITY}
        # A page that goes out anyway also names what is over in the other incident, whose alert is about to close.
        if reported:
            reported |= nameable & {fault for other in circumstances.others for fault, _ in other.ends_ms}
        # These nodes are in the title, even if they run at this instant.
        named = {Fault(AWAY, node) for node in incident.headline.looping_nodes}
        if is_first and (worst := incident.headline.worst) is not None:
            named.add(Fault(worst.kind, worst.node))
        # A disk that is full has run out.
        named |= {Fault(LOW_SPACE, fault.node) for fault in added if fault.kind == FULL_DISK}
        self.faults |= added | {each for each in named if each.is_of_node and not circumstances.silenced.covers(each)}
        self.loops.named |= circumstances.silenced.uncovered(incident.headline.looping_nodes)
        self.losses.accept(incident, reported, circumstances.now_ms)

        outage = self.outage
        if any(fault.is_of_node for fault in added - _gossip_of(incident)):
            outage.has_spread = False
        elif OUTAGE in news and outage.size and not (outage.is_only_risk and outage.certain_ms):
            outage.has_spread = True
        further = outage.find_further(incident, [other.outage for other in circumstances.others], page_ms=None)
        if further and outage_size(incident) > outage.size and GROWTH not in news:
            reported.add(OUTAGE)
        outage.accept(incident)
        self.page_ms = circumstances.now_ms
        if news:
            self.news_ms = circumstances.now_ms
        self.lacks_nodes = incident.headline.problems is None
        return reported

    def include(self, other: Known, shared_shards: int) -> None:
        """Add what is known of an incident that has become a part of this one. Up to ``shared_shards`` are in both."""
        if other.severity is not None and self.is_less_severe_than(other.severity):
            self.severity = other.severity
        self.faults |= other.faults
        self.ends_ms = tuple(dict([*other.ends_ms, *self.ends_ms]).items())
        self.outage.include(other.outage, shared_shards)
        self.losses.include(other.losses)
        self.loops.include(other.loops)
        self.page_ms = max(self.page_ms, other.page_ms)
        self.news_ms = max(self.news_ms, other.news_ms)
        self.are_flushes_slow |= other.are_flushes_slow
        self.overdue_ms = other.overdue_ms | self.overdue_ms
        self.lacks_nodes |= other.lacks_nodes

    # The faults of nodes, and losses.

    def _take_late_evidence(self, incident: Incident, present: PresentFaults, silenced: Silenced) -> None:
        """Add the faults that only describe a known one better."""
        for fault, from_ms in present.starts_ms.items():
            if fault.is_loss:
                is_known = ANY_LOSS in self.faults
            else:
                precedes_page = fault.kind in _HARMFUL_KINDS and from_ms is not None and from_ms <= self.page_ms
                is_inherited = self.lacks_nodes and not silenced.covers(fault)
                is_known = is_inherited or (precedes_page and self._continues_harm(fault, present))
            if is_known:
                self.faults |= {fault}
        self.lacks_nodes &= incident.headline.problems is None

    def _continues_harm(self, fault: Fault, present: PresentFaults) -> bool:
        """Return whether a known fault of the same node can be the same failure, and was not over when it began."""
        ends_ms = dict(self.ends_ms)
        from_ms = present.starts_ms[fault] or 0
        alike = self.faults & {Fault(kind, fault.node) for kind in _alike_kinds(fault, present)}
        return any(from_ms <= ends_ms.get(known, from_ms) + _SAME_FAILURE_MS for known in alike)

    def _has_harm(self, node: int | None) -> bool:
        return any(Fault(kind, node) in self.faults for kind in _HARMFUL_KINDS)

    def _excuse_disks(self, present: PresentFaults, now_ms: int) -> set[Fault]:
        """Return the faults of disks that the known absence of their nodes may explain, while it is not long over."""
        ends_ms = dict(self.ends_ms)
        excused = set()
        for fault, from_ms in present.starts_ms.items():
            absence = Fault(AWAY, fault.node)
            precedes_page = fault.kind in _DISK_KINDS and from_ms is not None and from_ms <= self.page_ms
            if precedes_page and absence in self.faults and now_ms - ends_ms.get(absence, now_ms) < _OUTLASTS_MS:
                excused.add(fault)
        return excused

    def _forget_disproved(self, incident: Incident, present: PresentFaults) -> None:
        """Remove the losses that the incident no longer has."""
        # A loss that has lost its problem can be any of the known ones.
        if ANY_LOSS in present.starts_ms:
            return
        disproved = {fault for fault in self.faults if fault.is_loss} - present.starts_ms.keys()
        is_only_renamed = disproved == {ANY_LOSS} and incident.impact.may_have_lost_data
        self.are_flushes_slow |= bool(disproved) and not is_only_renamed
        self.faults -= disproved

    def _forget_stuck_loops(self, incident: Incident, present: PresentFaults, circumstances: Circumstances) -> None:
        """Remove the absence of a node that stays down in a restart loop of which people do not know."""
        now_ms = circumstances.now_ms
        pause = circumstances.pause
        long_over = (fault for fault, at_ms in self.ends_ms if now_ms - pause.may_have_lasted_ms(at_ms) >= _BACK_MS)
        away = away_nodes_of(present.starts_ms)
        stuck = self.loops.follow(incident.headline.looping_nodes, away, away_nodes_of(long_over), now_ms, pause)
        self.faults -= {Fault(AWAY, node) for node in stuck}

    def _forget_ended(self, incident: Incident, present: PresentFaults, circumstances: Circumstances) -> None:
        """Remove the faults of nodes that have been over for long enough, and note the end of the others."""
        looping_nodes = incident.headline.looping_nodes
        now_ms = circumstances.now_ms
        pause = circumstances.pause
        ends_ms = {fault: pause.may_have_lasted_ms(at_ms) for fault, at_ms in self.ends_ms}
        for fault, at_ms in ends_ms.items():
            same_fault_ms = _BACK_FROM_LOOP_MS if fault.node in looping_nodes else _BACK_MS
            # The node may only have been the last to reconnect. Its real death must not count as known.
            was_reconnecting = not pause.ends_after(self.news_ms) and self.news_ms <= at_ms <= pause.reconnected_ms
            if fault.kind == AWAY and was_reconnecting:
                same_fault_ms = 0
            if now_ms - at_ms >= (_BACK_FROM_LOW_SPACE_MS if fault.kind == LOW_SPACE else same_fault_ms):
                self.faults -= {fault}

        def may_last(fault: Fault) -> bool:
            # Nothing shows the state of a disk while its node is away.
            is_unseen = Fault(AWAY, fault.node) in present.starts_ms or fault.node in looping_nodes
            is_full = fault.kind == LOW_SPACE and Fault(FULL_DISK, fault.node) in present.starts_ms
            return fault in present.starts_ms or is_full or (is_unseen and fault.kind != AWAY)

        gone = sorted(fault for fault in self.faults if fault.is_of_node and not may_last(fault))
        self.ends_ms = tuple((fault, ends_ms.get(fault, now_ms)) for fault in gone)

    def _find_unknown(self, incident: Incident, present: PresentFaults, circumstances: Circumstances) -> set[Fault]:
        """Return the present faults that are neither known nor silenced. Only a critical incident has any."""
        if incident.severity != CRITICAL:
            return set()

        unknown = set()
        for fault in present.starts_ms:
            # An engine can't write if its node or its disk has failed.
            is_effect = fault.kind == ENGINE and self._has_harm(fault.node)
            if not (self.has(fault) or is_effect or circumstances.silenced.covers(fault)):
                unknown.add(fault)
        return unknown

    def _excuse_flushes(self, incident: Incident, present: PresentFaults, now_ms: int) -> set[Fault]:
        """Note since when further flushes are overdue. Return their faults while all of them have time left."""
        flushes = incident.headline.overdue_flushes if self.are_flushes_slow else ()
        self.overdue_ms = {key: self.overdue_ms.get(key, now_ms) for key in flushes}
        if not flushes or now_ms - min(self.overdue_ms.values()) >= _SLOW_FLUSH_MS:
            return set()
        return {fault for fault in present.starts_ms if fault == ANY_LOSS or fault.kind.endswith(_FLUSH_RULES)}

    def _has_repair(self, present: PresentFaults) -> bool:
        """Return whether a node works again since the last page."""
        failed_nodes = {fault.node for fault in present.starts_ms if fault.kind != MINOR}
        for fault, at_ms in self.ends_ms:
            gossip_ms = _GOSSIP_MS if fault.kind == MINOR else 0
            if at_ms > self.page_ms + gossip_ms and fault.node not in failed_nodes:
                return True
        return False

    # Shards.

    def _forget_working_shards(self, incident: Incident, circumstances: Circumstances) -> None:
        # If all problems are over, a later stop is a new one even for a shard that was never seen to work.
        is_over = incident.headline.ended_ms is not None and circumstances.now_ms >= circumstances.pause.reconnected_ms
        self.outage.forget_working(
            incident, circumstances.now_ms, lambda shard: not is_over and circumstances.count_unrecovered((shard,)) > 0
        )

    def _news_of_shards(
        self, incident: Incident, present: PresentFaults, circumstances: Circumstances, *, has_new_cause: bool
    ) -> set[Fault]:
        """Return ``OUTAGE`` or ``GROWTH`` if the shards of an incident with an outage are news; else nothing.

        :param has_new_cause: a node has a fault that people do not know, even one that is too small for a page.
        """
        outage = self.outage
        now_ms = circumstances.now_ms
        # The page about an engine says that its writes have stopped, before the verdict of its shard does.
        is_outage_known = outage.size > 0 or any(fault.kind == ENGINE for fault in self.faults)
        others = [other.outage for other in circumstances.others]
        # If no page has named a cause, far more shards can show one, and bring other advice.
        causes = (*self.faults, *filter(circumstances.silenced.covers, present.starts_ms))
        may_show_cause = outage_size(incident) >= 2 * outage.size and not any(each.is_of_node for each in causes)
        further = outage.find_further(
            incident, others, self.page_ms if is_outage_known and not may_show_cause else None
        )
        if not outage.size:
            is_known_elsewhere = bool(incident.headline.stops) and not further
            return set() if is_known_elsewhere else {OUTAGE}

        is_mending = self._has_repair(present) and not has_new_cause
        # A shard that stops although all nodes work again has a fault of its own.
        is_repaired = all(fault.is_loss for fault in present.starts_ms)
        if outage.has_late_stop(now_ms, self.page_ms, is_mending=is_mending and not is_repaired):
            return {OUTAGE}
        # Shards that stop after a pause have a cause of their own, as in each turn of a rolling restart.
        is_new_outage = outage.has_paused and outage.has_long_stop(further.values(), now_ms)
        may_spread = has_new_cause or is_new_outage or not outage.has_spread
        # A shard that kept stopping is worse off if it now stays stopped. A start of the daemon dates stops anew.
        known_until_ms = max(self.page_ms, circumstances.pause.reconnected_ms + RECONNECT_MS)
        # But behind a bad link that gossip hides, long stops and short ones alternate all the time.
        is_only_gossip = bool(incident.headline.disputed_nodes) and present.starts_ms.keys() <= _gossip_of(incident)
        recurring = set() if is_only_gossip else set(incident.headline.recurring_shards)
        returns_ms = [
            stop.from_ms
            for stop in incident.headline.stops
            for shard in recurring.intersection(stop.shards)
            if not circumstances.has_paged_stop(shard, stop.from_ms)
        ]
        starts_ms = [*further.values(), *(at_ms for at_ms in returns_ms if at_ms > known_until_ms)]
        has_long_stop = outage.has_long_stop(starts_ms, now_ms)
        # After a repair, further shards stop for their elections.
        if outage.has_doubled(incident, now_ms - self.news_ms) and (has_long_stop or not is_mending):
            return {OUTAGE if may_spread else GROWTH}
        return {OUTAGE} if has_long_stop and may_spread else set()


def _gossip_of(incident: Incident) -> set[Fault]:
    """Return the faults that may show only a change in who reports whom. They are no new cause of an outage."""
    return {Fault(MINOR, node) for node in incident.headline.disputed_nodes}


def _alike_kinds(fault: Fault, present: PresentFaults) -> Sequence[str]:
    """Return the kinds of the faults of a node that can be the same failure as this one."""
    if fault.kind not in _DISK_KINDS:
        return _HARMFUL_KINDS
    # For the disk of a node that is only known to be away, see ``Known._excuse_disks``.
    failed_ms = present.starts_ms[fault] or 0
    stalled_ms = present.starts_ms.get(Fault(ENGINE, fault.node)) or failed_ms
    has_stalled_before = failed_ms - stalled_ms > _OUTLASTS_MS
    return _DISK_KINDS if has_stalled_before else STORAGE_KINDS

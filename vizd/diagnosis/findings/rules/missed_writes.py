"""The rule about writes that a replica has never got. A leader of NoriKV keeps only its newest Raft entries, and a
follower that has missed older ones skips them.

A replica is *absent* from the time at which its shard applies writes without it, until it applies them in step with the
others again. Its *witnesses* are the replicas that worked when the absence began, and whose writes are all counted
since. The counts are compared once, at the end of the absence, because each restart applies old writes again.
"""

from collections.abc import Iterable, Iterator

import msgspec

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Suspect, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import COUNTED_MS, Event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.nodes.members import APPLYING_MS
from vizd.diagnosis.verdicts.nodes.node_evidence import Member
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.storage.span import subject_of
from vizd.eventlog.marks import CLOSED

__all__ = ["WritesMissed"]

_UNREPORTED_MS = 2 * COUNTED_MS
"""The writes in this time after the start of an absence do not count. A killed process has not reported its last."""
_IN_STEP_MS = 10_000
"""A replica is in step if it applies as many writes as its witnesses for this time."""
_IN_STEP_SHARE = 1 / 8
"""The counts of that time may differ by this share. It covers one report, because the nodes report in turn."""
_FEW_WRITES = 10
"""A difference of so many writes is never clear."""
_UNCOUNTED_S = 60
"""A process that still has fsyncs this long after it has opened a shard, and has counted no write, has no counters."""
_TOGETHER_MS = 15_000
"""A loss waits up to this time for the other replicas that are being judged, so that the message names all shards."""
_EXPIRES_AFTER_MS = 600_000
"""No event shows that the keys are back. The finding stays for so long, to be seen and to end a rolling restart."""

type Replica = tuple[int, int]
"""A node and a shard."""


class _Counter(msgspec.Struct, array_like=True):
    """The reports of the last process that has counted the writes of a replica.

    :ivar process_ms: identifies that process.
    :ivar reported_ms: the time of its last report of a write.
    :ivar missed_ms: when it was last found to have missed writes.
    :ivar open: the number of writes that have begun and not ended.
    """

    process_ms: int
    reported_ms: int
    missed_ms: int = 0
    open: int = 0


class _Period(msgspec.Struct, array_like=True):
    """The time in which a replica that is back may show that it is in step.

    :ivar own_before, others_before: the writes of the absence up to ``from_ms``.
    :ivar peak: the most writes in one report of a witness.
    :ivar was_idle: the replica has had no write open. One that works off a backlog always has.
    """

    from_ms: int
    own_before: int
    others_before: int
    peak: int = 0
    was_idle: bool = False


class _Absence(msgspec.Struct, array_like=True):
    """The writes of a shard since one replica has ceased to apply them.

    :ivar others: those of each witness, by its node.
    :ivar own: those of the replica, with the old ones that it has applied again.
    :ivar is_back: the replica has reported a write again.
    """

    from_ms: int
    others: dict[int, int]
    own: int = 0
    is_back: bool = False
    period: _Period | None = None

    @property
    def is_tentative(self) -> bool:
        """Whether the replica may only be the last one to report. Most absences end in this state."""
        return not self.is_back and not any(self.others.values())

    @property
    def lag(self) -> int:
        """How many writes the replica has fewer than the witness with the most."""
        return max(self.others.values(), default=0) - self.own


class _Loss(msgspec.Struct, array_like=True):
    """The result of an absence that is not reported yet: its start and its end, and the two counts."""

    from_ms: int
    found_ms: int
    own: int
    others: int


class WritesMissed(Rule):
    """A replica that was away is in step again, and has applied clearly fewer writes than the others."""

    name = "writes-missed"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(precedence=6, may_lose_data=True, loses_data_at_start=True, course="lost keys")
    wording = Wording(
        title="{node} [has|have] missed writes to {shard}",
        ended="{node} missed writes to {shard}",
        rest="NoriKV skips the entries that a leader no longer has, so reads from such a replica can miss keys",
    )
    advice = Guidance(
        action="Stop no other node. Mend {engine} as the runbook says: writes from {since} on are missing there.",
        check="Make sure that {engine} gets mended: its keys do not come back when this incident ends.",
    )
    opens_when = (
        "A shard has applied writes without one replica. That replica then applies new writes in step with the others"
        f" for {duration_text(_IN_STEP_MS)}, but since it went away has applied clearly fewer than each of them."
        " Replicas that have restarted or lost events since, or are behind themselves, are not compared."
    )
    closes_when = f"After {duration_text(_EXPIRES_AFTER_MS)}, even if the keys are still missing."
    limitations = (
        "The nodes have to send the [counters of their engines](../howto/connecting-a-node.md), so the rule can't see"
        " watched nodes. It misses a loss of less than about 5 s of writes. It counts again from 0 after a pause of the"
        " daemon, a move of the shard or lost events of the replica, and while its node may work without sending data."
    )
    kinds = ("Lsm.Operations",)
    inputs = kinds
    is_momentary = True

    def prepare_subjects(self) -> None:
        self._counters: Subjects[Replica, _Counter] = self.create_subjects("counters", tuple[Replica, _Counter])
        self._absences: Subjects[Replica, _Absence] = self.create_subjects("absences", tuple[Replica, _Absence])
        self._losses: Subjects[Replica, _Loss] = self.create_subjects("losses", tuple[Replica, _Loss])

    # Counting.

    def process_event(self, event: Event) -> None:
        node, number = event.engine
        member = self.cluster.members.get(node)
        if number is None or member is None or event.is_from_replaced_process or event.restated:
            return
        shard = self.cluster.shards.evidence.get(number)
        # A write that begins has reached the replica. If it never ends, that is a matter for ``writes-lost``.
        begun = event.data["writes_begun"]
        ended = event.data["writes_ended"]
        if shard is None or not (begun or ended):
            return
        at_ms = event_time_ms(event, self.cluster.members, self.cluster.time.now_ms)
        self._count_own((node, number), member, at_ms, begun=begun, ended=ended)
        if begun:
            for other in shard.group.replicas:
                if other != node:
                    self._count_as_witness((other, number), shard, node, at_ms, begun)

    def _count_own(self, replica: Replica, member: Member, at_ms: int, *, begun: int, ended: int) -> None:
        """Process a report of a replica."""
        counter = self._counters.get(replica)
        absence = self._absences.get(replica)
        if counter is None or counter.process_ms != member.process_ms:
            counter = _Counter(member.process_ms, at_ms)
            self._counters.set_newest(replica, counter)
            # Even if it has missed nothing, a new process applies old writes first, and is no witness until then.
            absence = absence or self._begin_absence(replica, witnesses=())
            absence.is_back = True
            absence.period = None
        if member.lost_ms > counter.reported_ms:
            counter.open = 0
        counter.reported_ms = at_ms
        counter.open += begun - ended
        if absence is None:
            return
        if absence.is_tentative:
            del self._absences[replica]
            return
        absence.is_back = True
        period = self._running_period(replica, absence)
        period.was_idle |= counter.open <= 0
        absence.own += begun

    def _count_as_witness(self, replica: Replica, shard: Shard, witness: int, at_ms: int, writes: int) -> None:
        """Process for a replica that another one of its shard has reported writes."""
        absence = self._absences.get(replica)
        if absence is None:
            counter = self._counters.get(replica)
            if counter is not None and at_ms > counter.reported_ms + COUNTED_MS:
                self._begin_absence(replica, self._working_replicas(replica, shard))
        elif not self._is_counted(replica, absence) or not (absence.is_back or self._witnesses(replica, absence)):
            # The writes from now on may still show a loss.
            self._begin_absence(replica, self._working_replicas(replica, shard), is_back=absence.is_back)
        elif witness in absence.others and at_ms >= absence.from_ms + _UNREPORTED_MS:
            if absence.is_back:
                period = self._running_period(replica, absence)
                period.peak = max(period.peak, writes)
            absence.others[witness] += writes

    def _begin_absence(self, replica: Replica, witnesses: Iterable[int], *, is_back: bool = False) -> _Absence:
        absence = _Absence(self.cluster.time.now_ms, dict.fromkeys(witnesses, 0), is_back=is_back)
        self._absences.set_newest(replica, absence)
        return absence

    def _running_period(self, replica: Replica, absence: _Absence) -> _Period:
        """Return the period of an absence. Begin one if it has none."""
        if absence.period is None:
            others = min(self._witness_counts(replica, absence), default=0)
            absence.period = _Period(self.cluster.time.now_ms, own_before=absence.own, others_before=others)
        return absence.period

    # Which counts can be compared.

    def _working_replicas(self, absent: Replica, shard: Shard) -> Iterator[int]:
        """Yield the nodes of the other replicas that count their writes, and have no old ones to apply."""
        absent_node, number = absent
        absent_counter = self._counters.get(absent)
        # An absence that was begun anew, as after a move, no longer shows that a replica had stopped before this one.
        from_ms = absent_counter.reported_ms - _UNREPORTED_MS if absent_counter else 0
        for node in shard.group.replicas:
            absence = self._absences.get((node, number))
            is_in_step = absence is None or absence.is_tentative
            counter = self._counter_of_process((node, number))
            if node != absent_node and is_in_step and counter and counter.reported_ms >= from_ms:
                yield node

    def _counter_of_process(self, replica: Replica) -> _Counter | None:
        """Return the counter of a replica; ``None`` unless the present process of its node has reported a write."""
        counter = self._counters.get(replica)
        member = self.cluster.members.get(replica[0])
        return counter if counter and member and counter.process_ms == member.process_ms else None

    def _is_counted(self, replica: Replica, absence: _Absence) -> bool:
        """Return whether the replica would have reported all that it has got in an absence."""
        node, number = replica
        cluster = self.cluster
        member = cluster.members.get(node)
        shard = cluster.shards.evidence.get(number)
        if member is None or shard is None or node not in shard.group.replicas:
            return False
        # A snapshot brings writes that no counter shows.
        has_moved = shard.move is not None and shard.move.step_ms >= absence.from_ms
        if has_moved or member.lost_ms > absence.from_ms or cluster.time.pause.ends_after(absence.from_ms):
            return False
        # A process that is killed takes its late reports with it. So does one that works without a path to the daemon.
        if _is_late(member) and not absence.is_back:
            return False
        if cluster.members.is_talking(node):
            evidence = shard.group.replicas[node]
            return evidence.counts_writes or evidence.fsync_s < evidence.first_s + _UNCOUNTED_S
        has_ended = member.stream == CLOSED and not member.is_still_reached
        return has_ended or bool(cluster.members.reports.about(node))

    def _witnesses(self, replica: Replica, absence: _Absence) -> list[int]:
        """Return the witnesses of an absence that have not restarted, lost events or missed writes since."""
        nodes = []
        for node in absence.others:
            counter = self._counter_of_process((node, replica[1]))
            if counter is None:
                continue
            changed_ms = max(counter.process_ms, counter.missed_ms, self.cluster.members[node].lost_ms)
            if changed_ms <= absence.from_ms:
                nodes.append(node)
        return nodes

    def _witness_counts(self, replica: Replica, absence: _Absence) -> list[int]:
        """Return the writes of each witness. One that is behind or away itself would hide a loss, and is left out."""
        counts = []
        for node in self._witnesses(replica, absence):
            own_absence = self._absences.get((node, replica[1]))
            is_behind = own_absence is not None and own_absence.lag > _FEW_WRITES
            if not is_behind and self.cluster.members.is_talking(node):
                counts.append(absence.others[node])
        return counts

    # Comparing.

    def process_second(self) -> None:
        for replica in [replica for replica, absence in self._absences.items() if absence.period]:
            self._judge_period(replica, self._absences[replica])
        if self._losses and not self._may_find_further_losses():
            for replica in list(self._losses):
                self._report_loss(replica, self._losses.pop(replica))

    def _judge_period(self, replica: Replica, absence: _Absence) -> None:
        """End the period of an absence if it is due. If the replica was in step in it, end the absence too."""
        period = absence.period
        if period is None or not self._is_counted(replica, absence):
            absence.period = None
            return
        lasted_ms = self.cluster.time.now_ms - period.from_ms
        if not self._witnesses(replica, absence):
            if lasted_ms >= _IN_STEP_MS:
                del self._absences[replica]
            return
        others = min(self._witness_counts(replica, absence), default=0)
        new_writes = others - period.others_before
        if new_writes <= 0 and lasted_ms >= APPLYING_MS:
            # It has only applied old writes. They must not spoil the period of the next new one.
            absence.period = None
        elif lasted_ms >= _IN_STEP_MS:
            absence.period = None
            own_writes = absence.own - period.own_before
            is_in_step = own_writes > 0 and abs(own_writes - new_writes) <= 1 + _IN_STEP_SHARE * new_writes
            if is_in_step:
                self._compare(replica, absence, period, others)

    def _compare(self, replica: Replica, absence: _Absence, period: _Period, others: int) -> None:
        """End the absence of a replica that is in step. It has a loss if it has far fewer writes than ``others``."""
        # The witnesses can be one report ahead, and have applied a write a moment earlier.
        has_missed = others - absence.own > _FEW_WRITES + 2 * period.peak
        # A replica, or its reports, can also be behind by a constant number of writes.
        if has_missed and (not period.was_idle or _is_late(self.cluster.members[replica[0]])):
            return
        del self._absences[replica]
        if has_missed:
            now_ms = self.cluster.time.now_ms
            self._counters[replica].missed_ms = now_ms
            self._losses.set_newest(replica, _Loss(absence.from_ms, now_ms, own=absence.own, others=others))

    # Results.

    def _may_find_further_losses(self) -> bool:
        """Return whether the losses wait for a further replica that is back, and still has too few writes."""
        oldest = next(iter(self._losses.values()))
        if self.cluster.time.now_ms - oldest.found_ms >= _TOGETHER_MS:
            return False
        return any(absence.is_back and absence.lag > _FEW_WRITES for absence in self._absences.values())

    def _report_loss(self, replica: Replica, loss: _Loss) -> None:
        self.cases.report_condition(
            subject_of(replica),
            f"Since it went away, {self.cluster.engine_text(replica)} has applied {loss.own:,} writes, and the other"
            f" replicas at least {loss.others:,}. It applies new ones again, so it has skipped the rest.",
            since_ms=loss.from_ms,
            expires_after_ms=_EXPIRES_AFTER_MS,
        )

    def short_replicas(self) -> Iterator[Replica]:
        """Yield the replicas of talking nodes that have fewer writes than each witness, and no finding for that yet."""
        yield from self._losses
        for replica, absence in self._absences.items():
            if absence.lag <= _FEW_WRITES or not self.cluster.members.is_talking(replica[0]):
                continue
            if self._counter_of_process(replica) and self._is_counted(replica, absence):
                others = min(self._witness_counts(replica, absence), default=0)
                if others - absence.own > _FEW_WRITES:
                    yield replica

    def suspects(self) -> Iterator[Suspect]:
        for replica in self.short_replicas():
            absence = self._losses.get(replica) or self._absences[replica]
            detail = f"The writes that {self.cluster.engine_text(replica)} has missed are not applied yet."
            yield Suspect(subject_of(replica), absence.from_ms, detail)


def _is_late(member: Member) -> bool:
    """Return whether reports of a node may still be on their way."""
    return member.is_behind or member.lag_ms > APPLYING_MS


def short_replicas(rules: Iterable[Rule]) -> set[Replica]:
    """Return the replicas that have clearly fewer writes than the others, and are not in step yet.

    :param rules: the enabled ones.
    """
    return {replica for rule in rules if isinstance(rule, WritesMissed) for replica in rule.short_replicas()}

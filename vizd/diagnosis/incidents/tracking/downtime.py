"""Dates what happened while the daemon did not run, by the events that the nodes have buffered meanwhile.

Verdicts and findings change when these events arrive, which is after the start. So without this module, an outage that
ended in the downtime would last until the start, and one that began in it would begin after the start.

The ordinary judge of shards can't do this. It reads a window once, and takes each event for the present. But the nodes
reconnect seconds apart, and each sends its whole buffer at once: the order of the downtime is known only when the last
one has done so. To wait for that would delay each verdict and page after a start.
"""

import msgspec

from vizd.diagnosis.incidents.spans import overlap
from vizd.diagnosis.incidents.tracking.absence import BACK, NEW_PROCESS, Absence
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import COUNTED_MS, NEVER_MS, Event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.pause import READING_MS, RECONNECT_MS
from vizd.diagnosis.verdicts.status import TALKING
from vizd.diagnosis.verdicts.timings import LONGEST_SUSPECTING_MS
from vizd.eventlog.marks import CLOSED, SILENT

__all__ = ["Backlog", "Downtime"]

_CATCH_UP_MS = 2 * RECONNECT_MS
"""Within this time after the start, the nodes reconnect and deliver their buffers, and the verdicts follow."""
_UNNOTICED_MS = 5_000
"""The verdict of a shard shows within this time of its last write that it has stopped."""
_KEPT_MS = 600_000
"""The evidence is kept for this time after the start, because a finding can close minutes after its condition."""


class Backlog(msgspec.Struct, array_like=True):
    """What the buffered events show about the last downtime. All times are within it. Keyframes store this.

    :ivar from_ms: the start of the downtime, and ``to_ms`` its end; both 0 if there was none recently.
    :ivar has_losses: a buffer has overflowed, so the first event that arrived may not be the first that happened.
    :ivar first_event_ms: by node.
    :ivar first_alive_ms: by node, when another one first reported it as alive; ``last_alive_ms`` is the last time.
    :ivar missed_ms: by node, when another one first missed it after ``last_alive_ms``.
    :ivar first_election_ms: by shard.
    :ivar first_write_ms: by shard; ``last_write_ms`` too.
    """

    from_ms: int = 0
    to_ms: int = 0
    has_losses: bool = False
    first_event_ms: dict[int, int] = {}
    first_alive_ms: dict[int, int] = {}
    last_alive_ms: dict[int, int] = {}
    missed_ms: dict[int, int] = {}
    first_election_ms: dict[int, int] = {}
    first_write_ms: dict[int, int] = {}
    last_write_ms: dict[int, int] = {}

    def covers(self, at_ms: int) -> bool:
        """Return whether an instant is in the downtime."""
        return self.from_ms <= at_ms < self.to_ms

    def is_catching_up(self, at_ms: int) -> bool:
        """Return whether what the daemon notices at this instant may have happened in the downtime."""
        return self.to_ms > 0 and self.to_ms <= at_ms <= self.to_ms + _CATCH_UP_MS


class Downtime:
    """Collects the ``Backlog``, and dates incidents with it. ``cluster`` must fold each window first."""

    def __init__(self, cluster: Cluster) -> None:
        self.backlog = Backlog()
        self._cluster = cluster

    # Collecting.

    def fold(self) -> None:
        """Process the current window."""
        time = self._cluster.time
        if time.pause_from_ms and time.now_ms == time.pause_to_ms > self.backlog.to_ms:
            self._begin(time.pause_from_ms, time.pause_to_ms)
        if not self.backlog.to_ms:
            return
        if self.backlog.is_catching_up(time.now_ms):
            self._process_window()
        elif time.now_ms - self.backlog.to_ms > _KEPT_MS:
            self.backlog = Backlog()

    def _begin(self, from_ms: int, to_ms: int) -> None:
        # A daemon that stops again at once has received a part of the evidence, which no node sends again.
        if not self.backlog.is_catching_up(from_ms):
            self.backlog = Backlog(from_ms)
        self.backlog.to_ms = to_ms

    def _process_window(self) -> None:
        cluster = self._cluster
        backlog = self.backlog
        backlog.has_losses |= any(member.lost_ms >= backlog.to_ms for member in cluster.members.evidence.values())
        for leader in cluster.shards.events.new_leaders:
            if backlog.covers(leader.election.at_ms):
                _keep_earliest(backlog.first_election_ms, leader.shard, leader.election.at_ms)
        for event in cluster.events.values():
            at_ms = event_time_ms(event, cluster.members, cluster.time.now_ms)
            if event.is_from_replaced_process or not backlog.covers(at_ms):
                continue
            _keep_earliest(backlog.first_event_ms, event.node, at_ms)
            if event.facet.kind.type.name == "Swim":
                self._process_report(event, at_ms)
            elif event.kind == "Operations":
                self._process_operations(event, at_ms)

    def _process_report(self, event: Event, at_ms: int) -> None:
        """Process a Swim event. The nodes deliver their buffers in any order, so only the times of the events count."""
        backlog = self.backlog
        node = event.data["node"]
        if node == event.node or node not in self._cluster.members:
            return
        last_alive_ms = backlog.last_alive_ms.get(node, 0)
        if event.kind == "Alive":
            _keep_earliest(backlog.first_alive_ms, node, at_ms)
            backlog.last_alive_ms[node] = max(at_ms, last_alive_ms)
            if backlog.missed_ms.get(node, NEVER_MS) <= at_ms:
                del backlog.missed_ms[node]
        elif event.kind != "Leave" and at_ms >= last_alive_ms:
            _keep_earliest(backlog.missed_ms, node, at_ms)

    def _process_operations(self, event: Event, at_ms: int) -> None:
        backlog = self.backlog
        shard = event.shard
        member = self._cluster.members.get(event.node)
        if member is None or shard is None or shard not in self._cluster.statuses.shards:
            return
        ended = event.data["writes_ended"]
        # A new process first applies the old writes of its own log.
        is_new_process = member.process_ms > backlog.from_ms
        if not ended or (is_new_process and at_ms < backlog.first_election_ms.get(shard, NEVER_MS)):
            return
        _keep_earliest(backlog.first_write_ms, shard, at_ms)
        backlog.last_write_ms[shard] = max(at_ms, backlog.last_write_ms.get(shard, 0))

    # What has begun in the downtime.

    def missed_ms(self, node: int) -> int | None:
        """Return when a node went away in the downtime; ``None`` if it has not, or has sent data since."""
        return self.backlog.missed_ms.get(node) if self._is_unheard(node) else None

    def hides_start(self, node: int, since_ms: int) -> bool:
        """Return whether an absence is dated after the downtime only because no event shows its start."""
        # The last messages that a frozen daemon reads are dated by the start of their window, just before ``to_ms``.
        is_at_start = self.backlog.is_catching_up(since_ms) or self.backlog.is_catching_up(since_ms + READING_MS)
        return is_at_start and self._is_unheard(node)

    def _lost_ms(self, node: int) -> int | None:
        """Return when a node went away just before the downtime, or in it; ``None`` if nothing shows that."""
        member = self._cluster.members.get(node)
        if member is None or member.away_ms is None or member.stream not in (CLOSED, SILENT):
            return self.missed_ms(node)
        # The daemon has seen this itself, but was stopped before a finding about the shards could open.
        was_just_before = self.backlog.from_ms - _CATCH_UP_MS <= member.stream_ms <= self.backlog.from_ms
        has_not_returned = node not in self.backlog.last_alive_ms
        return member.away_ms if was_just_before and has_not_returned else self.missed_ms(node)

    def _is_unheard(self, node: int) -> bool:
        """Return whether a node has sent no data since the downtime began."""
        member = self._cluster.members.get(node)
        if member is None:
            return False
        # A daemon that was frozen reads the last messages of a node when it continues.
        is_only_backlog = member.stream != TALKING and member.heard_ms <= self.backlog.to_ms + READING_MS
        return member.heard_ms <= self.backlog.from_ms or is_only_backlog

    def _was_down_throughout(self, node: int) -> bool:
        """Return whether a node is down, and nothing has shown it alive since the downtime began."""
        status = self._cluster.statuses.nodes.get(node)
        is_down = status is not None and status.is_down
        return is_down and self._is_unheard(node) and node not in self.backlog.last_alive_ms

    def _has_written_since(self, shard: int) -> bool:
        return self._cluster.shards.evidence[shard].leadership.committed_s * 1_000 >= self.backlog.to_ms

    def _stop_ms(self, shard: int) -> int | None:
        """Return when a shard stopped around the downtime because nodes went away; ``None`` if nothing shows that."""
        status = self._cluster.statuses.shards.get(shard)
        if status is None:
            return None
        lost = {node: at_ms for node in status.replicas if (at_ms := self._lost_ms(node)) is not None}
        away = lost.keys() | filter(self._was_down_throughout, status.replicas)
        has_lost_majority = 2 * len(away) >= len(status.replicas)
        if not lost or not (has_lost_majority or status.latest_leader in lost) or self._has_written_since(shard):
            return None
        return max(*lost.values(), self.backlog.last_write_ms.get(shard, 0))

    def _may_have_stopped(self, shard: int, record: Record) -> bool:
        """Return whether the cause of an outage that is noticed just after the start can lie in the downtime."""
        replicas = self._cluster.statuses.shards[shard].replicas
        if shard in self.backlog.last_write_ms or any(map(self._is_unheard, replicas)):
            return True
        pause = (self.backlog.from_ms, self.backlog.to_ms)
        if any(each.node in replicas and overlap(each.span, pause) for each in record.absences):
            return True
        # Rules date a failure of storage by the arrival of its events, so an older one seems to begin at the reconnect.
        failures = (each for each in record.lasting if each.stops_replicas and each.node in replicas)
        return any(each.from_ms <= self.backlog.to_ms + RECONNECT_MS for each in failures)

    def earliest_stop_ms(self, shard: int, noticed_ms: int, record: Record) -> int:
        """Return since when a shard may have taken no writes, if the downtime can hide that; else ``noticed_ms``."""
        backlog = self.backlog
        evidence = self._cluster.shards.evidence[shard]
        worked_ms = evidence.progress.worked_ms - COUNTED_MS
        # The shard may have stopped just before the downtime, too late for a verdict.
        has_worked_just_before = 0 <= backlog.from_ms - worked_ms <= _UNNOTICED_MS + COUNTED_MS
        unobserved_ms = worked_ms if has_worked_just_before else backlog.from_ms
        if backlog.covers(noticed_ms):
            # Swim dates only the end of a process. Its disk may have failed earlier, which counted writes would show.
            failed_ms = max(noticed_ms - LONGEST_SUSPECTING_MS, unobserved_ms)
            possible_ms = unobserved_ms if evidence.reports_commits else failed_ms
        elif backlog.is_catching_up(noticed_ms) and self._may_have_stopped(shard, record):
            possible_ms = unobserved_ms
        else:
            return noticed_ms
        # Fsyncs are dated by their arrival. A write after the outage was noticed says nothing about its start.
        signs_ms = [worked_ms, self._last_write_ms(shard)] if evidence.reports_commits else []
        return min(noticed_ms, max([possible_ms, *(at_ms for at_ms in signs_ms if at_ms <= noticed_ms)]))

    def _last_write_ms(self, shard: int) -> int:
        """Return until when any replica applied writes in the downtime without a stall. A dead leader sends none."""
        written_ms = self.backlog.last_write_ms.get(shard, 0)
        replicas = self._cluster.shards.evidence[shard].group.replicas.values()
        stalls_ms = [replica.stall_from_ms for replica in replicas if replica.stalls_at(written_ms)]
        return min([written_ms - COUNTED_MS, *stalls_ms])

    # What has ended in the downtime.

    def _return_ms(self, absence: Absence) -> int | None:
        """Return when a node came back in the downtime; ``None`` if no event shows that."""
        if self._cluster.members.is_watched(absence.node):
            return None
        # A reporter that has restarted may list a dead node as alive, so only the new process itself is believed.
        if absence.has_ended_as(NEW_PROCESS):
            return self.backlog.first_event_ms.get(absence.node)
        # No event shows when a node that only sent no data could have connected again.
        was_missed = not absence.milestone_by_kind.keys() <= {CLOSED, SILENT}
        if absence.has_ended_as(BACK) and was_missed:
            return self.backlog.first_alive_ms.get(absence.node)
        return None

    def _resumed_ms(self, problem: Problem, record: Record) -> int | None:
        """Return when the shard of an outage took writes again in the downtime; ``None`` if no event shows that."""
        shard = self._cluster.shards.evidence.get(problem.shard) if problem.shard is not None else None
        # While a disk fails or an engine stalls, a single write shows no recovery.
        if problem.shard is None or shard is None or any(each.stops_replicas for each in record.problems):
            return None
        if shard.stalled_ms or shard.last_stall_ms >= problem.from_ms:
            return None
        expects_writes = shard.reports_commits and shard.progress.is_used
        elected_ms = None if expects_writes else self.backlog.first_election_ms.get(problem.shard)
        resumed_ms = self.backlog.first_write_ms.get(problem.shard, elected_ms)
        # The outage may be due to a later failure, and this sign of work be from before it.
        failed_ms = max((each.since_ms for each in record.absences if each.node in shard.nodes), default=0)
        return resumed_ms if resumed_ms is not None and resumed_ms > failed_ms else None

    def _end_ms(self, problem: Problem, record: Record) -> int | None:
        """Return when a problem ended in the downtime; ``None`` if no event shows that."""
        if problem.traits.is_outage:
            return self._resumed_ms(problem, record)
        if problem.traits.is_absence:
            # The problem that all nodes are away has no node.
            ends_ms = [each.end_ms(NEVER_MS) for each in record.absences if problem.node in (None, each.node)]
        elif problem.traits.shows_outage:
            ends_ms = [each.to_ms or NEVER_MS for each in record.problems if each.traits.is_outage]
        else:
            return None
        end_ms = max(ends_ms, default=NEVER_MS)
        return end_ms if self.backlog.covers(end_ms) else None

    # Correcting.

    def date_starts(self, record: Record) -> None:
        """Move the starts of new absences and outages into the downtime. Call it before their time is counted."""
        if not self.backlog.to_ms:
            return
        # The node that missed another one first may be the last to deliver its buffer.
        for absence in record.absences:
            missed_ms = self.backlog.missed_ms.get(absence.node, NEVER_MS)
            if missed_ms < absence.since_ms < self.backlog.to_ms:
                absence.since_ms = missed_ms
                record.from_ms = min(record.from_ms, missed_ms)
        for problem in record.lasting:
            if problem.traits.is_outage and problem.shard is not None and self.backlog.is_catching_up(problem.from_ms):
                problem.from_ms = self._stop_ms(problem.shard) or problem.from_ms
                record.from_ms = min(record.from_ms, problem.from_ms)

    def date_ends(self, record: Record) -> None:
        """Move the ends that the daemon has noticed just after its start, or else mark them as not known."""
        backlog = self.backlog
        if record.from_ms >= backlog.to_ms:
            return
        for absence in record.absences:
            if absence.end is not None and backlog.is_catching_up(absence.end.at_ms):
                return_ms = self._return_ms(absence)
                if return_ms is not None and return_ms > absence.since_ms:
                    absence.end = msgspec.structs.replace(absence.end, at_ms=return_ms)

        # A publisher reconnects sooner. So a node that is back only after this was still away while the daemon ran.
        late_ms = backlog.to_ms + RECONNECT_MS
        # The outages are first, because the ends of other problems can follow from theirs.
        for problem in sorted(record.problems, key=lambda problem: not problem.traits.is_outage):
            if problem.to_ms is None or not backlog.is_catching_up(problem.to_ms):
                continue
            end_ms = self._end_ms(problem, record)
            if end_ms is not None and end_ms > problem.from_ms:
                problem.to_ms = end_ms
                problem.is_end_unknown = backlog.has_losses
            else:
                follows_late_return = any(late_ms < each.end_ms(0) <= problem.to_ms for each in record.absences)
                problem.is_end_unknown = not follows_late_return

        outage_ends_ms = [problem.to_ms or NEVER_MS for problem in record.problems if problem.traits.is_outage]
        last_end_ms = max(outage_ends_ms, default=NEVER_MS)
        if backlog.covers(last_end_ms):
            record.end_outages(last_end_ms)


def _keep_earliest(times_ms: dict[int, int], key: int, at_ms: int) -> None:
    times_ms[key] = min(at_ms, times_ms.get(key, NEVER_MS))

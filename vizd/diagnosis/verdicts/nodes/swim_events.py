"""Turns Swim events into evidence about nodes.

Swim is the protocol with which the nodes probe each other. In each event its publisher, the reporter, says something
about a node:

    Alive      it answers
    Suspect    it does not answer
    Confirm    it has not answered for so long that the reporter takes it as dead
    Leave      it leaves the cluster in order
"""

from collections.abc import Iterator
from contextlib import contextmanager

from vizd.diagnosis.verdicts.event import Event, LogTime
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.node_evidence import LEAVING_MS, RESTATING_MS, Member
from vizd.diagnosis.verdicts.nodes.reports import CONFIRMED, Report
from vizd.diagnosis.verdicts.pause import RECONNECT_MS
from vizd.diagnosis.verdicts.status import NEVER_OPENED, SUSPECT, TALKING
from vizd.diagnosis.verdicts.timings import MAX_CONFIRMING_MS, USUAL_SUSPECTING_MS
from vizd.eventlog.marks import INTERRUPTED

__all__ = ["SwimEvents"]

_OLD_SUSPICION_MS = USUAL_SUSPECTING_MS
"""For this time after a restart, a suspicion is taken to come from a probe of the previous process."""


class SwimEvents:
    """Records in ``Members`` what the nodes report about each other."""

    def __init__(self, time: LogTime, members: Members) -> None:
        self._time = time
        self._members = members
        self._are_current = False

    @contextmanager
    def taken_as_current(self) -> Iterator[None]:
        """Take the events in this context as the newest about their nodes, however old they are."""
        self._are_current = True
        try:
            yield
        finally:
            self._are_current = False

    def process_event(self, event: Event) -> None:
        """Process a Swim event. The node that it is about becomes a member, unless it was removed."""
        members = self._members
        reporter = event.node
        node = event.data["node"]
        at_ms = event_time_ms(event, members, self._time.now_ms)
        members.contests.process_swim_event(event, at_ms)
        # The reports of a process end when it is replaced. So one that arrives even later does not count.
        if event.is_from_replaced_process:
            return
        self._note_reporter(event, at_ms)
        members.deaths.process_swim_event(event, at_ms)
        is_outdated = node in members.former or self._is_outdated(event, at_ms)
        # Even after an outdated confirmation, the reporter no longer probes the node.
        if event.kind == "Confirm" and reporter != node and (node in members or not is_outdated):
            members.get_or_add(node).note_confirmation(reporter, at_ms)
            members.reconsider_reported(node)
        if is_outdated:
            return
        # If a watched node reports itself as alive, it has only answered its watcher. Its stream shows that already.
        if event.kind == "Alive" and reporter == node and members.is_watched(node):
            return

        member = members.get_or_add(node)
        members.reconsider_reported(node)
        before = self._facts_for_all_shards(node, member)
        if event.kind != "Alive" and not member.has_left and not self._are_current:
            member.suspend_reports(until_ms=self._awaited_until_ms(event, member, at_ms))
        if event.kind == "Alive":
            self._process_alive(node, member, reporter, at_ms)
        elif event.kind == "Leave":
            member.is_alive = False
            # The node itself knows best: a much earlier Leave may have been wrong.
            if member.left_ms is None or (reporter == node and at_ms > member.left_ms + MAX_CONFIRMING_MS):
                member.left_ms = at_ms
        elif reporter != node:
            state = CONFIRMED if event.kind == "Confirm" else SUSPECT
            self._process_report(member, Report(reporter=reporter, node=node, state=state, since_ms=at_ms))

        # Without a stream, only Swim shows whether the node is away.
        if member.stream == NEVER_OPENED:
            if member.is_alive:
                member.away_ms = None
            elif not member.away_ms:
                member.away_ms = at_ms
        if self._facts_for_all_shards(node, member) != before:
            members.reconsider_node(node)

    def _note_reporter(self, event: Event, at_ms: int) -> None:
        """Process that the Swim of the event's publisher runs."""
        members = self._members
        member = members.get(event.node)
        if member is None or member.is_watched:
            return
        if at_ms < member.first_swim_ms and not event.restated:
            member.first_swim_ms = at_ms
            if member.former_left_ms is not None:
                members.reconsider_node(event.node)
        has_started_late = member.awaits_swim and not member.awaits_contact and not member.has_contact
        if has_started_late and event.kind == "Alive":
            members.doubt_reports(event.node)
        member.reports_swim = True
        member.awaits_swim = False
        if event.data["node"] == event.node:
            return
        subject = members.get(event.data["node"])
        is_missed_by_all = subject is not None and (subject.is_away or subject.is_starting(self._time.now_ms))
        if event.kind == "Alive":
            members.end_start(event.node)
        elif not is_missed_by_all:
            # It can't reach a node that works, so the reports about it may show a partition.
            members.end_start(event.node, keeps_reports=True)

    def _facts_for_all_shards(self, node: int, member: Member) -> tuple[object, ...]:
        """Return what an event can change for all shards of a node, even if the status of the node stays the same."""
        is_reported = bool(self._members.reports.about(node))
        return is_reported, member.is_unproven, member.away_ms, member.awaited_until_ms

    def _awaited_until_ms(self, event: Event, member: Member, at_ms: int) -> int:
        """Return until when the node of a Suspect, Confirm or Leave may show that this is history; 0 if it can't."""
        now_ms = self._time.now_ms
        if member.stream == TALKING:
            if event.kind == "Leave":
                return 0
            return now_ms + RESTATING_MS if at_ms < member.process_ms else member.awaited_until_ms
        # The wait would also suspend a confirmation that counts already.
        if self._last_confirmed_ms(event.data["node"]):
            return 0
        # An event that no daemon has acked is not restated, however long it has been in its buffer.
        is_old = event.restated or now_ms - at_ms > MAX_CONFIRMING_MS
        awaited_ms = member.stream_observed_from_ms(self._time) if member.stream == INTERRUPTED else member.stream_ms
        due_ms = awaited_ms + RECONNECT_MS
        is_expected = member.stream in (NEVER_OPENED, INTERRUPTED) and now_ms < due_ms
        return due_ms if is_old and is_expected else 0

    def _last_confirmed_ms(self, node: int) -> int:
        """Return the time of the newest confirmation of a node; 0 if there is none, or it may be history."""
        reports = () if self._members.is_awaited(node) else self._members.reports.about(node).values()
        return max((report.since_ms for report in reports if report.state == CONFIRMED), default=0)

    def _is_outdated(self, event: Event, at_ms: int) -> bool:
        """Return whether an event is no longer true of its node.

        :param at_ms: when the event happened, by the clock of the log.
        """
        # In a stable cluster, the last Alive about a node is as old as its process.
        if event.kind == "Alive":
            return False
        member = self._members.get(event.data["node"])
        if member is None:
            return self._has_expired(at_ms)
        if event.kind == "Suspect":
            return self._is_suspect_outdated(event, member, at_ms)
        if event.kind == "Confirm":
            return self._is_confirm_outdated(event, member, at_ms)
        return self._is_leave_outdated(event, member, at_ms)

    def _is_suspect_outdated(self, event: Event, member: Member, at_ms: int) -> bool:
        """Return whether a suspicion comes from a probe of an earlier process."""
        has_started_again = member.is_restart and not member.awaits_contact
        if has_started_again and event.node != event.data["node"]:
            return at_ms < member.process_ms + _OLD_SUSPICION_MS
        return self._predates_process(event, member, at_ms)

    def _is_confirm_outdated(self, event: Event, member: Member, at_ms: int) -> bool:
        """Return whether a confirmation follows a suspicion that has ended, or is about an earlier process."""
        reporter = event.node
        # A node may go on to confirm a suspicion that a return, a start, a write or an election has overruled.
        is_just_overruled = member.overruled_ms > 0 and at_ms - member.overruled_ms < MAX_CONFIRMING_MS
        may_be_overruled = is_just_overruled or self._members.is_watched(reporter) or reporter in member.missed_by
        if member.stream == TALKING and may_be_overruled:
            return reporter not in self._members.reports.about(event.data["node"])
        # Even a new process may have started inside a partition. Its writes decide that later.
        if member.stream == TALKING and not (member.is_restart or member.is_watched):
            return False
        return self._predates_process(event, member, at_ms)

    def _is_leave_outdated(self, event: Event, member: Member, at_ms: int) -> bool:
        """Return whether the node has come back or has continued to work since a Leave."""
        is_back = event.restated and at_ms < (member.vouched_ms or 0)
        # A process that connects while it leaves says so itself.
        has_connected_since = event.node != event.data["node"] and at_ms < member.process_ms
        # Only a live confirmation outranks it. An old one may be from a node that has missed the Leave.
        confirmed_ms = self._last_confirmed_ms(event.data["node"])
        has_failed_since = confirmed_ms >= max(at_ms + LEAVING_MS, member.stream_ms - MAX_CONFIRMING_MS)
        has_outlived = member.has_outlived(at_ms, self._time.now_ms)
        is_disproved = is_back or has_connected_since or has_failed_since or has_outlived
        return (is_disproved and not self._are_current) or self._predates_process(event, member, at_ms)

    def _predates_process(self, event: Event, member: Member, at_ms: int) -> bool:
        """Return whether an event is too old to be about the present process of a member."""
        if member.incarnation is None:
            return self._has_expired(at_ms)
        is_replaced = member.is_restart and event.node != event.data["node"]
        # A restated event may be about an earlier process that the daemon has never seen. Nor does it explain why a
        # node has gone away since.
        may_be_replaced = event.restated and (member.is_new or member.is_away)
        return at_ms < member.process_ms and (is_replaced or may_be_replaced)

    def _has_expired(self, at_ms: int) -> bool:
        """Return whether a node that went away at this time would be forgotten by now."""
        return at_ms < self._time.now_ms - self._members.forget_after_ms

    def _process_report(self, member: Member, report: Report) -> None:
        """Process a suspicion or a confirmation of a member."""
        member.is_alive = False
        if not self._members.reports.about(report.node):
            member.has_won = False
        # For the shards of a talking node, a confirmation says no more than the suspicion before it.
        if member.stream != TALKING or report.reporter not in self._members.reports.about(report.node):
            self._members.reconsider_link(report.reporter, report.node)
        self._members.reports.add(report)

    def _process_alive(self, node: int, member: Member, reporter: int, at_ms: int) -> None:
        """Process a report that a node is alive. This withdraws the reporter's suspicion or confirmation, if any."""
        reports = self._members.reports.about(node)
        withdrawn = reports.get(reporter)
        ended = set()
        if withdrawn is not None:
            ended.add(withdrawn)
        # A reporter that has restarted may list a dead node as alive. So the report has further effects only if the
        # stream of the node does not contradict it.
        if member.stream in (TALKING, NEVER_OPENED, INTERRUPTED):
            if at_ms >= (member.left_ms or 0):
                member.left_ms = None
            # A node refutes all suspicions at once, so those of other reporters end, too.
            suspicions = [report for report in reports.values() if report.state == SUSPECT]
            ended.update(report for report in suspicions if report.since_ms <= at_ms)
        self._members.reports.end(ended, at_ms)
        for report in ended:
            self._members.reconsider_link(report.reporter, node)

        member.is_alive = True
        member.vouched_ms = max(at_ms, member.vouched_ms or 0)
        member.confirmed_ms = {other: ms for other, ms in member.confirmed_ms.items() if other != reporter}
        if reporter != node and member.stream == TALKING:
            member.voucher = reporter
        self._end_doubts(node, member, reporter)
        if withdrawn is not None and withdrawn.state == CONFIRMED:
            # Only a closed port keeps the node dead. If others still confirm it, the next verdict makes it dead again.
            member.is_dead = member.keeps_refusing(self._time.now_ms)
            member.healed_ms = self._time.now_ms if member.stream == TALKING else None

    def _end_doubts(self, node: int, member: Member, reporter: int) -> None:
        """Record that a node and its reporter reach each other. A restart of either may have left a doubt about it."""
        # What a node says about itself shows no contact.
        if reporter != node:
            member.is_unproven = False
            self._members.end_start(node)
        self._members.reconsider_link(reporter, node)
        member.note_reached(reporter)
        if reporter in self._members:
            self._members[reporter].note_reached(node)

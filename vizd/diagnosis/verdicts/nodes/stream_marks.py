"""Turns the marks of the log into evidence about nodes.

A mark is the log's note on the stream of a publisher: it has connected, sent a message, or disconnected. Marks show
whether a node is talking to the daemon, whether it has restarted, and how late and how complete its events are.
"""

from typing import Literal

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.node_evidence import RESTATING_MS, Member
from vizd.diagnosis.verdicts.nodes.reports import CONFIRMED
from vizd.diagnosis.verdicts.status import ENDED, NEVER_OPENED, TALKING
from vizd.eventlog.marks import CLOSED, FORGOTTEN, INTERRUPTED, SILENT, PublisherMark

__all__ = ["ProcessChange", "StreamMarks"]

ProcessChange = Literal["restarted", "disconnected"]


class StreamMarks:
    """Records in ``Members`` what each mark shows."""

    def __init__(self, time: LogTime, members: Members) -> None:
        self._time = time
        self._members = members

    def process_mark(self, mark: PublisherMark) -> ProcessChange | None:
        """Process a mark, and return what has happened to the process of its node, if anything.

        This runs for each message of each node. So the usual path calls no other method.
        """
        members = self._members
        publisher = mark.publisher
        # A publisher that the daemon has rejected says nothing about the node, whose stream belongs to another process.
        if mark.refused:
            members.contests.process_refusal(publisher)
            members.deaths.process_refusal(publisher)
            return None
        if mark.connected is not None:
            members.contests.process_stream_change(mark)
        node = publisher.node
        member = members.evidence.get(node)
        # An operator can ask to forget a node. While its number is talking, that only accepts a duplicate.
        if mark.end == FORGOTTEN:
            if mark.forgets_node and member is not None and member.stream != TALKING:
                members.forget(node, by_operator=True)
            elif mark.forgets_node and members.deaths.is_displaced(node):
                members.deaths.end(node)
            return None

        change: ProcessChange | None = None
        if member is None or member.incarnation != publisher.incarnation or member.name != publisher.name:
            # If several daemons write to one log, the events or the disconnect of an older process can arrive late.
            # So only a connect replaces a known process.
            has_published = member is not None and member.incarnation is not None
            if not mark.connected and (has_published or node in members.former):
                return None
            member = self._start_process(mark)
            if member.is_restart:
                change = "restarted"

        # ``connected`` is ``None`` for a message. Like a connect, a message shows that the stream is open.
        if mark.connected is False:
            # A watcher can find the port of a node closed after the node has fallen silent.
            is_port_closed = member.is_watched and mark.end == CLOSED
            if member.stream in (TALKING, NEVER_OPENED) or is_port_closed:
                members.set_stream(node, INTERRUPTED if self._was_given_up(member, mark) else mark.end or ENDED)
                members.deaths.process_stream_end(node)
                change = "disconnected"
        else:
            if member.stream != TALKING:
                self._process_return(node, member)
            if mark.voters and mark.voters != member.voters:
                member.voters = mark.voters
                members.reconsider_node(node)
            member.heard_ms = self._time.now_ms

        # Record how late and how complete the events of the node are.
        if mark.skew_ms is not None:
            member.skew_ms = mark.skew_ms
            if member.max_skew_ms is None or mark.skew_ms > member.max_skew_ms:
                member.max_skew_ms = mark.skew_ms
        if mark.lost:
            member.lost_ms = self._time.now_ms
        if mark.is_waiting:
            member.is_behind = True
        elif member.is_waiting:
            member.waited_ms = self._time.now_ms
        member.is_waiting = mark.is_waiting
        return change

    def _was_given_up(self, member: Member, mark: PublisherMark) -> bool:
        """Return whether a publisher may have closed its stream only because the daemon was frozen."""
        is_closed_by_publisher = mark.end == CLOSED and not member.is_watched
        return is_closed_by_publisher and self._time.pause.may_have_closed(member.stream_ms, self._time.now_ms)

    def _start_process(self, mark: PublisherMark) -> Member:
        """Give a node a new ``Member`` for the process of this mark, and return it."""
        members = self._members
        node = mark.publisher.node
        before = members.get_or_add(node)
        member = Member(
            stream_ms=self._time.now_ms,
            name=mark.publisher.name,
            incarnation=mark.publisher.incarnation,
            process_ms=self._time.now_ms,
            is_new=mark.last_seq == 0,
            former_left_ms=before.left_ms,
            is_alive=before.is_alive,
            vouched_ms=before.vouched_ms,
            address=before.address,
            reports_swim=before.reports_swim,
            reports_engines=before.reports_engines,
            had_full_disk=before.had_full_disk,
            duplicates_ms=before.duplicates_ms,
            # A reporter that is forgotten can never withdraw its confirmation.
            confirmed_ms={reporter: at_ms for reporter, at_ms in before.confirmed_ms.items() if reporter in members},
        )
        # A node that starts to publish takes over from its watcher without a restart, unless its port was closed.
        takes_over = before.is_watched and not member.is_watched and before.stream != CLOSED
        member.is_restart = before.incarnation is not None and not takes_over
        member.awaits_swim = member.is_restart and member.reports_swim and not member.is_watched
        member.awaits_contact = member.awaits_swim
        member.overruled_ms = member.process_ms if member.awaits_swim else 0
        members.set_process(node, member)
        members.deaths.process_successor(mark.publisher, before, was_dead=members.is_confirmed_dead(node))
        # If the process has only just started, the Swim reports so far are about an earlier process, or by one.
        if member.is_restart or member.is_new:
            self._inherit_doubts(node, member, before)
            members.end_reports(node)
        elif before.incarnation is None and members.reports.about(node):
            member.suspend_reports(until_ms=member.process_ms + RESTATING_MS)
        return member

    def _inherit_doubts(self, node: int, member: Member, before: Member) -> None:
        """Pass on to a new process which members could not reach the previous one."""
        members = self._members
        reports = members.reports.about(node).values()
        was_missed = before.is_dead or bool(reports)
        confirmed_by = [report.reporter for report in reports if report.state == CONFIRMED]
        missed_by = {reporter for reporter in (*before.missed_by, *confirmed_by) if reporter in members}
        member.inherit_doubts(missed_by, is_unproven=was_missed and not before.is_alive)

    def _process_return(self, node: int, member: Member) -> None:
        """Process that a node is talking, and was not before."""
        members = self._members
        stream_before = member.stream
        is_back_at_once = member.may_reconnect
        members.set_stream(node, TALKING)
        members.deaths.process_talking(node)
        member.is_dead = False
        # The reload of a proxy heals no partition, and brings back no node that has left.
        if is_back_at_once:
            return
        reports = members.reports.about(node).values()
        is_confirmed = any(report.state == CONFIRMED for report in reports)
        if is_confirmed and stream_before in (SILENT, CLOSED):
            member.healed_ms = self._time.now_ms
        # A node that leaves closes its ports at once. But until it closes its stream, its publisher can reconnect.
        may_be_leaving = not member.is_watched and stream_before in (INTERRUPTED, SILENT)
        # A keyframe of 1.4.0 can have the Leave of an earlier process.
        if not may_be_leaving or (member.left_ms or 0) < member.process_ms:
            member.left_ms = None
        # A watched reporter does not always withdraw its report, so the return of the reported node overrules it.
        overruled = [report for report in reports if members.is_watched(report.reporter)]
        members.reports.end(overruled, self._time.now_ms)

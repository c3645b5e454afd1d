"""The members of the cluster: collects the evidence about each node, and has those judged whose evidence has changed.

The evidence has three sources. Marks, the log's notes on what happened to the stream of a publisher, show whether a
node is talking to the daemon. Swim events show what the nodes think of each other. Watch events show what a watcher
sees of a node from outside.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from statistics import median_low

from msgspec.structs import replace

from vizd.eventlog.window import CLOSED, FORGOTTEN, INTERRUPTED, SILENT, PublisherId, PublisherMark
from vizd.events.watchers import REFUSED
from vizd.verdicts.absent_nodes import AbsentNodes
from vizd.verdicts.event import NEVER_MS, Event, LogTime
from vizd.verdicts.node_evidence import FormerMember, Member
from vizd.verdicts.node_verdict import NodeJudge
from vizd.verdicts.phrases import Labels
from vizd.verdicts.reports import CONFIRMED, SUSPECTED, Reachability, Report, Reports, find_sides
from vizd.verdicts.status import DEAD, ENDED, LEFT, NEVER_OPENED, TALKING, UP, NodeStatus, Statuses

__all__ = ["GONE", "SEEN", "SILENCE_MS", "UNSEEN", "VOUCHED", "Members"]

# The liveness of a node: what its shards can rely on.
SEEN = "seen"
"""It is talking."""
VOUCHED = "vouched"
"""It has never published, and Swim reports it as alive."""
UNSEEN = "unseen"
"""It sends no data, and may run."""
GONE = "gone"
"""Its process has ended."""

SILENCE_MS = 5_000
"""A stream is marked as silent after this time. The same as ``SILENT_AFTER_S`` of the ingest."""
_RECONNECT_MS = 10_000
"""The time for a node to connect again after the daemon has ended its stream: twice the longest delay of publishers."""
_OLD_SUSPICION_MS = 3_000
"""For this time after a restart, a suspicion comes from a probe of the previous process."""
_HEALING_MS = 6_000
"""When a confirmed node is back, the reports of Swim contradict each other for up to this time."""
_CATCHING_UP_MS = 20_000
"""A watched node that has restarted counts for majorities after this time. In a recording, its shards took writes again
after up to 15 s."""
_REFUSING_MS = 5_000
"""A watched node whose port has been closed for this time is dead. Swim takes as long, but a single node has no Swim,
and the last nodes have no other one to confirm them."""
_LATE_MS = 1_000
"""Messages that take longer than this are late. By default, ``clock-skew`` would take that for a wrong clock."""
_IN_STEP_AFTER_MS = 2_000
"""After a loss or a wait, the events of a node count as complete again after this time. A node reports further losses
within a second."""
_MAX_OVERLOAD = 5
"""``LogTime.overload`` rises by 1 and falls by 2 in a second. So a long overload continues over a pause of 2 s, and
single bursts do not add up."""
_MAX_EVENT_AGE_MS = 10_000
"""If a node does not send its time, an older event is taken to come from a wrong clock."""
_MAX_CONFIRMATIONS = 8
"""Of the nodes that have confirmed a member, this many are remembered. One that still runs is enough as evidence."""


class Members:
    """The nodes that have published or have a report of Swim, until they are forgotten.

    Marks and events change the evidence. ``settle`` then changes the statuses, once in a window.

    :ivar former: the nodes that were removed within ``forget_after_ms``, the oldest first.
    :ivar unpublished: the members that have never published.
    :ivar liveness_counts: the number of members by ``liveness``.
    :ivar absent: which members have probably failed; as of the last ``settle``.
    :ivar has_replicas: returns whether shards need a node. Such a node is not forgotten by time.
    :ivar have_changed: evidence about a node has changed in the current window.
    :cvar MAX_MEMBERS: as many as the ingest knows; also the size of ``former``. Beyond it, the node that has been away
        for the longest time is forgotten.
    """

    MAX_MEMBERS = 10_000

    def __init__(self, time: LogTime, statuses: Statuses, forget_after_ms: int) -> None:
        self._time = time
        self._statuses = statuses
        self._members: dict[int, Member] = {}
        self._liveness: dict[int, str] = {}
        self._to_judge: set[int] = set()
        """The nodes whose evidence has changed in this window."""
        self.forget_after_ms = forget_after_ms
        self.reports = Reports()
        self.labels = Labels()
        self.former: dict[int, FormerMember] = {}
        self.unpublished: set[int] = set()
        self.liveness_counts = Counter[str]()
        self.has_replicas: Callable[[int], bool] = lambda node: False
        self.have_changed = False
        self.absent = AbsentNodes(time, statuses, self._members, self.reports)
        self._judge = NodeJudge(time, statuses, self._members, self.reports, self.labels)

    def __len__(self) -> int:
        return len(self._members)

    def __contains__(self, node: object) -> bool:
        return node in self._members

    def __getitem__(self, node: int) -> Member:
        return self._members[node]

    # Questions about one node.

    def get(self, node: int) -> Member | None:
        """Return the evidence about a node; ``None`` if it is no member."""
        return self._members.get(node)

    def incarnation(self, node: int) -> int | None:
        """Return the incarnation of the newest process of a node; ``None`` if it is not known."""
        member = self._members.get(node)
        return member.incarnation if member else None

    def liveness(self, node: int) -> str:
        """Return ``SEEN``, ``VOUCHED``, ``UNSEEN`` or ``GONE``, as of the last ``settle``."""
        return self._liveness.get(node, UNSEEN)

    def is_replaced(self, publisher: PublisherId) -> bool:
        """Return whether a newer process has replaced this one."""
        return self.incarnation(publisher.node) != publisher.incarnation

    def is_up(self, node: int) -> bool:
        """Return whether the verdict about a node is ``up``."""
        status = self._statuses.nodes.get(node)
        return status is not None and status.verdict == UP

    def is_talking(self, node: int) -> bool:
        """Return whether the stream of a node is open and not silent."""
        member = self._members.get(node)
        return member is not None and member.stream == TALKING

    def is_watched(self, node: int) -> bool:
        """Return whether a watcher publishes for a node."""
        member = self._members.get(node)
        return member is not None and member.is_watched

    def is_still_reached(self, node: int) -> bool:
        """Return whether a node sends no data, and Swim would have suspected it by now if it had failed."""
        member = self._members.get(node)
        return member is not None and member.is_still_reached

    def has_open(self, node: int, seen_s: int) -> bool:
        """Return whether a node still has a shard open that it last reported in ``seen_s``. A restart closes all."""
        member = self._members.get(node)
        if member is None or not member.is_restart:
            return True
        return seen_s >= member.process_ms // 1_000

    def complete_since_ms(self, node: int) -> int:
        """Return since when a member has lost no events and has not had to wait; now, if it waits."""
        member = self._members[node]
        if member.is_waiting:
            return self._time.now_ms
        return max(member.lost_ms, member.waited_ms)

    def is_in_step(self, node: int) -> bool:
        """Return whether the fsyncs of a node show what it does now, so that they can be compared with others.

        Those of a node that waits may be old. A node that loses events drops its fsyncs first.
        """
        return node in self._members and self._time.now_ms - self.complete_since_ms(node) >= _IN_STEP_AFTER_MS

    def event_time_ms(self, event: Event) -> int:
        """Return when an event happened, in the time of the log. An implausible time becomes the current one."""
        now_ms = self._time.now_ms
        member = self._members.get(event.node)
        if member is None or member.skew_ms is None:
            at_ms = event.ts
            max_age_ms = _MAX_EVENT_AGE_MS
        else:
            # ``skew_ms`` is too low by the lag of the last message.
            at_ms = event.ts - (member.skew_ms + member.lag_ms)
            max_age_ms = self.forget_after_ms
        # A restated event repeats what happened at any earlier time.
        if at_ms < now_ms - max_age_ms and not event.restated:
            return now_ms
        return min(max(at_ms, 0), now_ms)

    # Questions about several nodes.

    @property
    def are_all_down(self) -> bool:
        """Whether there are members, and all are probably down. The daemon has then waited for them to connect."""
        return bool(self._members) and len(self.absent.probably_down) == len(self._members)

    @property
    def unwatched(self) -> set[int]:
        """The members that watched nodes list, and that no watcher is known to have an address of."""
        # A node that has never published gets its name only from such a list.
        listed = [node for node in self.unpublished if self._members[node].name is not None]
        return {node for node in listed if self._members[node].address is None}

    def at_address(self, address: str) -> int | None:
        """Return the member that was last watched at an address; ``None`` if there is none."""
        for node, member in self._members.items():
            if member.address == address:
                return node
        return None

    def last_away_ms(self, nodes: Iterable[int] | None = None) -> int:
        """Return when the last of these nodes went away; 0 if none is away. By default, of all members."""
        if nodes is None:
            nodes = self._members
        return max((self._members[node].away_ms or 0 for node in nodes if node in self._members), default=0)

    def talking_since_ms(self, nodes: Iterable[int]) -> list[int]:
        """Return when each of these nodes last started talking, without those that are not talking now."""
        return [self._members[node].stream_ms for node in nodes if self.is_talking(node)]

    def have_ended(self, processes: Mapping[int, int | None]) -> bool:
        """Return whether all these processes may have ended, so that their terms prove nothing about new ones.

        :param processes: the incarnation of each, by node.
        """
        for node, incarnation in processes.items():
            if self.is_talking(node) and self.incarnation(node) == incarnation:
                return False
        return True

    def may_be_reset(self, processes: Mapping[int, int | None], reported_ms: int, reporter: int) -> bool:
        """Return whether the terms of a shard may have started again since some processes reported one.

        :param processes: the incarnation of each, by node.
        :param reported_ms: when they reported the term.
        :param reporter: the node that now contradicts them.
        """
        member = self._members.get(reporter)
        # A process that is newer than the report may belong to a new cluster, unless one of the old ones still runs.
        if member is not None and member.process_ms > reported_ms:
            return self.have_ended(processes)
        # Otherwise each of them must be known to be replaced.
        return all(
            incarnation is not None and incarnation != self.incarnation(node) for node, incarnation in processes.items()
        )

    def reachability(self, at_ms: int | None = None) -> Reachability:
        """Return who can't reach whom at an instant; ``None``: now."""
        reports: Iterable[Report]
        if at_ms is None:
            statuses = list(self._statuses.nodes.values())
            reports = self.reports
        else:
            statuses = [status for status in self._statuses.at(at_ms) if isinstance(status, NodeStatus)]
            reports = self.reports.at(at_ms)
        statuses = [status for status in statuses if status.verdict != LEFT]
        statuses.sort(key=lambda status: status.node)
        talking = {status.node for status in statuses if status.stream == TALKING}
        nodes = [{"node": status.node, "name": status.name, "connected": status.node in talking} for status in statuses]
        counted = sorted(report for report in reports if report.reporter in talking)
        links = [(report.reporter, report.node) for report in counted]
        return Reachability(nodes=tuple(nodes), reports=tuple(counted), sides=find_sides(talking, links))

    # Evidence from the streams.

    def process_mark(self, mark: PublisherMark) -> str | None:
        """Process a mark. Return ``restarted`` or ``disconnected`` if that has happened to the node."""
        # The stream of the node belongs to another process.
        if mark.refused:
            return None
        publisher = mark.publisher
        node = publisher.node
        member = self._members.get(node)
        if mark.end == FORGOTTEN:
            if member is not None and member.stream != TALKING:
                self._forget(node, by_operator=True)
            return None

        change = None
        if member is None or member.incarnation != publisher.incarnation or member.name != publisher.name:
            # If several daemons write to one log, the events or the disconnect of an older process can arrive late.
            # So only a connect replaces a known process.
            has_published = member is not None and member.incarnation is not None
            if not mark.connected and (has_published or node in self.former):
                return None
            member = self._start_process(mark)
            if member.is_restart:
                change = "restarted"

        if mark.connected is False:
            # A watcher can find the port of a node closed after the node has fallen silent.
            is_port_closed = member.is_watched and mark.end == CLOSED
            if member.stream in (TALKING, NEVER_OPENED) or is_port_closed:
                self._set_stream(node, member, mark.end or ENDED)
                change = "disconnected"
        else:
            # Not only a connect: a message also shows that the stream is open.
            if member.stream != TALKING:
                self._process_return(node, member)
            member.heard_ms = self._time.now_ms

        # How late and how complete its events are. This runs for each message, so it has no method of its own.
        if mark.skew_ms is not None:
            member.skew_ms = mark.skew_ms
            if member.max_skew_ms is None or mark.skew_ms > member.max_skew_ms:
                member.max_skew_ms = mark.skew_ms
        if mark.lost:
            member.lost_ms = self._time.now_ms
        if member.is_waiting and not mark.is_waiting:
            member.waited_ms = self._time.now_ms
        member.is_waiting = mark.is_waiting
        return change

    def _start_process(self, mark: PublisherMark) -> Member:
        """Replace the evidence about a node by that about its new process."""
        node = mark.publisher.node
        before = self._members.get(node) or self._add_member(node)
        member = Member(
            stream_ms=self._time.now_ms,
            name=mark.publisher.name,
            incarnation=mark.publisher.incarnation,
            process_ms=self._time.now_ms,
            is_new=not mark.last_seq,
            is_alive=before.is_alive,
            vouched_ms=before.vouched_ms,
            address=before.address,
            confirmed_ms={reporter: at_ms for reporter, at_ms in before.confirmed_ms.items() if reporter in self},
        )
        self._members[node] = member
        # A node that starts to publish itself takes over from its watcher without a restart.
        takes_over = before.is_watched and not member.is_watched and before.stream in (TALKING, INTERRUPTED)
        member.is_restart = before.incarnation is not None and not takes_over
        if member.is_restart or member.is_new:
            self._inherit_doubts(node, member, before)
            self._end_reports(node)
        self.unpublished.discard(node)
        self._to_judge |= self.labels.set_name(node, member.name)
        return member

    def _inherit_doubts(self, node: int, member: Member, before: Member) -> None:
        """Remember who missed the previous process. The new one may have started on the same side of a partition."""
        reports = self.reports.about(node).values()
        was_missed = before.is_dead or bool(reports)
        member.is_unproven = was_missed and not before.is_alive
        confirmed_by = [report.reporter for report in reports if report.state == CONFIRMED]
        member.missed_by = frozenset(reporter for reporter in (*before.missed_by, *confirmed_by) if reporter in self)

    def _process_return(self, node: int, member: Member) -> None:
        """Process that a node is talking, and was not before."""
        reports = self.reports.about(node).values()
        is_confirmed = any(report.state == CONFIRMED for report in reports)
        if is_confirmed and member.stream in (SILENT, CLOSED):
            member.healed_ms = self._time.now_ms
        self._set_stream(node, member, TALKING)
        member.is_dead = False
        member.left_ms = None
        # The Swim of a watched node does not always withdraw its report. The node's own answer overrules it.
        overruled = [report for report in reports if self.is_watched(report.reporter)]
        self.reports.end(overruled, self._time.now_ms)

    def _set_stream(self, node: int, member: Member, stream: str) -> None:
        now_ms = self._time.now_ms
        member.stream = stream
        member.stream_ms = now_ms
        if stream == TALKING:
            member.away_ms = None
        elif stream == SILENT:
            member.away_ms = now_ms - SILENCE_MS
        else:
            member.away_ms = now_ms
        self._to_judge.add(node)
        # Its reports count only while it is talking.
        self._to_judge.update(self.reports.by(node))

    def _end_reports(self, node: int) -> None:
        """End the reports about a node, and its own reports."""
        about_node = self.reports.about(node)
        by_node = self.reports.by(node)
        self._to_judge |= {node, *by_node, *about_node}
        self.reports.end([*about_node.values(), *by_node.values()], self._time.now_ms)

    # Evidence from Swim.

    def process_swim_event(self, event: Event) -> None:
        """Process a Swim event: the report of its publisher about a node."""
        reporter = event.node
        node = event.data["node"]
        at_ms = self.event_time_ms(event)
        if event.is_from_replaced_process or node in self.former or self._is_outdated(event, at_ms):
            return
        # This only says that the node answers its watcher, which its stream shows.
        if event.kind == "Alive" and reporter == node and self.is_watched(node):
            return

        member = self._members.get(node) or self._add_member(node)
        self._to_judge.add(node)
        if event.kind == "Alive":
            self._process_alive(node, member, reporter, at_ms)
        elif event.kind == "Leave":
            member.is_alive = False
            if member.left_ms is None:
                member.left_ms = at_ms
        elif reporter != node:
            state = CONFIRMED if event.kind == "Confirm" else SUSPECTED
            self._process_report(member, Report(reporter, node, state, at_ms))

        # Without a stream, only Swim shows whether the node is away.
        if member.stream == NEVER_OPENED:
            if member.is_alive:
                member.away_ms = None
            elif not member.away_ms:
                member.away_ms = at_ms

    def _is_outdated(self, event: Event, at_ms: int) -> bool:
        """Return whether a Swim event is about an earlier process of a node, or about a node that is long forgotten."""
        if event.kind == "Alive":
            return False
        reporter = event.node
        node = event.data["node"]
        member = self._members.get(node)
        if member is None or member.incarnation is None:
            return at_ms < self._time.now_ms - self.forget_after_ms
        # A watched node may go on to confirm a suspicion that the return of the node has overruled.
        if event.kind == "Confirm" and member.stream == TALKING and self.is_watched(reporter):
            return reporter not in self.reports.about(node)
        if member.is_restart and reporter != node:
            if event.kind == "Suspect":
                return at_ms < member.process_ms + _OLD_SUSPICION_MS
            return at_ms < member.process_ms
        # The daemon may not have seen the earlier process at all.
        return member.is_new and event.restated and at_ms < member.process_ms

    def _process_report(self, member: Member, report: Report) -> None:
        """Process a suspicion or a confirmation of a member."""
        member.is_alive = False
        has_room = len(member.confirmed_ms) < _MAX_CONFIRMATIONS or report.reporter in member.confirmed_ms
        if report.state == CONFIRMED and report.reporter in self._members and has_room:
            member.confirmed_ms[report.reporter] = report.since_ms
        self.reports.add(report)

    def _process_alive(self, node: int, member: Member, reporter: int, at_ms: int) -> None:
        """Process a report that a node is alive. It withdraws what the reporter has reported before."""
        reports = self.reports.about(node)
        withdrawn = reports.get(reporter)
        ended = set()
        if withdrawn is not None:
            ended.add(withdrawn)
        # A node that has restarted may list a dead one as alive. So the report does not overrule an ended stream.
        if member.stream in (TALKING, NEVER_OPENED):
            member.left_ms = None
            # A node refutes all suspicions at once, so those of other reporters end, too.
            ended.update(
                report for report in reports.values() if report.state == SUSPECTED and report.since_ms <= at_ms
            )
        self.reports.end(ended, at_ms)

        member.is_alive = True
        member.vouched_ms = max(at_ms, member.vouched_ms or 0)
        member.confirmed_ms.pop(reporter, None)
        self._end_doubts(node, member, reporter)
        if withdrawn is not None and withdrawn.state == CONFIRMED:
            # If other nodes still confirm it, the next verdict makes it dead again.
            member.is_dead = self._keeps_refusing(member)
            member.healed_ms = self._time.now_ms if member.stream == TALKING else None

    def _end_doubts(self, node: int, member: Member, reporter: int) -> None:
        """End the doubts from restarts, since two nodes have been in contact. See ``_inherit_doubts``."""
        # What a node says about itself shows no contact.
        if reporter != node:
            member.is_unproven = False
        member.missed_by -= {reporter}
        if reporter in self._members:
            self._members[reporter].missed_by -= {node}

    # Evidence from watchers.

    def process_watch_event(self, event: Event) -> None:
        """Process a Watch event."""
        node = event.data["node"]
        if event.kind == "Located":
            self._process_location(node, event.data["address"], has_answered=node == event.node)
        elif event.kind == "Trouble" and event.data.get("cause") == REFUSED:
            self._process_refusal(event.data["address"])
        elif event.kind == "Peer" and node not in self.former:
            self._process_peer(node, event.data["name"])
        elif node in self._members and (event.kind == "Leads" or event.data.get("commit_index")):
            self._members[node].has_contact = True

    def _process_peer(self, node: int, name: str) -> None:
        """Process that a watched node lists another one as a member of its cluster."""
        member = self._members.get(node) or self._add_member(node)
        member.vouched_ms = self._time.now_ms
        if member.stream != TALKING:
            self._to_judge.add(node)
        # If it has never published, the list is all that is known: its name, and that it belongs to the cluster again.
        if member.incarnation is None:
            member.name = name
            if member.has_left:
                member.away_ms = None
                member.left_ms = None
            self._to_judge.add(node)
            self._to_judge |= self.labels.set_name(node, name)

    def _process_location(self, node: int, address: str, *, has_answered: bool) -> None:
        """Remember the address of a node, so that a later watcher's trouble with it is evidence about the node.

        :param has_answered: the node has answered there. Otherwise only another node lists it with this address.
        """
        member = self._members.get(node)
        if member is None:
            return
        previous_owner = self.at_address(address)
        # The list of another node replaces nothing that is known.
        if not has_answered and (member.address is not None or previous_owner is not None):
            return
        if previous_owner is not None:
            self._members[previous_owner].address = None
        member.address = address
        self._to_judge.add(node)

    def _process_refusal(self, address: str) -> None:
        """Process that an address refuses connections to a watcher that has not seen the end of its node."""
        node = self.at_address(address)
        if node is None:
            return
        member = self._members[node]
        if member.is_seen_from_outside and member.stream not in (TALKING, CLOSED):
            away_before_ms = member.away_ms
            self._set_stream(node, member, CLOSED)
            if away_before_ms:
                member.away_ms = away_before_ms

    def _keeps_refusing(self, member: Member) -> bool:
        """Return whether the watched port of a node has been closed for so long that its process has ended."""
        if member.stream != CLOSED or not member.is_seen_from_outside:
            return False
        return self._time.now_ms - member.stream_ms >= _REFUSING_MS

    # Evidence from the passing of time.

    def _process_second(self) -> None:
        for node, member in list(self._members.items()):
            self._end_waits(node, member)
            if member.stream == TALKING:
                continue
            if member.stream == INTERRUPTED:
                self._await_reconnect(node, member)
            elif self._has_expired(node, member):
                self._forget(node, by_operator=False)
            elif self.absent.is_outdated(node):
                self._to_judge.add(node)
        self._measure_delays()
        self._expire_former()

    def _measure_delays(self) -> None:
        """Note in ``LogTime`` whether the daemon is late or overloaded."""
        time = self._time
        members = self._members.values()
        lags_ms = [member.lag_ms for member in members if member.stream == TALKING]
        # The lag of a single node can't be told from a clock that was set back.
        lag_ms = median_low(lags_ms) if len(lags_ms) > 1 else 0
        time.late_ms = lag_ms if lag_ms > _LATE_MS else 0
        if any(member.is_waiting for member in members):
            time.overload = min(time.overload + 1, _MAX_OVERLOAD)
        else:
            time.overload = max(time.overload - 2, 0)

    def _end_waits(self, node: int, member: Member) -> None:
        """Draw the conclusions about a member that only had to wait for some time."""
        now_ms = self._time.now_ms
        if member.healed_ms is not None and now_ms - member.healed_ms >= _HEALING_MS:
            member.healed_ms = None
            self._to_judge.add(node)
        # The Swim of NoriKV keeps a restarted node as failed, so no report would ever end these doubts.
        is_doubted = member.is_unproven or bool(member.missed_by)
        if is_doubted and member.has_contact and now_ms - member.process_ms >= _CATCHING_UP_MS:
            member.is_unproven = False
            member.missed_by = frozenset()
            self._to_judge.add(node)
        if not member.is_dead and self._keeps_refusing(member):
            member.is_dead = True
            member.is_alive = False
            self._to_judge.add(node)

    def _await_reconnect(self, node: int, member: Member) -> None:
        """Count a node as silent if it does not connect again after the daemon has ended its stream."""
        expected_since_ms = max(member.stream_ms, self._time.listening_ms)
        if self._time.now_ms - expected_since_ms >= _RECONNECT_MS:
            self._set_stream(node, member, SILENT)
            member.away_ms = expected_since_ms

    # Who is a member.

    def _add_member(self, node: int) -> Member:
        if len(self._members) >= self.MAX_MEMBERS:
            longest_away = min(self._members, key=lambda other: self._members[other].away_ms or NEVER_MS)
            self._forget(longest_away, by_operator=False)
        self.former.pop(node, None)
        member = self._members[node] = Member(stream_ms=self._time.now_ms)
        self.unpublished.add(node)
        self._to_judge |= self.labels.set_name(node, None)
        return member

    def _has_expired(self, node: int, member: Member) -> bool:
        """Return whether a node has been away for so long that it is no member any more."""
        if member.away_ms is None or self._time.now_ms - member.away_ms < self.forget_after_ms:
            return False
        if member.has_left:
            return True
        # The time alone is no recovery. A node that is missed stays a problem until an operator removes it.
        is_missed = member.is_watched or bool(member.address) or self.has_replicas(node) or self.are_all_down
        return not is_missed

    def _forget(self, node: int, *, by_operator: bool) -> None:
        now_ms = self._time.now_ms
        self._end_reports(node)
        member = self._members.pop(node)
        self.unpublished.discard(node)
        self.former[node] = FormerMember(
            at_ms=now_ms, away_ms=member.away_ms or now_ms, label=self.labels[node], by_operator=by_operator
        )
        self._to_judge |= self.labels.release(node)
        if len(self.former) > self.MAX_MEMBERS:
            oldest = next(iter(self.former))
            self._remove_former(oldest)

    def _expire_former(self) -> None:
        while self.former:
            oldest = next(iter(self.former))
            if self._time.now_ms - self.former[oldest].at_ms < self.forget_after_ms:
                return
            self._remove_former(oldest)

    def _remove_former(self, node: int) -> None:
        del self.former[node]
        self.labels.set_label(node, None)

    # Verdicts.

    def settle(self) -> set[int]:
        """Update the statuses at the end of a window. Return the nodes whose evidence has changed."""
        if self._time.is_new_second:
            self._process_second()
        changed = self._to_judge
        self._to_judge = set()
        self.have_changed = bool(changed)
        if not changed:
            return changed
        changed |= self._judge.update_isolated()
        for node in sorted(changed):
            self._judge.update_status(node)
            self._update_liveness(node)
        return changed | self.absent.judge()

    def reconsider(self) -> None:
        """Make the next ``settle`` judge all nodes."""
        self._to_judge.update(self._members, self._statuses.nodes)

    def _update_liveness(self, node: int) -> None:
        before = self._liveness.pop(node, None)
        if before is not None:
            self.liveness_counts[before] -= 1
        status = self._statuses.nodes.get(node)
        if status is not None:
            liveness = self._liveness[node] = _liveness_of(status)
            self.liveness_counts[liveness] += 1

    # Keyframes.

    def rows(self) -> list[tuple[int, Member]]:
        """Return a copy of the evidence, for a keyframe."""
        return [
            (node, replace(member, confirmed_ms=dict(member.confirmed_ms))) for node, member in self._members.items()
        ]

    def restore(self, rows: Iterable[tuple[int, Member]], former: Iterable[tuple[int, FormerMember]]) -> None:
        """Restore the members from a keyframe, after the statuses and the reports."""
        self.former.update(former)
        for node, former_member in self.former.items():
            self.labels.set_label(node, former_member.label)
        for node, member in rows:
            self._members[node] = member
            self.labels.set_name(node, member.name)
            self._update_liveness(node)
            if member.incarnation is None:
                self.unpublished.add(node)
        self._judge.restore()
        self.absent.restore()


def _liveness_of(status: NodeStatus) -> str:
    if status.stream == TALKING:
        return SEEN
    if status.verdict in (DEAD, LEFT):
        return GONE
    # A process that ends closes its stream. If the other nodes also miss it, shards need not wait for the confirmation.
    if status.stream == CLOSED and status.state == "suspect":
        return GONE
    if status.state == "alive":
        return VOUCHED
    return UNSEEN

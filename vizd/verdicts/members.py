"""The members of the cluster, and the verdict about each: from its stream, and from what the others report about it.

``docs/reference/verdicts.md`` has the table of verdicts, and the reasons for it.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from statistics import median_low

import msgspec

from vizd.eventlog.window import CLOSED, FORGOTTEN, INTERRUPTED, SILENT, PublisherId, PublisherMark
from vizd.events.watchers import REFUSED, is_stand_in
from vizd.verdicts.event import Event, LogTime
from vizd.verdicts.phrases import Labels
from vizd.verdicts.reports import CONFIRMED, SUSPECTED, Reachability, Report, Reports, find_isolated, find_sides
from vizd.verdicts.status import (
    DEAD,
    ENDED,
    LEFT,
    NEVER_OPENED,
    NOT_REPORTING,
    PARTITIONED,
    TALKING,
    UNREACHABLE,
    UP,
    NodeStatus,
    Statuses,
)

__all__ = ["GONE", "SEEN", "SILENCE_MS", "UNSEEN", "VOUCHED", "FormerMember", "Member", "Members"]

SEEN, VOUCHED, UNSEEN, GONE = "seen", "vouched", "unseen", "gone"
"""What the shards of a node can rely on: it is talking; it has never published, and Swim reports it as alive; it may
run; its process has ended."""
SILENCE_MS = 5_000
"""A stream is marked as silent after this time. The same as ``SILENT_AFTER_S`` in ``ingest.publish``."""
_RECONNECT_MS = 10_000
"""The time for a node to connect again after the daemon has ended its stream: twice the longest delay of publishers."""
_OLD_SUSPICION_MS = 3_000
"""For this time after a restart, a suspicion comes from a probe of the previous process."""
_HEALING_MS = 6_000
"""When a confirmed node is back, the reports of Swim contradict each other for up to this time."""
_CATCHING_UP_MS = 20_000
"""A watched node that has restarted counts for majorities after this time. In a recording, its shards took writes again
after up to 15 s."""
_LATE_MS = 1_000
"""Messages that take longer than this are late."""
_IN_STEP_AFTER_MS = 2_000
"""After a loss or a wait, the events of a node count as complete again after this time. A node reports further losses
within a second."""
_MAX_OVERLOAD = 5
"""``LogTime.overload`` rises by 1 and falls by 2 in a second. So a long overload continues over a pause of 2 s, and
single bursts do not add up."""
_MAX_EVENT_AGE_MS = 10_000
"""If a node does not send its time, an older event is taken to come from a wrong clock."""
_SWIM_NOTICES_MS = 10_000
"""Swim suspects a node that has failed within this time. In the recordings, it took up to 6 s."""
_REFUSING_MS = 5_000
"""A watched node whose port has been closed for this time is dead. Swim takes as long, but a single node has no Swim,
and the last nodes have no other one to confirm them."""
_MAX_CONFIRMATIONS = 8
"""Of the nodes that have confirmed a member, this many are remembered. One that still runs is enough as evidence."""
_STATES = {PARTITIONED: "suspect", UNREACHABLE: "dead", DEAD: "dead", LEFT: "left"}
"""The released field ``state``, for the verdicts that determine it."""


class Member(msgspec.Struct, array_like=True):
    """The evidence about one node.

    :ivar stream_ms: when ``stream`` last changed.
    :ivar name: ``None`` if it is not known.
    :ivar incarnation: ``None`` if the node has never published.
    :ivar stream: one of ``status.STREAMS``.
    :ivar process_ms: when its process first connected.
    :ivar is_restart: this process has replaced another one.
    :ivar is_new: this process had never published before ``process_ms``.
    :ivar away_ms: since when the node is away; ``None``: it is talking, or only known from others and not as away.
    :ivar is_alive: Swim has reported it as alive, and nothing else since.
    :ivar is_dead: Swim has confirmed it after its stream was closed, or its watched port stays closed. This outlasts
        the process of the reporter.
    :ivar left_ms: when it was reported to leave; ``None`` if it has not left.
    :ivar is_unproven: it was reported as unreachable before its restart, and not as alive since.
    :ivar skew_ms: its clock minus the daemon's, less the time that its last message took.
    :ivar max_skew_ms: the highest ``skew_ms`` of its process: that of the fastest message.
    :ivar lost_ms: when events of it were last lost.
    :ivar healed_ms: when it came back after Swim had confirmed it; ``None`` after ``_HEALING_MS``.
    :ivar missed_by: the nodes that had confirmed an earlier process of it, until one of the two reports the other as
        alive. A node that restarts in a partition is not reported again.
    :ivar heard_ms: when its last mark arrived that is not a disconnect.
    :ivar has_contact: it is watched, and its process has led a shard or learned a commit index from a leader.
    :ivar vouched_ms: when Swim last reported it as alive, or a watched node listed it; ``None``: never.
    :ivar confirmed_ms: the nodes that have confirmed it or an earlier process and not withdrawn this, each with when.
    :ivar address: where it was last watched; ``None`` if it never was, or another node has that address now.
    :ivar is_waiting: the daemon makes it wait, so its events may be old, and its gauges held back.
    :ivar waited_ms: when it last stopped waiting.
    :ivar is_still_reached: it was in ``Members.still_reached`` when a keyframe was made.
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

    @property
    def is_watched(self) -> bool:
        """Whether a watcher publishes for it."""
        return is_stand_in(self.incarnation)

    @property
    def is_seen_from_outside(self) -> bool:
        """Whether it does not publish itself."""
        return self.incarnation is None or self.is_watched

    @property
    def has_left(self) -> bool:
        """Whether Swim has reported that it leaves."""
        return self.left_ms is not None

    @property
    def lag_ms(self) -> int:
        """How much longer its last message took than usual. A clock that was ahead and is corrected is no lag."""
        return 0 if self.skew_ms is None else max(0, min(self.max_skew_ms or 0, 0) - self.skew_ms)


class FormerMember(msgspec.Struct, array_like=True, frozen=True):
    """A node that is not a member any more. Reports about it are ignored until it connects again.

    :ivar at_ms: when it was removed.
    :ivar away_ms: since when it was away.
    :ivar by_operator: an operator has removed it. Otherwise it was away for too long.
    """

    at_ms: int
    away_ms: int
    label: str
    by_operator: bool


class Members:
    """The nodes that have published or have a report of Swim, until they are forgotten.

    Marks and events change the evidence. ``settle`` then changes the statuses, once in a window.

    :ivar former: the nodes that were removed within ``forget_after_ms``, the oldest first.
    :ivar liveness_counts: the number of members by ``liveness``.
    :ivar unpublished: the members that have never published.
    :ivar probably_down: the members that send no data, and for which nothing speaks; as of the last ``settle``.
    :ivar still_reached: those that send no data, and that Swim would have suspected by now if they had failed.
    :ivar has_replicas: returns whether shards need a node. Such a node is not forgotten by time.
    :ivar have_changed: evidence about a node has changed in the current window.
    :cvar MAX_MEMBERS: as many as the ingest knows; also the size of ``former``. Beyond it, the node that has been away
        for the longest time is forgotten.
    """

    MAX_MEMBERS = 10_000

    def __init__(self, time: LogTime, statuses: Statuses, forget_after_ms: int) -> None:
        self.forget_after_ms = forget_after_ms
        self.reports = Reports()
        self.labels = Labels()
        self.former: dict[int, FormerMember] = {}
        self.liveness_counts = Counter[str]()
        self.unpublished: set[int] = set()
        self.probably_down: set[int] = set()
        self.still_reached: set[int] = set()
        self.has_replicas: Callable[[int], bool] = lambda node: False
        self.have_changed = False
        self._time = time
        self._statuses = statuses
        self._members: dict[int, Member] = {}
        self._liveness: dict[int, str] = {}
        self._isolated: set[int] = set()
        self._witnessed_ms: dict[int, int] = {}
        """The nodes that send no data and that a talking node would report if they failed, each with since when."""
        self._touched: set[int] = set()
        """The nodes whose evidence has changed in this window."""

    def __len__(self) -> int:
        return len(self._members)

    def __contains__(self, node: object) -> bool:
        return node in self._members

    def __getitem__(self, node: int) -> Member:
        return self._members[node]

    def get(self, node: int) -> Member | None:
        """Return the evidence about a node; ``None`` if it is no member."""
        return self._members.get(node)

    def incarnation(self, node: int) -> int | None:
        """Return the incarnation of the newest process of a node; ``None`` if it is not known."""
        member = self._members.get(node)
        return member.incarnation if member else None

    def is_replaced(self, publisher: PublisherId) -> bool:
        """Return whether a newer process has replaced this one."""
        return self.incarnation(publisher.node) != publisher.incarnation

    def is_up(self, node: int) -> bool:
        """Return whether the verdict about a node is ``up``."""
        status = self._statuses.nodes.get(node)
        return status is not None and status.verdict == UP

    def has_open(self, node: int, seen_s: int) -> bool:
        """Return whether the current process of a node has reported the storage that was last seen in ``seen_s``."""
        member = self.get(node)
        return member is None or not member.is_restart or seen_s >= member.process_ms // 1_000

    def is_talking(self, node: int) -> bool:
        """Return whether the stream of a node is open and not silent."""
        member = self._members.get(node)
        return member is not None and member.stream == TALKING

    def is_watched(self, node: int) -> bool:
        """Return whether a watcher publishes for a node."""
        member = self._members.get(node)
        return member is not None and member.is_watched

    @property
    def unwatched(self) -> set[int]:
        """The members that watched nodes list, and that no watcher is known to have an address of."""
        listed = (node for node in self.unpublished if self._members[node].name is not None)
        return {node for node in listed if self._members[node].address is None}

    def at_address(self, address: str) -> int | None:
        """Return the member that was last watched at an address; ``None`` if there is none."""
        return next((node for node, each in self._members.items() if each.address == address), None)

    def complete_since_ms(self, node: int) -> int:
        """Return since when a member has lost no events and has not had to wait; now, if it waits."""
        member = self._members[node]
        return self._time.now_ms if member.is_waiting else max(member.lost_ms, member.waited_ms)

    def is_in_step(self, node: int) -> bool:
        """Return whether the fsyncs of a node show what it does now, so that they can be compared with others.

        Those of a node that waits may be old. A node that loses events drops its fsyncs first.
        """
        return node in self._members and self._time.now_ms - self.complete_since_ms(node) >= _IN_STEP_AFTER_MS

    def have_ended(self, processes: Mapping[int, int | None]) -> bool:
        """Return whether all these processes may have ended, so that their terms prove nothing about new ones.

        :param processes: the incarnation of each, by node.
        """
        return not any(self.is_talking(node) and self.incarnation(node) == each for node, each in processes.items())

    def may_be_reset(self, processes: Mapping[int, int | None], reported_ms: int, reporter: int) -> bool:
        """Return whether terms may have begun again since these processes reported one: each of them was replaced, or
        is not talking while the process of ``reporter`` is newer than their report.
        """
        member = self._members.get(reporter)
        if member is not None and member.process_ms > reported_ms:
            return self.have_ended(processes)
        return all(each not in (None, self.incarnation(node)) for node, each in processes.items())

    def liveness(self, node: int) -> str:
        """Return ``SEEN``, ``VOUCHED``, ``UNSEEN`` or ``GONE``, as of the last ``settle``."""
        return self._liveness.get(node, UNSEEN)

    @property
    def are_all_down(self) -> bool:
        """Whether there are members, and all are ``probably_down``. The daemon has then waited for them to connect."""
        return len(self.probably_down) == len(self._members) > 0

    def last_away_ms(self, nodes: Iterable[int] | None) -> int:
        """Return when the last of these nodes went away; 0 if none is away. ``None``: of all members."""
        members = self._members.values() if nodes is None else map(self._members.get, nodes)
        return max((each.away_ms or 0 for each in members if each is not None), default=0)

    def event_time_ms(self, event: Event) -> int:
        """Return when an event happened, in the time of the log. An implausible time becomes the current one."""
        member, now_ms = self._members.get(event.node), self._time.now_ms
        if member is None or member.skew_ms is None:
            at_ms, max_age_ms = event.ts, _MAX_EVENT_AGE_MS
        else:
            at_ms, max_age_ms = event.ts - member.skew_ms - member.lag_ms, self.forget_after_ms
        return min(max(at_ms, 0), now_ms) if event.restated or at_ms >= now_ms - max_age_ms else now_ms

    # Evidence.

    def process_mark(self, mark: PublisherMark) -> str | None:
        """Process a mark. Return ``restarted`` or ``disconnected`` if that has happened to the node.

        Only a mark with ``connected`` introduces a new process: if several daemons write to one log, events of an older
        process, or its disconnect, can arrive later.
        """
        node, member, change = mark.publisher.node, self._members.get(mark.publisher.node), None
        if mark.refused:
            return None
        if mark.end == FORGOTTEN:
            if member is not None and member.stream != TALKING:
                self._forget(node, by_operator=True)
            return None
        if member is None or (member.incarnation, member.name) != (mark.publisher.incarnation, mark.publisher.name):
            if not mark.connected and (node in self.former or (member and member.incarnation is not None)):
                return None
            member = self._start_process(mark)
            change = "restarted" if member.is_restart else None
        if mark.connected is False:
            if member.stream in (TALKING, NEVER_OPENED) or (member.is_watched and mark.end == CLOSED):
                self._set_stream(node, member, mark.end or ENDED)
                change = "disconnected"
        elif member.stream != TALKING:  # ``None`` marks a message, which needs an open stream.
            is_confirmed = any(each.state == CONFIRMED for each in self.reports.about(node).values())
            if is_confirmed and member.stream in (SILENT, CLOSED):
                member.healed_ms = self._time.now_ms
            self._set_stream(node, member, TALKING)
            member.is_dead, member.left_ms = False, None
            # The Swim of a watched node does not always withdraw its report. The node's own answer overrules it.
            overruled = [each for each in self.reports.about(node).values() if self.is_watched(each.reporter)]
            self.reports.end(overruled, self._time.now_ms)
        if mark.connected is not False:
            member.heard_ms = self._time.now_ms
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
        node, now_ms = mark.publisher.node, self._time.now_ms
        before = self._members.get(node) or self._add_member(node)
        member = self._members[node] = Member(now_ms, mark.publisher.name, mark.publisher.incarnation)
        # A node that begins to publish itself replaces its stand-in without a restart.
        is_same = before.is_watched and not member.is_watched and before.stream in (TALKING, INTERRUPTED)
        member.is_restart = before.incarnation is not None and not is_same
        member.process_ms, member.is_new = now_ms, not mark.last_seq
        member.is_alive = before.is_alive
        member.vouched_ms = before.vouched_ms
        member.address = before.address
        member.confirmed_ms = {each: at_ms for each, at_ms in before.confirmed_ms.items() if each in self._members}
        if member.is_restart or member.is_new:
            member.is_unproven = not before.is_alive and (before.is_dead or bool(self.reports.about(node)))
            confirmed = (each.reporter for each in self.reports.about(node).values() if each.state == CONFIRMED)
            member.missed_by = frozenset(each for each in (*before.missed_by, *confirmed) if each in self._members)
            self._end_reports(node)
        self.unpublished.discard(node)
        self._touched |= self.labels.set_name(node, member.name)
        return member

    def _add_member(self, node: int) -> Member:
        if len(self._members) >= self.MAX_MEMBERS:
            self._forget(min(self._members, key=lambda each: self._members[each].away_ms or 2**63), by_operator=False)
        self.former.pop(node, None)
        member = self._members[node] = Member(self._time.now_ms)
        self.unpublished.add(node)
        self._touched |= self.labels.set_name(node, None)
        return member

    def _set_stream(self, node: int, member: Member, stream: str) -> None:
        member.stream, member.stream_ms = stream, self._time.now_ms
        member.away_ms = None if stream == TALKING else self._time.now_ms - SILENCE_MS * (stream == SILENT)
        self._touched |= {node, *self.reports.by(node)}

    def _end_reports(self, node: int) -> None:
        """End the reports about a node, and those of it."""
        self._touched |= {node, *self.reports.by(node), *self.reports.about(node)}
        self.reports.end([*self.reports.about(node).values(), *self.reports.by(node).values()], self._time.now_ms)

    def process_swim_event(self, event: Event) -> None:
        """Process a Swim event."""
        node, at_ms = event.data["node"], self.event_time_ms(event)
        if event.is_from_replaced_process or node in self.former or self._is_outdated(event, at_ms):
            return
        if node == event.node and event.kind == "Alive" and self.is_watched(node):
            return  # It only says that the node answers its watcher, which its stream shows.
        member = self._members.get(node) or self._add_member(node)
        self._touched.add(node)
        if event.kind == "Alive":
            self._process_life(node, member, event.node, at_ms)
        elif event.kind == "Leave":
            member.left_ms, member.is_alive = at_ms if member.left_ms is None else member.left_ms, False
        elif event.node != node:
            member.is_alive = False
            has_room = len(member.confirmed_ms) < _MAX_CONFIRMATIONS or event.node in member.confirmed_ms
            if event.kind == "Confirm" and event.node in self._members and has_room:
                member.confirmed_ms[event.node] = at_ms
            self.reports.add(Report(event.node, node, CONFIRMED if event.kind == "Confirm" else SUSPECTED, at_ms))
        if member.stream == NEVER_OPENED:
            member.away_ms = None if member.is_alive else member.away_ms or at_ms

    def process_watch_event(self, event: Event) -> None:
        """Process a Watch event."""
        node = event.data["node"]
        if event.kind == "Located":
            self._process_location(node, event.data["address"], is_own=node == event.node)
        elif event.kind == "Trouble" and event.data.get("cause") == REFUSED:
            self._process_refusal(event.data["address"])
        elif event.kind == "Peer" and node not in self.former:
            member = self._members.get(node) or self._add_member(node)
            member.vouched_ms = self._time.now_ms
            if member.stream != TALKING:
                self._touched.add(node)
            if member.incarnation is None:
                member.name, member.away_ms = event.data["name"], None if member.has_left else member.away_ms
                member.left_ms = None
                self._touched |= {node, *self.labels.set_name(node, member.name)}
        elif node in self._members and (event.kind == "Leads" or event.data.get("commit_index")):
            self._members[node].has_contact = True

    def _process_location(self, node: int, address: str, *, is_own: bool) -> None:
        """Remember the address of a node, so that a later watcher's trouble with it is evidence about the node.

        :param is_own: the node has answered there. Otherwise only another node lists it with this address.
        """
        member = self._members.get(node)
        former = self.at_address(address)
        if member is None or not (is_own or (member.address is None and former is None)):
            return
        if former is not None:
            self._members[former].address = None
        member.address = address
        self._touched.add(node)

    def _process_refusal(self, address: str) -> None:
        """Process that an address refuses connections to a watcher that has not seen the end of its node."""
        node = self.at_address(address)
        if node is None:
            return
        member = self._members[node]
        if member.is_seen_from_outside and member.stream not in (TALKING, CLOSED):
            away_ms = member.away_ms
            self._set_stream(node, member, CLOSED)
            member.away_ms = away_ms or member.away_ms

    def _keeps_refusing(self, member: Member) -> bool:
        """Return whether the watched port of a node has been closed for so long that its process has ended."""
        if member.stream != CLOSED or not member.is_seen_from_outside:
            return False
        return self._time.now_ms - member.stream_ms >= _REFUSING_MS

    def _is_outdated(self, event: Event, at_ms: int) -> bool:
        """Return whether a report is about an earlier process of a node, or about a node that is long forgotten."""
        member = self._members.get(event.data["node"])
        if event.kind == "Alive":
            return False
        if member is None or member.incarnation is None:
            return at_ms < self._time.now_ms - self.forget_after_ms
        if event.kind == "Confirm" and member.stream == TALKING and self.is_watched(event.node):
            return event.node not in self.reports.about(event.data["node"])  # Its suspicion was overruled.
        if member.is_restart and event.node != event.data["node"]:
            return at_ms < member.process_ms + _OLD_SUSPICION_MS * (event.kind == "Suspect")
        return member.is_new and event.restated and at_ms < member.process_ms

    def _process_life(self, node: int, member: Member, reporter: int, at_ms: int) -> None:
        """Process a report that a node is alive. It withdraws the reporter's own report.

        A node refutes all suspicions at once, so those of other reporters end, too, unless its stream says otherwise.
        """
        reports, may_run = self.reports.about(node), member.stream in (TALKING, NEVER_OPENED)
        own = reports.get(reporter)
        ended = [
            each
            for each in reports.values()
            if each is own or (may_run and each.state == SUSPECTED and each.since_ms <= at_ms)
        ]
        self.reports.end(ended, at_ms)
        member.is_alive = True
        member.confirmed_ms.pop(reporter, None)
        member.vouched_ms = max(at_ms, member.vouched_ms or 0)
        member.is_unproven &= reporter == node
        member.missed_by -= {reporter}
        if reporter in self._members:
            self._members[reporter].missed_by -= {node}
        member.left_ms = None if may_run else member.left_ms
        if own is not None and own.state == CONFIRMED:
            member.is_dead = self._keeps_refusing(member)  # ``settle`` looks for other confirmations.
            member.healed_ms = self._time.now_ms if member.stream == TALKING else None

    def _forget(self, node: int, *, by_operator: bool) -> None:
        self._end_reports(node)
        now_ms, member = self._time.now_ms, self._members.pop(node)
        self.unpublished.discard(node)
        self.former[node] = FormerMember(now_ms, member.away_ms or now_ms, self.labels[node], by_operator)
        self._touched |= self.labels.release(node)
        if len(self.former) > self.MAX_MEMBERS:
            self._remove_former(next(iter(self.former)))

    def _remove_former(self, node: int) -> None:
        del self.former[node]
        self.labels.set_label(node, None)

    def _process_second(self) -> None:
        time, lags_ms = self._time, list[int]()
        for node, member in list(self._members.items()):
            if member.healed_ms is not None and time.now_ms - member.healed_ms >= _HEALING_MS:
                member.healed_ms = None
                self._touched.add(node)
            is_doubted = member.is_unproven or member.missed_by
            if is_doubted and member.has_contact and time.now_ms - member.process_ms >= _CATCHING_UP_MS:
                member.is_unproven, member.missed_by = False, frozenset()  # Swim would never report it as alive.
                self._touched.add(node)
            if not member.is_dead and self._keeps_refusing(member):
                member.is_dead = True
                member.is_alive = False
                self._touched.add(node)
            if member.stream == TALKING:
                lags_ms.append(member.lag_ms)
            elif member.stream == INTERRUPTED:
                waiting_ms = max(member.stream_ms, time.listening_ms)
                if time.now_ms - waiting_ms >= _RECONNECT_MS:
                    self._set_stream(node, member, SILENT)
                    member.away_ms = waiting_ms
            elif self._has_expired(node, member):
                self._forget(node, by_operator=False)
            elif (node in self.still_reached) != self._is_still_reached(node):
                self._touched.add(node)
        lag_ms = median_low(lags_ms) if len(lags_ms) > 1 else 0
        if any(each.is_waiting for each in self._members.values()):
            time.overload = min(time.overload + 1, _MAX_OVERLOAD)
        else:
            time.overload = max(time.overload - 2, 0)
        time.late_ms = lag_ms if lag_ms > _LATE_MS else 0
        while self.former and time.now_ms - next(iter(self.former.values())).at_ms >= self.forget_after_ms:
            self._remove_former(next(iter(self.former)))

    def _has_expired(self, node: int, member: Member) -> bool:
        """Return whether a node has been away for so long that it is no member any more.

        The time alone is no recovery. A node that is missed stays a problem until an operator removes it.
        """
        if member.away_ms is None or self._time.now_ms - member.away_ms < self.forget_after_ms:
            return False
        if member.has_left:
            return True
        return not (member.is_watched or member.address or self.has_replicas(node) or self.are_all_down)

    def _is_still_reached(self, node: int) -> bool:
        since_ms = self._witnessed_ms.get(node)
        if since_ms is None or self.reports.about(node):  # Not even a node that is partitioned or away misses it.
            return False
        return self._time.now_ms - max(since_ms, self._time.listening_ms) >= _SWIM_NOTICES_MS

    # Verdicts.

    def settle(self) -> set[int]:
        """Update the statuses at the end of a window. Return the nodes whose evidence has changed."""
        if self._time.is_new_second:
            self._process_second()
        touched, self._touched = self._touched, set()
        self.have_changed = bool(touched)
        if not touched:
            return touched
        isolated, self._isolated = self._isolated, self._find_isolated()
        for node in isolated ^ self._isolated:
            touched |= {node, *self.reports.by(node)}
        for node in sorted(touched):
            self._update_status(node)
        probably_down_before = self.probably_down
        still_reached_before = self.still_reached
        self._judge_absent_nodes()
        return touched | (probably_down_before ^ self.probably_down) | (still_reached_before ^ self.still_reached)

    def _judge_absent_nodes(self) -> None:
        """Decide for each node that sends no data whether it has probably failed, or only its line to the daemon."""
        # A node whose stream the daemon has ended is expected back, with all that it has reported meanwhile.
        witnesses = [each for node, each in self._members.items() if self.is_up(node) or each.stream == INTERRUPTED]
        witness = min(witnesses, key=lambda each: each.process_ms, default=None)
        self.probably_down = set()
        self._witnessed_ms = {}
        for node, member in self._members.items():
            if member.stream == TALKING:
                continue
            status = self._statuses.nodes.get(node)
            is_reported = status is not None and status.state in ("suspect", "dead", "left")
            if not is_reported and witness is not None and self._is_probed(member, witness):
                self._witnessed_ms[node] = max(member.stream_ms, member.vouched_ms or 0, witness.stream_ms)
            elif is_reported or member.stream != INTERRUPTED:  # A node first gets the time to connect again.
                self.probably_down.add(node)
        self.still_reached = set(filter(self._is_still_reached, self._witnessed_ms))

    def _is_probed(self, member: Member, witness: Member) -> bool:
        """Return whether Swim would miss a node, given the oldest process that can report it."""
        if member.vouched_ms is None and not member.is_alive:  # The nodes do not publish the events of Swim.
            return False
        vouched_ms = member.vouched_ms or 0  # An older keyframe does not have the time.
        for node, at_ms in member.confirmed_ms.items():
            if self.is_talking(node) and self._members[node].process_ms <= at_ms:
                return False  # The Swim of NoriKV does not probe a node again that it has confirmed.
        if member.away_ms is None or vouched_ms >= witness.process_ms:
            return True
        # A process that has restarted knows only the nodes that have run for some seconds since. So after all nodes
        # have died, the first one that starts again misses none of the others.
        joined_ms = witness.process_ms + (_SWIM_NOTICES_MS if witness.is_restart else 0)
        return member.away_ms >= joined_ms

    def _find_isolated(self) -> set[int]:
        talking = {node for node, each in self._members.items() if each.stream == TALKING and not each.has_left}
        links = [(reporter, node) for node in talking for reporter in self.reports.about(node) if reporter in talking]
        isolated = find_isolated(links, len(talking))
        is_healing = any(self._members[node].healed_ms is not None for node in talking)
        return isolated & self._isolated if is_healing else isolated

    def _update_status(self, node: int) -> None:
        member, before, now_ms = self._members.get(node), self._statuses.nodes.get(node), self._time.now_ms
        if member is None:
            status = before and msgspec.structs.replace(before, state=FORGOTTEN, since_ms=now_ms, changed_ms=now_ms)
        else:
            verdict, state = self._judge(node, member)
            since_ms = before.since_ms if before and before.state == state else self._reported_ms(node, state)
            since_ms = max(member.left_ms or since_ms, before.since_ms if before else 0)
            status = NodeStatus(
                node, member.name, state, since_ms, verdict, member.stream, self.labels[node], now_ms, member.is_watched
            )
        if status and (before is None or msgspec.structs.replace(before, changed_ms=now_ms) != status):
            self._statuses.append_status(status)
        self._set_liveness(node)

    def _reported_ms(self, node: int, state: str) -> int:
        """Return when a node was first reported to be in a state; now, if no report says so."""
        reports = self.reports.about(node).values()
        return min((each.since_ms for each in reports if each.state == state), default=self._time.now_ms)

    def _judge(self, node: int, member: Member) -> tuple[str, str]:
        """Return the verdict about a node, and its state."""
        # An isolated node misses all others, so its reports do not show that one of them is down.
        reported = {
            each.state
            for each in self.reports.about(node).values()
            if self.is_talking(each.reporter) and each.reporter not in self._isolated
        }
        member.is_dead |= member.stream in (CLOSED, ENDED) and CONFIRMED in reported
        if member.has_left:
            verdict = LEFT
        elif member.stream == TALKING:
            verdict = PARTITIONED if node in self._isolated else UP
        else:
            verdict = DEAD if member.is_dead else UNREACHABLE if CONFIRMED in reported else NOT_REPORTING
        if verdict == UP:
            return verdict, "alive" if member.is_alive else "connected"
        is_vouched = member.stream == NEVER_OPENED and member.is_alive
        return verdict, _STATES.get(verdict) or ("suspect" if reported else "alive" if is_vouched else "disconnected")

    def _set_liveness(self, node: int) -> None:
        if node in self._liveness:
            self.liveness_counts[self._liveness.pop(node)] -= 1
        status = self._statuses.nodes.get(node)
        if status is None:
            return
        if status.stream == TALKING:
            liveness = SEEN
        elif status.verdict in (DEAD, LEFT) or (status.stream == CLOSED and status.state == "suspect"):
            liveness = GONE
        else:
            liveness = VOUCHED if status.state == "alive" else UNSEEN
        self._liveness[node] = liveness
        self.liveness_counts[liveness] += 1

    def reachability(self, at_ms: int | None = None) -> Reachability:
        """Return who can't reach whom at an instant; ``None``: now."""
        known = self._statuses.nodes.values() if at_ms is None else self._statuses.at(at_ms)
        statuses = sorted((each for each in known if isinstance(each, NodeStatus)), key=lambda each: each.node)
        statuses = [each for each in statuses if each.verdict != LEFT]
        talking = {each.node for each in statuses if each.stream == TALKING}
        valid = self.reports if at_ms is None else self.reports.at(at_ms)
        reports = sorted(each for each in valid if each.reporter in talking)
        return Reachability(
            tuple({"node": each.node, "name": each.name, "connected": each.node in talking} for each in statuses),
            tuple(reports),
            find_sides(talking, ((each.reporter, each.node) for each in reports)),
        )

    # Keyframes.

    def rows(self) -> list[tuple[int, Member]]:
        """Return a copy of the evidence, for a keyframe."""
        rows = []
        for node, member in self._members.items():
            copy = msgspec.structs.replace(member, confirmed_ms=dict(member.confirmed_ms))
            copy.is_still_reached = node in self.still_reached
            rows.append((node, copy))
        return rows

    def restore(self, rows: Iterable[tuple[int, Member]], former: Iterable[tuple[int, FormerMember]]) -> None:
        """Restore the members from a keyframe, after the statuses and the reports."""
        self.former.update(former)
        for node, each in self.former.items():
            self.labels.set_label(node, each.label)
        for node, member in rows:
            self._members[node] = member
            self.labels.set_name(node, member.name)
            self._set_liveness(node)
            if member.incarnation is None:
                self.unpublished.add(node)
        self._isolated = {node for node, status in self._statuses.nodes.items() if status.verdict == PARTITIONED}
        self._judge_absent_nodes()
        # It changes with time, and its shards must be judged at the same instant as without the keyframe.
        self.still_reached = {node for node, member in self._members.items() if member.is_still_reached}

    def reconsider(self) -> None:
        """Make the next ``settle`` judge all nodes."""
        self._touched.update(self._members, self._statuses.nodes)

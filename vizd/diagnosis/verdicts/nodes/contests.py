"""Who holds the number of a node for which a process with another name was refused.

Such a *rival* may belong to another cluster. If the node ends and the rival takes its number, the number sends data
again, although the node is gone: it is *displaced*. But a node that moves to a new name looks the same if both
processes overlap. That move is *accepted* when another member sees the number alive after the end of the node.
"""

from collections.abc import Mapping

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.verdicts.event import NEVER_MS, Event, LogTime
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_MS, Member
from vizd.diagnosis.verdicts.nodes.sightings import DATING_MS, Sightings, may_list_the_dead
from vizd.diagnosis.verdicts.timings import MAX_SUSPECTING_MS
from vizd.eventlog.marks import SILENT, PublisherId, PublisherMark

__all__ = ["RETRYING_MS", "Contest", "Contests"]

_MAX_RIVALS = 8
"""At most this many refused names are kept for a node. One wrong cluster has one."""
RETRYING_MS = 45_000
"""A refused process that still runs gets another mark within this time: 30 s between marks, and its delay to retry."""


class Contest(msgspec.Struct, array_like=True, frozen=True):
    """A node, and the processes that were refused for its number. Keyframes store the fields by position.

    :ivar owner: the last process of the node.
    :ivar rivals_ms: the name of each refused process, and when it was first refused.
    :ivar refused_ms: when one of them was last refused.
    :ivar is_displaced: one of them has the number now.
    :ivar runs_until_ms: since then, ``owner`` itself was refused. That shows until this time that it still runs.
    :ivar taken_ms: when the rival took the number; 0 if the name of the node was refused since.
    :ivar is_seen_alive: another member has reported the number as alive after Swim had had the time to miss the node.
    :ivar ended_ms: when ``owner`` last sent data, if its stream has ended.
    :ivar alive_ms: with ``missed_ms``, the ``Sightings`` from then until that time.
    """

    owner: PublisherId
    rivals_ms: dict[str, int] = {}
    refused_ms: int = 0
    is_displaced: bool = False
    runs_until_ms: int = 0
    taken_ms: int = 0
    is_seen_alive: bool = False
    ended_ms: int = 0
    alive_ms: int = 0
    missed_ms: int = 0

    @property
    def is_accepted(self) -> bool:
        """Whether the rival has taken the number, and the cluster has seen it alive."""
        return bool(self.taken_ms) and (self.is_seen_alive or self.sightings.is_alive)

    @property
    def sightings(self) -> Sightings:
        """The early reports. The rival waits between its attempts to connect, so the cluster can see it first."""
        return Sightings(self.alive_ms, self.missed_ms)

    @property
    def is_owner_missing(self) -> bool:
        """Whether the node is gone, and nothing shows that its rival is meant to replace it."""
        return self.is_displaced and not (self.runs_until_ms or self.is_accepted)


class Contests:
    """The contests of the members.

    :ivar by_node: only this class changes it, except for the restore of a keyframe.
    """

    def __init__(self, time: LogTime, members: Mapping[int, Member]) -> None:
        self.by_node: dict[int, Contest] = {}
        self._time = time
        self._members = members

    def displaced_process(self, node: int) -> PublisherId | None:
        """Return the last process of a node whose number a rival has; else ``None``."""
        contest = self.by_node.get(node)
        return contest.owner if contest is not None and contest.is_displaced else None

    def end(self, node: int) -> None:
        """End the contest of a node, if it has one."""
        self.by_node.pop(node, None)

    # Marks.

    def process_refusal(self, refused: PublisherId) -> None:
        """Process that the daemon has refused a publisher, because another one has its number."""
        now_ms = self._time.now_ms
        contest = self.by_node.get(refused.node)
        if contest is not None and contest.is_displaced and refused.name == contest.owner.name:
            # After a restart of the daemon or of a proxy, the wrong process can connect first.
            runs_until_ms = now_ms + RETRYING_MS if refused == contest.owner else contest.runs_until_ms
            self.by_node[refused.node] = replace(contest, runs_until_ms=runs_until_ms, taken_ms=0)
            return
        if contest is not None and contest.is_displaced and not contest.is_accepted:
            return
        member = self._members.get(refused.node)
        if member is None or member.name in (None, refused.name) or member.incarnation is None or member.has_left:
            return
        owner = PublisherId(refused.node, member.name or "", member.incarnation)
        if not (owner.is_node_itself and refused.is_node_itself):
            return
        rivals_ms = dict(contest.rivals_ms) if contest is not None and contest.owner.name == owner.name else {}
        if len(rivals_ms) < _MAX_RIVALS:
            rivals_ms.setdefault(refused.name, now_ms)
        self.by_node[refused.node] = Contest(owner, rivals_ms, refused_ms=now_ms)

    def process_stream_change(self, mark: PublisherMark) -> None:
        """Process a connect, a disconnect, or a request to forget a node."""
        node = mark.publisher.node
        contest = self.by_node.get(node)
        if contest is None:
            return
        is_of_owner = mark.publisher.name == contest.owner.name
        if mark.connected:
            self._process_connect(mark.publisher, contest)
        elif is_of_owner and mark.forgets_node:
            self.end(node)
        elif is_of_owner:
            self._process_owner_end(contest, is_silent=mark.end == SILENT)

    def _process_owner_end(self, contest: Contest, *, is_silent: bool) -> None:
        rivals_ms = contest.rivals_ms
        ended_ms = self._time.may_be_from_ms
        if is_silent:
            ended_ms = self._time.now_ms - SILENCE_MS
            # A replacement can be refused after the end of a host, until the daemon notices the silence.
            rivals_ms = {name: at_ms for name, at_ms in rivals_ms.items() if at_ms < ended_ms}
        ended_ms = contest.ended_ms or ended_ms
        # A daemon that was frozen can read the later reports before the end of the stream.
        alive_ms, missed_ms = (ms if ms >= ended_ms - DATING_MS else 0 for ms in (contest.alive_ms, contest.missed_ms))
        self.by_node[contest.owner.node] = replace(
            contest, rivals_ms=rivals_ms, ended_ms=ended_ms, alive_ms=alive_ms, missed_ms=missed_ms
        )

    def _process_connect(self, publisher: PublisherId, contest: Contest) -> None:
        node = publisher.node
        is_rival = publisher.name in contest.rivals_ms and publisher.is_node_itself
        if is_rival:
            if not contest.is_displaced:
                now_ms = self._time.now_ms
                self.by_node[node] = replace(contest, is_displaced=True, taken_ms=now_ms, is_seen_alive=False)
        elif contest.is_accepted:
            self.end(node)
        elif not publisher.is_node_itself:
            # A watcher reports on the node from now on, so the other rules apply again.
            self.by_node[node] = replace(contest, is_displaced=False, taken_ms=0, ended_ms=0, alive_ms=0)
        elif publisher.name == contest.owner.name:
            self.by_node[node] = Contest(publisher, contest.rivals_ms, contest.refused_ms)
        else:
            self.end(node)

    # Events and time.

    def process_swim_event(self, event: Event, at_ms: int) -> None:
        """Process a Swim event, which happened at this time of the log."""
        node = event.data["node"]
        contest = self.by_node.get(node)
        if contest is None or event.restated:
            return
        is_of_rival = contest.is_displaced and event.node == node and not event.is_from_replaced_process
        if event.kind == "Leave" and not is_of_rival:
            self.end(node)
        elif event.node != node and not self.is_intruder(event.node):
            ended_ms = contest.ended_ms or self._time.may_be_from_ms
            is_mere_list = may_list_the_dead(self._members.get(event.node), ended_ms, at_ms)
            if not (event.kind == "Alive" and is_mere_list):
                self.by_node[node] = _with_report(contest, event.kind, at_ms)

    def is_intruder(self, node: int) -> bool:
        """Return whether a node may belong to another cluster, whose nodes see each other alive, too."""
        contest = self.by_node.get(node)
        return contest is not None and contest.is_displaced and not contest.is_accepted

    def process_second(self, forget_after_ms: int) -> None:
        """End what holds only for some time. A displacement that is not accepted stays."""
        now_ms = self._time.now_ms
        for node, contest in list(self.by_node.items()):
            is_settled = contest.is_accepted or not contest.is_displaced
            if is_settled and now_ms - contest.refused_ms > forget_after_ms:
                self.end(node)
            elif 0 < contest.runs_until_ms <= now_ms:
                self.by_node[node] = replace(contest, runs_until_ms=0)


def _with_report(contest: Contest, kind: str, at_ms: int) -> Contest:
    """Return a contest after a report about its number."""
    if at_ms < contest.ended_ms - DATING_MS:
        return contest
    if at_ms > (contest.taken_ms or NEVER_MS) + MAX_SUSPECTING_MS:
        return replace(contest, is_seen_alive=contest.is_seen_alive or kind == "Alive")
    sightings = contest.sightings.including(kind, at_ms)
    return replace(contest, alive_ms=sightings.alive_ms, missed_ms=sightings.missed_ms)

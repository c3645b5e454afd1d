"""Whether a node whose process has ended without a leave is back. A new connection does not show that.

The *successor*, which is the next process with the number of the node, can fail or hang in its start. It can also be a
*duplicate*: a process that was refused while the node still ran, such as one of a test cluster. So the ``Death`` of the
node lasts until it is seen alive or working. A duplicate with another name is a *rival*. The shards treat both alike,
but ``contests`` decides whether a rival may keep the number.
"""

from collections.abc import Callable, Mapping

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.verdicts.event import NEVER_MS, Event, LogTime
from vizd.diagnosis.verdicts.nodes.contests import RETRYING_MS, Contests
from vizd.diagnosis.verdicts.nodes.node_evidence import MAX_CONFIRMATIONS, Member
from vizd.diagnosis.verdicts.nodes.sightings import DATING_MS, Sightings, may_list_the_dead
from vizd.diagnosis.verdicts.status import TALKING
from vizd.diagnosis.verdicts.timings import MAX_SUSPECTING_MS
from vizd.eventlog.marks import INTERRUPTED, SILENT, PublisherId
from vizd.events.simulations import is_simulated

__all__ = ["LOOP_STARTS", "Death", "Deaths"]

LOOP_STARTS = 2
"""So many failed starts speak against a node even if Swim does not confirm its death."""
_MAX_DUPLICATES = 8
"""So many refused processes of a node are kept, the newest. One wrong cluster has one."""
_UNKNOWN_PROCESS = 0
"""In place of an incarnation that is no longer known."""
_SLOW_START_MS = 8_000
"""The shards count on a successor for this time, so that an ordinary restart changes no verdict about them."""
_OVERDUE_MS = 15_000
"""By default, a node that sends no data pages after this time if Swim no longer probes it."""


class Death(msgspec.Struct, array_like=True, frozen=True):
    """The end of a process that has worked, or only of its stream. Keyframes store the fields by position.

    :ivar incarnation: that of the process.
    :ivar ended_ms: when it last sent data. Earlier events say nothing about its successor.
    :ivar died_ms: when it has ended at the latest; 0 while it has no successor.
    :ivar confirmed_ms: when another member first confirmed it; 0 if none has.
    :ivar is_unprobed: the other members can't confirm it, because they have all confirmed an earlier death.
    :ivar was_down: the node counted as failed before it had a successor.
    :ivar failed_starts: the successors that have ended before they worked.
    :ivar last_start_ms: for how long the last of them ran.
    :ivar is_slow: a successor has run for ``_SLOW_START_MS`` after a confirmed death, while a further node was down.
    :ivar is_of_duplicate: the present successor is a duplicate.
    :ivar has_duplicate_worked: that duplicate has worked before ``ended_ms``, and so probably in another cluster.
    :ivar runs_until_ms: a further process was refused while the duplicate had the number. It may be the node, and
        counts as running until this time.
    :ivar is_of_rival: the duplicate has another name.
    """

    incarnation: int
    ended_ms: int
    died_ms: int = 0
    confirmed_ms: int = 0
    is_unprobed: bool = False
    was_down: bool = False
    failed_starts: int = 0
    is_of_duplicate: bool = False
    has_duplicate_worked: bool = False
    runs_until_ms: int = 0
    sightings: Sightings = Sightings()
    last_start_ms: int = 0
    is_slow: bool = False
    is_of_rival: bool = False

    @property
    def is_of_namesake(self) -> bool:
        """Whether the successor is a duplicate with the name of the node."""
        return self.is_of_duplicate and not self.is_of_rival

    @property
    def is_unseen(self) -> bool:
        """Whether the node has a successor, and no other member has seen it alive."""
        return bool(self.died_ms) and not self.sightings.is_alive

    @property
    def is_confirmed(self) -> bool:
        """Whether the node has a successor, and the other members hold it dead."""
        return self.is_unseen and bool(self.confirmed_ms or (self.is_unprobed and not self.runs_until_ms))

    @property
    def since_ms(self) -> int:
        """When the node failed, if it has a successor."""
        return min(self.died_ms, self.confirmed_ms or self.died_ms)


class Deaths:
    """The deaths of the members that are not back.

    :ivar by_node: only this class changes it, except for the restore of a keyframe.
    """

    def __init__(
        self, time: LogTime, members: Mapping[int, Member], contests: Contests, on_change: Callable[[int], None]
    ) -> None:
        """:param on_change: is called with a node whose death has changed although its stream has not."""
        self.by_node: dict[int, Death] = {}
        self._time = time
        self._members = members
        self._contests = contests
        self._on_change = on_change

    def is_still_down(self, node: int) -> bool:
        """Return whether a node counted as failed, and its successor has not changed that."""
        return self.is_held_dead_by_name(node) and self.by_node[node].was_down

    def is_beyond_doubt(self, node: int) -> bool:
        """Return whether a node is held dead, and its successor is a duplicate, is slow, or follows a failed start."""
        if not self.is_held_dead(node):
            return False
        death = self.by_node[node]
        return death.is_of_duplicate or death.is_slow or death.failed_starts > 0

    def is_awaiting_work(self, node: int) -> bool:
        """Return whether a node has a successor that has not been seen working."""
        return node in self.by_node and bool(self.by_node[node].died_ms)

    def is_displaced(self, node: int) -> bool:
        """Return whether a node is dead, and a duplicate with its name has its number."""
        death = self.by_node.get(node)
        return death is not None and death.is_of_namesake and death.is_confirmed

    def has_unseen_duplicate(self, node: int) -> bool:
        """Return whether a duplicate has the number and name of a node, and neither is known to work with others."""
        death = self.by_node.get(node)
        return death is not None and death.is_of_namesake and death.is_unseen and not death.runs_until_ms

    def duplicates_without_work(self) -> set[int]:
        """Return the nodes whose number a duplicate has that is not known to have worked elsewhere."""
        return {
            node for node, death in self.by_node.items() if death.is_of_duplicate and not death.has_duplicate_worked
        }

    def is_held_dead(self, node: int) -> bool:
        """Return whether the others hold a node dead, and its successor would show that it works, if it did."""
        death = self.by_node.get(node)
        # An idle node without Swim has nothing to publish.
        return death is not None and death.is_confirmed and (death.is_of_duplicate or self._members[node].reports_swim)

    def is_held_dead_by_name(self, node: int) -> bool:
        """Return whether a node is held dead, and no rival has given its number another name.

        A rival runs, so a sentence with its name must not call it dead.
        """
        return self.is_held_dead(node) and not self.by_node[node].is_of_rival

    def end(self, node: int) -> None:
        """End the death of a node, if it has one."""
        death = self.by_node.pop(node, None)
        if death is not None and death.died_ms:
            self._on_change(node)

    # Marks.

    def process_refusal(self, refused: PublisherId) -> None:
        """Process that the daemon has refused a publisher, because another one has its number."""
        node = refused.node
        member = self._members.get(node)
        now_ms = self._time.now_ms
        if node in self.by_node and refused == self._contests.displaced_process(node):
            self._note_running(node, self.by_node[node])
        if member is None or member.name != refused.name or not refused.is_node_itself:
            return
        if member.incarnation in member.duplicates_ms and member.stream == TALKING:
            # After a restart of the daemon, the duplicate can connect first. Only Swim then shows the end of the node.
            unnoticed = Death(
                refused.incarnation, now_ms, died_ms=now_ms, is_of_duplicate=True, has_duplicate_worked=True
            )
            self._note_running(node, self.by_node.get(node, unnoticed))
        if refused.incarnation not in member.duplicates_ms:
            newest = [*member.duplicates_ms.items(), (refused.incarnation, now_ms)][-_MAX_DUPLICATES:]
            # The mapping is replaced, because the copies for keyframes share it.
            member.duplicates_ms = dict(newest)

    def _note_running(self, node: int, death: Death) -> None:
        self.by_node[node] = replace(death, runs_until_ms=self._time.now_ms + RETRYING_MS)
        self._on_change(node)

    def process_stream_end(self, node: int) -> None:
        """Process that a member has ceased to talk."""
        member = self._members[node]
        ended_ms = min(member.away_ms or NEVER_MS, self._time.may_be_from_ms)
        if member.stream == SILENT:
            # A restart can be refused after the end of a host, until the daemon notices the silence.
            member.duplicates_ms = {
                duplicate: at_ms for duplicate, at_ms in member.duplicates_ms.items() if at_ms < ended_ms
            }
        death = self.by_node.get(node)
        if member.incarnation is not None and (death is None or not self._is_unproven(node, death)):
            self.by_node[node] = Death(member.incarnation, ended_ms)

    def _is_unproven(self, node: int, death: Death) -> bool:
        """Return whether the process of a node is a successor that may never have worked."""
        return death.is_unseen and self._members[node].incarnation != death.incarnation

    def process_successor(self, publisher: PublisherId, before: Member, *, was_dead: bool) -> None:
        """Process that a new process has replaced ``before``, and has its own ``Member``.

        :param was_dead: the state of the node was ``dead``.
        """
        node = publisher.node
        death = self.by_node.get(node)
        member = self._members[node]
        # A watcher connects only when its node answers. A simulation says nothing about a real node.
        is_same_kind = not member.is_watched and is_simulated(member.incarnation) == is_simulated(before.incarnation)
        if death is None or before.left_ms is not None or not (member.is_restart and is_same_kind):
            self.end(node)
            return
        now_ms = self._time.now_ms
        # The process may have ended at any time since the daemon has ended its stream.
        died_ms = now_ms if before.stream == INTERRUPTED else before.away_ms or now_ms
        was_displaced = death.is_of_duplicate and death.is_confirmed
        # After the cluster has accepted a new name, the next process with that name is an ordinary restart.
        has_taken_over = self._has_rival(node) and member.name != before.name
        is_rival = has_taken_over or self._contests.is_intruder(node)
        self.by_node[node] = replace(
            death,
            died_ms=death.died_ms or died_ms,
            is_unprobed=death.is_unprobed or self._is_unprobed(node),
            was_down=death.was_down or was_dead or was_displaced or now_ms - died_ms >= _OVERDUE_MS,
            failed_starts=death.failed_starts + (bool(death.died_ms) and not death.is_of_duplicate),
            last_start_ms=died_ms - before.process_ms,
            is_of_duplicate=is_rival or publisher.incarnation in before.duplicates_ms,
            is_of_rival=is_rival,
            has_duplicate_worked=not member.is_new,
            runs_until_ms=0,
        )

    def _has_rival(self, node: int) -> bool:
        return self._contests.displaced_process(node) is not None

    def _is_unprobed(self, node: int) -> bool:
        """Return whether each member that could report a node has confirmed it, and so no longer probes it."""
        confirmed_ms = self._members[node].confirmed_ms
        others = (other for other, member in self._members.items() if member.reports_swim and not member.is_away)
        has_all = all(other in confirmed_ms or other == node for other in others)
        return bool(confirmed_ms) and (has_all or len(confirmed_ms) >= MAX_CONFIRMATIONS)

    def process_talking(self, node: int) -> None:
        """Process that a member is talking, and was not before."""
        death = self.by_node.get(node)
        if death is not None and death.incarnation == self._members[node].incarnation:
            self.end(node)

    # Events and time.

    def process_swim_event(self, event: Event, at_ms: int) -> None:
        """Process a Swim event of a present process, which happened at this time of the log."""
        own_death = self.by_node.get(event.node)
        node = event.data["node"]
        if own_death is not None and own_death.died_ms and not own_death.is_of_duplicate:
            self.end(event.node)
        elif node != event.node:
            self.note_activity(event.node, at_ms)

        if event.kind == "Confirm" and node not in self.by_node and self._exposes_duplicate(event.node, node, at_ms):
            taken_ms = self._members[node].process_ms
            self.by_node[node] = Death(_UNKNOWN_PROCESS, ended_ms=taken_ms, died_ms=taken_ms, is_of_duplicate=True)
        death = self.by_node.get(node)
        if death is None or node == event.node or at_ms < death.ended_ms - DATING_MS or self.is_intruder(event.node):
            return
        if event.kind == "Leave":
            self.end(node)
        elif event.kind != "Alive" or not may_list_the_dead(self._members.get(event.node), death.ended_ms, at_ms):
            confirmed_ms = death.confirmed_ms or (at_ms if event.kind == "Confirm" else 0)
            sightings = death.sightings.including(event.kind, at_ms)
            self.by_node[node] = replace(death, confirmed_ms=confirmed_ms, sightings=sightings)
            self._on_change(node)

    def _exposes_duplicate(self, reporter: int, node: int, at_ms: int) -> bool:
        """Return whether the confirmation of a node shows, however late, that a duplicate has taken its number.

        The others may have ceased to probe the node. One that restarts probes it again, and does not reach the
        duplicate.
        """
        member = self._members.get(node)
        witness = self._members.get(reporter)
        if member is None or witness is None or member.stream != TALKING:
            return False
        may_be_duplicate = member.incarnation in member.duplicates_ms and not (member.written_ms or member.has_contact)
        return may_be_duplicate and witness.process_ms > member.process_ms and witness.may_be_starting(at_ms)

    def is_intruder(self, node: int) -> bool:
        """Return whether a node may belong to another cluster, whose nodes see each other alive, too."""
        death = self.by_node.get(node)
        return (death is not None and death.is_of_duplicate and death.is_unseen) or self._contests.is_intruder(node)

    def note_activity(self, node: int, at_ms: int) -> None:
        """Record that the process of a node has worked with some cluster at this time."""
        death = self.by_node.get(node)
        # In a deploy, the successor can begin to work before the log shows the end of the old process.
        if (
            death is not None
            and death.is_of_duplicate
            and at_ms < death.ended_ms - DATING_MS
            and not death.has_duplicate_worked
        ):
            self.by_node[node] = replace(death, has_duplicate_worked=True)

    def note_teamwork(self, node: int) -> None:
        """Record that the process of a node has won an election, or has written together with its leader."""
        death = self.by_node.get(node)
        if death is None or not death.died_ms:
            return
        member = self._members[node]
        # The shards of another cluster have the same numbers. The buffered events that show such work come first.
        may_work_elsewhere = death.has_duplicate_worked or member.lost_ms or death.runs_until_ms
        if not (death.is_of_duplicate and may_work_elsewhere):
            self.end(node)

    def process_second(self) -> None:
        """End the deaths against which time has decided."""
        now_ms = self._time.now_ms
        for node, death in list(self.by_node.items()):
            if death.is_of_rival and not self._has_rival(node):
                # An operator has accepted the rival.
                self.end(node)
            elif 0 < death.runs_until_ms <= now_ms:
                self.by_node[node] = replace(death, runs_until_ms=0)
                self._on_change(node)
            elif death.died_ms and not death.runs_until_ms and self._is_over(node, death):
                self.end(node)
            elif death.died_ms and death.confirmed_ms and not death.is_slow:
                self._note_if_slow(node, death)

    def _note_if_slow(self, node: int, death: Death) -> None:
        if self._time.now_ms - self._members[node].process_ms < _SLOW_START_MS:
            return
        # A single slow start must not page, even if a shard seems to have only two replicas.
        others = (other for other in self.by_node if other != node)
        if any(self._members[other].is_away or self.is_held_dead(other) for other in others):
            self.by_node[node] = replace(death, is_slow=True)
            self._on_change(node)

    def _is_over(self, node: int, death: Death) -> bool:
        """Return whether Swim has had the time to speak against a successor, and has not."""
        member = self._members[node]
        now_ms = self._time.now_ms
        if death.sightings.is_alive:
            return now_ms - max(death.sightings.alive_ms, member.process_ms) >= MAX_SUSPECTING_MS
        has_started = member.stream == TALKING and not member.may_be_starting(now_ms)
        return has_started and not self.is_held_dead(node) and death.failed_starts < LOOP_STARTS

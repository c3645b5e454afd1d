"""A rule about shards that move to a replica without a complete copy.

A move has four steps, each with its event: ``Plan``, ``SnapshotStart``, ``SnapshotDone`` and ``Cutover``. The snapshot
copies the shard to its new replicas, and the cutover hands the shard over to them.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

import msgspec

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.eventlog.window import Position

__all__ = ["CutoverWithoutSnapshot"]

_EXPIRES_AFTER_MS = 600_000
"""No event shows that the data was repaired. So the finding closes after this time, in which an operator can see it."""
_LATE_MS = 5_000
"""An event that arrives this late has waited in the buffer of its node."""
_MAX_REPORTERS = 16
"""The most reporters that are kept for a move, to limit its memory. Only the leaders of a shard report its move."""
_PROBLEM = "{shard} moved before [its snapshot was|their snapshots were] done"


class _Move(msgspec.Struct, array_like=True):
    """A move of a shard whose cutover has not been checked yet.

    :ivar since_ms: when the first reported step happened.
    :ivar position: the position in the log after the window with that report.
    :ivar is_copied: the snapshot is done.
    :ivar reporters: the nodes that have reported the move.
    :ivar step_ts: the time of its newest step, by the clock of the reporter.
    :ivar awaited: it was cut over before these nodes had delivered their buffers, after a restart of the daemon.
    """

    since_ms: int
    position: Position
    is_copied: bool = False
    reporters: set[int] = set()
    step_ts: int = 0
    awaited: set[int] = set()


class CutoverWithoutSnapshot(Rule):
    """A shard is cut over to its new replicas before they have its snapshot.

    A move is checked if any of its steps before the cutover was reported, even without its plan.
    """

    name = "cutover-without-snapshot"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(precedence=3, may_lose_data=True)
    is_momentary = True
    wording = Wording(title=_PROBLEM, ended=_PROBLEM)
    advice = Guidance(
        action="Keep the data of the former replicas of {shard} until you know that the new ones are complete.",
        check="Check whether the [snapshot|snapshots] of {shard} finished around {since}.",
        event_types="shard",
    )
    opens_when = (
        "A shard was cut over, and the end of its snapshot was reported neither before the cutover nor within `after_s`"
        " after it."
    )
    closes_when = (
        f"The end of the snapshot is reported, the shard moves again, or {duration_text(_EXPIRES_AFTER_MS)} have"
        " passed."
    )
    limitations = (
        "A move is not checked if only its cutover was reported, or if the daemon paused during it and a replica's"
        " process has not returned."
    )
    kinds = ("Shard.Plan", "Shard.SnapshotStart", "Shard.SnapshotDone", "Shard.Cutover")
    inputs = ("Shard",)
    thresholds = (after_s(2),)

    def prepare_subjects(self) -> None:
        self._moves: Subjects[int | None, _Move] = self.create_subjects("moves", tuple[int | None, _Move])

    def process_event(self, event: Event) -> None:
        move = self._moves.get(event.shard)
        # A node that could not send for a time delivers its steps after the later ones of other nodes.
        if move is not None and event.ts < move.step_ts and self._was_buffered(event):
            return
        if event.kind == "Cutover":
            self._check_cutover(event)
        else:
            # Any other step ends a finding about the shard: its snapshot is done after all, or it moves again.
            self.cases.end_condition({"shard": event.shard})
            self._record_step(event)

    def _was_buffered(self, event: Event) -> bool:
        """Return whether an event is from a pause of the daemon, or of its node. A clock that is behind is neither."""
        time = self.cluster.time
        age_ms = time.now_ms - event_time_ms(event, self.cluster.members, time.now_ms)
        return time.pause.ends_after(event.ts) or age_ms > _LATE_MS

    def _record_step(self, event: Event) -> None:
        """Record a step before the cutover. A plan starts a new move."""
        move = self._moves.get(event.shard)
        if event.kind == "Plan" or move is None:
            since_ms = event_time_ms(event, self.cluster.members, self.cluster.time.now_ms)
            move = _Move(since_ms=since_ms, position=self.cluster.time.position)
        # If another snapshot starts, an earlier one that was done no longer counts.
        move.is_copied = event.kind == "SnapshotDone"
        move.step_ts = event.ts
        if len(move.reporters) < _MAX_REPORTERS:
            move.reporters.add(event.node)
        self._moves.set_newest(event.shard, move)

    def _check_cutover(self, event: Event) -> None:
        """End the move of a shard, and report a problem if its snapshot is not done."""
        # The move is removed, so that a second report of the same cutover is ignored.
        move = self._moves.pop(event.shard, None)
        # A restated cutover has happened at some earlier time, and the log may lack the steps before it.
        if move is None or move.is_copied or event.restated:
            return
        move.reporters.add(event.node)
        move.awaited = set(filter(self.cluster.members.is_interrupted, self._senders(move, event.shard)))
        if move.awaited:
            self._moves.set_newest(event.shard, move)
        elif not self._may_lack_steps(move, event.shard):
            self._report(move, event.shard)

    def process_second(self) -> None:
        """Check the cutovers that have waited for nodes, once these are back or have had the time for that."""
        members = self.cluster.members
        for shard, move in list(self._moves.items()):
            if not move.awaited or any(map(members.is_interrupted, move.awaited)):
                continue
            del self._moves[shard]
            has_all_steps = not (self._has_one_ended(move.awaited, move) or self._may_lack_steps(move, shard))
            if has_all_steps and not move.is_copied:
                self._report(move, shard)

    def _report(self, move: _Move, shard: int | None) -> None:
        self.cases.report_condition(
            {"shard": shard},
            f"Shard {shard} was cut over before its snapshot was done.",
            conclusive=self.cluster.has_all_events(move.reporters, move.since_ms),
            expires_after_ms=_EXPIRES_AFTER_MS,
            evidence=(move.position,),
        )

    def _senders(self, move: _Move, shard: int | None) -> set[int]:
        """Return the nodes that can have reported a step. Any replica may have become the leader."""
        replicas = {node for node in self.cluster.members.evidence if shard in self.cluster.shards.of_node(node)}
        return move.reporters | replicas

    def _may_lack_steps(self, move: _Move, shard: int | None) -> bool:
        """Return whether a node may have ended with steps in its buffer, which it kept during a daemon's pause."""
        is_from_before_pause = self.cluster.time.pause.ends_after(move.since_ms)
        return is_from_before_pause and self._has_one_ended(self._senders(move, shard), move)

    def _has_one_ended(self, nodes: set[int], move: _Move) -> bool:
        """Return whether one of some nodes has gone away or restarted since the start of a move."""
        members = map(self.cluster.members.get, nodes)
        return any(each is None or (each.away_ms or each.process_ms) > move.since_ms for each in members)

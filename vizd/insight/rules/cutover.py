"""A rule about shards that move to a replica without a complete copy."""

import msgspec

from vizd.eventlog.window import Position
from vizd.insight.rule import Guidance, Rule, Subjects, Wording, after_s
from vizd.verdicts.event import Event

__all__ = ["CutoverWithoutSnapshot"]


class _Move(msgspec.Struct, array_like=True):
    """A move of a shard that has not been cut over yet.

    :ivar since_ms: when the move was first reported.
    :ivar position: the position after that window.
    :ivar is_copied: the snapshot is done.
    :ivar reporters: the nodes that have reported the move.
    """

    since_ms: int
    position: Position
    is_copied: bool = False
    reporters: set[int] = set()


class CutoverWithoutSnapshot(Rule):
    """A shard is cut over to its new replicas before they have its snapshot.

    The rule ignores repeated reports of a cutover, and moves that started before the log.
    """

    name = "cutover-without-snapshot"
    severity = "critical"
    symbol = "noleader"
    precedence = 3
    may_lose_data = True
    wording = Wording(
        "{shard} moved before [its snapshot was|their snapshots were] done",
        "{shard} moved before [its snapshot was|their snapshots were] done",
        began="{shard} moved before [its snapshot was|their snapshots were] done",
    )
    advice = Guidance(
        "Keep the data of the former replicas of {shard} until you know that the new ones are complete.",
        "Check whether the [snapshot|snapshots] of {shard} finished around {since}.",
        event_types="shard",
    )
    opens_when = (
        "A shard was cut over, and the end of its snapshot was reported neither before the cutover nor within `after_s`"
        " after it."
    )
    closes_when = "The end of the snapshot is reported, the shard moves again, or 10 minutes have passed."
    limitations = "A move is not checked if only its cutover was reported."
    kinds = ("Shard.Plan", "Shard.SnapshotStart", "Shard.SnapshotDone", "Shard.Cutover")
    inputs = ("Shard",)
    thresholds = (after_s(2),)

    LAPSES_AFTER_MS = 600_000
    MAX_REPORTERS = 16
    """The number of reporters of a move. Only leaders of the shard report it."""

    def prepare_subjects(self) -> None:
        self._moves: Subjects[int | None, _Move] = self.create_subjects("moves", tuple[int | None, _Move])

    def process_event(self, event: Event) -> None:
        move = self._moves.pop(event.shard, None)
        if event.kind == "Cutover":
            if move is not None and not move.is_copied and not event.restated:
                self._report_cutover(event, move)
            return
        # The snapshot is done after all, or the shard moves again.
        self.cases.end_condition({"shard": event.shard})
        if event.kind == "Plan" or move is None:
            move = _Move(since_ms=self.cluster.time.now_ms, position=self.cluster.time.position)
        move.is_copied = event.kind == "SnapshotDone"
        if len(move.reporters) < self.MAX_REPORTERS:
            move.reporters.add(event.node)
        self._moves.set_newest(event.shard, move)

    def _report_cutover(self, event: Event, move: _Move) -> None:
        self.cases.report_condition(
            {"shard": event.shard},
            f"Shard {event.shard} was cut over before its snapshot was done.",
            conclusive=self.cluster.has_all_events((*move.reporters, event.node), move.since_ms),
            lapses_after_ms=self.LAPSES_AFTER_MS,
            evidence=(move.position,),
        )

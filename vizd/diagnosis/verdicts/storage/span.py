"""A span: one flush, compaction or stall of a storage engine. An engine is the storage of one shard on one node.

The structs are stored in keyframes, so their fields must keep their order.
"""

from typing import Any

import msgspec

__all__ = [
    "COMPACTION",
    "DONE",
    "ENDS",
    "FAILED",
    "FLUSH",
    "LOST",
    "RESTARTED",
    "RUNNING",
    "STALL",
    "STOPPED",
    "Engine",
    "Outcome",
    "Span",
    "is_l0_stall",
    "subject_of",
]

FLUSH = "flush"
COMPACTION = "compaction"
STALL = "stall"

# What is known about the end of a span. ``docs/reference/http.md`` explains the values.
DONE = "done"
RUNNING = "running"
FAILED = "failed"
RESTARTED = "restarted"
STOPPED = "stopped"
LOST = "lost"
ENDS = (DONE, RUNNING, FAILED, RESTARTED, STOPPED, LOST)

Engine = tuple[int, int | None]
"""The node and the shard of an engine."""


def is_l0_stall(file_count: int, threshold: int) -> bool:
    """Return whether level 0 explains a stall. NoriKV stalls for it from 1.1 times the threshold, else for memory."""
    return 10 * file_count >= 11 * threshold


def subject_of(engine: Engine) -> dict[str, Any]:
    """Return the subject of a finding about an engine: its node, and its shard if it has one."""
    node, shard = engine
    return {"node": node} if shard is None else {"node": node, "shard": shard}


class Outcome(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What the daemon has known about the end of a span since ``known_ms``.

    :ivar end: one of ``ENDS``.
    :ivar until_ms: the end if the span is ``DONE``. Otherwise the time after which it is not taken to run.
    :ivar details: fields for clients, from the event that has ended it.
    """

    known_ms: int
    end: str
    until_ms: int
    details: dict[str, Any] = {}


class Span(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One span. Its times are by the clock of the log.

    :ivar level: ``None`` unless it is a compaction.
    :ivar known_ms: when the daemon learned of it.
    :ivar details: fields for clients, from its start.
    :ivar outcomes: in order; it runs until the first one. A late event can follow ``FAILED`` or ``LOST``.
    """

    kind: str
    node: int
    shard: int | None
    level: int | None
    from_ms: int
    known_ms: int
    details: dict[str, Any] = {}
    outcomes: tuple[Outcome, ...] = ()

    @property
    def engine(self) -> Engine:
        return self.node, self.shard

    @property
    def engine_subject(self) -> dict[str, Any]:
        return subject_of(self.engine)

    @property
    def end(self) -> str:
        """What is known about its end now."""
        return self.outcomes[-1].end if self.outcomes else RUNNING

    def with_outcome(self, outcome: Outcome) -> Span:
        """Return the span with one more outcome."""
        return msgspec.structs.replace(self, outcomes=(*self.outcomes, outcome))

    def as_of(self, at_ms: int) -> Span:
        """Return the span as it was known at an instant. If it was running then, that is its last outcome."""
        outcomes = tuple(outcome for outcome in self.outcomes if outcome.known_ms <= at_ms)
        if not outcomes or outcomes[-1].end == RUNNING:
            outcomes += (Outcome(at_ms, RUNNING, at_ms),)
        return msgspec.structs.replace(self, outcomes=outcomes)

    def outcome_at(self, at_ms: int) -> Outcome:
        """Return what was known at an instant. A span that was running lasts until then."""
        for outcome in reversed(self.outcomes):
            if outcome.known_ms <= at_ms:
                if outcome.end != RUNNING:
                    return outcome
                break
        return Outcome(self.known_ms, RUNNING, at_ms)

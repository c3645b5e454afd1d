"""Compares what the daemon says about writes and deaths with what has really happened.

The daemon has 8 s to notice an outage, 30 s if the shard has never taken a write, and 4 s to notice a recovery. An
error counts from its second sample on. ``unknown`` is never an error.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from vizd.folds import Folds

SAMPLE_MS = 500
Span = Sequence[int]
"""The beginning and the end, in milliseconds since the start."""
_NOTICE_MS, _NOTICE_AT_START_MS, _RECOVERY_MS = 8_000, 30_000, 4_000


def true_writes(outages: Sequence[Span], at_ms: int) -> str | None:
    """Return ``yes`` or ``no``; ``None`` near a change."""
    for begin_ms, end_ms in outages:
        if begin_ms + (_NOTICE_MS if begin_ms else _NOTICE_AT_START_MS) <= at_ms <= end_ms - 1_500:
            return "no"
    is_near = any(begin_ms - 1_000 <= at_ms <= end_ms + _RECOVERY_MS for begin_ms, end_ms in outages)
    return None if is_near or at_ms < _RECOVERY_MS else "yes"


class Sample:
    """What the daemon says at one instant.

    :ivar writes: by shard.
    :ivar dead: the nodes whose ``state`` is ``dead``.
    """

    def __init__(self, folds: Folds, at_ms: int) -> None:
        """
        :param at_ms: the time since the start.
        """
        statuses = folds.cluster.statuses
        self.at_ms = at_ms
        self.writes = {shard: status.writes for shard, status in statuses.shards.items()}
        self.dead = {node for node, status in statuses.nodes.items() if status.state == "dead"}
        self.summary = folds.incidents.summary()
        self.advice = [advice.text for each in folds.incidents.open_incidents() for advice in each.advice]


class Score:
    """The result of all samples.

    :ivar errors: each with its time.
    :ivar counts: the number of samples of shards, by the truth and by what the daemon said.
    """

    def __init__(self) -> None:
        self.errors: list[str] = []
        self.counts = Counter[tuple[str, str]]()
        self._previous: set[str] = set()

    def add(self, sample: Sample, no_writes: Mapping[int, Sequence[Span]], sending: Collection[int] = ()) -> None:
        """Judge the next sample.

        :param no_writes: the outages of each shard.
        :param sending: the nodes that have run and sent messages in the last seconds.
        """
        wrong = {"a node that sends is dead": sorted(sample.dead.intersection(sending))}
        for shard, outages in no_writes.items():
            true, said = true_writes(outages, sample.at_ms), sample.writes.get(shard, "unknown")
            if true is not None:
                self.counts[true, said] += 1
                if said not in (true, "unknown"):
                    wrong.setdefault(f"writes is {said}", []).append(shard)
                if true == "no" and sample.summary.severity is None:
                    wrong.setdefault("the summary has no severity", []).append(shard)
        kinds = {kind for kind, subjects in wrong.items() if subjects}
        self.errors += [f"at {sample.at_ms} ms, {kind}: {wrong[kind]}" for kind in sorted(kinds & self._previous)]
        self._previous = kinds


def known_share(counts: Counter[tuple[str, str]], true: str) -> float:
    """Return the share of the time with this truth in which the daemon knew it."""
    return counts[true, true] / sum(count for (each, _), count in counts.items() if each == true)

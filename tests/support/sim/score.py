"""Compares what the daemon says about writes and deaths with what has really happened.

The daemon has 8 s to notice an outage, 30 s if the shard has never taken a write, and 4 s to notice a recovery. An
error counts from its second sample on. ``unknown`` is never an error.

An outage of 20 s is long. It must wake somebody within that time, and be on record at the end.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from vizd.diagnosis.incidents.incident import Incident
from vizd.folds import Folds

SAMPLE_MS = 500
OutageSpan = Sequence[int]
"""The beginning and the end, in milliseconds since the start."""
_NOTICE_MS, _NOTICE_AT_START_MS, _RECOVERY_MS = 8_000, 30_000, 4_000
_LONG_MS = 20_000


def true_writes(outages: Sequence[OutageSpan], at_ms: int) -> str | None:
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
        self.at_risk = set(statuses.shards_at_risk)
        self.dead = {node for node, status in statuses.nodes.items() if status.state == "dead"}
        self.summary = folds.incidents.summary()
        self.advice = [advice.text for each in folds.incidents.open_incidents() for advice in each.advice]


class Score:
    """The result of all samples.

    :ivar errors: each with its time.
    :ivar counts: the number of samples of shards, by the truth and by what the daemon said.
    :ivar at_risk_counts: the number of those that were at risk, by the truth.
    """

    def __init__(self) -> None:
        self.errors: list[str] = []
        self.counts = Counter[tuple[str, str]]()
        self.at_risk_counts = Counter[str]()
        self._previous: set[str] = set()

    def add(self, sample: Sample, no_writes: Mapping[int, Sequence[OutageSpan]], sending: Collection[int] = ()) -> None:
        """Judge the next sample.

        :param no_writes: the outages of each shard.
        :param sending: the nodes that have run and sent messages in the last seconds.
        """
        wrong = {"a node that sends is dead": sorted(sample.dead.intersection(sending))}
        for shard, outages in no_writes.items():
            true, said = true_writes(outages, sample.at_ms), sample.writes.get(shard, "unknown")
            if true is not None:
                self.counts[true, said] += 1
                self.at_risk_counts[true] += shard in sample.at_risk
                if said not in (true, "unknown"):
                    wrong.setdefault(f"writes is {said}", []).append(shard)
                if true == "no" and sample.summary.severity is None:
                    wrong.setdefault("the summary has no severity", []).append(shard)
        kinds = {kind for kind, subjects in wrong.items() if subjects}
        self.errors += [f"at {sample.at_ms} ms, {kind}: {wrong[kind]}" for kind in sorted(kinds & self._previous)]
        self._previous = kinds

    def add_outages(
        self,
        no_writes: Mapping[int, Sequence[OutageSpan]],
        alarms_ms: Sequence[int],
        incidents: Sequence[Incident],
        start_ms: int,
    ) -> None:
        """Judge at the end whether each long outage has woken somebody, and is on record.

        :param alarms_ms: when messages of the type ``failure`` arrived.
        """
        for outage in long_outages(no_writes):
            if not any(outage.from_ms <= each <= outage.from_ms + _LONG_MS for each in alarms_ms):
                self.errors.append(f"no message about {outage}")
            if not any(_records(each, outage, start_ms) for each in incidents):
                self.errors.append(f"no incident records {outage}")


@dataclass
class Outage:
    """Overlapping times in which some shards took no writes, in milliseconds since the start."""

    from_ms: int
    to_ms: int
    shards: set[int]


def long_outages(no_writes: Mapping[int, Sequence[OutageSpan]]) -> list[Outage]:
    """Return the long outages, without those of shards that had never taken a write."""
    outages: list[Outage] = []
    for from_ms, to_ms, shard in sorted((*span, shard) for shard, spans in no_writes.items() for span in spans):
        if from_ms and to_ms - from_ms >= _LONG_MS:
            if not outages or from_ms > outages[-1].to_ms:
                outages.append(Outage(from_ms, to_ms, set()))
            outages[-1].to_ms = max(outages[-1].to_ms, to_ms)
            outages[-1].shards.add(shard)
    return outages


def _records(incident: Incident, outage: Outage, start_ms: int) -> bool:
    is_of_that_time = incident.overlaps(start_ms + outage.from_ms, start_ms + outage.to_ms)
    shard_count = incident.impact.shards + incident.impact.unknown_shards
    return incident.severity == "critical" and is_of_that_time and shard_count >= len(outage.shards)


def known_share(counts: Counter[tuple[str, str]], true: str) -> float:
    """Return the share of the time with this truth in which the daemon knew it."""
    return counts[true, true] / sum(count for (each, _), count in counts.items() if each == true)

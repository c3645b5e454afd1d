"""What users of the database have noticed of an incident: for how long shards took no writes, or probably none."""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from vizd.incidents.incident import Impact
from vizd.incidents.record import RULES_BY_NAME, Problem, Record, join_spans
from vizd.verdicts.phrases import duration_text, inflected, shard_count
from vizd.verdicts.status import ShardStatus, Statuses

__all__ = ["count_outages", "impact_clauses", "impact_of", "impact_sentences"]


class _Stopwatch(NamedTuple):
    """Adds up the times in which at least one shard has some problem.

    :ivar total_ms: the time before ``running_ms``.
    :ivar running_ms: since when it runs; ``None`` if it does not.
    :ivar stopped_ms: when it last stopped.
    """

    total_ms: int
    running_ms: int | None
    stopped_ms: int

    def follow(self, problems: Sequence[Problem], now_ms: int) -> "_Stopwatch":
        """Return it after a change. It runs while there are problems."""
        if problems and self.running_ms is None:
            # A new problem is found some time after its begin. An older one has lasted through another verdict.
            new_ms = (each.from_ms for each in problems if each.from_ms >= self.stopped_ms)
            return self._replace(running_ms=min(new_ms, default=now_ms))
        if not problems and self.running_ms is not None:
            return _Stopwatch(self.total_ms + now_ms - self.running_ms, None, now_ms)
        return self


def _lasting_outages(record: Record, statuses: Statuses) -> list[tuple[Problem, ShardStatus]]:
    lasting = (each for each in record.lasting if each.traits.is_outage)
    return [(each, statuses.shards[each.shard]) for each in lasting if each.shard in statuses.shards]


def count_outages(record: Record, statuses: Statuses, now_ms: int) -> None:
    """Update the times without writes of an incident, after a change of its problems or of the verdicts."""
    if not (record.stopped_shards or record.risk_shards):
        return
    lasting = _lasting_outages(record, statuses)
    stopped = [each for each, status in lasting if each.traits.writes_reason and status.writes == "no"]
    known = _Stopwatch(record.no_writes_ms, record.stopped_ms, record.resumed_ms)
    record.no_writes_ms, record.stopped_ms, record.resumed_ms = known.follow(stopped, now_ms)

    at_risk = [each for each, status in lasting if not each.traits.writes_reason and status.at_risk]
    probable = _Stopwatch(record.unknown_ms, record.at_risk_ms, record.risk_resumed_ms)
    record.unknown_ms, record.at_risk_ms, record.risk_resumed_ms = probable.follow(at_risk, now_ms)

    if lasting:
        record.outages = join_spans([*record.outages, (min(each.from_ms for each, _ in lasting), None)])
    elif record.outages and record.outages[-1][1] is None:
        record.outages[-1] = record.outages[-1][0], now_ms


def impact_of(record: Record, statuses: Statuses) -> Impact:
    """Return the impact of an incident. A shard counts only after a rule has found its problem."""
    current = {status.shard: status for _, status in _lasting_outages(record, statuses)}.values()
    return Impact(
        shards=len(record.stopped_shards),
        no_writes_ms=record.no_writes_ms,
        may_have_lost_data=any(RULES_BY_NAME[each].may_lose_data for each in record.rules),
        stopped_ms=record.stopped_ms,
        unknown_shards=len(record.risk_shards - record.stopped_shards),
        unknown_ms=record.unknown_ms,
        at_risk_ms=record.at_risk_ms,
        stopped_now=sum(each.is_stopped for each in current),
        at_risk_now=sum(each.at_risk for each in current),
        outages=tuple(record.outages),
        has_failed_writes=any(RULES_BY_NAME[each].fails_writes for each in record.rules),
    )


def impact_clauses(impact: Impact, as_text: Callable[[int], str] = duration_text) -> Iterable[str]:
    """Yield what has happened to writes, in the past tense; nothing if no shard has stopped or was at risk.

    :param as_text: formats a duration in milliseconds.
    """
    if impact.shards:
        yield shard_count(f"{{shards}} took no writes for [|up to ]{as_text(impact.no_writes_ms)}", impact.shards)
    duration = as_text(impact.unknown_ms)
    if impact.unknown_shards and impact.has_failed_writes:
        yield shard_count(f"writes to {{shards}} may have failed for [|up to ]{duration}", impact.unknown_shards)
    elif impact.unknown_shards:
        template = f"{{shards}} probably took no writes for [|up to ]{duration}"
        yield shard_count(template, impact.unknown_shards)
    elif impact.unknown_ms:
        yield inflected(f"[it was|they were] also at risk for [|up to ]{duration}", impact.shards)


def impact_sentences(impact: Impact, as_text: Callable[[int], str] = duration_text) -> list[str]:
    """Return ``impact_clauses`` as sentences."""
    return [f"{each[0].upper()}{each[1:]}." for each in impact_clauses(impact, as_text)]

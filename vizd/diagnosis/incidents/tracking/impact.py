"""What users of the database have noticed of an incident: for how long shards took no writes, or probably none.

A shard is *stopped* if it is known to take no writes, and *at risk* if it probably takes none. ``count_outages`` adds
up both times in the record of the incident, ``impact_of`` reads them, and ``impact_clauses`` puts them into words. In a
template, ``[a|b]`` has the forms for one shard and for several.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence

from vizd.diagnosis.incidents.incident import Impact
from vizd.diagnosis.incidents.spans import Stopwatch, join_spans
from vizd.diagnosis.incidents.tracking.absence import BACK
from vizd.diagnosis.incidents.tracking.downtime import Downtime
from vizd.diagnosis.incidents.tracking.outage_bounds import earliest_start_ms, has_ended_too_early, has_recovered
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, RULES_BY_NAME, Problem
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import COUNTED_MS, NEVER_MS
from vizd.diagnosis.verdicts.phrases import duration_text, shard_count, upper_bound_text
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import ShardStatus, Statuses

__all__ = [
    "count_outages",
    "drop_disproved_risks",
    "end_whole_outage",
    "impact_clauses",
    "impact_of",
    "impact_sentences",
]

_EXACT_MS = 1_000
"""If a single shard has stopped for certain in all of its outage but this time, the duration needs no "up to"."""


def count_outages(record: Record, cluster: Cluster, downtime: Downtime) -> None:
    """Update the times without writes of an incident, after a change of its problems or of the verdicts."""
    statuses = cluster.statuses
    now_ms = cluster.time.now_ms
    record.has_failed_writes |= any(each.rule_class.shows_failed_writes(each.values) for each in record.problems)
    has_had_outage = bool(record.stopped_shards or record.risk_shards)
    if not has_had_outage:
        return
    lasting = _lasting_outages(record, statuses)
    stops = record.time_stopped.until(now_ms).counted
    for problem, _ in lasting:
        _add_earlier_episodes(record, problem)
        # During a certain outage, the risk of a shard ends and begins again as evidence arrives. That is no repeat.
        has_begun_in_stop = any(from_ms <= problem.from_ms < to_ms for from_ms, to_ms in stops)
        if problem.traits.writes_reason or not has_begun_in_stop:
            record.most_stops = max(record.most_stops, problem.episodes)
    current = [(problem, status) for problem, status in lasting if not problem.has_ceased]
    stopped_since_ms = []
    at_risk_since_ms = []
    # A problem can outlast its verdict. Its time counts only while the two agree.
    for problem, status in current:
        is_about_stop = problem.traits.writes_reason is not None
        # When the daemon stops, it ends the streams that a verdict rests on. That is no end of the outage.
        is_still_stopped = record.stopped_ms is not None and statuses.is_unknown_by_interruption(status)
        if is_about_stop and (status.writes == "no" or is_still_stopped):
            stopped_since_ms.append(problem.current_from_ms)
        elif not is_about_stop and status.at_risk:
            at_risk_since_ms.append(problem.current_from_ms)
    record.time_stopped = record.time_stopped.follow(stopped_since_ms, now_ms)
    record.time_at_risk = record.time_at_risk.follow(at_risk_since_ms, now_ms)
    _update_spans(record, [problem for problem, _ in current], now_ms)
    if current:
        from_ms = earliest_start_ms(record, current, cluster, downtime)
        record.time_in_outage = record.time_in_outage.including(Stopwatch(running_since_ms=from_ms))
    elif record.time_in_outage.running_since_ms is None and has_ended_too_early(record, cluster):
        ended_ms = record.time_in_outage.paused_ms
        record.time_in_outage = record.time_in_outage.including(Stopwatch(running_since_ms=ended_ms))
    else:
        end_whole_outage(record, cluster)


def end_whole_outage(record: Record, cluster: Cluster) -> bool:
    """Pause ``time_in_outage`` if the shards are known to take writes again, and return whether it has paused now.

    A write can show that without any change of a verdict, so call this each second.
    """
    whole = record.time_in_outage
    has_current_outage = bool(record.outages) and record.outages[-1][1] is None
    if whole.running_since_ms is None or has_current_outage or not has_recovered(record, cluster):
        return False
    record.time_in_outage = whole.until(cluster.time.now_ms)
    return True


def _add_earlier_episodes(record: Record, problem: Problem) -> None:
    """Count the short outages of a shard that have added up to its problem."""
    if not problem.earlier:
        return
    record.outages = join_spans([*record.outages, *problem.earlier])
    episodes = Stopwatch.of_spans(problem.earlier)
    # An episode is dated by the last count of writes, which can have ended at any time in its second.
    longest_episodes = Stopwatch.of_spans([(from_ms - COUNTED_MS, to_ms) for from_ms, to_ms in problem.earlier])
    record.time_in_outage = record.time_in_outage.including(longest_episodes)
    if problem.traits.writes_reason is None:
        record.time_at_risk = record.time_at_risk.including(episodes)
    else:
        record.time_stopped = record.time_stopped.including(episodes)
    problem.earlier = ()


def _lasting_outages(record: Record, statuses: Statuses) -> list[tuple[Problem, ShardStatus]]:
    """Return the lasting problems of shards without writes or at risk, each with the status of its shard."""
    outages = (problem for problem in record.lasting if problem.traits.is_outage)
    return [(problem, statuses.shards[problem.shard]) for problem in outages if problem.shard in statuses.shards]


def _update_spans(record: Record, lasting: Sequence[Problem], now_ms: int) -> None:
    """Keep the last of ``record.outages`` open while a problem lasts, and end it when none does."""
    if lasting:
        from_ms = min(problem.current_from_ms for problem in lasting)
        record.outages = join_spans([*record.outages, (from_ms, None)])
    elif record.outages:
        from_ms, to_ms = record.outages[-1]
        if to_ms is None:
            record.outages[-1] = (from_ms, now_ms)


def drop_disproved_risks(record: Record, shards: Mapping[int, Shard]) -> bool:
    """Drop the risks of shards whose nodes had only sent no data, and now show writes. Return whether any were."""
    if record.quiet_ms is None or not (record.risk_shards and record.outages) or record.stopped_shards:
        return False
    were_unseen = any(problem.traits.is_absence for problem in record.problems)
    have_only_paused = all(each.has_ended_as(BACK) and not each.links for each in record.absences)
    if not (were_unseen and have_only_paused) or any(problem.harms_writes_of_node for problem in record.problems):
        return False
    from_ms, _ = record.outages[0]
    known = record.risk_shards & shards.keys()
    disproved = {number for number in known if shards[number].has_written_throughout(from_ms, record.quiet_ms)}
    record.risk_shards -= disproved
    record.drop({problem for problem in record.problems if problem.traits.is_outage and problem.shard in disproved})
    if not record.risk_shards:
        record.time_at_risk = Stopwatch()
        record.time_in_outage = Stopwatch()
        record.outages = []
        record.most_stops = 0
    return bool(disproved)


def impact_of(record: Record, statuses: Statuses) -> Impact:
    """Return the impact of an incident. A shard counts only after a rule has found its problem."""
    # A shard can have several problems, and counts once.
    status_by_shard = {status.shard: status for _, status in _lasting_outages(record, statuses)}
    rules = [RULES_BY_NAME[name] for name in record.rules]
    only_at_risk = record.risk_shards - record.stopped_shards
    # A stop can be dated back over the time in which the same shards were at risk. That time counts once.
    time_at_risk = record.time_at_risk if only_at_risk else record.time_at_risk.without(record.time_stopped)
    is_counting = record.time_in_outage.running_since_ms is not None
    return Impact(
        shards=len(record.stopped_shards),
        no_writes_ms=record.no_writes_ms,
        may_have_lost_data=any(map(record.may_have_lost_data, record.rules)),
        stopped_ms=record.stopped_ms,
        unknown_shards=len(only_at_risk),
        unknown_ms=time_at_risk.total_ms,
        at_risk_ms=time_at_risk.running_since_ms,
        stopped_now=sum(status.is_stopped for status in status_by_shard.values()),
        at_risk_now=sum(status.at_risk for status in status_by_shard.values()),
        outages=tuple(record.outages),
        outage_ms=record.time_in_outage.total_ms,
        in_outage_ms=record.time_in_outage.running_since_ms,
        has_failed_writes=record.has_failed_writes,
        may_have_failed_writes=any(rule.traits.fails_writes or rule.traits.fails_some_writes for rule in rules),
        is_forecast={rule.traits.is_forecast for rule in rules if rule.severity == CRITICAL} == {True},
        stops=_count_stops(record),
        is_upper_limit=any(problem.traits.is_outage and problem.is_end_unknown for problem in record.problems),
        is_recovery_unknown=is_counting and record.stopped_ms is None and record.at_risk_ms is None,
    )


def _count_stops(record: Record) -> int:
    """Return how often shards have stopped at least."""
    count = max(_count_explained_outages(record), record.most_stops)
    if not any(RULES_BY_NAME[name].stops_engine for name in record.rules):
        return count
    # Until a stall has a finding, its few writes look like a recovery. The whole outage is dated back over that time.
    whole = record.time_in_outage
    running = [] if whole.running_since_ms is None else [(whole.running_since_ms, None)]
    separate = join_spans([*whole.counted, *running])
    return min(count, len(separate) or count)


def _count_explained_outages(record: Record) -> int:
    """Count the first outage, and each further one that was certain or has followed a further failure.

    A risk without such a failure may come from idle clients, or from an old report of Swim.
    """
    # ``condense`` has dropped the failures that repeat others.
    if record.series:
        return len(record.outages)
    evidence_ms = [each.since_ms for each in record.absences if not each.was_only_partitioned]
    failures_and_stops = (each for each in record.problems if each.stops_replicas or each.traits.writes_reason)
    evidence_ms += [each.current_from_ms for each in failures_and_stops]
    ends_ms = [to_ms or NEVER_MS for _, to_ms in record.outages]
    explained = {bisect_left(ends_ms, at_ms) for at_ms in evidence_ms}
    return sum(index == 0 or index in explained for index in range(len(ends_ms)))


def impact_clauses(impact: Impact, format_duration: Callable[[int], str] = duration_text) -> Iterator[str]:
    """Yield what has happened to writes, in the past tense; nothing if no shard has stopped or was at risk.

    :param format_duration: receives milliseconds.
    """
    in_all = " in all" if impact.stops > 1 else ""
    duration = f"for {_outage_duration(impact, format_duration)}{in_all}"

    if impact.shards and impact.unknown_shards:
        further = "writes to {:,} more may have failed" if impact.may_have_failed_writes else "{:,} more probably none"
        stopped = shard_count("{shards} took no writes", impact.shards)
        yield f"{stopped}, and {further.format(impact.unknown_shards)}, {duration}"
    elif impact.shards:
        yield shard_count(f"{{shards}} took no writes {duration}", impact.shards)
    elif impact.unknown_shards and impact.may_have_failed_writes:
        yield shard_count(f"writes to {{shards}} may have failed {duration}", impact.unknown_shards)
    elif impact.unknown_shards:
        yield shard_count(f"{{shards}} probably took no writes {duration}", impact.unknown_shards)

    if impact.stops > 1:
        yield f"this happened at least {impact.stops:,} times"


def _outage_duration(impact: Impact, format_duration: Callable[[int], str]) -> str:
    """Return how long an outage has lasted, such as "7 s", "up to 8 s" or "at least 7 s"."""
    # These two times overlap if further shards count. An incident that an older daemon has stored has no others.
    parts_ms = (impact.no_writes_ms, impact.unknown_ms)
    seen_ms = max(parts_ms) if impact.unknown_shards else sum(parts_ms)
    if impact.is_recovery_unknown:
        return f"at least {format_duration(seen_ms)}"
    outage_ms = max(impact.outage_ms, seen_ms)
    if impact.is_upper_limit:
        return f"at most {upper_bound_text(outage_ms, format_duration)}"
    counted_ms = impact.no_writes_ms if impact.shards else impact.unknown_ms
    # The shards can have stopped for different times.
    is_exact = impact.shards + impact.unknown_shards == 1 and outage_ms - counted_ms < _EXACT_MS
    return format_duration(outage_ms) if is_exact else f"up to {upper_bound_text(outage_ms, format_duration)}"


def impact_sentences(impact: Impact, format_duration: Callable[[int], str] = duration_text) -> list[str]:
    """Return ``impact_clauses`` as sentences."""
    return [f"{clause[0].upper()}{clause[1:]}." for clause in impact_clauses(impact, format_duration)]

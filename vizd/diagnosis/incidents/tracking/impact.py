"""What users of the database have noticed of an incident: for how long shards took no writes, or probably none.

A shard is *stopped* if it is known to take no writes, and *at risk* if it probably takes none. ``count_outages`` adds
up both times in the record of the incident, ``impact_of`` reads them, and ``impact_clauses`` puts them into words. In a
template, ``[a|b]`` has the forms for one shard and for several.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from vizd.diagnosis.incidents.incident import Impact
from vizd.diagnosis.incidents.spans import ProblemSpan, Stopwatch, join_spans, overlap
from vizd.diagnosis.incidents.tracking.absence import BACK
from vizd.diagnosis.incidents.tracking.downtime import COUNTED_MS, Downtime
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, RULES_BY_NAME, Problem, shards_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import NEVER_MS
from vizd.diagnosis.verdicts.phrases import duration_text, shard_count, upper_bound_text
from vizd.diagnosis.verdicts.shards.progress import Progress
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import ShardStatus, Statuses
from vizd.diagnosis.verdicts.storage.span import STALL

__all__ = ["count_outages", "drop_disproved_risks", "impact_clauses", "impact_of", "impact_sentences"]

_EXACT_MS = 1_000
"""If a single shard has stopped for certain in all of its outage but this time, the duration needs no "up to"."""
_WITHOUT_OUTAGE = ("majority", "quiet", "unreported", "left")
"""The values of ``writes_reason`` with which a shard takes writes, or is not expected to."""
_CAUSE_MS = 30_000
"""An outage is noticed within this time of the failure that has caused it."""
_UNFOUND_MS = 15_000
"""A failure that ends the writes of a shard has a finding within this time. A longer pause is due to the clients."""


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
        _add_earlier_spells(record, problem)
        # During a certain outage, the risk of a shard comes and goes with the evidence. That is no repeat.
        has_begun_in_stop = any(from_ms <= problem.from_ms < to_ms for from_ms, to_ms in stops)
        if problem.traits.writes_reason or not has_begun_in_stop:
            record.most_stops = max(record.most_stops, problem.spells)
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
        _count_whole_outage(record, current, cluster, downtime)
    elif record.time_in_outage.running_since_ms is None:
        _take_back_recovery(record, cluster)
    elif not _lacks_recovery(record, statuses) and not _stalled_shards(record, cluster):
        record.time_in_outage = record.time_in_outage.until(now_ms)


def _take_back_recovery(record: Record, cluster: Cluster) -> None:
    """Let an outage go on if the writes that seemed to end it were the few of a stall, which is found only now."""
    ended_ms = record.time_in_outage.paused_ms
    if cluster.time.now_ms - ended_ms > _CAUSE_MS:
        return
    starts_ms = _stall_starts_ms(cluster, _stalled_shards(record, cluster))
    if min(starts_ms, default=NEVER_MS) <= ended_ms:
        record.time_in_outage = record.time_in_outage.including(Stopwatch(running_since_ms=ended_ms))


def _stalled_shards(record: Record, cluster: Cluster) -> list[ShardStatus]:
    """Return the shards that an incident lists, and that a stall stops now."""
    listed = shards_of(record.problems).union(*(absence.new_leaders for absence in record.absences))
    known = listed & cluster.statuses.shards.keys()
    return [cluster.statuses.shards[shard] for shard in known if _is_stopped_by_stall(cluster, shard)]


def _is_stopped_by_stall(cluster: Cluster, number: int) -> bool:
    shard = cluster.shards.evidence[number]
    if not shard.stalled:
        return False
    # The verdict can count on a replica that is cut off, and the few writes of the stall then seem to confirm it.
    replicas = cluster.statuses.shards[number].replicas
    working = set(filter(cluster.members.is_up, replicas)) - shard.stalled
    return shard.is_stalled_in_trouble or 2 * len(working) <= len(replicas)


def _stall_starts_ms(cluster: Cluster, shards: Iterable[ShardStatus]) -> list[int]:
    """Return the starts of the stalls in some shards that have not been seen to end, with or without findings."""
    engines = ((node, status.shard) for status in shards for node in status.replicas)
    return [stall.span.from_ms for engine in engines for stall in cluster.spans.of_engine(engine, STALL)]


def _lacks_recovery(record: Record, statuses: Statuses) -> bool:
    """Return whether a shard of an incident may still take no writes. Its problem can end for lack of evidence."""
    shards = record.stopped_shards | record.risk_shards | shards_of(record.lasting)
    return any(statuses.shards[shard].writes_reason not in _WITHOUT_OUTAGE for shard in shards & statuses.shards.keys())


def _count_whole_outage(
    record: Record, current: Sequence[tuple[Problem, ShardStatus]], cluster: Cluster, downtime: Downtime
) -> None:
    """Count the time from the failure that has stopped a shard until the shard is known to take writes again."""
    failures = _failures(record)
    starts_ms = []
    for problem, status in current:
        shard = cluster.shards.evidence[status.shard]
        # The shard may have been at risk before, for too short a time for a finding.
        noticed_ms = min(problem.current_from_ms, shard.trouble_ms or NEVER_MS)
        causes_ms = [_failed_since_ms(failures[node], noticed_ms) for node in status.replicas if node in failures]
        recent_ms = sorted(at_ms for at_ms in causes_ms if 0 <= noticed_ms - at_ms <= _CAUSE_MS)
        # The shard has worked without the replicas that failed earlier, but only while it had a majority.
        fatal_count = (len(status.replicas) + 1) // 2
        older_count = sum(at_ms < noticed_ms - _CAUSE_MS for at_ms in causes_ms)
        cause_ms = max(recent_ms[: max(1, fatal_count - older_count)], default=noticed_ms)
        starts_ms.append(_worked_until_ms(shard.progress, cause_ms))
        starts_ms.append(downtime.earliest_stop_ms(status.shard, problem.current_from_ms, record))
    from_ms = min(starts_ms)
    # One stall can stop a shard, if that replica leads it. The few writes that still end hide this.
    shards = [*(status for _, status in current), *_stalled_shards(record, cluster)]
    stalls_ms = _stall_starts_ms(cluster, shards)
    found_stalls = (problem for problem in record.problems if problem.rule_class.stops_engine)
    stalls_ms += [stall.current_from_ms for stall in found_stalls if overlap(stall.span, (from_ms, None))]
    recent_stalls_ms = [at_ms for at_ms in stalls_ms if from_ms - at_ms <= _CAUSE_MS]
    from_ms = min([from_ms, *recent_stalls_ms])
    record.time_in_outage = record.time_in_outage.including(Stopwatch(running_since_ms=from_ms))


def _worked_until_ms(progress: Progress, cause_ms: int) -> int:
    """Return until when a shard has worked: until its known cause, unless its writes have ended before that."""
    # An earlier failure can lack a finding, as when a disk hangs and its node then dies.
    has_paused_before = progress.is_used and COUNTED_MS < cause_ms - progress.written_ms <= _UNFOUND_MS
    return progress.written_ms - COUNTED_MS if has_paused_before else cause_ms


def _failures(record: Record) -> dict[int, list[ProblemSpan]]:
    """Return the times in which each node of an incident was away, or stored no writes."""
    spans: dict[int, list[ProblemSpan]] = {}
    for absence in record.absences:
        spans.setdefault(absence.node, []).append(absence.span)
    for problem in record.problems:
        if problem.stops_replicas and problem.node is not None:
            spans.setdefault(problem.node, []).append((problem.current_from_ms, problem.to_ms))
    return spans


def _failed_since_ms(failures: Sequence[ProblemSpan], at_ms: int) -> int:
    """Return the start of the first of a node's failures that had not ended by an instant; else ``NEVER_MS``."""
    return min((from_ms for from_ms, to_ms in failures if to_ms is None or to_ms >= at_ms), default=NEVER_MS)


def _add_earlier_spells(record: Record, problem: Problem) -> None:
    """Count the short outages of a shard that have added up to its problem."""
    if not problem.earlier:
        return
    record.outages = join_spans([*record.outages, *problem.earlier])
    spells = Stopwatch.of_spans(problem.earlier)
    record.time_in_outage = record.time_in_outage.including(spells)
    if problem.traits.writes_reason is None:
        record.time_at_risk = record.time_at_risk.including(spells)
    else:
        record.time_stopped = record.time_stopped.including(spells)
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

"""The conditions that are *pending* at the end of a run: they may be harmless, or may become a finding.

A test is often shorter than the wait of a rule, so the absence of a finding proves nothing. But a healthy run always
ends in some flush or election. A running daemon therefore follows each condition to its end, with ``Awaited``. For a
file, and for an end in the past, ``doubts_at_end`` doubts those that have lasted half of their wait.
"""

from collections.abc import Collection, Iterator

from vizd.diagnosis.engines.fold import Storage
from vizd.diagnosis.engines.lanes import Lanes
from vizd.diagnosis.findings.case import Case
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rule import Rule, Suspect
from vizd.diagnosis.findings.rules.compaction import CompactionUnfinished
from vizd.diagnosis.findings.rules.flush import FlushUnfinished
from vizd.diagnosis.findings.rules.shard_writes import ShardWithoutLeader
from vizd.diagnosis.runs.criteria import Criteria
from vizd.diagnosis.runs.run import AFTERMATH_MS, Run
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.phrases import duration_text, inflected, shards_text
from vizd.diagnosis.verdicts.status import ShardStatus
from vizd.diagnosis.verdicts.storage.span import DONE, FAILED, FLUSH, RUNNING, Engine
from vizd.diagnosis.verdicts.storage.spans import FLUSH_MS, flush_limit_ms
from vizd.diagnosis.verdicts.timings import FIRST_ELECTION_MS, RESTART_ELECTION_MS
from vizd.eventlog.marks import CLOSED

__all__ = ["MAX_WAIT_MS", "Awaited", "doubts_at_end"]

MAX_WAIT_MS = 60_000
"""Longer than the default wait of each rule that is awaited."""
_MAX_FLUSHES = 100
"""Of the flushes at the end of a file, so many are examined: the unfinished ones that have lasted longest."""


class Awaited:
    """What is pending at the end of a run that ends now. Create it then, and call ``update`` about once a second.

    A partition, a hanging disk and a hanging write show only after some seconds. So these are awaited in any case.

    :ivar finding_ids: the findings that have come of these conditions, even if they are dated after the end.
    :ivar pending: a sentence for each condition that has neither ended nor become a finding.
    :ivar doubts: one for each finding that may have begun before the end, and for each long flush whose node is gone.
    """

    def __init__(self, run: Run, insight: Insight, criteria: Criteria) -> None:
        self.finding_ids: set[str] = set()
        self.pending: list[str] = []
        self.doubts: list[str] = []
        self._run = run
        self._insight = insight
        self._criteria = criteria
        self._has_begun: dict[tuple[Rule, Case], bool] = {}
        """For each awaited case, whether it has certainly begun before the end."""
        self._decided: set[Case] = set()
        self._suspects: list[tuple[Rule, Suspect]] = []
        self._shards = {status.shard for status in run.shards if self._is_awaited(status)}
        spans = insight.cluster.spans if _enabled_rule(insight, FlushUnfinished) else ()
        self._flushes = [opened for opened in spans if opened.span.kind == FLUSH and opened.span.end == RUNNING]
        self.update()

    def update(self) -> None:
        """Add the conditions that have shown since, and drop those that have ended or have become a finding."""
        self._add_cases()
        conditions = [*self._follow_cases(), *self._follow_suspects(), *self._follow_shards(), *self._follow_flushes()]
        no_data = self._insight.no_data
        shows_late = any(rule.dated_late_ms and rule.name not in no_data for rule in self._insight.rules)
        if self._is_early and shows_late and not conditions:
            conditions = ["A fault of the last seconds may not show yet."]
        self.pending = conditions

    @property
    def _is_early(self) -> bool:
        return self._insight.cluster.time.now_ms < self._run.to_ms + AFTERMATH_MS

    def _is_awaited(self, status: ShardStatus) -> bool:
        # A shard whose leader has just gone is unseen before it elects. It stays so if that node only doesn't publish.
        is_unseen = status.writes_reason in ("leader-unseen", "majority-unseen")
        is_electing = status.writes_reason == "electing"
        return status.is_stopped or status.at_risk or is_electing or (is_unseen and self._is_early)

    def _add_cases(self) -> None:
        run = self._run
        for rule, case in _failing_cases(self._insight, self._criteria):
            is_new = case.finding is None or case.finding.opened_seq > run.last_seq
            # The first of the events that such a rule counts can be harmless.
            if not is_new or case in self._decided or (rule.is_momentary and case.seen_ms > run.to_ms):
                continue
            if case.since_ms <= run.to_ms:
                self._has_begun[rule, case] = True
            elif self._may_have_begun(rule, case):
                self._has_begun.setdefault((rule, case), False)

    def _may_have_begun(self, rule: Rule, case: Case) -> bool:
        """Return whether the fault of a case that is dated after the end can have begun before it."""
        members = self._insight.cluster.members
        node = case.subject.get("node")
        # Its stream shows when such a node has ended.
        if node is not None and node in members and members[node].stream == CLOSED:
            return False
        began_ms = case.since_ms if case.recurrence is None else min(case.since_ms, case.recurrence.began_ms)
        return began_ms - rule.dated_late_ms <= self._run.to_ms

    def _follow_cases(self) -> Iterator[str]:
        for (rule, case), has_begun in list(self._has_begun.items()):
            if case.finding is None and case.ceased_ms is None and rule.cases.get(case.subject) is case:
                yield case.detail
                continue
            del self._has_begun[rule, case]
            if case.finding is None:
                continue
            self._decided.add(case)
            if has_begun:
                self.finding_ids.add(case.finding.id)
            else:
                self.doubts.append(f"This may have begun just before the end: {case.detail} [{rule.name}]")

    def _follow_suspects(self) -> Iterator[str]:
        for rule, suspect in self._suspects:
            case = rule.cases.get(suspect.subject)
            if case is not None and case.finding is not None:
                self.finding_ids.add(case.finding.id)
        suspects = ((rule, suspect) for rule in self._insight.rules for suspect in rule.suspects())
        self._suspects = [(rule, suspect) for rule, suspect in suspects if suspect.since_ms <= self._run.to_ms]
        for _, suspect in self._suspects:
            yield suspect.detail

    def _follow_shards(self) -> Iterator[str]:
        statuses = self._insight.cluster.statuses.shards
        outage_rules = [rule for rule in self._insight.rules if rule.traits.is_outage]
        for shard in list(self._shards):
            cases = (rule.cases.get({"shard": shard}) for rule in outage_rules)
            finding_ids = {case.finding.id for case in cases if case and case.finding and case.ceased_ms is None}
            self.finding_ids |= finding_ids
            if finding_ids or shard not in statuses or not self._is_awaited(statuses[shard]):
                self._shards.remove(shard)
        if self._shards:
            yield _shards_sentence("{shards} may take no writes.", self._shards)

    def _follow_flushes(self) -> Iterator[str]:
        cluster = self._insight.cluster
        for opened in self._flushes:
            span = opened.span
            if span.end == RUNNING:
                yield f"A flush of {cluster.engine_text(span)} has not finished."
            elif span.end not in (DONE, FAILED):
                self.doubts += _long_flush(cluster, span.engine, self._run.to_ms - span.from_ms, span.details)
        self._flushes = [opened for opened in self._flushes if opened.span.end == RUNNING]


def doubts_at_end(run: Run, insight: Insight, storage: Storage, criteria: Criteria) -> Iterator[str]:
    """Yield a sentence for each condition at the end that is bad already, or has lasted half of its wait."""
    if stopped := [status.shard for status in run.shards if _may_take_no_writes(status)]:
        yield _shards_sentence("At the end, {shards} may take no writes.", stopped)
    leader_rule = _enabled_rule(insight, ShardWithoutLeader)
    if leader_rule and (electing := _long_elections(run, insight, _wait_ms(leader_rule))):
        yield _shards_sentence("At the end, {shards} [has|have] not elected a leader.", electing)
    if _enabled_rule(insight, FlushUnfinished):
        yield from _long_flushes(run, storage)
    # Only the cases that have lasted until now are known. Those of a file are from its end, if it has any.
    for rule, case in _failing_cases(insight, criteria):
        is_long = case.finding is None and 2 * (run.to_ms - case.since_ms) >= _wait_ms(rule)
        # The verdicts have shown absent nodes and outages.
        if is_long and not (rule.traits.is_absence or rule.traits.is_outage):
            yield f"At the end: {case.detail} [{rule.name}]"


def _failing_cases(insight: Insight, criteria: Criteria) -> Iterator[tuple[Rule, Case]]:
    """Yield the cases whose condition holds, and whose findings are not excepted."""
    for rule in insight.rules:
        # Each compaction that runs is a case of this rule.
        if isinstance(rule, CompactionUnfinished):
            continue
        for case in rule.cases.by_key.values():
            is_excepted = criteria.excepts(rule.name, rule.severity, case.subject.get("node"))
            if case.ceased_ms is None and (_is_never_excepted(rule) or not is_excepted):
                yield rule, case


def _is_never_excepted(rule: Rule) -> bool:
    return rule.traits.is_outage or rule.traits.may_lose_data


def _enabled_rule(insight: Insight, rule_class: type[Rule]) -> Rule | None:
    return next((rule for rule in insight.rules if isinstance(rule, rule_class)), None)


def _wait_ms(rule: Rule) -> int:
    return 1_000 * rule.threshold_values.get("after_s", 0)


# Shards.


def _may_take_no_writes(status: ShardStatus) -> bool:
    return status.writes == "no" or status.at_risk


def _shards_sentence(template: str, shards: Collection[int]) -> str:
    sentence = inflected(template, len(shards)).format(shards=shards_text(shards))
    return sentence[0].upper() + sentence[1:]


def _long_elections(run: Run, insight: Insight, election_ms: int) -> list[int]:
    """Return the shards that have been electing for half of the time that their verdict allows."""
    electing = [status for status in run.shards if status.writes_reason == "electing" and not status.at_risk]
    if not electing:
        return []
    from_ms = run.to_ms - max(election_ms, FIRST_ELECTION_MS)
    since_ms: dict[int, int] = {}
    for part in insight.cluster.history.between(from_ms, run.to_ms):
        for status in part:
            if isinstance(status, ShardStatus) and status.writes_reason == "electing":
                since_ms.setdefault(status.shard, status.changed_ms)
            elif isinstance(status, ShardStatus):
                since_ms.pop(status.shard, None)
    lasted_ms = {status: run.to_ms - since_ms.get(status.shard, status.changed_ms) for status in electing}
    return [status.shard for status in electing if 2 * lasted_ms[status] >= _election_wait_ms(status, election_ms)]


def _election_wait_ms(status: ShardStatus, election_ms: int) -> int:
    if status.reason == "unreported":
        return max(election_ms, FIRST_ELECTION_MS)
    if status.state == "unknown":
        return max(election_ms, RESTART_ELECTION_MS)
    return election_ms


# Flushes.


def _long_flushes(run: Run, storage: Storage) -> Iterator[str]:
    # Only those flushes overlap this time that may have lasted half of their wait.
    latest_start_ms = run.to_ms - FLUSH_MS // 2
    lanes = Lanes((latest_start_ms, latest_start_ms + 1), shards=(), kinds=(FLUSH,), limit=_MAX_FLUSHES)
    for _ in lanes.collect(storage, nodes=(), at_ms=run.to_ms):
        pass
    for span in lanes.tables()["spans"]:
        if span["end"] == RUNNING:
            yield from _long_flush(storage.cluster, (span["node"], span["shard"]), run.to_ms - span["from_ms"], span)


def _long_flush(cluster: Cluster, engine: Engine, lasted_ms: int, details: dict[str, int]) -> Iterator[str]:
    """Yield a doubt if a flush has lasted half of its wait at the end."""
    if 2 * lasted_ms >= flush_limit_ms(details):
        yield f"At the end, a flush of {cluster.engine_text(engine)} has not finished for {duration_text(lasted_ms)}."

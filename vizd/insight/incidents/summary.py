"""The sentence about the whole cluster, for now or for an earlier instant."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from vizd.insight.case import Case
from vizd.insight.finding import SEVERITIES, Finding
from vizd.insight.incidents.cluster_view import ClusterView
from vizd.insight.incidents.describe import second_clause
from vizd.insight.incidents.evidence import Evidence
from vizd.insight.incidents.grouping import Groups
from vizd.insight.incidents.incident import Summary
from vizd.insight.incidents.observations import Observations
from vizd.insight.incidents.phrases import MAX_LISTED, duration_text, inflected, nodes_text, sentence
from vizd.insight.incidents.record import LostShards, Problem, Record, lost_shards
from vizd.insight.incidents.sentences import Sentences, sentences_of
from vizd.insight.insight import Insight
from vizd.insight.rule import Rule
from vizd.insight.status import NodeStatus

__all__ = ["Summaries"]

_NAMED_AFTER_MS: Mapping[str, int] = {
    "shard-without-leader": 1_000,
    "node-silent": 2_000,
    "stall-without-compaction": 4_000,
    "fsync-slow": 3_000,
}
"""Rules wait so that short disturbances are no findings. The summary names the problems of these rules earlier, after
this time, because it must not say that all is well in the meantime. Other rules also wait in a healthy cluster."""
_MAX_OTHERS = 2
"""The number of other incidents that are named."""


@dataclass(frozen=True, slots=True)
class _OpenProblem:
    """An incident whose problems last, or problems without an incident.

    :ivar sentences: its cause. :ivar lost: the shards that have lost their leader in it.
    """

    severity: str
    from_ms: int
    sentences: Sentences
    lost: LostShards

    @property
    def rank(self) -> tuple[int, int]:
        """The worst come first, then the newest."""
        return SEVERITIES.index(self.severity), -self.from_ms


@dataclass(frozen=True, slots=True)
class _EndedIncident:
    """An incident whose problems have all ended.

    :ivar to_ms: when the last one ended.
    """

    sentences: Sentences
    from_ms: int
    to_ms: int


class Summaries:
    """Makes summaries from the incidents, and changes nothing."""

    def __init__(self, insight: Insight, observations: Observations, evidence: Evidence, groups: Groups) -> None:
        self._insight = insight
        self._observed = observations
        self._evidence = evidence
        self._groups = groups

    def summary_at(self, at_ms: int) -> Summary:
        """Return the summary at an earlier instant."""
        problems, last = self._described_incidents(at_ms, at_ms)
        return _make_summary(problems, last, self._observed.view_at(at_ms), at_ms, is_past=True)

    def summary_now(self, now_ms: int, alone: Sequence[Problem]) -> Summary:
        """Return the current summary.

        :param alone: findings without an incident.
        """
        problems, last = self._described_incidents(None, now_ms)
        problems = problems or self._problems_without_incident(now_ms, alone)
        return _make_summary(problems, last, self._observed.view, now_ms, is_past=False)

    def _described_incidents(self, at_ms: int | None, now_ms: int) -> tuple[list[_OpenProblem], _EndedIncident | None]:
        """Return the incidents whose problems last, the worst first, and the last one whose problems have ended."""
        found: list[_OpenProblem] = []
        last: _EndedIncident | None = None
        for record in self._open_and_last(now_ms):
            sentences, problems = sentences_of(record, at_ms), record.problems_at(at_ms)
            if sentences.is_open:
                severity = min((each.severity for each in problems), key=SEVERITIES.index)
                found.append(_OpenProblem(severity, record.from_ms, sentences, lost_shards(record, at_ms)))
            else:
                ended_ms = max(each.to_ms or 0 for each in problems)
                if last is None or ended_ms > last.to_ms:
                    last = _EndedIncident(sentences, record.from_ms, ended_ms)
        return sorted(found, key=lambda each: each.rank), last

    def _open_and_last(self, at_ms: int) -> Iterator[Record]:
        """Yield the incidents that are open at an instant, and the last one that has ended before."""
        last: Record | None = None
        for record in self._groups:
            if record.part_of is not None or record.from_ms > at_ms:
                continue
            if record.ended_ms is None or record.ended_ms > at_ms:
                yield record
            elif last is None or record.ended_ms > (last.ended_ms or 0):
                last = record
        if last is not None:
            yield last

    def _problems_without_incident(self, now_ms: int, alone: Sequence[Problem]) -> list[_OpenProblem]:
        """Return the problems that have no incident, one item for each rule, the worst first."""
        by_rule: dict[str, list[Problem]] = {}
        for problem in alone:
            by_rule.setdefault(problem.rule, []).append(problem)
        more = dict.fromkeys(by_rule, 0)
        for rule in self._insight.rules:
            cases = self._early_cases(rule, now_ms) if rule.name in _NAMED_AFTER_MS else []
            if cases:  # The text needs the numbers of a few subjects only, and the number of the others.
                problems = [self._evidence.new_problem(_finding_of(rule, case, now_ms)) for case in cases[:MAX_LISTED]]
                by_rule.setdefault(rule.name, []).extend(problems)
                more[rule.name] = len(cases) - len(problems)
        if not by_rule:
            return []
        names = {node: each.name for node, each in self._observed.view.nodes.items()}
        found = []
        for name, problems in by_rule.items():
            problems.sort(key=lambda each: (each.from_ms, each.finding))
            sentences = Sentences(problems, names, is_open=True, more=more[name])
            found.append(_OpenProblem(problems[0].severity, problems[0].from_ms, sentences, LostShards()))
        return sorted(found, key=lambda each: each.rank)

    def _early_cases(self, rule: Rule, now_ms: int) -> list[Case]:
        """Return the problems that have no finding yet but have lasted long enough to be named: the oldest one of each
        node or shard, in the order in which they began.
        """
        latest_ms = now_ms - _NAMED_AFTER_MS[rule.name]
        found: dict[int, tuple[int, str, Case]] = {}
        for case in rule.cases.by_key.values():
            if case.finding is None and case.ceased_ms is None:
                node = case.subject.get("node")
                began_ms = self._evidence.began_ms(rule.name, node, case.since_ms)
                if began_ms <= latest_ms:
                    subject, item = case.subject["shard"] if node is None else node, (began_ms, case.key, case)
                    found[subject] = min(found.get(subject, item), item)
        return [case for *_, case in sorted(found.values())]


def _finding_of(rule: Rule, case: Case, now_ms: int) -> Finding:
    """Return the finding that a problem would have now."""
    return Finding(
        f"{rule.name}/{case.key}", rule.name, rule.severity, case.subject, case.since_ms, now_ms, True, case.conclusive,
        case.detail, tuple(case.first), 0,
    )  # fmt: skip


def _make_summary(
    problems: Sequence[_OpenProblem], last: _EndedIncident | None, view: ClusterView, at_ms: int, *, is_past: bool
) -> Summary:
    """Return the summary at an instant.

    :param problems: the worst first. :param last: the last incident that has ended.
    :param view: the cluster at this instant. :param is_past: it is not the current state.
    """
    nodes = [each for each in view.nodes.values() if each.state != "left"]
    on_sides = {node for each in problems for side in each.sentences.sides for node in side}
    up = sum(view.is_up(each, at_ms, is_reached=each.node in on_sides) for each in nodes)
    counts = {"total": len(nodes), "up": up}, {"total": len(view.shards), "led": view.led_count}
    if problems:
        worst, *others = problems
        sentences = worst.sentences
        return Summary(
            worst.severity,
            sentences.sentence(sentences.title_at(at_ms)),
            sentences.sentence(second_clause(sentences, worst.lost) or sentences.rest_at(at_ms)),
            _other_text(sentences, others, at_ms),
            sentences.sentence(sentences.title()).rstrip("."),
            *counts,
        )
    if not nodes:
        title = "There is no data for this time." if is_past else "No node has sent data yet."
        return Summary(None, title, "", "", "No data", *counts)
    if not any(view.has_open_stream(each.node, at_ms) for each in nodes):
        return Summary(None, "No node sends data.", "", _last_text(last, at_ms), "No node sends data", *counts)
    short = _up_text(nodes, up)
    has_all_leaders = view.led_count == len(view.shards) > 0
    shards = "the shard has" if view.led_count == 1 else f"all {view.led_count:,} shards have"
    leaders = f", {shards} a leader" if has_all_leaders and up == len(nodes) else ""
    return Summary(None, f"{short}{leaders}.", _calm_rest(view), _last_text(last, at_ms), short, *counts)


def _up_text(nodes: Sequence[NodeStatus], up: int) -> str:
    if up < len(nodes):
        return f"{up:,} of {len(nodes):,} nodes are up"
    if len(nodes) > 1:
        return f"All {up:,} nodes are up"
    name = nodes_text([nodes[0].node], {nodes[0].node: nodes[0].name})
    return sentence(f"{name} is up", name).rstrip(".")


def _other_text(sentences: Sentences, others: Sequence[_OpenProblem], at_ms: int) -> str:
    """Return for how long the worst problem has lasted, if its sentences do not say so, and what else is open."""
    lasted_ms = at_ms - sentences.from_ms
    texts = [] if sentences.has_age() or lasted_ms < 1_000 else [f"For {duration_text(lasted_ms)}."]
    if others:
        names = "; ".join(each.sentences.title() for each in others[:_MAX_OTHERS])
        more = f"; and {len(others) - _MAX_OTHERS:,} more" if len(others) > _MAX_OTHERS else ""
        texts.append(f"Also: {names}{more}.")
    return " ".join(texts)


def _last_text(last: _EndedIncident | None, at_ms: int) -> str:
    if last is None:
        return ""
    lasted_ms = last.to_ms - last.from_ms
    lasted = f", for {duration_text(lasted_ms)}" if lasted_ms >= 1_000 else ""
    return f"Last incident {duration_text(at_ms - last.to_ms)} ago: {last.sentences.title()}{lasted}"


def _calm_rest(view: ClusterView) -> str:
    """Return what is not usual, but no problem."""
    states = [each.state for each in view.shards.values()]
    texts = []
    if count := states.count("none"):
        texts.append(inflected(f"{count:,} of {len(states):,} shards [has|have] no leader.", count))
    if count := states.count("unknown"):
        texts.append(f"No leader is known for {count:,} of {len(states):,} shards.")
    left = {each.node: each.name for each in view.nodes.values() if each.state == "left"}
    if left:
        subject = nodes_text(sorted(left), left)
        texts.append(sentence(inflected(f"{subject} [has|have] left", len(left)), subject))
    return " ".join(texts)

"""The answers to "May I stop these nodes?": the verdict of ``StopJudge``, the open findings and the silences."""

from collections.abc import Iterable, Mapping, Set
from functools import cached_property
from typing import cast

from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.text.advice import action_against
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.phrases import shard_count, shards_text
from vizd.diagnosis.verdicts.stops.obstacles import DOUBTS, FAULTS, Obstacle
from vizd.diagnosis.verdicts.stops.replica_checks import EvidenceChecks, StatusChecks
from vizd.diagnosis.verdicts.stops.sample import Sample
from vizd.diagnosis.verdicts.stops.stop_judge import Blame, StopJudge
from vizd.messages.incidents import Advice
from vizd.messages.stops import ANSWERS, NodeStopAnswer, OkToStop, StopAnswer

__all__ = ["StopAnswers"]

_CONFLICT_RULES = ("two-leaders", "term-back")
"""The data of their shards is to be copied before a node restarts."""
_LOSS_RULES = ("writes-lost", "flush-unfinished")
"""They block no restart, which can even restore the writes. But their advice says what to do before it."""
_MAX_OBSTACLES_WITH_ADVICE = 3
_SILENCE_WARNING = "The whole cluster is silenced, so somebody may be about to stop other nodes: check that first."
_SIGINT_WARNING = (
    "After SIGINT, NoriKV can take 30 s to elect another leader."
    " SIGTERM has no such delay, but pages unless the node is silenced."
)


class StopAnswers:
    """The answers about one instant. Use it at once: each shard is checked only the first time."""

    def __init__(
        self, cluster: Cluster, findings: Iterable[Finding], present: Present, sample: Sample | None, doubt: str = ""
    ) -> None:
        """
        :param findings: the open ones.
        :param sample: ``None`` for an incident file, in which no further events come.
        :param doubt: a sentence, if the daemon can't tell anything.
        """
        self._cluster = cluster
        self._at_ms = cluster.time.now_ms
        """The checks can take several windows, and do not see what changes in these."""
        self._labels = cluster.members.labels
        self._present = present
        self._doubt = doubt
        problems = list(map(Problem.of_finding, findings))
        self._conflicts = [problem for problem in problems if problem.rule in _CONFLICT_RULES]
        self._losses = [problem for problem in problems if problem.rule in _LOSS_RULES]
        checks: StatusChecks = EvidenceChecks(cluster, sample)
        if cluster.is_rewound:
            of_storage = [problem for problem in problems if problem.stops_replicas]
            impaired = {problem.node for problem in of_storage if problem.rule not in _LOSS_RULES}
            checks = StatusChecks(cluster, {node for node in impaired if node is not None})
        self._judge = StopJudge(cluster, checks)

    def check_some_shards(self, nodes: Set[int]) -> bool:
        """Do a slice of the work for some members, or else for all. Return whether more is left."""
        return not self._doubt and self._judge.check_some_shards(nodes or self._cluster.statuses.nodes.keys())

    def about(self, nodes: Set[int]) -> OkToStop:
        """Return whether some members may be stopped together."""
        return cast(OkToStop, {**self._answer(nodes), "at_ms": self._at_ms})

    @cached_property
    def about_each(self) -> OkToStop:
        """Whether each member may be stopped alone, and the worst of these answers."""
        answers = {node: self._answer({node}) for node in sorted(self._cluster.statuses.nodes)}
        of_nodes: list[NodeStopAnswer] = [
            {"node": node, "label": self._labels[node], **answer} for node, answer in answers.items()
        ]
        return {**self._worst(answers), "at_ms": self._at_ms, "nodes": of_nodes}

    def _worst(self, answers: Mapping[int, StopAnswer]) -> StopAnswer:
        if not answers:
            return _plain("unknown", self._doubt or "The cluster has no members yet.")
        worst = min(answers.values(), key=lambda each: (ANSWERS.index(each["answer"]), each["can_become_yes"]))
        if worst["answer"] != "yes":
            return worst
        return _plain("yes", "Any one node may be stopped.")

    def _answer(self, nodes: Set[int]) -> StopAnswer:
        if self._doubt:
            return _plain("unknown", self._doubt)
        if not nodes <= self._cluster.statuses.nodes.keys():
            return _plain("unknown", "A node was forgotten while the daemon waited for new events.")
        blames = self._judge.judge(nodes)
        conflicts = self._conflicts_of(nodes)
        if conflicts:
            blames[Obstacle.CONFLICT] = Blame(shards={each.shard for each in conflicts if each.shard is not None})
        losses = [problem for problem in self._losses if problem.node in nodes]
        answer = self._refusal(blames) if blames else self._permission(nodes)
        answer["advice"][:0] = [Advice(text=text) for text in action_against(self._cluster, conflicts + losses)]
        return answer

    def _conflicts_of(self, nodes: Set[int]) -> list[Problem]:
        if not self._conflicts:
            return []
        shards = self._judge.shards_of(nodes)
        return [problem for problem in self._conflicts if problem.shard in shards]

    def _refusal(self, blames: Mapping[Obstacle, Blame]) -> StopAnswer:
        obstacles = [obstacle for obstacle in Obstacle if obstacle in blames]
        first = obstacles[0]
        answer = _plain("unknown" if first in DOUBTS else "no", self._sentence(first.reason, blames[first]))
        answer["shards"] = sorted(set().union(*(blame.shards for blame in blames.values())))
        answer["can_become_yes"] = first is not Obstacle.TOO_FEW_REPLICAS
        advised = [first]
        # Otherwise the further obstacles don't matter. And most that are no faults end with the first one.
        if answer["can_become_yes"]:
            advised += [obstacle for obstacle in obstacles[1:_MAX_OBSTACLES_WITH_ADVICE] if obstacle in FAULTS]
        texts = (self._sentence(obstacle.advice, blames[obstacle]) for obstacle in advised if obstacle.advice)
        answer["advice"] = [Advice(text=text) for text in dict.fromkeys(texts)]
        return answer

    def _sentence(self, template: str, blame: Blame) -> str:
        with_shards = template.removesuffix(".").replace("{shards}", shards_text(blame.shards) if blame.shards else "")
        return self._labels.sentence(self._labels.clause(with_shards, blame.nodes))

    def _permission(self, nodes: Set[int]) -> StopAnswer:
        leads = sum(self._cluster.statuses.shards_by_leader[node] for node in nodes)
        have_ended = self._judge.have_ended(nodes)
        if have_ended:
            template = "the [process|processes] of {node} [has|have] ended"
        else:
            elections = (
                shard_count("{shards} will elect another leader", leads) if leads else "no shard loses its leader"
            )
            template = f"the other replicas work and are a majority without {{node}}, and {elections}"
        answer = _plain("yes", self._sentence(template, Blame(set(nodes))))
        answer["leads"] = leads
        silences = [each for each in self._present.silences if not each.nodes or set(each.nodes) - nodes]
        answer["silences"] = [self._present.describe_silence(silence) for silence in silences]
        silenced = {node for silence in silences for node in silence.nodes} - nodes
        if silenced:
            warning = "{node} [is|are] silenced, so somebody may be about to stop [it|them]: check that first"
            answer["advice"] = [Advice(text=self._sentence(warning, Blame(silenced)))]
        elif silences:
            answer["advice"] = [Advice(text=_SILENCE_WARNING)]
        if leads and not have_ended:
            answer["advice"].append(Advice(text=_SIGINT_WARNING))
        return answer


def _plain(answer: str, reason: str) -> StopAnswer:
    return {"answer": answer, "reason": reason, "shards": [], "advice": [], "can_become_yes": True}

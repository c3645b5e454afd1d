"""The answers to "May I stop these nodes?": the verdict of ``StopJudge``, the open findings and the silences."""

import re
from collections.abc import Collection, Iterator, Mapping, Set
from functools import cached_property
from typing import cast

from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rules.missed_writes import Replica, short_replicas
from vizd.diagnosis.incidents.announced_stops import AnnouncedStops
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.text.advice import action_against
from vizd.diagnosis.incidents.text.node_advice import free_space_texts
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.incidents.tracking.restarts import restarts_before
from vizd.diagnosis.verdicts.nodes.voting import added_nodes
from vizd.diagnosis.verdicts.phrases import shard_count, shards_text
from vizd.diagnosis.verdicts.stops.obstacles import DOUBTS, FAULTS, FINAL, UNSETTLED, Obstacle
from vizd.diagnosis.verdicts.stops.open_shards import open_anywhere, open_on
from vizd.diagnosis.verdicts.stops.replica_checks import EvidenceChecks, StatusChecks
from vizd.diagnosis.verdicts.stops.sample import Sample
from vizd.diagnosis.verdicts.stops.stop_judge import Blame, Judgement, StopJudge
from vizd.messages.incidents import Advice
from vizd.messages.stops import ANSWERS, NodeStopAnswer, OkToStop, OpenShards, StopAnswer

__all__ = ["StopAnswers"]

_CONFLICT_RULES = ("two-leaders", "term-back")
"""The data of their shards is to be copied before a node restarts."""
_MISSED_RULE = "writes-missed"
"""It blocks the stop of the other replicas."""
_LOSS_RULES = ("writes-lost", "flush-unfinished", _MISSED_RULE)
"""They block no restart of their own node, which can even restore the writes. Their advice says what to do first."""
_MAX_OBSTACLES_WITH_ADVICE = 3
_SILENCE_WARNING = "The whole cluster is silenced, so somebody may be about to stop other nodes: check that first."
_RESTART_CONDITIONS = (
    'NoriKV can lose keys in a restart. Have all repairs of "Prepare NoriKV" in the manual, stay below its limit of'
    " missed writes, send SIGTERM and not SIGINT, and keep the data directory."
)
_STOP_OF_CAUSE = (
    "If {node} [causes|cause] this, as by a slow link, stopping [it|them] can help: the other replicas have"
    " caught up, and are a majority. If another node causes it, this stop makes it worse."
)
_RESTART_AS_CAUSE = (
    '{node} has restarted, and may cause this, so stop no other node. See "End an election storm" in the manual.'
)
_DETAIL = re.compile(r"\{(indexes|stated|silence)\}")
"""These placeholders are filled in last, because they have names and texts of users, which are no templates."""


class StopAnswers:
    """The answers about one instant. Use it at once: each shard is checked only the first time."""

    def __init__(
        self, insight: Insight, incidents: Incidents, present: Present, sample: Sample | None, doubt: str = ""
    ) -> None:
        """
        :param sample: ``None`` for an incident file, in which no further events come.
        :param doubt: a sentence, if the daemon can't tell anything.
        """
        cluster = self._cluster = insight.cluster
        self._incidents = incidents
        self._at_ms = cluster.time.now_ms
        """The checks can take several windows, and do not see what changes in these."""
        self._labels = cluster.members.labels
        self._present = present
        self._sample = sample
        self._doubt = doubt
        problems = list(map(Problem.of_finding, insight.open_findings()))
        self._conflicts = [problem for problem in problems if problem.rule in _CONFLICT_RULES]
        self._losses = [problem for problem in problems if problem.rule in _LOSS_RULES]
        self._missed = {
            (problem.node, problem.shard): problem
            for problem in problems
            if problem.rule == _MISSED_RULE and problem.node is not None and problem.shard is not None
        }
        self._short_replicas = set() if cluster.is_rewound else short_replicas(insight.rules)
        checks: StatusChecks = EvidenceChecks(cluster, sample)
        if cluster.is_rewound:
            of_storage = [problem for problem in problems if problem.stops_replicas]
            impaired = {problem.node for problem in of_storage if problem.rule not in _LOSS_RULES}
            checks = StatusChecks(cluster, {node for node in impaired if node is not None})
        self._checks = checks
        self._judge = StopJudge(cluster, checks)
        self._announced = AnnouncedStops(present.silences, checks, self._at_ms)
        self._of_members: dict[int, StopAnswer] = {}
        self._unchecked_of_members: set[int] = set()

    @property
    def heard(self) -> Set[int]:
        """The nodes that have sent something since the question; none for a file, or if the daemon can't tell."""
        return frozenset() if self._doubt or self._sample is None else self._sample.heard

    def prepare(self, nodes: Set[int]) -> Iterator[None]:
        """Do the long work for some members, or else for each alone, and yield after each slice."""
        if self._doubt:
            return
        if nodes:
            yield from self._judge.check_shards(nodes)
            return
        for node in list(self._cluster.statuses.nodes):
            if node not in self._of_members:
                yield from self._judge.check_shards({node})
                self._of_member(node)
                yield

    def _of_member(self, node: int) -> StopAnswer:
        if node not in self._of_members:
            self._of_members[node], unchecked = self._answer({node})
            self._unchecked_of_members |= unchecked
        return self._of_members[node]

    def about(self, nodes: Set[int]) -> OkToStop:
        """Return whether some members may be stopped together."""
        answer, _ = self._answer(nodes)
        return cast(OkToStop, {**answer, "at_ms": self._at_ms})

    @cached_property
    def about_each(self) -> OkToStop:
        """Whether each member may be stopped alone, and the worst of these answers."""
        answers = {node: self._of_member(node) for node in sorted(self._cluster.statuses.nodes)}
        of_nodes: list[NodeStopAnswer] = [
            {"node": node, "label": self._labels[node], **answer} for node, answer in answers.items()
        ]
        return {**self._worst(answers), "at_ms": self._at_ms, "nodes": of_nodes}

    def open_shards(self, node: int) -> OpenShards:
        """Return which shards are in use, and which of them a member has open."""
        cluster = self._cluster
        answer = OpenShards(
            node=node, name=cluster.node_name(node), label=self._labels[node], in_use=[], open=None, doubt=None
        )
        if self._doubt or self._sample is None:
            answer["doubt"] = self._doubt or "An incident file has no running nodes."
        elif self._judge.has_just_started:
            answer["doubt"] = self._sentence(Obstacle.JUST_STARTED.reason, Blame())
        elif node in added_nodes(cluster.members.evidence):
            template = "The others do not count {node} as a voter, so it would begin an election storm in each shard."
            answer["doubt"] = self._labels.clause(template, {node})
        else:
            answer["in_use"] = sorted(open_anywhere(cluster))
            # Otherwise the daemon may not have noticed a restart yet, and would list the shards of the old process.
            if node in self.heard and cluster.members.is_talking(node):
                answer["open"] = sorted(open_on(cluster, node))
        return answer

    def _worst(self, answers: Mapping[int, StopAnswer]) -> StopAnswer:
        if not answers:
            return _plain("unknown", self._doubt or "The cluster has no members yet.")
        worst = min(answers.values(), key=lambda each: (ANSWERS.index(each["answer"]), each["can_become_yes"]))
        if worst["answer"] != "yes":
            return worst
        answer = self._yes("any one node may be stopped", Blame(), self._unchecked_of_members)
        answer["advice"] = [Advice(text=_RESTART_CONDITIONS)]
        return answer

    def _answer(self, nodes: Set[int]) -> tuple[StopAnswer, Set[int]]:
        """Return the answer about some members, and the shards that it leaves unchecked."""
        if self._doubt:
            return _plain("unknown", self._doubt), frozenset()
        if not nodes <= self._cluster.statuses.nodes.keys():
            return _plain("unknown", "A node was forgotten while the daemon waited for new events."), frozenset()
        judgement = self._judge.judge(nodes)
        conflicts = self._conflicts_of(nodes)
        if conflicts:
            shards = {each.shard for each in conflicts if each.shard is not None}
            judgement.blames[Obstacle.CONFLICT] = Blame(shards=shards)
        missed = self._in_the_way(self._missed.keys(), nodes)
        short = self._in_the_way(self._short_replicas, nodes)
        for obstacle, replicas in ((Obstacle.MISSED_WRITES, missed), (Obstacle.FEWER_WRITES, short)):
            if replicas:
                judgement.blames[obstacle] = Blame({node for node, _ in replicas}, {shard for _, shard in replicas})
        if not judgement.blames:
            self._blame_silenced_nodes(nodes, judgement)
        losses = [problem for problem in self._losses if problem.node in nodes]
        losses += [self._missed[node, shard] for node, shard in sorted(missed) if node not in nodes]
        answer = self._refusal(nodes, judgement) if judgement.blames else self._permission(nodes, judgement.unchecked)
        texts = action_against(self._cluster, conflicts + losses)
        # The nodes that differ may be stopped, but a restart of them would not help.
        if len(self._judge.nodes_by_stated_voters) > 1 and Obstacle.VOTERS_DIFFER not in judgement.blames:
            texts.append(f"{self._sentence(Obstacle.VOTERS_DIFFER.reason, Blame())} {Obstacle.VOTERS_DIFFER.advice}")
        answer["advice"][:0] = [Advice(text=text) for text in texts]
        return answer, judgement.unchecked

    def _conflicts_of(self, nodes: Set[int]) -> list[Problem]:
        if not self._conflicts:
            return []
        shards = self._judge.shards_of(nodes)
        return [problem for problem in self._conflicts if problem.shard in shards]

    def _in_the_way(self, replicas: Set[Replica], nodes: Set[int]) -> set[Replica]:
        """Return those of some replicas that lack writes whose shard would lose another replica with these nodes."""
        if not replicas or self._judge.have_ended(nodes):
            return set()
        shards_by_node = {node: self._judge.shards_of({node}) for node in nodes}
        # The stop of only the node that lacks them takes no write away, and is how it gets mended.
        return {
            (lacking, shard)
            for lacking, shard in replicas
            if any(node != lacking and shard in shards for node, shards in shards_by_node.items())
        }

    def _blame_silenced_nodes(self, nodes: Set[int], judgement: Judgement) -> None:
        """Add an obstacle if the stop would not be allowed together with those that new silences announce."""
        blame = self._judge.judge_beside(nodes, self._announced.beside(nodes))
        if blame.shards:
            judgement.blames[Obstacle.SILENCED] = blame

    def _refusal(self, nodes: Set[int], judgement: Judgement) -> StopAnswer:
        blames = judgement.blames
        obstacles = [obstacle for obstacle in Obstacle if obstacle in blames]
        first = obstacles[0]
        answer = _plain("unknown" if first in DOUBTS else "no", self._sentence(first.reason, blames[first]))
        answer["shards"] = sorted(set().union(*(blame.shards for blame in blames.values())))
        answer["can_become_yes"] = first not in FINAL
        # The daemon can't tell which node holds up such a shard, but the operator may know.
        if blames.keys() <= UNSETTLED and judgement.have_others_proof:
            of_cause = self._advice_about_cause(nodes, answer["shards"])
            # Elections mostly settle by themselves. An incident may end only with this stop.
            texts = [first.advice, of_cause] if first is Obstacle.ELECTING else [of_cause]
            answer["advice"] = [Advice(text=text) for text in texts]
            return answer
        advised = [first]
        # Otherwise the further obstacles don't matter. And most that are no faults end with the first one.
        if answer["can_become_yes"]:
            further = obstacles[1:_MAX_OBSTACLES_WITH_ADVICE]
            advised += [obstacle for obstacle in further if obstacle in FAULTS or obstacle is Obstacle.MOVING]
        texts = [self._sentence(obstacle.advice, blames[obstacle]) for obstacle in advised if obstacle.advice]
        if Obstacle.ENDED in advised:
            texts[:0] = free_space_texts(self._cluster, blames[Obstacle.ENDED].nodes)
        answer["advice"] = [Advice(text=text) for text in dict.fromkeys(texts)]
        return answer

    def _advice_about_cause(self, nodes: Set[int], shards: Collection[int]) -> str:
        """Return whether the stop of some nodes can help shards that have not settled."""
        troubled = set(shards)
        starts_ms = (each.from_ms for each in self._incidents.open_incidents() if not troubled.isdisjoint(each.shards))
        restarts_ms = restarts_before(self._cluster, shards, min(starts_ms, default=self._at_ms))
        # In a rolling restart, the earlier nodes have worked before the next one was stopped.
        last_restarted = max(restarts_ms, key=restarts_ms.__getitem__, default=None)
        # Such a node can seem to have caught up while a second instance of its replica disturbs the others.
        if last_restarted is not None and last_restarted not in nodes:
            return self._sentence(_RESTART_AS_CAUSE, Blame({last_restarted}))
        return self._sentence(_STOP_OF_CAUSE, Blame(set(nodes)))

    def _sentence(self, template: str, blame: Blame) -> str:
        text = template.removesuffix(".").replace("{shards}", shards_text(blame.shards) if blame.shards else "")
        text = text.replace("{members}", str(len(self._cluster.statuses.nodes)))
        clause = self._labels.clause(text, blame.nodes)
        details = {"indexes": self._indexes_text, "stated": self._stated_text, "silence": self._silence_text}
        if detail := _DETAIL.search(template):
            clause = clause.replace(detail[0], details[detail[1]](blame))
        return self._labels.sentence(clause)

    def _stated_text(self, _: Blame) -> str:
        stated = sorted(self._judge.nodes_by_stated_voters.items())
        return "; ".join(self._labels.clause(f"{{node}} [states|state] {number}", nodes) for number, nodes in stated)

    def _silence_text(self, blame: Blame) -> str:
        silence = self._announced.oldest_for(blame.nodes)
        owner = f" by {silence.by}" if silence.by else ""
        reason = f" ({silence.reason})" if silence.reason else ""
        return f"the silence of {self._labels.text(silence.nodes)}{owner}{reason}"

    def _indexes_text(self, blame: Blame) -> str:
        """Return the commit indexes of the replica that lags most."""
        lags = self._checks.index_lags
        blamed = sorted((node, shard) for node, shard in lags if node in blame.nodes and shard in blame.shards)
        node, shard = max(blamed, key=lambda engine: lags[engine].of_leader - lags[engine].own)
        own, of_leader = lags[node, shard]
        return f"in shard {shard}, {self._labels[node]} has the commit index {own:,}, and its leader had {of_leader:,}"

    def _permission(self, nodes: Set[int], unchecked: Set[int]) -> StopAnswer:
        leads = sum(self._cluster.statuses.shards_by_leader[node] for node in nodes)
        have_ended = self._judge.have_ended(nodes)
        if have_ended:
            template = "the [process|processes] of {node} [has|have] ended"
        else:
            elections = (
                shard_count("{shards} will elect another leader", leads) if leads else "no shard loses its leader"
            )
            template = f"the other replicas work and are a majority without {{node}}, and {elections}"
        answer = self._yes(template, Blame(set(nodes)), unchecked)
        answer["leads"] = leads

        silences = self._announced.to_mention(nodes)
        answer["silences"] = [self._present.describe_silence(silence) for silence in silences]
        silenced = set[int]().union(*silences.values())
        if silenced:
            warning = "{node} [is|are] silenced, so somebody may be about to stop [it|them]: check that first"
            answer["advice"] = [Advice(text=self._sentence(warning, Blame(silenced)))]
        elif silences:
            answer["advice"] = [Advice(text=_SILENCE_WARNING)]
        answer["advice"][:0] = [Advice(text=text) for text in free_space_texts(self._cluster, nodes)]
        if not have_ended:
            answer["advice"].append(Advice(text=_RESTART_CONDITIONS))
        return answer

    def _yes(self, template: str, blame: Blame, unchecked: Set[int]) -> StopAnswer:
        if unchecked:
            template += shard_count("; in {shards}, nothing shows whether all replicas have caught up", len(unchecked))
        return {**_plain("yes", self._sentence(template, blame)), "unchecked": len(unchecked)}


def _plain(answer: str, reason: str) -> StopAnswer:
    return {"answer": answer, "reason": reason, "shards": [], "advice": [], "can_become_yes": True}

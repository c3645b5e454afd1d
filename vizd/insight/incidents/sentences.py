"""The sentences about an incident, from the table in ``wordings``.

A clause has no capital letter and no full stop, so that it can follow other words.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from vizd.insight.cases import Cases
from vizd.insight.incidents.phrases import (
    all_nodes_text,
    duration_text,
    inflected,
    joined,
    nodes_text,
    sentence,
    shards_text,
)
from vizd.insight.incidents.record import NODE_KINDS, Problem, Record, newest_kinds
from vizd.insight.incidents.wordings import Wording, cause_of, rank_of, wording_of

__all__ = ["STILL_EXPLAINS_MS", "Sentences", "sentences_of"]

STILL_EXPLAINS_MS = 5_000
"""For this time after its end, a problem can be the cause of others that last."""
_RECENT_MS = 60_000
_NUMBERS = {2: "two", 3: "three", 4: "four", 5: "five"}
_MOMENTS = {"node-dead": "dead", "node-suspected": "suspected", "node-silent": "stopped"}
"""The kind of the moment in which the problem begins."""
_CUT_RULES = ("node-suspected", "node-dead")
Names = Mapping[int, str | None]


@dataclass(frozen=True, slots=True)
class Sentences:
    """Findings of one rule, as the subject of sentences.

    :ivar problems: the findings, the oldest first. :ivar names: the names of the nodes.
    :ivar is_open: the problem lasts, so the present tense is used.
    :ivar more: the number of further nodes or shards with the same problem.
    :ivar sides: if the cluster is cut, the nodes of each side. Then the findings are not described one by one.
    """

    problems: Sequence[Problem]
    names: Names
    is_open: bool
    sides: Sequence[Sequence[int]] = field(default=())
    more: int = 0

    @property
    def wording(self) -> Wording:
        """The sentences of the rule."""
        return wording_of(self.problems[0].rule)

    @property
    def nodes(self) -> list[int]:
        """The nodes of the findings, in order."""
        return sorted({each.node for each in self.problems if each.node is not None})

    @property
    def shards(self) -> list[int]:
        """The shards of the findings, in order."""
        return sorted({each.shard for each in self.problems if each.shard is not None})

    @property
    def from_ms(self) -> int:
        """When the first of the problems began."""
        return self.problems[0].from_ms

    # Sentences. All of them can be empty.

    def title(self) -> str:
        """Return the clause that names the problem."""
        if self.sides:
            verb = "is" if self.is_open else "was"
            return f"the cluster {verb} cut in {_NUMBERS.get(len(self.sides), len(self.sides))}"
        return self.fill(self.wording.title if self.is_open else self.wording.ended)

    def title_at(self, at_ms: int) -> str:
        """Return the clause that names the problem, with its age at an instant if the wording has one."""
        template = self.wording.lasting
        if self.wording.recent and at_ms - self.from_ms < _RECENT_MS:
            template = self.wording.recent
        return self.fill(template, at_ms) if template and self.is_open and not self.sides else self.title()

    def rest(self) -> str:
        """Return the second clause."""
        if not self.sides:
            return self.fill(self.wording.rest if self.is_open else self.wording.ended_rest)
        first, *others = (all_nodes_text(side, self.names) for side in self.sides)
        verb = "can't" if self.is_open else "could not"
        return f"{first} {verb} reach {joined(others)}"

    def rest_at(self, at_ms: int) -> str:
        """Return the second clause, with the age of the problem at an instant if the wording has one."""
        return self.rest() or (self.fill(self.wording.lasting_rest, at_ms) if self.is_open else "")

    def has_age(self) -> bool:
        """Return whether ``title_at`` or ``rest_at`` says for how long the problem has lasted."""
        return bool(self.wording.lasting or self.wording.lasting_rest) and not self.sides

    def sentence(self, clause: str) -> str:
        """Return a clause as a sentence."""
        return sentence(clause, nodes_text(self.nodes, self.names))

    def fill(self, template: str, at_ms: int = 0) -> str:
        """Return the clause for a template of ``Wording``; an empty string if it needs something that is not known."""
        nodes, shards = self.nodes, self.shards
        count = len(nodes or shards) + self.more
        newest = self.problems[-1]
        if "{0" in template and (count > 1 or not newest.numbers):
            return ""
        node = nodes_text(nodes, self.names, count) if nodes else ""
        shard = shards_text(shards, len(shards) if nodes else count)
        return inflected(template, count).format(
            *newest.numbers,
            node=node,
            shard=shard,
            subject=node or shard,
            age=duration_text(at_ms - self.from_ms),
            reason=self._reason(newest) if count == 1 else "",
        )

    def _reason(self, problem: Problem) -> str:
        return f": {nodes_text(problem.nodes, self.names)}" if problem.nodes else problem.reason


def _count_nodes_without_finding(record: Record, cause: Sequence[Problem], at_ms: int | None, *, is_open: bool) -> int:
    """Return how many nodes share the cause, but have no finding because too many are open."""
    kind = _MOMENTS.get(cause[0].rule)
    if kind is None or len(cause) < Cases.MAX_OPEN:
        return 0
    states = newest_kinds(record.moments, NODE_KINDS, at_ms)
    known = {each.node for each in cause}
    if is_open:
        return sum(state == kind and node not in known for node, state in states.items())
    had = {entry.number for moment in record.moments if moment.kind == kind for entry in moment.entries}
    return len(had - known)


def sentences_of(record: Record, at_ms: int | None = None) -> Sentences:
    """Return the cause of an incident at an instant; ``None``: now.

    While problems last, it is the cause of these. A problem that has just ended can still be their cause, because not
    everything ends at once: a node that has died is alive again some time before it sends data.
    """
    problems = record.problems_at(at_ms)
    lasting = [each for each in problems if each.is_open(at_ms)]
    cause = cause_of(lasting or problems)
    if lasting:
        recent_ms = (record.shown_ms if at_ms is None else at_ms) - STILL_EXPLAINS_MS
        problems = [each for each in problems if each.is_open(at_ms) or (each.to_ms or 0) > recent_ms]
        explaining = cause_of(problems)
        if rank_of(explaining[0].rule) < rank_of(cause[0].rule):
            cause = explaining
    unreachable = [each for each in problems if each.rule in _CUT_RULES]
    nodes = {each.node for each in unreachable}
    is_cut = sum(not nodes.isdisjoint(side) for side in record.sides) > 1
    if is_cut and cause[0].rule == "swim-flapping":  # Repeated cuts explain why nodes come and go.
        cut = [each for each in unreachable if each.is_open(at_ms) or not lasting]
        cause = cause_of(cut) if cut else cause
    sentences = Sentences(
        cause,
        record.names,
        bool(lasting),
        more=_count_nodes_without_finding(record, cause, at_ms, is_open=bool(lasting)),
    )
    return replace(sentences, sides=record.sides) if is_cut and cause[0].rule in _CUT_RULES else sentences

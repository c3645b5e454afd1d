"""An operator restarts each node by the manual's recipe, amid the faults of a story."""

from collections.abc import Iterator
from itertools import cycle
from typing import NamedTuple

from tests.support.sim.stop_questions import SimulatedQuestions
from tests.support.stories.outcome import Outcome
from tests.support.stories.play import Player
from tests.support.stories.receivers import PAGER
from tests.support.stories.story import OF_PROCESS, Kind, Span, Story
from vizd.eventlog.requests import BeginSilence
from vizd.messages.stops import OkToStop

DOWN_S = 20
"""A restart takes this time, so that an outage which it causes outlasts an election."""
_ELECTION_S = 8
_UNSEEN_S = 2
"""The daemon need not notice a fault that is this new."""
_FIRST_QUESTION_S = 20
_OWN_TURN_S = DOWN_S + 10
"""A node is skipped if its process has a fault of the story within this time: it can't be stopped twice."""
LAST_WAIT_S = 120
"""After the last change of a story, the script waits so long for the ``yes`` about all nodes."""


class Restart(NamedTuple):
    node: int
    at_s: float


class Played(NamedTuple):
    """:ivar last_answer: the one about all nodes after the last change of the story."""

    outcome: Outcome
    restarts: list[Restart]
    last_answer: OkToStop


def play_with_restarts(story: Story, *, trusts_answer: bool = True) -> Played:
    """:param trusts_answer: ``False``: the operator takes each answer for a yes."""
    player = _RestartingPlayer(story, trusts_answer)
    outcome = player.play()
    assert player.last_answer is not None
    return Played(outcome, player.restarts, player.last_answer)


def harmful_restarts(story: Story, played: Played) -> Iterator[str]:
    """Yield a line for each outage that a restart has caused, beyond an election."""
    for node, at_s in played.restarts:
        for stop in played.outcome.stops:
            began_with_it = node in stop.replicas and at_s <= stop.span.from_s <= at_s + _UNSEEN_S
            if not began_with_it or stop.span.length_s <= _ELECTION_S:
                continue
            excused = Span(at_s - _UNSEEN_S, stop.span.from_s + _ELECTION_S)
            if not any(map(excused.has, _starts_of_faults(story))):
                yield f"shard {stop.shard} stopped for {stop.span.length_s} s when node {node} was stopped at {at_s}"


def _starts_of_faults(story: Story) -> Iterator[float]:
    for fault in story.faults:
        yield fault.at_s
        for node in fault.nodes:
            yield from (span.from_s for span in fault.spans_without_process(node))


class _RestartingPlayer(Player):
    def __init__(self, story: Story, trusts_answer: bool) -> None:
        super().__init__(story, [PAGER])
        self.restarts: list[Restart] = []
        self.last_answer: OkToStop | None = None
        self._trusts_answer = trusts_answer
        self._turns = cycle(sorted(self.names))
        self._node = next(self._turns)
        self._questions = SimulatedQuestions(self)
        self._next_question_s: float | None = _FIRST_QUESTION_S
        """``None`` while a question waits for its answer."""

    def _start_daemon(self, downtime: Span) -> None:
        super()._start_daemon(downtime)
        self._questions = SimulatedQuestions(self)
        self._next_question_s = self._next_question_s or self._now_s

    def _step(self) -> None:
        super()._step()
        if not self._is_running or self._has_script_ended:
            return
        if self._now_s > self._story.last_change_s:
            # The simulator starts a move every 20 s, and each would delay the last answer. It skips these shards.
            self._parts.shard_moves._moving.update(group.shard for group in self._parts.groups)
        self._questions.advance()
        if self._next_question_s is not None and self._now_s >= self._next_question_s:
            self._next_question_s = None
            if self._now_s > self._story.last_change_s:
                self._questions.ask([], self._note_last_answer)
            else:
                self._questions.ask([self._node], self._follow_answer)

    @property
    def _has_script_ended(self) -> bool:
        if self.last_answer is None:
            return False
        is_final = self.last_answer["answer"] == "yes" or not self.last_answer["can_become_yes"]
        return is_final or self._now_s > self._story.last_change_s + LAST_WAIT_S

    def _last_due_s(self) -> float:
        return max(super()._last_due_s(), 0 if self._has_script_ended else self._now_s + 1)

    def _note_last_answer(self, answer: OkToStop) -> None:
        self.last_answer = answer
        self._next_question_s = self._now_s

    def _follow_answer(self, answer: OkToStop) -> None:
        node, now_s = self._node, self._now_s
        self._next_question_s = now_s
        if now_s > self._story.last_change_s:
            return
        if any(span.overlaps(now_s - _UNSEEN_S, now_s + _OWN_TURN_S) for span in self._own_faults(node)):
            self._node = next(self._turns)
        elif answer["answer"] == "yes" or not self._trusts_answer:
            self.restarts.append(Restart(node, now_s))
            self.submit(BeginSilence(id=f"restart {now_s}", by=f"script {node}", duration_ms=60_000, nodes=(node,)))
            self._parts.membership.crash(node, 1_000 * DOWN_S)
            # A script asks about the next node at once.
            self._node = next(self._turns)

    def _own_faults(self, node: int) -> list[Span]:
        kinds = (*OF_PROCESS, Kind.BRIEF_TWIN)
        of_story = [fault.span for fault in self._story.faults if node in fault.nodes and fault.kind in kinds]
        restarts = [Span(at_s, at_s + DOWN_S) for restarted, at_s in self.restarts if restarted == node]
        return of_story + restarts

"""Asks a scripted cluster, or a recording, whether nodes may be stopped."""

from collections import deque
from collections.abc import Callable, Set

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.sim.daemon import SimulatedDaemon
from tests.support.sim.recordings import RecordedPublishers, read_recording
from tests.support.sim.stop_questions import SimulatedQuestions
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.diagnosis.verdicts.stops.sample import Sampler
from vizd.messages.stops import OkToStop


def advice_of(answer: OkToStop) -> str:
    return " ".join(advice["text"] for advice in answer["advice"])


def answers_of(
    cluster: ScriptedCluster, during: Callable[[], object] = lambda: None, unheard: Set[int] = frozenset()
) -> StopAnswers:
    """Ask.

    :param during: plays what happens while the question waits.
    :param unheard: the nodes that count as talking, but send nothing meanwhile.
    """
    folds = cluster.folds
    sampler = Sampler(folds.cluster)
    start = sampler.start()
    cluster.after_fold = sampler.fold
    during()
    cluster.after_fold = lambda _: None
    sample = sampler.end(start, heard=set(cluster.talking()) - unheard)
    return StopAnswers(folds.insight, folds.incidents, Present(folds.silences, folds.cluster), sample)


class AskedRecording(SimulatedDaemon):
    """A recording that is played step by step."""

    def __init__(self, name: str, voters: int = 0) -> None:
        """:param voters: what its nodes state."""
        super().__init__(tick_ms=250)
        _, lines = read_recording(name)
        stating = (
            line | {"connect": line["connect"] | {"voters": voters}} if "connect" in line else line for line in lines
        )
        self._publishers = RecordedPublishers(self, deque(stating))
        self._questions = SimulatedQuestions(self)

    def has_unread(self) -> bool:
        return self._publishers.has_unread()

    def publish(self) -> None:
        self._publishers.publish()

    def run_until(self, at_s: float) -> None:
        self.run(at_s - (self.now_ms - self.start_ms) / 1_000)

    def ask(self, at_s: float, name: str) -> OkToStop:
        """Play until this time, and ask about the node with this name."""
        self.run_until(at_s)
        [node] = (node for node, status in self.folds.cluster.statuses.nodes.items() if status.name == name)
        return self._questions.answer(node)

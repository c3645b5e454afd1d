"""Asks a simulated daemon whether nodes may be stopped, with the daemon's own roll calls."""

from collections.abc import Callable, Iterable

from twisted.internet.task import Clock

from tests.support.sim.daemon import SimulatedDaemon
from vizd.daemon.stop_questions import StopQuestions
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.messages.stops import OkToStop


class SimulatedQuestions:
    """Serves the present process of a daemon, whose windows must be folded as soon as they are stored."""

    def __init__(self, daemon: SimulatedDaemon) -> None:
        self._daemon = daemon
        self._clock = Clock()
        self._clock.advance(daemon.now_ms / 1_000)
        folds = daemon.folds
        present = Present(folds.silences, folds.cluster)
        self._questions = StopQuestions(
            folds, present, lambda: daemon.registry.streams, daemon.submit, lambda: "", self._clock, daemon.loop.time
        )
        self._questions.startService()
        daemon.after_fold = self._questions.process_window

    def advance(self) -> None:
        """Run the timers that are due by the time of the daemon."""
        self._clock.advance(self._daemon.now_ms / 1_000 - self._clock.seconds())

    def ask(self, nodes: Iterable[int], on_answer: Callable[[OkToStop], object]) -> None:
        """Ask about some nodes, or about each member. The caller runs the daemon, and calls ``advance``."""
        self.advance()
        asked = set(nodes)
        self._questions.ask(lambda answers: on_answer(answers.about(asked) if asked else answers.about_each))

    def answers(self) -> StopAnswers:
        """Ask, and run the daemon until the roll call has ended."""
        results: list[StopAnswers] = []
        self.advance()
        self._questions.ask(results.append)
        while not results:
            self._daemon.run(self._daemon.tick_s)
            self.advance()
        return results[0]

    def answer(self, *nodes: int) -> OkToStop:
        """The same for the answer about some nodes, or about each member."""
        answers = self.answers()
        return answers.about(set(nodes)) if nodes else answers.about_each

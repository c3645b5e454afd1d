"""Asks ``/api/check`` of a simulated daemon, with its real endpoint and roll calls, in simulated time."""

import json
from dataclasses import replace

from tests.support.sim.daemon import SimulatedDaemon
from tests.support.web.memory_http import Answer, Browser
from tests.support.web.served_log import Served, serve_file, serve_log
from vizd.daemon.stop_questions import StopQuestions
from vizd.messages.runs import RunResult
from vizd.web.routes import create_root


def has_passed(result: RunResult) -> bool:
    return not (result["problems"] or result["doubts"])


def check_file(file: bytes | Served, query: str = "") -> RunResult:
    served = serve_file(file) if isinstance(file, bytes) else file
    return served.json(f"/api/check?{query}")


class LiveCheck:
    """One request, which begins now. Call ``advance`` after each step of the simulation.

    :ivar result: the last item of the answer; ``None`` until it has arrived.
    :ivar waited_s: the time until then.
    :ivar pending: all that the earlier items have awaited.
    """

    def __init__(self, daemon: SimulatedDaemon, query: str = "") -> None:
        self.result: RunResult | None = None
        self.waited_s = 0.0
        self.pending: set[str] = set()
        self._daemon = daemon
        self._asked_ms = daemon.now_ms
        served = serve_log(daemon.log, daemon.folds, wall_ms=daemon.now_ms)
        self._clock = served.clock
        self._questions = StopQuestions(
            daemon.folds,
            served.parts.present,
            streams=lambda: daemon.registry.streams,
            submit=daemon.submit,
            doubt=lambda: "",
            reactor=self._clock,
        )
        self._questions.startService()
        self._position = daemon.log.head
        self._browser = Browser(create_root(replace(served.parts, ask_about_stops=self._questions.ask)), self._clock)
        self._browser.ask(f"/api/check?{query}")
        self.advance()

    def advance(self) -> None:
        """Let the time pass that has passed in the simulation."""
        self.waited_s = (self._daemon.now_ms - self._asked_ms) / 1_000
        self._clock.advance(self.waited_s - self._clock.seconds())
        for seq in range(self._position.seq + 1, self._daemon.log.head.seq + 1):
            self._position = self._daemon.log.position_after(seq)
            self._questions.process_window(self._daemon.window(self._position))
        self._clock.advance(0)
        if received := self._browser.transport.value():
            answer = Answer(received)
            assert answer.status == 200, answer.body
            items = list(map(json.loads, answer.body.splitlines()))
            self.pending.update(*(item["pending"] for item in items))
            self.result = items[-1] if answer.is_whole else None

    def wait(self) -> RunResult:
        """Run the simulation until the result has arrived."""
        while self.result is None:
            self._daemon.run(self._daemon.tick_s)
            self.advance()
        return self.result

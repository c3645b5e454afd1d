"""Clients that ask ``/api/history`` for adjacent ranges, each up to the present of its own, wrong clock."""

import http.client
import threading
import time
from collections import Counter
from collections.abc import Iterator

from bench.harness.daemon import Daemon
from bench.invariants.events import Forms
from bench.invariants.http_history import History, history_is_the_log, read_page
from bench.invariants.log import Log

__all__ = ["CLOCK_ERRORS_MS", "Poller"]

CLOCK_ERRORS_MS = (-2_000, 0, 400, 2_000)
"""There is one poller whose clock is ahead by each of these."""
PAUSE_S = 0.25
FINISH_S = 60.0


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


class Poller:
    """Polls in a thread. After a ``pending`` gap or a lost connection, it asks again for what is missing.

    :ivar history: what it has received since the last ``trimmed`` gap.
    :ivar gaps: the number of gaps, by reason.
    :ivar answers: the number of answers.
    """

    def __init__(self, daemon: Daemon, forms: Forms, ahead_ms: int) -> None:
        """:param daemon: after a kill, the next daemon has the same port."""
        self.name = f"the poller whose clock is {ahead_ms:+} ms off"
        self.history = History(from_ms=0)
        self.gaps = Counter[str]()
        self.answers = 0
        self._daemon = daemon
        self._forms = forms
        self._ahead_ms = ahead_ms
        self._from_ms = 0
        self._end_ms: int | None = None
        self._trimmed: list[tuple[int, int]] = []
        """The end of each ``trimmed`` gap, and when it arrived, in microseconds."""
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def begin_to_finish(self) -> None:
        """Let the last range end now. All events must be stored."""
        self._end_ms = _now_ms()

    def wait_finished(self) -> None:
        self._thread.join(FINISH_S)

    def kill(self) -> None:
        """Make no further request."""
        self._end_ms = 0

    def violations(self, log: Log) -> Iterator[str]:
        """It has each event of the log once, in its window, except those that the log had deleted."""
        for to_ms, at_us in self._trimmed:
            if not log.was_trimmed(to_ms - 1, at_us):
                yield f"a trimmed gap up to {to_ms}, but the log still had these windows"
        yield from history_is_the_log(self.history, log)

    def _run(self) -> None:
        while self._end_ms is None or self._from_ms < self._end_ms:
            to_ms = self._end_ms or _now_ms() + self._ahead_ms
            try:
                self._poll(max(self._from_ms, to_ms))
            except OSError, http.client.HTTPException:
                pass  # The daemon was killed.
            except RuntimeError as refusal:
                self.history.faults.append(str(refusal))
                return
            time.sleep(PAUSE_S)

    def _poll(self, to_ms: int) -> None:
        page, windows = read_page(self._daemon, self._forms, f"from={self._from_ms}&to={to_ms}")
        self.answers += 1
        self._from_ms = to_ms
        self.history.windows += windows
        # Other gaps excuse nothing: the run begins with the log.
        for gap in page.gaps:
            self.gaps[gap["reason"]] += 1
            if gap["reason"] == "pending":
                self._from_ms = gap["from_ms"]
            elif gap["reason"] == "trimmed":
                self._trimmed.append((gap["to_ms"], time.time_ns() // 1_000))
                later_windows = [window for window in windows if window.start_ms >= gap["to_ms"]]
                self.history = History(gap["to_ms"], later_windows)

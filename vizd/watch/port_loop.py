"""Asks one port of a watched address again and again.

It sets the pace of the questions, and reports their failure as a *trouble*: a reason why an address can't be watched.
"""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable

from vizd.watch.answers import WrongAnswer
from vizd.watch.probe import NoAnswer, Refused
from vizd.watch.trouble import TroubleReporter

__all__ = ["INTERVAL_S", "PortLoop", "WatchedElsewhere", "pause_s"]

INTERVAL_S = 1.0
"""The usual time from one question to the next. A node updates its view at this interval."""
MAX_PAUSE_S = 5.0
"""The pause after a wrong answer, and the longest one after a slow answer."""
_PAUSE_FACTOR = 3
"""After a slow answer, the pause is this many times as long as the answer took, to relieve an overloaded node."""
_AFTER_BUG_S = 30.0
"""The pause after an unexpected exception, so that its traceback does not flood the log output."""

_log = logging.getLogger("vizd.watch")


class WatchedElsewhere(Exception):
    """The node that answers is watched at another address of the same host name. That is no trouble."""


def pause_s(took_s: float) -> float:
    """Return the pause before the next question, if the last answer took ``took_s`` seconds."""
    rest_of_interval_s = INTERVAL_S - took_s
    relief_s = min(_PAUSE_FACTOR * took_s, MAX_PAUSE_S)
    return max(rest_of_interval_s, relief_s)


class _PauseCheck:
    """Notices that this process was paused during a question, as by SIGSTOP. A timeout then says nothing of the node.

    :ivar timer: has to be cancelled at the end of the question.
    """

    def __init__(self) -> None:
        self.was_paused = False
        self._loop = asyncio.get_running_loop()
        self.timer = self._loop.call_later(INTERVAL_S, self._check_lateness)

    def _check_lateness(self) -> None:
        late_s = self._loop.time() - self.timer.when()
        self.was_paused = late_s > INTERVAL_S


class PortLoop:
    """Asks one port, one question at a time, with a pause after each that depends on its outcome."""

    def __init__(
        self,
        trouble: TroubleReporter,
        *,
        wait: Callable[[], Awaitable[object]],
        ask: Callable[[], Awaitable[bool]],
        shown_address: Callable[[], str],
        reports_trouble: Callable[[], bool],
    ) -> None:
        """
        :param trouble: receives the failures, and their end.
        :param wait: returns when the port may be asked.
        :param ask: asks once. It returns true after an answer, and false after a silence that is no trouble of this
            port. Otherwise it raises ``NoAnswer``, ``WrongAnswer`` or ``WatchedElsewhere``.
        :param shown_address: returns the host and the port as messages name them at present.
        :param reports_trouble: returns whether a failed question is reported at present.
        """
        self._trouble = trouble
        self._wait = wait
        self._ask = ask
        self._shown_address = shown_address
        self._reports_trouble = reports_trouble

    async def run(self) -> None:
        """Ask until the task is cancelled."""
        try:
            while True:
                await self._wait()
                delay_s = await self._ask_once()
                await asyncio.sleep(delay_s)
        finally:
            self._trouble.end()

    async def _ask_once(self) -> float:
        """Ask one question, report a trouble or end it, and return the seconds until the next question."""
        asked_at_s = time.monotonic()
        pause_check = _PauseCheck()
        try:
            has_answered = await self._ask()
        except NoAnswer as error:
            if self._reports_trouble() and not pause_check.was_paused:
                # A refusal is not as old as its question: a slow node may have died only just now.
                since_s = time.monotonic() if isinstance(error, Refused) else asked_at_s
                self._trouble.report_if_lasting(self._shown_address(), str(error), error.cause, since_s=since_s)
            return INTERVAL_S
        except WrongAnswer as error:
            # An answer that is not complete in time counts as wrong, too.
            if pause_check.was_paused:
                return INTERVAL_S
            if self._reports_trouble():
                self._trouble.report(self._shown_address(), str(error))
            return MAX_PAUSE_S
        except WatchedElsewhere:
            self._trouble.end()
            return MAX_PAUSE_S
        except Exception:
            # A bug must not end the watch of this address, or of the others.
            _log.exception("%s could not be watched", self._shown_address())
            return _AFTER_BUG_S
        finally:
            pause_check.timer.cancel()
        if not has_answered:
            return INTERVAL_S
        self._trouble.report_answer()
        return pause_s(time.monotonic() - asked_at_s)

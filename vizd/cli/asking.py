"""The waiting loop of ``ok-to-stop`` and ``open-shards``, which goes on while the daemon restarts."""

import asyncio
import time
from collections.abc import Awaitable, Callable

import click

from vizd.cli.options import CommonOptions
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.util.printable import escape_unprintable

__all__ = ["RepeatedQuestion"]

QUESTION_TIMEOUT_S = 15.0
"""For a whole answer, however slowly it arrives. The daemon needs up to 8 s, and ``Api`` reports 10 s without data."""
_INTERVAL_S = 1.0
"""The least time from one question to the next. Usually the answer itself takes longer."""


class RepeatedQuestion[Answer]:
    """A question about nodes. Each new reason to ask again is printed to standard error."""

    def __init__(
        self,
        options: CommonOptions,
        request: Callable[[Api], Awaitable[Answer]],
        reason_to_wait: Callable[[Answer], str | None],
    ) -> None:
        """:param reason_to_wait: returns one line, or ``None`` if the answer is final."""
        self._options = options
        self._request = request
        self._reason_to_wait = reason_to_wait
        self._is_first = True
        self._printed = ""

    async def ask(self, until_s: float) -> Answer:
        """Return the first final answer, or else the first one after ``until_s``, by ``time.monotonic``.

        :raises DaemonError: the last question has failed, or another one would fail in the same way.
        """
        while True:
            asked_s = time.monotonic()
            is_first, self._is_first = self._is_first, False
            try:
                answer = await self._ask_once()
            except DaemonError as error:
                # A daemon that has restarted without its log does not know a node until that has reconnected.
                # So an unknown name is final only in the first question.
                may_pass = error.retryable or (error.code == "not_found" and not is_first)
                if not may_pass or time.monotonic() >= until_s:
                    raise
                self._print_if_new(f"UNKNOWN: {error}")
            else:
                reason = self._reason_to_wait(answer)
                if reason is None or time.monotonic() >= until_s:
                    return answer
                self._print_if_new(reason)
            await asyncio.sleep(asked_s + _INTERVAL_S - time.monotonic())

    async def _ask_once(self) -> Answer:
        try:
            async with asyncio.timeout(QUESTION_TIMEOUT_S), self._options.api() as api:
                return await self._request(api)
        except TimeoutError:
            raise DaemonError(f"the answer is not complete after {QUESTION_TIMEOUT_S:g} s", retryable=True) from None

    def _print_if_new(self, reason: str) -> None:
        if reason != self._printed:
            click.echo(escape_unprintable(reason), err=True)
            self._printed = reason

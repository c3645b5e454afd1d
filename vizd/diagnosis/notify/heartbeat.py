"""The heartbeat: a request each minute, whose absence tells another service that this daemon does not work.

The URL is a secret. No part of it is in a text that leaves this module.
"""

import encodings.idna  # noqa: F401 -- imported at the first request otherwise, when the privileges are dropped
import logging
import ssl
from collections.abc import Callable
from typing import Any, Literal

import httpx
from twisted.application.service import Service
from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from vizd import __version__
from vizd.diagnosis.notify.connection_errors import describe_connection_error
from vizd.diagnosis.notify.proxy_variables import proxy_for
from vizd.util.reactor_interfaces import IThreadedReactor
from vizd.util.thread import NoThread, in_thread

__all__ = ["INTERVAL_S", "Heartbeat"]

_logger = Logger("vizd.notify")

INTERVAL_S = 60
"""The time between two heartbeats."""
_CHECK_S = 1
"""The daemon is checked this often, so a request that was held back follows at once when it works again."""
_START_GRACE_S = 10
"""A daemon that starts has stored nothing yet. For this time, that is no reason for a warning."""
_TIMEOUT_S = 10
"""For each step of a request, as Healthchecks recommends."""
_MAX_ANSWER_BYTES = 100
"""So much of an answer is read, which is enough for the ``_REFUSALS``."""
_REFUSALS = {
    b"OK (not found)": "the monitor does not know this check; correct the URL",
    b"OK (rate limited)": "the monitor has ignored it, because it gets too many; give each daemon its own URL",
}
"""Healthchecks answers with these bodies and status 200 if it has not recorded a request."""
_METHODS = ("POST", "GET")
"""In the order in which each heartbeat tries them. A check of Healthchecks can ignore a GET, and still answer 200."""

# These libraries log each URL, so their lines must not reach the daemon's log output.
logging.getLogger("httpx").propagate = False
logging.getLogger("httpcore").propagate = False


class Heartbeat(Service):
    """Requests a URL at the start and then each minute, unless the daemon has a problem.

    :ivar counts: the heartbeats by their result: ``sent``, ``failed``, or ``withheld`` because of a problem.
    """

    name = "heartbeat"

    def __init__(
        self, url: str, problem: Callable[[], str | None], reactor: IThreadedReactor, monotonic: Callable[[], float]
    ) -> None:
        """:param problem: returns why the daemon can't store, judge or notify, as a clause; ``None`` if it can."""
        self.counts = {"sent": 0, "failed": 0, "withheld": 0}
        self._url = url
        self._problem = problem
        self._reactor = reactor
        self._monotonic = monotonic
        self._due_s = 0.0
        self._overdue_s = 0.0
        """When a heartbeat that is held back counts as withheld."""
        self._request_done: Deferred[Any] | None = None
        self._trouble: str | None = None
        self._loop = LoopingCall(self._check)
        self._loop.clock = reactor

    def startService(self) -> None:
        """Make the first request as soon as the daemon works."""
        super().startService()
        self._due_s = self._monotonic()
        self._overdue_s = self._due_s + _START_GRACE_S
        self._loop.start(_CHECK_S).addErrback(lambda failure: _logger.failure("the heartbeat has stopped", failure))

    def stopService(self) -> None:
        """Make no more requests. An answer is not awaited."""
        super().stopService()
        if self._loop.running:
            self._loop.stop()

    def _check(self) -> None:
        """Send the heartbeat if it is due and the daemon works. Count it as withheld once in each interval if not."""
        now_s = self._monotonic()
        # The check that is nearest to the due time counts, so that the minute does not become 61 s.
        if now_s + _CHECK_S / 2 < self._due_s:
            return
        problem = self._problem()
        if problem is None:
            self._due_s = now_s + INTERVAL_S
            self._overdue_s = self._due_s
            self._start_request()
        elif now_s >= self._overdue_s:
            self._overdue_s = now_s + INTERVAL_S
            self._record("withheld", f"the heartbeat is withheld: {problem}")

    def _start_request(self) -> None:
        # There is at most one thread, even if a server sends its answer byte by byte.
        if self._request_done is not None and not self._request_done.called:
            self._record_answer("it has not finished its answer to an earlier request")
            return
        try:
            job = in_thread(self._reactor, self._request)
        except NoThread as error:
            self._record_answer(str(error))
            return
        self._request_done = job.addCallback(self._record_answer)

    def _request(self) -> str | None:
        """Request the URL, and return why that has failed; or ``None``."""
        proxy = proxy_for(self._url)
        # No error may reach the log, because its text can contain either URL.
        try:
            trusted = ssl.create_default_context()
            client = httpx.Client(proxy=proxy.url if proxy else None, trust_env=False, verify=trusted)
        except Exception as error:
            if proxy is None:
                return describe_connection_error(error)
            return (
                f"the proxy in {proxy.variable} is invalid, or of an unsupported type such as SOCKS; use an HTTP proxy,"
                " or add the monitor's host to NO_PROXY"
            )
        reason = self._request_with(client)
        if reason is not None and proxy is not None:
            return f"{reason} (with the proxy in {proxy.variable})"
        return reason

    def _request_with(self, client: httpx.Client) -> str | None:
        headers = {"User-Agent": f"norikv-vizd/{__version__}", "Accept-Encoding": "identity"}
        statuses = []
        try:
            with client:
                for method in _METHODS:
                    # A redirect is not followed: it may lead to a login page, which answers with 200.
                    with client.stream(method, self._url, headers=headers, timeout=_TIMEOUT_S) as answer:
                        if answer.is_success:
                            return _REFUSALS.get(_start_of(answer).strip())
                        statuses.append(answer.status_code)
        except Exception as error:
            return describe_connection_error(error)
        post_status, get_status = statuses
        if post_status == get_status:
            return f"it answered with HTTP status {post_status}"
        return f"it answered POST with HTTP status {post_status}, and GET with {get_status}"

    def _record_answer(self, error: str | None) -> None:
        if error is None:
            self._record("sent", None)
        else:
            self._record("failed", f"could not send the heartbeat: {error}")

    def _record(self, result: Literal["sent", "failed", "withheld"], trouble: str | None) -> None:
        """Count a result, and log it if it is the first or differs from the last one."""
        self.counts[result] += 1
        if trouble is None:
            is_first = self.counts["sent"] == 1
            if is_first or self._trouble is not None:
                _logger.info("sent the heartbeat; further ones follow each minute")
        elif trouble != self._trouble:
            _logger.warn("{text}", text=trouble)
        self._trouble = trouble


def _start_of(answer: httpx.Response) -> bytes:
    """Return the start of the body. It is empty if it does not arrive, so that only the status counts then."""
    try:
        return next(answer.iter_raw(_MAX_ANSWER_BYTES), b"")
    except httpx.TransportError:
        return b""

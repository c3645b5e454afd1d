"""Appends the request of an operator to the log, and waits until the folds have applied it."""

import secrets
from collections.abc import Callable
from typing import NamedTuple, Protocol

from msgspec.structs import replace
from twisted.internet import defer
from twisted.internet.interfaces import IReactorTime
from twisted.logger import Logger

from vizd.actions.errors import ActionError, Reason
from vizd.eventlog.requests import STORE_TIMEOUT_MS, OperatorRequest
from vizd.eventlog.window import Window

__all__ = ["Caller", "RequestStore", "new_request_id"]

_logger = Logger("vizd.actions")

STORE_TIMEOUT_S = STORE_TIMEOUT_MS / 1_000
"""Time for the log to store a request. It is shorter than ``vizctl`` waits, so that the operator gets the reason."""
MAX_WAITING = 200
"""So many requests may wait at a time. They stay far below the size of a window."""


class Caller(NamedTuple):
    """Who asks for an action.

    :ivar name: from the token; ``None`` if the daemon has no operators.
    """

    name: str | None
    address: str

    def __str__(self) -> str:
        return self.address if self.name is None else f"{self.name} at {self.address}"


class RequestQueue(Protocol):
    """The requests for the next window."""

    def submit(self, request: OperatorRequest) -> None:
        """Add a request."""

    def withdraw(self, request: OperatorRequest) -> bool:
        """Remove a request. Return false if it is in a window already."""


def new_request_id() -> str:
    """Return an id that is short enough to type. It is random, so a new log or another daemon does not repeat it."""
    return secrets.token_hex(4)


class RequestStore:
    """The requests that wait to be stored."""

    def __init__(
        self, queue: RequestQueue, obstacle: Callable[[], str | None], reactor: IReactorTime, now_ms: Callable[[], int]
    ) -> None:
        """
        :param obstacle: returns why nothing can be stored now, as a message; or ``None``.
        :param now_ms: returns the present, in the time of the log. All daemons of one log use the same clock for it.
        """
        self._now_ms = now_ms
        self._queue = queue
        self._obstacle = obstacle
        self._reactor = reactor
        self._waiting: dict[str, defer.Deferred[None]] = {}

    def check_storing(self) -> None:
        """Raise ``ActionError`` if nothing can be stored now. What the folds know may then be out of date, too."""
        obstacle = self._obstacle()
        if obstacle is not None:
            raise ActionError(Reason.UNAVAILABLE, obstacle)

    async def store(self, request: OperatorRequest, caller: Caller) -> None:
        """Return directly after the folds have processed the window with ``request``, and before the next one.

        :raises ActionError: it was not stored, or not in time.
        """
        self.check_storing()
        if len(self._waiting) >= MAX_WAITING:
            raise ActionError(Reason.UNAVAILABLE, f"{MAX_WAITING} requests wait to be stored: try again later")
        request = replace(request, asked_ms=self._now_ms())
        stored = self._waiting[request.id] = defer.Deferred[None]()
        self._queue.submit(request)
        try:
            await stored.addTimeout(STORE_TIMEOUT_S, self._reactor)
        except defer.TimeoutError:
            raise self._give_up(request, caller) from None
        finally:
            self._waiting.pop(request.id, None)

    def _give_up(self, request: OperatorRequest, caller: Caller) -> ActionError:
        late = f"the request was not stored within {STORE_TIMEOUT_S:g} s"
        if self._queue.withdraw(request):
            return ActionError(Reason.UNAVAILABLE, f"{late}, and has no effect: see /health")
        _logger.info(
            "a request of {caller} is not stored yet, and may still take effect: {request!r}",
            caller=str(caller),
            request=request,
        )
        return ActionError(Reason.UNCONFIRMED, f"{late}, and may still take effect: see /health")

    def process_window(self, window: Window) -> None:
        """Continue the actions whose requests a stored window has. Call it after the folds."""
        for request in window.requests:
            stored = self._waiting.pop(request.id, None)
            if stored is not None:
                stored.callback(None)

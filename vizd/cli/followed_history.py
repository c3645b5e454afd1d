"""Finds the position at which ``history --follow`` starts, and that at which it continues after a restart.

A daemon that has lost its log answers an old position with a ``restart`` gap, and then sends only new events. The
command also needs those that the new log has stored before the reconnect. So it connects again, with a position in the
new log. Nothing here prints.
"""

import asyncio
from collections.abc import Callable
from http import HTTPStatus
from typing import NamedTuple

from vizd.cli.lookup import daemon_now_ms, read_state_without_events
from vizd.cli.options import CommonOptions
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Disconnected

__all__ = ["Restart", "position_at", "wait_for_restart"]

MAX_POSITION_ATTEMPTS = 3
"""The most requests for a position. A request fails if the log has just deleted the window that it asks for."""
RESTART_DELAY_S = 0.5
"""The wait before each request for a position after a restart, so that errors or further gaps cause no busy loop."""


class Restart(NamedTuple):
    """Where a history continues in a new log.

    :ivar gap_from_ms: the start of the time whose events may be missing; ``None`` if it is not known.
    :ivar gap_to_ms: its end, which is the start of the next window.
    :ivar position: the position before that window.
    """

    gap_from_ms: int | None
    gap_to_ms: int
    position: str


async def wait_for_restart(
    options: CommonOptions, reached_ms: int, on_retry: Callable[[Disconnected], None]
) -> Restart:
    """Return where to continue. Like the stream, wait while the daemon is not available.

    :param reached_ms: the end of the last window that was received from the old log.
    :param on_retry: is called after each failed attempt.
    :raises DaemonError: another attempt would not help.
    """
    while True:
        await asyncio.sleep(RESTART_DELAY_S)
        try:
            # The earlier connections have led to the old log, so each attempt opens its own.
            async with options.api() as api:
                return await _find_restart(api, reached_ms)
        except DaemonError as error:
            if not error.retryable and error.status != HTTPStatus.GONE:
                raise
            on_retry(Disconnected(reason=str(error), retry_s=RESTART_DELAY_S))


async def _find_restart(api: Api, reached_ms: int) -> Restart:
    now_ms = await daemon_now_ms(api)
    gap_from_ms = reached_ms if 0 < reached_ms <= now_ms else None
    from_ms = reached_ms
    if reached_ms > now_ms:
        # The old log was ahead of the clock. Continue at the daemon's start, less 1 s for the window that was open.
        stats = await api.stats()
        from_ms = now_ms - stats["uptime_ms"] - 1_000
    position = await position_at(api, from_ms)
    # With an end, the request waits for the windows that have begun and are not stored yet.
    items = [item async for item in api.history(from_ms=from_ms, to_ms=now_ms, limit=1)]
    starts_ms = [item["window_start"] for item in items if "events" in item]
    is_pending = any(item["gap"]["reason"] == "pending" for item in items if "gap" in item)
    if is_pending and not starts_ms:
        # The first window may be among those that wait, so the end of the gap is not known.
        raise DaemonError(f"{api.address.url}: the daemon has not stored its newest events yet", retryable=True)
    gap_to_ms = min(starts_ms, default=now_ms)
    return Restart(gap_from_ms, gap_to_ms, position)


async def position_at(api: Api, from_ms: int) -> str:
    """Return the position before the first window that ends after ``from_ms`` and is still in the log."""
    for _ in range(MAX_POSITION_ATTEMPTS - 1):
        try:
            return await _request_position(api, from_ms)
        except DaemonError as error:
            if error.status != HTTPStatus.GONE:
                raise
    # The error of the last attempt is passed on.
    return await _request_position(api, from_ms)


async def _request_position(api: Api, from_ms: int) -> str:
    stats = await api.stats()
    if stats["oldest_event_ms"] is None:
        # An empty log has only its present position. That is right only if the log is still empty afterwards.
        present = await read_state_without_events(api)
        stats = await api.stats()
        if stats["oldest_event_ms"] is None:
            return present["position"]
    state = await read_state_without_events(api, max(from_ms, stats["oldest_event_ms"]))
    return state["position"]

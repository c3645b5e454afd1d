"""Makes an incident file from the answers of a daemon that has no ``/api/export``.

The file has the events, the state before them, and the coverage: the times in which events are missing. It has no
verdicts or incidents. These are computed when it is opened.
"""

import time
from contextlib import aclosing
from http import HTTPStatus
from typing import Any

import msgspec

from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.incident_file.chunks import Writable
from vizd.incident_file.content import Exported, Progress
from vizd.incident_file.writer import IncidentWriter

__all__ = ["export_events"]

_MAX_STATE_ATTEMPTS = 5
"""The state is requested at most this many times. The log can delete its oldest window just before a request."""

_encode = msgspec.msgpack.Encoder().encode


async def export_events(
    api: Api, file: Writable, *, from_ms: int | None, to_ms: int | None, progress: Progress
) -> Exported:
    """Write the windows that start at or after ``from_ms`` and before ``to_ms``, and the state before them.

    :param from_ms: ``None``: from the oldest window.
    :param to_ms: ``None``: until now.
    :raises DaemonError: a request failed, or the daemon has no events of this time span.
    :raises OSError: the file cannot be written.
    """
    first_ms, state = await _read_initial_state(api, from_ms, to_ms)
    coverage = await api.coverage(from_ms=first_ms, to_ms=to_ms)
    writer = IncidentWriter(file)
    writer.start(
        url=api.address.url,
        from_ms=first_ms,
        to_ms=to_ms,
        at_ms=time.time_ns() // 1_000_000,
        state_is_truncated=state["truncated"],
        unknown=state["unknown"],
        coverage=coverage,
    )
    for event in state["events"]:
        writer.add_state(_encode(event))

    last_ms = first_ms
    async with aclosing(api.history(from_ms=first_ms, to_ms=to_ms)) as items:
        async for item in items:
            if "gap" in item:
                writer.add_gap(_encode(item))
            elif "events" in item:
                last_ms = item["window_end"]
                event_count = len(item["events"])
                writer.add_window(_encode(item), from_ms=item["window_start"], to_ms=last_ms, events=event_count)
                progress(last_ms, first_ms)
    writer.end()
    return Exported(
        from_ms=first_ms,
        to_ms=last_ms,
        windows=writer.windows,
        events=writer.events,
        keys=len(state["events"]),
        gaps=writer.gaps,
    )


async def _read_initial_state(api: Api, from_ms: int | None, to_ms: int | None) -> tuple[int, dict[str, Any]]:
    """Return the start of the first window, and the state before it.

    A window ends where the next one starts, so there are no events between the state and the first window.
    """
    attempts = 0
    while True:
        attempts += 1
        first_ms = await _first_window_ms(api, from_ms, to_ms)
        try:
            return first_ms, await api.state(at_ms=first_ms)
        except DaemonError as error:
            if error.status != HTTPStatus.GONE or attempts == _MAX_STATE_ATTEMPTS:
                raise


async def _first_window_ms(api: Api, from_ms: int | None, to_ms: int | None) -> int:
    async with aclosing(api.history(from_ms=from_ms, to_ms=to_ms, limit=1)) as items:
        async for item in items:
            if "window_start" in item:
                return int(item["window_start"])
    raise DaemonError(f"{api.address.url}: the daemon has no events of this time span")

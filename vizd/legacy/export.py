"""Makes an incident file from the answers of a daemon that has no ``/api/export``.

The file has the state, the coverage and the events, but no folds. Its verdicts are computed when it is opened.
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
"""The log may delete its oldest window before the state in front of it is requested. Then the next one is tried."""

_encode = msgspec.msgpack.Encoder().encode


async def export_events(
    api: Api, file: Writable, *, from_ms: int | None, to_ms: int | None, progress: Progress
) -> Exported:
    """Write the file. The arguments and errors are those of ``vizd.incident_file.export.export``."""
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
                writer.add_window(_encode(item), item["window_start"], last_ms, len(item["events"]))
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

"""Fetches an incident file from a daemon, for ``vizctl``: that of a time span, or that of an incident.

The daemon makes the file. This module checks each chunk while it arrives, so that an answer that is cut off is an error
and not a file.
"""

from collections.abc import AsyncGenerator
from contextlib import aclosing

from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.incident_file.chunks import ChunkFinder, Writable
from vizd.incident_file.content import ContentCounter, Exported, Progress

__all__ = ["download", "export"]


def _show_no_progress(at_ms: int, from_ms: int) -> None:
    pass


async def export(
    api: Api,
    file: Writable,
    *,
    from_ms: int | None = None,
    to_ms: int | None = None,
    progress: Progress = _show_no_progress,
) -> Exported:
    """Export the windows that start at or after ``from_ms`` and before ``to_ms``, and the state before them.

    The memory that this needs does not depend on the number of windows.

    :param from_ms: ``None``: from the oldest window.
    :param to_ms: ``None``: until now.
    :raises DaemonError: a request failed, the daemon has no events of this time span, or the file is not complete.
    :raises OSError: the file cannot be written.
    """
    return await _receive(api, api.export_file(from_ms=from_ms, to_ms=to_ms), file, progress, to_ms)


async def download(
    api: Api, incident_id: str, file: Writable, progress: Progress = _show_no_progress, *, part: str | None = None
) -> Exported:
    """Write the file of an incident, or of one of its parts in the archive, and check that it is complete.

    :raises DaemonError: the request failed, there is no such incident, or the file is not complete.
    :raises OSError: the file cannot be written.
    """
    return await _receive(api, api.incident_file(incident_id, part=part), file, progress)


async def _receive(
    api: Api, pieces: AsyncGenerator[bytes], file: Writable, progress: Progress, to_ms: int | None = None
) -> Exported:
    """Write the pieces of an answer to a file, and return what it contains."""
    finder = ChunkFinder()
    counter = ContentCounter(requested_to_ms=to_ms)
    async with aclosing(pieces):
        async for piece in pieces:
            # The finder would take an empty piece for the end of the file.
            if not piece:
                continue
            try:
                for chunk in finder.feed(piece):
                    counter.add(chunk)
            except ValueError as error:
                raise DaemonError(f"{api.address.url}: the answer cannot be read: {error}") from None
            has_header = counter.to_ms > 0
            if has_header:
                progress(counter.to_ms, counter.from_ms)
            file.write(piece)
    if counter.exported is None:
        raise DaemonError(f"{api.address.url}: the file is not complete; try again", retryable=True)
    return counter.exported

"""``GET /api/export`` and ``/api/incidents/ID/file``: a time span of the log as an incident file.

The file is written page by page, as fast as the client reads, so memory does not grow with the time span.
"""

import re
import time
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from twisted.web.server import NOT_DONE_YET, Request

from vizd.diagnosis.archive.catalog import BEGIN, END, OUTAGES, PARTS, Entry
from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.incidents.incident import Incident
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING, integer, string_enum
from vizd.stream.gaps import pending_gap
from vizd.stream.history import end_of_range
from vizd.web.admission import Refused
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.base_endpoint import uses_tls
from vizd.web.endpoints.archive import select_part
from vizd.web.endpoints.incidents import ID, find_incident
from vizd.web.file_export import NoWindows, write_file
from vizd.web.opened_files import report_unreadable
from vizd.web.parts import DaemonParts
from vizd.web.query import FROM, TO, invalid_value
from vizd.web.read_slots import ReadSlots
from vizd.web.request_headers import header
from vizd.web.responses import PacedResponse

__all__ = ["MARGIN_MS", "ExportEndpoint", "IncidentFileEndpoint"]

MARGIN_MS = 60_000
"""The file of an incident also has this much time before and after it. That includes the minute with which the
incident compares its measurements."""
_CONTENT = {"application/octet-stream": {"schema": STRING}}
_PIECE_BYTES = 256 * 1024
"""How much of an archived file is read from disk and sent at a time."""
_UNSAFE_CHARACTERS = re.compile(r"[^\w.-]+", re.ASCII)

_PENDING_HEADER = "Vizd-Pending-From"
_HEADERS = {
    _PENDING_HEADER: {
        "description": "only if the end of the time span is not final: the file ends at this time, in milliseconds",
        "schema": integer(minimum=0),
    }
}

_Answering = Coroutine[Any, Any, None]


def _parse_part(text: str | None) -> str | None:
    if text is not None and text not in PARTS:
        raise invalid_value("part", text, f"{BEGIN}, {END}, or {OUTAGES[0]} to {OUTAGES[-1]}")
    return text


_PART = Parameter("part", string_enum(PARTS), "which of the incident's files in the archive to send", _parse_part)


def _file_name(cluster_name: str | None, incident: Incident, part: str | None) -> str:
    """Return a name such as ``prod-eu_2026-01-31_143158Z_node-dead``, of characters that all file systems allow."""
    start = time.strftime("%Y-%m-%d_%H%M%SZ", time.gmtime(incident.from_ms // 1_000))
    words = [word for word in (cluster_name, start, incident.cause, part) if word]
    safe_words = [_UNSAFE_CHARACTERS.sub("-", word).strip("-.") for word in words]
    return "_".join(word for word in safe_words if word)


class _DownloadEndpoint(PacedEndpoint[DaemonParts]):
    """An endpoint that answers with an incident file."""

    is_costly = True
    log_source = "incident_file"
    # The file is compressed already.
    is_compressed = False

    def queue_of(self, request: Request) -> ReadSlots:
        return self.parts.file_slots

    def _send(self, request: Request, name: str, write: Callable[[], _Answering]) -> int:
        """Answer with a file to download, whose content is written by ``write``."""
        request.setHeader(b"Content-Disposition", b'attachment; filename="%s.vizd"' % name.encode())
        if self.start_response(request, b"application/octet-stream"):
            self.run_response(request, write())
        return NOT_DONE_YET

    async def _write_file(
        self, request: Request, from_ms: int | None, to_ms: int | None, if_empty: str, incident_id: str | None = None
    ) -> None:
        """Write a time span of the log, as far as it is final.

        :param if_empty: the text of the refusal if the span has no events.
        """
        open_ranges = self.parts.open_ranges
        await open_ranges.wait(to_ms)
        pending = pending_gap(from_ms, to_ms, open_ranges.pending_from_ms(to_ms))
        if pending:
            to_ms = pending.from_ms
            request.setHeader(_PENDING_HEADER, str(to_ms))
            if_empty = "the daemon has no events of this time span yet, and its end is not final: try again later"

        # Unlike a history, a file keeps its slot to the end, because it has states and keyframes in memory.
        async with self.parts.file_slots.hold(self.parts.read_scheduler):
            paced = PacedResponse(request, self.parts.read_scheduler)
            url = self._daemon_url(request)
            try:
                self._check_events(from_ms, to_ms)
                await write_file(
                    self.parts, paced, from_ms, to_ms, wait=paced.wait_until_ready, url=url, incident_id=incident_id
                )
            except NoWindows:
                paced.write(self.send_refusal(request, Refused(410, "gone", if_empty)))
            paced.finish()

    def _daemon_url(self, request: Request) -> str:
        """Return the URL under which the client reaches the daemon."""
        scheme = "https" if uses_tls(request, self.client_of(request)) else "http"
        host = header(request, "host") or ""
        return f"{scheme}://{host}"

    def _check_events(self, from_ms: int | None, to_ms: int | None) -> None:
        """Check that the time span has an event, because a file without one could not be replayed.

        :raises NoWindows: it has none.
        """
        log = self.parts.log
        start = log.position_before_ms(from_ms or 0)
        end = end_of_range(log, to_ms)
        if start.total_events >= end.total_events:
            raise NoWindows


class ExportEndpoint(_DownloadEndpoint):
    """Sends the file of any time span of the log."""

    operation = Operation(
        path="/api/export",
        name="export",
        summary="A part of the log, as a file that `vizctl open` and `vizctl replay` can read",
        parameters=(FROM, TO),
        content=_CONTENT,
        headers=_HEADERS,
        refusals=(410, 503),
    )

    def get(self, request: Request) -> int:
        from_ms, to_ms = self.query(request).range_ms()
        if_empty = "the daemon has no events of this time span"
        return self._send(request, "export", partial(self._write_file, request, from_ms, to_ms, if_empty))


class IncidentFileEndpoint(_DownloadEndpoint):
    """Sends the file of an incident: from the log, or from the archive if the log lacks it or a part is requested.

    An incident that is not in the archive has no parts. Its whole file is sent, even if a part is requested.
    """

    operation = Operation(
        path="/api/incidents/{id}/file",
        name="incidentFile",
        summary="The time around an incident, as a file that `vizctl open` and `vizctl replay` can read",
        parameters=(ID, _PART),
        content=_CONTENT,
        headers=_HEADERS,
        refusals=(404, 410, 503),
    )

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._archive_slots = ReadSlots()

    def queue_of(self, request: Request) -> ReadSlots:
        """A file of the archive is only copied, so it does not wait for those that are made from the log."""
        incident, entry = find_incident(self.parts, request)
        is_copied = entry is not None and self._needs_archive(incident, entry, self.query(request)[_PART])
        return self._archive_slots if is_copied else self.parts.file_slots

    def get(self, request: Request) -> int:
        wanted_part = self.query(request)[_PART]
        incident, entry = find_incident(self.parts, request)
        name = _file_name(self.parts.cluster_name, incident, wanted_part)

        archive = self.parts.archive
        if archive and entry and self._needs_archive(incident, entry, wanted_part):
            part = select_part(entry, wanted_part)
            return self._send(request, name, partial(self._copy_file, request, archive, entry, part))

        from_ms = max(0, incident.from_ms - MARGIN_MS)
        to_ms = incident.last_ms(MARGIN_MS)
        if_empty = f"the log no longer contains the events of the incident {incident.id}"
        # The margin has only what has happened so far. It is no reason to wait, or to call the file incomplete.
        if to_ms is not None and to_ms > self.parts.now_ms():
            to_ms = None
        return self._send(request, name, partial(self._write_file, request, from_ms, to_ms, if_empty, incident.id))

    def _needs_archive(self, incident: Incident, entry: Entry, wanted_part: str | None) -> bool:
        """Return whether a part is requested, or the archive has more of the incident than the log."""
        # ``archived`` means that only the archive still knows it.
        if wanted_part or incident.archived:
            return True
        log_lacks_start = (self.parts.log.oldest_start_ms or 0) > incident.from_ms
        archive_is_complete = entry.is_final and bool(entry.parts)
        return log_lacks_start and archive_is_complete

    async def _copy_file(self, request: Request, archive: Archive, entry: Entry, part: str) -> None:
        """Write a file of the archive. No file operation runs in the reactor's thread."""
        async with self._archive_slots.hold(self.parts.read_scheduler):
            paced = PacedResponse(request, self.parts.read_scheduler)
            try:
                file = await archive.disk.read(lambda: archive.disk.directory.part_path(entry.name, part).open("rb"))
            except OSError as why:
                refusal = report_unreadable(archive, entry, part, why)
                paced.finish(self.send_refusal(request, refusal))
                return
            try:
                while piece := await archive.disk.read(partial(file.read, _PIECE_BYTES)):
                    paced.write(piece)
                    await paced.wait_until_ready()
            finally:
                archive.disk.read(file.close)
            paced.finish()

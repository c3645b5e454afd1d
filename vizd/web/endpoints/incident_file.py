"""``GET /api/incidents/ID/file``: the events around an incident, in the format of ``vizctl export``.

The file is written page by page, as fast as the client reads, so memory does not grow with the length of the incident.
"""

from collections.abc import Sequence
from typing import Any
from urllib.parse import unquote_to_bytes

from twisted.web.server import NOT_DONE_YET, Request
from zope.interface import implementer

from vizd.eventlog.window import Gap
from vizd.incident_file.writer import IncidentWriter
from vizd.incidents.incident import Incident
from vizd.messages.fields import Format
from vizd.schema.messages import FORMATS
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import STRING
from vizd.state.newest.view import View
from vizd.stream.encoding import MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import SelectedEvents, gap_fields
from vizd.stream.history import PAGE_LIMITS
from vizd.web.admission import Refused
from vizd.web.endpoints.history import HistoryAnswer, IFormat, take_slot, write_answer
from vizd.web.responses import PacedEndpoint, PacedResponse
from vizd.web.site import header

__all__ = ["MARGIN_MS", "IncidentFileEndpoint"]

MARGIN_MS = 60_000
"""The time before and after the incident that the file contains, too. Its measurements are compared with the minute
before it."""
_MAX_ATTEMPTS = 5
"""The log may delete the oldest window while the state before it is computed."""
_NODES_PER_ITERATION = 50


class IncidentFileEndpoint(PacedEndpoint):
    """See ``docs/reference/http.md``, "Incidents"."""

    log_source = "incident_file"
    is_compressed = False
    operation = Operation(
        "/api/incidents/{id}/file",
        "incidentFile",
        "The events around an incident, as a file that `vizctl replay` can read",
        (Parameter("id", FORMATS[Format.INCIDENT_ID], "the `id` of an incident", str),),
        content={"application/octet-stream": {"schema": STRING}},
        refusals=("404", "410", "503"),
    )

    def get(self, request: Request) -> int:
        name = unquote_to_bytes(request.path.split(b"/")[3]).decode("utf-8", "replace")
        incident = self.parts.incidents.get(name)
        if incident is None:
            text = f"there is no incident {name[:128]!r} in the log: use an id from /api/incidents"
            raise Refused(404, "not_found", text)
        request.setHeader(b"Content-Disposition", b'attachment; filename="%s.vizd"' % name.encode())
        if self.start_response(request, b"application/octet-stream"):
            take_slot(self.parts.read_slots)
            running = self.run_response(request, self._write_file(request, incident))
            running.addBoth(lambda _: self.parts.read_slots.release_slot())
        return NOT_DONE_YET

    async def _write_file(self, request: Request, incident: Incident) -> None:
        from_ms = max(0, incident.from_ms - MARGIN_MS)
        to_ms = None if incident.to_ms is None else incident.to_ms + MARGIN_MS
        found = await self._find_beginning(from_ms, to_ms)
        if found is None:
            refusal = Refused(410, "gone", f"the log no longer contains the events of the incident {incident.id}")
            request.write(self._send_refusal(request, refusal))
            request.finish()
            return
        first_ms, view = found
        paced = PacedResponse(request, self.parts.read_scheduler)
        writer = IncidentWriter(paced)
        writer.begin(
            url=f"{'https' if request.isSecure() else 'http'}://{header(request, 'host') or ''}",
            from_ms=first_ms,
            to_ms=to_ms,
            at_ms=self.parts.wall_ms(),
            state_is_truncated=view.truncated,
            unknown=sorted(number for number, node in view.nodes.items() if not node.connected),
            coverage=await self._describe_coverage(paced, first_ms, to_ms),
        )
        for part in view.slices():
            await paced.wait_until_ready()
            for event in MESSAGEPACK.events(part.fragments):
                writer.add_state(event)
        answer = HistoryAnswer(self.parts.log, Filter.of(), from_ms, to_ms, None, _WindowsOfFile(writer))
        await write_answer(answer, paced)

    async def _find_beginning(self, from_ms: int, to_ms: int | None) -> tuple[int, View] | None:
        """Return the start of the first window with events, and the state before it; ``None``: there is none."""
        for _ in range(_MAX_ATTEMPTS):
            first_ms = await self._find_first_window(from_ms, to_ms)
            if first_ms is None:
                break
            try:
                return first_ms, await self.parts.past_states.view_at(self.parts.log.position_before_ms(first_ms))
            except LookupError:  # Deleted from the log meanwhile.
                continue
        return None

    async def _find_first_window(self, from_ms: int, to_ms: int | None) -> int | None:
        log = self.parts.log
        position = log.position_before_ms(from_ms)
        end = log.head if to_ms is None else log.position_before_ms(to_ms)
        while position.seq < end.seq:
            await self.parts.read_scheduler.schedule_read()
            page = await log.read_page(position, end, Filter.of().may_match, PAGE_LIMITS)
            for window in page.windows:
                if window.types:
                    return window.start_ms
            position = page.position
        return None

    async def _describe_coverage(self, paced: PacedResponse, from_ms: int, to_ms: int | None) -> dict[str, Any]:
        """Return the answer of ``/api/coverage`` for the time of the file."""
        nodes = []
        for node in self.parts.coverage.describe_nodes(from_ms, to_ms):
            nodes.append(node)
            if len(nodes) % _NODES_PER_ITERATION == 0:
                await paced.wait_until_ready()
        return {"nodes": nodes} | ({"truncated": True} if self.parts.coverage.truncated else {})


@implementer(IFormat)
class _WindowsOfFile:
    """Adds windows and gaps to an incident file. The writer writes them to the answer, so nothing is returned."""

    content_type = b"application/octet-stream"

    def __init__(self, writer: IncidentWriter) -> None:
        self._writer = writer

    def format_start(self) -> bytes:
        return b""

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        events = MESSAGEPACK.events(part.fragments)
        window = MESSAGEPACK.data(part.start_ms, part.end_ms, events, part.counts)
        self._writer.add_window(window, part.start_ms, part.end_ms, part.events)
        return ()

    def format_gap(self, gap: Gap) -> bytes:
        self._writer.add_gap(MESSAGEPACK.message({"gap": gap_fields(gap)}))
        return b""

    def format_end(self, totals: dict[str, Any]) -> bytes:
        self._writer.end()
        return b""

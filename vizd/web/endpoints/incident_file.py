"""``GET /api/incidents/ID/file``: the events around an incident, in the format of ``vizctl export``.

The file is written page by page, as fast as the client reads, so memory does not grow with the length of the incident.
"""

from collections.abc import Callable, Sequence
from typing import Any
from urllib.parse import unquote_to_bytes

from twisted.web.server import NOT_DONE_YET, Request
from zope.interface import implementer

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Gap
from vizd.incident_file.writer import IncidentWriter
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident
from vizd.state.coverage import Coverage
from vizd.state.newest.view import View
from vizd.stream.encoding import MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import SelectedEvents, gap_fields
from vizd.stream.history import PAGE_LIMITS, ReadSlots
from vizd.web.admission import Admission, Refused
from vizd.web.endpoints.history import HistoryAnswer, IFormat, take_slot, write_answer
from vizd.web.past_states import PastStates
from vizd.web.responses import PacedEndpoint, PacedResponse
from vizd.web.scheduling import ReadScheduler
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

    def __init__(
        self,
        admission: Admission,
        incidents: Incidents,
        log: ILog,
        past_states: PastStates,
        coverage: Coverage,
        slots: ReadSlots,
        read_scheduler: ReadScheduler,
        wall_ms: Callable[[], int],
    ) -> None:
        """
        :param wall_ms: the wall clock, in milliseconds since the Unix epoch.
        """
        super().__init__(admission, read_scheduler)
        self._incidents = incidents
        self._history_log = log
        self._past_states = past_states
        self._coverage = coverage
        self._slots = slots
        self._wall_ms = wall_ms

    def get(self, request: Request) -> int:
        """See ``Endpoint``."""
        name = unquote_to_bytes(request.path.split(b"/")[3]).decode("utf-8", "replace")
        incident = self._incidents.get(name)
        if incident is None:
            text = f"there is no incident {name[:128]!r} in the log: use an id from /api/incidents"
            raise Refused(404, "not_found", text)
        request.setHeader(b"Content-Disposition", b'attachment; filename="%s.vizd"' % name.encode())
        if self.start_response(request, b"application/octet-stream"):
            take_slot(self._slots)
            running = self.run_response(request, self._write_file(request, incident))
            running.addBoth(lambda _: self._slots.release_slot())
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
        paced = PacedResponse(request, self._read_scheduler)
        writer = IncidentWriter(paced)
        writer.begin(
            url=f"{'https' if request.isSecure() else 'http'}://{header(request, 'host') or ''}",
            from_ms=first_ms,
            to_ms=to_ms,
            at_ms=self._wall_ms(),
            state_is_truncated=view.truncated,
            unknown=sorted(number for number, node in view.nodes.items() if not node.connected),
            coverage=await self._describe_coverage(paced, first_ms, to_ms),
        )
        for part in view.slices():
            await paced.wait_until_ready()
            for event in MESSAGEPACK.events(part.fragments):
                writer.add_state(event)
        answer = HistoryAnswer(self._history_log, Filter.of(), from_ms, to_ms, None, _WindowsOfFile(writer))
        await write_answer(answer, paced)

    async def _find_beginning(self, from_ms: int, to_ms: int | None) -> tuple[int, View] | None:
        """Return the start of the first window with events, and the state before it; ``None``: there is none."""
        for _ in range(_MAX_ATTEMPTS):
            first_ms = await self._find_first_window(from_ms, to_ms)
            if first_ms is None:
                break
            try:
                return first_ms, await self._past_states.view_at(self._history_log.position_before_ms(first_ms))
            except LookupError:  # Deleted from the log meanwhile.
                continue
        return None

    async def _find_first_window(self, from_ms: int, to_ms: int | None) -> int | None:
        log = self._history_log
        position = log.position_before_ms(from_ms)
        end = log.head if to_ms is None else log.position_before_ms(to_ms)
        while position.seq < end.seq:
            await self._read_scheduler.schedule_read()
            page = await log.read_page(position, end, Filter.of().may_match, PAGE_LIMITS)
            for window in page.windows:
                if window.types:
                    return window.start_ms
            position = page.position
        return None

    async def _describe_coverage(self, paced: PacedResponse, from_ms: int, to_ms: int | None) -> dict[str, Any]:
        """Return the answer of ``/api/coverage`` for the time of the file."""
        nodes = []
        for node in self._coverage.describe_nodes(from_ms, to_ms):
            nodes.append(node)
            if len(nodes) % _NODES_PER_ITERATION == 0:
                await paced.wait_until_ready()
        return {"nodes": nodes} | ({"truncated": True} if self._coverage.truncated else {})


@implementer(IFormat)
class _WindowsOfFile:
    """Adds windows and gaps to an incident file. The writer writes them to the answer, so nothing is returned."""

    content_type = b"application/octet-stream"

    def __init__(self, writer: IncidentWriter) -> None:
        self._writer = writer

    def format_start(self) -> bytes:
        """See ``IFormat``."""
        return b""

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        """See ``IFormat``."""
        events = MESSAGEPACK.events(part.fragments)
        window = MESSAGEPACK.data(part.start_ms, part.end_ms, events, part.counts)
        self._writer.add_window(window, part.start_ms, part.end_ms, part.events)
        return ()

    def format_gap(self, gap: Gap) -> bytes:
        """See ``IFormat``."""
        self._writer.add_gap(MESSAGEPACK.message({"gap": gap_fields(gap)}))
        return b""

    def format_end(self, totals: dict[str, Any]) -> bytes:
        """See ``IFormat``."""
        self._writer.end()
        return b""

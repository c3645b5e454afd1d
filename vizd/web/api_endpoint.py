"""The base classes of the API's endpoints. Each adds to the one before it:

- ``ApiEndpoint`` declares its operation, and reads the query.
- ``PacedEndpoint`` runs a coroutine that writes a long answer to a ``PacedResponse``.
- ``SlicedEndpoint`` only has to yield the slices of a JSON object.
- ``SharedEndpoint`` makes these one answer at a time, and sends the answer to all who ask the same.

Each endpoint declares whether it is costly. ``PacedEndpoint.start_response`` admits the requests of those that are.
"""

from collections.abc import Coroutine, Iterator
from functools import partial
from typing import Any, ClassVar, NamedTuple

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.logger import Logger
from twisted.python.failure import Failure
from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.window import Position
from vizd.eventlog.zstd import compress, decompress
from vizd.schema.openapi import Operation
from vizd.web.admission import Refused
from vizd.web.base_endpoint import Endpoint
from vizd.web.parts import DaemonParts
from vizd.web.query import AT, FROM, TO, Query
from vizd.web.read_slots import ReadSlots, SharedReads
from vizd.web.responses import PacedResponse, with_fields, write_slices
from vizd.web.scheduling import Urgency

__all__ = ["BUSY_RETRY_S", "ApiEndpoint", "PacedEndpoint", "SharedEndpoint", "SlicedEndpoint"]

BUSY_RETRY_S = 1
"""The ``Retry-After`` of a request that is refused because too many of its kind are in progress."""
_MAX_KEPT_ANSWERS = 16
"""Enough for the lengths of time that pages show, each whole and as its newest steps. One has up to about 1 MB."""
_PRESENT_MS = 5_000
"""A range that ends within this time before the end of the log is about the present. A client's clock can be behind."""
_MAX_LOGGED_NAMES = 3
"""The unknown parameters of one request that are logged. Finding the nearest name takes about 0.1 ms for each."""
_MAX_LOGGED_NAME_CHARS = 20
"""Longer than any known name."""

_logger = Logger("vizd.site")

_Answering = Coroutine[Deferred[None], Any, None]


class ApiEndpoint(Endpoint):
    """An endpoint that declares its path, parameters and answer. ``routes`` lists them.

    :cvar operation: that declaration.
    :cvar is_costly: a request can read the log, or need memory that grows with its time range. Such an endpoint is a
        ``PacedEndpoint``, and does that work in a slot of ``queue_of``. There is no default.
    :cvar is_compressed: its answers are compressed if the client accepts this.
    """

    operation: ClassVar[Operation]
    is_costly: ClassVar[bool]
    is_compressed: ClassVar[bool] = True

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts.admission, self.operation.access)
        self.parts = parts

    def query(self, request: Request) -> Query:
        """Return the declared parameters of a request."""
        return Query(request.args or {}, self.operation.parameters)

    def before_get(self, request: Request) -> None:
        """Log unknown parameters, because the answer does not show that they are ignored."""
        query = self.query(request)
        for unknown_name in query.unknown_names[:_MAX_LOGGED_NAMES]:
            name = unknown_name[:_MAX_LOGGED_NAME_CHARS]
            nearest = query.nearest_name(name)
            _logger.warn(
                "{path} ignores the parameter {name!r} of {client}: {hint}",
                path=self.operation.path,
                name=name,
                client=self.client_of(request).address,
                hint=f"the nearest known one is {nearest}" if nearest else "it has no parameters",
            )


class PacedEndpoint(ApiEndpoint):
    """An endpoint with long answers. They share the reactor with other readers of old data."""

    def queue_of(self, request: Request) -> ReadSlots | None:
        """Return the queue in which a request to a costly endpoint waits; ``None``: this request is cheap."""
        raise NotImplementedError

    def start_response(
        self, request: Request, content_type: bytes = b"application/json", vary: bytes = b"Accept-Encoding"
    ) -> bool:
        """Set the headers, admit the request, and return whether a body must follow. HEAD is finished here.

        :param vary: the request headers that the answer depends on.
        :raises Refused: 503: too many requests wait in its queue.
        """
        request.setHeader(b"Content-Type", content_type)
        request.responseHeaders.addRawHeader(b"Vary", vary)
        if request.method == b"HEAD":
            request.finish()
            return False
        queue = self.queue_of(request) if self.is_costly else None
        refusal = queue.refusal() if queue else None
        if refusal is not None:
            raise Refused(503, "busy", refusal, BUSY_RETRY_S)
        return True

    def run_response(self, request: Request, answering: _Answering) -> Deferred[None]:
        """Run ``answering`` until it ends or the client disconnects. The result then fires, always without an error."""
        running = ensureDeferred(answering)
        request.notifyFinish().addErrback(lambda _: running.cancel())
        return running.addErrback(self._on_error, request)

    def _on_error(self, failure: Failure, request: Request) -> None:
        """Log the error and close the connection: after the status 200, the client cannot be told in another way."""
        # A cancelled answer only means that the client has disconnected.
        if not failure.check(CancelledError):
            self.logger.failure("{path} failed during the answer", failure, path=request.path.decode("latin-1"))
            request.loseConnection()


class SlicedEndpoint(PacedEndpoint):
    """An endpoint whose answer is a JSON object that depends only on the query.

    This class adds the fields ``stale`` and ``outside`` to the answer when they apply.
    """

    def slices(self, query: Query) -> Iterator[bytes]:
        """Return the slices of the body.

        A method that reads ``query`` must not be a generator. Its errors would be raised only after the status 200.

        :raises InvalidParameter: a parameter is invalid.
        """
        raise NotImplementedError

    def get(self, request: Request) -> int:
        query = self.query(request)
        slices = self.slices(query)
        further_fields = self.parts.stale_field()
        if FROM in self.operation.parameters:
            further_fields |= self.parts.outside_field(*query.range_ms())
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, further_fields, slices))
        return NOT_DONE_YET

    async def _write_answer(self, request: Request, further_fields: dict[str, Any], slices: Iterator[bytes]) -> None:
        paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
        await write_slices(paced, with_fields(further_fields, slices))


class _SharedAnswer(NamedTuple):
    """The slices of a body, and the head of the log when it was begun. They are compressed, for slow clients."""

    head: Position
    slices: list[bytes]


class SharedEndpoint(SlicedEndpoint):
    """A costly ``SlicedEndpoint``. It has a queue for the present and one for the past.

    An answer is made whole before it is sent, so a slow client holds no slot. ``slices`` must return a generator that
    starts its work only when it is read, and the answer must be limited to a few MB.

    :cvar shared_ms: an answer without ``to`` may lack this much of the newest time. All others lack nothing.
    """

    is_costly = True
    shared_ms: ClassVar[int] = 0

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._present = SharedReads[_SharedAnswer](parts.read_scheduler, Urgency.ANSWER, _MAX_KEPT_ANSWERS)
        self._past = SharedReads[_SharedAnswer](parts.read_scheduler, Urgency.ANSWER, _MAX_KEPT_ANSWERS)

    def queue_of(self, request: Request) -> ReadSlots:
        return self._reads_of(self.query(request)).slots

    def _reads_of(self, query: Query) -> SharedReads[_SharedAnswer]:
        present_from_ms = (self.parts.log.head.end_ms or 0) - _PRESENT_MS
        ends_ms = [query[parameter] for parameter in (TO, AT) if parameter in self.operation.parameters]
        is_past = any(end_ms is not None and end_ms < present_from_ms for end_ms in ends_ms)
        return self._past if is_past else self._present

    async def _write_answer(self, request: Request, further_fields: dict[str, Any], slices: Iterator[bytes]) -> None:
        query = self.query(request)
        head = self.parts.log.head
        shared_ms = self.shared_ms if query[TO] is None else 0

        def is_fresh(answer: _SharedAnswer) -> bool:
            age_ms = (head.end_ms or 0) - (answer.head.end_ms or 0)
            return answer.head.seq >= head.seq or 0 <= age_ms < shared_ms

        answer = await self._reads_of(query).read(query.key, partial(self._make_answer, query), is_fresh=is_fresh)
        await super()._write_answer(request, further_fields, map(decompress, answer.slices))

    async def _make_answer(self, query: Query) -> _SharedAnswer:
        # The slices are requested again, because the log has grown while the request has waited.
        answer = _SharedAnswer(self.parts.log.head, [])
        for text in self.slices(query):
            if text:
                answer.slices.append(compress(text))
            await self.parts.read_scheduler.schedule_read(Urgency.ANSWER)
        return answer

"""The base classes of the API's endpoints, and long answers that are written as fast as the client reads."""

from collections.abc import Coroutine, Iterable, Iterator
from itertools import islice
from typing import Any, ClassVar, cast

import msgspec
from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.internet.interfaces import IPushProducer
from twisted.internet.task import LoopingCall
from twisted.python.failure import Failure
from twisted.web.server import NOT_DONE_YET, Request
from zope.interface import implementer

from vizd.schema.openapi import Operation
from vizd.web.http_channel import HttpConnection
from vizd.web.parts import DaemonParts
from vizd.web.query import FROM, Query
from vizd.web.scheduling import ReadScheduler, Urgency
from vizd.web.site import Endpoint
from vizd.web.tcp_progress import INACTIVITY_TIMEOUT_S, acknowledged_bytes, socket_of

__all__ = [
    "ApiEndpoint",
    "PacedEndpoint",
    "PacedResponse",
    "SlicedEndpoint",
    "json_items",
    "with_fields",
    "write_slices",
]

CHECK_EVERY_S = 10.0


@implementer(IPushProducer)
class PacedResponse:
    """The body of one answer. Nothing is created while the socket is full, so memory does not grow with the answer."""

    def __init__(self, request: Request, read_scheduler: ReadScheduler, urgency: Urgency = Urgency.PAST) -> None:
        self._urgency = urgency
        self._request = request
        self._read_scheduler = read_scheduler
        self._resumed: Deferred[None] | None = None
        self._acknowledged_bytes: int | None = None
        self._stalled_s = 0.0
        self._check_loop = LoopingCall(self._check_progress)
        self._check_loop.clock = read_scheduler.reactor
        request.registerProducer(self, True)
        request.notifyFinish().addBoth(lambda _: self._stop_checks())

    def pauseProducing(self) -> None:
        """The socket is full."""
        if self._resumed is None:
            self._resumed = Deferred()
            self._acknowledged_bytes, self._stalled_s = self._read_acknowledged_bytes(), 0.0
            self._check_loop.start(CHECK_EVERY_S, now=False)

    def resumeProducing(self) -> None:
        """The socket accepts data again."""
        self._stop_checks()
        resumed, self._resumed = self._resumed, None
        if resumed is not None:
            resumed.callback(None)

    def stopProducing(self) -> None:
        """Do nothing: ``notifyFinish`` reports the end of the connection."""

    def _stop_checks(self) -> None:
        if self._check_loop.running:
            self._check_loop.stop()

    def _read_acknowledged_bytes(self) -> int | None:
        connection = socket_of(self._request.channel.transport)
        return None if connection is None else acknowledged_bytes(connection)

    def _check_progress(self) -> None:
        """Close the connection if the client has acknowledged nothing for ``INACTIVITY_TIMEOUT_S``.

        This is only called while the socket is full, which can take long on a slow connection.
        """
        before, self._acknowledged_bytes = self._acknowledged_bytes, self._read_acknowledged_bytes()
        self._stalled_s = self._stalled_s + CHECK_EVERY_S if self._acknowledged_bytes == before else 0.0
        if self._stalled_s >= INACTIVITY_TIMEOUT_S:
            self._stop_checks()
            cast(HttpConnection, self._request.channel).close_immediately()

    async def wait_until_ready(self) -> None:
        """Wait until the socket accepts data and the scheduler allows the next part."""
        if self._resumed is not None:
            await self._resumed
        await self._read_scheduler.schedule_read(self._urgency)

    def write(self, data: bytes) -> None:
        """Write the next part; an empty one is ignored."""
        if data:
            self._request.write(data)

    def finish(self, data: bytes = b"") -> None:
        """Write the last part and end the answer."""
        self.write(data)
        self._request.unregisterProducer()
        self._request.finish()


class ApiEndpoint(Endpoint):
    """An endpoint that declares its path, parameters and answer. ``routes`` lists them.

    :cvar is_compressed: its answers are compressed if the client accepts this.
    """

    operation: ClassVar[Operation]
    is_compressed: ClassVar[bool] = True

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts.admission)
        self.parts = parts

    def query(self, request: Request) -> Query:
        """Return the declared parameters of a request."""
        return Query(request.args or {}, self.operation.parameters)


class PacedEndpoint(ApiEndpoint):
    """An endpoint with long answers. They share the reactor with other readers of old data."""

    def start_response(
        self, request: Request, content_type: bytes = b"application/json", vary: bytes = b"Accept-Encoding"
    ) -> bool:
        """Set the headers. Return false for a HEAD request, which is then already answered."""
        request.setHeader(b"Content-Type", content_type)
        request.responseHeaders.addRawHeader(b"Vary", vary)
        if request.method == b"HEAD":
            request.finish()
            return False
        return True

    def run_response(self, request: Request, answering: Coroutine[Deferred[None], Any, None]) -> Deferred[None]:
        """Run ``answering`` until it ends or the client disconnects. The result then fires, always without an error."""
        running = ensureDeferred(answering)
        request.notifyFinish().addErrback(lambda _: running.cancel())
        return running.addErrback(self._on_error, request)

    def _on_error(self, failure: Failure, request: Request) -> None:
        """Close the connection: after the status 200 there is no other way to report an error."""
        if not failure.check(CancelledError):
            self.logger.failure("{path} failed during the answer", failure, path=request.path.decode("latin-1"))
            request.loseConnection()


async def write_slices(paced: PacedResponse, slices: Iterator[bytes]) -> None:
    """Write the whole body. Each slice is created in its own reactor iteration; slices may be empty."""
    await paced.wait_until_ready()
    for text in slices:
        paced.write(text)
        await paced.wait_until_ready()
    paced.finish()


def json_items(items: Iterable[Any], per_slice: int = 1) -> Iterator[bytes]:
    """Yield the items of a JSON array in slices, without the brackets. A slice should take less than 1 ms."""
    remaining, separator = iter(items), b""
    while some := list(islice(remaining, per_slice)):
        yield separator + msgspec.json.encode(some)[1:-1]
        separator = b","


def with_fields(fields: dict[str, Any], slices: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the slices of a JSON object that is not empty, with further fields at its beginning, if there are any."""
    if fields:
        yield msgspec.json.encode(fields)[:-1] + b"," + next(filter(None, slices))[1:]
    yield from slices


class SlicedEndpoint(PacedEndpoint):
    """An endpoint whose answer depends only on the query. ``STALE`` is added to it, and ``OUTSIDE`` if it has a time
    range.
    """

    def slices(self, query: Query) -> Iterator[bytes]:
        """Return the slices of the body, see ``write_slices``.

        :raises ValueError: a parameter is invalid; raised by the call itself, not by the iterator.
        """
        raise NotImplementedError

    def get(self, request: Request) -> int:
        query = self.query(request)
        slices = self.slices(query)
        further_fields = self.parts.stale_field()
        if FROM in self.operation.parameters:
            further_fields |= self.parts.outside_field(*query.range_ms())
        slices = with_fields(further_fields, slices)
        if self.start_response(request):
            paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
            self.run_response(request, write_slices(paced, slices))
        return NOT_DONE_YET

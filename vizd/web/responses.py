"""The base classes of the API's endpoints, and long answers that are written as fast as the client reads.

A long answer is made in slices: pieces of its body that are quick enough for one reactor iteration. Each base class
adds to the one before it:

- ``ApiEndpoint`` declares its operation, and reads the query.
- ``PacedEndpoint`` runs a coroutine that writes to a ``PacedResponse``.
- ``SlicedEndpoint`` only has to yield the slices of a JSON object.
"""

from collections.abc import Callable, Coroutine, Iterable, Iterator
from itertools import islice
from typing import Any, ClassVar, cast

import msgspec
from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.internet.interfaces import IPushProducer, IReactorTime
from twisted.internet.task import LoopingCall
from twisted.python.failure import Failure
from twisted.web.server import NOT_DONE_YET, Request
from zope.interface import implementer

from vizd.schema.openapi import Operation
from vizd.web.admission import Refused
from vizd.web.base_endpoint import Endpoint
from vizd.web.http_channel import HttpConnection
from vizd.web.parts import DaemonParts
from vizd.web.query import FROM, Query
from vizd.web.scheduling import ReadScheduler, Urgency
from vizd.web.tcp_progress import INACTIVITY_TIMEOUT_S, acknowledged_bytes, socket_of

__all__ = [
    "BUSY_RETRY_S",
    "ApiEndpoint",
    "PacedEndpoint",
    "PacedResponse",
    "SlicedEndpoint",
    "json_items",
    "last_fields",
    "with_fields",
    "write_slices",
]

CHECK_EVERY_S = 10.0
"""How often a full socket is checked for progress. A stuck client stays up to this much longer than the timeout."""
BUSY_RETRY_S = 1
"""The ``Retry-After`` of a request that is refused because too many of its kind are in progress."""

_Answering = Coroutine[Deferred[None], Any, None]


class _StallTimeout:
    """Closes the connection of a request if its client acknowledges nothing for ``INACTIVITY_TIMEOUT_S``.

    A full socket alone proves nothing: on a slow connection, it stays full for long although the client reads.
    """

    def __init__(self, request: Request, reactor: IReactorTime) -> None:
        self._request = request
        # The result of the last check, and for how long it has not changed.
        self._acknowledged_bytes: int | None = None
        self._stalled_s = 0.0
        self._check_loop = LoopingCall(self._check_progress)
        self._check_loop.clock = reactor

    def start(self) -> None:
        """Start the timeout from zero. It must not be running."""
        self._acknowledged_bytes = self._read_acknowledged_bytes()
        self._stalled_s = 0.0
        self._check_loop.start(CHECK_EVERY_S, now=False)

    def stop(self) -> None:
        """Stop the timeout if it is running."""
        if self._check_loop.running:
            self._check_loop.stop()

    def _read_acknowledged_bytes(self) -> int | None:
        connection = socket_of(self._request.channel.transport)
        if connection is None:
            return None
        return acknowledged_bytes(connection)

    def _check_progress(self) -> None:
        acknowledged = self._read_acknowledged_bytes()
        if acknowledged != self._acknowledged_bytes:
            self._acknowledged_bytes = acknowledged
            self._stalled_s = 0.0
            return
        self._stalled_s += CHECK_EVERY_S
        if self._stalled_s >= INACTIVITY_TIMEOUT_S:
            self.stop()
            # ``make_site`` makes every channel an ``HttpConnection``.
            cast(HttpConnection, self._request.channel).close_immediately()


@implementer(IPushProducer)
class PacedResponse:
    """The body of one answer. Nothing is created while the socket is full, so memory does not grow with the answer."""

    def __init__(self, request: Request, read_scheduler: ReadScheduler, urgency: Urgency = Urgency.PAST) -> None:
        """Register as the producer of ``request``, so that Twisted reports when its socket is full."""
        self._urgency = urgency
        self._request = request
        self._read_scheduler = read_scheduler
        # While the socket is full: fires when it accepts data again.
        self._resumed: Deferred[None] | None = None
        self._stall_timeout = _StallTimeout(request, read_scheduler.reactor)
        request.registerProducer(self, True)
        request.notifyFinish().addBoth(lambda _: self._stall_timeout.stop())

    def pauseProducing(self) -> None:
        """The socket is full."""
        if self._resumed is None:
            self._resumed = Deferred()
            self._stall_timeout.start()

    def resumeProducing(self) -> None:
        """The socket accepts data again."""
        self._stall_timeout.stop()
        resumed = self._resumed
        self._resumed = None
        if resumed is not None:
            resumed.callback(None)

    def stopProducing(self) -> None:
        """Do nothing: ``notifyFinish`` reports the end of the connection."""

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

    :cvar operation: that declaration.
    :cvar is_compressed: its answers are compressed if the client accepts this.
    """

    operation: ClassVar[Operation]
    is_compressed: ClassVar[bool] = True

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts.admission, self.operation.access)
        self.parts = parts

    def query(self, request: Request) -> Query:
        """Return the declared parameters of a request."""
        return Query(request.args or {}, self.operation.parameters)


class PacedEndpoint(ApiEndpoint):
    """An endpoint with long answers. They share the reactor with other readers of old data."""

    def start_response(
        self, request: Request, content_type: bytes = b"application/json", vary: bytes = b"Accept-Encoding"
    ) -> bool:
        """Set the headers, and return whether a body must follow. A HEAD request is finished here.

        :param vary: the request headers that the answer depends on.
        """
        request.setHeader(b"Content-Type", content_type)
        request.responseHeaders.addRawHeader(b"Vary", vary)
        if request.method == b"HEAD":
            request.finish()
            return False
        return True

    def run_response(self, request: Request, answering: _Answering) -> Deferred[None]:
        """Run ``answering`` until it ends or the client disconnects. The result then fires, always without an error."""
        running = ensureDeferred(answering)
        request.notifyFinish().addErrback(lambda _: running.cancel())
        return running.addErrback(self._on_error, request)

    def run_in_read_slot(self, request: Request, answer: Callable[[], _Answering]) -> None:
        """Run ``answer`` like ``run_response``, and meanwhile hold one of the slots for reading the log.

        :raises Refused: 503: all slots are taken.
        """
        slots = self.parts.read_slots
        if not slots.take_slot():
            raise Refused(503, "busy", f"{slots.MAX} histories are being read: try again", BUSY_RETRY_S)
        finished = self.run_response(request, answer())
        finished.addBoth(lambda _: slots.release_slot())

    def _on_error(self, failure: Failure, request: Request) -> None:
        """Log the error and close the connection: after the status 200, the client cannot be told in another way."""
        # A cancelled answer only means that the client has disconnected.
        if not failure.check(CancelledError):
            self.logger.failure("{path} failed during the answer", failure, path=request.path.decode("latin-1"))
            request.loseConnection()


async def write_slices(paced: PacedResponse, slices: Iterator[bytes]) -> None:
    """Write the whole body. Each slice is created in a turn of its own; an empty one only ends the turn."""
    await paced.wait_until_ready()
    for text in slices:
        paced.write(text)
        await paced.wait_until_ready()
    paced.finish()


def json_items(items: Iterable[Any], per_slice: int = 1) -> Iterator[bytes]:
    """Yield the items of a JSON array in slices, without the brackets.

    :param per_slice: the number of items in a slice. Choose it so that a slice takes less than 1 ms.
    """
    remaining = iter(items)
    separator = b""
    while next_items := list(islice(remaining, per_slice)):
        encoded_array = msgspec.json.encode(next_items)
        yield separator + encoded_array.removeprefix(b"[").removesuffix(b"]")
        separator = b","


def last_fields(fields: dict[str, Any]) -> bytes:
    """Return the end of a JSON object that has fields already: a comma, these fields, and the closing brace."""
    return b"," + msgspec.json.encode(fields).removeprefix(b"{")


def with_fields(fields: dict[str, Any], slices: Iterator[bytes]) -> Iterator[bytes]:
    """Yield ``slices``, which are those of a JSON object that is not empty, with ``fields`` inserted at its start."""
    if fields:
        first_slice = next(text for text in slices if text)
        new_start = msgspec.json.encode(fields).removesuffix(b"}")
        yield new_start + b"," + first_slice.removeprefix(b"{")
    yield from slices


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
        slices = with_fields(further_fields, slices)
        if self.start_response(request):
            paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
            self.run_response(request, write_slices(paced, slices))
        return NOT_DONE_YET

"""The base classes of the API's endpoints. Each adds to the one before it:

- ``ApiEndpoint`` declares its operation, and reads the query.
- ``PacedEndpoint`` runs a coroutine that writes a long answer to a ``PacedResponse``.
- ``SlicedEndpoint`` only has to yield the slices of a JSON object.
"""

from collections.abc import Coroutine, Iterator
from typing import Any, ClassVar

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.python.failure import Failure
from twisted.web.server import NOT_DONE_YET, Request

from vizd.schema.openapi import Operation
from vizd.web.admission import Refused
from vizd.web.base_endpoint import Endpoint
from vizd.web.parts import DaemonParts
from vizd.web.query import FROM, Query
from vizd.web.read_slots import ReadSlots
from vizd.web.responses import PacedResponse, with_fields, write_slices
from vizd.web.scheduling import Urgency

__all__ = ["BUSY_RETRY_S", "ApiEndpoint", "PacedEndpoint", "SlicedEndpoint"]

BUSY_RETRY_S = 1
"""The ``Retry-After`` of a request that is refused because too many of its kind are in progress."""

_Answering = Coroutine[Deferred[None], Any, None]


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

    def check_queue(self, slots: ReadSlots) -> None:
        """Check that another request may wait for ``slots``.

        :raises Refused: 503: too many are waiting.
        """
        refusal = slots.refusal()
        if refusal is not None:
            raise Refused(503, "busy", refusal, BUSY_RETRY_S)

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
        slices = with_fields(further_fields, slices)
        if self.start_response(request):
            paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
            self.run_response(request, write_slices(paced, slices))
        return NOT_DONE_YET

"""The base classes of the API's endpoints. ``sliced_endpoint`` has two more.

- ``ApiEndpoint`` declares its operation, and reads the query.
- ``PacedEndpoint`` also runs a coroutine that writes a long answer to a ``PacedResponse``.

Each endpoint declares whether it is costly. ``PacedEndpoint.start_response`` admits the requests of those that are.
"""

from collections.abc import Coroutine
from functools import partial
from typing import Any, ClassVar, cast

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.logger import Logger
from twisted.python.failure import Failure
from twisted.web.server import Request

from vizd.access.token_holders import REVOKED
from vizd.schema.openapi import Operation
from vizd.util.name_hints import name_hint
from vizd.web.admission import Refused
from vizd.web.base_endpoint import Endpoint
from vizd.web.http_channel import HttpConnection
from vizd.web.log_text import logged_names
from vizd.web.query import Query
from vizd.web.read_slots import ReadSlots
from vizd.web.stream_parts import StreamParts

__all__ = ["BUSY_RETRY_S", "ApiEndpoint", "PacedEndpoint"]

BUSY_RETRY_S = 1
"""The ``Retry-After`` of a request that is refused because too many of its kind are in progress."""

_logger = Logger("vizd.site")

_Answering = Coroutine[Deferred[None], Any, None]


class ApiEndpoint[Parts: StreamParts](Endpoint):
    """An endpoint that declares its path, parameters and answer. ``routes`` lists them.

    :cvar operation: that declaration.
    :cvar is_costly: a request can read the log, or need memory that grows with its time range. Such an endpoint is a
        ``PacedEndpoint``, and does that work in a slot of ``queue_of``. There is no default.
    :cvar is_compressed: its answers are compressed if the client accepts this.
    """

    operation: ClassVar[Operation]
    is_costly: ClassVar[bool]
    is_compressed: ClassVar[bool] = True

    def __init__(self, parts: Parts) -> None:
        super().__init__(parts.admission, self.operation.access)
        self.parts = parts
        query_names = self.operation.query_names
        self._query_parameters = [each for each in self.operation.parameters if each.name in query_names]
        if self.operation.method != "GET":
            self.methods = self.path_methods = (self.operation.method.encode(),)

    def query(self, request: Request) -> Query:
        """Return the declared parameters of a request."""
        return Query(request.args or {}, self._query_parameters, request.uri)

    def before_get(self, request: Request) -> None:
        """Refuse a query with a mistake. Log the parts that are ignored, because the answer does not show that."""
        query = self.query(request)
        known_names = self.operation.query_names
        is_strict = self.operation.path.startswith("/api/")
        # Monitors add their own parameters to the other paths without any, such as ``/metrics``.
        if is_strict or known_names:
            query.check_names(known_names, is_strict=is_strict)
        for name in logged_names(query.unknown_names):
            _logger.warn(
                "{path} ignores the parameter {name!r} of {client}: {hint}",
                path=self.operation.path,
                name=name,
                client=self.client_of(request).address,
                hint=name_hint(name, known_names) if known_names else "it has no parameters",
            )


class PacedEndpoint[Parts: StreamParts](ApiEndpoint[Parts]):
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
        """Run ``answering`` until it ends, the client disconnects, or its token is revoked.

        The result then fires, always without an error.
        """
        running = ensureDeferred(answering)
        request.notifyFinish().addErrback(lambda _: running.cancel())
        end = partial(self._end_revoked, request, running)
        reactor = self.parts.read_scheduler.reactor
        stop_watching = self._admission.watch_token(self.authorization_values(request), end, reactor)
        running.addErrback(self._on_error, request)
        return running.addCallback(lambda _: stop_watching())

    def _end_revoked(self, request: Request, running: Deferred[None]) -> None:
        running.cancel()
        if request.startedWriting:
            # After the status 200, only a broken connection tells the client that the answer is not complete.
            _logger.info("aborted an answer to {client}: {why}", client=self.client_of(request).address, why=REVOKED)
            cast(HttpConnection, request.channel).close_immediately()
            return
        request.unregisterProducer()
        self.finish_with_refusal(request, Refused(401, "UNAUTHENTICATED", REVOKED))

    def _on_error(self, failure: Failure, request: Request) -> None:
        """Log the error and close the connection: after the status 200, the client cannot be told in another way."""
        # A cancelled answer only means that the client has disconnected.
        if not failure.check(CancelledError):
            self.logger.failure("{path} failed during the answer", failure, path=request.path.decode("latin-1"))
            request.loseConnection()

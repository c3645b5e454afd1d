"""The Twisted site: it accepts HTTP connections, and its ``Root`` finds the ``Endpoint`` of each request."""

import re
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from typing import Any, cast

from twisted.internet.interfaces import IReactorTime
from twisted.logger import Logger
from twisted.web.http import Request as HTTPRequest
from twisted.web.resource import EncodingResourceWrapper, IResource, Resource
from twisted.web.server import GzipEncoderFactory, Request, Site

from vizd.web.admission import Admission, Refused
from vizd.web.base_endpoint import Endpoint
from vizd.web.connections import Connections
from vizd.web.http_channel import (
    REQUEST_TIMEOUT_S,
    REQUESTS_PER_ITERATION,
    SPARE_CONNECTIONS,
    BoundedRequest,
    HttpConnection,
)
from vizd.web.log_text import host_of
from vizd.web.request_headers import accepts_gzip
from vizd.web.scheduling import IterationLimit

__all__ = ["ByMethod", "HttpSite", "Root", "make_site", "with_gzip"]

_logger = Logger("vizd.site")

_HTTP2_PREFACE = b"PRI * HTTP/2"
_ONLY_HTTP2_ALPN = b"\x00\x10\x00\x05\x00\x03\x02h2"
"""The extension of a TLS handshake that offers only HTTP/2. Browsers and other HTTP clients also offer HTTP/1.1."""


class _NotFoundEndpoint(Endpoint):
    """Answers any method with 404, and lists the paths that exist."""

    methods = None

    def __init__(self, admission: Admission, paths: Collection[str]) -> None:
        """:param paths: is read for each answer, so it can still grow."""
        super().__init__(admission)
        self._paths = paths

    def get(self, request: Request) -> bytes:
        path = request.path[:80].decode("latin-1")
        known_paths = ", ".join(known for known in self._paths if not known.startswith("/static/"))
        raise Refused(404, "not_found", f"there is no {path}: see {known_paths}")


class _Gzip(GzipEncoderFactory):
    # The fastest level, because a page of a history is compressed in one reactor iteration.
    compressLevel = 1

    def encoderForRequest(self, request: Request) -> Any:
        """Return an encoder if the client accepts gzip. Twisted ignores the weights in ``Accept-Encoding``."""
        if not accepts_gzip(request.requestHeaders.getRawHeaders(b"Accept-Encoding", [])):
            return None
        # Twisted checks the header again, and would not understand ``*``.
        request.requestHeaders.setRawHeaders(b"Accept-Encoding", [b"gzip"])
        return super().encoderForRequest(request)


def with_gzip(resource: Resource) -> IResource:
    """Return ``resource`` with answers that are compressed if the client accepts it."""
    wrapped: IResource = EncodingResourceWrapper(resource, [_Gzip()])
    return wrapped


class ByMethod(Resource):
    """The endpoints of one path. The first one also refuses unknown methods, and answers OPTIONS."""

    def __init__(self, endpoints: Mapping[bytes, IResource]) -> None:
        super().__init__()
        self._endpoints = endpoints

    def endpoint_for(self, request: Request) -> IResource:
        """Return the endpoint that answers a request."""
        return self._endpoints.get(request.method) or next(iter(self._endpoints.values()))


class Root(Resource):
    """Finds endpoints by their whole path."""

    _PLACEHOLDER = re.compile(rb"\{\w+\}")

    def __init__(self, admission: Admission) -> None:
        super().__init__()
        self._paths: list[str] = []
        self._not_found = _NotFoundEndpoint(admission, self._paths)
        self._endpoints: dict[bytes, IResource] = {}
        self._patterns: list[tuple[re.Pattern[bytes], str, IResource]] = []

    def add_endpoint(self, path: str, endpoint: IResource) -> None:
        """Serve ``endpoint`` at exactly this path.

        :param path: ``{id}`` in it stands for any part between two slashes.
        """
        self._paths.append(path)
        if "{" in path:
            fixed_parts = self._PLACEHOLDER.split(path.encode())
            pattern = b"[^/]+".join(re.escape(part) for part in fixed_parts)
            self._patterns.append((re.compile(pattern), path, endpoint))
        else:
            self._endpoints[path.encode()] = endpoint

    def add_folder(self, prefix: str, endpoint: IResource) -> None:
        """Serve ``endpoint`` at all paths that start with ``prefix``."""
        pattern = re.escape(prefix.encode()) + b".*"
        self._patterns.append((re.compile(pattern, re.DOTALL), prefix, endpoint))

    def render_at(self, path: bytes, request: Request) -> None:
        """Answer a request that another site has received, as if it were for ``path`` of this one."""
        request.path = path
        endpoint = self.getChildWithDefault(b"", request)
        # Twisted sets up compression only for the resource that it has found itself.
        if isinstance(endpoint, EncodingResourceWrapper):
            request._encoder = endpoint.getEncoder(request)
        request.render(endpoint)

    def getChildWithDefault(self, path: bytes, request: Request) -> IResource:
        """Return the endpoint for the whole path and the method of the request."""
        # Without this, Twisted would look for children of the endpoint with the remaining segments.
        request.postpath = []
        found = self._find_by_path(request)
        return found.endpoint_for(request) if isinstance(found, ByMethod) else found

    def _find_by_path(self, request: Request) -> IResource:
        # Proxies that replace a prefix often double the first slash.
        path = b"/" + request.path.lstrip(b"/")
        if path in self._endpoints:
            cast(BoundedRequest, request).route = path.decode()
            return self._endpoints[path]
        for pattern, route, endpoint in self._patterns:
            if pattern.fullmatch(path):
                cast(BoundedRequest, request).route = route
                return endpoint
        return self._not_found


class HttpSite(Site):
    """The factory of HTTP connections. ``http_channel.SharedLimits`` describes the attributes that they use."""

    # Twisted need not log the start and the stop, because the daemon does.
    noisy = False
    displayTracebacks = False
    protocol = HttpConnection  # type: ignore[assignment]

    def __init__(
        self,
        root: Root,
        reactor: IReactorTime,
        refusals: Counter[str],
        max_connections: Callable[[], int],
        grpc_port: Callable[[], int] | None,
    ) -> None:
        super().__init__(root, requestFactory=BoundedRequest, timeout=REQUEST_TIMEOUT_S, reactor=reactor)
        self.refusals = refusals
        self._grpc_port = grpc_port
        self.connections = Connections(max_connections, refusals)
        self.request_limit = IterationLimit(REQUESTS_PER_ITERATION, reactor)

    def stopFactory(self) -> None:
        super().stopFactory()
        # If Redis has lost its data, the process continues with a new site. This one would answer from the old log.
        self.connections.close_all()

    def log(self, request: HTTPRequest) -> None:
        """Log a request that has been answered."""
        cast(BoundedRequest, request).log_outcome(request.code)

    def report_grpc_client(self, first_bytes: bytes, peer: Any) -> bool:
        is_grpc = first_bytes.startswith(_HTTP2_PREFACE) or _ONLY_HTTP2_ALPN in first_bytes
        if not is_grpc or self._grpc_port is None:
            return False
        self.refusals["grpc_port"] += 1
        _logger.warn(
            "{client} sends gRPC or HTTP/2 to the HTTP port: nodes must use the gRPC port, {grpc}",
            client=host_of(peer),
            grpc=self._grpc_port(),
        )
        return True

    def acceptableProtocols(self) -> list[bytes]:
        """Return the ALPN protocols. Twisted's default includes HTTP/2 if the package ``h2`` is installed."""
        return [b"http/1.1"]


def make_site(
    root: Root,
    reactor: IReactorTime,
    refusals: Counter[str] | None = None,
    max_connections: Callable[[], int] = lambda: SPARE_CONNECTIONS,
    grpc_port: Callable[[], int] | None = None,
) -> HttpSite:
    """Return the factory of HTTP connections.

    :param refusals: by reason; counts requests that are refused before they reach an endpoint.
    :param max_connections: returns the maximum number of connections that are not WebSockets.
    :param grpc_port: returns the port for nodes; ``None``: there is none.
    """
    if refusals is None:
        refusals = Counter()
    return HttpSite(root, reactor, refusals, max_connections, grpc_port)

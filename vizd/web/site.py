"""The Twisted site, and what all its endpoints have in common: access control, JSON errors, CORS and security headers.

``make_site`` returns the factory of connections. Its ``Root`` finds the ``Endpoint`` of a request, which checks the
request with the rules of ``admission`` before it answers.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Collection
from typing import Any, ClassVar

from twisted.internet.interfaces import IReactorTime
from twisted.logger import Logger
from twisted.web.http import Request as HTTPRequest
from twisted.web.resource import EncodingResourceWrapper, IResource, Resource
from twisted.web.server import NOT_DONE_YET, GzipEncoderFactory, Request, Site

from vizd.access.forwarded import Client, find_client
from vizd.schema.openapi import Access
from vizd.web.admission import Admission, Refused, is_loopback
from vizd.web.connections import Connections
from vizd.web.http_channel import (
    MAX_PARAMETERS,
    REQUEST_TIMEOUT_S,
    REQUESTS_PER_ITERATION,
    SPARE_CONNECTIONS,
    BoundedRequest,
    HttpConnection,
    set_common_headers,
)
from vizd.web.query import InvalidParameter
from vizd.web.request_headers import accepts_gzip, header, headers
from vizd.web.scheduling import IterationLimit

__all__ = ["Endpoint", "Root", "internal_error", "make_site", "peer_address", "send_body", "send_json", "with_gzip"]

_METHODS = b"GET, HEAD, OPTIONS"
TOKEN_HEADER = "vizd-token"  # noqa: S105 -- a name, no token
"""Carries the token if a proxy needs ``Authorization`` for its own passwords."""
_PASSWORD_SCHEMES = ("basic ", "digest ", "negotiate ", "ntlm ")
"""An ``Authorization`` header that starts with one of these is meant for a proxy."""
_HSTS = b"max-age=86400"
"""How long a browser insists on TLS. Only a day, because this applies to all ports of a host, also those without it."""
_PREFLIGHT_MAX_AGE_S = 600
"""How long a browser reuses the answer to a preflight request. By default, it would ask again after 5 s."""

_logger = Logger("vizd.site")
"""For refusals, which are the same for all endpoints."""


def internal_error() -> Refused:
    """Return the refusal for an unexpected exception. Its details are only logged."""
    return Refused(500, "internal", "error in the daemon: its log has the details")


def send_json(request: Request, status: int, value: Any) -> bytes:
    """Set status and headers of a JSON answer, and return its body."""
    request.setResponseCode(status)
    return send_body(request, b"application/json", json.dumps(value, ensure_ascii=False).encode())


def send_body(request: Request, content_type: bytes, body: bytes) -> bytes:
    """Set the headers of an answer, and return its body; for HEAD an empty one."""
    request.setHeader(b"Content-Type", content_type)
    request.setHeader(b"Content-Length", b"%d" % len(body))
    if request.method == b"HEAD":
        return b""
    return body


def peer_address(request: Request) -> str:
    """Return the IP address that ``request`` comes from: that of its client, or of the nearest proxy."""
    # The address of a Unix socket has no host.
    return str(getattr(request.getClientAddress(), "host", ""))


def _is_password(authorization: str) -> bool:
    return authorization.lower().startswith(_PASSWORD_SCHEMES)


def _is_browser_with_password(request: Request) -> bool:
    is_browser = any(agent.startswith("Mozilla/") for agent in headers(request, "user-agent"))
    has_password = any(_is_password(value) for value in headers(request, "authorization"))
    return is_browser and has_password


class Endpoint(Resource):
    """A resource that answers GET, HEAD and OPTIONS. A subclass implements ``get``.

    :cvar methods: the methods that ``get`` answers; ``None``: all.
    :cvar log_source: the ``source`` of its log lines.
    """

    methods: ClassVar[frozenset[bytes] | None] = frozenset([b"GET", b"HEAD"])
    log_source: ClassVar[str] = "site"

    def __init__(self, admission: Admission, access: Access = Access.PROTECTED) -> None:
        """
        :param admission: the access rules of the daemon.
        :param access: which of them apply to this endpoint.
        """
        super().__init__()
        self._admission = admission
        self._access = access

    @property
    def logger(self) -> Logger:
        """The logger for errors of this endpoint."""
        return Logger(f"vizd.{self.log_source}")

    def get(self, request: Request) -> bytes | int:
        """Answer a GET or HEAD request with a body or ``NOT_DONE_YET``.

        :raises Refused: the request is refused.
        :raises InvalidParameter: a parameter is invalid.
        """
        raise NotImplementedError

    def client_of(self, request: Request) -> Client:
        """Return the client of the request: its peer, or the client that trusted proxies have reported."""
        return find_client(self._admission.trusted_proxies, peer_address(request), lambda name: headers(request, name))

    def authorization_values(self, request: Request) -> list[str]:
        """Return the tokens of the request, each as the value of an ``Authorization`` header.

        If a proxy asks for a name and a password, the browser sends them in ``Authorization``. They are ignored, and
        the token is then in ``TOKEN_HEADER``.
        """
        values = [value for value in headers(request, "authorization") if not _is_password(value)]
        values += [f"Bearer {token}" for token in headers(request, TOKEN_HEADER)]
        return values

    def render(self, request: Request) -> bytes | int:
        """Answer any request, with a JSON error if it fails."""
        set_common_headers(request)
        try:
            return self._check_and_answer(request)
        except Refused as why:
            return self.send_refusal(request, why)
        except InvalidParameter as why:
            return self.send_refusal(request, Refused(400, "parameter", str(why)))
        except Exception as error:
            # Without the query, which may contain a token.
            self.logger.failure("{method} {path} failed", method=request.method, path=request.path)
            # This is a fault of the daemon too, but the likely cause is a value that no check has refused.
            if isinstance(error, ValueError):
                return self.send_refusal(request, Refused(400, "parameter", str(error)))
            return self.send_refusal(request, internal_error())

    def _check_and_answer(self, request: Request) -> bytes | int:
        if self._access is not Access.UNCHECKED:
            self._check_request(request)
        # A CORS preflight request has no token.
        if request.method == b"OPTIONS":
            return self._answer_preflight(request)
        if self._access is Access.PROTECTED:
            self._admission.check_token(self.authorization_values(request), self.client_of(request).address)
        if self.methods is not None and request.method not in self.methods:
            request.setHeader(b"Allow", _METHODS)
            method = request.method[:20].decode("latin-1")
            raise Refused(405, "method", f"{method} is not supported: use GET")
        return self.get(request)

    def _check_request(self, request: Request) -> None:
        hosts = headers(request, "host")
        if len(hosts) != 1:
            raise Refused(400, "host", f"the request has {len(hosts)} Host headers: send one, as RFC 9112 requires")
        host = hosts[0]
        self._admission.check_host(host)
        # Before the remaining checks, so that a page of an allowed origin can show their refusals.
        self._check_origin(request, host)
        if request.isSecure() and not is_loopback(host):
            request.setHeader(b"Strict-Transport-Security", _HSTS)
        if self._access is Access.PROTECTED:
            self._admission.check_rate(self.client_of(request).address)
        if getattr(request, "has_too_many_parameters", False):
            raise Refused(400, "parameter", f"over {MAX_PARAMETERS} parameters: use fewer")

    def _check_origin(self, request: Request, host: str) -> None:
        """Check the Origin header, and set the CORS headers that let a page of an allowed origin read the answer."""
        origin = header(request, "origin")
        request.setHeader(b"Vary", b"Origin")
        try:
            self._admission.check_origin(origin, host, peer_address(request))
        except Refused:
            # A public answer is sent all the same, but without the CORS headers.
            if self._access is Access.PUBLIC:
                return
            raise
        if origin is not None:
            request.setHeader(b"Access-Control-Allow-Origin", origin.encode("latin-1"))
            request.setHeader(b"Access-Control-Expose-Headers", b"retry-after")

    def _answer_preflight(self, request: Request) -> int:
        request.setResponseCode(204)
        request.setHeader(b"Allow", _METHODS)
        request.setHeader(b"Access-Control-Allow-Methods", _METHODS)
        request.setHeader(b"Access-Control-Allow-Headers", b"authorization, accept")
        request.setHeader(b"Access-Control-Max-Age", b"%d" % _PREFLIGHT_MAX_AGE_S)
        # A body, even an empty one, would add a Content-Length, which a 204 must not have.
        request.finish()
        return NOT_DONE_YET

    def finish_with_refusal(self, request: Request, why: Refused) -> None:
        """Refuse a request after ``get`` has returned ``NOT_DONE_YET``. Nothing may have been written."""
        request.write(self.send_refusal(request, why))
        request.finish()

    def send_refusal(self, request: Request, why: Refused) -> bytes:
        """Count a refusal, set the status and the headers of its answer, and return the body."""
        self._admission.refusals[why.code] += 1
        # A browser hides these answers from the page, so the log is the only place where a user finds the reason.
        if why.code in ("host", "origin"):
            client = self.client_of(request).address
            _logger.warn("refused a request from {client}: {text}", client=client, text=why.text)

        status = why.status
        # After a 401, the browser would forget the password, which the proxy has accepted.
        if status == 401 and _is_browser_with_password(request):
            status = 403
        if status == 401:
            request.setHeader(b"WWW-Authenticate", b"Bearer")
        # A client that sends too much also loses its connection, with the requests that are queued on it.
        if status == 429:
            request.setHeader(b"Connection", b"close")
            request.channel.persistent = False
        if why.retry_after_s is not None:
            request.setHeader(b"Retry-After", b"%d" % why.retry_after_s)
        # An error is not the requested file.
        request.responseHeaders.removeHeader(b"Content-Disposition")
        return send_json(request, status, {"error": {"code": why.code, "message": why.text}})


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


class Root(Resource):
    """Finds endpoints by their whole path."""

    _PLACEHOLDER = re.compile(rb"\{\w+\}")

    def __init__(self, admission: Admission) -> None:
        super().__init__()
        self._paths: list[str] = []
        self._not_found = _NotFoundEndpoint(admission, self._paths)
        self._endpoints: dict[bytes, IResource] = {}
        self._patterns: list[tuple[re.Pattern[bytes], IResource]] = []

    def add_endpoint(self, path: str, endpoint: IResource) -> None:
        """Serve ``endpoint`` at exactly this path.

        :param path: ``{id}`` in it stands for any part between two slashes.
        """
        self._paths.append(path)
        if "{" in path:
            fixed_parts = self._PLACEHOLDER.split(path.encode())
            pattern = b"[^/]+".join(re.escape(part) for part in fixed_parts)
            self._patterns.append((re.compile(pattern), endpoint))
        else:
            self._endpoints[path.encode()] = endpoint

    def add_folder(self, prefix: str, endpoint: IResource) -> None:
        """Serve ``endpoint`` at all paths that start with ``prefix``."""
        pattern = re.escape(prefix.encode()) + b".*"
        self._patterns.append((re.compile(pattern, re.DOTALL), endpoint))

    def getChildWithDefault(self, path: bytes, request: Request) -> IResource:
        """Return the endpoint at the whole path of the request."""
        # Without this, Twisted would look for children of the endpoint with the remaining segments.
        request.postpath = []
        # Proxies that replace a prefix often double the first slash.
        path = b"/" + request.path.lstrip(b"/")
        if path in self._endpoints:
            return self._endpoints[path]
        for pattern, endpoint in self._patterns:
            if pattern.fullmatch(path):
                return endpoint
        return self._not_found


class _Site(Site):
    """The factory of HTTP connections, with what they share.

    :ivar connections: the open HTTP connections.
    :ivar request_limit: limits the requests in a reactor iteration.
    :ivar refusals: the number of refused requests, by reason.
    """

    # Twisted need not log the start and the stop, because the daemon does.
    noisy = False
    connections: Connections
    request_limit: IterationLimit
    refusals: Counter[str]

    def log(self, request: HTTPRequest) -> None:
        """Do nothing: health checks and polling clients would fill the log. Refusals are counted."""

    def acceptableProtocols(self) -> list[bytes]:
        """Return the ALPN protocols. Twisted's default includes HTTP/2 if the package ``h2`` is installed."""
        return [b"http/1.1"]


def make_site(
    root: Root,
    reactor: IReactorTime,
    refusals: Counter[str] | None = None,
    max_connections: Callable[[], int] = lambda: SPARE_CONNECTIONS,
) -> Site:
    """Return the factory of HTTP connections.

    :param refusals: by reason; counts requests that are refused before they reach an endpoint.
    :param max_connections: returns the maximum number of connections that are not WebSockets.
    """
    site = _Site(root, requestFactory=BoundedRequest, timeout=REQUEST_TIMEOUT_S, reactor=reactor)
    site.protocol = HttpConnection  # type: ignore[assignment]
    site.displayTracebacks = False
    site.refusals = Counter() if refusals is None else refusals
    site.connections = Connections(max_connections, site.refusals)
    site.request_limit = IterationLimit(REQUESTS_PER_ITERATION, reactor)
    return site

"""What all endpoints have in common: access control, JSON errors, CORS and security headers.

An ``Endpoint`` checks each request with the rules of ``admission`` before it answers.
"""

import json
import re
from collections.abc import Sequence
from http import HTTPStatus
from typing import Any, ClassVar

from twisted.logger import Logger, LogLevel
from twisted.web.resource import Resource
from twisted.web.server import NOT_DONE_YET, Request

from vizd.access.forwarded import Client, find_client
from vizd.schema.openapi import Access
from vizd.util.debug_lines import DEBUG_FILTER
from vizd.web.admission import Admission, Refused, is_loopback
from vizd.web.http_channel import set_common_headers
from vizd.web.log_text import host_of, without_quoted
from vizd.web.query import InvalidParameter
from vizd.web.request_headers import header, headers, is_websocket, list_header

__all__ = ["READ_METHODS", "Endpoint", "internal_error", "peer_address", "send_body", "send_json", "uses_tls"]

READ_METHODS = (b"GET", b"HEAD")
TOKEN_HEADER = "vizd-token"  # noqa: S105 -- a name, no token
"""Carries the token if a proxy needs ``Authorization`` for its own passwords."""
_PASSWORD_SCHEMES = ("basic ", "digest ", "negotiate ", "ntlm ")
"""An ``Authorization`` header that starts with one of these is meant for a proxy."""
_HSTS = b"max-age=86400"
"""How long a browser insists on TLS. Only a day, because this applies to all ports of a host, also those without it."""
_PREFLIGHT_MAX_AGE_S = 600
"""How long a browser reuses the answer to a preflight request. By default, it would ask again after 5 s."""
_HEADER_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)

_logger = Logger("vizd.site", observer=DEBUG_FILTER)
"""For refusals, which are the same for all endpoints."""


def internal_error() -> Refused:
    """Return the refusal for an unexpected exception. Its details are only logged."""
    return Refused(500, "internal", "error in the daemon: its log has the details")


def send_json(request: Request, status: int, value: Any) -> bytes:
    """Set status and headers of a JSON answer, and return its body."""
    # Twisted lacks the names of newer statuses, such as 429.
    request.setResponseCode(status, HTTPStatus(status).phrase.encode())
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
    return host_of(request.getClientAddress())


def uses_tls(request: Request, client: Client) -> bool:
    """Return whether the client has connected with TLS. A proxy may have terminated it."""
    if client.scheme is None:
        return bool(request.isSecure())
    return client.scheme == "https"


def _is_password(authorization: str) -> bool:
    return authorization.lower().startswith(_PASSWORD_SCHEMES)


def _is_browser_with_password(request: Request) -> bool:
    is_browser = any(agent.startswith("Mozilla/") for agent in headers(request, "user-agent"))
    has_password = any(_is_password(value) for value in headers(request, "authorization"))
    return is_browser and has_password


class Endpoint(Resource):
    """A resource that answers its ``methods``, and OPTIONS. A subclass implements ``get``.

    :ivar methods: the methods that ``get`` answers; ``None``: all.
    :ivar path_methods: these, and the methods of the other endpoints at its path.
    :cvar log_source: the ``source`` of its log lines.
    """

    methods: Sequence[bytes] | None = READ_METHODS
    path_methods: Sequence[bytes] = READ_METHODS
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

    def before_get(self, request: Request) -> None:
        """Do nothing. This is called once for each request that has passed the access rules."""

    def get(self, request: Request) -> bytes | int:
        """Answer a request with a body or ``NOT_DONE_YET``.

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
        if self._access is Access.UNCHECKED:
            self._check_origin(request, header(request, "host"))
        else:
            self._check_request(request)
        # A CORS preflight request has no token.
        if request.method == b"OPTIONS":
            return self._answer_preflight(request)
        if self._access is Access.PROTECTED:
            self._admission.check_token(self.authorization_values(request), self.client_of(request).address)
        if self.methods is not None and request.method not in self.methods:
            request.setHeader(b"Allow", self._allow_header)
            method = request.method[:20].decode("latin-1")
            supported = " or ".join(each.decode() for each in self.path_methods if each != b"HEAD")
            raise Refused(405, "method", f"{method} is not supported: use {supported}")
        self.before_get(request)
        return self.get(request)

    @property
    def _allow_header(self) -> bytes:
        return b", ".join([*self.path_methods, b"OPTIONS"])

    def _check_request(self, request: Request) -> None:
        hosts = headers(request, "host")
        host = hosts[0] if hosts else None
        if len(hosts) == 1:
            self._admission.check_host(host)
        # HTTP/1.0 needs none. That does not help DNS rebinding, because a browser always sends one.
        elif hosts or request.clientproto != b"HTTP/1.0":
            raise Refused(400, "host", f"the request has {len(hosts)} Host headers: send one, as RFC 9112 requires")
        # Before the remaining checks, so that a page of an allowed origin can show their refusals.
        self._check_origin(request, host)
        if request.isSecure() and not is_loopback(host):
            request.setHeader(b"Strict-Transport-Security", _HSTS)
        if self._access is Access.PROTECTED:
            self._admission.check_rate(self.client_of(request).address)
        # A page can read this refusal only if its preflight request has passed.
        problem = getattr(request, "target_problem", None)
        if problem is not None and request.method != b"OPTIONS":
            raise Refused(400, "parameter", problem)

    def _check_origin(self, request: Request, host: str | None) -> None:
        """Check the Origin header, and set the CORS headers that let a page of an allowed origin read the answer."""
        origin = header(request, "origin")
        request.setHeader(b"Vary", b"Origin")
        try:
            self._admission.check_origin(origin, host, peer_address(request))
        except Refused:
            # An answer that needs no token is sent all the same, but without the CORS headers.
            if self._access is not Access.PROTECTED:
                return
            raise
        if origin is not None:
            request.setHeader(b"Access-Control-Allow-Origin", origin.encode("latin-1"))
            request.setHeader(b"Access-Control-Expose-Headers", b"retry-after, content-disposition, vizd-pending-from")
            # A sign-in proxy needs the user's cookies. Only a site that the operator has named may use them.
            if self._admission.lists_origin(origin):
                request.setHeader(b"Access-Control-Allow-Credentials", b"true")

    def _answer_preflight(self, request: Request) -> int:
        request.setResponseCode(204)
        request.setHeader(b"Allow", self._allow_header)
        request.setHeader(b"Access-Control-Allow-Methods", self._allow_header)
        # Any header is allowed. A browser reads this only if ``_check_origin`` has allowed the page.
        requested = filter(_HEADER_NAME.fullmatch, list_header(request, "access-control-request-headers"))
        allowed = dict.fromkeys(["authorization", "accept", *requested])
        request.setHeader(b"Access-Control-Allow-Headers", ", ".join(allowed).encode())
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
        self._log_refusal(request, why)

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

    def _log_refusal(self, request: Request, why: Refused) -> None:
        is_about_header = why.code in ("host", "origin")
        if is_about_header:
            # The operator needs the name to allow it.
            text = why.text
        elif why.code == "not_found":
            text = "the WebSocket is at /ws/events" if is_websocket(request) else "there is no such path or incident"
        else:
            text = without_quoted(why.text)
        # A browser hides these answers from the page, so the log is the only place where a user finds the reason.
        is_hidden = is_about_header or is_websocket(request)
        # At a shutdown, each dashboard tries again, and nothing is wrong.
        level = LogLevel.warn if is_hidden and why.code != "draining" else LogLevel.debug
        client = self.client_of(request).address
        _logger.emit(level, "refused a request from {client}: {text}", client=client, text=text, about=why.code)

"""``DaemonError``, and the functions that make one from an HTTP refusal or from a failure of TLS or of a socket.

The text of each error is one line for the user. Where the remedy is known, the text names it.
"""

import json
import os
import re
import ssl
from http import HTTPStatus

from vizd.util.strict_tls import STRICT_ADVICE, STRICT_CODES

__all__ = [
    "GRPC_PORT_ADVICE",
    "VERSION_ADVICE",
    "DaemonError",
    "failed_redirect_error",
    "from_refusal",
    "grpc_reason",
    "other_server_error",
    "removed_query_error",
    "shown_target",
    "system_error_text",
    "find_tls_error",
    "tls_error",
]

GRPC_PORT_ADVICE = "if this is the daemon's gRPC port, use its HTTP port, by default 9090"
VERSION_ADVICE = "is this norikv-vizd, and at least as new as this client?"
"""For an answer that has another shape than the expected one."""
_DEFAULT_REASONS = {
    401: "the token is missing or invalid",
    403: "the daemon does not allow this host name or origin",
    404: "is this norikv-vizd?",
}
"""By HTTP status, for a refusal that gives no reason."""
_RETRYABLE_STATUSES = {429, 500, 502, 503, 504}
"""Too many requests, and the errors of a daemon or a proxy that is busy, starting or stopping."""
_REDIRECT_STATUSES = {300, 301, 302, 303, 307, 308}
_FINAL_ADDRESS_ADVICE = "use the daemon's final address"
_REDIRECT_ADVICE = f"this is a redirect, which the client does not follow: {_FINAL_ADDRESS_ADVICE}"
_ENDPOINT = re.compile(r"/(api/.+|health|ws/events)$")
_USER_OR_QUERY = re.compile(r"(?<=//)[^/]*@|[?#].*")
_MAX_REASON_LENGTH = 300
"""The server may be another program than norikv-vizd, and its text must not fill the terminal."""

# OpenSSL's codes for invalid certificates, ``X509_V_ERR_...``.
_UNKNOWN_ISSUER_CODES = range(18, 22)
"""The certificate is self-signed, or its authority is not trusted."""

_UNKNOWN_ISSUER_ADVICE = "pass the PEM file of the authority that signed it as ca"
_NO_TLS_TEXTS = ("wrong version number", "packet length too long", "record layer failure")
"""OpenSSL's errors when the first bytes of a server are not TLS."""
_HTTP_PORT_TEXTS = ("http1.x server", "Expected SETTINGS frame", "missing selected ALPN")
"""gRPC's errors when a server does not speak HTTP/2."""


class DaemonError(Exception):
    """A request has failed: it could not be sent, or its answer is missing, a refusal, or not understood.

    :ivar status: the HTTP status, if there is one.
    :ivar code: the error code of the daemon, if there is one.
    :ivar retryable: whether a later attempt can succeed without any change.
    :ivar retry_after_s: how long to wait before the next attempt, in seconds; 0 if the daemon did not send it.
    """

    def __init__(
        self,
        text: str,
        *,
        status: int | None = None,
        code: str | None = None,
        retryable: bool = False,
        retry_after_s: float = 0.0,
    ) -> None:
        """:param text: one line for the user."""
        super().__init__(text)
        self.status = status
        self.code = code
        self.retryable = retryable
        self.retry_after_s = retry_after_s

    @property
    def is_refusal(self) -> bool:
        """Whether a server has answered with a status that a later attempt would get too."""
        return self.status is not None and not self.retryable


def from_refusal(
    where: str, status: int, body: bytes, retry_after: str | None = None, location: str = ""
) -> DaemonError:
    """Return the error for an HTTP answer with an unexpected status.

    :param where: the URL of the request.
    :param retry_after: the ``Retry-After`` header, or several of them with commas between them.
    :param location: the ``Location`` header.
    """
    code, reason = _parse_refusal(body)
    if status in _REDIRECT_STATUSES:
        reason = _redirect_reason(where, location)
    elif not reason:
        reason = _DEFAULT_REASONS.get(status, "no reason given")
    return DaemonError(
        f"{where} refused the request with status {status}: {_one_line(reason)}",
        status=status,
        code=code,
        retryable=status in _RETRYABLE_STATUSES,
        retry_after_s=_longest_wait_s(retry_after or ""),
    )


def _longest_wait_s(retry_after: str) -> float:
    """Return the largest number in ``Retry-After``; 0 if it has none. A proxy may add its own to the daemon's."""
    values = [value.strip() for value in retry_after.split(",")]
    # A value can also be a date, which the daemon never sends.
    return max((float(value) for value in values if value.isdecimal()), default=0.0)


def failed_redirect_error(where: str, status: int, location: str, reason: str) -> DaemonError:
    """Return the error for a followed redirect that has led to no daemon. It never advises the target.

    :param where: the URL of the first request.
    :param status: that of the redirect.
    :param location: the URL to which it has led.
    :param reason: why the attempt has ended, such as ``status 404``.
    """
    outcome = f"the client got no WebSocket ({_one_line(reason)})"
    text = f"{where} redirects to {shown_target(location)}, and {outcome}: {_FINAL_ADDRESS_ADVICE}"
    return DaemonError(text, status=status)


def removed_query_error(where: str, status: int | None, names: list[str]) -> DaemonError:
    """Return the error for a server that accepts the client only without its filter or position.

    :param status: that of the redirect.
    :param names: the removed parameters that the client needs.
    """
    problem = f"{where} removes the query by a redirect, but the client needs it (for {', '.join(names)})"
    return DaemonError(f"{problem}: let the server keep the query, or connect to the daemon directly", status=status)


def other_server_error(where: str, failure: DaemonError, *, has_token: bool) -> DaemonError:
    """Return the ``failure`` of a server to which ``where`` has redirected, with a text that says so.

    :param has_token: whether the client has a token, which that server has not received.
    """
    text = f"{where} redirects to another server: {failure}"
    if has_token and failure.status == HTTPStatus.UNAUTHORIZED:
        text += f"; the client drops the token at such a redirect: {_FINAL_ADDRESS_ADVICE}"
    return DaemonError(
        text,
        status=failure.status,
        code=failure.code,
        retryable=failure.retryable,
        retry_after_s=failure.retry_after_s,
    )


def _redirect_reason(where: str, location: str) -> str:
    """Return the advice for a redirect. It names an address only for the same endpoint with TLS, not for a login."""
    target = shown_target(location)
    endpoint = _ENDPOINT.search(where)
    is_loop = target == shown_target(where)
    if endpoint and target.startswith("https://") and target.endswith(endpoint[0]) and not is_loop:
        return f"{_REDIRECT_ADVICE}, {target.removesuffix(endpoint[0])}"
    if target:
        return f"{_REDIRECT_ADVICE} (the redirect leads to {target})"
    return _REDIRECT_ADVICE


def shown_target(location: str) -> str:
    """Return a URL for an error text: without the parts that can have a secret, and with ``https`` for ``wss``."""
    without_secrets = _USER_OR_QUERY.sub("", location)
    return _one_line(without_secrets.replace("wss://", "https://"))


def grpc_reason(details: str | None) -> str:
    """Return the details of a failed gRPC call, with the remedy if they show that an HTTP port has answered."""
    details = details or ""
    if any(symptom in details for symptom in _HTTP_PORT_TEXTS):
        return f"this is an HTTP port: use the daemon's gRPC port, by default 9091 ({details})"
    return details


def _parse_refusal(body: bytes) -> tuple[str | None, str | None]:
    """Return the code and the message of the daemon. Both are ``None`` if another program has answered."""
    try:
        refusal = json.loads(body)["error"]
        return str(refusal["code"]), str(refusal["message"])
    except ValueError, KeyError, TypeError, RecursionError:
        return None, None


def _one_line(text: str) -> str:
    """Return ``text`` as one printable line, cut after ``_MAX_REASON_LENGTH`` characters."""
    line = "".join(map(_printable_or_space, text))
    if len(line) > _MAX_REASON_LENGTH:
        return line[:_MAX_REASON_LENGTH] + "..."
    return line


def _printable_or_space(character: str) -> str:
    return character if character.isprintable() else " "


def system_error_text(error: OSError) -> str:
    """Return the system's text for ``error``, such as ``Connection refused``."""
    # asyncio replaces this text with "Connect call failed".
    if isinstance(error, ConnectionError) and error.errno:
        return os.strerror(error.errno)
    return error.strerror or str(error) or type(error).__name__


def find_tls_error(error: BaseException) -> ssl.SSLError | None:
    """Return the TLS error that has caused ``error``; ``None`` if it has another cause."""
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, ssl.SSLError):
        cause = cause.__cause__ or cause.__context__
    return cause


def tls_error(url: str, error: ssl.SSLError) -> DaemonError:
    """Return the error for a failed TLS handshake. A retry does not help with a wrong certificate or a plain server."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return DaemonError(f"{url}: {_certificate_error_text(error)}")
    text = system_error_text(error)
    if any(symptom in text.lower() for symptom in _NO_TLS_TEXTS):
        return DaemonError(f"{url}: the server does not use TLS on this port: use http:// ({text})")
    return DaemonError(f"no daemon at {url}: {text}", retryable=True)


def _certificate_error_text(error: ssl.SSLCertVerificationError) -> str:
    """Return why a certificate was refused, and what to do about it if that is known."""
    code = getattr(error, "verify_code", 0)
    # With Twisted, pyOpenSSL does not tell why it has refused a certificate. So the text names both usual causes.
    if not code:
        return f"{system_error_text(error)}; if the certificate has not expired, {_UNKNOWN_ISSUER_ADVICE}"
    reason = f"certificate verify failed: {error.verify_message}"
    if code in _UNKNOWN_ISSUER_CODES:
        return f"{reason}; {_UNKNOWN_ISSUER_ADVICE}"
    if code in STRICT_CODES:
        return f"{reason}; {STRICT_ADVICE}"
    return reason

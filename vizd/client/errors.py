"""Errors between a client and a daemon. Each has a text of one line for the user."""

import json
import os
import ssl

__all__ = ["DaemonError", "from_refusal", "system_error_text", "find_tls_error", "tls_error"]

_DEFAULT_MESSAGES = {
    401: "the token is missing or invalid",
    403: "the daemon does not allow this host name or origin",
    404: "is this norikv-vizd?",
}
_TEMPORARY_STATUSES = {429, 500, 502, 503, 504}
_MAX_TEXT_LENGTH = 300


class DaemonError(Exception):
    """The daemon could not be reached, or refused a request. The text is one line with the address and the reason.

    :ivar status: the HTTP status, if there is one.
    :ivar code: the error code of the daemon, if there is one.
    :ivar may_pass: whether a later attempt can succeed without any change.
    :ivar retry_after_s: how long to wait before the next attempt, in seconds; 0 if the daemon did not send it.
    """

    def __init__(
        self,
        text: str,
        *,
        status: int | None = None,
        code: str | None = None,
        may_pass: bool = False,
        retry_after_s: float = 0.0,
    ) -> None:
        super().__init__(text)
        self.status = status
        self.code = code
        self.may_pass = may_pass
        self.retry_after_s = retry_after_s


def from_refusal(where: str, status: int, body: bytes, retry_after: str | None = None) -> DaemonError:
    """Return the error for an HTTP answer with an unexpected status.

    :param where: the URL of the request.
    :param retry_after: the ``Retry-After`` header.
    """
    code = message = None
    try:
        refusal = json.loads(body)["error"]
        code, message = str(refusal["code"]), str(refusal["message"])
    except (ValueError, KeyError, TypeError):
        pass
    text = message or _DEFAULT_MESSAGES.get(status) or "no reason given"
    return DaemonError(
        f"{where} refused the request with status {status}: {_one_line(text)}",
        status=status,
        code=code,
        may_pass=status in _TEMPORARY_STATUSES,
        retry_after_s=float(retry_after) if retry_after and retry_after.isdecimal() else 0.0,
    )


def system_error_text(error: OSError) -> str:
    """Return the system's text for ``error``. For a refused connection, the text of asyncio has less information."""
    if isinstance(error, ConnectionError) and error.errno:
        return os.strerror(error.errno)
    return error.strerror or str(error)


def _one_line(text: str) -> str:
    """Return ``text`` as one printable line of limited length. The server may not be norikv-vizd."""
    shown = "".join(each if each.isprintable() else " " for each in text)
    return shown if len(shown) <= _MAX_TEXT_LENGTH else shown[:_MAX_TEXT_LENGTH] + "..."


_UNKNOWN_ISSUER_CODES = range(18, 22)
_STRICT_CODES = range(79, 94)
"""OpenSSL's codes (``X509_V_ERR_...``) for certificates that do not conform to RFC 5280. Python 3.13 and newer check
this, earlier versions do not."""
_UNKNOWN_ISSUER_ADVICE = "pass the PEM file of the authority that signed it as ca"
_STRICT_ADVICE = (
    "Python 3.13 and newer require extensions that this certificate or its authority does not have. Create both again: "
    "the authority with basicConstraints=critical,CA:TRUE, keyUsage=critical,keyCertSign,cRLSign and "
    "subjectKeyIdentifier=hash, and the certificate with authorityKeyIdentifier=keyid "
    "(docs/howto/securing.md has the commands)"
)
_NO_TLS_TEXTS = ("wrong version number", "packet length too long", "record layer failure")
"""OpenSSL's errors when the first bytes of a server are not TLS."""


def find_tls_error(error: BaseException) -> ssl.SSLError | None:
    """Return the TLS error that has caused ``error``; ``None`` if it has another cause."""
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, ssl.SSLError):
        cause = cause.__cause__ or cause.__context__
    return cause


def tls_error(url: str, error: ssl.SSLError) -> DaemonError:
    """Return the error for a handshake that has failed.

    An untrusted certificate, or a server without TLS, does not pass by itself.
    """
    text = system_error_text(error)
    if isinstance(error, ssl.SSLCertVerificationError):
        code = getattr(error, "verify_code", 0)
        reason = f"certificate verify failed: {error.verify_message}" if code else text
        advice = _UNKNOWN_ISSUER_ADVICE if code in _UNKNOWN_ISSUER_CODES or not code else ""
        advice = _STRICT_ADVICE if code in _STRICT_CODES else advice
        return DaemonError(f"{url}: {reason}{advice and '; '}{advice}")
    if any(each in text.lower() for each in _NO_TLS_TEXTS):
        return DaemonError(f"{url}: the server does not use TLS on this port: use http:// ({text})")
    return DaemonError(f"no daemon at {url}: {text}", may_pass=True)

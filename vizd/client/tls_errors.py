"""Errors of a TLS handshake with a daemon, as text for the user."""

import ssl

from vizd.client.errors import DaemonError, system_error_text

__all__ = ["find_tls_error", "tls_error"]

_UNKNOWN_ISSUER_CODES = range(18, 22)
_STRICT_CODES = range(79, 94)
"""OpenSSL's codes (``X509_V_ERR_...``) for certificates that do not conform to RFC 5280. Python 3.13 and newer check
this, earlier versions do not."""
_UNKNOWN_ISSUER_ADVICE = "pass the PEM file of the authority that signed it as ca"
_STRICT_ADVICE = (
    "Python 3.13 and newer require extensions that this certificate or its authority does not have. Create both again: "
    "the authority with basicConstraints=critical,CA:TRUE, keyUsage=critical,keyCertSign,cRLSign and "
    "subjectKeyIdentifier=hash, and the certificate with authorityKeyIdentifier=keyid "
    '(docs/reference/client.md, "Token and TLS", has the commands)'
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

"""Says why a connection to a receiver or to the monitor of the heartbeat has failed.

The text of the error can't be used for this, because it can contain the URL, which is a secret. So the reason is
chosen by the type of the error.
"""

import socket
import ssl
from collections.abc import Iterator

from vizd.util.strict_tls import STRICT_ADVICE, STRICT_CODES

__all__ = ["NO_ANSWER", "causes_of", "describe_connection_error"]

NO_ANSWER = "it did not answer in time"
_MAX_CAUSES = 10
"""Libraries wrap an error about four times. The limit ends a chain that is a circle."""
_WRONG_HOST = (62, 64)
"""The codes of OpenSSL for a certificate of another host name or IP address. Their texts repeat it."""


def causes_of(error: BaseException) -> Iterator[BaseException]:
    """Yield an error, and then those that have led to it; at most ``_MAX_CAUSES`` in all."""
    cause: BaseException | None = error
    for _ in range(_MAX_CAUSES):
        if cause is None:
            return
        yield cause
        cause = cause.__cause__ or cause.__context__


def describe_connection_error(error: BaseException) -> str:
    """Return the reason as a clause about the server."""
    for cause in causes_of(error):
        if isinstance(cause, ssl.SSLCertVerificationError):
            return _describe_certificate(cause)
        if isinstance(cause, ssl.SSLError):
            return "the TLS handshake failed; check that this port expects TLS"
        if isinstance(cause, socket.gaierror):
            return "its host name could not be resolved"
        if isinstance(cause, ConnectionRefusedError):
            return "it refused the connection"
        if isinstance(cause, TimeoutError):
            return NO_ANSWER
    return "the connection failed"


def _describe_certificate(error: ssl.SSLCertVerificationError) -> str:
    if error.verify_code in _WRONG_HOST:
        return "its TLS certificate is for another host"
    if error.verify_code in STRICT_CODES:
        return f"its TLS certificate is refused ({error.verify_message}); {STRICT_ADVICE}"
    return f"its TLS certificate is not trusted ({error.verify_message})"

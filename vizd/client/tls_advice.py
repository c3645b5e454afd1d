"""Says what to check if a client of the gRPC port has other TLS settings than the daemon.

The daemon cannot log such a mistake, because gRPC ends the connection before a call begins. The client sees only that
the socket was closed, or that the answer to its handshake was not TLS.
"""

from typing import TYPE_CHECKING, NamedTuple

# gRPC loads slowly, and ``vizctl`` imports this module before it knows whether it needs gRPC.
if TYPE_CHECKING:
    import grpc

__all__ = [
    "PUBLISHER_TERMS",
    "VIZCTL_TERMS",
    "VIZCTL_TERMS_WITHOUT_CERTIFICATE",
    "TlsAdvice",
    "TlsTerms",
]

_NOT_TLS_TEXT = "WRONG_VERSION_NUMBER"
"""gRPC's error when the first bytes of a server are not TLS."""
_CLOSED_TEXTS = ("Socket closed", "Connection reset by peer", "Broken pipe")
"""gRPC's errors when a server closes the connection, depending on what the client does at that moment."""
_CONNECTING_TEXT = "failed to connect"
"""Is in gRPC's errors until a server has answered with HTTP/2."""
_HANDSHAKE_TEXT = "Handshake"
"""Is in gRPC's errors until the client has finished its part of the TLS handshake."""


class TlsTerms(NamedTuple):
    """What the user of a program has to do, in the terms of that program. Each is the end of a sentence."""

    to_use_tls: str
    to_use_no_tls: str
    to_present_certificate: str


PUBLISHER_TERMS = TlsTerms(
    to_use_tls="pass credentials=tls_credentials(CA_FILE)",
    to_use_no_tls="pass no credentials",
    to_present_certificate="pass tls_credentials a cert that its --tls-client-ca has signed, and the key",
)
VIZCTL_TERMS = TlsTerms(
    to_use_tls="give its CA as --ca",
    to_use_no_tls="leave out --ca and VIZCTL_CA",
    to_present_certificate="give --tls-cert and --tls-key for one that its --tls-client-ca has signed",
)
VIZCTL_TERMS_WITHOUT_CERTIFICATE = VIZCTL_TERMS._replace(
    to_present_certificate="this command cannot connect, because it has no --tls-cert"
)
"""For the commands that have no ``--tls-cert``."""


class TlsAdvice:
    """Adds advice to the errors of connections with the same settings, until a daemon has accepted one of them."""

    # The quotes keep ``inspect.signature`` from looking for the module.
    def __init__(self, terms: TlsTerms | None, credentials: "grpc.ChannelCredentials | None") -> None:  # noqa: UP037
        """
        :param terms: ``None``: give no advice, as for the daemon's own publishers.
        :param credentials: those of the connections; ``None``: no TLS.
        """
        self._terms = terms
        self._has_tls = credentials is not None

    def note_connection(self) -> None:
        """Give no further advice: the settings have worked, so a later error means that the daemon has gone away."""
        self._terms = None

    def add_to(self, error: str) -> str:
        """Return the text of a gRPC error, followed by the advice if there is any."""
        advice = self.advice_for(error)
        return f"{error}; {advice}" if advice else error

    def advice_for(self, error: str) -> str | None:
        """Return what to check after a gRPC error with this text; ``None`` if it does not suggest a mistake."""
        terms = self._terms
        if terms is None or _CONNECTING_TEXT not in error:
            return None
        if _NOT_TLS_TEXT in error:
            return f"this port does not use TLS: enable it in the daemon, or {terms.to_use_no_tls}"
        if not any(symptom in error for symptom in _CLOSED_TEXTS):
            return None
        # A load balancer without a daemon also closes the connection, so the remaining advice has a condition.
        if not self._has_tls:
            return f"if the daemon uses TLS, {terms.to_use_tls}"
        # With TLS 1.3, the daemon refuses a client's certificate only after the client's part of the handshake.
        if _HANDSHAKE_TEXT in error:
            return None
        return f"if the daemon requires a client certificate, {terms.to_present_certificate}"

"""Access control for HTTP requests: checks of the Host and Origin headers, tokens and request rates.

A page of another site can make a browser send requests to the daemon. The browser adds an Origin header, which reveals
that. With DNS rebinding the requests can even have the origin of the daemon's own page; then the Host header reveals
it. Neither check replaces a token.
"""

import ipaddress
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from vizd.access.forwarded import Network, is_trusted_proxy
from vizd.access.hosts import DEFAULT_PORTS, Origin, parse_host, parse_host_and_port, parse_origin
from vizd.access.rate_limits import RateLimits, client_network
from vizd.access.tokens import FailedTokens, TokenFile

__all__ = ["Admission", "Refused", "is_loopback"]

LOOPBACK_NAMES = frozenset({"localhost", "127.0.0.1", "::1"})
REQUESTS_PER_S = 100.0
MAX_REQUEST_BURST = 1_000
"""For one address. The page sends 60 requests when it opens, and then one a second, so ten users behind one address can
open it at the same time."""
LOOPBACK_FACTOR = 10
"""Loopback addresses have higher limits, because a local proxy sends the requests of all clients. With
``trusted_proxies`` the clients are known."""
_WILDCARDS = frozenset({"0.0.0.0", "::", ""})  # noqa: S104 -- compared, not bound


class Refused(Exception):
    """The request is refused before it is processed.

    :ivar status: the HTTP status.
    :ivar code: the reason, for programs and counters.
    :ivar text: the message for users.
    :ivar retry_after_s: seconds after which the client can try again; ``None``: trying again does not help.
    """

    def __init__(self, status: int, code: str, text: str, retry_after_s: int | None = None) -> None:
        super().__init__(status, code, text)
        self.status = status
        self.code = code
        self.text = text
        self.retry_after_s = retry_after_s


def is_loopback(host_header: str | None) -> bool:
    """Return whether the Host header names the loopback interface."""
    try:
        return parse_host(host_header or "") in LOOPBACK_NAMES
    except ValueError:
        return False


@dataclass(slots=True, eq=False)
class Admission:
    """The access rules, and how many requests were refused.

    :ivar interfaces: the addresses that the daemon listens on.
    :ivar hosts: the allowed hosts besides loopback and ``interfaces``, in lower case.
    :ivar origins: the allowed origins of other sites; ``None``: those of this machine, on any port.
    :ivar trusted_proxies: the addresses of proxies that report the addresses of their clients.
    :ivar tokens: the valid tokens; ``None``: no token is needed.
    :ivar refusals: the number of refused requests, by ``Refused.code``.
    """

    interfaces: Sequence[str] = ()
    hosts: frozenset[str] = frozenset()
    origins: frozenset[Origin] | None = None
    tokens: TokenFile | None = None
    trusted_proxies: frozenset[Network] = frozenset()
    refusals: Counter[str] = field(default_factory=Counter)
    failed_tokens: FailedTokens = field(default_factory=lambda: FailedTokens(time.monotonic))
    request_rates: RateLimits = field(
        default_factory=lambda: RateLimits(REQUESTS_PER_S, MAX_REQUEST_BURST, time.monotonic)
    )
    loopback_request_rates: RateLimits = field(
        default_factory=lambda: RateLimits(
            REQUESTS_PER_S * LOOPBACK_FACTOR, MAX_REQUEST_BURST * LOOPBACK_FACTOR, time.monotonic
        )
    )

    def check_host(self, header: str | None) -> None:
        """Check the value of the Host header; ``None``: the request has none.

        :raises Refused: 403.
        """
        header = header or ""
        if not self._allows_host(header):
            raise Refused(
                403,
                "host",
                f"Host {header[:80]!r} is not allowed: use localhost or the address of the daemon,"
                " or add the name to --allowed-hosts",
            )

    def _allows_host(self, header: str) -> bool:
        try:
            host = parse_host(header)
        except ValueError:
            return False
        if host in LOOPBACK_NAMES or host in self.hosts or host in self.interfaces:
            return True
        # DNS rebinding needs a name. A published port of a container has addresses that the daemon does not know.
        listens_on_all_addresses = not _WILDCARDS.isdisjoint(self.interfaces)
        return listens_on_all_addresses and _is_address(host)

    def check_rate(self, peer: str) -> None:
        """Check the rate of requests from the address ``peer``.

        :raises Refused: 429.
        """
        network = client_network(peer)
        may_be_local_proxy = network in LOOPBACK_NAMES and not self.trusted_proxies
        rates = self.loopback_request_rates if may_be_local_proxy else self.request_rates
        if not rates.try_acquire(network):
            raise Refused(
                429, "rate", "too many requests from this address: send fewer a second", rates.retry_after_s()
            )

    def check_token(self, headers: Sequence[str], peer: str) -> None:
        """Check the token of a request from the address ``peer``.

        :param headers: its tokens, each as the value of an ``Authorization`` header.
        :raises Refused: 401, or 429 if the address has sent too many invalid tokens.
        """
        if self.tokens is None:
            return
        if len(headers) == 1 and self.tokens.accepts_header(headers[0]):
            return
        # A request without a token guesses nothing, so it does not count as a failure.
        if headers and not self.failed_tokens.record_failure(peer):
            raise Refused(
                429, "wrong_tokens", "too many invalid tokens from this address", self.failed_tokens.retry_after_s()
            )

        if not headers:
            problem = "a token is required"
        elif len(headers) == 1:
            problem = "invalid token"
        else:
            problem = "more than one token"
        raise Refused(
            401,
            "UNAUTHENTICATED",
            f"{problem}: send one valid token in the header Authorization: Bearer TOKEN,"
            " or in Vizd-Token: TOKEN if a proxy needs Authorization for its own passwords",
        )

    def check_origin(self, origin: str | None, host_header: str | None, peer: str) -> None:
        """Check the Origin header.

        :param origin: its value; ``None``: the request is not from a page of another site.
        :param peer: the address that the request comes from.
        :raises Refused: 403.
        """
        if origin is None:
            return
        try:
            page_origin = parse_origin(origin)
        except ValueError:
            # Browsers send the origin "null" for files and sandboxed frames.
            raise Refused(
                403,
                "origin",
                f"Origin {origin[:80]!r} is not allowed, such as that of a file or a sandboxed frame:"
                " serve the page over HTTP, and add its origin to --allowed-origins",
            ) from None

        host_header = host_header or ""
        if self._is_own_origin(page_origin, host_header, peer) or self._allows_other_origin(page_origin):
            return
        raise Refused(
            403,
            "origin",
            f"Origin {origin[:80]!r} is not allowed for Host {host_header[:80]!r}: if this is the daemon's own"
            " page behind a proxy, let the proxy send the Host header of the browser, with its port; otherwise add the"
            " origin to --allowed-origins",
        )

    def _is_own_origin(self, origin: Origin, host_header: str, peer: str) -> bool:
        try:
            own_host, own_port = parse_host_and_port(host_header)
        except ValueError:
            return False
        # Many proxies send the name without the port, such as nginx with ``$host``.
        if own_port is None and is_trusted_proxy(self.trusted_proxies, peer):
            return origin.host == own_host
        # The scheme is that of the origin, because a proxy may terminate TLS.
        own_port = own_port or DEFAULT_PORTS[origin.scheme]
        return origin.host == own_host and origin.port == own_port

    def _allows_other_origin(self, origin: Origin) -> bool:
        if self.origins is None:
            return origin.host in LOOPBACK_NAMES
        return origin in self.origins


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True

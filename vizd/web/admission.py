"""Access control for HTTP requests: checks of the Host and Origin headers, tokens and request rates.

A page of another site can make a browser send requests to the daemon. The Origin header then names that site. With DNS
rebinding, the site points its own name at the daemon, so that the origin looks right; but then the Host header has a
name that the daemon does not know. Neither check replaces a token.
"""

import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from twisted.internet.interfaces import IReactorTime

from vizd.access.forwarded import Network, is_trusted_proxy
from vizd.access.hosts import (
    DEFAULT_PORTS,
    LOOPBACK_NAMES,
    Origin,
    is_allowed_host,
    parse_host,
    parse_host_and_port,
    parse_origin,
)
from vizd.access.operators import OperatorFile
from vizd.access.rate_limits import RateLimits, client_network
from vizd.access.token_holders import TokenHolders
from vizd.access.tokens import FailedTokens, TokenFile

__all__ = ["Admission", "Refused", "is_loopback"]

REQUESTS_PER_S = 100.0
"""The lasting rate of requests from one address. An open page sends about one a second."""
MAX_REQUEST_BURST = 1_000
"""How many requests one address may send at once: enough for ten users who open the page at the same time."""
LOOPBACK_FACTOR = 10
"""Both limits are this much higher for loopback, where a proxy may send the requests of all clients. This does not
apply with ``trusted_proxies``, because each client is then counted under its own address."""
_MAX_QUOTED_LENGTH = 80


class Refused(Exception):
    """A request is answered with an error.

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
    """Decides whether an HTTP request is accepted. Each ``check_`` method applies one rule, and raises ``Refused``.

    :ivar interfaces: the addresses that the daemon listens on.
    :ivar hosts: the allowed hosts besides loopback and ``interfaces``, in lower case.
    :ivar origins: the allowed origins of other sites; ``None``: those of this machine, on any port.
    :ivar tokens: those of viewers; ``None``: reading needs no token.
    :ivar operators: the tokens that can read and act; ``None``: no request changes anything.
    :ivar trusted_proxies: the addresses of proxies that report the addresses of their clients.
    :ivar refusals: the number of refused requests, by ``Refused.code``. Whoever sends a refusal counts it here.
    :ivar failed_tokens: limits the invalid tokens of each client.
    :ivar request_rates: limits the requests of each client.
    :ivar loopback_request_rates: replaces ``request_rates`` where ``LOOPBACK_FACTOR`` applies.
    """

    interfaces: Sequence[str] = ()
    hosts: frozenset[str] = frozenset()
    origins: frozenset[Origin] | None = None
    tokens: TokenFile | None = None
    operators: OperatorFile | None = None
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

    _token_holders: TokenHolders = field(init=False)

    def __post_init__(self) -> None:
        self._token_holders = TokenHolders(self.tokens, self.operators)

    def check_host(self, header: str | None) -> None:
        """Check the value of the Host header; ``None``: the request has none.

        :raises Refused: 403.
        """
        header = header or ""
        if not self._allows_host(header):
            raise Refused(
                403,
                "host",
                f"Host {_quote(header)} is not allowed: use localhost or the address of the daemon,"
                " or add the name to --allowed-hosts",
            )

    def _allows_host(self, header: str) -> bool:
        try:
            host = parse_host(header)
        except ValueError:
            return False
        return is_allowed_host(host, self.hosts, self.interfaces)

    def check_rate(self, client: str) -> None:
        """Count a request of the client with this address, and check its rate.

        :raises Refused: 429.
        """
        network = client_network(client)
        may_be_local_proxy = network in LOOPBACK_NAMES and not self.trusted_proxies
        rates = self.loopback_request_rates if may_be_local_proxy else self.request_rates
        if not rates.try_acquire(network):
            raise Refused(
                429, "rate", "too many requests from this address: send fewer a second", rates.retry_after_s()
            )

    def check_token(self, authorizations: Sequence[str], client: str) -> None:
        """Check that a request may read.

        :param authorizations: the tokens of the request, each as ``Bearer TOKEN``. There must be exactly one.
        :param client: the address under which an invalid token is counted.
        :raises Refused: 401, or 429 if the address has sent too many invalid tokens.
        """
        if self.tokens is not None:
            self.identify(authorizations, client)

    def identify(self, authorizations: Sequence[str], client: str) -> str | None:
        """Return the name of the operator who sends a request; ``None`` for a viewer.

        Unlike ``check_token``, it refuses a wrong token even if reading needs none. The rest is the same.
        """
        if not authorizations and self.tokens is None:
            return None
        if len(authorizations) == 1:
            name = self.operators.name_of(authorizations[0]) if self.operators else None
            if name is not None or (self.tokens is not None and self.tokens.accepts_header(authorizations[0])):
                return name
        raise self._token_refusal(authorizations, client)

    def check_operator(self, authorizations: Sequence[str], client: str) -> str:
        """Check that a request may act, and return the name of its operator. The parameters are as for ``check_token``.

        :raises Refused: as ``check_token``; or 403 for a viewer, and if the daemon has no operators.
        """
        # Pages of the same machine and undeclared proxies reach this port, so even loopback is no proof of anything.
        if self.operators is None:
            raise Refused(
                403,
                "no_operators",
                "HTTP changes nothing on a daemon without operators: start it with --operator-token-file",
            )
        if not authorizations:
            raise self._token_refusal(authorizations, client)
        name = self.identify(authorizations, client)
        if name is None:
            raise Refused(
                403, "not_operator", "this token is a viewer's, and can only read: use one of --operator-token-file"
            )
        return name

    def _token_refusal(self, authorizations: Sequence[str], client: str) -> Refused:
        """Count a request without a valid token, and return its refusal."""
        # A request without a token guesses nothing, so it does not count as a failure.
        if authorizations:
            is_within_limit = self.failed_tokens.record_failure(client)
            if not is_within_limit:
                text = "too many invalid tokens from this address"
                return Refused(429, "wrong_tokens", text, self.failed_tokens.retry_after_s())

        if not authorizations:
            problem = "a token is required"
        elif len(authorizations) == 1:
            problem = "invalid token"
        else:
            problem = "more than one token"
        return Refused(
            401,
            "UNAUTHENTICATED",
            f"{problem}: give vizctl a valid one in --token-file FILE; other clients send one in the header"
            " Authorization: Bearer TOKEN, or in Vizd-Token: TOKEN if a proxy needs Authorization for its passwords",
        )

    def watch_token(
        self, authorizations: Sequence[str], end: Callable[[], object], reactor: IReactorTime
    ) -> Callable[[], None]:
        """Call ``end`` if the token of an accepted request is revoked. Return a function that stops watching."""
        return self._token_holders.watch(next(iter(authorizations), None), end, reactor.callLater)

    def check_origin(self, origin: str | None, host_header: str | None, peer: str) -> None:
        """Check the Origin header.

        :param origin: its value; ``None``: the request has none, as those of programs, and is allowed.
        :param peer: the address that the connection comes from. Behind a proxy it is that of the proxy, not the client.
        :raises Refused: 403.
        """
        if origin is None:
            return
        try:
            page_origin = parse_origin(origin)
        except ValueError:
            # Browsers send the origin "null" for files and sandboxed frames. Some libraries send ``ws://HOST:PORT``.
            raise Refused(
                403,
                "origin",
                f"Origin {_quote(origin)} is not allowed: a program should send no Origin header; for a page in a file"
                " or a sandboxed frame, serve it over HTTP, and add its origin to --allowed-origins",
            ) from None

        host_header = host_header or ""
        if self.origins is not None and page_origin in self.origins:
            return
        # The origin of an app, such as tauri://localhost, is allowed only by its name.
        if page_origin.scheme in DEFAULT_PORTS:
            is_local_page = self.origins is None and page_origin.host in LOOPBACK_NAMES
            if is_local_page or self._is_own_origin(page_origin, host_header, peer):
                return
        raise Refused(
            403,
            "origin",
            f"Origin {_quote(origin)} is not allowed for Host {_quote(host_header)}: if this is the daemon's own"
            " page behind a proxy, let the proxy send the Host header of the browser, with its port; otherwise add the"
            " origin to --allowed-origins",
        )

    def lists_origin(self, origin: str) -> bool:
        """Return whether ``origins`` names an origin that ``check_origin`` has allowed."""
        return self.origins is not None and parse_origin(origin) in self.origins

    def _is_own_origin(self, origin: Origin, host_header: str, peer: str) -> bool:
        """Return whether ``origin`` is that of the daemon's own page: it has the host and port of the request."""
        try:
            own_host, own_port = parse_host_and_port(host_header)
        except ValueError:
            return False
        # Many proxies send the name without the port, such as nginx with ``$host``.
        if own_port is None and is_trusted_proxy(self.trusted_proxies, peer):
            return origin.host == own_host
        # The default port follows from the scheme of the origin, not of the connection: a proxy may terminate TLS.
        own_port = own_port or DEFAULT_PORTS[origin.scheme]
        return origin.host == own_host and origin.port == own_port


def _quote(header: str) -> str:
    """Return the start of a header in quotes, for a message. A client can make it very long."""
    return repr(header[:_MAX_QUOTED_LENGTH])

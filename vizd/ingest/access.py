"""Access control of the gRPC port: tokens, rate limits, and limits for concurrent calls.

``AccessControl`` wraps every method, so a call is refused before its handler runs. The numbers are in ``limits``. The
answers to refused calls are in ``docs/reference/security.md``, "Authentication".

All calls but ``Publish`` are *auxiliary*. They have limits of their own, so that they can't lock out the nodes.
"""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

import grpc

from vizd.access.forwarded import Network, find_client
from vizd.access.rate_limits import RateLimits, client_network
from vizd.access.token_holders import REVOKED, TokenHolders
from vizd.access.tokens import TokenFile
from vizd.ingest.errors import CallError
from vizd.ingest.limits import Limits
from vizd.ingest.tls import ServerTls, check_certificate_name

__all__ = ["AccessRules", "AccessControl", "MethodHandler", "peer_address"]

MethodHandler = Callable[[Any, Any], Awaitable[Any]]
"""The handler of a gRPC method: it takes the request, or the stream of requests, and the context of the call."""

# The reasons for a refusal, as the metrics and the log name them.
INVALID_TOKEN = "grpc_token"  # noqa: S105 -- not a password
RATE_EXCEEDED = "grpc_rate"
TOO_MANY_CALLS = "grpc_calls"
METADATA_TOO_LONG = "grpc_headers"
WRONG_NAME = "grpc_name"


@dataclass(frozen=True, slots=True)
class AccessRules:
    """The conditions for calls of the gRPC port.

    :ivar tokens: a call must send one of these tokens; ``None``: no token is needed.
    :ivar tls: the TLS settings of the port; ``None``: no TLS.
    :ivar limits: how many calls, and how much metadata, clients may send.
    :ivar trusted_proxies: the addresses of proxies that report the addresses of their clients in the metadata.
    """

    tokens: TokenFile | None = None
    tls: ServerTls | None = None
    limits: Limits = field(default_factory=Limits)
    trusted_proxies: frozenset[Network] = frozenset()

    @property
    def requires_certificate(self) -> bool:
        """Whether a client must send a certificate."""
        return self.tls is not None and self.tls.client_ca is not None


class AccessControl:
    """Checks each call before its method runs. Used in the gRPC thread only."""

    def __init__(
        self,
        access: AccessRules,
        on_refused: Callable[[str, str], object],
        on_invalid_publish_token: Callable[[], object],
        monotonic: Callable[[], float],
    ) -> None:
        """
        :param on_refused: called with the reason, such as ``INVALID_TOKEN``, and the address of the client.
        :param on_invalid_publish_token: also called if the refused call is ``Publish``, and has no valid token.
        :param monotonic: a monotonic clock, in seconds.
        """
        limits = access.limits
        self._tokens = access.tokens
        self._token_holders = TokenHolders(access.tokens)
        self._limits = limits
        self._requires_certificate = access.requires_certificate
        self._trusted_proxies = access.trusted_proxies
        self._on_refused = on_refused
        self._on_invalid_publish_token = on_invalid_publish_token
        self._stream_rates = RateLimits(limits.streams_per_s, limits.streams_burst, monotonic)
        self._auxiliary_rates = RateLimits(limits.auxiliary_calls_per_s, limits.auxiliary_calls_burst, monotonic)
        self._auxiliary_calls: Counter[str] = Counter()
        """The open ones by ``client_network``: an IPv4 address, or an IPv6 network."""

    def guard_publish(self, method: MethodHandler) -> MethodHandler:
        """Return ``method`` with the checks for nodes: size of the metadata, token, rate."""

        async def guarded(request: Any, context: Any) -> Any:
            await self._check_metadata_size(context)
            if not self._has_valid_token(context):
                self._on_invalid_publish_token()
                await self._refuse_token(context)
            await self._check_rate(self._stream_rates, context)
            return await method(request, context)

        return guarded

    def guard_auxiliary(self, method: MethodHandler, *, needs_token: bool) -> MethodHandler:
        """Return ``method`` with the checks for auxiliary calls: as for nodes, and the number of open calls."""

        async def guarded(request: Any, context: Any) -> Any:
            await self._check_metadata_size(context)
            if needs_token and not self._has_valid_token(context):
                await self._refuse_token(context)
            await self._check_rate(self._auxiliary_rates, context)
            async with self._auxiliary_call_slot(context):
                if needs_token:
                    return await self._run_until_revoked(method, request, context)
                return await method(request, context)

        return guarded

    async def _run_until_revoked(self, method: MethodHandler, request: Any, context: Any) -> Any:
        """Run an auxiliary call. One of reflection can stay open without limit."""
        deadline = asyncio.timeout(None)
        try:
            async with deadline:
                stop_watching = self.watch_token(context, lambda _: deadline.reschedule(0))
                try:
                    return await method(request, context)
                finally:
                    stop_watching()
        except TimeoutError:
            if not deadline.expired():
                raise
            await context.abort(grpc.StatusCode.UNAUTHENTICATED, REVOKED)

    def watch_token(self, context: Any, end: Callable[[CallError], object]) -> Callable[[], None]:
        """Call ``end`` if the token of an accepted call is revoked. Return a function that stops watching."""
        return self._token_holders.watch(
            _authorization(context.invocation_metadata()),
            lambda: end(CallError("UNAUTHENTICATED", REVOKED)),
            asyncio.get_running_loop().call_later,
        )

    def check_node_name(self, context: Any, node_name: str) -> None:
        """Check the name of a node against its certificate, if the port requires one.

        :raises CallError: the certificate is not for ``node_name``.
        """
        if not self._requires_certificate:
            return
        try:
            check_certificate_name(context.auth_context(), node_name)
        except CallError:
            self._on_refused(WRONG_NAME, self._client_address(context))
            raise

    def _client_address(self, context: Any) -> str:
        """Return the address of the client. If the peer is a trusted proxy, it is taken from the metadata."""
        metadata = context.invocation_metadata()
        peer = peer_address(context.peer())
        return find_client(self._trusted_proxies, peer, lambda name: _text_values(metadata, name)).address

    async def _check_metadata_size(self, context: Any) -> None:
        # gRPC applies this limit only after the peer has acknowledged the HTTP/2 settings. Before that it is 16 MiB.
        size_bytes = sum(len(key) + len(value) for key, value in context.invocation_metadata())
        if size_bytes > self._limits.metadata_bytes:
            await self._refuse(
                context,
                METADATA_TOO_LONG,
                grpc.StatusCode.RESOURCE_EXHAUSTED,
                f"the metadata is longer than {self._limits.metadata_bytes} bytes: send less",
            )

    def _has_valid_token(self, context: Any) -> bool:
        """Return whether the call has a valid token, or needs none."""
        return self._tokens is None or self._tokens.accepts_header(_authorization(context.invocation_metadata()))

    async def _refuse_token(self, context: Any) -> None:
        await self._refuse(
            context,
            INVALID_TOKEN,
            grpc.StatusCode.UNAUTHENTICATED,
            "the token is missing or invalid: send a valid one in the metadata, as authorization: Bearer TOKEN, or give"
            " it to vizctl in --publish-token-file FILE",
        )

    async def _check_rate(self, rates: RateLimits, context: Any) -> None:
        network = client_network(self._client_address(context))
        if not rates.try_acquire(network):
            await self._refuse(
                context,
                RATE_EXCEEDED,
                grpc.StatusCode.RESOURCE_EXHAUSTED,
                "too many calls from this address: try again later",
            )

    @contextlib.asynccontextmanager
    async def _auxiliary_call_slot(self, context: Any) -> AsyncIterator[None]:
        """Count a call while it lasts, or refuse it if there are too many."""
        network = client_network(self._client_address(context))
        calls = self._auxiliary_calls
        is_port_full = calls.total() >= self._limits.auxiliary_calls
        is_network_full = calls[network] >= self._limits.auxiliary_calls_per_address
        if is_port_full or is_network_full:
            await self._refuse(
                context,
                TOO_MANY_CALLS,
                grpc.StatusCode.RESOURCE_EXHAUSTED,
                "too many concurrent calls other than Publish: end some of them",
            )
        calls[network] += 1
        try:
            yield
        finally:
            calls[network] -= 1
            if not calls[network]:
                del calls[network]

    async def _refuse(self, context: Any, reason: str, status: grpc.StatusCode, details: str) -> None:
        """Report a refusal and end the call. This does not return: ``abort`` raises."""
        self._on_refused(reason, self._client_address(context))
        await context.abort(status, details)


def peer_address(peer: str) -> str:
    """Return the host in gRPC's name for a peer, such as ``ipv4:192.0.2.1:4711``; all of it if it has no host."""
    _, _, quoted_address = peer.partition(":")
    # An IPv6 host is in brackets, which gRPC writes as %5B and %5D.
    host, _, _ = unquote(quoted_address).rpartition(":")
    return host.strip("[]") or peer


def _authorization(metadata: Iterable[tuple[str, str | bytes]]) -> str | None:
    """Return the value of ``authorization``; ``None`` if it is missing or repeated."""
    values = _text_values(metadata, "authorization")
    if len(values) != 1:
        return None
    return values[0]


def _text_values(metadata: Iterable[tuple[str, str | bytes]], name: str) -> list[str]:
    """Return the values of the key ``name``, without binary ones."""
    return [value for key, value in metadata if key == name and isinstance(value, str)]

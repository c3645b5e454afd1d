"""Connect to a host that may have several addresses, with Twisted.

``HostnameEndpoint`` is not used for two reasons. It refuses names with ``_``, which resolvers accept and services of
Docker Compose often have. And it keeps the first server that accepts the connection, even if that never answers.
"""

from collections.abc import Callable, Coroutine
from typing import Any

from twisted.internet import error
from twisted.internet.address import IPv6Address
from twisted.internet.defer import CancelledError, Deferred, DeferredList, ensureDeferred
from twisted.internet.endpoints import TCP4ClientEndpoint, TCP6ClientEndpoint
from twisted.internet.interfaces import IResolutionReceiver
from twisted.internet.task import deferLater
from zope.interface import implementer

from vizd.util.reactor_interfaces import INetworkReactor

__all__ = ["connect_to_host"]

MAX_ADDRESSES = 16
"""At most so many addresses of a host are tried. Even a name that stands for several servers usually has fewer."""
NEXT_ATTEMPT_S = 0.3
"""The time from one attempt to the next, near the 250 ms that RFC 8305 suggests. Earlier attempts continue."""


async def connect_to_host[T](
    reactor: INetworkReactor, host: str, port: int, timeout_s: float, attempt: Callable[[Any], Coroutine[Any, Any, T]]
) -> T:
    """Run ``attempt`` with an endpoint for each address of ``host``. Return the first result and cancel the others.

    :param timeout_s: the time for resolving the name, and for each TCP connection.
    :param attempt: connects to one endpoint, and returns when the server has answered as it should.
    :raises DNSLookupError: the name is invalid, or no address was found in time.
    :raises Exception: all attempts have failed. The error of a server that was reached is preferred to a
        ``ConnectError``.
    """

    def start_attempt(address: Any) -> Deferred[T]:
        endpoint_type = TCP6ClientEndpoint if isinstance(address, IPv6Address) else TCP4ClientEndpoint
        endpoint = endpoint_type(reactor, address.host, address.port, timeout_s)
        return ensureDeferred(attempt(endpoint))

    addresses = await _resolve(reactor, host, port, timeout_s)
    attempts = [
        deferLater(reactor, index * NEXT_ATTEMPT_S, start_attempt, address)
        for index, address in enumerate(addresses[:MAX_ADDRESSES])
    ]
    # The outcome is a tuple of the first result and its index, or else a list with the failures of all attempts.
    outcome: Any = await DeferredList(attempts, fireOnOneCallback=True, consumeErrors=True)
    if not isinstance(outcome, tuple):
        raise _error_to_report([failure.value for _, failure in outcome])
    for deferred in attempts:
        deferred.cancel()
    result: T
    result, _ = outcome
    return result


def _error_to_report(errors: list[BaseException]) -> BaseException:
    """Return a cancellation if there was one; else the error of a server that was reached; else the first error."""
    if any(isinstance(cause, CancelledError | error.ConnectingCancelledError) for cause in errors):
        return CancelledError()
    for cause in errors:
        if not isinstance(cause, error.ConnectError):
            return cause
    return errors[0]


@implementer(IResolutionReceiver)
class _Addresses:
    """Collects the addresses of a host.

    :ivar complete: fires with all of them.
    """

    def __init__(self) -> None:
        self.complete: Deferred[list[Any]] = Deferred()
        self._found: list[Any] = []

    def resolutionBegan(self, resolutionInProgress: object) -> None:
        pass

    def addressResolved(self, address: object) -> None:
        self._found.append(address)

    def resolutionComplete(self) -> None:
        self.complete.callback(self._found)


async def _resolve(reactor: INetworkReactor, host: str, port: int, timeout_s: float) -> list[Any]:
    """Return the addresses of ``host``; there is at least one."""
    try:
        # For a name that can't be encoded, Twisted's resolver would never answer.
        host.encode("idna")
    except UnicodeError:
        raise error.DNSLookupError(f"invalid host name: {host}") from None
    receiver = _Addresses()
    reactor.nameResolver.resolveHostName(receiver, host, port)
    # A timeout counts as an answer without addresses.
    addresses = await receiver.complete.addTimeout(timeout_s, reactor, onTimeoutCancel=lambda *_: [])
    if not addresses:
        raise error.DNSLookupError(f"no address was found for {host}")
    return addresses

"""One connection to a Redis server, with or without TLS. It is the only module that uses txredisapi.

A wait for an answer ends if Redis is silent, and each error becomes a ``RedisError`` with a text for users.
"""

import re
import textwrap
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import txredisapi
from OpenSSL import SSL, crypto
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.endpoints import wrapClientTLS
from twisted.internet.interfaces import IHandshakeListener, IReactorTime
from twisted.internet.protocol import Factory, connectionDone
from twisted.protocols.policies import TimeoutMixin
from twisted.python.failure import Failure
from zope.interface import implementer

from vizd.eventlog.redis.url import RedisAddress
from vizd.util.tls_client import AddCertificate, TlsClient

__all__ = [
    "CONNECT_TIMEOUT_S",
    "RedisConnection",
    "RedisError",
    "RedisRefusal",
    "UnsuitableDatabase",
    "open_connection",
    "refusal_text",
]

CONNECT_TIMEOUT_S = 5.0
"""The limit for the TCP connection, and again for the TLS handshake. A host that drops packets gives no error."""
SILENCE_TIMEOUT_S = 5.0
"""A connection is closed if a command waits, and no data arrives for this long. A whole answer may take longer: a large
keyframe on a slow link does."""
MAX_REASON_CHARACTERS = 200
"""The limit for the reason why Redis refuses a connection. In protected mode, its first two sentences fit. The other
900 characters mostly explain how to switch off the protection."""
_ADVICE = {
    "OOM ": "the memory of Redis is full: increase its maxmemory",
    "READONLY ": "--redis-url leads to a read-only replica: use the address of the primary",
    "SELECT is not allowed in cluster mode": "a Redis Cluster has only database 0: remove the number from --redis-url",
}
"""What the user should do if an error of Redis contains the key."""
_CERTIFICATE_ADVICE = (
    "if Redis requires a client certificate (tls-auth-clients), set --redis-cert and --redis-key to one that it trusts"
)
_CREDENTIALS = re.compile(r"(?<=\bUser) \S+(?= has no permissions)|, with args beginning with.*", re.DOTALL)
"""The parts of errors that must not be logged.

Redis 7.2 and newer name the user who lacks a right. Redis repeats the arguments of an unknown command, also AUTH.
"""


class RedisError(Exception):
    """A command or a connection has failed. The message is for users, and contains the reason."""


class UnsuitableDatabase(RedisError):
    """The daemon must not use this database. One that is starting exits."""


class RedisRefusal(RedisError):
    """Redis answered with an error."""

    @property
    def is_out_of_memory(self) -> bool:
        """Whether Redis has too little memory to store the data."""
        return "OOM " in str(self)


@implementer(IHandshakeListener)
class _Protocol(txredisapi.RedisProtocol, TimeoutMixin):
    """The protocol of txredisapi, with a limit for silence, and deferreds for the handshake and the end.

    :ivar secured: fires when the TLS handshake is complete; fails if the connection is lost before.
    :ivar disconnected: fires when the connection is lost.
    :ivar has_answered: the server has sent data.
    :ivar has_timed_out: the silence of the server has ended the connection.
    :ivar tls_error: the error of TLS that has ended the connection, if any.
    """

    def __init__(self) -> None:
        # Do not convert the bytes of answers to text or numbers.
        super().__init__(charset=None, convertNumbers=False)
        self.secured: Deferred[None] = Deferred()
        self.disconnected: Deferred[None] = Deferred()
        self.silence_timeout_s = SILENCE_TIMEOUT_S
        self.has_answered = False
        self.has_timed_out = False
        self.tls_error: SSL.Error | None = None

    def execute_command(self, *command: Any, **options: Any) -> Any:
        answer = super().execute_command(*command, **options)
        # A further command must not extend the wait of an earlier one.
        if self.timeOut is None:
            self.setTimeout(self.silence_timeout_s)
        return answer

    def dataReceived(self, data: bytes, unpause: bool = False) -> None:
        self.has_answered = True
        super().dataReceived(data, unpause)
        self.setTimeout(self.silence_timeout_s if self.replyQueue.waiting else None)

    def timeoutConnection(self) -> None:
        self.has_timed_out = True
        self.transport.abortConnection()

    def handshakeCompleted(self) -> None:
        self.secured.callback(None)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.setTimeout(None)
        if isinstance(reason.value, SSL.Error):
            self.tls_error = reason.value
        super().connectionLost(reason)
        if not self.secured.called:
            # Without TLS nobody waits for this, and Twisted would log the failure as unhandled.
            self.secured.addErrback(lambda _: None)
            self.secured.errback(reason)
        self.disconnected.callback(None)


class _Factory(Factory):
    """A factory for one connection, with the attributes and methods that the protocol of txredisapi expects."""

    noisy = False
    isLazy = False

    def buildProtocol(self, address: object) -> _Protocol:
        protocol = _Protocol()
        protocol.factory = self
        return protocol

    def stopTrying(self) -> None:
        """Do nothing: this factory does not reconnect."""

    def connectionError(self, why: object) -> None:
        """Do nothing: callers that wait for an answer receive the error."""


class RedisConnection:
    """An open connection. Commands are answered in order.

    :ivar address: of the server.
    :ivar is_from_sentinel: a Sentinel has named this server as the primary.
    """

    def __init__(self, protocol: Any, address: RedisAddress) -> None:
        self._protocol = protocol
        self.address = address
        self.is_from_sentinel = False
        self._answer_count = 0
        self._last_error_answer: str | None = None

    def allow_silence(self, timeout_s: float) -> None:
        """Replace ``SILENCE_TIMEOUT_S`` for later commands. Redis is silent until it has received a whole command."""
        self._protocol.silence_timeout_s = timeout_s

    async def call(self, *command: str | bytes | int) -> Any:
        """Send a command and return the answer.

        :raises RedisRefusal: the answer is an error.
        :raises RedisError: there is no answer.
        """
        return await self._answer(lambda: self._protocol.execute_command(*command))

    async def run_script(self, script: str, keys: list[str], arguments: list[str | bytes | int]) -> Any:
        """Run a Lua script and return its result. Raises the same errors as ``call``."""
        return await self._answer(lambda: self._protocol.eval(script, keys, arguments))

    async def read_info(self, section: str) -> dict[str, str]:
        """Return the values of a section of INFO by their names. Raises the same errors as ``call``."""
        answer = await self.call("INFO", section)
        lines = answer.decode(errors="replace").splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    async def _answer(self, send: Callable[[], Awaitable[Any]]) -> Any:
        """Call ``send``, wait for the answer, and translate the errors of both."""
        try:
            answer = await send()
        except txredisapi.ResponseError as why:
            self._answer_count += 1
            self._last_error_answer = str(why)
            raise RedisRefusal(refusal_text(str(why))) from None
        except txredisapi.RedisError:
            raise RedisError(self._loss_text()) from None
        self._answer_count += 1
        return answer

    def _loss_text(self) -> str:
        if self._protocol.has_timed_out:
            return f"Redis has not answered for {self._protocol.silence_timeout_s:g} s"
        # Redis refuses a connection with a single error, which looks like the answer to the first command.
        if self._answer_count == 1 and self._last_error_answer is not None:
            reason = textwrap.shorten(self._last_error_answer, MAX_REASON_CHARACTERS)
            return f"{self.address} has closed the connection: {refusal_text(reason)}"
        text = "the connection to Redis is lost"
        if not self.address.is_tls or self._protocol.has_answered:
            return text
        # In TLS 1.3, a server refuses a client after the handshake. A reset of the connection can hide its reason.
        error = self._protocol.tls_error
        reason = f" ({_error_text(error)})" if error else ""
        return f"{text} directly after the TLS handshake{reason}: {_CERTIFICATE_ADVICE}"

    def abort(self) -> None:
        """Close the connection immediately. Commands without an answer fail."""
        # Twisted's TLS raises an error if the connection is already lost.
        if not self._protocol.disconnected.called:
            self._protocol.transport.abortConnection()

    async def close(self) -> None:
        """Abort the connection, and return when it is closed."""
        self.abort()
        await self._protocol.disconnected


async def open_connection(
    endpoint: Any,
    address: RedisAddress,
    ca: Sequence[crypto.X509] | None,
    reactor: IReactorTime,
    add_certificate: AddCertificate | None = None,
) -> RedisConnection:
    """Return a connection, after the TLS handshake if ``address`` requires one.

    :param endpoint: leads to one IP address of the host.
    :param ca: trusted certificates for TLS; ``None``: OpenSSL's defaults.
    :raises ConnectError: the server can't be reached.
    :raises RedisError: TLS failed.
    """
    if not address.is_tls:
        return RedisConnection(await endpoint.connect(_Factory()), address)
    tls = TlsClient(address.host, ca, add_certificate)
    protocol: Any = await wrapClientTLS(tls, endpoint).connect(_Factory())
    connection = RedisConnection(protocol, address)
    try:
        await protocol.secured.addTimeout(CONNECT_TIMEOUT_S, reactor)
        tls.check_host()
    except Exception as why:
        await connection.close()
        if isinstance(why, CancelledError):
            raise
        reason = _error_text(why)
        # An alert comes from the server. In TLS 1.2, that is how it refuses a client.
        advice = f": {_CERTIFICATE_ADVICE}" if " alert " in reason else ""
        raise RedisError(f"{address}: TLS failed: {reason}{advice}") from None
    return connection


def refusal_text(answer: str) -> str:
    """Return the text for an error that Redis has answered: with advice, and without the user and the password."""
    problem = f"Redis answered with an error: {_CREDENTIALS.sub('', answer)}"
    for code, advice in _ADVICE.items():
        if code in answer:
            return f"{advice} ({problem})"
    return problem


def _error_text(why: Exception) -> str:
    """Return the text of ``why``. An error of OpenSSL has a list of (library, function, reason) instead."""
    if isinstance(why, SSL.Error) and why.args and isinstance(why.args[0], list):
        reasons = "; ".join(str(reason) for *_, reason in why.args[0])
        return reasons or "the connection was closed"
    return str(why) or type(why).__name__

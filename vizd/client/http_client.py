"""The HTTP requests of ``Api``: sends them, reads answers of a limited size, and explains why a request has failed."""

import asyncio
import re
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Mapping
from contextlib import aclosing, asynccontextmanager, contextmanager, suppress
from http import HTTPStatus
from typing import Any

import httpx
import msgspec

from vizd.client.address import Address
from vizd.client.errors import GRPC_PORT_ADVICE, DaemonError, find_tls_error, from_refusal, system_error_text, tls_error

__all__ = ["COSTLY_PATH", "MAX_WAIT_S", "HttpClient", "Parameters", "decode_map", "incomplete_error"]

_MIB = 1024 * 1024
_MAX_REFUSAL_BYTES = 64 * 1024
"""Reading a refusal stops after this size. Only another server than the daemon sends such a large one."""
COSTLY_PATH = re.compile(r"/api/(check|history|export|state|shards|storage.*|incidents/[^/]*/file)")
"""The paths whose requests can wait in a queue of the daemon, which sends nothing meanwhile."""
MAX_WAIT_S = 600
"""Such a wait ends after this time even if the daemon is alive, because the connection may have broken unnoticed."""
_CHECKS_PER_TIMEOUT = 3
"""So one check of the daemon may fail without ending the wait."""
_CONNECT_MARGIN_S = 0.5
"""Lets the timeout for connecting come first, because its error says more."""

Parameters = Mapping[str, str | int | None]
"""The query of a request. Parameters that are ``None`` are left out."""

_decode_json = msgspec.json.Decoder().decode


class HttpClient:
    """The connections to one daemon. A request that fails raises ``DaemonError``, and is not retried."""

    def __init__(
        self,
        address: Address,
        *,
        timeout_s: float,
        max_answer_bytes: int,
        max_line_bytes: int,
        on_wait: Callable[[], None] | None = None,
    ) -> None:
        """
        :param timeout_s: the maximum time to connect, and to wait for a sign of life of the daemon, in seconds.
        :param max_answer_bytes: the limit for an answer that is read as a whole.
        :param max_line_bytes: the limit for a line in ``get_items``.
        :param on_wait: is called each time the daemon is found alive while a costly request gets no data.
        :raises ValueError: the URL or the CA file of ``address`` is invalid.
        """
        self._address = address
        self._timeout_s = timeout_s
        self._on_wait = on_wait
        self._max_answer_bytes = max_answer_bytes
        self._max_line_bytes = max_line_bytes
        self._has_answered = False
        """Whether the head of an answer has arrived, which shows that the scheme and the port are right."""
        # For http the context is never used. Without one, httpx would take the time to load all authorities.
        tls = address.tls() or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        socket_path = str(address.socket_path) if address.socket_path else None
        transport = httpx.AsyncHTTPTransport(verify=tls, trust_env=False, uds=socket_path)
        # On a Unix socket, compression would only cost time.
        headers = {"Accept-Encoding": "identity"} if socket_path else {}
        # ``Address`` does not make the checks of httpx, because a WebSocket client can use some of these URLs.
        with _refusing_invalid_url(address.url):
            # Proxies from the environment are not used, because they could read the token.
            self._http = httpx.AsyncClient(
                base_url=address.url, transport=transport, headers=headers, timeout=timeout_s, trust_env=False
            )

    async def close(self) -> None:
        """Close all connections."""
        with _explaining_closed_loop():
            await self._http.aclose()

    def url(self, path: str) -> str:
        """Return the URL of a path, for the text of an error."""
        return f"{self._address.url}{path}"

    async def get_body(self, path: str, parameters: Parameters) -> bytes:
        """Return the body of an answer."""
        async with self._request(path, parameters) as (_, pieces):
            return await _read_body(self.url(path), pieces, self._max_answer_bytes)

    async def get_map(self, path: str, parameters: Parameters) -> dict[str, Any]:
        """The same as ``get_body``, for an answer that is a JSON object."""
        body = await self.get_body(path, parameters)
        return decode_map(self.url(path), body)

    async def get_health(self) -> dict[str, Any]:
        """Return the answer of ``/health``, also that of an unhealthy daemon. Any other 503 is a refusal."""
        url = self.url("/health")
        async with self._request("/health", {}, other_status=HTTPStatus.SERVICE_UNAVAILABLE) as (response, pieces):
            body = await _read_body(url, pieces, self._max_answer_bytes)
        if response.status_code == HTTPStatus.OK:
            return decode_map(url, body)
        with suppress(DaemonError):
            report = decode_map(url, body)
            if report.get("status") == "unhealthy":
                return report
        raise from_refusal(url, response.status_code, body, response.headers.get("Retry-After"))

    async def get_pieces(self, path: str, parameters: Parameters) -> AsyncGenerator[bytes]:
        """Yield the body of an answer in pieces, as they arrive."""
        async with self._request(path, parameters) as (_, pieces):
            async for piece in pieces:
                yield piece

    async def get_items(self, path: str, parameters: Parameters) -> AsyncGenerator[dict[str, Any]]:
        """Yield the JSON object in each line of an answer, as it arrives."""
        url = self.url(path)
        async with (
            self._request(path, parameters, accept="application/x-ndjson") as (_, pieces),
            aclosing(_read_lines(url, pieces, self._max_line_bytes)) as lines,
        ):
            async for line in lines:
                yield decode_map(url, line)

    async def act(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Send a request that changes something, and return its answer. An error says if that may have happened."""
        url = self.url(path)
        try:
            async with self._request(path, {}, method=method, body=body, other_status=HTTPStatus.CREATED) as answer:
                _, pieces = answer
                return decode_map(url, await _read_body(url, pieces, self._max_answer_bytes))
        except DaemonError as error:
            # A proxy answers so if the daemon is late. The daemon's own refusals have a code, and say what holds.
            is_of_proxy = error.code is None and (error.status or 0) >= HTTPStatus.INTERNAL_SERVER_ERROR
            was_sent = not isinstance(error.__context__, httpx.ConnectError | httpx.ConnectTimeout)
            is_unanswered = was_sent and error.status is None and error.retryable
            if is_of_proxy or is_unanswered:
                raise DaemonError(f"{error}; the action may still take effect", status=error.status) from None
            raise

    @asynccontextmanager
    async def _request(
        self,
        path: str,
        parameters: Parameters,
        *,
        method: str = "GET",
        body: Mapping[str, Any] | None = None,
        other_status: int | None = None,
        accept: str | None = None,
    ) -> AsyncIterator[tuple[httpx.Response, AsyncIterator[bytes]]]:
        """Send a request, and yield its response and an iterator over the pieces of the body.

        :param body: is sent as JSON.
        :param other_status: one beside 200 that is not raised as a refusal.
        :param accept: the media type to ask for.
        :raises ValueError: the path or the query is too long, or has a control character.
        :raises DaemonError: the request has failed, also while the caller reads the body.
        """
        url = self.url(path)
        query = {name: value for name, value in parameters.items() if value is not None}
        headers = self._address.headers()
        if accept is not None:
            headers["Accept"] = accept
        is_costly = COSTLY_PATH.fullmatch(path) is not None
        timeout = (
            httpx.Timeout(self._timeout_s, read=max(MAX_WAIT_S, self._timeout_s)) if is_costly else self._http.timeout
        )
        with _refusing_invalid_url(url):
            request = self._http.build_request(method, path, params=query, json=body, headers=headers, timeout=timeout)
        try:
            async with self._while_daemon_lives(is_costly):
                with _explaining_closed_loop():
                    response = await self._http.send(request, stream=True)
            self._has_answered = True
            async with aclosing(response), aclosing(self._read_pieces(response, is_costly)) as pieces:
                if response.status_code not in (HTTPStatus.OK, other_status):
                    raise await _read_refusal(url, response, pieces)
                yield response, pieces
        except httpx.HTTPError as error:
            raise self._request_error(url, error) from None
        # httpcore wraps the errors of TLS only during the handshake.
        except ssl.SSLError as error:
            raise _late_tls_error(url, error) from None

    async def _read_pieces(self, response: httpx.Response, is_costly: bool) -> AsyncGenerator[bytes]:
        pieces = response.aiter_bytes()
        while True:
            async with self._while_daemon_lives(is_costly):
                piece = await anext(pieces, None)
            if piece is None:
                return
            yield piece

    @asynccontextmanager
    async def _while_daemon_lives(self, is_costly: bool) -> AsyncIterator[None]:
        """Cancel the wait of a costly request when the daemon has given no sign of life for ``timeout_s``.

        :raises httpx.ReadTimeout: that has happened.
        """
        if not is_costly:
            yield
            return
        try:
            async with asyncio.timeout(self._timeout_s + _CONNECT_MARGIN_S) as deadline:
                checks = asyncio.create_task(self._extend_while_alive(deadline))
                try:
                    yield
                finally:
                    checks.cancel()
        except TimeoutError:
            raise httpx.ReadTimeout("timeout") from None

    async def _extend_while_alive(self, deadline: asyncio.Timeout) -> None:
        """Request ``/health`` again and again. The daemon answers it at once, however long its queues are."""
        while True:
            await asyncio.sleep(self._timeout_s / _CHECKS_PER_TIMEOUT)
            try:
                health = await self.get_health()
            except DaemonError:
                continue
            # A proxy can answer in place of a dead daemon.
            if "status" in health and not deadline.expired():
                deadline.reschedule(asyncio.get_running_loop().time() + self._timeout_s)
                if self._on_wait is not None:
                    self._on_wait()

    def _request_error(self, url: str, error: httpx.HTTPError) -> DaemonError:
        if isinstance(error, httpx.ConnectError | httpx.ConnectTimeout):
            tls_failure = find_tls_error(error)
            if tls_failure is not None and isinstance(error, httpx.ConnectTimeout):
                # The port has accepted the connection, and then was silent. That is no failure of TLS.
                return DaemonError(f"{url}: {_error_text(error)}", retryable=True)
            if tls_failure is not None:
                return tls_error(self._address.url, tls_failure)
            return DaemonError(f"no daemon at {self._address.url}: {_error_text(error)}", retryable=True)
        reason = _error_text(error).rstrip(".")
        if isinstance(error, httpx.RemoteProtocolError) and self._has_answered:
            reason = f"the connection has ended too early ({reason}); the daemon may have stopped"
        elif isinstance(error, httpx.RemoteProtocolError):
            is_plain = self._address.url.startswith("http:")
            # These are h11's words for an answer that starts with a binary byte, as HTTP/2 does.
            if reason == "illegal request line":
                reason = f"the answer is not HTTP/1; {GRPC_PORT_ADVICE}"
            # A port with TLS closes a plain connection without an answer. After the handshake, so does a gRPC port.
            elif is_plain:
                reason += "; the daemon may have stopped. Or it uses TLS: then use https://"
            else:
                reason += f"; {GRPC_PORT_ADVICE}"
        return DaemonError(f"{url}: {reason}", retryable=True)


def _late_tls_error(url: str, error: ssl.SSLError) -> DaemonError:
    """Return the error for a failure after the handshake. With TLS 1.3, a server refuses a client only then."""
    text = system_error_text(error)
    if "certificate required" in text:
        advice = "this client can't present one, so use an address that needs none"
        return DaemonError(f"{url}: the server requires a client certificate; {advice} ({text})")
    return DaemonError(f"{url}: the TLS connection has failed: {text}", retryable=True)


@contextmanager
def _refusing_invalid_url(url: str) -> Iterator[None]:
    """Raise ``ValueError`` for a URL that httpx refuses, as ``Address`` does for other invalid ones."""
    try:
        yield
    except httpx.InvalidURL as error:
        raise ValueError(f"{url!r}: the URL is invalid: {error}") from None


@contextmanager
def _explaining_closed_loop() -> Iterator[None]:
    """Add the remedy to asyncio's error about a connection of an earlier event loop."""
    try:
        yield
    except RuntimeError as error:
        if str(error) != "Event loop is closed":
            raise
        raise RuntimeError(
            f"{error}: this Api has a connection of an earlier event loop. Use one Api for each loop: open it with"
            " 'async with' in the coroutine that asyncio.run runs"
        ) from None


def decode_map(url: str, text: bytes) -> dict[str, Any]:
    """Return the JSON object in an answer from ``url``.

    :raises DaemonError: ``text`` is no JSON object.
    """
    try:
        decoded = _decode_json(text)
    except (ValueError, RecursionError) as error:
        raise DaemonError(f"{url}: the answer is not JSON ({error}); is this norikv-vizd?") from None
    if not isinstance(decoded, dict):
        raise DaemonError(f"{url}: the answer is not a JSON object; is this norikv-vizd?")
    return decoded


async def _read_body(url: str, body: AsyncIterator[bytes], max_bytes: int) -> bytes:
    pieces = []
    size = 0
    async for piece in body:
        pieces.append(piece)
        size += len(piece)
        if size > max_bytes:
            raise DaemonError(f"{url}: the answer is larger than {max_bytes // _MIB} MiB; request less data")
    return b"".join(pieces)


async def _read_refusal(url: str, response: httpx.Response, pieces: AsyncIterator[bytes]) -> DaemonError:
    body = b""
    async for piece in pieces:
        body += piece
        if len(body) > _MAX_REFUSAL_BYTES:
            break
    headers = response.headers
    return from_refusal(url, response.status_code, body, headers.get("Retry-After"), headers.get("Location", ""))


async def _read_lines(url: str, pieces: AsyncIterator[bytes], max_bytes: int) -> AsyncGenerator[bytes]:
    """Yield the lines of a body. Unlike ``aiter_lines`` of httpx, this limits the size of a line."""
    unfinished = bytearray()
    async for piece in pieces:
        *line_ends, next_start = piece.split(b"\n")
        for line_end in line_ends:
            yield bytes(unfinished) + line_end
            unfinished.clear()
        unfinished += next_start
        if len(unfinished) > max_bytes:
            raise DaemonError(f"{url}: a line is larger than {max_bytes // _MIB} MiB; is this norikv-vizd?")
    if unfinished:
        raise incomplete_error(url)


def incomplete_error(url: str) -> DaemonError:
    """Return the error for an answer that has ended too early."""
    return DaemonError(f"{url}: the answer is incomplete", retryable=True)


def _error_text(error: httpx.HTTPError) -> str:
    """Return the text of the innermost cause, because the outer exceptions have no details."""
    if isinstance(error, httpx.TimeoutException):
        return "timeout"
    cause = _innermost_cause(error)
    if isinstance(cause, OSError):
        return system_error_text(cause)
    return str(cause) or str(error) or type(error).__name__


def _innermost_cause(error: BaseException) -> BaseException:
    cause = error.__cause__ or error.__context__
    if cause is None:
        return error
    return _innermost_cause(cause)

"""The HTTP requests of ``Api``: sends them, reads answers of a limited size, and explains why a request has failed."""

import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Container, Mapping
from contextlib import aclosing, asynccontextmanager
from http import HTTPStatus
from typing import Any

import httpx
import msgspec

from vizd.client.address import Address
from vizd.client.errors import DaemonError, find_tls_error, from_refusal, system_error_text, tls_error

__all__ = ["HttpClient", "Parameters", "decode_map", "incomplete_error"]

_MIB = 1024 * 1024
_MAX_REFUSAL_BYTES = 64 * 1024
"""Reading a refusal stops after this size. Only another server than the daemon sends such a large one."""

Parameters = Mapping[str, str | int | None]
"""The query of a request. Parameters that are ``None`` are left out."""

_decode_json = msgspec.json.Decoder().decode


class HttpClient:
    """The connections to one daemon. A request that fails raises ``DaemonError``, and is not retried."""

    def __init__(self, address: Address, *, timeout_s: float, max_answer_bytes: int, max_line_bytes: int) -> None:
        """
        :param timeout_s: the maximum time to connect, and to wait for the next bytes of an answer, in seconds.
        :param max_answer_bytes: the limit for an answer that is read as a whole.
        :param max_line_bytes: the limit for a line in ``get_items``.
        :raises ValueError: the CA file of ``address`` is invalid.
        """
        self._address = address
        self._max_answer_bytes = max_answer_bytes
        self._max_line_bytes = max_line_bytes
        # For http the context is never used. Without one, httpx would take the time to load all authorities.
        tls = address.tls() or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # Proxies from the environment are not used, because they could read the token.
        self._http = httpx.AsyncClient(base_url=address.url, verify=tls, timeout=timeout_s, trust_env=False)

    async def close(self) -> None:
        """Close all connections."""
        await self._http.aclose()

    def url(self, path: str) -> str:
        """Return the URL of a path, for the text of an error."""
        return f"{self._address.url}{path}"

    async def get_body(self, path: str, parameters: Parameters, statuses: Container[int] = (HTTPStatus.OK,)) -> bytes:
        """Return the body of an answer.

        :param statuses: those of a successful response.
        """
        async with self._get(path, parameters, statuses=statuses) as response:
            return await _read_body(self.url(path), response, self._max_answer_bytes)

    async def get_map(
        self, path: str, parameters: Parameters, statuses: Container[int] = (HTTPStatus.OK,)
    ) -> dict[str, Any]:
        """The same as ``get_body``, for an answer that is a JSON object."""
        body = await self.get_body(path, parameters, statuses)
        return decode_map(self.url(path), body)

    async def get_pieces(self, path: str, parameters: Parameters) -> AsyncGenerator[bytes, None]:
        """Yield the body of an answer in pieces, as they arrive."""
        async with self._get(path, parameters) as response:
            async for piece in response.aiter_bytes():
                yield piece

    async def get_items(self, path: str, parameters: Parameters) -> AsyncGenerator[dict[str, Any], None]:
        """Yield the JSON object in each line of an answer, as it arrives."""
        url = self.url(path)
        async with (
            self._get(path, parameters, accept="application/x-ndjson") as response,
            aclosing(_read_lines(url, response, self._max_line_bytes)) as lines,
        ):
            async for line in lines:
                yield decode_map(url, line)

    @asynccontextmanager
    async def _get(
        self,
        path: str,
        parameters: Parameters,
        *,
        statuses: Container[int] = (HTTPStatus.OK,),
        accept: str | None = None,
    ) -> AsyncIterator[httpx.Response]:
        """Send a request, and yield its response before the body is read.

        :param statuses: those of a successful response.
        :param accept: the media type to ask for.
        :raises DaemonError: the request has failed, also while the caller reads the body.
        """
        url = self.url(path)
        query = {name: value for name, value in parameters.items() if value is not None}
        headers = self._address.headers()
        if accept is not None:
            headers["Accept"] = accept
        try:
            async with self._http.stream("GET", path, params=query, headers=headers) as response:
                if response.status_code not in statuses:
                    raise await _read_refusal(url, response)
                yield response
        except httpx.HTTPError as error:
            raise self._request_error(url, error) from None

    def _request_error(self, url: str, error: httpx.HTTPError) -> DaemonError:
        if isinstance(error, httpx.ConnectError | httpx.ConnectTimeout):
            tls_failure = find_tls_error(error)
            if tls_failure is not None:
                return tls_error(self._address.url, tls_failure)
            return DaemonError(f"no daemon at {self._address.url}: {_error_text(error)}", retryable=True)
        reason = _error_text(error).rstrip(".")
        # A port with TLS closes a plain connection without an answer.
        if self._address.url.startswith("http:") and isinstance(error, httpx.RemoteProtocolError):
            reason += "; if the daemon uses TLS, use https://"
        return DaemonError(f"{url}: {reason}", retryable=True)


def decode_map(url: str, text: bytes) -> dict[str, Any]:
    """Return the JSON object in an answer from ``url``.

    :raises DaemonError: ``text`` is no JSON object.
    """
    try:
        decoded = _decode_json(text)
    except msgspec.DecodeError as error:
        raise DaemonError(f"{url}: the answer is not JSON ({error}); is this norikv-vizd?") from None
    if not isinstance(decoded, dict):
        raise DaemonError(f"{url}: the answer is not a JSON object; is this norikv-vizd?")
    return decoded


async def _read_body(url: str, response: httpx.Response, max_bytes: int) -> bytes:
    pieces = []
    size = 0
    async for piece in response.aiter_bytes():
        pieces.append(piece)
        size += len(piece)
        if size > max_bytes:
            raise DaemonError(f"{url}: the answer is larger than {max_bytes // _MIB} MiB; request less data")
    return b"".join(pieces)


async def _read_refusal(url: str, response: httpx.Response) -> DaemonError:
    body = b""
    async for piece in response.aiter_bytes():
        body += piece
        if len(body) > _MAX_REFUSAL_BYTES:
            break
    return from_refusal(url, response.status_code, body, response.headers.get("Retry-After"))


async def _read_lines(url: str, response: httpx.Response, max_bytes: int) -> AsyncGenerator[bytes, None]:
    """Yield the lines of a body. Unlike ``aiter_lines`` of httpx, this limits the size of a line."""
    unfinished = bytearray()
    async for piece in response.aiter_bytes():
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

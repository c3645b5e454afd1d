"""An asyncio client for the HTTP API of a daemon, see ``docs/reference/http.md``.

    async with Api("http://127.0.0.1:9090") as api:
        print((await api.stats())["connected_clients"])
        async for item in api.history(types=["raft"]):
            ...

All errors are ``DaemonError``, with a text of one line for the user.
"""

import ssl
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing
from pathlib import Path
from types import TracebackType
from typing import Any, Self, cast
from urllib.parse import quote

import httpx
import msgspec

from vizd.client.address import Address, Token
from vizd.client.errors import DaemonError, find_tls_error, from_refusal, system_error_text, tls_error
from vizd.client.incidents import Incidents, Reachability, ShardCopies
from vizd.client.subscription import filter_list

__all__ = ["Api"]

MAX_ANSWER_BYTES = 256 * 1024 * 1024
"""The maximum size of an answer that is read as a whole. A history is read line by line and has no limit."""
MAX_LINE_BYTES = 64 * 1024 * 1024
"""The maximum size of a line of a history. A window has at most about 2 MiB."""
_MAX_REFUSAL_BYTES = 64 * 1024

_decode = msgspec.json.Decoder().decode


class Api:
    """A client of one daemon. All times are milliseconds since the Unix epoch. Requests can raise ``DaemonError``."""

    def __init__(
        self, url: str, *, token: Token | None = None, ca: Path | None = None, timeout_s: float = 10.0
    ) -> None:
        """
        :param url: such as ``http://127.0.0.1:9090``.
        :param token: see ``Address``.
        :param ca: see ``Address``.
        :param timeout_s: the maximum time to connect, and to wait for the next bytes of an answer, in seconds.
        :raises ValueError: ``url`` or ``ca`` is invalid.
        """
        self.address = Address(url, token, ca)
        # For http the context is never used. Without one, httpx would take the time to load all authorities.
        tls = self.address.tls() or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # Proxies from the environment are not used, because they could read the token.
        self._http = httpx.AsyncClient(base_url=self.address.url, verify=tls, timeout=timeout_s, trust_env=False)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Close all connections."""
        await self._http.aclose()

    async def stats(self) -> dict[str, Any]:
        """Return ``/api/stats``."""
        return await self._get_map("/api/stats", {})

    async def health(self) -> dict[str, Any]:
        """Return ``/health``, also if the daemon is unhealthy."""
        return await self._get_map("/health", {}, also=(503,))

    async def state(
        self,
        *,
        at_ms: int | None = None,
        nodes: Iterable[int] = (),
        types: Iterable[str] = (),
        shards: Iterable[int] = (),
    ) -> dict[str, Any]:
        """Return ``/api/state``: the newest event of each key.

        :param at_ms: the time of the state; ``None``: now.
        """
        return await self._get_map("/api/state", {"at": at_ms, **_filter_parameters(nodes, types, shards)})

    async def coverage(self, *, from_ms: int | None = None, to_ms: int | None = None) -> dict[str, Any]:
        """Return ``/api/coverage``: when events of each node are missing."""
        return await self._get_map("/api/coverage", {"from": from_ms, "to": to_ms})

    async def cluster(
        self, *, from_ms: int | None = None, to_ms: int | None = None, after: int | None = None
    ) -> dict[str, Any]:
        """Return ``/api/cluster``: the verdict about each node and shard, now or over time.

        :param after: the ``change`` of an earlier answer, to receive only later changes.
        """
        return await self._get_map("/api/cluster", {"from": from_ms, "to": to_ms, "after": after})

    async def shards(self, *, at_ms: int | None = None, shards: Iterable[int] = ()) -> dict[str, Any]:
        """Return ``/api/shards``: each shard with its elections and the measurements of its replicas.

        :param at_ms: the time of the answer; ``None``: now.
        """
        return await self._get_newer_map("/api/shards", {"at": at_ms, **_filter_parameters((), (), shards)})

    async def insight(self) -> dict[str, Any]:
        """Return ``/api/insight``: the findings."""
        return await self._get_map("/api/insight", {})

    async def incidents(
        self,
        *,
        from_ms: int | None = None,
        to_ms: int | None = None,
        at_ms: int | None = None,
        only_open: bool = False,
    ) -> Incidents:
        """Return ``/api/incidents``: a summary of the cluster, and the incidents.

        :param from_ms: only incidents that had not ended before this time, and with ``to_ms`` had begun by then.
        :param at_ms: return the summary and the incidents as they were at this time.
        :param only_open: only incidents that have not ended.
        """
        asked = {"from": from_ms, "to": to_ms, "at": at_ms, "open": "true" if only_open else None}
        answer = await self._get_newer_map("/api/incidents", asked)
        for incident in answer.get("incidents", ()):
            incident.setdefault("impact", None)  # Older daemons do not report these.
            incident.setdefault("archived", False)
        return cast(Incidents, answer)

    async def incident_file(self, incident_id: str) -> AsyncGenerator[bytes, None]:
        """Yield the incident file of one incident in pieces, as they arrive. ``vizctl replay`` can read it.

        A caller that may stop early has to close the generator, as that of ``history``.

        :param incident_id: the ``id`` of the incident.
        """
        try:
            async with aclosing(self._get_pieces(f"/api/incidents/{quote(incident_id, safe='')}/file", {})) as pieces:
                async for piece in pieces:
                    yield piece
        except DaemonError as refusal:
            if refusal.status == 404:
                await self.incidents(only_open=True)  # Raises the error that reports an older daemon.
            raise

    def export_file(self, *, from_ms: int | None = None, to_ms: int | None = None) -> AsyncGenerator[bytes, None]:
        """Yield the incident file of a time range in pieces, as ``incident_file``. An older daemon answers with 404."""
        return self._get_pieces("/api/export", {"from": from_ms, "to": to_ms})

    async def _get_pieces(self, path: str, asked: Mapping[str, str | int | None]) -> AsyncGenerator[bytes, None]:
        where = f"{self.address.url}{path}"
        try:
            async with self._http.stream(
                "GET", path, params=_without_none(asked), headers=self.address.headers()
            ) as response:
                if response.status_code != 200:
                    raise await _read_refusal(where, response)
                async for piece in response.aiter_bytes():
                    yield piece
        except httpx.HTTPError as error:
            raise self._request_error(where, error) from None

    async def incident_report(self, incident_id: str) -> str:
        """Return the report of an incident, in Markdown.

        :param incident_id: the ``id`` of the incident.
        """
        path = f"/api/incidents/{quote(incident_id, safe='')}/report"
        try:
            return (await self._get_body(path, {})).decode(errors="replace")
        except DaemonError as error:
            # For an unknown path, the daemon lists those that it has.
            if error.status == 404 and "/api/stats" in str(error) and "{id}/report" not in str(error):
                raise self._older_daemon("reports", error) from None
            raise

    async def availability(self, *, from_ms: int | None = None, to_ms: int | None = None) -> dict[str, Any]:
        """Return ``/api/availability``: for how long all shards took writes, in total and on each day of UTC."""
        return await self._get_newer_map("/api/availability", {"from": from_ms, "to": to_ms})

    async def availability_csv(self, *, from_ms: int | None = None, to_ms: int | None = None) -> str:
        """Return the days of ``availability`` as CSV."""
        body = await self._get_body("/api/availability", {"from": from_ms, "to": to_ms, "format": "csv"})
        return body.decode(errors="replace")

    async def reachability(self, *, at_ms: int | None = None) -> Reachability:
        """Return ``/api/reachability``: which nodes can't reach which others.

        :param at_ms: the time of the answer; ``None``: now.
        """
        return cast(Reachability, await self._get_newer_map("/api/reachability", {"at": at_ms}))

    async def copies(self) -> list[ShardCopies]:
        """Return the items of ``/api/copies``: which nodes have a replica of each shard."""
        return cast(list[ShardCopies], (await self._get_newer_map("/api/copies", {}))["copies"])

    async def timeline(
        self,
        *,
        from_ms: int | None = None,
        to_ms: int | None = None,
        step_ms: int | None = None,
        nodes: Iterable[int] = (),
    ) -> dict[str, Any]:
        """Return ``/api/timeline``: event counts and measurements in equal time steps."""
        asked = {"from": from_ms, "to": to_ms, "step_ms": step_ms, **_filter_parameters(nodes, (), ())}
        return await self._get_map("/api/timeline", asked)

    async def history(
        self,
        *,
        from_ms: int | None = None,
        to_ms: int | None = None,
        nodes: Iterable[int] = (),
        types: Iterable[str] = (),
        shards: Iterable[int] = (),
        limit: int | None = None,
    ) -> AsyncGenerator[dict[str, Any], None]:
        """Yield the items of ``/api/history`` as they arrive, so the answer can be larger than the memory.

        A caller that may stop early has to close the generator: ``async with aclosing(api.history()) as items``.

        Each item is a map: a batch (``window_start``, ``window_end``, ``events``, ``summary``), a gap
        (``{"gap": {...}}``), or as the last item the totals (``{"total_events": .., "next_from": ..}``). An answer
        without totals is incomplete and raises ``DaemonError``.
        """
        asked = {"from": from_ms, "to": to_ms, "limit": limit, **_filter_parameters(nodes, types, shards)}
        where = f"{self.address.url}/api/history"
        accept = {"Accept": "application/x-ndjson", **self.address.headers()}
        is_whole = False
        try:
            async with self._http.stream(
                "GET", "/api/history", params=_without_none(asked), headers=accept
            ) as response:
                if response.status_code != 200:
                    raise await _read_refusal(where, response)
                async with aclosing(_read_lines(where, response)) as lines:
                    async for line in lines:
                        item = _decode_map(where, line)
                        is_whole = "total_events" in item
                        yield item
        except httpx.HTTPError as error:
            raise self._request_error(where, error) from None
        if not is_whole:
            raise DaemonError(f"{where}: the answer is incomplete", may_pass=True)

    async def _get_map(
        self, path: str, asked: Mapping[str, str | int | None], also: tuple[int, ...] = ()
    ) -> dict[str, Any]:
        return _decode_map(f"{self.address.url}{path}", await self._get_body(path, asked, also))

    async def _get_body(self, path: str, asked: Mapping[str, str | int | None], also: tuple[int, ...] = ()) -> bytes:
        where = f"{self.address.url}{path}"
        try:
            async with self._http.stream(
                "GET", path, params=_without_none(asked), headers=self.address.headers()
            ) as response:
                if response.status_code not in (200, *also):
                    raise await _read_refusal(where, response)
                return await _read_body(where, response, MAX_ANSWER_BYTES)
        except httpx.HTTPError as error:
            raise self._request_error(where, error) from None

    async def _get_newer_map(self, path: str, asked: Mapping[str, str | int | None]) -> dict[str, Any]:
        """Return an answer that older daemons do not have, and report such a daemon."""
        try:
            return await self._get_map(path, asked)
        except DaemonError as error:
            if error.status != 404 or error.code is None:  # Only norikv-vizd sends a code.
                raise
            raise self._older_daemon(path, error) from None

    def _older_daemon(self, missing: str, error: DaemonError) -> DaemonError:
        text = f"{self.address.url}: this norikv-vizd is an older version without {missing}; update it"
        return DaemonError(text, status=error.status, code=error.code)

    def _request_error(self, where: str, error: httpx.HTTPError) -> DaemonError:
        if isinstance(error, httpx.ConnectError | httpx.ConnectTimeout):
            if cause := find_tls_error(error):
                return tls_error(self.address.url, cause)
            return DaemonError(f"no daemon at {self.address.url}: {_error_text(error)}", may_pass=True)
        is_plain = self.address.url.startswith("http:") and isinstance(error, httpx.RemoteProtocolError)
        advice = "; if the daemon uses TLS, use https://" if is_plain else ""
        return DaemonError(f"{where}: {_error_text(error).rstrip('.')}{advice}", may_pass=True)


def _filter_parameters(
    nodes: Iterable[int], types: Iterable[str], shards: Iterable[int]
) -> dict[str, str | int | None]:
    lists = {"nodes": nodes, "types": types, "shards": shards}
    return {name: ",".join(map(str, filter_list(each))) or None for name, each in lists.items()}


def _without_none(asked: Mapping[str, str | int | None]) -> dict[str, str | int]:
    return {name: value for name, value in asked.items() if value is not None}


def _decode_map(where: str, text: bytes | bytearray) -> dict[str, Any]:
    try:
        item = _decode(text)
    except msgspec.DecodeError as error:
        raise DaemonError(f"{where}: the answer is not JSON ({error}); is this norikv-vizd?") from None
    if not isinstance(item, dict):
        raise DaemonError(f"{where}: the answer is not a JSON object; is this norikv-vizd?")
    return item


async def _read_body(where: str, response: httpx.Response, most_bytes: int) -> bytes:
    pieces, size = [], 0
    async for piece in response.aiter_bytes():
        pieces.append(piece)
        size += len(piece)
        if size > most_bytes:
            raise DaemonError(f"{where}: the answer is larger than {most_bytes >> 20} MiB; request less data")
    return b"".join(pieces)


async def _read_refusal(where: str, response: httpx.Response) -> DaemonError:
    body = b""
    async for piece in response.aiter_bytes():
        body += piece
        if len(body) > _MAX_REFUSAL_BYTES:
            break
    return from_refusal(where, response.status_code, body, response.headers.get("Retry-After"))


async def _read_lines(where: str, response: httpx.Response) -> AsyncGenerator[bytes, None]:
    rest = bytearray()
    async for piece in response.aiter_bytes():
        *whole, last = piece.split(b"\n")
        for line in whole:
            yield bytes(rest) + line
            rest.clear()
        rest += last
        if len(rest) > MAX_LINE_BYTES:
            raise DaemonError(f"{where}: a line is larger than {MAX_LINE_BYTES >> 20} MiB; is this norikv-vizd?")
    if rest:
        raise DaemonError(f"{where}: the answer is incomplete", may_pass=True)


def _error_text(error: httpx.HTTPError) -> str:
    """Return the text of the innermost cause; the outer exceptions have no details."""
    cause: BaseException = error
    while cause.__cause__ is not None or cause.__context__ is not None:
        cause = cause.__cause__ or cause.__context__ or cause
    if isinstance(error, httpx.TimeoutException):
        return "timeout"
    if isinstance(cause, OSError):
        return system_error_text(cause)
    return str(cause) or str(error) or type(error).__name__

"""The HTTP port of a NoriKV node: waits for it, and reads keys from it. Nothing here writes."""

import asyncio
import time
from collections.abc import Iterable, Iterator
from contextlib import aclosing
from typing import Annotated

import httpx
import msgspec

from vizd import __version__

__all__ = ["NodeHealth", "NodePort"]

READS_AT_ONCE = 4
"""Each first read of a shard allocates 256 MiB on the disk of the node, which also serves its clients."""
READ_TIMEOUT_S = 120.0
"""In a recording, an engine took 46 s to open."""
_HEALTH_TIMEOUT_S = 5.0
_RETRY_S = 0.5
_MAX_HEALTH_BYTES = 1024 * 1024
"""NoriKV's answer has about 1 kB."""
_MAX_SHARDS = 65_536
"""The daemon knows no more, and the search for their keys takes seconds."""


class NodeHealth(msgspec.Struct, frozen=True):
    """The fields of ``/health`` that say which node this is, and how it routes keys."""

    node_id: str
    total_shards: Annotated[int, msgspec.Meta(ge=1, le=_MAX_SHARDS)]


class NodePort:
    """Sends no token, uses no proxy, and follows no redirect. Call ``aclose`` at the end."""

    def __init__(self, url: str) -> None:
        """:raises ValueError: this is no URL of an HTTP port."""
        try:
            parsed = httpx.URL(url)
        except httpx.InvalidURL:
            parsed = httpx.URL()
        has_valid_port = parsed.port is None or 0 < parsed.port < 2**16
        if parsed.scheme not in ("http", "https") or not parsed.host or not has_valid_port or parsed.query:
            raise ValueError("it is not the URL of a node's HTTP port, such as http://db-1:8080")
        self.url = str(parsed.copy_with(userinfo=b"")).removesuffix("/")
        """Without a password, for messages."""
        headers = {"User-Agent": f"norikv-vizd/{__version__}", "Accept-Encoding": "identity"}
        self._client = httpx.AsyncClient(base_url=parsed, headers=headers, trust_env=False, timeout=None)  # noqa: S113

    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    async def wait_for_health(self, until_s: float) -> NodeHealth:
        """Ask until the node answers.

        :param until_s: by ``time.monotonic``.
        :raises ValueError: it has not answered by then, or the answer is not that of NoriKV.
        """
        while True:
            try:
                return await self._health()
            except (httpx.RequestError, TimeoutError, _NotReady) as error:
                if time.monotonic() >= until_s:
                    problem = f"{self.url} does not answer: {_cause(error)}"
                    raise ValueError(f"{problem}. Check that the node runs, and that this is its http_addr") from None
            await asyncio.sleep(_RETRY_S)

    async def _health(self) -> NodeHealth:
        body = bytearray()
        async with asyncio.timeout(_HEALTH_TIMEOUT_S), self._client.stream("GET", "health") as response:
            # A proxy answers so while the node starts.
            if response.is_server_error:
                raise _NotReady(f"its /health has the status {response.status_code}")
            async with aclosing(response.aiter_raw()) as chunks:  # type: ignore[type-var]
                async for chunk in chunks:
                    body += chunk
                    if len(body) > _MAX_HEALTH_BYTES:
                        break
        try:
            return msgspec.json.decode(body, type=NodeHealth)
        except (msgspec.DecodeError, RecursionError) as error:
            problem = error if response.is_success else f"the status is {response.status_code}"
            raise ValueError(f"{self.url}/health does not answer as NoriKV does: {problem}") from None

    async def read_keys(self, keys: Iterable[str]) -> str:
        """Read each key once, whatever the answer is. Return why the reads have stopped early; else an empty text."""
        unread = iter(keys)
        failures: list[str] = []
        await asyncio.gather(*(self._read_in_turn(unread, failures) for _ in range(READS_AT_ONCE)))
        return failures[0] if failures else ""

    async def _read_in_turn(self, unread: Iterator[str], failures: list[str]) -> None:
        for key in unread:
            try:
                # The body can be a user's value, and the status shows nothing: a follower answers 503 too.
                async with asyncio.timeout(READ_TIMEOUT_S), self._client.stream("GET", f"kv/{key}"):
                    pass
            except (httpx.RequestError, TimeoutError) as error:
                # It is not repeated: the node may still work on it, and two reads at once can open a shard twice.
                failures.append(f"a read from {self.url} has failed: {_cause(error)}")
            if failures:
                return


class _NotReady(Exception):
    """The port answers, but the node does not yet."""


def _cause(error: Exception) -> str:
    if isinstance(error, TimeoutError):
        return "the request has timed out"
    return str(error).removesuffix(".") or "the connection was closed"

"""Asks a norikv-server on its own ports.

It calls nothing but ``WatchCluster``, ``/health`` and ``/metrics``: a request for a key would open a shard, which takes
256 MiB of disk.
"""

import asyncio
import errno
import socket
from typing import Any

import anyio._backends._asyncio  # noqa: F401 -- httpx would import it after twistd has dropped its privileges
import grpc.aio
import httpx

from vizd import __version__
from vizd.watch.address import NodeAddress
from vizd.watch.answers import Health, RequestTotals, View, WrongAnswer, parse_health, parse_metrics, parse_view

__all__ = ["NoAnswer", "Probe", "Refused"]

WATCH_CLUSTER = "/norikv.v1.Meta/WatchCluster"
TIMEOUT_S = 10.0
"""For a whole answer. An overloaded node gets no second question meanwhile."""
MAX_VIEW_BYTES = 4 << 20
"""A view has 16 kB with 1,024 shards."""
MAX_BODY_BYTES = 1 << 20
"""The metrics have up to 10 kB."""

_USER_AGENT = f"norikv-vizd/{__version__}"
_CHANNEL_OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.http2.bdp_probe", 0),  # It would add a ping to each question.
    ("grpc.max_receive_message_length", MAX_VIEW_BYTES),
    ("grpc.primary_user_agent", _USER_AGENT),
)


class NoAnswer(Exception):
    """The node may be frozen, overloaded or cut off. The text is a clause that follows the address."""


class Refused(NoAnswer):
    """No process listens on the port."""

    def __init__(self) -> None:
        super().__init__("refuses connections: start the node, or check the port")


class Probe:
    """The connections to the two ports of one node. Ask each port one question at a time.

    The methods raise ``NoAnswer`` or ``WrongAnswer``.

    :ivar timeout_s: for each answer.
    """

    def __init__(self, address: NodeAddress, timeout_s: float = TIMEOUT_S) -> None:
        self.timeout_s = timeout_s
        self._address = address
        self._channel: Any = None
        self._http = httpx.AsyncClient(
            headers={"User-Agent": _USER_AGENT, "Accept-Encoding": "identity"},
            timeout=None,  # noqa: S113 -- ``_get`` limits the whole answer
            verify=False,  # noqa: S501 -- the port has no TLS, and loading the certificates takes 20 ms
            trust_env=False,
        )

    async def close(self) -> None:
        """Close the connections."""
        await self._close_channel()
        await self._http.aclose()

    async def _close_channel(self) -> None:
        channel, self._channel = self._channel, None
        if channel is not None:
            await channel.close()

    async def view(self) -> View:
        """Return the node's view of the cluster."""
        self._channel = self._channel or grpc.aio.insecure_channel(f"dns:///{self._address.grpc}", _CHANNEL_OPTIONS)
        call = self._channel.unary_stream(WATCH_CLUSTER)(b"", timeout=self.timeout_s)
        try:
            message = await call.read()
        except grpc.aio.AioRpcError as error:
            raise await self._explain(error.code()) from None
        finally:
            call.cancel()  # An open stream blocks the orderly shutdown of the node.
        return parse_view(b"" if message is grpc.aio.EOF else message)

    async def _explain(self, code: grpc.StatusCode) -> Exception:
        if code is grpc.StatusCode.DEADLINE_EXCEEDED:
            return self._timed_out()  # The connection stays: new ones would fill the backlog of a frozen process.
        if code is grpc.StatusCode.RESOURCE_EXHAUSTED:
            return WrongAnswer(f"answers with more than {MAX_VIEW_BYTES >> 20} MiB: check that it is a NoriKV node")
        if code not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED):
            return WrongAnswer(f"answers WatchCluster with {code.name}: use the gRPC port of a NoriKV node")
        await self._close_channel()  # It would delay the next attempt by itself.
        closed = await self._explain_connection(self._address.grpc_port)
        return closed or NoAnswer("does not answer with gRPC: use the gRPC port of a NoriKV node")

    def _timed_out(self) -> NoAnswer:
        return NoAnswer(f"does not answer within {self.timeout_s:g} s: check the node, the port and the network")

    async def _explain_connection(self, port: int) -> NoAnswer | None:
        """Return why no connection can be made; ``None`` if one can. The libraries have the cause only as text."""
        loop, errors = asyncio.get_running_loop(), list[OSError]()
        try:
            async with asyncio.timeout(self.timeout_s):
                for *_, address in await loop.getaddrinfo(self._address.host, port, type=socket.SOCK_STREAM):
                    try:
                        transport, _ = await loop.create_connection(asyncio.Protocol, str(address[0]), port)
                    except OSError as why:
                        errors.append(why)
                    else:
                        transport.close()
                        return None
        except TimeoutError:
            return self._timed_out()
        except socket.gaierror:
            return NoAnswer("has a name that does not resolve: check the name")
        if any(isinstance(each, ConnectionRefusedError) for each in errors):
            return Refused()
        return NoAnswer(f"can't be reached ({errno.errorcode.get(errors[0].errno or 0)}): check the network")

    async def health(self) -> Health:
        """Return the node's answer to ``/health``."""
        return parse_health(await self._get("/health"))

    async def requests(self) -> RequestTotals:
        """Return the totals of the node's requests."""
        return parse_metrics(await self._get("/metrics"))

    async def _get(self, path: str) -> bytes:
        body = bytearray()
        try:
            async with (
                asyncio.timeout(self.timeout_s),
                self._http.stream("GET", f"http://{self._address.http}{path}") as response,
            ):
                if response.status_code != httpx.codes.OK:
                    raise WrongAnswer(f"answers {path} with {response.status_code}: use the HTTP port of a NoriKV node")
                async for chunk in response.aiter_raw():
                    body += chunk
                    if len(body) > MAX_BODY_BYTES:
                        raise WrongAnswer(f"answers {path} with more than {MAX_BODY_BYTES >> 20} MiB")
        except TimeoutError:
            if body:
                raise WrongAnswer(f"does not end its answer to {path} within {self.timeout_s:g} s") from None
            raise self._timed_out() from None
        except (httpx.HTTPError, httpx.InvalidURL):
            closed = await self._explain_connection(self._address.http_port)
            raise closed or NoAnswer("does not answer with HTTP: use the HTTP port of a NoriKV node") from None
        return bytes(body)

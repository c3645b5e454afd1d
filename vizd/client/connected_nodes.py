"""Asks a daemon about its nodes, for programs that publish in the name of a node.

A simulated node that is forced replaces a connected one with its name. The daemon then ends the
stream of the running node, and refuses that node until it is restarted. And a simulation stays in the log of a real
cluster for good. The simulator and ``vizctl replay`` therefore check first with ``request_connected_nodes``. A watcher
asks with ``request_node``, from its event loop, whether a node publishes by itself.
"""

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

import grpc
import grpc.aio

from vizd.client.credentials import Token
from vizd.client.errors import DaemonError
from vizd.client.grpc_calls import (
    SERVICE,
    TIMEOUT_S,
    call_daemon,
    call_metadata,
    channel_options,
    open_async_channel,
    status_text,
)
from vizd.client.tls_advice import TlsAdvice, TlsTerms
from vizd.util.printable import escape_unprintable
from vizd.wire.vizd_pb2 import (
    DescribeNodeRequest,
    DescribeNodeResponse,
    ListConnectedNodesRequest,
    ListConnectedNodesResponse,
)

__all__ = [
    "NO_NODES",
    "DaemonNodes",
    "ListingNotOffered",
    "conflict_message",
    "request_connected_nodes",
    "request_node",
]

LIST_METHOD = f"{SERVICE}/ListConnectedNodes"
DESCRIBE_METHOD = f"{SERVICE}/DescribeNode"
MAX_NAMES = 5
"""An error message names this many nodes, and counts the others."""
_NOT_OFFERED = (grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.PERMISSION_DENIED)
"""The statuses with which a proxy that passes on only ``Publish`` refuses ``LIST_METHOD``."""


class DaemonNodes(NamedTuple):
    """The nodes of a daemon's log.

    :ivar connected: the names of the connected nodes, by their numbers.
    :ivar has_real_nodes: a node that is not simulated has published to the log. It need not be connected.
    """

    connected: Mapping[int, str]
    has_real_nodes: bool


NO_NODES = DaemonNodes(connected={}, has_real_nodes=False)


class ListingNotOffered(Exception):
    """The gRPC port answers, but has no method that lists the connected nodes. The text is a warning for the user."""


def request_connected_nodes(
    target: str,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
    is_cancelled: Callable[[], bool] = lambda: False,
    *,
    tls_terms: TlsTerms | None = None,
) -> DaemonNodes:
    """Ask a daemon, and return its nodes.

    :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    :param credentials: those for TLS; ``None``: no TLS.
    :param is_cancelled: is called during the wait for the answer. If it returns true, the wait ends.
    :param tls_terms: for the advice after a mistake with TLS; ``None``: no advice.
    :raises ListingNotOffered: a proxy in front of the daemon does not offer this method.
    :raises DaemonError: the call has failed in any other way, the token file cannot be read, or the wait was cancelled.
    """
    try:
        response = call_daemon(
            target,
            LIST_METHOD,
            ListConnectedNodesRequest(),
            ListConnectedNodesResponse,
            token=token,
            credentials=credentials,
            is_cancelled=is_cancelled,
        )
    except grpc.RpcError as error:
        if error.code() in _NOT_OFFERED:
            warning = (
                f"{target} does not list the daemon's nodes, so it is not known whether it has real ones:"
                f" let the proxy pass on {LIST_METHOD}"
            )
            raise ListingNotOffered(warning) from None
        advice = TlsAdvice(tls_terms, credentials)
        raise DaemonError(advice.add_to(status_text(error))) from None
    connected = {entry.node: entry.node_name for entry in response.nodes}
    return DaemonNodes(connected, response.has_real_nodes)


async def request_node(
    target: str,
    node: int,
    name: str,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
) -> DescribeNodeResponse:
    """Ask a daemon, and return what its log has about the newest process of the node with this number and name.

    :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    :param credentials: those for TLS; ``None``: no TLS.
    :raises DaemonError: the token file cannot be read, no daemon has answered, or it has refused the call.
    """
    request = DescribeNodeRequest(node=node, node_name=name)
    metadata = call_metadata(token)
    async with open_async_channel(target, credentials, channel_options()) as channel:
        describe = channel.unary_unary(
            DESCRIBE_METHOD, DescribeNodeRequest.SerializeToString, DescribeNodeResponse.FromString
        )
        try:
            return await describe(request, timeout=TIMEOUT_S, metadata=metadata)
        except grpc.aio.AioRpcError as error:
            raise DaemonError(status_text(error)) from None


def conflict_message(target: str, daemon_nodes: DaemonNodes, nodes: Collection[int]) -> str | None:
    """Return an error message if one of ``nodes`` is connected, or the log has real nodes; otherwise ``None``.

    :param daemon_nodes: the result of ``request_connected_nodes`` for ``target``.
    :param nodes: the numbers under which a tool wants to publish.
    """
    connected = daemon_nodes.connected
    conflicts = [f"{escape_unprintable(connected[node])} ({node})" for node in sorted(nodes) if node in connected]
    if not conflicts and daemon_nodes.has_real_nodes:
        return (
            f"the daemon at {target} has the log of a real cluster. Simulated nodes would make its verdicts wrong until"
            " you start a new log: use another daemon, or --force"
        )
    if not conflicts:
        return None
    names = ", ".join(conflicts[:MAX_NAMES])
    if len(conflicts) > MAX_NAMES:
        names += f" and {len(conflicts) - MAX_NAMES} more"
    return (
        f"connected to {target}: {names}. Publishing as a connected node disconnects it until it is restarted:"
        " use another daemon, or --force"
    )

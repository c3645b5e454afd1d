"""Finds out which nodes are connected to a daemon, so that a tool does not publish as one of them.

If a program publishes as a node that is connected, the daemon treats it as a newer process of this node. It ends the
stream of the running node, and refuses that node until it is restarted. The simulator and ``vizctl replay`` therefore
check first.
"""

from collections.abc import Callable, Collection, Mapping

import grpc

from vizd.client.credentials import Token
from vizd.client.errors import DaemonError
from vizd.client.grpc_calls import SERVICE, call_daemon, status_text
from vizd.wire.vizd_pb2 import ListConnectedNodesRequest, ListConnectedNodesResponse

__all__ = ["ListingNotOffered", "conflict_message", "request_connected_nodes"]

METHOD = f"{SERVICE}/ListConnectedNodes"
MAX_NAMES = 5
"""An error message names this many nodes, and counts the others."""
_NOT_OFFERED = (grpc.StatusCode.UNIMPLEMENTED, grpc.StatusCode.PERMISSION_DENIED)
"""The statuses with which an older daemon, or a proxy that passes on only ``Publish``, refuses this method."""


class ListingNotOffered(Exception):
    """The gRPC port answers, but has no method that lists the connected nodes. The text is a warning for the user."""


def request_connected_nodes(
    target: str,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
    is_cancelled: Callable[[], bool] = lambda: False,
) -> dict[int, str]:
    """Ask a daemon, and return the names of its connected nodes by their numbers.

    :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    :param credentials: those for TLS; ``None``: no TLS.
    :param is_cancelled: is called during the wait for the answer. If it returns true, the wait ends.
    :raises ListingNotOffered: the daemon, or a proxy in front of it, does not offer this method.
    :raises DaemonError: the call has failed in any other way, the token file cannot be read, or the wait was cancelled.
    """
    try:
        response = call_daemon(
            target,
            METHOD,
            ListConnectedNodesRequest(),
            ListConnectedNodesResponse,
            token=token,
            credentials=credentials,
            is_cancelled=is_cancelled,
        )
    except grpc.RpcError as error:
        if error.code() in _NOT_OFFERED:
            warning = f"the daemon at {target} does not list its nodes, so a connected one may be replaced"
            raise ListingNotOffered(warning) from None
        raise DaemonError(status_text(error)) from None
    return {entry.node: entry.node_name for entry in response.nodes}


def conflict_message(target: str, connected: Mapping[int, str], nodes: Collection[int]) -> str | None:
    """Return an error message if one of ``nodes`` is connected; otherwise ``None``.

    :param connected: the result of ``request_connected_nodes`` for ``target``.
    :param nodes: the numbers under which a tool wants to publish.
    """
    conflicts = [f"{_printable(connected[node])} ({node})" for node in sorted(nodes) if node in connected]
    if not conflicts:
        return None
    names = ", ".join(conflicts[:MAX_NAMES])
    if len(conflicts) > MAX_NAMES:
        names += f" and {len(conflicts) - MAX_NAMES} more"
    return f"connected to {target}: {names}. Publishing as a connected node disconnects it until it is restarted"


def _printable(name: str) -> str:
    """Return a name with the escapes of ``repr``, but without its quotes, so that it cannot control the terminal."""
    if name.isprintable():
        return name
    quoted = repr(name)
    return quoted[1:-1]

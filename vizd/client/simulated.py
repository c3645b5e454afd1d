"""The publishers of simulated nodes: those of the simulator, of a replay, and of the examples."""

import logging
import secrets
from collections.abc import Callable
from typing import Any, TypedDict, Unpack

import grpc

from vizd.client.connected_nodes import ListingNotOffered, request_connected_nodes
from vizd.client.credentials import Token
from vizd.client.errors import DaemonError
from vizd.client.publisher import Publisher
from vizd.client.thread import PublisherThread
from vizd.client.tls_advice import TlsAdvice, TlsTerms
from vizd.events.simulations import simulated_incarnation
from vizd.events.watchers import FREE_BITS

__all__ = ["SimulatedAccess", "trial_publisher", "simulated_publishers"]


class SimulatedAccess(TypedDict, total=False):
    """How simulated nodes connect. ``token``, ``credentials`` and ``tls_name`` are those of ``Publisher``.

    :ivar tls_terms: for the advice after a mistake with TLS; without them, there is none.
    :ivar is_forced: the nodes replace real ones with their numbers and names. Otherwise they give way to these.
    """

    token: Token | None
    credentials: grpc.ChannelCredentials | None
    tls_name: str | None
    tls_terms: TlsTerms | None
    is_forced: bool


def simulated_publishers(
    target: str, node_version: str, thread: PublisherThread, log: logging.Logger, **access: Unpack[SimulatedAccess]
) -> Callable[..., Publisher]:
    """Return a function that creates a node's ``Publisher`` from its number, its name and further options."""
    credentials = access.get("credentials")
    tls_advice = TlsAdvice(access.get("tls_terms"), credentials)
    is_forced = access.get("is_forced", False)

    def create_publisher(node: int, name: str, *, may_force: bool = True, **options: Any) -> Publisher:
        incarnation = simulated_incarnation(secrets.randbits(FREE_BITS), is_forced=is_forced and may_force)
        return Publisher(
            target,
            node,
            name,
            node_version=node_version,
            incarnation=incarnation,
            thread=thread,
            token=access.get("token"),
            credentials=credentials,
            tls_name=access.get("tls_name"),
            tls_advice=tls_advice,
            log=log,
            **options,
        )

    return create_publisher


def trial_publisher(target: str, node: int, node_name: str) -> Publisher:
    """Return a ``Publisher`` for a made-up node, which counts as simulated. This blocks while it asks the daemon.

    :raises DaemonError: the daemon has real nodes, whose verdicts the node would change; or it can't be asked.
    """
    try:
        daemon_nodes = request_connected_nodes(target, token=None, credentials=None)
    except ListingNotOffered as error:
        raise DaemonError(str(error)) from None
    if daemon_nodes.has_real_nodes:
        raise DaemonError(
            f"the daemon at {target} has the log of a real cluster, of which {node_name} would become a member:"
            " use a daemon of its own"
        )
    incarnation = simulated_incarnation(secrets.randbits(FREE_BITS), is_forced=False)
    return Publisher(target, node, node_name, incarnation=incarnation)

"""The publishers of simulated nodes: those of the simulator, and those of a replay."""

import logging
import secrets
from collections.abc import Callable
from typing import Any, TypedDict, Unpack

import grpc

from vizd.client.credentials import Token
from vizd.client.publisher import Publisher
from vizd.client.thread import PublisherThread
from vizd.client.tls_advice import TlsAdvice, TlsTerms
from vizd.events.simulations import simulated_incarnation
from vizd.events.watchers import FREE_BITS

__all__ = ["SimulatedAccess", "simulated_publishers"]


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

    def create_publisher(node: int, name: str, **options: Any) -> Publisher:
        incarnation = simulated_incarnation(secrets.randbits(FREE_BITS), is_forced=is_forced)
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

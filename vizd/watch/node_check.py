"""Checks the node that is new at a watched address, before anything is published for it.

An address can lead to other nodes than the user has meant. Behind a load balancer, several nodes answer in turn. And an
IP address can be given to a machine of another cluster. The first case shows when the address is asked several times,
and the second when its view is compared with those of the other addresses.
"""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress

from vizd.watch.answers import View, WrongAnswer
from vizd.watch.clusters import is_foreign
from vizd.watch.port_loop import INTERVAL_S
from vizd.watch.probe import NoAnswer, Probe

__all__ = ["NodeCheck", "check_cluster"]

_CONFIRMATIONS = 4
"""When a new node answers, the address is asked up to this many more times. A load balancer that chooses among three
nodes at random passes this check once in ``3 ** _CONFIRMATIONS`` times."""
_LOAD_BALANCER_S = 60.0
"""An address counts as a load balancer for this time after it has answered with two names."""


class NodeCheck:
    """Finds out what is behind one address: a single node or a load balancer, and of which cluster.

    :ivar cluster_names: the names in the newest result of ``ask_view``, also if its node was not accepted. It is empty
        until the address has answered.
    """

    def __init__(self, probe: Probe) -> None:
        self.cluster_names: set[str] = set()
        self._probe = probe
        self._was_asked = asyncio.Event()
        self._load_balancer_until_s = 0.0
        """By ``time.monotonic``."""

    @property
    def is_load_balancer(self) -> bool:
        """Whether the address has recently answered with two names."""
        return time.monotonic() < self._load_balancer_until_s

    async def ask_view(self) -> View:
        """Return the view of the node at the address.

        :raises NoAnswer, WrongAnswer: as ``Probe.view``.
        """
        try:
            view = await self._probe.view()
        finally:
            self._was_asked.set()
        self.cluster_names = view.names
        return view

    async def wait_until_asked(self) -> None:
        """Wait until the first call of ``ask_view`` has ended, with or without an answer."""
        await self._was_asked.wait()

    async def check_no_load_balancer(self, name: str) -> None:
        """Ask again several times, and check that the node with this name is always the one that answers.

        :raises WrongAnswer: another node has answered, now or recently.
        """
        # A slow or missing answer ends the check: an overloaded node must be shown soon, and not get more questions.
        deadline_s = time.monotonic() + INTERVAL_S
        with suppress(NoAnswer):
            for _ in range(_CONFIRMATIONS):
                view = await self._probe.view()
                if view.name != name:
                    self._load_balancer_until_s = time.monotonic() + _LOAD_BALANCER_S
                    break
                if time.monotonic() >= deadline_s:
                    break
        if self.is_load_balancer:
            raise WrongAnswer("leads to several nodes, as a load balancer does: list each node, or a name that has all")


async def check_cluster(view: View, former_name: str | None, others: Sequence[NodeCheck]) -> None:
    """Check that the node which has sent ``view`` belongs to the same cluster as those at the other addresses.

    :param former_name: the name of the node that had its address before; ``None`` if none is known.
    :param others: one for each other watched address.
    :raises WrongAnswer: the node belongs to another cluster.
    """
    # At the start, wait briefly for the others. Otherwise the first answer would decide which cluster is meant.
    with suppress(TimeoutError):
        async with asyncio.timeout(INTERVAL_S):
            for other in others:
                await other.wait_until_asked()
    other_clusters = [other.cluster_names for other in others if other.cluster_names]
    if is_foreign(view, former_name, other_clusters):
        raise WrongAnswer("has a node of another cluster: none of the watched nodes knows it")

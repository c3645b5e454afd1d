"""Keeps a simulation from spoiling the verdicts about the real cluster that follows it in the same log.

Before the window in which the first real node connects, the guard inserts a window that asks the folds to forget the
simulation. The guard knows only the stored windows, so the folds check the request again. They
ignore the request if a simulated node is still connected, or if a real one has connected to another daemon meanwhile.
"""

from collections.abc import Sequence

from twisted.logger import Logger

from vizd.diagnosis.verdicts.nodes.node_evidence import Member
from vizd.eventlog.marks import simulation_end_mark
from vizd.eventlog.window import Window
from vizd.eventlog.window_builder import ReceivedMessage
from vizd.events.simulations import is_simulated
from vizd.folds import Folds

__all__ = ["SimulationGuard"]

_logger = Logger("vizd.demo")


class SimulationGuard:
    """Requests that a simulation is forgotten, and logs when that has happened, or when it is mixed with real nodes."""

    def __init__(self, folds: Folds) -> None:
        self._cluster = folds.cluster
        self._members = folds.cluster.members
        self._publishers = folds.publishers
        self._has_warned = False
        self._simulated_nodes = self._members.simulated_nodes()
        self._is_mixed = bool(self._simulated_nodes) and self._has_real_member()

    def divide_tick(self, messages: Sequence[ReceivedMessage]) -> list[Sequence[ReceivedMessage]]:
        """Return the messages of a tick in groups that must not share a window. Usually there is one group."""
        if self._simulated_nodes and not self._is_mixed:
            for index, message in enumerate(messages):
                if message.mark.connected and message.mark.publisher.is_real_node:
                    return [messages[:index], self._request_to_forget(), messages[index:]]
        return [messages]

    def _request_to_forget(self) -> list[ReceivedMessage]:
        marks = map(simulation_end_mark, self._members.evidence)
        return [ReceivedMessage.of_mark(mark) for mark in marks]

    def process_window(self, _: Window) -> None:
        """Follow the members. Call it for each stored window, after the folds."""
        if self._cluster.has_forgotten_simulation:
            _logger.info(
                "a real node has connected, so the simulation is forgotten: {nodes}",
                nodes=self._members.labels.text(self._simulated_nodes),
            )
        if self._members.have_changed:
            # Real nodes can replace all simulated ones in a single window. The simulated shards then remain.
            had_simulation = bool(self._simulated_nodes)
            self._simulated_nodes = self._members.simulated_nodes()
            self._is_mixed = (had_simulation or bool(self._simulated_nodes)) and self._has_real_member()
        if self._is_mixed and not self._has_warned:
            self._has_warned = True
            self._warn()

    def _has_real_member(self) -> bool:
        real_nodes = self._publishers.real_nodes()
        return any(_may_be_real(node, member, real_nodes) for node, member in self._members.evidence.items())

    def _warn(self) -> None:
        simulation = "a simulation"
        if self._simulated_nodes:
            simulation += f" (at least {self._members.labels.text(self._simulated_nodes)})"
        _logger.warn(
            "the log mixes real nodes with {simulation}, so verdicts and alerts can be wrong. To correct them, stop the"
            " simulation, and start the daemon with an empty log; vizctl forget may leave simulated shards behind."
            " See docs/howto/troubleshooting.md#nodes-or-shards-that-dont-exist",
            simulation=simulation,
        )


def _may_be_real(node: int, member: Member, real_nodes: set[int]) -> bool:
    """Return whether a member may belong to a real cluster.

    :param real_nodes: the numbers under which real nodes have published, including nodes that were forgotten since.
    """
    if member.incarnation is None:
        # Only other nodes have reported it, as in a replay that begins after its death.
        return bool(real_nodes)
    if not is_simulated(member.incarnation):
        return True
    # A simulation may have used the number of a real member that was away. Following a watcher is not always a restart.
    has_earlier_process = member.is_restart or member.address is not None
    return has_earlier_process and node in real_nodes

"""The state of each node, from the reports of Swim and from the stream of the node."""

from collections.abc import Callable, Iterable

from vizd.insight.cluster import Cluster
from vizd.insight.status import FORGOTTEN, NodeStatus

__all__ = ["Members"]

_STATES_BY_REPORT = {"Suspect": "suspect", "Confirm": "dead", "Leave": "left"}


class Members:
    """All nodes that have published or have a Swim report. ``Cluster`` limits their number."""

    def __init__(self, cluster: Cluster, changed: Callable[[NodeStatus, int | None], None]) -> None:
        """
        :param changed: is called with each status that has changed, and with the node that reported the change, if
            there is one.
        """
        self._cluster = cluster
        self._on_change = changed
        self._statuses: dict[int, NodeStatus] = {}

    def update_status(self, node: int, at_ms: int, reporter: int | None = None) -> None:
        """Update the status of a node after an event or a change of its stream.

        :param at_ms: when that happened.
        :param reporter: the publisher of a Swim event.
        """
        before = self._statuses.get(node)
        name, state = self._cluster.node_name(node), self._state_of(node)
        if before is not None and (before.name, before.state) == (name, state):
            return
        status = self._statuses[node] = NodeStatus(node, name, state, at_ms)
        self._on_change(status, reporter)

    def _state_of(self, node: int) -> str:
        said, process = self._cluster.swim_reports.get(node), self._cluster.processes.get(node)
        if said in _STATES_BY_REPORT:
            return _STATES_BY_REPORT[said]
        if process is None:
            return "alive" if said else "disconnected"
        return "disconnected" if not process.connected else "alive" if said else "connected"

    def trim(self, before_ms: int) -> None:
        """Remove nodes that are disconnected, dead or have left, and do not occur in the log since ``before_ms``."""
        for node, status in sorted(self._statuses.items()):  # A restored dict has another order.
            is_here = status.state in ("alive", "connected", "suspect")
            if not is_here and self._cluster.is_absent({"node": node}, before_ms):
                del self._statuses[node]
                self._cluster.remove_swim_report(node)
                self._on_change(NodeStatus(node, status.name, FORGOTTEN, self._cluster.now_ms), None)

    def restore(self, statuses: Iterable[NodeStatus]) -> None:
        """Restore the statuses from a keyframe. ``changed`` is not called."""
        self._statuses = {status.node: status for status in statuses}

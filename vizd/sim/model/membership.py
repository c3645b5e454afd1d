"""The faults of the nodes of a simulated cluster: they crash, leave, freeze, are partitioned, and return.

``Membership`` knows the true state of each node; ``swim`` decides what the other nodes notice and report. Through
callbacks, the cluster learns of each change, and applies it to its leaders and engines.
"""

from collections.abc import Callable, Collection, Sequence
from itertools import chain, cycle

from vizd.sim.model.context import SimulationContext
from vizd.sim.model.swim import Swim

__all__ = ["Membership"]

_HANDOVER_MS = 400
"""The time in which a node that leaves gives up its shards. No node suspects it so soon."""
_SUSPECTED_MS = (2_000, 5_000)
"""The range of the time for which a node is unreachable, but not for long enough to be confirmed as dead."""
_CRASHED_MS = (8_000, 15_000)
"""The range of the time from a crash to the restart."""
_DEPARTED_MS = (4_500, 8_500)
"""The range of the time until a node that has left returns."""


class Membership:
    """The nodes and their faults, in any combination. A fault that a node has already is ignored.

    :ivar down_nodes: nodes whose processes do not run: dead or departed.
    :ivar frozen_nodes: nodes whose processes are stopped, and keep their connections.
    :ivar hung_since_ms: the nodes whose disks hang, each with the time since when.
    :ivar full_disk_nodes: the nodes whose disks are full.
    :ivar unreachable_nodes: nodes that take no part in Raft: down, frozen, cut off from all, or with a failed disk.
    :ivar isolated_nodes: one side of a network partition. These nodes reach each other, but not the rest.
    :ivar swim: what the nodes report about each other.
    """

    def __init__(
        self,
        context: SimulationContext,
        nodes: Sequence[int],
        *,
        down_nodes: set[int],
        frozen_nodes: set[int],
        on_ended: Callable[[int], object],
        on_started: Callable[[int, bool], object],
        on_changed: Callable[[], object],
    ) -> None:
        """
        :param nodes: the numbers of all nodes, which are alive at first.
        :param down_nodes: an empty set, which becomes the attribute of this name and is changed in place.
        :param frozen_nodes: another such set.
        :param on_ended: called with a node whose process has ended.
        :param on_started: called with a node that has a new process, and whether the previous one had crashed.
        :param on_changed: called after each change of a node, including those two.
        """
        self.down_nodes = down_nodes
        self.frozen_nodes = frozen_nodes
        self.hung_since_ms: dict[int, int] = {}
        self.full_disk_nodes: set[int] = set()
        self.unreachable_nodes: set[int] = set()
        self.isolated_nodes: set[int] = set()
        self._cut_off_nodes: set[int] = set()
        """The nodes that run, but reach no other node."""
        self._silent_nodes: set[int] = set()
        """The nodes that neither send nor answer probes: down, frozen or cut off."""
        self._context = context
        self._nodes = nodes
        self._on_ended = on_ended
        self._on_started = on_started
        self._on_changed = on_changed
        self.swim = Swim(context, nodes, sends_probes=self._sends_probes, reaches=self._reaches)
        # Each fault occurs once within the first minutes, so that a viewer sees all of them. Later, most are harmless.
        first_faults = (self.suspect_temporarily, self.crash, self.leave)
        later_faults = (*first_faults, self.suspect_temporarily, self.suspect_temporarily)
        self._faults = chain(first_faults, cycle(later_faults))

    def report_all_alive(self) -> None:
        """Report each node as alive."""
        self.swim.report_all_alive()

    def disturb_random_node(self) -> None:
        """Apply the next fault to a random node, unless a node is away or the cluster has only one."""
        if len(self._nodes) > 1 and not self.unreachable_nodes:
            apply_fault = next(self._faults)
            apply_fault(self._context.rng.choice(self._nodes))

    def suspect_temporarily(self, node: int) -> None:
        """Make ``node`` unreachable for some seconds, so that others suspect it. It continues to run."""
        self._add_for(self._cut_off_nodes, {node}, self._context.rng.uniform(*_SUSPECTED_MS))

    def freeze(self, node: int, for_ms: float) -> None:
        """Stop the process of ``node`` for ``for_ms``, as SIGSTOP does."""
        self._add_for(self.frozen_nodes, {node} - self.down_nodes, for_ms)

    def hang_disk(self, node: int, for_ms: float) -> None:
        """Let no fsync of ``node`` end for ``for_ms``. Its Raft groups wait for the disk, but it answers probes."""

        def recover() -> None:
            del self.hung_since_ms[node]
            self._propagate_change()

        if node not in self.hung_since_ms:
            self.hung_since_ms[node] = self._context.scheduler.now_ms
            self._context.scheduler.after(for_ms, recover)
            self._propagate_change()

    def fill_disk(self, node: int, for_ms: float) -> None:
        """Let each write to the disk of ``node`` fail for ``for_ms``. Its Raft groups go on without it."""
        self._add_for(self.full_disk_nodes, {node}, for_ms)

    def partition_network(self, side: Collection[int], for_ms: float) -> None:
        """Separate ``side`` from the other nodes for ``for_ms``. If some are isolated already, ``side`` joins them."""
        self._add_for(self.isolated_nodes, set(side), for_ms)

    def crash(self, node: int, for_ms: float | None = None, then: Callable[[], object] = lambda: None) -> None:
        """Kill the process of ``node``, and start a new one later.

        :param for_ms: the time until then; ``None``: a random time in ``_CRASHED_MS``.
        :param then: called when it has returned.
        """
        if for_ms is None:
            for_ms = self._context.rng.uniform(*_CRASHED_MS)
        self._end_process(node, for_ms, then, crashed=True)

    def hang_start(self, node: int, down_ms: float, for_ms: float) -> None:
        """Kill the process of ``node``. A new one connects after ``down_ms``, and joins only after ``for_ms``."""

        def connect() -> None:
            self.down_nodes.discard(node)
            self._add_for(self._cut_off_nodes, {node}, for_ms - down_ms - 1)

        if node not in self.down_nodes:
            self.crash(node, for_ms)
            self._context.scheduler.after(down_ms, connect)

    def leave(self, node: int, for_ms: float | None = None) -> None:
        """Restart ``node`` in an orderly way: it gives up its shards, reports that it leaves, and returns later.

        It does not leave if it is down, frozen or cut off at the end of the handover.

        :param for_ms: the time from its leave to its return; ``None``: a random time in ``_DEPARTED_MS``.
        """

        def depart() -> None:
            # The cut-off of the handover has just ended. So a node that is still silent has another fault.
            if node in self._silent_nodes:
                return
            observers = [other for other in self._nodes if other != node and self._reaches(other, node)]
            self.swim.leave(node, observers)
            away_ms = self._context.rng.uniform(*_DEPARTED_MS) if for_ms is None else for_ms
            self._end_process(node, away_ms, then=lambda: None, crashed=False)

        # While the node is cut off, its shards elect other leaders. The end of that is scheduled before ``depart``.
        self._add_for(self._cut_off_nodes, {node}, _HANDOVER_MS)
        self._context.scheduler.after(_HANDOVER_MS, depart)

    def _add_for(self, faulty_nodes: set[int], nodes: set[int], for_ms: float) -> None:
        """Add ``nodes`` to ``faulty_nodes`` for ``for_ms``. Those that are in it already keep their own time."""
        added_nodes = nodes - faulty_nodes

        def recover() -> None:
            faulty_nodes.difference_update(added_nodes)
            self._propagate_change()

        faulty_nodes.update(added_nodes)
        self._context.scheduler.after(for_ms, recover)
        self._propagate_change()

    def _end_process(self, node: int, for_ms: float, then: Callable[[], object], *, crashed: bool) -> None:
        def restart() -> None:
            self.down_nodes.discard(node)
            # ``join`` asks whom the node reaches, so it must not count as silent any more.
            self._update_derived_sets()
            self.swim.join(node)
            self._on_started(node, crashed)
            self._propagate_change()
            then()

        if node not in self.down_nodes:
            self.down_nodes.add(node)
            self.frozen_nodes.discard(node)
            self._context.scheduler.after(for_ms, restart)
            self._on_ended(node)
            self._propagate_change()

    def _update_derived_sets(self) -> None:
        self._silent_nodes = self.down_nodes | self.frozen_nodes | self._cut_off_nodes
        # This set is changed in place, because Raft groups have a reference to it.
        self.unreachable_nodes.clear()
        self.unreachable_nodes.update(self._silent_nodes, self.hung_since_ms, self.full_disk_nodes)

    def _propagate_change(self) -> None:
        """Let the other nodes and the cluster notice that a fault has started or ended."""
        self._update_derived_sets()
        if self.isolated_nodes:
            # In a partition, each node is missed by the other side.
            self.swim.probe(self._nodes)
        else:
            self.swim.probe(self._silent_nodes)
        self._on_changed()

    def _sends_probes(self, node: int) -> bool:
        return node not in self._silent_nodes

    def _reaches(self, observer: int, subject: int) -> bool:
        """Return whether ``observer`` gets answers from ``subject``."""
        if observer in self._silent_nodes or subject in self._silent_nodes:
            return False
        return (observer in self.isolated_nodes) == (subject in self.isolated_nodes)

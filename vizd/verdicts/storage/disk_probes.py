"""What the nodes report about their own disks. A *probe* writes and syncs a small file about once a second.

This is direct evidence: it needs no traffic, and no comparison with other nodes.
"""

from typing import Final

import msgspec

from vizd.verdicts.event import Event, LogTime
from vizd.verdicts.nodes.members import GONE, Members
from vizd.verdicts.storage.free_space import FreeSpace

__all__ = ["FAILING", "FULL", "HANGING", "HANGING_MS", "PROBE_KINDS", "UNUSABLE", "WORKING", "DiskProbes", "Probe"]

PROBE_KINDS = ("Lsm.DiskProbe", "Lsm.DiskProbePending", "Lsm.DiskProbeFailed")

# The states of a disk.
WORKING: Final = "working"
HANGING: Final = "hanging"
FULL: Final = "full"
FAILING: Final = "failing"
"""The probe has worked, and now ends with an error."""
UNUSABLE: Final = "unusable"
"""Each probe of this process has ended with an error. It may have the wrong directory, so it shows nothing."""

HANGING_MS = 5_000
"""A disk hangs if a probe has not returned after this time. NoriKV gives up a write after as long."""
_STOPPED_MS = 15_000
"""A node that talks for this time without a report has stopped its probe."""


class Probe(msgspec.Struct, array_like=True, frozen=True):
    """The state of one disk.

    :ivar since_ms: when the first probe in this state began.
    :ivar reported_ms: when the last report arrived.
    :ivar error: the text of the operating system; empty unless the last probe has failed.
    :ivar space: as of the last probe that has measured it.
    """

    state: str
    since_ms: int
    reported_ms: int
    error: str = ""
    space: FreeSpace = FreeSpace()


class DiskProbes:
    """The disks of the nodes that have a probe.

    :ivar evidence: by the number of the node.
    """

    def __init__(self, time: LogTime, members: Members) -> None:
        self.evidence: dict[int, Probe] = {}
        self._time = time
        self._members = members
        self._changed: set[int] = set()

    def state(self, node: int) -> str | None:
        """Return the state of a node's disk; ``None`` if it has no probe."""
        probe = self.evidence.get(node)
        return probe.state if probe else None

    def free_space(self, node: int) -> FreeSpace | None:
        """Return the free space of a node's disk, and its trend; ``None`` unless its probe works and measures it."""
        probe = self.evidence.get(node)
        return probe.space if probe and probe.state == WORKING and probe.space.total_bytes else None

    def process_event(self, event: Event, shard_count: int) -> None:
        """Process an event of one of ``PROBE_KINDS``, from a node with so many shards."""
        node = event.subject_node
        before = self.evidence.get(node)
        state = _state_after(event, self.state(node))
        if state is None or node not in self._members:
            return
        now_ms = self._time.now_ms
        if before is not None and before.state == state:
            since_ms = before.since_ms
            error = event.data.get("error", before.error)
        else:
            since_ms = max(now_ms - event.data["ms"], self._members[node].process_ms)
            error = event.data.get("error", "")
            self._changed.add(node)
        space = before.space if before else FreeSpace()
        if event.data.get("total_bytes"):
            space = space.measured(now_ms, event.data["free_bytes"], event.data["total_bytes"], shard_count)
        self.evidence[node] = Probe(state, since_ms, now_ms, error, space)

    def process_restart(self, node: int) -> None:
        """Process that a node has a new process. Its probe may be set up differently, but no disk is repaired."""
        if self.state(node) in (WORKING, UNUSABLE):
            self._forget_node(node)

    def _forget_node(self, node: int) -> None:
        if self.evidence.pop(node, None) is not None:
            self._changed.add(node)

    def settle(self) -> set[int]:
        """Return the nodes whose state has changed in this window. Call it after the nodes are judged."""
        if self._time.is_new_second:
            for node in [node for node in self.evidence if self._has_ended(node)]:
                self._forget_node(node)
        changed = self._changed
        self._changed = set()
        return changed

    def _has_ended(self, node: int) -> bool:
        member = self._members.get(node)
        if member is None or self._members.liveness(node) == GONE:
            return True
        # A lost connection to the daemon repairs no disk.
        if not self._members.is_talking(node):
            return False
        return member.observed_ms(self._time, self.evidence[node].reported_ms) >= _STOPPED_MS


def _state_after(event: Event, before: str | None) -> str | None:
    if event.kind == "DiskProbe":
        return WORKING
    if event.kind == "DiskProbePending":
        return HANGING if event.data["ms"] >= HANGING_MS else before
    if event.data["full"]:
        return FULL
    return UNUSABLE if before in (None, UNUSABLE) else FAILING

"""What the nodes report about their own disks. A *probe* writes and syncs a small file about once a second.

This is direct evidence: it needs no traffic, and no comparison with other nodes.
"""

import re
from typing import Final

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.verdicts.event import Event, LogTime
from vizd.diagnosis.verdicts.nodes.members import GONE, Members
from vizd.diagnosis.verdicts.storage.free_space import FreeSpace

__all__ = ["FAILING", "FULL", "HANGING", "HANGING_MS", "PROBE_KINDS", "UNUSABLE", "WORKING", "DiskProbes", "Probe"]

PROBE_KINDS = ("Lsm.DiskProbe", "Lsm.DiskProbePending", "Lsm.DiskProbeFailed")

# The states of a disk.
WORKING: Final = "working"
HANGING: Final = "hanging"
FULL: Final = "full"
FAILING: Final = "failing"
"""The probe ends with an error. It has worked before; or the device has failed, and the node stores nothing."""
UNUSABLE: Final = "unusable"
"""Each probe of this process has ended with an error. It may have the wrong directory, so it shows nothing."""

HANGING_MS = 5_000
"""A disk hangs if a probe has not returned after this time. NoriKV gives up a write after as long."""
_SLOW_MS = 500
"""A disk whose probe takes this long can delay the heartbeats of a leader until its followers elect another."""
_STOPPED_MS = 15_000
"""A node that talks for this time without a report has stopped its probe."""
_DEVICE_ERROR = re.compile("Read-only file|(Input/output|I/O) error|needs cleaning|Stale|No such device|not connected")
"""Matches the texts of the errors that a wrong directory does not explain. The events have no error number."""
_IN_FLIGHT_MS = 2_000
"""A write that is reported this soon after the first error may have preceded it."""


class Probe(msgspec.Struct, array_like=True, frozen=True):
    """The state of one disk.

    :ivar since_ms: when the first probe in this state began.
    :ivar reported_ms: when the last report arrived.
    :ivar error: the text of the operating system; empty unless the last probe has failed.
    :ivar space: as of the last probe that has measured it.
    :ivar is_unproven: each probe so far has ended with an error.
    :ivar has_writes: the node has stored writes since its probes began to fail.
    :ivar slow_ms: when the first of the slow probes in a row began; ``None`` if the last one was quick.
    """

    state: str
    since_ms: int
    reported_ms: int
    error: str = ""
    space: FreeSpace = FreeSpace()
    is_unproven: bool = False
    has_writes: bool = False
    slow_ms: int | None = None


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

    def slow_since_ms(self, node: int) -> int | None:
        """Return since when the probes of a talking node have been slow; ``None`` if they are not."""
        probe = self.evidence.get(node)
        return probe.slow_ms if probe and self._members.is_talking(node) else None

    def failed_since_ms(self, node: int) -> int:
        """Return since when the probes of a node fail, hang, or are so slow that they may hang; else 0."""
        probe = self.evidence.get(node)
        if probe is None or probe.state == UNUSABLE:
            return 0
        if probe.state != WORKING:
            return probe.since_ms
        # A disk that has only been slow for long has not failed.
        slow_ms = probe.slow_ms or 0
        return slow_ms if probe.reported_ms - slow_ms <= HANGING_MS else 0

    def free_space(self, node: int) -> FreeSpace | None:
        """Return the free space of a node's disk, and its trend; ``None`` unless its probe works and measures it."""
        probe = self.evidence.get(node)
        return probe.space if probe and probe.state == WORKING and probe.space.total_bytes else None

    def process_event(self, event: Event, shard_count: int) -> None:
        """Process an event of one of ``PROBE_KINDS``, from a node with so many shards."""
        node = event.subject_node
        before = self.evidence.get(node)
        state = _state_after(event, before)
        if state is None or node not in self._members:
            return
        now_ms = self._time.now_ms
        self._members[node].had_full_disk = state == FULL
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
        has_error = state in (FAILING, UNUSABLE)
        is_unproven = has_error and _is_unproven(before)
        has_writes = has_error and before is not None and before.has_writes
        slow_before_ms = before.slow_ms if before else None
        slow_ms = None
        if event.data["ms"] >= _SLOW_MS:
            slow_ms = slow_before_ms or now_ms - event.data["ms"]
        if slow_ms != slow_before_ms:
            self._changed.add(node)
        self.evidence[node] = Probe(state, since_ms, now_ms, error, space, is_unproven, has_writes, slow_ms)

    def process_write(self, node: int) -> None:
        """Process an fsync or an applied write of a node."""
        probe = self.evidence.get(node)
        # A process without a probe has no other way to show that its disk has space again.
        if probe is None and node in self._members:
            self._members[node].had_full_disk = False
        if probe and probe.state in (FAILING, UNUSABLE) and self._time.now_ms - probe.since_ms >= _IN_FLIGHT_MS:
            self.evidence[node] = replace(probe, has_writes=True)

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


def _is_unproven(probe: Probe | None) -> bool:
    return probe is None or probe.state == UNUSABLE or probe.is_unproven


def _state_after(event: Event, before: Probe | None) -> str | None:
    if event.kind == "DiskProbe":
        return WORKING
    if event.kind == "DiskProbePending":
        if event.data["ms"] >= HANGING_MS:
            return HANGING
        return before.state if before else None
    if event.data["full"]:
        return FULL
    has_device_failed = _DEVICE_ERROR.search(event.data["error"]) and not (before and before.has_writes)
    return UNUSABLE if _is_unproven(before) and not has_device_failed else FAILING

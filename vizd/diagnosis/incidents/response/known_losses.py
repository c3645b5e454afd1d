"""Decides whether further lost writes of a node page again. Times are those of the log.

A full disk loses the writes of one shard after the other, for minutes, and a page for each shard would add nothing. But
if a node loses further writes without such a cause, people need to know that the loss continues. So after the first
page about a loss:

- While the node's disk is full or hangs, or its engine stalls, further losses do not page.
- Otherwise, the next loss that begins pages once more.
- After that second page, a loss pages only if none has begun for 10 minutes.
"""

from collections.abc import Collection, Mapping

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.response.faults import STORAGE_KINDS, Fault, PresentFaults

__all__ = ["KnownLosses"]

_SERIES_MS = 600_000
"""A node whose loss has paged twice keeps losing writes. It pages again only after this time without a further loss."""


class _KnownLoss(msgspec.Struct, frozen=True):
    """One kind of loss on one node.

    :ivar covered_ms: a problem that has begun by this time needs no page.
    :ivar is_series: it has paged more than once.
    :ivar has_cause: the storage of its node has failed, so no further problem needs a page.
    """

    fault: Fault
    covered_ms: int
    is_series: bool = False
    has_cause: bool = False

    def covers(self, from_ms: int) -> bool:
        return self.has_cause or from_ms <= self.covered_ms

    def including(self, from_ms: int, now_ms: int, *, has_cause: bool) -> _KnownLoss:
        """Return it after a problem that it covers."""
        # The time is set only at the end of the cause, because the notifier stores each change.
        cause_ended_ms = now_ms if self.has_cause and not has_cause else 0
        series_ends_ms = from_ms + _SERIES_MS if self.is_series else 0
        return replace(self, covered_ms=max(self.covered_ms, cause_ended_ms, series_ends_ms), has_cause=has_cause)


class KnownLosses(msgspec.Struct):
    """The losses of one incident that have paged, each with the time up to which further ones need no page.

    The names of the fields are stored, also those of ``_KnownLoss``.
    """

    losses: tuple[_KnownLoss, ...] = ()

    def follow(self, incident: Incident, present: PresentFaults, known: Collection[Fault], now_ms: int) -> set[Fault]:
        """Return the known losses whose newest problem needs a page."""
        by_fault = {loss.fault: loss for loss in self.losses if loss.fault in known}
        # Each of these has a page of its own. A warning is no cause: the lost writes themselves open one.
        failed_nodes = {fault.node for fault in present.starts_ms if fault.kind in STORAGE_KINDS}
        further = set()
        for fault, from_ms in _newest_starts_ms(incident).items():
            if fault not in known:
                continue
            # A record of release 3.2.0 or earlier has only the fault.
            loss = by_fault.setdefault(fault, _KnownLoss(fault, covered_ms=now_ms))
            if loss.covers(from_ms):
                by_fault[fault] = loss.including(from_ms, now_ms, has_cause=fault.node in failed_nodes)
            else:
                further.add(fault)
        self.losses = tuple(by_fault.values())
        return further

    def accept(self, incident: Incident, faults: Collection[Fault], now_ms: int) -> None:
        """Note that a page names these faults as they are now."""
        by_fault = {loss.fault: loss for loss in self.losses}
        for fault in _newest_starts_ms(incident):
            if fault in faults:
                by_fault[fault] = _KnownLoss(fault, covered_ms=now_ms, is_series=fault in by_fault)
        self.losses = tuple(by_fault.values())

    def include(self, other: KnownLosses) -> None:
        """Add the losses of an incident that has become a part of this one. Of one in both, the longer cover stays."""
        in_order = sorted([*self.losses, *other.losses], key=lambda loss: loss.covered_ms)
        self.losses = tuple({loss.fault: loss for loss in in_order}.values())


def _newest_starts_ms(incident: Incident) -> Mapping[Fault, int]:
    return {Fault(each.kind, each.node): each.from_ms for each in incident.headline.newest_losses}

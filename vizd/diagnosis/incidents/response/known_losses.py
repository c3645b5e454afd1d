"""How much people know of the losses of data in an incident. Times are those of the log.

A full disk loses the writes of one shard after the other, for minutes. That is one fault, and pages once. But a loss
that begins after its page, on a node that has no other problem, is a new one.
"""

from collections.abc import Collection, Mapping

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.incidents.incident import Incident, LossExtent
from vizd.diagnosis.incidents.response.faults import Fault, PresentFaults

__all__ = ["KnownLosses"]

_SERIES_MS = 600_000
"""A node whose loss has paged twice keeps losing writes. It pages again only after this time without a further loss."""


class _KnownLoss(msgspec.Struct, frozen=True):
    """One kind of loss on one node.

    :ivar problem_count: its problems that have had a page, or need none.
    :ivar covered_ms: a problem that has begun by this time needs no page.
    :ivar is_series: it has paged more than once.
    :ivar has_cause: its node has another problem, which explains further losses.
    :ivar unnamed_count: how many of its problems were found only after the page that covers them.
    """

    fault: Fault
    problem_count: int
    covered_ms: int
    is_series: bool = False
    has_cause: bool = False
    unnamed_count: int = 0

    def covers(self, extent: LossExtent) -> bool:
        return self.has_cause or extent.newest_ms is None or extent.newest_ms <= self.covered_ms

    def including(self, extent: LossExtent, now_ms: int, *, has_cause: bool) -> _KnownLoss:
        """Return it with the problems of an extent that it covers."""
        # The time is set only at the end of the cause, because the notifier stores each change.
        cause_ended_ms = now_ms if self.has_cause and not has_cause else 0
        series_ends_ms = extent.newest_ms + _SERIES_MS if self.is_series and extent.newest_ms else 0
        # This is negative if a problem turns out to have lost nothing.
        further_count = extent.problem_count - self.problem_count
        return replace(
            self,
            problem_count=extent.problem_count,
            covered_ms=max(self.covered_ms, cause_ended_ms, series_ends_ms),
            has_cause=has_cause,
            unnamed_count=max(0, self.unnamed_count + further_count),
        )

    def merged_with(self, other: _KnownLoss) -> _KnownLoss:
        return _KnownLoss(
            fault=self.fault,
            problem_count=self.problem_count + other.problem_count,
            covered_ms=max(self.covered_ms, other.covered_ms),
            is_series=self.is_series or other.is_series,
            has_cause=self.has_cause or other.has_cause,
            unnamed_count=self.unnamed_count + other.unnamed_count,
        )


class KnownLosses(msgspec.Struct):
    """The names of the fields are stored, also those of ``_KnownLoss``."""

    losses: tuple[_KnownLoss, ...] = ()

    @property
    def have_grown(self) -> bool:
        """Whether a loss is larger than its pages have said."""
        return any(loss.unnamed_count for loss in self.losses)

    def follow(self, incident: Incident, present: PresentFaults, known: Collection[Fault], now_ms: int) -> set[Fault]:
        """Return the known losses that have a problem which needs a page. Take their other problems as known."""
        by_fault = {loss.fault: loss for loss in self.losses if loss.fault in known}
        # A node that is away applies no writes, and so skips none.
        troubled_nodes = {fault.node for fault in present.starts_ms if fault.is_of_node} - present.away_nodes
        further = set()
        for fault, extent in _extents_of(incident).items():
            if fault not in known:
                continue
            # A record of release 3.2.0 or earlier has only the fault.
            loss = by_fault.setdefault(fault, _KnownLoss(fault, extent.problem_count, covered_ms=now_ms))
            if loss.covers(extent):
                by_fault[fault] = loss.including(extent, now_ms, has_cause=fault.node in troubled_nodes)
            else:
                further.add(fault)
        self.losses = tuple(by_fault.values())
        return further

    def accept(self, incident: Incident, faults: Collection[Fault], now_ms: int) -> None:
        """Note that a page names these faults as they are now."""
        by_fault = {loss.fault: loss for loss in self.losses}
        for fault, extent in _extents_of(incident).items():
            if fault not in faults:
                continue
            earlier = by_fault.get(fault)
            paged = _KnownLoss(fault, extent.problem_count, covered_ms=now_ms)
            # A page names only the problems that last, so those without a name may still have none.
            by_fault[fault] = replace(paged, is_series=True, unnamed_count=earlier.unnamed_count) if earlier else paged
        self.losses = tuple(by_fault.values())

    def include(self, other: KnownLosses) -> None:
        """Add the losses of an incident that has become a part of this one."""
        by_fault = {loss.fault: loss for loss in self.losses}
        for loss in other.losses:
            own = by_fault.get(loss.fault)
            by_fault[loss.fault] = own.merged_with(loss) if own else loss
        self.losses = tuple(by_fault.values())


def _extents_of(incident: Incident) -> Mapping[Fault, LossExtent]:
    return {Fault(extent.kind, extent.node): extent for extent in incident.headline.loss_extents}

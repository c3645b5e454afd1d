"""The measurements of one run of ``bench.accounting``."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from bench.accounting.history import Compared
from bench.accounting.tally import Expected, Received
from bench.harness.figures import MIB, RSS_ALLOWANCE_MIB, RSS_ALLOWANCE_SHARE, Spread, spread
from bench.harness.filters import Asked

__all__ = ["Measured", "Sample"]

FULL_SHARE = 0.95
"""Share of all cores. On a machine that is busier than this, processes wait for a core."""


@dataclass(frozen=True, slots=True)
class Sample:
    """A sample of the daemon while the cluster publishes. CPU times are totals, in seconds."""

    at_s: float
    rss_bytes: int
    daemon_cpu_s: float
    cluster_cpu_s: float
    readers_cpu_s: float
    machine_cpu_s: float
    buffer_bytes: int
    waiting_events: int
    tick_late_ms: int


@dataclass(slots=True)
class Measured:
    """The measurements of a run.

    :ivar coalesce_ms: window length of the daemon.
    :ivar cluster: event counts from the simulation.
    :ivar settled_s: time from the end of the cluster to the last received event; ``None`` after a timeout.
    :ivar stats: ``/api/stats`` after all events were delivered.
    :ivar rss_base_bytes: memory of the daemon with all clients connected, before the first event.
    :ivar complaints: lines of the daemon's log that report errors.
    """

    options: dict[str, Any]
    asked: Sequence[Asked]
    coalesce_ms: int
    rss_base_bytes: int
    cluster: dict[str, Any] = field(default_factory=dict)
    samples: list[Sample] = field(default_factory=list)
    settled_s: float | None = None
    stats: dict[str, Any] = field(default_factory=dict)
    rss_peak_bytes: int = 0
    rss_end_bytes: int = 0
    history: Compared | None = None
    received: list[Received] = field(default_factory=list)
    expected: dict[str, Expected] = field(default_factory=dict)
    exit_status: int | None = None
    complaints: list[str] = field(default_factory=list)

    @property
    def reference(self) -> Received:
        """The client that receives all events in JSON."""
        return self.received[0]

    @property
    def rss_bound_bytes(self) -> int:
        """The memory limit of the daemon."""
        buffer_mb = self.options["buffer_mb"]
        return self.rss_base_bytes + int((buffer_mb * (1 + RSS_ALLOWANCE_SHARE) + RSS_ALLOWANCE_MIB) * MIB)

    @property
    def seconds(self) -> float:
        """The time from the first sample to the last."""
        return self.samples[-1].at_s - self.samples[0].at_s

    def cpu_share(self, name: str) -> float:
        """Return a CPU time of ``Sample`` as a share of one core, while the cluster published."""
        return (getattr(self.samples[-1], name) - getattr(self.samples[0], name)) / self.seconds

    @property
    def busiest_share(self) -> float:
        """The daemon's highest CPU share between two samples."""
        pairs = zip(self.samples, self.samples[1:], strict=False)
        return max((b.daemon_cpu_s - a.daemon_cpu_s) / (b.at_s - a.at_s) for a, b in pairs)

    @property
    def others_share(self) -> float:
        """The CPU time of processes that do not belong to the run, as a share of one core."""
        ours = sum(map(self.cpu_share, ("daemon_cpu_s", "cluster_cpu_s", "readers_cpu_s")))
        return max(0.0, self.cpu_share("machine_cpu_s") - ours)

    @property
    def machine_is_full(self) -> bool:
        """Whether the machine was so busy that processes waited for a core."""
        return self.cpu_share("machine_cpu_s") > FULL_SHARE * (os.cpu_count() or 1)

    @property
    def cpu_us_per_event(self) -> float:
        """The daemon's CPU time per event, from node to dashboards. A busy machine changes this value the least."""
        used_s = self.samples[-1].daemon_cpu_s - self.samples[0].daemon_cpu_s
        return used_s * 1e6 / max(1, int(self.cluster["acked"]))

    @property
    def emitted_per_s(self) -> float:
        """The rate that the cluster achieved."""
        return float(self.cluster["emitted"] / self.options["seconds"])

    @property
    def lateness(self) -> Spread | None:
        """The lateness of the reference's batches: time of receipt minus ``window_end``, in milliseconds."""
        return spread(self.reference.late_ms)

    @property
    def worst_lateness(self) -> Spread | None:
        """The lateness of the client with the highest p99, among those that receive many batches."""
        often = self.reference.batches / 2
        spreads = [spread(each.late_ms) for each in self.received if each.batches > often]
        return max((each for each in spreads if each), key=lambda each: each.p99, default=None)

    @property
    def tick_lateness(self) -> Spread | None:
        """The excess of the reference's windows over ``coalesce_ms``. A late tick makes a long window."""
        return spread(max(0, each - self.coalesce_ms) for each in self.reference.lengths_ms)

    @property
    def long_windows(self) -> int:
        """The reference's batches with two or more ticks, because a tick was missed or the reference was behind."""
        return sum(each >= 2 * self.coalesce_ms for each in self.reference.lengths_ms)

    @property
    def longest_window_s(self) -> float:
        """The start of the longest window, in seconds after the first one."""
        starts, lengths = self.reference.starts_ms, self.reference.lengths_ms
        return (starts[lengths.index(max(lengths))] - starts[0]) / 1000 if starts else 0.0

    @property
    def windows_per_s(self) -> float:
        """Batches per second of the client that received most. Clients that are behind receive fewer."""
        return max(each.batches for each in self.received) / self.options["seconds"]

"""The rows of the results table: what is measured, the reference, the target of the ratio, and its limit.

The targets are those of the project. The limits for the short run are looser, because it has fewer samples.
"""

from dataclasses import dataclass

__all__ = ["TARGETS", "Row", "Target"]


@dataclass(frozen=True, slots=True)
class Target:
    """A row of the table.

    :ivar key: the name of the row.
    :ivar group: the measurement to which it belongs.
    :ivar target: the target of the ratio, a minimum if ``is_least`` is true, otherwise a maximum.
    :ivar guard: the limit of the short run; ``None`` if the row does not belong to it.
    :ivar exactly: the text of the target, if it is not a ratio.
    """

    key: str
    group: str
    what: str
    reference: str
    target: float
    is_least: bool = False
    guard: float | None = None
    exactly: str = ""

    def is_met(self, ratio: float) -> bool:
        """Return whether the ratio reaches the target."""
        return ratio >= self.target if self.is_least else ratio <= self.target

    def is_kept(self, ratio: float) -> bool:
        """Return whether the ratio is within the limit of the short run."""
        assert self.guard is not None
        return ratio >= self.guard if self.is_least else ratio <= self.guard

    @property
    def words(self) -> str:
        """The target as text."""
        return f"{'≥' if self.is_least else '≤'} {self.exactly or format(self.target, 'g')}"


@dataclass(frozen=True, slots=True)
class Row:
    """The result for one row.

    :ivar ratio: of ``measured`` to ``reference``; ``None`` if the reference is not available. ``note`` says why.
    :ivar faults: other conditions of this row that were violated.
    :ivar score: the result divided by its limit, if the target does not depend on the reference.
    :ivar points: of the curve that the row summarizes.
    :ivar details: further figures, each after its name. The manual shows them as a table of their own.
    """

    key: str
    measured: str
    reference: str
    ratio: float | None
    note: str = ""
    faults: tuple[str, ...] = ()
    score: float | None = None
    points: tuple[tuple[int, int], ...] = ()
    details: tuple[tuple[str, str], ...] = ()

    @property
    def target(self) -> Target:
        """The target of this row."""
        return TARGETS[self.key]

    @property
    def is_met(self) -> bool:
        """Whether the ratio and all other conditions are met."""
        value = self.ratio if self.score is None else self.score
        return value is not None and self.target.is_met(value) and not self.faults

    @property
    def verdict(self) -> str:
        """The verdict as text."""
        if self.ratio is None:
            return "not measured"
        return "met" if self.is_met else "not met"

    @property
    def remarks(self) -> str:
        """Its note, details and faults as one text."""
        details = (f"{name}: {value}" for name, value in self.details)
        return "; ".join(filter(None, (self.note, *details, *self.faults)))

    def __str__(self) -> str:
        ratio = "-" if self.ratio is None else f"{self.ratio:.2f}"
        text = f"{self.target.what} | {self.measured} | {self.target.reference}: {self.reference} | {ratio}"
        more = self.remarks
        return f"{text} (target {self.target.words}) | {self.verdict}" + (f" ({more})" if more else "")


_FRAME = "CPU per client-frame, 10 KB, 20/s, 1,000 clients"

TARGETS = {
    each.key: each
    for each in (
        *(
            Target(f"frame-{name}-1000", "fanout", _FRAME, reference, target, guard=1.8 if name == "raw" else None)
            for name, reference, target in (
                ("raw", "raw non-blocking send loop", 1.4),
                ("websockets", "`websockets` broadcast", 0.8),
                ("ws", "Node `ws`", 0.9),
                ("picows", "picows", 1.05),
                ("centrifugo", "Centrifugo", 1.0),
            )
        ),
        Target("delivery", "fanout", "delivery p99 beyond the window, 1,000 clients", "raw loop", 1.5),
        Target("deflate-cpu", "compression", f"{_FRAME} with compression", "without it", 1.1),
        Target("deflate-bytes", "compression", "the same: bytes per frame", "without it", 0.25),
        Target("event-cpu", "ingest", "CPU per event at 50,000 events/s", "gRPC handler that drops", 2.0,
               guard=4.5),
        Target("quiet", "quiet", "CPU with 3 nodes and 25 events/s", "gRPC handler that drops", 2.0, guard=2.6),
        Target("saturated", "ingest", "events/s of one saturated core, 200 dashboards at 150 kbit/s",
               "gRPC handler that drops", 0.45, is_least=True),
        Target("memory", "memory", "RSS per buffered event", "the same event as a Rust struct", 0.3, guard=0.4,
               exactly="20 B"),
        Target("history-read", "history", "full history read, JSON", "zstd alone, the same blocks", 0.8, is_least=True,
               guard=0.2),
        Target("one-type", "history", "read of one event type: how many times as fast", "all types", 15,
               is_least=True, guard=12),
        Target("past-memory", "past", "`/api/history` of an hour: additional RSS", "limit", 1.0, exactly="64 MiB"),
        Target("past-lateness", "past", "the same: p99 lateness of live windows meanwhile", "without the read", 1.3),
        Target("playback-shard", "playback", "CPU for 90 s of 10,000 events/s on disk: the history of 1 shard of 1,024",
               "decompress and search", 3.0),
        Target("playback-all", "playback", "the same: the history of all shards", "decompress and search", 4.8),
        Target("playback-state", "playback", "the same: the state at an instant, the slowest of 8",
               "decompress and search", 3.7),
        Target("storage-event", "storage", "CPU per event without gRPC: 30 nodes, 1,024 shards, 10,000 events/s",
               "without the data of `/api/storage`", 1.05),
        Target("storage-lanes", "storage", "the same: CPU for the spans and fsyncs of one node in an hour",
               "60 times the history of a minute", 0.02),
        Target("storage-heat", "storage", "the same: CPU for the heat map of an hour",
               "60 times the history of a minute", 0.02),
        Target("storage-memory", "storage", "the same: memory of these data", "limit", 1.0, exactly="64 MiB"),
        Target("failure-split", "failures", "CPU of the folds for 20 s, 1,024 shards: 100 nodes split in halves",
               "9 nodes", 2.0),
        # It must not grow. The slowest windows of two cycles differ by about a quarter.
        Target("failure-loop", "failures", "the slowest window of a restart loop, 1,024 shards: cycles 26 to 30",
               "cycles 1 to 5", 1.25),
        Target("dashboards", "dashboards",
               "1,000 dashboards at 150 kbit/s, 20 filters, 100,000 events/s, one core: p99 beyond the window",
               "raw loop", 1.0, exactly="50 ms"),
        Target("joining-budget", "joining",
               "900 dashboards at 150 kbit/s connect at once, 20 filters of 50 of 1,024 shards: the last is live",
               "no state, filter or budget", 4.0),
        Target("joining-plain", "joining", "the same: 200 dashboards without a budget", "no state or filter", 4.0),
        *(
            Target(f"flood-{key}", f"flood-{key}", f"in a flood, {crowd}: an election reaches a dashboard, p95",
                   "before the flood", 1.0, exactly="200 ms")
            for key, crowd in (
                ("1", "1 dashboard"),
                ("200", "200 dashboards"),
                ("900", "900 dashboards"),
                ("filters", "900 dashboards with 20 filters"),
            )
        ),
        # Two measurements of the same rate differ by up to 15%.
        Target("flood-curve", "flood-curve", "accepted events beyond the peak, 200 dashboards: the lowest rate",
               "the peak", 0.85, is_least=True),
        Target("day-start", "day", "a day at 1,000 events/s on disk: start", "4 minutes", 1.0, exactly="3 s"),
        Target("day-page", "day", "the same: first data of the page", "4 minutes", 1.0, exactly="1 s"),
        Target("day-state", "day", "the same: the state at any instant", "4 minutes", 1.0, exactly="0.5 s"),
    )
}  # fmt: skip
"""By key, in the order of the table."""

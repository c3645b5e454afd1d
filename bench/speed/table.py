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
    :ivar round_format: how to write a value of ``Row.by_round``, for ``str.format``.
    """

    key: str
    group: str
    what: str
    reference: str
    target: float
    is_least: bool = False
    guard: float | None = None
    exactly: str = ""
    round_format: str = "{:g}"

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
    :ivar details: further figures, each after its name. The manual shows each in a line of its own.
    :ivar by_round: the value of each round, of which ``measured`` is the median. Only some rows have it.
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
    by_round: tuple[float, ...] = ()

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
    def range_text(self) -> str:
        """The lowest and the highest value of the rounds; empty unless there are several."""
        if len(self.by_round) < 2:
            return ""
        lowest = self.target.round_format.format(min(self.by_round))
        highest = self.target.round_format.format(max(self.by_round))
        return f"range of {len(self.by_round)} rounds: {lowest} to {highest}"

    @property
    def remarks(self) -> str:
        """Its range, note, details and faults as one text."""
        details = (f"{name}: {value}" for name, value in self.details)
        return "; ".join(filter(None, (self.range_text, self.note, *details, *self.faults)))

    def __str__(self) -> str:
        ratio = "-" if self.ratio is None else f"{self.ratio:.2f}"
        text = f"{self.target.what} | {self.measured} | {self.target.reference}: {self.reference} | {ratio}"
        more = self.remarks
        return f"{text} (target {self.target.words}) | {self.verdict}" + (f" ({more})" if more else "")


_FRAME = "CPU time to send a message to one more client"
_HANDLER = "minimal gRPC server"

TARGETS = {
    each.key: each
    for each in (
        *(
            Target(f"frame-{name}-1000", "fanout", _FRAME, reference, target, guard=1.8 if name == "raw" else None)
            for name, reference, target in (
                ("raw", "raw send loop", 1.4),
                ("websockets", "`websockets` broadcast", 0.8),
                ("ws", "Node `ws`", 0.9),
                ("picows", "picows", 1.05),
                ("centrifugo", "Centrifugo", 1.0),
            )
        ),
        Target("delivery", "fanout", "p99 delay of a batch, with 1,000 clients", "raw send loop", 1.5),
        Target("deflate-cpu", "compression", "relative CPU time to send a compressed message", "uncompressed", 1.1),
        Target("deflate-bytes", "compression", "size of a compressed message", "uncompressed", 0.25),
        Target("event-cpu", "ingest", "CPU time per event, at 50,000 events/s", _HANDLER, 2.0, guard=4.5),
        Target("quiet", "quiet", "CPU use with 3 nodes that send 25 events/s in total", _HANDLER, 2.0, guard=2.6,
               round_format="{:.1%}"),
        Target("saturated", "ingest", "highest rate of events on one core, while it serves 200 dashboards", _HANDLER,
               0.45, is_least=True, round_format="{:,.0f}/s"),
        Target("memory", "memory", "RSS per stored event", "the same event as a Rust struct", 0.3, guard=0.4,
               exactly="20 B"),
        Target("history-read", "history", "speed of reading the log in memory as JSON", "only decompressing it", 0.8,
               is_least=True, guard=0.2),
        Target("one-type", "history", "time to read the log in memory without a filter", "with `types=raft`", 15,
               is_least=True, guard=12),
        Target("past-memory", "past", "additional RSS while a client reads an hour of `/api/history`", "limit", 1.0,
               exactly="64 MiB"),
        Target("past-lateness", "past", "p99 delay of live batches while a client reads an hour of `/api/history`",
               "without that client", 1.3),
        Target("playback-shard", "playback", "90 s on disk: CPU time for the history of one of 1,024 shards",
               "decompress and search", 3.0),
        Target("playback-all", "playback", "90 s on disk: CPU time for the history of all shards",
               "decompress and search", 4.8),
        Target("playback-state", "playback", "90 s on disk: CPU time for an earlier state, the slowest of 8",
               "decompress and search", 3.7),
        *(
            Target(f"search-{key}-{place}", "search", f"{what}, {where}", "all events", target)
            for place, where in (("memory", "in memory"), ("disk", "on disk"))
            for key, what, target in (
                ("last", "the newest 200 events", 0.05),
                ("stall", "the only `Lsm.L0Stall`", 0.1),
            )
        ),
        Target("storage-event", "storage", "CPU time to decode, store and process an event, without gRPC",
               "without the work for `/api/storage`", 1.05),
        Target("storage-lanes", "storage", "CPU time to answer with an hour of one node's spans and fsyncs",
               "an hour of `/api/history`", 0.02),
        Target("storage-heat", "storage", "CPU time to answer with an hour of the heat map",
               "an hour of `/api/history`", 0.02),
        Target("storage-memory", "storage", "memory for an hour of the data of `/api/storage`", "limit", 1.0,
               exactly="64 MiB"),
        Target("failure-split", "failures", "CPU time to process the first 20 s of a partition of 100 nodes",
               "9 nodes", 2.0),
        # It must not grow. The slowest windows of two cycles differ by about a quarter.
        Target("failure-loop", "failures", "CPU time for the slowest window of a restart, in restarts 26 to 30",
               "restarts 1 to 5", 1.25),
        Target("dashboards", "dashboards",
               "p99 delay of a batch, with 1,000 dashboards and 20 filters, while nodes offer 100,000 events/s",
               "raw send loop", 1.0, exactly="50 ms"),
        Target("joining-budget", "joining", "time until 900 dashboards that connect at once are all live",
               "without state, filter or budget", 4.0),
        Target("joining-plain", "joining", "time until 200 clients without a budget that connect at once are all live",
               "without state or filter", 4.0),
        *(
            Target(f"flood-{key}", f"flood-{key}", f"in a flood, {crowd}: p95 delay of the quiet node's elections",
                   "before the flood", 1.0, exactly="200 ms")
            for key, crowd in (
                ("1", "1 dashboard"),
                ("200", "200 dashboards"),
                ("900", "900 dashboards"),
                ("filters", "900 dashboards with 20 filters"),
            )
        ),
        # Two measurements of the same rate differ by up to 15%.
        Target("flood-curve", "flood-curve", "lowest rate of accepted events in the plot, to the right of its peak",
               "the peak", 0.85, is_least=True),
        Target("day-start", "day", "a day on disk: time to start the daemon", "4 minutes on disk", 1.0, exactly="3 s"),
        Target("day-page", "day", "a day on disk: time until the built-in page shows data", "4 minutes on disk", 1.0,
               exactly="1 s"),
        Target("day-state", "day", "a day on disk: time for an earlier state, the slowest of 16", "4 minutes on disk",
               1.0, exactly="0.5 s"),
    )
}  # fmt: skip
"""By key, in the order of the table."""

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
    :ivar is_documented: users need the row to choose or size the daemon, so the manual has it.
    """

    key: str
    group: str
    what: str
    reference: str
    target: float
    is_least: bool = False
    guard: float | None = None
    exactly: str = ""
    is_documented: bool = True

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

    :ivar ratio: ``None`` if the reference is not available; ``note`` then has the reason.
    :ivar faults: other conditions of this row that were violated.
    :ivar score: the result divided by its limit, if the target does not depend on the reference.
    :ivar points: of the curve that the row summarizes.
    """

    key: str
    measured: str
    reference: str
    ratio: float | None
    note: str = ""
    faults: tuple[str, ...] = ()
    score: float | None = None
    points: tuple[tuple[int, int], ...] = ()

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

    def __str__(self) -> str:
        ratio = "-" if self.ratio is None else f"{self.ratio:.2f}"
        text = f"{self.target.what} | {self.measured} | {self.target.reference}: {self.reference} | {ratio}"
        more = "; ".join(filter(None, (self.note, *self.faults)))
        return f"{text} (target {self.target.words}) | {self.verdict}" + (f" ({more})" if more else "")


_FRAME = "CPU per client-frame, 10 KB, 20/s"

TARGETS = {
    each.key: each
    for each in (
        *(
            Target(
                f"frame-{name}-{clients}", "fanout", f"{_FRAME}, {clients:,} clients", reference,
                0.9 if (name, clients) == ("ws", 1_000) else target,
                guard=2.4 if (name, clients) == ("raw", 100) else None, is_documented=clients == 1_000,
            )
            for name, reference, target in (
                ("raw", "raw non-blocking send loop", 1.4),
                ("websockets", "`websockets` broadcast", 0.8),
                ("ws", "Node `ws`", 0.75),
                ("picows", "picows", 1.05),
                ("centrifugo", "Centrifugo", 1.0),
            )
            for clients in (100, 200, 1_000)
        ),
        Target("delivery", "fanout", "delivery p99 beyond the window, 1,000 clients", "raw loop", 1.5),
        Target("event-cpu", "ingest", "CPU per event at 50,000 events/s", "gRPC handler that drops", 2.0,
               guard=4.5),
        Target("quiet", "quiet", "CPU with 3 nodes and 25 events/s", "gRPC handler that drops", 2.0, guard=2.6),
        Target("saturated", "ingest", "events/s of one saturated core, 200 dashboards at 150 kbit/s",
               "gRPC handler that drops", 0.45, is_least=True, is_documented=False),
        Target("memory", "memory", "RSS per buffered event", "the same event as a Rust struct", 0.3, guard=0.4,
               exactly="20 B"),
        Target("history-read", "history", "full history read, JSON", "zstd alone, the same blocks", 0.8, is_least=True,
               guard=0.2, is_documented=False),
        Target("one-type", "history", "read of one event type", "all types", 15, is_least=True, guard=12,
               is_documented=False),
        Target("past-memory", "past", "`/api/history` of an hour: additional RSS", "limit", 1.0, exactly="64 MiB"),
        Target("past-lateness", "past", "the same: p99 lateness of live windows meanwhile", "without the read", 1.3),
        Target("dashboards", "dashboards",
               "1,000 dashboards at 150 kbit/s, 20 filters, 100,000 events/s, one core: p99 beyond the window",
               "raw loop", 1.0, exactly="50 ms", is_documented=False),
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

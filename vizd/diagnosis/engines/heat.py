"""Makes the answer of ``/api/storage/heat``: the activity of each shard over time, and when it took no writes."""

from collections import Counter
from collections.abc import Collection, Iterator
from heapq import nlargest
from typing import Any

from vizd.diagnosis.engines.activity import PERIOD_MS, Activity, Period, sum_of
from vizd.diagnosis.engines.outages import OutageReader, Outages
from vizd.state.coverage import Coverage
from vizd.state.packed_history import TimeRange
from vizd.util.rounding import divide_up, round_down, round_up

__all__ = ["FSYNCS", "OPERATIONS", "HeatMap"]

OPERATIONS = "operations"
FSYNCS = "fsyncs"
_DEFAULT_STEPS = 125
"""An hour has steps of 30 s, also with the minute that a log keeps beyond it."""
_MAX_STEPS = 240
_MAX_ROWS = 2_048
"""With ``_MAX_STEPS``, the counts of an answer are about 2 MB."""
_ROUND_STEPS_MS = (5_000, 10_000, 15_000, 30_000)


def _choose_step_ms(range_ms: int, wanted_ms: int | None) -> int:
    if wanted_ms is not None:
        return round_up(max(wanted_ms, divide_up(range_ms, _MAX_STEPS - 1)), PERIOD_MS)
    least_ms = divide_up(range_ms, _DEFAULT_STEPS)
    return next((step_ms for step_ms in _ROUND_STEPS_MS if step_ms >= least_ms), round_up(least_ms, 60_000))


class HeatMap:
    """One answer.

    :ivar truncated_until_ms: up to this time, some steps lack their least busy shards; 0: none does.
    """

    def __init__(self, time_range: TimeRange, step_ms: int | None, shards: Collection[int], metric: str | None) -> None:
        """
        :param shards: empty: all.
        :param metric: ``None``: operations if the nodes count them.
        """
        self.truncated_until_ms = 0
        self._from_ms, self._to_ms = time_range
        self._step_ms = _choose_step_ms(self._to_ms - self._from_ms, step_ms)
        self._first_ms = round_down(self._from_ms, self._step_ms)
        starts_ms = range(self._first_ms, self._to_ms, self._step_ms) if self._from_ms < self._to_ms else ()
        self._steps = [Period(start_ms) for start_ms in starts_ms]
        self._wanted_shards = shards
        self._metric = metric
        self._uncounted_nodes: list[int] = []
        self._outages: dict[int, Outages] = {}
        self._columns: list[dict[int, int]] = []
        self._shards: list[int] = []
        self._omitted_shards = 0

    def collect(self, activity: Activity, outages: OutageReader, coverage: Coverage) -> Iterator[None]:
        """Read the counts and the verdicts, in steps of a few milliseconds."""
        if self._steps:
            yield from self._collect_counts(activity, coverage)
            yield from outages.collect(self._outages, (self._from_ms, self._to_ms), self._step_ms)
        self._choose_metric()
        yield from self._choose_shards()

    def _collect_counts(self, activity: Activity, coverage: Coverage) -> Iterator[None]:
        # A count is the sum of several nodes, so it is not known if one of them is late.
        late = set[int]().union(
            *(coverage.late_steps(node, self._first_ms, self._to_ms, PERIOD_MS) for node in coverage)
        )
        late_ms = {self._first_ms + index * PERIOD_MS for index in late}
        for period in activity.read((self._first_ms, self._to_ms), self._step_ms, late_ms):
            index = (period.from_ms - self._first_ms) // self._step_ms
            step = self._steps[index]
            self._steps[index] = sum_of((step, period), step.from_ms)
            if self._steps[index].is_truncated:
                self.truncated_until_ms = step.from_ms + self._step_ms
            yield

    def _choose_metric(self) -> None:
        fsyncs = Counter[int]()
        counting: set[int] = set()
        for step in self._steps:
            fsyncs.update(step.fsyncs.by_node)
            counting.update(step.operations.by_node)
        uncounted = sorted(fsyncs.keys() - counting)
        if self._metric is None:
            # If only a few nodes count, the shards of all others would seem idle.
            is_most_counted = 2 * sum(fsyncs[node] for node in uncounted) <= fsyncs.total()
            self._metric = OPERATIONS if counting and is_most_counted else FSYNCS
        if self._metric == OPERATIONS:
            self._uncounted_nodes = uncounted[:_MAX_ROWS]
            self._columns = [step.operations.by_shard for step in self._steps]
        else:
            self._columns = [step.fsyncs.by_shard for step in self._steps]

    def _choose_shards(self) -> Iterator[None]:
        """Choose the rows. Beyond the limit, up to half are those longest without writes, and the rest the hottest."""
        shards = set(self._outages).union(*self._columns)
        if self._wanted_shards:
            shards.intersection_update(self._wanted_shards)
        self._shards = sorted(shards)
        if len(shards) <= _MAX_ROWS:
            return
        peaks = Counter[int]()
        for column in self._columns:
            peaks |= Counter(column)
            yield
        outages_ms = {shard: self._outages[shard].totals_ms() for shard in self._shards if shard in self._outages}
        stopped = [shard for shard, totals_ms in outages_ms.items() if any(totals_ms)]
        kept = set(nlargest(_MAX_ROWS // 2, stopped, key=outages_ms.__getitem__))
        others = [shard for shard in self._shards if shard not in kept]
        kept.update(nlargest(_MAX_ROWS - len(kept), others, key=peaks.__getitem__))
        self._omitted_shards = len(shards) - len(kept)
        self._shards = sorted(kept)

    def fields(self) -> dict[str, Any]:
        """Return the answer without its rows."""
        return {
            "from": self._first_ms,
            "step_ms": self._step_ms,
            "metric": self._metric,
            "covered_ms": [step.covered_ms for step in self._steps],
            "uncounted_nodes": self._uncounted_nodes,
            "omitted_shards": self._omitted_shards,
        }

    def rows(self) -> Iterator[dict[str, Any]]:
        """Yield the row of each shard."""
        for shard in self._shards:
            outages = self._outages.get(shard) or Outages()
            counts = [column.get(shard, 0) for column in self._columns]
            yield {"shard": shard, "counts": counts, "no_writes": outages.no_writes, "at_risk": outages.at_risk}

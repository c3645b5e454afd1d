"""The figures of ``vizctl summary``, as queries over the tables of one run."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from vizd.cli.lookup import distinct_labels
from vizd.cli.workbench.database import Database, open_database
from vizd.cli.workbench.run import Run

__all__ = ["Figure", "Group", "figures_of"]


class Figure(NamedTuple):
    """What is measured.

    :ivar unit: ``ms``, ``s``, ``bytes``, or empty for a count.
    :ivar is_total: whether it grows with the load, so that two runs are compared by its rate.
    :ivar node: the name of the node, if the figure is of one node.
    :ivar level: likewise, the level of compactions.
    """

    name: str
    unit: str = ""
    is_total: bool = True
    node: str | None = None
    level: int | None = None


@dataclass(slots=True)
class Group:
    """The values of one query. ``None`` means that none was reported, and NaN that the reports don't show it.

    :ivar figures: those that it can have, without a node or a level.
    :ivar is_observed: the nodes would have reported its subject, so a missing count or sum is 0.
    """

    figures: Sequence[Figure]
    is_observed: bool = False
    values: dict[Figure, float | None] = field(default_factory=dict)

    def value_of(self, figure: Figure) -> float | None:
        """Return the value of a figure, which may occur only in another run."""
        is_duration = figure.unit == "ms"
        return self.values.get(figure, 0 if self.is_observed and not is_duration else None)


def _durations(prefix: str, names: Sequence[str] = ("p50", "p99", "max")) -> list[Figure]:
    return [Figure(f"{prefix}_{name}", "ms", is_total=False) for name in names]


def _counts(*names: str) -> list[Figure]:
    """Return the figures of what is rare, and would not double in a run of twice the length."""
    return [Figure(name, is_total=False) for name in names]


def _span_figures(count_name: str, prefix: str) -> list[Figure]:
    totals = [Figure(f"{prefix}_time", "s"), Figure(f"{prefix}_in", "bytes"), Figure(f"{prefix}_out", "bytes")]
    return [Figure(count_name), *_durations(prefix), *totals, *_counts(f"{count_name}_unfinished")]


# The queries read two views, with the events and the spans of either the whole run or the time of its load.

_TIMED_EVENTS = """CREATE VIEW timed_events AS
    SELECT events.*, epoch_ms(time) - coalesce(ahead_ms, 0) AS at_ms FROM events LEFT JOIN clocks USING (publisher)"""
"""``at_ms`` is by the daemon's clock, like the times of the spans."""
_CUT_SPANS = """CREATE OR REPLACE VIEW cut_spans AS
    WITH reports AS (
        SELECT node, shard, max(at_ms) AS report_ms FROM timed_events WHERE kind = 'L0Stall' GROUP BY ALL
    ), ended AS (
        SELECT spans.*, epoch_ms(from_time) AS from_ms,
            CASE WHEN kind = 'stall' AND to_time IS NULL THEN least(greatest(from_ms, report_ms), epoch_ms(until_time))
            ELSE epoch_ms(until_time) END AS until_ms
        FROM spans LEFT JOIN reports ON spans.node = reports.node AND spans.shard IS NOT DISTINCT FROM reports.shard
    )
    SELECT *, least(until_ms, {to_ms}) - greatest(from_ms, {from_ms}) AS cut_ms FROM ended
    WHERE from_ms <= {to_ms} AND until_ms >= {from_ms}"""
"""A stall has no event for its end. One that is still open has lasted until its last report."""
_LOAD_TIMES = "SELECT min(at_ms), max(at_ms) FROM timed_events WHERE writes_begun + reads_begun > 0 OR succeeded > 0"

_DURATIONS = "quantile_disc(ms, 0.5), quantile_disc(ms, 0.99), max(ms)"
_SPAN_VALUES = f"""count(*), {_DURATIONS}, sum(cut_ms) FILTER (ms IS NOT NULL) / 1000,
    sum(in_bytes) FILTER (outcome = 'done'), sum(out_bytes), count(*) FILTER (outcome != 'done')"""


class _Query(NamedTuple):
    """Each of its rows has a node or NULL, a level or NULL, and then the values of the figures.

    :ivar observed_by: what shows that its subject would have been reported: ``engines``, ``leaders``, or nothing.
    """

    figures: list[Figure]
    text: str
    observed_by: str = ""


_QUERIES = [
    _Query([Figure("events")], "SELECT NULL, NULL, count(*) FROM cut_events"),
    _Query(
        [Figure("fsyncs"), *_durations("fsync", ("mean", "p50", "p99", "max"))],
        # Not by ``node``, which is 0 for the log of Raft.
        f"""SELECT publisher, NULL, count(*), avg(ms), {_DURATIONS} FROM cut_events
        WHERE type = 'Wal' AND kind = 'Fsync' GROUP BY ROLLUP (publisher) HAVING count(*) > 0""",
    ),
    _Query(
        _span_figures("flushes", "flush"),
        f"SELECT NULL, NULL, {_SPAN_VALUES} FROM cut_spans WHERE kind = 'flush' HAVING count(*) > 0",
        observed_by="engines",
    ),
    _Query(
        _span_figures("compactions", "compaction"),
        f"SELECT NULL, level, {_SPAN_VALUES} FROM cut_spans WHERE kind = 'compaction' GROUP BY level",
        observed_by="engines",
    ),
    _Query(
        [Figure("stalls"), Figure("stall_time", "s")],
        "SELECT NULL, NULL, count(*), sum(cut_ms) / 1000 FROM cut_spans WHERE kind = 'stall' HAVING count(*) > 0",
        observed_by="engines",
    ),
    _Query(
        _counts("elections"),
        "SELECT NULL, NULL, count(*) FROM spans WHERE kind = 'election' HAVING count(*) > 0",
        observed_by="leaders",
    ),
    _Query(
        [Figure("writes"), Figure("reads")],
        # Each replica applies each write, and only one serves a read. A watcher counts only the requests of clients.
        # A restarted replica applies its log again. If all replicas of a shard did, the sum becomes NaN.
        """SELECT NULL, NULL,
            coalesce(sum(writes), (SELECT nullif(sum(writes_succeeded), 0) FROM cut_events)),
            coalesce(sum(reads), (SELECT nullif(sum(reads_succeeded), 0) FROM cut_events))
        FROM (
            SELECT
                coalesce(max(writes) FILTER (publisher NOT IN (FROM restarted)), 'NaN'::DOUBLE) AS writes,
                sum(reads) AS reads
            FROM (
                SELECT shard, publisher, sum(writes_begun) AS writes, sum(reads_begun) AS reads FROM cut_events
                WHERE kind = 'Operations' GROUP BY shard, publisher
            ) GROUP BY shard
        )""",
    ),
    _Query(_counts("crashes"), "SELECT NULL, NULL, count(*) FROM gaps WHERE reason = 'crash'"),
    _Query(
        _counts("incidents", "critical_incidents"),
        "SELECT NULL, NULL, count(*), count(*) FILTER (severity = 'critical') FROM incidents",
    ),
]  # fmt: skip

_DELIVERY_MS = 1_000
"""The first events of a run can have happened this long before its start."""
_LENGTH = Figure("length", "s", is_total=False)
_LOAD_TIME = Figure("load_time", "s", is_total=False)


async def figures_of(run: Run, *, with_rates: bool) -> list[Group]:
    """Return the values of a run in groups, which are the same for each run.

    :param with_rates: each total is per second of the load. Nodes run before and after it, for any time.
    """
    with open_database() as database:
        await database.add(run)
        await _add_nodes(database, run)
        load_times_ms = await _load_times_ms(database, run)
        length_s = run.active_ms / 1_000
        load_s = None if load_times_ms is None else (load_times_ms[1] - load_times_ms[0]) / 1_000
        groups = await _groups_of(database, run, times_ms=None)
        if with_rates:
            of_load = groups if load_times_ms is None else await _groups_of(database, run, load_times_ms)
            for group, group_of_load in zip(groups, of_load, strict=True):
                _set_rates(group, group_of_load, load_s or length_s)
    return [Group([_LENGTH], values={_LENGTH: length_s}), Group([_LOAD_TIME], values={_LOAD_TIME: load_s}), *groups]


async def _rows_of(database: Database, query: str) -> list[tuple[Any, ...]]:
    await database.execute(query)
    return [row async for batch in database.batches() for row in batch]


async def _add_nodes(database: Database, run: Run) -> None:
    """Add the tables with what the queries need to know about the nodes, and the view that uses their clocks."""
    ahead_ms = {node: run.loaded.folds.coverage.clock_ahead_ms(node) for node in run.names()}
    await database.execute(
        "CREATE TABLE clocks AS SELECT unnest($nodes::BIGINT[]) AS publisher, unnest($ahead::HUGEINT[]) AS ahead_ms",
        {"nodes": list(ahead_ms), "ahead": list(ahead_ms.values())},
    )
    await database.execute("CREATE TABLE restarted AS SELECT unnest(?::BIGINT[])", [sorted(run.restarted_nodes())])
    await database.execute(_TIMED_EVENTS)


async def _load_times_ms(database: Database, run: Run) -> tuple[int, int] | None:
    """Return the times of the first and the last counted operation; ``None`` if there is no time between them."""
    [(first_ms, last_ms)] = await _rows_of(database, _LOAD_TIMES)
    if first_ms is None:
        return None
    # An event can arrive long after its time, and the clock of its node can have been set.
    from_ms, to_ms = max(first_ms, run.first_ms - _DELIVERY_MS), min(last_ms, run.last_ms)
    return (from_ms, to_ms) if from_ms < to_ms else None


async def _groups_of(database: Database, run: Run, times_ms: tuple[int, int] | None) -> list[Group]:
    """Run all queries over a part of the run; ``None``: over all of it."""
    from_ms, to_ms = times_ms or (run.first_ms, run.last_ms)
    # The whole run also has the events that have arrived late, or have no valid time.
    condition = f"at_ms BETWEEN {from_ms} AND {to_ms}" if times_ms else "true"
    await database.execute(f"CREATE OR REPLACE VIEW cut_events AS FROM timed_events WHERE {condition}")
    await database.execute(_CUT_SPANS.format(from_ms=from_ms, to_ms=to_ms))
    has_engines = bool(await _rows_of(database, "FROM events WHERE type = 'Lsm' LIMIT 1"))
    is_observed = {"engines": has_engines, "leaders": run.knows_leader(), "": False}
    labels = distinct_labels(run.names(), labels={})
    groups = []
    for query in _QUERIES:
        group = Group(query.figures, is_observed[query.observed_by])
        for node, level, *values in await _rows_of(database, query.text):
            label = None if node is None else labels.get(node, f"#{node}")
            for figure, value in zip(query.figures, values, strict=True):
                group.values[figure._replace(node=label, level=level)] = _plain(value)
        groups.append(group)
    return groups


def _plain(value: float | None) -> float | None:
    """Return a whole number as an ``int``. The column of a count that can be NaN has floats."""
    return int(value) if value is not None and math.isfinite(value) and value == int(value) else value


def _set_rates(group: Group, of_load: Group, load_s: float) -> None:
    """Replace each total of a group by its rate in the time of the load."""
    for figure, total in group.values.items():
        if figure.is_total and total is not None:
            group.values[figure] = (of_load.values.get(figure) or 0) / load_s if load_s else None

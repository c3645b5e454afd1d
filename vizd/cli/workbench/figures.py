"""The figures of ``vizctl summary``, as queries over the tables of one run."""

from typing import NamedTuple

from vizd.cli.lookup import distinct_labels
from vizd.cli.workbench.database import open_database
from vizd.cli.workbench.run import Run

__all__ = ["LENGTH", "Figure", "figures_of"]


class Figure(NamedTuple):
    """What is measured.

    :ivar unit: ``ms``, ``s``, ``bytes``, or empty for a count.
    :ivar is_total: whether it grows with the length of a run, so that two runs are compared by its rate.
    :ivar node: the name of the node, if the figure is of one node.
    :ivar level: likewise, the level of compactions.
    """

    name: str
    unit: str = ""
    is_total: bool = True
    node: str | None = None
    level: int | None = None


def _durations(prefix: str) -> list[Figure]:
    return [Figure(f"{prefix}_{name}", "ms", is_total=False) for name in ("p50", "p99", "max")]


def _span_figures(count_name: str, prefix: str) -> list[Figure]:
    totals = [Figure(f"{prefix}_time", "s"), Figure(f"{prefix}_in", "bytes"), Figure(f"{prefix}_out", "bytes")]
    return [Figure(count_name), *_durations(prefix), *totals, Figure(f"{count_name}_unfinished")]


_DURATIONS = "quantile_disc(ms, 0.5), quantile_disc(ms, 0.99), max(ms)"
_SPAN_VALUES = f"""count(*), {_DURATIONS}, sum(ms) / 1000, sum(in_bytes) FILTER (outcome = 'done'), sum(out_bytes),
    count(*) FILTER (outcome != 'done')"""

_QUERIES = [
    ([Figure("events")], "SELECT NULL, NULL, count(*) FROM events"),
    (
        [Figure("fsyncs"), *_durations("fsync")],
        # Not by ``node``, which is 0 for the log of Raft.
        f"""SELECT publisher, NULL, count(*), {_DURATIONS} FROM events WHERE type = 'Wal' AND kind = 'Fsync'
        GROUP BY ROLLUP (publisher) HAVING count(*) > 0""",
    ),
    (
        _span_figures("flushes", "flush"),
        f"SELECT NULL, NULL, {_SPAN_VALUES} FROM spans WHERE kind = 'flush' HAVING count(*) > 0",
    ),
    (
        _span_figures("compactions", "compaction"),
        f"SELECT NULL, level, {_SPAN_VALUES} FROM spans WHERE kind = 'compaction' GROUP BY level",
    ),
    (
        [Figure("stalls"), Figure("stall_time", "s")],
        """SELECT NULL, NULL, count(*), sum(epoch_ms(until_time) - epoch_ms(from_time)) / 1000 FROM spans
        WHERE kind = 'stall' HAVING count(*) > 0""",
    ),
    (
        [Figure("elections")],
        # Several nodes can report one election, and a restated one has its original time. A term can be won again at
        # another time, because the terms of NoriKV start again at each restart.
        """SELECT NULL, NULL, sum(times) FROM (
            SELECT max(times) AS times FROM (
                SELECT shard, term, node, greatest(1, count(DISTINCT time)) AS times FROM events
                WHERE kind = 'LeaderElected' GROUP BY shard, term, node, publisher
            ) GROUP BY shard, term, node
        )""",
    ),
    (
        [Figure("writes"), Figure("reads")],
        # Each replica applies each write, and only one serves a read. A watcher counts only the requests of clients.
        # A restarted replica applies its log again. Nodes that end in the last seconds have missed nothing.
        """WITH counts AS (FROM events WHERE kind = 'Operations'),
        interrupted AS (
            SELECT node FROM gaps
            WHERE reason = 'disconnected' AND epoch_ms(from_time) < (SELECT epoch_ms(max(time)) - 5000 FROM counts)
        )
        SELECT NULL, NULL,
            coalesce(sum(writes), (SELECT nullif(sum(writes_succeeded), 0) FROM events)),
            coalesce(sum(reads), (SELECT nullif(sum(reads_succeeded), 0) FROM events))
        FROM (
            SELECT
                coalesce(max(writes) FILTER (publisher NOT IN (FROM interrupted)), max(writes)) AS writes,
                sum(reads) AS reads
            FROM (
                SELECT shard, publisher, sum(writes_begun) AS writes, sum(reads_begun) AS reads FROM counts
                GROUP BY shard, publisher
            ) GROUP BY shard
        )""",
    ),
    (
        [Figure("incidents"), Figure("critical_incidents")],
        "SELECT NULL, NULL, count(*), count(*) FILTER (severity = 'critical') FROM incidents",
    ),
]  # fmt: skip
"""Each row of a query has a node or NULL, a level or NULL, and then the values of the figures."""

LENGTH = Figure("length", "s", is_total=False)


async def figures_of(run: Run) -> list[dict[Figure, float | None]]:
    """Return the values of a run in groups, which are the same for each run. ``None`` means that none was reported."""
    labels = distinct_labels(run.names(), labels={})
    with open_database() as database:
        await database.add(run)
        groups: list[dict[Figure, float | None]] = [{LENGTH: run.active_ms / 1_000}]
        for figures, query in _QUERIES:
            await database.execute(query)
            rows = [row async for batch in database.batches() for row in batch]
            group: dict[Figure, float | None] = {}
            for node, level, *values in rows:
                label = None if node is None else labels.get(node, f"#{node}")
                for figure, value in zip(figures, values, strict=True):
                    group[figure._replace(node=label, level=level)] = value
            groups.append(group or {figures[0]: None})
    return groups

"""``vizctl summary``."""

from typing import Any

from tests.support.folds.known_load import HOSTILE_NAME, LoadedCluster, known_load
from tests.support.folds.logged_cluster import START_MS
from tests.support.processes.vizctl import FileCase
from vizd.eventlog.marks import PublisherId
from vizd.events.watchers import STAND_IN

STALL = {"file_count": 20, "threshold": 12}


def write(cluster: LoadedCluster, node: int, count: int, incarnation: int = 1, **fields: Any) -> None:
    publisher = PublisherId(node, HOSTILE_NAME if node == 2 else f"db-{node}", incarnation)
    event = {"writes_begun": count, "writes_ended": count}
    cluster.send(node, "Lsm.Operations", event, publisher=publisher, **fields)


def steady_load(load_s: int, idle_s: int, clock_ahead_ms: int = 0) -> LoadedCluster:
    """Return a run with 100 writes and 5 fsyncs in each second of its load, and other fsyncs around that."""
    cluster = LoadedCluster()

    def send(kind: str, values: dict[str, int], **fields: Any) -> None:
        cluster.send(1, kind, values | {"ts": cluster.now_ms + 100 + clock_ahead_ms}, skew_ms=clock_ahead_ms, **fields)

    send("Wal.Fsync", {"ms": 1}, connected=True)
    cluster.wait(idle_s)
    for _ in range(10 * load_s // 2):
        send("Lsm.Operations", {"writes_begun": 20})
        send("Wal.Fsync", {"ms": 1})
    send("Lsm.Operations", {"reads_begun": 1})
    cluster.wait(idle_s)
    send("Wal.Fsync", {"ms": 1})
    return cluster


class SummaryCase(FileCase):
    def totals(self, cluster: LoadedCluster, *options: str, query: str = "") -> dict[str, Any]:
        rows = self.printed_json("summary", "--file", self.saved(cluster.file(query)), *options)
        return {row["figure"]: row["value"] for row in rows if row["node"] is None}

    def compared(self, first: LoadedCluster, second: LoadedCluster) -> dict[tuple[str, Any], tuple[Any, ...]]:
        paths = self.saved(first.file(), "first"), self.saved(second.file(), "second")
        rows = self.printed_json("--file", paths[0], "summary", "--file", paths[1])
        return {
            (row["figure"], row["node"] or row["level"]): (row["unit"], row["values"], row["ratio"]) for row in rows
        }


class OneRunTests(SummaryCase):
    def test_the_summary_of_a_known_load(self) -> None:
        values: dict[Any, dict[str, Any]] = {}
        for row in self.printed_json("summary", "--file", self.saved(known_load().file())):
            values.setdefault(row["node"] or row["level"], {})[row["figure"]] = row["value"]
        of_fsyncs = ("fsyncs", "fsync_mean", "fsync_p50", "fsync_p99", "fsync_max")
        self.assertEqual(values.pop("db-1"), dict(zip(of_fsyncs, (100, 50.5, 50, 99, 100), strict=True)))
        self.assertEqual(values.pop(HOSTILE_NAME), dict(zip(of_fsyncs, (2, 253.5, 7, 500, 500), strict=True)))
        self.assertEqual(list(values.pop(0).values()), [1, 200, 200, 200, 0.2, 209_715_200, 99_614_720, 0])
        self.assertEqual(list(values.pop(1).values()), [1, None, None, None, None, None, None, 1])
        self.assertEqual(values, {None: {
            "length": 10, "load_time": 0.4, "events": 125, "fsyncs": 102, "fsync_mean": 5_557 / 102, "fsync_p50": 50,
            "fsync_p99": 100, "fsync_max": 500, "flushes": 1, "flush_p50": 100, "flush_p99": 100, "flush_max": 100,
            "flush_time": 0.1, "flush_in": 4_000, "flush_out": 3_000, "flushes_unfinished": 0, "stalls": 1,
            "stall_time": 0.2, "elections": 2, "writes": 54, "reads": 6, "crashes": 0, "incidents": 0,
            "critical_incidents": 0,
        }})  # fmt: skip

    def test_the_log_that_a_restarted_replica_applies_again_is_no_load(self) -> None:
        cluster = known_load()
        # The next process connects without a gap.
        write(cluster, 2, 900, incarnation=2, connected=True)
        totals = self.totals(cluster)
        self.assertEqual((totals["writes"], totals["crashes"]), (54, 1))
        write(cluster, 1, 900, incarnation=2, connected=True)
        self.assertIsNone(self.totals(cluster)["writes"])
        self.assertRegex(self.vizctl("summary", "--file", self.saved(cluster.file())).stdout, r"\nwrites +not known\n")

    def test_a_replica_that_has_ended_before_the_range_and_starts_in_it_has_restarted(self) -> None:
        cluster = known_load()
        cluster.send(2, "Wal.SegmentGc", connected=False, end="closed")
        cluster.wait(1)
        from_ms = cluster.now_ms
        write(cluster, 2, 900, incarnation=2, connected=True)
        write(cluster, 1, 5)
        totals = self.totals(cluster, "--from", str(from_ms))
        self.assertEqual((totals["writes"], totals["crashes"]), (5, 0))

    def test_a_replica_that_only_reconnects_counts(self) -> None:
        cluster = known_load()
        cluster.send(2, "Wal.SegmentGc", connected=False, end="closed")
        cluster.wait(10)
        write(cluster, 2, 900, connected=True)
        totals = self.totals(cluster)
        self.assertEqual((totals["writes"], totals["crashes"]), (952, 0))

    def test_an_open_stall_counts_until_its_last_report_and_times_are_cut_to_the_range(self) -> None:
        cluster = LoadedCluster()
        cluster.send(1, "Lsm.FlushStart", {}, connected=True)
        for _ in range(4):
            cluster.send(1, "Lsm.L0Stall", STALL)
        cluster.wait(1)
        cluster.send(1, "Lsm.FlushComplete", {"entries": 1})
        cluster.wait(3)
        self.assertEqual(self.totals(cluster)["stall_time"], 0.3)
        # A file that ends before its log does not have the last report in the span.
        self.assertEqual(self.totals(cluster, query=f"?to={cluster.now_ms - 1_000}")["stall_time"], 0.3)
        of_part = self.totals(cluster, "--from", str(START_MS + 300))
        self.assertEqual((of_part["stall_time"], of_part["flush_time"], of_part["flush_max"]), (0.1, 1.2, 1_500))

    def test_the_leader_that_a_watcher_finds_is_no_election(self) -> None:
        cluster = LoadedCluster()
        stand_in = PublisherId(1, "db-1", STAND_IN)
        for _ in range(2):
            cluster.send(1, "Raft.LeaderElected", {"shard": 7, "term": 1}, publisher=stand_in, connected=True)
        self.assertEqual(self.totals(cluster)["elections"], 0)

    def test_what_the_nodes_would_have_reported_is_0_and_the_rest_is_not_reported(self) -> None:
        printed = self.vizctl("summary", "--file", self.saved(known_load().file()), "--from", "-2s").stdout
        for figure in ("flushes", "stalls", "stall time", "elections"):
            self.assertRegex(printed, rf"(?m)^{figure} +0( s)?$")
        for figure in ("load time", "fsyncs", "writes", "reads"):
            self.assertRegex(printed, rf"(?m)^{figure} +not reported$")
        self.assertEqual(self.totals(steady_load(load_s=1, idle_s=0))["compactions"], 0)
        cluster = LoadedCluster()
        cluster.send(1, "Wal.Fsync", {"ms": 1}, connected=True)
        totals = self.totals(cluster)
        self.assertEqual([totals[name] for name in ("flushes", "compactions", "stalls", "elections")], [None] * 4)


class TwoRunsTests(SummaryCase):
    def test_rates_leave_out_the_time_around_the_load_whatever_the_clock_of_a_node(self) -> None:
        rows = self.compared(steady_load(load_s=2, idle_s=5), steady_load(load_s=8, idle_s=1, clock_ahead_ms=60_000))
        self.assertEqual(rows["load_time", None], ("s", [2, 8], 4))
        self.assertEqual(rows["writes", None], ("/s", [100, 100], 1))
        self.assertEqual(rows["fsyncs", "db-1"], ("/s", [5, 5], 1))

    def test_without_counters_rates_are_over_the_length(self) -> None:
        clusters = LoadedCluster(), LoadedCluster()
        for cluster, pause_s in zip(clusters, (1, 3), strict=True):
            cluster.send(1, "Wal.Fsync", {"ms": 10 * pause_s}, connected=True)
            cluster.wait(pause_s)
            for _ in range(9):
                cluster.send(1, "Wal.Fsync", {"ms": 1})
        rows = self.compared(*clusters)
        self.assertEqual(rows["fsyncs", "db-1"], ("/s", [5, 2.5], 0.5))
        self.assertEqual(rows["fsync_p99", "db-1"], ("ms", [10, 30], 3))

    def test_rare_things_stay_counts_and_what_a_change_has_removed_is_0(self) -> None:
        before = known_load()
        before.send(2, "Raft.LeaderElected", {"shard": 7, "term": 3})
        before.send(1, "Lsm.Operations", {"reads_begun": 1})
        rows = self.compared(before, steady_load(load_s=2, idle_s=1))
        self.assertEqual(rows["elections", None], ("", [3, None], None))
        self.assertEqual(rows["compactions_unfinished", 1], ("", [1, 0], 0))
        self.assertEqual(rows["stalls", None][2], 0)
        self.assertEqual(rows["compaction_p99", 0], ("ms", [200, None], None))
        self.assertEqual(rows["incidents", None], ("", [0, 0], None))

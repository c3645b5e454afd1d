"""Disk probes and counters in the timeline, the metrics and the table of shards."""

from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.engine_cluster import EngineCluster
from tests.support.sim.daemon import Simulation
from tests.support.web.served_log import serve_file
from vizd.monitoring.cluster_metrics import ClusterCollector
from vizd.monitoring.tally import Tally
from vizd.sim.scenarios.probes import report_probes_and_counters

MIB = 1 << 20


class ReportTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = EngineCluster()
        self.cluster.send(marks=[self.cluster.mark(node, skew_ms=0) for node in self.cluster.nodes])
        self.cluster.wait(1 - self.cluster.now_ms % 1_000 / 1_000)
        self.free_mib = 1_000

    def probe(self, age_ms: int = 0, ms: int = 4) -> Any:
        space = {"free_bytes": self.free_mib * MIB, "total_bytes": 8_000 * MIB}
        return self.cluster.event("Lsm.DiskProbe", 1, age_ms, node=1, ms=ms, **space)

    def counters(self, node: int, age_ms: int = 0) -> Any:
        counts = {"reads_begun": 10 * node, "writes_begun": 400, "writes_ended": 400}
        return self.cluster.event("Lsm.Operations", node, age_ms, owner=0, node=node, **counts)

    def work(self, seconds: int) -> None:
        """Let node 1 lose 2 MiB a second, and let all three replicas of shard 0 count."""
        for _ in range(seconds):
            self.free_mib -= 2
            self.cluster.send(self.probe(), *map(self.counters, (1, 2, 3)), skew_ms=0)
            self.cluster.wait(0.95)

    def columns(self, step_ms: int = 1_000) -> Any:
        return self.cluster.served().json(f"/api/timeline?nodes=1&step_ms={step_ms}")["nodes"][0]

    def test_the_timeline_has_the_free_space_and_for_how_long_it_lasts(self) -> None:
        self.work(100)
        columns = self.columns()
        newest = [columns[name][-1] for name in ("disk_free_bytes", "disk_size_bytes", "disk_probe_ms")]
        self.assertEqual(newest, [800 * MIB, 8_000 * MIB, 4])
        self.assertApproximates(columns["disk_lasts_s"][-1], 400, 5)

    def test_a_probe_that_waits_has_a_duration_and_no_space(self) -> None:
        self.cluster.send(self.cluster.event("Lsm.DiskProbePending", 1, node=1, ms=7_000), skew_ms=0)
        self.assertEqual(self.columns()["disk_probe_ms"][-1], 7_000)
        self.assertNotIn("disk_free_bytes", self.columns())

    def test_a_step_has_a_rate_only_when_it_is_over(self) -> None:
        self.work(22)
        columns = self.columns(5_000)
        self.assertEqual((columns["engine_writes"][-2:], columns["engine_reads"][-2:]), ([400, None], [10, None]))

    def test_a_shard_counts_each_write_once_and_the_reads_of_all_replicas(self) -> None:
        self.work(62)
        busy, idle = self.cluster.served().json("/api/shards")["shards"]
        self.assertEqual([(each["reads_per_s"], each["writes_per_s"]) for each in (busy, idle)], [(60, 400), (0, 0)])
        self.assertEqual([replica["reads_per_s"] for replica in busy["replicas"]], [10, 20, 30])

    def test_late_reports_make_no_peak(self) -> None:
        self.work(40)
        self.cluster.wait(20)
        ages_ms = range(20_000, 0, -1_000)
        self.cluster.send(*(self.counters(1, age_ms) for age_ms in ages_ms), skew_ms=0)
        self.cluster.wait(0.95)
        self.work(10)
        self.cluster.send(self.probe(age_ms=15_000, ms=900), skew_ms=0)
        columns = self.columns()
        self.assertEqual((set(columns["engine_writes"]), set(columns["disk_probe_ms"])), ({None, 400}, {None, 4}))
        [first, *_] = self.cluster.served().json("/api/shards")["shards"][0]["replicas"]
        self.assertApproximates(first["writes_per_s"], 400, 15)

    def test_a_file_has_the_reports(self) -> None:
        self.work(80)
        served = serve_file(self.cluster.served().get("/api/export").body)
        [node] = served.json("/api/timeline?nodes=1&step_ms=1000")["nodes"]
        for name in ("disk_free_bytes", "disk_lasts_s"):
            self.assertEqual(node[name][-10:], self.columns()[name][-10:])
            self.assertIsNotNone(node[name][-1])

    def test_only_a_node_that_probes_has_metrics_of_its_disk(self) -> None:
        self.work(3)
        parts = self.cluster.served().parts
        families = ClusterCollector(parts.log, self.cluster.folds, parts.present, Tally()).collect()
        samples = [sample for family in families for sample in family.samples if "_node_disk_" in sample.name]
        self.assertEqual(
            [(sample.name, sample.labels["number"], sample.value) for sample in samples],
            [
                ("norikv_vizd_node_disk_free_bytes", "1", 994 * MIB),
                ("norikv_vizd_node_disk_size_bytes", "1", 8_000 * MIB),
                ("norikv_vizd_node_disk_probe_seconds", "1", 0.004),
            ],
        )


class SimulatedReportTests(SynchronousTestCase):
    def test_a_healthy_cluster_that_probes_and_counts_has_no_incident(self) -> None:
        simulation = Simulation("healthy", 200)
        simulation.cluster.parts.schedule_repeatedly(1_000, 1_000, report_probes_and_counters)
        simulation.run(60).end()
        self.assertEqual(simulation.incidents.between(None, None), [])
        self.assertFalse(any(node.reports.is_empty for node in simulation.folds.timeline.nodes.values()))

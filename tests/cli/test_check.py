"""``vizctl check``."""

from typing import Any

from tests.support.events.decoded import window_event
from tests.support.folds.fsyncing_cluster import Cluster
from tests.support.folds.logged_cluster import START_MS
from tests.support.folds.windows import mark
from tests.support.grpc.server import Node
from tests.support.paths import ROOT
from tests.support.processes.vizctl import FileCase, VizctlCase, run_in_terminal
from tests.support.sim.daemon import Simulation
from tests.support.web.served_log import exported, without_folds
from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.eventlog.marks import SILENT
from vizd.sim.scenarios import SCENARIOS
from vizd.wire.vizd_pb2 import VizEvent

PASS, FAIL, UNKNOWN = 0, 1, 3


class CheckCase(FileCase):
    def check(self, status: int, source: Any, *options: str) -> dict[str, Any]:
        """Check a file or a cluster, and return the result."""
        content = source if isinstance(source, bytes) else exported(source.log, source.folds)
        [result] = self.printed_json("check", "--file", self.saved(content), *options, status=status)
        return result

    def doubt(self, source: Any, *options: str) -> str:
        [doubt] = self.check(UNKNOWN, source, *options)["doubts"]
        return doubt


class ProblemTests(CheckCase):
    def test_a_healthy_run_passes_if_it_has_enough_nodes(self) -> None:
        self.check(PASS, Cluster(), "--expect-nodes", "3")
        self.assertEqual(self.doubt(Cluster(), "--expect-nodes", "4"), "Only 3 of 4 nodes sent events.")

    def test_a_problem_that_is_over_fails_unless_it_is_allowed_or_outside_the_range(self) -> None:
        cluster = Cluster()
        cluster.die(2)
        cluster.work(5)
        cluster.come_back(2)
        cluster.work(20)
        path = self.saved(exported(cluster.log, cluster.folds))
        crash, death, _, result = self.vizctl("check", "--file", path, status=FAIL).stdout.splitlines()
        self.assertEqual(crash, "warning  2025-12-06T05:46:50.100Z  node-2 has ended without a leave. [crash]")
        self.assertEqual(death, "critical 2025-12-06T05:46:50.100Z  node-2 was confirmed dead. [node-dead]")
        self.assertRegex(result, "^FAIL: 3 problems, 0 doubts; 3 nodes from ")
        *allowed, result = self.vizctl("check", "--file", path, "--allow", "node-dead:node-2").stdout.splitlines()
        self.assertEqual(allowed[0], crash.replace("warning", "allowed"))
        self.assertRegex(result, "^PASS: 0 problems, 0 doubts, 3 allowed; ")
        unknown_node = self.trouble("check", "--file", path, "--allow", "crash:db", status=3)
        self.assertIn("'db' is not a member of the cluster; its members are ", unknown_node)
        self.assertIn("repeat --allow", self.trouble("check", "--file", path, "--allow", "crash:1,2", status=3))
        self.check(FAIL, cluster, "--allow", "fsync-slow")
        self.check(PASS, cluster, "--allow", "fsync-slow", "--allow", "node-dead")
        self.check(PASS, cluster, "--from", "-5s")
        self.check(PASS, cluster, "--to", str(START_MS + 9_000))
        cluster.stop(3)
        self.assertIn("no data comes from node 3", self.doubt(cluster, "--allow", "node-dead:2"))

    def test_nothing_excepts_stopped_shards(self) -> None:
        path = str(ROOT / "tests/released/3.1.0/outages/incident.viz")
        rules = ("node-dead", "cluster-silent", "shard-without-majority", "shard-without-leader", "shard-at-risk")
        options = ("check", "--file", path, *(f"--allow={rule}" for rule in rules))
        [result] = self.printed_json(*options, status=FAIL)
        self.assertEqual(len(result["problems"]), 14)
        self.assertEqual({problem["rule"] for problem in result["problems"]}, set(rules[2:4]))

    def test_ten_problems_of_a_rule_are_printed_and_the_others_counted(self) -> None:
        cluster = Cluster()
        for _ in range(13):
            cluster.come_back(2)
        printed = self.vizctl("check", "--file", self.saved(exported(cluster.log, cluster.folds)), status=FAIL).stdout
        *named, others = [line for line in printed.splitlines() if line.endswith("[crash]")]
        self.assertEqual((len(named), others.split("  ")[-1]), (10, "And 3 more. [crash]"))

    def test_a_node_that_stays_away_is_no_doubt_only_if_that_is_allowed(self) -> None:
        cluster = Cluster()
        cluster.stop(2)
        cluster.work(12)
        problems = self.check(FAIL, cluster)["problems"]
        self.assertEqual([(each["rule"], each["severity"]) for each in problems], [
            ("crash", "warning"), ("node-silent", "warning"),
        ])  # fmt: skip
        self.check(PASS, cluster, "--allow", "node-silent")
        self.assertIn("no data comes from node 2", self.doubt(cluster, "--fail-on", "critical"))

    def test_an_allowed_slow_disk_does_not_excuse_the_freeze_of_its_node(self) -> None:
        cluster = Cluster()
        cluster.fsync_ms[2] = 400
        cluster.work(40)
        [problem] = self.check(FAIL, cluster)["problems"]
        self.assertEqual(problem["rule"], "fsync-slow")
        self.check(PASS, cluster, "--allow", "fsync-slow")
        del cluster.processes[2]
        cluster.work(5)
        cluster.happen([], mark(2, connected=False, end=SILENT))
        self.assertIn("no data comes from node 2", self.doubt(cluster, "--allow", "fsync-slow", "--to", "-3s"))


class DoubtTests(CheckCase):
    def test_a_node_that_has_just_disconnected_is_a_doubt_until_it_reconnects(self) -> None:
        cluster = Cluster()
        cluster.stop(2)
        self.assertEqual(self.doubt(cluster), "At the end, no data comes from node 2.")
        cluster.processes[2] = 1
        cluster.connect(2)
        cluster.work(3)
        self.check(PASS, cluster)

    def test_a_node_that_was_frozen_at_the_end_of_the_range_is_a_doubt(self) -> None:
        cluster = Cluster()
        del cluster.processes[2]
        cluster.work(5)
        cluster.happen([], mark(2, connected=False, end=SILENT))
        self.assertIn("no data comes from node 2", self.doubt(cluster, "--to", "-3s"))

    def test_lost_events_are_a_doubt_which_a_problem_outranks(self) -> None:
        cluster = Cluster()
        cluster.happen([], mark(1, lost=4))
        cluster.work(2)
        self.assertIn("4 events of node-1", self.doubt(cluster, "--fail-on", "critical"))
        self.assertIn("4 events of node-1", self.doubt(cluster, "--allow", "node-lossy"))
        cluster.die(2)
        self.assertEqual(len(self.check(FAIL, cluster)["doubts"]), 2)

    def test_a_deleted_start_needs_from_but_a_chosen_one_does_not(self) -> None:
        cluster = Cluster(max_age_ms=20_000)
        cluster.work(60)
        self.assertIn("is deleted or not recorded", self.doubt(cluster))
        self.check(UNKNOWN, cluster, "--from", "-1m")
        self.check(PASS, cluster, "--from", "-5s")
        from_ms = cluster.now_ms - 5_500
        chosen = exported(cluster.log, cluster.folds, f"?from={from_ms}")
        self.check(PASS, chosen)
        self.check(PASS, chosen, "--from", str(from_ms))

    def test_deleted_incidents_are_a_doubt(self) -> None:
        self.patch(IncidentStore, "MAX_ENDED", 1)
        cluster = Cluster()
        for node in (2, 3):
            cluster.die(node)
            cluster.work(2)
            cluster.come_back(node)
            cluster.work(45)
        self.assertIn("has deleted incidents", self.doubt(cluster, "--allow", "node-dead"))

    def test_a_time_without_the_daemon_or_outside_the_file_is_a_doubt(self) -> None:
        cluster = Cluster()
        self.assertIn("before --to", self.doubt(cluster, "--to", str(cluster.now_ms + 9_000)))
        self.assertIn("No node has sent events", self.doubt(cluster, "--from", "now"))
        cluster.happen(length_ms=20_000)
        cluster.work(2)
        self.assertIn("no record of the time", self.doubt(cluster))

    def test_inferred_verdicts_and_damage_are_doubts(self) -> None:
        cluster = Cluster()
        content = exported(cluster.log, cluster.folds)
        self.assertIn("inferred", self.doubt(without_folds(content)))
        self.assertIn("damaged or cut off", self.doubt(content[:-1]))

    def test_any_error_is_not_a_problem_of_the_cluster(self) -> None:
        self.assertIn("no daemon", self.trouble("check", "--url", f"http://{self.closed_port()}", status=UNKNOWN))
        self.assertIn("node-dead", self.trouble("check", "--allow", "node-deed", status=UNKNOWN))
        self.trouble("check", "--file", self.saved(b""), status=UNKNOWN)


class ShutdownTests(CheckCase):
    def test_nodes_that_end_or_leave_together_fail_unless_that_is_ignored(self) -> None:
        cluster = Cluster()
        end_ms = cluster.now_ms
        cluster.happen([window_event("Swim.Leave", 1, ts=end_ms, node=1)])
        cluster.work(2)
        cluster.stop(2, 3)
        cluster.work(20)
        cluster.stop(1)
        cluster.wait(20)
        self.check(FAIL, cluster)
        self.assertEqual(self.check(PASS, cluster, "--ignore-shutdown")["to_ms"], end_ms - 1)

    def test_a_node_that_ends_alone_or_long_before_the_others_is_not_ignored(self) -> None:
        cluster = Cluster()
        cluster.stop(2)
        cluster.work(1)
        self.check(UNKNOWN, cluster, "--ignore-shutdown")
        cluster.work(11)
        cluster.stop(1, 3)
        self.check(FAIL, cluster, "--ignore-shutdown")


class ScenarioTests(CheckCase):
    def test_healthy_scenarios_pass_and_no_other_does(self) -> None:
        for name in SCENARIOS:
            is_healthy = name in ("healthy", "batch-job", "shard-move")
            # A node loses events only if its buffer is full.
            simulation = Simulation(name, rate=1_000 if name == "lossy-node" else 50, tick_ms=500, shards=6)
            for _ in range(8 if is_healthy else 180):
                if simulation.run(5).insight.findings():
                    break
            rules = {finding.rule for finding in simulation.insight.findings()}
            status = UNKNOWN if rules <= {"node-lossy", "daemon-late", "watch-failing"} else FAIL
            with self.subTest(name):
                self.check(PASS if is_healthy else status, simulation.end(), "--expect-nodes", "5")


class DaemonTests(VizctlCase):
    def test_a_daemon_is_judged_from_its_first_node_to_the_end_of_all(self) -> None:
        def check(status: int, *options: str) -> str:
            return self.vizctl("--url", self.url, "check", *options, status=status).stdout

        self.assertIn("No node has sent events", check(UNKNOWN))
        node = self.daemon.publisher(1, "db")
        self.addCleanup(node.close)
        node.send([VizEvent(wal={"node": 1, "fsync": {"ms": 1}})])
        node.wait_stored()
        node.close()
        self.daemon.wait_for_stats(lambda stats: not stats["connected_publishers"])
        # On a busy machine, its warning may have opened already.
        self.assertIn("no data comes from db", check(UNKNOWN, "--fail-on", "critical", "--allow", "fsync-slow"))
        self.assertRegex(check(PASS, "--ignore-shutdown"), "^PASS: 0 problems, 0 doubts; 1 node from ")

    def test_it_waits_for_a_node_that_has_just_frozen(self) -> None:
        node = Node(self.daemon.grpc_port)
        self.addCleanup(node.close)
        node.hello()
        node.send()
        self.daemon.wait_for_stats(lambda stats: stats["total_events_received"])
        done = self.vizctl("--url", self.url, "check", "--fail-on", "critical", status=UNKNOWN)
        self.assertIn("no data comes from one", done.stdout)

    def test_a_terminal_shows_what_is_awaited(self) -> None:
        node = self.daemon.publisher(1, "db")
        self.addCleanup(node.close)
        node.send([VizEvent(lsm={"node": 1, "disk_probe": {"ms": 1}})])
        node.wait_stored()
        printed = run_in_terminal(120, "--url", self.url, "check")
        self.assertRegex(printed, r"(?s)waiting up to a minute: A fault of the last seconds .*PASS")

"""The judgement of a run that can't be awaited: a file, or a range that ends in the past."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.fsyncing_cluster import Cluster
from tests.support.folds.windows import mark
from tests.support.sim.checks import check_file
from tests.support.web.served_log import exported
from vizd.diagnosis.findings.finding import FindingStore
from vizd.diagnosis.runs.processes import Processes
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.events.watchers import STAND_IN, WATCHER

FULL = {"ms": 1, "error": "No space left on device", "full": True}


class JudgementCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = Cluster()

    def judged(self, query: str = "", export: str = "") -> list[str]:
        """Return the rule of each problem, and then the doubts."""
        result = check_file(exported(self.cluster.log, self.cluster.folds, export), query)
        return [*(problem["rule"] for problem in result["problems"]), *result["doubts"]]

    def assert_doubt(self, text: str, query: str = "") -> None:
        [doubt] = self.judged(query)
        self.assertIn(text, doubt)

    def restart(self, *nodes: int) -> None:
        self.cluster.stop(*nodes)
        for node in nodes:
            self.cluster.come_back(node)
        self.cluster.work(1)

    def fill_disk(self, node: int, seconds: int) -> None:
        for _ in range(seconds):
            self.cluster.report("Lsm.DiskProbeFailed", node, node=node, **FULL)
            self.cluster.work(1)


class CrashTests(JudgementCase):
    def test_a_quick_restart_is_a_warning(self) -> None:
        self.restart(2)
        self.assertEqual(self.judged(), ["crash"])
        self.assertEqual(self.judged("fail_on=critical"), [])

    def test_an_allowed_end_of_all_nodes_is_a_doubt(self) -> None:
        self.cluster.stop(1, 2, 3)
        self.assertIn("no data comes from", " ".join(self.judged("allow=node-dead")))

    def test_the_next_process_can_connect_before_the_stream_of_the_previous_one_ends(self) -> None:
        self.cluster.come_back(2)
        self.cluster.happen([], mark(2, connected=False))
        self.cluster.work(8)
        self.assertEqual(self.judged(), ["crash"])

    def test_a_reconnect_is_none_even_if_it_follows_the_range(self) -> None:
        self.cluster.stop(2)
        to_ms = self.cluster.now_ms
        self.cluster.work(2)
        self.cluster.processes[2] = 1
        self.cluster.connect(2)
        self.cluster.work(10)
        self.assertEqual(self.judged(), [])
        self.assert_doubt("no data comes from node 2", f"to={to_ms}")

    def test_a_leave_is_none_even_if_it_is_reported_after_the_end_but_the_next_process_can_crash(self) -> None:
        self.cluster.stop(2)
        self.cluster.report("Swim.Leave", node=2)
        self.cluster.come_back(2)
        self.cluster.work(2)
        self.assertEqual(self.judged(), [])
        self.restart(2)
        self.assertEqual(self.judged(), ["crash"])

    def test_a_node_that_begins_to_publish_takes_over_from_its_watcher(self) -> None:
        self.cluster.happen([], mark(4, STAND_IN, connected=True))
        self.cluster.happen([], mark(4, STAND_IN, connected=False, end="interrupted"), mark(4, connected=True))
        self.assertEqual(self.judged(), [])

    def test_a_crash_just_after_the_end_of_the_range_does_not_count(self) -> None:
        to_ms = self.cluster.now_ms + 20
        self.restart(2)
        self.assertEqual(self.judged(f"to={to_ms}"), [])

    def test_too_many_processes_or_findings_are_a_doubt(self) -> None:
        self.restart(2)
        patch = self.patch(Processes, "MAX_PROCESSES", 3)
        self.assertIn("has reached a limit", self.judged("allow=crash")[-1])
        patch.restore()
        self.patch(FindingStore, "MAX_CLOSED", 0)
        self.cluster.die(3)
        self.cluster.come_back(3)
        self.cluster.work(2)
        self.assert_doubt("has reached a limit", "allow=crash")

    def test_an_end_without_a_leave_before_the_others_leave_is_no_shutdown(self) -> None:
        self.cluster.stop(3)
        self.cluster.work(1)
        for node in (1, 2):
            self.cluster.report("Swim.Leave", node, node=node)
        self.assertEqual(self.judged("ignore_shutdown"), ["crash"])

    def test_nodes_that_freeze_together_are_a_shutdown(self) -> None:
        self.cluster.wait(5)
        self.cluster.stop(1, 2, 3, end="silent")
        self.cluster.wait(20)
        self.assertEqual(self.judged("ignore_shutdown"), [])


class AllowTests(JudgementCase):
    def test_an_allowed_death_does_not_excuse_a_full_disk_of_its_incident(self) -> None:
        self.cluster.die(3)
        self.cluster.come_back(3)
        self.fill_disk(3, seconds=6)
        self.assertEqual(self.judged("allow=node-dead"), ["disk-full"])
        self.assertEqual(self.judged("allow=node-dead,disk-full:2"), ["disk-full"])
        self.assertEqual(self.judged("allow=node-missing:3,disk-full:node-3"), [])

    def test_a_restart_loop_allows_its_crashes_but_is_allowed_only_by_name(self) -> None:
        for _ in range(3):
            self.restart(2)
        self.assertEqual(self.judged("allow=node-dead"), ["restart-loop"])
        self.assertEqual(self.judged("allow=restart-loop"), [])
        self.assertEqual(set(self.judged("allow=restart-loop:1")), {"crash", "restart-loop"})

    def test_a_failed_flush_is_allowed_only_if_it_has_finished_after_all(self) -> None:
        self.cluster.report("Lsm.FlushTriggered", 2, node=2, memtable_bytes=1)
        self.cluster.report("Lsm.FlushStart", 2, node=2)
        self.cluster.work(35)
        self.assertEqual(self.judged("allow=flush-unfinished"), ["flush-unfinished"])
        self.cluster.report("Lsm.FlushComplete", 2, node=2, entries=1)
        self.cluster.work(2)
        self.assertEqual(self.judged(), ["flush-unfinished"])
        self.assertEqual(self.judged("allow=flush-unfinished"), [])


class EarlierTestTests(JudgementCase):
    def test_the_ends_of_earlier_tests_are_no_restart_loop(self) -> None:
        for _ in range(3):
            self.restart(1, 2, 3)
        from_ms = self.cluster.now_ms
        self.cluster.work(2)
        self.assertEqual(self.judged(f"from={from_ms}"), [])
        self.restart(2)
        self.assertEqual(self.judged(f"from={from_ms}&allow=node-dead"), [])

    def test_a_finding_that_only_stays_open_does_not_count_but_a_lasting_condition_does(self) -> None:
        self.cluster.happen([], mark(1, lost=4))
        self.fill_disk(3, seconds=6)
        from_ms = self.cluster.now_ms
        self.fill_disk(3, seconds=3)
        for export in ("", f"?to={self.cluster.now_ms - 1_000}"):
            self.assertEqual(self.judged(f"from={from_ms}", export), ["disk-full"])

    def test_a_second_process_counts_only_if_it_is_refused_in_the_range(self) -> None:
        refusal = PublisherMark(PublisherId(2, "other", 9), first_seq=1, last_seq=0, refused=True)
        self.cluster.happen([], refusal)
        self.cluster.work(1)
        from_ms = self.cluster.now_ms
        self.cluster.work(1)
        self.assertEqual((self.judged(), self.judged(f"from={from_ms}")), (["two-processes"], []))
        self.cluster.happen([], refusal)
        self.assertEqual(self.judged(f"from={from_ms}"), ["two-processes"])

    def test_only_events_in_the_range_count_for_the_expected_nodes(self) -> None:
        self.cluster.work(1)
        self.cluster.report("Swim.Leave", 3, node=3)
        self.cluster.stop(3)
        from_ms = self.cluster.now_ms
        self.cluster.work(2)
        self.assert_doubt("Only 2 of 3 nodes", f"from={from_ms}&expect_nodes=3")


class EndTests(JudgementCase):
    def test_a_flush_is_a_doubt_after_half_of_its_wait_and_a_compaction_is_none(self) -> None:
        self.cluster.report("Compaction.Start", 1, node=1, level=0)
        self.cluster.report("Lsm.FlushTriggered", 2, node=2, memtable_bytes=10 << 20)
        self.cluster.report("Lsm.FlushStart", 2, node=2)
        self.cluster.work(19)
        self.assertEqual(self.judged(), [])
        self.cluster.work(3)
        self.assert_doubt("a flush of node-2 has not finished for 22 s")
        self.assert_doubt("has not finished for 21 s", f"to={self.cluster.now_ms - 1_000}")

    def test_a_shard_without_its_first_leader_is_a_doubt_after_half_of_the_wait(self) -> None:
        self.cluster.wait(1)
        for node in (1, 2, 3):
            self.cluster.report("Lsm.WritePressureUpdate", node, 7, node=node, ratio=0.1, threshold=0.8)
        self.cluster.work(6)
        self.assertEqual(self.judged(), [])
        self.cluster.work(3)
        self.assert_doubt("shard 7 has not elected a leader")

    def test_a_slow_disk_is_a_doubt_after_half_of_its_wait_unless_it_is_allowed(self) -> None:
        self.cluster.fsync_ms[2] = 400
        self.cluster.work(3)
        self.assertEqual(self.judged(), [])
        self.cluster.work(4)
        self.assert_doubt("[fsync-slow]")
        self.assertEqual(self.judged("allow=fsync-slow"), [])

    def test_a_finding_that_opens_after_the_end_counts_if_it_had_begun(self) -> None:
        before_ms = self.cluster.now_ms
        self.fill_disk(3, seconds=6)
        self.assertEqual(self.judged(f"to={before_ms + 1_000}"), ["disk-full"])
        self.assertEqual(self.judged(f"to={before_ms - 1_000}"), [])


class ObserverTests(JudgementCase):
    def watch(self, kind: str, **values: str) -> None:
        event = window_event(kind, 9, ts=self.cluster.now_ms, address="db-4:7447", **values)
        self.cluster.happen([event], mark(9, WATCHER, events=1))
        self.cluster.work(3)

    def test_an_address_that_cannot_be_watched_is_a_doubt_unless_its_node_has_only_started_late(self) -> None:
        self.watch("Watch.Trouble", reason="refuses connections")
        self.assert_doubt("The address db-4:7447 refuses connections. [watch-failing]")
        self.assertEqual(self.judged("allow=watch-failing") + self.judged("fail_on=critical"), [])
        self.cluster.happen([], mark(4, STAND_IN, connected=True))
        self.watch("Watch.TroubleOver")
        self.assertEqual(self.judged(), [])
        self.watch("Watch.Trouble", reason="answers with 500")
        self.watch("Watch.TroubleOver")
        self.assert_doubt("answers with 500")

"""Which messages a failure causes, from the events on: one for each piece of news, with its own name and time."""

from datetime import UTC, datetime

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.folds.windows import mark
from vizd.eventlog.marks import SILENT
from vizd.events.watchers import STAND_IN


class FailureTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = NotifiedCluster(leaders=[1])

    def assert_last_began(self, at_ms: int) -> None:
        _, message = self.cluster.received[-1]
        self.assertIn(f"It began at {datetime.fromtimestamp(at_ms // 1_000, UTC):%H:%M:%S}", message.body)

    def crash(self, node: int, times: int) -> None:
        for _ in range(times):
            self.cluster.kill(node)
            self.cluster.wait(5)
            self.cluster.revive(node)
            self.cluster.wait(68)

    def test_ten_nodes_that_fail_at_once_and_are_noticed_in_turn_page_once(self) -> None:
        cluster = NotifiedCluster(30, shards=0)
        for shard in range(30):
            replicas = [(shard + offset) % 30 + 1 for offset in range(3)]
            cluster.open_shards(*replicas, shards=[shard])
            cluster.send(cluster.election(max(replicas), shard, 1))
        cluster.wait(20)
        cluster.close(*range(1, 11))
        for node in range(1, 11):
            cluster.wait(0.8)
            cluster.report("Suspect", [node], [30])
        cluster.report("Confirm", range(1, 11), [30])
        cluster.wait(30)
        self.assertEqual(cluster.kinds(), ["failure"])

    def test_few_writes_that_all_fail_page_once(self) -> None:
        for _ in range(6):
            self.cluster.answer(1, 1, writes_failed=1)
            self.cluster.wait(9)
        self.cluster.wait(600)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Writes fail on node 1."])

    def test_a_restart_ends_failing_writes_without_an_all_clear(self) -> None:
        self.cluster.answer(15, 1, writes_failed=1)
        self.cluster.revive(1)
        self.cluster.replace_leader(1, 2)
        self.cluster.wait(60)
        self.assertEqual(self.cluster.kinds(), ["failure", "info"])

    def test_writes_are_not_back_while_they_fail_on_a_node_that_has_lost_its_shards(self) -> None:
        self.cluster.answer(20, 1, writes_failed=1)
        self.cluster.replace_leader(1, 2)
        self.cluster.answer(60, 1, writes_failed=1)
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_a_later_election_does_not_end_failing_writes(self) -> None:
        cluster = self.cluster
        cluster.answer(30, 1, writes_failed=3)
        cluster.send(cluster.event("Raft.StepDown", 1, shard=3, term=1))
        cluster.answer(2, 1, writes_failed=3)
        cluster.send(cluster.election(1, 3, 2))
        cluster.answer(60, 1)
        self.assertEqual(cluster.kinds(), ["failure"])

    def test_failing_writes_do_not_page_again_after_a_lost_connection(self) -> None:
        self.cluster.answer(30, 1, writes_failed=3)
        self.cluster.fall_silent(1)
        self.cluster.wait(60)
        self.cluster.reconnect(1)
        self.cluster.answer(20, 1, writes_failed=3)
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_lost_events_do_not_hide_writes_that_keep_becoming_overdue(self) -> None:
        for _ in range(25):
            self.cluster.send(self.cluster.event("Lsm.WritesOverdue", 1, owner=7, node=1, count=1), lost=3)
            self.cluster.wait(1)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Writes to shard 7 on node 1 fail or hang."])

    def test_slow_fsyncs_do_not_name_failing_writes(self) -> None:
        for second in range(30):
            self.cluster.write(1, 1, 2, 3, ms=300)
            self.cluster.answer(1, 1, writes_failed=int(second > 10))
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Writes fail on node 1."])

    def test_a_slow_restart_loop_is_one_incident_from_when_it_is_known(self) -> None:
        self.crash(3, times=9)
        self.assertEqual(self.cluster.kinds(), ["failure", "success", "failure", "success", "failure"])
        self.cluster.wait(120)
        self.assertEqual(self.cluster.titles()[5:], ["ENDED: Node 3 was in a restart loop."])

    def test_a_node_that_stays_down_in_such_a_loop_pages_once_because_no_page_has_named_the_loop(self) -> None:
        self.crash(3, times=3)
        known_count = len(self.cluster.received)
        self.cluster.kill(3)
        self.cluster.wait(25)
        self.assertEqual(self.cluster.titles()[known_count:], ["CRITICAL: Node 3 is in a restart loop."])
        self.assertIn("Also: Node 3 died.", self.cluster.received[-1][1].body)
        # Its supervisor waits longer after each crash.
        self.cluster.revive(3)
        self.cluster.wait(68)
        self.cluster.kill(3)
        self.cluster.wait(50)
        self.assertEqual(len(self.cluster.received), known_count + 1)

    def test_the_death_of_another_node_during_a_loop_is_sent_at_once(self) -> None:
        self.crash(3, times=5)
        self.cluster.kill(3)
        self.cluster.revive(3)
        self.cluster.wait(10)
        self.cluster.kill(2)
        self.cluster.wait(1)
        self.assertEqual(self.cluster.titles()[-1], "CRITICAL: Node 2 died.")

    def test_a_removed_node_neither_names_nor_dates_a_later_failure(self) -> None:
        for pause_s in (10, 25, 60):
            self.cluster = cluster = NotifiedCluster(4, leaders=[1])
            cluster.kill(4)
            cluster.wait(60)
            cluster.forget(4)
            cluster.wait(pause_s)
            cluster.fall_silent(1, 2, 3)
            failed_ms = cluster.now_ms - 5_000
            cluster.wait(11)
            self.assertRegex(cluster.titles()[-1], "^CRITICAL: [^4]*$")
            self.assert_last_began(failed_ms)

    def test_a_node_that_is_still_dead_does_not_date_a_later_failure(self) -> None:
        self.cluster = cluster = NotifiedCluster(4, leaders=[1])
        cluster.kill(4)
        cluster.wait(60)
        cluster.fall_silent(1, 2, 3)
        failed_ms = cluster.now_ms - 5_000
        cluster.wait(11)
        self.assertIn("1, 2 and 3", cluster.titles()[-1])
        self.assert_last_began(failed_ms)

    def test_an_old_partition_does_not_date_a_later_failure(self) -> None:
        cluster = self.cluster
        cluster.partition([3], [1, 2])
        cluster.wait(360)
        failed_ms = cluster.now_ms
        cluster.kill(2, 3)
        cluster.wait(10)
        self.assert_last_began(failed_ms)

    def test_a_rolling_restart_is_one_incident_however_long_each_restart_takes(self) -> None:
        for down_s in ((4, 0, 4), (8, 4, 4), (4, 8, 0), (8, 0, 8), (0, 4, 8)):
            cluster = NotifiedCluster(4, leaders=[4])
            for node, seconds in enumerate(down_s, start=1):
                cluster.close(node)
                cluster.wait(seconds)
                for kind in ("Suspect", "Confirm")[: seconds // 4]:
                    cluster.report(kind, [node], [4])
                cluster.revive(node)
                cluster.wait(20 - seconds)
            cluster.wait(40)
            titles = [incident.title for incident in cluster.all_incidents() if not incident.part_of]
            self.assertEqual(titles, ["Nodes 1, 2 and 3 restarted in turn."], down_s)

    def test_a_node_that_takes_over_from_its_silent_watcher_has_not_restarted(self) -> None:
        cluster = self.cluster
        cluster.send(marks=[mark(4, STAND_IN, connected=True)])
        cluster.send(marks=[replace(mark(4, STAND_IN, connected=False), end=SILENT)])
        cluster.wait(8)
        cluster.start(4)
        cluster.wait(1)
        self.assertRegex(cluster.one().title, "^Node 4 sent no data")

    def test_a_stall_pages_unless_most_writes_end(self) -> None:
        cluster = self.cluster
        for ended, kinds in (200, []), (1, ["failure"]):
            for _ in range(25):
                cluster.send(cluster.event("Lsm.L0Stall", 1, owner=7, node=1, file_count=9, threshold=4))
                cluster.send(cluster.event("Lsm.Operations", 1, owner=7, node=1, writes_begun=200, writes_ended=ended))
                cluster.wait(0.9)
            self.assertEqual(cluster.kinds(), kinds)

    def test_a_stall_of_the_leader_pages_soon_after_that_of_a_follower(self) -> None:
        cluster = self.cluster
        for second in range(30):
            stalled = (2,) if second < 12 else (1, 2)
            cluster.send(*(cluster.event("Lsm.L0Stall", node, owner=7, node=node, file_count=9) for node in stalled))
            if second < 12:
                counts = {"writes_begun": 10, "writes_ended": 10}
                cluster.send(*(cluster.event("Lsm.Operations", node, owner=7, node=node, **counts) for node in (1, 3)))
            cluster.wait(0.9)
        self.assertEqual(cluster.kinds(), ["failure", "failure"])

    def test_slow_flushes_that_are_overdue_one_after_another_page_once(self) -> None:
        cluster = self.cluster
        for second in range(80):
            for shard in range(4):
                if second == 14 * shard:
                    cluster.send(cluster.event("Lsm.FlushTriggered", 1, owner=shard, node=1, memtable_bytes=1_000))
                    cluster.send(cluster.event("Lsm.FlushStart", 1, owner=shard, node=1))
                elif second == 14 * shard + 36:
                    cluster.send(cluster.event("Lsm.FlushComplete", 1, owner=shard, node=1))
            cluster.send(cluster.event("Wal.Fsync", 1, owner=7, node=1, ms=1))
            cluster.wait(0.95)
        self.assertEqual(cluster.kinds().count("failure"), 1)

    def test_a_stall_and_the_risk_for_its_shard_are_one_message(self) -> None:
        cluster = self.cluster
        for _ in range(40):
            cluster.send(cluster.event("Lsm.L0Stall", 1, owner=7, node=1, file_count=9, threshold=4))
            cluster.wait(0.95)
        self.assertEqual(cluster.titles(), ["CRITICAL: Shard 7 on node 1 has stopped taking writes."])

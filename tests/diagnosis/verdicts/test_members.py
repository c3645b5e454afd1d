"""Tests of ``vizd.diagnosis.verdicts.nodes.members``, its sources of evidence and ``node_verdict``.

By default, a cluster has three nodes and 12 shards. ``report("Suspect", [2], [1])`` lets node 1 suspect node 2.
"""

from tests.support.folds.scripted_cluster import HOUR_MS, ScriptedCluster, ScriptedTests
from tests.support.folds.windows import mark
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_MS
from vizd.eventlog.marks import CLOSED, INTERRUPTED
from vizd.events.watchers import STAND_IN
from vizd.ingest.publish import SILENT_AFTER_S

DAY_S = 86_400
ALL_UP = "All 3 nodes are up, all 12 shards take writes."


class VerdictTests(ScriptedTests):
    """The verdict about a node follows from its stream and from the reports of Swim."""

    def status(self, node: int = 2) -> tuple[str, str, str]:
        """Return the verdict about a node, its state, and the state of its stream."""
        status = self.cluster.statuses.nodes[node]
        return status.verdict, status.state, status.stream

    def test_a_talking_node_is_up_or_partitioned(self) -> None:
        self.assertEqual(self.status(), ("up", "connected", "talking"))
        for kind, verdict, state in (
            ("Alive", "up", "alive"),
            ("Suspect", "partitioned", "suspect"),
            ("Confirm", "partitioned", "suspect"),
            ("Alive", "up", "alive"),
        ):
            self.cluster.report(kind, [2], [1, 3])
            self.assertEqual(self.status(), (verdict, state, "talking"))

    def test_a_node_that_has_closed_its_stream_is_dead_when_it_is_confirmed(self) -> None:
        self.cluster.close(2)
        self.assertEqual(self.status(), ("not-reporting", "disconnected", "closed"))
        self.cluster.report("Suspect", [2], [1])
        self.assertEqual(self.status(), ("not-reporting", "suspect", "closed"))
        self.cluster.report("Confirm", [2], [1])
        self.cluster.report("Suspect", [2], [1, 3])
        self.assertEqual(self.status(), ("dead", "dead", "closed"))
        self.cluster.start(2)
        self.assertEqual(self.status(), ("up", "connected", "talking"))

    def test_a_silent_node_is_only_unreachable(self) -> None:
        self.cluster.fall_silent(2)
        self.assertEqual(self.status(), ("not-reporting", "disconnected", "silent"))
        self.cluster.report("Confirm", [2], [1])
        self.assertEqual(self.status(), ("unreachable", "dead", "silent"))

    def test_in_a_partition_no_node_is_dead_and_the_majority_takes_writes(self) -> None:
        cluster = ScriptedCluster(shards=1_024, leaders=(1, 2))
        cluster.partition([1, 2], [3])
        cluster.wait(4)
        self.assertEqual(cluster.verdicts(), {1: "up", 2: "up", 3: "partitioned"})
        self.assertEqual(cluster.reasons(), {"majority": 1_024})
        self.assertEqual(cluster.said(), "[warning] The cluster is partitioned: node 3 can't reach nodes 1 and 2.")
        self.assertEqual(
            cluster.effects(), ["Side A (nodes 1 and 2) leads 1,024 shards.", "Side B (node 3) leads 0 shards."]
        )

    def test_one_node_with_a_bad_network_makes_no_other_one_dead(self) -> None:
        cluster = ScriptedCluster(5, 20, leaders=(1, 2, 3, 4))
        for kind in ("Suspect", "Confirm"):
            cluster.report(kind, [1, 2, 3, 4], [5])
        self.assertEqual(cluster.said(), "[warning] Node 5 can't reach nodes 1, 2, 3 and 4.")
        self.assertEqual(cluster.reasons(), {"majority": 20})
        cluster.close(4)
        self.assertEqual(cluster.verdicts(), {1: "up", 2: "up", 3: "up", 4: "not-reporting", 5: "partitioned"})

    def test_nodes_that_die_while_their_streams_wait_make_no_partition(self) -> None:
        cluster = ScriptedCluster(5, 20, leaders=(1, 2, 3))
        cluster.send(marks=[cluster.mark(node, is_waiting=True) for node in (4, 5)])
        cluster.report("Confirm", [4, 5], [1])
        cluster.send(marks=[cluster.mark(node) for node in (4, 5)])
        self.assertEqual(set(cluster.verdicts().values()), {"up"})
        cluster.close(4)
        self.assertEqual(cluster.verdicts(), {1: "up", 2: "up", 3: "up", 4: "dead", 5: "up"})
        cluster.wait(3)
        self.assertEqual(cluster.verdicts()[5], "partitioned")

    def test_nodes_that_report_each_other_are_partitioned_although_their_streams_wait(self) -> None:
        self.cluster.send(marks=[self.cluster.mark(node, is_waiting=True) for node in (1, 2, 3)])
        self.cluster.partition([1, 2], [3])
        self.assertEqual(self.cluster.verdicts(), {1: "up", 2: "up", 3: "partitioned"})

    def test_one_broken_link_is_named_as_such(self) -> None:
        self.cluster.report("Confirm", [2], [1])
        self.assertEqual(self.cluster.said(), "[warning] Node 1 can't reach node 2.")
        self.assertEqual(self.cluster.reasons(), {"majority": 12})

    def test_the_reports_of_a_process_end_with_it(self) -> None:
        self.cluster.report("Confirm", [1, 3], [2])
        self.cluster.kill(2)
        self.assertEqual(self.cluster.verdicts(), {1: "up", 2: "dead", 3: "up"})
        self.cluster.start(2)
        self.assertEqual(set(self.cluster.verdicts().values()), {"up"})

    def test_the_reports_of_a_process_count_again_when_it_reconnects(self) -> None:
        self.cluster.report("Confirm", [2], [1])
        self.cluster.close(1)
        self.assertEqual(self.cluster.verdicts()[2], "up")
        self.cluster.reconnect(1)
        self.assertEqual(self.cluster.verdicts()[2], "partitioned")

    def test_a_dead_node_stays_dead_when_a_restarted_one_lists_it_as_alive(self) -> None:
        self.cluster.kill(2)
        self.cluster.close(1, 3)
        self.cluster.start(1, 3)
        self.cluster.report("Alive", [2], [1, 3])
        self.assertEqual(self.status(), ("dead", "dead", "closed"))

    def test_a_node_is_not_dead_after_all_that_confirmed_it_have_withdrawn_this(self) -> None:
        self.cluster.kill(2)
        self.cluster.report("Alive", [2], [1])
        self.assertEqual(self.status()[0], "dead")
        self.cluster.report("Alive", [2], [3])
        self.assertEqual(self.status(), ("not-reporting", "disconnected", "closed"))

    def test_late_reports_about_the_previous_process_are_ignored(self) -> None:
        self.cluster.close(2)
        self.cluster.start(2)
        self.cluster.report("Suspect", [2], [1])
        self.cluster.report("Confirm", [2], [3], age_ms=2_000)
        self.assertEqual(self.status()[0], "up")

    def test_a_node_that_swim_does_not_probe_again_has_closed_its_connection(self) -> None:
        self.cluster.kill(2)
        self.cluster.start(2)
        self.cluster.replace_leader(2, 1)
        self.cluster.wait(40)
        self.cluster.close(2)
        self.cluster.wait(6)
        self.assertEqual(
            self.cluster.said(), "[warning] Node 2 disconnected. It has not come back. All shards take writes."
        )

    def test_a_node_with_a_closed_stream_is_not_dead_while_one_side_of_a_partition_reaches_it(self) -> None:
        for cut_off in ([5], [4, 5]):
            cluster = ScriptedCluster(nodes=5)
            others = [node for node in cluster.nodes if node not in cut_off]
            cluster.partition(others, cut_off, kinds=["Suspect"])
            cluster.close(1)
            cluster.wait(1)
            cluster.report("Confirm", others, cut_off)
            self.assertEqual(cluster.verdicts()[1], "not-reporting", cut_off)

    def test_a_partition_that_continues_after_a_node_is_back_is_found_again(self) -> None:
        self.cluster.fall_silent(2)
        self.cluster.report("Confirm", [2], [1, 3])
        self.cluster.reconnect(2)
        self.assertEqual(self.status()[0], "up")
        self.cluster.wait(7)
        self.assertEqual(self.status()[0], "partitioned")


class DaemonTests(ScriptedTests):
    """Time in which the daemon did not listen, or was late, is evidence about the daemon."""

    def test_a_silence_is_dated_back_by_the_time_after_which_the_ingest_marks_it(self) -> None:
        self.assertEqual(SILENCE_MS, SILENT_AFTER_S * 1_000)

    def stop_daemon(self, seconds: float) -> None:
        self.cluster.close(1, 2, 3, end=INTERRUPTED)
        self.cluster.pause_daemon(seconds)

    def test_a_restart_of_the_daemon_is_no_incident(self) -> None:
        for seconds in (1, 10, 2 * DAY_S):
            self.stop_daemon(seconds)
            self.cluster.wait(6)
            self.assertRegex(self.cluster.said(), "^No node sends data.* waits for nodes 1, 2 and 3 to reconnect")
            self.cluster.reconnect(1, 2, 3)
            self.assertEqual((self.cluster.said(), self.cluster.told), (ALL_UP, []))

    def test_a_node_that_does_not_reconnect_sends_no_data(self) -> None:
        self.stop_daemon(60)
        self.cluster.reconnect(1, 3)
        started_ms = self.cluster.now_ms
        self.cluster.wait(17)
        self.assertEqual((self.cluster.one().title, self.cluster.one().from_ms), ("Node 2 sends no data.", started_ms))

    def test_the_leaders_are_back_after_all_streams_were_closed_for_longer_than_the_log(self) -> None:
        self.cluster.close(1, 2, 3)
        self.cluster.wait(4_000)
        self.cluster.reconnect(1, 2, 3)
        self.assertEqual(self.cluster.said(), ALL_UP)

    def test_a_pause_does_not_count_as_time_in_which_a_watched_port_is_closed(self) -> None:
        cluster = self.cluster
        cluster.send(marks=[mark(4, STAND_IN + 1, connected=True)])
        cluster.send(marks=[mark(4, STAND_IN + 1, connected=False, end=CLOSED)])
        cluster.pause_daemon(8 * 3_600)
        cluster.wait(4)
        self.assertEqual(cluster.statuses.nodes[4].verdict, "not-reporting")
        cluster.wait(3)
        self.assertEqual(cluster.statuses.nodes[4].verdict, "dead")

    def test_a_pause_does_not_count_as_time_without_progress_or_without_a_leader(self) -> None:
        cluster = self.cluster
        cluster.send(cluster.event("Compaction.Start", 1, node=1, owner=7), cluster.event("Raft.StepDown", 1, term=1))
        cluster.pause_daemon(8 * 3_600)
        cluster.wait(2)
        self.assertEqual((cluster.rules(), cluster.reasons()), (set(), {"majority": 11, "electing": 1}))

    def test_a_daemon_that_reads_late_is_one_problem_and_no_wrong_clock(self) -> None:
        cluster = self.cluster
        for late_ms in (0, *range(500, 10_001, 500)):
            cluster.send(marks=[cluster.mark(node, skew_ms=-late_ms - node) for node in cluster.nodes])
            cluster.wait(0.95)
        self.assertEqual(cluster.rules(), {"daemon-late"})
        self.assertRegex(cluster.said(), r"^\[warning\] The daemon reads the events of the nodes (9|10) s late\.")
        cluster.send(marks=[cluster.mark(node, skew_ms=0) for node in cluster.nodes])
        # The summary keeps a warning for some seconds, so that it can be read.
        cluster.wait(5)
        self.assertEqual(cluster.said(), ALL_UP)


class MembershipTests(ScriptedTests):
    """How long a node that is away stays a member."""

    def kill_and_elect(self, cluster: ScriptedCluster) -> None:
        """Kill node 2, and let nodes 1 and 3 take over its shards."""
        cluster.kill(2)
        cluster.replace_leader(2, 1, 3)

    def test_a_dead_node_stays_critical_for_longer_than_the_log(self) -> None:
        self.kill_and_elect(self.cluster)
        self.cluster.wait(62 * 60)
        self.assertEqual(self.cluster.said(), "[critical] Node 2 died. Its 4 shards have new leaders.")
        self.assertEqual([incident.severity for incident in self.cluster.incidents.open_incidents()], ["critical"])

    def test_a_dead_node_that_shards_need_stays_a_problem_until_an_operator_removes_it(self) -> None:
        cluster = ScriptedCluster(thresholds=Thresholds(forget_after_ms=HOUR_MS))
        self.kill_and_elect(cluster)
        cluster.wait(3_700)
        self.assertEqual(cluster.said(), "[critical] Node 2 died. Its 4 shards have new leaders.")
        cluster.forget(2)
        self.assertEqual(cluster.said(), "Both nodes are up, all 12 shards take writes.")

    def test_a_cluster_without_data_stays_a_problem(self) -> None:
        for shards in (0, 12):
            cluster = ScriptedCluster(shards=shards, thresholds=Thresholds(forget_after_ms=HOUR_MS))
            cluster.close(1, 2, 3)
            cluster.wait(3_800)
            self.assertRegex(cluster.said(), r"^\[critical\] Nodes 1, 2 and 3 disconnected\.")
            self.assertEqual(len(cluster.statuses.shards_at_risk), shards)

    def test_a_node_without_replicas_is_removed_after_the_configured_time_and_has_not_recovered(self) -> None:
        cluster = ScriptedCluster(thresholds=Thresholds(forget_after_ms=HOUR_MS), has_storage=False)
        self.kill_and_elect(cluster)
        cluster.wait(3_640)
        self.assertEqual(cluster.verdicts(), {1: "up", 3: "up"})
        self.assertIn("Node 2 has sent no data for 1 h, and is no longer counted.", cluster.incidents.summary().also)
        self.assertEqual(cluster.steps()[-1], "Node 2 had been away for too long, and was removed from the members.")
        self.assertTrue(all(step.is_over for step in cluster.one().steps))
        self.assertTrue(cluster.one().headline.has_timed_out)

    def test_an_operator_can_remove_a_node_that_is_not_talking(self) -> None:
        cluster = self.cluster
        self.kill_and_elect(cluster)
        cluster.forget(1)
        cluster.forget(2)
        cluster.report("Confirm", [2], [1], restated=True)
        cluster.report("Alive", [2], [3])
        self.assertEqual(cluster.said(), "Both nodes are up, all 12 shards take writes.")
        self.assertEqual(cluster.steps()[-1], "An operator removed node 2 from the members.")
        cluster.start(2)
        self.assertEqual(cluster.said(), ALL_UP)

    def test_a_restated_death_counts_from_its_own_time(self) -> None:
        self.cluster.report("Confirm", [77], [1], age_ms=21 * DAY_S * 1_000, restated=True)
        self.assertEqual(self.cluster.said(), ALL_UP)
        self.cluster.report("Confirm", [78], [1], age_ms=2 * HOUR_MS, restated=True)
        self.cluster.wait(12)  # The node first gets the time to connect.
        self.assertEqual(self.cluster.verdicts()[78], "unreachable")
        self.assertEqual(self.cluster.incidents.summary().also, "The problem began 2 h ago.")

    def test_a_node_that_was_only_suspected_is_named_and_then_forgotten_like_a_dead_one(self) -> None:
        cluster = ScriptedCluster(shards=0, thresholds=Thresholds(forget_after_ms=HOUR_MS))
        cluster.close(1)
        cluster.report("Suspect", [1], [2, 3])
        cluster.close(2, 3)
        cluster.start(4, 5, 6)
        cluster.wait(60)
        self.assertRegex(cluster.said(), r"^\[critical\] Nodes 1, 2 and 3 disconnected\.")
        cluster.wait(3_600)
        self.assertEqual(cluster.said(), "All 3 nodes are up.")

    def test_all_folds_forget_dead_nodes(self) -> None:
        cluster = ScriptedCluster(thresholds=Thresholds(forget_after_ms=HOUR_MS))
        cluster.start(*range(10, 60))
        cluster.send(*(cluster.event("Wal.Fsync", node, node=node, ms=1) for node in range(10, 60)))
        cluster.kill(*range(10, 60))
        cluster.wait(3 * 3_600)
        folds = cluster.folds
        for nodes in (folds.timeline.nodes, folds.coverage, cluster.verdicts(), folds.cluster.members.former):
            self.assertLessEqual(set(nodes), {1, 2, 3})
        self.assertEqual((cluster.all_incidents(), cluster.said()), ([], ALL_UP))

    def test_beyond_the_limit_the_node_that_has_been_away_longest_is_forgotten(self) -> None:
        self.patch(Members, "MAX_MEMBERS", 3)
        self.cluster.close(3)
        self.cluster.close(2)
        self.cluster.start(4)
        self.assertEqual(set(self.cluster.verdicts()), {1, 2, 4})

    def test_an_orderly_shutdown_is_a_warning_without_an_incident(self) -> None:
        cluster = self.cluster
        for node in cluster.nodes:
            cluster.leave(node)
        cluster.wait(120)
        self.assertEqual((cluster.said(), cluster.told), ("[warning] All 3 nodes have left.", []))
        for node in cluster.nodes:
            cluster.start(node)
        cluster.wait(120)
        self.assertEqual((cluster.reasons(), cluster.told), ({"not-open": 12}, []))

"""A shard takes writes only if they get through. Tests of ``vizd.diagnosis.verdicts.shards.progress`` and its users."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.sim.recordings import played
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard

TROUBLESHOOTING = 'See "Writes stop although a majority is up" in docs/howto/troubleshooting.md.'


class Case(SynchronousTestCase):
    """Node 1 leads the only shard."""

    def setUp(self) -> None:
        self.cluster = NotifiedCluster(shards=1)

    def apply(self, seconds: int, *nodes: int) -> None:
        """Let nodes count an applied write in each second."""
        self.cluster.apply(seconds, *nodes)

    def freeze(self, node: int) -> None:
        self.cluster.fall_silent(node)
        self.cluster.report("Suspect", [node], self.cluster.talking())

    def elect(self, *terms: int) -> None:
        """Elect node 1 every 2 s. Each election is stored by all replicas."""
        for term in terms:
            self.cluster.send(self.cluster.election(1, 0, term))
            self.cluster.write(1, 1, 2, 3)
            self.cluster.wait(1)

    def verdict(self) -> tuple[str, bool]:
        status = self.cluster.statuses.shards[0]
        return status.writes_reason, status.at_risk


class ProgressTests(Case):
    def test_writes_that_end_when_a_follower_is_cut_off_are_at_risk(self) -> None:
        self.apply(15, 1, 2, 3)
        self.cluster.wait(2)
        self.cluster.partition([3], [1, 2])
        self.cluster.wait(15)
        self.assertEqual(self.cluster.statuses.shards[0].writes_detail, "Its writes ended when node 3 was cut off.")
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_writes_that_end_long_after_a_follower_was_cut_off_are_no_risk(self) -> None:
        self.apply(15, 1, 2, 3)
        self.cluster.partition([3], [1, 2])
        self.apply(20, 1, 2)
        self.cluster.wait(30)
        self.assertEqual((self.verdict(), self.cluster.received), (("majority", False), []))

    def test_writes_that_end_when_a_disk_becomes_slow_are_at_risk_while_it_is(self) -> None:
        cluster = self.cluster
        self.apply(15, 1, 2, 3)
        for probe_ms, verdict in ((2_000, ("stalled", True)), (3, ("majority", False))):
            for _ in range(3):
                cluster.wait(2)
                cluster.send(cluster.event("Lsm.DiskProbe", 3, node=3, ms=probe_ms, free_bytes=0, total_bytes=0))
            self.assertEqual(self.verdict(), verdict)

    def test_one_write_between_two_elections_is_no_recovery(self) -> None:
        self.apply(15, 1, 2, 3)
        verdicts = []
        for term in range(2, 10):
            self.cluster.wait(3)
            self.cluster.send(self.cluster.election(1, 0, term))
            self.apply(1, 1, 2, 3)
            verdicts.append(self.verdict())
        self.assertEqual(verdicts[2:], [("stalled", True)] * 6)
        self.assertEqual(self.cluster.kinds(), ["failure"])
        self.apply(5, 1, 2, 3)
        self.assertEqual(self.verdict(), ("majority", False))

    def test_writes_that_end_when_a_follower_freezes_are_at_risk_until_one_is_applied(self) -> None:
        self.apply(15, 1, 2, 3)
        self.freeze(3)
        self.assertEqual(self.cluster.statuses.shards[0].writes_detail, "Its writes ended when node 3 began to hang.")
        self.cluster.report("Confirm", [3], [1, 2])
        self.cluster.wait(100)
        self.assertEqual(self.verdict(), ("stalled", True))
        self.assertIn(TROUBLESHOOTING, self.cluster.one().advice[0].text)
        self.apply(2, 2)
        self.assertEqual(self.verdict(), ("stalled", True), "a follower may only be catching up")
        self.apply(1, 1)
        self.assertEqual(self.verdict(), ("majority", False))

    def test_fsyncs_stand_in_for_counters_and_the_end_of_the_process_ends_the_risk(self) -> None:
        self.cluster.write(15, 1, 2, 3)
        self.freeze(3)
        self.assertEqual(self.verdict(), ("stalled", True))
        self.cluster.reconnect(3)
        self.cluster.kill(3)
        self.assertFalse(self.cluster.statuses.shards_at_risk)

    def test_writes_that_ended_earlier_or_end_later_than_the_freeze_are_no_risk(self) -> None:
        self.apply(15, 1, 2, 3)
        self.cluster.wait(20)
        self.freeze(3)
        self.assertEqual(self.verdict(), ("majority", False))
        self.apply(20, 1, 2)
        self.cluster.wait(30)
        self.assertEqual(self.verdict(), ("majority", False))

    def test_writes_that_end_beside_a_planned_restart_page_nobody(self) -> None:
        self.apply(15, 1, 2, 3)
        self.cluster.leave(3)
        self.cluster.wait(40)
        self.cluster.revive(3)
        self.cluster.wait(40)
        self.assertEqual((self.cluster.received, self.cluster.all_incidents()), ([], []))

    def test_a_planned_stop_of_all_nodes_pages_nobody_while_they_still_publish(self) -> None:
        self.apply(15, 1, 2, 3)
        for node in (1, 2, 3):
            self.cluster.report("Leave", [node], [1, 2, 3])
            self.cluster.wait(1)
        self.cluster.wait(30)
        self.assertEqual((self.verdict(), self.cluster.received), (("left", False), []))

    def test_a_quick_rolling_restart_of_an_idle_shard_is_no_storm(self) -> None:
        cluster = self.cluster
        cluster.write(15, 1, 2, 3)
        cluster.wait(30)
        for node in (1, 2, 3):
            cluster.leave(node)
            cluster.wait(1)
            # The first round of each election fails.
            cluster.send(cluster.election(node % 3 + 1, 0, 1 + 2 * node))
            cluster.revive(node)
            cluster.wait(7)
        cluster.wait(20)
        self.assertEqual(cluster.received, [])

    def test_the_fsyncs_of_repeated_elections_are_no_writes(self) -> None:
        self.elect(2)
        self.assertEqual(self.verdict(), ("majority", False))
        self.elect(3, 4)
        self.assertEqual(self.verdict(), ("stalled", True))
        self.elect(*range(5, 12))
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_elections_after_which_writes_resume_page_nobody(self) -> None:
        for term in range(2, 30):
            self.elect(term)
            self.apply(1, 1, 2, 3)
        self.assertEqual((self.cluster.received, self.cluster.rules()), ([], {"election-storm"}))

    def test_after_an_outage_only_a_write_shows_that_the_new_leader_works(self) -> None:
        for outage_s, term, verdict in ((5, 2, ("quiet", False)), (15, 3, ("recovering", True))):
            self.cluster.write(15, 1, 2, 3)
            self.cluster.send(self.cluster.event("Raft.StepDown", 1, shard=0, term=term))
            self.cluster.wait(outage_s)
            self.cluster.send(self.cluster.election(1, 0, term))
            self.assertEqual(self.verdict(), verdict)
            self.cluster.write(4, 1, 2, 3)
            self.assertEqual(self.verdict(), ("majority", False))

    def test_a_leader_that_has_left_leads_only_while_it_applies_writes(self) -> None:
        self.apply(15, 1, 2, 3)
        self.cluster.report("Leave", [1], [1, 2, 3])
        self.cluster.wait(4)
        self.assertEqual(self.verdict(), ("no-leader", False))
        self.apply(5, 1, 2, 3)
        self.assertEqual(self.verdict(), ("majority", False))
        self.cluster.wait(20)
        self.assertEqual(self.verdict(), ("no-leader", False))

    def test_counted_writes_refute_writes_without_an_outcome(self) -> None:
        self.cluster.answer(15, 1, writes_unanswered=5)
        self.assertEqual(
            self.cluster.said(),
            "[critical] Writes have no outcome on node 1. Either they hang, or clients send only invalid or repeated"
            " writes. Writes to 1 shard may fail.",
        )
        for _ in range(20):
            self.apply(1, 1, 2, 3)
            self.cluster.answer(1, 1, writes_unanswered=5)
        self.assertEqual(self.cluster.kinds(), ["failure", "success"])

    def test_a_commit_index_refutes_them_only_if_it_rises_within_a_term(self) -> None:
        cluster = self.cluster

        def report_commit(index: int) -> None:
            cluster.send(cluster.event("Watch.Position", 1, owner=0, node=1, commit_index=index))
            cluster.wait(2)

        report_commit(7)
        cluster.answer(15, 1, writes_unanswered=5)
        cluster.send(cluster.election(1, 0, 2))
        report_commit(8)
        self.assertEqual(self.verdict(), ("failing", True))
        report_commit(9)
        self.assertEqual(self.verdict(), ("majority", False))


class StopTests(SynchronousTestCase):
    def stopped_since_ms(self, trouble_ms: int, *, reports_commits: bool = True) -> int:
        """A shard writes each second until 100 s, and is first at risk a second later."""
        shard = Shard(seen_s=100, trouble_ms=trouble_ms)
        shard.leadership.committed_s = 100 if reports_commits else 0
        for now_ms in range(1_000, 101_000, 1_000):
            shard.progress.note_write(now_ms)
        shard.progress.note_trouble(101_000)
        return shard.stopped_since_ms

    def test_trouble_that_returns_soon_and_without_a_write_is_the_same_stop(self) -> None:
        self.assertEqual(self.stopped_since_ms(trouble_ms=104_000), 101_000)

    def test_trouble_that_returns_much_later_is_a_new_stop(self) -> None:
        self.assertEqual(self.stopped_since_ms(trouble_ms=160_000), 160_000)

    def test_missing_fsyncs_do_not_join_two_stops(self) -> None:
        self.assertEqual(self.stopped_since_ms(trouble_ms=104_000, reports_commits=False), 104_000)

    def test_a_write_ends_a_stop_even_if_the_verdict_does_not_follow(self) -> None:
        self.assertEqual(self.stopped_since_ms(trouble_ms=95_000), 100_000)


class OverruledReportTests(Case):
    """Swim reports a fault, and never that it has ended."""

    def cut_off_node_3(self) -> None:
        self.apply(5, 1, 2, 3)
        for kind in ("Suspect", "Confirm"):
            self.cluster.report(kind, [3], [1, 2])
            self.cluster.report(kind, [1, 2], [3])
            self.apply(5, 1, 2)

    def test_a_partition_ends_when_the_node_applies_new_writes(self) -> None:
        self.cut_off_node_3()
        self.assertEqual(self.cluster.verdicts()[3], "partitioned")
        self.apply(1, 1, 2, 3)
        self.assertEqual(self.cluster.verdicts()[3], "up")
        self.assertEqual(self.cluster.folds.cluster.members.reachability().reports, ())

    def test_a_node_that_applies_writes_without_its_leader_stays_partitioned(self) -> None:
        self.cut_off_node_3()
        self.cluster.wait(3)
        self.apply(5, 3)
        self.assertEqual(self.cluster.verdicts()[3], "partitioned")

    def test_a_suspicion_between_followers_ends_too_but_not_by_writes_from_before_it(self) -> None:
        self.apply(5, 1, 2, 3)
        self.cluster.report("Suspect", [3], [2])
        self.apply(2, 1, 2, 3)
        self.assertEqual(self.cluster.verdicts()[3], "partitioned")
        self.apply(3, 1, 2, 3)
        self.assertEqual(self.cluster.verdicts()[3], "up")

    def test_the_end_of_the_node_pages_although_swim_does_not_probe_it_again(self) -> None:
        self.cut_off_node_3()
        self.apply(60, 1, 2, 3)
        self.cluster.close(3)
        self.apply(18, 1, 2)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 3 disconnected."])

    def test_a_partition_without_traffic_stays_and_hides_no_death(self) -> None:
        self.cut_off_node_3()
        self.apply(20, 1, 2)
        self.cluster.wait(120)
        self.assertEqual(self.cluster.verdicts()[3], "partitioned")
        self.cluster.close(2)
        self.cluster.wait(6)
        self.cluster.report("Confirm", [2], [1])
        self.assertEqual(self.cluster.verdicts()[2], "dead")
        self.cluster.wait(12)
        self.assertIn("Node 2 died", self.cluster.titles()[0])


class ChurnTests(Case):
    """The shard elects a leader every 4 s, and writes only just after that."""

    def check(self, *, offset_ms: int, is_write_first: bool) -> None:
        self.setUp()
        cluster = self.cluster
        cluster.wait(offset_ms / 1_000)
        self.apply(12, 1, 2, 3)
        for term in range(2, 10):
            cluster.wait(3)
            leader, follower = (1, 2) if term % 2 else (2, 1)
            messages = [
                [cluster.election(leader, 0, term), cluster.applied(leader)],
                [cluster.applied(follower)],
            ]
            for events in reversed(messages) if is_write_first else messages:
                cluster.send(*events)
            cluster.wait(0.9)
        self.assertEqual((self.verdict(), cluster.kinds()), (("stalled", True), ["failure"]), f"offset {offset_ms} ms")

    def test_it_pages_at_each_offset_between_the_seconds_of_the_nodes_and_of_the_daemon(self) -> None:
        for offset_ms in range(0, 1_000, 50):
            self.check(offset_ms=offset_ms, is_write_first=False)

    def test_also_if_the_former_leader_reports_the_write_before_the_election_arrives(self) -> None:
        for offset_ms in range(0, 1_000, 50):
            self.check(offset_ms=offset_ms, is_write_first=True)


class ProxyReloadTests(Case):
    """All streams close for half a second, while the cluster has another problem."""

    def reload_proxy(self) -> None:
        self.cluster.close(1, 2, 3)
        self.cluster.wait(0.5)
        self.cluster.reconnect(1, 2, 3)

    def test_a_node_that_is_cut_off_does_not_die(self) -> None:
        self.apply(5, 1, 2, 3)
        self.cluster.partition([3], [1, 2])
        self.apply(15, 1, 2)
        self.cluster.close(3)
        self.cluster.wait(0.5)
        self.assertEqual(self.cluster.verdicts()[3], "not-reporting")
        self.cluster.reconnect(3)
        self.apply(15, 1, 2)
        self.assertEqual((self.cluster.verdicts()[3], self.cluster.received), ("partitioned", []))

    def test_a_node_that_is_cut_off_and_does_not_come_back_is_dead(self) -> None:
        self.cluster.partition([3], [1, 2])
        self.cluster.close(3)
        self.cluster.wait(2)
        self.assertEqual(self.cluster.verdicts()[3], "dead")

    def test_writes_that_a_partition_has_stopped_are_not_back(self) -> None:
        self.apply(15, 1, 2, 3)
        self.cluster.wait(2)
        self.cluster.partition([3], [1, 2])
        self.cluster.wait(30)
        self.reload_proxy()
        for _ in range(30):
            self.assertEqual((self.cluster.verdicts()[3], self.verdict()), ("partitioned", ("stalled", True)))
            self.cluster.wait(1)
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_a_node_that_has_left_is_not_back(self) -> None:
        self.cluster.report("Leave", [3], [3])
        self.reload_proxy()
        self.assertEqual(self.cluster.verdicts()[3], "left")

    def test_it_does_not_name_an_outage(self) -> None:
        self.apply(15, 1, 2, 3)
        self.elect(2, 3)
        self.reload_proxy()
        self.elect(*range(4, 15))
        self.assertEqual(self.cluster.kinds(), ["failure"])
        self.assertNotIn("odes 1, 2 and 3", self.cluster.one().title)


class RecordedTests(SynchronousTestCase):
    """NoriKV with a majority that commits nothing."""

    def test_a_follower_that_hangs_or_is_frozen_stops_all_shards(self) -> None:
        recording = played("blocked/follower-hangs")
        self.assertEqual(recording.score.errors, [])
        alarms = [message for _, message in recording.messages.received if message.kind == "failure"]
        self.assertEqual(len(alarms), 2)
        for alarm in alarms:
            self.assertEqual(alarm.body.count("4 shards probably take no writes"), 1, alarm.body)
        periods = recording.folds.availability.record.periods
        at_risk_ms = sum(period.to_ms - period.from_ms for period in periods if period.state == "risk")
        self.assertApproximates(at_risk_ms, 75_000 + 50_000, 3_000)

    def test_a_leader_that_has_left_and_still_publishes_leads_nothing(self) -> None:
        recording = played("blocked/leader-leaves")
        self.assertEqual(recording.score.errors, [])
        _, alarm = recording.messages.received[0]
        self.assertEqual(alarm.title, "CRITICAL: Node 0 has left.")
        self.assertIn(TROUBLESHOOTING, alarm.body)

    def test_a_follower_that_is_cut_off_stops_all_shards(self) -> None:
        recording = played("after/cut-follower-stops-writes")
        self.assertEqual(recording.score.errors, [])
        self.assertEqual([message.kind for _, message in recording.messages.received], ["failure", "success"])
        self.assertIsNone(recording.samples[-1].summary.severity)

    def test_elections_with_few_writes_between_them_are_an_outage(self) -> None:
        recording = played("after/slow-disk-election-churn")
        self.assertEqual(len(recording.messages.alarms_ms), 1)
        [outage] = (each for each in recording.incidents.between(None, None) if each.severity == "critical")
        self.assertEqual((outage.shards, outage.impact.unknown_shards), ((0, 1), 2))

    def test_a_healed_partition_hides_no_death(self) -> None:
        recording = played("after/old-partition-hides-death")
        severities = {sample.summary.severity for sample in recording.samples if 45_000 < sample.at_ms < 150_000}
        self.assertEqual(severities, {None})
        [(_, alarm)] = recording.messages.received
        self.assertEqual(alarm.title, "CRITICAL: Node 0 died.")

    def test_a_replica_that_does_not_catch_up_is_an_outage(self) -> None:
        self.assertEqual(played("blocked/rolling-restart").score.errors, [])


class LostLeaderTests(SynchronousTestCase):
    """Without Swim, node 1 goes away. It leads shard 0, whose writes end, and no election follows."""

    def setUp(self) -> None:
        self.cluster = NotifiedCluster(shards=2, leaders=[1, 2], has_swim=False)
        self.cluster.apply(35, 1, 2, 3)
        self.cluster.close(1)

    def test_the_shard_is_at_risk_if_the_clients_write_to_another_one(self) -> None:
        for _ in range(8):
            self.cluster.send(self.cluster.applied(2, shard=1), self.cluster.applied(3, shard=1))
            self.cluster.wait(0.95)
        self.assertEqual(self.cluster.statuses.shards_at_risk, {0})

    def test_otherwise_the_clients_may_have_stopped(self) -> None:
        self.cluster.wait(8)
        self.assertEqual(self.cluster.statuses.shards_at_risk, set())

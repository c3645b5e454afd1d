"""An applied write outranks a count of replicas, but a backlog and late events do not.

By default, node 1 leads all four shards. A cluster of two nodes may have a third one that does not publish.
"""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster


def busy(nodes: int, leader: int = 1, *, has_swim: bool = True) -> NotifiedCluster:
    """Return a cluster whose replicas have applied writes for 40 s."""
    cluster = NotifiedCluster(nodes, shards=4, leaders=[leader], has_swim=has_swim)
    cluster.apply(40, *cluster.nodes)
    return cluster


def end(cluster: NotifiedCluster, *nodes: int) -> int:
    """Close the streams of nodes, and let the others suspect them at once. Return when the streams closed."""
    cluster.close(*nodes)
    closed_ms = cluster.now_ms
    cluster.report("Suspect", nodes, cluster.talking())
    return closed_ms


def reasons_while_applying(cluster: NotifiedCluster, seconds: int, *nodes: int) -> set[str]:
    reasons = set(cluster.reasons())
    for _ in range(seconds):
        cluster.apply(1, *nodes)
        reasons.update(cluster.reasons())
    return reasons


def first_page_s(cluster: NotifiedCluster, since_ms: int) -> int:
    return (cluster.received[0][0] - since_ms) // 1_000


class UnknownReplicaTests(SynchronousTestCase):
    def test_a_death_pages_and_no_shard_is_said_to_take_no_writes(self) -> None:
        cluster = busy(2)
        end(cluster, 2)
        self.assertEqual(reasons_while_applying(cluster, 5, 1), {"majority-unseen"})
        cluster.report("Confirm", [2], [1])
        self.assertEqual(reasons_while_applying(cluster, 1, 1), {"majority-unseen"})
        self.assertEqual(cluster.titles(), ["CRITICAL: Node 2 died."])
        self.assertEqual(cluster.one().impact.shards, 0)

    def test_with_fsyncs_alone_the_shards_seem_to_have_lost_their_majority(self) -> None:
        cluster = NotifiedCluster(2, shards=4, leaders=[1])
        cluster.write(40, 1, 2)
        end(cluster, 2)
        cluster.write(10, 1)
        self.assertEqual(cluster.reasons(), {"no-majority": 4})

    def test_the_writes_of_one_shard_speak_for_the_idle_shards_of_the_same_nodes(self) -> None:
        cluster = busy(2)
        end(cluster, 2)
        cluster.shards = range(1)
        self.assertEqual(reasons_while_applying(cluster, 20, 1), {"majority-unseen"})

    def test_they_also_do_if_the_shards_were_idle_at_the_death(self) -> None:
        cluster = busy(2)
        end(cluster, 2)
        cluster.wait(30)
        cluster.shards = range(1)
        cluster.apply(13, 1)
        self.assertEqual(cluster.reasons(), {"majority-unseen": 4})

    def test_clients_that_stop_much_later_cause_no_outage(self) -> None:
        cluster = busy(2)
        end(cluster, 2)
        cluster.apply(35, 1)
        cluster.wait(120)
        self.assertEqual((cluster.reasons(), cluster.kinds()), ({"majority-unseen": 4}, ["failure"]))

    def test_a_shard_whose_leader_has_left_is_led_by_another_node(self) -> None:
        cluster = busy(2, leader=2)
        cluster.report("Leave", [2], [2])
        self.assertEqual(reasons_while_applying(cluster, 25, 1), {"electing", "unreported"})
        cluster.close(2)
        self.assertEqual(reasons_while_applying(cluster, 25, 1), {"majority-unseen"})
        self.assertEqual(cluster.kinds(), [])

    def test_a_shard_whose_leader_has_restarted_is_led_by_another_node(self) -> None:
        cluster = busy(2, leader=2)
        cluster.revive(2)
        self.assertEqual(reasons_while_applying(cluster, 30, 1, 2), {"electing", "unreported"})
        self.assertEqual({status.state for status in cluster.statuses.shards.values()}, {"unknown"})

    def test_steady_writes_end_the_verdict_in_a_group_of_the_standard_size(self) -> None:
        cluster = busy(3)
        end(cluster, 2, 3)
        cluster.apply(5, 1)
        self.assertEqual(cluster.reasons(), {"majority-unseen": 4})


class RealLossTests(SynchronousTestCase):
    """Without applied writes, the loss of a majority pages after 2 s."""

    def test_a_backlog_of_any_length_does_not_delay_the_page(self) -> None:
        for backlog_s in (0, 3, 20):
            cluster = busy(3)
            closed_ms = end(cluster, 2, 3)
            cluster.apply(backlog_s, 1)
            cluster.wait(5)
            self.assertEqual((first_page_s(cluster, closed_ms), cluster.reasons()), (2, {"no-majority": 4}))

    def test_nor_if_swim_is_late_and_the_verdict_returns_after_the_backlog(self) -> None:
        cluster = busy(3)
        cluster.close(2, 3)
        closed_ms = cluster.now_ms
        cluster.apply(5, 1)
        cluster.report("Suspect", [2, 3], [1])
        cluster.apply(40, 1)
        cluster.wait(5)
        self.assertEqual((first_page_s(cluster, closed_ms), cluster.reasons()), (5, {"no-majority": 4}))

    def test_neither_does_the_last_report_in_a_group_of_two(self) -> None:
        cluster = busy(2)
        closed_ms = end(cluster, 2)
        cluster.wait(0.8)
        cluster.apply(1, 1)
        cluster.wait(5)
        self.assertEqual((first_page_s(cluster, closed_ms), cluster.reasons()), (2, {"no-majority": 4}))

    def test_old_events_that_arrive_late_are_no_new_writes(self) -> None:
        cluster = busy(2)
        closed_ms = end(cluster, 2)
        for _ in range(8):
            age_ms = cluster.now_ms - closed_ms
            cluster.send(*(cluster.applied(1, shard, age_ms) for shard in cluster.shards))
            cluster.wait(0.95)
        self.assertEqual((first_page_s(cluster, closed_ms), cluster.reasons()), (2, {"no-majority": 4}))

    def test_a_single_report_after_a_long_pause_may_be_a_backlog(self) -> None:
        cluster = busy(2)
        end(cluster, 2)
        cluster.wait(60)
        self.assertEqual(reasons_while_applying(cluster, 1, 1), {"no-majority"})

    def test_a_follower_that_catches_up_with_its_leader_shows_no_majority(self) -> None:
        cluster = busy(5)
        end(cluster, 3, 4, 5)
        self.assertEqual(reasons_while_applying(cluster, 40, 2), {"no-majority"})

    def test_the_writes_of_nodes_that_had_only_lost_their_streams_do_not_outlast_their_death(self) -> None:
        cluster = busy(3)
        cluster.close(2, 3)
        cluster.apply(60, 1)
        cluster.report("Suspect", [2, 3], [1])
        self.assertEqual(cluster.reasons(), {"no-majority": 4})


class FollowedTests(SynchronousTestCase):
    """Node 3 has won all elections. Its stream closes, and the other nodes continue to apply writes."""

    def test_they_vouch_for_the_process_that_has_won(self) -> None:
        cluster = busy(3, leader=3, has_swim=False)
        cluster.close(3)
        cluster.apply(60, 1, 2)
        self.assertEqual(cluster.kinds(), [])
        self.assertIn("The other nodes still reach it.", cluster.said())

    def test_they_do_not_vouch_for_a_later_process(self) -> None:
        cluster = busy(3, leader=3, has_swim=False)
        cluster.start(3)
        cluster.apply(40, 1, 2, 3)
        cluster.close(3)
        closed_ms = cluster.now_ms
        cluster.apply(20, 1, 2)
        self.assertEqual((cluster.titles(), first_page_s(cluster, closed_ms)), (["CRITICAL: Node 3 disconnected."], 15))
        self.assertNotIn("still reach", cluster.said())

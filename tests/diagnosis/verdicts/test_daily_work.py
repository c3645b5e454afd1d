"""Swim is a witness, and no condition: what the daemon says about restarts, planned stops and idle partitions."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.sim.recordings import played

ALL_UP = {1: "up", 2: "up", 3: "up"}


class Case(SynchronousTestCase):
    """Three nodes without clients. Each leads the shard with the number before its own."""

    def setUp(self) -> None:
        self.cluster = NotifiedCluster(shards=3)
        self.cluster.wait(20)

    def start(self, node: int) -> None:
        """Start a process as the Rust crate does: it reports itself as alive at once."""
        self.cluster.start(node)
        self.cluster.report("Alive", [node], [node])

    def elect(self, node: int, shard: int, term: int = 2) -> None:
        self.cluster.send(self.cluster.election(node, shard, term))


class AbsenceTests(Case):
    def test_a_node_that_swim_would_miss_is_at_first_a_warning(self) -> None:
        self.cluster.fall_silent(3)
        self.cluster.wait(60)
        self.assertEqual(self.cluster.kinds(), [])
        self.assertIn("No node reports it missing.", self.cluster.said())

    def test_the_reload_of_a_proxy_does_not_make_it_page(self) -> None:
        self.cluster.fall_silent(3)
        self.cluster.wait(60)
        self.cluster.close(1, 2)
        self.cluster.wait(0.5)
        self.cluster.reconnect(1, 2)
        self.cluster.wait(30)
        self.assertEqual(self.cluster.kinds(), [])

    def test_without_swim_the_page_does_not_say_that_the_node_has_died(self) -> None:
        cluster = NotifiedCluster(shards=1, has_swim=False)
        cluster.close(3)
        cluster.wait(14)
        self.assertEqual(cluster.titles(), [])
        cluster.wait(4)
        self.assertEqual(cluster.titles(), ["CRITICAL: Node 3 disconnected."])


class StartTests(Case):
    def restart_slowly(self) -> None:
        self.cluster.close(3)
        self.start(3)
        self.elect(1, 2)
        for kind in ("Suspect", "Confirm"):
            self.cluster.wait(4)
            self.cluster.report(kind, [3], [1, 2])

    def test_a_node_that_the_others_miss_after_its_restart_is_starting(self) -> None:
        self.restart_slowly()
        self.assertIn("Node 3 is starting.", self.cluster.said())

    def test_their_reports_make_no_partition_later(self) -> None:
        self.restart_slowly()
        self.cluster.wait(90)
        self.assertEqual((self.cluster.verdicts(), self.cluster.all_incidents()), (ALL_UP, []))

    def test_a_node_that_misses_the_others_too_is_partitioned(self) -> None:
        self.restart_slowly()
        self.cluster.report("Suspect", [1, 2], [3])
        self.assertEqual(self.cluster.verdicts()[3], "partitioned")


class PlannedStopTests(Case):
    def setUp(self) -> None:
        super().setUp()
        self.cluster.leave(1, 2, 3)
        self.cluster.wait(40)
        self.start(1)
        self.cluster.open_shards(1, shards=[0])

    def start_node_2(self) -> None:
        self.start(2)
        self.cluster.open_shards(2, shards=[0])
        self.cluster.wait(2)
        self.elect(1, 0)

    def test_a_start_in_turn_is_a_warning_and_no_incident(self) -> None:
        self.cluster.wait(60)
        self.assertEqual(self.cluster.said(), "[warning] 3 of 3 shards take no writes. Nodes 2 and 3 have left.")
        self.start_node_2()
        self.cluster.wait(60)
        self.start(3)
        self.cluster.wait(300)
        self.assertEqual(self.cluster.all_incidents(), [])

    def test_after_5_minutes_the_missing_majority_pages_with_the_whole_duration(self) -> None:
        self.cluster.wait(295)
        self.assertEqual(self.cluster.titles(), [])
        self.cluster.wait(25)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Nodes 2 and 3 have left."])
        self.assertApproximates(self.cluster.one().impact.no_writes_ms, 360_000, 1_000)

    def test_so_does_a_node_that_no_majority_needs(self) -> None:
        self.start_node_2()
        self.cluster.wait(330)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 3 has left."])


class MoveTests(SynchronousTestCase):
    def test_a_planned_stop_need_not_include_a_replica_that_has_just_moved_away(self) -> None:
        cluster = NotifiedCluster(5, 3, leaders=[], has_storage=False)
        cluster.open_shards(1, 2, 3)
        cluster.send(*(cluster.election(1, shard, 1) for shard in cluster.shards))
        cluster.write(70, 1, 2, 3)
        cluster.open_shards(4)
        cluster.write(6, 1, 2, 4)
        cluster.leave(1, 2, 4, 5)
        cluster.wait(20)
        self.assertEqual(cluster.titles(), [])


class ElectionTests(Case):
    def test_an_election_that_an_isolated_node_wins_ends_the_partition(self) -> None:
        self.cluster.partition([3], [1, 2])
        self.elect(1, 2)
        self.cluster.wait(20)
        self.assertEqual(self.cluster.verdicts()[3], "partitioned")
        self.elect(3, 0, term=13)
        self.cluster.wait(20)
        self.assertEqual((self.cluster.verdicts(), self.cluster.kinds()), (ALL_UP, []))

    def test_the_confirmation_of_a_suspicion_that_it_has_overruled_is_ignored(self) -> None:
        self.cluster.partition([3], [1, 2], kinds=["Suspect"])
        self.cluster.wait(3)
        self.elect(3, 0)
        self.cluster.partition([3], [1, 2], kinds=["Confirm"])
        self.assertEqual(self.cluster.verdicts(), ALL_UP)

    def test_an_election_within_the_smaller_side_ends_nothing(self) -> None:
        cluster = NotifiedCluster(5, shards=1, has_storage=False)
        cluster.open_shards(1, 2, 3)
        cluster.partition([1, 2], [3, 4, 5])
        cluster.send(cluster.election(2, 0, 2))
        self.assertEqual(len(cluster.folds.cluster.members.reports), 12)

    def test_of_two_nodes_that_report_each_other_the_one_that_wins_is_not_to_blame(self) -> None:
        for winner, loser in ((2, 3), (3, 2)):
            self.setUp()
            self.cluster.partition([2], [3], kinds=["Suspect"])
            self.assertEqual(self.cluster.verdicts(), {1: "up", 2: "partitioned", 3: "partitioned"})
            self.elect(winner, loser - 1)
            self.cluster.partition([2], [3], kinds=["Confirm"])
            self.assertEqual(self.cluster.verdicts(), ALL_UP | {loser: "partitioned"})


class SentenceTests(Case):
    def test_the_summary_does_not_keep_a_partition_that_is_over(self) -> None:
        self.cluster.report("Suspect", [3], [1, 2])
        self.cluster.open_shards(3)
        self.cluster.wait(3)
        self.assertIn("can't reach node 3", self.cluster.said())
        self.cluster.report("Alive", [3], [1, 2])
        self.assertNotIn("can't", self.cluster.said())

    def test_a_long_stop_after_an_ordinary_election_does_not_keep_stopping(self) -> None:
        cluster = NotifiedCluster(shards=1, has_swim=False)
        for seconds in (4, 15):
            cluster.wait(25)
            cluster.close(2, 3)
            cluster.wait(seconds)
            said = cluster.said()
            cluster.reconnect(2, 3)
        self.assertRegex(said, r"^\[critical\] Nodes 2 and 3 disconnected\..* no writes\.$")


def pages(name: str) -> list[tuple[int, str]]:
    """Return the second and the title of each page in a recording."""
    received = played(name).messages.received
    return [(at_ms // 1_000, message.title) for at_ms, message in received if message.kind == "failure"]


class RecordedTests(SynchronousTestCase):
    def test_a_second_death_pages(self) -> None:
        self.assertEqual(
            pages("daily/second-death-never-pages"),
            [(28, "CRITICAL: Node 0 died."), (106, "CRITICAL: Node 0 disconnected.")],
        )

    def test_the_death_of_a_leader_pages_although_swim_has_joined_nobody(self) -> None:
        # It is killed at 48.9 s.
        self.assertEqual(pages("daily/seed-starts-last-death-never-pages"), [(64, "CRITICAL: Node 2 disconnected.")])

    def test_a_backlog_with_writes_disproves_the_outage(self) -> None:
        recording = played("daily/disproved-outage")
        incident, _ = recording.incidents.between(None, None)
        self.assertEqual((incident.title, incident.rest), ("Nodes 0, 1 and 2 sent no data.", ""))
        self.assertEqual((incident.impact.unknown_shards, incident.impact.unknown_ms), (0, 0))
        self.assertEqual([step.text for step in incident.steps if "writes" in step.text], [])
        _, end = recording.messages.received[-1]
        self.assertNotIn("writes", end.body)

    def test_good_news_that_is_outdated_when_its_quota_allows_it_is_not_sent(self) -> None:
        received = played("daily/better-after-recovery").messages.received
        self.assertEqual([at_ms for at_ms, message in received if message.title.startswith("BETTER")], [38_000])

    def test_a_new_freeze_is_not_named_after_a_problem_that_is_over(self) -> None:
        # The first page comes before the freeze can be seen, so only the second one names the node.
        self.assertEqual(
            pages("daily/second-cut-then-freeze-past-title"),
            [(156, "CRITICAL: Shard 0 probably takes no writes."), (169, "CRITICAL: Node 0 sends no data.")],
        )

    def test_a_rolling_restart_is_not_critical_while_all_nodes_are_up(self) -> None:
        samples = played("daily/rolling-sigint-critical-while-up").samples
        while_up = [each.summary.severity for each in samples if each.summary.nodes == {"total": 3, "up": 3}]
        self.assertNotIn("critical", while_up)

    def test_a_slow_start_is_no_partition_and_its_warning_lasts_until_the_last_replica_is_open(self) -> None:
        samples = played("daily/starting-node-called-partitioned").samples
        self.assertEqual([text for each in samples for text in each.advice if "network" in text], [])
        # Node 0 opens shard 1 only after node 1 has ended, at 125.5 s. That shard then stops for 13 s.
        for sample in samples:
            if 54_000 <= sample.at_ms <= 125_000:
                self.assertIn("Do not stop another node", sample.summary.rest, sample.at_ms)
            if 131_000 <= sample.at_ms <= 137_000:
                self.assertEqual(sample.writes[1], "unknown", sample.at_ms)
                self.assertEqual(sample.summary.title, "1 of 4 shards probably takes no writes.")

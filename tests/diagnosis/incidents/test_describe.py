"""Each sentence about an incident has an event or a verdict behind it."""

import msgspec

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from tests.support.sim.recordings import played
from vizd.diagnosis.incidents.incident import Impact


class DescribeTests(ScriptedTests):
    def stall(self, seconds: int, node: int = 2, files: int = 9) -> None:
        for _ in range(seconds):
            self.cluster.send(
                self.cluster.event("Lsm.L0Stall", node, node=node, owner=7, file_count=files, threshold=4)
            )
            self.cluster.wait(0.95)

    def test_the_steps_of_a_death(self) -> None:
        cluster = self.cluster
        cluster.kill(2)
        cluster.wait(5)
        cluster.replace_leader(2, 1, 3)
        self.assertEqual(
            [(step.text, step.is_over) for step in cluster.one().steps],
            [
                ("Node 2 disconnected.", False),
                ("Shards 1, 4, 7 and 10 were without a leader.", True),
                ("Swim confirmed node 2 as dead.", False),
                ("Shards 1, 4, 7 and 10 elected new leaders: nodes 1 and 3.", True),
                ("Shards 1, 4, 7 and 10 take writes again.", True),
            ],
        )
        self.assertEqual(
            cluster.one().fields(str)["impact"],
            {
                "shards": 4,
                "no_writes_ms": 7_150,
                "outage_ms": 7_150,
                "is_recovery_unknown": False,
                "stops": 1,
                "may_have_lost_data": False,
                "unknown_shards": 0,
                "unknown_ms": 0,
                "has_failed_writes": False,
                "may_have_failed_writes": False,
            },
        )

    def test_writes_may_have_failed_if_an_earlier_release_has_stored_that_they_have(self) -> None:
        stored = msgspec.json.decode(b'{"has_failed_writes": true}', type=Impact)
        self.assertTrue(stored.may_have_failed_writes)

    def test_the_restarts_of_a_node_after_its_first_one_are_one_step(self) -> None:
        [incident] = [each for each in played("busy/crash-loop").incidents.between(None, None) if each.nodes == (3,)]
        texts = [each.text for each in incident.steps]
        self.assertEqual(texts.count("Node 3 disconnected."), 1)
        self.assertIn("Node 3 restarted at least 4 more times.", texts)
        # The page reads the rule and the node from the id of a finding.
        self.assertTrue(any(each.startswith("restart-loop/node-3/") for each in incident.findings))

    def test_the_order_of_the_log_decides_and_not_the_clock_of_a_node(self) -> None:
        cluster = self.cluster
        cluster.report("Alive", [1], [3])  # So the short disconnect of node 1 below puts no shard at risk.
        cluster.close(2)
        cluster.replace_leader(2, 1, age_ms=400)
        cluster.report("Confirm", [2], [1, 3])
        cluster.wait(600)
        steps = cluster.one().steps
        cluster.close(1)
        cluster.reconnect(1)
        self.assertEqual(cluster.said(), "[critical] Node 2 died. Its 4 shards have new leaders.")
        self.assertEqual((cluster.one().steps, steps[1].at_ms - steps[0].at_ms), (steps, 50))

    def test_an_election_in_the_window_of_the_disconnect_counts(self) -> None:
        cluster = self.cluster
        cluster.send(cluster.election(1, 1, 2), marks=[cluster.mark(2, connected=False, end="closed")])
        cluster.report("Confirm", [2], [1, 3])
        self.assertIn("Shard 1 elected a new leader: node 1.", cluster.steps())

    def test_no_election_is_claimed_without_one(self) -> None:
        self.cluster.kill(2)
        self.cluster.start(2)
        incident = self.cluster.one()
        self.assertEqual((incident.title, incident.rest), ("Node 2 died.", ""))
        self.assertNotIn("leader", " ".join(self.cluster.steps()))

    def test_a_process_that_comes_back_was_not_dead(self) -> None:
        self.cluster.kill(2)
        self.cluster.reconnect(2)
        self.assertEqual(self.cluster.one().title, "Node 2 did not answer for 2 s.")

    def test_the_death_of_a_node_is_not_its_recovery(self) -> None:
        self.cluster.send(marks=[self.cluster.mark(2, skew_ms=3_000)])
        self.stall(7)
        self.cluster.kill(2)
        self.assertEqual(
            self.cluster.steps(),
            [
                "The clock of node 2 began to differ from the daemon's.",
                "Shard 7 on node 2 stopped taking writes.",
                "Node 2 disconnected.",
                "Swim confirmed node 2 as dead.",
            ],
        )

    def test_one_stalled_shard_is_named_with_its_reason_and_its_writes_are_in_doubt(self) -> None:
        for files, reason in ((9, "No compaction runs."), (1, "No flush runs.")):
            self.setUp()
            self.stall(7, files=files)
            self.assertEqual(self.cluster.said(), f"[critical] Shard 7 on node 2 has stopped taking writes. {reason}")
            self.assertEqual(self.cluster.reasons(), {"majority": 11, "stalled": 1})

    def test_one_slow_fsync_is_no_problem(self) -> None:
        self.cluster.write(1, 1, ms=120, shards=[0])
        for _ in range(70):
            self.cluster.wait(1)
            self.assertEqual(self.cluster.said(), "All 3 nodes are up, all 12 shards take writes.")
        self.assertEqual(self.cluster.rules(), set())

    def test_slow_fsyncs_are_not_blamed_on_the_disk_and_end_in_the_past_tense(self) -> None:
        self.cluster.write(12, 1, 2, 3, ms=300)
        self.assertEqual(
            self.cluster.said(), "[warning] fsync is slow on nodes 1, 2 and 3. fsync p99 was 300 ms in one second."
        )
        self.cluster.write(8, 1, 2, 3)
        self.assertEqual(self.cluster.said(), "[warning] fsync was slow on nodes 1, 2 and 3.")

    def test_a_negative_write_pressure_hides_no_incident(self) -> None:
        cluster = self.cluster
        for ratio in (*[-1] * 7, 0.2):
            cluster.send(cluster.event("Lsm.WritePressureUpdate", 1, node=1, owner=0, ratio=ratio))
            cluster.wait(0.95)
        cluster.kill(2)
        cluster.wait(20)
        self.assertEqual(cluster.one().title, "Node 2 died.")

    def test_long_host_names_stay_different(self) -> None:
        cluster = ScriptedCluster(leaders=[1], names={n: f"norikv-cluster-{n}.norikv.default.svc" for n in (1, 2, 3)})
        cluster.report("Confirm", [3], [1, 2])
        self.assertEqual(cluster.one().title, "norikv-cluster-1 and norikv-cluster-2 can't reach norikv-cluster-3.")

    def test_one_of_something_is_singular(self) -> None:
        cluster = ScriptedCluster(shards=2, leaders=[1, 2])
        cluster.partition([1], [2, 3])
        self.assertEqual(
            cluster.effects(),
            [
                "1 shard probably takes no writes.",
                "Side A (node 1) leads 1 shard.",
                "Side B (nodes 2 and 3) leads 1 shard.",
            ],
        )

    def test_a_possible_loss_of_data_stays_in_the_ended_incident_and_the_summary(self) -> None:
        cluster = self.cluster
        cluster.send(cluster.election(3, 1, 1))
        cluster.send(cluster.election(3, 1, 2))
        cluster.wait(60)
        incident = cluster.one()
        self.assertEqual(
            (incident.open, incident.rest, incident.impact.may_have_lost_data), (False, "Writes may be lost.", True)
        )
        self.assertRegex(cluster.incidents.summary().also, r"two leaders: nodes 2 and 3\. Writes may be lost\.$")

    def test_the_durations_of_the_summary_are_those_of_the_whole_incident(self) -> None:
        cluster = self.cluster
        cluster.report("Suspect", [1], [2])
        cluster.wait(3)
        cluster.report("Alive", [1], [2])
        cluster.wait(25)
        cluster.kill(1)
        cluster.replace_leader(1, 2)
        self.assertEqual(cluster.incidents.summary().also, "The problem began 30 s ago.")
        self.assertNotIn("last_incident", cluster.incidents.summary().fields())
        cluster.wait(12)
        cluster.start(1)
        self.assertEqual(cluster.incidents.summary().also, "Last incident 0 s ago: node 1 died. It lasted 42 s.")
        self.assertEqual(cluster.incidents.summary().fields()["last_incident"], cluster.one().id)
        times_ms = [step.at_ms for step in cluster.one().steps]
        self.assertEqual(times_ms, sorted(times_ms))

    def test_the_shards_that_a_node_leads_are_compared_with_those_before_the_incident(self) -> None:
        cluster = ScriptedCluster(shards=60)
        cluster.wait(10)
        cluster.send(cluster.election(1, 1, 2))
        cluster.wait(0.5)
        cluster.kill(2)
        cluster.replace_leader(2, 1)
        cluster.send(*(cluster.election(1, shard, 2) for shard in (2, 5)))
        cluster.wait(10)
        for now in (42, 43):
            self.assertIn(f"shards led by node 1: 20 → {now}", [each.text for each in cluster.one().changes])
            cluster.send(cluster.election(1, 8, 2))

"""Tests of ``vizd.diagnosis.findings.rules.node_displaced``. The process ``other`` tries to publish as node 3."""

from msgspec.structs import replace

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from vizd.diagnosis.incidents.incident import Advice
from vizd.eventlog.marks import PublisherId, PublisherMark, SilenceRequest
from vizd.events.watchers import FREE_BITS, STAND_IN

OTHER = PublisherId(3, "other", 77)


def mark_of(publisher: PublisherId, **fields: object) -> PublisherMark:
    return replace(PublisherMark(publisher, first_seq=1, last_seq=0), **fields)


class NodeDisplacedTests(ScriptedTests):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(names={1: "db-1", 2: "db-2", 3: "db-3"}, leaders=[1])

    def refuse(self, publisher: PublisherId = OTHER) -> None:
        self.cluster.send(marks=[mark_of(publisher, refused=True)])

    def take_over(self, publisher: PublisherId = OTHER, wait_s: int = 11) -> None:
        self.cluster.send(marks=[mark_of(publisher, connected=True)])
        self.cluster.wait(wait_s)

    def displace(self) -> None:
        self.refuse()
        self.cluster.wait(2)
        self.cluster.close(3)
        self.take_over()

    def is_open(self) -> bool:
        return any(finding.rule == "node-displaced" for finding in self.cluster.folds.insight.open_findings())

    def test_the_incident_names_the_real_node_and_how_to_accept_the_other(self) -> None:
        self.displace()
        self.cluster.report("Confirm", [3], by=[1, 2])
        self.cluster.wait(600)
        [incident] = self.cluster.incidents.open_incidents()
        self.assertEqual(
            (incident.severity, incident.title),
            ("critical", "The process of db-3 is gone, and other has taken its number."),
        )
        self.assertIn("Check the host and the process of db-3. If other belongs to", incident.advice[0].text)
        self.assertEqual(
            incident.advice[1], Advice("Only if other replaces db-3 for good, accept that.", "vizctl forget db-3")
        )

    def test_a_move_is_accepted_when_another_member_sees_it_alive(self) -> None:
        self.displace()
        self.cluster.report("Alive", [3], by=[1], restated=True)
        self.cluster.report("Alive", [3], by=[3])
        self.cluster.wait(2)
        self.assertTrue(self.is_open())
        self.cluster.report("Alive", [3], by=[1])
        self.cluster.wait(120)
        self.assertFalse(self.is_open())

    def move_with_reports_before_the_connect(self, *kinds: str, wait_s: int = 11) -> None:
        self.refuse()
        self.cluster.close(3)
        for kind in kinds:
            self.cluster.wait(2)
            self.cluster.report(kind, [3], by=[1])
        self.cluster.wait(2)
        self.take_over(wait_s=wait_s)

    def test_the_cluster_may_see_the_new_process_before_it_connects(self) -> None:
        self.move_with_reports_before_the_connect("Suspect", "Alive")
        self.assertFalse(self.is_open())

    def test_such_a_report_does_not_count_after_the_number_is_missed_again(self) -> None:
        self.move_with_reports_before_the_connect("Suspect", "Alive", "Suspect")
        self.assertTrue(self.is_open())

    def test_such_a_report_counts_even_if_the_old_process_was_never_missed(self) -> None:
        self.move_with_reports_before_the_connect("Alive")
        self.assertFalse(self.is_open())

    def test_a_miss_that_arrives_after_the_connect_takes_the_acceptance_back(self) -> None:
        self.move_with_reports_before_the_connect("Suspect", "Alive", wait_s=2)
        self.cluster.report("Suspect", [3], by=[2])
        self.cluster.wait(12)
        self.assertTrue(self.is_open())

    def test_a_short_stop_in_a_deploy_does_not_end_the_wait(self) -> None:
        self.cluster.replace_leader(1, 3)
        self.refuse()
        self.cluster.wait(2)
        self.cluster.close(3)
        self.take_over(wait_s=9)
        self.assertEqual(self.cluster.reasons(), {"no-leader": 12})
        self.assertFalse(self.is_open())

    def lose_majority(self) -> None:
        """Let the other process report the same shards, as a node of another cluster does. Then let db-2 die."""
        self.displace()
        self.cluster.report("Confirm", [3], by=[1, 2])
        self.cluster.open_shards(3)
        self.cluster.close(2)
        self.cluster.report("Confirm", [2], by=[1])
        self.cluster.wait(2)

    def test_the_other_process_is_no_replica_after_the_death_is_confirmed(self) -> None:
        self.lose_majority()
        self.assertEqual(self.cluster.reasons(), {"no-majority": 12})

    def test_it_is_one_when_it_is_accepted_or_wins_an_election(self) -> None:
        for show_work in (
            lambda: self.cluster.forget(3),
            lambda: self.cluster.report("Alive", [3], by=[1]),
            lambda: self.cluster.send(self.cluster.election(3, 0, 5), publisher=OTHER),
        ):
            self.setUp()
            self.lose_majority()
            show_work()
            self.cluster.wait(2)
            self.assertNotIn("no-majority", self.cluster.reasons())

    def test_after_an_accepted_move_a_restart_is_back_with_its_own_swim_event(self) -> None:
        self.displace()
        self.cluster.report("Alive", [3], by=[1])
        self.cluster.wait(60)
        self.cluster.send(marks=[mark_of(OTHER, connected=False, end="closed")])
        self.cluster.report("Confirm", [3], by=[1, 2])
        restarted = PublisherId(3, "other", 78)
        self.take_over(restarted, wait_s=1)
        self.cluster.send(self.cluster.event("Swim.Alive", 3, node=1), publisher=restarted)
        self.cluster.close(2)
        self.cluster.report("Confirm", [2], by=[1])
        self.cluster.wait(2)
        self.assertNotIn("no-majority", self.cluster.reasons())

    def test_a_silence_accepts_nothing(self) -> None:
        self.cluster.send(marks=[SilenceRequest(60_000, (3,)).to_mark()])
        self.displace()
        self.cluster.wait(120)
        self.assertTrue(self.is_open())

    def test_a_move_is_not_accepted_if_the_old_name_is_refused_again(self) -> None:
        self.displace()
        self.cluster.report("Alive", [3], by=[1])
        self.refuse(PublisherId(3, "db-3", 2))
        self.cluster.wait(120)
        self.assertTrue(self.is_open())

    def test_names_that_differ_only_in_their_domains_are_told_apart(self) -> None:
        for domain in "svc.cluster.local", "with-a-very-long-name-for-its-namespace.svc.cluster.local":
            real, other = f"kv-3.prod.{domain}", f"kv-3.test.{domain}"
            self.cluster = ScriptedCluster(names={1: "db-1", 2: "db-2", 3: real}, leaders=[1])
            self.refuse(PublisherId(3, other, 77))
            self.cluster.close(3)
            self.take_over(PublisherId(3, other, 77))
            [incident] = self.cluster.incidents.open_incidents()
            self.assertEqual(incident.title, f"The process of {real} is gone, and {other} has taken its number.")
            self.assertIn(f"the process of {real}. If {other} belongs to", incident.advice[0].text)
            acceptance = Advice(f"Only if {other} replaces {real} for good, accept that.", f"vizctl forget {real}")
            self.assertEqual(incident.advice[1], acceptance)

    def test_each_step_names_the_process_that_had_the_number_then(self) -> None:
        self.refuse()
        self.cluster.wait(2)
        self.cluster.close(3)
        self.cluster.wait(1)
        self.cluster.report("Confirm", [3], by=[1, 2])
        self.cluster.wait(6)
        self.take_over()
        steps = [
            "Two processes claimed the number of db-3.",
            "db-3 disconnected.",
            "Swim confirmed db-3 as dead.",
            "Another process took the number of db-3.",
        ]
        self.assertEqual([step.text for step in self.cluster.one().steps], steps)
        self.cluster.send(marks=[mark_of(OTHER, connected=False, end="closed")])
        self.cluster.wait(15)
        self.cluster.start(3)
        self.cluster.wait(5)
        texts = [step.text for step in self.cluster.one().steps]
        self.assertEqual(texts[:5], [*steps, "other disconnected."])
        self.assertIn("db-3 came back with a new process.", texts[5:])

    def test_several_nodes_are_all_named(self) -> None:
        others = [PublisherId(2, "another", 78), OTHER]
        self.cluster.send(marks=[mark_of(each, refused=True) for each in others])
        self.cluster.close(2, 3)
        self.cluster.send(marks=[mark_of(each, connected=True) for each in others])
        self.cluster.wait(11)
        self.assertIn("are gone. The process of db-2 is gone; the process of db-3 is gone.", self.cluster.said())

    def test_it_outlasts_the_other_process_and_closes_when_the_node_is_back(self) -> None:
        self.displace()
        self.cluster.send(self.cluster.event("Swim.Leave", 3, node=3), publisher=OTHER)
        self.cluster.send(marks=[mark_of(OTHER, connected=False, end="closed")])
        self.cluster.wait(60)
        self.assertTrue(self.is_open())
        self.cluster.start(3)
        self.assertFalse(self.is_open())

    def test_forgetting_the_node_accepts_the_other_process_for_good(self) -> None:
        self.displace()
        self.cluster.forget(3)
        self.assertFalse(self.is_open())
        self.assertEqual(self.cluster.statuses.nodes[3].name, "other")
        self.take_over(PublisherId(3, "other", 78))
        self.assertFalse(self.is_open())

    def test_it_survives_a_restart_of_the_daemon(self) -> None:
        self.refuse()
        self.cluster.restart_daemon(has_log=True)
        self.take_over()
        self.assertTrue(self.is_open())

    def test_a_node_that_has_only_lost_the_race_to_reconnect_pages_when_it_ends(self) -> None:
        self.refuse()
        self.cluster.restart_daemon(has_log=True)
        self.take_over(wait_s=3)
        for _ in range(4):
            self.refuse(self.cluster.mark(3).publisher)
            self.cluster.wait(35)
        self.assertNotIn("node-displaced", self.cluster.rules())
        self.cluster.wait(25)
        self.assertTrue(self.is_open())

    def lose_the_race(self) -> None:
        self.refuse()
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2)
        self.take_over(wait_s=3)
        self.refuse(self.cluster.mark(3).publisher)

    def test_such_a_node_is_no_dead_replica_although_swim_no_longer_probes_it(self) -> None:
        self.cluster.kill(3)
        self.cluster.start(3)
        self.cluster.report("Alive", [1], by=[3])
        self.cluster.open_shards(3)
        self.cluster.wait(70)
        self.lose_the_race()
        self.cluster.close(2)
        self.cluster.report("Confirm", [2], by=[1])
        self.cluster.wait(2)
        self.assertNotIn("no-majority", self.cluster.reasons())

    def test_such_a_node_is_not_called_gone_if_the_others_miss_it(self) -> None:
        self.lose_the_race()
        self.cluster.report("Confirm", [3], by=[1, 2])
        self.cluster.wait(20)
        self.assertNotIn("node-displaced", self.cluster.rules())

    def test_a_name_that_first_connects_after_the_end_is_a_replacement(self) -> None:
        self.refuse()
        self.cluster.close(3)
        self.take_over(PublisherId(3, "db-4", 5))
        self.assertFalse(self.is_open())

    def test_a_replacement_may_be_refused_until_the_silence_of_a_host_is_noticed(self) -> None:
        for refused_before_s, is_displacement in (2, False), (8, True):
            self.setUp()
            self.refuse()
            self.cluster.wait(refused_before_s)
            self.cluster.close(3, end="silent")
            self.take_over()
            self.assertEqual(self.is_open(), is_displacement)

    def test_a_node_that_leaves_is_replaced(self) -> None:
        self.refuse()
        self.cluster.leave(3)
        self.take_over()
        self.assertFalse(self.is_open())

    def test_watchers_and_simulations_displace_no_node(self) -> None:
        for prefix in STAND_IN, int.from_bytes(b"SIMUL") << FREE_BITS:
            self.setUp()
            self.refuse(PublisherId(3, "other", prefix | 1))
            self.cluster.close(3)
            self.take_over(PublisherId(3, "other", prefix | 1))
            self.assertFalse(self.is_open())

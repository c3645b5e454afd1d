"""A watcher that reaches no node."""

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.folds.windows import mark
from vizd.eventlog.marks import INTERRUPTED
from vizd.events.watchers import STAND_IN, WATCHER


class BlindWatcherTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(nodes=0, shards=0)

    def fail_for(self, seconds: int) -> None:
        cluster = self.cluster
        publisher = mark(9, WATCHER).publisher
        for _ in range(0, seconds, 10):
            trouble = cluster.event("Watch.Trouble", 9, address="db-1:7447", reason="refuses connections")
            cluster.send(trouble, publisher=publisher)
            cluster.wait(10)

    def critical(self) -> list[str]:
        incidents = self.cluster.all_incidents()
        return [f"{each.title} {each.rest}" for each in incidents if each.open and each.severity == "critical"]

    def test_it_is_critical_after_a_minute_and_until_a_node_answers(self) -> None:
        self.fail_for(50)
        self.assertEqual(self.critical(), [])
        self.fail_for(20)
        expected = ["No node sends data. No watched address has answered as a node: db-1:7447 refuses connections."]
        self.assertEqual(self.critical(), expected)
        self.cluster.wait(100)
        self.assertEqual(self.critical(), expected)
        self.cluster.start(1)
        self.cluster.wait(40)
        self.assertEqual(self.critical(), [])

    def test_short_attempts_do_not_add_up(self) -> None:
        for _ in range(2):
            self.fail_for(40)
            self.cluster.wait(60)
        self.assertEqual(self.critical(), [])

    def test_one_wrong_address_beside_a_node_stays_a_warning(self) -> None:
        self.cluster.start(1)
        self.fail_for(90)
        self.assertEqual(self.cluster.rules(), {"watch-failing"})

    def test_the_advice_names_dns_if_no_watched_node_is_back_after_a_restart(self) -> None:
        connected = mark(1, STAND_IN, connected=True)
        self.cluster.send(marks=[connected])
        self.cluster.send(marks=[replace(connected, connected=False, end=INTERRUPTED)])
        self.cluster.wait(30)
        self.assertIn("check DNS", self.cluster.one().advice[0].text)

"""Reports of Swim that change from one pair of nodes to another are one fault."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.sim.recordings import Recording

SECOND_FAULT_MS = 260_000


class DisputeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = NotifiedCluster(shards=3)
        self.cluster.wait(20)
        self.cluster.report("Suspect", [3], by=[1, 2])
        self.cluster.wait(3)

    def move_reports_to_node_2(self) -> None:
        self.cluster.report("Alive", [3], by=[1, 2])
        self.cluster.report("Suspect", [2], by=[1, 3])
        self.cluster.wait(3)

    def disputed(self) -> set[int]:
        return {node for each in self.cluster.incidents.open_incidents() for node in each.headline.disputed_nodes}

    def test_reports_are_disputed_once_they_have_changed(self) -> None:
        self.assertEqual(self.disputed(), set())
        self.move_reports_to_node_2()
        self.assertEqual(self.disputed(), {1, 2, 3})

    def test_the_advice_then_singles_out_no_node(self) -> None:
        self.move_reports_to_node_2()
        [advice] = self.cluster.one().advice
        self.assertIn("Check the network between nodes 1, 2 and 3. Swim's reports keep changing", advice.text)

    def test_a_node_that_sends_no_data_ends_the_dispute_and_pages(self) -> None:
        self.move_reports_to_node_2()
        self.cluster.kill(2)
        self.cluster.wait(10)
        self.assertEqual(self.disputed(), set())
        self.assertIn("failure", self.cluster.kinds())


class RealTests(SynchronousTestCase):
    def test_a_slow_link_rings_once(self) -> None:
        recording = Recording("restarts/slow-link", tick_ms=50)
        self.assertEqual([at_ms for at_ms in recording.messages.alarms_ms if at_ms < SECOND_FAULT_MS], [144_000])
        advice = {text for sample in recording.samples if sample.at_ms >= 144_000 for text in sample.advice}
        self.assertEqual([text for text in advice if "node 2 and the other" in text or "log of node 2" in text], [])

"""Tests of ``vizd.monitoring.tally``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import draft, fsyncs, memory_log, window_event
from tests.support.folds.folded_cluster import FoldedCluster
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import WindowDraft
from vizd.monitoring.tally import Tally


class WindowTests(SynchronousTestCase):
    """Events in the log."""

    def setUp(self) -> None:
        self.tally = Tally()
        self.log = memory_log()
        self.log.listen(self.tally.count_window)

    def lose(self, name: str, lost: int, connected: bool | None = None) -> None:
        lossy = PublisherMark(PublisherId(1, name, 1), 1, 0, lost=lost, connected=connected)
        self.log.append(WindowDraft(1_000, 50, [], [], [lossy]))

    def test_events_are_counted_by_type(self) -> None:
        self.log.append(draft(1_000, [*fsyncs(3), window_event("Swim.Alive")]))
        self.log.append(draft(1_050, fsyncs(2)))
        self.assertEqual((self.tally.events["Wal"], self.tally.events["Swim"], self.tally.events["Raft"]), (5, 1, 0))

    def test_lost_events_are_counted_by_node_from_its_first_connection(self) -> None:
        self.lose("one", 0, connected=True)
        self.assertEqual(self.tally.lost_events, {"one": 0})
        self.lose("one", 7)
        self.lose("one", 2)
        self.lose("two", 1)
        self.lose("three", 0)
        self.assertEqual(self.tally.lost_events, {"one": 9, "two": 1})

    def test_beyond_a_thousand_nodes_lost_events_are_counted_together(self) -> None:
        for number in range(Tally.MAX_NODES + 20):
            self.lose(f"node-{number}", 1)
        self.lose("node-0", 5)
        self.assertEqual((len(self.tally.lost_events), self.tally.lost_events["other"]), (Tally.MAX_NODES + 1, 20))
        self.assertEqual(
            (self.tally.lost_events["node-0"], sum(self.tally.lost_events.values())), (6, Tally.MAX_NODES + 25)
        )


class FindingTests(SynchronousTestCase):
    """Findings of the rules."""

    def test_findings_are_counted_when_they_open(self) -> None:
        folded = FoldedCluster()
        tally = Tally()
        folded.insight.listen(tally.count_finding)
        folded.connect(1, 2)
        folded.happen([window_event("Swim.Confirm", node=3)])
        self.assertEqual(tally.opened_findings["node-dead"], 1)
        folded.happen([window_event("Swim.Alive", node=3)])
        self.assertEqual(tally.opened_findings["node-dead"], 1)

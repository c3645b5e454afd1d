"""Tests of ``vizd.diagnosis.verdicts.cluster``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json, window_event
from tests.support.folds.windows import Windows, mark
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import read_event
from vizd.eventlog.marks import PublisherMark
from vizd.state.coverage import Coverage
from vizd.state.timeline.fold import Timeline


class ClusterTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.windows = Windows()
        self.coverage = Coverage()
        self.cluster = Cluster(
            self.coverage,
            Timeline(self.coverage),
            election_ms=3_000,
            forget_after_ms=Thresholds().forget_after_ms,
            replication_factor=None,
        )

    def fold(self, at_ms: int, marks: tuple[PublisherMark, ...] = ()) -> None:
        """Fold a window without events."""
        window = self.windows.make(at_ms, marks=marks)
        self.coverage.fold(window)
        self.cluster.fold(window)

    def test_an_event_has_the_fields_of_its_type_and_its_kind(self) -> None:
        for name, values in (
            ("Raft.LeaderElected", {"shard": 7, "term": 2**64 - 1, "node": 3}),
            ("Swim.Suspect", {"node": 3}),
            ("Compaction.Progress", {"node": 3, "level": 2, "pct": 50}),
        ):
            window = self.windows.make(1_000, [window_event(name, 9, **values)])
            event = read_event(window, 0, None, is_replaced=False)
            self.assertEqual((event.kind, event.node, event.data), (name.split(".")[1], 9, values), event_json(name))

    def test_the_time_of_the_log_never_decreases(self) -> None:
        # A window lasts 50 ms. The second one starts after the clock was set back.
        for at_ms, now_ms in ((10_000, 10_050), (5_000, 10_051), (20_000, 20_050)):
            self.fold(at_ms)
            self.assertEqual(self.cluster.time.now_ms, now_ms)

    def test_texts_use_the_name_of_a_node_if_it_has_one(self) -> None:
        self.fold(1_000, marks=(mark(1, connected=True, name="north"),))
        self.assertEqual([self.cluster.node_text(node) for node in (1, 2)], ["north", "node 2"])
        self.assertEqual(
            self.cluster.subject_with_name({"node": 1, "shard": 7}), {"node": 1, "name": "north", "shard": 7}
        )
        self.assertEqual([node in self.cluster.members for node in (1, 2)], [True, False])

    def test_events_are_complete_if_no_node_has_lost_any_since_the_given_time(self) -> None:
        self.fold(1_000, marks=(mark(1, connected=True), mark(2, connected=True)))
        self.fold(2_000, marks=(mark(2, lost=1),))
        self.fold(9_000)
        self.assertTrue(self.cluster.has_all_events((1,), 0))
        self.assertFalse(self.cluster.has_all_events((1, 2), 0))
        # Node 2 has lost its event before this time, and node 77 is not known at all.
        self.assertTrue(self.cluster.has_all_events((1, 2, 77), 3_000))

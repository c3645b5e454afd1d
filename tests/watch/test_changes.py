"""The events that follow from the answers of a node."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.watch.views import view_of
from vizd.events.proto_kinds import kind_of
from vizd.watch.answers import Health, ShardSample, View
from vizd.watch.changes import Changes
from vizd.wire.vizd_pb2 import VizEvent


def _kinds(events: list[VizEvent]) -> list[str]:
    return [kind_of(each).name for each in events]


class ChangesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.changes = Changes(1)

    def kinds_after(self, view: View, *refusing: str) -> list[str]:
        return _kinds(self.changes.view_events(view, refusing))

    def test_only_changes_of_swim_are_reported(self) -> None:
        self.assertEqual(self.kinds_after(view_of(a="failed", b="follower")), ["Peer", "Peer", "Follows"])
        self.assertEqual(self.kinds_after(view_of(a="failed", b="follower")), [])
        self.assertEqual(self.kinds_after(view_of(a="follower", b="suspect")), ["Alive", "Suspect"])
        self.assertEqual(self.kinds_after(view_of(b="failed")), ["Confirm", "Leave"])

    def test_a_peer_that_fails_between_two_views_is_suspected_first(self) -> None:
        self.kinds_after(view_of(a="follower"))
        self.assertEqual(self.kinds_after(view_of(a="failed")), ["Suspect", "Confirm"])

    def test_an_unchanged_state_counts_once_while_the_node_refuses_connections(self) -> None:
        self.kinds_after(view_of(a="failed", b="follower"))
        found = [self.kinds_after(view_of(a="failed", b="follower"), *each) for each in ("ab", "ab", "", "a")]
        self.assertEqual(found, [["Confirm"], [], [], ["Confirm"]])

    def test_an_election_is_reported_only_with_a_term_that_the_node_has_shown(self) -> None:
        def health(term: int) -> list[VizEvent]:
            return self.changes.health_events(Health("db-1", [ShardSample(0, True, term, 0)]))

        self.kinds_after(view_of(shards={0: False, 50: False}))
        self.assertEqual(_kinds(health(4)), ["Position"])
        self.assertEqual(self.kinds_after(view_of(shards={0: True, 50: True})), ["Leads", "Leads"])
        self.assertEqual([each.raft.term for each in (*health(4), *health(4))], [4])
        self.assertEqual(self.kinds_after(view_of(shards={0: False, 50: False})), ["StepDown", "Follows", "Follows"])

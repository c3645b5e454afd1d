"""Which member an operator names, and what the mark of a removal does to the readers of the log."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.actions.errors import ActionError, Reason
from vizd.actions.members import ClusterMember, find_member
from vizd.eventlog.marks import FORGOTTEN, PublisherId, PublisherMark
from vizd.eventlog.redis.ownership import Claim, Claims, NodeOwners
from vizd.eventlog.window import Window, WindowDraft
from vizd.folds import Folds, Settings

MEMBERS = [
    ClusterMember(PublisherId(node, name, 1), label, is_talking=node == 1)
    for node, name, label in (
        (1, "db", "db#1"),
        (5, "db", "db#5"),
        (68611064, "node2", "node 2"),
        (7, "node5", "node 5"),
        (9, "", "node 9"),
    )
]
NODE = PublisherId(2, "two", 7)
FORGET = PublisherMark(NODE, 1, 0, connected=False, end=FORGOTTEN)


def window(seq: int, *marks: PublisherMark) -> Window:
    return Window(seq, seq * 1_000, "another", WindowDraft(seq * 1_000, 50, [], [], marks), 0)


class FindMemberTests(SynchronousTestCase):
    def test_a_member_is_found_by_number_name_or_label(self) -> None:
        for text in ("68611064", "node2", "node 2", "Node 2", "2"):
            self.assertEqual(find_member(MEMBERS, text).publisher.node, 68611064, text)

    def test_a_number_outranks_the_end_of_a_label(self) -> None:
        self.assertEqual(find_member(MEMBERS, "5").publisher.node, 5)

    def test_a_refusal_names_the_members_that_may_be_meant(self) -> None:
        for text, reason, part in (
            ("db", Reason.INVALID, "db#1 (number 1), db#5 (number 5)"),
            ("x" * 10_000, Reason.NOT_FOUND, "not sending: db#5 (number 5), node 5 (number 7)"),
            ("", Reason.INVALID, "empty"),
        ):
            error = self.assertRaises(ActionError, find_member, MEMBERS, text)
            self.assertEqual(error.reason, reason)
            self.assertIn(part, error.text)
            self.assertLess(len(error.text), 300)


class MarkTests(SynchronousTestCase):
    def test_it_adds_no_node(self) -> None:
        folds = Folds(Settings(60_000))
        folds.fold(window(1, FORGET), None)
        found = (folds.coverage, folds.publishers, folds.projection.view().nodes, folds.cluster.statuses.nodes)
        self.assertEqual(list(map(list, found)), [[], [], [], []])

    def test_it_does_not_affect_a_node_that_has_connected_before_it_was_stored(self) -> None:
        folds, owners, claims = Folds(Settings(60_000)), NodeOwners(0.0), Claims("this")
        claims.add_claim(2, Claim(1, 1))
        windows = window(1, PublisherMark(NODE, 1, 0, connected=True)), window(2, FORGET)
        for each in windows:
            folds.fold(each, None)
            owners.fold(each, 0.0)
            claims.process_window(each)
        self.assertEqual(folds.cluster.statuses.nodes[2].verdict, "up")
        self.assertTrue(folds.projection.view().nodes[2].connected)
        self.assertEqual([stored.connected for _, stored in folds.publishers], [True])
        self.assertIn(2, owners)
        self.assertIn(2, claims)


class NumberTests(SynchronousTestCase):
    def test_an_int_is_only_a_number(self) -> None:
        members = [ClusterMember(PublisherId(node, str(node + 1), 1), f"node {node + 1}", True) for node in range(3)]
        self.assertEqual([find_member(members, node) for node in range(3)], members)
        self.assertRaises(ActionError, find_member, members, 3)

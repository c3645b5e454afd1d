"""Which member ``ForgetNode`` selects, and what its mark does to the readers of the log."""

import asyncio

from twisted.trial.unittest import SynchronousTestCase

from tests.support.grpc.server import PATIENCE_S, ServerTests
from vizd.client.operator_requests import FORGET_METHOD
from vizd.eventlog.marks import FORGOTTEN, PublisherId, PublisherMark
from vizd.eventlog.redis.ownership import Claim, Claims, NodeOwners
from vizd.eventlog.window import Window, WindowDraft
from vizd.folds import Folds, Settings
from vizd.ingest import operator_marks
from vizd.ingest.errors import CallError
from vizd.ingest.forget import ForgetCalls
from vizd.ingest.inbox import Inbox
from vizd.ingest.members import ClusterMember, find_member
from vizd.ingest.operator_marks import OperatorMarks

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
        for text, code, part in (
            ("db", "INVALID_ARGUMENT", "db#1 (number 1), db#5 (number 5)"),
            ("x" * 10_000, "NOT_FOUND", "not sending: db#5 (number 5), node 5 (number 7)"),
            ("", "INVALID_ARGUMENT", "empty"),
        ):
            error = self.assertRaises(CallError, find_member, MEMBERS, text)
            self.assertEqual(error.code, code)
            self.assertIn(part, error.details)
            self.assertLess(len(error.details), 300)


class RequestTests(ServerTests):
    def test_an_invalid_request_and_an_unknown_node_are_refused(self) -> None:
        call = self.channel().unary_unary(FORGET_METHOD)
        for request, code in ((b"\xff", "INVALID_ARGUMENT"), (b"\x0a\x012", "NOT_FOUND")):
            self.assertEqual(call.future(request, PATIENCE_S).code().name, code)


class NotStoredTests(SynchronousTestCase):
    """Nothing reads the inbox."""

    def setUp(self) -> None:
        async def list_members() -> list[ClusterMember]:
            return MEMBERS

        self.inbox = Inbox()
        self.marks = OperatorMarks(self.inbox)
        self.calls = ForgetCalls(self.marks, list_members, lambda context, name: None)

    def refusal(self) -> str:
        error = self.assertRaises(CallError, asyncio.run, self.calls._forget("5", None))
        self.assertEqual(error.code, "UNAVAILABLE")
        return error.details

    def test_a_request_during_the_shutdown_has_no_effect(self) -> None:
        self.marks.is_draining = True
        self.assertIn("shutting down", self.refusal())
        self.assertEqual(self.inbox.event_count, 0)

    def test_a_late_request_may_take_effect_and_one_to_a_full_inbox_does_not(self) -> None:
        self.patch(operator_marks, "STORE_TIMEOUT_S", 0)
        self.patch(Inbox, "MAX_EVENTS", 1)
        self.assertIn("may still take effect", self.refusal())
        self.assertIn("try again later", self.refusal())
        self.assertEqual(self.inbox.event_count, 1)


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

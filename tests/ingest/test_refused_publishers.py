"""Tests of ``vizd.ingest.refused_publishers``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.ingest.refused_publishers import RefusedPublishers


def refused(node: int = 1, incarnation: int = 1) -> PublisherMark:
    return PublisherMark(PublisherId(node, "one", incarnation), 1, 0, refused=True)


class RefusedPublishersTests(SynchronousTestCase):
    """Refused publishers are marked in the log with a limited rate."""

    def setUp(self) -> None:
        self.refusals = RefusedPublishers()

    def test_a_process_that_tries_every_second_is_marked_twice_a_minute(self) -> None:
        marks = [self.refusals.select_marks(refused(incarnation=ms), ms) for ms in range(0, 60_000, 1_000)]
        self.assertEqual([number for number, each in enumerate(marks) if each], [0, 30])
        self.assertEqual(marks[30], [refused(incarnation=30_000)])

    def test_two_names_of_a_number_are_marked_and_no_more(self) -> None:
        marks = [PublisherMark(PublisherId(1, name, 1), 1, 0, refused=True) for name in "abac"]
        self.assertEqual([len(self.refusals.select_marks(mark, 0)) for mark in marks], [1, 1, 0, 0])

    def test_each_node_has_its_own_limit(self) -> None:
        self.assertEqual([len(self.refusals.select_marks(refused(node), 0)) for node in (1, 2, 1, 2)], [1, 1, 0, 0])

    def test_a_refusal_is_marked_after_the_clock_was_set_back(self) -> None:
        self.refusals.select_marks(refused(), 10**9)
        self.assertEqual(len(self.refusals.select_marks(refused(), 0)), 1)
        self.assertEqual(len(self.refusals.select_marks(refused(), 1_000)), 0)

    def test_the_number_of_remembered_nodes_is_limited(self) -> None:
        self.patch(RefusedPublishers, "MAX_NODES", 3)
        for node in range(10):
            self.refusals.select_marks(refused(node), 0)
        self.assertEqual([len(self.refusals.select_marks(refused(node), 1)) for node in (7, 8, 9, 0)], [0, 0, 0, 1])

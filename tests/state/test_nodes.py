"""Tests of ``vizd.state.nodes``."""

from twisted.trial.unittest import TestCase

from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.state.nodes import Node, Nodes

NOW_MS = 1_000


def mark(node: int = 1, incarnation: int = 1, connected: bool | None = None, name: str = "one") -> PublisherMark:
    """Return a mark without events."""
    return PublisherMark(PublisherId(node, name, incarnation), 1, 0, connected=connected)


class MarksOfNodes(TestCase):
    def after(self, *marks: PublisherMark) -> Node | None:
        nodes = Nodes()
        for next_mark in marks:
            nodes.fold_mark(next_mark, NOW_MS)
        return nodes.snapshot().get(1)

    def test_a_node_is_connected_while_its_stream_is_open(self) -> None:
        self.assertEqual(self.after(mark(connected=True)), Node("one", 1, True))
        self.assertEqual(self.after(mark(connected=True), mark(connected=False)), Node("one", 1, False, away_ms=NOW_MS))

    def test_a_node_that_sends_a_message_is_connected(self) -> None:
        self.assertEqual(self.after(mark()), Node("one", 1, True))
        self.assertEqual(self.after(mark(connected=False), mark()), Node("one", 1, True))

    def test_a_new_process_replaces_the_old_one_when_it_connects(self) -> None:
        self.assertEqual(self.after(mark(), mark(incarnation=2, connected=True)), Node("one", 2, True))
        self.assertEqual(self.after(mark(), mark(incarnation=2, connected=True, name="other")), Node("other", 2, True))

    def test_late_marks_of_the_old_process_do_not_change_the_new_one(self) -> None:
        late = mark(connected=False), mark(), mark(connected=False)
        self.assertEqual(self.after(mark(), mark(incarnation=2, connected=True), *late), Node("one", 2, True))

    def test_a_refused_publisher_does_not_change_the_node(self) -> None:
        refused = PublisherMark(PublisherId(1, "other", 1), 1, 0, refused=True)
        self.assertIsNone(self.after(refused))
        self.assertEqual(self.after(mark(connected=False), refused), Node("one", 1, False, away_ms=NOW_MS))

    def test_a_snapshot_does_not_change(self) -> None:
        nodes = Nodes()
        nodes.fold_mark(mark(), NOW_MS)
        shown = nodes.snapshot()
        nodes.fold_mark(mark(connected=False), NOW_MS)
        nodes.fold_mark(mark(node=2), NOW_MS)
        self.assertEqual(dict(shown), {1: Node("one", 1, True)})
        self.assertEqual(list(nodes.snapshot()), [1, 2])

    def test_trimming_deletes_nodes_that_disconnected_earlier(self) -> None:
        nodes = Nodes()
        for node in (1, 2, 3):
            nodes.fold_mark(mark(node), 10)
        nodes.fold_mark(mark(1, connected=False), 20)
        nodes.fold_mark(mark(2, connected=False), 30)
        nodes.trim(30)
        self.assertEqual(set(nodes.snapshot()), {2, 3})

    def test_beyond_the_limit_the_node_that_disconnected_first_is_deleted(self) -> None:
        class Few(Nodes):
            MAX_KNOWN = 3

        nodes = Few()
        for node in (1, 2, 3):
            nodes.fold_mark(mark(node), NOW_MS)
        for node in (3, 2):
            nodes.fold_mark(mark(node, connected=False), NOW_MS)
        nodes.fold_mark(mark(4), NOW_MS)
        self.assertEqual(set(nodes.snapshot()), {1, 2, 4})
        self.assertEqual((nodes.get(3), nodes.get(4)), (None, Node("one", 1, True)))
        nodes.fold_mark(mark(5), NOW_MS)
        nodes.fold_mark(mark(6), NOW_MS)
        self.assertEqual(set(nodes.snapshot()), {4, 5, 6})

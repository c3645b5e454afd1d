"""Tests of ``vizd.insight.processes``."""

from twisted.trial.unittest import SynchronousTestCase
from vizd.insight.processes import Processes

from tests.state.windows import mark
from vizd.log.window import Publisher, PublisherMark
from vizd.state.nodes import DISCONNECTED, RECONNECTED, RESTARTED, Node


class ProcessesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.processes = Processes()

    def follow(self, *marks: PublisherMark) -> list[str | None]:
        return [self.processes.fold_mark(each) for each in marks]

    def test_it_returns_what_a_mark_has_changed(self) -> None:
        self.assertEqual(
            self.follow(
                mark(1, connected=True), mark(1), mark(1, connected=False), mark(1, connected=False), mark(1),
                mark(1, 2, connected=True), mark(1, 2, connected=True),
            ),
            [RECONNECTED, None, DISCONNECTED, None, RECONNECTED, RESTARTED, None],
        )  # fmt: skip

    def test_late_marks_of_a_replaced_process_change_nothing(self) -> None:
        self.follow(mark(1), mark(1, 2, connected=True))
        self.assertEqual(self.follow(mark(1), mark(1, connected=False)), [None, None])
        self.assertEqual(self.processes.get(1), Node("node-1", 2, True))

    def test_a_refused_process_is_ignored(self) -> None:
        refused = PublisherMark(Publisher(1, "other", 9), 1, 0, refused=True)
        self.assertEqual(self.follow(refused), [None])
        self.assertNotIn(1, self.processes)

    def test_nodes_have_restarted_if_each_of_them_has_a_new_process(self) -> None:
        self.follow(mark(1), mark(2))
        self.assertFalse(self.processes.have_restarted({1: 1, 2: 1}))
        self.follow(mark(1, 2, connected=True))
        self.assertFalse(self.processes.have_restarted({1: 1, 2: 1}))
        self.follow(mark(2, 2, connected=True))
        self.assertTrue(self.processes.have_restarted({1: 1, 2: 1}))
        self.assertFalse(self.processes.have_restarted({1: None}))
        self.assertFalse(self.processes.have_restarted({3: None}))
        self.assertTrue(self.processes.have_restarted({3: 1}), "a forgotten node counts as restarted")

    def test_beyond_the_limit_disconnected_nodes_are_forgotten_first(self) -> None:
        self.patch(Processes, "MAX_KNOWN", 3)
        self.follow(mark(1), mark(2), mark(2, connected=False), mark(3), mark(4))
        self.assertEqual([node in self.processes for node in (1, 2, 3, 4)], [True, False, True, True])
        self.follow(mark(5))
        self.assertEqual([node in self.processes for node in (1, 3, 4, 5)], [False, True, True, True])

"""Tests of the sides of a cluster that is cut."""

from itertools import permutations, product

from twisted.trial.unittest import SynchronousTestCase
from vizd.insight.incidents.reachability import components, find_sides

NODES = (1, 2, 3, 4, 5)


class FindSidesTests(SynchronousTestCase):
    def test_nodes_that_report_each_other_are_on_different_sides(self) -> None:
        reports = [*product((1, 4), (2, 3, 5)), *product((2, 3, 5), (1, 4))]
        self.assertEqual(find_sides(NODES, reports), ((1, 4), (2, 3, 5)))

    def test_some_reports_are_enough(self) -> None:
        self.assertEqual(find_sides(NODES, [(1, 3), (1, 4), (1, 5), (3, 2), (3, 1)]), ((1, 2), (3, 4, 5)))

    def test_several_sides(self) -> None:
        sides = ((1, 2), (3, 5), (4,))
        reports = [pair for one, other in permutations(sides, 2) for pair in product(one, other)]
        self.assertEqual(find_sides(NODES, reports), sides)

    def test_a_node_that_does_not_answer_is_no_side(self) -> None:
        self.assertEqual(find_sides(NODES, [(1, 2), (3, 2), (4, 2), (5, 2)]), ())
        self.assertEqual(find_sides(NODES, [(1, 2), (3, 2), (4, 2), (5, 2), (2, 1)]), ((1, 3, 4, 5), (2,)))

    def test_no_sides_if_a_node_reaches_all_others_or_the_reports_contradict_each_other(self) -> None:
        self.assertEqual(find_sides(NODES, [(1, 2), (2, 1)]), ())
        self.assertEqual(find_sides((1, 2, 3, 4), [(1, 2), (2, 3), (3, 1), (4, 1)]), ())
        self.assertEqual(find_sides((), []), ())

    def test_nodes_are_connected_through_others(self) -> None:
        self.assertEqual(components([(3, 1), (3, 7), (9, 8)]), {1: 1, 3: 1, 7: 1, 8: 8, 9: 8})

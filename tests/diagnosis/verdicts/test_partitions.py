"""Tests of ``vizd.diagnosis.verdicts.nodes.partitions``: the sides of a partition.

A pair such as ``(1, 3)`` is a report: node 1 can't reach node 3.
"""

from collections.abc import Iterable
from itertools import permutations, product

from twisted.trial.unittest import SynchronousTestCase

from vizd.diagnosis.verdicts.nodes.partitions import find_isolated, find_sides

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


def isolated(links: Iterable[tuple[int, int]], node_count: int) -> set[int]:
    """Return the isolated nodes, given pairs of a reporter and the node that it can't reach."""
    reporters: dict[int, set[int]] = {node: set() for node in range(1, node_count + 1)}
    for reporter, node in links:
        reporters[node].add(reporter)
    return find_isolated(reporters)


class FindIsolatedTests(SynchronousTestCase):
    def test_the_smaller_side_is_isolated_whoever_reports(self) -> None:
        for links in (product((1, 4), (2, 3, 5)), product((2, 3, 5), (1, 4))):
            self.assertEqual(isolated(links, 5), {1, 4})

    def test_of_one_broken_link_the_reported_node_is_isolated(self) -> None:
        self.assertEqual([isolated([(1, 2)], 3), isolated([(2, 1)], 3)], [{2}, {1}])

    def test_without_a_majority_all_reported_nodes_are_isolated(self) -> None:
        self.assertEqual(isolated([*product((1, 2), (3, 4)), *product((3, 4), (1, 2))], 4), {1, 2, 3, 4})

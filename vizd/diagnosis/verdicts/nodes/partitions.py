"""Finds the sides of a partition, given the pairs of nodes that can't reach each other."""

from collections.abc import Collection, Iterable, Mapping, Set

__all__ = ["Link", "Sides", "find_isolated", "find_sides"]

Link = tuple[int, int]
"""A broken link: the reporter, and the node that it can't reach."""
Sides = tuple[tuple[int, ...], ...]
"""The sides of a partition, each with its nodes in ascending order. The side with the lowest node is the first."""


def find_isolated(reporters: Mapping[int, Set[int]]) -> set[int]:
    """Return the smaller side of a partition: a small set of nodes without which no link is broken.

    If the remaining nodes are no majority, there is no larger side, and every reported node is in the result.

    :param reporters: for each node, those of the others that can't reach it.
    """
    unreachable = {node: set(others) for node, others in reporters.items()}
    for node, others in reporters.items():
        for reporter in others:
            unreachable[reporter].add(node)

    # Take out the node with the most broken links, until no link is broken. In a tie, ``max`` takes the first, which is
    # the most reported node.
    most_reported = sorted(unreachable, key=lambda node: (len(reporters[node]), node), reverse=True)
    link_counts = {node: len(unreachable[node]) for node in most_reported}
    isolated: set[int] = set()
    while any(link_counts.values()):
        worst = max(link_counts, key=link_counts.__getitem__)
        del link_counts[worst]
        isolated.add(worst)
        for other in unreachable[worst] - isolated:
            link_counts[other] -= 1

    is_rest_a_majority = 2 * len(isolated) < len(reporters)
    if not is_rest_a_majority:
        isolated.update(node for node, others in reporters.items() if others)
    return isolated


def find_sides(nodes: Collection[int], links: Iterable[Link]) -> Sides:
    """Return the sides into which the nodes are divided; empty if they are not, or if it is not clear how.

    Nodes on different sides can't reach each other. Each node must have reported, or be reported by, a node of another
    side, and each side must have reported another one. Otherwise only some nodes do not answer.

    :param nodes: the nodes that run.
    """
    unreachable: dict[int, set[int]] = {node: set() for node in sorted(nodes)}
    reporters = set()
    for reporter, node in links:
        if reporter in unreachable and node in unreachable:
            unreachable[reporter].add(node)
            unreachable[node].add(reporter)
            reporters.add(reporter)
    if len(reporters) < 2 or not all(unreachable.values()):
        return ()
    sides = _two_sides(unreachable) or _several_sides(unreachable)
    if any(reporters.isdisjoint(side) for side in sides):
        return ()
    return sides


def _two_sides(unreachable: dict[int, set[int]]) -> Sides:
    """Return the two sides if all reports are between two groups, even if some pairs have no report; else empty.

    :param unreachable: for each node, the nodes to which its link is broken.
    """
    # Put the first node on side 0, those that it can't reach on side 1, those that these can't reach on side 0, etc.
    first = next(iter(unreachable))
    side_of = {first: 0}
    to_visit = [first]
    while to_visit:
        node = to_visit.pop()
        for other in unreachable[node]:
            if other not in side_of:
                side_of[other] = 1 - side_of[node]
                to_visit.append(other)
            elif side_of[other] == side_of[node]:
                return ()
    # A node to which no chain of reports leads could be on either side.
    if len(side_of) < len(unreachable):
        return ()
    first_side = tuple(node for node in unreachable if side_of[node] == 0)
    second_side = tuple(node for node in unreachable if side_of[node] == 1)
    return first_side, second_side


def _several_sides(unreachable: dict[int, set[int]]) -> Sides:
    """Return the sides if each node has a broken link to all nodes of all other sides; else empty.

    :param unreachable: for each node, the nodes to which its link is broken.
    """
    # The nodes of one side have broken links to the same nodes.
    sides: dict[frozenset[int], list[int]] = {}
    for node, others in unreachable.items():
        sides.setdefault(frozenset(others), []).append(node)
    # Each side must have broken links to all nodes that are not on it.
    is_complete = all(len(others) + len(side) == len(unreachable) for others, side in sides.items())
    if not is_complete:
        return ()
    return tuple(tuple(side) for side in sides.values())

"""Tells a node of another cluster from a new member, for example when an IP address is given to another machine.

A cluster of NoriKV has no id. But each node lists the nodes that it knows, and two lists of one cluster overlap.
"""

from collections.abc import Sequence, Set

from vizd.watch.answers import View

__all__ = ["is_foreign"]


def is_foreign(view: View, former_name: str | None, others: Sequence[Set[str]]) -> bool:
    """Return whether a node that is new at an address belongs to another cluster than the other watched nodes.

    :param view: the view of the new node.
    :param former_name: the name of the node that had the address before; ``None`` if none is known.
    :param others: for each other watched address, the names in its newest view.
    """
    # A node that is alone and leads nothing has just started, and may still join.
    if not view.peers and not any(view.shards.values()):
        return False
    own_names = view.names
    related = [names for names in others if not own_names.isdisjoint(names)]
    unrelated = [names for names in others if own_names.isdisjoint(names)]
    # If the other nodes all have nothing in common with the new one, and still list its predecessor, then theirs is the
    # watched cluster.
    if not related and any(former_name in names for names in unrelated):
        return True
    # Otherwise the watched cluster is the one with the most watched addresses. In a tie, no node counts as foreign.
    own_size = 1 + len(related)  # The new node counts, too.
    return any(_count_overlapping(names, unrelated) > own_size for names in unrelated)


def _count_overlapping(names: Set[str], others: Sequence[Set[str]]) -> int:
    """Return how many of ``others`` have a name in common with ``names``, and so belong to the same cluster."""
    return len([other for other in others if not names.isdisjoint(other)])

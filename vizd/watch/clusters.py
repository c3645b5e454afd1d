"""Tells a node of another cluster from a new member. A cluster of NoriKV has no id, only its lists of nodes."""

from collections.abc import Sequence, Set

from vizd.watch.answers import View

__all__ = ["is_foreign"]


def is_foreign(view: View, former_name: str | None, others: Sequence[Set[str]]) -> bool:
    """Return whether a node that is new at an address belongs to another cluster than the other watched nodes.

    :param former_name: that of the node that had the address before; ``None`` if none is known.
    :param others: for each other watched address, the names in its newest view.
    """
    if not view.peers and not any(view.shards.values()):
        return False  # It has just started, and may still join.
    names = view.names
    related = [each for each in others if not names.isdisjoint(each)]
    unrelated = [each for each in others if names.isdisjoint(each)]
    if not related and any(former_name in each for each in unrelated):
        return True
    # Without an earlier node, the cluster with the most addresses is the one that is meant.
    largest = max((sum(not one.isdisjoint(other) for other in unrelated) for one in unrelated), default=0)
    return largest > 1 + len(related)

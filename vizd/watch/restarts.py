"""Notices that a watched node has restarted. It has no clock and no socket.

A node does not tell which process it is. Its views only have an *epoch*: a counter that starts at 0, and rises each
second and at each change of Swim.
"""

from vizd.watch.answers import View

__all__ = ["Process"]

_EPOCHS_PER_JOIN = 3
"""The epoch rises by up to this number for each node that joins."""


class Process:
    """One process of a node, as far as its views show that it is the same.

    :ivar view: its newest view.
    :ivar has_refused: whether its port has refused a connection since that view. The code that asks the port sets it.
    """

    def __init__(self, view: View, now_ms: int) -> None:
        """:param now_ms: when the view arrived, by a monotonic clock."""
        self.view = view
        self.has_refused = False
        self._viewed_at_ms = now_ms

    def is_source_of(self, view: View, now_ms: int) -> bool:
        """Return whether the next view, which has arrived at ``now_ms``, is from this process."""
        if view.name != self.view.name:
            return False
        # A sign alone is not enough: two updates of the view can overtake each other, and a firewall can refuse
        # connections to a process that runs.
        elapsed_ms = now_ms - self._viewed_at_ms
        has_restarted = self._has_sign_of_restart(view) and _may_have_started_within(view, elapsed_ms)
        return not has_restarted

    def update(self, view: View, now_ms: int) -> None:
        """Store the next view of this process, which has arrived at ``now_ms``."""
        self.view = view
        self.has_refused = False
        self._viewed_at_ms = now_ms

    def _has_sign_of_restart(self, view: View) -> bool:
        # A process never closes a shard.
        lacks_shard = not self.view.shards.keys() <= view.shards.keys()
        return self.has_refused or view.epoch < self.view.epoch or lacks_shard


def _may_have_started_within(view: View, duration_ms: int) -> bool:
    """Return whether the epoch of a view is so low that its process may be no older than ``duration_ms``."""
    node_count = 1 + len(view.peers)
    elapsed_seconds = duration_ms // 1_000
    highest_epoch = elapsed_seconds + _EPOCHS_PER_JOIN * node_count
    return view.epoch <= highest_epoch

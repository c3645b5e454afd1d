"""Decides when the peers in a node's view are published as members of the cluster.

The daemon warns about a member that sends no data. So while the watch starts, and nodes still wait for their streams,
no peer is listed. Afterwards each of these peers is listed once, and not by every node: at 100 nodes, that would be
a burst of 9,900 events.
"""

from collections.abc import Collection, Iterable

__all__ = ["PeerListing"]

_PATIENCE_S = 5.0
"""If no address has made progress for this time, the others are not waited for. Their nodes may be unreachable."""


class PeerListing:
    """The peers that wait to be listed. All addresses of a watcher share it. Times are those of a monotonic clock.

    :ivar is_held: no peer is listed at present.
    """

    def __init__(self) -> None:
        self.is_held = False
        self._wait_until_s = 0.0
        self._held_names: set[str] = set()

    def note_progress(self, now_s: float) -> None:
        """Note that the first question to an address is complete."""
        self._wait_until_s = now_s + _PATIENCE_S

    def update(self, are_starting: Iterable[bool], now_s: float) -> None:
        """Set ``is_held``.

        :param are_starting: for each address, whether its node may be about to get a stream.
        """
        self.is_held = now_s < self._wait_until_s and any(are_starting)

    def take_due(self, peers: Collection[str], new_peers: set[str]) -> set[str]:
        """Return the peers of a view that its stream has to list now.

        :param new_peers: those that the previous view of this stream did not have.
        """
        if self.is_held:
            self._held_names |= new_peers
            return set()
        released = self._held_names.intersection(peers)
        self._held_names -= released
        return new_peers | released

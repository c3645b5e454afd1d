"""What watchers and the daemon agree on: the incarnations of a watcher's streams, and the causes of its trouble.

A *watcher* asks nodes that do not publish, and turns their answers into events. It has a stream of its own for each
address, which is no member of the cluster. It also opens a *stand-in* for the node: a stream with the node's name and
number. An *incarnation* is the 64-bit number by which a stream says which run of a process it belongs to.

The upper 40 bits of the incarnation tell these two kinds of streams from those of nodes. Logs and incident files store
the incarnation anyway, so they need no further field. The random incarnation of a node has one of the two prefixes with
a probability of 2 ** -39.
"""

__all__ = ["FREE_BITS", "REFUSED", "STAND_IN", "UNANSWERED", "WATCHER", "is_stand_in", "is_watcher"]

FREE_BITS = 24
"""The number of lower bits of an incarnation, which the watcher chooses."""
_PREFIX_MASK = -1 << FREE_BITS
"""All bits above the free ones."""
WATCHER = int.from_bytes(b"WATCH") << FREE_BITS
"""The prefix of a watcher's own stream."""
STAND_IN = int.from_bytes(b"STAND") << FREE_BITS
"""The prefix of a stand-in."""

REFUSED = "refused"
"""The ``cause`` of a ``Watch.Trouble``: no process listens on the gRPC port."""
UNANSWERED = "unanswered"
"""The ``cause`` of a ``Watch.Trouble``: the gRPC port can't be reached, or does not answer in time."""


def is_watcher(incarnation: int | None) -> bool:
    """Return whether this is the incarnation of a watcher's own stream."""
    return incarnation is not None and (incarnation & _PREFIX_MASK) == WATCHER


def is_stand_in(incarnation: int | None) -> bool:
    """Return whether this is the incarnation of a stream that a watcher has opened for a node."""
    return incarnation is not None and (incarnation & _PREFIX_MASK) == STAND_IN

"""Roll calls, by which a daemon finds out which nodes send something from now on.

The log has no heartbeats, and the nodes can be connected to other daemons. So one daemon puts a ``RollCall`` into a
window, and each daemon that reads it answers in later windows. No fold reads these, and no block or file keeps them.
Redis carries them among the requests of operators, where earlier releases skip them.
"""

import msgspec

__all__ = ["Heard", "RollCall"]


class RollCall(msgspec.Struct, frozen=True, tag_field="kind", tag="roll-call"):
    """Asks all daemons of the log. :ivar id: random."""

    id: str


class Heard(msgspec.Struct, frozen=True, tag_field="kind", tag="heard"):
    """The nodes that have sent something to one daemon since it read the ``RollCall`` with this id."""

    id: str
    nodes: tuple[int, ...]

"""How the process of a simulated node publishes.

Scenarios change an ``Uplink`` in simulated time, and ``vizd.sim.process`` applies it to the real stream.
"""

from dataclasses import dataclass

__all__ = ["Uplink"]


@dataclass(slots=True)
class Uplink:
    """The settings of one node.

    :ivar is_paused: nothing reaches the daemon, not even heartbeats, though the stream stays open.
    :ivar is_frozen: the process is stopped, as by SIGSTOP. For the daemon that is the same as a pause.
    :ivar has_duplicate: a second process tries to publish under its identity while the first one is still running.
    :ivar max_buffered_events: the size of the publisher's buffer; ``None`` for the default. It is read when a process
        starts.
    """

    is_paused: bool = False
    is_frozen: bool = False
    has_duplicate: bool = False
    max_buffered_events: int | None = None

    @property
    def is_silent(self) -> bool:
        """Whether the process sends nothing."""
        return self.is_paused or self.is_frozen

"""The incarnations by which the daemon recognises simulated nodes: those of the simulator, and those of a replay.

As for watchers, the upper 40 bits of the incarnation are a fixed prefix, so the log needs no further field.
"""

from vizd.events.watchers import FREE_BITS

__all__ = ["SIMULATION_END", "gives_way", "is_simulated", "simulated_incarnation"]

_GIVES_WAY = int.from_bytes(b"SIMUL")
"""The prefix of a simulated node that never takes the place of a real one."""
_FORCED = int.from_bytes(b"FORCE")
"""The prefix of a simulated node that replaces a real one, as the next process of that node would."""
SIMULATION_END = int.from_bytes(b"SIMUEND.")
"""The incarnation in the marks with which a daemon forgets a simulation. It has neither prefix."""


def simulated_incarnation(random_bits: int, *, is_forced: bool) -> int:
    """Return an incarnation for a new process of a simulated node.

    :param random_bits: a random number of ``FREE_BITS`` bits.
    :param is_forced: the process may replace a real node.
    """
    prefix = _FORCED if is_forced else _GIVES_WAY
    return prefix << FREE_BITS | random_bits


def is_simulated(incarnation: int | None) -> bool:
    """Return whether this is the incarnation of a simulated node."""
    return incarnation is not None and incarnation >> FREE_BITS in (_GIVES_WAY, _FORCED)


def gives_way(incarnation: int) -> bool:
    """Return whether this is the incarnation of a simulated node that may not replace a real one."""
    return incarnation >> FREE_BITS == _GIVES_WAY

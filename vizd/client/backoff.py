"""The delays between the connection attempts of a client."""

from random import Random

__all__ = ["Backoff"]


class Backoff:
    """Exponential delays with jitter, so that many nodes do not reconnect at the same moment.

    A delay is between half and all of a bound. The bound doubles with each attempt.
    """

    def __init__(self, first_s: float, longest_s: float, rng: Random) -> None:
        """
        :param first_s: the first bound, in seconds.
        :param longest_s: the maximum of the bound, in seconds.
        :param rng: the source of the jitter.
        :raises ValueError: unless 0 < first_s <= longest_s.
        """
        if not 0 < first_s <= longest_s:
            raise ValueError(f"backoff from {first_s} s to {longest_s} s: 0 < first <= longest is needed")
        self._first_s = first_s
        self._longest_s = longest_s
        self._rng = rng
        self._bound_s = first_s

    def reset(self) -> None:
        """Start again with the first bound, after a success."""
        self._bound_s = self._first_s

    def slow_down(self) -> None:
        """Use the longest bound until ``reset``, after a failure that a quick retry cannot mend."""
        self._bound_s = self._longest_s

    def next_s(self) -> float:
        """Return the next delay, in seconds, and double the bound for the one after it."""
        bound_s = self._bound_s
        self._bound_s = min(self._longest_s, bound_s * 2)
        return bound_s * self._rng.uniform(0.5, 1)

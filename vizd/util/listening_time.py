"""A clock that runs only while this process can receive messages, to decide whether its peers are silent."""

__all__ = ["ListeningTime"]


class ListeningTime:
    """Counts the seconds in which this process was able to receive messages.

    A process that was paused has received nothing in the meantime, and its peers may have been paused with it.
    Therefore at most ``max_step_s`` counts between two calls of ``count_until``.

    :ivar seconds: the total at the last call.
    :ivar counted_until_s: the time of the last call.
    """

    def __init__(self, now_s: float, max_step_s: float) -> None:
        """
        :param now_s: the current time, by a clock that does not jump.
        :param max_step_s: a little more than the usual time between two calls of ``count_until``.
        """
        self.counted_until_s = now_s
        self._max_step_s = max_step_s
        self.seconds = 0.0

    def count_until(self, now_s: float) -> None:
        """Count the time since the last call. Call it only when no received message is still waiting to be read."""
        elapsed_s = max(0.0, now_s - self.counted_until_s)
        self.seconds += min(elapsed_s, self._max_step_s)
        self.counted_until_s = now_s

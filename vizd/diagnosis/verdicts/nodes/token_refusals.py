"""How many streams the daemon has recently refused for their token.

This may explain why nodes send no data. But anyone can cause a refusal, so it changes only sentences and advice, and
never a verdict, a finding or a severity.
"""

import msgspec

from vizd.diagnosis.verdicts.phrases import inflected

__all__ = ["TokenRefusals"]

_EXPIRES_MS = 30_000
"""Refusals count until none has followed for this time. A refused node tries again within 5 s."""


class TokenRefusals(msgspec.Struct, array_like=True):
    """The current series of refusals. Keyframes store it.

    :ivar count: the attempts in the series. One node makes many.
    :ivar last_ms: the time of the last one.
    :ivar shown_count: ``count`` as of the last second, rounded down so that the sentences seldom change.
    """

    count: int = 0
    last_ms: int = 0
    shown_count: int = 0

    def add(self, count: int, now_ms: int) -> None:
        """Count the refusals of a mark."""
        self._end_old_series(now_ms)
        self.count += count
        self.last_ms = now_ms

    def process_second(self, now_ms: int) -> bool:
        """Update ``clause``, and return whether it has changed."""
        self._end_old_series(now_ms)
        previous_count = self.shown_count
        self.shown_count = _rounded_down(self.count)
        return self.shown_count != previous_count

    def _end_old_series(self, now_ms: int) -> None:
        if now_ms - self.last_ms > _EXPIRES_MS:
            self.count = 0

    @property
    def clause(self) -> str:
        """The refusals in words; empty if there are none."""
        if not self.shown_count:
            return ""
        attempts = inflected("connection [attempt|attempts] because of [its|their] token", self.shown_count)
        return f"the daemon has refused at least {self.shown_count:,} {attempts}"


def _rounded_down(count: int) -> int:
    """Return the highest of 0, 1, 2, 5, 10, 20, 50 and so on that is not above ``count``."""
    power: int = 10 ** (len(str(count)) - 1)
    return max(step * power for step in (0, 1, 2, 5) if step * power <= count)

"""Decides how long a log keeps its windows: until they are too old, or until the log is too large."""

from dataclasses import dataclass
from typing import Literal

__all__ = ["Retention"]


@dataclass(frozen=True, slots=True)
class Retention:
    """The limits of a log.

    :ivar max_age_ms: windows that ended longer than this before the end of the newest one are trimmed.
    :ivar max_bytes: the limit for ``ILog.memory_bytes``. The newest window stays even if it is larger.
    """

    max_age_ms: int
    max_bytes: int

    def reason_to_trim(self, end_ms: int, newest_end_ms: int, memory_bytes: int) -> Literal["age", "size"] | None:
        """Return why the oldest windows have to be trimmed; ``None``: the log keeps them.

        :param end_ms: when the last of these windows ended.
        :param newest_end_ms: when the newest window of the log ended.
        :param memory_bytes: the size of the log with these windows.
        """
        if end_ms < newest_end_ms - self.max_age_ms:
            return "age"
        return "size" if memory_bytes > self.max_bytes else None

"""Notices that another thread does not finish its work."""

__all__ = ["CHECK_INTERVAL_S", "HangDetector"]

CHECK_INTERVAL_S = 1.0
"""How often ``HangDetector.check`` has to be called."""


class HangDetector:
    """Counts the jobs of one thread, and the checks since the last of them ended.

    Checks are counted instead of seconds, so a process that was paused as a whole does not seem to hang. Each of the
    three methods may be called by another thread, but always by the same.
    """

    def __init__(self) -> None:
        self._begun_count = 0
        self._ended_count = 0
        self._seen_ended_count = 0
        self._was_busy = False
        self._failed_checks = 0

    @property
    def is_busy(self) -> bool:
        """Whether a job has not ended yet."""
        return self._begun_count > self._ended_count

    @property
    def hanging_s(self) -> float:
        """How long the checks have seen work, but no progress; 0 as soon as a job ends."""
        if self._ended_count != self._seen_ended_count:
            return 0
        return self._failed_checks * CHECK_INTERVAL_S

    def begin_job(self) -> None:
        """Note that the thread has got a job."""
        self._begun_count += 1

    def end_job(self) -> None:
        """Note that a job has ended."""
        self._ended_count += 1

    def check(self) -> None:
        """Look whether a job has ended since the last check, if there was one to do."""
        ended_count = self._ended_count
        if self._was_busy and ended_count == self._seen_ended_count:
            self._failed_checks += 1
        else:
            self._failed_checks = 0
        self._seen_ended_count = ended_count
        self._was_busy = self._begun_count > ended_count

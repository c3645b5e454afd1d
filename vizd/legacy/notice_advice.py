"""Reads the notices of releases up to 1.3.0, which stored the advice among the other lines of a message."""

from vizd.diagnosis.notify.notice import Notice

__all__ = ["separate_advice"]


def separate_advice(notice: Notice) -> None:
    """Move the advice from the ``lines`` of a notice to its ``advice``. A newer notice stays as it is."""
    for index, line in enumerate(notice.lines):
        if line.startswith("What to do: "):
            notice.advice = notice.lines[index:]
            notice.lines = notice.lines[:index]
            return

"""The limits of the durations and texts that operators give."""

from vizd.actions.errors import ActionError, Reason
from vizd.util.printable import find_control
from vizd.util.time_units import DAY_MS

__all__ = ["MAX_DURATION_MS", "MAX_TEXT_CHARACTERS", "MIN_DURATION_MS", "check_duration", "checked_text"]

MIN_DURATION_MS = 1_000
"""A quiet log has one window a second, so nothing shorter would end sooner."""
MAX_DURATION_MS = 7 * DAY_MS
"""Even a silence or an acknowledgement that somebody has forgotten has to end."""
MAX_TEXT_CHARACTERS = 200
"""A reason or a note is a part of one line on the page and in ``vizctl status``."""


def check_duration(duration_ms: int, subject: str) -> None:
    """Raise ``ActionError`` unless a duration is within the limits.

    :param subject: such as "a silence".
    """
    if not MIN_DURATION_MS <= duration_ms <= MAX_DURATION_MS:
        allowed = f"from {MIN_DURATION_MS // 1_000} s to {MAX_DURATION_MS // DAY_MS} days"
        raise ActionError(Reason.INVALID, f"the duration is {duration_ms:,} ms: {subject} lasts {allowed}")


def checked_text(text: str, name: str) -> str:
    """Return an operator's text without the white space around it.

    :param name: "reason" or "note".
    :raises ActionError: it is too long, or not one line of plain text.
    """
    if len(text) > MAX_TEXT_CHARACTERS:
        raise ActionError(Reason.INVALID, f"the {name} has {len(text):,} characters: use at most {MAX_TEXT_CHARACTERS}")
    control = find_control(text)
    if control:
        problem = f"the {name} contains the control character {control!a}: use one line of plain text"
        raise ActionError(Reason.INVALID, problem)
    return text.strip()

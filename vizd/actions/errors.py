"""The error of an action. Each port has its own status for each reason."""

from enum import Enum, auto

__all__ = ["ActionError", "Reason"]


class Reason(Enum):
    """Why an action has failed.

    :cvar CONFLICT: its subject is in another state than the action needs.
    :cvar UNAVAILABLE: the request was not stored, and never will be.
    :cvar UNCONFIRMED: it was not stored in time, but may still be.
    """

    INVALID = auto()
    NOT_FOUND = auto()
    CONFLICT = auto()
    TOO_MANY = auto()
    UNAVAILABLE = auto()
    UNCONFIRMED = auto()


class ActionError(Exception):
    """An action has failed.

    :ivar text: what is wrong and, if the operator can correct it, how.
    """

    def __init__(self, reason: Reason, text: str) -> None:
        super().__init__(text)
        self.reason = reason
        self.text = text

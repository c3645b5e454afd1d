"""Says which recipients of a URL get a message, and notes which have accepted it.

A recipient is an address, a channel or a key. Outside of an attempt, it is known only by a digest.
"""

import hashlib
from typing import NamedTuple

__all__ = ["EVERYONE", "Audience", "RecipientTracker"]

_DIGEST_DIGITS = 8
"""Enough to tell the recipients of a URL apart, and too few to reveal one."""


class Audience(NamedTuple):
    """The recipients with some digests or, with ``is_rest``, all others."""

    digests: frozenset[str]
    is_rest: bool


EVERYONE = Audience(frozenset(), is_rest=True)


class RecipientTracker:
    """Follows one attempt. A recipient is any object by which the sending code names it.

    :ivar accepted: the digests of the recipients that have got the message.
    :ivar has_sent_piece: all have got a piece of a message that was split.
    """

    def __init__(self, audience: Audience = EVERYONE, salt: str = "") -> None:
        """:param salt: a secret of the receiver, so that nobody can check a guessed address against a digest."""
        self.accepted: set[str] = set()
        self.has_sent_piece = False
        self._audience = audience
        self._salt = salt

    def includes(self, recipient: object) -> bool:
        """Return whether the message is for this recipient."""
        is_listed = self._digest(recipient) in self._audience.digests
        return is_listed != self._audience.is_rest

    def note_accepted(self, recipient: object) -> None:
        """Note that this recipient has got the message."""
        if self.includes(recipient):
            self.accepted.add(self._digest(recipient))

    def _digest(self, recipient: object) -> str:
        return hashlib.sha256(repr((self._salt, recipient)).encode()).hexdigest()[:_DIGEST_DIGITS]

"""Says which recipients of a URL get a message, and notes which have accepted it.

A recipient is an address, a channel or a key. Outside of an attempt, it is known only by a digest.
"""

import hashlib
from collections.abc import Iterable
from typing import NamedTuple

__all__ = ["EVERYONE", "NO_REFUSAL", "Audience", "RecipientTracker", "Refusal"]

_DIGEST_DIGITS = 8
"""Enough to tell the recipients of a URL apart, and too few to reveal one."""


class Audience(NamedTuple):
    """The recipients with some digests or, with ``is_rest``, all others."""

    digests: frozenset[str]
    is_rest: bool


EVERYONE = Audience(frozenset(), is_rest=True)


class Refusal(NamedTuple):
    """The mail addresses that a server has refused permanently, with a code of 5xx.

    :ivar is_only_failure: all other recipients of the message have accepted it.
    """

    digests: frozenset[str]
    is_only_failure: bool


NO_REFUSAL = Refusal(frozenset(), is_only_failure=False)


class RecipientTracker:
    """Follows one attempt. A recipient is any object by which the sending code names it.

    :ivar accepted: the digests of the recipients that have got the message.
    :ivar has_sent_piece: all have got a piece of a message that was split.
    """

    def __init__(self, audience: Audience = EVERYONE, salt: str = "") -> None:
        """:param salt: a secret of the receiver, so that nobody can check a guessed address against a digest."""
        self.accepted: set[str] = set()
        self.has_sent_piece = False
        self._refused: set[str] = set()
        self._expected: set[str] = set()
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

    def expect(self, recipients: Iterable[object]) -> None:
        """Take all recipients of the URL. An attempt can end before it has tried each."""
        self._expected = {self._digest(recipient) for recipient in recipients if self.includes(recipient)}

    def note_refused(self, recipient: object) -> None:
        """Note that the server has refused this recipient permanently."""
        self._refused.add(self._digest(recipient))

    def is_refused(self, recipient: object) -> bool:
        """Return whether ``note_refused`` has named this recipient."""
        return self._digest(recipient) in self._refused

    @property
    def refusal(self) -> Refusal:
        """The permanent refusals so far."""
        refused = frozenset(self._refused - self.accepted)
        if not refused:
            return NO_REFUSAL
        return Refusal(refused, is_only_failure=self._expected == self.accepted | refused)

    def _digest(self, recipient: object) -> str:
        return hashlib.sha256(repr((self._salt, recipient)).encode()).hexdigest()[:_DIGEST_DIGITS]

"""The result of one attempt to send a message. Unlike ``attempt``, which finds it out, this loads no HTTP library."""

from dataclasses import dataclass

from vizd.diagnosis.notify.audience import NO_REFUSAL, Refusal
from vizd.diagnosis.notify.pace import MAX_RETRY_AFTER_S

__all__ = ["HAND_OVER_FAILURES", "Attempt"]

HAND_OVER_FAILURES = 3
"""After so many failures in a row at one receiver, another daemon may take over: the fault can be on this host."""


@dataclass(slots=True)
class Attempt:
    """What has happened to one message.

    :ivar error: why it has failed; ``None`` if it has not.
    :ivar is_partly_sent: it has failed, but one of several recipients has accepted it, or a piece of it has arrived.
    :ivar retry_after_s: the pause that the server has asked for.
    :ivar is_unreachable: the server has not accepted the TCP connection in time.
    :ivar accepted: if it has failed, the digests of the recipients that have accepted it.
    :ivar refusal: the mail addresses that were refused permanently.
    """

    error: str | None = None
    is_partly_sent: bool = False
    retry_after_s: float = 0
    is_unreachable: bool = False
    accepted: frozenset[str] = frozenset()
    refusal: Refusal = NO_REFUSAL

    @property
    def has_arrived(self) -> bool:
        """Whether at least one recipient has accepted the message."""
        return self.error is None or self.is_partly_sent

    @property
    def pause_s(self) -> float:
        """The part of ``retry_after_s`` that the daemon keeps to."""
        return min(self.retry_after_s, MAX_RETRY_AFTER_S)

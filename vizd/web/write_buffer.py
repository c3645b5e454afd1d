"""Reports when a TCP transport has passed all written data to the kernel, which delivers it even if the process ends.

Twisted has no callback for this. But it asks a pull producer for more data whenever its write buffer has become empty.
"""

from collections.abc import Callable
from typing import Any

from twisted.internet.interfaces import IPullProducer
from zope.interface import implementer

__all__ = ["call_when_sent"]


def call_when_sent(transport: Any, callback: Callable[[], None]) -> None:
    """Call ``callback`` once, when the write buffer is empty; never if the connection is lost before.

    :param transport: a TCP transport without a producer.
    """
    producer = _EmptyProducer(transport, callback)
    transport.registerProducer(producer, streaming=False)
    producer.is_registered = True
    # Otherwise the transport would not look at a buffer that is empty already.
    transport.startWriting()


@implementer(IPullProducer)
class _EmptyProducer:
    """A producer that has no data, and reports the first request for some."""

    def __init__(self, transport: Any, callback: Callable[[], None]) -> None:
        self.is_registered = False
        self._transport = transport
        self._callback = callback

    def resumeProducing(self) -> None:
        # ``registerProducer`` also calls this, however full the buffer is.
        if self.is_registered:
            self._transport.unregisterProducer()
            self._callback()

    def stopProducing(self) -> None:
        """Do nothing: the protocol learns that the connection is lost."""

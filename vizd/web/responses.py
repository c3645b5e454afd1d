"""Long answers, which are written as fast as the client reads.

A long answer is made in slices: pieces of its body that are quick enough for one reactor iteration. ``PacedResponse``
says when the next one may be made. The functions after it make and write the slices of a JSON object.
"""

from collections.abc import Iterable, Iterator
from itertools import batched
from typing import Any

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IPushProducer
from twisted.web.server import Request
from zope.interface import implementer

from vizd.web.scheduling import ReadScheduler, Urgency
from vizd.web.tcp_progress import StallTimeout

__all__ = ["PacedResponse", "json_items", "last_fields", "with_fields", "write_slices"]


@implementer(IPushProducer)
class PacedResponse:
    """The body of one answer. Nothing is created while the socket is full, so memory does not grow with the answer."""

    def __init__(self, request: Request, read_scheduler: ReadScheduler, urgency: Urgency = Urgency.PAST) -> None:
        """Register as the producer of ``request``, so that Twisted reports when its socket is full."""
        self._urgency = urgency
        self._request = request
        self._read_scheduler = read_scheduler
        # While the socket is full: fires when it accepts data again.
        self._resumed: Deferred[None] | None = None
        self._stall_timeout = StallTimeout(request.channel.transport, read_scheduler.reactor)
        request.registerProducer(self, True)
        request.notifyFinish().addBoth(lambda _: self._stall_timeout.stop())

    def pauseProducing(self) -> None:
        """The socket is full."""
        if self._resumed is None:
            self._resumed = Deferred()
            self._stall_timeout.start()

    def resumeProducing(self) -> None:
        """The socket accepts data again."""
        self._stall_timeout.stop()
        resumed = self._resumed
        self._resumed = None
        if resumed is not None:
            resumed.callback(None)

    def stopProducing(self) -> None:
        """Do nothing: ``notifyFinish`` reports the end of the connection."""

    async def wait_for_socket(self) -> None:
        """Wait until the socket accepts data."""
        if self._resumed is not None:
            await self._resumed

    async def wait_until_ready(self) -> None:
        """Wait until the socket accepts data and the scheduler allows the next part."""
        await self.wait_for_socket()
        await self._read_scheduler.schedule_read(self._urgency)

    def write(self, data: bytes) -> None:
        """Write the next part; an empty one is ignored."""
        if data:
            self._request.write(data)

    def finish(self, data: bytes = b"") -> None:
        """Write the last part and end the answer."""
        self.write(data)
        self._request.unregisterProducer()
        self._request.finish()


async def write_slices(paced: PacedResponse, slices: Iterator[bytes]) -> None:
    """Write the whole body. Each slice is created in a turn of its own; an empty one only ends the turn."""
    await paced.wait_until_ready()
    for text in slices:
        paced.write(text)
        await paced.wait_until_ready()
    paced.finish()


def json_items(items: Iterable[Any], per_slice: int = 1) -> Iterator[bytes]:
    """Yield the items of a JSON array in slices, without the brackets.

    :param per_slice: the number of items in a slice. Choose it so that a slice takes less than 1 ms.
    """
    separator = b""
    for next_items in batched(items, per_slice, strict=False):
        encoded_array = msgspec.json.encode(next_items)
        yield separator + encoded_array.removeprefix(b"[").removesuffix(b"]")
        separator = b","


def last_fields(fields: dict[str, Any]) -> bytes:
    """Return the end of a JSON object that has fields already: a comma, these fields, and the closing brace."""
    return b"," + msgspec.json.encode(fields).removeprefix(b"{")


def with_fields(fields: dict[str, Any], slices: Iterator[bytes]) -> Iterator[bytes]:
    """Yield ``slices``, which are those of a JSON object that is not empty, with ``fields`` inserted at its start."""
    if fields:
        first_slice = next(text for text in slices if text)
        new_start = msgspec.json.encode(fields).removesuffix(b"}")
        yield new_start + b"," + first_slice.removeprefix(b"{")
    yield from slices

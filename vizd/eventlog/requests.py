"""The requests of operators, as a window stores them beside its events and marks.

A request changes nothing by itself. The folds apply it, on each daemon that shares the log and again after a restart.

The structs are a stored format: their tags and the names of their fields must stay, and a new field needs a default.
A request with an unknown tag is skipped, so a new kind needs no new format. But an unknown field is ignored: a field
that narrows what an ordinary request does needs a new tag.
"""

from collections.abc import Iterable
from contextlib import suppress

import msgspec

from vizd.eventlog.deliveries import NotifierRecord
from vizd.eventlog.marks import FORGOTTEN, PublisherId, PublisherMark
from vizd.eventlog.roll_calls import Heard, RollCall

__all__ = [
    "STORE_TIMEOUT_MS",
    "Acknowledge",
    "BeginSilence",
    "Carried",
    "EndSilences",
    "ForgetNode",
    "OperatorRequest",
    "WithdrawAcknowledgement",
    "decode_carried",
    "decode_requests",
    "encode_requests",
    "marks_of_requests",
]

STORE_TIMEOUT_MS = 5_000
"""A daemon waits this long for the log to store a request."""


class _Request(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind"):
    """What all requests have.

    :ivar id: random. The daemon that has accepted the request finds its result by it.
    :ivar by: the name of the operator; ``None`` if the daemon had no operators.
    :ivar asked_ms: when that daemon accepted it, in the time of the log; 0 if that was not stored.
    """

    id: str
    by: str | None
    asked_ms: int = 0

    def is_late(self, stored_ms: int) -> bool:
        """Return whether the daemon had given up on it before this time, as when its link to Redis was down.

        Such a request lasts only until the end that was asked for, and ends nothing that was made after it.
        """
        return 0 < self.asked_ms < stored_ms - STORE_TIMEOUT_MS

    def counts_from_ms(self, stored_ms: int) -> int:
        """Return from when a duration counts that begins at once."""
        return self.asked_ms if self.is_late(stored_ms) else stored_ms

    def may_end(self, made_ms: int, stored_ms: int) -> bool:
        """Return whether it may end or replace something that was made at ``made_ms``."""
        return made_ms <= self.counts_from_ms(stored_ms)


class BeginSilence(_Request, frozen=True, kw_only=True, tag="begin-silence"):
    """Starts or plans a silence, which gets the id of the request.

    :ivar nodes: the numbers of its nodes, in order; empty: the whole cluster.
    :ivar from_ms: its planned start; ``None``: the end of the window that has the request.
    """

    duration_ms: int
    nodes: tuple[int, ...] = ()
    reason: str = ""
    from_ms: int | None = None


class EndSilences(_Request, frozen=True, kw_only=True, tag="end-silences"):
    """Ends active or planned silences.

    :ivar silence_id: the one to end; ``None``: all.
    """

    silence_id: str | None


class Acknowledge(_Request, frozen=True, kw_only=True, tag="acknowledge"):
    """Says that the operator works on an incident."""

    incident_id: str
    duration_ms: int
    note: str = ""


class WithdrawAcknowledgement(_Request, frozen=True, kw_only=True, tag="withdraw-acknowledgement"):
    """Ends the acknowledgement of an incident."""

    incident_id: str


class ForgetNode(_Request, frozen=True, kw_only=True, tag="forget-node"):
    """Says who has removed a node. The removal itself is the ``mark``, since it counts in the order of the streams.

    :ivar label: the short name of the node, which the cluster no longer knows afterwards.
    """

    publisher: PublisherId
    label: str

    @property
    def mark(self) -> PublisherMark:
        """The mark that removes the node. Its range of seqs is empty, because it has no events."""
        return PublisherMark(self.publisher, first_seq=1, last_seq=0, connected=False, end=FORGOTTEN)


OperatorRequest = BeginSilence | EndSilences | Acknowledge | WithdrawAcknowledgement | ForgetNode

Carried = OperatorRequest | RollCall | Heard | NotifierRecord
"""What a window carries in the place of the requests."""

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Carried).decode


def marks_of_requests(requests: Iterable[Carried]) -> list[PublisherMark]:
    """Return the marks that a window needs beside these requests."""
    return [request.mark for request in requests if isinstance(request, ForgetNode)]


def encode_requests(requests: Iterable[Carried]) -> list[bytes]:
    """Return the MessagePack of each request."""
    return [_encode(request) for request in requests]


def decode_requests(encoded: Iterable[bytes]) -> tuple[OperatorRequest, ...]:
    """Return the requests of operators from a result of ``encode_requests``."""
    return tuple(each for each in decode_carried(encoded) if isinstance(each, OperatorRequest))


def decode_carried(encoded: Iterable[bytes]) -> tuple[Carried, ...]:
    """Return all of a result of ``encode_requests``, except what only a newer version knows."""
    requests = []
    for each in encoded:
        with suppress(msgspec.ValidationError):
            requests.append(_decode(each))
    return tuple(requests)

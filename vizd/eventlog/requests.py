"""The requests of operators, as a window stores them beside its events and marks.

A request changes nothing by itself. The folds apply it, on each daemon that shares the log and again after a restart.

The structs are a stored format: their tags and the names of their fields must stay, and a new field needs a default.
A request with an unknown tag is skipped, so a new kind needs no new format. But an unknown field is ignored: a field
that narrows what a request does needs a new tag.
"""

from collections.abc import Iterable
from contextlib import suppress

import msgspec

from vizd.eventlog.marks import FORGOTTEN, PublisherId, PublisherMark
from vizd.eventlog.roll_calls import Heard, RollCall

__all__ = [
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
]


class _Request(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind"):
    """What all requests have.

    :ivar id: random. The daemon that has accepted the request finds its result by it.
    :ivar by: the name of the operator; ``None`` if the daemon had no operators.
    """

    id: str
    by: str | None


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

Carried = OperatorRequest | RollCall | Heard
"""What a window carries in the place of the requests."""

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Carried).decode


def encode_requests(requests: Iterable[Carried]) -> list[bytes]:
    """Return the MessagePack of each request."""
    return [_encode(request) for request in requests]


def decode_requests(encoded: Iterable[bytes]) -> tuple[OperatorRequest, ...]:
    """Return the requests of operators from a result of ``encode_requests``."""
    return tuple(each for each in decode_carried(encoded) if not isinstance(each, RollCall | Heard))


def decode_carried(encoded: Iterable[bytes]) -> tuple[Carried, ...]:
    """Return all of a result of ``encode_requests``, except what only a newer version knows."""
    requests = []
    for each in encoded:
        with suppress(msgspec.ValidationError):
            requests.append(_decode(each))
    return tuple(requests)

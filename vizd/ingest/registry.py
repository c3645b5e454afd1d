"""The registry of publishers: who owns each node number, which seqs were received, and which of them are stored.

It uses no gRPC, threads or clock. The rules are in ``docs/reference/grpc.md``, "Order" and "One publisher per node". A
violation raises ``StreamError``. Methods that change the state of a stream return marks, which record this in the log.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Protocol

from twisted.internet.defer import Deferred

from vizd.eventlog.window import CLOSED, INTERRUPTED, SILENT, PublisherId, PublisherMark
from vizd.events.watchers import is_watcher
from vizd.ingest.errors import StreamError

__all__ = [
    "MAX_KNOWN",
    "MAX_NAME_BYTES",
    "MessageAccount",
    "KnownPublisher",
    "IdentityTaken",
    "Registry",
    "Stream",
    "MAX_SEQ",
    "NODE_MOVED",
    "INodeOwnership",
    "check_number_is_free",
]

MAX_SEQ = 2**53 - 1
"""The greatest seq, and the greatest ``Events.dropped``. At a million events a second a process reaches it after 285
years, so a greater number is an error of the node. Every JSON reader represents it exactly, and a sum of a few such
numbers fits into 64 bits."""
MAX_KNOWN = 10_000
"""Incarnations in the registry. Beyond it, the one that connected longest ago is removed. It is then treated like one
from before the start of the daemon: its ``Hello.acked_through`` is trusted."""
MAX_NAME_BYTES = 256
"""Maximum length of ``Hello.node_name``, as of all strings."""
MAX_LOST = 2**60
"""Maximum sum of the losses that all marks of one daemon process report. Folds over the log add these numbers and store
the sums in 64 bits. Beyond it each loss counts as one event."""


class IdentityTaken(StreamError):
    """Another process uses the node number or the identity of this one.

    :ivar mark: records the refusal in the log.
    """

    def __init__(self, code: str, details: str, publisher: PublisherId) -> None:
        super().__init__(code, details)
        self.mark = PublisherMark(publisher, first_seq=1, last_seq=0, refused=True)


def check_number_is_free(publisher: PublisherId, connected: PublisherId) -> None:
    """Check that a publisher may replace the one that is connected with its node number.

    A node replaces its earlier process, and a watcher that has published for it. A watcher replaces only its own
    earlier stream.

    :raises StreamError: it may not.
    """
    if publisher.is_of_watcher and publisher != connected:
        raise StreamError(
            "ALREADY_EXISTS", f"{connected.name!r} is connected: a watcher has to wait until it has ended"
        )
    if publisher.name != connected.name and not connected.is_of_watcher:
        raise IdentityTaken(
            "ALREADY_EXISTS",
            f"node {publisher.node} is connected as {connected.name!r}, so {publisher.name!r}"
            " cannot use this number: give each node its own number",
            publisher,
        )


def check_number(field: str, value: int, expected: str) -> None:
    """Check a seq or a count that a node has sent.

    :param field: its name in the protocol.
    :param expected: what the field has to contain, for the error message.
    :raises StreamError: it is above ``MAX_SEQ``.
    """
    if value > MAX_SEQ:
        raise StreamError("INVALID_ARGUMENT", f"{field} is {value}, but at most {MAX_SEQ} is possible: send {expected}")


@dataclass(slots=True)
class KnownPublisher:
    """One incarnation, which is one process of a node, whether it is connected or not.

    The last five fields count its events, as ``Totals`` does for all.

    :ivar stored_through: the log contains all events up to this seq, except lost ones.
    :ivar received_through: the highest received seq.
    :ivar accounted_through: all seqs up to this one were received or are counted as lost.
    :ivar given_up: the highest ``Events.dropped`` that it has sent.
    :ivar fenced: a newer process has replaced this one.
    :ivar skew_ms: its clock minus the daemon's, as last marked since it connected.
    :ivar restate: the log lacks events that were acked. ``Welcome.restate`` requests the state until a message follows.
    """

    publisher: PublisherId
    stored_through: int
    received_through: int
    accounted_through: int
    given_up: int = 0
    fenced: bool = False
    skew_ms: int | None = None
    restate: bool = False
    received: int = 0
    duplicates: int = 0
    invalid: int = 0
    unknown: int = 0
    lost: int = 0


@dataclass(slots=True, eq=False)
class Stream:
    """One open stream of a publisher.

    :ivar end: ends the stream from outside, with an error.
    :ivar next_seq: the lowest seq at which the next message may start.
    :ivar silent: nothing was received for so long that the node counts as disconnected.
    :ivar has_node_ended: a watcher has seen the end of the node's process.
    """

    known: KnownPublisher
    end: Callable[[StreamError], None]
    next_seq: int = 1
    silent: bool = False
    has_node_ended: bool = False


@dataclass(frozen=True, slots=True)
class MessageAccount:
    """What is new in a message.

    :ivar duplicates: how many events at its beginning were received before.
    :ivar lost: how many events it shows to be lost.
    """

    duplicates: int
    lost: int


@dataclass(slots=True)
class Totals:
    """Events of all publishers since the start of the daemon."""

    received: int = 0
    duplicates: int = 0
    invalid: int = 0
    unknown: int = 0
    lost: int = 0


@dataclass(slots=True)
class Registry:
    """All publishers of this daemon.

    :ivar streams: the open stream of each node number.
    """

    streams: dict[int, Stream] = field(default_factory=dict)
    totals: Totals = field(default_factory=Totals)
    _known: OrderedDict[PublisherId, KnownPublisher] = field(default_factory=OrderedDict)
    _latest_by_identity: dict[tuple[int, str], KnownPublisher] = field(default_factory=dict)

    def node_streams(self) -> list[Stream]:
        """Return the open streams, without the own ones of watchers. Can be called in any thread."""
        # The gRPC thread may change the dictionary meanwhile. The copy is atomic.
        streams = list(self.streams.values())
        return [stream for stream in streams if not is_watcher(stream.known.publisher.incarnation)]

    def add_stored_publisher(self, known: KnownPublisher) -> None:
        """Add an incarnation from the log. The one that connected last has to be added last."""
        self._add_publisher(known)

    def remove_node(self, node: int) -> Stream | None:
        """Remove a node that belongs to another daemon now.

        :returns: its open stream, which the caller has to end. ``disconnect`` returns no marks for it.
        """
        publishers = [publisher for publisher in self._known if publisher.node == node]
        for publisher in publishers:
            del self._known[publisher]
        names = [name for number, name in self._latest_by_identity if number == node]
        for name in names:
            del self._latest_by_identity[node, name]
        return self.streams.pop(node, None)

    def connect(
        self, publisher: PublisherId, next_seq: int, acked_through: int, end: Callable[[StreamError], None]
    ) -> tuple[Stream, list[PublisherMark]]:
        """Make a publisher the owner of its node number, and end the previous stream of that number.

        :param next_seq: ``Hello.next_seq``.
        :param acked_through: ``Hello.acked_through``.
        :param end: ends the new stream when another one replaces it.
        :returns: the new stream, and marks for what has changed.
        :raises IdentityTaken: the number belongs to another publisher, or a newer process has replaced this
            incarnation.
        :raises StreamError: the name is empty or too long, or a seq is too high.
        """
        self._check_name(publisher.name)
        check_number("Hello.next_seq", next_seq, "the seq of the next event; the first of an incarnation is 1")
        check_number("Hello.acked_through", acked_through, "the highest seq that was acked; 0 if none was")
        previous = self.streams.get(publisher.node)
        if previous and not previous.silent:
            check_number_is_free(publisher, previous.known.publisher)
        known = self._known.get(publisher)
        if known and known.fenced and not publisher.is_of_watcher:
            raise IdentityTaken(
                "FAILED_PRECONDITION",
                f"incarnation {publisher.incarnation:#018x} of {publisher.name!r} was replaced by a newer process:"
                " two processes have the same number and name, or Hello.incarnation was not chosen anew at the start",
                publisher,
            )
        marks = self._replace_stream(publisher, previous)

        if known is None:
            # The log does not contain it, so its ``acked_through`` is trusted.
            known = KnownPublisher(
                publisher,
                stored_through=acked_through,
                received_through=acked_through,
                accounted_through=acked_through,
                restate=acked_through > 0,
            )
            self._add_publisher(known)
        elif acked_through > known.accounted_through:
            # The log lacks events that were acked, for example because it was restored from a copy.
            known.restate = True
        self._known.move_to_end(publisher)
        # Findings about its clock end with the connection, so the difference is marked again.
        known.skew_ms = None

        skipped_seqs = max(0, next_seq - 1 - known.accounted_through)
        lost = self._count_lost(known, skipped_seqs)
        known.accounted_through += skipped_seqs
        stream = Stream(known, end)
        self.streams[publisher.node] = stream
        marks.append(self._mark(known, lost=lost))
        return stream, marks

    def _check_name(self, name: str) -> None:
        if not name:
            raise StreamError("INVALID_ARGUMENT", "Hello.node_name is empty: send the name for dashboards")
        if len(name.encode()) > MAX_NAME_BYTES:
            raise StreamError("INVALID_ARGUMENT", f"Hello.node_name is over {MAX_NAME_BYTES} bytes long")

    def _replace_stream(self, publisher: PublisherId, previous: Stream | None) -> list[PublisherMark]:
        """End the stream ``previous``, and fence the previous incarnation of this identity."""
        latest = self._latest_by_identity.get((publisher.node, publisher.name))
        if latest and publisher.fences(latest.publisher):
            latest.fenced = True
        if previous is None:
            return []

        details = f"replaced by a newer stream of {publisher.name!r} for node {publisher.node}"
        previous.end(StreamError("ABORTED", details))
        # A process that reconnects has not ended, and the end of a silent stream is already marked.
        if previous.known.publisher == publisher or previous.silent:
            return []
        # The end of a watcher's stream says nothing about the node's process.
        if previous.known.publisher.is_of_watcher:
            return [self._mark(previous.known, end=INTERRUPTED)]
        return [self._mark(previous.known, end=CLOSED)]

    def _add_publisher(self, known: KnownPublisher) -> None:
        publisher = known.publisher
        self._known[publisher] = known
        self._latest_by_identity[publisher.node, publisher.name] = known
        if len(self._known) > MAX_KNOWN:
            self._remove_oldest_publisher(keep=publisher)

    def _remove_oldest_publisher(self, keep: PublisherId) -> None:
        """Remove the incarnation that connected longest ago, of those that have no stream."""
        connected = {stream.known.publisher for stream in self.streams.values()}
        removable = (publisher for publisher in self._known if publisher != keep and publisher not in connected)
        oldest = next(removable, None)
        if oldest is None:
            return
        del self._known[oldest]
        identity = (oldest.node, oldest.name)
        latest = self._latest_by_identity.get(identity)
        if latest is not None and latest.publisher == oldest:
            del self._latest_by_identity[identity]

    def disconnect(self, stream: Stream, end: str = CLOSED) -> list[PublisherMark]:
        """Remove a stream that has ended, and return the marks for this.

        A silent stream gets no mark: a timeout of either side may have ended it, so the end shows nothing new.

        :param end: see ``PublisherMark``.
        """
        node = stream.known.publisher.node
        if self.streams.get(node) is not stream:
            return []
        del self.streams[node]
        if stream.silent and not stream.has_node_ended:
            return []
        return [self._mark(stream.known, end=end)]

    def mark_silent(self, stream: Stream) -> list[PublisherMark]:
        """Mark the node as disconnected, since nothing was received for a while. The stream stays open."""
        if stream.silent or self.streams.get(stream.known.publisher.node) is not stream:
            return []
        stream.silent = True
        return [self._mark(stream.known, end=SILENT)]

    def mark_active(self, stream: Stream) -> list[PublisherMark]:
        """Mark a silent node as connected again, since a message was received."""
        if not stream.silent:
            return []
        stream.silent = False
        stream.known.skew_ms = None
        return [self._mark(stream.known)]

    def mark_waiting(self, stream: Stream) -> list[PublisherMark]:
        """Mark that the daemon starts to make a node wait."""
        return [self._mark(stream.known, is_waiting=True)]

    def check_message(self, stream: Stream, first_seq: int, count: int, dropped: int) -> None:
        """Check the numbers of a message of ``count`` events.

        :param first_seq: ``Events.first_seq``.
        :param dropped: ``Events.dropped``.
        :raises StreamError: its seqs or ``dropped`` are invalid.
        """
        last_seq = first_seq + count - 1
        if first_seq == 0:
            raise StreamError("INVALID_ARGUMENT", "Events.first_seq is 0: the first seq of an incarnation is 1")
        if first_seq < stream.next_seq:
            raise StreamError(
                "INVALID_ARGUMENT",
                f"Events.first_seq is {first_seq}: on this stream it has to be at least {stream.next_seq}",
            )
        check_number("the last seq of Events", last_seq, "seqs that begin at 1 and increase by 1 with each event")
        check_number("Events.dropped", dropped, "the number of events that this incarnation dropped")

    def account_message(self, stream: Stream, first_seq: int, count: int, dropped: int) -> MessageAccount:
        """Check a message as ``check_message`` does, and account for it."""
        self.check_message(stream, first_seq, count, dropped)
        last_seq = first_seq + count - 1
        stream.next_seq = last_seq + 1
        known = stream.known
        # The node has received the Welcome that requested the state.
        known.restate = False
        repeated_seqs = max(0, known.received_through - first_seq + 1)
        duplicates = min(count, repeated_seqs)
        # A node loses events in two ways: after it has given them a seq, or before.
        skipped_seqs = max(0, first_seq - 1 - known.accounted_through)
        newly_dropped = max(0, dropped - known.given_up)
        lost = self._count_lost(known, skipped_seqs + newly_dropped)
        known.given_up = max(known.given_up, dropped)
        known.accounted_through = max(known.accounted_through, last_seq)
        if count:
            known.received_through = max(known.received_through, last_seq)
        known.duplicates += duplicates
        self.totals.duplicates += duplicates
        return MessageAccount(duplicates, lost)

    def add_event_counts(self, known: KnownPublisher, received: int, invalid: int, unknown: int) -> None:
        """Add the results for the new events of a message to the counts."""
        known.received += received
        known.invalid += invalid
        known.unknown += unknown
        self.totals.received += received
        self.totals.invalid += invalid
        self.totals.unknown += unknown

    def _count_lost(self, known: KnownPublisher, lost: int) -> int:
        """Count lost events, and return how many a mark may report, see ``MAX_LOST``."""
        room = max(1, MAX_LOST - self.totals.lost)
        counted = min(lost, room)
        known.lost += counted
        self.totals.lost += counted
        return counted

    def record_stored_marks(self, marks: Iterable[PublisherMark]) -> list[Stream]:
        """Record what the log has stored, and return the open streams that this concerns."""
        streams = {}
        for mark in marks:
            known = self._known.get(mark.publisher)
            if known is None:
                continue
            known.stored_through = max(known.stored_through, mark.last_seq)
            stream = self.streams.get(mark.publisher.node)
            if stream and stream.known is known:
                streams[mark.publisher.node] = stream
        return list(streams.values())

    @staticmethod
    def _mark(known: KnownPublisher, *, end: str = "", lost: int = 0, is_waiting: bool = False) -> PublisherMark:
        """Return a mark without events.

        :param end: why the stream has ended; empty: it is open.
        """
        return PublisherMark(
            known.publisher,
            first_seq=known.received_through + 1,
            last_seq=known.received_through,
            lost=lost,
            connected=not end,
            given_up=known.given_up,
            end=end,
            is_waiting=is_waiting,
        )


NODE_MOVED = StreamError(
    "ABORTED", "the node has connected to another daemon, or this daemon has to claim it again: reconnect"
)
"""Ends the stream of a node that this daemon no longer owns."""


class INodeOwnership(Protocol):
    """Knows which nodes belong to this daemon, and claims others."""

    def owns_node(self, node: int) -> bool:
        """Return whether the node belongs to this daemon. Can be called in any thread."""

    def connected_publishers(self) -> list[PublisherId]:
        """Return the publishers that are connected to any daemon of the log. Called in the reactor's thread."""

    def claim_node(self, publisher: PublisherId) -> "Deferred[Iterable[KnownPublisher]]":
        """Claim the node of ``publisher`` for this daemon. Called in the reactor's thread.

        :returns: the incarnations of the node in the log, in the order in which they connected. Fails with
            ``StreamError`` if the node cannot be claimed.
        """

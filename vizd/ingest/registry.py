"""The registry of publishers: who owns each node number, which seqs were received, and which of them are stored.

A publisher is an *incarnation*: one process of a node. It numbers its events with consecutive *seqs*. The rules are in
``docs/reference/grpc.md``, "Order" and "One publisher per node", and a violation raises ``CallError``.

A node's process keeps its number while it sends. When it has ended or fallen silent, the next incarnation gets the
number. After ``FENCING_MS``, that one *fences* the earlier ones: they may then not connect again. A process whose
stream a daemon has ended is not fenced: after a restart of the daemon, a second process can connect first, and must not
lock it out. A *watcher* is a process that observes a node from outside, and publishes for it while the node does not.

The registry uses no gRPC, threads or clock. Methods that change the state of a stream return *marks*: records of the
change, which the caller appends to the log.
"""

import math
from collections import OrderedDict
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from vizd.eventlog.marks import CLOSED, INTERRUPTED, SILENT, Identity, PublisherId, PublisherMark
from vizd.events.watchers import is_watcher
from vizd.ingest.errors import CallError, StatusName

__all__ = [
    "MAX_KNOWN",
    "MAX_NAME_BYTES",
    "MAX_SEQ",
    "EarlierProcessRuns",
    "IdentityTaken",
    "KnownPublisher",
    "MessageAccount",
    "Registry",
    "Stream",
    "Totals",
    "WatcherHasToWait",
    "check_number_is_free",
    "refusal_mark",
]

MAX_SEQ = 2**53 - 1
"""The greatest seq, and the greatest ``Events.dropped``. At a million events a second a process reaches it after 285
years, so a greater number is an error of the node. Every JSON reader represents it exactly, and a sum of a few such
numbers fits into 64 bits."""
MAX_KNOWN = 10_000
"""Maximum number of incarnations in the registry. Of those without a stream, the one that connected longest ago is
removed first. If it connects again, it is unknown, so its ``Hello.acked_through`` is trusted."""
MAX_NAME_BYTES = 256
"""Maximum length of ``Hello.node_name``. The strings in events have the same limit."""
MAX_LOST = 2**60
"""Maximum sum of the losses that all marks of one daemon process report. Folds over the log add these numbers and store
the sums in 64 bits. Beyond it each loss counts as one event."""


def refusal_mark(publisher: PublisherId) -> PublisherMark:
    """Return the mark which records that a publisher was refused. Its range of seqs is empty: it has no events."""
    return PublisherMark(publisher, first_seq=1, last_seq=0, refused=True)


class IdentityTaken(CallError):
    """Another process uses the node number or the identity of this one.

    :ivar mark: records the refusal in the log.
    """

    def __init__(self, code: StatusName, details: str, publisher: PublisherId) -> None:
        super().__init__(code, details)
        self.mark = refusal_mark(publisher)


class EarlierProcessRuns(IdentityTaken):
    """An earlier process with the same number and name is connected. After a restart, that lasts only a moment.

    :ivar progress: a number that changes while that process sends.
    """

    def __init__(self, publisher: PublisherId, progress: int) -> None:
        details = (
            f"another process is connected as node {publisher.node}, {publisher.name!r}, and keeps this number until"
            " it ends or falls silent: stop one of the two, or give each node its own number"
        )
        super().__init__("ALREADY_EXISTS", details, publisher)
        self.progress = progress


class WatcherHasToWait(CallError):
    """Another stream has the number of a watcher's stream. That is normal for the watcher of a standby daemon."""


def check_number_is_free(publisher: PublisherId, connected: PublisherId, *, is_fenced: bool, progress: int) -> None:
    """Check that a publisher may replace the one that is connected with its node number.

    Each publisher replaces its own earlier stream, and a node replaces a watcher that has published for it. A simulated
    node gives way to a real one, unless it is forced. Of a forced node and a real one, the newer wins.

    :param is_fenced: a newer process has replaced the publisher.
    :param progress: a number that changes while the connected one sends.
    :raises CallError: the publisher is a simulated node that has to give way.
    :raises IdentityTaken: the number is connected under another name, or by the process that has replaced this one.
    :raises EarlierProcessRuns: another process of the same node is connected.
    :raises WatcherHasToWait: the publisher is another watcher.
    """
    if connected.gives_way_to(publisher):
        return
    if publisher.gives_way_to(connected):
        # Not ``IdentityTaken``, whose mark would open a finding about the real node.
        details = f"node {publisher.node} is connected as the real node {connected.name!r}: simulate on another daemon"
        raise CallError("FAILED_PRECONDITION", details)
    if publisher.is_of_watcher and publisher != connected:
        details = f"{connected.name!r} is connected: a watcher has to wait until it has ended"
        raise WatcherHasToWait("ALREADY_EXISTS", details)
    if publisher.name != connected.name and not connected.is_of_watcher:
        raise IdentityTaken(
            "ALREADY_EXISTS",
            f"node {publisher.node} is connected as {connected.name!r}, so {publisher.name!r}"
            " cannot use this number: give each node its own number",
            publisher,
        )
    if publisher.waits_for(connected):
        if is_fenced:
            raise _fenced_error(publisher)
        raise EarlierProcessRuns(publisher, progress)


def _fenced_error(publisher: PublisherId) -> IdentityTaken:
    return IdentityTaken(
        "FAILED_PRECONDITION",
        f"incarnation {publisher.incarnation:#018x} of {publisher.name!r} was replaced by a newer process:"
        " two processes have the same number and name, or Hello.incarnation was not chosen anew at the start",
        publisher,
    )


def _check_name(name: str) -> None:
    if not name:
        raise CallError("INVALID_ARGUMENT", "Hello.node_name is empty: send the name for dashboards")
    if len(name.encode()) > MAX_NAME_BYTES:
        raise CallError("INVALID_ARGUMENT", f"Hello.node_name is over {MAX_NAME_BYTES} bytes long")


def _check_range(name: str, value: int, expected: str) -> None:
    """Check a seq or a count that a node has sent.

    :param name: its name in the protocol.
    :param expected: what the field has to contain, for the error message.
    :raises CallError: it is above ``MAX_SEQ``.
    """
    if value > MAX_SEQ:
        raise CallError("INVALID_ARGUMENT", f"{name} is {value}, but at most {MAX_SEQ} is possible: send {expected}")


@dataclass(slots=True)
class KnownPublisher:
    """One incarnation, whether it is connected or not.

    The fields from ``received`` on count its events; ``Totals`` describes them.

    :ivar stored_through: the log contains all events up to this seq, except lost ones.
    :ivar received_through: the highest received seq.
    :ivar accounted_through: all seqs up to this one were received or are counted as lost.
    :ivar given_up: the highest ``Events.dropped`` that it has sent.
    :ivar fenced: a newer process has replaced this one, so it may not connect again.
    :ivar is_interrupted: a daemon has ended its last stream. It may still run, so the next process does not fence it.
    :ivar skew_ms: its clock minus the daemon's, as last marked; ``None``: the next measurement has to be marked.
    :ivar restate: the log lacks events that were acked. Each ``Welcome`` asks the node to send its state again, until
        it has sent an ``Events`` message.
    :ivar has_incarnation_warning: the daemon has logged that its ``Hello.incarnation`` may not be random.
    """

    publisher: PublisherId
    stored_through: int
    received_through: int
    accounted_through: int
    given_up: int = 0
    fenced: bool = False
    is_interrupted: bool = False
    skew_ms: int | None = None
    restate: bool = False
    has_incarnation_warning: bool = False
    received: int = 0
    duplicates: int = 0
    invalid: int = 0
    unknown: int = 0
    lost: int = 0


@dataclass(slots=True, eq=False)
class Stream:
    """One open stream of a publisher.

    :ivar abort: ends the call of the stream with an error.
    :ivar next_seq: the lowest seq at which the next message may start.
    :ivar silent: nothing was received for so long that the node counts as disconnected.
    :ivar has_node_ended: a watcher has seen the end of the node's process.
    :ivar version: ``Hello.node_version``.
    :ivar is_finished: the node has sent its last message, and only waits for the last ack.
    :ivar messages: how many it has had, with the heartbeats.
    :ivar polled_s: for a stand-in: when the last answered poll of its node began, by the clock of the event loop.
    """

    known: KnownPublisher
    abort: Callable[[CallError], None]
    next_seq: int = 1
    silent: bool = False
    has_node_ended: bool = False
    version: str = ""
    is_finished: bool = False
    messages: int = 0
    polled_s: float = -math.inf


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
    """The events of all publishers since the start of the daemon.

    :ivar received: new and valid ones.
    :ivar duplicates: those that were received before.
    :ivar invalid: rejected ones.
    :ivar unknown: those of a kind that this version does not know.
    :ivar lost: those that never arrived, or that an internal error has kept from being decoded.
    """

    received: int = 0
    duplicates: int = 0
    invalid: int = 0
    unknown: int = 0
    lost: int = 0


class _KnownPublishers:
    """The incarnations that the daemon knows, of which it keeps ``MAX_KNOWN``.

    :ivar by_id: all of them, in the order in which they last connected. Only this class changes it.
    """

    def __init__(self) -> None:
        self.by_id: OrderedDict[PublisherId, KnownPublisher] = OrderedDict()
        self._unfenced: dict[Identity, dict[PublisherId, KnownPublisher]] = {}

    def fence(self, publisher: PublisherId, is_replaced: Callable[[PublisherId], bool]) -> None:
        """Fence the incarnations with the number and the name of a publisher that it replaces."""
        for identity in publisher.rival_identities:
            for known in list(self._unfenced.get(identity, {}).values()):
                if not known.is_interrupted and is_replaced(known.publisher):
                    known.fenced = True
                    self._drop_unfenced(known.publisher)

    def _drop_unfenced(self, publisher: PublisherId) -> None:
        unfenced = self._unfenced.get(publisher.identity, {})
        if unfenced.pop(publisher, None) and not unfenced:
            del self._unfenced[publisher.identity]

    def add(self, known: KnownPublisher, streams: Iterable[Stream]) -> None:
        """Add an incarnation. Beyond the limit, remove the one that connected longest ago.

        :param streams: the open streams, whose incarnations are never removed.
        """
        publisher = known.publisher
        self.by_id[publisher] = known
        if not known.fenced:
            self._unfenced.setdefault(publisher.identity, {})[publisher] = known
        if len(self.by_id) <= MAX_KNOWN:
            return
        needed = {publisher, *(stream.known.publisher for stream in streams)}
        oldest = next((other for other in self.by_id if other not in needed), None)
        if oldest is not None:
            self._remove(oldest)

    def note_connect(self, publisher: PublisherId) -> None:
        """Make a known incarnation the one that connected last."""
        self.by_id.move_to_end(publisher)
        # A watcher can connect again after it was fenced.
        known = self.by_id[publisher]
        known.fenced = False
        self._unfenced.setdefault(publisher.identity, {})[publisher] = known

    def remove_node(self, node: int) -> None:
        """Remove all incarnations with this node number."""
        publishers = [publisher for publisher in self.by_id if publisher.node == node]
        for publisher in publishers:
            self._remove(publisher)

    def _remove(self, publisher: PublisherId) -> None:
        del self.by_id[publisher]
        self._drop_unfenced(publisher)


class Registry:
    """All publishers of this daemon.

    :ivar streams: the open stream of each node number.
    """

    def __init__(self) -> None:
        self.streams: dict[int, Stream] = {}
        self.totals = Totals()
        self._known = _KnownPublishers()

    def node_streams(self) -> list[Stream]:
        """Return the open streams, except those on which watchers speak for themselves. Can be called in any thread."""
        # The gRPC thread may change the dictionary meanwhile. The copy is atomic.
        streams = list(self.streams.values())
        return [stream for stream in streams if not is_watcher(stream.known.publisher.incarnation)]

    def add_stored_publisher(self, known: KnownPublisher) -> None:
        """Add an incarnation from the log. The one that connected last has to be added last."""
        self._known.add(known, self.streams.values())

    def remove_node(self, node: int) -> Stream | None:
        """Remove a node that belongs to another daemon now.

        :returns: its open stream, which the caller has to abort. ``disconnect`` returns no marks for it.
        """
        self._known.remove_node(node)
        return self.streams.pop(node, None)

    def connect(
        self,
        publisher: PublisherId,
        next_seq: int,
        acked_through: int,
        abort: Callable[[CallError], None],
        version: str | None = None,
        voters: int = 0,
    ) -> tuple[Stream, list[PublisherMark]]:
        """Make a publisher the owner of its node number, and end the previous stream of that number.

        :param next_seq: ``Hello.next_seq``.
        :param acked_through: ``Hello.acked_through``.
        :param abort: ends the new stream when another one replaces it.
        :param version: ``Hello.node_version``, for the mark of the new stream.
        :param voters: ``Hello.voters``, for the same mark.
        :returns: the new stream, and marks for what has changed.
        :raises IdentityTaken: the number belongs to another publisher, or a newer process has replaced this
            incarnation.
        :raises CallError: the name is empty or too long, a seq is too high, a watcher has to wait, or a simulated node
            has to give way.
        """
        _check_name(publisher.name)
        _check_range("Hello.next_seq", next_seq, "the seq of the next event; the first of an incarnation is 1")
        _check_range("Hello.acked_through", acked_through, "the highest seq that was acked; 0 if none was")
        previous = self.streams.get(publisher.node)
        is_fenced = self._is_fenced(publisher)
        if previous and not (previous.silent or previous.is_finished):
            check_number_is_free(publisher, previous.known.publisher, is_fenced=is_fenced, progress=previous.messages)
        if is_fenced:
            raise _fenced_error(publisher)

        marks = self._replace_stream(publisher, previous)
        known = self._find_or_add_publisher(publisher, acked_through)
        self._known.note_connect(publisher)
        known.is_interrupted = False
        # Findings about the node's clock end with its connection, so the skew has to be marked again.
        known.skew_ms = None

        skipped_seqs = max(0, next_seq - 1 - known.accounted_through)
        lost = self._count_lost(known, skipped_seqs)
        known.accounted_through += skipped_seqs
        stream = Stream(known, abort, version=version or "")
        self.streams[publisher.node] = stream
        marks.append(self._mark(known, lost=lost, version=version).with_voters(voters))
        return stream, marks

    def fence_earlier(self, stream: Stream) -> None:
        """Fence the earlier incarnations of a node, because this stream has had its number for ``FENCING_MS``."""
        if self._is_current(stream):
            publisher = stream.known.publisher
            self._known.fence(publisher, publisher.fences)

    def _is_fenced(self, publisher: PublisherId) -> bool:
        known = self._known.by_id.get(publisher)
        # A watcher may publish for a node again after the node has replaced it.
        return known is not None and known.fenced and not publisher.is_of_watcher

    def _find_or_add_publisher(self, publisher: PublisherId, acked_through: int) -> KnownPublisher:
        """Return what is known about an incarnation, and note whether it has to send its state again."""
        known = self._known.by_id.get(publisher)
        if known is None:
            # The log does not contain it, so its ``acked_through`` is trusted.
            known = KnownPublisher(
                publisher,
                stored_through=acked_through,
                received_through=acked_through,
                accounted_through=acked_through,
                restate=acked_through > 0,
            )
            self._known.add(known, self.streams.values())
        elif acked_through > known.accounted_through:
            # The log lacks events that were acked, for example because it was restored from a copy.
            known.restate = True
        return known

    def _replace_stream(self, publisher: PublisherId, previous: Stream | None) -> list[PublisherMark]:
        """Fence the incarnations that would not wait for this one, end ``previous``, and return the marks for that."""
        self._known.fence(publisher, publisher.fences_at_once)
        if previous is None:
            return []

        details = f"replaced by a newer stream of {publisher.name!r} for node {publisher.node}"
        previous.abort(CallError("ABORTED", details))
        # A process that reconnects has not ended, and the end of a silent stream is already marked.
        if previous.known.publisher == publisher or previous.silent:
            return []
        # The end of a watcher's stream says nothing about the node's process.
        if previous.known.publisher.is_of_watcher:
            return [self._mark(previous.known, end=INTERRUPTED)]
        return [self._mark(previous.known, end=CLOSED)]

    def disconnect(self, stream: Stream, end: str = CLOSED) -> list[PublisherMark]:
        """Remove a stream that has ended, and return the marks for this.

        :param end: ``CLOSED`` if the node has ended it, else ``INTERRUPTED``.
        """
        if not self._is_current(stream):
            return []
        del self.streams[stream.known.publisher.node]
        # A timeout of either side may have ended a silent stream, so its end shows nothing new.
        if stream.silent and not stream.has_node_ended:
            return []
        mark = self._mark(stream.known, end=end)
        stream.known.is_interrupted = mark.interrupts_process
        return [mark]

    def _is_current(self, stream: Stream) -> bool:
        """Return whether a stream still owns its node number: it was not replaced, and its node was not removed."""
        return self.streams.get(stream.known.publisher.node) is stream

    def mark_silent(self, stream: Stream) -> list[PublisherMark]:
        """Mark the node as disconnected, since nothing was received for a while. The stream stays open."""
        if stream.silent or not self._is_current(stream):
            return []
        stream.silent = True
        return [self._mark(stream.known, end=SILENT)]

    def mark_active(self, stream: Stream) -> list[PublisherMark]:
        """Mark a silent node as connected again, since a message was received."""
        if not stream.silent:
            return []
        stream.silent = False
        # As after a connect, the difference of the clocks has to be marked again.
        stream.known.skew_ms = None
        return [self._mark(stream.known)]

    def mark_waiting(self, stream: Stream) -> PublisherMark:
        """Mark that the daemon starts to make a node wait."""
        return self._mark(stream.known, is_waiting=True)

    def mark_undecoded(self, stream: Stream, account: MessageAccount, new_events: int) -> PublisherMark:
        """Count the new events of a message as lost, because the daemon has failed to decode them.

        :param account: what ``account_message`` has returned for it. The mark includes these losses too.
        """
        known = stream.known
        return PublisherMark(
            known.publisher,
            first_seq=known.received_through + 1,
            last_seq=known.received_through,
            lost=account.lost + self._count_lost(known, new_events),
            given_up=known.given_up,
        )

    def check_message(self, stream: Stream, first_seq: int, count: int, dropped: int) -> None:
        """Check the numbers of a message of ``count`` events.

        :param first_seq: ``Events.first_seq``.
        :param dropped: ``Events.dropped``.
        :raises CallError: its seqs or ``dropped`` are invalid.
        """
        last_seq = first_seq + count - 1
        if first_seq == 0:
            raise CallError("INVALID_ARGUMENT", "Events.first_seq is 0: the first seq of an incarnation is 1")
        if first_seq < stream.next_seq:
            raise CallError(
                "INVALID_ARGUMENT",
                f"Events.first_seq is {first_seq}: on this stream it has to be at least {stream.next_seq}",
            )
        _check_range("the last seq of Events", last_seq, "seqs that begin at 1 and increase by 1 with each event")
        _check_range("Events.dropped", dropped, "the number of events that this incarnation dropped")

    def account_message(self, stream: Stream, first_seq: int, count: int, dropped: int) -> MessageAccount:
        """Check a message as ``check_message`` does, advance the seqs, and count duplicates and losses."""
        self.check_message(stream, first_seq, count, dropped)
        last_seq = first_seq + count - 1
        stream.next_seq = last_seq + 1
        stream.messages += 1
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
        # A heartbeat can show that seqs were skipped, but delivers none.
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
            known = self._known.by_id.get(mark.publisher)
            if known is None:
                continue
            known.stored_through = max(known.stored_through, mark.last_seq)
            stream = self.streams.get(mark.publisher.node)
            if stream and stream.known is known:
                streams[mark.publisher.node] = stream
        return list(streams.values())

    @staticmethod
    def _mark(
        known: KnownPublisher, *, end: str = "", lost: int = 0, version: str | None = None, is_waiting: bool = False
    ) -> PublisherMark:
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
            version=version,
            is_waiting=is_waiting,
        )

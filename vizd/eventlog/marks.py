"""The marks of a window, which say what happened to the streams of the publishers, and who these publishers are.

A mark also removes a node or a simulation. Two further kinds are about no publisher: see ``disguised_marks``.
"""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from vizd.events.simulations import SIMULATION_END, gives_way, is_simulated
from vizd.events.watchers import WATCHER, is_stand_in, is_watcher

__all__ = [
    "CLOSED",
    "FENCING_MS",
    "FORGOTTEN",
    "INTERRUPTED",
    "SILENT",
    "UNAUTHENTICATED",
    "Identity",
    "PublisherId",
    "PublisherMark",
    "SilenceRequest",
    "limit_marks",
    "marks_of_kept_events",
    "requests_simulation_end",
    "simulation_end_mark",
    "token_refusals_mark",
]

_MAX_NUMBER = 2**64 - 1
"""The highest number that MessagePack can encode."""

FENCING_MS = 10_000
"""A process locks out the earlier ones of its node when it has held the number for this time. One that was started by
mistake ends sooner, and the real one may only have lost its connection."""

# Why a publisher is marked as disconnected: the values of ``PublisherMark.end``.
CLOSED = "closed"
"""The publisher ended the stream."""
SILENT = "silent"
"""The publisher has sent nothing for ``vizd.ingest.publish.SILENT_AFTER_S``."""
INTERRUPTED = "interrupted"
"""The daemon ended the stream, stopped or died."""
FORGOTTEN = "forgotten"
"""An operator has removed the node from the members, or a daemon has removed a simulation."""
UNAUTHENTICATED = "unauthenticated"
"""The mark is a ``token_refusals_mark``, and is about no publisher."""


class Identity(NamedTuple):
    """A node across its restarts. A simulated one is separate, so that it does not hide the last real process."""

    node: int
    name: str
    is_simulated: bool


@dataclass(frozen=True, slots=True)
class PublisherId:
    """One process of one node, as it has introduced itself in its ``Hello``.

    :ivar node: the number of the node.
    :ivar name: the name of the node.
    :ivar incarnation: differs for each run of the node's process.
    """

    node: int
    name: str
    incarnation: int

    @property
    def is_of_watcher(self) -> bool:
        """Whether this is a watcher, which asks unmodified nodes and publishes in its own name or in theirs."""
        return is_watcher(self.incarnation) or is_stand_in(self.incarnation)

    @property
    def is_real_node(self) -> bool:
        """Whether this is a node or its stand-in: neither a simulated node, nor a watcher's own stream."""
        return not is_simulated(self.incarnation) and not is_watcher(self.incarnation)

    @property
    def is_node_itself(self) -> bool:
        """Whether this is the process of a node: neither simulated, nor a watcher."""
        return self.is_real_node and not self.is_of_watcher

    @property
    def identity(self) -> Identity:
        """What all processes of this node have in common."""
        return Identity(self.node, self.name, is_simulated(self.incarnation))

    @property
    def rival_identities(self) -> tuple[Identity, Identity]:
        """Those whose newest processes this one may fence: the real and the simulated one with its number and name."""
        return Identity(self.node, self.name, is_simulated=False), Identity(self.node, self.name, is_simulated=True)

    def gives_way_to(self, other: PublisherId) -> bool:
        """Return whether this is a simulated node that has to leave its number to the other publisher."""
        return gives_way(self.incarnation) and other.is_real_node

    def fences(self, earlier: PublisherId) -> bool:
        """Return whether this process replaces an earlier one for good. A watcher never locks out a node."""
        if self == earlier or self.gives_way_to(earlier):
            return False
        return earlier.is_of_watcher or not self.is_of_watcher

    def waits_for(self, other: PublisherId) -> bool:
        """Return whether this process is refused while another one with its number and name is connected."""
        are_real = self.is_node_itself and other.is_node_itself
        are_simulated = gives_way(self.incarnation) and is_simulated(other.incarnation)
        return self != other and (are_real or are_simulated)

    def fences_at_once(self, earlier: PublisherId) -> bool:
        """Return whether the connect of this process fences an earlier one, which would else take the number back."""
        return self.fences(earlier) and not earlier.waits_for(self)


@dataclass(frozen=True, slots=True)
class SilenceRequest:
    """A request to start a silence, or to end all, as the releases up to 2.0.0 store and read it.

    :ivar duration_ms: counted from the end of the window that has the request; 0: all silences end.
    :ivar nodes: the numbers of its nodes, in order; empty: the whole cluster.
    :ivar reason: the operator's text.
    """

    duration_ms: int
    nodes: tuple[int, ...] = ()
    reason: str = ""

    @property
    def ends_all(self) -> bool:
        """Whether this is ``vizctl silence off``."""
        return not self.duration_ms

    def to_mark(self) -> PublisherMark:
        """Return the mark that stores the request. It looks like that of a refused watcher, so the folds skip it."""
        placeholder = PublisherId(node=0, name="", incarnation=WATCHER)
        return PublisherMark(placeholder, first_seq=1, last_seq=0, refused=True, silence=self)


class PublisherMark(msgspec.Struct, frozen=True):
    """What happened to the stream of one publisher at one point of a window.

    Marks are stored, so their fields must keep their names. A seq here numbers the events of the publisher. Each
    message makes a mark, and a frozen dataclass would take ten times as long to create.

    :ivar first_seq: the lowest seq that this mark accounts for; ``last_seq + 1`` if there is none.
    :ivar last_seq: the highest seq that is accounted for; 0 before the first event of an incarnation.
    :ivar events: the number of events in the window that belong to this mark, without invalid and unknown ones.
    :ivar lost: the number of lost events: skipped seqs, and events that the node dropped.
    :ivar invalid: the number of rejected events.
    :ivar unknown: the number of events of kinds that this version does not know.
    :ivar connected: ``True``: the publisher has connected; ``False``: it has disconnected; ``None``: neither.
    :ivar skew_ms: the node's clock minus the daemon's; ``None`` if the node did not send its time.
    :ivar restated: the events repeat known state and are not new transitions.
    :ivar refused: the publisher was rejected, because its node number belongs to another process. Such a mark does not
        describe the stream of the node.
    :ivar given_up: the total number of events that this process dropped before they had a seq.
    :ivar end: if ``connected`` is ``False``: ``CLOSED``, ``SILENT``, ``INTERRUPTED`` or ``FORGOTTEN``. Empty in marks
        that earlier versions stored.
    :ivar version: ``Hello.node_version``, in the first mark of a stream; else ``None``.
    :ivar silence: if it is not ``None``, the mark only stores this request, and is about no publisher.
    :ivar is_waiting: the daemon makes the node wait. Its events may be old, and ``skew_ms`` includes the wait. This
        holds until the node has a mark without it.
    :ivar voters: ``Hello.voters``, in the first mark of a stream that states it. While it is unset, it takes no space.
    """

    publisher: PublisherId
    first_seq: int
    last_seq: int
    events: int = 0
    lost: int = 0
    invalid: int = 0
    unknown: int = 0
    connected: bool | None = None
    skew_ms: int | None = None
    restated: bool = False
    refused: bool = False
    given_up: int = 0
    end: str = ""
    version: str | None = None
    silence: SilenceRequest | None = None
    is_waiting: bool = False
    voters: int | msgspec.UnsetType = msgspec.UNSET

    def with_voters(self, voters: int) -> PublisherMark:
        """Return this mark with the ``voters`` of a ``Hello``, in which 0 states nothing."""
        return replace(self, voters=voters) if voters else self

    @property
    def is_of_stream(self) -> bool:
        """Whether the mark describes the stream of its node, and not a refusal or the request of an operator.

        Any daemon may append these other marks, and their publisher need not occur anywhere else in the log.
        """
        return not self.refused and self.end != FORGOTTEN

    @property
    def is_of_node(self) -> bool:
        """Whether the publisher is a node of the cluster, and not a watcher's own stream."""
        return not is_watcher(self.publisher.incarnation)

    @property
    def interrupts_process(self) -> bool:
        """Whether a daemon has ended the stream of a node's own process, which probably runs on, and reconnects."""
        return self.end == INTERRUPTED and not self.publisher.is_of_watcher

    @property
    def forgets_node(self) -> bool:
        """Whether the mark is an operator's request to forget its node."""
        return self.end == FORGOTTEN and self.publisher.incarnation != SIMULATION_END


def token_refusals_mark(count: int) -> PublisherMark:
    """Return a mark that counts, in ``invalid``, the streams that a daemon has refused for their token.

    As that of a silence, it looks like the mark of a refused watcher, which other folds and earlier versions skip. It
    has no field of its own, because that would be stored with each message of each node.
    """
    placeholder = PublisherId(node=0, name="", incarnation=WATCHER)
    return PublisherMark(placeholder, first_seq=1, last_seq=0, invalid=count, refused=True, end=UNAUTHENTICATED)


def simulation_end_mark(node: int) -> PublisherMark:
    """Return a mark for the request to forget a simulation. The request is a window with one for each member.

    It has the form of an operator's request to forget the node, and differs from that in its incarnation.
    """
    placeholder = PublisherId(node, name="", incarnation=SIMULATION_END)
    return PublisherMark(placeholder, first_seq=1, last_seq=0, connected=False, end=FORGOTTEN)


def requests_simulation_end(marks: Sequence[PublisherMark]) -> bool:
    """Return whether the window with these marks is a request to forget a simulation."""
    return bool(marks) and marks[0].end == FORGOTTEN and marks[0].publisher.incarnation == SIMULATION_END


def marks_of_kept_events(marks: Sequence[PublisherMark], indexes: Sequence[int]) -> list[PublisherMark]:
    """Return the marks for a window that keeps only the events with these indexes, which are in order.

    Folds find the publisher of an event by the numbers of events in the marks.
    """
    corrected = []
    start = 0
    for mark in marks:
        end = start + mark.events
        kept_count = bisect_left(indexes, end) - bisect_left(indexes, start)
        corrected.append(mark if kept_count == mark.events else replace(mark, events=kept_count))
        start = end
    return corrected


def limit_marks(marks: Sequence[PublisherMark]) -> Sequence[PublisherMark]:
    """Return ``marks`` with their numbers limited to 64 bits; the same object if none is larger.

    A log repeats the write of a window until it succeeds, and stores no later window before. A mark that can't be
    encoded would therefore stop storage for all nodes. Only numbers that a node chooses, and sums of them, are checked.
    The others count events that were really received.
    """
    # Bitwise instead of ``max``, because this runs for each mark of each tick.
    used_bits = 0
    for mark in marks:
        used_bits |= mark.first_seq | mark.last_seq | mark.lost | mark.given_up
    if used_bits <= _MAX_NUMBER:
        return marks
    return [_limit_mark(mark) for mark in marks]


def _limit_mark(mark: PublisherMark) -> PublisherMark:
    return replace(
        mark,
        first_seq=min(mark.first_seq, _MAX_NUMBER),
        last_seq=min(mark.last_seq, _MAX_NUMBER),
        lost=min(mark.lost, _MAX_NUMBER),
        given_up=min(mark.given_up, _MAX_NUMBER),
    )

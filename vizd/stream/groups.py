"""Groups of clients that receive the same frames: each frame is made once and sent to all members.

    join_group     a client needs no messages of its own: it becomes a member
    wake           the log has grown: all groups become due, and ``serve_next_group`` sends their frames in turn
    leave_group    a client sends a message, its socket is full, or it disconnects: it continues alone, from the same
                   position

Each client costs one iteration of the loop in ``ClientGroup._send_frame``. That loop checks and counts nothing, since
it would do so twenty times a second for each of a thousand clients. What a client was sent is the difference between
the totals of the group when the client leaves and when it joined.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Protocol

from vizd.stream.frames import Frame
from vizd.stream.interfaces import IReader, TooFarBehind
from vizd.stream.traffic import SentCounts

__all__ = ["MAX_BYTES_PER_ITERATION", "ClientGroups", "GroupClient", "GroupMembership"]

MAX_BYTES_PER_ITERATION = 1 << 20
"""Once a client was sent this much in one reactor iteration, the others are served. A group that reaches it is
dissolved, and its clients continue alone."""

_Send = Callable[[Frame], None]


class GroupClient(Protocol):
    """A client, as this module needs it."""

    def on_send_failed(self, error: Exception) -> None:
        """Leave the group and close the connection: a frame could not be made or sent."""

    def on_group_dissolved(self) -> None:
        """Leave the group, and pull frames alone."""


class GroupMembership:
    """The membership of one client. Its own reader and counts stand still until ``update_client`` is called."""

    __slots__ = ("_group", "_reader", "_sent", "_sent_before", "client")

    def __init__(self, group: ClientGroup, reader: IReader, sent: SentCounts, client: GroupClient) -> None:
        """
        :param reader: the client's own reader.
        :param sent: the client's own counts.
        """
        self._group = group
        self._reader = reader
        self._sent = sent
        self._sent_before = group.sent.copy()
        self.client = client

    def update_client(self) -> None:
        """Bring the client's own reader and counts up to date with the group."""
        self._reader.move_to(self._group.reader)
        self._sent.add_counts(self._group.sent.since(self._sent_before))
        self._sent_before = self._group.sent.copy()

    def leave_group(self) -> None:
        """Leave the group; the client's own reader continues at the position of the group."""
        self.update_client()
        self._group.remove_member(self)


class ClientGroup:
    """Clients that share one reader.

    :ivar reader: the shared reader.
    :ivar sent: what was sent to each member since the group was made.
    """

    def __init__(self, reader: IReader, on_empty: Callable[[], object]) -> None:
        """:param on_empty: is called when the last member has left."""
        self.reader = reader.copy()
        self.sent = SentCounts()
        self._on_empty = on_empty
        self._members: dict[GroupMembership, _Send] = {}
        # A copy of the values of ``_members``; ``None``: they have changed since the last frame.
        self._senders: tuple[_Send, ...] | None = None

    def add_member(self, reader: IReader, sent: SentCounts, send: _Send, client: GroupClient) -> GroupMembership:
        """Add a client whose reader is at the position of the group. The parameters are those of ``join_group``."""
        self.reader.merge_reader(reader)
        membership = GroupMembership(self, reader, sent, client)
        self._members[membership] = send
        self._senders = None
        return membership

    def remove_member(self, membership: GroupMembership) -> None:
        """Remove a member that leaves."""
        del self._members[membership]
        self._senders = None
        if not self._members:
            self._on_empty()

    def send_frames(self, now_ms: float) -> None:
        """Send the available frames to all members. Dissolve the group if they are too many, or it lags too far."""
        sent_bytes = 0
        try:
            while self._members:
                frame = self.reader.pull(now_ms)
                if frame is None:
                    return
                self.sent.add_frame(frame)
                self._send_frame(frame)
                sent_bytes += len(frame.payload)
                if sent_bytes >= MAX_BYTES_PER_ITERATION:
                    self.dissolve()
                    return
        except TooFarBehind:
            self.dissolve()
        except Exception as error:
            # The reader may have moved, so its clients would miss events without a gap.
            for membership in list(self._members):
                membership.client.on_send_failed(error)

    def _send_frame(self, frame: Frame) -> None:
        # The loop needs a copy, because a member leaves as soon as its socket is full.
        if self._senders is None:
            self._senders = tuple(self._members.values())
        for send in self._senders:
            try:
                send(frame)
            except Exception as error:
                # An error of one client must not affect the others.
                self._report_failure(send, error)

    def _report_failure(self, failed_send: _Send, error: Exception) -> None:
        for membership, send in list(self._members.items()):
            if send is failed_send:
                membership.client.on_send_failed(error)

    def dissolve(self) -> None:
        """Let each member continue alone."""
        for membership in list(self._members):
            membership.client.on_group_dissolved()


class ClientGroups:
    """All groups of one daemon, one for each key of a reader. A group is removed when its last member leaves."""

    def __init__(self) -> None:
        self._groups: dict[Hashable, ClientGroup] = {}
        # An ordered set: a queue in which each group is at most once.
        self._due: OrderedDict[ClientGroup, None] = OrderedDict()

    def join_group(self, reader: IReader, sent: SentCounts, send: _Send, client: GroupClient) -> GroupMembership | None:
        """Add a client to the group with the key of its reader. The group is made if there is none.

        :param reader: the client's own reader.
        :param sent: the client's own counts, updated by ``GroupMembership.update_client``.
        :param send: sends a frame to the client.
        :return: the membership; ``None``: the group is at another position, so the client has to try again later.
        """
        key = reader.key
        group = self._groups.get(key)
        if group is None:
            group = ClientGroup(reader, on_empty=lambda: self._groups.pop(key))
            self._groups[key] = group
        elif not group.reader.is_at_position_of(reader):
            return None
        return group.add_member(reader, sent, send, client)

    def wake(self) -> None:
        """Make all groups due: the log has grown, or a budget or an interval may allow more.

        A group that is still due keeps its place, so each is served in turn however often this is called.
        """
        self._due.update(dict.fromkeys(self._groups.values()))

    def dissolve_all(self) -> None:
        """Let all clients continue alone, for a message that no group sends."""
        for group in list(self._groups.values()):
            group.dissolve()

    @property
    def has_due_group(self) -> bool:
        """Whether ``serve_next_group`` has something to do."""
        return bool(self._due)

    def serve_next_group(self, now_ms: float) -> None:
        """Send all available frames to the group that has been due for the longest time."""
        group, _ = self._due.popitem(last=False)
        group.send_frames(now_ms)

    def due_in_ms(self, now_ms: float) -> float | None:
        """Return in how many milliseconds to call ``wake`` if the log does not grow; ``None``: no group needs it."""
        delays_ms = [group.reader.due_in_ms(now_ms) for group in self._groups.values()]
        return min((delay_ms for delay_ms in delays_ms if delay_ms is not None), default=None)

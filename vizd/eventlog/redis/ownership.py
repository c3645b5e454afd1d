"""To which daemon each node belongs, so that only one daemon appends its events.

When a node connects, its daemon *claims* it and receives a fencing token. Redis stores events of a node only with the
node's newest token. If a daemon dies, another one *adopts* its nodes, to mark them as disconnected.

A daemon keeps its claim until another daemon claims the node. It then notices this in one of two ways: a window of the
other daemon contains the node, or Redis refuses the next append.

If a node connects while Redis is unavailable, it is a *guest*: its events are shown but not stored. When Redis stores
windows again, the node has to reconnect and sends all of these events again.

``Claims`` has the nodes of this daemon. ``NodeOwners`` learns those of all daemons from the log. ``NodeTakeover`` owns
both, and asks Redis for new claims.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from twisted.internet.defer import Deferred

from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.scripts import ADOPT, CLAIM, LOG, MAX_NODES, NODES
from vizd.eventlog.window import Window, WindowDraft
from vizd.events.facet import Facet
from vizd.util.listening_time import ListeningTime

__all__ = ["GUEST", "SILENT_AFTER_S", "Claim", "Claims", "NodeOwners", "NodeTakeover", "stream_nodes", "without_nodes"]

SILENT_AFTER_S = 5.0
"""A daemon appends at least one window a second. If there is none for this time, the daemon is dead or can't reach
Redis.
"""
MAX_STEP_S = 2.0
"""Of the time between two reads of the stream, at most this counts as silence of others: twice the longest window."""
MAX_DAEMONS = 1_024
"""Each start of a daemon adds an origin. Beyond this many, the one that has been silent the longest is forgotten."""


def stream_nodes(marks: Iterable[PublisherMark]) -> set[int]:
    """Return the nodes whose streams these marks describe. Appending such a mark needs the claim of its node."""
    return {mark.publisher.node for mark in marks if mark.is_of_stream}


def without_nodes(draft: WindowDraft, nodes: Collection[int]) -> WindowDraft:
    """Return ``draft`` without the marks and events of the streams of these nodes."""
    marks: list[PublisherMark] = []
    facets: list[Facet] = []
    fragments: list[bytes] = []
    start = 0
    for mark in draft.marks:
        end = start + mark.events
        is_removed = mark.is_of_stream and mark.publisher.node in nodes
        if not is_removed:
            marks.append(mark)
            facets += draft.facets[start:end]
            fragments += draft.fragments[start:end]
        start = end
    # Events after the last mark belong to no stream.
    facets += draft.facets[start:]
    fragments += draft.fragments[start:]
    return replace(draft, facets=facets, fragments=fragments, marks=marks)


@dataclass(frozen=True, slots=True)
class Claim:
    """The right to append the events of one node.

    :ivar token: is greater than all earlier tokens.
    :ivar seq: the newest window of the log when Redis issued the token.
    """

    token: int
    seq: int


GUEST = Claim(token=0, seq=2**63)
"""The claim of a guest, which Redis has not issued. Its seq is so high that no window of another daemon ends it."""


def _origin_in(stored_claim: bytes | None) -> str:
    """Return the name of the daemon in a claim as Redis has it; empty if there is none."""
    _token, _, origin = (stored_claim or b"").decode().partition(":")
    return origin


class Claims:
    """The claims of this daemon."""

    def __init__(self, origin: str) -> None:
        self._origin = origin
        self._claims: dict[int, Claim] = {}
        self._former_nodes: set[int] = set()
        self._guests: set[int] = set()
        self._listeners: list[Callable[[int], object]] = []

    def listen_lost(self, listener: Callable[[int], object]) -> None:
        """Call ``listener`` in the reactor thread with each node that does not belong to this daemon any more."""
        self._listeners.append(listener)

    def __contains__(self, node: int) -> bool:
        """Return whether the node belongs to this daemon. Can be called in any thread."""
        return node in self._claims

    def was_claimed(self, node: int) -> bool:
        """Return whether this daemon has lost the node. Some of the node's events may still wait in the daemon."""
        return node in self._former_nodes

    def add_claim(self, node: int, claim: Claim) -> None:
        """Add a claim, unless the node has a newer one. Beyond ``MAX_NODES``, the oldest claim is lost."""
        self._former_nodes.discard(node)
        current = self._claims.get(node)
        if current is None and len(self._claims) >= MAX_NODES:
            oldest_node = next(iter(self._claims))
            self._remove_claim(oldest_node)
        if current is None or current.token < claim.token:
            self._claims[node] = claim

    def add_guest(self, node: int) -> None:
        """Add the node as a guest."""
        # ``add_claim`` would keep a claim with a higher token.
        self._claims.pop(node, None)
        self.add_claim(node, GUEST)
        self._guests.add(node)

    def remove_guests(self) -> None:
        """Remove all guests, because Redis stores windows again."""
        guests = self._guests
        self._guests = set()
        for node in guests:
            if self._claims.get(node) is GUEST:
                self._remove_claim(node)

    def filter_draft(self, draft: WindowDraft) -> tuple[WindowDraft, Mapping[int, int]]:
        """Return the part of ``draft`` that belongs to this daemon, and the token of each of its nodes.

        The other nodes are reported as lost.
        """
        nodes = stream_nodes(draft.marks)
        foreign_nodes = {node for node in nodes if node not in self._claims}
        for node in foreign_nodes:
            self._report_lost(node)
        if foreign_nodes:
            draft = without_nodes(draft, foreign_nodes)
        tokens = {node: self._claims[node].token for node in nodes - foreign_nodes}
        return draft, tokens

    def remove_refused(self, tokens: Mapping[int, int], nodes: Collection[int]) -> None:
        """Remove the claims of ``nodes``, because Redis has refused their ``tokens``."""
        for node in nodes:
            claim = self._claims.get(node)
            # The node may have been claimed again since the window was appended.
            if claim is not None and claim.token == tokens.get(node):
                self._remove_claim(node)

    def process_window(self, window: Window) -> None:
        """Remove the claims of nodes in ``window``, if another daemon has appended it."""
        if window.origin == self._origin:
            return
        for node in stream_nodes(window.marks):
            claim = self._claims.get(node)
            # A window from before the claim is one of the previous owner.
            if claim is not None and window.seq > claim.seq:
                self._remove_claim(node)

    def _remove_claim(self, node: int) -> None:
        del self._claims[node]
        if len(self._former_nodes) >= MAX_NODES:
            # Any node: the set only has to stay bounded.
            self._former_nodes.pop()
        self._former_nodes.add(node)
        self._report_lost(node)

    def _report_lost(self, node: int) -> None:
        for listener in self._listeners:
            listener(node)


class _Owner(NamedTuple):
    """The connected process of a node, and the daemon to which it is connected."""

    publisher: PublisherId
    origin: str


class _LastWindow(NamedTuple):
    """When the last window of a daemon was read.

    :ivar at_s: by the monotonic clock.
    :ivar listened_s: by a clock that leaves out the pauses of this daemon: ``ListeningTime.seconds``.
    """

    at_s: float
    listened_s: float


class NodeOwners:
    """Learns from the windows of the log to which daemon each node is connected, and which daemons are silent.

    Silence is measured only up to the last read that reached the end of the stream, and without the pauses of this
    daemon. Otherwise a daemon that is slow or was paused would take the others for dead.
    """

    def __init__(self, now_s: float) -> None:
        """:param now_s: the time of a monotonic clock."""
        self._listened = ListeningTime(now_s, MAX_STEP_S)
        self._start = _LastWindow(now_s, 0.0)
        """Counts as the last window of a daemon of which none has been read."""
        self._last_windows: dict[str, _LastWindow] = {}
        """By origin; the daemon that has been silent the longest is first."""
        self._owners: dict[int, _Owner] = {}

    def fold(self, window: Window, now_s: float) -> None:
        """Process the next window of the log, which was read at ``now_s``."""
        # Move the daemon to the end.
        self._last_windows.pop(window.origin, None)
        self._last_windows[window.origin] = _LastWindow(now_s, self._listened.seconds)
        if len(self._last_windows) > MAX_DAEMONS:
            longest_silent = next(iter(self._last_windows))
            del self._last_windows[longest_silent]
        for mark in window.marks:
            if mark.is_of_stream:
                self._process_mark(mark, window.origin)

    def _process_mark(self, mark: PublisherMark, origin: str) -> None:
        publisher = mark.publisher
        owner = self._owners.get(publisher.node)
        # Marks of a replaced process can arrive late. Only a connect introduces another process.
        if owner is not None and owner.publisher != publisher and not mark.connected:
            return
        if mark.connected is False:
            self._owners.pop(publisher.node, None)
        else:
            self._owners[publisher.node] = _Owner(publisher, origin)

    def note_read(self, until_s: float) -> None:
        """Note that all windows that were in the stream at this time have been processed.

        :param until_s: by the same clock as ``now_s``.
        """
        self._listened.count_until(until_s)

    def add_owner(self, publisher: PublisherId, origin: str) -> None:
        """Add the daemon of a publisher that was connected before the first window that this object has processed."""
        self._owners.setdefault(publisher.node, _Owner(publisher, origin))

    def __contains__(self, node: int) -> bool:
        """Return whether the node is known to be connected to a daemon."""
        return node in self._owners

    def origin_of(self, node: int) -> str | None:
        """Return the name of the daemon to which a node is connected; ``None`` if there is none, or it is not known."""
        owner = self._owners.get(node)
        return owner.origin if owner else None

    def start_listening(self) -> None:
        """Start to measure the silence of daemons. The log must have been read to its end."""
        self._start = _LastWindow(self._listened.counted_until_s, self._listened.seconds)
        self._last_windows.clear()

    def orphaned_publishers(self) -> dict[PublisherId, str]:
        """Return the publishers that are connected to a silent daemon, and the name of that daemon."""
        return {publisher: origin for publisher, origin in self._owners.values() if self._is_silent(origin)}

    def _is_silent(self, origin: str) -> bool:
        last = self._last_windows.get(origin, self._start)
        # The listening time leaves out pauses. But it also counts the duration of the read that has brought the window,
        # so it is limited to the time that has really passed.
        passed_s = self._listened.counted_until_s - last.at_s
        listened_s = self._listened.seconds - last.listened_s
        return min(passed_s, listened_s) >= SILENT_AFTER_S


class NodeTakeover:
    """Asks Redis to assign nodes to this daemon.

    :ivar claims: the nodes of this daemon.
    :ivar owners: the daemons of all nodes.
    """

    def __init__(
        self,
        epoch: bytes,
        origin: str,
        now_s: float,
        connection: Callable[[], RedisConnection],
        wait_for_seq: Callable[[int], Deferred[None]],
    ) -> None:
        """
        :param now_s: the time of a monotonic clock.
        :param connection: returns the connection for commands; raises ``RedisError`` if there is none.
        :param wait_for_seq: returns a deferred that fires when the log has reached a seq.
        """
        self._epoch = epoch
        self._origin = origin
        self._connection = connection
        self._wait_for_seq = wait_for_seq
        self.claims = Claims(origin)
        self.owners = NodeOwners(now_s)

    def fold(self, window: Window, now_s: float) -> None:
        """Process the next window of the log, which was read at ``now_s``."""
        self.owners.fold(window, now_s)
        self.claims.process_window(window)

    async def claim(self, node: int) -> None:
        """Assign the node to this daemon. Return when the log has all events that its earlier daemons have appended.

        :raises RedisError: Redis is unavailable, or contains another log.
        """
        status, *numbers = await self._run_script(CLAIM, node)
        if status != b"ok":
            raise RedisError("there is another log in Redis")
        token, seq = map(int, numbers)
        self.claims.add_claim(node, Claim(token, seq))
        await self._wait_for_seq(seq)

    async def is_at_other_daemon(self, node: int) -> bool:
        """Return whether another daemon has the node's claim, and is the one to which the log shows it connected.

        Without Redis this is false. The node then becomes a guest, which takes nothing from any daemon.
        """
        try:
            [claim] = await self._connection().call("HMGET", NODES, node)
        except RedisError:
            return False
        origin = _origin_in(claim)
        # The daemon of a node is not known at once after this daemon's start.
        return origin not in ("", self._origin) and self.owners.origin_of(node) in (origin, None)

    async def adopt_orphans(self) -> list[PublisherId]:
        """Take over the nodes of silent daemons. Return them, so that the caller marks them as disconnected.

        :raises RedisError: Redis is unavailable.
        """
        orphans = {
            publisher: origin
            for publisher, origin in self.owners.orphaned_publishers().items()
            if publisher.node not in self.claims
        }
        if not orphans:
            return []
        arguments: list[str | int] = []
        for publisher, origin in orphans.items():
            arguments += [publisher.node, origin]
        status, *numbers = await self._run_script(ADOPT, *arguments)
        if status != b"ok":
            # Redis contains another log, which the next append also finds out.
            return []
        seq, *nodes_and_tokens = map(int, numbers)
        # Nodes and tokens alternate.
        tokens = dict(zip(nodes_and_tokens[::2], nodes_and_tokens[1::2], strict=True))
        for node, token in tokens.items():
            self.claims.add_claim(node, Claim(token, seq))
        await self._wait_for_seq(seq)
        return [publisher for publisher in orphans if publisher.node in tokens]

    async def read_owners(self, publishers: Iterable[PublisherId]) -> None:
        """Ask Redis for the daemons of those ``publishers`` that ``owners`` has not seen in any window.

        :raises RedisError: Redis is unavailable.
        """
        unknown = [publisher for publisher in publishers if publisher.node not in self.owners]
        if not unknown:
            return
        nodes = [publisher.node for publisher in unknown]
        claims = await self._connection().call("HMGET", NODES, *nodes)
        for publisher, claim in zip(unknown, claims, strict=True):
            # A node without a claim gets a daemon without a name. That one is silent, so the node is adopted.
            self.owners.add_owner(publisher, _origin_in(claim))

    async def _run_script(self, script: str, *arguments: str | int) -> Any:
        return await self._connection().run_script(script, [LOG, NODES], [self._epoch.hex(), self._origin, *arguments])

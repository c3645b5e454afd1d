"""How far the log has the events of each publisher, so that a restarted daemon answers ``Hello`` as before.

This is computed from the marks of the windows, which say what happened to the stream of each publisher. A publisher is
one run of a node's process, also called an *incarnation*. It numbers its events with *seqs*, and the answer to its
``Hello`` says from which seq on it has to send them. After a restart, the ingest fills its registry from this fold.
"""

from collections.abc import Callable, Iterable, Iterator

import msgspec

from vizd.eventlog.marks import FENCING_MS, Identity, PublisherId, PublisherMark
from vizd.eventlog.window import Window
from vizd.state.codec import KeyframeCodec
from vizd.state.snapshots import CopiedDict, Entries

__all__ = ["StoredPublisher", "StoredPublishers"]


class StoredPublisher(msgspec.Struct, array_like=True):
    """What the log says about one incarnation. Keyframes store it as an array, so the fields must keep their order.

    :ivar stored_through: the log has all events up to this seq, except lost ones.
    :ivar accounted_through: all events up to this seq are stored, or known to be lost.
    :ivar given_up: the number of events that the process dropped before they had a seq.
    :ivar connected: its stream is open.
    :ivar fenced: a newer process of the same node has replaced it.
    :ivar is_interrupted: a daemon has ended its last stream. It may still run, so the next process does not fence it.
    :ivar fences_ms: when it will have had its number for long enough to fence the earlier processes; else 0.
    """

    stored_through: int
    accounted_through: int
    given_up: int = 0
    connected: bool = True
    fenced: bool = False
    is_interrupted: bool = False
    fences_ms: int = 0


class _Known(msgspec.Struct, array_like=True, tag="known"):
    """Some of the incarnations in a keyframe, in the order in which they connected."""

    known: Entries


_codec: KeyframeCodec[_Known] = KeyframeCodec(1, _Known)


class StoredPublishers:
    """Computes the data of all incarnations from the windows of a log, from its start or from a keyframe.

    :cvar MAX_KNOWN: the maximum number of incarnations, as in the registry. Beyond it, a new one replaces an old one.
    """

    MAX_KNOWN = 10_000

    def __init__(self) -> None:
        self._known: CopiedDict[PublisherId, StoredPublisher] = CopiedDict(tuple[PublisherId, StoredPublisher])
        self._unfenced: dict[Identity, set[PublisherId]] = {}
        self._fencing: set[PublisherId] = set()
        """The incarnations that have a ``fences_ms``."""
        self._to_restate: set[PublisherId] = set()

    def __iter__(self) -> Iterator[tuple[PublisherId, StoredPublisher]]:
        """Iterate over all incarnations, in the order in which they connected."""
        return iter(self._known.items())

    def connected(self) -> list[PublisherId]:
        """Return the publishers whose streams are open, and that no newer process has replaced."""
        return [publisher for publisher, stored in self if stored.connected and not stored.fenced]

    def is_fenced(self, publisher: PublisherId) -> bool:
        """Return whether a newer process of the same node has replaced this one."""
        stored = self._known.get(publisher)
        return stored is not None and stored.fenced

    def real_nodes(self) -> set[int]:
        """Return the numbers under which real nodes, or watchers in their names, have published."""
        return {publisher.node for publisher in self._known if publisher.is_real_node}

    def require_restating(self) -> None:
        """Note that the daemon lacks earlier events of all incarnations that are known now. No keyframe has this."""
        self._to_restate = set(self._known)

    def has_to_restate(self, publisher: PublisherId) -> bool:
        """Return whether ``require_restating`` has included an incarnation, and it has not restated since."""
        return publisher in self._to_restate

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        for mark in window.marks:
            if mark.is_of_stream:
                self._fold_mark(mark, window.end_ms)
        if self._fencing:
            self._fence_due(window.end_ms)

    def _fold_mark(self, mark: PublisherMark, now_ms: int) -> None:
        publisher = mark.publisher
        stored: StoredPublisher | None = self._known.get(publisher)
        if stored is None:
            stored = self._add_publisher(mark)
        elif mark.connected:
            # Move it to the end, to keep the order of the connects.
            self._known[publisher] = self._known.pop(publisher)
        if mark.connected:
            self._process_connect(publisher, stored, now_ms)

        if mark.restated:
            self._to_restate.discard(publisher)
        if mark.lost:
            # Events that the process has given up are lost too, but have never had a seq.
            newly_given_up = max(0, mark.given_up - stored.given_up)
            stored.accounted_through += max(0, mark.lost - newly_given_up)
        if mark.last_seq > stored.stored_through:
            stored.stored_through = mark.last_seq
            stored.accounted_through = max(stored.accounted_through, mark.last_seq)
        if mark.given_up > stored.given_up:
            stored.given_up = mark.given_up
        # ``connected`` is ``None`` in the mark of a message, which also shows that the stream is open.
        stored.connected = mark.connected is not False
        stored.is_interrupted = mark.interrupts_process

    def _add_publisher(self, mark: PublisherMark) -> StoredPublisher:
        """Add the incarnation of which this is the first mark."""
        if len(self._known) >= self.MAX_KNOWN:
            self._evict_one()
        publisher = mark.publisher
        # In the first mark of an incarnation, ``last_seq`` is ``Hello.acked_through``.
        stored = StoredPublisher(stored_through=mark.last_seq, accounted_through=mark.last_seq)
        self._known[publisher] = stored
        if not mark.connected and publisher.identity in self._unfenced:
            # This is a late mark of a process that another one has replaced.
            stored.fenced = True
        else:
            self._unfenced.setdefault(publisher.identity, set()).add(publisher)
        return stored

    def _evict_one(self) -> None:
        """Delete the oldest incarnation that is disconnected or, if all are connected, the oldest one."""
        oldest = next(iter(self._known))
        disconnected = (publisher for publisher, stored in self._known.items() if not stored.connected)
        evicted = next(disconnected, oldest)
        del self._known[evicted]
        self._fencing.discard(evicted)
        self._drop_unfenced(evicted)

    # Fencing, as in the registry.

    def _process_connect(self, publisher: PublisherId, stored: StoredPublisher, now_ms: int) -> None:
        stored.fenced = False
        stored.fences_ms = now_ms + FENCING_MS
        self._fencing.add(publisher)
        self._unfenced.setdefault(publisher.identity, set()).add(publisher)

        def is_replaced(earlier: PublisherId) -> bool:
            # A daemon that has lost its claim can't mark the end of a stream, which must not seem open for longer.
            return publisher.fences_at_once(earlier) or (publisher.fences(earlier) and self._known[earlier].connected)

        self._fence(publisher, is_replaced)

    def _fence_due(self, now_ms: int) -> None:
        for publisher in list(self._fencing):
            stored = self._known[publisher]
            has_number = stored.connected and not stored.fenced
            if has_number and now_ms < stored.fences_ms:
                continue
            stored.fences_ms = 0
            self._fencing.remove(publisher)
            if has_number:
                self._fence(publisher, publisher.fences)

    def _fence(self, publisher: PublisherId, is_replaced: Callable[[PublisherId], bool]) -> None:
        """Fence the incarnations with the number and the name of a publisher that it replaces."""
        for identity in publisher.rival_identities:
            for earlier in list(self._unfenced.get(identity, ())):
                if not self._known[earlier].is_interrupted and is_replaced(earlier):
                    self._known[earlier].fenced = True
                    self._drop_unfenced(earlier)

    def _drop_unfenced(self, publisher: PublisherId) -> None:
        unfenced = self._unfenced.get(publisher.identity, set())
        unfenced.discard(publisher)
        if not unfenced:
            self._unfenced.pop(publisher.identity, None)

    # Keyframes.

    def keyframe(self) -> Iterator[bytes]:
        """Return the pieces of a keyframe with the current content. Windows can be folded while they are read."""
        return _codec.encode_contents(map(_Known, self._known.copy_in_parts()))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        known: list[tuple[PublisherId, StoredPublisher]] = []
        for content in _codec.decode_pieces(pieces):
            known += self._known.decode_entries(content.known)
        self._known.update(known)
        for publisher, stored in known:
            if not stored.fenced:
                self._unfenced.setdefault(publisher.identity, set()).add(publisher)
            if stored.fences_ms:
                self._fencing.add(publisher)

"""Stores the last seqs of each publisher in the log, so that a restarted daemon answers ``Hello`` as before.

A fold over the marks of the log's windows. For each incarnation it has the same data as the registry of the ingest, as
far as the events are stored.
"""

from collections.abc import Iterable, Iterator

import msgspec

from vizd.eventlog.window import PublisherId, PublisherMark, Window
from vizd.state.codec import KeyframeCodec
from vizd.state.snapshots import CopiedDict, Entries

__all__ = ["StoredPublisher", "StoredPublishers"]


class StoredPublisher(msgspec.Struct, array_like=True):
    """The data of one incarnation.

    :ivar stored_through: the log has all events up to this seq, except lost ones.
    :ivar accounted_through: all events up to this seq are stored, or known to be lost.
    :ivar given_up: the number of events that the process dropped before they had a seq.
    :ivar connected: its stream is open.
    :ivar fenced: a newer process of the same node has replaced it.
    """

    stored_through: int
    accounted_through: int
    given_up: int = 0
    connected: bool = True
    fenced: bool = False


class _Known(msgspec.Struct, array_like=True, tag="known"):
    """Some of the incarnations in a keyframe, in the order in which they connected."""

    known: Entries


_codec: KeyframeCodec[_Known] = KeyframeCodec(1, _Known)


class StoredPublishers:
    """Computes the data of all incarnations from the windows of a log, from its beginning or from a keyframe.

    :cvar MAX_KNOWN: the maximum number of incarnations, as in the registry. Beyond it, the first one that connected and
        is not connected any more is deleted.
    """

    MAX_KNOWN = 10_000

    def __init__(self) -> None:
        self._known: CopiedDict[PublisherId, StoredPublisher] = CopiedDict(tuple[PublisherId, StoredPublisher])
        self._newest: dict[tuple[int, str], PublisherId] = {}

    def __iter__(self) -> Iterator[tuple[PublisherId, StoredPublisher]]:
        """Iterate over all incarnations, in the order in which they connected."""
        return iter(self._known.items())

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        for mark in window.marks:
            if mark.is_of_stream:
                self._fold_mark(mark)

    def _fold_mark(self, mark: PublisherMark) -> None:
        publisher = mark.publisher
        stored: StoredPublisher | None = self._known.get(publisher)
        if stored is None:
            # In the first mark of an incarnation, ``last_seq`` is ``Hello.acked_through``.
            stored = self._add_publisher(publisher, StoredPublisher(mark.last_seq, mark.last_seq, fenced=True))
            if mark.connected or (publisher.node, publisher.name) not in self._newest:
                self._set_newest_process(publisher, stored)
        elif mark.connected:
            self._known[publisher] = self._known.pop(publisher)
            self._set_newest_process(publisher, stored)
        if mark.lost:
            stored.accounted_through += max(0, mark.lost - max(0, mark.given_up - stored.given_up))
        if mark.last_seq > stored.stored_through:
            stored.stored_through = mark.last_seq
            stored.accounted_through = max(stored.accounted_through, mark.last_seq)
        if mark.given_up > stored.given_up:
            stored.given_up = mark.given_up
        stored.connected = mark.connected is not False

    def _add_publisher(self, publisher: PublisherId, stored: StoredPublisher) -> StoredPublisher:
        if len(self._known) >= self.MAX_KNOWN:
            gone = next((each for each, known in self._known.items() if not known.connected), next(iter(self._known)))
            del self._known[gone]
            if self._newest.get((gone.node, gone.name)) == gone:
                del self._newest[gone.node, gone.name]
        self._known[publisher] = stored
        return stored

    def _set_newest_process(self, publisher: PublisherId, stored: StoredPublisher) -> None:
        """Make this the newest process with its node number and name, and fence the previous one."""
        identity = publisher.node, publisher.name
        before = self._newest.get(identity)
        if before is not None and publisher.fences(before):
            self._known[before].fenced = True
        self._newest[identity] = publisher
        stored.fenced = False

    # Keyframes.

    def keyframe(self) -> Iterator[bytes]:
        """Yield the pieces of a keyframe with the current content. Windows can be folded in between."""
        return _codec.encode_contents(map(_Known, self._known.copy_in_parts()))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        known: list[tuple[PublisherId, StoredPublisher]] = []
        for content in _codec.decode_pieces(pieces):
            known += self._known.decode_entries(content.known)
        self._known.update(known)
        self._newest = {(each.node, each.name): each for each, stored in known if not stored.fenced}

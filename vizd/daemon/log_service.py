"""The log as a service: creates it, continues what an earlier daemon has stored, and closes it.

A log comes with its folds, the objects that compute the state, the verdicts and all other results from its windows.
After a restart they are restored from the newest keyframe, and then process the windows after it again.
"""

import secrets
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from twisted.application.service import Service
from twisted.internet.defer import Deferred, ensureDeferred

from vizd.config.options import Config
from vizd.eventlog.interfaces import EPOCH_BYTES, ILog
from vizd.eventlog.marks import INTERRUPTED, PublisherId, PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import WindowDraft
from vizd.folds import PART_RETENTION_MS, Folds, Settings
from vizd.ingest.registry import KnownPublisher, Registry
from vizd.state.stored_publishers import StoredPublisher, StoredPublishers
from vizd.util.reactor_interfaces import IThreadedReactor

if TYPE_CHECKING:
    from vizd.eventlog.disk.log import DiskLog

__all__ = ["LogService", "create_folds", "disconnect_mark", "known_publishers", "open_log"]


def create_folds(config: Config) -> Folds:
    """Return folds that have seen no window yet."""
    settings = Settings(
        max_age_ms=config.buffer_ms,
        incident_end_ms=config.incident_end_s * 1_000,
        thresholds=config.thresholds,
        coalesce_ms=config.coalesce_ms,
    )
    return Folds(settings)


def open_log(
    config: Config,
    folds: Folds,
    registry: Registry,
    reactor: IThreadedReactor,
    monotonic: Callable[[], float] = time.monotonic,
) -> ILog:
    """Return a new log in memory, or with ``--data-dir`` the log on disk.

    :param folds: new folds. They are given what the log on disk contains.
    :param registry: a new registry. It is given the publishers of that log, so that their nodes can continue.
    :param monotonic: a monotonic clock, in seconds.
    :raises UnusableDirectory: the directory can't be used.
    """
    # Each window names the run of a daemon that has appended it.
    origin = secrets.token_hex(4)
    if config.data_dir is None:
        return MemoryLog(
            origin=origin,
            max_age_ms=config.buffer_ms,
            max_bytes=config.buffer_bytes,
            epoch=secrets.token_bytes(EPOCH_BYTES),
            keyframe=folds.state_pieces,
        )
    # With SQLite, this module takes memory that other daemons do not need.
    from vizd.eventlog.disk.log import DiskLog

    log = DiskLog(
        directory=config.data_dir,
        origin=origin,
        max_age_ms=config.buffer_ms,
        max_bytes=config.buffer_bytes,
        reactor=reactor,
        parts=folds.keyframe_parts,
        part_retention_ms=PART_RETENTION_MS,
        monotonic=monotonic,
    )
    _restore_folds(folds, log, config.buffer_ms)
    # A daemon that has died could not mark the ends of its streams. ``LogService`` does that at the start.
    unmarked = set(folds.publishers.connected())
    for known in known_publishers(folds.publishers):
        known.is_interrupted |= known.publisher in unmarked
        registry.add_stored_publisher(known)
    return log


def _restore_folds(folds: Folds, log: DiskLog, max_age_ms: int) -> None:
    """Restore the folds from the newest keyframe of the log, and give them the windows after it."""
    with log.open_restored_history() as history:
        if history.has_keyframe:
            folds.restore(history.position, history.newest_pieces, history.pieces_by_keyframe)
        elif history.position.seq:
            folds.start_without_keyframe(history.position)
        # The folds must not be trimmed earlier than they were before the restart: a finding could close, and open again
        # as a new one. So only the windows after the log's last trim tell the folds where the log now starts.
        trimmed_at_ms = (log.oldest.end_ms or 0) + max_age_ms
        for window in history.windows():
            oldest_ms = log.oldest_start_ms if window.end_ms > trimmed_at_ms else None
            folds.fold(window, oldest_ms)
    if log.oldest_start_ms is not None:
        folds.try_to_trim(log.oldest_start_ms)
    if folds.lacks_state:
        folds.publishers.require_restating()


def known_publishers(publishers: StoredPublishers, node: int | None = None) -> Iterator[KnownPublisher]:
    """Yield what the log contains about each publisher, in the order in which they connected.

    :param node: only the publishers of this node.
    """
    for publisher, stored in publishers:
        if node is None or publisher.node == node:
            yield KnownPublisher(
                publisher=publisher,
                stored_through=stored.stored_through,
                received_through=stored.stored_through,
                accounted_through=stored.accounted_through,
                given_up=stored.given_up,
                fenced=stored.fenced,
                is_interrupted=stored.is_interrupted,
                restate=publishers.has_to_restate(publisher),
            )


def disconnect_mark(publisher: PublisherId, stored: StoredPublisher) -> PublisherMark:
    """Return a mark, a record in a window, which says that a publisher has disconnected.

    It is for a publisher whose daemon has died, and so could not record this itself.

    :param stored: what the log contains about the publisher.
    """
    # Its range of seqs is empty, because it comes without events.
    return PublisherMark(
        publisher,
        first_seq=stored.stored_through + 1,
        last_seq=stored.stored_through,
        connected=False,
        given_up=stored.given_up,
        end=INTERRUPTED,
    )


class LogService(Service):
    """Starts and closes the log.

    :ivar folds: the folds over the whole log.
    """

    name = "log"

    def __init__(self, log: ILog, folds: Folds, is_shared: bool) -> None:
        """:param is_shared: other daemons also write to the log."""
        self.log = log
        self.folds = folds
        self._is_shared = is_shared

    def startService(self) -> None:
        """Start the log, and mark publishers as disconnected that were connected when an earlier daemon stopped."""
        super().startService()
        # A shared log was started in order to read it, and its publishers may be connected to other daemons.
        if self._is_shared:
            return
        marks = [disconnect_mark(publisher, stored) for publisher, stored in self.folds.publishers if stored.connected]
        self.log.start()
        if marks:
            end_ms = self.log.head.end_ms or 0
            self.log.append(WindowDraft(opened_ms=end_ms, length_ms=0, facets=[], fragments=[], marks=marks))

    def stopService(self) -> Deferred[None]:
        """Close the log."""
        super().stopService()
        return ensureDeferred(self.log.close())

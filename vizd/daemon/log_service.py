"""The log as a service: creates it, continues what an earlier daemon has stored, and closes it."""

import secrets
import time
from collections.abc import Callable, Iterator
from typing import Any

from twisted.application.service import Service
from twisted.internet.defer import Deferred, ensureDeferred

from vizd.config.options import Config
from vizd.eventlog.interfaces import EPOCH_BYTES, ILog
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import INTERRUPTED, PublisherId, PublisherMark, WindowDraft
from vizd.folds import PART_RETENTION_MS, Folds
from vizd.ingest.registry import KnownPublisher, Registry
from vizd.state.stored_publishers import StoredPublisher

__all__ = ["LogService", "disconnect_mark", "stored_publishers", "open_log"]


def open_log(
    config: Config, folds: Folds, registry: Registry, reactor: Any, monotonic: Callable[[], float] = time.monotonic
) -> ILog:
    """Return the log that ``config`` selects, with its content in ``folds`` and ``registry``.

    Neither may have been used before.

    :param reactor: provides IReactorFromThreads and IReactorTime.
    :param monotonic: a monotonic clock, in seconds.
    :raises UnusableDirectory: the directory can't be used.
    """
    origin = secrets.token_hex(4)
    max_age_ms, max_bytes = config.buffer_minutes * 60_000, config.buffer_mb << 20
    if config.data_dir is None:
        return MemoryLog(
            origin=origin,
            max_age_ms=max_age_ms,
            max_bytes=max_bytes,
            epoch=secrets.token_bytes(EPOCH_BYTES),
            keyframe=folds.state_pieces,
        )
    from vizd.eventlog.disk.log import DiskLog  # With SQLite, it takes memory that other daemons do not need.

    log = DiskLog(
        config.data_dir, origin, max_age_ms, max_bytes, reactor, folds.keyframe_parts, PART_RETENTION_MS, monotonic
    )
    with log.open_restored_history() as recalled:
        if recalled.position.seq:
            folds.restore(recalled.position, recalled.newest_pieces, recalled.pieces_by_keyframe)
        # When these windows were appended, the log still had older ones than now. If the folds were trimmed earlier
        # than they were then, a finding could close and open again as a new one.
        trimmed_ms = (log.oldest.end_ms or 0) + max_age_ms
        for window in recalled.windows():
            folds.fold(window, log.oldest_start_ms if window.end_ms > trimmed_ms else None)
    if log.oldest_start_ms is not None:
        folds.trim(log.oldest_start_ms)
    for known in stored_publishers(folds):
        registry.add_stored_publisher(known)
    return log


def stored_publishers(folds: Folds, node: int | None = None) -> Iterator[KnownPublisher]:
    """Yield what the log contains about all publishers, or about those of one node, in the order in which they
    connected.
    """
    for publisher, place in folds.positions:
        if node is None or publisher.node == node:
            through = place.stored_through
            yield KnownPublisher(
                publisher, through, through, place.accounted_through, place.given_up, fenced=place.fenced
            )


def disconnect_mark(publisher: PublisherId, stored: StoredPublisher) -> PublisherMark:
    """Return a mark that a publisher has disconnected, for a daemon that did not have its stream."""
    through = stored.stored_through
    return PublisherMark(publisher, through + 1, through, connected=False, given_up=stored.given_up, end=INTERRUPTED)


class LogService(Service):
    """Starts and closes the log.

    :ivar folds: the folds over the whole log.
    """

    name = "log"

    def __init__(self, log: ILog, folds: Folds, is_shared: bool) -> None:
        """:param is_shared: other daemons also write to the log. It has been started, in order to read it."""
        self.log = log
        self.folds = folds
        self._is_shared = is_shared

    def startService(self) -> None:
        """Start the log, and mark publishers as disconnected that were connected when an earlier daemon stopped."""
        super().startService()
        if self._is_shared:
            return
        marks = [disconnect_mark(publisher, place) for publisher, place in self.folds.positions if place.connected]
        self.log.start()
        if marks:
            self.log.append(WindowDraft(self.log.head.end_ms or 0, 0, [], [], marks))

    def stopService(self) -> Deferred[None]:
        """Close the log."""
        super().stopService()
        return ensureDeferred(self.log.close())

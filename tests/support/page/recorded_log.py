"""Writes the data directory of a daemon that has run for a while."""

from collections.abc import Callable, Container, Iterable, Iterator
from pathlib import Path

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock

from tests.support.eventlog.disk import InlineWorker
from tests.support.events.decoded import WindowEvent
from tests.support.folds.windows import mark
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.marks import SILENT, PublisherMark
from vizd.eventlog.window import WindowDraft
from vizd.events.facet import Facet
from vizd.folds import PART_RETENTION_MS, Folds, Settings

__all__ = ["write_log"]

HOUR_MS = 3_600_000
SECOND_MS = 1_000


def _stream_marks(facets: Iterable[Facet]) -> Iterator[PublisherMark]:
    for facet in facets:
        if facet.kind.name == "Alive":
            yield mark(facet.nodes[0], connected=True)
        elif facet.kind.name == "Confirm":
            yield mark(facet.nodes[0], connected=False, end=SILENT)


def write_log(
    directory: Path,
    from_ms: int,
    to_ms: int,
    events_at: Callable[[int], Iterable[WindowEvent]],
    gap_ms: Container[int] = (),
) -> None:
    """Write a log in which node 1 has sent events.

    A node connects when it is reported as alive, and falls silent when it is confirmed.

    :param events_at: returns the events of the second that begins at this time.
    :param gap_ms: the times without windows, as while the daemon was stopped.
    """
    folds = Folds(Settings(HOUR_MS))
    log = DiskLog(directory, "here", HOUR_MS, 1 << 30, Clock(), folds.keyframe_parts, PART_RETENTION_MS)
    log._start(InlineWorker(), [InlineWorker()])  # It writes at once, in this thread.
    folds.subscribe_to(log)
    for at_ms in range(from_ms, to_ms, SECOND_MS):
        if at_ms in gap_ms:
            continue
        events = list(events_at(at_ms))
        facets, fragments = [facet for facet, _ in events], [text for _, text in events]
        marks = [*_stream_marks(facets), mark(1, events=len(events), connected=True if at_ms == from_ms else None)]
        log.append(WindowDraft(at_ms, SECOND_MS, facets, fragments, marks))
    ensureDeferred(log.close())

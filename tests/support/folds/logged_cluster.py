"""A cluster whose windows are appended to a log in memory, with all folds over it."""

from collections.abc import Sequence

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.folds.windows import mark
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.requests import OperatorRequest
from vizd.eventlog.window import WindowDraft
from vizd.folds import Folds, Settings

__all__ = ["EPOCH", "START_MS", "LoggedCluster"]

EPOCH = b"an epoch"
START_MS = 1_765_000_000_000
HOUR_MS = 3_600_000


class LoggedCluster:
    """
    :ivar log: the log. :ivar folds: the folds over it.
    """

    def __init__(
        self, max_age_ms: int = HOUR_MS, incident_end_ms: int = 30_000, thresholds: Thresholds | None = None
    ) -> None:
        self.folds = Folds(Settings(max_age_ms, incident_end_ms, thresholds=thresholds or Thresholds()))
        self.log = MemoryLog("test", max_age_ms, 1 << 30, EPOCH, keyframe=self.folds.state_pieces)
        self.folds.subscribe_to(self.log)

    @property
    def now_ms(self) -> int:
        """The end of the newest window."""
        return self.log.head.end_ms or START_MS

    def happen(self, events: Sequence[WindowEvent] = (), *marks: PublisherMark, length_ms: int = 50) -> None:
        """Append a window. Events without a mark are from node 1."""
        counted = sum(each.events for each in marks)
        if counted < len(events):
            marks = (*marks, mark(1, events=len(events) - counted))
        facets, fragments = [facet for facet, _ in events], [text for _, text in events]
        self.log.append(WindowDraft(self.now_ms, length_ms, facets, fragments, marks))

    def request(self, *requests: OperatorRequest) -> None:
        """Append a window with these requests of operators."""
        self.log.append(WindowDraft(self.now_ms, 50, [], [], (), requests=requests))

    def wait(self, seconds: int) -> None:
        """Let time pass without events."""
        for _ in range(seconds):
            self.happen(length_ms=1_000)

    def connect(self, *nodes: int) -> None:
        """Open the streams of these nodes."""
        self.happen([], *(mark(node, connected=True) for node in nodes))

    def kill(self, node: int) -> None:
        """Close the stream of a node, and let node 1 confirm its death."""
        self.happen([window_event("Swim.Confirm", node=node)], mark(node, connected=False))

    def restart(self, node: int) -> None:
        """Connect a new process of a node, and let node 1 report it as alive."""
        self.happen([window_event("Swim.Alive", node=node)], mark(node, 2, connected=True))

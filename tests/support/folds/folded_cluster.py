"""A cluster whose windows are folded one by one, and the findings and incidents about it."""

from collections.abc import Sequence

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent
from tests.support.folds.windows import Windows, mark
from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.incidents.incident import Incident
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window
from vizd.folds import Folds, Settings

__all__ = ["FoldedCluster", "FoldedIncidents", "RuleTests", "restated"]

START_MS = 1_000_000
_HOUR_MS = 3_600_000


class FoldedCluster:
    """``Insight`` and the folds that it needs.

    :ivar heard: the calls of the listener: ``opened``, ``updated`` or ``closed``, and the finding.
    :ivar windows_position: the position after the newest window.
    """

    def __init__(self, thresholds: Thresholds | None = None) -> None:
        self.windows = Windows()
        self.folds = Folds(Settings(_HOUR_MS, thresholds=thresholds or Thresholds()))
        self.coverage = self.folds.coverage
        self.timeline = self.folds.timeline
        self.cluster = self.folds.cluster
        self.insight = self.folds.insight
        self.heard: list[tuple[str, Finding]] = []
        self.insight.listen(lambda finding, word: self.heard.append((word, finding)))
        self.now_ms = START_MS

    def fold(self, window: Window) -> None:
        self.windows_position = window.position
        for each in (self.coverage, self.timeline, self.cluster, self.insight):
            each.fold(window)

    def happen(self, events: Sequence[WindowEvent] = (), *marks: PublisherMark, after_ms: int = 0) -> None:
        """Fold a window of 50 ms, ``after_ms`` after the previous one, and one window a second in between."""
        self.wait(after_ms)
        counted = sum(each.events for each in marks)
        if counted < len(events):
            marks = (*marks, mark(1, events=len(events) - counted))
        self.fold(self.windows.make(self.now_ms, events, marks))
        self.now_ms += 50

    def wait(self, wait_ms: int) -> None:
        """Let time pass without events. The last window ends at the end of this time."""
        end_ms = self.now_ms + wait_ms
        while self.now_ms < end_ms:
            length_ms = min(1_000, end_ms - self.now_ms)
            self.fold(self.windows.make(self.now_ms, length_ms=length_ms))
            self.now_ms += length_ms

    def connect(self, *nodes: int, incarnation: int = 1) -> None:
        """Connect these nodes."""
        self.happen([], *(mark(node, incarnation, connected=True) for node in nodes))

    def disconnect(self, *nodes: int, incarnation: int = 1) -> None:
        """End the streams of these nodes."""
        self.happen([], *(mark(node, incarnation, connected=False) for node in nodes))

    def words(self, rule: str) -> list[str]:
        """Return what has happened to the findings of a rule: ``opened``, ``updated`` or ``closed``."""
        return [word for word, finding in self.heard if finding.rule == rule]


def restated(node: int, events: int) -> PublisherMark:
    """Return the mark of restated events."""
    return replace(mark(node, events=events), restated=True)


class RuleTests(SynchronousTestCase):
    """The base class for the tests of one rule."""

    rule: str

    def setUp(self) -> None:
        self.folded = FoldedCluster()
        self.happen, self.wait = self.folded.happen, self.folded.wait
        self.connect, self.disconnect = self.folded.connect, self.folded.disconnect

    @property
    def open(self) -> list[Finding]:
        return [each for each in self.folded.insight.open_findings() if each.rule == self.rule]

    @property
    def all(self) -> list[Finding]:
        return [each for each in self.folded.insight.findings() if each.rule == self.rule]

    def one(self) -> Finding:
        """Return the only open finding."""
        [finding] = self.open
        return finding

    def assertNothing(self) -> None:
        self.assertEqual(self.all, [])

    def assertClosed(self) -> None:
        """Check that there was one finding and that it is closed."""
        self.assertEqual([each.open for each in self.all], [False])

    def assertNoDataUntil(self, events: Sequence[WindowEvent], *marks: PublisherMark) -> None:
        self.assertIn(self.rule, self.folded.insight.no_data)
        self.happen(events, *marks)
        self.assertNotIn(self.rule, self.folded.insight.no_data)


class FoldedIncidents(FoldedCluster):
    """``Incidents`` and the folds that it needs.

    :ivar told: the calls of the listener: ``opened``, ``updated`` or ``closed``, and the incident.
    """

    def __init__(self, thresholds: Thresholds | None = None) -> None:
        super().__init__(thresholds)
        self.incidents = self.folds.incidents
        self.told: list[tuple[str, Incident]] = []
        self.incidents.listen(lambda incident, word: self.told.append((word, incident)))

    def fold(self, window: Window) -> None:
        super().fold(window)
        self.incidents.fold(window)

    def one(self) -> Incident:
        """Return the only incident."""
        [incident] = self.incidents.between(None, None)
        return incident

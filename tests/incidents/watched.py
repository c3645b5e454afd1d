"""A cluster whose windows are folded one by one, and the incidents in it."""

from tests.insight.watched import Watched
from vizd.eventlog.window import Window
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident
from vizd.insight.thresholds import Thresholds

__all__ = ["WatchedIncidents"]


class WatchedIncidents(Watched):
    """``Incidents`` and the folds that it needs.

    :ivar told: the calls of the listener: ``opened``, ``updated`` or ``closed``, and the incident.
    """

    def __init__(self, thresholds: Thresholds | None = None) -> None:
        super().__init__(thresholds)
        self.incidents = Incidents(self.insight)
        self.told: list[tuple[str, Incident]] = []
        self.incidents.listen(lambda incident, word: self.told.append((word, incident)))

    def fold(self, window: Window) -> None:
        super().fold(window)
        self.incidents.fold(window)

    def one(self) -> Incident:
        """Return the only incident."""
        [incident] = self.incidents.between(None, None)
        return incident

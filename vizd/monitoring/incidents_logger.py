"""Logs when an incident in the cluster begins, when it becomes more severe, and when it ends."""

from twisted.logger import Logger, LogLevel

from vizd.incidents.incident import Incident
from vizd.insight.finding import SEVERITIES

__all__ = ["IncidentsLogger"]

_logger = Logger("vizd.incidents")

_LEVELS = {"critical": LogLevel.critical, "warning": LogLevel.warn, "info": LogLevel.info}


class IncidentsLogger:
    """A listener of ``Incidents``. The level of a line is the severity of the incident, but ``info`` when it ends."""

    def __init__(self) -> None:
        self._severities: dict[str, str] = {}
        """The logged severity of each open incident, by id."""

    def __call__(self, incident: Incident, change: str) -> None:
        """
        :param change: ``opened``, ``updated`` or ``closed``.
        """
        if change == "closed":
            self._severities.pop(incident.id, None)
            self._log_end(incident)
            return
        # An incident that is updated without having been logged was open when the daemon started.
        logged = self._severities.setdefault(incident.id, SEVERITIES[-1] if change == "opened" else incident.severity)
        if change == "opened" or SEVERITIES.index(incident.severity) < SEVERITIES.index(logged):
            self._severities[incident.id] = incident.severity
            _logger.emit(
                _LEVELS[incident.severity], "{id}: {text}", id=incident.id, text=_text(incident), about=incident.cause
            )

    def _log_end(self, incident: Incident) -> None:
        if incident.part_of is not None:
            _logger.info("{id}: is a part of {whole}", id=incident.id, whole=incident.part_of)
            return
        lasted_s = ((incident.to_ms or incident.from_ms) - incident.from_ms) / 1_000
        _logger.info(
            "{id}: ended after {lasted_s:.1f} s: {text}", id=incident.id, lasted_s=lasted_s, text=_text(incident)
        )


def _text(incident: Incident) -> str:
    return f"{incident.title} {incident.rest}".rstrip()

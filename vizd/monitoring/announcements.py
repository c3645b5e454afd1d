"""Log lines about findings and incidents, and about a history that is shorter than configured."""

from twisted.logger import Logger, LogLevel

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window
from vizd.incidents.incident import Incident
from vizd.insight.finding import SEVERITIES, Finding

__all__ = ["FindingsLogger", "IncidentsLogger", "ShortHistoryWarning"]

_logger = Logger("vizd.findings")
_incidents_logger = Logger("vizd.incidents")
_retention_logger = Logger("vizd.retention")

_LEVELS = {"critical": LogLevel.critical, "warning": LogLevel.warn, "info": LogLevel.info}


class FindingsLogger:
    """A listener of ``Insight`` that logs when a finding opens, at the level of its severity, and when it closes."""

    def __call__(self, finding: Finding, change: str) -> None:
        """
        :param change: ``opened``, ``updated`` or ``closed``; updates are not logged.
        """
        if change == "opened":
            level = _LEVELS[finding.severity]
            doubt = "" if finding.conclusive else " (not conclusive: events are missing)"
            _logger.emit(
                level,
                "{rule}: {detail}{doubt}",
                rule=finding.rule,
                detail=finding.detail,
                doubt=doubt,
                about=finding.rule,
            )
        elif change == "closed":
            lasted_s = (finding.last_ms - finding.first_ms) / 1_000
            _logger.info(
                "{rule}: closed after {lasted_s:.1f} s: {detail}",
                rule=finding.rule,
                lasted_s=lasted_s,
                detail=finding.detail,
            )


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
            _incidents_logger.emit(
                _LEVELS[incident.severity], "{id}: {text}", id=incident.id, text=_text(incident), about=incident.cause
            )

    def _log_end(self, incident: Incident) -> None:
        if incident.part_of is not None:
            _incidents_logger.info("{id}: is a part of {whole}", id=incident.id, whole=incident.part_of)
            return
        lasted_s = ((incident.to_ms or incident.from_ms) - incident.from_ms) / 1_000
        _incidents_logger.info(
            "{id}: ended after {lasted_s:.1f} s: {text}", id=incident.id, lasted_s=lasted_s, text=_text(incident)
        )


def _text(incident: Incident) -> str:
    return f"{incident.title} {incident.rest}".rstrip()


class ShortHistoryWarning:
    """A listener of the log. It logs when the limit in bytes begins to shorten the history, and when this has ended."""

    def __init__(self, log: ILog, configured_minutes: int) -> None:
        """
        :param configured_minutes: ``--buffer-minutes``.
        """
        self._event_log = log
        self._configured_minutes = configured_minutes
        self._was_shortened = False

    def __call__(self, _: Window) -> None:
        if self._event_log.is_trimmed_by_size == self._was_shortened:
            return
        self._was_shortened = self._event_log.is_trimmed_by_size
        minutes = self._event_log.retention_ms / 60_000
        if self._was_shortened:
            _retention_logger.warn(
                "the log keeps {minutes:.1f} minutes instead of {asked}, because it is full: increase --buffer-mb,"
                " or free space on its disk",
                minutes=minutes,
                asked=self._configured_minutes,
            )
        else:
            _retention_logger.info("the log keeps {minutes:.1f} minutes again", minutes=minutes)

"""Writes findings, incidents, and a history that is shorter than configured to the daemon's log output.

The field ``about`` of a line is not part of its text. ``LogRateLimiter`` limits the lines for each value separately,
so that many findings of one rule do not hide those of another.
"""

from twisted.logger import Logger, LogLevel

from vizd.diagnosis.findings.finding import SEVERITIES, Finding
from vizd.diagnosis.incidents.incident import Incident
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window
from vizd.util.time_units import exact_duration_text

__all__ = ["FindingsLogger", "IncidentsLogger", "ShortHistoryWarning"]

_findings_logger = Logger("vizd.findings")
_incidents_logger = Logger("vizd.incidents")
_retention_logger = Logger("vizd.retention")

_LEVELS = {"critical": LogLevel.critical, "warning": LogLevel.warn, "info": LogLevel.info}


class FindingsLogger:
    """A listener of ``Insight`` that logs when a finding opens, at the level of its severity, and when it closes."""

    def __call__(self, finding: Finding, change: str) -> None:
        """:param change: ``opened``, ``updated`` or ``closed``; updates are not logged."""
        if change == "opened":
            level = _LEVELS[finding.severity]
            doubt = "" if finding.conclusive else " (not conclusive: events are missing)"
            _findings_logger.emit(
                level,
                "{rule}: {detail}{doubt}",
                rule=finding.rule,
                detail=finding.detail,
                doubt=doubt,
                about=finding.rule,
            )
        elif change == "closed":
            lasted_ms = finding.last_ms - finding.first_ms
            _findings_logger.info(
                "{rule}: closed after {lasted}: {detail}",
                rule=finding.rule,
                lasted=_lasted_text(lasted_ms),
                lasted_s=lasted_ms / 1_000,
                detail=finding.detail,
            )


class IncidentsLogger:
    """A listener of ``Incidents`` that logs when an incident opens, becomes more severe, and ends.

    The level of a line is the severity of the incident, but ``info`` when it ends.
    """

    def __init__(self) -> None:
        self._severities: dict[str, str] = {}
        """The logged severity of each open incident, by id."""

    def __call__(self, incident: Incident, change: str) -> None:
        """:param change: ``opened``, ``updated`` or ``closed``."""
        if change == "opened":
            self._log_open_incident(incident)
        elif change == "closed":
            self._severities.pop(incident.id, None)
            self._log_end(incident)
        else:
            # An incident that is updated without having been logged was open when the daemon started.
            logged_severity = self._severities.setdefault(incident.id, incident.severity)
            # ``SEVERITIES`` starts with the most severe.
            is_more_severe = SEVERITIES.index(incident.severity) < SEVERITIES.index(logged_severity)
            if is_more_severe:
                self._log_open_incident(incident)

    def _log_open_incident(self, incident: Incident) -> None:
        self._severities[incident.id] = incident.severity
        level = _LEVELS[incident.severity]
        _incidents_logger.emit(level, "{id}: {text}", id=incident.id, text=_text(incident), about=incident.cause)

    def _log_end(self, incident: Incident) -> None:
        # An incident also closes when it is merged into a larger one, although its problems last.
        if incident.part_of is not None:
            _incidents_logger.info("{id}: is a part of {whole}", id=incident.id, whole=incident.part_of)
            return
        to_ms = incident.to_ms or incident.from_ms
        lasted_ms = to_ms - incident.from_ms
        _incidents_logger.info(
            "{id}: ended after {lasted}: {text}",
            id=incident.id,
            lasted=_lasted_text(lasted_ms),
            lasted_s=lasted_ms / 1_000,
            text=_text(incident),
        )


def _text(incident: Incident) -> str:
    """Return the title, and the sentences after it if there are any."""
    return f"{incident.title} {incident.rest}".rstrip()


class ShortHistoryWarning:
    """A listener of the event log that logs when a lack of space starts to shorten the history, and when that ends."""

    def __init__(self, log: ILog, configured_minutes: int) -> None:
        """:param configured_minutes: ``--buffer-minutes``."""
        self._event_log = log
        self._configured_minutes = configured_minutes
        self._was_shortened = False

    def __call__(self, _: Window) -> None:
        is_shortened = self._event_log.is_trimmed_by_size
        if is_shortened == self._was_shortened:
            return
        self._was_shortened = is_shortened
        minutes = self._event_log.retention_ms / 60_000
        if is_shortened:
            _retention_logger.warn(
                "the log keeps {minutes:.1f} minutes instead of {asked}, because it is full: increase --buffer-mb,"
                " or free space on its disk",
                minutes=minutes,
                asked=self._configured_minutes,
            )
        else:
            _retention_logger.info("the log keeps {minutes:.1f} minutes again", minutes=minutes)


def _lasted_text(lasted_ms: int) -> str:
    """Return a duration for a log line, which rounds to the nearest tenth of a second."""
    half_tenth_ms = 50
    return exact_duration_text(lasted_ms + half_tenth_ms)

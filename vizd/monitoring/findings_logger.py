"""Logs when a problem in the cluster begins and when it is over."""

from twisted.logger import Logger, LogLevel

from vizd.insight.finding import Finding

__all__ = ["FindingsLogger"]

_logger = Logger("vizd.findings")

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

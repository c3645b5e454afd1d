"""Makes incidents from the findings, for a keyframe whose incidents are missing or damaged.

The findings are grouped in the order in which they have opened, as if they were new. They show less than the windows
did, so the incidents lack details such as the absences that have ended.
"""

from collections.abc import Iterable

from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.incidents.history.version_writer import VersionWriter
from vizd.diagnosis.incidents.tracking.grouping import Groups
from vizd.diagnosis.incidents.tracking.problem import Problem

__all__ = ["rebuild_from_findings"]


def rebuild_from_findings(findings: Iterable[Finding], groups: Groups, writer: VersionWriter, now_ms: int) -> None:
    """Group the findings. Incidents that are over by now get their last version; the others stay in ``groups``."""
    for finding in sorted(findings, key=_opening_order):
        _end_incidents(groups, writer, finding.first_ms)
        groups.add_problems([Problem.of_finding(finding)], finding.first_ms)
    _end_incidents(groups, writer, now_ms)


def _opening_order(finding: Finding) -> tuple[int, str]:
    """Return the seq of the window in which a finding opened, and its id."""
    return finding.opened_seq, finding.id


def _end_incidents(groups: Groups, writer: VersionWriter, at_ms: int) -> None:
    """End the incidents that were over at an instant."""
    for record in list(groups.records.values()):
        if record.lasting_rules:
            record.quiet_ms = None
            continue
        # No window has shown when it became quiet, so the end of its last problem stands for that.
        record.quiet_ms = max(problem.to_ms or 0 for problem in record.problems)
        if groups.is_over(record, at_ms):
            groups.remove_record(record)
            writer.write_ended(record, record.quiet_ms, has_left_over=False)

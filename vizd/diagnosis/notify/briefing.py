"""What a receiver has to know about an incident: its severity, its shards without writes, and its reported faults.

A receiver can miss any number of changes while it fails or waits, and should then get one message. So the notifier
keeps one such value for the incident, and one that each receiver has confirmed, and compares the two. A higher
severity, or a report that the receiver lacks, needs a page. Fewer shards need a ``BETTER``. ``Known`` decides when a
fault is reported.
"""

from typing import NamedTuple

import msgspec

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.response.faults import GROWTH, OUTAGE, Fault

__all__ = ["CRITICAL", "ENDED", "NOTHING", "Briefing", "Report", "level_of", "severity_of"]

# A level is a severity as a number that grows with it, from 1 to ``CRITICAL``. The end of an incident follows these.
CRITICAL = len(SEVERITIES)
ENDED = CRITICAL + 1


def level_of(severity: str) -> int:
    """Return 1 for the lowest severity, and ``CRITICAL`` for the highest."""
    return CRITICAL - SEVERITIES.index(severity)


def severity_of(level: int) -> str:
    """Return the severity for a result of ``level_of``."""
    return SEVERITIES[CRITICAL - level]


class Report(NamedTuple):
    """One occasion on which a fault was news.

    A node that dies again after a long recovery has the same ``Fault`` as before, and must page again. So a receiver's
    knowledge lists reports instead of faults.

    :ivar page: differs each time that the same fault is news.
    """

    fault: Fault
    page: str


class Briefing(msgspec.Struct, frozen=True):
    """What a receiver has to know about an incident, or what it has got.

    :ivar level: that of the highest severity so far, or ``ENDED``.
    :ivar shards: how many shards take no writes, or are at risk.
    """

    level: int = 0
    shards: int = 0
    reports: frozenset[Report] = frozenset()

    @property
    def losses(self) -> frozenset[Report]:
        """The reports that data may be lost."""
        return frozenset(report for report in self.reports if report.fault.is_loss)

    def faults_beyond(self, known: Briefing) -> set[Fault]:
        """Return the faults that somebody who knows the other briefing has yet to learn. A past outage is none."""
        faults = {report.fault for report in self.reports - known.reports}
        return faults if self.shards else faults - {OUTAGE, GROWTH}

    def is_beyond(self, known: Briefing) -> bool:
        """Return whether somebody who knows the other briefing has missed a page about an incident that is open."""
        return self.level != ENDED and (self.level > known.level or bool(self.faults_beyond(known)))

    def has_outage_beyond(self, known: Briefing) -> bool:
        """Return whether somebody who knows the other briefing has missed an outage, also one that is over."""
        return any(report.fault == OUTAGE for report in self.reports - known.reports)

    def has_loss_beyond(self, known: Briefing) -> bool:
        """Return whether somebody who knows the other briefing has missed a possible loss of data."""
        return not self.losses <= known.reports

    def is_better_than(self, known: Briefing) -> bool:
        """Return whether fewer shards are affected, an outage has come and gone, or all losses are disproved."""
        return self.shards < known.shards or self.has_outage_beyond(known) or (bool(known.losses) and not self.losses)

    def merged_with(self, other: Briefing, shared_shards: int) -> Briefing:
        """Return the briefing of two incidents that have become one. Up to ``shared_shards`` are counted by both."""
        return Briefing(
            level=max(self.level, other.level),
            shards=self.shards + other.shards - min(shared_shards, self.shards, other.shards),
            reports=self.reports | other.reports,
        )


NOTHING = Briefing()
"""What a receiver knows before its first message."""

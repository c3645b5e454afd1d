"""The problems that the summary can lead with, and how it keeps the lesser ones steady.

A measurement near its limit crosses it every few seconds, on one node after another. The summary therefore keeps what
it has said about a lesser problem for some seconds. It never delays a statement about writes, or a critical one.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from vizd.eventlog.window import CLOSED
from vizd.incidents.absences import Absence, Absences
from vizd.incidents.describe import describe
from vizd.incidents.effects import AffectedShards
from vizd.incidents.incident import Incident
from vizd.incidents.record import Problem, Record
from vizd.insight.rule import Rule
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.status import LEFT

__all__ = ["HeldHeadlines", "Lead", "early_leads", "left_over_lead"]

_NAMED_AFTER_MS = 2_000
"""The summary names a node that has been away for this time."""
_READING_MS = 4_000
"""The time to read new sentences about a problem that is known. After it, the end of the problem is shown at once."""
_CALM_MS = 10_000
"""After the last lesser problem has ended, one without a finding is not named for this time."""


class Lead(msgspec.Struct, array_like=True, frozen=True):
    """A problem that lasts, as the summary describes it. See ``Incident`` and ``Headline``.

    :ivar incident: the id of its incident; empty if it has no finding yet.
    """

    incident: str
    cause: str
    severity: str
    title: str
    rest: str
    clause: str
    since_ms: int
    stake: int
    hold_ms: int

    @classmethod
    def of(cls, incident: Incident) -> "Lead":
        """Return the lead of an incident whose problems last."""
        headline = incident.headline
        return cls(
            incident=incident.id,
            cause=incident.cause,
            severity=headline.severity or incident.severity,  # Earlier versions have not stored it.
            title=incident.title,
            rest=incident.rest,
            clause=headline.clause,
            since_ms=headline.since_ms,
            stake=headline.stake,
            hold_ms=headline.hold_ms,
        )


def left_over_lead(cluster: Cluster, record: Record) -> Lead:
    """Return the lesser problems of an incident that is over. They get their own one if they outlast its end."""
    return _lead_of(cluster, record.id, record.lasting)


def early_leads(cluster: Cluster, absences: Absences, rules: Iterable[Rule]) -> Iterator[Lead]:
    """Yield the problems that have no finding yet.

    Rules wait so that short disturbances are no findings. The summary must not say that all is well in the meantime.
    """
    time = cluster.time
    for rule in rules:
        if CLOSED in rule.absence_kinds:
            free = [each for each in absences.newest.values() if each.end is None and each.incident is None]
            if _are_worth_naming(cluster, free):
                yield _lead_of(cluster, "", [Problem(rule.name, "", None, None, time.now_ms, time.position)], free)
        elif rule.named_after_ms is not None:
            problems = [
                Problem.of_case(rule, case)
                for case in rule.cases.by_key.values()
                if case.ceased_ms is None
                and case.seen_ms - case.since_ms >= rule.named_after_ms
                and not rule.cases.is_problem(case.subject)
            ]
            if problems:
                yield _lead_of(cluster, "", problems)


def _are_worth_naming(cluster: Cluster, absences: Sequence[Absence]) -> bool:
    if any(each.kind != LEFT and cluster.time.now_ms - each.since_ms >= _NAMED_AFTER_MS for each in absences):
        return True
    if not absences or not cluster.statuses.shards_by_reason["no-majority"]:
        return False
    return bool(AffectedShards.by(cluster, (), absences).stopped)


def _lead_of(cluster: Cluster, incident: str, problems: Iterable[Problem], absences: Sequence[Absence] = ()) -> Lead:
    now_ms = cluster.time.now_ms
    record = Record(incident, now_ms, absences=list(absences), changed_ms=now_ms)
    for problem in problems:
        record.add_problem(problem)
    return Lead.of(describe(record, cluster, 0))


_Key = tuple[str, int]
"""The cause of a lead, and the number of leads with this cause before it. It stays when a finding opens."""


class _Held(msgspec.Struct, array_like=True, frozen=True):
    """
    :ivar changes_ms: its sentences may change from then on.
    :ivar ends_ms: it is shown until then, even if its problem ends earlier.
    """

    key: _Key
    lead: Lead
    changes_ms: int
    ends_ms: int


class HeldHeadlines(msgspec.Struct, array_like=True):
    """The lesser problems that the summary shows.

    :ivar calm_until_ms: until then, a lesser problem without a finding is not named.
    """

    held: list[_Held] = []
    calm_until_ms: int = 0

    def steadied(self, leads: Sequence[Lead], now_ms: int) -> list[Lead]:
        """Return the leads to show. Their sentences change only with ``note_shown``."""
        urgent = [each for each in leads if not each.hold_ms]
        shown = {each.key: each.lead for each in self._kept(leads, now_ms)}
        for key, lead in self._lesser(leads, now_ms).items():
            shown.setdefault(key, lead)
        return [*urgent, *shown.values()]

    def note_shown(self, leads: Sequence[Lead], now_ms: int) -> None:
        """Hold the lesser ones of the leads that a new version of the summary shows."""
        held = {each.key: each for each in self._kept(leads, now_ms)}
        for key, lead in self._lesser(leads, now_ms).items():
            before = held.get(key)
            if before is None:
                held[key] = _Held(key, lead, changes_ms=now_ms + lead.hold_ms, ends_ms=now_ms + lead.hold_ms)
            elif (before.lead.title, before.lead.rest) == (lead.title, lead.rest):
                held[key] = msgspec.structs.replace(before, lead=lead)
            elif now_ms >= before.changes_ms:
                held[key] = _Held(key, lead, changes_ms=now_ms + lead.hold_ms, ends_ms=now_ms + _READING_MS)
        if self.held and not held:
            self.calm_until_ms = now_ms + _CALM_MS
        self.held = list(held.values())

    def _kept(self, leads: Sequence[Lead], now_ms: int) -> list[_Held]:
        """Return those that last or are still being read, unless their incident has become urgent."""
        lasting = self._lesser(leads, now_ms)
        urgent_ids = {each.incident for each in leads if each.incident and not each.hold_ms}
        urgent_causes = {each.cause for each in leads if not each.hold_ms}
        kept = []
        for each in self.held:
            has_become_urgent = each.lead.incident in urgent_ids or each.lead.cause in urgent_causes
            if each.key in lasting or (now_ms < each.ends_ms and not has_become_urgent):
                kept.append(each)
        return kept

    def _lesser(self, leads: Sequence[Lead], now_ms: int) -> dict[_Key, Lead]:
        """Return the lesser problems that may be named now.

        :param leads: those without a finding are last.
        """
        found: dict[_Key, Lead] = {}
        counts = Counter[str]()
        for lead in leads:
            # A problem without a finding is only named so that the summary does not say that all is well.
            is_needless = not lead.incident and (bool(found) or now_ms < self.calm_until_ms)
            if lead.hold_ms and not is_needless:
                found[lead.cause, counts[lead.cause]] = lead
                counts[lead.cause] += 1
        return found

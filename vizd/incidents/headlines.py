"""The problems that the summary can lead with, and how it keeps the lesser ones steady.

A problem is *lesser* if it is a warning that does not affect writes. A measurement near its limit crosses it every few
seconds, on one node after another. The summary therefore holds what it has said about a lesser problem for some
seconds. It never delays a statement about writes, or a critical one.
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
"""The summary names a node that has been away for this time, even if it has no finding yet."""
_READING_MS = 4_000
"""When the sentences about a held problem change, the new ones stay for this time, even if the problem ends."""
_CALM_MS = 10_000
"""After the last lesser problem has ended, one without a finding is not named for this time."""


class Lead(msgspec.Struct, array_like=True, frozen=True):
    """A problem that lasts, as the summary describes it. The fields are those of ``Incident`` and ``Headline``.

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
            # A headline that an older daemon has stored has no severity.
            severity=headline.severity or incident.severity,
            title=incident.title,
            rest=incident.rest,
            clause=headline.clause,
            since_ms=headline.since_ms,
            stake=headline.stake,
            hold_ms=headline.hold_ms,
        )

    @property
    def is_lesser(self) -> bool:
        """Whether the summary holds its sentences. Otherwise it is urgent, and each change is shown at once."""
        return self.hold_ms > 0


# Problems that are not the subject of an incident.


def left_over_lead(cluster: Cluster, record: Record) -> Lead:
    """Return the lead for the lesser problems that last in an incident whose worst problems are over."""
    return _lead_of(cluster, record.lasting, incident_id=record.id)


def early_leads(cluster: Cluster, absences: Absences, rules: Iterable[Rule]) -> Iterator[Lead]:
    """Yield the problems that have no finding yet.

    Rules wait so that short disturbances are no findings. The summary must not say that all is well in the meantime.
    """
    time = cluster.time
    for rule in rules:
        # The rule about disconnected nodes stands for all that are away, so none is named if it is disabled.
        if CLOSED in rule.absence_kinds:
            away = [absence for absence in absences.newest.values() if absence.end is None and absence.incident is None]
            if _are_worth_naming(cluster, away):
                # The sentences come from the absences. The problem only gives them a rule.
                problem = Problem(rule.name, key="", node=None, shard=None, from_ms=time.now_ms, position=time.position)
                yield _lead_of(cluster, [problem], absences=away)
        elif rule.named_after_ms is not None:
            problems = list(_early_problems(rule, rule.named_after_ms))
            if problems:
                yield _lead_of(cluster, problems)


def _early_problems(rule: Rule, after_ms: int) -> Iterator[Problem]:
    """Yield the cases of a rule whose condition has held for ``after_ms``, and that are no problems yet."""
    for case in rule.cases.by_key.values():
        has_lasted = case.ceased_ms is None and case.seen_ms - case.since_ms >= after_ms
        if has_lasted and not rule.cases.is_problem(case.subject):
            yield Problem.of_case(rule, case)


def _are_worth_naming(cluster: Cluster, absences: Sequence[Absence]) -> bool:
    """Return whether a node has been away for more than a moment, or these nodes have stopped a shard."""
    latest_ms = cluster.time.now_ms - _NAMED_AFTER_MS
    if any(absence.kind != LEFT and absence.since_ms <= latest_ms for absence in absences):
        return True
    if not absences or not cluster.statuses.shards_by_reason["no-majority"]:
        return False
    return bool(AffectedShards.by(cluster, lasting=(), absences=absences).stopped)


def _lead_of(
    cluster: Cluster, problems: Iterable[Problem], *, absences: Sequence[Absence] = (), incident_id: str = ""
) -> Lead:
    """Describe some problems as if they were an incident."""
    now_ms = cluster.time.now_ms
    record = Record(incident_id, now_ms, absences=list(absences), changed_ms=now_ms)
    for problem in problems:
        record.add_problem(problem)
    return Lead.of(describe(record, cluster))


# Holding the lesser problems.

_Key = tuple[str, int]
"""Identifies a lead: its cause, and the number of leads with this cause before it.

The id of its incident would not do, because a lead gets that only when its finding opens.
"""


class _Held(msgspec.Struct, array_like=True, frozen=True):
    """A lesser problem that the summary shows.

    :ivar changes_ms: its sentences may change from then on.
    :ivar ends_ms: it is shown until then, even if its problem ends earlier.
    """

    key: _Key
    lead: Lead
    changes_ms: int
    ends_ms: int


class HeldHeadlines(msgspec.Struct, array_like=True):
    """The lesser problems that the summary shows.

    In all methods, ``leads`` are the problems that last, and those without a finding are last.

    :ivar calm_until_ms: until then, a lesser problem without a finding is not named.
    """

    held: list[_Held] = []
    calm_until_ms: int = 0

    def steadied(self, leads: Sequence[Lead], now_ms: int) -> list[Lead]:
        """Return the leads to show: the urgent ones, the held ones with their old sentences, and new lesser ones."""
        urgent = [lead for lead in leads if not lead.is_lesser]
        lesser = {held.key: held.lead for held in self._still_held(leads, now_ms)}
        for key, lead in self._lesser_to_name(leads, now_ms).items():
            lesser.setdefault(key, lead)
        return [*urgent, *lesser.values()]

    def note_shown(self, leads: Sequence[Lead], now_ms: int) -> None:
        """Start to hold new lesser leads, and renew those whose time is up. Call it for each version of the summary."""
        held_by_key = {held.key: held for held in self._still_held(leads, now_ms)}
        for key, lead in self._lesser_to_name(leads, now_ms).items():
            before = held_by_key.get(key)
            changes_ms = now_ms + lead.hold_ms
            if before is None:
                held_by_key[key] = _Held(key, lead, changes_ms, ends_ms=changes_ms)
            elif before.lead.title == lead.title and before.lead.rest == lead.rest:
                # Readers see no change, so its times stay. It may have got an incident.
                held_by_key[key] = msgspec.structs.replace(before, lead=lead)
            elif now_ms >= before.changes_ms:
                held_by_key[key] = _Held(key, lead, changes_ms, ends_ms=now_ms + _READING_MS)
        if self.held and not held_by_key:
            self.calm_until_ms = now_ms + _CALM_MS
        self.held = list(held_by_key.values())

    def _still_held(self, leads: Sequence[Lead], now_ms: int) -> list[_Held]:
        """Return those that last, and those that are still being read and have not become urgent."""
        lasting = self._lesser_to_name(leads, now_ms)
        urgent = [lead for lead in leads if not lead.is_lesser]
        urgent_ids = {lead.incident for lead in urgent if lead.incident}
        urgent_causes = {lead.cause for lead in urgent}
        still_held = []
        for held in self.held:
            has_become_urgent = held.lead.incident in urgent_ids or held.lead.cause in urgent_causes
            is_being_read = now_ms < held.ends_ms and not has_become_urgent
            if held.key in lasting or is_being_read:
                still_held.append(held)
        return still_held

    def _lesser_to_name(self, leads: Sequence[Lead], now_ms: int) -> dict[_Key, Lead]:
        """Return the lesser problems that may be named now."""
        named: dict[_Key, Lead] = {}
        count_by_cause = Counter[str]()
        for lead in leads:
            # A problem without a finding is only named so that the summary does not say that all is well.
            is_needless = not lead.incident and (bool(named) or now_ms < self.calm_until_ms)
            if lead.is_lesser and not is_needless:
                named[lead.cause, count_by_cause[lead.cause]] = lead
                count_by_cause[lead.cause] += 1
        return named

"""Moves what a receiver knows to another schedule when its severity changes.

Each severity has its own schedule, and the new one has no record of this receiver. It would page again for each open
incident, and never close the earlier alerts. So the receiver's knowledge, alerts and quotas move with it.
"""

from collections.abc import Mapping, Sequence
from copy import deepcopy

import msgspec

from vizd.diagnosis.incidents.response.faults import ANY_LOSS
from vizd.diagnosis.notify.briefing import ENDED, NOTHING, Briefing, Report
from vizd.diagnosis.notify.notice import Knowledge, Notice
from vizd.diagnosis.notify.outbox import has_reached
from vizd.diagnosis.notify.pace import Pace
from vizd.diagnosis.notify.state import Addressee, State, adopt_alerts, receiver_key_of

__all__ = ["move_receivers"]


def move_receivers(states: dict[str, State], members: Mapping[str, Sequence[Addressee]]) -> None:
    """Change the states for the present receivers, and add one if a receiver needs it. Both are by severity."""
    receivers = [receiver for group in members.values() for receiver in group]
    adopt_alerts(list(states.values()), receivers)
    for severity, group in members.items():
        for receiver in group:
            for old_severity, source in list(states.items()):
                if old_severity == severity or not source.has_receiver(receiver.key):
                    continue
                if severity not in states:
                    states[severity] = State(ended=dict(source.ended), now_s=source.now_s)
                _move(receiver.key, source, states[severity], severity)


def _move(receiver_key: str, source: State, target: State, severity: str) -> None:
    _take(source.identities, receiver_key)
    paces = {receiver_key: Pace()} | _take(source.paces, receiver_key)
    for notice in target.notices.values():
        # The receiver has confirmed this end, or the incident was below its severity.
        if notice.id not in source.notices and notice.level == ENDED:
            notice.knowledge |= {key: _knowing_end(notice) for key in paces}
    for notice in source.notices.values():
        knowledge = _take(notice.knowledge, receiver_key)
        is_told = any(each.attempted != NOTHING for each in knowledge.values())
        if notice.id in target.notices:
            for key, each in knowledge.items():
                _hand_over(each, key, notice, target.notices[notice.id])
        elif is_told or has_reached(notice, severity):
            # The other receivers of the target have no notice because they know the end, or need none.
            others = {key: _knowing_end(notice) for key in target.paces} if notice.level == ENDED else {}
            copied = deepcopy(msgspec.structs.replace(notice, knowledge={}))
            copied.knowledge = others | knowledge
            target.notices[notice.id] = copied
    target.paces |= paces
    target.groups |= _take(source.groups, receiver_key)


def _take[T](table: dict[str, T], receiver_key: str) -> dict[str, T]:
    """Remove and return the entries of a receiver and of its groups."""
    keys = [key for key in table if receiver_key_of(key) == receiver_key]
    return {key: table.pop(key) for key in keys}


def _knowing_end(notice: Notice) -> Knowledge:
    return Knowledge(confirmed=notice.briefing, attempted=notice.briefing)


def _hand_over(knowledge: Knowledge, key: str, old: Notice, new: Notice) -> None:
    """Give the knowledge about a notice to another notice about the same incident."""
    knowledge.confirmed = _translated(knowledge.confirmed, old.briefing, new.briefing)
    knowledge.attempted = _translated(knowledge.attempted, old.briefing, new.briefing)
    for alert, losses in knowledge.losses_by_alert.items():
        knowledge.losses_by_alert[alert] = _same_faults(losses, new.briefing)
    # After two records were joined, both notices can have alerts of the receiver.
    knowledge.alerts = list(dict.fromkeys([*new.known_by(key).alerts, *knowledge.alerts]))
    new.knowledge[key] = knowledge


def _translated(known: Briefing, old: Briefing, new: Briefing) -> Briefing:
    """Return a briefing from which the same news is due. Notices that began at different times report differently."""
    if known == NOTHING:
        return NOTHING
    missed = {report.fault for report in old.reports - known.reports}
    reports = {report for report in new.reports if report.fault not in missed}
    # The receiver has yet to learn that these are disproved.
    disproved = known.losses - old.reports
    shards = new.shards if known.shards == old.shards else known.shards
    return Briefing(new.level if known.level == old.level else known.level, shards, disproved | reports)


def _same_faults(reports: frozenset[Report], briefing: Briefing) -> frozenset[Report]:
    """Return the reports of a briefing about the faults of other reports."""
    faults = {report.fault for report in reports}
    return frozenset(each for each in briefing.reports if each.fault in faults or ANY_LOSS in (each.fault, *faults))

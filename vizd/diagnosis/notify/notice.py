"""The notifier's own copy of an incident: its sentences, its briefing, and what each receiver knows of it.

A receiver may need the end of an incident when the log no longer has that incident, as after a long failure of the
receiver, or after the loss of the log. So a ``Notice`` has all that a message needs, and is stored apart from the log.
"""

import hashlib
from collections.abc import Collection, Iterable
from datetime import UTC, datetime
from itertools import count

import msgspec

from vizd.diagnosis.incidents.incident import Acknowledgement, Incident
from vizd.diagnosis.incidents.response.faults import Fault
from vizd.diagnosis.incidents.response.known import Circumstances, Known
from vizd.diagnosis.incidents.response.known_outage import outage_size
from vizd.diagnosis.incidents.response.silenced import PlannedWork
from vizd.diagnosis.incidents.tracking.impact import impact_sentences
from vizd.diagnosis.notify.basis import Basis
from vizd.diagnosis.notify.briefing import CRITICAL, ENDED, NOTHING, Briefing, Report, level_of
from vizd.diagnosis.verdicts.phrases import duration_text

__all__ = ["Knowledge", "Notice", "advice_lines"]

_EARLIER_PROBLEM_MS = 30_000
"""An incident that is so much older than the problem in its title began with another problem."""
_MAX_MERGED_IDS = 100
"""An incident that lasts for days can absorb further ones. So many of their ids are kept, which limits a message."""
_ENDED_MARK = ".ended-"
"""Follows the id of the incident in that of a notice that ``release_id`` has renamed."""

type _Places = frozenset[tuple[int | None, int | None]]
"""The node and the shard of each loss."""


class Knowledge(msgspec.Struct):
    """What one receiver knows about one incident.

    :ivar confirmed: the briefing in the last message that it has accepted, at ``confirmed_s``.
    :ivar attempted: the briefing in the last message that was sent to it. It may have arrived without an answer.
    :ivar alerts: the keys of the alerts that may be open for the incident, the oldest first.
    :ivar losses_by_alert: the possible losses of data, by the key of the alert that has first reported them.
    :ivar places_by_alert: which losses the text of each of these alerts has. Release 3.2.0 has not stored that.
    :ivar end_alert: the key of the alert that its end opens because the loss has grown; empty before the first attempt.
    :ivar is_muted: a silence holds back its messages.
    :ivar is_sending: the message with ``attempted`` is on its way.
    :ivar acknowledged_ms: the time of the newest acknowledgement that it knows.
    :ivar acknowledging_ms: that of the acknowledgement whose message is on its way; 0 if none is.
    """

    confirmed: Briefing = NOTHING
    confirmed_s: float = 0
    attempted: Briefing = NOTHING
    alerts: list[str] = []
    is_muted: bool = False
    is_sending: bool = False
    losses_by_alert: dict[str, frozenset[Report]] = {}
    acknowledged_ms: int = 0
    acknowledging_ms: int = 0
    places_by_alert: dict[str, _Places] = {}
    end_alert: str = ""

    def merge(self, other: Knowledge, shared_shards: int) -> None:
        """Add what the receiver knows about an incident that has become a part of this one."""
        self.confirmed = self.confirmed.merged_with(other.confirmed, shared_shards)
        self.confirmed_s = max(self.confirmed_s, other.confirmed_s)
        self.attempted = self.attempted.merged_with(other.attempted, shared_shards)
        self.alerts = list(dict.fromkeys([*other.alerts, *self.alerts]))
        for alert, losses in other.losses_by_alert.items():
            self.losses_by_alert[alert] = losses | self.losses_by_alert.get(alert, frozenset())
        for alert, places in other.places_by_alert.items():
            self.places_by_alert[alert] = places | self.places_by_alert.get(alert, frozenset())
        self.is_sending |= other.is_sending
        self.acknowledged_ms = max(self.acknowledged_ms, other.acknowledged_ms)
        self.acknowledging_ms = max(self.acknowledging_ms, other.acknowledging_ms)


class Notice(msgspec.Struct):
    """An incident that has reached the severity for notifications.

    :ivar level: its highest severity so far, as a result of ``level_of``; or ``ENDED``.
    :ivar lines: the part of a message that says what has happened.
    :ivar advice: the lines after these, which say what to do.
    :ivar further_faults: only in the copy that ``focused`` makes: sentences about new faults that the title lacks.
    :ivar known: the faults and shards that its pages have covered.
    :ivar reports: why these pages went out.
    :ivar pages: how often it has had news. This gives each page its own alert.
    :ivar shards_now: how many shards take no writes or are at risk, in the newest version of the incident.
    :ivar is_ending: its problems are over.
    :ivar is_lost: it has ended because the log does not have it any more.
    :ivar has_timed_out: it has ended without evidence of a recovery, as when a node was away for too long.
    :ivar ended_s: when the notifier learnt of its end, or when the silence ended that has held that back.
    :ivar knowledge: that of each receiver, by its key.
    :ivar held_s: since when bad news about it waits for the extent of the failure; ``None`` if none does.
    :ivar is_only_possible: see ``Impact``.
    :ivar severity: the highest so far; ``None`` if a stored notice lacks it.
    :ivar merged_ids: the incidents with a notice that have become a part of this one, and so get no end of their own.
    :ivar basis: that of the last daemon that has found the incident; ``None`` if it is not known.
    :ivar found_seq: up to which window that daemon had read the log.
    :ivar planned_work: decides whether the silences for nodes cover it.
    :ivar is_silenced: the whole cluster was silenced at the last tick, also if that was before a restart.
    :ivar acknowledgement: that of the newest version of the incident. It stops the reminders.
    :ivar generation: that of the ``State`` when it was made. A log that has gone back can have an incident again whose
        alerts are closed. This gives it other keys, because a pager may not ring for one that it knows.
    :ivar loss_places: those that its text has.
    :ivar loss_title: after its end, a title that names all of them; empty if release 3.2.1 has stored the end.
    """

    id: str
    level: int = 0
    title: str = ""
    lines: list[str] = []
    from_ms: int = 0
    nodes: tuple[int, ...] = ()
    known: Known = msgspec.field(default_factory=Known)
    reports: frozenset[Report] = frozenset()
    pages: int = 0
    shards_now: int = 0
    is_ending: bool = False
    is_lost: bool = False
    has_timed_out: bool = False
    ended_s: float = 0
    knowledge: dict[str, Knowledge] = {}
    held_s: float | None = None
    is_only_possible: bool = False
    advice: list[str] = []
    further_faults: tuple[str, ...] = ()
    severity: str | None = None
    shards: tuple[int, ...] = ()
    to_ms: int | None = None
    merged_ids: tuple[str, ...] = ()
    basis: Basis | None = None
    found_seq: int = 0
    planned_work: PlannedWork = msgspec.field(default_factory=PlannedWork)
    is_silenced: bool = False
    acknowledgement: Acknowledgement | None = None
    generation: int = 0
    loss_places: _Places = frozenset()
    loss_title: str = ""

    @property
    def incident_id(self) -> str:
        """The id of its incident, which is its own id until ``release_id``."""
        return self.id.partition(_ENDED_MARK)[0]

    @property
    def briefing(self) -> Briefing:
        """What each receiver should know."""
        return Briefing(self.level, 0 if self.level == ENDED else self.known.outage.size, self.reports)

    @property
    def has_ended_with_loss(self) -> bool:
        """Whether it has ended, and data may still be lost."""
        return self.level == ENDED and bool(self.briefing.losses)

    @property
    def has_recovered(self) -> bool:
        """Whether it has ended because its problems are known to be over. Lost data does not come back."""
        return self.level == ENDED and not (self.is_lost or self.has_timed_out or self.has_ended_with_loss)

    def known_by(self, receiver_key: str) -> Knowledge:
        """Return what a receiver knows, as an object that the caller may change. The first call creates it."""
        if receiver_key not in self.knowledge:
            self.knowledge[receiver_key] = Knowledge()
        return self.knowledge[receiver_key]

    def alert_key(self, cluster_name: str | None, taken: Collection[str] = ()) -> str:
        """Return the key of an alert for the newest page, but none of ``taken``. Each daemon makes the same one."""
        # ``ENDED`` is no severity, and has no key of its own. It gets that of the highest severity.
        identity = [cluster_name, self.id, self.from_ms, min(self.level, CRITICAL)]
        if self.generation:
            identity.append(self.generation)
        digests = (hashlib.sha256(msgspec.json.encode([*identity, page])).hexdigest() for page in count(self.pages))
        keys = (f"norikv-vizd-{digest[:20]}" for digest in digests)
        return next(key for key in keys if key not in taken)

    def update(self, incident: Incident, now_s: float) -> None:
        """Process a new version of the incident."""
        if incident.open:
            self.level = max(self.level, level_of(incident.severity))
        else:
            self.level = ENDED
            self.ended_s = now_s
            self.has_timed_out = incident.headline.has_timed_out
        self.from_ms = incident.from_ms
        self.to_ms = incident.to_ms
        self.severity = max(self.severity or incident.severity, incident.severity, key=level_of)
        self.nodes = incident.nodes
        self.shards = incident.shards
        self.shards_now = outage_size(incident)
        self.is_only_possible = incident.impact.is_only_possible
        self.is_ending = not incident.open or incident.headline.ended_ms is not None
        self.acknowledgement = incident.acknowledgement
        self.loss_places = frozenset(incident.headline.named_losses)
        self.loss_title = incident.headline.loss_title
        self.title = incident.title
        self.lines = [*_impact_lines(incident), _time_line(incident)]
        self.advice = advice_lines(incident)

    def follow(self, incident: Incident, since_s: float, circumstances: Circumstances) -> None:
        """Process a tick. News starts a page, which covers all that goes wrong until ``held_s`` is reset.

        :param since_s: the time of the previous tick, since which the news may have waited.
        """
        news = self.known.follow(incident, circumstances)
        # A page will not name a fault that has ended while it waits, unless all have. So its return has to be news.
        if not self.is_ending:
            self.known.faults -= self._held_faults & dict(self.known.ends_ms).keys()
        self._drop_ended_reports()
        if news and self.held_s is None:
            self.held_s = since_s
            self.pages += 1
        if self.held_s is not None:
            self._add_reports(self.known.accept(incident, circumstances, news))

    def note_message(self) -> None:
        """Note that its text is sent. If that says that writes work, the next long stop has to page."""
        if self.known.outage.halved_ms is not None and not self.shards_now:
            self.known.outage.forget_all()

    def settle_losses(self, incident: Incident, now_ms: int) -> None:
        """Process the last version. Its losses are reported now, whatever has kept them waiting."""
        circumstances = Circumstances(now_ms)
        losses = {fault for fault in self.known.follow(incident, circumstances) if fault.is_loss}
        self._drop_ended_reports()
        if losses:
            self.pages += 1
            self.known.faults |= losses
            self.known.losses.accept(incident, losses, now_ms)
            self._add_reports(losses)

    @property
    def holds_loss(self) -> bool:
        """Whether a page waits that reports a loss."""
        return any(fault.is_loss for fault in self._held_faults)

    @property
    def _held_faults(self) -> set[Fault]:
        """The faults that a page reports which still waits."""
        if self.held_s is None:
            return set()
        return {report.fault for report in self.reports if report == self._report_of(report.fault)}

    def _report_of(self, fault: Fault) -> Report:
        return Report(fault, f"{self.id} {self.pages}")

    def _add_reports(self, faults: Collection[Fault]) -> None:
        # A further page about a loss does not replace the earlier one, whose alert has to stay open.
        earlier = (report for report in self.reports if report.fault not in faults or report.fault.is_loss)
        self.reports = frozenset([*earlier, *map(self._report_of, faults)])

    def _drop_ended_reports(self) -> None:
        """Keep a receiver that was down from being paged for a fault that is over."""
        can_end = (report for report in self.reports if report.fault.is_of_node or report.fault.is_loss)
        self.reports -= {report for report in can_end if not self.known.has(report.fault)}

    def end_as_lost(self, now_s: float) -> None:
        """End it, because the log does not have the incident any more."""
        self.is_lost = True
        self._end_without_recovery(now_s, "The daemon has lost this incident.")

    def _end_without_recovery(self, now_s: float, reason: str) -> None:
        self.level = ENDED
        self.ended_s = now_s
        self.is_ending = True
        self.lines = [f"{reason} The problem may still last."]
        self.advice = []

    def is_outdated(self, basis: Basis | None) -> bool:
        """Return whether it is open, and only other rules than those of this basis have found it in the same log."""
        return self.level != ENDED and self.basis is not None and self.basis.is_revised_by(basis)

    def is_about(self, incident: Incident) -> bool:
        """Return whether an incident with another id has the same problem. An id ends with the seq of its start."""
        has_same_start = self.id.rpartition(".")[0] == incident.id.rpartition(".")[0]
        has_ended_before = incident.to_ms is not None and incident.to_ms < self.from_ms
        is_alike = incident.nodes == self.nodes and (has_same_start or incident.title == self.title)
        return is_alike and not has_ended_before

    def withdraw(self, now_s: float) -> None:
        """End it, because the present rules do not find the incident."""
        self.has_timed_out = True
        self._end_without_recovery(now_s, "With its new settings or version, the daemon no longer reports this.")

    def release_id(self) -> None:
        """Take another id after the end, so that a new notice can have this one."""
        self.id = f"{self.id}{_ENDED_MARK}{self.ended_s:.0f}"

    def reopen(self) -> None:
        """Undo ``end_as_lost``. For a receiver that may know the end, the next ``update`` makes it a new incident."""
        self.level = NOTHING.level
        self.is_lost = False
        for knowledge in self.knowledge.values():
            if ENDED in (knowledge.attempted.level, knowledge.confirmed.level):
                knowledge.confirmed = NOTHING
                knowledge.attempted = NOTHING

    def add_merged_ids(self, ids: Iterable[str]) -> None:
        """Note incidents that have become a part of this one."""
        self.merged_ids = tuple(dict.fromkeys([*self.merged_ids, *ids]))[-_MAX_MERGED_IDS:]

    def renamed(self, incident_id: str) -> Notice:
        """Return it as the notice of an incident that has had none, and has taken over its own."""
        notice = msgspec.structs.replace(self, id=incident_id)
        # The reports of a page that still waits are recognized by the id.
        notice._add_reports(self._held_faults)
        return notice

    def include(self, part: Notice, shared_shards: int) -> None:
        """Add the briefing of an incident that has become a part of this one, and what the receivers know about it."""
        held_faults = self._held_faults | part._held_faults
        self.level = max(self.level, part.level)
        self.known.include(part.known, shared_shards)
        self.reports |= part.reports
        self.pages += part.pages
        self._add_reports(held_faults)
        self.shards_now = max(self.shards_now, part.shards_now)
        self.held_s = min((each.held_s for each in (self, part) if each.held_s is not None), default=None)
        self.planned_work.unplanned_nodes |= part.planned_work.unplanned_nodes
        for receiver_key, knowledge in part.knowledge.items():
            self.known_by(receiver_key).merge(knowledge, shared_shards)


def _impact_lines(incident: Incident) -> list[str]:
    """Return a line with the sentences after the title, and one with the impact. No sentence is in both."""
    impact = _impact_sentences(incident)
    about_writes = incident.headline.about_writes
    if about_writes == incident.title:
        impact = []
    # The impact says more than the sentence about the same shards.
    repeated = [about_writes, *impact] if impact and _is_stopped(incident) else impact
    # The alarms of the daemon itself, and stored incidents without ``sentences``, have ``rest`` only as a whole.
    sentences = incident.headline.sentences or (incident.rest,)
    rest = " ".join(sentence for sentence in sentences if sentence not in repeated)
    lines = []
    if rest:
        lines.append(rest)
    if impact:
        lines.append(f"Impact: {' '.join(impact)}")
    return lines


def advice_lines(incident: Incident) -> list[str]:
    """Return the most urgent advice, and its command if it has one."""
    if not incident.advice:
        return []
    advice = incident.advice[0]
    text = f"What to do: {advice.text}"
    return [text, advice.command] if advice.command else [text]


def _time_text(at_ms: int) -> str:
    return f"{datetime.fromtimestamp(at_ms // 1_000, UTC):%H:%M:%S UTC on %Y-%m-%d}"


def _time_line(incident: Incident) -> str:
    line = f"It began at {_time_text(incident.from_ms)}."
    since_ms = incident.headline.since_ms
    if incident.open and since_ms - incident.from_ms > _EARLIER_PROBLEM_MS:
        line = f"It began at {_time_text(since_ms)}, {duration_text(since_ms - incident.from_ms)} into the incident."
    if incident.to_ms is not None:
        line += f" It lasted {incident.duration_text(incident.to_ms)}."
    return line


def _is_stopped(incident: Incident) -> bool:
    return incident.impact.stopped_now > 0 or incident.impact.at_risk_now > 0


def _impact_sentences(incident: Incident) -> list[str]:
    """Return the sentences about what users notice now, or else about what they have noticed."""
    impact = incident.impact
    had_outage = impact.shards > 0 or impact.unknown_shards > 0
    if incident.effects and (_is_stopped(incident) or not had_outage):
        return list(incident.headline.totals) or [incident.effects[0].text]
    return impact_sentences(impact)

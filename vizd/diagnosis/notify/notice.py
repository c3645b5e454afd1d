"""The notifier's own copy of an incident: its sentences, its stake, and what each receiver knows of it.

Such a ``Notice`` is stored, so it outlasts the incident in the log.
"""

import hashlib
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

import msgspec

from vizd.diagnosis.incidents.incident import Acknowledgement, Impact, Incident
from vizd.diagnosis.incidents.tracking.impact import impact_sentences
from vizd.diagnosis.notify.basis import Basis
from vizd.diagnosis.notify.inputs import Situation
from vizd.diagnosis.notify.planned_work import PlannedWork
from vizd.diagnosis.notify.relapse import Danger, RelapseDetector
from vizd.diagnosis.notify.slow_flushes import SlowFlushes
from vizd.diagnosis.notify.stake import CRITICAL, ENDED, NOTHING, Outage, Stake, level_of
from vizd.diagnosis.verdicts.phrases import duration_text

__all__ = ["Knowledge", "Notice"]

_EARLIER_PROBLEM_MS = 30_000
"""An incident that is so much older than the problem in its title began with another problem."""
_BACK_S = 60
"""A node that fails again within this time of its return has the same fault."""
_BACK_FROM_LOOP_S = 115
"""The same in a restart loop. The end of a node that has worked for 2 minutes always pages."""
_MAX_MERGED_IDS = 100
"""An incident that lasts for days can absorb further ones. So many of their ids are kept, which limits a message."""
_ENDED_MARK = ".ended-"
"""Follows the id of the incident in that of a notice that ``release_id`` has renamed."""


class Knowledge(msgspec.Struct):
    """What one receiver knows about one incident.

    :ivar confirmed: the stake in the last message that it has accepted, at ``confirmed_s``.
    :ivar attempted: the stake in the last message that was sent to it. It may have arrived without an answer.
    :ivar alerts: the keys of the alerts that may be open for the incident, the oldest first.
    :ivar loss_alerts: the keys of the alerts that have first reported a possible loss of data.
    :ivar is_muted: a silence holds back its messages.
    :ivar is_sending: the message with ``attempted`` is on its way.
    :ivar acknowledged_ms: the time of the newest acknowledgement that it knows.
    :ivar acknowledging_ms: that of the acknowledgement whose message is on its way; 0 if none is.
    """

    confirmed: Stake = NOTHING
    confirmed_s: float = 0
    attempted: Stake = NOTHING
    alerts: list[str] = []
    is_muted: bool = False
    is_sending: bool = False
    loss_alerts: list[str] = []
    acknowledged_ms: int = 0
    acknowledging_ms: int = 0

    def merge(self, other: Knowledge, shared_shards: int) -> None:
        """Add what the receiver knows about an incident that has become a part of this one."""
        self.confirmed = self.confirmed.merged_with(other.confirmed, shared_shards)
        self.confirmed_s = max(self.confirmed_s, other.confirmed_s)
        self.attempted = self.attempted.merged_with(other.attempted, shared_shards)
        self.alerts = list(dict.fromkeys([*other.alerts, *self.alerts]))
        self.loss_alerts = list(dict.fromkeys([*other.loss_alerts, *self.loss_alerts]))
        self.is_sending |= other.is_sending
        self.acknowledged_ms = max(self.acknowledged_ms, other.acknowledged_ms)
        self.acknowledging_ms = max(self.acknowledging_ms, other.acknowledging_ms)


class Notice(msgspec.Struct):
    """An incident that has reached the severity for notifications.

    :ivar level: its highest severity so far, as a result of ``level_of``; or ``ENDED``.
    :ivar lines: the part of a message that says what has happened.
    :ivar advice: the lines after these, which say what to do.
    :ivar outage: its shards without writes, with the number that receivers are told.
    :ivar is_ending: its problems are over.
    :ivar is_lost: it has ended because the log does not have it any more.
    :ivar has_timed_out: it has ended without evidence of a recovery, as when a node was away for too long.
    :ivar ended_s: when the notifier learnt of its end, or when the silence ended that has held that back.
    :ivar knowledge: that of each receiver, by its key.
    :ivar held_s: since when bad news about it waits for the extent of the failure; ``None`` if none does.
    :ivar is_only_possible: see ``Impact``.
    :ivar is_forecast: see ``Stake``.
    :ivar setbacks: see ``Stake``.
    :ivar reported_nodes: the nodes whose failure is no news, each with the time of its return, or ``None`` while it is
        away. It is ``None`` itself until ``follow_nodes`` has seen the incident critical.
    :ivar relapses: decides when a critical problem is news again.
    :ivar severity: the highest so far; ``None`` if a stored notice lacks it.
    :ivar merged_ids: the incidents with a notice that have become a part of this one, and so get no end of their own.
    :ivar basis: that of the last daemon that has found the incident; ``None`` if it is not known.
    :ivar found_seq: up to which window that daemon had read the log.
    :ivar planned_work: decides whether the silences for nodes cover it.
    :ivar slow_flushes: decides whether an overdue flush counts for ``may_have_lost_data``.
    :ivar is_silenced: the whole cluster was silenced at the last tick, also if that was before a restart.
    :ivar has_stall: the writes of one of its engines stall.
    :ivar away_nodes: those of the newest version of the incident.
    :ivar failed_nodes: these, and the nodes that have a critical problem or are on a side of a partition.
    :ivar acknowledgement: that of the newest version of the incident. It stops the reminders.
    """

    id: str
    level: int = 0
    title: str = ""
    lines: list[str] = []
    from_ms: int = 0
    nodes: tuple[int, ...] = ()
    outage: Outage = msgspec.field(default_factory=Outage)
    may_have_lost_data: bool = False
    is_ending: bool = False
    is_lost: bool = False
    has_timed_out: bool = False
    ended_s: float = 0
    knowledge: dict[str, Knowledge] = {}
    held_s: float | None = None
    is_only_possible: bool = False
    is_forecast: bool = False
    advice: list[str] = []
    setbacks: int = msgspec.field(default=0, name="deaths")
    reported_nodes: dict[int, float | None] | None = None
    relapses: RelapseDetector = msgspec.field(default_factory=RelapseDetector)
    severity: str | None = None
    shards: tuple[int, ...] = ()
    to_ms: int | None = None
    merged_ids: tuple[str, ...] = ()
    basis: Basis | None = None
    found_seq: int = 0
    planned_work: PlannedWork = msgspec.field(default_factory=PlannedWork)
    slow_flushes: SlowFlushes = msgspec.field(default_factory=SlowFlushes)
    is_silenced: bool = False
    has_stall: bool = False
    away_nodes: frozenset[int] = frozenset()
    failed_nodes: frozenset[int] = frozenset()
    acknowledgement: Acknowledgement | None = None

    @property
    def incident_id(self) -> str:
        """The id of its incident, which is its own id until ``release_id``."""
        return self.id.partition(_ENDED_MARK)[0]

    @property
    def stake(self) -> Stake:
        """What each receiver should know."""
        shards = 0 if self.level == ENDED else self.outage.shards
        return Stake(self.level, shards, self.outage.stops, self.may_have_lost_data, self.is_forecast, self.setbacks)

    @property
    def has_recovered(self) -> bool:
        """Whether it has ended because its problems are known to be over. Lost data does not come back."""
        return self.level == ENDED and not (self.is_lost or self.has_timed_out or self.may_have_lost_data)

    @property
    def has_paged(self) -> bool:
        """Whether it was sent to a receiver as critical."""
        return any(knowledge.attempted.level >= CRITICAL for knowledge in self.knowledge.values())

    @property
    def highest_danger(self) -> Danger:
        """The worst that a critical incident has been so far."""
        return Danger.FORECAST if self.is_forecast else Danger.HARM

    def known_by(self, receiver_key: str) -> Knowledge:
        """Return what a receiver knows, as an object that the caller may change. The first call creates it."""
        if receiver_key not in self.knowledge:
            self.knowledge[receiver_key] = Knowledge()
        return self.knowledge[receiver_key]

    def alert_key(self, cluster_name: str | None) -> str:
        """Return the key of an alert for the present stake. Each daemon makes the same one."""
        # ``ENDED`` is no severity, and has no key of its own. It gets that of the highest severity.
        level = min(self.level, CRITICAL)
        identity = [cluster_name, self.id, self.from_ms, level, self.outage.stops, self.may_have_lost_data]
        # These are added only if they are set: a stored notice must give the key under which its alert is open.
        if self.is_forecast:
            identity.append("forecast")
        if self.setbacks:
            identity.append(self.setbacks)
        digest = hashlib.sha256(msgspec.json.encode(identity)).hexdigest()
        return f"norikv-vizd-{digest[:20]}"

    def update(self, incident: Incident, now_s: float, log_ms: int = 0) -> None:
        """Process a new version of the incident. Then call ``raise_outage_if_due``.

        :param log_ms: the time of the log at the last tick.
        """
        impact = incident.impact
        # After a long calm, ``follow_relapse`` decides whether harm counts, because that depends on the silences.
        if not self.relapses.awaits_relapse:
            self._update_forecast(impact)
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
        self.follow_loss(incident, now_s)
        self.is_only_possible = impact.is_only_possible
        self.is_ending = not incident.open or incident.headline.ended_ms is not None
        # Shards that are at risk make an incident critical only after a wait, and a planned stop never does.
        is_critical = incident.open and incident.severity == "critical"
        shards = 0
        if is_critical:
            shards = impact.stopped_now + impact.at_risk_now
        headline = incident.headline
        lasted_s = max(0, log_ms - headline.stop_ms) / 1_000 if headline.stop_ms else 0
        is_certain = impact.stopped_now > 0
        self.outage.observe(shards, now_s, lasted_s=lasted_s, is_recurring=headline.is_recurring, is_certain=is_certain)
        is_dated = bool(headline.newest_stop_ms and log_ms)
        self.outage.newest_stop_s = now_s - (log_ms - headline.newest_stop_ms) / 1_000 if is_dated else None
        problems = headline.current_problems or ()
        self.has_stall = any(problem.delays_engine and problem.severity == "critical" for problem in problems)
        self._follow_failures(incident)
        self.acknowledgement = incident.acknowledgement
        self.title = incident.title
        self.lines = [*_impact_lines(incident), _time_line(incident)]
        self.advice = _advice_lines(incident)

    def raise_outage_if_due(self, now_s: float) -> bool:
        """Return whether the stake has risen. It waits in a silence, so an outage that is over by then is no news."""
        # A page that first names a node is worth a ring.
        if self.has_paged and self.away_nodes.issubset(self.reported_nodes or ()):
            self.outage.take_late_verdicts(now_s)
        return not self.is_silenced and self.outage.raise_stake_if_due(now_s)

    def _update_forecast(self, impact: Impact) -> None:
        if self.is_forecast and not impact.is_forecast:
            # This change of the stake reports the harm, so ``relapses`` must not report it again.
            self.relapses.reported = Danger.HARM
        # An incident that has done harm never becomes a forecast again. After a relapse, ``relapses`` takes this role.
        may_be_forecast = self.is_forecast or self.level < CRITICAL
        self.is_forecast = impact.is_forecast and may_be_forecast

    def follow_loss(self, incident: Incident, now_s: float) -> None:
        """Decide whether receivers have to know that writes may be lost."""
        may_have_lost_data = incident.impact.may_have_lost_data
        if self.may_have_lost_data and not may_have_lost_data:
            is_told = any(knowledge.attempted.may_have_lost_data for knowledge in self.knowledge.values())
            self.slow_flushes.is_known |= is_told
        is_excused = self.slow_flushes.are_excused(incident.headline.overdue_flushes, now_s)
        # A loss that counts already goes on counting while any flush is overdue.
        self.may_have_lost_data = may_have_lost_data and (self.may_have_lost_data or not is_excused)

    def follow_relapse(self, incident: Incident, now_s: float, situation: Situation) -> None:
        """Raise the stake at a relapse. Call it before ``follow_nodes``, which notes the nodes in that message."""
        if self.level != CRITICAL:
            return
        if self.relapses.follow(incident, now_s, situation, has_outage=self.outage.current > 0):
            # ``update`` has left this out during the calm. Any later, it would cause a second message.
            self.is_forecast = self.is_forecast and incident.impact.is_forecast
            self._add_setback(now_s)

    def follow_nodes(self, incident: Incident, now_s: float, situation: Situation) -> None:
        """Raise the stake if a node is down that no message has named, unless an operator has silenced it."""
        away = incident.headline.away_nodes
        if away is None or self.level != CRITICAL:
            return
        looping = incident.headline.looping_nodes
        named = situation.unsilenced((*away, *looping))
        # The first critical message names these nodes. A stored notice may lack the list of them.
        before = self.reported_nodes
        if before is None:
            before = dict.fromkeys(named | situation.unsilenced(_crashed_nodes(incident)))
        returns_s = {node: None if node in away else back_s or now_s for node, back_s in before.items()}
        reported = {}
        for node, back_s in returns_s.items():
            same_fault_s = _BACK_FROM_LOOP_S if node in looping else _BACK_S
            if back_s is None or now_s - back_s < same_fault_s:
                reported[node] = back_s
        unreported = named - reported.keys()
        if unreported.intersection(incident.headline.down_nodes):
            self._add_setback(now_s)
        # The next message names all that are away, so nodes that fail together page once.
        if unreported and self.held_s is not None:
            reported |= dict.fromkeys(unreported)
        self.reported_nodes = reported

    def _follow_failures(self, incident: Incident) -> None:
        """Note whether a node has returned, and whether something has failed since."""
        headline = incident.headline
        away_nodes = frozenset(headline.away_nodes or ())
        troubled_nodes = {problem.node for problem in headline.critical_problems or () if problem.node is not None}
        failed_nodes = away_nodes.union(troubled_nodes, *incident.sides)
        # A shard that stops for long although all nodes are back has a fault of its own.
        if not away_nodes or failed_nodes - self.failed_nodes or away_nodes - self.away_nodes:
            self.outage.is_mending = False
        elif self.away_nodes - away_nodes:
            self.outage.is_mending = True
        self.away_nodes = away_nodes
        self.failed_nodes = failed_nodes

    def _add_setback(self, now_s: float) -> None:
        self.setbacks += 1
        self.held_s = self.held_s or now_s
        # This message also reports the stop that lasts, which must not page again when it has become long.
        self.outage.reported_s = now_s

    def end_as_lost(self, now_s: float) -> None:
        """End it, because the log does not have the incident any more."""
        self.level = ENDED
        self.ended_s = now_s
        self.is_ending = True
        self.is_lost = True
        self.lines = ["The daemon has lost this incident. The problem may still last."]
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
        self.level = ENDED
        self.ended_s = now_s
        self.is_ending = True
        self.has_timed_out = True
        self.lines = [
            "With its new settings or version, the daemon no longer reports this. The problem may still last."
        ]
        self.advice = []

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

    def include(self, part: Notice, shared_shards: int) -> None:
        """Add the stake of an incident that has become a part of this one, and what the receivers know about it."""
        stake = self.stake.merged_with(part.stake, shared_shards)
        # The problems of an incident that has not paged yet can be the relapse of one that has.
        paged = [notice for notice in (self, part) if notice.has_paged]
        self.relapses = _merged_relapses(paged)
        outages = [notice.outage for notice in (self, part) if notice.outage.shards]
        # The times of the stops continue from the larger outage.
        if part.outage.shards > self.outage.shards:
            self.outage = part.outage
        self.outage.is_only_risk = all(outage.is_only_risk for outage in outages)
        self.outage.paged_s = max((outage.paged_s for outage in outages), default=0)
        # A stop that the page of either has reported must not page again when it has become long.
        self.outage.reported_s = max(outage.reported_s for outage in (self.outage, *outages))
        self.outage.shards = stake.shards
        self.outage.stops = stake.stops
        self.level = stake.level
        self.may_have_lost_data = stake.may_have_lost_data
        if self.relapses.awaits_relapse:
            # As in ``update``, ``follow_relapse`` decides whether new harm counts.
            self.is_forecast = all(notice.is_forecast for notice in paged)
        else:
            self.is_forecast = stake.is_forecast
        self.setbacks = stake.setbacks
        self.held_s = min((each.held_s for each in (self, part) if each.held_s is not None), default=None)
        self.planned_work.unplanned_nodes |= part.planned_work.unplanned_nodes
        self.slow_flushes.is_known |= part.slow_flushes.is_known
        if part.reported_nodes is not None:
            self.reported_nodes = part.reported_nodes | (self.reported_nodes or {})
        for receiver_key, knowledge in part.knowledge.items():
            self.known_by(receiver_key).merge(knowledge, shared_shards)


def _crashed_nodes(incident: Incident) -> list[int]:
    """Return the node whose absence has made an incident critical, if any. It may be back already."""
    problem = incident.headline.worst_problem
    return [problem.node] if problem is not None and problem.is_absence and problem.node is not None else []


def _merged_relapses(paged: Sequence[Notice]) -> RelapseDetector:
    """Return the detector for incidents that become one, from those of them that have paged."""
    if not paged:
        return RelapseDetector()
    calms_s = [notice.relapses.calm_since_s for notice in paged if notice.relapses.calm_since_s is not None]
    calm_since_s = max(calms_s) if len(calms_s) == len(paged) else None
    if all(notice.relapses.reported is Danger.HARM for notice in paged):
        return RelapseDetector(calm_since_s)
    # If one has done harm before its calm, the merged stake is no forecast. The detector then has to notice it when
    # the forecast of the other one comes true.
    reported = max(min(notice.relapses.reported, notice.highest_danger) for notice in paged)
    return RelapseDetector(calm_since_s, reported)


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


def _advice_lines(incident: Incident) -> list[str]:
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

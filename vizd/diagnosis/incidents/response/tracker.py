"""Applies the requests of operators to the open incidents, and lists the silences that concern them in their actions.

An acknowledgement stops the reminders of an incident. If the incident then gets worse, the operator has not seen that,
and the reminders must continue. So the tracker follows each incident with a ``Known``, as the notifier does, and ends
the acknowledgement at the first news. Otherwise it expires at the time that the operator has chosen.
"""

from collections.abc import Iterable, Iterator, Sequence

from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.incidents.incident import Acknowledgement, Action, Incident
from vizd.diagnosis.incidents.response.known import MAX_HOLD_MS, Circumstances, Known
from vizd.diagnosis.incidents.response.known_outage import outage_size
from vizd.diagnosis.incidents.response.record import Response
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.incidents.text.descriptions import Descriptions
from vizd.diagnosis.incidents.tracking.grouping import Groups
from vizd.diagnosis.incidents.tracking.problem import CRITICAL
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.eventlog.requests import Acknowledge, ForgetNode, OperatorRequest, WithdrawAcknowledgement
from vizd.state.silences import Silence, Silences

__all__ = ["ResponseTracker"]


class ResponseTracker:
    """Keeps ``Record.response`` up to date. The caller makes the new versions.

    :ivar results: by the id of each request of the last window that had any, the acknowledgement that it has made or
        withdrawn.
    """

    def __init__(
        self, cluster: Cluster, silences: Silences, groups: Groups, store: IncidentStore, descriptions: Descriptions
    ) -> None:
        self.results: dict[str, Acknowledgement] = {}
        self._cluster = cluster
        self._time = cluster.time
        self._silences = silences
        self._groups = groups
        self._store = store
        self._descriptions = descriptions

    def open_record(self, incident_id: str) -> Record | None:
        """Return the open incident that has an id, or that the one with this id has joined; or ``None``."""
        # Each step leads to another incident, so this many are enough.
        for _ in range(len(self._store.newest) + 1):
            if incident_id in self._groups.records:
                return self._groups.records[incident_id]
            ended = self._store.newest.get(incident_id)
            if ended is None or ended.part_of is None:
                break
            incident_id = ended.part_of
        return None

    # Requests.

    def process_requests(self, requests: Sequence[OperatorRequest]) -> None:
        """Process the requests of the current window."""
        self.results = {}
        for request in requests:
            if isinstance(request, ForgetNode):
                self._note_removal(request)
            elif isinstance(request, Acknowledge | WithdrawAcknowledgement):
                record = self.open_record(request.incident_id)
                if record is not None:
                    self._change_acknowledgement(record, request)

    def _change_acknowledgement(self, record: Record, request: Acknowledge | WithdrawAcknowledgement) -> None:
        # What has become worse before the request must not end the new acknowledgement.
        self._follow_news(record)
        response = record.response
        now_ms = self._time.now_ms
        # A late request knows neither what an operator has done since, nor what has paged.
        if not request.may_end(response.last_change_ms, now_ms):
            return
        if isinstance(request, Acknowledge):
            until_ms = request.counts_from_ms(now_ms) + request.duration_ms
            if until_ms <= now_ms:
                return
            self._accept_outage(response.known, self._descriptions.incident(record))
            response.acknowledgement = Acknowledgement(request.by, now_ms, until_ms, request.note)
            self.results[request.id] = response.acknowledgement
            deed = f"acknowledged the incident for {duration_text(until_ms - now_ms)}"
            self._add_action(
                record, Action(now_ms, "acknowledged", request.by, _sentence(request.by, deed, request.note))
            )
        elif response.acknowledgement is not None:
            self.results[request.id] = response.acknowledgement
            deed = f"withdrew the acknowledgement{_of_other(response.acknowledgement.by, request.by)}"
            response.acknowledgement = None
            self._add_action(record, Action(now_ms, "withdrawn", request.by, _sentence(request.by, deed)))

    def _accept_outage(self, known: Known, incident: Incident) -> None:
        """Let an acknowledgement cover the shards for which the newest page may still wait."""
        may_be_held = self._time.now_ms - known.page_ms <= MAX_HOLD_MS and not self._silenced.is_cluster
        if may_be_held and incident.severity == CRITICAL and incident.headline.stops and not known.outage.size:
            known.outage.size = self._cluster.shards.count_threatened()
            known.outage.is_only_risk = True

    @property
    def _silenced(self) -> Silenced:
        return Silenced.by(self._silences.current)

    def _note_removal(self, request: ForgetNode) -> None:
        node = request.publisher.node
        status = self._cluster.statuses.nodes.get(node)
        # The node has connected again just before the request.
        if status is not None and (status.name or "") == request.publisher.name:
            return
        text = _sentence(request.by, f"removed {request.label} from the members")
        for record in self._groups.records.values():
            if node in self._descriptions.incident(record).nodes:
                self._add_action(record, Action(self._time.now_ms, "forgotten", request.by, text))

    # Updates.

    def follow(self, records: Iterable[Record]) -> None:
        """Process the open incidents as they are now. Call it before each update."""
        for record in records:
            self._follow_news(record)
            self._add_silences(record)

    def _follow_news(self, record: Record) -> None:
        """End the acknowledgement of an incident that has become worse, or whose time is over."""
        response = record.response
        now_ms = self._time.now_ms
        incident = self._descriptions.incident(record)
        if incident.headline.problems is None:
            # An older daemon has stored this version, without its faults.
            self._descriptions.note_change([record])
            incident = self._descriptions.incident(record)
        known = response.known
        count_unrecovered = self._cluster.statuses.count_unrecovered
        shards = {*incident.shards, *known.outage.shards} if known.outage.size else ()
        may_be_better = count_unrecovered(shards) <= outage_size(incident)
        pause = self._time.pause
        # What another incident has paged does not page again, and so ends no acknowledgement either.
        all_known = [each.response.known for each in self._groups.records.values()]
        circumstances = Circumstances(now_ms, self._silenced, count_unrecovered, may_be_better, pause, all_known)
        # The keyframe of an older daemon has an acknowledgement without its faults. It covers the present ones.
        is_followed = known.severity is not None
        news = known.follow(incident, circumstances)
        self._follow_held_page(response, incident)
        if news:
            response.held_faults |= known.accept(incident, circumstances, news)
        response.is_alarming = incident.headline.severity == CRITICAL
        is_worse = bool(news) and is_followed
        is_worse |= response.has_gained_alarm
        response.has_gained_alarm = False
        if is_worse:
            response.worsened_ms = now_ms
            self._descriptions.note_change([record])
        acknowledgement = response.acknowledgement
        if acknowledgement is None:
            return
        subject = f"The acknowledgement{_of_other(acknowledgement.by, None)}"
        if acknowledgement.until_ms <= now_ms:
            ending = Action(acknowledgement.until_ms, "lapsed", None, f"{subject} expired.")
        elif is_worse:
            ending = Action(now_ms, "lapsed", None, f"{subject} ended, because the incident became worse.")
        else:
            return
        response.acknowledgement = None
        self._add_action(record, ending)

    def _follow_held_page(self, response: Response, incident: Incident) -> None:
        """Forget the faults that end while their page waits. It will not name them, so their return rings."""
        if not response.held_faults:
            return
        known = response.known
        if incident.headline.ended_ms is None:
            known.faults -= response.held_faults & dict(known.ends_ms).keys()
        size = outage_size(incident)
        may_double = self._cluster.shards.count_threatened() - size >= max(1, size)
        if not may_double or self._time.now_ms - known.news_ms >= MAX_HOLD_MS:
            response.held_faults = frozenset()

    def _add_silences(self, record: Record) -> None:
        """Add the silences for the cluster or for a node of the incident that have held since its start."""
        incident = self._descriptions.incident(record)
        for silence in (*self._silences.ended, *self._silences.current):
            if not silence.overlaps(incident.from_ms, self._time.now_ms):
                continue
            if not silence.nodes or not set(silence.nodes).isdisjoint(incident.nodes):
                for action in self._new_actions_of(silence, record):
                    self._add_action(record, action)

    def _new_actions_of(self, silence: Silence, record: Record) -> Iterator[Action]:
        """Yield the start of a silence, and its end if an operator has asked for that; unless the story has them."""
        response = record.response
        if response.lacks_action("silenced", silence.id, silence.by, silence.from_ms):
            subject = self._subject_of(silence)
            deed = f"silenced {subject} for {duration_text(silence.until_ms - silence.from_ms)}"
            if silence.is_planned:
                deed += ", as planned earlier"
            text = _sentence(silence.by, deed, silence.reason)
            yield Action(silence.from_ms, "silenced", silence.by, text, silence.id)
        end = silence.early_end
        if end and end.is_by_operator and response.lacks_action("unsilenced", silence.id, end.by, end.at_ms):
            deed = f"ended the silence{_of_other(silence.by, end.by)} for {self._subject_of(silence)}"
            yield Action(end.at_ms, "unsilenced", end.by, _sentence(end.by, deed), silence.id)

    def _subject_of(self, silence: Silence) -> str:
        return self._cluster.members.labels.text(silence.nodes) if silence.nodes else "the whole cluster"

    def _add_action(self, record: Record, action: Action) -> None:
        record.response.add_action(action)
        self._descriptions.note_change([record])


def _sentence(by: str | None, deed: str, own_text: str = "") -> str:
    """Return a sentence about an operator, with the operator's own note or reason."""
    sentence = f"{by or 'An operator'} {deed}"
    return f"{sentence} ({own_text})." if own_text else f"{sentence}."


def _of_other(owner: str | None, by: str | None) -> str:
    """Return " of NAME" if something has another owner than the operator ``by``."""
    return "" if owner in (None, by) else f" of {owner}"

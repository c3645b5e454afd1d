"""Follows the incidents, and keeps a notice about each until all receivers know its end.

A ``Notice`` has the briefing of an incident: its severity, the shards without writes, and its reported faults. The
``Outbox`` of each receiver compares this with what the receiver has confirmed, and makes a message of the difference.

The verdicts about the shards of a failed node arrive over some seconds. A page at the first one would be followed by
another when their number doubles. So while enough further shards may fail to double it, the schedule holds the page
back, for at most 8 s. A page about a loss does not wait for that.

There is no clock and no I/O here. Times are seconds since the Unix epoch, of a clock that does not jump.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial

import msgspec

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.response.faults import Fault
from vizd.diagnosis.incidents.response.known import MAX_HOLD_MS, Circumstances, Known
from vizd.diagnosis.notify.briefing import ENDED, level_of
from vizd.diagnosis.notify.groups import RecipientGroups
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Hold, Message
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.outbox import Outbox
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.state import Addressee, State, adapt_to_receivers, decode_state

__all__ = ["GIVE_UP_S", "Schedule"]

GIVE_UP_S = 24 * 3_600
"""For how long the end of an incident is sent again if it fails. An open incident is tried for as long as it lasts."""
_MAX_INCIDENTS = 1_000
"""So many notices are kept, and as many ids of ended incidents: twice ``IncidentStore.MAX_ENDED``."""


class Schedule:
    """The incidents that receivers have to know about.

    Pass it each version of an incident with ``observe``. At each tick, call ``advance``, and then ``take`` for each
    receiver; report the result of a message with ``finish``.

    :ivar has_changed: there is something new to store. Whoever stores the ``snapshot`` resets it.
    :ivar has_pager: a receiver keeps an alert about lost data open. Set it if one of another schedule does.
    :ivar dropped: the ids of the incidents whose end a receiver will never learn, by its key.
    :ivar now_s: the time of the last call of ``advance``. It starts no earlier than the time of the stored state.
    """

    def __init__(
        self,
        settings: Settings,
        receivers: Sequence[Addressee],
        stored: bytes,
        incidents: Iterable[Incident],
        now_s: float,
    ) -> None:
        """
        :param stored: an encoded ``snapshot``. If it is empty, incidents that have ended get no message.
        :param incidents: the newest version of each incident, in the order of their changes.
        :raises ValueError: ``stored`` can't be read.
        """
        state = State()
        if stored:
            state = decode_state(stored, receivers, settings.cluster_name, now_s)
        # The answer to a message that was on its way will not arrive here.
        for notice in state.notices.values():
            for knowledge in notice.knowledge.values():
                knowledge.is_sending = False
                knowledge.acknowledging_ms = 0

        self.has_changed = True
        self.dropped: dict[str, list[str]] = {}
        self.now_s = max(now_s, state.now_s)
        self._settings = settings
        self._state = state
        self._stored_ms = state.now_s * 1_000
        """When the previous sender stored the state."""
        self._has_caught_up = False
        self._first_log_ms: int | None = None
        self._situation = Situation()
        self._versions: dict[str, Incident] = {}
        """The newest version of each open incident that has a notice."""
        self._silenced_faults: dict[str, set[Fault]] = {}
        """During a silence, what would page without it, by the id of each open incident."""
        self._groups: dict[str, RecipientGroups] = {}
        self.set_receivers(receivers, incidents=())
        for incident in incidents:
            if not stored and not incident.open:
                state.ended[incident.id] = None
            self.observe(incident)
        self._inherited_ids = set(state.notices)
        """Until the first tick, the notices whose news has already waited for a sender."""

    def set_receivers(self, receivers: Sequence[Addressee], incidents: Iterable[Incident]) -> None:
        """Continue with these receivers. Nothing changes for one that stays, even while it is sent a message.

        :param incidents: the newest version of each, for the notices that have come along with a receiver.
        """
        adapt_to_receivers(self._state, receivers)
        self.has_pager = any(receiver.is_pager and not receiver.fixed_alert for receiver in receivers)
        self._groups = {each.key: self._groups.get(each.key) or self._create_groups(each) for each in receivers}
        for incident in incidents:
            if incident.open and incident.id in self._state.notices and incident.id not in self._versions:
                self.observe(incident)
        self._note_change()

    def _create_groups(self, receiver: Addressee) -> RecipientGroups:
        return RecipientGroups(receiver, self._state, partial(self._create_outbox, receiver), self._note_change)

    def _create_outbox(self, receiver: Addressee, key: str) -> Outbox:
        return Outbox(
            receiver=receiver,
            key=key,
            pace=self._state.paces[key],
            notices=self._state.notices,
            settings=self._settings,
            is_outage_counted=self._is_outage_counted,
            on_change=self._note_change,
            has_pager=lambda: self.has_pager,
        )

    @property
    def _outboxes(self) -> list[Outbox]:
        return [outbox for groups in self._groups.values() for outbox in groups.outboxes.values()]

    def _note_change(self) -> None:
        self.has_changed = True

    def snapshot(self) -> State:
        """Return what a restart needs. It is no copy: after a change of it, call ``set_receivers``."""
        self._state.now_s = self.now_s
        return self._state

    @property
    def open_ids(self) -> list[str]:
        """The incidents that have a notice and have not ended."""
        return [notice.id for notice in self._state.notices.values() if notice.level != ENDED]

    @property
    def is_failing(self) -> bool:
        """Whether the last request to each receiver has failed."""
        return all(map(self.reaches_nobody, self._groups))

    def reaches_nobody(self, receiver_key: str) -> bool:
        """Return whether the last request to each recipient of a receiver has failed."""
        return self._groups[receiver_key].is_failing(self.now_s)

    def reaches_everybody(self, receiver_key: str) -> bool:
        """Return whether no recipient of a receiver waits for another attempt."""
        return not self._groups[receiver_key].failing_keys(self.now_s)

    # Versions of incidents.

    def observe(self, incident: Incident) -> None:
        """Process a new version of an incident. After its end, it is ignored unless it is open again."""
        if incident.id in self._state.ended and not self._is_open_again(incident):
            return
        if incident.open:
            self._forget_end(incident.id)
        notice = self._state.notices.get(incident.id)
        # It counted as lost only because this daemon had not read the log so far.
        if notice is not None and notice.is_lost:
            notice.reopen()

        is_severe_enough = level_of(incident.severity) >= level_of(self._settings.severity)
        if incident.part_of is not None:
            self._merge(incident.id, incident.part_of)
        elif is_severe_enough:
            if notice is None:
                self._continue_outdated(incident)
            self._update_notice(incident)
        elif notice is not None and not self._may_be_withdrawn(notice, incident):
            self._update_notice(incident)
        if not incident.open:
            self._versions.pop(incident.id, None)
            self._state.ended[incident.id] = None
            self._note_change()
        self._drop_excess()

    def _continue_outdated(self, incident: Incident) -> None:
        """Let an incident take over the notice that other rules have made for it under another id."""
        if incident.from_ms > self._stored_ms:
            return
        for notice in self._state.notices.values():
            is_unclaimed = notice.is_outdated(self._settings.basis) and notice.id not in self._versions
            if is_unclaimed and notice.is_about(incident):
                self._merge(notice.id, incident.id)
                return

    def _may_be_withdrawn(self, notice: Notice, incident: Incident) -> bool:
        """Return whether the present rules give an open incident a lower severity than those that have reported it."""
        is_lower = incident.open and level_of(incident.severity) < notice.level
        return is_lower and notice.is_outdated(self._settings.basis) and not self._has_caught_up

    def _is_open_again(self, incident: Incident) -> bool:
        """Return whether an id that has ended is open again, as in a new log or in one that has gone back."""
        # A daemon that takes over may not have read the end yet.
        if not incident.open or not self._has_caught_up:
            return False
        # The end that was sent is still true if that incident only waits to end, as with a longer --incident-end-s.
        has_begun_earlier = incident.from_ms <= self._stored_ms
        is_over = incident.headline.ended_ms is not None
        return not (has_begun_earlier and is_over)

    def _forget_end(self, incident_id: str) -> None:
        """Free the id of an open incident, if an earlier one has ended with it."""
        if incident_id in self._state.ended:
            del self._state.ended[incident_id]
            self._state.generation += 1
            self._note_change()
        notices = self._state.notices
        earlier = notices.get(incident_id)
        if earlier is not None and earlier.level == ENDED and not earlier.is_lost:
            # A receiver has not confirmed that end yet, so its notice continues under another id.
            earlier.release_id()
            notices[earlier.id] = notices.pop(incident_id)
            self._note_change()

    def _update_notice(self, incident: Incident) -> None:
        is_silenced = self._situation.silenced.is_cluster
        new_notice = Notice(incident.id, is_silenced=is_silenced, generation=self._state.generation)
        notice = self._state.notices.setdefault(incident.id, new_notice)
        briefing_before = notice.briefing
        notice.update(incident, self.now_s)
        self._versions[incident.id] = incident
        if not incident.open:
            notice.settle_losses(incident, self._log_ms)
        if notice.briefing != briefing_before:
            self._note_change()

    def _merge(self, part_id: str, whole_id: str) -> None:
        """Let an incident continue as another one. A receiver that knows the briefing of both gets no new message."""
        notices = self._state.notices
        part = notices.pop(part_id, None)
        if part is None:
            return
        self._forget_end(whole_id)
        if whole_id in notices:
            # Both may have counted a shard. Their sum would then seem to fall, although no shard has recovered.
            shared_shards = self._situation.count_unrecovered(
                self._shards_of(part) & self._shards_of(notices[whole_id])
            )
            notices[whole_id].include(part, shared_shards)
        else:
            notices[whole_id] = part.renamed(whole_id)
        notices[whole_id].add_merged_ids([*part.merged_ids, part_id])

    def _drop_excess(self) -> None:
        """Keep within ``_MAX_INCIDENTS``. A notice about an open incident is dropped only if none has ended."""
        ended = self._state.ended
        if len(ended) > _MAX_INCIDENTS:
            oldest_id = next(iter(ended))
            del ended[oldest_id]
        if len(self._state.notices) > _MAX_INCIDENTS:
            notices = list(self._state.notices.values())
            oldest = next((notice for notice in notices if notice.level == ENDED), notices[0])
            self._drop(oldest)

    def _drop(self, notice: Notice) -> None:
        for key, groups in self._groups.items():
            if not all(outbox.knows_end(notice) for outbox in groups.outboxes.values()):
                self.dropped.setdefault(key, []).append(notice.incident_id)
        del self._state.notices[notice.id]
        self._versions.pop(notice.id, None)
        self._note_change()

    def finish_catch_up(self, incidents: Collection[Incident]) -> None:
        """Let the log decide from now on where the stored state differs from it.

        :param incidents: the newest version of each, after this daemon has had time to read the log.
        """
        self._has_caught_up = True
        for incident in incidents:
            if incident.id in self._state.ended:
                self.observe(incident)
        self._withdraw_outdated()
        self.end_lost({incident.id for incident in incidents})

    def skip_catch_up(self) -> None:
        """Let the log decide at once. The state is not that of an earlier sender, so nothing has to be corrected."""
        self._has_caught_up = True

    def _withdraw_outdated(self) -> None:
        """End the notices about incidents that the present rules do not find, although the log has their windows."""
        for notice in self._state.notices.values():
            is_unclaimed = notice.is_outdated(self._settings.basis) and notice.id not in self._versions
            # A log that was restored from a backup has the same epoch, but can lack these windows.
            if is_unclaimed and self._situation.log_seq >= notice.found_seq:
                notice.withdraw(self.now_s)
                self._note_change()

    def end_lost(self, known_ids: Collection[str]) -> None:
        """End the open notices about incidents that the log does not have any more."""
        for notice in self._state.notices.values():
            if notice.level != ENDED and notice.id not in known_ids:
                notice.end_as_lost(self.now_s)
                self._note_change()

    # Ticks.

    def advance(self, now_s: float, situation: Situation) -> None:
        """Let time pass. Call it before ``take``."""
        previous_s, self.now_s = self.now_s, now_s
        if self._first_log_ms is None:
            self._first_log_ms = situation.log_ms
        # The log shows the daemon's pause only in the first window after it.
        if 0 < situation.log_ms == self._first_log_ms:
            situation = replace(situation, has_just_resumed=True)
        self._situation = situation
        self._silenced_faults.clear()
        for outbox in self._outboxes:
            outbox.alerts.release_shared()
        notices = list(self._state.notices.values())
        all_known = [notice.known for notice in notices if notice.id in self._versions]
        for notice in notices:
            self._note_silence(notice)
            if notice.id in self._versions:
                self._note_basis(notice)
                self._follow(notice, self._versions[notice.id], all_known, previous_s)
            for outbox in self._outboxes:
                outbox.update_muting(notice, situation)
            if notice.level == ENDED:
                self._advance_end(notice)
        self._release_held()
        self._inherited_ids.clear()

    @property
    def _log_ms(self) -> int:
        """The time of the log. The alarms of the daemon itself have none, and use that of the schedule."""
        return self._situation.log_ms or round(self.now_s * 1_000)

    def _note_silence(self, notice: Notice) -> None:
        # A loss of data waits for the end of a silence, however late that is.
        if notice.is_silenced and notice.has_ended_with_loss:
            notice.ended_s = self.now_s
        if notice.is_silenced != self._situation.silenced.is_cluster:
            notice.is_silenced = self._situation.silenced.is_cluster
            self._note_change()

    def _note_basis(self, notice: Notice) -> None:
        # This alone is no reason to store the state: the windows up to the last stored change are what counts.
        notice.found_seq = self._situation.log_seq
        if notice.basis != self._settings.basis:
            notice.basis = self._settings.basis
            self._note_change()

    def _follow(self, notice: Notice, incident: Incident, all_known: Sequence[Known], previous_s: float) -> None:
        """Let a notice find its news."""
        situation = self._situation
        before = _stored_details(notice)
        notice.planned_work.follow(incident, self._settings.severity, situation.silenced)
        # A daemon that takes over may still read an earlier time. What was wrong then is no news now.
        is_behind = not self._has_caught_up and 0 < situation.log_ms < self._stored_ms
        if not (is_behind and notice.known.severity == incident.severity and notice.held_s is None):
            still_fail = not notice.shards_now and not situation.failing_nodes.isdisjoint(incident.nodes)
            has_outage = notice.known.outage.size > 0
            may_be_better = has_outage and self._is_outage_counted(notice) and not (still_fail or situation.caveat)
            circumstances = Circumstances(
                now_ms=self._log_ms,
                silenced=situation.silenced,
                count_unrecovered=situation.count_unrecovered,
                may_be_better=may_be_better,
                pause=situation.pause,
                others=all_known,
            )
            notice.follow(incident, previous_s, circumstances)
            if situation.silences:
                self._silenced_faults[notice.id] = notice.known.find_silenced(incident, circumstances)
        if _stored_details(notice) != before:
            self._note_change()

    def _release_held(self) -> None:
        """Let bad news go out, unless the outage may be about to double. One failure must not page several times."""
        notices = self._state.notices.values()
        held = [(notice, notice.held_s) for notice in notices if notice.held_s is not None]
        if not held or self._situation.silenced.is_cluster:
            return
        counted = sum(notice.shards_now for notice in notices)
        uncounted = self._situation.count_threatened() - counted
        for notice, held_s in held:
            may_double = uncounted >= max(1, notice.shards_now)
            has_waited = self.now_s - held_s >= MAX_HOLD_MS / 1_000 or notice.id in self._inherited_ids
            if has_waited or not may_double or notice.holds_loss:
                notice.held_s = None
                # After a pause of the daemon, the wait can be over before the findings about the shards have opened.
                if has_waited and notice.id in self._versions:
                    notice.known.outage.accept_uncounted(self._versions[notice.id], threatened=uncounted)
                self._note_change()

    def _is_outage_counted(self, notice: Notice) -> bool:
        """Return whether all shards of an incident are known to take writes, except those that its outage counts.

        The verdict of a shard changes some seconds before the incident counts it, and it may stay unknown.
        """
        return self._situation.count_unrecovered(self._shards_of(notice)) <= notice.shards_now

    def _shards_of(self, notice: Notice) -> set[int]:
        """Return the shards that an incident lists, that its pages have covered, or that its nodes have in trouble."""
        return self._situation.find_troubled(notice.nodes).union(notice.shards, notice.known.outage.shards)

    def _advance_end(self, notice: Notice) -> None:
        """Drop a notice that has ended when all receivers know this, or when it is too late to tell them."""
        for outbox in self._outboxes:
            outbox.confirm_end_if_needless(notice)
        is_known_by_all = all(outbox.knows_end(notice) for outbox in self._outboxes)
        if is_known_by_all or self.now_s - notice.ended_s >= GIVE_UP_S:
            self._drop(notice)

    def take(self, receiver_key: str) -> Message | None:
        """Return what to send to a receiver now; or ``None``. Until ``finish`` is called, nothing more is due."""
        return self._groups[receiver_key].take(self.now_s, self._situation)

    def find_holds(self, receiver_key: str) -> list[Hold]:
        """Return the messages to a receiver that wait for a silence or a quota. Call it after ``take``."""
        outboxes = self._groups[receiver_key].outboxes.values()
        faults = self._silenced_faults
        return [hold for outbox in outboxes for hold in outbox.find_holds(self.now_s, self._situation, faults)]

    def finish(self, receiver_key: str, attempt: Attempt) -> None:
        """Process the result of the message of ``take``."""
        self._groups[receiver_key].finish(self.now_s, attempt)


def _stored_details(notice: Notice) -> bytes:
    """Return what a tick can change, and has to be stored then."""
    return msgspec.msgpack.encode((notice.known, notice.pages, notice.planned_work.unplanned_nodes))

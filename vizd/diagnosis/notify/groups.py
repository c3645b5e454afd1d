"""Divides the recipients of one receiver into groups, each of which knows the same and has its own ``Outbox``.

Usually there is one group. If only some recipients accept a message, they become a new one. So the others are tried
again like a receiver that has failed, and get the present state once they work. Groups join when they know the same.
A mail address that is refused permanently counts as if it had accepted a message, once another address has.

The group with the key of the receiver has all recipients that no other group lists.
"""

from collections.abc import Callable, Collection
from copy import deepcopy
from itertools import count

from vizd.diagnosis.notify.audience import Audience
from vizd.diagnosis.notify.inputs import Situation
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.notice import Knowledge
from vizd.diagnosis.notify.outbox import Outbox
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.state import Addressee, State, group_key, receiver_key_of

__all__ = ["RecipientGroups"]

_MAX_GROUPS = 20
"""Groups take turns, so more would delay each other. Beyond this, a message that some have accepted counts as sent."""


class RecipientGroups:
    """The outboxes of one receiver. One message of all of them can be on its way.

    :ivar outboxes: by the key of the group, which is also its key in the paces and in the knowledge of the notices.
    """

    def __init__(
        self, receiver: Addressee, state: State, create_outbox: Callable[[str], Outbox], on_change: Callable[[], None]
    ) -> None:
        """
        :param create_outbox: takes the key of a group.
        :param on_change: called after a change that has to be stored.
        """
        self._receiver = receiver
        self._state = state
        self._create_outbox = create_outbox
        self._on_change = on_change
        keys = [key for key in state.groups if receiver_key_of(key) == receiver.key]
        self.outboxes = {key: create_outbox(key) for key in (receiver.key, *keys)}
        self._sending: tuple[str, Message] | None = None

    def failing_keys(self, now_s: float) -> set[str]:
        """Return the groups whose last request has failed."""
        return {key for key in self.outboxes if self._state.paces[key].is_failing(now_s)}

    def is_failing(self, now_s: float) -> bool:
        """Return whether the last request to each recipient has failed."""
        return len(self.failing_keys(now_s)) == len(self.outboxes)

    def take(self, now_s: float, situation: Situation) -> Message | None:
        """Return what to send now; or ``None``. Until ``finish`` is called, nothing more is due."""
        if self._sending is not None:
            return None
        failing = self.failing_keys(now_s)
        self._join_equal_groups(failing)
        # Those that work do not wait for a retry.
        for key in sorted(self.outboxes, key=lambda key: key in failing):
            message = self.outboxes[key].take(now_s, situation)
            if message is not None:
                self._sending = (key, message)
                is_copy = self._has_other_group_accepted(key, now_s)
                return message._replace(audience=self._audience(key), is_copy=is_copy)
        return None

    def finish(self, now_s: float, attempt: Attempt) -> None:
        """Process the result of the message of ``take``.

        :raises ValueError: no message is on its way.
        """
        if self._sending is None:
            raise ValueError("no message is on its way")
        key, message = self._sending
        self._sending = None
        accepted, refusal = attempt.accepted, attempt.refusal
        # If only a piece of a split message has arrived, each further attempt would repeat that piece.
        is_sent = attempt.has_arrived and not accepted
        # If no address accepts the message, the fault is probably not theirs, as with "relay denied".
        if refusal.digests and (accepted or self._has_other_group_accepted(key, now_s)):
            accepted = refusal.digests.union(accepted)
            is_sent = refusal.is_only_failure
        if accepted and not is_sent:
            is_whole_group = key in self._state.groups and self._state.groups[key].issubset(accepted)
            is_sent = is_whole_group or len(self.outboxes) >= _MAX_GROUPS
            if not is_sent:
                self._split_off(key, accepted).finish(message, now_s, is_sent=True, retry_after_s=0)
        self.outboxes[key].finish(message, now_s, is_sent=is_sent, retry_after_s=attempt.retry_after_s)

    def _has_other_group_accepted(self, key: str, now_s: float) -> bool:
        """Return whether a group that works already has the news that this one is being sent."""
        notices = [notice for notice in self._state.notices.values() if notice.known_by(key).is_sending]
        working = self.outboxes.keys() - self.failing_keys(now_s) - {key}
        return any(
            all(notice.known_by(other).confirmed == notice.known_by(key).attempted for notice in notices)
            for other in working
        )

    def _audience(self, key: str) -> Audience:
        groups = self._state.groups
        if key != self._receiver.key:
            return Audience(groups[key], is_rest=False)
        listed = frozenset(digest for other in self.outboxes if other != key for digest in groups[other])
        return Audience(listed, is_rest=True)

    def _split_off(self, key: str, digests: Collection[str]) -> Outbox:
        """Move some recipients of a group into a new one that knows the same, and return its outbox."""
        state = self._state
        candidates = (group_key(self._receiver.key, number) for number in count(1))
        new_key = next(candidate for candidate in candidates if candidate not in self.outboxes)
        state.groups[new_key] = frozenset(digests)
        if key in state.groups:
            state.groups[key] -= state.groups[new_key]
        state.paces[new_key] = deepcopy(state.paces[key])
        for notice in state.notices.values():
            notice.knowledge[new_key] = deepcopy(notice.known_by(key))
        self.outboxes[new_key] = self._create_outbox(new_key)
        return self.outboxes[new_key]

    def _join_equal_groups(self, failing: Collection[str]) -> None:
        """Return each group to the first one, if both work and know the same."""
        first_key, *other_keys = self.outboxes
        if first_key in failing:
            return
        notices = self._state.notices.values()
        for key in other_keys:
            pairs = [(notice.known_by(first_key), notice.known_by(key)) for notice in notices]
            if key in failing or not all(self._know_the_same(*pair) for pair in pairs):
                continue
            for notice in notices:
                first = notice.known_by(first_key)
                # The later time, so that no reminder is repeated.
                first.confirmed_s = max(first.confirmed_s, notice.knowledge.pop(key).confirmed_s)
            del self.outboxes[key], self._state.groups[key], self._state.paces[key]
            self._on_change()

    def _know_the_same(self, one: Knowledge, other: Knowledge) -> bool:
        have_same_alerts = (one.alerts, one.losses_by_alert) == (other.alerts, other.losses_by_alert)
        have_same_briefings = (one.confirmed, one.attempted) == (other.confirmed, other.attempted)
        know_same_acknowledgement = one.acknowledged_ms == other.acknowledged_ms
        return have_same_briefings and know_same_acknowledgement and (have_same_alerts or not self._receiver.is_pager)

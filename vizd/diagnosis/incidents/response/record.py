"""What is stored about the actions of operators in an open incident."""

from collections import Counter
from collections.abc import Sequence

import msgspec

from vizd.diagnosis.incidents.incident import Acknowledgement, Action
from vizd.diagnosis.incidents.response.faults import Fault
from vizd.diagnosis.incidents.response.known import Known

__all__ = ["Response"]

_MAX_ACTIONS = 50
"""Keeps each version of an incident small, even if a script renews a silence every minute."""


class Response(msgspec.Struct):
    """The acknowledgement of one open incident, what decides when it ends, and the actions of operators.

    Keyframes store the names of the fields.

    :ivar known: what an operator would know who has followed the incident so far.
    :ivar is_alarming: a critical problem lasts.
    :ivar actions: in the order of time.
    :ivar dropped_actions: the number of those that were dropped for the limit.
    :ivar dropped_until_by: for each operator, the time of the newest dropped action about a silence. The empty name
        stands for those without one.
    :ivar dropped_until_ms: the same for all operators, as release 3.0.0 has stored it.
    :ivar has_gained_alarm: since the last update, it was merged with a critical incident that nobody had acknowledged.
    :ivar held_faults: the new faults of a page that still waits for the verdicts about further shards.
    :ivar worsened_ms: when it last became worse in a way that ends an acknowledgement, whether or not it had one.
    """

    acknowledgement: Acknowledgement | None = None
    known: Known = msgspec.field(default_factory=Known)
    is_alarming: bool = False
    actions: tuple[Action, ...] = ()
    dropped_actions: int = 0
    dropped_until_ms: int = 0
    has_gained_alarm: bool = False
    dropped_until_by: dict[str, int] = {}
    held_faults: frozenset[Fault] = frozenset()
    worsened_ms: int | None = None

    @property
    def last_change_ms(self) -> int:
        """When the incident last paged, or an operator last acknowledged it or withdrew that."""
        of_operators = (each.at_ms for each in self.actions if each.kind in ("acknowledged", "withdrawn"))
        return max(self.known.page_ms, max(of_operators, default=0))

    def acknowledgement_at(self, severity: str) -> Acknowledgement | None:
        """Return the acknowledgement, unless the next update will end it for this severity."""
        is_worse = self.known.severity is not None and self.known.is_less_severe_than(severity)
        return None if is_worse else self.acknowledgement

    def lacks_action(self, kind: str, silence_id: str, by: str | None, at_ms: int) -> bool:
        """Return whether an action about a silence is neither listed, nor was dropped."""
        is_listed = any(each.silence_id == silence_id and each.kind == kind for each in self.actions)
        return not is_listed and at_ms > max(self.dropped_until_ms, self.dropped_until_by.get(by or "", 0))

    def add_action(self, action: Action) -> None:
        """Add an action, and drop one if there are too many."""
        actions = sorted([*self.actions, action], key=lambda each: each.at_ms)
        if len(actions) > _MAX_ACTIONS:
            dropped = _least_needed(actions)
            actions.remove(dropped)
            self.dropped_actions += 1
            if dropped.silence_id:
                self._note_dropped(dropped.by or "", dropped.at_ms)
        self.actions = tuple(actions)

    def _note_dropped(self, by: str, at_ms: int) -> None:
        self.dropped_until_by[by] = max(at_ms, self.dropped_until_by.get(by, 0))

    def include(self, other: Response) -> None:
        """Take over an incident that has become a part of this one. The later acknowledgement goes on."""
        acknowledged = [each for each in (self, other) if each.acknowledgement]
        # Its reminders must not stop because somebody has acknowledged something else.
        has_alarm = any(each.is_alarming and not each.acknowledgement for each in (self, other))
        self.has_gained_alarm |= other.has_gained_alarm or (has_alarm and bool(acknowledged))
        if len(acknowledged) == 1:
            # What only the other incident has is news for that operator.
            self.known = acknowledged[0].known
        else:
            self.known.include(other.known, len(self.known.outage.shards.keys() & other.known.outage.shards.keys()))
        self.is_alarming |= other.is_alarming
        self.held_faults |= other.held_faults
        acknowledgements = filter(None, (self.acknowledgement, other.acknowledgement))
        self.acknowledgement = max(acknowledgements, key=lambda each: each.at_ms, default=None)
        self.dropped_actions += other.dropped_actions
        for action in other.actions:
            # A silence can touch both.
            if not action.silence_id or self.lacks_action(action.kind, action.silence_id, action.by, action.at_ms):
                self.add_action(action)
        self.dropped_until_ms = max(self.dropped_until_ms, other.dropped_until_ms)
        for by, at_ms in other.dropped_until_by.items():
            self._note_dropped(by, at_ms)


def _least_needed(actions: Sequence[Action]) -> Action:
    """Return the action to drop. Scripts make many silences, and these must not displace what people have done."""
    of_silences = [action for action in actions if action.silence_id]
    if not of_silences:
        return actions[0]
    [(busiest, _)] = Counter(action.by for action in of_silences).most_common(1)
    return next(action for action in of_silences if action.by == busiest)

"""The topics among which the summary chooses, and how the minor ones are kept steady.

A *topic* is something that is wrong now, with its sentences: an open incident, or a problem that has no incident yet.
It is *minor* if it is a warning that does not affect writes, and *urgent* otherwise.

A measurement near its limit crosses it every few seconds, on one node after another. A summary that followed this could
not be read. So it *holds* the sentences of a minor topic for some seconds. It never delays an urgent topic.
"""

from collections import Counter
from collections.abc import Sequence

import msgspec

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.verdicts.nodes.members import Members

__all__ = ["HeldTopics", "Topic"]

_READING_MS = 4_000
"""When the sentences of a held topic change, the new ones stay for this time, even if its problem ends."""
_CALM_MS = 10_000
"""After the last held topic has ended, a minor topic without an incident is not shown for this time."""


class Topic(msgspec.Struct, array_like=True, frozen=True):
    """Something that is wrong now, as the summary describes it. The fields are those of ``Incident`` and ``Headline``.

    :ivar incident: the id of its incident; empty if it has none yet.
    :ivar from_ms: 0 in a held topic that an older daemon has stored.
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
    cut_nodes: tuple[int, ...] = ()
    past_clause: str = ""
    from_ms: int = 0

    @classmethod
    def of(cls, incident: Incident) -> Topic:
        """Return the topic of an incident whose problems last."""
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
            cut_nodes=headline.cut_nodes,
            past_clause=headline.past_clause,
            from_ms=incident.from_ms,
        )

    @property
    def is_minor(self) -> bool:
        """Whether the summary holds its sentences. Otherwise it is urgent, and each change is shown at once."""
        return self.hold_ms > 0

    def as_true_now(self, members: Members) -> Topic:
        """Return a held topic in the past tense if a node that it calls partitioned is up again; else unchanged."""
        if not any(map(members.is_up, self.cut_nodes)):
            return self
        title = members.labels.sentence(self.past_clause)
        return msgspec.structs.replace(self, title=title, rest="", clause=self.past_clause)


_Key = tuple[str, int]
"""Identifies a minor topic: its cause, and the number of topics with this cause before it.

The id of its incident would not do, because a topic gets that only when its finding opens.
"""


class _Held(msgspec.Struct, array_like=True, frozen=True):
    """A minor topic that the summary shows.

    :ivar changes_ms: its sentences may change from then on.
    :ivar ends_ms: it is shown until then, even if its problem ends earlier.
    """

    key: _Key
    topic: Topic
    changes_ms: int
    ends_ms: int


class HeldTopics(msgspec.Struct, array_like=True):
    """The minor topics that the summary shows. Keyframes store them.

    In all methods, ``topics`` are all current topics, and those without an incident come last.

    :ivar calm_until_ms: until then, a minor topic without an incident is not shown.
    """

    held: list[_Held] = []
    calm_until_ms: int = 0

    def to_show(self, topics: Sequence[Topic], now_ms: int) -> list[Topic]:
        """Return the topics to show: the urgent ones, the held ones with their old sentences, and new minor ones."""
        urgent = [topic for topic in topics if not topic.is_minor]
        minor = {held.key: held.topic for held in self._still_held(topics, now_ms)}
        for key, topic in self._current_minor(topics, now_ms).items():
            minor.setdefault(key, topic)
        return [*urgent, *minor.values()]

    def update(self, topics: Sequence[Topic], now_ms: int) -> None:
        """Start to hold new minor topics, and renew those whose time is up. Call it for each version of the summary."""
        held_by_key = {held.key: held for held in self._still_held(topics, now_ms)}
        for key, topic in self._current_minor(topics, now_ms).items():
            before = held_by_key.get(key)
            changes_ms = now_ms + topic.hold_ms
            if before is None:
                held_by_key[key] = _Held(key, topic, changes_ms, ends_ms=changes_ms)
            elif before.topic.title == topic.title and before.topic.rest == topic.rest:
                # Readers see no change, so the times stay. But the topic may have got an incident.
                held_by_key[key] = msgspec.structs.replace(before, topic=topic)
            elif now_ms >= before.changes_ms:
                held_by_key[key] = _Held(key, topic, changes_ms, ends_ms=now_ms + _READING_MS)
        if self.held and not held_by_key:
            self.calm_until_ms = now_ms + _CALM_MS
        self.held = list(held_by_key.values())

    def _still_held(self, topics: Sequence[Topic], now_ms: int) -> list[_Held]:
        """Return the held topics that are still current, or are still being read and have not become urgent."""
        current = self._current_minor(topics, now_ms)
        urgent = [topic for topic in topics if not topic.is_minor]
        urgent_ids = {topic.incident for topic in urgent if topic.incident}
        urgent_causes = {topic.cause for topic in urgent}
        still_held = []
        for held in self.held:
            has_become_urgent = held.topic.incident in urgent_ids or held.topic.cause in urgent_causes
            is_being_read = now_ms < held.ends_ms and not has_become_urgent
            if held.key in current or is_being_read:
                still_held.append(held)
        return still_held

    def _current_minor(self, topics: Sequence[Topic], now_ms: int) -> dict[_Key, Topic]:
        """Return the minor topics that may be shown now, with their newest sentences."""
        minor: dict[_Key, Topic] = {}
        count_by_cause = Counter[str]()
        for topic in topics:
            # A topic without an incident is shown only so that the summary does not say that all is well.
            is_needless = not topic.incident and (bool(minor) or now_ms < self.calm_until_ms)
            if topic.is_minor and not is_needless:
                minor[topic.cause, count_by_cause[topic.cause]] = topic
                count_by_cause[topic.cause] += 1
        return minor

"""What clients receive about problems in the cluster: findings, incidents and the summary.

A client first receives all that are open, then each change. Changes are not queued. They are numbered, and a client
only remembers the last number that it was sent. So if something changes several times while the client does not read,
only the newest version is sent.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any

from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.diagnosis.incidents.present import Present
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.position import position_to_text
from vizd.stream.updates import ClientUpdates
from vizd.util.bounded import BoundedCache

__all__ = ["ClusterUpdates"]

_Item = Finding | Incident


class _LatestSummary:
    """The summary for all clients. It is made again only if the incidents, the staleness or the silences have changed.

    So the durations in its sentences are those of the last such change.
    """

    def __init__(self, incidents: Incidents, present: Present) -> None:
        self._incidents = incidents
        self._present = present
        self._summary: Summary | None = None
        # What the summary was made from. It is only compared.
        self._seen_inputs: object = None
        self._change_count = 0

    def newest(self) -> Summary:
        """Return the summary, made again if its inputs have changed."""
        inputs = (self._incidents.update_count, self._present.stale, self._present.silences)
        if self._summary is None or inputs != self._seen_inputs:
            self._seen_inputs = inputs
            summary = self._present.summary(self._incidents.newest_summary())
            if summary != self._summary:
                self._change_count += 1
            self._summary = summary
        return self._summary

    def change_count(self) -> int:
        """Return the number of the newest summary. It increases when the summary changes."""
        # A change is only noticed when the summary is made.
        self.newest()
        return self._change_count


class _ItemUpdates:
    """The findings or the incidents for one client, in the order of their changes."""

    def __init__(
        self, source: Insight | Incidents, open_items: Iterable[_Item], make_frame: Callable[[_Item], Frame]
    ) -> None:
        self._source = source
        self._make_frame = make_frame
        # This queue is bounded, because the number of open findings and incidents is.
        self._initial_items = deque(open_items)
        self._sent_change = source.change_count

    def is_due(self) -> bool:
        return bool(self._initial_items) or self._source.change_count > self._sent_change

    def pull(self) -> Frame | None:
        if self._initial_items:
            return self._make_frame(self._initial_items.popleft())
        if not self.is_due():
            return None
        changed: Iterator[_Item] = self._source.changed_since(self._sent_change)
        item = next(changed, None)
        # The source no longer has the items that have changed.
        if item is None:
            self._sent_change = self._source.change_count
            return None
        self._sent_change = item.change
        return self._make_frame(item)


class _SummaryUpdates:
    """The summary for one client."""

    def __init__(self, summary: _LatestSummary, make_frame: Callable[[], Frame]) -> None:
        self._summary = summary
        self._make_frame = make_frame
        self._sent_change = 0

    def is_due(self) -> bool:
        return self._summary.change_count() > self._sent_change

    def pull(self) -> Frame | None:
        if not self.is_due():
            return None
        self._sent_change = self._summary.change_count()
        return self._make_frame()


class _AllUpdates:
    """Several kinds of updates for one client, in the order in which their messages are sent."""

    def __init__(self, kinds: Iterable[ClientUpdates]) -> None:
        self._kinds = tuple(kinds)

    def is_due(self) -> bool:
        return any(updates.is_due() for updates in self._kinds)

    def pull(self) -> Frame | None:
        for updates in self._kinds:
            frame = updates.pull()
            if frame is not None:
                return frame
        return None


class ClusterUpdates:
    """The ``UpdateSource`` of the stream. It makes each message only once for all clients with the same encoding."""

    def __init__(self, insight: Insight, incidents: Incidents, present: Present, epoch: bytes) -> None:
        self._insight = insight
        self._incidents = incidents
        self._summary = _LatestSummary(incidents, present)
        self._position_text = partial(position_to_text, epoch)
        self._frames = BoundedCache[tuple[str, int, str], Frame](FrameCache.MAX_KEPT, FrameCache.MAX_PAST_BYTES)

    def change_count(self) -> int:
        return self._insight.change_count + self._incidents.change_count + self._summary.change_count()

    def for_client(self, encoder: IEncoder, *, findings: bool, incidents: bool) -> ClientUpdates | None:
        kinds: list[ClientUpdates] = []
        if incidents:
            incident_message = partial(self._item_message, "incident", encoder)
            kinds.append(_SummaryUpdates(self._summary, partial(self._summary_message, encoder)))
            kinds.append(_ItemUpdates(self._incidents, self._incidents.newest_open(), incident_message))
        if findings:
            finding_message = partial(self._item_message, "finding", encoder)
            kinds.append(_ItemUpdates(self._insight, self._insight.open_findings(), finding_message))
        return _AllUpdates(kinds) if kinds else None

    def _item_message(self, message_type: str, encoder: IEncoder, item: _Item) -> Frame:
        return self._cached_message(message_type, item.change, encoder, lambda: item.fields(self._position_text))

    def _summary_message(self, encoder: IEncoder) -> Frame:
        return self._cached_message("summary", self._summary.change_count(), encoder, self._summary.newest().fields)

    def _cached_message(
        self, message_type: str, change: int, encoder: IEncoder, make_fields: Callable[[], dict[str, Any]]
    ) -> Frame:
        key = message_type, change, encoder.name
        if key in self._frames:
            return self._frames[key]
        frame = Frame(encoder.message({"type": message_type, **make_fields()}), encoder.is_binary)
        return self._frames.store(key, frame, len(frame.payload))

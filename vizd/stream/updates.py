"""What clients receive about problems in the cluster: findings, incidents and the summary.

A client first receives all that are open, then each change. Changes are not queued. They are numbered, and a client
only remembers the last number that it was sent. So if something changes several times while the client does not read,
only the newest version is sent.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Generic, Protocol, TypeVar

from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Summary
from vizd.insight.fold import Insight
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.interfaces import IEncoder
from vizd.stream.present import Present

__all__ = ["ClientUpdates", "ClusterUpdates"]


class LatestSummary:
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


class _Versioned(Protocol):
    """A finding or an incident.

    :ivar change: the number of the change that made this version.
    """

    @property
    def change(self) -> int: ...


_Item_co = TypeVar("_Item_co", bound=_Versioned, covariant=True)
_Item = TypeVar("_Item", bound=_Versioned)


class _Source(Protocol[_Item_co]):
    """``Insight`` or ``Incidents``."""

    @property
    def change_count(self) -> int:
        """The number of the newest change."""

    def changed_since(self, change: int) -> Iterator[_Item_co]:
        """Return the newest version of each item that has changed since then, in the order of the changes."""


class _Updates(Protocol):
    """One kind of updates for one client."""

    def is_due(self) -> bool:
        """Return whether ``pull`` may have a message."""

    def pull(self) -> Frame | None:
        """Return the next message; ``None``: there is none."""


class _ItemUpdates(Generic[_Item]):
    """The findings or the incidents for one client, in the order of their changes."""

    def __init__(
        self, source: _Source[_Item], open_items: Iterable[_Item], make_frame: Callable[[_Item], Frame]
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
        item = next(self._source.changed_since(self._sent_change), None)
        # The source no longer has the items that have changed.
        if item is None:
            self._sent_change = self._source.change_count
            return None
        self._sent_change = item.change
        return self._make_frame(item)


class _SummaryUpdates:
    """The summary for one client."""

    def __init__(self, summary: LatestSummary, frames: FrameCache, encoder: IEncoder) -> None:
        self._summary = summary
        self._frames = frames
        self._encoder = encoder
        self._sent_change = 0

    def is_due(self) -> bool:
        return self._summary.change_count() > self._sent_change

    def pull(self) -> Frame | None:
        if not self.is_due():
            return None
        self._sent_change = self._summary.change_count()
        return self._frames.summary_message(self._summary.newest(), self._sent_change, self._encoder)


class ClientUpdates:
    """All updates that one client has requested."""

    def __init__(self, kinds: Iterable[_Updates]) -> None:
        """
        :param kinds: in the order in which their messages are sent.
        """
        self._kinds = tuple(kinds)

    def is_due(self) -> bool:
        """Return whether ``pull`` may have a message."""
        return any(updates.is_due() for updates in self._kinds)

    def pull(self) -> Frame | None:
        """Return the next message; ``None``: there is none."""
        for updates in self._kinds:
            frame = updates.pull()
            if frame is not None:
                return frame
        return None


class ClusterUpdates:
    """The sources of the updates for all clients.

    :ivar present: adds the staleness and the silences to the summary.
    """

    def __init__(self, insight: Insight, incidents: Incidents, present: Present, frames: FrameCache) -> None:
        self.present = present
        self._insight = insight
        self._incidents = incidents
        self._summary = LatestSummary(incidents, present)
        self._frames = frames

    def change_count(self) -> int:
        """Return a number that increases with each update."""
        return self._insight.change_count + self._incidents.change_count + self._summary.change_count()

    def for_client(self, encoder: IEncoder, *, findings: bool, incidents: bool) -> ClientUpdates | None:
        """Return the updates for a client; ``None``: it has requested none.

        :param findings: the client has requested the findings.
        :param incidents: the client has requested the incidents, which come with the summary.
        """
        if not (findings or incidents):
            return None
        kinds: list[_Updates] = []
        if incidents:
            incident_message = partial(self._frames.incident_message, encoder=encoder)
            kinds.append(_SummaryUpdates(self._summary, self._frames, encoder))
            kinds.append(_ItemUpdates(self._incidents, self._incidents.newest_open(), incident_message))
        if findings:
            finding_message = partial(self._frames.finding_message, encoder=encoder)
            kinds.append(_ItemUpdates(self._insight, self._insight.open_findings(), finding_message))
        return ClientUpdates(kinds)

"""Creates consecutive windows, for tests of the folds."""

from collections.abc import Sequence

from tests.support.events.decoded import WindowEvent
from vizd.eventlog.marks import CLOSED, PublisherId, PublisherMark
from vizd.eventlog.requests import OperatorRequest, marks_of_requests
from vizd.eventlog.window import Window, WindowDraft


class Windows:
    """Creates the windows of a log."""

    def __init__(self) -> None:
        self._seq = self._events = self._start_ms = 0

    def make(
        self,
        at_ms: int,
        events: Sequence[WindowEvent] = (),
        marks: Sequence[PublisherMark] = (),
        length_ms: int = 50,
        requests: Sequence[OperatorRequest] = (),
    ) -> Window:
        """Return the next window. It starts at ``at_ms``, but at least 1 ms after the start of the previous one."""
        self._seq += 1
        self._start_ms = max(at_ms, self._start_ms + 1)
        facets, fragments = [facet for facet, _ in events], [text for _, text in events]
        draft = WindowDraft(at_ms, length_ms, facets, fragments, [*marks, *marks_of_requests(requests)], 0, requests)
        made = Window(self._seq, self._start_ms, "test", draft, self._events)
        self._events = made.position.total_events
        return made


def mark(
    node: int = 1,
    incarnation: int = 1,
    *,
    events: int = 0,
    lost: int = 0,
    connected: bool | None = None,
    skew_ms: int | None = None,
    name: str | None = None,
    end: str = CLOSED,
) -> PublisherMark:
    """Return a mark of a node's stream."""
    publisher = PublisherId(node, f"node-{node}" if name is None else name, incarnation)
    end = end if connected is False else ""
    return PublisherMark(publisher, 1, 0, events=events, lost=lost, connected=connected, skew_ms=skew_ms, end=end)

"""What all conflated streams of one daemon read from, and how their batches are encoded.

A window is digested once for each filter, whatever the budgets of its readers.
"""

from collections.abc import Callable, Sequence
from typing import Any

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.stall import as_stalling
from vizd.eventlog.window import Position, Window
from vizd.events.facet import Facet
from vizd.state.newest.keys import Keys
from vizd.state.newest.view import View
from vizd.stream.budget.window_digest import WindowDigest, make_digest
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.interfaces import IEncoder
from vizd.util.bounded import BoundedCache

__all__ = ["ConflationSource"]


class ConflationSource:
    """The log, the state and the digests that the streams share.

    :ivar log: the log that they follow.
    :ivar stalling: its ``IStalling``.
    :ivar view: returns the state at the head.
    :ivar frames: shared with clients without a budget.
    :cvar MAX_DIGESTS: how many are cached, with ``MAX_DIGEST_BYTES``; 200 different filters fit for two ticks.
    """

    MAX_DIGESTS = 512
    MAX_DIGEST_BYTES = 16 << 20

    def __init__(
        self, log: ILog, frames: FrameCache, view: Callable[[], View], is_newest: Callable[[bytes, bytes], bool]
    ) -> None:
        """
        :param is_newest: whether the state at the head has nothing newer of a key than an event.
        """
        self.log = log
        self.frames = frames
        self.view = view
        self.stalling = as_stalling(log)
        self._is_newest = is_newest
        self._keys = Keys()
        self._digests = BoundedCache[tuple[Filter, int], WindowDigest | None](self.MAX_DIGESTS, self.MAX_DIGEST_BYTES)

    def get_digest(self, window: Window, event_filter: Filter) -> WindowDigest | None:
        """Return the events of ``window`` that pass ``event_filter``, from a cache; ``None``: there are none."""
        key = event_filter, window.seq
        if key in self._digests:
            return self._digests[key]
        found = None
        if event_filter.matches_types(window.types):
            found = make_digest(window, event_filter.matches, self._keys)
            found = found if found.events else None
        return self._digests.store(key, found, found.memory_bytes if found else 0)

    def is_current(self, facet: Facet, event: bytes) -> bool:
        """Return whether the state has nothing newer of the key than this event."""
        return self._is_newest(self._keys.key_of(facet, event), event)

    def make_batch(
        self,
        start_ms: int,
        position: Position,
        events: Sequence[bytes],
        counts: Sequence[int],
        encoder: IEncoder,
        position_text: str | None,
    ) -> Frame:
        """Return a batch for clients with a budget.

        :param position: the position after the last window.
        :param events: encoded.
        :param counts: all events that have passed the filter, by type, whether they are sent or not.
        :param position_text: ``position`` as the client receives it; ``None``: the batch is provisional.
        """
        end_ms = position.end_ms or start_ms
        place: dict[str, Any] = {"provisional": True} if position_text is None else {"position": position_text}
        data = encoder.data(start_ms, end_ms, events, counts)
        return Frame(
            encoder.batch(data, place | {"sent": len(events), "of": sum(counts)}), encoder.is_binary, len(events)
        )

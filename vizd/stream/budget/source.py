"""What all clients with a budget share: the log, the state, and what was already extracted from each window."""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.eventlog.window import Page, Position, Window
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facet
from vizd.state.newest.keys import Keys
from vizd.state.newest.view import View
from vizd.stream.budget.conflation import WindowClasses, WindowDigest
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.interfaces import IEncoder
from vizd.util.bounded import BoundedCache

__all__ = ["CatchUpStep", "ConflationSource"]


class CatchUpStep(NamedTuple):
    """What a reader behind the head needs of the next windows. Only the last of them can have events for it.

    :ivar position: after these windows.
    :ivar start_ms: of the last one; ``None``: it has no events of the filter's types.
    :ivar counts: the events that pass the filter, by type.
    :ivar transitions: those among them.
    """

    position: Position
    start_ms: int | None = None
    counts: Sequence[int] = (0,) * len(TYPES)
    transitions: Sequence[bytes] = ()


def _step_of(window: Window, event_filter: Filter) -> CatchUpStep:
    if not event_filter.matches_types(window.types):
        return CatchUpStep(window.position)
    counts = window.counts if event_filter.matches_all else window.count_events(event_filter.matches)
    transitions = window.select_events(event_filter.transition_matches)[0]
    return CatchUpStep(window.position, window.start_ms, counts, transitions)


class ConflationSource:
    """The log, the state and the digests that the streams share.

    :ivar log: the log that they follow.
    :ivar stalling: its ``IStalling``.
    :ivar view: returns the state at the head.
    :ivar are_newest: returns for each event whether the state at the head has nothing newer of its key.
    :ivar frames: shared with clients without a budget.
    :cvar MAX_DIGESTS: how many are cached, with ``MAX_DIGEST_BYTES``; 200 different filters fit for two ticks.
    :cvar MAX_WINDOWS: how many are cached by class, with ``MAX_WINDOW_BYTES``: those of a tick with a full inbox.
    :cvar MAX_STEPS: how many of ``CatchUpStep`` are cached, with ``MAX_STEP_BYTES``: a minute for 20 filters, in 15 MB.
    :cvar MAX_LIVE_STEPS: how many of those are kept that streams leave behind: 10 s for 20 filters, in 2.5 MB.
    """

    MAX_DIGESTS = 512
    MAX_DIGEST_BYTES = 16 << 20
    MAX_WINDOWS = 16
    MAX_WINDOW_BYTES = 48 << 20
    MAX_STEPS = 24_000
    MAX_STEP_BYTES = 4 << 20
    MAX_LIVE_STEPS = 4_000

    def __init__(
        self,
        log: ILog,
        frames: FrameCache,
        view: Callable[[], View],
        are_newest: Callable[[Sequence[Facet], Sequence[bytes]], list[bool]],
    ) -> None:
        self.log = log
        self.frames = frames
        self.view = view
        self.stalling = as_stalling(log)
        self.are_newest = are_newest
        self._keys = Keys()
        self._classes = BoundedCache[int, WindowClasses](self.MAX_WINDOWS, self.MAX_WINDOW_BYTES)
        self._steps = BoundedCache[tuple[Filter, int], CatchUpStep](self.MAX_STEPS, self.MAX_STEP_BYTES)
        self._live_steps = BoundedCache[tuple[Filter, int], CatchUpStep](self.MAX_LIVE_STEPS, self.MAX_STEP_BYTES)
        self._digests = BoundedCache[tuple[Filter, int], WindowDigest | None](self.MAX_DIGESTS, self.MAX_DIGEST_BYTES)

    def get_digest(self, window: Window, event_filter: Filter) -> WindowDigest | None:
        """Return the events of ``window`` that pass ``event_filter``, from a cache; ``None``: there are none."""
        key = event_filter, window.seq
        if key in self._digests:
            return self._digests[key]
        found = None
        if event_filter.matches_types(window.types):
            classes = self._classes.get(window.seq) or self._classes.store(
                window.seq, WindowClasses(window, self._keys), window.memory_bytes
            )
            found = classes.digest(event_filter)
            found = found if found.events else None
        return self._digests.store(key, found, found.memory_bytes if found else 0)

    def cached_step(self, start: Position, event_filter: Filter) -> CatchUpStep | None:
        """Return the step that another reader has made from ``start`` on; ``None``: there is none.

        Clients that connect at the same time catch up over the same windows. If each had to read them, the log of a
        busy cluster would grow faster than they advance.
        """
        key = event_filter, start.seq
        return self._steps.get(key) or self._live_steps.get(key)

    def leave_step(self, window: Window, event_filter: Filter, digest: WindowDigest | None) -> None:
        """Keep the step over a window that a stream has read.

        A new client is behind by the time it has its state. With these steps it joins the stream without a read, for
        which an overloaded daemon has little time.
        """
        step = CatchUpStep(window.position)
        if digest is not None:
            step = CatchUpStep(window.position, window.start_ms, digest.counts, digest.transitions)
        self._live_steps.store((event_filter, window.seq - 1), step, sum(map(len, step.transitions)))

    def make_steps(self, start: Position, page: Page, event_filter: Filter) -> list[CatchUpStep]:
        """Return the steps from ``start`` to the end of a page, and cache them."""
        steps = []
        for window in page.windows:
            step = self.cached_step(start, event_filter)
            if step is None or step.position.seq != window.seq:
                step = self._store_step(start, event_filter, _step_of(window, event_filter))
            steps.append(step)
            start = step.position
        if start.seq < page.position.seq:
            steps.append(self._store_step(start, event_filter, CatchUpStep(page.position)))
        return steps

    def _store_step(self, start: Position, event_filter: Filter, step: CatchUpStep) -> CatchUpStep:
        return self._steps.store((event_filter, start.seq), step, sum(map(len, step.transitions)))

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

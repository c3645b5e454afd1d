"""What all clients with a budget read: the log, the state, and cached extracts of each window.

A window is examined once for each filter, whatever the budgets. The result is a ``WindowDigest`` for the streams at the
head, or a ``CatchUpStep`` for the clients behind it.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from vizd.eventlog.interfaces import ILog, as_stalling
from vizd.eventlog.window import Excerpt, Position, Window
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facet
from vizd.state.newest.keys import Keys
from vizd.state.newest.view import View
from vizd.stream.budget.window_digest import WindowClasses, WindowDigest
from vizd.stream.filter import Filter
from vizd.stream.frames import FrameCache
from vizd.stream.head_reader import NEAR_WINDOWS
from vizd.util.bounded import BoundedCache

__all__ = ["CatchUpStep", "ConflationSource"]

# Each cache has two limits. That of its items is chosen for the usual load, and that of its bytes for large windows.
_MAX_DIGESTS = 512
"""Enough for 200 different filters and two ticks."""
_MAX_DIGEST_BYTES = 16 << 20
_MAX_CLASSIFIED_WINDOWS = 16
"""Enough for the windows of a tick with a full inbox."""
_MAX_CLASSIFIED_BYTES = 48 << 20
_MAX_STEPS = 24_000
"""The steps that readers have made behind the head: a minute for 20 filters, in 15 MB without the transitions."""
_MAX_LIVE_STEPS = 4_000
"""The steps that streams have left behind: 10 s for 20 filters, in 2.5 MB without the transitions."""
_BEHIND_WINDOWS = 200
"""For this many windows after a reader was far behind, the steps of streams are kept as long as those of readers."""
_MAX_STEP_BYTES = 4 << 20
"""The transitions in each of these two caches."""


class CatchUpStep(NamedTuple):
    """One window as a reader behind the head needs it. It may also skip earlier windows without events for the reader.

    :ivar position: the position after the window.
    :ivar start_ms: the start of the window; it can be ``None`` if no event passes the filter.
    :ivar counts: the number of events that pass the filter, by type.
    :ivar transitions: the transitions among these events, as JSON.
    """

    position: Position
    start_ms: int | None = None
    counts: Sequence[int] = (0,) * len(TYPES)
    transitions: Sequence[bytes] = ()


def _make_step(window: Window, event_filter: Filter) -> CatchUpStep:
    if not event_filter.matches_types(window.types):
        return CatchUpStep(window.position)
    counts: Sequence[int]
    if event_filter.matches_all:
        counts = window.counts
    else:
        counts = window.count_events(event_filter.matches)
    transitions, _ = window.select_events(event_filter.transition_matches)
    return CatchUpStep(window.position, window.start_ms, counts, transitions)


class ConflationSource:
    """The source of all conflated streams of a daemon, with its caches of digests and steps.

    :ivar log: the log that they follow.
    :ivar stalling: has the windows that wait to be stored while the log stalls.
    :ivar view: returns the state at the head.
    :ivar are_newest: returns for each event, given by its facet and its JSON, whether the state at the head has nothing
        newer of its key.
    :ivar frames: the cache of the clients without a budget; the streams use it to encode positions.
    """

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
        # By the seq of the window.
        self._classes = BoundedCache[int, WindowClasses](_MAX_CLASSIFIED_WINDOWS, _MAX_CLASSIFIED_BYTES)
        self._digests = BoundedCache[tuple[bytes, int], WindowDigest | None](_MAX_DIGESTS, _MAX_DIGEST_BYTES)
        # By the seq of the position before the step.
        self._steps = BoundedCache[tuple[bytes, int], CatchUpStep](_MAX_STEPS, _MAX_STEP_BYTES)
        self._live_steps = BoundedCache[tuple[bytes, int], CatchUpStep](_MAX_LIVE_STEPS, _MAX_STEP_BYTES)
        self._keep_longer_until_seq = 0

    def get_digest(self, window: Window, event_filter: Filter) -> WindowDigest | None:
        """Return the events of ``window`` that pass ``event_filter``, from a cache; ``None``: there are none."""
        key = event_filter.cache_key, window.seq
        if key in self._digests:
            return self._digests[key]
        digest = self._make_digest(window, event_filter)
        size_bytes = digest.memory_bytes if digest else 0
        return self._digests.store(key, digest, size_bytes)

    def _make_digest(self, window: Window, event_filter: Filter) -> WindowDigest | None:
        if not event_filter.matches_types(window.types):
            return None
        classes = self._classes.get(window.seq)
        if classes is None:
            classes = WindowClasses(window, self._keys)
            self._classes.store(window.seq, classes, window.memory_bytes)
        digest = classes.digest(event_filter)
        return digest if digest.events else None

    def cached_step(self, start: Position, event_filter: Filter) -> CatchUpStep | None:
        """Return the step from ``start`` on, if another reader or a stream has made it.

        Clients that connect at the same time catch up over the same windows. If each had to read them, the log of a
        busy cluster would grow faster than they advance.
        """
        key = event_filter.cache_key, start.seq
        return self._steps.get(key) or self._live_steps.get(key)

    def has_steps_at_hand(self, start: Position, event_filter: Filter) -> bool:
        """Return whether a reader at ``start`` can continue with ``steps_at_hand``, and needs no excerpt."""
        if self._is_near_head(start):
            return True
        # If the live steps were dropped meanwhile, a crowd could need new excerpts faster than it is given them.
        self._keep_longer_until_seq = self.log.head.seq + _BEHIND_WINDOWS
        return self.cached_step(start, event_filter) is not None

    def steps_at_hand(self, start: Position, event_filter: Filter, max_cached: int) -> list[CatchUpStep]:
        """Return the steps that need no read: all up to a near head, or else up to ``max_cached`` cached ones."""
        position = start
        if self._is_near_head(start):
            windows = []
            while window := self.log.window_after(position):
                windows.append(window)
                position = window.position
            excerpt = Excerpt(gap=None, windows=windows, position=position)
            return self.make_steps(start, excerpt, event_filter)

        steps: list[CatchUpStep] = []
        while len(steps) < max_cached:
            step = self.cached_step(position, event_filter)
            if step is None:
                break
            steps.append(step)
            position = step.position
        return steps

    def _is_near_head(self, position: Position) -> bool:
        """Return whether the windows from ``position`` up to the head are few, and in memory."""
        return position.seq >= max(self.log.tail.seq, self.log.head.seq - NEAR_WINDOWS)

    def store_live_step(self, window: Window, event_filter: Filter, digest: WindowDigest | None) -> None:
        """Keep the step over a window that a stream has read.

        The log grows while a new client receives its state. With these steps, the client catches up without reading
        excerpts, for which an overloaded daemon has little time.
        """
        if digest is None:
            step = CatchUpStep(window.position)
        else:
            step = CatchUpStep(window.position, window.start_ms, digest.counts, digest.transitions)
        size_bytes = sum(map(len, step.transitions))
        start_seq = window.seq - 1
        cache = self._steps if window.seq <= self._keep_longer_until_seq else self._live_steps
        cache.store((event_filter.cache_key, start_seq), step, size_bytes)

    def make_steps(self, start: Position, excerpt: Excerpt, event_filter: Filter) -> list[CatchUpStep]:
        """Return the steps from ``start`` to the end of an excerpt, and cache them."""
        steps = []
        for window in excerpt.windows:
            step = self.cached_step(start, event_filter)
            # An excerpt leaves out windows that can't match, so a cached step may end before this window.
            if step is None or step.position.seq != window.seq:
                step = self._store_step(start, event_filter, _make_step(window, event_filter))
            steps.append(step)
            start = step.position
        # The excerpt may end with such windows, too.
        if start.seq < excerpt.position.seq:
            steps.append(self._store_step(start, event_filter, CatchUpStep(excerpt.position)))
        return steps

    def _store_step(self, start: Position, event_filter: Filter, step: CatchUpStep) -> CatchUpStep:
        size_bytes = sum(map(len, step.transitions))
        return self._steps.store((event_filter.cache_key, start.seq), step, size_bytes)

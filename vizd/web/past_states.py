"""The state, which is the newest event of each key, at any position of the log.

A ``Projection`` computes the state from windows, and a ``View`` is its result at one position. The view at the head is
available immediately. For an earlier one, a new projection is restored from a keyframe (a saved state), and receives
the windows after it, in small steps. Only one state is computed at a time, because each needs much memory. The
last ones that were computed are kept for further requests.
"""

from collections import OrderedDict
from collections.abc import Callable, Sequence

from vizd.eventlog.interfaces import ILog, Trimmed
from vizd.eventlog.window import PageLimits, Position, Window
from vizd.state.newest.keyframe import restore_projection
from vizd.state.newest.projection import Projection
from vizd.state.newest.replay import replay_pages
from vizd.state.newest.view import View
from vizd.web.lock import IterativeLock
from vizd.web.scheduling import ReadScheduler

__all__ = ["PastStates"]

MAX_REPLAYED_PAGES = 128
"""So many pages are read before they are folded: 25 s at 10,000 events/s. They stay compressed, in about 12 MB."""
MAX_KEPT_VIEWS = 2
"""One for a position that many clients need, such as the oldest, and one for a user who looks at the past."""


class PastStates:
    """Computes past states.

    :ivar pending_count: the number of requests whose state is being computed, or that wait for that.
    """

    def __init__(
        self,
        log: ILog,
        current_projection: Projection,
        create_empty_projection: Callable[[], Projection],
        read_scheduler: ReadScheduler,
    ) -> None:
        """
        :param current_projection: the state at the head.
        :param create_empty_projection: returns an empty projection with the same settings.
        """
        self._log = log
        self._current_projection = current_projection
        self._create_empty_projection = create_empty_projection
        self._read_scheduler = read_scheduler
        self._lock = IterativeLock()
        # By the seq of their position, the oldest result first.
        self._kept_views: OrderedDict[int, View] = OrderedDict()
        self.pending_count = 0

    def current_view(self) -> View:
        """Return the state at the head."""
        return self._current_projection.view()

    async def view_at(self, position: Position) -> View:
        """Return the state after ``position``.

        :raises Trimmed: the log has deleted this position, or has no keyframe before it.
        """
        # A state that is available does not wait for the lock.
        view = self._find_view(position)
        if view is not None:
            return view
        self.pending_count += 1
        try:
            async with self._lock:
                # Another request may have computed it meanwhile.
                view = self._find_view(position)
                if view is None:
                    view = await self._compute_view(position)
                    self._keep_view(position, view)
                return view
        finally:
            self.pending_count -= 1

    def _find_view(self, position: Position) -> View | None:
        """Return the state if it need not be computed."""
        if position.seq == self._current_projection.position.seq:
            return self.current_view()
        return self._kept_views.get(position.seq)

    def _keep_view(self, position: Position, view: View) -> None:
        self._kept_views[position.seq] = view
        if len(self._kept_views) > MAX_KEPT_VIEWS:
            self._kept_views.popitem(last=False)

    async def _compute_view(self, position: Position) -> View:
        projection = self._create_empty_projection()
        keyframe = await self._log.read_keyframe(position)
        # At seq 0, before the first window, the state is empty.
        if keyframe.position.seq > 0:
            # Each step of the iterator restores a part of the state.
            for _ in restore_projection(projection, keyframe.pieces()):
                await self._read_scheduler.schedule_read()
        while projection.position.seq < position.seq:
            await self._advance(projection, position)
        return projection.view()

    async def _advance(self, projection: Projection, stop: Position) -> None:
        """Fold up to ``MAX_REPLAYED_PAGES`` pages before ``stop``. A page with a gap is the last one."""
        pages: list[Sequence[Window]] = []
        position = projection.position
        gap = None
        while position.seq < stop.seq and len(pages) < MAX_REPLAYED_PAGES and gap is None:
            await self._read_scheduler.schedule_read()
            page = await self._log.read_page(position, stop, lambda _: True, PageLimits())
            pages.append(page.windows)
            position = page.position
            gap = page.gap
        if gap and gap.reason == "trimmed":
            raise Trimmed(f"window {stop.seq} has been trimmed")
        for _ in replay_pages(projection, pages):
            await self._read_scheduler.schedule_read()
        # Any other gap is damage, so the state goes on without those windows. Such a page has no others.
        if gap:
            projection.skip_unreadable(position)

"""The state, which is the newest event of each key, at any position of the log.

A ``Projection`` computes the state from windows, and a ``View`` is its result at one position. The view at the head is
available immediately. For an earlier one, a new projection is restored from a keyframe (a saved state), and receives
the windows after it, in small steps. Only one state is computed at a time, because each needs much memory. The
last ones that were computed are kept for further requests.
"""

from collections.abc import Callable, Sequence
from functools import partial

from vizd.eventlog.interfaces import ILog, Trimmed
from vizd.eventlog.window import ExcerptLimits, Position, Window
from vizd.state.newest.keyframe import restore_projection
from vizd.state.newest.projection import Projection
from vizd.state.newest.replay import replay_excerpts
from vizd.state.newest.view import View
from vizd.web.read_slots import Rank, SharedReads
from vizd.web.scheduling import ReadScheduler, Urgency

__all__ = ["PastStates"]

MAX_REPLAYED_EXCERPTS = 128
"""So many excerpts are read before they are folded: 25 s at 10,000 events/s. They stay compressed, in about 12 MB."""
MAX_KEPT_VIEWS = 2
"""One for a position that many clients need, such as the oldest, and one for a user who looks at the past."""


class PastStates:
    """Computes past states.

    :ivar slots: the queue of the requests.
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
        self._views = SharedReads[View](read_scheduler, Urgency.PAST, MAX_KEPT_VIEWS)
        self.slots = self._views.slots

    def current_view(self) -> View:
        """Return the state at the head."""
        return self._current_projection.view()

    async def view_at(self, position: Position, rank: Rank = Rank.OTHER) -> View:
        """Return the state after ``position``.

        :param rank: the request's place in the queue.
        :raises Trimmed: the log has deleted this position, or has no keyframe before it.
        """
        if position.seq == self._current_projection.position.seq:
            return self.current_view()
        return await self._views.read(position.seq, partial(self._compute_view, position), rank=rank)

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
        """Fold up to ``MAX_REPLAYED_EXCERPTS`` excerpts before ``stop``. An excerpt with a gap is the last one."""
        excerpts: list[Sequence[Window]] = []
        position = projection.position
        gap = None
        while position.seq < stop.seq and len(excerpts) < MAX_REPLAYED_EXCERPTS and gap is None:
            await self._read_scheduler.schedule_read()
            excerpt = await self._log.read_excerpt(position, stop, lambda _: True, ExcerptLimits())
            excerpts.append(excerpt.windows)
            position = excerpt.position
            gap = excerpt.gap
        if gap and gap.reason == "trimmed":
            raise Trimmed(f"window {stop.seq} has been trimmed")
        for _ in replay_excerpts(projection, excerpts):
            await self._read_scheduler.schedule_read()
        # Any other gap is damage, so the state goes on without those windows. Such an excerpt has no others.
        if gap:
            projection.skip_unreadable(position)

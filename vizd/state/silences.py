"""The silences of operators: times of planned work in which no notifications are sent.

A silence comes from a request in the log. So it holds on all daemons of a shared log, and after a restart. It changes
no verdict, and no severity of a finding or an incident.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import chain

import msgspec
from msgspec.structs import replace

from vizd.eventlog.disguised_marks import requests_of
from vizd.eventlog.requests import BeginSilence, EndSilences, OperatorRequest
from vizd.eventlog.window import Window
from vizd.state.codec import KeyframeCodec, batched
from vizd.state.packed_history import ALL_TIME, TimeRange

__all__ = ["SILENCES_PART", "EarlyEnd", "Silence", "Silences"]

SILENCES_PART = "silences"
"""The name of the part of a keyframe."""
_ROWS = 50
"""The number of silences in a piece of a keyframe."""


class EarlyEnd(msgspec.Struct, frozen=True):
    """How a silence has ended before its time. Keyframes store the names of the fields.

    :ivar request_id: that of the request that has ended or replaced it; empty if no request has.
    :ivar by: the operator of that request.
    :ivar is_by_operator: an operator has asked for its end; it was neither replaced, nor forgotten with a simulation.
    """

    at_ms: int
    request_id: str = ""
    by: str | None = None
    is_by_operator: bool = False


class Silence(msgspec.Struct, frozen=True):
    """One silence. Its times are those of the log. Keyframes store the names of the fields.

    :ivar nodes: the numbers of its nodes, in order; empty: it is for the whole cluster.
    :ivar from_ms: its planned start, or else the end of the window that has the request.
    :ivar until_ms: the first instant at which it does not hold, unless it has an ``early_end``.
    :ivar reason: the operator's text; can be empty.
    :ivar by: its owner; ``None`` if the daemon had no operators.
    :ivar is_planned: it was requested before its start.
    :ivar made_ms: when its request was stored; 0 if that is not known.
    """

    nodes: tuple[int, ...]
    from_ms: int
    until_ms: int
    reason: str = ""
    id: str = ""
    by: str | None = None
    is_planned: bool = False
    early_end: EarlyEnd | None = None
    made_ms: int = 0

    @property
    def end_ms(self) -> int:
        """When it has ended, or will end. This is before ``from_ms`` if a planned one was cancelled."""
        return self.early_end.at_ms if self.early_end else self.until_ms

    def overlaps(self, from_ms: int, to_ms: int) -> bool:
        """Return whether it holds at any instant from ``from_ms`` to ``to_ms``, both included."""
        first_ms = max(self.from_ms, from_ms)
        return first_ms <= to_ms and first_ms < self.end_ms


class _Header(msgspec.Struct, array_like=True, tag="place"):
    """The first piece of a keyframe, with the end of the newest window."""

    now_ms: int


class _Rows(msgspec.Struct, array_like=True, tag="silences"):
    silences: list[Silence]


# Release 2.0.0 would take a planned silence for an active one. It can't read this version, and so has no silences.
_codec: KeyframeCodec[_Header | _Rows] = KeyframeCodec(2, _Header | _Rows)


class Silences:
    """Computes the silences from the windows of a log.

    :ivar current: those that hold at the end of the newest window, the oldest request first.
    :ivar pending: these and the planned ones, in the same order.
    :ivar ended: those that have ended within the log, in the order of their ends.
    :ivar have_changed: the newest window has changed ``current``.
    :cvar MAX_SILENCES: of ``pending``. It keeps the summary small. A request for one more is ignored.
    :cvar MAX_ENDED: they are in each keyframe. An incident takes over those that touch it when it opens.
    """

    MAX_SILENCES = 20
    MAX_ENDED = 500

    def __init__(self, has_forgotten_simulation: Callable[[], bool]) -> None:
        """:param has_forgotten_simulation: returns whether the current window has removed a simulated cluster."""
        self.current: tuple[Silence, ...] = ()
        self.pending: tuple[Silence, ...] = ()
        self.ended: tuple[Silence, ...] = ()
        self.have_changed = False
        self._now_ms = 0
        self._has_forgotten_simulation = has_forgotten_simulation
        self._listeners: list[Callable[[], object]] = []

    def holding_at(self, at_ms: int) -> tuple[Silence, ...]:
        """Return those of the ``pending`` silences that hold at ``at_ms``, a time of the log."""
        return tuple(silence for silence in self.pending if silence.from_ms <= at_ms < silence.until_ms)

    def ended_by(self, request_id: str) -> list[Silence]:
        """Return the silences that a request has ended or replaced."""
        return [silence for silence in self.ended if silence.early_end and silence.early_end.request_id == request_id]

    def find(self, silence_id: str) -> Silence | None:
        """Return the silence with an id, also if it has ended; or ``None``."""
        return next((silence for silence in chain(self.pending, self.ended) if silence.id == silence_id), None)

    def listen(self, listener: Callable[[], object]) -> None:
        """Call ``listener`` after each window that has changed ``current``."""
        self._listeners.append(listener)

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        self._now_ms = window.end_ms
        requests = requests_of(window)
        self.have_changed = False
        # Most windows end here.
        if not (self.pending or requests):
            return
        self._end(lambda silence: silence.until_ms <= self._now_ms, early_end=None)
        if self._has_forgotten_simulation():
            # All members were simulated, and the real nodes that follow may have their numbers.
            self._end(lambda silence: bool(silence.nodes), EarlyEnd(self._now_ms))
        for request in requests:
            self._process_request(request)

        before = self.current
        self.current = self.holding_at(self._now_ms)
        self.have_changed = self.current != before
        if self.have_changed:
            for listener in self._listeners:
                listener()

    def _process_request(self, request: OperatorRequest) -> None:
        if isinstance(request, BeginSilence):
            self._begin(request)
        elif isinstance(request, EndSilences):
            early_end = EarlyEnd(self._now_ms, request.id, request.by, is_by_operator=True)

            def is_ended(silence: Silence) -> bool:
                return request.silence_id in (None, silence.id) and request.may_end(silence.made_ms, self._now_ms)

            self._end(is_ended, early_end)

    def _begin(self, request: BeginSilence) -> None:
        now_ms = self._now_ms
        from_ms = max(now_ms, request.from_ms or 0)
        until_ms = max(request.counts_from_ms(now_ms), request.from_ms or 0) + request.duration_ms
        is_planned = from_ms > now_ms

        def is_replaced(other: Silence) -> bool:
            """Let an owner extend or shorten a silence by repeating it."""
            has_same_start = other.from_ms == from_ms if is_planned else other.from_ms <= now_ms
            return has_same_start and other.by == request.by and other.nodes == request.nodes

        later = (other for other in (*self.pending, *self.ended) if not request.may_end(other.made_ms, now_ms))
        # The owner of a late request has repeated it meanwhile, and may have ended the repetition.
        if any(map(is_replaced, later)):
            return
        self._end(is_replaced, EarlyEnd(now_ms, request.id, request.by))
        if until_ms > now_ms and len(self.pending) < self.MAX_SILENCES:
            silence = Silence(
                nodes=request.nodes,
                from_ms=from_ms,
                until_ms=until_ms,
                reason=request.reason,
                id=request.id,
                by=request.by,
                is_planned=is_planned,
                made_ms=now_ms,
            )
            self.pending = (*self.pending, silence)

    def _end(self, is_ending: Callable[[Silence], bool], early_end: EarlyEnd | None) -> None:
        ending = [replace(silence, early_end=early_end) for silence in self.pending if is_ending(silence)]
        if ending:
            self.pending = tuple(silence for silence in self.pending if not is_ending(silence))
            self.ended = (*self.ended, *ending)[-self.MAX_ENDED :]

    def trim(self, before_ms: int) -> None:
        """Remove the silences that ended before the oldest window of the log, at ``before_ms``."""
        while self.ended and self.ended[0].end_ms < before_ms:
            self.ended = self.ended[1:]

    def keyframe(self, time_range: TimeRange = ALL_TIME) -> Iterator[bytes]:
        """Return the pieces of a keyframe with the current content. Windows can be folded while they are read.

        :param time_range: the silences of other times are left out.
        """
        silences = [silence for silence in (*self.ended, *self.pending) if silence.overlaps(*time_range)]
        rows = map(_Rows, batched(silences, _ROWS))
        return _codec.encode_contents(chain([_Header(self._now_ms)], rows))

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :param pieces: empty if a version without silences has stored the keyframe.
        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        stored = list(pieces)
        if stored:
            header, contents = _codec.decode_with_header(_Header, stored)
            silences = [silence for rows in contents if isinstance(rows, _Rows) for silence in rows.silences]
            self.restore_converted(silences, header.now_ms)

    def restore_converted(self, silences: list[Silence], now_ms: int) -> None:
        """As ``restore``, with the silences as they were after the window that ends at ``now_ms``."""
        self._now_ms = now_ms
        self.ended = tuple(silence for silence in silences if silence.end_ms <= now_ms)
        self.pending = tuple(silence for silence in silences if silence.end_ms > now_ms)
        self.current = self.holding_at(now_ms)

    def take_past(self, source: Silences, at_ms: int) -> None:
        """Take what ``source``, which can be this object, knew at an earlier instant. No window may follow."""
        begun = [silence for silence in (*source.ended, *source.pending) if silence.from_ms <= at_ms]
        as_known = [replace(each, early_end=None) if each.end_ms > at_ms else each for each in begun]
        self.restore_converted(as_known, at_ms)

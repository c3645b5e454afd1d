"""The silences of operators: times of planned work in which no notifications are sent.

``vizctl silence`` appends its request to the log as a mark, a note in a window beside the events. So a silence holds on
all daemons of a shared log, and after a restart. It changes no verdict, finding or incident.
"""

from collections.abc import Callable, Iterable, Iterator

import msgspec

from vizd.eventlog.marks import SilenceRequest
from vizd.eventlog.window import Window
from vizd.state.codec import KeyframeCodec

__all__ = ["Silence", "Silences"]


class Silence(msgspec.Struct, frozen=True, array_like=True, tag="silence"):
    """One silence. Its times are those of the log.

    :ivar nodes: the numbers of its nodes, in order; empty: it is for the whole cluster.
    :ivar from_ms: the end of the window that has the request.
    :ivar until_ms: the first instant at which it does not hold.
    :ivar reason: the operator's text; can be empty.
    """

    nodes: tuple[int, ...]
    from_ms: int
    until_ms: int
    reason: str = ""


_codec: KeyframeCodec[Silence] = KeyframeCodec(1, Silence)


class Silences:
    """Computes the silences that have not ended from the windows of a log.

    :cvar MAX_SILENCES: keeps the summary small, which lists all silences. A request for one more is ignored.
    """

    MAX_SILENCES = 20

    def __init__(self, has_forgotten_simulation: Callable[[], bool]) -> None:
        """:param has_forgotten_simulation: returns whether the current window has removed a simulated cluster."""
        self._has_forgotten_simulation = has_forgotten_simulation
        self._silences: tuple[Silence, ...] = ()
        self._listeners: list[Callable[[], object]] = []

    @property
    def current(self) -> tuple[Silence, ...]:
        """The silences that hold at the end of the newest window, the oldest first."""
        return self._silences

    def holding_at(self, at_ms: int) -> tuple[Silence, ...]:
        """Return those of the ``current`` silences that hold at ``at_ms``, a time of the log."""
        return tuple(silence for silence in self._silences if silence.from_ms <= at_ms < silence.until_ms)

    def listen(self, listener: Callable[[], object]) -> None:
        """Call ``listener`` after each window that has changed ``current``."""
        self._listeners.append(listener)

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        before = self._silences
        if before:
            self._silences = tuple(silence for silence in before if silence.until_ms > window.end_ms)
        if self._has_forgotten_simulation():
            # All members were simulated, and the real nodes that follow may have their numbers.
            self._silences = tuple(silence for silence in self._silences if not silence.nodes)
        for mark in window.marks:
            if mark.silence is not None:
                self._process_request(mark.silence, window.end_ms)
        if self._silences != before:
            for listener in self._listeners:
                listener()

    def _process_request(self, request: SilenceRequest, now_ms: int) -> None:
        if request.ends_all:
            self._silences = ()
            return
        # A silence replaces one for the same nodes, so that it can be extended or shortened.
        others = tuple(silence for silence in self._silences if silence.nodes != request.nodes)
        if len(others) < self.MAX_SILENCES:
            until_ms = now_ms + request.duration_ms
            silence = Silence(request.nodes, from_ms=now_ms, until_ms=until_ms, reason=request.reason)
            self._silences = (*others, silence)

    def keyframe(self) -> Iterator[bytes]:
        """Return the pieces of a keyframe with the current content. Windows can be folded while they are read."""
        return _codec.encode_contents(self._silences)

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :param pieces: empty if a version without silences has stored the keyframe.
        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        stored = list(pieces)
        if stored:
            self._silences = tuple(_codec.decode_pieces(stored))

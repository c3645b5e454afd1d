"""Returns the memory of a burst of events to the system.

A burst leaves many windows in memory that are not compressed. While events arrive, each append *seals* a block of them:
it compresses them together. After a burst there are few appends, so a timer continues this work.

The C library keeps freed memory for later, and after a burst that would be more than the daemon otherwise uses. So it
is asked with ``malloc_trim`` to return it.
"""

from collections.abc import Callable

from twisted.application.service import Service
from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window

__all__ = ["RELEASE_BYTES", "MemoryRelease", "find_malloc_trim"]

SEAL_INTERVAL_S = 0.02
"""Compressing a block takes about 3 ms, so with this pause it uses about an eighth of the reactor's time."""
RELEASE_BYTES = 16 << 20
"""Memory is returned in pieces of about this size. One takes about 3 ms, in which no event is sent."""
LAST_RELEASE_BYTES = 1 << 20
"""When nothing is left to compress, the rest is returned if it is at least this much."""


def find_malloc_trim() -> Callable[[int], object] | None:
    """Return ``malloc_trim`` of the C library; ``None`` if it has none. musl returns memory by itself."""
    try:
        # Without executable memory, this import fails on some systems.
        import ctypes

        return getattr(ctypes.CDLL(None), "malloc_trim", None)
    except ImportError, MemoryError, OSError, TypeError:
        return None


class MemoryRelease(Service):
    """Compresses the windows of a burst, and then returns free memory to the system."""

    name = "memory release"

    def __init__(self, log: ILog, reactor: IReactorTime, malloc_trim: Callable[[int], object] | None) -> None:
        """:param malloc_trim: ``None`` if the C library has none."""
        self._event_log = log
        self._reactor = reactor
        self._malloc_trim = malloc_trim
        self._highest_bytes = 0
        """The largest size of the uncompressed windows since memory was last returned."""
        self._scheduled: IDelayedCall | None = None
        log.listen(self._on_append)

    def _on_append(self, _: Window) -> None:
        self._release_free_memory(RELEASE_BYTES)
        if self._scheduled is None and self.running and self._event_log.has_unsealed_block:
            self._scheduled = self._reactor.callLater(SEAL_INTERVAL_S, self._seal)

    def _seal(self) -> None:
        self._scheduled = None
        self._event_log.seal_block()
        if self._event_log.has_unsealed_block:
            self._release_free_memory(RELEASE_BYTES)
            self._scheduled = self._reactor.callLater(SEAL_INTERVAL_S, self._seal)
        else:
            self._release_free_memory(LAST_RELEASE_BYTES)

    def _release_free_memory(self, at_least_bytes: int) -> None:
        """Return free memory to the system if the uncompressed windows have shrunk by ``at_least_bytes``."""
        size_bytes = self._event_log.uncompressed_bytes
        self._highest_bytes = max(self._highest_bytes, size_bytes)
        freed_bytes = self._highest_bytes - size_bytes
        if self._malloc_trim is not None and freed_bytes >= at_least_bytes:
            self._highest_bytes = size_bytes
            # The argument is the number of free bytes that the library may keep.
            self._malloc_trim(0)

    def stopService(self) -> None:
        super().stopService()
        if self._scheduled is not None:
            self._scheduled.cancel()
            self._scheduled = None

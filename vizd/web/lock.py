"""A lock for which any number of coroutines can wait."""

from twisted.internet.defer import DeferredLock

__all__ = ["IterativeLock"]


class IterativeLock(DeferredLock):
    """A ``DeferredLock`` that resumes its waiters in a loop.

    ``DeferredLock.release`` runs the next waiter. If that one finds its work done, it releases the lock within this
    call, and so on. About a hundred such waiters exceed Python's recursion limit, and the lock can stay locked.
    """

    _pending_releases = 0

    def release(self) -> None:
        """Release the lock. Within another ``release``, this takes effect when control returns to that call."""
        self._pending_releases += 1
        if self._pending_releases > 1:
            return
        while self._pending_releases:
            super().release()
            self._pending_releases -= 1

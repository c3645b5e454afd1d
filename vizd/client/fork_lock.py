"""The lock for all that publishers share between threads. A fork waits for it.

The child of a fork has only the thread that forked. A lock that another thread held would stay locked there, and its
data would be half changed. With one lock for the process, there is no order in which a fork has to take several.
"""

import os
import threading

__all__ = ["FORK_LOCK", "holds_fork_lock"]

FORK_LOCK = threading.RLock()
"""Hold it only briefly, and never around code of the host program. It is reentrant, so a signal handler can fork."""
holds_fork_lock = FORK_LOCK._is_owned  # type: ignore[attr-defined]
"""Returns whether the calling thread holds it, as a signal handler does that has interrupted ``emit``."""

# Windows has no fork.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=FORK_LOCK.acquire, after_in_parent=FORK_LOCK.release, after_in_child=FORK_LOCK.release)

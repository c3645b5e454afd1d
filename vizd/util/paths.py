"""Questions about a path that raise an error if they can't be answered.

``Path.exists`` and ``Path.is_file`` answer "no" after any error. Stored data that can't be read would then count as
missing, and could be replaced.
"""

import os
import stat
from pathlib import Path

__all__ = ["exists", "is_regular_file", "status_of"]


def status_of(path: Path) -> os.stat_result | None:
    """Return the status of what a path names; ``None`` if there is nothing.

    :raises OSError: it is not known, as in a directory that the user may not search.
    """
    try:
        return path.stat()
    except FileNotFoundError, NotADirectoryError:
        return None


def exists(path: Path) -> bool:
    """:raises OSError: as ``status_of``."""
    return status_of(path) is not None


def is_regular_file(path: Path) -> bool:
    """:raises OSError: as ``status_of``."""
    status = status_of(path)
    return status is not None and stat.S_ISREG(status.st_mode)

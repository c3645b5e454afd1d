"""Keeps a file that the daemon can't use, before a new one takes its place."""

import itertools
import logging
import os
from contextlib import suppress
from pathlib import Path

__all__ = ["set_aside"]


def set_aside(path: Path, log: logging.Logger) -> None:
    """Rename a file to the first free name of ``NAME.damaged-1``, ``-2`` and so on, and log this. It may be missing.

    :raises OSError: it can't be renamed.
    """
    candidates = (Path(f"{path}.damaged-{number}") for number in itertools.count(1))
    new_path = next(candidate for candidate in candidates if not os.path.lexists(candidate))
    with suppress(FileNotFoundError):
        path.rename(new_path)
        log.warning("%s is kept as %s, and the daemon continues without it", path, new_path.name)

"""Writes the small files in which the daemon keeps its own state."""

import os
import shutil
from contextlib import suppress
from functools import partial
from pathlib import Path

__all__ = ["replace_private_file"]

_PRIVATE_MODE = 0o600


def replace_private_file(path: Path, content: bytes) -> None:
    """Replace a file completely or not at all. A new file is private, and a replaced one keeps its mode. This blocks.

    :raises OSError: it cannot be written.
    """
    new_path = path.with_suffix(".new")
    with open(new_path, "wb", opener=partial(os.open, mode=_PRIVATE_MODE)) as file:
        # There may be no file yet, and not every file system has modes.
        with suppress(OSError):
            # One that a crash has left can have another mode.
            new_path.chmod(_PRIVATE_MODE)
            shutil.copymode(path, new_path)
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    new_path.replace(path)

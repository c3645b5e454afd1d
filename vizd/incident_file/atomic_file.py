"""Writes a file completely or not at all, so that a failed export leaves nothing behind and destroys nothing."""

import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

__all__ = ["new_file"]


@contextmanager
def new_file(path: Path, may_replace: bool = False) -> Iterator[BinaryIO]:
    """Open a new file for writing and reading. It appears at ``path`` when the ``with`` block ends without an error.

    It is written under a temporary name in the same directory, and renamed when all of it is on disk. After an error,
    the temporary file is deleted. If ``path`` is a symbolic link, the file that it points to is written.

    :raises FileExistsError: the file exists, and ``may_replace`` is false.
    :raises OSError: the file cannot be written, or ``path`` is not a regular file.
    """
    path = path.resolve()
    _check_target(path, may_replace)
    temporary_path = path.with_name(f".{path.name}.{secrets.token_hex(4)}.part")
    try:
        with temporary_path.open("x+b") as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        # Another program may have created the file in the meantime.
        _check_target(path, may_replace)
        temporary_path.replace(path)
    except BaseException:
        temporary_path.unlink(missing_ok=True)
        raise


def _check_target(path: Path, may_replace: bool) -> None:
    if not path.exists():
        return
    if not path.is_file():
        raise OSError(f"{str(path)!r} is not a regular file: use another name")
    if not may_replace:
        raise FileExistsError(f"{str(path)!r} exists: use another name, or --force")

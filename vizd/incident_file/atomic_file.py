"""Writes a file completely or not at all, so that a failed export leaves nothing behind and destroys nothing."""

import os
import secrets
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import BinaryIO

from vizd.util.paths import exists, is_regular_file

__all__ = ["check_target", "new_file"]


@contextmanager
def new_file(path: Path, may_replace: bool = False) -> Iterator[BinaryIO]:
    """Open a new file for writing and reading. It appears at ``path`` when the ``with`` block ends without an error.

    It is written under a temporary name in the same directory, and renamed when all of it is on disk. After an error,
    the temporary file is deleted. If ``path`` is a symbolic link, the file that it points to is written.

    A replaced file keeps its mode, group and owner, as far as the system allows that.

    :raises FileExistsError: the file exists, and ``may_replace`` is false.
    :raises OSError: the file cannot be written, or ``path`` is not a regular file.
    """
    path = path.resolve()
    check_target(path, may_replace)
    temporary_path = path.with_name(f".{path.name}.{secrets.token_hex(4)}.part")
    mode = _temporary_mode(path)
    try:
        with open(temporary_path, "x+b", opener=partial(os.open, mode=mode)) as file:
            yield file
            file.flush()
            _copy_permissions(path, file.fileno())
            os.fsync(file.fileno())
        # Another program may have created the file in the meantime.
        check_target(path, may_replace)
        temporary_path.replace(path)
    except BaseException:
        temporary_path.unlink(missing_ok=True)
        raise


def _temporary_mode(path: Path) -> int:
    """Return the mode with which to create the next content of ``path``. The umask still applies to it."""
    try:
        # Only the owner's bits, because the temporary file can have another group.
        return path.stat().st_mode & stat.S_IRWXU
    except FileNotFoundError:
        return 0o666


def _copy_permissions(path: Path, descriptor: int) -> None:
    """Give an open file the group, mode and owner of ``path``, if that exists."""
    if os.name != "posix":
        return
    try:
        replaced = path.stat()
    except FileNotFoundError:
        return
    # Each step can fail alone: the user may lack the right, and a file system such as FAT has none of the three.
    with suppress(OSError):
        os.fchown(descriptor, -1, replaced.st_gid)
    with suppress(OSError):
        os.fchmod(descriptor, replaced.st_mode & 0o777)
    # Otherwise, an export by root would lock the owner out of a private file.
    with suppress(OSError):
        os.fchown(descriptor, replaced.st_uid, -1)


def check_target(path: Path, may_replace: bool) -> None:
    """Raise the error of ``new_file`` if it would refuse this path because of what is there."""
    if not exists(path):
        return
    if not is_regular_file(path):
        raise OSError(f"{str(path)!r} is not a regular file: use another name")
    if not may_replace:
        raise FileExistsError(f"{str(path)!r} exists: use another name, or --force")

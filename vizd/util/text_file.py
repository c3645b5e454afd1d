"""Reads text files that users write, such as token files, in the encodings that editors and shells save them in."""

import json
import os
import re
import select
import stat
import time
from pathlib import Path

__all__ = [
    "AccessDenied",
    "read_pipe",
    "content_lines",
    "decode_text",
    "describe_read_error",
    "read_limited",
    "read_start",
    "split_comment",
    "split_lines",
]

_COMMENT = re.compile(r"(?<!\S)#[^\r\n]*")
_LINE_END = re.compile(r"\r\n|\r|\n")


class AccessDenied(ValueError):
    """The user may not read a file."""


def describe_read_error(error: OSError | ValueError) -> str:
    """Return why a file could not be read, without its path.

    :param error: it can be a ``ValueError``, which ``open`` raises for a path with a null byte.
    """
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return str(error)


def read_limited(path: Path, max_bytes: int, advice: str, *, allows_pipe: bool = False) -> bytes:
    """Return the content of a file. The arguments are those of ``read_start``.

    :raises ValueError: as there, or the file has more than ``max_bytes``.
    """
    content = read_start(path, max_bytes + 1, advice, allows_pipe=allows_pipe)
    if len(content) > max_bytes:
        raise ValueError(f"it is over {max_bytes} bytes long; {advice}")
    return content


def read_start(path: Path, size_bytes: int, advice: str, *, allows_pipe: bool = False) -> bytes:
    """Return at most the first ``size_bytes`` of a file.

    :param advice: what to use instead, for an error.
    :param allows_pipe: the file is read only once, and the caller can wait for a writer.
    :raises ValueError: the file can't be read. The text has the reason and ``advice``, but not the path.
    """

    def open_file(name: str, flags: int) -> int:
        # Opening a pipe would wait for a writer.
        return os.open(name, flags if allows_pipe else flags | os.O_NONBLOCK)

    try:
        with open(path, "rb", opener=open_file) as file:
            mode = os.fstat(file.fileno()).st_mode
            if allows_pipe or stat.S_ISREG(mode):
                return file.read(size_bytes)
    except PermissionError as error:
        raise AccessDenied(f"it can't be read ({error.strerror}); {_access_advice(path)}") from None
    except (OSError, ValueError) as error:
        raise ValueError(f"it can't be read ({describe_read_error(error)}); {advice}") from None
    if stat.S_ISFIFO(mode):
        raise ValueError(f"it is a pipe and not a regular file, so it can't be read again; {advice}")
    raise ValueError(f"it is not a regular file; {advice}")


def read_pipe(path: Path, max_bytes: int, timeout_s: float) -> bytes:
    """Return what a program writes into a named pipe until it closes that.

    :raises ValueError: it can't be read, is longer than ``max_bytes``, or is not closed in time.
    """
    content = b""
    until_s = time.monotonic() + timeout_s
    try:
        with open(path, "rb", buffering=0, opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as pipe:
            while select.select([pipe], [], [], max(0, until_s - time.monotonic()))[0]:
                piece = pipe.read(max_bytes)
                if piece == b"":
                    return content
                content += piece or b""
                if len(content) > max_bytes:
                    raise ValueError(f"it is over {max_bytes} bytes long")
    except OSError as error:
        raise ValueError(f"it can't be read ({describe_read_error(error)})") from None
    raise ValueError(f"it is a pipe, which no program has written and closed within {timeout_s:g} s")


def _access_advice(path: Path) -> str:
    try:
        status = path.stat()
    except OSError:
        return "let the user of this process enter its directory"
    mode = stat.S_IMODE(status.st_mode)
    owner = f"{status.st_uid}:{status.st_gid}"
    return f"it has the mode {mode:04o} and the owner {owner}, so let user {os.geteuid()} read it"


def decode_text(content: bytes) -> str:
    """Return the text of a file in UTF-8 or UTF-16, without a byte-order mark. Invalid characters are replaced."""
    return content.decode(json.detect_encoding(content), errors="replace")


def content_lines(text: str) -> list[str]:
    """Return each line without its comment, which starts at a ``#`` that begins a word, and without white space."""
    return [split_comment(line)[0] for line in split_lines(text)]


def split_lines(text: str) -> list[str]:
    """Return the lines as an editor numbers them, whichever line ends they have."""
    return _LINE_END.split(text)


def split_comment(line: str) -> tuple[str, str]:
    """Return a line as ``content_lines`` does, and its comment from the ``#`` on, which is empty if it has none."""
    comment = _COMMENT.search(line)
    start = comment.start() if comment else len(line)
    return line[:start].strip(), line[start:]

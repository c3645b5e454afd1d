"""Reads the receivers in the files of ``--notify-file``."""

from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path

from vizd.diagnosis.notify.attempt import watch_libraries
from vizd.diagnosis.notify.briefing import level_of
from vizd.diagnosis.notify.line_checks import check_line
from vizd.diagnosis.notify.receivers import Receiver
from vizd.diagnosis.notify.receivers_line import split_line, without_comment
from vizd.util.text_file import decode_text, read_limited, read_pipe, split_lines

__all__ = [
    "join_receivers",
    "numbered_files",
    "parse_receivers",
    "read_all_receivers",
    "read_content",
    "read_receivers",
]

MAX_RECEIVERS = 20
"""Each one needs a thread while a message is sent."""
PIPE_TIMEOUT_S = 10.0
"""A start waits this long for the program that writes a named pipe."""
_MAX_FILE_BYTES = 65_536
"""Ample for ``MAX_RECEIVERS`` URLs. A longer file was probably named by mistake."""


def numbered_files(paths: Sequence[Path]) -> list[tuple[int, Path]]:
    """Return each file with its ``file_number`` for a ``Receiver``."""
    return list(enumerate(paths, 1 if len(paths) > 1 else 0))


def read_all_receivers(paths: Sequence[Path], default_severity: str) -> list[Receiver]:
    """Do what ``read_receivers`` does for several files, and join their receivers."""
    files = [read_receivers(path, file_number=number) for number, path in numbered_files(paths)]
    return join_receivers(files, default_severity)


def join_receivers(files: Iterable[Sequence[Receiver]], default_severity: str) -> list[Receiver]:
    """Return the receivers of several files. A URL that is in more than one counts once, with its lowest severity."""

    def level(receiver: Receiver) -> int:
        return level_of(receiver.severity or default_severity)

    joined: dict[str, Receiver] = {}
    for receivers in files:
        for receiver in receivers:
            joined[receiver.key] = min(joined.get(receiver.key, receiver), receiver, key=level)
    return list(joined.values())


def read_receivers(
    path: Path, cluster_name: str = "", file_number: int = 0, *, allows_pipe: bool = False
) -> list[Receiver]:
    """Return the receivers of a file, with their plugins loaded.

    This also takes over the logging of Apprise, which would show the URLs.

    :param allows_pipe: the caller can wait for a pipe or a terminal without a limit.
    :raises ValueError: the file can't be used. The text has no part of a URL.
    """
    watch_libraries()
    is_named_pipe = path.is_fifo() and not allows_pipe
    content = _read_pipe_once(path) if is_named_pipe else read_content(path, allows_pipe=allows_pipe)
    return parse_receivers(content, cluster_name, file_number)


@cache
def _read_pipe_once(path: Path) -> bytes:
    """Return what a secret manager serves. A start reads each file several times, but a pipe has its content once."""
    return read_pipe(path, _MAX_FILE_BYTES, PIPE_TIMEOUT_S)


def read_content(path: Path, *, allows_pipe: bool = False) -> bytes:
    """Return the content of a file of receivers. Raise ``ValueError`` if it can't be read, or is too long."""
    return read_limited(path, _MAX_FILE_BYTES, "use a file with one URL in each line", allows_pipe=allows_pipe)


def parse_receivers(content: bytes, cluster_name: str, file_number: int) -> list[Receiver]:
    """Return the receivers in the content of a file. ``read_receivers`` must have been called before.

    :raises ValueError: as there.
    """
    receivers: dict[str, Receiver] = {}
    for number, text in enumerate(split_lines(decode_text(content)), 1):
        if not without_comment(text):
            continue
        line = split_line(number, text)
        warnings = check_line(line)
        for earlier in receivers.values():
            if line.name is not None and line.name == earlier.given_name:
                raise ValueError(f"line {number} has the name of line {earlier.line}; give each line its own")
        for url_number, url in enumerate(line.urls, 1):
            receiver = Receiver(
                url, number, cluster_name, warnings, file_number=file_number, severity=line.tag, given_name=line.name
            )
            if receiver.key in receivers:
                raise ValueError(f"line {number} repeats line {receivers[receiver.key].line}; remove one of them")
            if len(receivers) == MAX_RECEIVERS:
                raise ValueError(f"it has more than {MAX_RECEIVERS} URLs; remove some")
            # Otherwise a warning would not say which URL of a line fails.
            if any(each.name == receiver.name for each in receivers.values()):
                receiver.name = f"URL {url_number} of {receiver.name}"
            receivers[receiver.key] = receiver
    if not receivers:
        raise ValueError("it has no URL; write one in each line, such as ntfys://HOST/TOPIC")
    return list(receivers.values())

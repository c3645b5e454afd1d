"""Reads text files that users write, such as token files, in the encodings that editors and shells save them in."""

import json
import re

__all__ = ["commented_lines", "content_lines", "decode_text", "describe_read_error"]

_COMMENT = re.compile(r"(?<!\S)#[^\r\n]*")
_LINE_END = re.compile(r"\r\n|\r|\n")


def describe_read_error(error: OSError | ValueError) -> str:
    """Return why a file could not be read, without its path.

    :param error: it can be a ``ValueError``, which ``open`` raises for a path with a null byte.
    """
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return str(error)


def decode_text(content: bytes) -> str:
    """Return the text of a file in UTF-8 or UTF-16, without a byte-order mark. Invalid characters are replaced."""
    return content.decode(json.detect_encoding(content), errors="replace")


def content_lines(text: str) -> list[str]:
    """Return each line without its comment, which starts at a ``#`` that begins a word, and without white space."""
    return [line for line, _ in commented_lines(text)]


def commented_lines(text: str) -> list[tuple[str, str]]:
    """Return each line as ``content_lines`` does, and its comment from the ``#`` on, which is empty if it has none."""
    return [_split_comment(line) for line in _LINE_END.split(text)]


def _split_comment(line: str) -> tuple[str, str]:
    comment = _COMMENT.search(line)
    start = comment.start() if comment else len(line)
    return line[:start].strip(), line[start:]

"""Reads text files that users write, such as token files, in the encodings that editors and shells save them in."""

import codecs
import re

__all__ = ["commented_lines", "content_lines", "describe_read_error", "to_utf8", "without_comments"]

_COMMENT = re.compile(r"(?<!\S)#[^\r\n]*")
_LINE_END = re.compile(r"\r\n|\r|\n")


def describe_read_error(error: OSError | ValueError) -> str:
    """Return why a file could not be read, without its path.

    :param error: it can be a ``ValueError``, which ``open`` raises for a path with a null byte.
    """
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return str(error)


def to_utf8(content: bytes) -> bytes:
    """Return the content of a text file in UTF-8 and without a byte-order mark.

    A file in UTF-16 is converted, and its invalid characters are replaced. If it has no byte-order mark, it must start
    with an ASCII character. Any other content is taken for UTF-8, and is not checked.
    """
    if content.startswith(codecs.BOM_UTF8):
        return content.removeprefix(codecs.BOM_UTF8)
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return content.decode("utf-16", errors="replace").encode()
    # In UTF-16, exactly one of the two bytes of an ASCII character is zero.
    if len(content) >= 2 and content[:2].count(0) == 1:
        encoding = "utf-16-be" if content[0] == 0 else "utf-16-le"
        return content.decode(encoding, errors="replace").encode()
    return content


def without_comments(content: bytes) -> bytes:
    """Remove each ``#`` that begins a word, and the rest of its line. All lines keep their numbers.

    Any white space of Unicode separates words, such as a no-break space. Bytes that are not UTF-8 stay as they are.
    """
    text = content.decode(errors="surrogateescape")
    return _COMMENT.sub("", text).encode(errors="surrogateescape")


def content_lines(content: bytes) -> list[str]:
    """Return each line of a text file without its comment, and without the white space around it."""
    return [line for line, _ in commented_lines(content)]


def commented_lines(content: bytes) -> list[tuple[str, str]]:
    """Return each line as ``content_lines`` does, and its comment from the ``#`` on, which is empty if it has none."""
    text = to_utf8(content).decode(errors="replace")
    return [_split_comment(line) for line in _LINE_END.split(text)]


def _split_comment(line: str) -> tuple[str, str]:
    comment = _COMMENT.search(line)
    start = comment.start() if comment else len(line)
    return line[:start].strip(), line[start:]

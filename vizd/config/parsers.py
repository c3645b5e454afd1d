"""Parsers for the values of the daemon's options.

Each converts the text of an option to its value. For an invalid text it raises a ``ValueError`` that says what would be
valid; ``options`` adds the name of the option.

A parser of a file imports the module that reads it only when it is called. So a daemon without that option does not
load the module, and ``vizd.health_check`` starts fast.
"""

import ipaddress
import re
import stat
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from vizd.util.paths import status_of
from vizd.util.text_file import decode_text, describe_read_error, read_limited

if TYPE_CHECKING:
    from vizd.diagnosis.findings.thresholds import Thresholds

__all__ = [
    "boolean",
    "certificates_file",
    "cluster_name",
    "directory",
    "heartbeat_url",
    "incident_file",
    "interface",
    "key_file",
    "list_of",
    "one_of",
    "operator_file",
    "public_url",
    "receivers_files",
    "repeat_hours",
    "thresholds_file",
    "token_file",
    "whole_number",
]

_WHOLE_NUMBER = re.compile(r"(?P<digits>\d{1,9})(\.0*)?", re.ASCII)
"""It accepts ``9090.0``, too, because tools that generate configurations write numbers in this form."""
_HOURS = re.compile(r"[0-9]{1,3}(\.[0-9]{1,9})?")
_MAX_REPEAT_HOURS = 720
"""A month. A longer interval is as good as no reminders."""
_MAX_NAME_CHARS = 64
_PUBLIC_URL = re.compile(r"https?://[\w.:\[\]-]{1,260}(/[\w.~%/-]{0,200})?", re.ASCII)
"""A host with an optional port, and an optional path."""
_HEARTBEAT_URL = re.compile(r"[!-~]{1,2000}")
"""Printable ASCII without spaces. Some servers and proxies refuse longer URLs."""
_MAX_THRESHOLDS_BYTES = 65_536
"""Ten times the size of a file with all thresholds of all rules."""


def whole_number(low: int, high: int) -> Callable[[str], int]:
    """Return a parser for the numbers from ``low`` to ``high``."""

    def parse(text: str) -> int:
        match = _WHOLE_NUMBER.fullmatch(text)
        if match is not None:
            number = int(match["digits"])
            if low <= number <= high:
                return number
        raise ValueError(f"use a whole number from {low} to {high}")

    return parse


def one_of(*words: str, synonyms: Mapping[str, str] | None = None) -> Callable[[str], str]:
    """Return a parser for one of ``words``, in any case.

    :param synonyms: further words, each with the one that it stands for.
    """

    def parse(text: str) -> str:
        word = text.lower()
        if synonyms and word in synonyms:
            return synonyms[word]
        if word not in words:
            raise ValueError(f"use {', '.join(words[:-1])} or {words[-1]}")
        return word

    return parse


def boolean(text: str) -> bool:
    """Return the value of a flag, in the words that configuration files use for it."""
    synonyms = dict.fromkeys(("1", "yes", "on"), "true") | dict.fromkeys(("0", "no", "off"), "false")
    return one_of("true", "false", synonyms=synonyms)(text) == "true"


def list_of(parse_item: Callable[[str], Any]) -> Callable[[str], frozenset[Any]]:
    """Return a parser for items that are separated by commas. Empty ones are ignored."""

    def parse(text: str) -> frozenset[Any]:
        items = [item.strip() for item in text.split(",")]
        return frozenset(parse_item(item) for item in items if item)

    return parse


def interface(text: str) -> str:
    """Return ``localhost``, or an IP address in its standard form."""
    if text == "localhost":
        return text
    try:
        return str(ipaddress.ip_address(text.strip("[]")))
    except ValueError:
        raise ValueError("use an IP address, such as 127.0.0.1, 0.0.0.0 or ::") from None


def cluster_name(text: str) -> str:
    """Return a name that fits in the title of a notification."""
    if not (0 < len(text) <= _MAX_NAME_CHARS and text.isprintable()):
        raise ValueError(f"use 1 to {_MAX_NAME_CHARS} printable characters, such as prod-eu")
    return text


def repeat_hours(text: str) -> float:
    """Return the hours between two reminders of an incident; 0 for none."""
    if not _HOURS.fullmatch(text) or float(text) > _MAX_REPEAT_HOURS:
        raise ValueError(f"use a number from 0 to {_MAX_REPEAT_HOURS}, such as 4 or 0.5; 0 turns reminders off")
    return float(text)


def public_url(text: str) -> str:
    """Return a URL to which a path can be appended: without a query, and without a slash at its end."""
    if not (_PUBLIC_URL.fullmatch(text) and _is_http_url(text)):
        raise ValueError("use http(s)://host[:port][/path], without a password or a query")
    return text.rstrip("/")


def heartbeat_url(text: str) -> str:
    """Return a URL that can be requested as it is."""
    if not (_HEARTBEAT_URL.fullmatch(text) and _is_http_url(text)):
        raise ValueError("use http(s)://host[:port][/path][?query], in ASCII and without spaces")
    return text


def _is_http_url(text: str) -> bool:
    try:
        parts = urlsplit(text)
        # Reading ``port`` raises a ValueError if it is no number or out of range.
        return parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False


def thresholds_file(name: str) -> Thresholds:
    """Return the thresholds in a JSON file."""
    # Imported here because it loads the rules, which is slow.
    from vizd.diagnosis.findings.thresholds_file import parse_thresholds

    advice = "use a file of thresholds in JSON"
    content = read_limited(_expand_home(name), _MAX_THRESHOLDS_BYTES, advice, allows_pipe=True)
    return parse_thresholds(decode_text(content))


# The remaining parsers return absolute paths, because ``twistd`` may change the working directory.


def _expand_home(name: str) -> Path:
    """Return a path with the home directory in place of ``~``. A shell leaves that after ``=``, and systemd always."""
    path = Path(name)
    if not name.startswith("~"):
        return path
    with suppress(OSError):
        # Earlier versions have created a folder with the name "~". What is stored there stays in use.
        if path.is_file() or any(path.iterdir()):
            return path
    try:
        return path.expanduser()
    except RuntimeError:
        # There is no such user.
        return path


def directory(name: str) -> Path:
    """Return the path of a directory, which may not exist yet."""
    if not name or "\0" in name:
        raise ValueError("use a directory")
    path = _expand_home(name)
    try:
        status = status_of(path)
    except OSError as error:
        raise ValueError(f"it can't be accessed ({describe_read_error(error)}); use another directory") from None
    if status is not None and not stat.S_ISDIR(status.st_mode):
        raise ValueError("use a directory")
    return path.absolute()


def token_file(name: str) -> Path:
    """Return the path of a valid file of tokens."""
    from vizd.access.tokens import TokenFile

    return _checked_path(name, TokenFile)


def operator_file(name: str) -> Path:
    """Return the path of a valid file of operators."""
    from vizd.access.operators import OperatorFile

    return _checked_path(name, OperatorFile)


def certificates_file(name: str) -> Path:
    """Return the path of a valid PEM file of certificates."""
    from vizd.access.certificates import read_certificates

    return _checked_path(name, read_certificates)


def key_file(name: str) -> Path:
    """Return the path of a valid PEM file with a private key."""
    from vizd.access.certificates import read_key

    return _checked_path(name, read_key)


def incident_file(name: str) -> Path:
    """Return the path of a valid incident file."""
    from vizd.incident_file.reader import check_incident

    return _checked_path(name, check_incident)


def receivers_files(names: Iterable[str]) -> tuple[Path, ...]:
    """Return the paths of valid files with the receivers of notifications."""
    from vizd.diagnosis.notify.receivers_file import read_receivers

    return tuple(_checked_path(name.strip(), read_receivers) for name in names)


def _checked_path(name: str, check: Callable[[Path], object]) -> Path:
    """Return the absolute path of a file, after ``check`` has read it without raising a ``ValueError``."""
    path = _expand_home(name)
    check(path)
    return path.absolute()

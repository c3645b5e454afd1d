"""Formats an event of ``twisted.logger`` as a line of text or as a JSON object.

Much of the logged text comes from nodes and clients: names, paths, close reasons. So that it cannot forge or hide log
lines, unprintable characters are escaped. Tokens are removed.
"""

import json
import math
import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from twisted.logger import LogEvent, LogLevel, formatEvent

__all__ = ["FORMATS", "level_of", "message_of"]

MAX_MESSAGE_CHARS = 4_000
"""Any longer message is cut to this length. Callers already cut the text from nodes and clients, so this is rare."""
MAX_TRACEBACK_CHARS = 20_000
"""Of a longer traceback the end is logged, which contains the cause. Deep recursion makes tracebacks long."""
MAX_FIELDS = 30
"""A line of JSON has at most so many fields, so that it stays short whatever a library puts into its events."""
MAX_FIELD_CHARS = 1_000
"""The value of a field is cut to this length, for the same reason."""
MAX_NAME_CHARS = 60
"""The name of a field or of a source is cut to this length."""

_UNPRINTABLE = re.compile("[\0-\x1f\x7f-\x9f\u061c\u200b-\u200f\u2028-\u202e\u2066-\u2069\ufeff\ud800-\udfff]")
"""Control characters, line breaks, surrogates, and characters that are invisible or change the direction of text."""
_SECRET = re.compile(r"(?i)(\bbearer(?:[.:=]|\s|%20|\+)+|token=)[\w.~+/%=-]+")
"""A token after ``Bearer`` or ``token=``, as in a header, a WebSocket subprotocol or a URL."""
_PLACEHOLDER = "token=VALUE"
"""The daemon's advice has this example. If it were hidden, the advice would seem to quote the user's URL."""
_LEGACY_FIELDS = frozenset(("debug", "failure", "format", "isError", "message", "system", "time", "why"))
"""Fields that ``twisted.python.log`` adds to events that it forwards."""


def level_of(event: LogEvent) -> Any:
    """Return the ``LogLevel`` of an event; ``info`` if it has none."""
    return event.get("log_level") or LogLevel.info


def message_of(event: LogEvent) -> str:
    """Return the message in one line, without the traceback."""
    if "log_failure" in event and event.get("log_format") == "{log_text}":
        # This is an error from ``twisted.python.log``. Its ``log_text`` is the traceback, which is added later.
        text = str(event.get("why") or "Unhandled error")
    else:
        text = formatEvent(event)
    text = _remove_secrets(text)
    text = _truncate(text, MAX_MESSAGE_CHARS)
    return _escape_unprintable(text)


def _text(event: LogEvent) -> str:
    """Return a line and, for a failure, its traceback. Those lines are indented, so none looks like a new message."""
    lines = [f"{_time(event)} {level_of(event).name:<5} {_source(event):<9} {message_of(event)}\n"]
    traceback = _traceback(event)
    if traceback is not None:
        lines += [f"    {_escape_unprintable(line)}\n" for line in traceback.splitlines()]
    return "".join(lines)


def _json(event: LogEvent) -> str:
    """Return a JSON object in one line of printable ASCII."""
    line: dict[str, Any] = {
        "time": _time(event),
        "level": level_of(event).name,
        "source": _source(event),
        "message": message_of(event),
    }
    fields = _fields(event)
    if fields:
        line["fields"] = fields
    traceback = _traceback(event)
    if traceback is not None:
        line["traceback"] = traceback
    return json.dumps(line) + "\n"


FORMATS: Mapping[str, Callable[[LogEvent], str]] = {"text": _text, "json": _json}
"""The function that formats an event, by the value of ``--log-format``."""


def _time(event: LogEvent) -> str:
    """Return the time in RFC 3339, in UTC with milliseconds."""
    moment = datetime.fromtimestamp(event.get("log_time", 0.0), UTC)
    return f"{moment:%Y-%m-%dT%H:%M:%S}.{moment.microsecond // 1_000:03d}Z"


def _source(event: LogEvent) -> str:
    """Return the source: the last part of a namespace in ``vizd``, or the whole namespace of a library.

    Users filter log lines by source. So each logger names its source, which then does not depend on its module.
    """
    source = str(event.get("log_namespace") or "-")
    if source.startswith("vizd."):
        _, _, source = source.rpartition(".")
    return _escape_unprintable(_truncate(source, MAX_NAME_CHARS))


def _traceback(event: LogEvent) -> str | None:
    failure = event.get("log_failure")
    if failure is None:
        return None
    try:
        text = failure.getTraceback()
    except Exception as error:
        # For example, __str__ of the exception raises.
        text = f"the traceback can't be shown: {type(error).__name__}"
    return _remove_secrets(text)[-MAX_TRACEBACK_CHARS:]


def _fields(event: LogEvent) -> dict[str, Any]:
    """Return the values that the caller has passed to the logger. Those that Twisted adds start with ``log_``."""
    names = [name for name in event if not name.startswith("log_") and name not in _LEGACY_FIELDS]
    return {_truncate(name, MAX_NAME_CHARS): _field(event[name]) for name in names[:MAX_FIELDS]}


def _field(value: object) -> Any:
    """Return the value of a field as JSON can represent it: as it is, or as text."""
    if value is None or isinstance(value, bool | int):
        return value
    if isinstance(value, float):
        return value if math.isfinite(value) else str(value)
    if isinstance(value, bytes):
        value = value.decode(errors="backslashreplace")
    try:
        text = str(value)
    except Exception as error:
        return f"<{type(value).__name__} that can't be shown: {type(error).__name__}>"
    return _truncate(_remove_secrets(text), MAX_FIELD_CHARS)


def _truncate(text: str, max_chars: int) -> str:
    if len(text) <= max_chars:
        return text
    ellipsis = "..."
    return text[: max_chars - len(ellipsis)] + ellipsis


def _remove_secrets(text: str) -> str:
    def hide(match: re.Match[str]) -> str:
        return match[0] if match[0] == _PLACEHOLDER else f"{match[1]}[not shown]"

    return _SECRET.sub(hide, text)


def _escape_unprintable(text: str) -> str:
    def escape(match: re.Match[str]) -> str:
        code = ord(match[0])
        return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"

    return _UNPRINTABLE.sub(escape, text)

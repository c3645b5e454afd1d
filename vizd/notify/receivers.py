"""The receivers of a file of URLs. The only module that uses Apprise.

A URL contains a secret, and the libraries repeat it in their log lines and errors. None of these leave this module.
"""

import encodings.idna  # noqa: F401 -- imported at the first request otherwise, when the privileges are dropped
import hashlib
import logging
import netrc  # noqa: F401 -- the same
import re
import threading
import warnings
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, quote

import apprise

from vizd.notify.notice import Message
from vizd.util.text_file import to_utf8

__all__ = ["MAX_RECEIVERS", "Receiver", "read_receivers"]

MAX_RECEIVERS = 20
"""Each one needs a thread while a message is sent."""
_MAX_FILE_BYTES = 65_536
_LIBRARIES = ("apprise", "urllib3", "requests", "requests_oauthlib", "oauthlib", "paho", "pika", "slixmpp")
_STATUS = re.compile(r"\berror=([1-5]\d\d)\b")
_NO_CONNECTION = re.compile(r"connection error|socket exception", re.IGNORECASE)


class _Reasons(logging.Handler):
    """Takes the log lines of the libraries. Keeps only why a message has failed, in our own words, for each thread."""

    of_thread = threading.local()

    def emit(self, record: logging.LogRecord) -> None:
        text = record.getMessage()
        if status := _STATUS.search(text):
            self.of_thread.reason = f"it answered with HTTP status {status[1]}"
        elif _NO_CONNECTION.search(text):
            self.of_thread.reason = "the connection failed or timed out"


for _name in _LIBRARIES:
    logging.getLogger(_name).handlers = [_Reasons()]
    logging.getLogger(_name).propagate = False


class Receiver:
    """One URL.

    :ivar key: identifies it across restarts. It is too short to confirm a guess of the URL.
    :ivar line: its line in the file.
    :ivar service: such as ``Slack``.
    """

    def __init__(self, key: str, line: int, plugin: Any) -> None:
        self.key, self.line, self.service = key, line, str(plugin.service_name)
        self._plugin = plugin

    def __str__(self) -> str:
        return f"line {self.line} ({self.service})"

    def send(self, message: Message) -> str | None:
        """Send a message, and wait for the answer. Return why it has failed; ``None`` if it was sent."""
        _Reasons.of_thread.reason = "it did not accept the message"
        try:
            is_sent = self._plugin.notify(
                body=message.body, title=message.title, notify_type=message.kind, body_format="text"
            )
        except Exception as why:
            return f"Apprise failed with {type(why).__name__}"
        return None if is_sent else str(_Reasons.of_thread.reason)


def read_receivers(path: Path, alert_name: str = "") -> list[Receiver]:
    """Return the receivers of a file, with their plugins loaded. Empty lines and lines that begin with # are skipped.

    :param alert_name: identifies the alert in PagerDuty that the messages trigger and resolve.
    :raises ValueError: the file can't be used. The text has no part of a URL.
    """
    try:
        with path.open("rb") as file:
            content = file.read(_MAX_FILE_BYTES + 1)
    except (OSError, ValueError) as why:  # A name with a zero byte raises ValueError.
        reason = getattr(why, "strerror", None) or "invalid name"
        raise ValueError(f"it can't be read ({reason}); use a file with one URL in each line") from None
    if len(content) > _MAX_FILE_BYTES:
        raise ValueError(f"it is over {_MAX_FILE_BYTES} bytes long; use a file with one URL in each line")
    warnings.filterwarnings("ignore", module=f"({'|'.join(_LIBRARIES)})\\b")
    receivers: dict[str, Receiver] = {}
    for number, line in enumerate(to_utf8(content).decode(errors="replace").split("\n"), 1):
        url = line.strip()
        if not url or url.startswith("#"):
            continue
        key = hashlib.sha256(url.encode()).hexdigest()[:8]
        if key in receivers:
            raise ValueError(f"line {number} repeats line {receivers[key].line}; remove one of them")
        if len(receivers) == MAX_RECEIVERS:
            raise ValueError(f"it has more than {MAX_RECEIVERS} URLs; remove some")
        receivers[key] = Receiver(key, number, _load_plugin(number, url, alert_name))
    if not receivers:
        raise ValueError("it has no URL; write one in each line, such as ntfys://HOST/TOPIC")
    return list(receivers.values())


def _load_plugin(number: int, url: str, alert_name: str) -> Any:
    given = parse_qs(url.partition("?")[2])
    if url.lower().startswith("pagerduty://"):  # By default, the end of an incident would be another alert.
        defaults = {"action": "map", "dedup": f"norikv-vizd {alert_name}".strip()}
        for name in sorted(defaults.keys() - given.keys()):
            url += f"{'&' if '?' in url else '?'}{name}={quote(defaults[name], safe='')}"
    asset = apprise.AppriseAsset(app_id="norikv-vizd", app_desc="norikv-vizd", image_url_mask="", image_url_logo="")
    is_one_url = url.isprintable() and not re.search(r"\s", url)
    try:
        plugin = apprise.Apprise.instantiate(url, asset) if is_one_url else None
    except Exception:
        plugin = None
    if plugin is None:
        raise ValueError(
            f"line {number} is not a URL that Apprise accepts; use one without spaces, such as slack://A/B/C, or"
            " jsons://HOST/PATH for a webhook"
        )
    return plugin

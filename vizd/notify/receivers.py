"""Reads the URLs in the file of ``--notify-file``, and sends a message to one of them with Apprise.

Apprise has a plugin for each service. Some of them need a correction, which is made here. A URL contains a secret, so
no part of one is in a text that leaves this module.
"""

import encodings.idna  # noqa: F401 -- imported at the first request otherwise, when the privileges are dropped
import hashlib
import netrc  # noqa: F401 -- the same
import re
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

import apprise

from vizd.legacy.notifications_v1 import old_alert_key
from vizd.notify.attempt import Attempt, observe_attempt, watch_libraries
from vizd.notify.connection_errors import NO_ANSWER
from vizd.notify.message import Message, shortened_body
from vizd.notify.pagers import PAGERS
from vizd.util.text_file import to_utf8

__all__ = ["MAX_RECEIVERS", "Receiver", "read_all_receivers", "read_receivers"]

MAX_RECEIVERS = 20
"""Each one needs a thread while a message is sent."""
_MAX_FILE_BYTES = 65_536
"""Ample for ``MAX_RECEIVERS`` URLs. A longer file was probably named by mistake."""
_LINE_END = re.compile(r"\r\n|\r|\n")
_BEFORE_NEXT_URL = re.compile(r"([,;][,;\s]*)(?=[\w+.-]*(?::/|//))")
"""Matches the separator before a URL, also if its scheme or its ``://`` is mistyped."""
_VARIABLE = re.compile(r"\$\{\w+|\$\(\w+\)|\{\{|(?<=[/:@=])\$[A-Z][A-Z0-9_]+(?![^/:@?&])")
"""Matches what a shell or a template would have replaced."""
_VARIABLE_MISTAKE = "seems to have a variable, which is not replaced; write its value"
_TITLE_MARKUP_CHARACTERS = 3
"""Apprise adds so many when it makes the title the first line of plain text or Markdown."""
_KEY_DIGITS = 8
"""A key has so many digits of the hash of the URL: enough to tell receivers apart, and too few to reveal a secret."""
_SLOW_ANSWER_S = 25
"""Apprise waits 4 s for an answer. A receiver that has once needed more gets this time from then on.

Otherwise each attempt would count as failed, and bring it another copy.
"""
_OPSGENIE_PRIORITIES = {"failure": 1, "warning": 3, "info": 5, "success": 5}
_PRIORITIES: dict[str, dict[str, Any]] = {
    # Only these two make a phone vibrate for long and show a pop-up.
    "NotifyNtfy": {"failure": "max", "warning": "high"},
    "NotifyOpsgenie": _OPSGENIE_PRIORITIES,
    "NotifyJira": _OPSGENIE_PRIORITIES,
}
"""By the class of a plugin, and the type of a message."""


class Receiver:
    """One URL. It is an ``Addressee`` of the schedule.

    :ivar key: identifies it across restarts.
    :ivar line: its line in the file.
    :ivar place: the same for messages and metrics, such as ``2`` or ``2 of file 1``.
    :ivar is_pager: it keeps an alert open until a request with the same key closes it.
    :ivar fixed_alert: the key that its URL sets for all alerts; or ``None``.
    :ivar service: such as ``Slack``.
    :ivar warning: why the URL probably does not do what its author wants; or ``None``.
    """

    def __init__(
        self, url: str, line: int, cluster_name: str, line_mistakes: Sequence[str] = (), file_number: int = 0
    ) -> None:
        """
        :param cluster_name: is needed only for ``alert_key_v1``.
        :param line_mistakes: clauses about the rest of its line, for the ``warning``.
        :param file_number: which of several files has it, from 1; 0 if there is only one.
        :raises ValueError: Apprise does not accept the URL.
        """
        plugin = _load_plugin(url)
        if plugin is None and _VARIABLE.search(url):
            raise ValueError(f"line {line} {_VARIABLE_MISTAKE}")
        if plugin is None:
            raise ValueError(
                f"line {line} is not a URL that Apprise accepts; use one without spaces, such as slack://A/B/C, or"
                " jsons://HOST/PATH for a webhook"
            )
        self.key = hashlib.sha256(url.encode()).hexdigest()[:_KEY_DIGITS]
        self.line = line
        self.place = f"{line} of file {file_number}" if file_number else str(line)
        self.service = str(plugin.service_name)
        self._url = url
        self._cluster_name = cluster_name
        _, _, query = url.partition("?")
        self._parameters = {name.lower(): value for name, value in parse_qsl(query)}
        self._pager = PAGERS.get(type(plugin).__name__)
        self._logged_in_plugin: Any = None
        """A plugin that is kept for the next message, because it has a session."""
        self._is_slow = False
        """Whether an answer has ever timed out."""
        # A URL with an action of its own says what each message does, so the end is a message like the others.
        has_own_action = self._parameters.get("action", "map").lower() != "map" or "status" in self._parameters
        self.is_pager = self._pager is not None and not has_own_action
        self.fixed_alert = self._pager.fixed_key(plugin) if self._pager else None
        mistake = _probable_mistake(plugin, url, self._parameters)
        mistakes = ". It also ".join(filter(None, [*line_mistakes, mistake]))
        self.warning = f"{self} {mistakes}" if mistakes else None

    def __str__(self) -> str:
        return f"line {self.place} ({self.service})"

    def alert_key_v1(self, title: str) -> str | None:
        """Return the key of the alert that the first release has opened with this title; ``None`` if it had none."""
        if self._pager is None:
            return None
        return self.fixed_alert or old_alert_key(_load_plugin(self._url), title, self._cluster_name)

    def send(self, message: Message) -> str | None:
        """Send a message as ``attempt`` does, but return only why it has failed; ``None`` if it has not."""
        return self.attempt(message).error

    def attempt(self, message: Message) -> Attempt:
        """Send a message, wait for the answer, and return what has happened. One thread may call this at a time."""
        trusts_redirects = self._parameters.get("redirect", "").lower() in ("yes", "true")
        attempt = observe_attempt(partial(self._notify, message), trusts_redirects=trusts_redirects)
        if attempt.error == NO_ANSWER:
            self._is_slow = True
        return attempt

    def _notify(self, message: Message, note_accepted: Callable[[], None]) -> bool:
        """Hand a message to Apprise, and return whether all recipients have accepted it."""
        plugin = self._plugin_for(message)

        def mark_delivered(recipient: object, per_message: bool = False) -> None:
            # With ``per_message``, only an image has arrived.
            if not per_message:
                note_accepted()

        # A plugin calls this method for each recipient that has got the message.
        plugin.mark_delivered = mark_delivered
        is_about_open_alert = self.is_pager and (message.closes_alert or message.is_update)
        if is_about_open_alert and self._pager is not None and self._pager.has_opsgenie_api:
            return self._pager.send_by_alias(plugin, message)
        # A pager closes an alert at this type, also while other incidents are open.
        kind = "success" if self.is_pager and message.closes_alert else message.kind
        # The text has no markup, so it is valid Markdown. A conversion would put backslashes into its link.
        body_format = "markdown" if plugin.resolve_format("text") == "markdown" else "text"
        body = message.body
        if "overflow" not in self._parameters:
            body = shortened_body(body, _room_for_body(plugin, message.title))
            # This shortens a long title, and a text that has grown by its conversion to HTML.
            plugin.overflow_mode = apprise.OverflowMode.TRUNCATE
        is_sent = plugin.notify(body=body, title=message.title, notify_type=kind, body_format=body_format)
        # Matrix servers allow only few logins. With a password, its plugin can be kept: it uses new transaction ids.
        if is_sent and type(plugin).__name__ == "NotifyMatrix" and plugin.user and plugin.password:
            # Its throttle would compare the next message with the time of this one.
            plugin.request_rate_per_sec = 0
            self._logged_in_plugin = plugin
        return bool(is_sent)

    def _plugin_for(self, message: Message) -> Any:
        """Return a plugin for one message, normally a new one.

        An old one has state that is wrong for the next message: Matrix repeats its transaction id, and the throttle
        waits for an hour after the end of summer time.
        """
        plugin = self._logged_in_plugin or _load_plugin(self._url)
        self._logged_in_plugin = None
        # ``rto`` is the parameter with which a URL sets its own timeout.
        if self._is_slow and "rto" not in self._parameters:
            plugin.socket_read_timeout = _SLOW_ANSWER_S
        if self._pager is not None:
            self._pager.prepare(plugin, message)
        if self.is_pager:
            # The type of the message then decides whether it opens or closes the alert.
            plugin.action = "map"
        if self._pager is not None and self._pager.has_opsgenie_api and ":info" not in self._parameters:
            # By default this type adds a note to an alert, and sends nothing if the plugin has opened none.
            plugin.mapping[apprise.NotifyType.INFO] = "new"
        priorities = _PRIORITIES.get(type(plugin).__name__, {})
        if message.kind in priorities and "priority" not in self._parameters:
            plugin.priority = priorities[message.kind]
        return plugin


def _room_for_body(plugin: Any, title: str) -> int:
    """Return how many characters of a body the service accepts with this title; at least 1."""
    room: int = plugin.body_maxlen
    if plugin.title_maxlen <= 0 or plugin.overflow_amalgamate_title:
        room -= len(title) + max(_TITLE_MARKUP_CHARACTERS, plugin.overflow_buffer)
    return max(1, room)


def read_all_receivers(paths: Sequence[Path], cluster_name: str = "") -> list[Receiver]:
    """Do what ``read_receivers`` does for several files. A URL that is in more than one counts once."""
    receivers: dict[str, Receiver] = {}
    for number, path in enumerate(paths, 1):
        for receiver in read_receivers(path, cluster_name, file_number=number if len(paths) > 1 else 0):
            receivers.setdefault(receiver.key, receiver)
    return list(receivers.values())


def read_receivers(path: Path, cluster_name: str = "", file_number: int = 0) -> list[Receiver]:
    """Return the receivers of a file, with their plugins loaded. Empty lines and lines that start with # are skipped.

    This also takes over the logging of Apprise, which would show the URLs.

    :raises ValueError: the file can't be used. The text has no part of a URL.
    """
    watch_libraries()
    receivers: dict[str, Receiver] = {}
    for number, line in enumerate(_read_lines(path), 1):
        urls, mistakes = _parse_line(line.strip())
        for url in urls:
            receiver = Receiver(url, number, cluster_name, mistakes, file_number)
            if receiver.key in receivers:
                raise ValueError(f"line {number} repeats line {receivers[receiver.key].line}; remove one of them")
            if len(receivers) == MAX_RECEIVERS:
                raise ValueError(f"it has more than {MAX_RECEIVERS} URLs; remove some")
            receivers[receiver.key] = receiver
    if not receivers:
        raise ValueError("it has no URL; write one in each line, such as ntfys://HOST/TOPIC")
    return list(receivers.values())


def _read_lines(path: Path) -> list[str]:
    try:
        with path.open("rb") as file:
            content = file.read(_MAX_FILE_BYTES + 1)
    except (OSError, ValueError) as error:
        # A name with a zero byte raises ValueError, which has no ``strerror``.
        reason = getattr(error, "strerror", None) or "invalid name"
        raise ValueError(f"it can't be read ({reason}); use a file with one URL in each line") from None
    if len(content) > _MAX_FILE_BYTES:
        raise ValueError(f"it is over {_MAX_FILE_BYTES} bytes long; use a file with one URL in each line")
    return _LINE_END.split(to_utf8(content).decode(errors="replace"))


def _parse_line(line: str) -> tuple[list[str], list[str]]:
    """Return the URLs of a line, and a clause for each mistake beside them. As in Apprise, commas separate URLs."""
    if not line or line.startswith("#"):
        return [], []
    mistakes = []
    content = line.rstrip(",;")
    if content != line:
        mistakes.append("ends with a comma or semicolon, which is ignored; remove it, or write it as %2C or %3B")
    first, *rest = _BEFORE_NEXT_URL.split(content)
    parts = [first]
    for separator, part in zip(rest[::2], rest[1::2], strict=True):
        # A parameter can be a list of links.
        is_in_parameter = "?" in parts[-1] and part.lower().startswith(("http://", "https://"))
        if is_in_parameter and _load_plugin(part) is None:
            parts[-1] += separator + part
            mistakes.append("has a link after a comma, which is sent as part of a parameter; if it is one, write %2C")
        else:
            parts.append(part)
    urls = [part for part in parts if _load_plugin(part) is not None]
    if urls == parts:
        return urls, mistakes
    if not urls or _load_plugin(content) is None:
        # ``Receiver`` accepts or refuses the line as a whole.
        return [content], mistakes
    # As a part of its neighbour, the invalid URL would take its secret to the wrong receiver.
    mistakes.append("has a further URL that Apprise does not accept, which is ignored; check its scheme")
    return urls, mistakes


def _load_plugin(url: str) -> Any:
    """Return a new plugin for a URL; ``None`` if it is not one that Apprise accepts."""
    if not url.isprintable() or re.search(r"\s", url):
        return None
    asset = apprise.AppriseAsset(app_id="norikv-vizd", app_desc="norikv-vizd", image_url_mask="", image_url_logo="")
    try:
        return apprise.Apprise.instantiate(url, asset)
    except Exception:
        # A plugin can raise anything for a malformed URL, and the text may contain the secret.
        return None


def _probable_mistake(plugin: Any, url: str, parameters: dict[str, str]) -> str | None:
    """Return what is surprising about a URL that Apprise accepts; or ``None``."""
    name = type(plugin).__name__
    if _VARIABLE.search(url):
        return _VARIABLE_MISTAKE
    if name == "NotifyTelegram" and not plugin.targets:
        return (
            "has no valid chat, so its messages fail, or go to whoever has written to the bot in the last day;"
            " write tgram://TOKEN/CHAT_ID"
        )
    if name == "NotifyEmail":
        if not plugin.targets:
            return "has no valid recipient, so it gets no message; add to=ADDRESS"
        if plugin.invalid_targets:
            return "has a recipient that is no mail address; correct it or remove it"
        # Apprise keeps each address with a name, which is False if there is none.
        _, sender = plugin.from_addr
        if "to" not in parameters and plugin.targets == [(False, sender)]:
            return "has no recipient, so its mail goes to the sender's address; add to=ADDRESS"
    if name == "NotifyNtfy":
        if not plugin.topics:
            return "has no valid topic, so it gets no message; write ntfys://HOST/TOPIC"
        is_public_by_default = plugin.mode == "cloud" and "mode" not in parameters and "ntfy.sh" not in url.lower()
        if is_public_by_default:
            return (
                "posts to a topic of the public server ntfy.sh, which anybody can read who guesses it;"
                " write ntfys://HOST/TOPIC for your own server, or add mode=cloud"
            )
    return None

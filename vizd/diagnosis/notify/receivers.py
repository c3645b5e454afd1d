"""One URL of ``--notify-file``, and sending to it. A URL is a secret, so no text from here has a part of it."""

import encodings.idna  # noqa: F401 -- imported at the first request otherwise, when the privileges are dropped
import hashlib
import netrc  # noqa: F401 -- the same
import re
from collections.abc import Sequence
from functools import partial
from typing import Any
from urllib.parse import parse_qsl

from vizd.diagnosis.notify.attempt import observe_attempt
from vizd.diagnosis.notify.audience import EVERYONE, RecipientTracker
from vizd.diagnosis.notify.connection_errors import NO_ANSWER
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import HAND_OVER_FAILURES, Attempt
from vizd.diagnosis.notify.plugins import Pager, adapter_of, drops_recipient, limit_pauses, load_plugin
from vizd.diagnosis.notify.state_v1 import old_alert_key

__all__ = ["Receiver", "parameter_names"]

_PARAMETER_NAME = re.compile(r"(?:^|[&;])(\w+)=")
"""Matches a name in a query. Apprise also separates parameters by a semicolon."""
_KEY_DIGITS = 8
"""A key has so many digits of the hash of the URL: enough to tell receivers apart, and too few to reveal a secret."""
_SLOW_ANSWER_S = 25
"""Apprise waits 4 s for each step, or 15 s for mail. A receiver that has once needed more gets this time from then on.

Otherwise each attempt would count as failed, and bring it another copy. The TCP connect does not get this time: a
daemon whose packets are dropped would always be sending to one of its receivers, and so could not offer its lease.
"""


class Receiver:
    """One URL. It is a ``Subscriber`` of the schedules, which describes its other attributes.

    :ivar line: its line in the file.
    :ivar place: the same for messages and metrics, such as ``2`` or ``2 of file 1``.
    :ivar service: such as ``Slack``.
    :ivar given_name: the name in its line; or ``None``.
    :ivar name: what texts call it: that name, or else its place and its service.
    :ivar warning: why the URL probably does not do what its author wants; or ``None``.
    """

    def __init__(
        self,
        url: str,
        line: int,
        cluster_name: str,
        line_warnings: Sequence[str] = (),
        *,
        file_number: int = 0,
        severity: str | None = None,
        given_name: str | None = None,
    ) -> None:
        """
        :param cluster_name: is needed only for ``alert_key_v1``.
        :param line_warnings: clauses about the rest of its line, for the ``warning``.
        :param file_number: which of several files has it, from 1; 0 if there is only one.
        :raises ValueError: Apprise does not accept the URL, or it would not do its job.
        """
        plugin = load_plugin(url)
        if plugin is None:
            raise ValueError(
                f"line {line} is not a URL that Apprise accepts; use one without spaces, such as slack://A/B/C, or"
                " jsons://HOST/PATH for a webhook"
            )
        self.key = _digest(url)
        self.severity = severity
        self.line = line
        self.place = f"{line} of file {file_number}" if file_number else str(line)
        self.service = str(plugin.service_name)
        self.given_name = given_name
        self.name = given_name or f"line {self.place} ({self.service})"
        self._url = url
        self._cluster_name = cluster_name
        _, _, query = url.partition("?")
        self._parameters = {name.lower(): value for name, value in parse_qsl(query)}
        self._adapter = adapter_of(plugin)
        limit_pauses()
        self._timeout_advice = self._adapter.timeout_advice(plugin)
        self._logged_in_plugin: Any = None
        """A plugin that is kept for the next message, because it has a session."""
        self._usual_connect_s: float = plugin.socket_connect_timeout
        self._is_slow = False
        """Whether an answer has ever timed out."""
        self._unreachable_count = 0
        """The number of attempts in a row whose TCP connection has timed out."""
        pager = self._adapter if isinstance(self._adapter, Pager) else None
        self.is_pager = pager is not None and pager.closes_alerts(self._parameters)
        self.fixed_alert = pager.fixed_key(plugin) if pager else None
        self.has_fixed_action = pager is not None and not self.is_pager
        self.takes_notes = pager is not None and pager.takes_notes
        destination = pager.destination(plugin) if pager and self.is_pager else None
        self.identity = None if destination is None else _digest(destination)
        self._salt = destination or url
        mistake = self._adapter.mistake(plugin, url, self._parameters) or _lost_recipient(plugin, url)
        if mistake:
            raise ValueError(f"line {line} ({self.service}) {mistake}")
        probable_mistake = self._adapter.probable_mistake(plugin, self._parameters)
        warnings = ". It also ".join(filter(None, [*line_warnings, probable_mistake]))
        self.warning = f"{self} {warnings}" if warnings else None

    def __str__(self) -> str:
        return self.name

    def continue_from(self, earlier: Receiver) -> None:
        """Keep the session and the timeouts of the same URL in an earlier version of the file."""
        self._logged_in_plugin = earlier._logged_in_plugin
        self._is_slow = earlier._is_slow
        self._unreachable_count = earlier._unreachable_count

    def alert_key_v1(self, title: str) -> str | None:
        """Return the key of the alert that the first release has opened with this title; ``None`` if it had none."""
        if not isinstance(self._adapter, Pager):
            return None
        return self.fixed_alert or old_alert_key(load_plugin(self._url), title, self._cluster_name)

    def send(self, message: Message) -> str | None:
        """Send a message as ``attempt`` does, but return only why it has failed; ``None`` if it has not."""
        return self.attempt(message).error

    def attempt(self, message: Message) -> Attempt:
        """Send a message, wait for the answer, and return what has happened. One thread may call this at a time."""
        trusts_redirects = self._parameters.get("redirect", "").lower() in ("yes", "true")
        # The network of this host may be down. Longer attempts would then delay the daemon that takes over.
        awaits_hand_over = 0 < self._unreachable_count < HAND_OVER_FAILURES
        recipients = RecipientTracker(message.audience, self._salt)
        attempt = observe_attempt(
            partial(self._notify, message, recipients),
            recipients,
            trusts_redirects=trusts_redirects,
            address_timeout_s=self._usual_connect_s,
            may_connect_slowly="rto" in self._parameters and not awaits_hand_over,
        )
        if attempt.error == NO_ANSWER:
            self._is_slow = True
            if self._timeout_advice is not None:
                attempt.error = f"{NO_ANSWER}; {self._timeout_advice}"
        self._unreachable_count = self._unreachable_count + 1 if attempt.is_unreachable else 0
        return attempt

    def _set_timeouts(self, plugin: Any) -> None:
        """Set the time for each step of a delivery. A URL sets its own with ``rto`` (read) and ``cto`` (connect)."""
        if self._is_slow and "rto" not in self._parameters:
            plugin.socket_read_timeout = _SLOW_ANSWER_S
        if "cto" in self._parameters:
            return
        # Apprise uses its timeout for connecting also for a TLS handshake, and for each answer of a mail server.
        plugin.socket_connect_timeout = max(plugin.socket_connect_timeout, plugin.socket_read_timeout)

    def _new_plugin(self) -> Any:
        plugin = load_plugin(self._url)
        self._adapter.prepare(plugin, self._url)
        return plugin

    def _notify(self, message: Message, recipients: RecipientTracker) -> bool:
        """Hand a message to Apprise, and return whether all recipients have accepted it."""
        # An old plugin has state that is wrong for the next message: Matrix repeats its transaction id, and the
        # throttle waits for an hour after the end of summer time.
        plugin = self._logged_in_plugin or self._new_plugin()
        self._logged_in_plugin = None
        self._set_timeouts(plugin)
        self._adapter.track(plugin, recipients)
        is_sent = self._adapter.send(plugin, message, self._parameters)
        # A failure can mean that the session has expired. But a login for each retry to a recipient that is gone
        # would use up the logins that the others need.
        is_retry_for_some = message.audience.is_rest and message.audience != EVERYONE
        if is_sent or recipients.accepted or is_retry_for_some:
            self._logged_in_plugin = self._adapter.keep(plugin)
        return is_sent


def _digest(secret: str) -> str:
    return hashlib.sha256(secret.encode()).hexdigest()[:_KEY_DIGITS]


def parameter_names(url: str) -> list[str]:
    """Return the names in the query of a URL, in lower case and with their repetitions."""
    _, _, query = url.partition("?")
    return [name.lower() for name in _PARAMETER_NAME.findall(query)]


def _lost_recipient(plugin: Any, url: str) -> str | None:
    """Return why Apprise would not send to all recipients of a URL, as a clause; or ``None``."""
    names = parameter_names(url)
    for name, option in plugin.template_args.items():
        lists_recipients = name in ("to", "cc", "bcc") or option.get("alias_of") == "targets"
        if lists_recipients and names.count(name) > 1:
            return f"has {name}= more than once, and only the last one would count; write {name}=A,B"
        if lists_recipients and re.search(rf"[?&;]{name}=[^&;]*[&;][^&;=]+(?![^&;])", url, re.IGNORECASE):
            return f"has ; or & in the list after {name}=, and only the first part would count; write {name}=A,B"
    if drops_recipient(url):
        return "has an invalid recipient, which would get no message; correct it or remove it"
    return None

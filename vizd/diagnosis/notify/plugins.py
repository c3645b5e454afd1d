"""Loads the plugins of Apprise, and corrects them. A plugin is the object that sends to one URL.

This needs attributes that Apprise does not document. Each ``Adapter`` lists them, so that a new receiver is checked.
"""

import logging
import re
import sys
import threading
from collections.abc import Mapping, Sequence
from functools import cache
from http import HTTPStatus
from logging.handlers import BufferingHandler
from typing import Any
from urllib.parse import quote, unquote

import apprise
import requests
from apprise.utils.parse import parse_emails

from vizd.diagnosis.notify.audience import RecipientTracker
from vizd.diagnosis.notify.message import Message, shortened
from vizd.diagnosis.notify.pace import MAX_RETRY_AFTER_S
from vizd.util.private_names import require_names

__all__ = ["ADAPTERS", "Pager", "adapter_of", "drops_recipient", "limit_pauses", "load_plugin"]

_TITLE_MARKUP_CHARACTERS = 3
"""Apprise adds so many when it makes the title the first line of plain text or Markdown."""
_MAIL_TLS_PORT = 465
_MAIL_STARTTLS_PORTS = (25, 587)
_LOGIN_AND_PORT_PARAMETERS = ("user", "password", "pass", "port")
"""Apprise reads these from the query of any URL, but a plugin does not list them among its options."""
_ROUTING_FIELD = "vizd"
_DROPPED_RECIPIENT = re.compile(
    r"""
      (?:Dropp|Ignor)(?:ed|ing)\ invalid\ (?!XML\b|.*\bReply[\ -]To\b)
    | Dropped\ WhatsApp\ phone
    | A\ specified\ ntfy\ topic
    | Mattermost\ bot\ mode\ requires\ a\ team
    | SOGS\ ignoring
    """,
    re.VERBOSE,
)
"""Matches the log line of a plugin that leaves out a recipient of its URL."""

_Parameters = Mapping[str, str]
"""The query of the URL. What it sets is never corrected."""


class Adapter:
    """Sends with any plugin. A subclass has what is special about one service."""

    attributes: tuple[str, ...] = (
        "mark_delivered", "is_delivered", "socket_read_timeout", "resolve_format", "overflow_mode", "overflow_buffer",
        "overflow_amalgamate_title", "body_maxlen", "title_maxlen", "socket_connect_timeout", "throttle",
    )  # fmt: skip
    priorities: Mapping[str, object] = frozendict()
    """By the type of a message."""

    def check(self, plugin: Any) -> None:
        """Raise ``ValueError`` if the plugin has lost a name that is used here."""
        require_names("apprise", plugin, self.attributes)

    def mistake(self, plugin: Any, url: str, parameters: _Parameters) -> str | None:
        """Return why a URL that Apprise accepts would not do its job, as a clause; or ``None``."""
        return None

    def probable_mistake(self, plugin: Any, parameters: _Parameters) -> str | None:
        """Return what is surprising about a URL that works, as a clause; or ``None``."""
        return None

    def timeout_advice(self, plugin: Any) -> str | None:
        """Return how to correct the URL, if a mistake in it can cause a timeout; or ``None``."""
        return None

    def prepare(self, plugin: Any, url: str) -> None:
        """Add to a new plugin what Apprise has not taken from its URL."""

    def track(self, plugin: Any, recipients: RecipientTracker) -> None:
        """Let a plugin send only to some recipients, and note which of them accept."""

        # A plugin calls these methods for each recipient. With ``per_message``, they are only about an image.
        def is_delivered(recipient: object, per_message: bool = False) -> bool:
            return not per_message and not _is_piece(recipient) and not recipients.includes(recipient)

        def mark_delivered(recipient: object, per_message: bool = False) -> None:
            if _is_piece(recipient):
                recipients.has_sent_piece = True
            elif not per_message:
                recipients.note_accepted(recipient)

        plugin.is_delivered = is_delivered
        plugin.mark_delivered = mark_delivered

    def keep(self, plugin: Any) -> Any:
        """Return a plugin that has sent a message, if it is to send the next one too; or ``None``."""
        return None

    def send(self, plugin: Any, message: Message, parameters: _Parameters) -> bool:
        """Hand a message to Apprise, and return whether all recipients have accepted it."""
        if message.kind in self.priorities and "priority" not in parameters:
            plugin.priority = self.priorities[message.kind]
        # The text has no markup, so it is valid Markdown. A conversion would put backslashes into its link.
        body_format = "markdown" if plugin.resolve_format("text") == "markdown" else "text"
        if "overflow" not in parameters:
            message = _fitted(message, plugin)
            # This shortens a long title, and a text that has grown by its conversion to HTML.
            plugin.overflow_mode = apprise.OverflowMode.TRUNCATE
        return bool(
            plugin.notify(body=message.body, title=message.title, notify_type=message.kind, body_format=body_format)
        )


class Pager(Adapter):
    """A service that keeps an alert open until a request with the same key closes it."""

    takes_notes = False
    """It can add to an alert without opening it."""

    def __init__(self, key_attribute: str, *others: str, destination: Sequence[str]) -> None:
        """Take the names of the plugin's attributes: the one that has the key, and others that are used.

        :param destination: those that decide who is paged.
        """
        self._key_attribute = key_attribute
        self._destination = destination
        self.attributes += ("action", key_attribute, *others, *destination)

    def destination(self, plugin: Any) -> str:
        """Return a secret text that is the same for all URLs that page the same people with the same keys."""
        values = [getattr(plugin, name) for name in self._destination]
        return repr([type(plugin).__name__, *values, self.fixed_key(plugin)])

    def closes_alerts(self, parameters: _Parameters) -> bool:
        """Return false if the URL says what each message does. The end is then a message like the others."""
        return parameters.get("action", "map").lower() == "map"

    def fixed_key(self, plugin: Any) -> str | None:
        """Return the key that the URL of a new plugin sets for all alerts; or ``None``."""
        return getattr(plugin, self._key_attribute) or None

    def send(self, plugin: Any, message: Message, parameters: _Parameters) -> bool:
        setattr(plugin, self._key_attribute, self.fixed_key(plugin) or message.alert)
        if self.closes_alerts(parameters):
            # The type of the message then decides whether it opens or closes the alert.
            plugin.action = "map"
            if message.closes_alert:
                # A pager closes an alert at this type, also while other incidents are open.
                message = message._replace(kind="success")
        return super().send(plugin, message, parameters)


class _PagerWithPriority(Pager):
    """A pager whose plugin does not pass on the type of a message, but can give an alert a priority."""

    def __init__(
        self, key_attribute: str, priority_attribute: str, *, destination: Sequence[str], levels: Sequence[str]
    ) -> None:
        """:param levels: the priorities of a failure, a warning and an info."""
        super().__init__(key_attribute, priority_attribute, destination=destination)
        self._priority_attribute = priority_attribute
        self._alert_priorities = dict(zip(("failure", "warning", "info"), levels, strict=True))

    def send(self, plugin: Any, message: Message, parameters: _Parameters) -> bool:
        # A warning would open a shared alert quietly, and an outage would then only update it.
        is_left_to_url = self.fixed_key(plugin) or getattr(plugin, self._priority_attribute)
        if not is_left_to_url and not message.is_update and not message.closes_alert:
            setattr(plugin, self._priority_attribute, self._alert_priorities.get(message.kind))
        return super().send(plugin, message, parameters)


class _Signl4(Pager):
    def mistake(self, plugin: Any, url: str, parameters: _Parameters) -> str | None:
        if plugin.status:
            return "has status=, with which the daemon cannot both open and close an alert; remove it"
        return None


class _Splunk(Pager):
    takes_notes = True

    def fixed_key(self, plugin: Any) -> str | None:
        # The plugin makes up a key if the URL has none.
        is_made_up = plugin.entity_id == f"{plugin.app_id}/{plugin.routing_key}"
        return None if is_made_up else super().fixed_key(plugin)


class _Opsgenie(Pager):
    """Opsgenie's API. The plugin can change only the alerts that the same object has opened, so not after a restart."""

    takes_notes = True
    priorities = frozendict(failure=1, warning=3, info=5, success=5)

    def __init__(self, urls_name: str, *, changes_priority: bool) -> None:
        """
        :param urls_name: of the dictionary in the plugin's module that has the URL of the alerts in each region.
        :param changes_priority: the service has a call for the priority of an open alert.
        """
        self._changes_priority = changes_priority
        sending = ("mapping", "priority", "batch_size", "default_batch_size")
        super().__init__("alias", "redirects", *sending, destination=("region_name", "apikey", "targets"))
        self._urls_name = urls_name

    def check(self, plugin: Any) -> None:
        super().check(plugin)
        require_names("apprise", sys.modules[plugin.__module__], [self._urls_name])

    def send(self, plugin: Any, message: Message, parameters: _Parameters) -> bool:
        fixed_alias = self.fixed_key(plugin)
        if self.closes_alerts(parameters) and (message.closes_alert or message.is_update):
            action = "close" if message.closes_alert else "notes"
            note = {"source": plugin.app_desc, "note": f"{message.title}\n{message.body}"}
            return self._change_alert(plugin, "POST", fixed_alias or message.alert, action, note)
        # A second request with the same alias only counts up, so one request has to name all responders.
        plugin.batch_size = plugin.default_batch_size
        if ":info" not in parameters:
            # By default this type adds a note to an alert, and sends nothing if the plugin has opened none.
            plugin.mapping[apprise.NotifyType.INFO] = "new"
        is_sent = super().send(plugin, message, parameters)
        needs_highest = message.kind == "failure" and "priority" not in parameters
        if is_sent and fixed_alias and needs_highest and self._changes_priority:
            # The shared alert may have been open already, with the priority of a warning.
            return self._change_alert(plugin, "PUT", fixed_alias, "priority", {"priority": "P1"})
        return is_sent

    def _change_alert(self, plugin: Any, method: str, alias: str, action: str, payload: dict[str, str]) -> bool:
        urls_by_region = getattr(sys.modules[type(plugin).__module__], self._urls_name)
        answer = requests.request(
            method,
            f"{urls_by_region[plugin.region_name]}/{quote(alias, safe='')}/{action}",
            params={"identifierType": "alias"},
            json=payload,
            headers={"Authorization": f"GenieKey {plugin.apikey}", "User-Agent": plugin.app_id},
            verify=plugin.verify_certificate,
            timeout=plugin.request_timeout,
            allow_redirects=plugin.redirects,
        )
        return answer.status_code in (HTTPStatus.OK, HTTPStatus.ACCEPTED)


class _Matrix(Adapter):
    attributes = (*Adapter.attributes, "request_rate_per_sec")

    def keep(self, plugin: Any) -> Any:
        # Matrix servers allow only few logins. With a password, the plugin uses new transaction ids.
        if not (plugin.user and plugin.password):
            return None
        # Its throttle would compare the next message with the time of this one.
        plugin.request_rate_per_sec = 0
        return plugin


class _Telegram(Adapter):
    attributes = (*Adapter.attributes, "targets")

    def mistake(self, plugin: Any, url: str, parameters: _Parameters) -> str | None:
        if plugin.targets:
            return None
        return (
            "has no valid chat, so its messages fail, or go to the first user who has written to the bot in the last"
            " day; write tgram://TOKEN/CHAT_ID"
        )


class _Email(Adapter):
    attributes = (*Adapter.attributes, "targets", "cc", "bcc", "from_addr", "port", "secure_mode")

    def track(self, plugin: Any, recipients: RecipientTracker) -> None:
        """Only list the addresses, because ``observe_attempt`` tracks those of a mail."""
        recipients.expect([*(address for _, address in plugin.targets), *plugin.cc, *plugin.bcc])

    def timeout_advice(self, plugin: Any) -> str | None:
        # Such a server waits for the handshake, while the plugin waits for its greeting.
        may_expect_tls = plugin.port == _MAIL_TLS_PORT or (plugin.secure and plugin.port not in _MAIL_STARTTLS_PORTS)
        if may_expect_tls and plugin.secure_mode != "ssl":
            return f"if its port expects TLS from the start, as {_MAIL_TLS_PORT} does, add mode=ssl to the URL"
        return None

    def mistake(self, plugin: Any, url: str, parameters: _Parameters) -> str | None:
        if not plugin.targets:
            return "has no valid recipient, so it gets no message; write to=ADDRESS"
        return None

    def probable_mistake(self, plugin: Any, parameters: _Parameters) -> str | None:
        # Apprise keeps each address with a name, which is False if there is none.
        _, sender = plugin.from_addr
        if "to" not in parameters and plugin.targets == [(False, sender)]:
            return "has no recipient, so its mail goes to the sender's address; add to=ADDRESS"
        return None


class _Ntfy(Adapter):
    attributes = (*Adapter.attributes, "topics", "mode", "priority")
    # Only these two make a phone vibrate for long and show a pop-up.
    priorities = frozendict(failure="max", warning="high")

    def mistake(self, plugin: Any, url: str, parameters: _Parameters) -> str | None:
        if not plugin.topics:
            return "has no valid topic, so it gets no message; write ntfys://HOST/TOPIC"
        is_public_by_default = plugin.mode == "cloud" and "mode" not in parameters and "ntfy.sh" not in url.lower()
        if is_public_by_default:
            return (
                "posts to a topic of the public server ntfy.sh, which anybody can read who guesses it;"
                " write ntfys://HOST/TOPIC for your own server, or add mode=cloud"
            )
        return None


class _Webhook(Adapter):
    """A generic webhook. Apprise reads its own options from the query, and would drop all other parameters."""

    attributes = (*Adapter.attributes, "template_args", "template_kwargs", "fullpath")

    def prepare(self, plugin: Any, url: str) -> None:
        address, _, query = url.partition("?")
        # Apprise adds a slash at the end of the URL to the path, even if it is the end of a token.
        if not address.endswith("/"):
            plugin.fullpath = plugin.fullpath.removesuffix("/")
        parameters = []
        for parameter in query.split("&"):
            # Apprise also ends a parameter at a semicolon. For a webhook, that can be a part of the value.
            pieces = [piece for piece in parameter.split(";") if not self._uses_parameter(plugin, piece)]
            if any(pieces):
                parameters.append(";".join(pieces))
        if parameters:
            # ``plugin.params`` would change their encoding, and keep only one of those with the same name.
            plugin.fullpath += "?" + "&".join(parameters).replace("#", "%23")

    def _uses_parameter(self, plugin: Any, parameter: str) -> bool:
        """Return whether Apprise reads ``NAME=VALUE`` as an option, or adds it to the query, headers or body."""
        name = unquote(parameter.partition("=")[0])
        options = (*plugin.template_args, *_LOGIN_AND_PORT_PARAMETERS)
        prefixes = [group["prefix"] for group in plugin.template_kwargs.values()]
        # Apprise takes a leading space for the prefix ``+``.
        has_prefix = name.startswith((*prefixes, " "))
        return has_prefix or name.strip().lower() in options


class _JsonWebhook(_Webhook):
    attributes = (*_Webhook.attributes, "payload_extras")

    def send(self, plugin: Any, message: Message, parameters: _Parameters) -> bool:
        # As for the fields of Apprise, ``?:vizd=NAME`` renames it, and ``?:vizd=`` removes it.
        name = plugin.payload_extras.pop(_ROUTING_FIELD, _ROUTING_FIELD)
        if name and message.routing is not None:
            plugin.payload_extras[name] = message.routing
        return super().send(plugin, message, parameters)


ADAPTERS: dict[str, Adapter] = {
    "pagerduty": Pager("dedup", destination=("region_name", "integration_key")),
    "opsgenie": _Opsgenie("OPSGENIE_API_LOOKUP", changes_priority=True),
    "jira": _Opsgenie("JIRA_API_LOOKUP", changes_priority=False),
    "splunk": _Splunk("entity_id", destination=("apikey", "routing_key")),
    "ilert": _PagerWithPriority("dedup", "priority", destination=("key", "routing_key"), levels=("high", "low", "low")),
    "incidentio": Pager("dedup", destination=("source", "token")),
    "squadcast": _PagerWithPriority("dedup", "priority", destination=("region_name", "key"), levels=("P1", "P3", "P5")),
    "firehydrant": Pager("dedup", destination=("token",)),
    "opsimate": Pager("dedup", destination=("url_identifier",)),
    "goalert": Pager("dedup", destination=("url_identifier", "targets")),
    "signl4": _Signl4("external_id", "status", destination=("secret",)),
    "pagertree": _PagerWithPriority(
        "thirdparty", "urgency", destination=("integration",), levels=("critical", "low", "low")
    ),
    "matrix": _Matrix(),
    "tgram": _Telegram(),
    "mailto": _Email(),
    "ntfy": _Ntfy(),
    "json": _JsonWebhook(),
    "form": _Webhook(),
    "xml": _Webhook(),
}
"""By one of the URL schemes of the plugin. Unlike the name of its class, these are public."""


def adapter_of(plugin: Any) -> Adapter:
    """Return the adapter for a plugin. Raise ``ValueError`` if the plugin has lost a name that it uses."""
    schemes = apprise.URLBase.schemas(plugin)
    adapter = next((ADAPTERS[scheme] for scheme in schemes if scheme in ADAPTERS), Adapter())
    adapter.check(plugin)
    return adapter


@cache
def limit_pauses() -> None:
    """Let no plugin sleep for more than ``MAX_RETRY_AFTER_S``. Some sleep for as long as their server asks.

    Call it after ``adapter_of`` has checked the name of the method. Further calls do nothing.
    """
    throttle = apprise.URLBase.throttle

    def limited_throttle(self: Any, last_io: Any = None, wait: float | None = None) -> None:
        limited_s = None if wait is None else min(wait, MAX_RETRY_AFTER_S)
        throttle(self, last_io=last_io, wait=limited_s)

    # The class is changed, because a wrapper in a plugin would make a reference cycle. Some plugins log out when they
    # are freed, and the garbage collector could do that in the thread of the reactor.
    apprise.URLBase.throttle = limited_throttle  # type: ignore[method-assign]


def load_plugin(url: str) -> Any:
    """Return a new plugin for a URL; ``None`` if it is not one that Apprise accepts."""
    if not url.isprintable() or re.search(r"\s", url):
        return None
    asset = apprise.AppriseAsset(app_id="norikv-vizd", app_desc="norikv-vizd", image_url_mask="", image_url_logo="")
    try:
        return apprise.Apprise.instantiate(_with_mail_server(url), asset)
    except Exception:
        # A plugin can raise anything for a malformed URL, and the text may contain the secret.
        return None


def drops_recipient(url: str) -> bool:
    """Return whether Apprise leaves out a recipient of a URL as invalid. Some plugins only log this."""
    logger = logging.getLogger("apprise")
    log = BufferingHandler(capacity=sys.maxsize)
    # Other threads send messages, or read another file.
    thread = threading.get_ident()
    log.addFilter(lambda record: record.thread == thread)
    logger.addHandler(log)
    try:
        plugin = load_plugin(url)
    finally:
        logger.removeHandler(log)
    is_logged = any(_DROPPED_RECIPIENT.match(record.getMessage()) for record in log.buffer)
    return is_logged or bool(getattr(plugin, "invalid_targets", None)) or _skips_address(url, _address_lists(plugin))


def _address_lists(plugin: Any) -> tuple[str, ...]:
    """Return the parameters in which a plugin takes only mail addresses."""
    if "cc" not in plugin.template_args:
        return ()
    takes_phone_numbers = "target_sms" in plugin.template_tokens
    return ("cc", "bcc") if takes_phone_numbers else ("to", "cc", "bcc")


def _skips_address(url: str, names: Sequence[str]) -> bool:
    """Return whether a list of mail addresses has other text beside a valid one. Apprise does not even log that."""
    if not names:
        return False
    query = apprise.URLBase.parse_url(url, verify_host=False)["qsd"]
    for name in names:
        rest = query.get(name, "")
        # Apprise would send the mail for o'neil@ to neil@.
        if re.search(r"\w'[\w.+-]*@", rest):
            return True
        for address in parse_emails(rest):
            rest = rest.replace(address, "", 1)
        if re.search(r"\w", rest):
            return True
    return False


def _is_piece(recipient: object) -> bool:
    """Return whether this is the placeholder with which Apprise marks a piece of a message as sent to everyone."""
    return type(recipient) is object


def _with_mail_server(url: str) -> str:
    """Return a mail URL with its host also in ``smtp=``, if that host has an underscore; any other URL unchanged.

    Apprise drops such a host, because it is no mail domain. But Docker Compose can give a relay such a name.
    """
    if not url.lower().startswith(("mailto://", "mailtos://")):
        return url
    # This gives nothing for the host ``_``, with which a URL says that it has none.
    parts = apprise.URLBase.parse_url(url)
    if not parts or "_" not in parts["host"] or parts["qsd"].get("smtp"):
        return url
    separator = "&" if "?" in url else "?"
    return f"{url}{separator}smtp={parts['host']}"


def _fitted(message: Message, plugin: Any) -> Message:
    """Return a message that is shortened to the limit of the service."""
    room: int = plugin.body_maxlen
    counts_title = plugin.title_maxlen <= 0 or plugin.overflow_amalgamate_title
    if counts_title:
        room -= max(_TITLE_MARKUP_CHARACTERS, plugin.overflow_buffer)
    return shortened(message, room, counts_title=counts_title)

"""The services that keep an alert open until it is closed, and how Apprise opens and closes one in each."""

import hashlib
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

import requests

from vizd.notify.notice import Message

__all__ = ["PAGERS", "Pager"]


def _hash_of(title: str) -> str:
    return hashlib.sha256(title.encode()).hexdigest()


@dataclass(frozen=True, slots=True)
class Pager:
    """How the plugin of one service identifies an alert.

    :ivar key_attribute: the attribute of the plugin that has the key.
    :ivar key_v1: returns the key that an alert got when only PagerDuty was given one, from the title of its message,
        the name of the cluster and the plugin. It returns ``None`` if the alert can't be found again.
    :ivar alerts_table: for Opsgenie's API, the table of its addresses in the module of the plugin.
    """

    key_attribute: str = "dedup"
    key_v1: Callable[[str, str, Any], str | None] = lambda title, cluster, plugin: None
    alerts_table: str | None = None

    def fixed_key(self, plugin: Any) -> str | None:
        """Return the key that a URL sets for all alerts; or ``None``."""
        key = getattr(plugin, self.key_attribute)
        # Splunk's plugin makes up a key if the URL has none.
        is_default = self.key_attribute == "entity_id" and key == f"{plugin.app_id}/{plugin.routing_key}"
        return None if is_default else key or None

    def prepare(self, plugin: Any, message: Message) -> None:
        """Let a new plugin send a message with the key of its alert."""
        setattr(plugin, self.key_attribute, self.fixed_key(plugin) or message.alert)
        if self.alerts_table is not None:
            # A second request with the same alias only counts up, so one request has to name all responders.
            plugin.batch_size = plugin.default_batch_size

    def send_by_alias(self, plugin: Any, message: Message) -> bool:
        """Close an alert of Opsgenie's API, or add a note to it. Return whether the request was accepted.

        The plugin can do this only for alerts that the same object has opened, so not after a restart.
        """
        module = sys.modules[type(plugin).__module__]
        alerts_url = getattr(module, self.alerts_table or "")[plugin.region_name]
        url = f"{alerts_url}/{quote(plugin.alias, safe='')}/{'close' if message.closes_alert else 'notes'}"
        payload = {"source": plugin.app_desc, "note": f"{message.title}\n{message.body}"}
        is_accepted, _ = plugin._fetch(requests.post, url, payload, {"identifierType": "alias"})
        return bool(is_accepted)


_BY_TITLE = Pager(key_v1=lambda title, cluster, plugin: _hash_of(title))

PAGERS = {
    "NotifyPagerDuty": Pager(key_v1=lambda title, cluster, plugin: f"norikv-vizd {cluster}".strip()),
    "NotifyOpsgenie": Pager("alias", alerts_table="OPSGENIE_API_LOOKUP"),
    "NotifyJira": Pager("alias", alerts_table="JIRA_API_LOOKUP"),
    "NotifySplunk": Pager("entity_id", key_v1=lambda title, cluster, plugin: str(plugin.entity_id)),
    "NotifyILert": _BY_TITLE,
    "NotifyIncidentIO": _BY_TITLE,
    "NotifySquadcast": _BY_TITLE,
    "NotifyFireHydrant": _BY_TITLE,
    "NotifyOpsiMate": Pager(key_v1=lambda title, cluster, plugin: f"apprise-{_hash_of(title.lower())[:16]}"),
    "NotifyGoAlert": Pager(),
    "NotifySIGNL4": Pager("external_id"),
    "NotifyPagerTree": Pager("thirdparty"),
}
"""By the class of the plugin."""

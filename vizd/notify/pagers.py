"""The services that keep an alert open until it is closed, and how Apprise opens and closes one in each.

A pager identifies an alert by a key. Apprise has no common way to set it, so this module knows the attribute of each
plugin. A plugin is the object of Apprise that sends to one URL.
"""

import sys
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

import requests

from vizd.notify.message import Message

__all__ = ["PAGERS", "Pager"]


@dataclass(frozen=True, slots=True)
class Pager:
    """How the plugin of one service identifies an alert.

    :ivar key_attribute: the attribute of the plugin that has the key.
    :ivar alerts_table: only for a service with Opsgenie's API. The module of its plugin has a dictionary with the URL
        of the alerts in each region; this is its name.
    """

    key_attribute: str
    alerts_table: str = ""

    @property
    def has_opsgenie_api(self) -> bool:
        """Whether an alert that is open has to be changed with ``send_by_alias``."""
        return bool(self.alerts_table)

    def fixed_key(self, plugin: Any) -> str | None:
        """Return the key that a URL sets for all alerts; or ``None``."""
        key: str | None = getattr(plugin, self.key_attribute)
        # Splunk's plugin makes up a key if the URL has none.
        is_made_up = self.key_attribute == "entity_id" and key == f"{plugin.app_id}/{plugin.routing_key}"
        if not key or is_made_up:
            return None
        return key

    def prepare(self, plugin: Any, message: Message) -> None:
        """Set the key of the alert in a new plugin: that of its URL if there is one, and else that of the message."""
        setattr(plugin, self.key_attribute, self.fixed_key(plugin) or message.alert)
        if self.has_opsgenie_api:
            # A second request with the same alias only counts up, so one request has to name all responders.
            plugin.batch_size = plugin.default_batch_size

    def send_by_alias(self, plugin: Any, message: Message) -> bool:
        """Close an alert of Opsgenie's API, or add a note to it. Return whether the request was accepted.

        The plugin can do this only for alerts that the same object has opened, so not after a restart.

        :raises requests.RequestException: there was no answer.
        """
        plugin_module = sys.modules[type(plugin).__module__]
        urls_by_region = getattr(plugin_module, self.alerts_table)
        alias = quote(plugin.alias, safe="")
        action = "close" if message.closes_alert else "notes"
        url = f"{urls_by_region[plugin.region_name]}/{alias}/{action}"
        payload = {"source": plugin.app_desc, "note": f"{message.title}\n{message.body}"}
        answer = requests.post(
            url,
            params={"identifierType": "alias"},
            json=payload,
            headers={"Authorization": f"GenieKey {plugin.apikey}", "User-Agent": plugin.app_id},
            verify=plugin.verify_certificate,
            timeout=plugin.request_timeout,
            allow_redirects=plugin.redirects,
        )
        return answer.status_code in (HTTPStatus.OK, HTTPStatus.ACCEPTED)


PAGERS = {
    "NotifyPagerDuty": Pager("dedup"),
    "NotifyOpsgenie": Pager("alias", alerts_table="OPSGENIE_API_LOOKUP"),
    "NotifyJira": Pager("alias", alerts_table="JIRA_API_LOOKUP"),
    "NotifySplunk": Pager("entity_id"),
    "NotifyILert": Pager("dedup"),
    "NotifyIncidentIO": Pager("dedup"),
    "NotifySquadcast": Pager("dedup"),
    "NotifyFireHydrant": Pager("dedup"),
    "NotifyOpsiMate": Pager("dedup"),
    "NotifyGoAlert": Pager("dedup"),
    "NotifySIGNL4": Pager("external_id"),
    "NotifyPagerTree": Pager("thirdparty"),
}
"""By the name of the class of the plugin."""

"""What Apprise sends to the services that the manual names. No request leaves the process."""

import gc
import json
import time
from io import BytesIO
from itertools import product
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

import apprise
import requests
from requests.adapters import HTTPAdapter
from twisted.trial.unittest import SynchronousTestCase

from vizd.diagnosis.notify.audience import Audience
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.plugins import ADAPTERS, Pager
from vizd.diagnosis.notify.receivers import Receiver
from vizd.diagnosis.notify.receivers_file import read_receivers

UUID = "ab12cd34-ab12-4c5d-8e9f-0123456789ab"
LINK = "https://viz.example.com/?incident=node-dead.node-2.113"
OPENING = Message("CRITICAL: db-2 died.", "Start db-2.", "failure", "key-1", link=LINK)
CLOSING = Message("ENDED: db-2 died.", "1 other incident is still open.", "info", "key-1", closes_alert=True)
BY_KEY = {
    "pagerduty://key@api": ("dedup_key", "event_action", "resolve"),
    "splunk://route@abc123": ("entity_id", "message_type", "RECOVERY"),
    "ilert://il1api0123456789abcdef": ("alertKey", "eventType", "RESOLVE"),
    "incidentio://01ABCDEFGHJKMNPQRSTVWXYZ00/token0123456789": ("deduplication_key", "status", "resolved"),
    f"squadcast://{'a' * 40}": ("event_id", "status", "resolve"),
    f"firehydrant://{'a' * 32}": ("idempotency_key", "status", "CLOSED"),
    f"goalert://h.invalid/{UUID}": ("dedup", "action", "close"),
    "opsimate://key@h.invalid": ("id", "status", "resolved"),
    "signl4://secret12": ("X-S4-ExternalID", "X-S4-Status", "resolved"),
    "pagertree://int_abcdefgh": ("id", "event_type", "resolve"),
}
"""By URL: the field with the key, and the field and the value that close an alert."""
BY_ALIAS = (f"opsgenie://{UUID}", f"jira://{UUID}")
TEAMS_HOST = "default0a1b.2c.environment.api.powerplatform.invalid"
"""Apprise accepts an ``https://`` URL for Teams only if its host is named like those of Microsoft."""
TEAMS_PATH = "/powerautomate/automations/direct/cu/08/workflows/0a1b2c3d/triggers/manual/paths/invoke"
TEAMS_QUERY = "api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig=k7-A_b"
WEBHOOK_SCHEMES = ("json", "jsons", "form", "forms", "xml", "xmls")
PRIORITIES = {
    "ilert://il1api0123456789abcdef": ("priority", ["HIGH", "LOW", "LOW"]),
    f"squadcast://{'a' * 40}": ("priority", ["P1", "P3", "P5"]),
    "pagertree://int_abcdefgh": ("urgency", ["critical", "low", "low"]),
}
"""By URL: the field and the option for the priority, and its value for a failure, a warning and an info."""


class ServiceCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.requests: list[Any] = []
        answer = {"requestId": "r", "room_id": "!r:h", "user_id": "@u:h", "access_token": "t", "home_server": "h"}
        self.pauses_s: list[int] = []
        """Each is the ``Retry-After`` with which one request is refused."""

        def send(_: HTTPAdapter, request: Any, **__: Any) -> requests.Response:
            self.requests.append(request)
            response = requests.Response()
            response.status_code = 200
            if self.pauses_s:
                response.status_code = 429
                response.headers["Retry-After"] = str(self.pauses_s.pop())
            body = b"ok" if "slack" in request.url else json.dumps(answer).encode()
            response.raw = BytesIO(body)
            return response

        self.patch(HTTPAdapter, "send", send)

    def receiver(self, url: str) -> Receiver:
        path = Path(self.mktemp())
        path.write_text(url)
        [receiver] = read_receivers(path, "prod-eu")
        return receiver

    def post(self, url: str, message: Message) -> Any:
        """Send with a new receiver, as after a restart. Return the JSON of its only request."""
        self.requests.clear()
        self.assertIsNone(self.receiver(url).send(message))
        [request] = self.requests
        return json.loads(request.body)


class PagerTests(ServiceCase):
    def test_each_pager_is_tested(self) -> None:
        self.assertEqual(sum(isinstance(each, Pager) for each in ADAPTERS.values()), len(BY_KEY) + len(BY_ALIAS))

    def test_an_alert_is_closed_with_the_key_that_has_opened_it(self) -> None:
        for url, (key, action, closes) in BY_KEY.items():
            opening = self.post(url, OPENING)
            closing = self.post(url, CLOSING)
            self.assertEqual((opening[key], closing[key], closing[action]), ("key-1", "key-1", closes), url)
            self.assertNotEqual(opening.get(action), closes, url)

    def test_opsgenie_and_jira_get_notes_and_the_end_by_the_alias(self) -> None:
        for url in BY_ALIAS:
            opening = self.post(f"{url}/@one/@two", OPENING)
            self.assertEqual((opening["alias"], len(opening["responders"])), ("key-1", 2))
            for message, path in ((OPENING._replace(is_update=True), "notes"), (CLOSING, "close")):
                self.post(url, message)
                self.assertTrue(self.requests[0].url.endswith(f"/v2/alerts/key-1/{path}?identifierType=alias"))
                self.assertEqual(self.requests[0].headers["Authorization"], f"GenieKey {UUID}")

    def test_opsgenie_and_jira_get_the_priority_of_the_severity_unless_the_url_has_one(self) -> None:
        for url in BY_ALIAS:
            posts = [self.post(url, OPENING._replace(kind=kind)) for kind in ("failure", "warning", "info")]
            self.assertEqual([post["priority"] for post in posts], ["P1", "P3", "P5"])
            self.assertEqual(self.post(f"{url}?priority=2", OPENING)["priority"], "P2")

    def test_ilert_squadcast_and_pagertree_get_the_priority_of_the_severity(self) -> None:
        for url, (field, expected) in PRIORITIES.items():
            posts = [self.post(url, OPENING._replace(kind=kind)) for kind in ("failure", "warning", "info")]
            self.assertEqual([post[field] for post in posts], expected)

    def test_their_priority_in_the_url_wins(self) -> None:
        for url, (field, (_, warning, _)) in PRIORITIES.items():
            self.assertEqual(self.post(f"{url}?{field}={warning}", OPENING)[field], warning)

    def test_neither_their_shared_alert_nor_an_update_gets_a_priority(self) -> None:
        for url, (field, _) in PRIORITIES.items():
            self.assertNotIn(field, self.post(f"{url}?dedup=mine", OPENING._replace(kind="warning")))
            self.assertNotIn(field, self.post(url, OPENING._replace(kind="info", is_update=True)))

    def test_a_status_that_the_service_does_not_read_keeps_no_alert_open(self) -> None:
        url = f"goalert://h.invalid/{UUID}?status=new"
        self.assertTrue(self.receiver(url).is_pager)
        self.assertEqual(self.post(url, CLOSING)["action"], "close")

    def test_a_critical_incident_raises_the_priority_of_a_shared_alert_in_opsgenie_only(self) -> None:
        self.assertEqual(self.post(f"jira://{UUID}?alias=mine", OPENING)["alias"], "mine")
        self.assertEqual([request.method for request in self.requests], ["POST"])
        self.requests.clear()
        self.assertIsNone(self.receiver(f"opsgenie://{UUID}?alias=mine").send(OPENING))
        opening, raising = self.requests
        self.assertEqual(json.loads(opening.body)["alias"], "mine")
        self.assertEqual((raising.method, json.loads(raising.body)), ("PUT", {"priority": "P1"}))
        self.assertTrue(raising.url.endswith("/v2/alerts/mine/priority?identifierType=alias"))
        self.assertEqual(self.post(f"opsgenie://{UUID}?alias=mine&priority=2", OPENING)["priority"], "P2")

    def test_an_incident_of_the_lowest_severity_opens_an_alert_in_each_pager(self) -> None:
        for url, (_, action, closes) in BY_KEY.items():
            self.assertNotEqual(self.post(url, OPENING._replace(kind="info")).get(action), closes, url)

    def test_a_key_in_the_url_counts(self) -> None:
        for url in ("pagerduty://a@b?dedup=mine", "splunk://route@abc123/mine", f"{BY_ALIAS[0]}?alias=mine"):
            self.assertEqual(self.receiver(url).fixed_alert, "mine")
            self.assertIn("mine", self.post(url, OPENING._replace(kind="warning")).values())
        self.assertEqual({self.receiver(url).fixed_alert for url in (*BY_KEY, *BY_ALIAS)}, {None})

    def test_options_change_no_identity_but_a_fixed_key_does(self) -> None:
        urls = [*BY_KEY, *BY_ALIAS]
        identities = [self.receiver(url).identity for url in urls]
        self.assertEqual([self.receiver(f"{url}?rto=20&image=no&tags=db").identity for url in urls], identities)
        fixed = [self.receiver(f"{url}?dedup=a&alias=a&entity_id=a").identity for url in urls]
        self.assertEqual(len({*identities, *fixed}), 2 * len(urls))

    def test_another_host_key_or_recipient_is_another_identity(self) -> None:
        other = UUID.replace("a", "b")
        urls = (
            *("pagerduty://a@b", "pagerduty://c@b", "pagerduty://a@b?region=eu"),
            *(f"opsgenie://{UUID}", f"opsgenie://{other}", f"opsgenie://{UUID}/@anna"),
            *(f"goalert://h.invalid/{UUID}", f"goalert://i.invalid/{UUID}", f"goalert://h.invalid/{UUID}/{other}"),
            *("splunk://a@abc123", "splunk://b@abc123"),
        )
        self.assertEqual(len({self.receiver(url).identity for url in urls}), len(urls))

    def test_a_message_can_be_for_some_keys_of_a_pager(self) -> None:
        keys = [UUID, UUID.replace("a", "b")]
        receiver = self.receiver(f"goalert://h.invalid/{'/'.join(keys)}")
        self.patch(time, "sleep", lambda seconds: None)
        self.pauses_s.append(0)
        accepted = receiver.attempt(OPENING).accepted
        for key, is_rest in zip(keys, (True, False), strict=True):
            self.requests.clear()
            self.assertIsNone(receiver.send(OPENING._replace(audience=Audience(accepted, is_rest))))
            self.assertEqual([each.headers["Authorization"] for each in self.requests], [f"Bearer {key}"])

    def test_an_action_in_the_url_counts(self) -> None:
        url = "pagerduty://a@b?action=trigger"
        self.assertFalse(self.receiver(url).is_pager)
        post = self.post(url, CLOSING._replace(kind="success"))
        self.assertEqual((post["event_action"], post["dedup_key"]), ("trigger", "key-1"))

    def test_the_keys_of_the_first_format_are_those_that_apprise_makes(self) -> None:
        pagerduty, *others = BY_KEY
        self.assertEqual(self.receiver(pagerduty).alert_key_v1(OPENING.title), "norikv-vizd prod-eu")
        for url in others:
            if url.startswith(("goalert", "signl4", "pagertree")):
                self.assertIsNone(self.receiver(url).alert_key_v1(OPENING.title))
                continue
            self.requests.clear()
            plugin = apprise.Apprise.instantiate(url, apprise.AppriseAsset(app_id="norikv-vizd"))
            assert plugin is not None
            plugin.notify(body=OPENING.body, title=OPENING.title, notify_type="failure", body_format="text")
            key = json.loads(self.requests[0].body)[BY_KEY[url][0]]
            self.assertEqual(self.receiver(url).alert_key_v1(OPENING.title), key, url)


class WebhookTests(ServiceCase):
    def requested_path(self, url: str) -> str:
        receiver = self.receiver(url)
        self.assertEqual((receiver.warning, receiver.send(OPENING)), (None, None))
        return str(self.requests[-1].path_url)

    def test_a_parameter_that_apprise_does_not_know_is_sent_as_written(self) -> None:
        queries = ("sig=k7", "k7", "k7=", "apiKey=A%26b+c%2B", "b=1&a=2&b=3", "a=b;c", "host=k7", "path=k7")
        for scheme, query in product(WEBHOOK_SCHEMES, queries):
            self.assertEqual(self.requested_path(f"{scheme}://h.invalid/hook?{query}"), f"/hook?{query}")

    def test_such_a_parameter_is_sent_beside_those_of_apprise(self) -> None:
        for scheme, (rest, expected) in product(
            WEBHOOK_SCHEMES,
            (
                ("/hook?rto=9&sig=k7", "/hook?sig=k7"),
                ("/hook?rto=9;sig=k7", "/hook?sig=k7"),
                ("/hook?-v=2&sig=k#7", "/hook?sig=k%237&v=2"),
                ("?sig=k7", "/?sig=k7"),
            ),
        ):
            self.assertEqual(self.requested_path(f"{scheme}://h.invalid{rest}"), expected)

    def test_the_options_of_apprise_are_not_sent(self) -> None:
        queries = (
            "",
            "?method=put&verify=no&redirect=yes&rto=9&cto=9&format=html&overflow=split",
            "?emojis=no&store=no&tz=UTC&retry=1&wait=1&optional=no",
            "?user=u&password=p&pass=p&port=81",
            "?Method=put&RTO=9&User=u&PASS=p",
            "?+b=2&:c=3",
            "?%2Bb=2&%3Ac=3&%20d=4",
            "?&rto=9;cto=9&",
        )
        for scheme, query in product(WEBHOOK_SCHEMES, queries):
            self.assertEqual(self.requested_path(f"{scheme}://h.invalid/hook{query}"), "/hook", (scheme, query))

    def test_a_slash_at_the_end_of_the_query_is_not_added_to_the_path(self) -> None:
        for scheme, path in product(WEBHOOK_SCHEMES, ("/hook?token=k7/", "/hook/?token=k7/", "/?token=k7/")):
            self.assertEqual(self.requested_path(f"{scheme}://h.invalid{path}"), path)

    def test_an_option_counts_only_for_the_plugin_that_has_it(self) -> None:
        self.assertEqual(self.requested_path("form://h.invalid/hook?attach-as=file"), "/hook")
        self.assertEqual(self.requested_path("json://h.invalid/hook?attach-as=file"), "/hook?attach-as=file")

    def test_json_gets_the_facts_in_a_field_that_the_url_can_rename_or_remove(self) -> None:
        facts = {"id": "x", "nodes": [2]}
        for query, expected in (
            (":team=db", {"team": "db", "vizd": facts}),
            (":vizd=incident", {"incident": facts}),
            (":vizd=", {}),
        ):
            post = self.post(f"json://h.invalid/?{query}", OPENING._replace(routing=facts))
            of_apprise = {"version": "1.0", "title": OPENING.title, "message": OPENING.body, "type": "failure"}
            self.assertEqual(post, {**of_apprise, "attachments": [], **expected})

    def test_a_token_is_sent_in_the_query_or_in_a_header_as_the_manual_says(self) -> None:
        for scheme in WEBHOOK_SCHEMES:
            receiver = self.receiver(f"{scheme}://h.invalid/hook?-token=k7&+Authorization=Bearer%20k8")
            self.assertIsNone(receiver.send(OPENING))
            self.assertEqual(self.requests[-1].path_url, "/hook?token=k7")
            self.assertEqual(self.requests[-1].headers["Authorization"], "Bearer k8")


class ChatTests(ServiceCase):
    def test_slack_gets_text_that_it_does_not_format(self) -> None:
        post = self.post("slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ", Message("Title", "Body", "failure"))
        self.assertEqual((post["mrkdwn"], post["attachments"][0]["text"]), (False, "Body"))

    def test_a_separator_at_the_end_of_a_line_is_not_sent_to_it(self) -> None:
        for rest in (",", ";"):
            receiver = self.receiver(f"json://h.invalid/hook{rest}")
            self.assertRegex(receiver.warning, "^line 1 .* is ignored")
            self.assertIsNone(receiver.send(OPENING))
            self.assertEqual(self.requests[-1].url, "http://h.invalid/hook")

    def test_a_message_is_shortened_to_the_limit_of_its_service(self) -> None:
        url = f"twilio://AC{'a' * 32}:{'b' * 32}@15550100001/15550100002"
        for query, link, end in ("", LINK, f"…\n\n{LINK}"), ("", LINK * 2, "…"), ("?overflow=upstream", LINK, LINK):
            self.receiver(url + query).send(OPENING._replace(text="word " * 150, link=link))
            [text] = parse_qs(self.requests[-1].body)["Body"]
            self.assertTrue(text.startswith(OPENING.title) and text.endswith(end), text)
            self.assertEqual(len(text) <= 160, not query)

    def test_the_id_survives_in_a_short_message_even_after_a_long_title(self) -> None:
        receiver = self.receiver(f"twilio://AC{'a' * 32}:{'b' * 32}@15550100001/15550100002")
        id_line = "\n\nIncident: node-dead.node-2.113"
        for title, link, end in (
            ("Title", "", id_line),
            ("Title", LINK, LINK),
            ("Title " * 12, LINK, id_line),
            ("Title " * 30, LINK, id_line),
        ):
            incident_id = id_line.split()[-1]
            receiver.send(OPENING._replace(title=title.strip(), text="word " * 150, incident_id=incident_id, link=link))
            [text] = parse_qs(self.requests[-1].body)["Body"]
            self.assertTrue(text.startswith("Title") and text.endswith(end) and len(text) <= 160, text)

    def test_teams_gets_the_request_at_the_url_that_it_shows(self) -> None:
        paths = (TEAMS_PATH, TEAMS_PATH.replace("/cu/08", ""))
        # Apprise always sends ``sp`` and ``sv``.
        queries = (TEAMS_QUERY, "api-version=1&sig=k7-A_b")
        for port, path, query in product((":443", ""), paths, queries):
            url = f"https://{TEAMS_HOST}{port}{path}?{query}"
            self.assertIsNone(self.receiver(url).warning, url)
            self.post(url, OPENING)
            [request] = self.requests
            self.assertEqual((request.method, request.url), ("POST", f"https://{TEAMS_HOST}{port}{path}?{TEAMS_QUERY}"))

    def test_teams_gets_a_link_without_backslashes(self) -> None:
        post = self.post(f"https://{TEAMS_HOST}{TEAMS_PATH}?{TEAMS_QUERY}", OPENING)
        self.assertEqual(post["attachments"][0]["content"]["body"][-1]["text"], OPENING.body)

    def test_ntfy_gets_a_priority_unless_the_url_has_one(self) -> None:
        for query, kind, priority in (
            ("", "failure", "max"),
            ("", "warning", "high"),
            ("", "success", None),
            ("?priority=low", "failure", "low"),
        ):
            self.post(f"ntfys://h.invalid/topic{query}", OPENING._replace(kind=kind))
            self.assertEqual(self.requests[0].headers.get("X-Priority"), priority)

    def test_matrix_gets_a_new_transaction_id_for_each_message_and_one_login(self) -> None:
        for credentials, logins in (("syt_token", 0), ("user:password", 1)):
            self.requests.clear()
            receiver = self.receiver(f"matrix://{credentials}@h.invalid/!r:h")
            self.assertEqual([receiver.send(OPENING) for _ in range(3)], [None] * 3)
            urls = [each.url for each in self.requests]
            self.assertEqual(len({each for each in urls if "/send/" in each}), 3)
            self.assertEqual(sum(each.endswith("/login") for each in urls), logins)
            del receiver  # Its plugin logs out now, while requests still stay in the process.

    def test_a_slow_receiver_gets_more_time_and_so_no_third_copy(self) -> None:
        timeouts_s = []

        def send(_: HTTPAdapter, request: Any, timeout: tuple[float, float], **__: Any) -> None:
            timeouts_s.append(timeout[1])
            raise requests.ReadTimeout from TimeoutError()

        self.patch(HTTPAdapter, "send", send)
        receiver = self.receiver("json://h.invalid/")
        self.assertEqual([receiver.send(OPENING) for _ in range(2)], ["it did not answer in time"] * 2)
        self.assertEqual(timeouts_s, [4, 25])

    def test_the_throttle_of_apprise_does_not_delay_the_next_message(self) -> None:
        """It subtracts local times, and so waits for an hour after the end of summer time."""
        waits_s: list[float] = []
        self.patch(time, "sleep", waits_s.append)
        receiver = self.receiver(f"goalert://h.invalid/{UUID}")
        self.assertEqual([receiver.send(OPENING), receiver.send(CLOSING)], [None, None])
        self.assertEqual(waits_s, [])

    def test_discord_gets_the_message_after_the_pause_that_it_asks_for_but_within_ten_minutes(self) -> None:
        waits_s: list[float] = []
        self.patch(time, "sleep", waits_s.append)
        receiver = self.receiver(f"discord://1234567890/{'a' * 64}")
        for asked_s in (120, 43_000):
            self.pauses_s.append(asked_s)
            self.assertIsNone(receiver.send(OPENING))
        short_s, long_s = waits_s
        # Apprise adds 10 s for a difference of the clocks.
        self.assertApproximates(short_s, 125, 5)
        self.assertEqual((long_s, len(self.requests)), (600, 4))

    def test_a_plugin_logs_out_when_it_is_dropped_and_not_in_the_garbage_collector(self) -> None:
        self.addCleanup(gc.collect)  # After a failure, the logout has to stay in the process too.
        self.addCleanup(gc.enable)
        gc.disable()
        receiver = self.receiver("matrix://user:password@h.invalid/!r:h")
        self.assertIsNone(receiver.send(OPENING))
        del receiver
        self.assertRegex(self.requests[-1].url, "/logout$")

"""Files of URLs, what Apprise posts, and ``vizctl notify-test``."""

import json
import logging
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any

import requests
from requests.adapters import HTTPAdapter
from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes import preloaded
from tests.support.processes.daemon import TIMEOUT_S, environment
from tests.support.web.webhook import SECRET, Webhook
from vizd.notify.notice import Message
from vizd.notify.receivers import read_receivers


class ReceiverTests(SynchronousTestCase):
    def file(self, *lines: str) -> Path:
        path = Path(self.mktemp()).absolute()
        path.write_text("\r\n".join(lines), "utf-8-sig")
        return path

    def webhook(self, status: int = 200) -> Webhook:
        webhook = Webhook(status)
        self.addCleanup(webhook.close)
        return webhook

    def test_an_error_names_the_line_and_no_part_of_a_url(self) -> None:
        good = f"json://127.0.0.1/{SECRET}"
        for lines, error in (
            (["# none", ""], "it has no URL"),
            ([good, "", f"nothing://{SECRET}"], "line 3 is not a URL"),
            ([f"https://127.0.0.1/{SECRET}"], "jsons://HOST/PATH"),
            ([f"slack://{SECRET}"], "line 1 is not a URL"),
            ([f"{good} {good}"], "line 1 is not a URL"),
            ([good, good], "line 2 repeats line 1"),
            ([f"{good}{each}" for each in range(21)], "more than 20"),
        ):
            text = str(self.assertRaises(ValueError, read_receivers, self.file(*lines)))
            self.assertIn(error, text)
            self.assertNotIn(SECRET, text)

    def test_no_log_line_of_a_library_gets_out_at_any_level(self) -> None:
        root, handler = logging.getLogger(), BufferingHandler(1_000)
        self.addCleanup(root.setLevel, root.level)
        self.addCleanup(root.removeHandler, handler)
        root.setLevel(1)
        root.addHandler(handler)
        closed = self.webhook()
        closed.close()
        receivers = read_receivers(self.file(self.webhook(500).url, closed.url))
        self.assertEqual(
            [each.send(Message("Title", "Body", "failure")) for each in receivers],
            ["it answered with HTTP status 500", "it refused the connection"],
        )
        self.assertEqual(handler.buffer, [])

    def test_ntfy_and_html(self) -> None:
        webhook = self.webhook()
        for receiver in read_receivers(self.file(f"ntfy://127.0.0.1:{webhook.port}/db", f"{webhook.url}&format=html")):
            self.assertIsNone(receiver.send(Message("Title", "<b>", "failure")))
        self.assertEqual([each["message"] for each in webhook.posts], ["<b>", "&lt;b&gt;"])

    def posted(self, url: str, *kinds: str) -> list[Any]:
        """Return what Apprise posts to a service with a fixed address. No request leaves the process."""
        posts = []

        def send(_: HTTPAdapter, request: Any, **__: Any) -> requests.Response:
            posts.append(json.loads(request.body))
            response = requests.Response()
            response.status_code, response._content = 200, b"ok"
            return response

        self.patch(HTTPAdapter, "send", send)
        for kind in kinds:
            [receiver] = read_receivers(self.file(url), "prod-eu")
            self.assertIsNone(receiver.send(Message("Title", "Body", kind)))
        return posts

    def test_slack_gets_text_that_it_does_not_format(self) -> None:
        [post] = self.posted("slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ", "failure")
        self.assertEqual((post["mrkdwn"], post["attachments"][0]["text"]), (False, "Body"))

    def test_notify_test_reports_each_receiver(self) -> None:
        good, bad = self.webhook(), self.webhook(403)
        path = self.file("# On call", bad.url, good.url)
        done = preloaded.run("vizctl", "notify-test", str(path), environment=environment(), timeout=TIMEOUT_S)
        self.assertEqual(
            (done.returncode, done.stdout, done.stderr),
            (1, "line 2 (JSON): failed: it answered with HTTP status 403\nline 3 (JSON): sent\n", ""),
        )
        self.assertEqual(good.titles(1), ["TEST: norikv-vizd can reach you."])

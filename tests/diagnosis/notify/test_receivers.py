"""Files of URLs, why a message fails, and ``vizctl notify-test``."""

import logging
import os
import re
import socket
import ssl
import time
from email.utils import formatdate
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any
from unittest import mock

import requests
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.mail_server import MailServer
from tests.support.processes import preloaded
from tests.support.processes.daemon import TIMEOUT_S, environment
from tests.support.web.webhook import SECRET, Webhook
from vizd.diagnosis.notify.attempt import Attempt, observe_attempt, watch_libraries
from vizd.diagnosis.notify.audience import RecipientTracker
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.plugins import load_plugin
from vizd.diagnosis.notify.receivers import Receiver
from vizd.diagnosis.notify.receivers_file import read_receivers

REDIRECTED = "it redirected the message to another page, such as a login; use the final address"
SLACK = "slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7F"


class ReceiverTests(SynchronousTestCase):
    def file(self, *lines: str) -> Path:
        path = Path(self.mktemp()).absolute()
        path.write_text("\r\n".join(lines), "utf-8-sig")
        return path

    def webhook(self, status: int = 200) -> Webhook:
        webhook = Webhook(status)
        self.addCleanup(webhook.close)
        return webhook

    def error(self, *lines: str) -> str:
        text = str(self.assertRaises(ValueError, read_receivers, self.file(*lines)))
        self.assertNotIn(SECRET, text)
        return text

    def test_an_error_names_the_line_and_no_part_of_a_url(self) -> None:
        good = f"json://127.0.0.1/{SECRET}"
        for lines, error in (
            (["# none", ""], "it has no URL"),
            ([good, "", f"nothing://{SECRET}"], "line 3 is not a URL"),
            ([f"https://127.0.0.1/{SECRET}"], "jsons://HOST/PATH"),
            ([f"slack://{SECRET}"], "line 1 is not a URL"),
            ([f"{good} {good}"], "line 1 is not a URL"),
            ([f'"{good}"'], "line 1 has a URL in quotes"),
            ([f"{good}, '{good}2' # on call"], "line 1 has a URL in quotes"),
            ([f"\u201c{good}\u201d"], "line 1 has a URL in quotes"),
            (["tgram://${KEY}"], "line 1 seems to have a variable"),
            ([good, good], "line 2 repeats line 1"),
            ([f"{good}{each}" for each in range(21)], "more than 20"),
        ):
            self.assertIn(error, self.error(*lines))

    def test_a_severity_is_no_part_of_its_urls(self) -> None:
        urls = [f"json://a/{number}?+x=warning" for number in range(6)]
        path = self.file(
            f"warning = {urls[0]}", f"INFO={urls[1]} # chat", f"\tCritical\t= {urls[2]}, {urls[3]}", urls[4],
            f"warning ={urls[5]}",
        )  # fmt: skip
        receivers = read_receivers(path)
        severities = ["warning", "info", "critical", "critical", None, "warning"]
        self.assertEqual([each.severity for each in receivers], severities)
        self.assertEqual([each.key for each in receivers], [Receiver(url, 1, "").key for url in urls])

    def test_a_name_is_no_part_of_its_urls(self) -> None:
        urls = [f"json://a/{number}?+x=alerts-eu1" for number in range(7)]
        path = self.file(
            f'"Pager" = {urls[0]}', f'Warning "Slack  #alerts-eu1"={urls[1]} # "b" = c', f'# "Old" = {urls[0]}',
            f"\u201cAna's a/b=c\u201d info = {urls[2]}, {urls[3]}", f'"\u5f53\u756a" = {urls[4]}',
            f'"oncall@example.com" = {urls[5]}', f'{urls[6]} # "d" = e',
        )  # fmt: skip
        receivers = read_receivers(path)
        names = ["Pager", "Slack #alerts-eu1", "Ana's a/b=c", "URL 2 of Ana's a/b=c", "\u5f53\u756a"]
        self.assertEqual(list(map(str, receivers)), [*names, "oncall@example.com", "line 7 (JSON)"])
        self.assertEqual([each.severity for each in receivers[:3]], [None, "warning", "info"])
        self.assertEqual([each.key for each in receivers], [Receiver(url, 1, "").key for url in urls])

    def test_a_mistake_in_a_name_is_named(self) -> None:
        url = f"json://a/{SECRET}"
        secrets = (url, "hooks.example.com/ab", "ana:pw@host", SECRET, SLACK.rpartition("/")[2], "0f" * 16, "a?key=b")
        for line, error in (
            *((f'"{name}" = {url}', "looks like a URL, a token") for name in secrets),
            ('"Hook swordfish" = json://ana:swordfish@host', "a key of its URL"),
            ('"Phone quiet-owl" = ntfy://quiet-owl?mode=cloud', "a key of its URL"),
            (f'"Warning" = {url}', "its severity in quotes"),
            (f"Pager = {url}", "a name in double quotes"),
            (f'warn "Pager" = {url}', "no severity"),
            (f'" " = {url}', "an empty name"),
            (f'"{"on call " * 7}" = {url}', "use at most 48"),
            (f'"a\x1b[2J" = {url}', "control character"),
            ('"Pager" =', "a name but no URL"),
            (f'"Pager" {url}', "not before its ="),
            (f'warning = "Pager" {url}', "not before its ="),
            (f'"First" = {url}', "the name of line 1"),
        ):
            self.assertRegex(self.error('"First" = json://b', line), f"^line 2 has .*{error}")

    def test_a_mistake_in_a_severity_is_named(self) -> None:
        url = f"json://a/{SECRET}"
        for line, error in (
            *((f"{tag} = {url}", "info, warning and critical") for tag in ("warn", "info, warning", SECRET, "")),
            (f"warning = # {url}", "a severity but no URL"),
            (f"warning: {url}", "no = after its severity"),
            (f"[Warning] {url}", "no = after its severity"),
            (f"warning={url},critical={url}2", "give each severity its own line"),
            (f'warning = "{url}"', "in quotes"),
            (f"warning = {SLACK} #dev", "looks like a channel"),
        ):
            self.assertRegex(self.error("# On call", line), f"^line 2 has .*{error}")
        self.assertIn("line 2 repeats line 1", self.error(url, f"warning = {url}"))

    def test_a_url_that_would_not_do_its_job_is_an_error(self) -> None:
        mail = f"mailtos://user:{SECRET}@example.com"
        for url, error in (
            (f"{mail}?to=oncall", "has no valid recipient"),
            (f"{mail}/oncall?to=a@example.com", "has an invalid recipient"),
            (f"{mail}?to=a@example.com,b.example.com", "has an invalid recipient"),
            (f"{mail}?to=a@example.com&bcc=oncall,b@example.com", "has an invalid recipient"),
            (f"{mail}?to=o'neil@example.com", "has an invalid recipient"),
            (f"{mail}?to=a@example.com;b@example.com&rto=9", "has ; or & in the list after to="),
            (f"{mail}?to=a@example.com&cc=oncall", "has an invalid recipient"),
            (f"twilio://AC{'a' * 32}:{'b' * 32}@15550100001/15550100002/123", "has an invalid recipient"),
            (f"twilio://AC{'a' * 32}:{'b' * 32}@98765/15550100002/w:15550100003", "has an invalid recipient"),
            (f"ntfys://h.invalid/{SECRET}/!ops", "has an invalid recipient"),
            (f"ncloud://u:{SECRET}@h.invalid/anna/@", "has an invalid recipient"),
            (f"flock://{SECRET}/@anna/%25", "has an invalid recipient"),
            (f"mmosts://h.invalid/{SECRET}?mode=bot&to=#ops,id1", "has an invalid recipient"),
            (f"pingram://pingram_sk_{SECRET}/id/a@example.com?cc=b@example.com,c.example.com", "has an invalid recip"),
            (f"{mail}?to=a@example.com&TO=b@example.com", "has to= more than once"),
            (f"{mail}?to=a@example.com&bcc=b@example.com;bcc=c@example.com", "has bcc= more than once"),
            (f"mmosts://h.invalid/{SECRET}?channel=a&channel=b", "has channel= more than once"),
            (f"ntfy://{SECRET}", "the public server ntfy.sh"),
            (f"tgram://123456789:{SECRET}", "has no valid chat"),
            ("signl4://secret12?status=new", "has status="),
            ("json://h.invalid/${KEY}", "seems to have a variable"),
            ("json://h.invalid/$KEY", "seems to have a variable"),
            *(
                (f"json://h.invalid/a,{rest}/{SECRET}", "a further URL")
                for rest in ("slak://A", "slack:/A", "https://b")
            ),
        ):
            self.assertRegex(self.error("# On call", url), f"^line 2 .*{error}")

    def test_what_these_errors_advise_is_accepted(self) -> None:
        path = self.file(
            "mailtos://u:p@example.com?to=u@example.com,v@example.com",
            "ntfy://topic?mode=cloud",
            "ntfy://host/topic",
            "json://h.invalid/%24%7BKEY}",
            "json://h.invalid/a%2Cslak://A",
            "json://h.invalid/?to=a&to=b",
            f"pover://{'u' * 30}@{'t' * 30} #Anna",
        )
        self.assertEqual([each.warning for each in read_receivers(path)], [None] * 7)

    def test_other_values_are_not_taken_for_invalid_recipients(self) -> None:
        path = self.file(
            "callmebot://@anna_k?mode=call&cc=missed",
            "callmebot://123456?to=15550100002",
            "pingram://pingram_sk_abc123?to=anna,a@example.com,15550100002",
            "xml://h.invalid/?:,=a",
        )
        self.assertEqual([each.warning for each in read_receivers(path)], [None] * 4)

    def test_no_log_line_of_a_library_gets_out_at_any_level(self) -> None:
        root = logging.getLogger()
        handler = BufferingHandler(1_000)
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

    def attempt(self, url: str) -> Attempt:
        [receiver] = read_receivers(self.file(url))
        return receiver.attempt(Message("Title", "Body", "failure"))

    def test_any_line_end_and_a_comma_separate_urls(self) -> None:
        path = self.file("# On call\rjson://a/1\rjson://a/2,json://a/3\njson://a/4?+x=y,https://b.example")
        self.assertEqual([each.line for each in read_receivers(path)], [2, 3, 3, 4])

    def test_two_urls_of_one_service_in_a_line_have_different_names(self) -> None:
        names = map(str, read_receivers(self.file("json://a/1,form://a/2,json://a/3")))
        self.assertEqual(list(names), ["line 1 (JSON)", "line 1 (Form)", "URL 3 of line 1 (JSON)"])

    def test_a_comment_after_a_url_changes_no_receiver(self) -> None:
        urls = ["json://a/1", "json://a/2", f"{SLACK}/#ops"]
        commented = self.file(f"{urls[0]} # on call, json://a/3", f"{urls[1]}\u00a0#", f"{urls[2]}\t# chat")
        receivers = read_receivers(commented)
        keys = [Receiver(url, line=1, cluster_name="").key for url in urls]
        self.assertEqual([(each.key, each.warning) for each in receivers], [(key, None) for key in keys])

    def test_a_comment_that_looks_like_a_channel_is_an_error(self) -> None:
        for url in (f"{SLACK}/#ops", f"{SLACK}/ops", f"{SLACK}?to=#ops", "matrixs://u:p@h.example/!abc:h.example"):
            self.assertIn("has a comment that looks like a channel", self.error(f"{url} #{SECRET}"))

    def test_only_the_last_url_of_a_line_can_lose_a_channel(self) -> None:
        error = self.error(f"{SLACK}/#a, ntfys://h.example/t #phone", "#ops", f"{SLACK}/#b, {SLACK}/#c #dev")
        self.assertRegex(error, "^line 3 has a comment")

    def test_each_example_in_that_error_gives_both_channels(self) -> None:
        for url, expected in (
            (SLACK, ["/#a/#b", "?to=#a,#b"]),
            (SLACK.replace("slack://", "https://hooks.slack.com/services/"), ["?to=#a,#b"]),
            ("mmosts://h.example/token", ["?to=#a,#b"]),
        ):
            error = self.error(f"{url} #b")
            examples = re.findall(r"\S+#b\b", error)
            self.assertEqual(examples, expected)
            self.assertEqual({len(load_plugin(url + example)) for example in examples}, {2})

    def test_that_error_says_how_to_add_channels_to_a_query(self) -> None:
        url = "mmosts://h.example/token?image=no"
        error = self.error(f"{url} #b")
        self.assertIn("after another parameter, &to=#a,#b;", error)
        self.assertEqual(len(load_plugin(f"{url}&to=#a,#b")), 2)

    def test_that_error_shows_a_list_in_the_parameter_that_the_url_has(self) -> None:
        for url, parameter in (
            (f"{SLACK}?to=#ops", "to"),
            (f"{SLACK}?footer=no;TO=#ops", "to"),
            ("mmosts://h.example/token?channel=#ops", "channel"),
            ("mmosts://h.example/token?image=no&channels=#ops", "channels"),
        ):
            error = self.error(f"{url} #b")
            self.assertEqual(re.findall(r"\S+#b\b", error), [f"{parameter}=#a,#b"])
            self.assertEqual(len(load_plugin(url.replace("#ops", "#a,#b"))), 2)

    def test_that_error_shows_no_parameter_that_the_service_ignores(self) -> None:
        url = f"{SLACK}?channel=#ops"
        error = self.error(f"{url} #b")
        self.assertIn("after another parameter, &to=#a,#b;", error)
        self.assertEqual([len(load_plugin(url + end)) for end in (",#b", "&to=#a,#b")], [1, 2])

    def test_a_comment_between_two_kinds_of_line_ends_keeps_its_line(self) -> None:
        self.assertRegex(self.error(f"json://a/1\r# On call\n{SLACK} #dev"), "^line 3 has a comment")

    def test_a_probable_mistake_is_a_warning(self) -> None:
        for url, warning in (
            (f"mailtos://user:{SECRET}@example.com", "its mail goes to the sender's address"),
            (f"json://h.invalid/?+x=y,https://b.example/{SECRET}", "has a link after a comma"),
        ):
            [receiver] = read_receivers(self.file(url))
            self.assertIn(warning, str(receiver.warning))
            self.assertNotIn(SECRET, str(receiver.warning))

    def test_a_redirect_is_a_failure_unless_the_message_arrives(self) -> None:
        proxy = self.webhook()
        target = self.webhook()
        proxy.headers["Location"] = f"http://127.0.0.1:{target.port}/other"
        for proxy.status, content_type, query, is_sent in (
            (302, "text/plain", "", False),
            (307, "text/html", "", False),
            (307, "text/plain", "", True),
            (302, "text/plain", "&redirect=yes", True),
        ):
            target.headers["Content-Type"] = content_type
            error = self.attempt(proxy.url + query).error
            expected_error = None if is_sent else REDIRECTED
            self.assertEqual(error, expected_error)

    def test_a_step_of_a_redirect_is_not_named_as_the_reason_of_a_failure(self) -> None:
        first, second, target = self.webhook(307), self.webhook(307), self.webhook()
        first.headers["Location"] = f"http://127.0.0.1:{second.port}/"
        second.headers["Location"] = f"http://127.0.0.1:{target.port}/"

        def reject_the_answer() -> bool:
            requests.post(f"http://127.0.0.1:{first.port}/", json={}, timeout=TIMEOUT_S)
            return False

        watch_libraries()
        attempt = observe_attempt(reject_the_answer, RecipientTracker(), trusts_redirects=True)
        self.assertEqual((len(target.posts), attempt.error), (1, "it did not accept the message"))

    def test_retry_after_is_read_as_seconds_or_as_a_date(self) -> None:
        webhook = self.webhook(429)
        for text, least_s, most_s in (("120", 120, 120), (formatdate(time.time() + 600), 300, 600), ("soon", 0, 0)):
            webhook.headers["Retry-After"] = text
            self.assertTrue(least_s <= self.attempt(webhook.url).retry_after_s <= most_s, text)

    def test_a_private_ca_is_named_as_the_reason_until_it_is_trusted(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute())
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*authority.signed("127.0.0.1"))
        webhook = Webhook(tls=context)
        self.addCleanup(webhook.close)
        mail = MailServer(self, context)
        urls = (f"jsons://127.0.0.1:{webhook.port}/", f"mailtos://{mail.address}?from=a@b.example&mode=ssl")
        for url in urls:
            self.assertIn("its TLS certificate is not trusted (self", str(self.attempt(url).error))
        with mock.patch.dict(os.environ, SSL_CERT_FILE=str(authority.path), REQUESTS_CA_BUNDLE=str(authority.path)):
            self.assertEqual([self.attempt(url).error for url in urls], [None, None])

    def test_a_ca_without_key_usage_is_refused_with_the_cause_and_the_remedy(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute(), has_key_usage=False)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*authority.signed("127.0.0.1"))
        webhook = Webhook(tls=context)
        self.addCleanup(webhook.close)
        with mock.patch.dict(os.environ, REQUESTS_CA_BUNDLE=str(authority.path)):
            error = self.attempt(f"jsons://127.0.0.1:{webhook.port}/").error
        self.assertRegex(str(error), r"refused \(CA cert does not include key usage.*Create both again.*keyUsage=")
        self.assertEqual(webhook.posts, [])

    def test_a_wrong_password_is_named(self) -> None:
        attempt = self.attempt(f"mailto://user:{SECRET}@{MailServer(self).address}?from=a@b.example")
        self.assertEqual(attempt.error, "the mail server refused the user or the password with code 535")

    def test_the_name_of_a_mail_server_may_contain_an_underscore(self) -> None:
        mail = MailServer(self)
        addresses = socket.getaddrinfo("127.0.0.1", mail.port, type=socket.SOCK_STREAM)

        def resolve(host: str, *_: object) -> list[Any]:
            return addresses if host == "shop_mail_1" else []

        self.patch(socket, "getaddrinfo", resolve)
        for server in ("shop_mail_1:25?", "another_name:25?smtp=shop_mail_1&", "_?smtp=shop_mail_1&"):
            attempt = self.attempt(f"mailto://{server}from=a@b.example&to=oncall@b.example")
            self.assertIsNone(attempt.error, server)
        self.assertEqual(mail.mail_count, 3)

    def test_a_mail_that_one_recipient_has_got_is_partly_sent(self) -> None:
        url = f"mailto://{MailServer(self).address}?from=a@b.example"
        for recipients, is_partly_sent in (
            ("to=gone@b.example", False),
            ("to=gone@b.example,oncall@b.example", True),
            ("to=oncall@b.example&bcc=gone@b.example", True),
        ):
            attempt = self.attempt(f"{url}&{recipients}")
            self.assertEqual(attempt.error, "the mail server refused an address with code 550")
            self.assertEqual(attempt.is_partly_sent, is_partly_sent, recipients)

    def test_notify_test_reports_each_receiver(self) -> None:
        good = self.webhook()
        bad = self.webhook(403)
        path = self.file("# On call", bad.url, f"Warning={good.url}")
        done = preloaded.run("vizctl", "notify-test", str(path), environment=environment(), timeout=TIMEOUT_S)
        expected = [
            "line 2 (JSON): failed: it answered with HTTP status 403 [severity: that of --notify-severity]",
            "line 3 (JSON): sent [severity: warning]",
        ]
        self.assertEqual((done.returncode, done.stdout.splitlines(), done.stderr), (1, expected, ""))
        self.assertEqual(good.titles(1), ["TEST: norikv-vizd can reach you."])
        self.assertEqual(len(good.posts[0]["title"] + good.posts[0]["message"]), 950)
        self.assertEqual(good.posts[0]["vizd"]["id"], "test")

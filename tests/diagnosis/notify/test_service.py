"""Notifications of real daemons, to receivers on this machine."""

import csv
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.request import urlopen

from click.testing import CliRunner

from tests.support.durations import timed
from tests.support.ports import reserved_port
from tests.support.processes.daemon import TIMEOUT_S, Daemon, run_to_end
from tests.support.processes.shared_case import SharedCase
from tests.support.web.scrape import Scrape
from tests.support.web.webhook import SECRET, Webhook
from vizd.cli.main import vizctl
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, SwimEvt, VizEvent

DIED = "prod-eu: CRITICAL: db-2 died."
ENDED = "prod-eu: ENDED: db-2 died."
GOALERT_KEY = "00000000-0000-4000-8000-000000000000"
SHORT_WAITS = """
from vizd.diagnosis.notify import dispatcher, stale_alarm
dispatcher._CATCH_UP_S, stale_alarm._OPENS_AFTER_MS, stale_alarm._ENDS_AFTER_MS = 0.1, 0, 0
"""
SHORT_CATCH_UP = """
from vizd.diagnosis.notify import dispatcher
dispatcher._CATCH_UP_S = 0.1
"""
QUICK_FAILURES = """
from vizd.diagnosis.deliveries import failures
from vizd.diagnosis.notify import dispatcher, failure_reporter, heartbeat, transport
failures._FAILING_AFTER_MS, failures._PAGE_OVERDUE_MS, transport.SEND_TIMEOUT_S = 500, 500, 1
dispatcher._REPORTS_AFTER_S, heartbeat.INTERVAL_S, heartbeat._START_GRACE_S = 0.5, 1, 0
"""
QUICK_RELOAD = """
from vizd.access import reloader
from vizd.config.followed_receivers import ReceiversFile
ReceiversFile.RELOAD_INTERVAL_S, reloader.HANGS_AFTER_S = 0.05, 1
"""
FOLLOWED_FAILURES = QUICK_FAILURES + QUICK_RELOAD


class NotifierTests(SharedCase):
    def webhook(self, status: int | None = 200) -> Webhook:
        webhook = Webhook(status)
        self.addCleanup(webhook.close)
        return webhook

    def options(self, *webhooks: Webhook) -> list[str]:
        path = Path(self.mktemp()).absolute()
        path.write_text("\n".join(each.url for each in webhooks))
        return [
            f"--notify-file={path}",
            "--cluster-name=prod-eu",
            "--public-url=https://v.example",
            "--incident-end-s=1",
        ]

    def daemon(self, *options: str, **extra: str) -> Daemon:
        if not any(option.startswith("--default-data-dir") for option in options):
            options = (*options, f"--default-data-dir={Path(self.mktemp()).absolute()}")
        return super().daemon(*options, **extra)

    def alone(self, *options: str, prelude: str = "") -> Daemon:
        daemon = Daemon(*options, prelude=prelude)
        self.addCleanup(daemon.kill)
        return daemon

    def kill_node(self, daemon: Daemon) -> None:
        self.publisher(daemon, 2, "db-2").close()
        daemon.wait_for_stats(lambda stats: not stats["publishers"])
        witness = self.publisher(daemon, 1, "db-1")
        witness.send([VizEvent(ts_ms=1, swim=SwimEvt(node=2, kind=SWIM_KIND_CONFIRM))])

    def revive_node(self, daemon: Daemon) -> None:
        self.client(daemon, 1, "db-1")
        self.client(daemon, 2, "db-2")

    def test_bad_receivers_delay_nothing_and_a_restart_repeats_nothing(self) -> None:
        hanging = self.webhook(None)
        failing = self.webhook(500)
        good = self.webhook()
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        (directory / "notifications.json").write_text("damaged")
        options = [*self.options(hanging, failing, good), f"--data-dir={directory}"]
        monitor = self.webhook()
        first = self.alone(*options, "--log-level=debug", f"--heartbeat-url=http://127.0.0.1:{monitor.port}/{SECRET}")
        first.wait_for("sent the heartbeat")
        first.wait_for("the record of sent notifications can't be read")
        self.kill_node(first)
        with timed("notification"):
            good.titles(1)
        self.assertEqual((good.titles(1), hanging.titles(1), failing.titles(2)[:2]), ([DIED], [DIED], [DIED, DIED]))
        [incident] = first.get("/api/incidents")[1]["incidents"]
        footer = f"Incident: {incident['id']}\n\nhttps://v.example/?incident={incident['id']}"
        self.assertIn(f"Start db-2.\n\n{footer}", good.posts[0]["message"])
        first.wait_for(r"could not send to line 2 \(JSON\): it answered with HTTP status 500")
        with urlopen(f"http://127.0.0.1:{first.http_port}/metrics", timeout=TIMEOUT_S) as answer:
            metrics = answer.read().decode()
        self.assertEqual(Scrape(metrics).value("notifications_total", line="3", service="JSON", result="sent"), 1)
        self.assertGreater(Scrape(metrics).value("notifications_total", line="2", service="JSON", result="failed"), 0)
        self.assertGreater(Scrape(metrics).value("heartbeats_total", result="sent"), 0)
        with timed("notifier-stop"):
            self.assertEqual(first.end(), 0)
        self.assertFalse(first.has_said("Traceback"), first.lines)
        self.assertNotIn(SECRET, "\n".join([*first.lines, metrics]))

        hanging.status = 200
        second = self.alone(*options)
        self.assertEqual(hanging.titles(2), [DIED, DIED])
        self.revive_node(second)
        self.assertEqual(good.titles(2), [DIED, ENDED])

    def test_a_message_without_an_answer_at_a_stop_has_an_item_whose_receiver_keeps_its_id(self) -> None:
        hanging = self.webhook(None)
        options = self.options(hanging)
        path = Path(options[0].partition("=")[2])
        first = self.alone(*options, f"--data-dir={path}.data")
        self.kill_node(first)
        hanging.titles(1)
        self.assertEqual(first.end(), 0)
        self.assertFalse(first.has_said("Traceback"), first.lines)

        # It still does not answer, so the attempt of this daemon adds nothing to the history.
        path.write_text(f'"Chat" = {self.webhook().url}\n"Pager #1" = {hanging.url}')
        second = self.alone(*options, f"--data-dir={path}.data", prelude=QUICK_RELOAD)

        def items() -> list[dict[str, Any]]:
            return [item for item in second.get("/api/notifications")[1]["notifications"] if item["incident"]]

        second.wait_until(lambda: any(item["receiver"] == "Chat" for item in items()))
        interrupted, sent = items()
        self.assertEqual((interrupted["title"], interrupted["result"], interrupted["attempts"]), (DIED, "failed", 1))
        self.assertIn("the daemon stopped before it got an answer", interrupted["reason"])
        hanging.titles(2)
        hanging.close()
        second.wait_until(lambda: items()[0]["receiver"] == "Pager #1")
        self.assertEqual([item["receiver_id"] for item in items()], [interrupted["receiver_id"], sent["receiver_id"]])
        path.write_text(f'"Chat" = {self.webhook().url}')
        second.wait_until(lambda: len(items()) == 3)
        table = CliRunner().invoke(vizctl, [f"--url=http://127.0.0.1:{second.http_port}", "notifications"]).stdout
        self.assertRegex(table, rf"(?s)Pager #1  .*Chat, id {sent['receiver_id']} ")
        with urlopen(f"http://127.0.0.1:{second.http_port}/metrics", timeout=TIMEOUT_S) as answer:
            scrape = Scrape(answer.read().decode())
        labels = {"line": "1", "service": "JSON", "receiver": "Chat"}
        self.assertEqual(scrape.value("notifications_total", **labels, result="sent"), 2)

    def with_failing_pagers(self, chat: Webhook) -> list[str]:
        """Return the options for a chat, for pagers that answer 401, 503, nothing and 200, and for a heartbeat."""
        options = self.options(chat)
        self.receivers_path = Path(options[0].partition("=")[2])
        self.working_pager, self.monitor = self.webhook(), self.webhook()
        pagers = [self.webhook(401), self.webhook(503), self.webhook(None), self.working_pager]
        urls = [f"goalert://127.0.0.1:{pager.port}/{GOALERT_KEY}" for pager in pagers]
        self.receivers_path.write_text("\n".join([chat.url, *urls]))
        return [*options, f"--heartbeat-url=http://127.0.0.1:{self.monitor.port}/"]

    def check_and_remove_working_pager(self, chat: Webhook, *daemons: Daemon) -> None:
        """It gets the page and no warning, and keeps the heartbeat going."""
        for daemon in daemons:
            self.check_warnings(daemon)
        self.assertRegex(chat.titles(2)[1], r"^prod-eu: WARNING: Notifications to line . \(GoAlert\) fail.$")
        beat_count = len(self.monitor.posts)
        daemons[0].wait_until(lambda: len(self.monitor.posts) > beat_count + len(daemons))
        self.assertFalse(any(daemon.has_said("no pager accepts") for daemon in daemons))
        [page] = self.working_pager.posts
        self.assertIn(DIED, str(page))
        others, _, _ = self.receivers_path.read_text().rpartition("\n")
        self.receivers_path.write_text(others)

    def check_failing_pagers(self, daemon: Daemon) -> None:
        daemon.wait_for("withheld: no pager accepts the page")
        self.check_warnings(daemon)

    def check_warnings(self, daemon: Daemon) -> None:
        daemon.wait_for_stats(lambda _: len(daemon.get("/health")[1].get("warnings", ())) == 3)
        warnings = daemon.get("/health")[1]["warnings"]
        for warning, reason in zip(warnings, ("2 .*status 401", "3 .*status 503", "4 .*answer"), strict=True):
            self.assertRegex(warning, rf"^notifications to line {reason}")
        self.assertNotIn(GOALERT_KEY, str(warnings))

    def check_history(self, daemon: Daemon) -> None:
        [incident] = daemon.get("/api/incidents")[1]["incidents"]
        items = daemon.get(f"/api/notifications?incident={incident['id']}")[1]["notifications"]
        results = sorted((item["receiver"], item["kind"], item["result"]) for item in items)
        failed = [(f"line {line} (GoAlert)", "page", "failed") for line in (2, 3, 4)]
        self.assertEqual(results, [("line 1 (JSON)", "page", "sent"), *failed, ("line 5 (GoAlert)", "page", "sent")])

    def test_failing_pagers_are_a_warning_that_survives_a_restart(self) -> None:
        chat = self.webhook()
        options = [*self.with_failing_pagers(chat), f"--data-dir={Path(self.mktemp()).absolute()}"]
        first = self.alone(*options, prelude=FOLLOWED_FAILURES)
        self.kill_node(first)
        self.check_and_remove_working_pager(chat, first)
        self.check_failing_pagers(first)
        first.wait_for(r"status 401 \(page, incident node-")
        self.assertEqual(first.end(), 0)
        second = self.alone(*options, prelude=QUICK_FAILURES)
        self.check_failing_pagers(second)
        self.check_history(second)

        def printed(*arguments: str) -> list[str]:
            result = CliRunner().invoke(vizctl, [f"--url=http://127.0.0.1:{second.http_port}", *arguments])
            self.assertEqual(result.exit_code, 0, result.output)
            return result.stdout.removeprefix("\ufeff").splitlines()

        [row] = csv.DictReader(printed("incidents", "--csv"))
        self.assertEqual(list(row.items())[-3::2], [("pages", "1"), ("acknowledged", "")])
        items = csv.DictReader(printed("notifications", row["id"], "--csv"))
        sent_times = [item["time"] for item in items if item["result"] == "sent"]
        self.assertEqual((len(sent_times), sent_times[0]), (2, row["first_page"]))
        self.assertRegex("\n".join(printed("notifications", "--from=-5m")), r"page +line 2 \(GoAlert\) +failed")

    def test_all_daemons_of_a_redis_know_the_failing_pagers(self) -> None:
        self.redis()
        chat = self.webhook()
        options = self.with_failing_pagers(chat)
        sender = self.daemon(*options, prelude=FOLLOWED_FAILURES)
        without_file = self.daemon("--cluster-name=prod-eu", options[-1], prelude=QUICK_FAILURES)
        self.kill_node(sender)
        self.check_and_remove_working_pager(chat, sender, without_file)
        for daemon in sender, without_file:
            self.check_failing_pagers(daemon)
            self.check_history(daemon)
        histories = [daemon.get("/api/notifications")[1]["notifications"] for daemon in (sender, without_file)]
        ids, other_ids = ({item["receiver_id"] for item in items} for items in histories)
        self.assertEqual((len(ids), ids), (5, other_ids))

    def test_the_daemon_follows_its_file_and_keeps_the_last_good_one(self) -> None:
        old, new = self.webhook(), self.webhook()
        options = self.options(old)
        path = Path(options[0].partition("=")[2])
        daemon = self.alone(*options, f"--data-dir={path}.data", prelude=QUICK_RELOAD)
        path.write_text(f"warning = {new.url}")
        daemon.wait_for("has changed, and has line 1")
        path.write_text(f"{old.url}\npager = {old.url}2")
        daemon.wait_for("is rejected")
        [warning] = daemon.get("/health")[1]["warnings"]
        self.assertRegex(warning, "^the file of --notify-file is rejected, .*: line 2 has a tag")
        self.kill_node(daemon)
        self.assertEqual((new.titles(1), old.posts), ([DIED], []))
        path.unlink()
        os.mkfifo(path)
        daemon.wait_for("it is a pipe")
        self.assertIn("it is a pipe", daemon.get("/health")[1]["warnings"][0])
        self.revive_node(daemon)
        self.assertEqual(new.titles(2), [DIED, ENDED])
        self.assertNotIn(SECRET, "\n".join(daemon.lines))

    def test_one_of_two_daemons_sends_and_the_other_takes_over(self) -> None:
        self.redis()
        webhook = self.webhook()
        first = self.daemon(*self.options(webhook))
        first.wait_for("sending notifications to line 1")
        second = self.daemon(*self.options(webhook))
        self.kill_node(second)
        first.wait_for("sent to line 1")
        self.assertFalse(second.has_said("sending notifications"))
        first.end(signal.SIGTERM)
        self.revive_node(second)
        self.assertEqual(webhook.titles(2), [DIED, ENDED])

    def test_a_daemon_that_reaches_no_receiver_lets_the_other_one_send(self) -> None:
        self.redis()
        working = self.webhook()
        first = self.daemon(*self.options(self.webhook(502)))
        first.wait_for("sending notifications to line 1")
        self.kill_node(first)
        self.daemon(*self.options(working))
        self.assertEqual(working.titles(1), [DIED])

    def test_the_record_outlasts_a_redis_that_loses_its_data(self) -> None:
        self.redis()
        webhook = self.webhook()
        daemon = self.daemon(*self.options(webhook))
        self.kill_node(daemon)
        daemon.wait_for("sent to line 1")
        self.server.ask("FLUSHALL")
        daemon.wait_for("restarting with the current log")
        daemon.wait_until(lambda: "db-2 died." in self.server.ask("HGET", "{norikv-vizd}:notifications", "state"))

    def test_a_second_death_rings_although_redis_returns_to_a_snapshot_with_the_first(self) -> None:
        self.redis(keeps=False)
        pager = self.webhook()
        options = self.options(pager)
        Path(options[0].partition("=")[2]).write_text(f"goalert://127.0.0.1:{pager.port}/{GOALERT_KEY}")
        daemon = self.daemon(*options, prelude=SHORT_CATCH_UP)
        self.kill_node(daemon)
        daemon.wait_until(lambda: daemon.get("/api/notifications")[1]["notifications"])
        self.server.ask("SAVE")
        nodes = [self.client(daemon, node, f"db-{node}") for node in (1, 2)]
        daemon.wait_for("sent to line 1.*ENDED")

        self.server.kill()
        nodes[1].close(0)
        self.server.start()
        daemon.wait_until(lambda: len(pager.posts) == 3)
        opened, closed, opened_again = pager.posts
        self.assertEqual((closed["action"], closed["dedup"]), ("close", opened["dedup"]))
        self.assertEqual(opened_again["summary"], DIED)
        self.assertNotEqual(opened_again["dedup"], opened["dedup"])

    def test_a_restart_without_the_rule_of_an_incident_ends_it(self) -> None:
        webhook = self.webhook()
        directory = Path(self.mktemp()).absolute()
        options = [*self.options(webhook), f"--data-dir={directory}"]
        first = self.alone(*options)
        self.kill_node(first)
        first.wait_for("sent to line 1")
        first.end()
        thresholds = directory / "thresholds.json"
        thresholds.write_text('{"node-dead": {"enabled": false}}')
        self.alone(*options, f"--insight-config={thresholds}", prelude=SHORT_WAITS)
        self.assertEqual(webhook.titles(2), [DIED, ENDED])

    def test_a_daemon_that_restarts_while_redis_is_down_ends_only_its_own_alarm(self) -> None:
        self.redis()
        webhook = self.webhook()
        options = [*self.options(webhook), f"--default-data-dir={Path(self.mktemp()).absolute()}"]
        port_option = f"--port={reserved_port()}"
        first = self.daemon(*options, port_option, prelude=SHORT_WAITS)
        self.server.kill()
        first.wait_for("sent to line 1.*stores no events")
        first.end()
        self.server.start()
        other = self.daemon(*options, prelude=SHORT_WAITS)
        self.kill_node(other)
        self.assertEqual(webhook.titles(2)[1], DIED)
        self.daemon(*options, port_option, prelude=SHORT_WAITS).wait_for("sent to line 1.*ENDED.*stores events again")
        self.assertEqual(webhook.posts[2]["vizd"]["id"], webhook.posts[0]["vizd"]["id"])

    def test_a_url_in_place_of_the_file_is_not_repeated(self) -> None:
        done = run_to_end("--check", f"--notify-file=json://127.0.0.1/{SECRET}")
        self.assertRegex(done.stderr, r"\Avizd: --notify-file: its value is wrong: it can't be read [^/]*\Z")

    def test_check_shows_the_severities_and_warns_about_a_url_that_is_probably_a_mistake(self) -> None:
        path = Path(self.mktemp()).absolute()
        path.write_text("mailto://127.0.0.1:9?from=vizd@b.example\ninfo = json://127.0.0.1:9")
        done = run_to_end("--check", f"--notify-file={path}", f"--data-dir={path}.data")
        self.assertEqual(done.returncode, 0)
        self.assertIn("line 1 (E-Mail) has the severity critical, from --notify-severity\n", done.stdout)
        self.assertIn("line 2 (JSON) has the severity info\n", done.stdout)
        self.assertIn("warning: --notify-file: line 1 (E-Mail) has no recipient", done.stderr)

    def test_apprise_is_only_loaded_with_a_file(self) -> None:
        code = "import sys, vizd.tap, vizd.service, vizd.cli.main; sys.exit('apprise' in sys.modules)"
        subprocess.run([sys.executable, "-c", code], check=True, timeout=TIMEOUT_S)

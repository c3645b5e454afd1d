"""The heartbeat, in simulated time and with a real server."""

import os
from pathlib import Path
from unittest import mock

from twisted.trial.unittest import SynchronousTestCase

from tests.support.log_lines import logged
from tests.support.notifications import ThreadsClock, expiry_in, without_new_threads
from tests.support.web.webhook import SECRET, Webhook
from vizd.config.reading import read_config
from vizd.diagnosis.notify.heartbeat import Heartbeat
from vizd.diagnosis.notify.proxy_variables import proxy_for
from vizd.service import Vizd

START_MS = 1_765_000_000_000
HOUR_MS = 3_600_000
WITHHELD = "the heartbeat is withheld: "


class HeartbeatTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.monitor = Webhook()
        self.addCleanup(self.monitor.close)
        self.clock = ThreadsClock()
        self.problem: str | None = None
        self.lines = self.enterContext(logged())
        url = f"http://127.0.0.1:{self.monitor.port}/{SECRET}?status=up"
        self.heartbeat = Heartbeat(url, lambda: self.problem, self.clock, self.clock.seconds)
        self.addCleanup(self.heartbeat.stopService)

    def texts(self) -> list[str]:
        return [text for _, text in self.lines]

    def test_the_url_is_requested_at_the_start_and_then_each_minute(self) -> None:
        self.heartbeat.startService()
        counts = []
        for seconds in (0, 59, 1, 60):
            self.clock.run(seconds)
            counts.append(len(self.monitor.paths))
        self.assertEqual(counts, [1, 1, 2, 3])
        self.assertEqual(self.monitor.paths[0], f"/{SECRET}?status=up")

    def test_it_is_withheld_while_there_is_a_problem_and_sent_when_that_is_over(self) -> None:
        self.problem = "the disk is full"
        self.heartbeat.startService()
        self.clock.run(150)
        self.assertEqual((self.monitor.paths, self.heartbeat.counts["withheld"]), ([], 3))
        self.assertEqual(self.texts(), ["the heartbeat is withheld: the disk is full"])
        self.problem = None
        self.clock.run(1)
        self.assertEqual(self.heartbeat.counts["sent"], 1)

    def test_it_continues_after_a_thread_could_not_be_started(self) -> None:
        with without_new_threads():
            self.heartbeat.startService()
        self.clock.run(60)
        self.assertEqual(self.heartbeat.counts, {"sent": 1, "failed": 1, "withheld": 0})

    def test_a_monitor_that_accepts_post_gets_no_get_which_it_might_ignore(self) -> None:
        self.heartbeat.startService()
        self.clock.run(60)
        self.assertEqual((len(self.monitor.posts), self.monitor.gets, self.heartbeat.counts["sent"]), (2, [], 2))

    def test_get_follows_any_status_but_2xx_and_is_not_remembered(self) -> None:
        self.monitor.get_status = 200
        self.heartbeat.startService()
        self.clock.run(0)
        for self.monitor.status in 302, 400, 404, 405, 501, 204:
            self.clock.run(60)
        self.assertEqual((len(self.monitor.posts), len(self.monitor.gets)), (7, 5))
        self.assertEqual(self.heartbeat.counts, {"sent": 7, "failed": 0, "withheld": 0})

    def test_both_statuses_are_named_if_they_differ(self) -> None:
        self.monitor.status, self.monitor.get_status = 401, 405
        self.heartbeat.startService()
        self.clock.run(0)
        expected = "could not send the heartbeat: it answered POST with HTTP status 401, and GET with 405"
        self.assertEqual(self.texts(), [expected])

    def test_a_refusal_with_status_200_is_a_failure(self) -> None:
        self.monitor.page = b"OK (not found)"
        self.heartbeat.startService()
        self.clock.run(1)
        self.assertEqual(self.heartbeat.counts, {"sent": 0, "failed": 1, "withheld": 0})
        self.assertIn("the monitor does not know this check", self.texts()[0])

    def test_a_failure_is_counted_and_logged_without_the_url(self) -> None:
        self.monitor.status = 302
        self.heartbeat.startService()
        self.clock.run(60)
        self.monitor.close()
        self.clock.run(60)
        self.assertEqual(self.heartbeat.counts, {"sent": 0, "failed": 3, "withheld": 0})
        self.assertEqual(
            self.texts(),
            [
                "could not send the heartbeat: it answered with HTTP status 302",
                "could not send the heartbeat: it refused the connection",
            ],
        )

    def beat_with(self, **variables: str) -> None:
        with mock.patch.dict(os.environ, variables, clear=True):
            self.heartbeat.startService()
            self.clock.run(0)
            self.heartbeat.stopService()

    def test_variables_about_other_hosts_do_not_stop_it(self) -> None:
        socks = f"socks5://127.0.0.1:{self.monitor.port}"
        self.beat_with(NO_PROXY="fd00::/8,[::1]")
        self.beat_with(ALL_PROXY=socks, NO_PROXY="127.0.0.1")
        self.beat_with(HTTPS_PROXY=socks)
        self.assertEqual(self.monitor.paths, [f"/{SECRET}?status=up"] * 3)

    def test_an_http_proxy_is_used_and_is_named_if_it_fails(self) -> None:
        proxy = Webhook()
        variables = {"http_proxy": f"127.0.0.1:{proxy.port}", "ALL_PROXY": "socks4://127.0.0.1", "NO_PROXY": "[::1]"}
        self.beat_with(**variables)
        proxy.close()
        self.beat_with(**variables)
        self.assertEqual((len(proxy.paths), self.monitor.paths), (1, []))
        self.assertIn("it refused the connection (with the proxy in http_proxy)", self.texts()[-1])

    def test_an_unsupported_proxy_is_named_without_its_url_and_is_not_bypassed(self) -> None:
        self.beat_with(ALL_PROXY=f"socks4://user:{SECRET}@127.0.0.1:{self.monitor.port}")
        [text] = self.texts()
        self.assertIn("the proxy in ALL_PROXY is invalid, or of an unsupported type", text)
        self.assertNotRegex(text, f"{SECRET}|127")
        self.assertEqual(self.monitor.paths, [])

    def test_the_forms_of_no_proxy(self) -> None:
        for url, exempting, others in (
            ("https://a.b.example", "* b.example .b.example A.b.example:443", "x.a.b.example ample .a.b.example"),
            ("https://b.example:81", "https://b.example b.example:81", "http://b.example b.example:82 b.example:x ["),
            ("https://b.example:81", "https://* :81", "http://* :82"),
            ("http://10.1.2.3", "10.1.2.3 10.0.0.0/8 10.1.2.3:80", "10.2.0.0/16 fd00::/8"),
            ("http://[fd00::1]:81", "fd00::1 [fd00::1] [fd00::1]:81 fd00::/8", "::1 [fd00::1]:82 10.0.0.0/8"),
        ):
            for entry in f"{exempting} {others}".split():
                with mock.patch.dict(os.environ, clear=True, ALL_PROXY="proxy", NO_PROXY=f"other, {entry},"):
                    self.assertEqual(proxy_for(url) is None, entry in exempting.split(), entry)


class DaemonProblemTests(SynchronousTestCase):
    """The problems for which a daemon withholds its heartbeat. Only the services that a test names are started."""

    def setUp(self) -> None:
        self.monitor = Webhook()
        self.addCleanup(self.monitor.close)
        self.clock = ThreadsClock()
        self.clock_error_ms = 0
        self.lines = self.enterContext(logged())

    def wall_ms(self) -> int:
        return START_MS + round(self.clock.seconds() * 1_000) + self.clock_error_ms

    def start(self, *services: str, notify_file: Path | None = None) -> Vizd:
        url = f"http://127.0.0.1:{self.monitor.port}/{SECRET}"
        options: dict[str, object] = {"heartbeat-url": url, "coalesce-ms": "500"}
        if notify_file is not None:
            # Only a demo may notify with a log in memory. Its service is not started.
            options |= {"notify-file": str(notify_file), "demo": True}
        daemon = Vizd(read_config(options, {}), self.clock, monotonic=self.clock.seconds, wall_ms=self.wall_ms)
        for name in (*services, "heartbeat"):
            daemon.getServiceNamed(name).startService()
        return daemon

    def start_working(self) -> Vizd:
        """Return a daemon that has sent its first heartbeat, half a minute before the second one."""
        daemon = self.start("coalescer", "staleness")
        self.clock.run(30)
        self.assert_heartbeats(sent=1, withheld_because=[])
        return daemon

    def assert_heartbeats(self, *, sent: int, withheld_because: list[str]) -> None:
        self.assertEqual((len(self.monitor.paths), self.reasons()), (sent, withheld_because))

    def reasons(self) -> list[str]:
        return [text.removeprefix(WITHHELD) for _, text in self.lines if text.startswith(WITHHELD)]

    def test_a_daemon_that_has_never_stored_a_window(self) -> None:
        self.start()
        self.clock.run(11)
        self.assert_heartbeats(sent=0, withheld_because=["nothing has been stored since the start"])

    def test_a_daemon_that_has_become_stale(self) -> None:
        daemon = self.start_working()
        daemon.getServiceNamed("coalescer").stopService()
        self.clock.run(40)
        self.assert_heartbeats(sent=1, withheld_because=["the tick, which stores events, does not run"])

    def test_a_clock_that_has_gone_back_is_only_a_warning(self) -> None:
        daemon = self.start_working()
        self.clock_error_ms = -HOUR_MS
        self.clock.run(40)
        [warning] = daemon.status.health()[1]["warnings"]
        self.assertIn("ahead of the clock, which has gone back", warning)
        self.assert_heartbeats(sent=2, withheld_because=[])

    def test_a_certificate_counts_only_when_it_has_expired(self) -> None:
        daemon = self.start_working()
        daemon.status.expiries = lambda: [expiry_in(days=13)]
        self.clock.run(40)
        self.assert_heartbeats(sent=2, withheld_because=[])
        daemon.status.expiries = lambda: [expiry_in(days=0)]
        self.clock.run(60)
        reason = "the certificate of --tls-cert expired at 2026-01-01T00:00:00Z: renew it"
        self.assert_heartbeats(sent=2, withheld_because=[reason])

    def test_an_error_in_a_fold_counts_for_a_minute(self) -> None:
        daemon = self.start_working()
        daemon.getServiceNamed("log").folds.failed_ms = self.wall_ms()
        reason = "an error has kept the daemon from judging some events"
        self.clock.run(58)
        self.assert_heartbeats(sent=1, withheld_because=[reason])
        self.clock.run(5)
        self.assert_heartbeats(sent=2, withheld_because=[reason])

    def test_a_notifier_that_does_not_run(self) -> None:
        notify_file = Path(self.mktemp()).absolute()
        notify_file.write_text(self.monitor.url)
        self.start("coalescer", "staleness", notify_file=notify_file)
        self.clock.run(11)
        self.assert_heartbeats(sent=0, withheld_because=["notifications are not being sent"])

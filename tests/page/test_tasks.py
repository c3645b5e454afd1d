"""The tasks of an operator. Each takes at most three clicks or keys from the open page."""

import functools
import time
from collections.abc import Iterator
from pathlib import Path

from selenium.webdriver.support.select import Select

from tests.support.events.decoded import WindowEvent, event_json, window_event
from tests.support.page.case import DeadNodeCase, PageTestCase, alive, elected
from tests.support.page.recorded_log import write_log
from tests.support.processes.daemon import Daemon

MINUTE_MS = 60_000
_CLIPBOARD = "navigator.clipboard.readText().then(arguments[0])"


class IncidentTaskTests(DeadNodeCase):
    def test_what_to_do_and_whether_users_are_affected_needs_no_step(self) -> None:
        page = self.open_incident()
        page.wait_for("users are affected", lambda: "no writes" in page.text("#headline .red"))
        headings = [each.text for each in page.find("[data-part=incident] h2") if each.is_displayed()]
        self.assertEqual(headings[:3], ["What to do", "What it affects now", "What happened"])
        self.assertIn("node 3", page.text(".advice"))
        page.visit(page.shown("[data-part=incident] .note a").get_attribute("href"))
        self.assertTrue(page.text("h2:target, h3:target"), "the runbook has a section for the cause")

    def test_it_is_handed_over_as_a_report_in_one_step_and_as_a_link_in_two(self) -> None:
        page = self.open_incident()
        page.command("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
        self.addCleanup(page.command, "Browser.resetPermissions")
        clipboard = functools.partial(page.driver.execute_async_script, _CLIPBOARD)
        page.shown("#copy-report").click()
        page.wait_for("it is copied", lambda: page.text("#notice").startswith("Report copied"))
        self.assertRegex(clipboard(), r"^# .*Node 3 died")
        page.shown("#share summary").click()
        page.shown("#copy-link").click()
        page.wait_for("it is copied", lambda: page.text("#notice") == "The link is copied.")
        self.assertEqual(clipboard(), page.driver.current_url)


class ShardTaskTests(PageTestCase):
    """Three nodes with 1,024 shards. Shard 412 is the hottest, and its replica on a follower stalls."""

    def setUp(self) -> None:
        super().setUp()
        for node in (1, 2, 3):
            publisher = self.connect(node, f"db-{node}")
            self.tell(publisher, alive(node), *(elected(shard, node) for shard in range(node - 1, 1_024, 3)))
            heats = ((411, 0.5), (412, 0.97), (413, 0.2))
            self.tell(publisher, *(event_json("SlotHeat", node, shard, node=node, heat=heat) for shard, heat in heats))
        self.tell(publisher, event_json("Lsm.L0Stall", 3, 412, node=3, file_count=13, threshold=12))

    def test_who_leads_needs_no_step_the_hottest_shard_one_and_why_it_is_slow_two(self) -> None:
        page = self.open()
        bars = "return [...document.querySelectorAll('.bars button')].map(each => each.textContent)"
        page.wait_for("each leader has a bar", lambda: page.run(bars) == ["db-1342", "db-2341", "db-3341"])
        page.shown("[data-sort=heat]").click()
        page.wait_for("it is the first", lambda: page.text(".shard-table tbody td:nth-child(8)") == "97 %")
        self.assertIn("1 on db-3", page.text(".shard-table tbody tr"))
        page.shown(".shard-table tbody tr").click()
        page.wait_for("the replica is shown", lambda: "stall" in page.text(".of-replica:last-child"))
        self.assertIn("Shard 412", page.part("shard"))
        self.assertIn("db-3", page.text(".of-replica:last-child"))


class HistoryTaskTests(PageTestCase):
    """In the last hour, one of the nodes 2 to 4 did not answer every 150 s. The fsyncs of node 1 have become slower."""

    def start_daemon(self, *options: str) -> Daemon:
        self.begin_ms = time.time_ns() // 1_000_000 - 57 * MINUTE_MS
        directory = Path(self.mktemp()).absolute()
        write_log(directory, self.begin_ms, self.begin_ms + 57 * MINUTE_MS, self.events_at)
        return super().start_daemon("--data-dir", str(directory), "--keep-incidents-days", "0", *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        number, second = divmod((at_ms - self.begin_ms) // 1_000, 150)
        if second % 5 == 0:
            yield window_event("Wal.Fsync", 1, 1, at_ms, node=1, ms=5 if number < 10 else 60)
        if 0 < number <= 21 and second in (0, 20):
            yield window_event("Swim.Alive" if second else "Swim.Confirm", 1, None, at_ms, node=2 + number % 3)

    def test_one_of_21_incidents_takes_three_steps_and_a_comparison_with_an_hour_earlier_two(self) -> None:
        page, rows = self.open(), "[data-part=incidents] .incident"
        page.wait_for("some are listed", lambda: page.find(".incident"))
        page.press("i")
        # No node connects to this daemon, which becomes a further incident after some seconds.
        page.wait_for("all are listed", lambda: page.part("incidents").count("did not answer for") == 21)
        Select(page.shown("[data-part=incidents] select")).select_by_visible_text("Node 3")
        page.wait_for("those of one node are listed", lambda: len(page.find(rows)) == 7)
        page.find(rows)[2].click()
        page.wait_for("it is the headline", lambda: "Node 3 does not answer" in page.part("headline"))

        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.shown("[data-node='1'] .name").click()
        page.shown("[data-part=node] .compare").click()
        page.wait_for("it is slower", lambda: "typical fsync p99, node 15 → 60 ms" in page.part("comparison"))

"""The page of an incident file that ``vizctl open`` serves."""

import itertools
import json
import random
import signal
import time
import urllib.request
from pathlib import Path
from typing import Any

from selenium.webdriver import Keys

from tests.support.events.decoded import event_json, fsyncs, window_event
from tests.support.events.protobuf import event_of
from tests.support.folds.logged_cluster import START_MS, LoggedCluster
from tests.support.folds.served_cluster import ServedCluster
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive
from tests.support.page.event_table import EventTable
from tests.support.page.on_call import ANA, sign_in
from tests.support.page.times import is_inverted
from tests.support.processes.daemon import Publisher
from tests.support.processes.vizctl import RunningCommand
from tests.support.web.served_log import serve_log, without_folds
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.events.simulations import simulated_incarnation


class FileTests(PageTestCase):
    forgiven = STOPPED_SERVER

    def setUp(self) -> None:
        """Node 2 dies at 05:46:50 UTC. The file ends 30 s later."""
        self._pages = []
        cluster = LoggedCluster()
        cluster.connect(1, 2)
        for second in range(40):
            cluster.happen(fsyncs(3), length_ms=1_000)
            if second == 9:
                cluster.kill(2)
        self.content = serve_log(cluster.log, cluster.folds).get("/api/export").body

    def open_file(self, content: bytes, query: str = "") -> Any:
        file = Path(self.mktemp())
        file.write_bytes(content)
        self.command = RunningCommand("--json", "open", "--no-browser", str(file))
        self.addCleanup(self.command.kill)
        port = int(json.loads(self.command.stdout.readline())["url"].split(":")[2][:-1])
        page = self.open(f"/?zone=utc{query}", port)
        page.wait_for("the incident is shown", lambda: page.find(".step") and page.text("#clock"))
        return page

    def test_it_shows_the_end_of_the_file_and_plays_from_its_beginning(self) -> None:
        page = self.open_file(self.content)
        self.assertRegex(page.part("headline"), r"^Node 2 died\.")
        self.assertFalse(is_inverted(page, "#header"))
        shown = [page.text(each) for each in ("#live-word", "#clock", "#live-note")]
        self.assertEqual(shown, ["File of 2025-12-06", "05:47:20", "05:46:40 to 05:47:20, 40 s"])
        self.assertEqual(page.text('#windows [aria-pressed="true"]'), "1 min")
        self.assertEqual(page.text("#nodes-axis .start"), "40 s of data")
        self.assertNotRegex(
            page.run("return document.body.innerText"), r"\b(Live|now|Pause|Acknowledge|Silence|Sign in)\b"
        )
        page.press(" ")
        page.wait_for("the beginning is shown", lambda: page.text("#clock").startswith("05:46:4"))
        self.assertIn("End", page.text("#header-button"))
        page.press("\ue00c")
        page.wait_for("the end is shown", lambda: page.text("#clock") == "05:47:20")
        page.press("?")
        self.assertNotRegex(page.wait_for("the keys are shown", lambda: page.text("#help")), "(?i)notif|present")

    def test_the_file_of_an_ended_incident_starts_in_it_and_says_that_it_is_simulated(self) -> None:
        daemon = self.start_daemon("--incident-end-s=1")
        processes = itertools.count(1)

        def start_node(number: int) -> Publisher:
            incarnation = simulated_incarnation(next(processes), is_forced=False)
            node = Publisher(daemon.grpc_port, number, f"node-{number}", incarnation)
            self.addCleanup(node.close)
            node.send([event_of(alive(number) | {"ts": time.time_ns() // 1_000_000})])
            node.wait_stored()
            return node

        def incidents() -> list[dict[str, Any]]:
            return daemon.get("/api/incidents")[1]["incidents"]

        first, second, _ = (start_node(number) for number in (1, 2, 3))
        second.close()
        first.send([event_of(event_json("Swim.Confirm", node=2) | {"ts": time.time_ns() // 1_000_000})])
        daemon.wait_until(lambda: any(time.time() * 1_000 - each["from_ms"] > 4_000 for each in incidents()))
        start_node(2)
        first.send([event_of(alive(2) | {"ts": time.time_ns() // 1_000_000})])
        daemon.wait_until(lambda: not incidents()[0]["open"])
        url = f"http://127.0.0.1:{daemon.http_port}/api/incidents/{incidents()[0]['id']}/file"
        with urllib.request.urlopen(url) as response:
            page = self.open_file(response.read())
        page.wait_for("the death is shown", lambda: "Node 2 died" in page.part("headline"))
        self.assertEqual((page.mode, page.text("#origin")), ("past", "Simulated cluster"))

    def test_a_link_to_a_time_after_its_end_shows_its_end(self) -> None:
        page = self.open_file(self.content, f"&at={START_MS + 3_600_000}")
        page.wait_for("the death is shown", lambda: "Node 2 died" in page.part("headline"))
        self.assertEqual((page.mode, page.text("#clock")), ("live", "05:47:20"))

    def test_a_link_to_a_step_that_is_folded_away_shows_it(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(*range(1, 8))
        for node in range(2, 8):
            for change in (cluster.kill, cluster.restart):
                change(node)
                cluster.wait(3)
        served = serve_log(cluster.log, cluster.folds)
        [incident] = served.json("/api/incidents")["incidents"]
        self.assertGreater(len(incident["steps"]), 10)
        link = f"&incident={incident['id']}&at={incident['steps'][5]['at_ms']}"
        page = self.open_file(served.get("/api/export").body, link)
        page.wait_for("step 6 is marked", lambda: page.text(".step[aria-current=time] .number") == "6")

    def test_a_node_with_one_write_in_four_seconds_has_a_rate(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1, 2)
        cluster.kill(2)
        for second in range(40):
            write = window_event("Lsm.Operations", 1, 0, cluster.now_ms, node=1, writes_begun=1, writes_ended=1)
            cluster.happen([] if second % 4 else [write], length_ms=1_000)
        page = self.open_file(serve_log(cluster.log, cluster.folds).get("/api/export").body, "&measure=engineWrites")
        page.wait_for("it is about 0.25/s", lambda: page.text("#rows [data-node='1'] .value") in ("0.2/s", "0.3/s"))

    def test_the_table_of_events_reads_the_file_to_its_end(self) -> None:
        page = self.open_file(self.content)
        table = EventTable(page)
        page.press("e", "/", "fsync")
        table.wait_for_text("Wal.Fsync")
        self.assertEqual(len(table.loaded_rows()), 120)
        table.scroll_by(-200)
        page.wait_for("it reads the log", lambda: page.text(".event-edge.below") == "The file ends here.")

    def test_a_replay_ends_as_a_file_without_an_incident_of_its_own_and_without_actions(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1)
        cluster.happen(fsyncs(3), length_ms=1_000)
        file = Path(self.mktemp()).absolute()
        file.write_bytes(serve_log(cluster.log, cluster.folds).get("/api/export").body)
        operators = Path(self.mktemp()).absolute()
        operators.write_text(f"{ANA} Ana\n")
        self.daemon = self.start_daemon("--demo-file", str(file), f"--operator-token-file={operators}")
        page = self.open()
        page.wait_for("the end is shown", lambda: page.part("headline") == "The recording has ended.")
        shown = [page.text(each) for each in ("#origin", "#live-word", "#play-word")]
        self.assertEqual((shown, page.mode), (["Replayed recording", "Ended", "Play"], "live"))
        self.assertFalse(is_inverted(page, "#header"))
        self.assertEqual(page.find(".incident, .step"), [])
        page.shown("#sign-in").click()
        sign_in(page, ANA)
        page.wait_for("it is signed in", lambda: "Ana" in page.text("#who") and page.mode == "live")
        page.shown("#rows .row").send_keys(Keys.ENTER)
        page.shown(".panel-heading")
        self.assertFalse(page.find(".panel-heading .silence")[0].is_displayed())

    def test_it_says_what_the_file_lacks_and_when_it_is_no_longer_served(self) -> None:
        page = self.open_file(without_folds(self.content)[:-10])
        self.assertRegex(page.part("second"), "(?s)damaged or incomplete.*inferred from its events")
        self.assertEqual(self.command.end(signal.SIGTERM)[0], 0)
        page.wait_for("the end is noticed", lambda: "no longer served" in page.part("headline"))
        self.assertEqual(page.text("#clock"), "05:47:20")

    def test_it_loads_the_shards_of_the_first_outage_of_a_long_restart_loop(self) -> None:
        cluster = ServedCluster(1_024)
        cluster.kill(2, 3)
        cluster.wait(5)
        cluster.start(2, 3)
        while cluster.folds.cluster.history.change_count < 30_000:
            cluster.fail(random.Random(0))
        page = self.open_file(cluster.served().get("/api/export").body)
        page.wait_for("the end is loaded", lambda: "loading" not in page.text("#shards-note"))
        page.press(Keys.HOME, *[Keys.RIGHT] * 5)
        page.wait_for("the outage is shown", lambda: "No writes1,024" in page.text("#shards-body"))

    def test_it_says_that_the_daemon_has_dropped_verdicts(self) -> None:
        self.patch(StatusHistory, "SEGMENT_CHANGES", 1)
        self.patch(StatusHistory, "MAX_BYTES", 0)
        cluster = ServedCluster(4)
        cluster.fail(random.Random(0))
        cluster.kill(2, 3)
        cluster.wait(5)
        page = self.open_file(cluster.served().get("/api/export").body)
        page.wait_for("the limit is named", lambda: "verdicts or incidents before 05:46:4" in page.part("second"))

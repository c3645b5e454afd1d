"""The page of files with a scripted history: the faults of nodes over time, and several incidents."""

import json
import shlex
from pathlib import Path

from selenium.webdriver import Keys

from tests.support.folds.served_cluster import ServedCluster
from tests.support.page.case import STOPPED_SERVER, PageTestCase
from tests.support.page.chromium import Page
from tests.support.processes.vizctl import RunningCommand

_HAS_RED = """
const canvas = document.querySelector("#timeline-canvas");
const {data} = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
return data.some((red, at) => at % 4 === 0 && red > 200 && data[at + 1] < 120 && data[at + 2] > 40 && data[at + 3]);
"""


class ScriptedFileTests(PageTestCase):
    forgiven = STOPPED_SERVER

    def setUp(self) -> None:
        self._pages = []
        self.cluster = ServedCluster(shards=3)

    def open_file(self, path: str = "/api/export") -> Page:
        file = Path(self.mktemp())
        file.write_bytes(self.cluster.served().get(path).body)
        command = RunningCommand("--json", "open", "--no-browser", str(file))
        self.addCleanup(command.kill)
        page = self.open(port=int(json.loads(command.stdout.readline())["url"].split(":")[2][:-1]))
        page.wait_for("the incident is shown", lambda: page.find(".step") and page.find("#blocks button"))
        return page

    def point_at(self, page: Page, at_ms: int) -> None:
        """Move the mouse to a time of the time line."""
        box = page.box("#timeline-plot")
        share = (self.cluster.now_ms - at_ms) / (self.cluster.now_ms - self.cluster.log.oldest_start_ms)
        x = box["right"] - share * box["width"]
        page.command("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=box["bottom"] - 5)
        page.wait_for("it points", lambda: page.text("#values-note") == "At pointer")

    def test_a_fault_is_the_same_in_the_row_at_the_pointer_and_in_the_panels(self) -> None:
        cluster = self.cluster
        cluster.replace_leader(3, 1)
        everyone, without_3 = [1, 2, 3] * 10, [1, 2] * 10
        times_ms = []
        for nodes, seconds in ((everyone, 40), (without_3, 30), (everyone, 50), (without_3, 30)):
            cluster.write(seconds, *nodes)
            times_ms.append(cluster.now_ms - 2_000)
        page = self.open_file()
        status = "#rows [data-node='3'] .status"
        for at_ms, word in zip(times_ms, ("was up", "no fsyncs") * 2, strict=True):
            self.point_at(page, at_ms)
            page.wait_for(f"node 3 is shown as {word}", lambda word=word: page.text(status) == word, 20)

        page.shown("#rows [data-node='3']").send_keys(Keys.ENTER)
        page.wait_for("its panel has the fault", lambda: page.text(".panel-heading p").startswith("no fsyncs for"), 20)
        page.visit(page.driver.current_url.partition("?")[0] + "?shard=0")
        page.wait_for("its replica has the fault", lambda: "node 3no fsyncs" in page.part("shard"), 20)

    def test_at_the_pointer_a_dead_node_was_up(self) -> None:
        cluster = self.cluster
        cluster.write(15, 1, 2, 3)
        up_ms = cluster.now_ms - 5_000
        cluster.kill(3)
        cluster.write(15, 1, 2)
        page = self.open_file()
        status = "#rows [data-node='3'] .status"
        page.wait_for("it is dead", lambda: page.text(status) == "dead")
        self.point_at(page, up_ms)
        self.assertEqual(page.text(status), "was up")

    def test_a_file_opens_on_the_incident_for_which_it_was_saved(self) -> None:
        cluster = self.cluster
        cluster.write(15, 1, 2, 3)
        cluster.kill(1)
        cluster.replace_leader(1, 2)
        cluster.write(5, 2, 3)
        cluster.start(1)
        cluster.report("Alive", [1], by=[1, 2, 3])
        cluster.write(45, 1, 2, 3)
        saved = cluster.one()
        cluster.kill(3)
        cluster.write(30, 1, 2)
        self.assertEqual(len(cluster.all_incidents()), 2)
        page = self.open_file(f"/api/incidents/{saved.id}/file")
        page.wait_for("it shows that one", lambda: "Node 1 died" in page.part("headline"), 20)
        page.shown("#copy-report").click()
        page.wait_for("it has the report", lambda: page.text("#notice") not in ("", "Loading the report."))
        self.assertRegex(page.text("#notice"), f"Node 1 died|{saved.id}")

    def test_between_two_stops_the_shards_take_writes_only_at_the_moment(self) -> None:
        cluster = self.cluster

        def probe(kind: str, ms: int) -> None:
            cluster.send(*(cluster.event(kind, node, node=node, ms=ms) for node in (1, 2, 3)))

        probe("Lsm.DiskProbe", ms=1)
        for _ in range(4):
            for second in range(1, 8):
                probe("Lsm.DiskProbePending", ms=second * 1_000)
                cluster.wait(0.95)
            for _ in range(4):
                probe("Lsm.DiskProbe", ms=1)
                cluster.write(1, 1, 2, 3)
        page = self.open_file()
        page.wait_for("writes keep stopping", lambda: "keep stopping" in page.part("headline"), 10)
        self.assertIn("all 3 shards take writes at the moment", page.part("second"))

    def open_stall(self) -> Page:
        cluster = self.cluster
        for _ in range(40):
            cluster.send(cluster.event("Lsm.L0Stall", 2, owner=1, node=2, file_count=12, threshold=8))
            cluster.wait(0.2)
        return self.open_file()

    def test_the_command_in_the_story_of_a_stall_reads_the_file(self) -> None:
        page = self.open_stall()
        [command] = (each.text for each in page.find(".advice code") if each.text)
        _, *arguments = shlex.split(command)
        history = RunningCommand(*arguments)
        self.addCleanup(history.kill)
        self.assertIn("stall", history.stdout.read().lower())

    def test_the_story_of_a_stall_leads_to_the_lanes(self) -> None:
        page = self.open_stall()
        page.shown(".advice + .more").click()
        page.wait_for("the lanes have the stall", lambda: "Write stalls" in page.part("lanes"))

    def test_failing_requests_are_red_on_the_time_line(self) -> None:
        cluster = self.cluster
        for _ in range(15):
            cluster.send(cluster.event("Requests", 2, node=2, interval_ms=1_000, succeeded=60, failed=40))
            cluster.write(1, 1, 2, 3)
        self.assertEqual((cluster.rules(), cluster.one().impact.shards), ({"requests-failing"}, 0))
        page = self.open_file()
        page.wait_for("its block is red", lambda: page.run(_HAS_RED), 20)

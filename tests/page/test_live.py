"""The page while it shows the current state."""

import re
import signal
import socket
import time
from datetime import datetime
from pathlib import Path

from selenium.webdriver.common.keys import Keys

from tests.support.durations import is_recording, record_duration
from tests.support.events.decoded import event_json
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.page.event_table import EventTable
from tests.support.page.late_answers import reload_and_hold_answers
from tests.support.processes.simulator import run_simulator
from tests.support.tcp_proxy import Proxy

VISITS = 5
"""For ``python -m bench --durations``, the fastest of so many visits counts."""

_NAMELESS = """
return [...document.querySelectorAll("a, button, input, [tabindex='0']")]
    .filter(each => each.checkVisibility())
    .filter(each => !(each.ariaLabel || each.title || each.textContent.trim() || each.labels?.length))
    .map(each => each.outerHTML)
"""
"""Returns the focusable elements that have no name for a screen reader."""
_BAR_COUNTS = "return [...document.querySelectorAll('.bars .count')].map(each => each.textContent)"
_NOTE_COVERAGE = """
const plainFetch = fetch
window.fetch = (url, options) => plainFetch(url, options).finally(() => {
    if (String(url).includes("api/coverage")) window.coverageAt = performance.now()
})
"""
_FILES_BEFORE_DATA = """
return performance.getEntriesByType("resource")
    .filter(each => each.initiatorType !== "fetch")  // Nothing waits for the check whether the page is upgraded.
    .filter(each => each.startTime < window.firstDataMs && /[.](js|css)\\b/.test(each.name)).map(each => each.name)
"""
_STOP_THE_CLOCK = "const now = performance.now(); performance.now = () => now"


def first_data_s(page: Page) -> float:
    """Wait until the page shows data, and return how long that took."""
    took_ms = [page.first_data_ms()]
    while is_recording() and len(took_ms) < VISITS:
        page.command("Network.clearBrowserCache")
        page.visit(page.driver.current_url)
        took_ms.append(page.first_data_ms())
    return min(took_ms) / 1_000


_ANOTHER_VERSION = """
const plainFetch = fetch
window.isOld = true
window.fetch = async (url, options) =>
    options.method === 'HEAD' ? new Response(null, {headers: {ETag: 'new'}}) : plainFetch(url, options)
"""


class OpeningTests(PageTestCase):
    """The first data on the page."""

    def test_a_quiet_cluster_is_shown(self) -> None:
        for node in (1, 2, 3):
            self.tell(self.connect(node, f"node-{node}"), alive(node), elected(node, node))
        page = self.open()
        record_duration("first-data", first_data_s(page))
        page.wait_for("every leader is shown", lambda: all(page.leads(str(node), shard=node) for node in (1, 2, 3)))
        page.wait_for("the summary", lambda: page.part("headline") == "All 3 nodes are up, all 3 shards take writes.")
        page.wait_for("it is live", lambda: page.mode == "live")
        self.assertEqual(len(page.find("[data-part=nodes] [data-node]")), 3)
        page.wait_for("the empty plots are explained", lambda: "No fsyncs" in page.text("#plots-note"))
        page.wait_for("the age of the log is beside the axis", lambda: page.text(".axis .start").endswith(" of data"))
        self.assertEqual((page.text("#windows [aria-pressed=true]"), page.text("#origin")), ("5 min", ""))

    def test_the_first_screen_has_the_events_and_a_click_lists_one_type(self) -> None:
        node = self.connect()
        self.tell(node, alive(1), elected(1, 1))
        page = self.open()
        page.wait_for("the state is shown", lambda: "Shard 1: node 1 elected" in page.text(".newest"))
        self.tell(node, event_json("Wal.Fsync", node=1, ms=7))
        page.wait_for("the new event is first", lambda: page.text(".newest button").endswith("Node 1: fsync7 ms"))
        row = page.shown(".types [data-type=wal]")
        self.assertRegex(row.text, r"^Write-ahead log\s+[\d.]+/s$")
        budgets = [client["max_kbps"] for client in self.daemon.get("/api/stats")[1]["clients"]]
        self.assertEqual(budgets, [150], "the events need no second stream")
        page.shown(".types [data-type=wal]").click()
        self.assertEqual([row.values for row in EventTable(page).loaded_rows()], ["fsync 7 ms seg 0"])
        self.assertEqual(page.shown(".event-filter [name=types]").get_property("value"), "Wal")

    def test_the_labels_say_which_value_of_which_time_a_figure_is(self) -> None:
        pressure = event_json("Lsm.WritePressureUpdate", owner=1, node=1, ratio=0.75, threshold=0.5)
        self.tell(self.connect(), alive(1), elected(1, 1), pressure, event_json("SlotHeat", owner=1, node=1, heat=0.5))
        page = self.open("/?node=1")
        page.wait_for("the start of the log is known", lambda: page.text(".axis .start"))
        panel = r"Disk and engineslast (?:(\d+) min ?)?(?:(\d+) s)?.*latest write pressure"
        span = page.wait_for("the panel is shown", lambda: re.search(panel, page.text(".nodes-open")))
        minutes, seconds = map(int, span.groups(0))
        log_age_s = time.time() - self.daemon.get("/api/timeline")[1]["from"] / 1_000
        self.assertLess(60 * minutes + seconds, log_age_s + 1)

        self.assertEqual(page.text("#values-note"), "Latest")
        row = page.box("#rows .row")
        page.command("Input.dispatchMouseEvent", type="mouseMoved", x=row["x"] + row["width"] / 2, y=row["y"] + 5)
        page.wait_for("the values follow the pointer", lambda: page.text("#values-note") == "At pointer")
        page.wait_for("the stopped shards do not", lambda: page.text("#stopped").startswith("latest: "))

        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?shard=1")
        replica = "highest write pressure75 %latest hot keys: level 0, slot 050 %"
        page.wait_for("the replica is shown", lambda: replica in page.text(".of-replica"))

    def test_over_a_slow_line_it_shows_data_after_a_few_round_trips(self) -> None:
        self.tell(self.connect(), alive(1), elected(1, 1))
        proxy = Proxy(self.daemon.http_port, connect_s=0.1)
        self.addCleanup(proxy.close)
        proxy.slow(proxy.up, proxy.down, delay_s=0.05)
        page = self.open(port=proxy.port)
        record_duration("first-data-slow", first_data_s(page))
        files = page.run(_FILES_BEFORE_DATA)
        self.assertLessEqual(len(files), 2, f"each further file can cost a round trip: {files}")

    def test_without_nodes_the_page_explains_how_to_connect_one_and_then_shows_it(self) -> None:
        page = self.open()
        page.wait_for("the page is empty", lambda: page.mode == "empty")
        page.wait_for("the summary is shown", lambda: "No node has sent data yet" in page.part("headline"))
        self.assertIn(f"127.0.0.1:{self.daemon.grpc_port}", page.text("#cluster"))
        with socket.create_connection(("127.0.0.1", self.daemon.http_port)) as node_at_http_port:
            node_at_http_port.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            remedy = f"HTTP port. Give it 127.0.0.1:{self.daemon.grpc_port}"
            page.wait_for("the right port is named", lambda: remedy in page.text("#cluster"))
        self.tell(self.connect(1, "node-1"), alive(1), elected(1, 1))
        page.wait_for("the node is shown", lambda: page.mode == "live" and page.leads("1", shard=1))
        page.wait_for(
            "the summary is of the node", lambda: page.part("headline") == "Node 1 is up, the shard takes writes."
        )

    def test_a_failure_is_in_the_headline_the_story_and_the_title(self) -> None:
        nodes = [self.connect(number, f"node-{number}") for number in (1, 2, 3)]
        for number, node in enumerate(nodes, 1):
            self.tell(node, alive(number), elected(number, number))
        page = self.open()
        page.wait_for("all is well", lambda: page.part("headline").startswith("All 3 nodes are up"))
        self.assertEqual(page.driver.title, "All 3 nodes are up - NoriKV")
        nodes[2].close(0)
        self.tell(nodes[0], event_json("Swim.Confirm", node=3))
        page.wait_for("the death is the headline", lambda: page.part("headline").startswith("Node 3 died."))
        page.wait_for("it is the title", lambda: page.driver.title == "✖ Node 3 died - NoriKV")
        page.wait_for("it is the first step", lambda: "disconnected." in page.text("[data-part=incident] .step"))
        page.wait_for("the steps have their numbers in the plots", lambda: page.find("#marks .number"))
        page.wait_for("its row shows it as dead", lambda: page.text("[data-node='3'] .status") == "dead")


class VerdictTests(PageTestCase):
    """The page shows the daemon's verdicts, counts and thresholds."""

    def test_a_shard_with_a_leader_but_without_a_majority_takes_no_writes(self) -> None:
        nodes = [self.connect(number, f"node-{number}") for number in (1, 2, 3)]
        for number, node in enumerate(nodes, 1):
            self.tell(node, alive(number), event_json("Wal.Fsync", number, 7, node=number))
        self.tell(nodes[0], elected(7, 1), event_json("Wal.Fsync", 1, 8, node=1))
        for node in nodes[1:]:
            node.close(0)
        self.tell(nodes[0], *(event_json("Swim.Confirm", node=number) for number in (2, 3, 4)))
        page = self.open()
        page.wait_for("the last event is shown", lambda: page.text("[data-node='4'] .status").startswith("unreachable"))
        page.wait_for("it takes no writes", lambda: page.find("[data-shard='7'][data-state=none]"))
        self.assertTrue(page.leads("node 1", shard=7))
        # Shard 8 has one known replica, and all other members have failed.
        page.wait_for("it is at risk", lambda: page.find("[data-shard='8'][data-state=risk]"))
        page.wait_for("it is counted", lambda: page.text("#stopped") == "1 stopped, 1 probably")
        self.assertRegex(page.text("#shards-note"), r"1 without writes(, step\d)?1 probably without writes")
        self.assertIn("1 of 2 shards takes no writes, 1 probably takes no writes", page.part("second"))
        self.assertRegex(page.text("[data-node='3'] .status"), "^dead")
        page.shown("[data-shard='7']").click()
        page.wait_for("the reason is shown", lambda: len(page.find(".of-replica")) == 3)
        self.assertRegex(page.part("shard"), "node 1, leaderup.*node 2dead.*node 3dead")
        [shard] = (each for each in self.daemon.get("/api/cluster")[1]["statuses"] if each.get("shard") == 7)
        self.assertIn(f"It takes no writes. {shard['writes_detail']}", page.part("shard"))

    def test_the_counts_of_shards_are_those_of_the_summary_while_the_statuses_are_late(self) -> None:
        node = self.connect()
        self.tell(node, elected(1, 1), elected(2, 1))
        page = self.open()
        reload_and_hold_answers(page, "api/cluster")
        self.tell(node, elected(3, 1))
        page.wait_for("the new summary", lambda: "all 3 shards" in page.part("headline"))
        self.assertEqual((page.text("#stopped"), page.text("#shards-note")), ("none", "all 3 take writes"))

    def test_the_limit_of_fsync_times_is_the_configured_one(self) -> None:
        config = Path(self.mktemp()).absolute()
        config.write_text('{"fsync-slow": {"objective_ms": 20, "after_s": 3600}}')
        self.daemon.kill()
        self.daemon = self.start_daemon("--insight-config", str(config))
        self.tell(self.connect(), event_json("Wal.Fsync", node=1, ms=50))
        page = self.open()
        page.wait_for("the limit is shown", lambda: " ms, limit 20 ms" in page.part("calm"))
        self.assertTrue(page.find("[data-node='1'] .value .amber"))


class CalmTests(PageTestCase):
    """While all is well, the page sends few requests."""

    def test_it_requests_statuses_rarely_and_immediately_when_a_node_connects(self) -> None:
        self.tell(self.connect(1), alive(1), elected(1, 1))
        page = self.open()
        page.first_data_ms()
        page.run(_NOTE_COVERAGE)
        has_waited = "return performance.now() - window.coverageAt > 5_000 && !testClock.awaitsDaemon()"
        page.fast_forward("it waits longer than usual", lambda: page.run(has_waited))
        page.run(_STOP_THE_CLOCK)  # No request becomes due by time.
        self.tell(self.connect(2, "second"), event_json("Wal.Fsync", node=2))
        page.wait_for("the node has its name", lambda: "second" in page.part("nodes"))


class ClusterKindTests(PageTestCase):
    """Clusters other than five nodes that report all kinds of events."""

    def test_nodes_that_report_no_membership_are_shown_as_up(self) -> None:
        self.start_cluster("--nodes=3", "--shards=8", "--rate=300", "--as-of-today")
        page = self.open()
        page.wait_for("the summary", lambda: page.part("headline").startswith("All 3 nodes are up"))
        page.wait_for("the nodes", lambda: page.find("[data-node] .glyph.alive"))

    def test_many_nodes_and_many_shards_are_shown_as_a_raster_and_a_table_that_take_the_focus(self) -> None:
        self.start_cluster("--nodes=40", "--shards=200", "--rate=400", "--scenario=healthy")
        page = self.open()
        # Not the headline: on a busy machine, it is about the late daemon.
        raster = page.shown("[data-part=nodes] [role=slider]")
        page.wait_for("the raster has all nodes", lambda: raster.get_attribute("aria-valuemax") == "39")
        page.shown("[data-part=heat] canvas")
        page.shown("#shards-table").click()
        page.wait_for("the bars count all shards", lambda: sum(map(int, page.run(_BAR_COUNTS))) == 200)
        page.shown(".shard-table tbody tr")
        page.run("document.querySelector('.scroller').scrollTop = 1")
        page.wait_for("further rows follow", lambda: len(page.find(".shard-table tbody tr")) == 40)
        self.assertTrue(raster.get_attribute("aria-label"))
        self.assertEqual(page.run(_NAMELESS), [])

    def test_the_wall_names_the_worst_nodes_in_full_and_counts_the_others(self) -> None:
        suspects = (event_json("Swim.Suspect", node=node) for node in range(100, 120))
        leader = self.connect(120, "node-120")
        self.tell(leader, *(elected(shard, 120) for shard in range(100)))
        leader.close(0)
        self.tell(self.connect(), *suspects, event_json("Swim.Confirm", node=120))
        page = self.open("/?wall", width=1920, height=1080)
        page.wait_for("the others are counted", lambda: "and 16 more" in page.text("#wall .tiles"))
        page.wait_for("the dead node is the first", lambda: page.text("#wall .tiles b") == "Node 120")
        cut = "return [...document.querySelectorAll('#wall .tiles b')].filter(b => b.scrollWidth > b.clientWidth)"
        self.assertEqual(page.run(cut), [])
        page.wait_for("its shards are marked", lambda: page.find("#wall :is([data-bar=no], [data-bar=risk])"))
        self.assertGreater(page.shown("#wall h1").size["height"], 280, "the headline has three lines")

    def test_the_wall_stays_live_and_marks_a_shard_with_two_leaders(self) -> None:
        first, second = self.connect(), self.connect(2, "node-2")
        self.tell(first, alive(1), elected(7, 1))
        page = self.open("/?wall&at=5&filter=s1")
        page.wait_for("the URL is written", lambda: "filter=s1&wall=true" in page.driver.current_url)
        page.press(" ", "p", Keys.ARROW_LEFT, Keys.HOME)
        self.tell(second, elected(7, 2))
        page.wait_for("it is marked", lambda: "With a problem: 7" in page.text("#wall .label"))
        page.wait_for("it is live", lambda: page.mode == "live")


class UnusualInputTests(PageTestCase):
    """Unusual names, numbers, clocks and window sizes."""

    def test_html_in_names_is_shown_as_text(self) -> None:
        underlined, picture = "<u>x</u>", "<img src=x onerror=alert(1)>"
        self.tell(self.connect(1, underlined), alive(1), elected(1, 1))
        self.tell(self.connect(2, picture), alive(2), elected(2, 2))
        self.tell(self.connect(3), event_json("Cache", name="<script>alert(2)</script>", hit_ratio=0.5))
        page = self.open("/?types=raft,swim,cache&events")
        page.wait_for("all events are shown", lambda: len(page.find(".event-row")) == 5)
        page.wait_for("all nodes can be chosen", lambda: len(page.find("[name=nodes] :enabled")) == 1 + 3)
        self.assertIn("<script>alert(2)</script> cache", EventTable(page).text)
        self.assertEqual(page.find("u, img, body script"), [])
        page.press(Keys.ESCAPE)
        page.wait_for("all nodes are shown", lambda: len(page.find("[data-part=nodes] [data-node]")) == 3)
        names = [each.get_attribute("title") for each in page.find("[data-part=nodes] .name")]
        self.assertLessEqual({underlined, picture}, set(names))
        page.shown("[data-node='2']").send_keys(Keys.ENTER)
        page.wait_for("the node is selected", lambda: page.find("[data-node='2'][aria-pressed=true]"))
        self.assertEqual(page.find("u, img, body script"), [])

    def test_the_highest_node_and_shard_numbers_are_shown(self) -> None:
        most = 2**32 - 1
        self.tell(self.connect(most, "last"), alive(most), elected(most, most, term=2**64 - 1))
        page = self.open()
        page.wait_for("its leader is shown", lambda: page.leads("last", shard=most))
        self.assertEqual(len(page.find(f'[data-part=nodes] [data-node="{most}"]')), 1)

    def test_a_browser_with_a_wrong_clock_shows_the_time_of_the_daemon(self) -> None:
        self.tell(self.connect(1), alive(1), elected(1, 1))
        page = self.open()
        off = page.command(
            "Page.addScriptToEvaluateOnNewDocument",
            source="const right = Date.now; Date.now = () => right() + 3_600_000;",
        )
        self.addCleanup(page.command, "Page.removeScriptToEvaluateOnNewDocument", **off)
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.first_data_ms()
        self.assertGreater(page.run("return Date.now()") / 1000 - time.time(), 3_000)

        def is_right() -> bool:
            shown = datetime.fromisoformat(page.find("[data-part=live] time")[0].get_attribute("datetime"))
            return abs(shown.timestamp() - time.time()) < 60

        page.wait_for("the daemon's time is shown", is_right)  # Before, the hidden element has the browser's time.
        page.wait_for("it is live", lambda: page.mode == "live")

    def test_on_a_phone_the_nodes_are_first_and_nothing_is_wider_than_the_page(self) -> None:
        self.start_cluster("--nodes=5", "--shards=24", "--rate=300")
        page = self.open(width=420, height=900)
        page.first_data_ms()
        page.wait_for("the cluster is marked", lambda: page.text("#origin") == "Simulated cluster")
        last_node = page.shown("[data-node='5']").rect
        self.assertLess(last_node["y"] + last_node["height"], page.shown("#timeline").rect["y"])
        page.shown("#measure-menu [value=pressure]").click()
        page.wait_for("the menu selects the measure", lambda: "measure=pressure" in page.driver.current_url)
        wider = page.run("return document.documentElement.scrollWidth - document.documentElement.clientWidth")
        self.assertEqual(wider, 0)


class ConnectionTests(PageTestCase):
    """The page after its connection was interrupted."""

    # The browser reports each interrupted request, and the page cannot prevent that. The same holds for requests to a
    # new daemon about windows that only the old one had.
    forgiven = rf"{STOPPED_SERVER}|/api/state\?at=\S+ .*\b410\b"

    def setUp(self) -> None:
        super().setUp()
        self.node = self.connect()
        self.tell(self.node, alive(1), elected(1, 1))
        self.proxy = Proxy(self.daemon.http_port)
        self.addCleanup(self.proxy.close)
        self.page = self.open(port=self.proxy.port)
        self.page.wait_for("the leader is shown", lambda: self.page.leads("1", shard=1))

    def streams(self) -> list[str]:
        return [each for each in self.proxy.first_lines if "/ws/events" in each]

    def test_after_an_interruption_it_resumes_by_position_without_a_gap(self) -> None:
        before = len(self.streams())
        self.proxy.hold()
        self.tell(self.node, *(elected(shard, 1) for shard in range(2, 6)))
        self.proxy.release(self.daemon.http_port)
        for shard in range(2, 6):
            self.page.wait_for(f"the leader of shard {shard}", lambda shard=shard: self.page.leads("1", shard=shard))
        again = self.page.wait_for("the stream is open again", lambda: self.streams()[before:])
        self.assertTrue(all("position=" in each for each in again), again)
        self.page.wait_for("it is live", lambda: self.page.mode == "live")
        self.assertEqual([each["gaps"] for each in self.daemon.get("/api/stats")[1]["clients"]], [{}])

    def test_after_a_restart_of_the_daemon_it_shows_the_new_state(self) -> None:
        self.proxy.hold()
        self.daemon.kill()
        self.page.wait_for("it is stale", lambda: self.page.mode == "stale")
        self.daemon = self.start_daemon()
        self.tell(self.connect(2, "node-2"), alive(2), elected(7, 2))
        self.proxy.release(self.daemon.http_port)
        self.page.wait_for("the new state is shown", lambda: self.page.leads("2", shard=7))
        self.page.wait_for("it is live", lambda: self.page.mode == "live")

    def test_after_a_long_interruption_it_connects_over_a_slow_line(self) -> None:
        self.proxy.hold()
        self.page.wait_for("it is stale", lambda: self.page.mode == "stale")
        self.page.skip_time(60)
        self.proxy.slow(self.proxy.up, self.proxy.down, delay_s=0.3)
        self.proxy.release(self.daemon.http_port)
        self.page.wait_for("it is live", lambda: self.page.mode == "live")

    def test_messages_that_may_be_old_do_not_count_as_data(self) -> None:
        self.proxy.stall(self.proxy.up)  # The pings do not arrive.

        def stale_headline() -> str:
            self.tell(self.node, event_json("Wal.Fsync", node=1))
            headline = self.page.part("headline")
            return headline if headline.startswith("This page has had no data") else ""

        self.assertNotRegex(self.page.wait_for("it is stale", stale_headline), "^This page has had no data for 0 s")

    def test_when_the_daemon_is_back_with_another_page_that_one_is_loaded(self) -> None:
        asked = "return performance.getEntriesByType('resource').filter(each => each.name.endsWith('.min.js')).length"
        self.page.wait_for("the version is noted", lambda: self.page.run(asked) > 1)
        self.page.run(_ANOTHER_VERSION)
        self.daemon.process.send_signal(signal.SIGSTOP)
        self.page.wait_for("it is stale", lambda: self.page.mode == "stale")
        self.daemon.process.send_signal(signal.SIGCONT)
        self.page.wait_for("it is loaded again", lambda: self.page.run("return !window.isOld"))

    def test_while_the_daemon_sends_nothing_the_page_is_stale(self) -> None:
        self.daemon.process.send_signal(signal.SIGSTOP)
        self.page.wait_for("it is stale", lambda: self.page.mode == "stale")
        self.page.wait_for(
            "the headline is shown", lambda: "This page has had no data for" in self.page.part("headline")
        )
        self.assertIn("This page has had no data for", self.page.text("#announce"))
        self.daemon.process.send_signal(signal.SIGCONT)
        self.page.wait_for("it is live again", lambda: self.page.mode == "live")
        self.page.wait_for("the headline is of the cluster", lambda: "This page" not in self.page.part("headline"))


class ShortInterruptionTests(PageTestCase):
    """The page reconnects before it has become stale."""

    forgiven = STOPPED_SERVER

    def test_an_incident_that_has_ended_meanwhile_is_not_shown_as_open(self) -> None:
        self.assertEqual(run_simulator("--grpc", f"127.0.0.1:{self.daemon.grpc_port}", "--seconds", "1").returncode, 0)
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        page = self.open(port=proxy.port)

        def shows_outage() -> bool:
            return "probably take no writes" in page.run("return document.querySelector('[data-part=story]').innerText")

        page.wait_for("the outage is shown", shows_outage)
        proxy.hold()
        self.connect()
        self.daemon.wait_for("the simulation is forgotten")
        proxy.release(self.daemon.http_port)
        # The page also requests the incidents every 30 s, which must not be what ends this wait.
        page.wait_for("it is over", lambda: page.mode == "live" and not shows_outage(), patience_s=15)

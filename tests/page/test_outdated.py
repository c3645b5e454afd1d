"""The page must not show an old state as the present one: of a stopped daemon, a replaced log, or an ended incident."""

import socket
import time
from typing import Any
from urllib.parse import parse_qs, urlsplit

from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.select import Select

from tests.support.events.decoded import event_json
from tests.support.page.breaks import FAILS, HANGS, set_break, visit_with_break
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.processes.daemon import Daemon
from tests.support.tcp_proxy import Proxy

HOUR_MS = 3_600_000
HANDSHAKE = (
    b"GET /ws/events HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)
RECORD_HEADERS = """
    window.headers = new Set();
    const header = document.querySelector("header");
    const record = () => headers.add(`${document.title} ${header.innerText}`);
    new MutationObserver(record).observe(header, { childList: true, characterData: true, subtree: true });
"""


def query(page: Page) -> dict[str, list[str]]:
    return parse_qs(urlsplit(page.driver.current_url).query)


class ThreeNodesCase(PageTestCase):
    forgiven = rf"{STOPPED_SERVER}|status of 410"

    def start_daemon(self, *options: str) -> Daemon:
        return super().start_daemon("--incident-end-s", "1", *options)

    def setUp(self) -> None:
        super().setUp()
        self.nodes = {number: self.connect(number, f"node-{number}") for number in (1, 2, 3)}
        for number, node in self.nodes.items():
            self.tell(node, alive(number))

    def incidents(self) -> list[dict[str, Any]]:
        return self.daemon.get("/api/incidents")[1]["incidents"]

    def kill(self, number: int) -> str:
        """Let a node die, and return the id of its incident."""
        self.nodes[number].close(0)
        self.tell(self.nodes[1], event_json("Swim.Confirm", node=number))
        self.daemon.wait_until(lambda: any(each["open"] for each in self.incidents()))
        return self.incidents()[0]["id"]

    def revive(self, number: int) -> None:
        """Let a node return, and wait for the end of its incident."""
        self.nodes[number] = self.connect(number, f"node-{number}")
        self.tell(self.nodes[number], alive(number))
        self.tell(self.nodes[1], alive(number))
        self.daemon.wait_until(lambda: not any(each["open"] for each in self.incidents()))


class EndedIncidentTests(ThreeNodesCase):
    def test_a_live_page_turns_from_its_ended_incident_to_a_new_one_unless_the_user_chooses_the_old_one(self) -> None:
        first = self.kill(3)
        page = self.open(f"/?incident={first}")
        page.wait_for("its steps are shown", lambda: "ode 3" in page.text(".steps"))
        self.revive(3)
        page.wait_for("its end is shown", lambda: "came back" in page.text(".steps"))
        self.kill(2)
        page.wait_for("the new incident is shown", lambda: "ode 2" in page.text(".advice"))
        page.wait_for("the URL has left the old one", lambda: "incident" not in query(page))
        self.assertEqual(page.mode, "live")

        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?incident={first}&events=true")
        page.wait_for("the table is live", lambda: "Confirm" in page.text(".event-scroller"))
        page.wait_for("the death is shown", lambda: page.part("headline").startswith("Node 2 died"))
        page.press(Keys.ESCAPE)
        page.wait_for("the chosen incident is shown", lambda: "came back" in page.text(".steps"))
        self.assertEqual(query(page)["incident"], [first])

    def test_last_incident_opens_the_one_that_it_names_also_in_the_past(self) -> None:
        first = self.kill(3)
        self.revive(3)
        between_ms = time.time_ns() // 1_000_000
        self.kill(2)
        self.revive(2)
        page = self.open(f"/?at={between_ms}")
        page.wait_for("it names the first one", lambda: "node 3 died" in page.text("#second button"))
        page.run("document.querySelector('#second button').click()")
        self.assertEqual(page.wait_for("one is opened", lambda: query(page).get("incident")), [first])

    def test_the_report_and_the_file_of_an_earlier_time_are_those_of_the_incident_that_it_names(self) -> None:
        first = self.kill(3)
        self.revive(3)
        between_ms = time.time_ns() // 1_000_000
        self.kill(2)
        page = self.open(f"/?at={between_ms}")
        page.wait_for("it names the first one", lambda: "node 3 died" in page.text("#second button"))
        page.run("HTMLAnchorElement.prototype.click = () => {}")  # The browser need not save the file.
        page.press("r", "s")
        page.wait_for("both are requested", lambda: page.count_requests("api/incidents/") == 2)
        self.assertEqual(page.count_requests(f"api/incidents/{first}/"), 2)

    def test_the_error_of_a_link_goes_when_an_incident_is_shown(self) -> None:
        self.forgiven += r"|\b404\b"
        page = self.open("/?incident=node-dead.node-3.1765000000000")
        page.wait_for("it has the error", lambda: "be shown" in page.text("#archive-note"))
        self.kill(2)
        page.shown(".step")
        self.assertEqual(page.text("#archive-note"), "")


class OldDataTests(ThreeNodesCase):
    def test_no_view_speaks_of_the_present_while_the_daemon_is_dead(self) -> None:
        self.tell(self.nodes[1], elected(1, 1))
        page = self.open("/?shard=1&view=table")
        page.wait_for("the shard is shown", lambda: "Led by" in page.part("shard") and "events/s" in page.text("#rate"))
        self.daemon.kill()
        page.fast_forward("it is stale", lambda: page.mode == "stale")
        self.assertRegex(page.text("[data-part=shard] .panel-heading p"), r"^At [\d:]+: ")
        self.assertEqual(page.text("#rate"), "")
        self.assertNotIn("live", page.find("#timeline-plot")[0].get_attribute("aria-valuetext"))
        page.press(Keys.ESCAPE)
        self.assertRegex(page.shown("[data-shard='1']").get_attribute("aria-label"), r"^At [\d:]+: ")
        self.assertRegex(page.text("#shards-note"), r"^as of [\d:]+$")
        self.assertNotIn("/s", page.run("return document.querySelector('#story').innerText"))
        page.press("e")
        page.wait_for("the table says so", lambda: "No new events have arrived since" in page.text(".event-status"))

    def test_a_summary_from_a_request_does_not_stand_under_the_time_of_the_silent_stream(self) -> None:
        page = self.open("/health")
        # After a failure, the page asks for the incidents again at once, and not only after 30 s.
        visit_with_break(page, f"http://127.0.0.1:{self.daemon.http_port}/", ["GET /api/incidents$"], FAILS)
        page.wait_for("all is well", lambda: "are up" in page.part("headline") and page.text("#clock"))
        set_break(page, [""], HANGS)
        page.fast_forward("it is stale", lambda: "has had no data" in page.part("headline"))
        self.kill(3)
        self.daemon.wait_until(lambda: "died" in self.daemon.get("/api/incidents")[1]["summary"]["title"])
        silent_since = page.text("#clock")
        page.run(RECORD_HEADERS)
        set_break(page, ["SOCKET"], HANGS)
        page.wait_for("the death is shown", lambda: "Node 3 died" in page.part("headline"))
        with_death = [header for header in page.run("return [...headers]") if "Node 3 died" in header]
        self.assertTrue(with_death)
        self.assertEqual([header for header in with_death if silent_since in header], [])

    def test_an_earlier_time_says_why_it_is_grey_and_claims_nothing_beyond_the_log(self) -> None:
        oldest_ms = self.daemon.get("/api/stats")[1]["oldest_event_ms"]
        page = self.open(f"/?at={oldest_ms - 60_000}")
        page.wait_for(
            "it is loaded", lambda: "Nothing is stored" in page.part("headline") and page.count_requests("at=")
        )
        page.wait_for("the story is loaded", lambda: "Loading" not in page.part("calm"))
        self.assertNotIn("None", page.part("calm"))
        page.press(Keys.END)
        page.wait_for("it is live", lambda: "None since" in page.part("calm"))
        page.press(" ")
        page.wait_for("the claim ends at the shown time", lambda: "None from" in page.part("calm"))
        self.daemon.kill()
        page.fast_forward("it says why", lambda: "ow: this page gets no data" in page.part("second"))


class TimeWithoutDataTests(ThreeNodesCase):
    def test_a_link_to_the_future_shows_the_present(self) -> None:
        page = self.open(f"/?at={time.time_ns() // 1_000_000 + 3 * HOUR_MS}")
        page.wait_for("the nodes are shown", lambda: "are up" in page.part("headline"))
        self.assertEqual((page.mode, page.text("#live-word")), ("live", "Live"))
        page.wait_for("the URL has no time", lambda: "at" not in query(page))

    def test_a_stopped_daemon_blames_no_node_and_its_past_is_not_loading(self) -> None:
        self.tell(self.nodes[1], elected(1, 1))
        page = self.open()
        page.wait_for("the leader is shown", lambda: page.leads("1", shard=1))
        # The daemon waits for a client that does not answer its close. Meanwhile it answers only requests.
        sleeper = socket.create_connection(("127.0.0.1", self.daemon.http_port))
        self.addCleanup(sleeper.close)
        sleeper.sendall(HANDSHAKE)
        self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 2)
        page.run(RECORD_HEADERS)
        self.daemon.end()
        page.fast_forward("it has no data", lambda: "has had no data" in page.part("headline"))
        headers = page.run("return [...headers].join()")
        self.assertIn("has had no data", headers)
        self.assertNotRegex(headers, "[Nn]o node|proxy")
        page.press(Keys.LEFT)
        page.fast_forward("it says why", lambda: "The daemon does not answer." in page.part("headline"))
        self.assertNotRegex(page.run("return document.body.innerText"), "(?i)loading")


class NewLogTests(ThreeNodesCase):
    def restart_with_an_empty_log(self, proxy: Proxy) -> None:
        """The page reaches the new daemon when the proxy is released."""
        proxy.hold()
        for node in self.nodes.values():
            node.close(0)
        self.daemon.kill()
        self.daemon = self.start_daemon()

    def open_with_incident(self, *, refused: str = "") -> tuple[Page, Proxy]:
        self.kill(3)
        proxy = Proxy(self.daemon.http_port, refused=refused)
        self.addCleanup(proxy.close)
        page = self.open(port=proxy.port)
        page.wait_for("the incident has a button", lambda: page.find("#blocks button") and page.find("#rows .row"))
        return page, proxy

    def test_the_button_of_an_old_incident_is_removed(self) -> None:
        page, proxy = self.open_with_incident()
        self.restart_with_an_empty_log(proxy)
        proxy.release(self.daemon.http_port)
        page.wait_for("it is empty", lambda: page.mode == "empty")
        self.assertEqual(page.find("#blocks button"), [])

    def test_a_chosen_incident_and_a_filter_for_a_node_end_with_their_log(self) -> None:
        self.forgiven += "|status of 404"
        page, proxy = self.open_with_incident()
        page.shown("#blocks button").click()
        page.press("i")
        Select(page.shown(".incident-filter select")).select_by_value("3")
        page.wait_for("the URL has the choice", lambda: "incident" in query(page))
        self.restart_with_an_empty_log(proxy)
        self.tell(self.connect(7, "node-7"), alive(7))
        proxy.release(self.daemon.http_port)
        page.wait_for("it says so", lambda: "be shown: there is no incident" in page.text("#archive-note"), 30)
        page.wait_for("the filter is dropped", lambda: "Node 3 is gone" in page.text("#notice"), 20)
        page.wait_for("the URL has no choice", lambda: "incident" not in query(page))

    def test_the_label_of_a_simulation_ends_with_its_log(self) -> None:
        self.daemon = self.start_daemon()
        cluster = self.start_cluster("--nodes=3", "--shards=3", "--rate=10")
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        page = self.open(port=proxy.port)
        page.wait_for("it has the label", lambda: page.text("#origin") == "Simulated cluster")
        self.restart_with_an_empty_log(proxy)
        cluster.stop()
        proxy.release(self.daemon.http_port)
        page.wait_for("it is empty", lambda: page.mode == "empty")
        self.assertEqual(page.text("#origin"), "")

    def test_a_page_that_polls_forgets_the_old_nodes_and_shows_the_new_ones(self) -> None:
        page, proxy = self.open_with_incident(refused="/ws/events")
        page.wait_for("it polls", lambda: "New data arrives" in page.part("second"))
        # The page sees no outage, and the new log has more changes than the old one had.
        self.daemon = self.start_daemon()
        self.tell(self.connect(7, "node-7"), alive(7), *(elected(shard, 7) for shard in range(96)))
        self.daemon.wait_until(lambda: len(self.daemon.get("/api/cluster")[1]["statuses"]) > 96)
        proxy.hold()
        proxy.release(self.daemon.http_port)
        page.wait_for("the new leader is shown", lambda: page.leads("7", shard=1) and page.mode == "live")
        self.assertEqual([row.get_attribute("data-node") for row in page.find("#rows .row")], ["7"])


class PointerTests(ThreeNodesCase):
    def test_a_mouse_that_rests_near_the_present_sees_a_node_die(self) -> None:
        page = self.open("/?window=20s")
        page.wait_for("the nodes are shown", lambda: page.text("#rows [data-node='2'] .status") == "up")
        box = page.box("#timeline-plot")
        # The plots end where the time line does.
        x, y = box["right"] - 20, page.box("#rows")["y"] + 30
        page.command("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=y)
        page.wait_for("it points", lambda: page.text("#values-note") == "At pointer")
        self.kill(2)
        page.wait_for("its row says so", lambda: page.text("#rows [data-node='2'] .status") == "dead", 20)
        self.assertEqual(page.text("#values-note"), "At pointer")

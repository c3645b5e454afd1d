"""The page and the wall while nginx answers in place of the daemon."""

import re
import time
from pathlib import Path
from typing import Any

from tests.support.events.decoded import event_json
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive
from tests.support.page.chromium import HIDE_TAB, Page
from tests.support.page.late_answers import deliver_answers, reload_and_hold_answers
from tests.support.processes.reverse_proxies import Nginx

_SERVER = """
map $http_upgrade $vizd_connection { default upgrade; "" ""; }
server {
    listen PORT;
    location / {
        if (-f "NO_ROUTE") { return 404; }
        if (-f "EXPIRED") { return 200 "<h1>Sign in</h1>"; }
        proxy_pass http://127.0.0.1:DAEMON;
        proxy_set_header Host $http_host;
        proxy_http_version 1.1;
        proxy_set_header Upgrade UPGRADE;
        proxy_set_header Connection $vizd_connection;
    }
}
"""
"""While the file ``NO_ROUTE`` exists, nginx answers each new request with 404; while ``EXPIRED`` does, with a page."""
ALL_UP = "All 3 nodes are up - NoriKV"
NO_DATA = "No data - NoriKV"
SEVERAL_RETRIES_S = 6
"""In this time, enough sockets fail for the page to decide whether only WebSockets are blocked."""
_CLOCK_AN_HOUR_BEHIND = "{ const now = Date.now; Date.now = () => now() - 3_600_000; }"


def seconds_without_data(headline: str) -> float:
    """Return for how long a headline says that the page has had no data; 0 if it does not say so."""
    found = re.match(r"This page has had no data for ([\d.]+) s", headline)
    return float(found[1]) if found else 0


class NginxTests(PageTestCase):
    # The browser reports each failed request, and the page cannot prevent that.
    forgiven = rf"{STOPPED_SERVER}|status of (404|410|502)"

    def setUp(self) -> None:
        super().setUp()
        self.no_route = Path(self.mktemp()).absolute()
        self.expired = Path(self.mktemp()).absolute()
        self.connect_nodes()

    def connect_nodes(self) -> None:
        self.nodes = [self.connect(number, f"node-{number}") for number in (1, 2, 3)]
        for number, node in enumerate(self.nodes, 1):
            self.tell(node, alive(number))

    def kill_node_3(self) -> None:
        self.nodes[2].close(0)
        self.tell(self.nodes[0], event_json("Swim.Confirm", node=3))

    def start_nginx(self, *, passes_websockets: bool) -> int:
        """Start nginx in front of the daemon, and return its port."""
        replacements = {
            "DAEMON": str(self.daemon.http_port),
            "UPGRADE": "$http_upgrade" if passes_websockets else '""',
            "NO_ROUTE": str(self.no_route),
            "EXPIRED": str(self.expired),
        }
        nginx = Nginx(_SERVER, replacements)
        self.addCleanup(nginx.close)
        return nginx.ports[0]

    def open_behind_nginx(self, path: str, *, passes_websockets: bool = True) -> Page:
        page = self.open(path, port=self.start_nginx(passes_websockets=passes_websockets))
        page.wait_for("all is well", lambda: page.driver.title == ALL_UP)
        # The title can come from a request. A test may break the proxy only when the handshake is through it too.
        page.wait_for_answers()
        return page

    def test_the_wall_has_no_data_from_the_death_of_the_daemon_until_its_return(self) -> None:
        page = self.open_behind_nginx("/?wall")
        self.daemon.kill()
        page.fast_forward("it stays grey", lambda: seconds_without_data(page.text("#wall h1")) >= SEVERAL_RETRIES_S)
        self.assertEqual((page.mode, page.driver.title), ("stale", NO_DATA))

        self.daemon = self.start_daemon("--port", str(self.daemon.http_port))
        self.connect_nodes()
        page.wait_for("it is live again", lambda: page.mode == "live" and page.driver.title == ALL_UP)

    def test_after_a_login_has_expired_the_rows_are_stale_and_the_sign_in_page_is_no_file_or_report(self) -> None:
        page = self.open_behind_nginx("/")
        page.wait_for("the rows are shown", lambda: page.text("#rows [data-node='3'] .status") == "up")
        self.expired.touch()
        self.kill_node_3()
        page.wait_for("the stream tells the death", lambda: page.part("headline").startswith("Node 3 died"))
        self.assertEqual((page.mode, page.text("#rows [data-node='3'] .status")), ("stale", "was up"))
        self.assertIn("If a login has expired, reload the page", page.part("second"))
        self.assertEqual(page.driver.title, "✖ Node 3 died - NoriKV")

        page.wait_for("the incident is shown", lambda: page.find(".step"))
        for key, notice in (("s", "Not saved"), ("r", "Not copied")):
            page.press(key)
            expected = f"{notice}: the answer is not from the daemon"
            page.wait_for(expected, lambda expected=expected: page.text("#notice") == expected)

        self.expired.unlink()
        page.wait_for("it is live again", lambda: page.mode == "live")
        self.assertEqual(page.text("#rows [data-node='3'] .status"), "dead")

    def test_after_a_login_has_expired_the_wall_says_why_it_knows_no_node(self) -> None:
        page = self.open_behind_nginx("/?wall")
        self.expired.touch()
        page.fast_forward("it says why", lambda: "If a login has expired" in page.text("#wall .label"))
        self.assertNotIn("up", page.text("#wall .tiles"))

    def test_the_title_of_a_background_tab_has_no_data_after_the_death_of_the_daemon(self) -> None:
        page = self.open_behind_nginx("/")
        page.run(HIDE_TAB)
        self.daemon.kill()
        page.fast_forward("the title says so", lambda: page.driver.title == NO_DATA)

    def test_a_page_that_polls_has_no_data_during_a_404_and_then_shows_a_death(self) -> None:
        page = self.open_behind_nginx("/?events=true", passes_websockets=False)
        page.wait_for("it polls", lambda: "New data arrives every 2 s" in page.part("second"))
        self.no_route.touch()
        page.fast_forward("it has no data", lambda: seconds_without_data(page.part("headline")))
        self.assertNotIn("New data arrives", page.part("second"))
        page.fast_forward("the table says why", lambda: "Not loaded: HTTP 404" in page.part("events"))

        self.no_route.unlink()
        self.kill_node_3()
        page.wait_for("the death is shown", lambda: page.part("headline").startswith("Node 3 died"))
        page.wait_for("the table has its event", lambda: "Confirm" in page.text(".event-scroller"))
        page.wait_for("it is live", lambda: page.mode == "live")

    def test_a_page_that_polls_and_shows_the_past_claims_no_new_data_from_a_dead_daemon(self) -> None:
        page = self.open_behind_nginx("/", passes_websockets=False)
        page.wait_for("it polls", lambda: "New data arrives" in page.part("second"))
        page.press(" ")
        page.wait_for("the past is shown", lambda: page.part("headline").startswith("At "))
        page.wait_for("it still polls", lambda: "New data arrives" in page.part("second"))
        self.daemon.kill()
        page.fast_forward("it is grey", lambda: page.find("html[data-stale]"))
        self.assertNotIn("New data arrives", page.part("second"))

    def test_a_page_that_has_just_begun_to_poll_shows_a_death_with_its_next_polls(self) -> None:
        page = self.open_behind_nginx("/", passes_websockets=False)
        reload_and_hold_answers(page, "api/incidents")
        page.wait_for("it polls", lambda: page.count_requests("api/timeline"))
        self.assertEqual(page.run("return requests.sent"), 1, "two requests for the incidents overlap")
        self.kill_node_3()
        page.run("performance.clearResourceTimings()")
        deliver_answers(page)
        page.wait_for("the death is shown", lambda: page.part("headline").startswith("Node 3 died"))
        # The coverage is polled as often as the summary, so its requests count the polls.
        self.assertLess(page.count_requests("api/coverage"), 5)

    def test_a_page_that_polls_shows_the_time_or_the_ended_incident_of_its_link(self) -> None:
        def incidents() -> list[dict[str, Any]]:
            return self.daemon.get("/api/incidents")[1]["incidents"]

        self.kill_node_3()
        self.daemon.wait_until(lambda: "died" in self.daemon.get("/api/incidents")[1]["summary"]["title"])
        dead_ms = time.time_ns() // 1_000_000
        port = self.start_nginx(passes_websockets=False)
        page = self.open(f"/?at={dead_ms}", port=port)
        page.wait_for("that time is shown", lambda: re.match(r"At [\d:]+: Node 3 died", page.part("headline")))
        self.assertIn("No WebSocket", page.part("second"))

        self.tell(self.connect(3, "node-3"), alive(3))
        self.tell(self.nodes[0], alive(3))
        self.daemon.wait_until(lambda: all(step["over"] for step in incidents()[0]["steps"]))
        page.command("Page.addScriptToEvaluateOnNewDocument", source=_CLOCK_AN_HOUR_BEHIND)
        page.visit(f"http://127.0.0.1:{port}/?incident={incidents()[0]['id']}")
        page.wait_for("its time is shown", lambda: re.match(r"At [\d:]+: Node 3 ", page.part("headline")))
        self.assertIn("No WebSocket", page.part("second"))

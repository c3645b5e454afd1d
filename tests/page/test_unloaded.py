"""What the page has not loaded is not stated as a fact, and the data of another filter or time does not stand in."""

from tests.support.events.decoded import event_json
from tests.support.page.breaks import CUT, FAILS, HANGS, requested, set_break, visit_with_break
from tests.support.page.case import DeadNodeCase, PageTestCase, alive

INCIDENTS = r"GET /api/incidents$"
COUNT = "[data-part=incidents] .panel-heading p"
_RECORD_HEADLINES = """
const headline = document.querySelector("#headline");
window.headlines = new Set();
const options = {childList: true, characterData: true, subtree: true};
new MutationObserver(() => headlines.add(headline.textContent)).observe(headline, options);
"""


class UnloadedTests(DeadNodeCase):
    def setUp(self) -> None:
        super().setUp()
        self.page = self.open("/health")

    def visit(self, query: str, *patterns: str, mode: str = HANGS) -> None:
        visit_with_break(self.page, f"http://127.0.0.1:{self.daemon.http_port}/?{query}", patterns, mode)

    def visible(self, selector: str) -> str:
        return self.page.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def test_the_list_does_not_count_the_incidents_of_the_stream_as_those_of_the_log(self) -> None:
        page = self.page
        self.visit("incidents=true", INCIDENTS, mode=FAILS)
        page.shown("[data-part=incidents] .incident")
        self.assertRegex(page.text(COUNT), r"^(Loading|Not loaded)\. The list may be incomplete\.$")
        set_break(page)
        page.wait_for("it counts", lambda: "in the log" in page.text(COUNT))

    def test_after_an_interruption_the_list_does_not_count_until_it_is_loaded_again(self) -> None:
        page = self.page
        self.visit("incidents=true")
        page.wait_for("it counts", lambda: "in the log" in page.text(COUNT) and "loading" not in page.part("shards"))
        page.wait_for("it has the history", lambda: page.count_requests("api/history?types=shard"))
        set_break(page, ["SOCKET", INCIDENTS], CUT)
        set_break(page, [INCIDENTS], FAILS)
        page.wait_for("it does not count", lambda: "may be incomplete" in page.text(COUNT))

    def test_a_node_whose_verdict_loads_does_not_say_that_it_has_no_data(self) -> None:
        page = self.page
        at_ms = self.daemon.get("/api/stats")[1]["oldest_event_ms"] + 1
        self.visit(f"at={at_ms}", r"GET /api/cluster\?from=")
        page.wait_for("the verdicts load", lambda: page.text("#rows [data-node='3'] .status") == "loading")
        self.assertNotIn("no data", page.text("#rows"))

    def test_a_page_that_has_polled_keeps_its_headline_when_the_websocket_returns(self) -> None:
        page = self.page
        self.forgiven = "/refused"
        self.visit("")
        page.wait_for("it has the stream", lambda: page.part("headline").startswith("Node 3 died"))
        set_break(page, ["SOCKET"], FAILS)
        page.fast_forward("it polls", lambda: "No WebSocket" in page.part("second"))
        page.run(_RECORD_HEADLINES)
        set_break(page)
        # In real time: a skip while the body of a poll is read would make that poll late.
        page.wait_for("it has the stream again", lambda: "No WebSocket" not in page.part("second"))
        page.wait_for("it has caught up", lambda: page.mode == "live")
        self.assertEqual([each for each in page.run("return [...headlines]") if "no data" in each], [])

    def test_a_page_that_connects_does_not_say_that_the_log_lacks_a_node_or_a_shard(self) -> None:
        page = self.page
        for part in ("node", "shard"):
            self.visit(f"{part}=2", "")
            self.assertRegex(page.shown(f"[data-part={part}] .panel-heading p").text, r"^(Loading|Not loaded)\.$")
            self.visit(f"{part}=99")
            page.wait_for("it knows", lambda part=part: f"The log has nothing about this {part}" in page.part(part))

    def test_the_rows_of_the_old_filter_do_not_stand_under_the_new_one(self) -> None:
        page = self.page
        self.visit("events=true")
        page.wait_for("it has rows", lambda: "LeaderElected" in self.visible(".event-rows"))
        set_break(page, [r"GET /api/history\?types=Swim"], HANGS)
        page.run("document.querySelector('.event-filter [type=text]').focus()")
        page.command("Input.insertText", text="Swim")
        page.wait_for("it is requested", lambda: requested(page, "types=Swim"))
        page.wait_for("they are hidden", lambda: "LeaderElected" not in self.visible(".event-rows"))
        # They must not stay until the request has failed.
        self.assertNotRegex(page.part("events"), "no data has arrived|No event matches")
        set_break(page)
        page.wait_for("the new rows are shown", lambda: "Confirm" in self.visible(".event-rows"))

    def test_the_measurements_of_the_present_do_not_stand_under_an_earlier_time(self) -> None:
        page = self.page
        self.visit("view=table")
        page.wait_for("they are shown", lambda: "Elections of" in page.text(".shard-table"))
        set_break(page, [r"GET /api/shards\?at="], HANGS)
        page.press(" ")
        page.wait_for("they are gone", lambda: "Elections of" not in page.text(".shard-table"))
        set_break(page)
        page.wait_for("those of that time are shown", lambda: "Elections of" in page.text(".shard-table"))


class StallTests(PageTestCase):
    def test_no_view_says_that_there_is_no_stall_until_the_stalls_are_loaded(self) -> None:
        node = self.connect()
        fsync = event_json("Wal.Fsync", 1, 0, node=1, ms=1)
        pressure = event_json("Lsm.WritePressureUpdate", 1, 0, node=1, ratio=0.9, high=True, threshold=0.6)
        self.tell(node, alive(1), fsync, pressure)
        page = self.open("/health", width=1920, height=1200)
        visit_with_break(page, f"http://127.0.0.1:{self.daemon.http_port}/", [r"GET /api/storage\?kinds=stall"], HANGS)

        def shows(in_limits: str, in_table: str) -> bool:
            self.tell(node, fsync, pressure)
            return in_limits in page.text(".limits") and in_table in page.part("storage")

        page.wait_for("the other values are shown", lambda: shows("90", "load"))
        self.assertNotIn("no stall", page.part("story"))
        set_break(page)
        page.wait_for("there is none", lambda: shows("no stalls", "no stall"))

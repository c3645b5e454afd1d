"""The page in Firefox. The other tests of the page use Chromium."""

from selenium.webdriver.common.keys import Keys

from tests.support.events.decoded import event_json
from tests.support.page.case import DeadNodeCase, PageTestCase, alive, elected
from tests.support.page.firefox import open_in_firefox


class FirefoxTests(PageTestCase):
    """One test covers the usual tasks, because each process of ``trial --jobs`` would start a browser of its own."""

    open_url = staticmethod(open_in_firefox)

    def test_a_user_sees_the_death_of_a_node_and_what_happened_before(self) -> None:
        nodes = [self.connect(number, f"node-{number}") for number in (1, 2, 3)]
        for number, node in enumerate(nodes, 1):
            self.tell(node, alive(number), elected(number, number))
        page = self.open()
        page.wait_for("the summary", lambda: page.part("headline") == "All 3 nodes are up, all 3 shards take writes.")

        nodes[2].close(0)
        self.tell(nodes[0], event_json("Swim.Confirm", node=3), elected(3, 1, term=2))
        page.wait_for("the death is the headline", lambda: "Node 3 died" in page.part("headline"))
        page.wait_for("the incident has steps", lambda: page.text("[data-part=incident] .step"))
        page.wait_for("the new leader is shown", lambda: page.leads("1", shard=3))
        self.assertEqual(page.run("return document.title"), "✖ Node 3 died - NoriKV")

        page.click(".step")
        page.wait_for("the time of the step is shown", lambda: page.mode == "past")
        page.wait_for("the link names it", lambda: "at=" in page.run("return location.search"))
        page.wait_for("the state at this time is loaded", lambda: page.part("headline").startswith("At "))
        page.press(Keys.ESCAPE)
        page.wait_for("it is live", lambda: page.mode == "live")

        page.press("e")
        page.wait_for("the death is listed", lambda: "node 3Swim.Confirmconfirmed dead" in page.part("events"))
        page.press(Keys.ESCAPE, "[")
        page.wait_for("the window is shorter", lambda: page.text("#windows [aria-pressed=true]").endswith("1 min"))
        page.press("c")
        page.wait_for("the link is copied", lambda: page.text("#notice") == "The link is copied.")
        page.press("s")
        page.wait_for("the file is saved", lambda: any(each.endswith(".vizd") for each in page.saved_files))


class LowWindowTests(DeadNodeCase):
    open_url = staticmethod(open_in_firefox)

    def test_the_first_click_on_the_time_line_does_not_move_the_table(self) -> None:
        page = self.open("/?view=table", width=1280, height=600)
        page.wait_for("it is loaded", lambda: page.text(".step") and "Elections of" in page.text(".table-note"))
        page.wait_for("the incident has a past", lambda: page.box("#blocks button")["width"] >= 30)
        page.run("scrollTo(0, 200)")
        table_top = page.box(".scroller")["top"]

        plot = page.box("#timeline-plot")
        page.click_at(plot["right"] - 15, plot["top"] + 55)
        page.wait_for("the past is loaded", lambda: page.part("headline").startswith("At "))
        self.assertEqual(page.box(".scroller")["top"], table_top)

"""The page of a cluster with a dead node: what an operator looks for, with unusual browsers, windows and proxies."""

import base64
import re
from urllib.parse import parse_qs, urlsplit

from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys

from tests.support.events.decoded import event_json
from tests.support.page.case import SHARDS, STOPPED_SERVER, DeadNodeCase, PageTestCase, alive, elected
from tests.support.page.chromium import HIDE_TAB, Page
from tests.support.page.event_table import EventTable
from tests.support.tcp_proxy import Proxy

_IN_VIEW = """
const {top, bottom, left, right} = document.querySelector(arguments[0]).getBoundingClientRect()
return top >= 0 && left >= 0 && bottom <= innerHeight && right <= innerWidth
"""
_COUNT_UNCOVERED = """
const isUncovered = row => {
    const {left, bottom} = row.getBoundingClientRect()
    return row.contains(document.elementFromPoint(left + 2, bottom - 2))
}
return [...document.querySelectorAll(arguments[0])].filter(isUncovered).length
"""
_DRAWN_PLOTS_HEIGHT = """
// The page notices a new size in one frame, and is drawn for it in the next.
const frame = () => new Promise(requestAnimationFrame)
return frame().then(frame).then(frame).then(() => document.querySelector('#rows').clientHeight)
"""

_SELECT_BEGIN = """
const text = [...document.querySelector(arguments[0]).childNodes].find(each => each.data?.startsWith('The'))
getSelection().setBaseAndExtent(text, 0, text, 11)
"""
_WITHOUT_INCIDENTS = """
const [plainFetch, PlainSocket] = [fetch, WebSocket]
window.fetch = (url, options) => String(url).includes('incidents') ? new Promise(() => {}) : plainFetch(url, options)
window.WebSocket = class extends PlainSocket {
    constructor(url, ...rest) { super(String(url).replace('incidents=true', ''), ...rest) }
}
"""
_CLICK_TWICE_WITH_SLOW_SEARCH = """
const [step, plainFetch] = [arguments[0], fetch]
const {promise: released, resolve: release} = Promise.withResolvers()
const frame = () => new Promise(requestAnimationFrame)
// The search waits until the page has got the answer about the step's own time, and has been drawn again.
window.fetch = async (url, options) => {
    if (!url.pathname.endsWith('api/incidents') || !url.searchParams.has('at')) return plainFetch(url, options)
    if (url.searchParams.has('from')) return released.then(() => plainFetch(url, options))
    const response = await plainFetch(url, options)
    await response.clone().json()
    frame().then(() => step.dispatchEvent(new Event('pointerenter'))).then(frame).then(frame).then(release)
    return response
}
window.seen = []
const text = selector => document.querySelector(selector).textContent.replace(/\\d\\d:\\d\\d:\\d\\d/, 'TIME')
new MutationObserver(() => {
    if (document.documentElement.dataset.mode !== 'past') return
    const shown = ['#headline', '[data-node="3"] .status', '#shards-note'].map(text).join(' | ')
    if (shown !== seen.at(-1)) seen.push(shown)
}).observe(document.body, {subtree: true, childList: true, characterData: true})
step.click()
step.click()
"""
_ICON = "return document.querySelector('link[rel=icon]').href"
_ALLOW_NOTIFICATIONS = """
window.notifications = []
window.Notification = class {
    static permission = 'granted'
    constructor(title) { notifications.push(title) }
    close() { window.isClosed = true }
}
document.hasFocus = () => false
"""


class WindowSizeTests(DeadNodeCase):
    """The problem is in view at any size."""

    def test_the_problem_is_in_view_in_small_windows_and_zoomed_pages(self) -> None:
        page = self.open_incident()
        for width, height in ((1440, 900), (1024, 768), (960, 600), (390, 844)):
            page.resize(width, height)
            for part in ("#headline", ".step", ".effects"):
                page.wait_for(f"{part} is in view at {width}x{height}", lambda part=part: page.run(_IN_VIEW, part))

    def test_a_large_window_shows_the_shards_over_time_in_larger_type(self) -> None:
        page = self.open_incident(width=2560, height=1440)
        page.wait_for("the shards are shown", lambda: len(page.find("[data-shard]")) == SHARDS)
        self.assertEqual(page.shown("#shards").get_attribute("data-view"), "history")
        last = page.find("[data-shard]")[-1].rect
        self.assertGreater(last["y"] + last["height"], 0.75 * 1440)
        self.assertEqual(page.run("return getComputedStyle(document.body).fontSize"), "14px")

    def test_the_plots_make_room_for_a_chosen_table_and_take_it_back(self) -> None:
        page = self.open_incident()
        # In the lower window, the page scrolls.
        for window in ((1536, 730), (1366, 650)):
            page.resize(*window)
            page.wait_for("the whole grid is in view", lambda: page.run(_COUNT_UNCOVERED, ".grid-rows p") == 3)
            plots_height = page.run(_DRAWN_PLOTS_HEIGHT)
            page.shown("#shards-table").click()
            page.wait_for("four shards are in view", lambda: page.run(_COUNT_UNCOVERED, ".scroller tbody tr") >= 4)
            self.assertLess(page.run(_DRAWN_PLOTS_HEIGHT), plots_height)
            page.shown("#shards-leaders").click()
            self.assertEqual(page.run(_DRAWN_PLOTS_HEIGHT), plots_height)

    def test_a_print_is_one_sheet_with_room_for_the_window_the_story_and_a_header(self) -> None:
        page = self.open_incident()
        for window, paper in (((1366, 650), (1446, 1680)), ((1080, 1920), (1160, 2000)), ((720, 600), (874, 1680))):
            page.resize(*window)
            pdf = base64.b64decode(page.command("Page.printToPDF", preferCSSPageSize=True)["data"])
            [sheet] = re.findall(rb"/MediaBox \[0 0 ([\d.]+) ([\d.]+)\]", pdf)
            # A PDF has 72 points to the inch, and CSS has 96 pixels.
            for points, pixels in zip(sheet, paper, strict=True):
                self.assertApproximates(float(points) * 96 / 72, pixels, 2)
        self.assertEqual(page.run("return document.adoptedStyleSheets[0].cssRules[0].style.margin"), "40px")
        # As in Firefox, the viewport of this print is not the sheet.
        page.command("Emulation.setEmulatedMedia", media="print")
        self.assertEqual(page.shown("#page").rect["height"], 1600)


class AdviceTests(PageTestCase):
    def test_the_story_says_what_to_do_and_a_click_selects_a_command(self) -> None:
        self.tell(self.connect(), elected(7, 1), elected(7, 2))
        page, command = self.open(), ".advice code:not(:empty)"
        page.wait_for("there is advice", lambda: page.find(command))
        self.assertIn("What to do", page.part("incident"))
        page.shown(command).click()
        self.assertEqual(page.run("return getSelection().toString().trim()"), page.text(command))
        self.assertIn("vizctl history", page.text(command))


class EventTests(DeadNodeCase):
    def test_all_events_but_gauges_are_shown_first_and_gauges_on_request(self) -> None:
        page = self.open_incident()
        page.press("e")
        table = EventTable(page)
        table.wait_for_text("Swim.Confirm confirmed dead")
        self.assertNotIn("fsync", table.text)
        page.shown(".event-filter [type=checkbox]").click()
        table.wait_for_text("node 2 1 Wal.Fsync fsync 49 ms")
        page.press(Keys.ESCAPE, "/", "shard 5 db-9")
        page.wait_for("the unknown word is named", lambda: "“db-9” is no node, shard, type or kind" in table.status)

    def test_the_table_has_the_node_the_shard_or_the_step_from_which_it_is_opened(self) -> None:
        page = self.open("/?node=2")
        table = EventTable(page)
        page.shown("[data-part=node] .to-events").click()
        self.assertEqual({row.node for row in table.loaded_rows()}, {"node 2"})
        page.press(Keys.ESCAPE)
        page.shown("[data-part=node]")
        page.press(Keys.ESCAPE)
        page.shown("[data-shard='5']").click()
        page.press("e")
        self.assertEqual({row.shard for row in table.loaded_rows()}, {"5"})
        page.press(Keys.ESCAPE, Keys.ESCAPE)
        page.shown(".step button").click()
        # The effects of that time appear above the steps, and would move the button away during the click.
        self.wait_for_past_death(page)
        page.shown(".step .more").click()
        self.assertEqual(({row.node for row in table.loaded_rows()}, page.mode), ({"node 3"}, "past"))

    def test_the_step_of_a_death_shows_the_dead_node_and_its_events_begin_at_its_own_time(self) -> None:
        page = self.open_incident()
        table = EventTable(page)
        text = "Swim confirmed node 3 as dead."
        (step,) = page.wait_for("it is listed", lambda: [each for each in page.find(".step") if text in each.text])
        step.click()
        self.wait_for_past_death(page)
        self.assertEqual(page.text(".step[aria-current=time] .text"), text)
        shown_ms = page.run("return Date.parse(document.querySelector('#clock').dateTime)")
        page.wait_for("the link has the shown instant", lambda: table.parameter("at") == str(shown_ms))
        page.driver.refresh()
        self.wait_for_past_death(page)
        self.assertEqual(page.run("return Date.parse(document.querySelector('#clock').dateTime)"), shown_ms)
        self.assertEqual(page.shown(".step[aria-current=time] .text").text, text)
        page.press("e")
        self.assertEqual({row.node for row in table.loaded_rows()}, {"node 3"})
        incidents = page.run("return fetch('api/incidents').then(response => response.json())")["incidents"]
        (at_ms,) = (each["at_ms"] for incident in incidents for each in incident["steps"] if each["text"] == text)
        self.assertEqual(table.parameter("at"), str(at_ms))
        page.press(Keys.ESCAPE)
        self.wait_for_past_death(page)

    def test_a_step_is_loading_until_the_page_has_the_answer_that_includes_it(self) -> None:
        page = self.open_incident()
        text = "Swim confirmed node 3 as dead."
        (step,) = page.wait_for("it is listed", lambda: [each for each in page.find(".step") if text in each.text])
        page.run(_CLICK_TWICE_WITH_SLOW_SEARCH, step)
        self.wait_for_past_death(page)
        first, *later = page.run("return seen")
        self.assertEqual(first, "Loading TIME. | loading | loading")
        self.assertEqual([each for each in later if not each.startswith("At TIME: Node 3 died")], [])

    def test_a_number_after_a_shard_selects_a_further_shard(self) -> None:
        table = EventTable(self.open("/?events=true"))
        table.type_filter("shard 3 and 4")
        self.assertEqual({(row.shard, row.node) for row in table.loaded_rows()}, {("3", "node 1"), ("4", "node 2")})

    def test_the_row_of_a_death_and_its_link_show_the_dead_node(self) -> None:
        page = self.open_incident()
        page.press("e")
        table = EventTable(page)
        (row,) = (each for each in table.loaded_rows() if each.kind == "Swim.Confirm")
        table.cell(row, "time").click()
        self.wait_for_past_death(page)
        page.wait_for("the row has a link", lambda: table.parameter("event"))
        page.driver.refresh()
        self.wait_for_past_death(page)

    def wait_for_past_death(self, page: Page) -> None:
        page.wait_for("the node is dead", lambda: re.match("At .*Node 3 died", page.part("headline")))


class DetailTests(DeadNodeCase):
    """What opens in the place of the incident."""

    def test_a_node_opens_and_a_second_one_beside_it(self) -> None:
        page = self.open_incident()
        names = [page.shown(f"[data-node='{node}'] .name") for node in (1, 2)]
        names[0].click()
        page.wait_for("node 1 is open", lambda: "Node 1" in page.part("node"))
        keys = ActionChains(page.driver).key_down(Keys.SHIFT)
        keys.click(names[1]).key_up(Keys.SHIFT).perform()
        page.wait_for("node 2 is open, too", lambda: page.find("[data-part=node][data-two]"))
        self.assertIn("Node 2", page.part("node"))
        overflows = "return [...document.querySelector('[data-two]').children].map(d => d.scrollWidth - d.clientWidth)"
        self.assertEqual(page.run(overflows), [0, 0])
        page.press(Keys.ESCAPE)
        page.shown("[data-part=incident]")

    def test_a_shard_opens_with_its_leaders(self) -> None:
        page = self.open_incident()
        page.shown("[data-shard='5']").click()
        page.wait_for("its leader is listed", lambda: "node 1 elected" in page.part("shard"))
        page.wait_for("the one before is listed", lambda: "node 3" in page.part("shard"))

    def test_dragging_over_a_plot_compares_this_time_with_the_time_before(self) -> None:
        page = self.open_incident()
        plot = page.shown("#plot")
        drag = ActionChains(page.driver).move_to_element_with_offset(plot, 0, 0).click_and_hold()
        drag.move_by_offset(60, 0).move_by_offset(60, 0).release().perform()
        page.shown("[data-part=comparison]")
        page.wait_for("the link names the time", lambda: "compare=" in page.driver.current_url)

    def test_a_drag_continues_below_the_plots(self) -> None:
        page = self.open_incident("/?window=20s")
        page.press(" ")
        page.wait_for("it is paused", lambda: page.mode == "past")
        plot = page.shown("#plot")
        drag = ActionChains(page.driver, duration=0).move_to_element(plot).click_and_hold()
        drag.move_by_offset(60, 0).move_by_offset(120, plot.rect["height"] // 2 + 40).release().perform()
        link = page.wait_for("it is compared", lambda: re.search(r"compare=(\d+)-(\d+)", page.driver.current_url))
        span_ms = int(link[2]) - int(link[1])
        ms_per_pixel = 20_000 / page.shown("#timeline-plot").rect["width"]
        self.assertApproximates(span_ms / ms_per_pixel, 180, 10)

    def test_the_incident_is_saved_as_a_file(self) -> None:
        page = self.open_incident()
        page.press("s")
        page.wait_for("it is saved", lambda: page.text("#notice").startswith("Saved as "))
        self.assertRegex(page.text("#notice"), r"node-\w+.*\.vizd\.$")

    def test_a_selection_survives_a_new_age_and_a_step_can_be_selected(self) -> None:
        page = self.open_incident()
        page.run(_SELECT_BEGIN, "#second")
        before = page.text("#second")
        page.wait_for("the age has changed", lambda: page.text("#second") != before)
        self.assertEqual(page.run("return String(getSelection())"), "The problem")
        text = page.shown(".step .text")
        begin = ActionChains(page.driver).move_to_element_with_offset(text, 1 - text.size["width"] // 2, 0)
        begin.click_and_hold().move_by_offset(40, 0).release().perform()
        self.assertIn("Node", page.run("return String(getSelection())"))
        page.press("e")
        page.wait_for("it has drawn again", lambda: page.find("#events:not([hidden]) .event-row"))
        page.wait_for("it is live", lambda: page.mode == "live")
        page.shown("#blocks button").click()
        page.wait_for("the link names the incident", lambda: "incident=" in page.driver.current_url)
        page.press(Keys.END)
        page.wait_for("it no longer does", lambda: "incident=" not in page.driver.current_url)


class TimeZoneTests(DeadNodeCase):
    def test_the_zone_is_shown_and_a_click_switches_to_utc_which_the_link_keeps(self) -> None:
        page = self.open("/health")
        page.command("Emulation.setTimezoneOverride", timezoneId="Asia/Kolkata")
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.wait_for("the zone of the browser is shown", lambda: page.shown("#zone").text == "GMT+5:30")
        local = page.text(".step time")
        page.shown("#zone").click()
        page.wait_for("UTC is shown", lambda: page.text("#zone") == "UTC")
        page.wait_for("all times follow", lambda: page.text(".step time") != local)
        page.wait_for("the link keeps it", lambda: "zone=utc" in page.driver.current_url)
        page.visit(page.driver.current_url)
        page.wait_for("it is still UTC", lambda: page.text("#zone") == "UTC")


class BrowserTests(DeadNodeCase):
    """Browsers and proxies that withhold something from the page."""

    forgiven = STOPPED_SERVER

    def prepared(self, script: str) -> Page:
        """Return a tab in which ``script`` runs before each page."""
        page = self.open("/health")
        added = page.command("Page.addScriptToEvaluateOnNewDocument", source=script)
        self.addCleanup(page.command, "Page.removeScriptToEvaluateOnNewDocument", **added)
        return page

    def test_without_the_answers_of_the_daemon_it_states_nothing(self) -> None:
        page = self.prepared(_WITHOUT_INCIDENTS)
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.wait_for("the nodes are shown", lambda: page.has_data and "Loading." in page.part("calm"))
        self.assertNotIn("None", page.part("calm"))
        self.assertNotEqual(page.text("#live-word"), "Live")

    def test_it_works_in_a_browser_that_blocks_cookies(self) -> None:
        page = self.prepared(
            "Object.defineProperty(window, 'sessionStorage', {get() { throw new DOMException('', 'SecurityError') }})"
        )
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.wait_for("the incident is shown", lambda: page.find(".step"))

    def test_a_download_shows_its_progress_and_ends_when_no_data_arrives(self) -> None:
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        page = self.open(port=proxy.port)
        page.wait_for("the incident is shown", lambda: page.find(".step"))
        proxy.hold()
        notice = page.run("document.querySelector('#save-file').click(); return notice.textContent")
        self.assertEqual(notice, "Loading the events: 0 B.")
        page.skip_time(15)
        page.wait_for("it says why", lambda: page.text("#notice") == "Not saved: no data has arrived for 15 s")

    def test_a_browser_that_has_the_permission_but_cannot_notify_says_so(self) -> None:
        page = self.prepared(_ALLOW_NOTIFICATIONS.replace("notifications.push(title)", "throw new TypeError()"))
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.wait_for("the incident is shown", lambda: page.find(".step"))
        page.press("?")
        page.wait_for("it says so", lambda: "This browser has no notifications" in page.text("#help"))

    def test_without_its_scripts_the_page_says_what_is_missing(self) -> None:
        page = self.open("/health")
        page.command("Network.enable")
        page.command("Network.setBlockedURLs", urls=["*/static/main.min.js"])
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.shown("#missing")
        self.assertIn("static/", page.text("#missing"))

    def test_if_a_proxy_blocks_websockets_the_page_says_so_and_shows_the_cluster(self) -> None:
        page = self.open(port=self.port_without_websockets())
        page.fast_forward("the proxy is named", lambda: "proxy" in page.part("header"))
        page.wait_for("the incident is shown", lambda: "Node 3 " in page.part("headline") and page.find(".step"))
        page.wait_for("it is live", lambda: page.mode == "live")


class BackgroundTests(PageTestCase):
    forgiven = STOPPED_SERVER

    def test_the_title_and_the_icon_follow_in_a_background_tab_and_the_user_is_notified(self) -> None:
        nodes = [self.connect(number, f"node-{number}") for number in (1, 2, 3)]
        for number, node in enumerate(nodes, 1):
            self.tell(node, alive(number))
        page = self.open()
        page.wait_for("all is well", lambda: page.driver.title == "All 3 nodes are up - NoriKV")
        icon = page.run(_ICON)
        page.run(HIDE_TAB + _ALLOW_NOTIFICATIONS)
        nodes[2].close(0)
        self.tell(nodes[0], event_json("Swim.Confirm", node=3))
        page.wait_for("the title names the dead node", lambda: page.driver.title == "✖ Node 3 died - NoriKV")
        self.assertNotEqual(page.run(_ICON), icon)
        self.assertEqual(page.run("return notifications"), ["Node 3 died"])

        self.tell(self.connect(3, "node-3"), alive(3))
        self.tell(nodes[0], alive(3))
        page.wait_for("all is well again", lambda: page.driver.title == "All 3 nodes are up - NoriKV")
        # No further data arrives, so only a timer can close the notification.
        self.daemon.kill()
        page.wait_for("the page has no data", lambda: page.driver.title.startswith("No data"))
        page.skip_time(10)
        page.wait_for("the notification is closed", lambda: page.run("return window.isClosed"))
        self.assertEqual(page.run("return notifications"), ["Node 3 died"])


class PastTests(DeadNodeCase):
    forgiven = STOPPED_SERVER

    def test_an_earlier_time_is_called_loading_until_its_data_is_complete(self) -> None:
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        page = self.open(port=proxy.port)
        page.wait_for("the incident is shown", lambda: page.find(".step"))
        proxy.hold()
        page.press(" ")
        page.wait_for("it is loading", lambda: page.part("headline").startswith("Loading "))
        self.assertNotIn("nodes", page.part("header"))
        proxy.release(self.daemon.http_port)
        page.wait_for("the earlier state is shown", lambda: "Node 3 " in page.part("headline"))

    def test_previous_opens_the_incident_with_its_steps_and_time(self) -> None:
        page = self.open_incident()
        page.shown(".step").click()
        page.wait_for("its time is shown", lambda: page.mode == "past")
        page.wait_for("the step is marked", lambda: page.find(".step[aria-current=time]"))
        page.wait_for(
            "the link names the incident", lambda: "incident" in parse_qs(urlsplit(page.driver.current_url).query)
        )

"""The page scrolls if its nodes and shards do not fit into the window, and it keeps the user's place."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from selenium.webdriver import ActionChains, Keys

from tests.support.events.decoded import event_json
from tests.support.page.case import SHARDS, STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.page.content import PATIENCE_S

NODES = 8
GRID_ROWS = ".grid-rows p"
TABLE_ROWS = ".scroller tbody tr"

_SCROLLS = "return document.documentElement.scrollHeight > innerHeight"
_IS_REACHED = """
const part = [...document.querySelectorAll(arguments[0])][arguments[1]]
if (!part) return false
// Only the page is scrolled. `scrollIntoView` would also move boxes that a user can't scroll.
scrollBy(0, part.getBoundingClientRect().top - innerHeight / 2)
const {left, top, bottom} = part.getBoundingClientRect()
return [top + 2, bottom - 2].every(y => part.contains(document.elementFromPoint(left + 20, y)))
"""
_SHOWS_FOCUS = """
const {left, bottom} = arguments[0].getBoundingClientRect()
return document.activeElement === arguments[0] && arguments[0].contains(document.elementFromPoint(left + 2, bottom - 2))
"""
_SEEN = """
const isSeen = part => {
    const {left, top, bottom} = part.getBoundingClientRect()
    return [top + 2, bottom - 2].every(y => part.contains(document.elementFromPoint(left + 8, y)))
}
return [...document.querySelectorAll(arguments[0])].flatMap((part, index) => isSeen(part) ? [index] : [])
"""
_CURSOR_IS_UNCOVERED = """
const [header, cursor, timeline] = ['#header', '.picture .cursor', '#timeline'].map(
    selector => document.querySelector(selector).getBoundingClientRect())
return cursor.height > 0 && header.bottom <= cursor.top && cursor.bottom <= timeline.top
"""
_COUNT_WHOLE_ROWS = """
const {bottom} = document.querySelector('.scroller').getBoundingClientRect()
const rows = [...document.querySelectorAll(arguments[0])]
return rows.filter(row => row.getBoundingClientRect().bottom <= bottom + 1).length
"""
_AFTER_DRAWING = """
// The page notices a new size in one frame, and is drawn for it in the next. So it does with its scrollbar.
const frame = () => new Promise(requestAnimationFrame)
return frame().then(frame).then(frame).then(frame).then(frame)
"""
_WITH_SCROLLBAR = """
// The browser of the tests hides its scrollbars, so a padding takes the room of one.
const style = new CSSStyleSheet()
style.replaceSync(':root[data-scrolls] { padding-right: 15px }')
document.adoptedStyleSheets.push(style)
"""


def seen(page: Page, selector: str = TABLE_ROWS) -> list[int]:
    """Return the indexes of the matching elements that are in the window, and that nothing covers."""
    return page.run(_SEEN, selector)


def wait_for_rows(page: Page, rows: list[int], window: tuple[int, int]) -> None:
    page.wait_for(f"exactly the rows {rows} are seen at {window}", lambda: seen(page) == rows)


def scroll_to_end(page: Page) -> None:
    page.run("scrollTo(0, document.documentElement.scrollHeight)")


def press_and_draw(page: Page, *keys: str) -> None:
    page.press(*keys)
    page.run(_AFTER_DRAWING)


def drag_sideways(page: Page, x: float, y: float) -> None:
    """Drag the mouse 100 px to the right from this point of the window, in steps between which the page is drawn."""

    def send(kind: str, distance: int) -> None:
        page.command("Input.dispatchMouseEvent", type=kind, x=x + distance, y=y, button="left", clickCount=1)
        page.run(_AFTER_DRAWING)

    send("mousePressed", 0)
    send("mouseMoved", 50)
    send("mouseMoved", 100)
    send("mouseReleased", 100)


def open_comparison(page: Page) -> None:
    plots = page.box("#rows")
    drag_sideways(page, plots["right"] - 240, plots["top"] + 40)


class ClusterCase(PageTestCase):
    def open_cluster(self, path: str, node_count: int = NODES) -> Page:
        """Open the page in a window that has room for all. The nodes lead the shards in turn."""
        self.nodes = {node: self.connect(node, f"node-{node}") for node in range(1, node_count + 1)}

        def report(node: int) -> None:
            elections = [elected(shard, node) for shard in range(node - 1, SHARDS, node_count)]
            self.tell(self.nodes[node], alive(node), *elections)

        # The nodes wait for their acks at the same time.
        with ThreadPoolExecutor(node_count) as pool:
            list(pool.map(report, self.nodes))
        page = self.open(path, width=1440, height=1100)
        page.wait_for("all shards are known", lambda: f"all {SHARDS} shards" in page.part("headline"))
        return page

    def resize(self, page: Page, width: int, height: int) -> None:
        page.resize(width, height)
        page.run(_AFTER_DRAWING)

    def open_table(self, width: int, height: int, node_count: int = NODES) -> Page:
        page = self.open_cluster("/?view=table", node_count)
        page.wait_for("all shards have verdicts", lambda: page.find(TABLE_ROWS) and not page.find("[data-bar=unknown]"))
        page.wait_for("they have measurements", lambda: "Elections of" in page.text(".table-note"))
        self.resize(page, width, height)
        return page

    def kill_node(self, node: int) -> None:
        self.nodes[node].close(PATIENCE_S)
        self.tell(self.nodes[1], event_json("Swim.Confirm", node=node))


class ScrollingTests(ClusterCase):
    def test_the_leaders_of_the_last_node_are_reached_in_each_window(self) -> None:
        page = self.open_cluster("/?view=leaders")
        page.run(_WITH_SCROLLBAR)
        # At a width of 1280, the grid has no pixel to spare. 1920x1200 has the larger type.
        for window, scrolls in (((1280, 705), True), ((1440, 790), True), ((1920, 1200), True), ((1440, 900), False)):
            self.resize(page, *window)
            page.wait_for(f"the last row is reached at {window}", lambda: page.run(_IS_REACHED, GRID_ROWS, NODES - 1))
            self.assertEqual(page.run(_SCROLLS), scrolls, window)
            self.assertEqual(page.shown("#shards").get_attribute("data-view"), "grid")

    def test_the_page_scrolls_as_soon_as_the_table_would_have_fewer_than_three_rows(self) -> None:
        page = self.open_cluster("/?view=table")
        page.wait_for("the table has rows", lambda: page.find(TABLE_ROWS))
        rows_without_scrolling = []
        for height in range(900, 700, -12):
            self.resize(page, 1440, height)
            if page.run(_SCROLLS):
                break
            rows_without_scrolling.append(page.run(_COUNT_WHOLE_ROWS, TABLE_ROWS))
        self.assertEqual(min(rows_without_scrolling), 3)
        page.wait_for("the last shard is reached", lambda: page.run(_IS_REACHED, TABLE_ROWS, SHARDS - 1))

    def test_a_heat_map_is_not_squeezed_into_one_row(self) -> None:
        page = self.open_cluster("/?view=heat")
        self.resize(page, 1280, 705)
        page.wait_for("the page scrolls", lambda: page.run(_SCROLLS))
        self.assertGreater(page.shown("#shards-body").rect["height"], 300)

    def test_the_story_and_the_time_line_stay_in_view_and_the_events_fill_the_window(self) -> None:
        page = self.open_cluster("/?view=table")
        self.resize(page, 1536, 730)
        page.wait_for("the last shard is reached", lambda: page.run(_IS_REACHED, TABLE_ROWS, SHARDS - 1))
        for part in ("#story", "#timeline"):
            box = page.box(part)
            self.assertEqual((box["top"] >= 0, box["bottom"] <= 730), (True, True), part)
        page.shown("#all-events").click()
        page.wait_for("the page does not scroll", lambda: not page.run(_SCROLLS))

    def test_the_focus_stays_in_view_when_a_shard_is_opened_and_closed(self) -> None:
        page = self.open_cluster("/?view=table")
        self.resize(page, 1536, 730)
        page.wait_for("all rows are drawn", lambda: len(page.find(TABLE_ROWS)) == SHARDS)
        last_button = page.find(f"{TABLE_ROWS} button")[-1]
        page.run("arguments[0].focus()", last_button)
        page.press(Keys.ENTER)
        page.wait_for("the lanes fit into the window", lambda: not page.run(_SCROLLS))
        page.press(Keys.ESCAPE)
        page.wait_for("its row has the focus, and is in view", lambda: page.run(_SHOWS_FOCUS, last_button))

    def test_the_focus_on_the_time_line_does_not_scroll_the_page(self) -> None:
        page = self.open_cluster("/?view=table")
        self.resize(page, 1536, 730)
        page.wait_for("the page scrolls", lambda: page.run(_SCROLLS))
        page.run("document.querySelector('#timeline-plot').focus()")
        self.assertEqual(page.run("return scrollY"), 0)

    def test_a_drag_on_the_labels_of_the_time_line_or_on_the_headline_does_not_scroll_the_page(self) -> None:
        page = self.open_table(1536, 730, node_count=5)
        plot = page.box("#timeline-plot")
        positions = {}
        for name, x, y in (("labels", plot["right"] - 300, plot["bottom"] + 4), ("headline", 60, 28)):
            page.run("getSelection().empty(); scrollTo(0, 300)")
            drag_sideways(page, x, y)
            positions[name] = page.run("return scrollY")
        self.assertEqual(positions, {"labels": 300, "headline": 300})

    def test_the_table_is_reached_below_a_raster_and_the_rows_of_dead_nodes(self) -> None:
        page = self.open_cluster("/?view=table", node_count=12)
        for node in (11, 12):
            self.kill_node(node)
        page.wait_for("the dead nodes have rows", lambda: len(page.find("#rows .row")) == 2)
        self.resize(page, 1440, 700)
        page.wait_for("the last shard is reached", lambda: page.run(_IS_REACHED, TABLE_ROWS, SHARDS - 1))
        self.resize(page, 1440, 900)
        self.assertFalse(page.run(_SCROLLS))


class HeaderTests(ClusterCase):
    forgiven = STOPPED_SERVER  # One test kills the daemon.

    def windows_with_headline(self, page: Page, *windows: tuple[int, int]) -> list[tuple[int, int]]:
        """Return the windows in which the headline is in view at the end of the page."""
        found = []
        for window in windows:
            self.resize(page, *window)
            scroll_to_end(page)
            if seen(page, "#headline"):
                found.append(window)
        return found

    def test_it_stays_in_a_high_window_and_without_data_wherever_it_leaves_room(self) -> None:
        page = self.open_table(1366, 700)
        self.assertEqual(self.windows_with_headline(page, (1366, 700), (1366, 699), (390, 750)), [(1366, 700)])
        for publisher in self.nodes.values():
            publisher.close(0)
        self.daemon.kill()
        page.wait_for("it has no data", lambda: page.mode == "stale")
        found = self.windows_with_headline(page, (1366, 450), (1366, 449), (390, 600), (390, 599))
        self.assertEqual(found, [(1366, 450), (390, 600)])

    def test_it_hides_no_stop_of_shift_tab_and_no_row_after_page_down(self) -> None:
        page = self.open_table(1536, 730)
        scroll_to_end(page)
        first_button = page.find(f"{TABLE_ROWS} button")[seen(page)[0]]
        page.run("arguments[0].focus()", first_button)
        for _ in range(3):
            ActionChains(page.driver).key_down(Keys.SHIFT).send_keys(Keys.TAB).key_up(Keys.SHIFT).perform()
            page.run(_AFTER_DRAWING)
            self.assertTrue(seen(page, ":focus"))
        page.run("scrollTo(0, 0)")
        page.run(_AFTER_DRAWING)
        page.run("addEventListener('scrollend', () => { window.endedAt = scrollY })")
        page.press(Keys.PAGE_DOWN)
        page.wait_for("the page has scrolled", lambda: page.run("return window.endedAt"))
        self.assertEqual(seen(page)[0], 0)

    def test_the_headings_of_the_columns_stay_and_a_click_on_one_shows_the_first_row(self) -> None:
        page = self.open_table(1536, 730)
        scroll_to_end(page)
        self.assertTrue(seen(page, "[data-sort=shard]"))
        self.assertNotIn(0, seen(page))
        page.shown("[data-sort=shard]").click()
        self.assertIn(0, seen(page))


class PlaceTests(ClusterCase):
    def test_a_passing_bar_starts_the_scrolling_with_the_same_rows_and_does_not_end_it(self) -> None:
        page = self.open_table(1440, 790, node_count=6)
        self.assertFalse(page.run(_SCROLLS))
        page.run("document.querySelector('.scroller').scrollTop = 150")
        rows = set(seen(page))
        self.assertGreater(min(rows), 0)

        self.kill_node(6)
        page.wait_for("the page scrolls", lambda: page.run(_SCROLLS))
        self.assertLessEqual(rows, set(seen(page)))

        page.run("scrollTo(0, 0)")
        self.tell(self.nodes[1], *(elected(shard, 1, term=2) for shard in range(5, SHARDS, 6)))
        page.wait_for("only the nodes have bars", lambda: len(page.find(".bars button")) == 6)
        self.assertTrue(page.run(_SCROLLS))
        self.resize(page, 1440, 791)
        self.assertFalse(page.run(_SCROLLS))

    def test_a_death_does_not_move_the_page_or_hide_the_field_with_the_focus(self) -> None:
        page = self.open_table(1536, 730, node_count=12)

        def load_without_rows_of_nodes() -> bool:
            page.driver.refresh()
            page.wait_for("it is loaded", lambda: page.find(TABLE_ROWS) and "12 nodes" in page.part("headline"))
            return not page.find("#rows .row")

        # A page whose clock lags can first show a time before a new node's verdict. It then keeps a row for that node.
        page.wait_for("no node has a row", load_without_rows_of_nodes)
        self.assertFalse(page.run(_SCROLLS))
        page.shown("#find-shard").click()
        self.kill_node(12)
        page.wait_for("the page scrolls", lambda: page.run(_SCROLLS))
        page.run(_AFTER_DRAWING)
        self.assertEqual(page.run("return scrollY"), 0)
        self.assertTrue(seen(page, "#find-shard"))

    def test_the_table_returns_with_the_same_rows_after_a_shard_and_after_the_events(self) -> None:
        page = self.open_table(1536, 730)
        for window in ((1536, 730), (1366, 650), (390, 750)):
            self.resize(page, *window)
            scroll_to_end(page)
            rows = seen(page)
            page.find(f"{TABLE_ROWS} td:nth-child(2)")[rows[-1]].click()
            page.shown("[data-part=lanes]")
            press_and_draw(page, Keys.ESCAPE)
            wait_for_rows(page, rows, window)
            press_and_draw(page, "e")
            press_and_draw(page, Keys.ESCAPE)
            wait_for_rows(page, rows, window)

    def test_find_shard_stays_in_view_while_its_text_changes(self) -> None:
        page = self.open_table(1536, 730, node_count=5)
        scroll_to_end(page)
        page.shown("#find-shard").click()
        for key in ("1", "7", Keys.BACKSPACE, Keys.BACKSPACE):
            press_and_draw(page, key)
            self.assertTrue(seen(page, "#find-shard"))
        self.resize(page, 1280, 500)
        page.run("scrollTo(0, 0)")
        press_and_draw(page, "7")
        self.assertTrue(seen(page, "#find-shard"))
        self.assertIn(0, seen(page))

    def test_an_old_place_does_not_hide_the_view_or_the_node_that_was_clicked(self) -> None:
        page = self.open_table(1280, 600)

        def click(selector: str) -> None:
            page.find(selector)[0].click()
            page.run(_AFTER_DRAWING)

        click("#rows .name")
        scroll_to_end(page)
        click("#shards-table")
        self.assertIn(0, seen(page))

        scroll_to_end(page)
        click(f"{TABLE_ROWS}:last-child")
        page.run("scrollTo(0, 0)")
        click("#rows .name")
        click("#rows .name")
        self.assertEqual(page.run("return scrollY"), 0)

    def test_an_old_place_returns_with_the_list_of_incidents_but_not_with_a_story_that_has_plots(self) -> None:
        page = self.open_table(1536, 730, node_count=5)
        self.kill_node(2)
        page.wait_for("the death is shown", lambda: "Node 2 died" in page.part("headline"))

        def shows_plots_after(leave_shard: Callable[[], None]) -> bool:
            page.run("scrollTo(0, 240)")
            page.find(TABLE_ROWS)[4].click()
            page.shown("[data-part=lanes]")
            leave_shard()
            page.shown(TABLE_ROWS)
            return 1 in seen(page, "#rows .row")

        shows_plots = {
            "comparison": shows_plots_after(lambda: open_comparison(page)),
            "incident": shows_plots_after(lambda: page.run("arguments[0].click()", page.shown("#blocks button"))),
            "list": shows_plots_after(lambda: page.press("i")),
        }
        self.assertEqual(shows_plots, {"comparison": True, "incident": True, "list": False})

    def test_back_from_the_events_to_a_comparison_restores_the_place(self) -> None:
        page = self.open_table(1536, 730, node_count=5)
        open_comparison(page)
        page.wait_for("the URL has the comparison", lambda: "compare=" in page.run("return location.search"))
        page.run("scrollTo(0, 400)")
        press_and_draw(page, "e")
        page.driver.back()
        page.shown(TABLE_ROWS)
        self.assertEqual(page.run("return scrollY"), 400)

    def test_a_table_that_replaces_the_grid_by_itself_does_not_go_to_its_old_place(self) -> None:
        page = self.open_table(1366, 720)
        page.run("scrollTo(0, 300)")
        page.shown("#shards-leaders").click()
        page.shown(GRID_ROWS)
        page.run("scrollTo(0, 0)")
        self.tell(self.connect(NODES + 1, "node-9"), alive(NODES + 1))
        page.shown(TABLE_ROWS)
        self.assertEqual(page.run("return scrollY"), 0)

    def test_the_cursor_of_the_heat_map_is_not_behind_the_time_line(self) -> None:
        page = self.open_cluster("/?view=heat")

        def publish_and_look() -> bool:
            # A period of the map has no cells if the log covers too little of it.
            self.tell(self.nodes[1], *(event_json("Wal.Fsync", 1, shard, node=1, ms=2) for shard in range(SHARDS)))
            return "max" in page.text(".picture .labels")

        page.wait_for("the map has cells", publish_and_look)
        self.resize(page, 1280, 705)
        page.run("arguments[0].focus({preventScroll: true})", page.shown(".picture [role=slider]"))
        for key in (Keys.DOWN, Keys.PAGE_DOWN, Keys.PAGE_DOWN):
            press_and_draw(page, key)
            self.assertTrue(page.run(_CURSOR_IS_UNCOVERED))

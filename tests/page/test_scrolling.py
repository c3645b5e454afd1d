"""The page scrolls if its nodes and shards do not fit into the window, and only then."""

from selenium.webdriver import Keys

from tests.support.events.decoded import event_json
from tests.support.page.case import SHARDS, PageTestCase, alive, elected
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


class ScrollingTests(PageTestCase):
    def open_cluster(self, path: str, node_count: int = NODES) -> Page:
        """Open the page in a window that has room for all. The nodes lead the shards in turn."""
        self.nodes = {node: self.connect(node, f"node-{node}") for node in range(1, node_count + 1)}
        for node, publisher in self.nodes.items():
            elections = [elected(shard, node) for shard in range(node - 1, SHARDS, node_count)]
            self.tell(publisher, alive(node), *elections)
        page = self.open(path, width=1440, height=1100)
        page.wait_for("all shards are known", lambda: f"all {SHARDS} shards" in page.part("headline"))
        return page

    def resize(self, page: Page, width: int, height: int) -> None:
        page.resize(width, height)
        page.run(_AFTER_DRAWING)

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
            box = page.run("return document.querySelector(arguments[0]).getBoundingClientRect().toJSON()", part)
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

    def test_the_table_is_reached_below_a_raster_and_the_rows_of_dead_nodes(self) -> None:
        page = self.open_cluster("/?view=table", node_count=12)
        for node in (11, 12):
            self.nodes[node].close(PATIENCE_S)
            self.tell(self.nodes[1], event_json("Swim.Confirm", node=node))
        page.wait_for("the dead nodes have rows", lambda: len(page.find("#rows .row")) == 2)
        self.resize(page, 1440, 700)
        page.wait_for("the last shard is reached", lambda: page.run(_IS_REACHED, TABLE_ROWS, SHARDS - 1))
        self.resize(page, 1440, 900)
        self.assertFalse(page.run(_SCROLLS))

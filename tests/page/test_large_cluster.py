"""The page and the wall with the long names and the many nodes of a cluster in production.

The incident files in ``long_names/`` are of simulated nodes:

- ``partition_eu``: four of ``norikv-prod-eu-0`` to ``-8`` are cut off.
- ``outage_six``: two of ``norikv-prod-eu-0`` to ``-5`` have died.
- ``uuid_dead``: two of five nodes whose names are UUIDs have died.
- ``zones``: two of six nodes such as ``kv-east-1`` and ``kv-west-1`` are cut off.
"""

import atexit
import functools
import json
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from selenium.webdriver import ActionChains, Keys

from tests.support.events.decoded import event_json
from tests.support.page.axe import violations
from tests.support.page.case import PageTestCase, alive, elected
from tests.support.processes.vizctl import RunningCommand

_TEXTS = "return [...document.querySelectorAll(arguments[0])].map(each => each.textContent)"
_CUT = """return [...document.querySelectorAll(arguments[0])]
    .filter(each => each.scrollWidth > each.clientWidth).map(each => each.textContent)"""
_HEADLINE = """const headline = document.querySelector('#wall h1');
    const [box, text] = [headline, headline.lastChild].map(each => each.getBoundingClientRect());
    const rest = headline.querySelector('.rest');
    const isWhole = text.top >= box.top && text.bottom <= box.bottom && rest.scrollHeight <= rest.clientHeight + 9;
    return isWhole && parseFloat(getComputedStyle(headline).fontSize)"""
"""Returns the size of the type on the wall, or false if the headline is cut."""
_HIDDEN_CROSSES = """const { right } = document.querySelector('#story').getBoundingClientRect();
    return [...document.querySelectorAll('.reachability .failed')]
        .filter(each => each.getBoundingClientRect().right > right).length"""
HINT = ".part:has(.reachability) .explained:not([hidden])"
_CURRENT_STEP = ".step[aria-current=time] .number"
LEADERS = ".scroller td:nth-child(3)"
REPLICAS = ".scroller td:nth-child(4)"


@functools.cache
def _port_of(name: str) -> int:
    """Serve an incident file until the process ends."""
    file = Path(__file__).with_name("long_names") / f"{name}.viz"
    command = RunningCommand("--json", "open", "--no-browser", str(file))
    atexit.register(command.kill)
    return urlsplit(json.loads(command.stdout.readline())["url"]).port


class LongNamesTests(PageTestCase):
    def setUp(self) -> None:
        self._pages = []

    def open_file(self, name: str, path: str, selector: str, width: int, height: int, scale: float = 1) -> Any:
        """Return the page of a file when an element has text."""
        page = self.open(path, _port_of(name), width=width, height=height, scale=scale)
        page.wait_for(f"{selector} is shown", lambda: page.text(selector))
        return page

    def test_the_grid_of_a_partition_shortens_its_columns_before_its_rows(self) -> None:
        page = self.open_file("partition_eu", "/", ".reachability", 1920, 1200)
        self.assertEqual(
            [page.text(f".reachability [scope={each}]") for each in ("col", "row")], ["to …0", "norikv-prod-eu-0"]
        )
        self.assertEqual((len(page.find(".reachability .failed")), page.run(_HIDDEN_CROSSES)), (40, 0))
        self.assertEqual(page.text(HINT), "")
        page.resize(390, 844)
        page.wait_for("the rows are shorter", lambda: page.text(".reachability [scope=row]").startswith("…"))
        self.assertEqual((page.run(_HIDDEN_CROSSES), page.run("return document.documentElement.scrollWidth")), (0, 390))
        self.assertEqual(page.find(".reachability [scope=row]")[0].get_attribute("title"), "norikv-prod-eu-0")

    def test_the_text_of_a_block_in_the_time_line_does_not_widen_the_page_of_a_tablet(self) -> None:
        page = self.open_file("partition_eu", "/", "#blocks button", 768, 1024)
        page_width = "return document.documentElement.scrollWidth"
        self.assertEqual(page.run(page_width), 768)
        ActionChains(page.driver, duration=0).move_to_element(page.shown("#blocks button")).perform()
        self.assertGreater(page.box("#blocks span")["width"], 100)
        self.assertEqual(page.run(page_width), 768)

    def test_the_counts_of_an_outage_are_whole_in_a_narrow_window(self) -> None:
        page = self.open_file("uuid_dead", "/", "#shards-note .number", 900, 1024)
        self.assertEqual(page.run(_CUT, "#shards-note"), [])

    def test_a_grid_that_is_still_too_wide_says_so_and_scrolls_by_keys(self) -> None:
        page = self.open_file("zones", "/", ".reachability", 1024, 800)
        self.assertIn("Scroll sideways", page.text(HINT))
        self.assertGreater(page.run(_HIDDEN_CROSSES), 0)
        self.assertEqual(violations(page), [])
        page.run("document.querySelector('[data-sideways]').focus()")
        page.wait_for("its last column is in view", lambda: page.press(Keys.RIGHT) or not page.run(_HIDDEN_CROSSES))
        self.assertEqual(page.box(".reachability [scope=row]")["left"], page.box("[data-sideways]")["left"])

    def test_the_table_of_shards_follows_the_width_of_the_window(self) -> None:
        page = self.open_file("partition_eu", "/?view=table", LEADERS, 1920, 1080)
        for width, is_whole in ((1366, False), (390, False), (1920, True)):
            page.resize(width, 800)

            def is_fitted(is_whole: bool = is_whole) -> bool:
                texts = page.run(_TEXTS, f"{LEADERS}, {REPLICAS}")
                are_whole = {text.startswith("norikv") for text in texts}
                return are_whole == {is_whole} and not page.run(_CUT, f"{LEADERS}, {REPLICAS}")

            page.wait_for(f"all names fit at {width} px", is_fitted)
            self.assertRegex(page.text(LEADERS), r"eu-1$")

    def test_replicas_lose_only_the_words_that_all_nodes_share(self) -> None:
        page = self.open_file("zones", "/?view=table", REPLICAS, 390, 800)
        replicas = {name for text in page.run(_TEXTS, REPLICAS) for name in text.split(", ")}
        self.assertEqual(replicas, {f"…{zone}-{number}" for zone in ("east", "north", "west") for number in (1, 2)})

    def test_a_further_replica_that_only_the_daemon_has_cut_is_shown_in_part(self) -> None:
        page = self.open_file("uuid_dead", "/?view=table", REPLICAS, 1366, 768)
        first_row = page.find(REPLICAS)[0]
        self.assertRegex(page.text(REPLICAS), r"^[\w-]+…[\w-]+, [\w-]+…")
        self.assertEqual(page.run(_CUT, REPLICAS)[0], page.text(REPLICAS))
        # The ellipsis of the styles would replace an unbroken name as a whole.
        self.assertEqual(first_row.find_elements("css selector", ".unbroken"), [])

    def test_shift_and_right_visits_each_of_the_steps_that_have_the_same_time(self) -> None:
        page = self.open_file("outage_six", "/", ".step", 1920, 1080)
        page.shown(".step").click()
        for number in "123":
            page.wait_for(f"step {number}", lambda number=number: page.text(_CURRENT_STEP) == number)
            ActionChains(page.driver).key_down(Keys.SHIFT).send_keys(Keys.RIGHT).key_up(Keys.SHIFT).perform()

    def test_the_wall_shortens_no_dead_node_and_does_not_write_names_again(self) -> None:
        page = self.open_file("outage_six", "/?wall", "#wall [data-bar=no]", 1920, 1080)
        page.wait_for("the deaths are shown", lambda: len(page.find("#wall .tiles [data-down]")) == 2)
        whole = [f"norikv-prod-eu-{number}" for number in range(6)]
        short = [f"…prod-eu-{number}" for number in range(6)]
        self.assertEqual(page.run(_TEXTS, "#wall .tiles b"), whole)
        self.assertEqual(page.run(_TEXTS, "#wall .bars .name"), ["No writes", *short])
        self.assertEqual(page.run(_CUT, "#wall .tiles b, #wall .bars .name"), [])
        page.run(
            "getSelection().setBaseAndExtent(...[0, 6].flatMap(at => [arguments[0].firstChild.firstChild, at]))",
            page.find("#wall .tiles b")[1],
        )
        page.resize(1920, 1000)
        page.wait_for("the wall is drawn again", lambda: 0 < page.run(_HEADLINE) < 104)
        self.assertEqual(page.run("return getSelection().toString()"), "norikv")

    def test_the_headline_of_the_wall_shrinks_until_it_is_whole_and_grows_back(self) -> None:
        page = self.open_file("partition_eu", "/?wall", "#wall h1 .rest", 1920, 1080)
        page.wait_for("it is smaller", lambda: 52 < page.run(_HEADLINE) < 104)
        page.resize(1920, 1800)
        page.wait_for("it has its full size", lambda: page.run(_HEADLINE) == 104)

    def test_the_headline_of_the_wall_is_whole_and_as_large_on_a_wider_screen(self) -> None:
        page = self.open_file("uuid_dead", "/?wall", "#wall .bars li", 1920, 1080)
        usual_px = page.wait_for("it is whole", lambda: "died" in page.text("#wall h1") and page.run(_HEADLINE))
        for width, height in ((2560, 1080), (3840, 1080), (1920, 540)):
            page.resize(width, height)
            least_px = 0.9 * usual_px * height / 1080
            page.wait_for(f"it fits {width} x {height}", lambda least_px=least_px: page.run(_HEADLINE) >= least_px)

    def test_the_headline_of_the_wall_keeps_its_size_on_a_scaled_display(self) -> None:
        page = self.open_file("partition_eu", "/?wall", "#wall h1 .rest", 1536, 864, scale=1.25)
        self.assertEqual(page.run("return devicePixelRatio"), 1.25)
        page.wait_for("all parts are shown", lambda: page.find("#wall .tiles li") and page.find("#wall .bars li"))
        page.wait_for("it is as large as at 100 %", lambda: 52 < page.run(_HEADLINE) * 1.25 < 104)

    def test_a_long_note_on_the_wall_leaves_a_gap_to_its_heading(self) -> None:
        page = self.open_file("outage_six", "/?wall", "#wall .label span", 1920, 1080)
        gap = page.run("""const [heading, note] = document.querySelector('#wall .label').children;
            note.append(' and so on'.repeat(20));
            return note.getBoundingClientRect().left - heading.getBoundingClientRect().right""")
        self.assertGreaterEqual(gap, 16)


class ManyNodesTests(PageTestCase):
    def test_a_node_without_a_name_differs_from_shortened_names_in_the_grid_of_a_partition(self) -> None:
        names = {1: "norikv-prod-eu-1", 2: "norikv-prod-eu-3", 3: "node-3", 4: "norikv-prod-eu-4"}
        nodes = {number: self.connect(number, name) for number, name in names.items()}
        for number, node in nodes.items():
            self.tell(node, alive(number))
        for number, node in nodes.items():
            others = (3, 4) if number <= 2 else (1, 2)
            self.tell(node, *(event_json("Swim.Confirm", node=other) for other in others))
        page = self.open(width=1100, height=800)
        columns = {"to …1", "to …3", "to node 3", "to …4"}
        page.wait_for("all differ", lambda: set(page.run(_TEXTS, ".reachability [scope=col]")) == columns)

    def test_the_story_names_all_dead_nodes_and_the_raster_counts_those_without_room(self) -> None:
        nodes = {number: self.connect(number, f"norikv-prod-{number}") for number in range(1, 31)}
        for number, node in nodes.items():
            self.tell(node, alive(number))
        self.tell(nodes[1], elected(0, 1))
        dead = range(3, 31, 3)
        for number in dead:
            nodes[number].close(0)
        self.tell(nodes[1], *(event_json("Swim.Confirm", node=number) for number in dead))
        page = self.open(width=1366, height=768)
        names = ", ".join(f"norikv-prod-{number}" for number in dead)
        page.wait_for("all are named", lambda: page.text(".not-up") == f"10 dead: {names}")
        self.assertEqual(page.text(".part:has(.not-up) h2"), "Nodes that are not up")
        named = page.find("#raster button.callout")
        self.assertEqual(page.text("#raster span.callout"), f"and {len(dead) - len(named)} more")
        self.assertGreaterEqual(page.box("#raster span.callout")["top"], named[-1].rect["y"] + named[-1].rect["height"])

        for number in dead[:2]:
            self.tell(self.connect(number, f"norikv-prod-{number}"), alive(number))
            self.tell(nodes[1], alive(number))
        page.wait_for("the sentences can name the other eight", lambda: not page.text(".not-up"))

"""The table of events, with a known log that has a gap."""

import atexit
import functools
import json
import random
import shlex
import sqlite3
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from itertools import pairwise
from pathlib import Path

from selenium.webdriver import ActionChains, Keys

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.page.axe import violations
from tests.support.page.case import PageTestCase, elected
from tests.support.page.event_table import EventTable, Row
from tests.support.page.random_delays import DELAY_AT_RANDOM
from tests.support.page.recorded_log import write_log
from tests.support.processes.daemon import Daemon
from tests.support.processes.vizctl import RunningCommand

SECOND_MS = 1_000
SECONDS = 300
STALLS_PER_SECOND = 12
"""Together, more rows than the table keeps."""
KINDS = {"Lsm.L0Stall", "Wal.Fsync"}
_NOTE_COPIES = "navigator.clipboard.writeText = async text => { window.copied = text }"
_POSITION = "document.querySelector('.event-scroller').scrollTop"
_KINDS_WITH_WARNING = "return [...document.querySelectorAll('.event-row:has(.glyph) .kind')].map(k => k.textContent)"
_CUT_OFF = """
const isCut = each => each.scrollWidth > each.clientWidth || each.getBoundingClientRect().right > innerWidth;
return [...document.querySelectorAll("#events [role=cell], #events select")].filter(isCut).map(each => each.outerHTML);
"""


class KnownLog:
    """A daemon whose log has numbered stalls of three nodes, two equal events a second, and a damaged block.

    :ivar numbers: those of the stalls that can be read, in their order.
    """

    def __init__(self) -> None:
        directory = tempfile.TemporaryDirectory()
        atexit.register(directory.cleanup)
        self.from_ms = (time.time_ns() // 1_000_000_000 - 2 * SECONDS) * SECOND_MS
        write_log(Path(directory.name), self.from_ms, self.from_ms + SECONDS * SECOND_MS, self._events_at)
        with closing(sqlite3.connect(Path(directory.name) / "log.sqlite3")) as connection:
            seqs = [seq for (seq,) in connection.execute("SELECT seq FROM blocks ORDER BY seq")]
            connection.execute("UPDATE blocks SET whole = x'00' WHERE seq = ?", (seqs[1],))
            connection.commit()
        self.gap_seconds = range(seqs[1] - 1, seqs[2] - 1)
        written = range(SECONDS * STALLS_PER_SECOND)
        self.numbers = [number for number in written if number // STALLS_PER_SECOND not in self.gap_seconds]
        self.daemon = Daemon("--data-dir", directory.name)
        atexit.register(self.daemon.kill)

    def _events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        first = (at_ms - self.from_ms) // SECOND_MS * STALLS_PER_SECOND
        yield from [window_event("Wal.Fsync", 1, 1, at_ms, node=1, ms=5)] * 2
        for number in range(first, first + STALLS_PER_SECOND):
            ts = at_ms + 1 + number - first
            yield window_event("Lsm.L0Stall", 1, number % 4, ts, node=1 + number % 3, file_count=number, threshold=12)


_known_log = functools.cache(KnownLog)


def number_of(row: Row) -> int | str:
    """Return the number of a stall, or ``gap``."""
    return "gap" if row.values.startswith("Gap: ") else int(row.values.split()[2])


class KnownLogTests(PageTestCase):
    timeout = 600

    def start_daemon(self, *options: str) -> Daemon:
        self.log = _known_log()
        return self.log.daemon

    def open_table(self, query: str = "", second: float | None = None, **look: object) -> EventTable:
        """Open the table live, or at a second of the log."""
        at = "" if second is None else f"&at={self.log.from_ms + round(second * SECOND_MS)}"
        table = EventTable(self.open(f"/?events=true{at}{query}", **look))
        table.loaded_rows()
        table.page.run(_NOTE_COPIES)
        return table

    def copied(self, table: EventTable, button: str) -> str:
        table.page.run("window.copied = undefined")
        table.click(button)
        return table.page.wait_for("it is copied", lambda: table.page.run("return window.copied"))

    def test_scrolling_shows_each_event_and_the_gap_once_and_in_order_in_both_directions(self) -> None:
        before_gap = self.log.gap_seconds.start * STALLS_PER_SECOND
        expected = [*self.log.numbers[:before_gap], "gap", *self.log.numbers[before_gap:]]
        table = self.open_table(width=800, height=2_400)
        table.scroll_by(-5)
        table.page.wait_for("it has stopped following", lambda: table.status.startswith("Complete"))
        upwards = table.scroll_through(is_up=True)
        self.assertEqual([number_of(row) for row in reversed(upwards)], expected)
        self.assertIn("It knows nothing before", table.page.text(".event-edge.above"))
        downwards = table.scroll_through(is_up=False)
        self.assertEqual([number_of(row) for row in downwards], expected)
        self.assertLessEqual(len(table.rows), 200)

    def test_a_time_in_the_gap_shows_it_once_and_one_before_the_log_says_where_it_begins(self) -> None:
        table = self.open_table(second=self.log.gap_seconds.start + 1.5)
        self.assertEqual([number_of(row) for row in table.visible_rows].count("gap"), 1)
        table.page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?events=true&at={self.log.from_ms - 60_000}")
        table.loaded_rows()
        begin = time.strftime("%H:%M:%S.000", time.gmtime(self.log.from_ms // SECOND_MS))
        self.assertIn(f"The log begins at {begin}.", table.page.shown(".event-edge.above").text)
        self.assertEqual(number_of(table.visible_rows[0]), 0)

    def test_a_click_filters_and_show_in_context_centres_the_row_until_back_is_pressed(self) -> None:
        table = self.open_table(second=250)
        row = table.visible_rows[5]
        table.cell(row, "node").click()
        table.click(f"Only {row.node}")
        self.assertEqual({each.node for each in table.loaded_rows()}, {row.node})
        other = next(each for each in table.visible_rows[3:] if each.shard != row.shard)
        table.cell(other, "shard").click()
        table.click(f"Not shard {other.shard}")
        self.assertEqual({each.shard for each in table.loaded_rows()}, {"0", "1", "2", "3"} - {other.shard})
        row = table.visible_rows[8]
        table.cell(row, "time").click()
        table.click("Show in context")
        rows = table.loaded_rows()
        page = table.page
        self.assertEqual(({each.kind for each in rows}, len({each.node for each in rows})), ({"Lsm.L0Stall"}, 3))
        self.assertEqual(page.shown("[data-marked=row]:not([data-open])").get_attribute("data-id"), row.id)
        visible = [each.id for each in table.visible_rows]
        self.assertLessEqual(abs(visible.index(row.id) - len(visible) // 2), 1)
        page.driver.back()
        self.assertEqual(page.shown(".event-row[data-open]").get_attribute("data-id"), row.id)
        self.assertEqual({each.node for each in table.loaded_rows()}, {row.node})

    def test_an_arrow_leads_from_the_filter_to_a_row_and_back_returns_from_the_incidents(self) -> None:
        table = self.open_table("&filter=n2", second=250)
        page = table.page
        page.shown(".event-filter input").send_keys(Keys.ARROW_DOWN)
        page.shown(".event-row:focus-within")
        page.driver.switch_to.active_element.send_keys("i")
        page.wait_for("the table is closed", lambda: not table.rows)
        page.driver.back()
        page.shown(".event-row")
        self.assertEqual(table.parameter("filter"), "n2")

    def test_escape_in_an_input_method_leaves_the_filter_alone(self) -> None:
        page = self.open()
        page.first_data_ms()
        page.press("/")
        page.wait_for("the filter has the focus", lambda: page.find(".event-filter input:focus"))
        page.press("node 2 ")
        page.command("Input.imeSetComposition", text="し", selectionStart=1, selectionEnd=1)
        page.command("Input.dispatchKeyEvent", type="rawKeyDown", key="Escape", code="Escape")
        self.assertEqual(page.run("return document.activeElement.value"), "node 2 し")
        page.command("Input.insertText", text="し")
        page.press(Keys.ESCAPE)
        self.assertEqual(page.run("return document.activeElement.value"), "")

    def test_the_link_of_a_row_opens_it_among_equal_events_and_with_any_filter(self) -> None:
        table = self.open_table("&filter=fsync", second=250)
        first, second = next(pair for pair in pairwise(table.visible_rows[3:]) if pair[0].time == pair[1].time)
        self.assertNotEqual(first.id, second.id)
        table.cell(second, "time").click()
        event = json.loads(self.copied(table, "Copy JSON"))
        self.assertEqual(event["event"]["data"]["kind"], {"kind": "Fsync", "ms": 5})
        link = self.copied(table, "Copy link")
        at = table.parameter("at")
        # Version 1.4.0 kept the open row in the URL when the user scrolled on.
        scrolled_link = link.replace(f"at={at}", f"at={int(at) - 60_000}")
        for url in (link, link.replace("filter=fsync", "filter=Raft"), scrolled_link):
            table.page.visit(url)
            self.assertEqual(table.page.shown(".event-row[data-open]").get_attribute("data-id"), second.id)
            self.assertIn(second.id, [row.id for row in table.visible_rows])
        table.page.wait_for("the page has the time of the row", lambda: table.parameter("at") == at)
        table.page.visit(link.replace(second.id, f"{second.id}7"))
        table.page.wait_for("it says so", lambda: "does not have the event" in table.status)

    def test_the_link_of_an_expired_row_keeps_its_filter_and_hides_the_gauges(self) -> None:
        table = self.open_table(f"&filter=n2&event={self.log.from_ms - 60_000}-abc", second=-60)
        table.page.wait_for("it says so", lambda: "does not have the event" in table.status)
        self.assertEqual({(row.node, row.kind) for row in table.loaded_rows() if row.kind}, {("node 2", "Lsm.L0Stall")})
        table.page.wait_for("the URL has no row", lambda: not table.parameter("event"))
        self.assertEqual((table.parameter("filter"), table.parameter("gauges")), ("n2", ""))

    def test_an_empty_table_says_why_and_a_clicked_gauge_stays_and_only_stalls_are_warnings(self) -> None:
        table = self.open_table("&filter=Wal", second=250)
        page = table.page
        self.assertEqual(page.text(".event-edge.below"), "No event matches. Gauges, such as fsyncs, are hidden.")
        table.type_filter("fsync >50")
        page.wait_for("it says so", lambda: "does not search values" in table.status)
        table.type_filter("fsync 2")
        page.wait_for("it explains the number", lambda: "“2” selects a node" in table.status)
        table.type_filter("fsync")
        table.loaded_rows()
        row = table.visible_rows[5]
        table.cell(row, "kind").click()
        table.click("Only Wal")
        self.assertIn(row, table.loaded_rows())
        table.cell(row, "time").click()
        table.click("Show in context")
        self.assertEqual({each.kind for each in table.loaded_rows()}, KINDS)
        self.assertEqual(set(page.run(_KINDS_WITH_WARNING)), {"Lsm.L0Stall"})

    def test_one_position_shows_the_same_rows_while_the_pointer_is_held(self) -> None:
        table = self.open_table(second=250)
        page = table.page
        before = table.visible_rows
        # This browser hides its scrollbars. A press on the heading reaches the same element.
        ActionChains(page.driver, duration=0).click_and_hold(page.shown(".event-head")).perform()
        start = page.run(f"return {_POSITION}")
        for position in (start - 1_500, start):
            at = table.parameter("at")
            page.run(f"{_POSITION} = arguments[0]", position)
            page.wait_for("the time follows", lambda at=at: table.parameter("at") != at)
            self.assertEqual(page.run(f"return {_POSITION}"), position)
        self.assertEqual(table.visible_rows, before)
        ActionChains(page.driver).release().perform()

    def test_after_random_moves_the_rows_in_view_are_at_the_time_of_the_url_and_back_closes_the_table(self) -> None:
        page = self.open(f"/?at={self.log.from_ms + 250 * SECOND_MS}")
        page.run(DELAY_AT_RANDOM % 100)
        page.command("Page.addScriptToEvaluateOnNewDocument", source=DELAY_AT_RANDOM % 100)
        page.first_data_ms()
        page.press("e")
        table = EventTable(page)
        table.loaded_rows()
        self.assertEqual(page.text("#header-button"), "Live")
        chance = random.Random(1)
        moves = 2 * [
            lambda: table.type_filter(chance.choice(["n1", "n2", "n3"])),
            lambda: table.scroll_by(chance.choice([-1_200, 1_200])),
            lambda: table.cell(table.visible_rows[1], "time").click(),
            lambda: page.shown(".event-scroller").send_keys(Keys.ARROW_LEFT * 8),
            page.driver.refresh,
        ]
        chance.shuffle(moves)
        for move in moves:
            move()
            table.loaded_rows()
            page.wait_for("the rows are those of the URL", lambda: self.shows_its_url(table))
        page.driver.back()
        page.wait_for("the table is closed", lambda: not table.rows and page.text("#header-button") == "LiveEsc")

    def shows_its_url(self, table: EventTable) -> bool:
        """Return whether the rows in view are a stretch of the filtered log, with the first stall from ``at`` on."""
        text, at_ms = table.parameter("filter"), int(table.parameter("at"))
        passing = [number for number in self.log.numbers if text in ("", f"n{1 + number % 3}")]
        second, ms = divmod(at_ms - self.log.from_ms, SECOND_MS)
        at_time = next(number for number in passing if divmod(number, STALLS_PER_SECOND) >= (second, ms - 1))
        visible = [number_of(row) for row in table.visible_rows]
        if at_time not in visible:
            return False
        first = passing.index(at_time) - visible.index(at_time)
        return visible == passing[first : first + len(visible)]

    def test_the_copied_command_prints_the_rows_in_view(self) -> None:
        table = self.open_table("&filter=-2,-s0", second=250)
        program, *arguments = shlex.split(self.copied(table, "Copy command"))
        command = RunningCommand("--json", *arguments)
        self.addCleanup(command.kill)
        items = [json.loads(line) for line in command.stdout]
        printed = [item["event"]["data"]["kind"]["file_count"] for item in items if "event" in item]
        visible = [number_of(row) for row in table.visible_rows]
        first = printed.index(visible[0])
        self.assertEqual((program, printed[first : first + len(visible)]), ("vizctl", visible))
        self.assertLess(len(printed), len(visible) + 2 * STALLS_PER_SECOND)

    def test_keys_select_and_open_a_row_and_nothing_is_cut_off_or_inaccessible(self) -> None:
        page = self.open()
        page.first_data_ms()
        page.press("e")
        table = EventTable(page)
        table.loaded_rows()
        page.press(Keys.ARROW_UP, Keys.ARROW_UP, Keys.ENTER)
        page.wait_for("the row has a link", lambda: "event=" in page.driver.current_url)
        self.assertIn(f'"file_count": {self.log.numbers[-2]},', page.shown(".event-details pre").text)
        for width, height in ((1440, 900), (360, 740)):
            page.resize(width, height)
            table.loaded_rows()
            self.assertEqual(page.run(_CUT_OFF), [])
        self.assertEqual(violations(page), [])
        page.press(Keys.TAB, Keys.ENTER, Keys.ARROW_DOWN, Keys.ENTER)
        page.wait_for("the node is left out", lambda: len({row.node for row in table.rows}) == 2)


class LiveTests(PageTestCase):
    def test_a_streamed_row_stays_in_its_place_when_it_is_opened_and_names_stay_text(self) -> None:
        node = self.connect(name="<img src=x>")
        self.tell(node, elected(0, 1))
        table = EventTable(self.open("/?events=true"))
        (only_row,) = table.loaded_rows()
        table.cell(only_row, "time").click()
        self.assertEqual((table.rows, table.loaded_rows()), ([only_row], [only_row]))
        table.page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?events=true")
        table.loaded_rows()
        self.daemon.wait_for_stats(lambda stats: len(stats["clients"]) == 2)  # The table has its own stream.
        self.tell(node, *(elected(shard, 1) for shard in range(1, 60)))
        table.wait_for_text(" 59 Raft")
        row = table.visible_rows[4]
        table.cell(row, "time").click()
        table.page.wait_for("the row has a link", lambda: "event=" in table.page.driver.current_url)
        self.tell(node, elected(60, 1))
        table.wait_for_text(" 60 Raft")
        (opened,) = (each for each in table.rows if each.id in table.page.driver.current_url)
        self.assertEqual(opened[1:], row[1:])
        self.assertEqual(table.page.find("#events img"), [])

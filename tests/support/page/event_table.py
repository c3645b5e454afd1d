"""Reads and scrolls the table of events of a page in Chromium."""

from functools import partial
from typing import NamedTuple

from selenium.webdriver import Keys
from selenium.webdriver.remote.webelement import WebElement

from tests.support.page.chromium import Page
from tests.support.runner import restart_test_timeout

__all__ = ["EventTable", "Row"]

_FUNCTIONS = """
const scroller = document.querySelector(".event-scroller");
const boxOf = each => each.getBoundingClientRect();
const frame = () => new Promise(requestAnimationFrame);
const read = row => [
    row.dataset.id,
    ...["time", "node", "shard", "kind", "values"].map(name => row.querySelector(`.${name}`)?.textContent ?? ""),
    boxOf(row).top,
];
const rows = () => [...scroller.querySelectorAll(".event-row")];
const isVisible = row => {
    const [box, head, view] = [row, scroller.querySelector(".event-head"), scroller].map(boxOf);
    return box.bottom > head.bottom && box.top < view.bottom;
};
"""
_LOADED_ROWS = """
await frame();
await frame();
const isLoaded = scroller.offsetHeight && scroller.querySelector("[aria-busy=false]");
return isLoaded ? [rows().map(read)] : null;
"""
_SCROLL_ON = """
const [sign, lastId] = arguments;
const edge = scroller.querySelector(sign < 0 ? ".above" : ".below");
const visible = rows().filter(isVisible);
if (sign < 0) visible.reverse();
// Consecutive views overlap. If they do not, or if rows are repeated, the result shows it.
const overlap = visible.findIndex(row => row.dataset.id === lastId);
const newRows = visible.slice(overlap + 1).map(read);
const isEdgeInView = boxOf(edge).top >= boxOf(scroller).top && boxOf(edge).top < boxOf(scroller).bottom;
if (isEdgeInView && edge.textContent.startsWith("The ")) return [newRows, true];
scroller.scrollTop += sign * (scroller.clientHeight - 100);
const watched = visible.at(-1);
const top = boxOf(watched).top;
await frame();
await frame();
if (Math.abs(boxOf(watched).top - top) > 1) throw new Error(`the row ${watched.dataset.id} has jumped`);
return newRows.length ? [newRows, false] : null;
"""
"""Scrolls by one screen. Returns the new rows that were in view, and whether they are the last; null without any."""


class Row(NamedTuple):
    """The texts of a row, and its distance from the top of the window in pixels."""

    id: str
    time: str
    node: str
    shard: str
    kind: str
    values: str
    top: float


class EventTable:
    """The table of events of ``page``."""

    def __init__(self, page: Page) -> None:
        self.page = page

    @property
    def rows(self) -> list[Row]:
        """The rows in the document, the oldest first."""
        return [Row(*each) for each in self.page.run(f"{_FUNCTIONS} return rows().map(read)")]

    @property
    def visible_rows(self) -> list[Row]:
        """The rows of which a part is in view."""
        return [Row(*each) for each in self.page.run(f"{_FUNCTIONS} return rows().filter(isVisible).map(read)")]

    @property
    def text(self) -> str:
        """Node, shard, kind and values of all rows in the document, a line for each."""
        return "\n".join(f"{row.node} {row.shard} {row.kind} {row.values}" for row in self.rows)

    @property
    def status(self) -> str:
        """The line above the table."""
        return self.page.text(".event-status")

    def loaded_rows(self) -> list[Row]:
        """Wait until the table has the rows of its filter and time, and return those in the document."""
        (rows,) = self.page.wait_for("the table is loaded", lambda: self._run_async(_LOADED_ROWS))
        return [Row(*each) for each in rows]

    def wait_for_text(self, text: str) -> None:
        """Wait until ``self.text`` contains ``text``."""
        self.page.wait_for(f"a row has {text!r}", lambda: text in self.text)

    def cell(self, row: Row, name: str) -> WebElement:
        """Return the button in a cell of a row; ``name`` is a field of ``Row``."""
        return self.page.shown(f'[data-id="{row.id}"] .{name} button')

    def click(self, label: str) -> None:
        """Click the button of the table or its menu that has this text."""
        self.page.driver.find_element("xpath", f'//*[@id="events"]//button[text()="{label}"]').click()

    def type_filter(self, text: str) -> None:
        """Replace the text of the filter, and wait until the URL has it."""
        field = self.page.shown(".event-filter [type=text]")
        field.send_keys(Keys.CONTROL, "a", Keys.NULL, text or Keys.BACKSPACE)
        self.page.wait_for("the filter is used", lambda: self.parameter("filter") == text)

    def parameter(self, name: str) -> str:
        """Return a parameter of the page's URL; an empty string if it has none."""
        return self.page.run("return new URLSearchParams(location.search).get(arguments[0]) ?? ''", name)

    def scroll_by(self, pixels: int) -> None:
        """Scroll down, or up if ``pixels`` is negative."""
        self.page.run(f"{_FUNCTIONS} scroller.scrollTop += arguments[0]", pixels)

    def scroll_through(self, *, is_up: bool) -> list[Row]:
        """Scroll screen by screen to an end of the log, and return the rows in the order in which they came into view.

        Only the wait for each screen has a time limit, so a slow machine may take as long as it needs.

        :raises AssertionError: no further row comes into view, or one comes twice.
        :raises JavascriptException: a row has moved by itself.
        """
        sign = -1 if is_up else 1
        seen: list[Row] = []
        is_at_end = False
        while not is_at_end:
            last_id = seen[-1].id if seen else None
            scroll_on = partial(self._run_async, _SCROLL_ON, sign, last_id)
            new_rows, is_at_end = self.page.wait_for(f"a row follows the first {len(seen)}", scroll_on)
            seen += [Row(*each) for each in new_rows]
            assert len({row.id for row in seen}) == len(seen), f"a row after {last_id} has been in view before"
            restart_test_timeout()
        return seen

    def _run_async(self, script: str, *arguments: object) -> list:
        return self.page.run(f"return (async () => {{ {_FUNCTIONS} {script} }})()", *arguments)

"""The lanes of the storage, and the heat map of the shards."""

import re
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from selenium.webdriver import ActionChains, Keys

from tests.support.events.decoded import WindowEvent, event_json, window_event
from tests.support.page.axe import violations
from tests.support.page.case import PageTestCase
from tests.support.page.chromium import Page
from tests.support.page.recorded_log import write_log
from tests.support.processes.daemon import Daemon

_LANES = "return [...document.querySelectorAll('[data-part=lanes] .labels span:first-child')].map(e => e.textContent)"
_CUT_NOTES = """
const notes = [...document.querySelectorAll("[data-two] .note")];
return notes.filter((note) => note.scrollWidth > note.clientWidth).map((note) => note.textContent);
"""


class StorageTests(PageTestCase):
    """Shard 7 of 50 is hot. It has stalled during a compaction of 12 s."""

    def start_daemon(self, *options: str) -> Daemon:
        directory = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        self.addCleanup(directory.cleanup)
        self.start_ms = int(time.time() - 21) * 1_000
        write_log(Path(directory.name), self.start_ms, self.start_ms + 20_000, self.events_at)
        return super().start_daemon("--data-dir", directory.name)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        second = (at_ms - self.start_ms) // 1_000
        for shard in [*range(50), *[7] * 20]:
            yield window_event("Wal.Fsync", 1, shard, at_ms, node=1, ms=3)
        free_bytes = (220 - second) << 20
        yield window_event("Lsm.DiskProbe", 1, None, at_ms, node=1, ms=4, free_bytes=free_bytes, total_bytes=8 << 30)
        yield window_event("Lsm.Operations", 1, 7, at_ms, node=1, reads_begun=30, writes_begun=400)
        if second == 2:
            yield window_event("Lsm.Operations", 1, 8, at_ms, node=1, reads_begun=1, reads_ended=1)
            yield window_event("Raft.LeaderElected", 1, None, at_ms, shard=7, node=1, term=4)
            yield window_event("Compaction.Start", 1, 7, at_ms, node=1, level=0)
        if second in (5, 8):
            yield window_event("Lsm.L0Stall", 1, 7, at_ms, node=1, file_count=13, threshold=12)
        if second == 14:
            yield window_event("Compaction.Finish", 1, 7, at_ms, node=1, level=0, in_bytes=9_000, out_bytes=8_000)

    def point_at(self, page: Page, name: str) -> ActionChains:
        """Return the actions that move the mouse to the name of a row."""
        path = f"//*[@class='labels']//span[.='{name}']"
        [label] = page.wait_for(f"{name} has a row", lambda: page.driver.find_elements("xpath", path))
        return ActionChains(page.driver, duration=0).move_to_element(label)

    def test_the_heat_map_leads_to_a_shard_and_its_stall_to_the_compaction(self) -> None:
        page = self.open(f"/?at={self.start_ms + 10_000}")
        page.wait_for("the hot shard is named", lambda: "Shard 7 has been hot since" in page.part("heat"))
        self.assertEqual(violations(page), [])
        self.point_at(page, "Shard 7").click().perform()
        lanes = ["Leader", "Node 1", "Fsyncs", "Compactions L0", "Write stalls", "Elections won"]
        page.wait_for("the lanes with data are shown", lambda: page.run(_LANES) == lanes)
        self.assertIn("1 compaction: 9 kB in, 8 kB out", page.text(".totals"))

        page.wait_for("the story has the stall", lambda: "write stall on" in page.text("#story"))
        self.point_at(page, "Write stalls").perform()
        page.wait_for("the stall is described", lambda: "3.0 s until its last report. Reason:" in page.part("lanes"))
        page.press(Keys.TAB, Keys.UP)
        spoken = page.run("return document.activeElement.ariaValueText")
        self.assertRegex(spoken, r"^Node 1: Compaction L0, shard 7, .*\nTook 12 s.\n9 kB in, 8 kB out")
        self.assertEqual(violations(page), [])

        page.press(Keys.END)
        self.tell(self.connect(), event_json("Lsm.FlushStart", 1, 7, node=1))
        page.wait_for("the live lanes have the flush", lambda: "no end seen" in page.text("#shards-legend"))
        # The node had no stream between the start of the daemon and this flush.
        page.wait_for("the hatching is explained", lambda: "events missing" in page.text("#shards-legend"))

    def test_a_node_with_low_space_shows_and_plots_it(self) -> None:
        page = self.open(f"/?at={self.start_ms + 18_500}&node=1")
        page.wait_for("the space is shown", lambda: "202 MiB of 8 GiB free" in page.text("#story"))
        self.assertFalse(page.find(".compare")[0].is_displayed(), "the log has no time an hour earlier")
        page.wait_for("it is plotted", lambda: page.text('#measures [aria-pressed="true"]') == "space")

    def test_the_time_of_the_measures_can_be_read_with_two_nodes_side_by_side(self) -> None:
        page = self.open(f"/?at={self.start_ms + 18_500}&node=1&node2=2")
        page.wait_for("the time is shown", lambda: "last 1" in page.text("#story"))
        for size in ((1280, 720), (390, 844)):
            page.resize(*size)
            self.assertEqual(page.run(_CUT_NOTES), [], size)

    def test_the_table_has_the_counted_operations(self) -> None:
        page = self.open(f"/?at={self.start_ms + 18_000}&view=table")
        page.shown('[data-sort="load"]').click()
        page.wait_for(
            "the hot shard is first", lambda: re.match(r"(?s)7\D.*30 \+ 400", page.text(".scroller tbody tr"))
        )
        quiet_load = page.text('.scroller tr:has([data-shard="8"]) td:last-child')
        self.assertRegex(quiet_load, r"^0\.0[56] \+ 0$", "it has had one read in about 18 s")

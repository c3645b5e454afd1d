"""The page of a daemon with a long history."""

import time
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys

from tests.support.events.decoded import WindowEvent, event_json, window_event
from tests.support.page.case import PageTestCase, alive, elected
from tests.support.page.event_table import EventTable
from tests.support.page.recorded_log import write_log
from tests.support.processes.daemon import Daemon

SECOND_MS = 1_000
MANY_EVENTS = 6_000
"""More than an answer of ``/api/history`` that the page requests."""
MOVE_PAGES = 8
EVENTS_PER_MOVE_PAGE = 5_000
"""The limits in ``net/history-fetch.js``."""
_STOP_HISTORY = """
const plainFetch = fetch;
const released = new Promise(release => window.sendRequests = release);
window.fetch = async (url, options) => {
    if (String(url).includes("api/history")) await released;
    return plainFetch(url, options);
};
"""
"""Further events then come from the stream only, until ``sendRequests()``."""


class ManyEventsTests(PageTestCase):
    """More events than the table can show at once."""

    def setUp(self) -> None:
        super().setUp()
        self.node = self.connect()
        self.tell(self.node, alive(1))
        self.tell(self.node, *self.votes(term=1, count=MANY_EVENTS))
        self.tell(self.node, elected(7, 1, term=99))
        self.newest_ms = self.daemon.get("/api/stats")[1]["newest_event_ms"]

    def votes(self, term: int, count: int) -> Iterator[dict[str, Any]]:
        """Yield requests for votes in 100 shards."""
        for number in range(count):
            yield event_json("Raft.VoteReq", shard=number % 100, term=term + number // 100) | {"from": 1}

    def assert_newest_event_is_last(self, path: str) -> EventTable:
        table = EventTable(self.open(path))
        self.assertEqual(table.loaded_rows()[-1].values, "node 1 elected, term 99")
        return table

    def test_one_line_says_that_the_budget_leaves_events_out_and_a_pause_shows_them(self) -> None:
        table = self.assert_newest_event_is_last("/?events=true")
        page = table.page
        self.daemon.wait_for_stats(lambda stats: len(stats["clients"]) == 2)  # The table has its own stream.
        page.run(_STOP_HISTORY)
        self.tell(self.node, *self.votes(term=100, count=MANY_EVENTS // 2))
        page.wait_for("the line says so", lambda: "left out" in table.status)
        self.assertEqual(page.find("[data-gap]"), [])
        page.run("sendRequests()")
        page.press(" ")
        page.wait_for("it reads the log", lambda: table.status.startswith("Complete"))
        shards = [int(row.shard) for row in table.loaded_rows()]
        self.assertEqual({(later - earlier) % 100 for earlier, later in pairwise(shards[-100:])}, {1})

    def test_the_newest_events_before_an_earlier_time_are_listed(self) -> None:
        self.assert_newest_event_is_last(f"/?events=true&at={self.newest_ms + 1}")

    def test_a_shard_with_many_events_lists_its_newest_one(self) -> None:
        votes = (event_json("Raft.VoteReq", shard=7, term=100) | {"from": 1} for _ in range(MANY_EVENTS))
        self.tell(self.node, *votes)
        self.tell(self.node, event_json("Shard.Plan", shard=7))
        page = self.open("/?shard=7")
        page.wait_for("the move is listed", lambda: "move planned" in page.part("shard"))


class ManyMovesTests(PageTestCase):
    def test_the_newest_move_is_listed_after_more_events_than_the_page_requests(self) -> None:
        node = self.connect()
        self.tell(node, alive(1), elected(1, 1), elected(7, 1))
        for _ in range(MOVE_PAGES + 1):
            self.tell(node, *[event_json("Shard.Plan", shard=1)] * EVENTS_PER_MOVE_PAGE)
        self.tell(node, event_json("Shard.Plan", shard=7))
        for kind in ("SnapshotStart", "SnapshotDone", "Cutover"):
            self.tell(node, event_json(f"Shard.{kind}", shard=7))
        page = self.open()
        page.wait_for("the move is listed", lambda: "Shard 7 was moved." in page.part("calm"))


class MovedShardTests(PageTestCase):
    """A minute ago, a move of shard 7 was planned. Its snapshot started 4 s later, and many votes followed."""

    def start_daemon(self, *options: str) -> Daemon:
        self.planned_ms = time.time_ns() // 1_000_000 - 60_000
        directory = Path(self.mktemp()).absolute()
        write_log(directory, self.planned_ms, self.planned_ms + 10 * SECOND_MS, self.events_at)
        return super().start_daemon("--data-dir", str(directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        second = (at_ms - self.planned_ms) // SECOND_MS
        if second == 0:
            yield window_event("Swim.Alive", 1, None, at_ms, node=1)
            yield window_event("Shard.Plan", 1, None, at_ms, shard=7)
        elif second == 4:
            yield window_event("Shard.SnapshotStart", 1, None, at_ms, shard=7)
        elif second == 6:
            yield from [window_event("Raft.VoteReq", 1, None, at_ms, shard=7, term=2)] * MANY_EVENTS

    def test_its_lines_follow_the_shown_time_without_a_further_answer(self) -> None:
        page = self.open(f"/?shard=7&at={self.planned_ms + SECOND_MS}")
        page.wait_for("the plan is listed", lambda: "move planned" in page.part("shard"))
        self.assertNotIn("snapshot started", page.part("shard"))
        page.run(_STOP_HISTORY)
        page.press(Keys.ARROW_RIGHT * 4)
        page.wait_for("the snapshot is listed", lambda: "snapshot started" in page.part("shard"))


class RecordedTests(PageTestCase):
    """Ten minutes ago, one fsync took 400 ms. A minute later, node 2 did not answer for 20 s."""

    def start_daemon(self, *options: str) -> Daemon:
        now_ms = time.time_ns() // 1_000_000
        # The daemon keeps measurements of this age for each 5 s.
        self.spike_ms = (now_ms - 600_000) // 5_000 * 5_000
        self.death_ms = self.spike_ms + 60_000
        directory = Path(self.mktemp()).absolute()
        write_log(directory, self.spike_ms - 120_000, now_ms - 5_000, self.events_at)
        return super().start_daemon("--data-dir", str(directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        yield window_event("Wal.Fsync", 1, 1, at_ms, node=1, ms=400 if at_ms == self.spike_ms else 5)
        # An earlier incident is a part that the story of node 2 may leave out.
        if at_ms == self.spike_ms - 110_000:
            yield window_event("Swim.Confirm", 1, None, at_ms, node=3)
        if at_ms == self.spike_ms - 100_000:
            yield window_event("Swim.Alive", 1, None, at_ms, node=3)
        if at_ms == self.death_ms:
            yield window_event("Swim.Confirm", 1, None, at_ms, node=2)
        if at_ms in (self.spike_ms, self.death_ms + 20_000):
            yield window_event("Swim.Alive", 1, None, at_ms, node=2)

    def test_a_spike_of_one_second_is_shown_as_such(self) -> None:
        page = self.open("/health")
        for after_ms, fsync in ((900, "400 ms"), (3_500, "5 ms")):
            page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?window=1&at={self.spike_ms + after_ms}")
            page.wait_for(f"fsync p99 is {fsync}", lambda is_=fsync: page.text("[data-node='1'] .value") == is_)

    def test_p_and_n_go_to_the_previous_and_the_next_incident(self) -> None:
        page = self.open(height=400)
        page.wait_for("the incident is listed", lambda: page.find(".incident"))
        page.press("p")
        page.wait_for("it is the headline", lambda: "Node 2 does not answer" in page.part("headline"))
        self.assertEqual(page.mode, "past")
        self.assertEqual(page.text("#windows [aria-pressed=true]"), "1 min")
        page.wait_for("the story is fitted", lambda: page.find("[data-part=incident] [data-left-out]"))
        page.press("n")
        page.wait_for("the page is live", lambda: page.mode == "live")
        page.wait_for("the calm story scrolls, and leaves nothing out", lambda: not page.find("[data-left-out]"))

    def test_back_shows_an_incident_at_once_and_not_with_a_later_answer(self) -> None:
        page = self.open()
        page.wait_for("the incident is listed", lambda: page.find(".incident"))
        incidents = self.daemon.get("/api/incidents")[1]["incidents"]
        [incident_id] = [each["id"] for each in incidents if each["nodes"] == [2]]
        page.run(_STOP_HISTORY.replace("api/history", "api/incidents"))
        page.run(f"history.replaceState(null, '', '?incident={incident_id}'); history.pushState(null, '', '/')")
        page.driver.back()
        page.wait_for("the page is at its time", lambda: page.mode == "past")


class LostWritesTests(PageTestCase):
    """Five minutes ago, two nodes were elected for shard 7 in the same term."""

    def start_daemon(self, *options: str) -> Daemon:
        now_ms = time.time_ns() // 1_000_000
        self.elected_ms = now_ms - 300_000
        directory = Path(self.mktemp()).absolute()
        write_log(directory, self.elected_ms - 5_000, now_ms - 1_000, self.events_at)
        return super().start_daemon("--data-dir", str(directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        yield window_event("Swim.Alive", 1, None, at_ms, node=2)
        for after_ms, node, term in ((0, 1, 5), (1_000, 2, 5), (8_000, 1, 6)):
            if at_ms == self.elected_ms + after_ms:
                yield window_event("Raft.LeaderElected", node, None, at_ms, shard=7, node=node, term=term)

    def test_the_ended_incident_says_everywhere_that_writes_may_be_lost(self) -> None:
        page = self.open()
        page.wait_for("its row says so", lambda: "Writes may be lost." in page.text("[data-part=calm] .incident"))
        self.assertIn("Writes may be lost.", page.run("return document.querySelector('#blocks').textContent"))
        page.press("p")
        page.wait_for("its story says so", lambda: "Writes may be lost." in page.text(".outcome"))

    def test_the_incident_of_a_step_stays_at_a_time_before_it_was_detected(self) -> None:
        page = self.open(f"/?at={self.elected_ms + 4_000}")
        page.wait_for("the incident is shown", lambda: page.find(".step") and page.part("headline").startswith("At "))
        ActionChains(page.driver).key_down(Keys.SHIFT).send_keys(Keys.ARROW_LEFT).key_up(Keys.SHIFT).perform()
        page.wait_for("it is selected", lambda: "incident=" in page.driver.current_url)
        page.wait_for("the step is marked", lambda: page.find(".step[aria-current=time]"))
        self.assertTrue(page.find("[data-part=incident]")[0].is_displayed())
        page.run("history.replaceState(null, '', '/'); history.pushState(null, '', '#note'); history.back()")
        page.wait_for("Back has returned to the present", lambda: page.mode != "past")

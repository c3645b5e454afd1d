"""The page receives data over HTTP and over the stream. It shows the newest, in whichever order they arrive."""

from tests.support.events.decoded import event_json
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.event_table import EventTable
from tests.support.page.late_answers import (
    deliver_answers,
    deliver_messages,
    reload_and_hold_answers,
    reload_and_hold_stream,
    send_requests,
)
from tests.support.tcp_proxy import Proxy

_NOTE_TITLES = """
window.titles = [];
const note = changes => titles.push(...changes.map(each => each.addedNodes[0].data));
new MutationObserver(note).observe(document.querySelector("title"), {childList: true});
"""
_FAIL_HISTORY = """
const plainFetch = window.fetch;
window.failures = 0;
window.fetch = (url, options) => {
    if (window.isRepaired || !String(url).includes("api/history?types=-Wal")) return plainFetch(url, options);
    window.failures++;
    return Promise.reject(new TypeError("Failed to fetch"));
};
"""
_IS_HELD_FOR_TABLE = "return heldMessages.some(({url, text}) => url.includes('types=') && text.includes(arguments[0]))"


class SummaryTests(PageTestCase):
    def test_a_late_answer_does_not_replace_the_summary_of_the_stream(self) -> None:
        node = self.connect()
        self.tell(node, alive(1), elected(1, 1), elected(2, 1))
        page = self.open()
        reload_and_hold_answers(page, "api/incidents")
        self.tell(node, elected(3, 1))
        page.wait_for("the new summary", lambda: "3 shards" in page.part("headline"))
        deliver_answers(page)
        clock = page.text("#clock")
        page.wait_for("the header is drawn again", lambda: page.text("#clock") != clock)
        self.assertIn("3 shards", page.part("headline"))

    def test_a_late_summary_of_the_stream_does_not_replace_that_of_an_answer(self) -> None:
        first, second = self.connect(), self.connect(2, "node-2")
        self.tell(first, alive(1))
        self.tell(second, alive(2))
        page = self.open()
        reload_and_hold_stream(page, "api/incidents")
        second.close(0)
        self.tell(first, event_json("Swim.Confirm", node=2))
        page.wait_for("the daemon says so", lambda: self.daemon.get("/api/incidents")[1]["summary"]["severity"])
        send_requests(page)
        page.wait_for("the answer is shown", lambda: "✖" in page.driver.title)
        page.run(_NOTE_TITLES)
        deliver_messages(page)
        self.tell(self.connect(3, "node-3"), alive(3))
        page.wait_for("the stream is followed", lambda: "2 of 3 nodes are up" in page.part("second"))
        self.assertEqual([each for each in page.run("return titles") if "✖" not in each], [])


class EventTableTests(PageTestCase):
    forgiven = STOPPED_SERVER

    def setUp(self) -> None:
        super().setUp()
        self.node = self.connect()
        self.tell(self.node, elected(1, 1))
        self.page = self.open("/?events=true")

    def wait_for_shard(self, shard: int) -> None:
        self.page.wait_for("the election is listed", lambda: shard in self.shards())

    def shards(self) -> list[int]:
        return [int(row.shard) for row in EventTable(self.page).rows]

    def wait_for_stream(self) -> None:
        """Wait until the table has its own stream, after ``reload_and_hold_stream``."""
        self.page.wait_for("it is connected", lambda: "types=" in self.page.run("return connectedUrls.join()"))

    def test_a_late_answer_does_not_remove_newer_events(self) -> None:
        reload_and_hold_answers(self.page, "api/history?types=-Wal", 2)  # Before and after its stream has connected.
        self.assertNotIn("No event matches", self.page.part("events"))
        self.tell(self.node, elected(2, 1))
        self.wait_for_shard(2)
        deliver_answers(self.page)
        self.wait_for_shard(1)
        self.assertEqual(self.shards(), [1, 2])

    def test_a_late_batch_does_not_repeat_the_events_of_an_answer(self) -> None:
        reload_and_hold_stream(self.page, "api/history?types=-Wal")
        self.wait_for_stream()
        self.tell(self.node, elected(2, 1))
        send_requests(self.page)
        self.wait_for_shard(2)
        deliver_messages(self.page)
        self.tell(self.node, elected(3, 1))
        self.wait_for_shard(3)
        self.assertEqual(self.shards(), [1, 2, 3])

    def test_a_late_batch_of_the_previous_filter_is_not_listed(self) -> None:
        reload_and_hold_stream(self.page, "no such path")
        self.wait_for_stream()
        self.tell(self.node, elected(2, 1))
        self.page.wait_for("it is sent", lambda: self.page.run(_IS_HELD_FOR_TABLE, '"shard":2'))
        self.page.press("/", "s1")
        self.page.wait_for("the filter is used", lambda: "filter=s1" in self.page.driver.current_url)
        deliver_messages(self.page)
        self.tell(self.node, elected(1, 1, term=5))
        self.page.wait_for("the next event is listed", lambda: "term 5" in self.page.part("events"))
        self.assertNotIn(2, self.shards())

    def test_the_filter_is_kept_after_a_reconnect(self) -> None:
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        self.page.visit(f"http://127.0.0.1:{proxy.port}/?events=true")
        self.tell(self.node, elected(2, 1))
        self.wait_for_shard(2)
        self.page.press("/", "s1")
        self.page.wait_for("it is filtered", lambda: 2 not in self.shards())
        proxy.hold()
        self.tell(self.node, elected(2, 1, term=2), elected(1, 1, term=3))
        proxy.release(self.daemon.http_port)
        self.page.wait_for("the new election is listed", lambda: "term 3" in self.page.part("events"))
        self.tell(self.node, elected(2, 1, term=4), elected(1, 1, term=5))
        self.page.wait_for("the next one is listed", lambda: "term 5" in self.page.part("events"))
        self.assertNotIn(2, self.shards())

    def test_a_failed_request_is_repeated(self) -> None:
        self.page.command("Page.addScriptToEvaluateOnNewDocument", source=_FAIL_HISTORY)
        self.page.visit(f"{self.page.driver.current_url}&at={self.daemon.get('/api/stats')[1]['newest_event_ms'] + 1}")
        self.page.wait_for("it has failed", lambda: self.page.run("return window.failures") >= 2)
        self.assertIn("Loading.", self.page.part("events"))
        self.page.run("window.isRepaired = true")
        self.wait_for_shard(1)


class EmptyDaemonTests(PageTestCase):
    def test_the_history_is_requested_if_the_stats_report_the_first_event_before_the_stream(self) -> None:
        page = self.open()
        reload_and_hold_stream(page, "api/stats")
        self.tell(self.connect(), alive(1), elected(1, 1))
        send_requests(page)
        page.wait_for("the history is requested", lambda: page.count_requests("api/cluster?from="))

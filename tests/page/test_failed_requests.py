"""A part of the page says "loading" only while its data can still arrive."""

from tests.support.page.case import PageTestCase, alive, elected

_FAIL_REQUESTS = """
const plainFetch = window.fetch;
window.fetch = async (url, options) => {
    if (window.isRepaired || !String(url).includes("%s")) return plainFetch(url, options);
    window.hasFailed = true;
    return Response.json({error: {code: "%s", message: "it is refused"}}, {status: %d});
};
"""
_CODES = {400: "parameter", 503: "busy"}


class FailedRequestTests(PageTestCase):
    def setUp(self) -> None:
        super().setUp()
        self.tell(self.connect(), alive(1), elected(1, 1))
        self.newest_ms = self.daemon.get("/api/stats")[1]["newest_event_ms"]
        self.page = self.open("/health")

    def visit(self, query: str) -> None:
        self.page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?{query}")

    def fail_requests(self, part_of_url: str, status: int) -> None:
        """From the next visit on, answer the matching requests with an error."""
        script = _FAIL_REQUESTS % (part_of_url, _CODES[status], status)
        self.page.command("Page.addScriptToEvaluateOnNewDocument", source=script)

    def wait_for_text(self, part: str, text: str) -> None:
        self.page.wait_for(f"the part {part} has {text!r}", lambda: text in self.page.part(part))

    def test_a_comparison_shows_a_permanent_error(self) -> None:
        self.fail_requests("api/timeline", 400)
        self.visit(f"compare={self.newest_ms - 10_000}-{self.newest_ms}")
        self.wait_for_text("comparison", "Not loaded: it is refused")

    def test_the_table_of_events_shows_a_permanent_error(self) -> None:
        self.fail_requests("api/history?types=-Wal", 400)
        self.visit("events=true")
        self.wait_for_text("events", "Not loaded: it is refused")

    def test_the_table_of_events_forgets_its_error_with_another_filter(self) -> None:
        self.fail_requests("api/history?types=-Wal", 400)
        self.visit("events=true")
        self.wait_for_text("events", "Not loaded: it is refused")
        self.page.press("/", "Swim.Leave")
        self.wait_for_text("events", "No event matches.")

    def test_the_storage_of_a_node_is_not_stored_before_the_start_of_the_log(self) -> None:
        self.forgiven = "status of 410"
        self.visit(f"node=1&at={self.newest_ms - 60_000}")
        self.wait_for_text("node", "not stored")

    def test_the_summary_of_an_earlier_time_is_requested_again_after_a_temporary_error(self) -> None:
        self.fail_requests("api/incidents?at=", 503)
        self.visit(f"at={self.newest_ms + 1}")
        self.page.wait_for("the request has failed", lambda: self.page.run("return window.hasFailed"))
        self.page.run("window.isRepaired = true")
        self.page.wait_for("the summary is shown", lambda: self.page.part("headline").startswith("At "))

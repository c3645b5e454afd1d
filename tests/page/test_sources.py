"""Each request and socket of the page hangs, fails with 502, and is cut. The page says so, and recovers.

The sources of one view are broken together, to save time. The page has to name each of them.
"""

import atexit
import functools
import re
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from twisted.trial.unittest import SynchronousTestCase

from tests.support.durations import record_duration
from tests.support.events.decoded import event_json
from tests.support.page.breaks import CUT, FAILS, HANGS, requested, set_break, visit_with_break
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.page.on_call import ANA, Night, is_in_sight, sign_in
from tests.support.processes.daemon import Daemon
from vizd.client.publisher import Publisher

PAGE = Path(__file__).resolve().parents[2] / "vizd/page"


class Row(NamedTuple):
    """A source of data.

    :ivar view: the test in which it is broken.
    :ivar subject: what the page calls it.
    :ivar pattern: matches its requests.
    """

    view: str
    subject: str
    pattern: str


SOURCES = (
    Row("present", "plots", r"GET /api/timeline\?(?!.*nodes=)"),
    Row("present", "time line", r"GET /api/timeline\?.*nodes="),
    Row("present", "gaps in the events", r"GET /api/coverage"),
    Row("present", "limit of fsyncs", r"GET /api/insight"),
    Row("present", "health of the daemon", r"GET /health"),
    Row("present", "who is signed in", r"GET /api/operator"),
    Row("present", "silences", r"GET /api/silences"),
    Row("present", "spare replicas", r"GET /api/spares"),
    Row("present", "reachability", r"GET /api/reachability"),
    Row("present", "notifications", r"GET /api/notifications"),
    Row("present", "caches of all nodes", r"GET /api/state\?types=cache"),
    Row("present", "heat map", r"GET /api/storage/heat"),
    Row("present", "archived incidents", r"GET /api/incidents\?.*max_archived"),
    Row("present", "earlier verdicts", r"GET /api/(cluster\?from|history\?types=shard&|state\?.*types=shard)"),
    Row("node", "lanes", r"GET /api/storage\?(nodes|shards)="),
    Row("node", "lanes of fsyncs", r"GET /api/storage/fsyncs"),
    Row("node", "heat and caches", r"GET /api/state\?.*types=heat,cache"),
    Row("node", "earlier cache hits", r"GET /api/history\?types=cache"),
    Row("node", "whether the node may be stopped", r"GET /api/ok-to-stop"),
    Row("node", "write stalls", r"GET /api/storage\?kinds=stall"),
    Row("node", "statistics of the daemon", r"GET /(.*/)?api/stats"),
    Row("node", "faults at the pointer", r"GET /api/incidents\?open=true&at="),
    Row("shard", "votes and moves", r"GET /api/history\?types=raft,shard"),
    Row("shard", "hot keys", r"GET /api/state\?.*types=heat$"),
    Row("shard", "measurements of the replicas", r"GET /api/shards\?.*shards="),
    Row("shard", "shown time", r"GET /api/incidents\?at="),
    Row("shard", "finer steps of the plots", r"GET /api/history\?types=wal,lsm"),
    Row("shard", "limits of write pressure", r"GET /api/history\?types=lsm&"),
    Row("shard", "chosen incident", r"GET /api/incidents/[^/]+$"),
    Row("calm", "last 30 days", r"GET /api/availability"),
    Row("calm", "measurements of the shards", r"GET /api/shards(\?at=\d+)?$"),
    Row("calm", "incidents", r"GET /api/incidents$"),
    Row("comparison", "comparison", r"GET /api/timeline\?(?!.*nodes=)"),
    Row("comparison", "nodes and shards", r"GET /api/cluster(\?after=\d+)?$"),
    Row("archive", "parts of this incident", r"GET /api/incidents/[^/]+$"),
    Row("archive", "present incidents", r"GET /api/incidents\?open=true$"),
    Row("step", "time of the step", r"GET /api/incidents\?from=\d+&to=\d+&at="),
    Row("events", "table of events", r"GET /api/history\?types=-Wal"),
)
REASONS = {HANGS: "the answer is late", FAILS: "HTTP 502", CUT: "the answer is incomplete"}

MAIN_SOCKET = r"SOCKET /ws/events\?json=true&max_kbps"
TABLE_SOCKET = r"SOCKET /ws/events\?.*state=false"
UPGRADE_CHECK = r"HEAD /(.*/)?static/"
REPORT = r"GET /api/incidents/.+/report"
FILE = r"GET /api/incidents/.+/file"
ACTIONS = r"(POST|DELETE) /api/(silences|incidents/.+/acknowledgement)"
PATTERNS = (*(row.pattern for row in SOURCES), MAIN_SOCKET, TABLE_SOCKET, UPGRADE_CHECK, REPORT, FILE, ACTIONS)

_FOLLOW = """
setInterval(() => {
    const line = document.querySelector("#timeline-plot");
    const {right, width} = line.getBoundingClientRect();
    const share = (Math.ceil(Date.now() / 1000) * 1000 - arguments[0]) / (line.ariaValueMax * 1000);
    line.dispatchEvent(new PointerEvent("pointermove", {clientX: right - share * width, pointerType: "mouse"}));
}, 100);
"""
"""The time line moves on, so a pointer that stays at one time has to follow."""


class CompletenessTests(SynchronousTestCase):
    def test_each_source_has_a_row(self) -> None:
        subjects = re.findall(r'subject: "(.+?)"', (PAGE / "net/sources.js").read_text(encoding="utf-8"))
        self.assertEqual(sorted(subjects), sorted(row.subject for row in SOURCES))

    def test_each_path_in_the_code_has_a_row(self) -> None:
        code = "".join(file.read_text(encoding="utf-8") for file in PAGE.glob("*/*.js"))
        paths = set(re.findall(r'["`}](?:api|ws)/([\w/${}-]+)', code))
        self.assertIn("storage/heat", paths)
        words = set(re.findall(r"[\w-]+", " ".join(PATTERNS)))
        for path in paths:
            fixed_words = {word for word in path.split("/") if "$" not in word}
            self.assertLessEqual(fixed_words, words, path)


class History(NamedTuple):
    """A daemon with an archive. Node 3 has died and returned, and since then node 1 is partitioned."""

    daemon: Daemon
    ended: dict[str, Any]


def _incidents(daemon: Daemon) -> list[dict[str, Any]]:
    return daemon.get("/api/incidents")[1]["incidents"]


@functools.cache
def _history() -> History:
    folder = tempfile.TemporaryDirectory()
    atexit.register(folder.cleanup)
    daemon = Daemon(f"--incident-dir={folder.name}", "--incident-end-s=1")
    atexit.register(daemon.kill)
    case = PageTestCase()

    def start(number: int) -> Publisher:
        node = Publisher(f"127.0.0.1:{daemon.grpc_port}", number, f"node-{number}")
        node.start()
        atexit.register(node.close, 0)
        fsync = event_json("Wal.Fsync", number, 0, node=number, ms=1)
        pressure = event_json("Lsm.WritePressureUpdate", number, 0, node=number, ratio=0.5, high=False, threshold=0.6)
        case.tell(node, alive(number), fsync, pressure)
        return node

    first, second, third = map(start, (1, 2, 3))
    case.tell(second, elected(0, 2))
    third.close(0)
    case.tell(first, event_json("Swim.Confirm", node=3))
    daemon.wait_until(lambda: any(time.time() * 1_000 - each["from_ms"] > 3_000 for each in _incidents(daemon)))
    third = start(3)
    case.tell(first, alive(3))
    daemon.wait_until(lambda: not _incidents(daemon)[0]["open"])
    [ended] = _incidents(daemon)
    case.tell(first, *(event_json("Swim.Confirm", node=number) for number in (2, 3)))
    for node in (second, third):
        case.tell(node, event_json("Swim.Confirm", node=1))
    daemon.wait_until(lambda: any(each["sides"] for each in _incidents(daemon)))
    return History(daemon, ended)


class BreakCase(PageTestCase):
    forgiven = rf"{STOPPED_SERVER}|status of 40[14]"
    page: Page

    def open_tab(self, port: int) -> None:
        self.page = self.open("/health", port)
        self.addCleanup(self.assert_each_request_has_a_row)

    def assert_each_request_has_a_row(self) -> None:
        names = [re.sub(r" /archive/[^/]+(/begin)?", " ", name) for name in requested(self.page)]
        self.assertEqual([name for name in names if not any(re.search(each, name) for each in PATTERNS)], [])


class SourceTests(BreakCase):
    def setUp(self) -> None:
        self._pages = []
        self.daemon, self.ended = _history()
        self.open_tab(self.daemon.http_port)
        self.middle_ms = (self.ended["from_ms"] + self.ended["to_ms"]) // 2

    def visit(self, path: str, patterns: list[str] | None = None) -> None:
        visit_with_break(self.page, f"http://127.0.0.1:{self.daemon.http_port}{path}", patterns or (), HANGS)

    def is_named(self, row: Row, reason: str) -> bool:
        header = self.page.text("#header")
        if re.search(rf"\({reason}[^)]*\):[^.]* {row.subject}(,|\.| since)", header):
            return True
        # Without the statuses, the whole page is grey.
        return self.page.mode == "stale" and f"Nodes and shards are out of date: {reason}" in header

    def check(self, view: str, path: str, prepare: Callable[[], object] = list, **checks: Callable[[], object]) -> None:
        """Break the sources of a view from its start. ``checks`` has further conditions for a mode."""
        rows = [row for row in SOURCES if row.view == view]
        patterns = [row.pattern for row in rows]
        self.visit(path, patterns)
        prepare()
        for mode, reason in REASONS.items():
            set_break(self.page, patterns, mode)
            for row in rows:
                self.page.fast_forward(f"{row.subject}: {reason}", functools.partial(self.is_named, row, reason), 30)
            if mode in checks:
                self.page.fast_forward(f"the view says that it {mode}", checks[mode])
        set_break(self.page)
        self.wait_for_recovery()

    def wait_for_recovery(self) -> None:
        page = self.page
        page.fast_forward("it has recovered", lambda: not page.text("#source-notes") and page.mode != "stale")
        self.assertEqual(page.find("[data-overdue]"), [])

    def test_the_present(self) -> None:
        self.page.resize(1920, 1200)
        self.check("present", "/?view=heat", hangs=lambda: self.page.find("#plot[data-overdue]"))
        self.page.shown(".reachability")

    def test_a_node(self) -> None:
        page = self.page

        def point_at_the_ended_incident() -> None:
            page.wait_for("the page has the incidents", lambda: page.find("#blocks button"))
            page.run(_FOLLOW, self.middle_ms)

        self.check("node", "/?node=2", point_at_the_ended_incident, fails=lambda: "Not loaded" in page.part("lanes"))
        page.wait_for("the lanes are shown", lambda: "Fsyncs" in page.text("[data-part=lanes] .labels"))

    def test_a_shard_in_the_past(self) -> None:
        path = f"/?shard=0&window=20s&at={self.middle_ms}&incident=gone.1#without-batches"
        self.check("shard", path)
        self.page.wait_for("the summary is shown", lambda: self.page.part("headline").startswith("At "))

    def test_the_calm_story(self) -> None:
        self.daemon = self.start_daemon()
        self.tell(self.connect(), alive(1), elected(0, 1))
        self.check("calm", "/?view=table")

    def test_a_comparison(self) -> None:
        self.check("comparison", f"/?compare={self.middle_ms - 2_000}-{self.middle_ms}")
        self.page.wait_for("it is loaded", lambda: "oad" not in self.page.part("comparison"))

    def test_a_page_of_the_archive(self) -> None:
        path = f"/api/incidents/{self.ended['id']}"
        self.daemon.wait_until(lambda: self.daemon.get(path)[1]["parts"])
        self.check("archive", "/" + self.daemon.get(path)[1]["parts"][-1]["page"])
        self.assertIn("from the archive", self.page.text("#archive-note"))

    def test_the_time_of_a_step(self) -> None:
        [row] = (row for row in SOURCES if row.view == "step")
        self.visit("/", [row.pattern])
        self.page.shown(".step").click()
        for mode, reason in REASONS.items():
            set_break(self.page, [row.pattern], mode)
            self.page.fast_forward(reason, functools.partial(self.is_named, row, reason))
        set_break(self.page)
        self.wait_for_recovery()
        self.page.wait_for("the step is shown", lambda: self.page.part("headline").startswith("At "))

    def test_the_table_of_events(self) -> None:
        page = self.page
        self.check("events", "/?events=true", fails=lambda: page.text(".event-status") == "Not loaded: HTTP 502")
        page.wait_for("it follows", lambda: "Following" in page.text(".event-status"))

    def test_the_socket_of_the_table(self) -> None:
        page = self.page
        self.daemon = self.start_daemon()
        node = self.connect()
        self.tell(node, alive(1))
        self.visit("/?events=true")
        page.wait_for("it follows", lambda: "Following" in page.text(".event-status"))
        for shard, mode in enumerate(REASONS):
            set_break(page, [TABLE_SOCKET], mode)
            self.tell(node, elected(shard, 1, term=70 + shard))
            page.fast_forward("it polls", lambda: "is interrupted" in page.text(".event-status"))
            page.fast_forward("it has the event", lambda shard=shard: f"term {70 + shard}" in page.part("events"))
        set_break(page)
        page.fast_forward("it follows again", lambda: "Following" in page.text(".event-status"))

    def is_polling(self) -> bool:
        return self.page.mode == "live" and "No WebSocket" in self.page.part("second")

    def test_the_socket_of_the_page_from_its_start(self) -> None:
        page = self.page
        for mode in REASONS:
            visit_with_break(page, f"http://127.0.0.1:{self.daemon.http_port}/", [MAIN_SOCKET], mode)
            page.fast_forward("it polls", self.is_polling)
            page.wait_for("it has the time and the incident", lambda: page.text("#clock") and page.find(".step"))
        set_break(page)
        page.fast_forward("it streams", lambda: page.mode == "live" and "No WebSocket" not in page.part("second"))

    def test_the_wall_names_a_socket_that_fails(self) -> None:
        visit_with_break(self.page, f"http://127.0.0.1:{self.daemon.http_port}/?wall", [MAIN_SOCKET], FAILS)
        self.page.fast_forward("it says so", lambda: "No WebSocket" in self.page.text("#wall footer"))

    def test_a_socket_that_hangs(self) -> None:
        page = self.page
        self.daemon = self.start_daemon()
        first, second = self.connect(), self.connect(2, "node-2")
        self.tell(first, alive(1), alive(2))
        self.visit("/")
        page.wait_for("all is well", lambda: "nodes are up" in page.part("headline") and page.text("#clock"))
        set_break(page, [MAIN_SOCKET], HANGS)
        broken_at = time.monotonic()
        page.wait_for("it polls", self.is_polling)
        record_duration("page-polls", time.monotonic() - broken_at)
        second.close(0)
        self.tell(first, event_json("Swim.Confirm", node=2), elected(1, 1))
        page.wait_for("the death is shown", lambda: page.part("headline").startswith("Node 2 died"))
        page.wait_for("so is the leader", lambda: page.leads("1", shard=1) and page.text("#live-word") == "Live")
        set_break(page)
        page.fast_forward("it streams", lambda: page.mode == "live" and "No WebSocket" not in page.part("second"))

    def test_data_that_was_shown_gets_its_age_and_the_warning_stays_in_sight(self) -> None:
        page = self.page
        page.resize(320, 568)
        self.visit("/?node=2")
        page.wait_for("the lanes are shown", lambda: "Fsyncs" in page.text("[data-part=lanes] .labels"))
        set_break(page, [r"/api/storage\?nodes="], HANGS)
        page.fast_forward(
            "it says so", lambda: re.search(r"Out of date .+: lanes since \d\d:", page.text("#source-notes"))
        )
        self.assertTrue(page.find("[data-part=lanes][data-overdue]"))
        page.run("scrollTo(0, 10000)")
        self.assertTrue(is_in_sight(page, "#past-mark"))
        self.assertIn("Out of date", page.text("#past-mark"))

        set_break(page, [""], HANGS)
        page.fast_forward("it is stale", lambda: page.mode == "stale" and "No data since" in page.text("#past-mark"))
        for size in ((320, 568), (844, 390)):
            page.resize(*size)
            page.wait_for("it is in sight", lambda: page.run("scrollTo(0, 10000)") or is_in_sight(page, "#past-mark"))


class RequestOfUserTests(BreakCase):
    def setUp(self) -> None:
        self._pages = []
        self.night = Night(is_reading_open=True)
        self.addCleanup(self.night.close)
        self.open_tab(self.night.daemon.http_port)

    def check(self, pattern: str, button: str, place: str, hanging: str = "no data has arrived") -> None:
        for mode, reason in (REASONS | {HANGS: hanging}).items():
            set_break(self.page, [pattern], mode)
            self.page.run("document.querySelector(arguments[0]).click()", button)
            self.page.fast_forward(f"{button}: {reason}", lambda reason=reason: reason in self.page.text(place))
        set_break(self.page)

    def test_each_says_why_it_has_failed_and_works_at_the_next_try(self) -> None:
        page = self.page
        # The check for an upgrade provides no data, so its failure must not show.
        visit_with_break(page, f"http://127.0.0.1:{self.night.daemon.http_port}/", [UPGRADE_CHECK], FAILS)
        page.shown("#sign-in-to-act").click()
        page.shown("#token [type=password]").send_keys(ANA)
        self.check("GET /api/operator", "#token [type=submit]", "#token")
        sign_in(page, ANA)
        page.shown("#acknowledge").click()
        self.check(ACTIONS, "#action [type=submit]", "#action")
        page.shown("#action [type=submit]").click()
        page.wait_for("it is acknowledged", lambda: page.text("#acknowledged"))
        self.check(REPORT, "#copy-report", "#notice")
        self.check(FILE, "#save-file", "#notice", hanging="keeps waiting")
        page.shown("#copy-report").click()
        page.wait_for("it has the report", lambda: re.search("Report copied|run vizctl report", page.text("#notice")))

"""The pages for Prometheus, with real folds in simulated time."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import START_MS, ScriptedCluster
from tests.support.notifications import ThreadsClock
from tests.support.web.webhook import Webhook
from vizd.diagnosis.notify.dispatcher import Clocks
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.page_service import PageService
from vizd.diagnosis.notify.pages import LEFT_OPEN_MS, MAX_PAGES, MIN_LIFE_MS, Page, Pages
from vizd.diagnosis.notify.receivers_file import read_receivers
from vizd.diagnosis.notify.service import Notifier
from vizd.diagnosis.notify.stores import InProcessStore
from vizd.eventlog.marks import SilenceRequest
from vizd.monitoring.page_metrics import page_metrics

SETTINGS = Settings(repeat_s=60, cluster_name="prod: eu", public_url="https://v.example")


def some_page(**fields: str) -> Page:
    texts = dict.fromkeys(("incident", "severity", "cluster", "title", "description", "cause", "link"), "")
    return Page(**texts | fields, nodes=(), at_ms=0)


class PageServiceTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = ThreadsClock()
        self.clocks = Clocks(self.clock, self.clock.seconds, lambda: START_MS + round(self.clock.seconds() * 1_000))
        self.cluster = ScriptedCluster(names={1: "db-1", 2: "db-2", 3: "db-3"})
        self.store = InProcessStore()
        self.service = self.start()

    def start(self) -> PageService:
        folds = self.cluster.folds
        service = PageService(SETTINGS, folds, staleness=lambda: None, store=self.store, clocks=self.clocks)
        self.assertIsNone(service.current())
        service.startService()
        self.addCleanup(service.stopService)
        return service

    def pages(self, seconds: int) -> dict[str, Page]:
        """Let time pass, and return the pages."""
        for _ in range(seconds):
            self.cluster.wait(1)
            self.clock.run(1)
        return self.service.current()

    def titles(self, seconds: int) -> list[str]:
        return [page.title for page in self.pages(seconds).values()]

    def kill(self, node: int) -> None:
        self.cluster.kill(node)
        self.cluster.replace_leader(node, 1)

    def silence(self, seconds: int, *nodes: int) -> None:
        self.cluster.send(marks=[SilenceRequest(seconds * 1_000, nodes, "").to_mark()])

    def test_a_page_has_the_facts_of_its_incident_and_no_reminder_follows(self) -> None:
        self.kill(2)
        pages = self.pages(3)
        [page] = pages.values()
        incident = self.cluster.one()
        self.assertEqual((page.incident, page.cause, page.nodes), (incident.id, incident.cause, (2,)))
        self.assertEqual((page.cluster, page.severity, page.title), ("prod: eu", "critical", "db-2 died."))
        self.assertEqual(page.link, f"https://v.example/?incident={incident.id}")
        self.assertIn("What to do: Start db-2.", page.description)
        self.assertEqual(self.pages(130).keys(), pages.keys())

    def test_it_pages_when_the_notifier_does_and_with_the_same_words(self) -> None:
        webhook = Webhook()
        self.addCleanup(webhook.close)
        path = Path(self.mktemp())
        path.write_text(webhook.url)
        receivers = read_receivers(path)
        stores = {name: InProcessStore() for name in ("store", "stale_store", "certificate_store")}
        notifier = Notifier(
            Settings(), lambda: receivers, self.cluster.folds,
            staleness=lambda: None, expiries=list, offer=lambda _: True, **stores, **self.clocks._asdict(),
        )  # fmt: skip
        notifier.startService()
        self.addCleanup(notifier.stopService)
        for fail in (lambda: self.kill(2), lambda: self.cluster.kill(3)):
            fail()
            for _ in range(20):
                titles = [f"CRITICAL: {title}" for title in self.titles(1)]
                self.assertEqual(titles, [post["title"] for post in webhook.posts])
        self.assertEqual(len(titles), 2)

    def test_a_silence_for_a_node_holds_back_its_death_but_no_outage(self) -> None:
        self.silence(600, 2, 3)
        self.kill(2)
        self.assertEqual(self.titles(30), [])
        self.cluster.kill(3)
        [page] = self.pages(15).values()
        self.assertIn("no writes", page.title + page.description)

    def test_a_problem_that_outlasts_its_silence_pages(self) -> None:
        self.silence(30)
        self.kill(2)
        self.assertEqual(self.titles(20), [])
        self.assertEqual(self.titles(15), ["db-2 died."])

    def test_a_page_ends_with_its_incident(self) -> None:
        self.kill(2)
        self.assertEqual(self.titles(MIN_LIFE_MS // 1_000 + 10), ["db-2 died."])
        self.cluster.forget(2)
        while self.cluster.one().open:
            self.assertEqual(self.titles(0), ["db-2 died."])
            self.pages(1)
        self.assertEqual(self.titles(1), [])

    def test_the_page_of_a_short_incident_waits_for_the_next_scrape(self) -> None:
        self.kill(2)
        self.pages(2)
        self.cluster.forget(2)
        self.assertEqual((self.titles(60), self.cluster.one().open), (["db-2 died."], False))
        self.assertEqual(self.titles(10), [])

    def test_a_restart_keeps_the_pages_and_adds_none(self) -> None:
        self.kill(2)
        self.pages(20)
        self.cluster.kill(3)
        pages = self.pages(20)
        self.assertEqual(len(pages), 2)
        self.service.stopService()
        self.cluster.restart_daemon(has_log=True)
        self.service = self.start()
        self.assertEqual(self.service.current(), pages)
        self.cluster.resume(1)
        self.assertEqual(self.pages(30), pages)

    def test_the_page_of_a_lost_incident_stays_for_an_hour(self) -> None:
        self.kill(2)
        self.pages(3)
        self.service.stopService()
        self.cluster = ScriptedCluster()
        self.service = self.start()
        self.pages(30)
        self.clock.advance(LEFT_OPEN_MS / 1_000 - 30)
        self.assertEqual(self.titles(0), ["db-2 died."])
        self.clock.advance(30)
        self.assertEqual(self.titles(0), [])

    def test_after_damage_to_the_record_an_open_incident_pages_again(self) -> None:
        self.kill(2)
        self.pages(3)
        self.service.stopService()
        self.successResultOf(self.store.save(b"damaged"))
        self.service = self.start()
        self.assertEqual(self.titles(3), ["db-2 died."])


class PagesTests(SynchronousTestCase):
    def test_beyond_the_limit_a_closed_page_goes_first_and_then_the_oldest(self) -> None:
        pages = Pages()
        for number in range(MAX_PAGES):
            pages.open(str(number), some_page())
        pages.close("7", now_ms=0)
        pages.open("new", some_page())
        self.assertEqual(("0" in pages.by_alert, "7" in pages.by_alert), (True, False))
        pages.open("newer", some_page())
        self.assertEqual(("0" in pages.by_alert, len(pages.by_alert)), (False, MAX_PAGES))

    def test_labels_have_no_control_characters_and_empty_ones_are_left_out(self) -> None:
        _, info = page_metrics({"norikv-vizd-1f": some_page(title="a\x1b[2J", description="b\u202e\nc")}, "e")
        [sample] = info.samples
        self.assertEqual(sample.labels, {"page": "1f", "title": "a\\x1b[2J", "description": "b\\u202e\nc", "log": "e"})

    def test_unknown_pages_are_not_reported_as_none(self) -> None:
        self.assertEqual([family.samples for family in page_metrics(None, "e")], [[], []])
        count, _ = page_metrics({}, "e")
        self.assertEqual([sample.value for sample in count.samples], [0])

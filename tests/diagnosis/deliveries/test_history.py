"""The history of the notifications, as the API, the report, incident files and the archive have it."""

from io import BytesIO
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.actions import acknowledge, begin
from tests.support.folds.paged_cluster import CHAT, ONE_REFUSED, PAGER, REFUSED, Named, PagedCluster
from tests.support.folds.served_cluster import ServedCluster
from tests.support.web.archive_case import HOUR_MS, ArchiveCase
from tests.support.web.served_log import Served
from vizd.cli.spreadsheet import page_cells
from vizd.diagnosis.deliveries import history
from vizd.diagnosis.notify import alerts
from vizd.diagnosis.notify.inputs import Settings
from vizd.eventlog.deliveries import Delivery, ListedReceiver, NotifierRecord, Roster, Subject
from vizd.eventlog.window import WindowDraft
from vizd.incident_file.chunks import find_chunks

PATH = "/api/notifications"


def rows(served: Served, query: str = "") -> list[tuple[str, str, str]]:
    return [(each["receiver"], each["kind"], each["result"]) for each in served.json(PATH + query)["notifications"]]


def answer_about_one(cluster: ServedCluster) -> dict[str, Any]:
    return cluster.served().json(f"{PATH}?incident={cluster.one().id}")


class HistoryTests(SynchronousTestCase):
    def test_an_incident_from_its_page_to_its_end(self) -> None:
        cluster = PagedCluster(PAGER, CHAT)
        cluster.errors[PAGER] = REFUSED
        cluster.lose(2)
        cluster.run(10)
        failed, sent = answer_about_one(cluster)["notifications"]
        self.assertEqual((failed["result"], failed["reason"], failed["attempts"]), ("failed", REFUSED, 4))
        self.assertEqual((sent["incident"], sent["title"]), (cluster.one().id, "CRITICAL: Node 2 died."))
        cluster.errors.clear()
        cluster.run(10)
        on_time, late = answer_about_one(cluster)["notifications"]
        self.assertEqual((on_time.get("failed_ms"), late["failed_ms"]), (None, failed["at_ms"]))
        cluster.request(acknowledge(cluster.one().id))
        cluster.run(2)
        back_ms = cluster.now_ms
        cluster.revive(2)
        cluster.run(100)
        expected = [("chat", "page"), ("pager", "page"), ("chat", "acknowledged"), ("pager", "end"), ("chat", "end")]
        file = cluster.exported(to_ms=cluster.one().to_ms + 1_000)
        for served in cluster.served(), cluster.restarted(), file:
            self.assertEqual(rows(served), [(*each, "sent") for each in expected])
            report = served.get(f"/api/incidents/{cluster.one().id}/report").body.decode()
            self.assertRegex(report, r"(?s)died.*A page to pager was sent after 5 attempts\..*the end to chat was sent")
        self.assertEqual(len(rows(cluster.served(), f"?from={back_ms}")), 2)
        self.assertEqual(len(rows(cluster.served(), f"?to={back_ms}")), 3)
        self.assertEqual(len(rows(cluster.exported(to_ms=back_ms - 5_000))), 2)
        self.assertEqual(page_cells(answer_about_one(cluster)["notifications"])["pages"], 1)

    def test_an_item_keeps_the_title_that_first_failed(self) -> None:
        cluster = PagedCluster(PAGER)
        cluster.errors[PAGER] = REFUSED
        cluster.lose(2)
        cluster.run(10)
        cluster.lose(3)
        cluster.run(10)
        [failed] = answer_about_one(cluster)["notifications"]
        self.assertEqual(failed["title"], "CRITICAL: Node 2 died.")
        cluster.errors.clear()
        cluster.run(50)
        sent = answer_about_one(cluster)["notifications"][0]
        self.assertEqual(sent["failed_title"], failed["title"])
        self.assertIn("Nodes 2 and 3", sent["title"])
        report = cluster.served().get(f"/api/incidents/{cluster.one().id}/report").body.decode()
        self.assertRegex(report, r"It came late: the first attempt failed .+ earlier\. .+ instead of: .*Node 2 died")

    def test_the_retries_for_one_of_several_recipients_are_no_further_page(self) -> None:
        cluster = PagedCluster(CHAT)
        cluster.errors[CHAT] = ONE_REFUSED
        cluster.lose(2)
        cluster.run(10)
        [item] = answer_about_one(cluster)["notifications"]
        self.assertEqual((item["result"], item["reason"]), ("sent", f"not all recipients have got it: {ONE_REFUSED}"))
        cluster.errors.clear()
        cluster.run(10)
        [item] = answer_about_one(cluster)["notifications"]
        self.assertEqual((item["result"], item["reason"], item["attempts"]), ("sent", None, len(cluster.requests)))
        self.assertNotIn("failed_ms", item)
        cluster.errors[CHAT] = ONE_REFUSED
        cluster.lose(3)
        cluster.run(20)
        self.assertEqual(page_cells(answer_about_one(cluster)["notifications"])["pages"], 2)

    def test_receivers_that_have_had_the_same_line_are_counted_by_their_ids(self) -> None:
        cluster = PagedCluster(PAGER)
        cluster.lose(2)
        cluster.run(10)
        subject = Subject(cluster.one().id, "", "page")
        cluster.request(Delivery(cluster.now_ms, "another key", "pager", (subject,), "sent"))
        items = answer_about_one(cluster)["notifications"]
        self.assertEqual((len(items), page_cells(items)["pages"]), (2, 1))
        for served in cluster.restarted(), cluster.exported(to_ms=cluster.now_ms):
            self.assertEqual(served.json(PATH)["notifications"], items)
        cluster.restart()
        cluster.run(20)
        self.assertEqual(answer_about_one(cluster)["notifications"], items)

    def test_an_id_does_not_follow_from_the_url_alone(self) -> None:
        ids = set()
        for cluster in PagedCluster(PAGER), PagedCluster(PAGER):
            cluster.lose(2)
            cluster.run(10)
            ids.add(answer_about_one(cluster)["notifications"][0]["receiver_id"])
        self.assertEqual(len(ids), 2)

    def test_the_items_of_an_earlier_release_get_the_id_of_the_later_ones(self) -> None:
        cluster = ServedCluster(shards=3)
        cluster.kill(2)
        cluster.wait(5)
        page = Delivery(cluster.now_ms, "key", "pager", (Subject(cluster.one().id, "", "page"),), "sent")
        cluster.request(Roster(()), page)
        [stored] = answer_about_one(cluster)["notifications"]
        self.assertEqual(("receiver_id" in stored, page_cells([stored])["pages"]), (False, 1))
        cluster.request(Roster((), salt="secret"), Roster(()), page)
        self.assertEqual(page_cells(answer_about_one(cluster)["notifications"])["pages"], 2)

    def test_a_report_calls_only_a_critical_message_a_page_and_has_a_name_as_text(self) -> None:
        cluster = PagedCluster(Named("<b>chat</b>"), settings=Settings(severity="warning", cluster_name="INFO"))
        cluster.partition([2], [3])
        cluster.run(10)
        cluster.lose(2)
        cluster.run(10)
        items = answer_about_one(cluster)["notifications"]
        self.assertEqual(
            [(item["kind"], "is_below_critical" in item) for item in items], [("page", True), ("page", False)]
        )
        report = cluster.served().get(f"/api/incidents/{cluster.one().id}/report").body.decode()
        self.assertRegex(report, "(?s)A message to `<b>chat</b>` was sent.*A page to `<b>chat</b>` was sent")

    def test_a_record_makes_no_version_of_an_incident(self) -> None:
        cluster = PagedCluster(PAGER)
        cluster.errors[PAGER] = REFUSED
        cluster.lose(2)
        cluster.run(70)
        count = len(cluster.told)
        cluster.request(Delivery(cluster.now_ms, "pager", "pager", (Subject(cluster.one().id, "", "page"),), "sent"))
        self.assertEqual(len(cluster.told), count)

    def test_a_silence_is_named_with_its_owner_once_in_spite_of_a_restart(self) -> None:
        for nodes in (), (2,):
            cluster = PagedCluster(PAGER)
            silence = begin(60_000, *nodes, by="alice")
            cluster.request(silence)
            cluster.lose(2)
            cluster.run(10)
            cluster.restart()
            cluster.run(70)
            held, sent = cluster.folds.deliveries.account_of(cluster.one()).items
            self.assertEqual((held["result"], held["reason"]), ("held", f"the silence {silence.id} of alice"))
            self.assertEqual((held["attempts"], sent["result"]), (0, "sent"))

    def test_a_worsening_that_a_silence_covers_is_held(self) -> None:
        cluster = PagedCluster(PAGER)
        cluster.lose(2)
        cluster.run(20)
        cluster.request(begin(60_000))
        cluster.run(10)
        self.assertEqual(rows(cluster.served()), [("pager", "page", "sent")])
        cluster.kill(3)
        cluster.run(70)
        self.assertEqual([result for _, _, result in rows(cluster.served())], ["sent", "held", "sent"])

    def test_a_reminder_that_a_silence_covers_is_held(self) -> None:
        cluster = PagedCluster(PAGER, settings=Settings(repeat_s=30))
        cluster.lose(2)
        cluster.run(20)
        cluster.request(begin(30_000))
        cluster.run(40)
        self.assertEqual(rows(cluster.served())[1:], [("pager", "reminder", "held"), ("pager", "reminder", "sent")])

    def test_closing_a_surplus_alert_is_an_end_that_says_so(self) -> None:
        self.patch(alerts, "_MAX_OPEN_ALERTS", 1)
        cluster = PagedCluster(PAGER)
        cluster.lose(2)
        cluster.run(20)
        cluster.kill(3)
        cluster.run(20)
        items = answer_about_one(cluster)["notifications"]
        self.assertEqual([item["title"] for item in items], [message.title for _, message in cluster.arrived])
        self.assertEqual([item["kind"] for item in items], ["page", "page", "end"])
        self.assertEqual(items[-1]["reason"], "it closes only the oldest alert of an incident that goes on")

    def test_a_message_that_waits_for_its_quota_is_held(self) -> None:
        cluster = PagedCluster(CHAT, settings=Settings(repeat_s=2))
        cluster.lose(2)
        cluster.run(30)
        last = answer_about_one(cluster)["notifications"][-1]
        self.assertEqual((last["kind"], last["result"]), ("reminder", "held"))
        self.assertIn("quota", last["reason"])

    def test_a_message_about_the_daemon_has_no_incident(self) -> None:
        cluster = PagedCluster(PAGER, CHAT)
        cluster.errors[PAGER] = REFUSED
        cluster.lose(2)
        cluster.run(40)
        last = cluster.served().json(PATH)["notifications"][-1]
        self.assertEqual((last["incident"], last["title"]), (None, "WARNING: Notifications to pager fail."))

    def test_an_incident_without_items_says_why(self) -> None:
        without_receivers = PagedCluster()
        without_receivers.lose(2)
        without_receivers.run(5)
        self.assertIn("had no receivers", answer_about_one(without_receivers)["remark"])
        mild = PagedCluster(PAGER)
        mild.partition([2], [3])
        mild.run(10)
        self.assertIn("is below that of each receiver", answer_about_one(mild)["remark"])

    def test_the_time_before_the_record_is_not_recorded(self) -> None:
        cluster = ServedCluster(shards=3)
        cluster.kill(2)
        cluster.wait(5)
        cluster.request(Roster((ListedReceiver("key", "pager", "critical", is_pager=True),)))
        answer = answer_about_one(cluster)
        self.assertEqual(answer["not_recorded"], [cluster.one().id])
        self.assertEqual(answer["remark"], "The notifications about this incident are not recorded.")
        self.assertEqual(cluster.served().get(f"{PATH}?incident=other").status, 404)

    def test_the_limits_keep_the_first_page_and_say_what_is_missing(self) -> None:
        self.patch(history, "MAX_PER_INCIDENT", 4)
        self.patch(history, "MAX_ITEMS", 4)
        cluster = PagedCluster(CHAT, settings=Settings(repeat_s=60))
        cluster.lose(2)
        cluster.run(340, step_s=2)
        answer = answer_about_one(cluster)
        self.assertEqual([each["kind"] for each in answer["notifications"]], ["page", *3 * ["reminder"]])
        self.assertEqual(answer["omitted"], 2)
        cluster.request(Delivery(cluster.now_ms, "chat", "chat", (Subject(None, "", "page"),), "sent"))
        answer = cluster.served().json(PATH)
        self.assertEqual((answer["truncated"], answer["not_recorded"]), (True, [cluster.one().id]))

    def test_a_merged_incident_brings_its_items_along(self) -> None:
        merged = history.History()
        for at_ms, incident_id in enumerate(("part", "whole")):
            subject = Subject(incident_id, "", "page")
            merged.add(incident_id, Delivery(at_ms, "key", "pager", (subject,), "sent"), subject)
        merged.merge("part", "whole")
        [thread] = merged.threads.values()
        self.assertEqual([item["incident"] for item in thread.items], ["part", "whole"])


class ArchiveTests(ArchiveCase):
    def store(self, record: NotifierRecord) -> None:
        self.cluster.log.append(WindowDraft(self.cluster.now_ms, 50, [], [], [], requests=[record]))

    def notify(self, path: str, kind: str) -> None:
        subject = Subject(path.rpartition("/")[2], "Node 2 died.", kind)
        self.store(Delivery(self.cluster.now_ms, "key", "pager", (subject,), "sent"))

    def paged_outage(self) -> str:
        self.store(Roster((ListedReceiver("key", "pager", "critical", is_pager=True),)))
        path = self.outage(None)
        self.notify(path, "page")
        self.cluster.restart(2)
        self.pass_time(130)
        return path

    def test_an_end_after_the_last_save_gets_into_the_entry_and_the_file(self) -> None:
        self.start(history_ms=HOUR_MS)
        path = self.paged_outage()
        self.notify(path, "end")
        self.pass_time(15)
        self.start(later_ms=HOUR_MS)
        for served in self.served, self.file_of(path):
            self.assertEqual(rows(served), [("pager", "page", "sent"), ("pager", "end", "sent")])
        self.assertIn("A page to pager was sent.", self.report(path))

    def test_an_end_after_the_log_has_removed_the_incident_gets_into_the_entry_and_the_file(self) -> None:
        path = self.paged_outage()
        self.pass_time(120)
        self.assertEqual(self.listed(), [("Node 2 died.", True)])
        sizes = []
        for _ in range(2):
            self.notify(path, "end")
            self.pass_time(5)
            sizes.append(len(list(find_chunks(BytesIO(self.served.get(f"{path}/file").body)))))
        self.assertEqual(sizes[0], sizes[1])
        self.start(later_ms=HOUR_MS)
        file = self.file_of(path)
        self.assertEqual(file.parts.file.damage, [])
        for served in self.served, file:
            self.assertEqual(rows(served), [("pager", "page", "sent"), *2 * [("pager", "end", "sent")]])

    def test_the_page_of_an_archived_file_gets_a_late_end(self) -> None:
        path = self.paged_outage()
        self.pass_time(120)
        [part] = self.served.json(path)["parts"]
        target = f"/{part['page'].partition('?')[0]}api/notifications"
        self.assertEqual(len(self.served.json(target)["notifications"]), 1)
        self.notify(path, "end")
        self.pass_time(5)
        self.assertEqual(len(self.served.json(target)["notifications"]), 2)

    def test_a_file_that_is_cut_off_stays_as_it_is_and_the_entry_gets_the_end(self) -> None:
        path = self.paged_outage()
        self.pass_time(120)
        [file] = self.path.glob("*.vizd")
        content = file.read_bytes()[:-1]
        file.write_bytes(content)
        self.notify(path, "end")
        self.pass_time(5)
        self.assertRegex(self.archive.disk.last_error, "notifications .* the file is damaged")
        self.start(later_ms=HOUR_MS)
        self.assertEqual(file.read_bytes(), content)
        self.assertEqual(rows(self.served), [("pager", "page", "sent"), ("pager", "end", "sent")])

"""Tests of ``vizd.diagnosis.archive.service`` and of the endpoints that read the archive, in simulated time."""

import io
import os
import shutil
import tracemalloc
from dataclasses import replace
from random import Random

from twisted.logger import capturedLogs, formatEvent

from tests.support.eventlog.disk import HeldWorker
from tests.support.events.decoded import window_event
from tests.support.folds.logged_cluster import START_MS
from tests.support.log_lines import logged
from tests.support.suspend import simulate_suspend
from tests.support.web.archive_case import ALL, DAY_MS, HOUR_MS, MINUTE_MS, ArchiveCase
from tests.support.web.memory_http import Browser, step
from vizd.diagnosis.archive.directory import Directory
from vizd.eventlog.window import WindowDraft
from vizd.incident_file.reader import IncidentReader
from vizd.web.read_slots import ReadSlots


class KeepingTests(ArchiveCase):
    def test_an_incident_outlives_the_history_and_the_daemon(self) -> None:
        path = self.outage(5)
        report = self.report(path)
        [live] = self.served.json(ALL)["incidents"]
        self.assertFalse(live["archived"])
        for move_on in (lambda: self.pass_time(130), lambda: self.start(DAY_MS)):
            move_on()
            self.assertEqual(self.served.json(ALL)["incidents"], [live | {"archived": True}])
            self.assertEqual(self.report(path), report)
            self.assertEqual(self.file_of(path).get(f"{path}/report").body.decode(), report)
        [part] = self.served.json(path)["parts"]
        self.assertLess(part["from_ms"], self.died_ms - 14_000)
        self.assertEqual(self.report("/" + part["page"].partition("/?")[0] + path), report)
        for query in ("", "?to=9999999999999", "?from=0&open=true", f"?from=0&at={self.died_ms}", "?from=0&to=1"):
            self.assertEqual(self.listed(f"/api/incidents{query}"), [], query)
        self.assertEqual(self.archive.disk.error_count, 0)

    def test_an_incident_soon_after_a_stop_that_was_longer_than_the_history_is_kept_and_can_be_exported(self) -> None:
        self.cluster.log.append(WindowDraft(self.cluster.now_ms + DAY_MS, 1_000, [], [], []))
        self.pass_time(3)
        path = self.outage(None)
        [part] = self.served.json(path)["parts"]
        self.assertLess(part["from_ms"], self.died_ms)
        for query in ("", "?part=begin"):
            self.assertLess(self.file_of(path, query).json("/api/stats")["file"]["from_ms"], self.died_ms)
        self.assertEqual(self.served.get("/api/export").status, 200)
        self.assertEqual(self.archive.disk.error_count, 0)

    def test_a_saved_file_does_not_wait_for_slow_exports(self) -> None:
        path = self.outage(5)
        for _ in range(ReadSlots.MAX):
            slow = Browser(self.served.root, self.served.clock)
            slow.ask("/api/export")
            while not slow.transport.value():
                step(self.served.clock)
            slow.transport.producer.pauseProducing()
            self.addCleanup(slow.transport.gone)
        self.assertEqual(self.served.get(f"{path}/file?part=begin").status, 200)
        self.assertEqual(self.served.parts.file_slots.taken, ReadSlots.MAX)

    def test_with_a_long_history_a_minute_before_and_after_it_is_kept(self) -> None:
        self.start(history_ms=60 * MINUTE_MS)
        path = self.outage(20)
        self.pass_time(30)
        answer = self.served.json(path)
        [part] = answer["parts"]
        incident = answer["incident"]
        self.assertEqual(part["from_ms"], incident["from_ms"] - MINUTE_MS)
        self.assertGreaterEqual(part["to_ms"], incident["to_ms"] + MINUTE_MS)

    def test_of_a_long_incident_the_begin_and_the_end_are_kept_and_the_middle_has_no_data(self) -> None:
        path = self.outage(400)
        report = self.report(path)
        self.pass_time(130)
        begin, end = self.served.json(path)["parts"]
        self.assertLess(begin["from_ms"], self.died_ms - 14_000)
        self.assertLess(end["from_ms"], self.died_ms + 390_000)
        self.assertEqual(self.file_of(path).get(f"{path}/report").body.decode(), report)
        self.assertTrue(self.file_of(path, "?part=begin").json(path)["incident"]["open"])
        middle_ms = self.died_ms + 200_000
        for part in (begin, end):
            prefix = "/" + part["page"].partition("/?")[0]
            self.assertEqual(
                self.served.json(f"{prefix}/api/history?from={middle_ms}&to={middle_ms + 9_000}")["batches"], []
            )
        self.assertEqual(self.served.json(f"{prefix}/api/incidents?at={middle_ms}")["incidents"], [])
        self.assertEqual(self.served.get(f"{prefix}/api/state?at={middle_ms}").status, 410)

    def test_an_outage_in_the_middle_of_a_long_incident_has_a_part_with_its_events(self) -> None:
        path = self.outage_in_a_long_incident()
        self.start(DAY_MS)
        parts = self.served.json(path)["parts"]
        self.assertEqual([each["part"] for each in parts], ["begin", "outage-1", "end"])
        self.assertLess(parts[1]["from_ms"], self.stopped_ms - 10_000)
        self.assertGreater(parts[1]["to_ms"], self.stopped_ms + 25_000)
        cluster = f"/api/cluster?to={self.stopped_ms + 10_000}"
        prefix = "/" + parts[1]["page"].partition("/?")[0]
        for answer in (self.served.json(prefix + cluster), self.file_of(path, "?part=outage-1").json(cluster)):
            self.assertEqual([each["writes"] for each in answer["statuses"] if "shard" in each], ["no"])
        self.assertEqual(self.served.get(f"{path}/file?part=outage-2").status, 410)

    def test_an_incident_that_is_open_during_a_crash_is_kept_without_an_invented_end(self) -> None:
        path = self.outage(None)
        self.start(DAY_MS)
        incident = self.served.json(path)["incident"]
        self.assertEqual((incident["open"], incident["archived"]), (False, True))
        self.assertIn("Its end is not known", incident["rest"])
        self.assertIn("- Ended: not known; it was still open at", self.report(path))
        self.assertEqual(self.file_of(path).json(path)["incident"]["title"], "Node 2 died.")

    def test_a_daemon_that_stops_saves_the_present_of_a_long_incident(self) -> None:
        path = self.outage(None)
        self.pass_time(200)
        stopped = self.archive.stopService()
        self.served.clock.advance(0)
        self.successResultOf(stopped)
        self.assertEqual(self.served.json(path)["parts"][1]["to_ms"], self.cluster.now_ms)

    def test_incidents_of_two_logs_with_one_id_are_both_kept(self) -> None:
        path = self.outage(5)
        first = self.report(path)
        self.start(DAY_MS)
        self.assertEqual(self.outage(9), path)
        second = self.report(path)
        for move_on in (lambda: None, lambda: self.start(2 * DAY_MS)):
            move_on()
            ids = [each["id"] for each in self.served.json(ALL)["incidents"]]
            self.assertEqual([self.report(f"/api/incidents/{each}") for each in ids], [second, first])

    def test_the_id_of_a_merged_incident_leads_to_the_other_one(self) -> None:
        path = self.outage(None)
        whole = self.cluster.folds.incidents.get(path.rpartition("/")[2])
        self.archive._saver.follow(replace(whole, id="merged.1", open=False, to_ms=whole.from_ms, part_of=whole.id))
        self.pass_time(2)
        self.start(DAY_MS)
        self.assertIn(f"Merged into `{whole.id}`", self.report("/api/incidents/merged.1"))
        self.assertEqual(self.served.get("/api/incidents/merged.1/file").status, 410)
        self.assertEqual(len(self.listed()), 1)

    def test_old_incidents_are_deleted_and_other_files_are_not(self) -> None:
        self.outage(5)
        (self.path / "notes.vizd").write_text("mine")
        self.start(29 * DAY_MS)
        self.skip_time(HOUR_MS)
        self.assertEqual(self.listed(), [("Node 2 died.", True)])
        with capturedLogs() as lines:
            self.skip_time(DAY_MS)
        self.assertEqual([(each["expired"], each["others"]) for each in lines], [(1, 0)])
        self.assertEqual((self.listed(), [each.name for each in self.files_on_disk()]), ([], ["notes.vizd"]))

    def test_a_clock_that_jumps_forward_deletes_nothing_and_is_reported_once(self) -> None:
        self.outage(5)
        with capturedLogs() as lines:
            self.step_clock(365 * DAY_MS)
            self.assertEqual(len(lines), 1)
            self.skip_time(29 * DAY_MS)
        self.assertEqual(self.listed(), [("Node 2 died.", True)])
        self.assertEqual([each["days"] for each in lines], [365])
        self.skip_time(2 * DAY_MS)
        self.assertEqual(self.listed(), [])

    def test_a_suspend_is_no_jump_of_the_clock_and_counts_for_the_age(self) -> None:
        self.outage(5)
        simulate_suspend(self, 31 * DAY_MS)
        with capturedLogs() as lines:
            self.step_clock(31 * DAY_MS)
        self.assertEqual(([each for each in lines if "days" in each], self.listed()), ([], []))

    def test_a_clock_that_is_ahead_at_the_start_and_is_then_corrected_deletes_nothing(self) -> None:
        self.outage(5)
        self.start(365 * DAY_MS)
        self.skip_time(HOUR_MS // 2)
        self.wall_offset_ms = -365 * DAY_MS  # The log's clock never goes back.
        self.skip_time(DAY_MS)
        self.assertEqual(self.listed(), [("Node 2 died.", True)])

    def test_beyond_the_size_the_oldest_incident_is_deleted(self) -> None:
        old = self.outage(5)
        self.patch(self.archive._store, "_max_bytes", self.archive.catalog.size_bytes * 5 // 2)
        newer = [self.outage(5) for _ in range(2)]
        self.start(DAY_MS)
        self.assertEqual([self.served.get(f"{each}/file").status for each in (old, *newer)], [404, 200, 200])

    def test_an_incident_that_outgrows_the_archive_keeps_its_first_parts(self) -> None:
        path = self.outage(None)
        self.pass_time(130)
        [begin] = self.path.glob("*.vizd")
        os.truncate(begin, 1_000_000)
        self.patch(self.archive._store, "_max_bytes", 1_002_000)
        self.cluster.restart(2)
        self.pass_time(50)
        self.assertEqual([each["part"] for each in self.served.json(path)["parts"]], ["begin"])
        self.assertIn("nearly all of --keep-incidents-mb", self.archive.disk.last_error)

    def test_a_part_that_is_too_large_does_not_keep_the_end_from_being_saved(self) -> None:
        self.start(history_ms=60 * MINUTE_MS)
        self.patch(self.archive._store, "_max_bytes", 60_000)
        path = self.outage(None)
        [begin] = self.served.json(path)["parts"]
        chance = Random(1)
        self.cluster.happen([window_event("Wal.SegmentRoll", bytes=chance.getrandbits(52)) for _ in range(5_000)])
        self.pass_time(60)
        self.cluster.restart(2)
        self.pass_time(90)
        answer = self.served.json(path)
        self.assertEqual([each["part"] for each in answer["parts"]], ["begin", "end"])
        self.assertEqual(answer["parts"][0]["from_ms"], begin["from_ms"])
        self.assertFalse(self.file_of(path, "?part=end").json(path)["incident"]["open"])
        self.assertIn("half of --keep-incidents-mb", self.archive.disk.last_error)

    def test_a_directory_that_hangs_is_reported_once_in_the_log_and_the_statistics(self) -> None:
        worker = HeldWorker()
        self.start(worker=worker)
        while worker.jobs:
            worker.jobs.pop(0)()
        self.pass_time(1)
        self.served.clock.pump([1] * 10)
        self.assertEqual(self.archive.disk.error_count, 0)
        with logged() as lines:
            self.served.clock.pump([1] * 30)
        [(_, text)] = lines
        self.assertIn(f"an operation on {self.archive.disk.directory.path} has not ended for 10 s", text)
        self.assertEqual((self.archive.disk.error_count, self.archive.disk.last_error), (1, text))
        self.successResultOf(self.archive.stopService())

    def test_a_directory_that_hangs_at_the_start_is_read_later(self) -> None:
        self.outage(5)
        worker = HeldWorker()
        self.start(DAY_MS, worker=worker)
        self.assertEqual(self.listed(), [])
        while worker.jobs:
            worker.jobs.pop(0)()
        self.assertEqual(self.listed(), [("Node 2 died.", True)])

    def test_a_daemon_that_stops_before_it_has_read_the_directory_does_not_wait_and_changes_no_file(self) -> None:
        self.outage_in_a_long_incident()
        saved = {each: each.read_bytes() for each in self.path.iterdir()}
        self.assertIn(self.path / "availability.json.gz", saved)
        worker = HeldWorker()
        self.start(DAY_MS, worker=worker)
        self.successResultOf(self.archive.stopService())
        while worker.jobs:
            worker.jobs.pop(0)()
        self.assertEqual({each: each.read_bytes() for each in self.path.iterdir()}, saved)

    def test_a_part_stays_if_the_log_loses_its_first_windows_during_a_save(self) -> None:
        worker = HeldWorker()
        self.start(worker=worker)

        def work(jobs: int = 1_000) -> None:
            for _ in range(jobs):
                if worker.jobs:
                    worker.jobs.pop(0)()
                    self.served.clock.advance(0)

        work()
        self.outage(None)
        work()
        [begin] = self.path.glob("*.vizd")
        saved = begin.read_bytes()
        self.pass_time(16)
        work(jobs=1)  # The next save has made its plan.
        self.pass_time(60)
        work()
        self.assertEqual(begin.read_bytes(), saved)
        [pending] = self.archive._saver._pending.values()
        self.assertGreater(pending.lost_until_ms, 0)

    def test_a_part_stays_if_a_limit_deletes_verdicts_of_its_time(self) -> None:
        self.start(history_ms=60 * MINUTE_MS)
        path = self.outage(None)
        [begin] = self.path.glob("*.vizd")
        saved = begin.read_bytes()
        self.served.parts.status_history._packed.complete_from_ms = self.died_ms + 5_000
        self.cluster.restart(2)
        self.pass_time(40)
        self.assertEqual(begin.read_bytes(), saved)
        self.assertEqual(self.served.json(path)["parts"][1]["from_ms"], self.died_ms + 5_000)

    def test_a_limit_and_filters_select_archived_incidents_and_all_are_counted(self) -> None:
        *_, newest = [self.outage(5).rpartition("/")[2] for _ in range(3)]
        self.start(DAY_MS)
        answer = self.served.json(f"{ALL}&max_archived=1&archived_node=2&archived_text=2+NODE")
        self.assertEqual([each["id"] for each in answer["incidents"]], [newest])
        self.assertEqual(answer["archive"], {"total": 3, "matching": 3})
        for query in ("archived_node=7", "archived_text=died+disk", "archived_severity=info", "to=5"):
            self.assertEqual(self.served.json(f"{ALL}&max_archived=1&{query}")["archive"], {"total": 3, "matching": 0})

    def test_opened_files_are_closed_when_they_are_not_used(self) -> None:
        name = self.outage(5).rpartition("/")[2]
        self.served.json(f"/archive/{name}/api/cluster")
        self.assertEqual(len(self.files._opened), 1)
        self.served.clock.pump([120, 120])
        self.assertEqual(len(self.files._opened), 0)

    def test_a_path_can_start_with_any_number_of_slashes(self) -> None:
        _, _, name = self.outage(5).rpartition("/")
        for slashes in ("", "/", "//"):
            self.assertEqual(self.served.get(f"{slashes}archive/{name}/api/cluster").status, 200)

    def test_wrong_names_are_refused(self) -> None:
        path = self.outage(5)
        targets = ("/archive/x/api/stats", "/archive/../api/stats", "/archive//api", "/api/incidents/%2e%2e%2fx/file")
        self.assertEqual({self.served.get(each).status for each in targets}, {404})
        self.assertEqual([self.served.get(f"{path}/file?part={each}").status for each in ("end", "..")], [410, 400])


class SharedDirectoryTests(ArchiveCase):
    def test_a_second_daemon_says_that_it_does_not_save_and_serves_what_the_first_has_saved(self) -> None:
        (self.path / ".saving").write_bytes(b"of the first")
        with capturedLogs() as lines:
            self.add_daemon()
            self.pass_time(70)
        [line] = lines
        self.assertIn(f"another daemon saves incidents in {self.path.absolute()}", formatEvent(line))
        self.assertEqual((self.path / ".saving").read_bytes(), b"of the first")
        path = self.outage(5)
        self.pass_time(130)
        self.assertEqual(self.listed(), [("Node 2 died.", True)])
        self.assertEqual(self.file_of(path).json("/api/stats")["file"]["damage"], [])
        self.assertEqual([each.disk.error_count for each in self.archives], [0, 0])

    def test_the_second_daemon_continues_an_incident_when_the_first_stops(self) -> None:
        first = self.archive
        self.add_daemon()
        path = self.outage(None)
        stopped = first.stopService()
        self.pass_time(1)
        self.successResultOf(stopped)
        self.cluster.restart(2)
        self.pass_time(130)
        self.assertEqual(len(list(self.path.glob("*.entry.json.gz"))), 1)
        self.assertNotIn("Its end is not known", self.served.json(path)["incident"]["rest"])
        self.assertFalse(self.file_of(path).json(path)["incident"]["open"])
        self.assertLess(self.served.json(path)["parts"][0]["from_ms"], self.died_ms - 14_000)

    def test_an_incident_that_no_daemon_saves_is_an_error(self) -> None:
        self.archive.disk.directory.release()
        of_another_log = Directory(self.path)
        self.assertTrue(of_another_log.acquire())
        self.addCleanup(of_another_log.release)
        self.outage(5)
        self.pass_time(70)
        self.assertEqual(self.files_on_disk(), [])
        self.assertEqual(self.archive.disk.error_count, 1)
        self.assertIn("is not saved: another daemon uses", self.archive.disk.last_error)

    def test_a_directory_that_was_deleted_is_created_and_locked_again(self) -> None:
        shutil.rmtree(self.path)
        path = self.outage(5)
        self.assertEqual(self.served.get(f"{path}/file?part=begin").status, 200)
        self.assertFalse(Directory(self.path).acquire())


class FailureTests(ArchiveCase):
    def assert_all_is_readable(self) -> None:
        directory = Directory(self.path)
        listing = directory.read()
        self.assertEqual(listing.problems, [])
        for name, entry in listing.entries.items():
            for part in entry.parts:
                reader = IncidentReader(io.BytesIO(directory.part_path(name, part).read_bytes()))
                self.assertNotEqual(list(reader.items()), [])
                self.assertEqual(reader.damage, [])

    def test_a_crash_at_any_step_of_saving_leaves_a_readable_archive(self) -> None:
        path = self.outage(5)
        worker = HeldWorker()
        report = self.report(path)
        self.start(DAY_MS, worker=worker)
        self.pass_time(3)
        self.cluster.kill(2)
        steps = 0
        for _ in range(20):
            self.pass_time(1)
            while worker.jobs:  # What the disk has between two jobs is what a crash leaves.
                worker.jobs.pop(0)()
                self.served.clock.advance(0)
                self.assert_all_is_readable()
                steps += 1
        self.assertGreater(steps, 10)
        (self.path / ".saving").write_bytes(b"half")
        self.start(2 * DAY_MS)
        self.assertEqual((self.report(path), len(self.listed())), (report, 2))
        self.assertFalse((self.path / ".saving").exists())

    def test_an_unexpected_error_in_the_last_round_still_releases_the_directory(self) -> None:
        self.monotonic_s = None  # Looking for old incidents now raises an error.
        self.failureResultOf(self.archive.stopService(), TypeError)
        successor = Directory(self.path)
        self.addCleanup(successor.release)
        self.assertTrue(successor.acquire())

    def test_a_full_disk_is_reported_and_the_events_are_saved_when_it_has_space_again(self) -> None:
        self.archive.disk.directory.writer._min_free_bytes = 1 << 62
        with capturedLogs() as lines:
            path = self.outage(None)
        self.assertRegex(
            self.archive.disk.last_error, "can't be saved in .*: the last .* MiB of the disk are left to the log"
        )
        self.assertIn(self.archive.disk.last_error, [each.get("text") for each in lines])
        self.assertEqual([each.name.split(".")[-3:] for each in self.files_on_disk()], [["entry", "json", "gz"]])
        self.archive.disk.directory.writer._min_free_bytes = 0
        self.pass_time(25)
        self.assertLess(self.served.json(path)["parts"][0]["from_ms"], self.died_ms)

    def test_a_damaged_file_is_reported_and_costs_nothing_else(self) -> None:
        paths = [self.outage(5) for _ in range(4)]
        entries = sorted(self.path.glob("*.gz"))
        files = sorted(self.path.glob("*.vizd"))
        entries[0].write_bytes(entries[0].read_bytes()[:-3])
        files[1].write_bytes(b"nonsense")
        files[2].write_bytes(files[2].read_bytes()[:-100])
        self.start(DAY_MS)
        self.assertIn(f"{entries[0].name} can't be read", self.archive.disk.last_error)
        self.assertEqual([self.served.get(f"{each}/report").status for each in paths], [404, 200, 200, 200])
        pages = [f"/archive/{each.rpartition('/')[2]}/api/cluster" for each in paths]
        self.assertEqual([self.served.get(each).status for each in pages], [404, 410, 200, 200])
        self.assertEqual(self.archive.disk.error_count, 3)
        files[3].unlink()
        self.assertEqual(self.served.get(f"{paths[3]}/file").status, 410)
        for each in self.files_on_disk():  # Without an entry, the time of the files counts.
            os.utime(each, (START_MS // 1_000,) * 2)
        self.start(40 * DAY_MS)
        self.skip_time(HOUR_MS)
        self.assertEqual(list(self.files_on_disk()), [])

    def test_an_unreadable_record_of_availability_is_reported_by_its_name_and_hides_no_other_error(self) -> None:
        self.outage(5)
        [entry] = self.path.glob("*.entry.json.gz")
        entry.write_bytes(b"nonsense")
        record = self.path / "availability.json.gz"
        record.unlink(missing_ok=True)
        record.mkdir()
        with capturedLogs() as lines:
            self.start(DAY_MS)
        errors = [line["text"] for line in lines if "text" in line]
        self.assertIn(f"{entry.name} can't be read, so this incident is not listed", errors[0])
        self.assertIn("availability.json.gz can't be read, so the availability of earlier days is not known", errors[1])

    def test_a_part_that_is_too_large_to_open_is_not_read(self) -> None:
        name = self.outage(5).rpartition("/")[2]
        [part] = self.path.glob("*.vizd")
        os.truncate(part, 3 << 30)
        self.addCleanup(part.unlink)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        answer = self.served.get(f"/archive/{name}/api/cluster")
        self.assertLess(tracemalloc.get_traced_memory()[1], 16 << 20)
        self.assertEqual(answer.status, 410)
        self.assertIn("it needs more than 1,024 MiB of memory", answer.body.decode())

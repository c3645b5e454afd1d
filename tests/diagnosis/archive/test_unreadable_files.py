"""A file of the archive that can't be read is never replaced."""

import os

from tests.support.unreadable import make_unreadable, unreadable
from tests.support.web.archive_case import DAY_MS, ArchiveCase
from vizd.diagnosis.archive.directory import AVAILABILITY, INTERIM_AVAILABILITY, Directory


class StoppingCase(ArchiveCase):
    def stop(self) -> None:
        stopping = self.archive.stopService()
        self.served.clock.advance(0)
        self.successResultOf(stopping)
        # The times of the files have to be simulated, too.
        for path in self.path.glob("*.vizd"):
            os.utime(path, (self.cluster.now_ms / 1_000,) * 2)


class AvailabilityTests(StoppingCase):
    """Each start is on another day, with a new log."""

    def setUp(self) -> None:
        super().setUp()
        self.stop()
        self.record = self.path / AVAILABILITY

    def saved_days(self) -> int:
        return len({period.from_ms // DAY_MS for period in Directory(self.path).read_availability(AVAILABILITY)})

    def test_it_counts_again_if_it_is_repaired_before_the_stop(self) -> None:
        with unreadable(self.record):
            self.start(DAY_MS)
        self.assertIn(f"{AVAILABILITY} can't be read", self.archive.disk.last_error)
        self.stop()
        self.assertEqual(self.saved_days(), 2)

    def test_the_days_until_the_repair_are_kept_too(self) -> None:
        with unreadable(self.record):
            for day in (1, 2):
                self.start(day * DAY_MS)
                self.stop()
        self.start(3 * DAY_MS)
        self.assertEqual(self.saved_days(), 4)
        self.assertFalse((self.path / INTERIM_AVAILABILITY).exists())

    def test_an_unreadable_interim_file_is_kept_as_well(self) -> None:
        with unreadable(self.record):
            self.start(DAY_MS)
            self.stop()
            with unreadable(self.path / INTERIM_AVAILABILITY):
                self.start(2 * DAY_MS)
        self.assertIn("the availability can't be saved", self.archive.disk.last_error)
        self.stop()
        self.assertEqual(self.saved_days(), 3)

    def test_a_daemon_that_takes_over_keeps_it(self) -> None:
        other = Directory(self.path)
        other.acquire()
        self.start(DAY_MS)
        with unreadable(self.record):
            other.release()
            self.pass_time(11)
        self.assertIn(f"{AVAILABILITY} can't be read", self.archive.disk.last_error)

    def test_each_damaged_file_is_kept_under_another_name_and_saving_goes_on(self) -> None:
        for day in (1, 2):
            self.record.write_text(f"damage {day}")
            self.start(day * DAY_MS)
            self.stop()
        kept = {path.suffix: path.read_text() for path in self.path.glob(f"{AVAILABILITY}.*")}
        self.assertEqual((kept, self.saved_days()), ({".damaged-1": "damage 1", ".damaged-2": "damage 2"}, 1))


class OpenIncidentTests(StoppingCase):
    def stop_in_long_incident(self) -> None:
        """Stop when only the archive has the start of an incident."""
        self.incident = self.outage(None)
        self.pass_time(130)
        self.stop()
        [self.entry] = self.path.glob("*.entry.json.gz")
        [self.begin] = self.path.glob("*.begin.vizd")
        self.events = self.begin.read_bytes()

    def test_an_unreadable_entry_keeps_its_parts_and_is_continued_after_the_repair(self) -> None:
        self.stop_in_long_incident()
        with unreadable(self.entry):
            self.add_daemon()
            self.pass_time(3)
        self.assertRegex(self.archive.disk.last_error, f"can't be saved in .*{self.entry.name}")
        self.pass_time(10)
        self.assertEqual(self.begin.read_bytes(), self.events)
        self.assertLess(self.served.json(self.incident)["parts"][0]["from_ms"], self.died_ms)

    def test_without_a_timely_repair_the_end_is_saved_in_a_second_entry(self) -> None:
        self.stop_in_long_incident()
        with unreadable(self.entry):
            self.add_daemon()
            self.cluster.restart(2)
            self.pass_time(130)
        self.start(DAY_MS)
        self.assertEqual((self.begin.read_bytes(), len(self.listed())), (self.events, 1))
        first_name = self.entry.name.removesuffix(".entry.json.gz")
        self.assertEqual(self.served.get(f"/api/incidents/{first_name}/file?part=begin").body, self.events)
        self.assertIn("came back", self.report(self.incident))

    def test_so_is_an_end_from_before_the_start_of_the_daemon(self) -> None:
        self.start(DAY_MS, history_ms=180_000)
        self.stop_in_long_incident()
        self.cluster.restart(2)
        self.pass_time(40)
        with unreadable(self.entry):
            self.add_daemon()
            self.pass_time(90)
        self.start(2 * DAY_MS)
        self.assertIn("came back", self.report(self.incident))

    def test_an_incident_that_has_ended_gets_no_second_entry(self) -> None:
        self.outage(5)
        self.stop()
        [entry] = self.path.glob("*.entry.json.gz")
        with unreadable(entry):
            self.add_daemon()
            self.pass_time(130)
        self.start(DAY_MS)
        self.assertEqual(len(self.archive.catalog.entries), 1)

    def test_the_parts_of_a_damaged_entry_are_kept_and_saving_goes_on(self) -> None:
        self.stop_in_long_incident()
        self.entry.write_text("damage")
        self.add_daemon()
        self.pass_time(3)
        self.assertEqual(self.begin.with_suffix(".vizd.damaged-1").read_bytes(), self.events)
        self.assertEqual(len(Directory(self.path).read().entries), 1)

    def test_the_parts_of_an_entry_that_was_removed_are_kept(self) -> None:
        self.stop_in_long_incident()
        self.entry.unlink()
        self.add_daemon()
        self.pass_time(3)
        self.assertEqual(self.begin.with_suffix(".vizd.damaged-1").read_bytes(), self.events)

    def test_an_unreadable_part_is_kept_under_another_name_and_later_events_are_saved(self) -> None:
        self.start(DAY_MS, history_ms=600_000)
        incident = self.outage(None)
        [begin] = self.path.glob("*.begin.vizd")
        make_unreadable(begin)
        with self.assertLogs("vizd.archive") as logs:
            self.stop()
        self.assertIn(begin.name, logs.output[0])
        self.assertTrue(begin.with_suffix(".vizd.damaged-1").is_symlink())
        self.assertEqual(self.served.json(incident)["parts"][0]["to_ms"], self.cluster.now_ms)

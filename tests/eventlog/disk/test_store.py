"""Tests of ``vizd.eventlog.disk.store``."""

import contextlib
import errno
import fcntl
import os
import shutil
import sqlite3
import stat
import tempfile
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.disk import store as store_module
from vizd.eventlog.disk.store import SCHEMA, Store
from vizd.eventlog.interfaces import UnusableDirectory

NOBODY = 65_534


class StoreTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.directory = Path(self.mktemp())

    def open(self) -> Store:
        store = Store(self.directory)
        self.addCleanup(store.close)
        return store

    def refusal(self) -> str:
        """Return the error of opening the directory, and check that it is one line with the path."""
        with self.assertRaises(UnusableDirectory) as raised:
            self.open()
        text = str(raised.exception)
        self.assertIn(str(self.directory), text)
        self.assertNotIn("\n", text)
        return text

    def change(self, statement: str) -> None:
        with contextlib.closing(sqlite3.connect(self.directory / "log.sqlite3")) as connection:
            connection.execute(statement)
            connection.commit()

    def test_a_commit_also_flushes_the_cache_of_the_disk_on_macos(self) -> None:
        with contextlib.closing(self.open().connect()) as connection:
            self.assertEqual(connection.execute("PRAGMA fullfsync").fetchone(), (1,))

    def test_a_copy_with_another_journal_mode_gets_a_write_ahead_log(self) -> None:
        Store(self.directory).close()
        self.change("PRAGMA journal_mode = DELETE")
        with contextlib.closing(self.open().connect()) as connection:
            self.assertEqual(connection.execute("PRAGMA journal_mode").fetchone(), (b"wal",))

    def test_a_missing_directory_is_created_for_its_owner_only(self) -> None:
        self.open()
        self.assertEqual(stat.S_IMODE(self.directory.stat().st_mode), 0o700)
        self.assertEqual(stat.S_IMODE((self.directory / "log.sqlite3").stat().st_mode), 0o600)

    def test_a_second_daemon_is_refused(self) -> None:
        self.open()
        self.assertIn("another daemon uses", self.refusal())

    def test_a_second_daemon_is_refused_after_the_lock_file_was_deleted(self) -> None:
        first = Store(self.directory)
        (self.directory / "lock").unlink()
        self.assertIn("another daemon uses", self.refusal())
        first.close()
        self.open()

    def test_a_directory_can_be_used_under_the_command_flock(self) -> None:
        self.directory.mkdir()
        descriptor = os.open(self.directory, os.O_RDONLY)
        self.addCleanup(os.close, descriptor)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        self.assertEqual(len(self.open().epoch), 8)

    def test_a_database_that_another_program_has_locked_names_that_as_the_cause(self) -> None:
        self.patch(store_module, "BUSY_S", 0.01)
        Store(self.directory).close()
        with contextlib.closing(sqlite3.connect(self.directory / "log.sqlite3")) as other:
            other.execute("BEGIN IMMEDIATE")
            self.assertRegex(self.refusal(), "log.sqlite3 is locked by another program: end that program$")
        self.open()

    def test_a_filesystem_without_locks_is_not_reported_as_a_second_daemon(self) -> None:
        def fail(descriptor: int, operation: int) -> None:
            raise OSError(errno.ENOLCK, "No locks available")

        self.patch(fcntl, "flock", fail)
        self.assertIn("can't be locked: No locks available", self.refusal())

    def test_the_epoch_is_kept(self) -> None:
        first = Store(self.directory)
        first.close()
        self.assertEqual(len(first.epoch), 8)
        self.assertEqual(self.open().epoch, first.epoch)

    def test_logs_have_different_epochs(self) -> None:
        other = Store(Path(self.mktemp()))
        self.addCleanup(other.close)
        self.assertNotEqual(self.open().epoch, other.epoch)

    def test_a_log_of_a_newer_version_is_refused_and_not_changed(self) -> None:
        Store(self.directory).close()
        self.change(f"PRAGMA user_version = {SCHEMA + 1}")
        before = (self.directory / "log.sqlite3").read_bytes()
        self.assertIn("newer version", self.refusal())
        self.assertEqual((self.directory / "log.sqlite3").read_bytes(), before)
        self.change(f"PRAGMA user_version = {SCHEMA}")
        self.open()  # The lock has been released.

    def test_a_file_in_place_of_the_directory_is_refused(self) -> None:
        self.directory.write_text("something")
        self.assertIn("can't be used", self.refusal())

    def test_a_directory_in_place_of_the_database_is_refused(self) -> None:
        (self.directory / "log.sqlite3").mkdir(parents=True)
        self.assertIn("can't be used", self.refusal())

    def test_a_read_only_database_is_refused(self) -> None:
        self.directory = Path(tempfile.mkdtemp())  # Other users can't enter the directories of these tests.
        self.addCleanup(shutil.rmtree, self.directory)
        Store(self.directory).close()
        (self.directory / "log.sqlite3").chmod(0o444)
        if os.getuid() == 0:  # Root can write to any file, so another user opens it.
            for path in (self.directory, self.directory / "lock"):
                os.chown(path, NOBODY, NOBODY)
            os.seteuid(NOBODY)
            self.addCleanup(os.seteuid, 0)
        self.assertIn("readonly database", self.refusal())

    def test_a_file_that_is_no_database_is_renamed_and_replaced(self) -> None:
        self.directory.mkdir()
        (self.directory / "log.sqlite3").write_bytes(b"not a database, " * 1_000)
        self.open()
        aside = self.directory / "log.sqlite3.damaged-1"
        self.assertEqual(aside.read_bytes(), b"not a database, " * 1_000)

    def test_a_database_of_another_program_or_without_its_epoch_is_renamed_and_replaced(self) -> None:
        Store(self.directory).close()
        for number, statement in enumerate(("PRAGMA application_id = 7", "DELETE FROM meta"), 1):
            self.change(statement)
            Store(self.directory).close()
            self.assertTrue((self.directory / f"log.sqlite3.damaged-{number}").exists())

    def test_renamed_databases_are_not_overwritten(self) -> None:
        self.directory.mkdir()
        for number in (1, 2):
            (self.directory / "log.sqlite3").write_bytes(b"%d " % number * 1_000)
            Store(self.directory).close()
            self.assertTrue((self.directory / f"log.sqlite3.damaged-{number}").read_bytes().startswith(b"%d" % number))

    def test_a_database_that_was_found_damaged_during_use_is_replaced_at_the_next_start(self) -> None:
        store = Store(self.directory)
        store.mark_damaged()
        store.close()
        self.assertNotEqual(self.open().epoch, store.epoch)
        self.assertTrue((self.directory / "log.sqlite3.damaged-1").exists())
        self.assertFalse((self.directory / "log.sqlite3.suspect").exists())

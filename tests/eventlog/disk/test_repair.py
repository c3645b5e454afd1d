"""Tests of ``vizd.eventlog.disk.repair``: a repair keeps all readable rows, or fails and keeps the old database."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.disk.repair import copy_readable_rows
from vizd.eventlog.disk.store import Store
from vizd.eventlog.interfaces import UnusableDirectory

ROWS = 50


class RepairTests(SynchronousTestCase):
    """A closed database with some rows, and a connection to an empty one."""

    def setUp(self) -> None:
        self.source = Path(self.mktemp()) / "log.sqlite3"
        with closing(Store(self.source.parent)) as store, closing(store.connect()) as connection:
            connection.execute("BEGIN")
            for seq in range(ROWS):
                connection.execute("INSERT INTO blocks VALUES (?, 1, x'00', x'00', NULL, zeroblob(5000))", (seq,))
            connection.execute("COMMIT")

        self.target_path = Path(self.mktemp()) / "log.sqlite3"
        target_store = Store(self.target_path.parent)
        self.addCleanup(target_store.close)
        self.target = target_store.connect()
        self.addCleanup(self.target.close)

    def test_a_full_disk_is_not_taken_for_damage(self) -> None:
        self.target.execute("PRAGMA max_page_count = 20")
        with self.assertRaisesRegex(sqlite3.OperationalError, "disk is full"):
            copy_readable_rows(self.source, self.target)

    def test_the_main_file_of_the_copy_has_all_rows(self) -> None:
        self.assertEqual(copy_readable_rows(self.source, self.target), ROWS)
        main_file = shutil.copy(self.target_path, self.mktemp())
        with closing(sqlite3.connect(main_file)) as connection:
            self.assertEqual(connection.execute("SELECT count(*) FROM blocks").fetchone(), (ROWS,))

    def test_a_repair_that_cannot_write_refuses_the_directory_and_is_repeated_at_the_next_start(self) -> None:
        directory = self.source.parent
        (directory / "log.sqlite3.suspect").touch()
        obstacle = directory / "log.sqlite3.part"
        obstacle.mkdir()
        with self.assertRaisesRegex(UnusableDirectory, "use a writable directory with free space"):
            Store(directory)
        obstacle.rmdir()
        with closing(Store(directory)) as store, closing(store.connect()) as connection:
            self.assertEqual(connection.execute("SELECT count(*) FROM blocks").fetchone(), (ROWS,))
        self.assertTrue((directory / "log.sqlite3.damaged-1").exists())

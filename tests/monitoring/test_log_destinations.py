"""Tests of ``vizd.monitoring.log_destinations``."""

import os
import subprocess
import sys
import syslog
import tempfile
from contextlib import chdir
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.log_lines import logged
from vizd.monitoring import log_destinations
from vizd.monitoring.log_destinations import MAX_OLD_FILES, Entry, select_output


class FileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.path = Path(self.mktemp())
        self.file = select_output({"logfile": str(self.path), "nodaemon": True})

    def write(self, level: str, lines: str) -> None:
        self.file([Entry(level, lines)])

    def test_lines_are_written_at_once_in_utf_8(self) -> None:
        self.write("info", "né\n")
        self.assertEqual(self.path.read_text("utf-8"), "né\n")

    def test_sigusr1_rotates_the_file(self) -> None:
        self.write("info", "old\n")
        self.file.rotate_or_reopen()
        self.write("info", "new\n")
        self.assertEqual((self.path.read_text(), Path(f"{self.path}.1").read_text()), ("new\n", "old\n"))

    def test_sigusr1_creates_a_new_file_if_the_old_one_was_moved(self) -> None:
        self.write("info", "old\n")
        moved = self.path.with_name("moved")
        self.path.rename(moved)
        self.file.rotate_or_reopen()
        self.write("info", "new\n")
        self.assertEqual((self.path.read_text(), moved.read_text()), ("new\n", "old\n"))
        self.path.rename(moved)
        self.path.write_text("another's\n")
        self.file.rotate_or_reopen()
        self.write("info", "newest\n")
        self.assertEqual(self.path.read_text(), "another's\nnewest\n")

    def test_sighup_only_creates_a_new_file_if_the_old_one_was_moved(self) -> None:
        self.write("info", "old\n")
        self.file.reopen_if_moved()
        self.write("info", "newer\n")
        self.assertEqual(self.path.read_text(), "old\nnewer\n")
        moved = self.path.with_name("moved")
        self.path.rename(moved)
        self.file.reopen_if_moved()
        self.write("info", "newest\n")
        self.assertEqual((self.path.read_text(), moved.read_text()), ("newest\n", "old\nnewer\n"))

    def test_a_truncated_file_is_continued_at_its_start(self) -> None:
        self.write("info", "old\n")
        os.truncate(self.path, 0)
        self.write("info", "new\n")
        self.assertEqual(self.path.read_bytes(), b"new\n")

    def test_a_new_file_has_the_mode_of_the_old_one(self) -> None:
        self.path.chmod(0o640)
        self.file.rotate_or_reopen()
        self.assertEqual(self.path.stat().st_mode & 0o777, 0o640)

    def test_a_file_that_logrotate_has_created_keeps_its_mode(self) -> None:
        self.path.chmod(0o644)
        self.path.rename(self.path.with_name("moved"))
        self.path.touch()
        self.path.chmod(0o640)
        self.file.reopen_if_moved()
        self.assertEqual(self.path.stat().st_mode & 0o777, 0o640)

    def test_the_moved_file_stays_in_use_until_a_new_one_can_be_opened(self) -> None:
        moved = self.path.with_name("moved")
        self.path.rename(moved)
        self.path.mkdir()
        with logged() as lines:
            self.file.reopen_if_moved()
        self.write("info", "kept\n")
        [(_, warning)] = lines
        self.assertIn(f"{self.path.absolute()} can't be rotated or reopened (Is a directory)", warning)
        self.path.rmdir()
        self.file.reopen_if_moved()
        self.write("info", "new\n")
        self.assertEqual((moved.read_text(), self.path.read_text()), ("kept\n", "new\n"))

    def test_a_pipe_is_not_rotated(self) -> None:
        pipe = self.path.with_name("pipe")
        os.mkfifo(pipe)
        self.addCleanup(os.close, os.open(pipe, os.O_RDONLY | os.O_NONBLOCK))
        select_output({"logfile": str(pipe)}).rotate_or_reopen()
        self.assertTrue(pipe.is_fifo())

    def test_the_size_of_all_files_is_limited(self) -> None:
        self.patch(log_destinations, "MAX_FILE_BYTES", 1_000)
        write = select_output({"logfile": str(self.path)})
        for _ in range(1_000):
            write([Entry("info", "x" * 99 + "\n")])
        files = list(self.path.parent.glob(f"{self.path.name}*"))
        self.assertEqual(len(files), MAX_OLD_FILES + 1)
        self.assertLess(sum(file.stat().st_size for file in files), 1_200 * (MAX_OLD_FILES + 1))

    def test_a_file_that_cannot_be_opened_is_an_error_that_names_it(self) -> None:
        with self.assertRaises(SystemExit) as raised:
            select_output({"logfile": "/nonexistent/vizd.log"})
        self.assertIn("/nonexistent/vizd.log", str(raised.exception))

    def test_the_error_names_the_default_file_if_none_was_given(self) -> None:
        (self.path.parent / "twistd.log").mkdir()
        with chdir(self.path.parent), self.assertRaises(SystemExit) as raised:
            select_output({})
        self.assertIn("'twistd.log' is wrong", str(raised.exception))

    def test_a_background_process_cannot_write_to_stdout(self) -> None:
        with self.assertRaises(SystemExit) as raised:
            select_output({"logfile": "-", "nodaemon": False})
        self.assertIn("--nodaemon", str(raised.exception))


class SyslogTests(SynchronousTestCase):
    def test_each_line_is_a_message_with_the_priority_of_its_level(self) -> None:
        messages: list[tuple[int, str]] = []
        self.patch(syslog, "syslog", lambda priority, line: messages.append((priority, line)))
        write = select_output({"syslog": True, "prefix": "vizd"})
        write([Entry("error", "a tick failed\n    Traceback\n"), Entry("info", "hello\n")])
        self.assertEqual(
            messages,
            [(syslog.LOG_ERR, "a tick failed"), (syslog.LOG_ERR, "    Traceback"), (syslog.LOG_INFO, "hello")],
        )


class JournalTests(SynchronousTestCase):
    def test_each_line_has_its_priority_only_if_the_output_is_the_journal(self) -> None:
        code = (
            "from vizd.monitoring.log_destinations import *;"
            "select_output({'nodaemon': True})([Entry('warn', 'a\\nb\\n'), Entry('info', 'c\\n')])"
        )
        for offset, expected in ((0, "<4>a\n<4>b\n<6>c\n"), (1, "a\nb\nc\n")):
            with tempfile.TemporaryFile("w+") as output:
                status = os.fstat(output.fileno())
                variables = os.environ | {"JOURNAL_STREAM": f"{status.st_dev}:{status.st_ino + offset}"}
                subprocess.run([sys.executable, "-c", code], env=variables, stdout=output, timeout=60, check=True)
                output.seek(0)
                self.assertEqual(output.read(), expected)

"""Tests of ``vizd.monitoring.log_destinations``."""

import os
import signal
import syslog
from contextlib import chdir
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from vizd.monitoring import log_destinations
from vizd.monitoring.log_destinations import MAX_OLD_FILES, select_output


class Reactor:
    """Calls functions from other threads immediately."""

    @staticmethod
    def callFromThread(function: Any) -> None:
        function()


class FileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.path = Path(self.mktemp())
        for number in (signal.SIGUSR1, signal.SIGHUP):
            self.addCleanup(signal.signal, number, signal.getsignal(number))
        self.write = select_output({"logfile": str(self.path), "nodaemon": True}, Reactor())

    def test_lines_are_written_at_once_in_utf_8(self) -> None:
        self.write("info", "né\n")
        self.assertEqual(self.path.read_text("utf-8"), "né\n")

    def test_sigusr1_rotates_the_file(self) -> None:
        self.write("info", "old\n")
        os.kill(os.getpid(), signal.SIGUSR1)
        self.write("info", "new\n")
        self.assertEqual((self.path.read_text(), Path(f"{self.path}.1").read_text()), ("new\n", "old\n"))

    def test_sigusr1_creates_a_new_file_if_the_old_one_was_moved(self) -> None:
        self.write("info", "old\n")
        moved = self.path.with_name("moved")
        self.path.rename(moved)
        os.kill(os.getpid(), signal.SIGUSR1)
        self.write("info", "new\n")
        self.assertEqual((self.path.read_text(), moved.read_text()), ("new\n", "old\n"))
        self.path.rename(moved)
        self.path.write_text("another's\n")
        os.kill(os.getpid(), signal.SIGUSR1)
        self.write("info", "newest\n")
        self.assertEqual(self.path.read_text(), "another's\nnewest\n")

    def test_sighup_only_creates_a_new_file_if_the_old_one_was_moved(self) -> None:
        self.write("info", "old\n")
        os.kill(os.getpid(), signal.SIGHUP)
        self.write("info", "newer\n")
        self.assertEqual(self.path.read_text(), "old\nnewer\n")
        moved = self.path.with_name("moved")
        self.path.rename(moved)
        os.kill(os.getpid(), signal.SIGHUP)
        self.write("info", "newest\n")
        self.assertEqual((self.path.read_text(), moved.read_text()), ("newest\n", "old\nnewer\n"))

    def test_the_size_of_all_files_is_limited(self) -> None:
        self.patch(log_destinations, "MAX_FILE_BYTES", 1_000)
        write = select_output({"logfile": str(self.path)}, Reactor())
        for _ in range(1_000):
            write("info", "x" * 99 + "\n")
        files = list(self.path.parent.glob(f"{self.path.name}*"))
        self.assertEqual(len(files), MAX_OLD_FILES + 1)
        self.assertLess(sum(file.stat().st_size for file in files), 1_200 * (MAX_OLD_FILES + 1))

    def test_a_file_that_cannot_be_opened_is_an_error_that_names_it(self) -> None:
        with self.assertRaises(SystemExit) as raised:
            select_output({"logfile": "/nonexistent/vizd.log"}, Reactor())
        self.assertIn("/nonexistent/vizd.log", str(raised.exception))

    def test_the_error_names_the_default_file_if_none_was_given(self) -> None:
        (self.path.parent / "twistd.log").mkdir()
        with chdir(self.path.parent), self.assertRaises(SystemExit) as raised:
            select_output({}, Reactor())
        self.assertIn("'twistd.log' is wrong", str(raised.exception))

    def test_a_background_process_cannot_write_to_stdout(self) -> None:
        with self.assertRaises(SystemExit) as raised:
            select_output({"logfile": "-", "nodaemon": False}, Reactor())
        self.assertIn("--nodaemon", str(raised.exception))


class SyslogTests(SynchronousTestCase):
    def test_each_line_is_a_message_with_the_priority_of_its_level(self) -> None:
        messages: list[tuple[int, str]] = []
        self.patch(syslog, "syslog", lambda priority, line: messages.append((priority, line)))
        write = select_output({"syslog": True, "prefix": "vizd"}, Reactor())
        write("error", "a tick failed\n    Traceback\n")
        write("info", "hello\n")
        self.assertEqual(
            messages,
            [(syslog.LOG_ERR, "a tick failed"), (syslog.LOG_ERR, "    Traceback"), (syslog.LOG_INFO, "hello")],
        )

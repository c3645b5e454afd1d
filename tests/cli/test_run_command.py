"""Tests of ``vizd.cli.running``: signals at the moments where they could be lost or do harm."""

import signal
import subprocess
import sys
import textwrap
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.signals import signal_other_thread

PROGRAM = """
import asyncio, pathlib, signal, weakref
from vizd.cli.running import run_to_end

async def work():
{body}

run_to_end(work())
"""


class SignalTests(SynchronousTestCase):
    def start(self, body: str, *wrapper: str) -> subprocess.Popen[bytes]:
        """Start a command with this body, in a new directory. ``wrapper`` is a program that starts it."""
        self.folder = Path(self.mktemp())
        self.folder.mkdir()
        program = PROGRAM.format(body=textwrap.indent(textwrap.dedent(body), "    "))
        process = Child(
            [*wrapper, sys.executable, "-c", program], cwd=self.folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def assert_terminated(self, process: subprocess.Popen[bytes]) -> None:
        self.assertEqual((process.wait(TIMEOUT_S), process.stderr.read()), (143, b""))

    def test_a_file_that_was_just_created_is_deleted(self) -> None:
        process = self.start("""
            file = pathlib.Path("part")
            file.touch()
            signal.raise_signal(signal.SIGTERM)
            try:
                await asyncio.Event().wait()
            finally:
                file.unlink()
        """)
        self.assert_terminated(process)
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_sighup_cleans_up_also_if_both_the_terminal_and_the_shell_send_it(self) -> None:
        body = """
            try:
                signal.raise_signal(signal.SIGHUP)
                await asyncio.Event().wait()
            finally:
                signal.raise_signal(signal.SIGHUP)
                await asyncio.sleep(0)
                print("done")
        """
        # The tests themselves may run under ``nohup``.
        self.addCleanup(signal.signal, signal.SIGHUP, signal.signal(signal.SIGHUP, signal.SIG_DFL))
        process = self.start(body)
        self.assertEqual((process.wait(TIMEOUT_S), process.stdout.read(), process.stderr.read()), (129, b"done\n", b""))

    def test_a_command_under_nohup_continues_after_sighup(self) -> None:
        body = """
            signal.raise_signal(signal.SIGHUP)
            await asyncio.to_thread(int)
            print("done")
        """
        process = self.start(body, "nohup")
        self.assertEqual((process.wait(TIMEOUT_S), process.stdout.read()), (0, b"done\n"))

    def test_a_signal_during_a_finalizer_ends_the_command(self) -> None:
        """Python ignores exceptions in finalizers, and each import runs one."""
        process = self.start("""
            weakref.finalize(set(), signal.raise_signal, signal.SIGTERM)
            await asyncio.Event().wait()
        """)
        self.assert_terminated(process)

    def test_a_second_signal_does_not_interrupt_the_cleanup(self) -> None:
        process = self.start("""
            try:
                signal.raise_signal(signal.SIGTERM)
                await asyncio.Event().wait()
            finally:
                signal.raise_signal(signal.SIGTERM)
                await asyncio.sleep(0)
                print("done")
        """)
        self.assert_terminated(process)
        self.assertEqual(process.stdout.read(), b"done\n")

    def test_a_signal_that_another_thread_receives_ends_an_idle_command(self) -> None:
        for number, status in ((signal.SIGTERM, 143), (signal.SIGINT, 130)):
            process = self.start("""
                await asyncio.to_thread(int)
                print("idle", flush=True)
                await asyncio.Event().wait()
            """)
            process.stdout.readline()
            signal_other_thread(process.pid, number)
            self.assertEqual(process.wait(TIMEOUT_S), status)

    def test_a_command_ends_although_its_output_is_not_read(self) -> None:
        process = self.start("""
            while True:
                print("line", flush=True)
        """)
        process.stdout.readline()
        process.send_signal(signal.SIGTERM)
        self.assert_terminated(process)

    def test_the_first_ctrl_c_ends_a_blocked_command_which_deletes_its_files(self) -> None:
        process = self.start("""
            file = pathlib.Path("part")
            file.touch()
            try:
                while True:
                    print("line", flush=True)
            finally:
                file.unlink()
        """)
        process.stdout.readline()
        process.send_signal(signal.SIGINT)
        self.assertEqual((process.wait(TIMEOUT_S), process.stderr.read()), (130, b""))
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_after_ctrl_c_a_command_that_is_not_blocked_has_no_time_limit(self) -> None:
        process = self.start("""
            try:
                signal.raise_signal(signal.SIGINT)
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(0)
                print(signal.getitimer(signal.ITIMER_REAL)[0])
        """)
        self.assertEqual((process.wait(TIMEOUT_S), process.stdout.read()), (130, b"0.0\n"))

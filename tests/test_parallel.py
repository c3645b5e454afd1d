"""Tests of ``tests.parallel``."""

import re
import signal
import subprocess
import sys
from pathlib import Path

from twisted.python.modules import getModule
from twisted.trial.unittest import SynchronousTestCase

from tests.parallel import Progress, groups_of, module_groups, quick_groups
from tests.support.paths import ROOT

_TESTS = """
import unittest

class Tests(unittest.TestCase):
    def test_right(self):
        self.assertEqual(1, 1)

    def test_wrong(self):
        self.assertEqual(1, 2)
"""
_SKIPPED_TESTS = """
import os, unittest
from tests.support.processes.redis_server import RedisServer

class Tests(unittest.TestCase):
    def test_right(self):
        self.assertEqual(1, 1)

    def test_other_reason(self):
        self.skipTest("only root can do this")

    def test_with_redis(self):
        os.environ["PATH"] = os.getcwd()
        RedisServer()
"""
_TESTS_WITH_PROGRAM = """
import subprocess
from twisted.trial.unittest import SynchronousTestCase

class Tests(SynchronousTestCase):
    def test_right(self):
        self.assertEqual(1, 1)

    def test_with_program(self):
        subprocess.run(["false"], check=True)

    def test_with_program_that_is_expected_to_fail(self):
        self.assertRaises(OSError, subprocess.run, ["false"])
"""
_TESTS_WITH_LOAD = """
import subprocess, sys, unittest

WORK = "import time\\nwhile time.process_time() < 0.5: pass"
WORK_AND_STAY = f"{WORK}\\nprint(flush=True); import sys; sys.stdin.read()"
running = []

class Tests(unittest.TestCase):
    def test_with_a_child_that_ends(self):
        subprocess.run([sys.executable, "-c", WORK], check=True)

    def test_with_a_grandchild_that_stays(self):
        command = ["sh", "-c", '"$@"; exit', "sh", sys.executable, "-c", WORK_AND_STAY]
        running.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        running[0].stdout.readline()
"""


class ParallelTests(SynchronousTestCase):
    def test_each_module_that_trial_finds_is_in_one_group(self) -> None:
        modules = [*getModule("tests").walkModules(), *getModule("bench.tests").walkModules()]
        found = [each.name for each in modules if ".test_" in each.name]
        self.assertCountEqual([name for group in module_groups() for name in group], found)

    def run_modules(self, *options: str, **modules: str) -> subprocess.CompletedProcess[str]:
        place = Path(self.mktemp())
        place.mkdir()
        for name, source in modules.items():
            (place / f"{name}.py").write_text(source)
        command = [sys.executable, "-m", "tests.parallel", *options, *modules]
        return subprocess.run(command, cwd=place, capture_output=True, text=True, timeout=60, check=False)

    def test_a_missing_program_skips_a_test_and_fails_the_run_only_if_programs_are_required(self) -> None:
        for options, expected in (
            ((), (0, "1 passed, 0 failed")),
            (("--require-programs",), (1, "1 passed, 1 failed")),
        ):
            ran = self.run_modules(*options, test_three=_SKIPPED_TESTS)
            self.assertEqual((ran.returncode, ran.stdout.splitlines()[-1]), expected)
            self.assertIn("not installed: redis-server (apt-get install redis-server)", ran.stdout)

    def test_a_quick_run_skips_a_test_that_starts_a_program(self) -> None:
        ran = self.run_modules("--quick", test_two=_TESTS_WITH_PROGRAM)
        self.assertEqual((ran.returncode, ran.stdout.splitlines()[-1]), (0, "1 passed, 0 failed"))

    def test_a_quick_run_has_the_short_groups_the_new_ones_and_that_with_a_daemon(self) -> None:
        groups = [("long", "shared"), ("short",), ("new",), ("tests.test_smoke",)]
        self.assertEqual(quick_groups(groups, {"long": 60, "short": 3, "tests.test_smoke": 60}), groups[1:])

    def test_the_cpu_time_of_a_group_includes_programs_that_have_ended_and_that_still_run(self) -> None:
        ran = self.run_modules(test_load=_TESTS_WITH_LOAD)
        [cpu_s] = re.findall(r"CPU +([\d.]+) s  test_load", ran.stdout)
        self.assertGreaterEqual(float(cpu_s), 1)

    def test_failed_tests_and_modules_that_cannot_be_imported_fail_the_run(self) -> None:
        ran = self.run_modules(test_two=_TESTS, test_broken="import what_is_missing")
        self.assertEqual((ran.returncode, ran.stdout.splitlines()[-1]), (1, "1 passed, 2 failed"))
        self.assertIn("1 != 2", ran.stdout)
        self.assertIn("what_is_missing", ran.stdout)


class ProgressTests(SynchronousTestCase):
    def test_the_time_left_follows_the_pace_of_this_machine(self) -> None:
        progress = Progress([("long",), ("short",)], {"long": 300, "short": 100}, process_count=2)
        progress.add(("short",), seconds=200)
        self.assertEqual(progress.text(elapsed_s=200), " 25 %,  3:20 left")


class PlainTrialTests(SynchronousTestCase):
    def test_programs_get_the_signals_that_a_background_job_ignores(self) -> None:
        code = "import signal, twisted.scripts.trial, tests; print(signal.getsignal(signal.SIGINT).name)"
        ran = subprocess.run(
            [sys.executable, "-c", code],
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_IGN),
            cwd=ROOT,
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        self.assertEqual(ran.stdout, "SIG_DFL\n")


class NameTests(SynchronousTestCase):
    def test_a_package_includes_its_subpackages(self) -> None:
        modules = [module.name for module in getModule("tests.web").walkModules() if ".test_" in module.name]
        self.assertIn("tests.web.endpoints.test_state", modules)
        self.assertCountEqual([name for group in groups_of("tests.web") for name in group], modules)

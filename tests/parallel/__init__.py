"""``python -m tests.parallel``: run all tests with trial, in several processes.

``trial --jobs`` distributes single tests. Each of its processes then starts its own browser, and repeats what the tests
of a module share, such as a simulated hour. This program distributes whole modules.

The last line is ``N passed, N failed``. With ``--require-programs``, a test that is skipped because a program is not
installed counts as failed.
"""

import argparse
import ctypes
import faulthandler
import gc
import io
import multiprocessing
import os
import platform
import signal
import struct
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path

from twisted.trial.reporter import Reporter
from twisted.trial.runner import TestLoader, TrialRunner

from tests.support import line_coverage
from tests.support.paths import ROOT
from tests.support.programs import MissingProgramError

PROCESSES_PER_CORE = 3
"""More than one, because tests also wait for processes, sockets and browsers."""
FIRST_GROUPS = (
    ("tests.system.test_night",),
    ("tests.page.test_live", "tests.page.test_past", "tests.page.test_history", "tests.page.test_token"),
    ("tests.page.test_incident", "tests.page.test_accessibility", "tests.web.test_proxies",
     "tests.insight.test_everywhere"),
    ("tests.system.test_invariants",),
    ("tests.insight.test_scenarios",),
    ("tests.incidents.test_scenarios", "tests.incidents.test_restored"),
    ("tests.page.test_tasks", "tests.page.test_comparison", "tests.page.test_instant", "tests.page.test_watched",
     "tests.page.test_archive", "tests.page.test_file"),
    ("tests.verdicts.test_real_clusters",),
    ("tests.test_packaging",),
    ("tests.cli.test_vizctl",),
    ("tests.bench.test_durability", "tests.eventlog.redis.test_log", "tests.system.test_paused"),
    ("tests.incident_file.test_recorded", "tests.web.endpoints.test_schemathesis", "tests.eventlog.disk.test_log"),
    ("tests.recipes.test_new_event",),
    ("tests.page.test_firefox", "tests.page.test_unit", "tests.test_parallel", "tests.test_tap"),
)  # fmt: skip
"""These take longest, so they begin first. The modules of a group share a process, and with it a browser
and the scenarios that are already simulated."""
TIME_SLICE_NS = 20_000_000
"""With the default of Linux, about 2 ms, the processes replace each other's data in the caches of a core. Simulations
then need a fifth more CPU time."""
_SCHED_SETATTR = {"x86_64": 314, "aarch64": 274}
TEST_TIMEOUT_S = 600
"""If a test or an import hangs for this time, the stacks of its process are printed and the run fails."""


@dataclass(frozen=True, slots=True)
class Result:
    """The result of a group of modules.

    :ivar without_program: the number of tests that were skipped because a program is not installed.
    :ivar cpu_s: the processor time, with that of the programs that have ended.
    :ivar report: the output of trial, then the standard error.
    """

    passed: int
    failed: int
    skipped: int
    without_program: int
    seconds: float
    cpu_s: float
    report: str


def module_groups() -> list[tuple[str, ...]]:
    """Return all test modules: ``FIRST_GROUPS``, then each other one alone, the largest first."""
    files = sorted(ROOT.glob("tests/**/test_*.py"), key=lambda file: (-file.stat().st_size, file))
    names = [".".join(file.relative_to(ROOT).with_suffix("").parts) for file in files]
    return [*FIRST_GROUPS, *((name,) for name in names if not any(name in group for group in FIRST_GROUPS))]


def _run_group(names: Sequence[str], directory: str) -> Result:
    # A shell ignores these in background jobs, and the programs that tests start would inherit that.
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)
    # Many tests keep large numbers of parsed events. By default the collector visits them again and again.
    gc.set_threshold(500_000, 50)
    gc.collect()
    gc.freeze()  # The modules and the shared scenarios of earlier groups.
    began_s, used_s, report = time.monotonic(), sum(os.times()[:4]), io.StringIO()
    with tempfile.TemporaryFile("a+", errors="replace") as errors, os.fdopen(os.dup(2), "w") as terminal:

        class WatchedReporter(Reporter):
            def startTest(self, test: object) -> None:
                faulthandler.dump_traceback_later(TEST_TIMEOUT_S, file=terminal, exit=True)
                super().startTest(test)

        runner = TrialRunner(WatchedReporter, stream=report, workingDirectory=f"{directory}/{names[0]}")
        faulthandler.dump_traceback_later(TEST_TIMEOUT_S, file=terminal, exit=True)
        os.dup2(errors.fileno(), 2)  # gRPC prints a line for each connection that a test breaks.
        ran = runner.run(TestLoader().loadByNames(names))
        os.dup2(terminal.fileno(), 2)
        faulthandler.cancel_dump_traceback_later()
        errors.seek(0)
        report.write(errors.read())
    failed = len(ran.failures) + len(ran.errors) + len(ran.unexpectedSuccesses)
    without_program = sum(str(reason).startswith(MissingProgramError.PREFIX) for _, reason in ran.skips)
    seconds, cpu_s = time.monotonic() - began_s, sum(os.times()[:4]) - used_s
    return Result(ran.successes, failed, len(ran.skips), without_program, seconds, cpu_s, report.getvalue())


def _lengthen_time_slices() -> None:
    """Set ``TIME_SLICE_NS`` for this process and those that it starts. Only Linux 6.12 and newer use it."""
    if sys.platform == "linux" and (call := _SCHED_SETATTR.get(platform.machine())):
        size, flags, priority = 48, 0, 0
        attributes = struct.pack("IIQiIQQQ", size, os.SCHED_OTHER, flags, os.nice(0), priority, TIME_SLICE_NS, 0, 0)
        ctypes.CDLL(None).syscall(call, 0, attributes, 0)


def _run_groups(groups: Sequence[Sequence[str]]) -> list[Result]:
    processes = PROCESSES_PER_CORE * len(os.sched_getaffinity(0))
    results = []
    _lengthen_time_slices()
    with (
        tempfile.TemporaryDirectory(prefix="vizd-", ignore_cleanup_errors=True) as directory,
        ProcessPoolExecutor(processes, multiprocessing.get_context("spawn")) as pool,
    ):
        running = {pool.submit(_run_group, group, directory): group for group in groups}
        for future in as_completed(running):
            result = future.result()
            results.append(result)
            verdict = "FAILED" if result.failed else "ok"
            times = f"{result.seconds:5.1f} s, CPU {result.cpu_s:4.1f} s"
            print(f"{verdict:6} {times}  {' '.join(running[future])}", flush=True)  # noqa: T201
            if result.failed or result.skipped:
                print(result.report, flush=True)  # noqa: T201
    return results


def main(arguments: Sequence[str]) -> int:
    """Run the tests, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.parallel", description="Run tests in several processes.")
    parser.add_argument("names", nargs="*", metavar="MODULE", help="default: all modules")
    parser.add_argument("--require-programs", action="store_true", help="fail if a test needs a missing program")
    parser.add_argument("--coverage", action="store_true", help="print how much of vizd/ the tests have run")
    parser.add_argument("--missing", type=Path, metavar="FILE", help="with --coverage: write the other lines to FILE")
    options = parser.parse_args(arguments)
    groups = [(name,) for name in options.names] or module_groups()
    with tempfile.TemporaryDirectory(prefix="vizd-coverage-", ignore_cleanup_errors=True) as folder:
        if options.coverage:
            line_coverage.measure_new_processes(Path(folder))
        results = _run_groups(groups)
        if options.coverage:
            print(f"\n{line_coverage.report(Path(folder), options.missing)}\n")  # noqa: T201
    passed, failed = sum(each.passed for each in results), sum(each.failed for each in results)
    if options.require_programs:
        failed += sum(each.without_program for each in results)
    print(f"{passed} passed, {failed} failed")  # noqa: T201
    return int(failed > 0 or passed == 0)

"""``python -m tests.parallel``: run the tests with trial, in several processes.

``trial --jobs`` distributes single tests. Each of its processes then starts its own browser, and repeats what the tests
of a module share, such as a simulated hour. This program distributes whole modules.

The last line is ``N passed, N failed``.
"""

import argparse
import faulthandler
import gc
import importlib
import io
import multiprocessing
import os
import signal
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import dataclass
from unittest import SkipTest

from twisted.python.failure import Failure
from twisted.trial.reporter import Reporter
from twisted.trial.runner import TestLoader, TrialRunner

from tests.support.paths import ROOT
from tests.support.programs import MissingProgramError

PROCESSES_PER_CORE = 2
"""More than one, because tests also wait for processes, sockets and browsers. With more, each needs more CPU time."""
SLOW_GROUPS = (
    ("tests.system.test_night",),
    ("tests.page.test_live", "tests.page.test_past", "tests.page.test_history", "tests.page.test_token"),
    (
        "tests.page.test_incident",
        "tests.page.test_accessibility",
        "tests.web.test_proxies",
        "tests.insight.test_everywhere",
    ),
    ("tests.system.test_invariants",),
    ("tests.insight.test_scenarios", "tests.incidents.test_scenarios", "tests.incidents.test_restored"),
    (
        "tests.page.test_tasks",
        "tests.page.test_comparison",
        "tests.page.test_instant",
        "tests.page.test_watched",
        "tests.page.test_archive",
        "tests.page.test_file",
    ),
    ("tests.verdicts.test_real_clusters",),
    ("tests.watch.test_recordings",),
    ("tests.watch.test_both_sources", "tests.test_past"),
    ("tests.test_packaging",),
    ("tests.web.websocket.test_snapshot_flow",),
    ("tests.sim.test_scenarios",),
    ("tests.cli.test_vizctl",),
    ("tests.web.endpoints.test_state", "tests.archive.test_service"),
    ("tests.verdicts.test_random_faults", "tests.incidents.test_limits"),
    ("tests.bench.test_durability", "tests.eventlog.redis.test_log", "tests.system.test_paused"),
    ("tests.incident_file.test_recorded", "tests.web.endpoints.test_schemathesis", "tests.eventlog.disk.test_log"),
    ("tests.recipes.test_new_event",),
    (
        "tests.page.test_firefox",
        "tests.system.test_clients",
        "tests.page.test_unit",
        "tests.test_parallel",
        "tests.test_tap",
    ),
)
"""These take longest, so they start first, and ``--quick`` leaves them out. The modules of a group share a process, and
with it a browser and the scenarios that are already simulated."""
_SLOW_MODULES = frozenset(name for group in SLOW_GROUPS for name in group)
TEST_TIMEOUT_S = 600
"""If a test or an import hangs for this time, the stacks of its process are printed and the run fails."""
_STARTS_A_PROGRAM = frozenset({"subprocess.Popen", "os.fork", "os.forkpty", "os.posix_spawn", "os.system"})
"""Python's audit events."""
_SKIPPED_BY_QUICK = "--quick skips a test that starts another program"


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
    """Return all test modules: ``SLOW_GROUPS``, then each other one alone, the largest first."""
    files = sorted(ROOT.glob("tests/**/test_*.py"), key=lambda file: (-file.stat().st_size, file))
    names = [".".join(file.relative_to(ROOT).with_suffix("").parts) for file in files]
    return [*SLOW_GROUPS, *((name,) for name in names if name not in _SLOW_MODULES)]


def groups_of(name: str) -> list[tuple[str, ...]]:
    """Return the groups for a name on the command line. Those of a package include the modules of its subpackages."""
    groups = [tuple(module for module in group if module.startswith(f"{name}.")) for group in module_groups()]
    return [group for group in groups if group] or [(name,)]


def _skip_if_program_starts(event: str, _arguments: object) -> None:
    if event in _STARTS_A_PROGRAM:
        raise SkipTest(_SKIPPED_BY_QUICK)


def _prepare_process(is_quick: bool) -> None:
    # A shell ignores these in background jobs, and the programs that tests start would inherit that.
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)
    # Many tests keep large numbers of parsed events. By default the collector visits them again and again.
    gc.set_threshold(500_000, 50)
    if is_quick:
        # At its first request, httpx would import Trio, which runs ldconfig.
        importlib.import_module("httpcore")
        sys.addaudithook(_skip_if_program_starts)


def _cpu_s() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def _run_trial(names: Sequence[str], directory: str, report: io.StringIO) -> Reporter:
    """Run these modules. Write the output of trial to ``report``, then the standard error."""
    with tempfile.TemporaryFile("a+", errors="replace") as errors, os.fdopen(os.dup(2), "w") as terminal:

        class WatchedReporter(Reporter):
            def startTest(self, test: object) -> None:
                faulthandler.dump_traceback_later(TEST_TIMEOUT_S, file=terminal, exit=True)
                super().startTest(test)

            def addFailure(self, test: object, failure: Failure) -> None:
                # Inside of ``assertRaises``, trial turns a skip into a failure.
                if _SKIPPED_BY_QUICK in str(failure):
                    self.addSkip(test, _SKIPPED_BY_QUICK)
                else:
                    super().addFailure(test, failure)

        runner = TrialRunner(WatchedReporter, stream=report, workingDirectory=f"{directory}/{names[0]}")
        faulthandler.dump_traceback_later(TEST_TIMEOUT_S, file=terminal, exit=True)
        os.dup2(errors.fileno(), 2)  # gRPC prints a line for each connection that a test breaks.
        reporter = runner.run(TestLoader().loadByNames(names, recurse=True))
        os.dup2(terminal.fileno(), 2)
        faulthandler.cancel_dump_traceback_later()
        errors.seek(0)
        report.write(errors.read())
    return reporter


def _run_group(names: Sequence[str], directory: str) -> Result:
    gc.collect()
    gc.freeze()  # The modules and the shared scenarios of earlier groups.
    started_s = time.monotonic()
    cpu_before_s = _cpu_s()
    report = io.StringIO()
    reporter = _run_trial(names, directory, report)
    skip_reasons = [str(reason) for _, reason in reporter.skips]
    return Result(
        passed=reporter.successes,
        failed=len(reporter.failures) + len(reporter.errors) + len(reporter.unexpectedSuccesses),
        skipped=len(skip_reasons),
        without_program=sum(reason.startswith(MissingProgramError.PREFIX) for reason in skip_reasons),
        seconds=time.monotonic() - started_s,
        cpu_s=_cpu_s() - cpu_before_s,
        report=report.getvalue(),
    )


def _print_result(names: Sequence[str], result: Result, *, is_quick: bool) -> None:
    verdict = "FAILED" if result.failed else "ok"
    times = f"{result.seconds:5.1f} s, CPU {result.cpu_s:4.1f} s"
    print(f"{verdict:6} {times}  {' '.join(names)}", flush=True)
    has_unexpected_skips = result.skipped and not is_quick
    if result.failed or has_unexpected_skips:
        print(result.report, flush=True)


def _run_groups(groups: Sequence[Sequence[str]], *, is_quick: bool) -> list[Result]:
    pool = ProcessPoolExecutor(
        max_workers=PROCESSES_PER_CORE * len(os.sched_getaffinity(0)),
        mp_context=multiprocessing.get_context("spawn"),
        initializer=_prepare_process,
        initargs=(is_quick,),
    )
    results = []
    with tempfile.TemporaryDirectory(prefix="vizd-", ignore_cleanup_errors=True) as directory, pool:
        running = {pool.submit(_run_group, group, directory): group for group in groups}
        for future in as_completed(running):
            result = future.result()
            results.append(result)
            _print_result(running[future], result, is_quick=is_quick)
    return results


def main(arguments: Sequence[str]) -> int:
    """Run the tests, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.parallel", description="Run tests in several processes.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="a package, a module or a test; default: all modules")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--require-programs", action="store_true", help="fail if a test needs a missing program")
    choice.add_argument("--quick", action="store_true", help="skip the slowest modules, and tests that start a program")
    options = parser.parse_args(arguments)

    groups = [group for name in options.names for group in groups_of(name)] or module_groups()
    if options.quick:
        groups = [group for group in groups if _SLOW_MODULES.isdisjoint(group)]
    results = _run_groups(groups, is_quick=options.quick)

    passed = sum(result.passed for result in results)
    failed = sum(result.failed for result in results)
    if options.require_programs:
        failed += sum(result.without_program for result in results)
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0

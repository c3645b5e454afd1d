"""``python -m tests.parallel``: run the tests with trial, in several processes.

``trial --jobs`` distributes single tests. Each of its processes then starts its own browser, and repeats what the tests
of a module share, such as a simulated hour. This program distributes whole modules.

Each line shows how far the run is, and about how long the rest will take. The last line is ``N passed, N failed``.
"""

import argparse
import contextlib
import faulthandler
import gc
import importlib
import io
import json
import multiprocessing
import os
import signal
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path
from unittest import SkipTest

from twisted.python.failure import Failure
from twisted.trial.reporter import Reporter
from twisted.trial.runner import TestLoader, TrialRunner

from tests.support.paths import ROOT
from tests.support.programs import MissingProgramError
from tests.support.runner import prepare_for_tests

PROCESSES_PER_CORE = 2
"""More than one, because tests also wait for processes, sockets and browsers. With more, each needs more CPU time."""
SHARED_GROUPS = (
    ("tests.page.test_live", "tests.page.test_past", "tests.page.test_history", "tests.page.test_token"),
    (
        "tests.page.test_incident",
        "tests.page.test_accessibility",
        "tests.page.test_scrolling",
        "tests.web.test_proxies",
        "tests.diagnosis.findings.test_everywhere",
    ),
    (
        "tests.diagnosis.findings.test_scenarios",
        "tests.diagnosis.incidents.test_scenarios",
        "tests.diagnosis.incidents.test_restored",
    ),
    (
        "tests.page.test_tasks",
        "tests.page.test_comparison",
        "tests.page.test_instant",
        "tests.page.test_watched",
        "tests.page.test_archive",
        "tests.page.test_file",
        "tests.page.test_browser",
    ),
    (
        "tests.diagnosis.verdicts.test_real_clusters",
        "tests.diagnosis.availability.test_record",
        "tests.test_keyframe_copies",
    ),
    ("tests.watch.test_both_sources", "tests.test_past"),
    ("tests.web.endpoints.test_state", "tests.diagnosis.archive.test_service"),
    ("tests.diagnosis.verdicts.test_random_faults", "tests.diagnosis.incidents.test_limits"),
    ("bench.tests.test_durability", "tests.eventlog.redis.test_log", "tests.system.test_paused"),
    ("tests.incident_file.test_recorded", "tests.web.endpoints.test_schemathesis", "tests.eventlog.disk.test_log"),
    (
        "tests.page.test_firefox",
        "tests.system.test_clients",
        "tests.page.test_unit",
        "tests.test_parallel",
        "tests.test_tap",
    ),
)
"""The modules of a group share a process, and with it a browser and the scenarios that are already simulated."""
_GROUPED_MODULES = frozenset(name for group in SHARED_GROUPS for name in group)
QUICK_WITH_DAEMON = ("tests.test_smoke",)
"""``--quick`` runs this group although it starts a daemon, so that one event goes the whole way."""
_QUICK_BELOW_CPU_S = 6
"""``--quick`` leaves out the other groups that have needed this much CPU time, which hardly depends on the load."""
_COSTS_FILE = Path(__file__).with_name("costs.json")
"""The duration and the CPU time of the longer groups in seconds, by first module. ``--record-costs`` writes it."""
_SHORT_S = 3
_USUAL_SHORT_S = 0.8
"""A group that takes less than ``_SHORT_S`` is not in that file, and is expected to take this time."""
_STARTS_A_PROGRAM = frozenset({"subprocess.Popen", "os.fork", "os.forkpty", "os.posix_spawn", "os.system"})
"""Python's audit events."""
_SKIPPED_BY_QUICK = "--quick skips a test that starts another program"


@dataclass(frozen=True, slots=True)
class Result:
    """The result of a group of modules.

    :ivar without_program: the number of tests that were skipped because a program is not installed.
    :ivar cpu_s: the processor time, with that of all programs, also of those that still run.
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
    """Return all test modules: ``SHARED_GROUPS``, then each other one alone, the largest first."""
    found = [*ROOT.glob("tests/**/test_*.py"), *ROOT.glob("bench/tests/test_*.py")]
    files = sorted(found, key=lambda file: (-file.stat().st_size, file))
    names = [".".join(file.relative_to(ROOT).with_suffix("").parts) for file in files]
    return [*SHARED_GROUPS, *((name,) for name in names if name not in _GROUPED_MODULES)]


def groups_of(name: str) -> list[tuple[str, ...]]:
    """Return the groups for a name on the command line. Those of a package include the modules of its subpackages."""
    groups = [tuple(module for module in group if module.startswith(f"{name}.")) for group in module_groups()]
    return [group for group in groups if group] or [(name,)]


def quick_groups(groups: Sequence[tuple[str, ...]], cpu_s: Mapping[str, float]) -> list[tuple[str, ...]]:
    """Return the groups that ``--quick`` runs."""
    return [group for group in groups if group == QUICK_WITH_DAEMON or cpu_s.get(group[0], 0) < _QUICK_BELOW_CPU_S]


class _ProgramGuard:
    """An audit hook that skips a test when it starts a program. A hook can't be removed, only switched off."""

    def __init__(self) -> None:
        self.is_on = False

    def __call__(self, event: str, _arguments: object) -> None:
        if self.is_on and event in _STARTS_A_PROGRAM:
            raise SkipTest(_SKIPPED_BY_QUICK)


_program_guard = _ProgramGuard()


def _prepare_process(is_quick: bool) -> None:
    prepare_for_tests()
    # Ctrl-C ends the process, and not only its current test.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    if is_quick:
        # At its first request, httpx would import Trio, which runs ldconfig.
        importlib.import_module("httpcore")
        sys.addaudithook(_program_guard)


def tree_cpu_s(pid: int) -> float:
    """Return the processor time of a process and of all its descendants, running or ended."""
    process = Path(f"/proc/{pid}")
    try:
        fields_after_name = (process / "stat").read_text(errors="replace").rpartition(")")[2].split()
    except OSError:  # It has just ended.
        return 0
    # User and system time: first its own, then that of the children for which it has waited.
    ticks = sum(map(int, fields_after_name[11:15]))
    children = []
    for of_thread in process.glob("task/*/children"):
        with contextlib.suppress(OSError):
            children += of_thread.read_text().split()
    return ticks / os.sysconf("SC_CLK_TCK") + sum(tree_cpu_s(int(child)) for child in children)


def _run_trial(names: Sequence[str], directory: str, report: io.StringIO) -> Reporter:
    """Run these modules. Write the output of trial to ``report``, then the standard error."""
    with tempfile.TemporaryFile("a+", errors="replace") as errors, os.fdopen(os.dup(2), "w") as terminal:

        class QuickReporter(Reporter):
            def addFailure(self, test: object, failure: Failure) -> None:
                # Inside of ``assertRaises``, trial turns a skip into a failure.
                if _SKIPPED_BY_QUICK in str(failure):
                    self.addSkip(test, _SKIPPED_BY_QUICK)
                else:
                    super().addFailure(test, failure)

        runner = TrialRunner(QuickReporter, stream=report, workingDirectory=f"{directory}/{names[0]}")
        os.dup2(errors.fileno(), 2)  # gRPC prints a line for each connection that a test breaks.
        reporter = runner.run(TestLoader().loadByNames(names, recurse=True))
        os.dup2(terminal.fileno(), 2)
        # The process may now wait for a long time, until the other groups have ended.
        faulthandler.cancel_dump_traceback_later()
        errors.seek(0)
        report.write(errors.read())
    return reporter


def _run_group(names: Sequence[str], directory: str) -> Result:
    _program_guard.is_on = tuple(names) != QUICK_WITH_DAEMON
    gc.collect()
    gc.freeze()  # The modules and the shared scenarios of earlier groups.
    started_s = time.monotonic()
    cpu_before_s = tree_cpu_s(os.getpid())
    report = io.StringIO()
    reporter = _run_trial(names, directory, report)
    skip_reasons = [str(reason) for _, reason in reporter.skips]
    return Result(
        passed=reporter.successes,
        failed=len(reporter.failures) + len(reporter.errors) + len(reporter.unexpectedSuccesses),
        skipped=len(skip_reasons),
        without_program=sum(reason.startswith(MissingProgramError.PREFIX) for reason in skip_reasons),
        seconds=time.monotonic() - started_s,
        cpu_s=tree_cpu_s(os.getpid()) - cpu_before_s,
        report=report.getvalue(),
    )


class Progress:
    """Estimates how far a run is, from the recorded costs of its groups and the pace so far."""

    def __init__(self, groups: Sequence[Sequence[str]], costs_s: Mapping[str, float], process_count: int) -> None:
        self._costs_s = {group[0]: costs_s.get(group[0], _USUAL_SHORT_S) for group in groups}
        self._process_count = process_count
        self._expected_s = 0.0
        self._needed_s = 0.0

    def add(self, group: Sequence[str], seconds: float) -> None:
        """Note that a group has ended after so many seconds."""
        self._expected_s += self._costs_s[group[0]]
        self._needed_s += seconds

    def text(self, elapsed_s: float) -> str:
        """Return a text such as " 40 %, 5:10 left". Call ``add`` first."""
        total_s = sum(self._costs_s.values())
        pace = self._needed_s / self._expected_s
        left_s = round(max(0, total_s * pace / self._process_count - elapsed_s))
        return f"{self._expected_s / total_s * 100:3.0f} %, {left_s // 60:2}:{left_s % 60:02} left"


def _print_result(names: Sequence[str], result: Result, progress: str, *, is_quick: bool) -> None:
    verdict = "FAILED" if result.failed else "ok"
    times = f"{result.seconds:5.1f} s, CPU {result.cpu_s:4.1f} s"
    print(f"[{progress}] {verdict:6} {times}  {' '.join(names)}", flush=True)
    has_unexpected_skips = result.skipped and not is_quick
    if result.failed or has_unexpected_skips:
        print(result.report, flush=True)


def _run_groups(groups: Sequence[Sequence[str]], costs_s: Mapping[str, float], *, is_quick: bool) -> dict[str, Result]:
    """Run some groups, the longest first. Return the result of each, by its first module."""
    process_count = PROCESSES_PER_CORE * len(os.sched_getaffinity(0))
    pool = ProcessPoolExecutor(
        max_workers=process_count,
        mp_context=multiprocessing.get_context("spawn"),
        initializer=_prepare_process,
        initargs=(is_quick,),
    )
    progress = Progress(groups, costs_s, process_count)
    longest_first = sorted(groups, key=lambda group: -costs_s.get(group[0], 0))
    started_s = time.monotonic()
    results = {}
    with tempfile.TemporaryDirectory(prefix="vizd-", ignore_cleanup_errors=True) as directory, pool:
        running = {pool.submit(_run_group, group, directory): group for group in longest_first}
        for future in as_completed(running):
            group = running[future]
            result = results[group[0]] = future.result()
            progress.add(group, result.seconds)
            _print_result(group, result, progress.text(time.monotonic() - started_s), is_quick=is_quick)
    return results


def _record_costs(results: Mapping[str, Result]) -> None:
    longer = {name: result for name, result in sorted(results.items()) if result.seconds >= _SHORT_S}
    lines = [f'"{name}": [{result.seconds:.0f}, {result.cpu_s:.1f}]' for name, result in longer.items()]
    _COSTS_FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def main(arguments: Sequence[str]) -> int:
    """Run the tests, and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.parallel", description="Run tests in several processes.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="a package, a module or a test; default: all modules")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--require-programs", action="store_true", help="fail if a test needs a missing program")
    choice.add_argument("--quick", action="store_true", help="skip slow modules, and most tests that start a program")
    choice.add_argument("--record-costs", action="store_true", help="store the times, for the estimates of later runs")
    options = parser.parse_args(arguments)

    groups = [group for name in options.names for group in groups_of(name)] or module_groups()
    costs = json.loads(_COSTS_FILE.read_text())
    durations_s = {name: seconds for name, (seconds, _) in costs.items()}
    if options.quick:
        groups = quick_groups(groups, {name: cpu_s for name, (_, cpu_s) in costs.items()})
    results_by_name = _run_groups(groups, durations_s, is_quick=options.quick)
    if options.record_costs:
        _record_costs(results_by_name)
    results = results_by_name.values()

    passed = sum(result.passed for result in results)
    failed = sum(result.failed for result in results)
    if options.require_programs:
        failed += sum(result.without_program for result in results)
    print(f"CPU time: {sum(result.cpu_s for result in results):.0f} s")
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed else 0

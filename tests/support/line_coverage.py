"""Measures which lines of ``vizd`` the tests run, in all Python processes that they start.

A process saves its lines when it exits. Forked programs also save them before ``PreloadedProcess.kill`` ends them.
Other processes that are killed are not counted.
"""

import os
import signal
import sys
from collections import defaultdict
from pathlib import Path

from tests.support.paths import ROOT

__all__ = ["OFF", "SAVE_AND_DIE", "is_measured", "measure_new_processes", "report", "save_on_signal"]

VARIABLE = "COVERAGE_PROCESS_START"
"""The path of the configuration. With it, coverage.py starts together with Python."""
OFF = {VARIABLE: ""}
"""The environment of a process that runs no code of ``vizd/``, or whose modules a test checks."""
SAVE_AND_DIE = signal.SIGVTALRM
"""A signal that no program of this project uses."""
_CONFIGURATION = """
[run]
data_file = {folder}/lines
parallel = true
core = {core}
include = {root}/vizd/*
disable_warnings = no-data-collected
[report]
exclude_also = if (typing\\.)?TYPE_CHECKING:
"""


def is_measured() -> bool:
    """Return whether this process, and those that it starts, are measured."""
    return bool(os.environ.get(VARIABLE))


def measure_new_processes(folder: Path) -> None:
    """Measure all processes that start from now on. They write to ``folder``."""
    folder.chmod(0o1777)  # Some daemons change their user.
    core = "sysmon" if sys.version_info >= (3, 12) else "ctrace"  # The second doubles the processor time.
    (folder / "config").write_text(_CONFIGURATION.format(folder=folder, core=core, root=ROOT))
    os.environ[VARIABLE] = str(folder / "config")


def save_on_signal() -> None:
    """Make this process save its lines and kill itself when it receives ``SAVE_AND_DIE``. Call this before forks."""
    from coverage import Coverage

    Coverage.current().save()  # Otherwise each fork would save the lines of the imports again.

    def save(*_: object) -> None:
        try:
            Coverage.current().save()
        finally:
            os.kill(os.getpid(), signal.SIGKILL)

    signal.signal(SAVE_AND_DIE, save)


def report(missing: Path | None = None) -> str:
    """Return a line for each package and the total. Write the lines that no test has run to ``missing``."""
    from coverage import Coverage

    measured = Coverage(config_file=os.environ[VARIABLE])
    measured.combine()
    files = sorted(each for each in (ROOT / "vizd").rglob("*.py") if not each.name.endswith("_pb2.py"))
    counts: dict[str, list[tuple[int, int]]] = defaultdict(list)
    for file in files:
        _, statements, _, not_run, _ = measured.analysis2(str(file))
        parts = file.relative_to(ROOT).parts
        counts["/".join(parts[:2]) if len(parts) > 2 else "vizd/*.py"].append((len(statements), len(not_run)))
    rows = [*sorted(counts.items()), ("total", [pair for pairs in counts.values() for pair in pairs])]
    lines = [f"{'coverage':20} statements  not run"]
    for name, pairs in rows:
        total, left = map(sum, zip(*pairs, strict=True))
        lines.append(f"{name:20} {total:10,} {left:8,} {100 - 100 * left / max(total, 1):6.1f} %")
    if missing:
        with missing.open("w") as output:
            measured.report(list(map(str, files)), show_missing=True, skip_covered=True, file=output)
    return "\n".join(lines)

"""Measures which lines of ``vizd`` the tests run, in all Python processes that they start. Needs Python 3.12.

All processes map one file with a byte for each line, so the lines of a killed process count too. coverage.py makes the
report. It does not measure, because its start and its data file in each of a thousand processes make the tests a tenth
slower.
"""

import marshal
import os
import sys
from collections import defaultdict
from pathlib import Path

from tests.support.paths import ROOT

__all__ = ["measure_new_processes", "report"]


def measure_new_processes(folder: Path) -> None:
    """Measure all processes that start from now on and inherit ``PYTHONPATH``. They write to ``folder``."""
    ranges, size = {}, 0
    for file in sorted(each for each in (ROOT / "vizd").rglob("*.py") if not each.name.endswith("_pb2.py")):
        begin, size = size, size + file.read_bytes().count(b"\n") + 2
        ranges[str(file)] = begin, size
    (folder / "ranges").write_bytes(marshal.dumps(ranges))
    (folder / "marks").write_bytes(bytes(size))
    for path, mode in ((folder, 0o755), (folder / "ranges", 0o644), (folder / "marks", 0o666)):
        path.chmod(mode)  # Some programs run as another user.
    os.environ["LINE_COVERAGE_FOLDER"] = str(folder)
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (str(Path(__file__).parent), os.environ.get("PYTHONPATH"))))


def report(folder: Path, missing: Path | None = None) -> str:
    """Return a line for each package and the total. Write the lines that no test has run to ``missing``."""
    if not hasattr(sys, "monitoring"):
        return "The coverage is not measured: this needs Python 3.12 or newer."
    from coverage import Coverage

    ranges, marks = marshal.loads((folder / "ranges").read_bytes()), (folder / "marks").read_bytes()
    measured = Coverage(data_file=None, config_file=False)
    measured.exclude(r"if (typing\.)?TYPE_CHECKING:")
    measured.get_data().add_lines(
        {file: [line for line, mark in enumerate(marks[begin:end]) if mark] for file, (begin, end) in ranges.items()}
    )
    counts: dict[str, list[tuple[int, int]]] = defaultdict(list)
    for file in ranges:
        _, statements, _, not_run, _ = measured.analysis2(file)
        parts = Path(file).relative_to(ROOT).parts
        counts["/".join(parts[:2]) if len(parts) > 2 else "vizd/*.py"].append((len(statements), len(not_run)))
    rows = [*sorted(counts.items()), ("total", [pair for pairs in counts.values() for pair in pairs])]
    lines = [f"{'coverage':20} statements  not run"]
    for name, pairs in rows:
        total, left = map(sum, zip(*pairs, strict=True))
        lines.append(f"{name:20} {total:10,} {left:8,} {100 - 100 * left / max(total, 1):6.1f} %")
    if missing:
        with missing.open("w") as output:
            measured.report(list(ranges), show_missing=True, skip_covered=True, file=output)
    return "\n".join(lines)

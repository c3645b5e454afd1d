"""A short run of ``python -m bench.durability``."""

import re
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import environment

TIMEOUT_S = 400
ROOT = Path(__file__).parents[2]
FIRST_CELL = re.compile(r"^\| ([^|]+) \|", re.MULTILINE)


class DurabilityTests(SynchronousTestCase):
    def test_it_prints_the_rows_of_the_page_and_loses_nothing(self) -> None:
        ran = subprocess.run(
            [sys.executable, "-m", "bench.durability", "--minutes=0.05", "--rounds=1", "--seconds=1"],
            cwd=ROOT, env=environment(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False,
        )  # fmt: skip
        self.assertEqual(ran.returncode, 0, ran.stderr)
        self.assertRegex(ran.stdout, r"Kills with SIGKILL: 1\. Lost: 0 of [1-9][\d,]*\. Duplicated: 0\.")
        page = (ROOT / "docs/reference/performance.md").read_text()
        _heading, *rows = FIRST_CELL.findall(ran.stdout)
        self.assertIn("\n".join(rows), "\n".join(FIRST_CELL.findall(page)))
        self.assertEqual(len(rows), 6)

"""Tests of ``python -m bench.compare``."""

import os
import subprocess
from contextlib import redirect_stderr, redirect_stdout
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory

from twisted.trial.unittest import SynchronousTestCase

from bench.compare.__main__ import main
from bench.compare.report import find_differences
from bench.compare.versions import Version
from tests.support.paths import ROOT
from tests.support.programs import program

ONE_STORY = ["--first-seed", "15", "--stories", "1", "--dense", "0", "--no-default-recordings", "--jobs", "1"]


def lines(*texts: str) -> dict[str, list[str]]:
    return {"verdicts": [], "rings": [], "texts": list(texts)}


class DifferenceTests(SynchronousTestCase):
    def test_equal_transcripts_have_none(self) -> None:
        self.assertEqual(find_differences(lines("1.0 Node 2 died."), lines("1.0 Node 2 died.")), {})

    def test_another_duration_is_not_counted_as_another_text(self) -> None:
        before = lines("1.0 Node 2 died.", "9.0 No writes for up to 58 s.")
        after = lines("1.0 Node 3 died.", "9.0 No writes for up to 1 min 2 s.")
        self.assertEqual(
            find_differences(before, after),
            {
                "texts": ["- 1.0 Node 2 died.", "+ 1.0 Node 3 died."],
                "durations": ["- 9.0 No writes for up to 58 s.", "+ 9.0 No writes for up to 1 min 2 s."],
            },
        )


class CommandTests(SynchronousTestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(TemporaryDirectory()))
        self.patch(os, "environ", os.environ | {"XDG_CACHE_HOME": str(folder)})
        self.cache = folder / "norikv-vizd" / "compare"
        self.tree = Version.of_tree(ROOT, folder / "tree").folder
        self.git("init")
        self.git("add", "--", ".", ":!*.pyc")
        self.git("-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--message=Add the code")

    def git(self, *arguments: str) -> None:
        subprocess.run([program("git"), *arguments], cwd=self.tree, check=True, capture_output=True)

    def compare(self, commit: str) -> tuple[int, str]:
        with redirect_stdout(StringIO()) as output, redirect_stderr(output):
            return main([commit, *ONE_STORY], self.tree), output.getvalue()

    def test_it_reports_planted_faults_and_plays_the_commit_only_once(self) -> None:
        status, printed = self.compare("HEAD")
        self.assertEqual(status, 0, printed)
        [transcript] = self.cache.glob("*/*")
        played_ns = transcript.stat().st_mtime_ns

        with (self.tree / "vizd/diagnosis/incidents/response/known.py").open("a") as file:
            file.write("Known.follow = lambda *_: set()\n")
        with (self.tree / "vizd/diagnosis/verdicts/shards/shard_verdict.py").open("a") as file:
            file.write("RiskJudge.judge_risk = lambda *_: False\n")
        status, printed = self.compare("HEAD")
        self.assertEqual(status, 1)
        self.assertRegex(printed, r"(?s)seed 15: verdicts\n.*- +[\d.]+  shard \d: \S+ at risk")
        self.assertRegex(printed, r"(?s)seed 15: rings\n.*- +[\d.]+  the pager rings")
        self.assertRegex(printed, r"(?s)seed 15: texts\n.*- +[\d.]+  pager: CRITICAL")
        self.assertRegex(printed, r"(?s)with HEAD:\n  lost page +0\n.*with this tree:\n  lost page +1  seed 15\n")
        self.assertEqual(transcript.stat().st_mtime_ns, played_ns)

    def test_an_unknown_commit_is_named(self) -> None:
        status, printed = self.compare("no-such-commit")
        self.assertEqual(status, 2)
        self.assertIn("Can't compare this tree with no-such-commit: fatal:", printed)

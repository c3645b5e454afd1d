"""The commands in ``docs/howto/analysing-a-run.md``, and the query in the README."""

import json
import re
import shlex
import subprocess
from contextlib import chdir
from pathlib import Path

from tests.docs import DOCS
from tests.support.folds.known_load import known_load
from tests.support.paths import ROOT
from tests.support.processes.vizctl import TIMEOUT_S, FileCase, VizctlCase
from tests.support.programs import program
from vizd.wire.vizd_pb2 import VizEvent, WalEvt

PAGE = (DOCS / "howto/analysing-a-run.md").read_text()
QUERY = re.compile(r'^vizctl (sql [^"\n]*"[^"]+")', re.MULTILINE)


class QueryTests(FileCase):
    def test_each_query_has_the_answer_of_a_known_load(self) -> None:
        path = self.saved(known_load().file())
        answers = []
        for command in [*QUERY.findall(PAGE)[2:], *QUERY.findall((ROOT / "README.md").read_text())]:
            arguments = [path if each.endswith(".vizd") else each for each in shlex.split(command)]
            answers.append(self.printed_json(*arguments))
        slowest, steps, stalls, elections, flushes, of_readme = answers
        self.assertEqual([row["ms"] for row in slowest], [500, *range(100, 91, -1)])
        self.assertEqual([(row["fsyncs"], row["p99_ms"]) for row in steps], [(102, 100)])
        self.assertEqual([(row["stall_ms"], row["compaction_ms"]) for row in stalls], [(200, 200)])
        self.assertEqual(elections, [{"shard": 7, "elections": 2}])
        self.assertEqual([(row["run"], row["p50_ms"]) for row in flushes], [(path, 100)])
        self.assertEqual(sorted(row["p99_ms"] for row in of_readme), [99, 500])

    def test_several_runs_of_each_build_are_compared(self) -> None:
        arguments = shlex.split(QUERY.findall(PAGE)[0])
        for factor, name in enumerate((each for each in arguments if each.endswith(".vizd")), start=1):
            self.saved(known_load(fsync_factor=factor).file(), name)
        with chdir(self.folder):
            rows = self.printed_json(*arguments)
        self.assertEqual([list(row.values()) for row in rows], [["new", 3, 400, 500, 594], ["old", 3, 100, 200, 300]])

    def test_a_query_fails_a_job_if_the_p99_is_too_high_or_missing(self) -> None:
        path = self.saved(known_load().file())
        arguments = [path if each == "run.vizd" else each for each in shlex.split(QUERY.findall(PAGE)[1])]
        self.assertIn("not within 50 ms: 100", self.trouble(*arguments))
        self.assertIn("not within 50 ms", self.vizctl(*arguments, "--from", "-2s", status=1).stderr)
        self.assertEqual(self.printed_json(*(each.replace("50", "100") for each in arguments)), [{"p99_ms": 100}])


class JobTests(FileCase):
    def test_the_job_keeps_its_file_and_fails_if_the_load_fails(self) -> None:
        [job] = re.findall(r"```bash\n(.*?)```", PAGE, re.DOTALL)
        # Only the control flow of the job is tested here.
        stubs = "vizd() { :; }; curl() { :; }; kill() { :; }; vizctl() { echo $1; }\n"
        for name, status in (("start-nodes", 0), ("run-load", 7), ("stop-nodes", 0)):
            Path(self.saved(f"#!/bin/sh\nexit {status}\n".encode(), name)).chmod(0o755)
        done = subprocess.run(["bash", "-c", stubs + job], cwd=self.folder, capture_output=True, timeout=TIMEOUT_S)
        self.assertEqual((done.returncode, done.stdout.split()), (7, [b"check", b"export"]))


class SearchByValueTests(VizctlCase):
    def test_it_prints_only_the_slow_fsyncs(self) -> None:
        jq = program("jq")
        (command,) = (line for line in PAGE.splitlines() if " | jq " in line)
        (_, *vizctl_arguments), (_, *jq_arguments) = map(shlex.split, command.split(" | "))
        publisher = self.publish()
        publisher.send([VizEvent(ts_ms=1, wal=WalEvt(node=1, fsync=WalEvt.Fsync(ms=ms))) for ms in (7, 50, 51)])
        publisher.wait_stored()

        history = self.ask(*vizctl_arguments)
        printed = subprocess.check_output([jq, *jq_arguments], input=history, text=True, timeout=TIMEOUT_S)

        events = map(json.loads, printed.splitlines())
        self.assertEqual([event["event"]["data"]["kind"]["ms"] for event in events], [1_240, 51])

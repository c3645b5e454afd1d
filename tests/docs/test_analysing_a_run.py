"""The commands in ``docs/howto/analysing-a-run.md``, and the query in the README."""

import json
import re
import shlex
import subprocess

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
        for command in QUERY.findall(PAGE + (ROOT / "README.md").read_text()):
            arguments = [path if each.endswith(".vizd") else each for each in shlex.split(command)]
            answers.append(self.printed_json(*arguments))
        slowest, steps, stalls, elections, flushes, of_readme = answers
        self.assertEqual([row["ms"] for row in slowest], [500, *range(100, 91, -1)])
        self.assertEqual([(row["fsyncs"], row["p99_ms"]) for row in steps], [(102, 100)])
        self.assertEqual([(row["stall_ms"], row["compaction_ms"]) for row in stalls], [(200, 200)])
        self.assertEqual(elections, [{"shard": 7, "elections": 2}])
        self.assertEqual([(row["run"], row["p50_ms"]) for row in flushes], [(path, 100)])
        self.assertEqual(sorted(row["p99_ms"] for row in of_readme), [99, 500])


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

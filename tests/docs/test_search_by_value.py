"""The command with ``jq`` in ``docs/howto/after-an-incident.md`` finds events by a value."""

import json
import shlex
import subprocess

from tests.docs import DOCS
from tests.support.processes.vizctl import TIMEOUT_S, VizctlCase
from tests.support.programs import program
from vizd.wire.vizd_pb2 import VizEvent, WalEvt


class SearchByValueTests(VizctlCase):
    def test_it_prints_only_the_slow_fsyncs(self) -> None:
        jq = program("jq")
        lines = (DOCS / "howto/after-an-incident.md").read_text().splitlines()
        (command,) = (line for line in lines if " | jq " in line)
        (_, *vizctl_arguments), (_, *jq_arguments) = map(shlex.split, command.split(" | "))
        publisher = self.publish()
        publisher.send([VizEvent(ts_ms=1, wal=WalEvt(node=1, fsync=WalEvt.Fsync(ms=ms))) for ms in (7, 50, 51)])
        publisher.wait_stored()

        history = self.ask(*vizctl_arguments)
        printed = subprocess.check_output([jq, *jq_arguments], input=history, text=True, timeout=TIMEOUT_S)

        events = map(json.loads, printed.splitlines())
        self.assertEqual([event["event"]["data"]["kind"]["ms"] for event in events], [1_240, 51])

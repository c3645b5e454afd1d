"""The commands and the program of ``docs/tutorial.md`` work, and show what the page says.

Ports, times and the id of the incident are replaced, as a reader would replace them. The installation is left to the
tests of packaging.
"""

import json
import os
import re
import shlex
import subprocess
import sysconfig
import threading
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from tests.support.processes import preloaded
from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, Daemon, environment
from tests.support.processes.vizctl import run_in_terminal
from tests.support.sim.daemon import Simulation
from tests.support.web.served_log import serve_log
from vizd.client.timestamps import time_text

PAGE = (DOCS / "tutorial.md").read_text()
INCIDENT_ID = r"node-suspected\.node-1\.\d+"


def blocks(language: str) -> list[str]:
    """Return the code blocks of the page that are in a language."""
    return re.findall(rf"```{language}\n(.*?)\n```", PAGE, re.DOTALL)


def line_starts(text: str) -> list[str]:
    """Return the first two words of each line, without their digits. The rest depends on the timing of a run."""
    lines = re.sub(r"\d+", "#", text).splitlines()
    return [" ".join(line.split()[:2]) for line in lines]


class Tutorial(SynchronousTestCase):
    def setUp(self) -> None:
        self.directory = Path(self.mktemp()).resolve()
        self.directory.mkdir()
        self.daemon = Daemon()
        self.addCleanup(self.daemon.kill)

    def variables(self) -> dict[str, str]:
        """Return the variables of a terminal with an activated environment."""
        path = sysconfig.get_path("scripts") + os.pathsep + os.environ["PATH"]
        return environment(PATH=path, VIZCTL_URL=f"http://localhost:{self.daemon.http_port}")

    def start(self, command: str) -> subprocess.Popen[str]:
        """Start a command. It is killed at the end of the test, or if it hangs."""
        process = Child(
            shlex.split(command),
            cwd=self.directory,
            env=self.variables() | {"PYTHONUNBUFFERED": "1"},
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        timeout = threading.Timer(2 * TIMEOUT_S, process.kill)
        timeout.start()
        self.addCleanup(process.__exit__, None, None, None)
        self.addCleanup(process.kill)
        self.addCleanup(timeout.cancel)
        return process

    def output_of(self, command: str) -> str:
        """Run a command that has to succeed, and return its output."""
        arguments = shlex.split(command)
        result = preloaded.run(*arguments, cwd=str(self.directory), environment=self.variables(), timeout=TIMEOUT_S)
        self.assertEqual(result.returncode, 0, f"{command}\n{result.stderr}")
        return result.stdout

    def client_count(self) -> int:
        _, stats = self.daemon.get("/api/stats")
        return int(stats["connected_clients"])

    def has_recovered(self) -> bool:
        _, answer = self.daemon.get("/api/incidents")
        return answer["summary"]["title"] == "All 5 nodes are up, all 24 shards take writes."

    def assert_same_order(self, sample: str, printed: str) -> None:
        """Check that the lines of a sample are printed in its order. A busy machine can cause further lines."""
        remaining = line_starts(printed)
        for start in line_starts(sample):
            self.assertIn(start, remaining, f"the line is missing or too early in:\n{printed}")
            del remaining[: remaining.index(start) + 1]

    def test_a_reader_sees_the_crash_in_each_step(self) -> None:
        _install, twistd, simulate, incidents, findings, history, state, curl, export, watch, _ = blocks("sh")
        [shown] = blocks("text")
        [program] = blocks("python")
        self.assertEqual(twistd, "twistd -n vizd", "Daemon runs this command")

        # The program starts first, so that the test does not have to wait for a second crash.
        (self.directory / "watch.py").write_text(program.replace(":9090", f":{self.daemon.http_port}"))
        watching = self.start(watch)
        self.daemon.wait_until(lambda: self.client_count() == 1)
        self.start(f"{simulate} --grpc 127.0.0.1:{self.daemon.grpc_port}")
        assert watching.stdout is not None
        self.assertTrue(any(line.startswith("critical: Node 1 died.") for line in watching.stdout))
        self.daemon.wait_for("node-dead: closed")
        self.daemon.wait_until(self.has_recovered)

        _vizctl, *arguments = shlex.split(incidents)
        listed = run_in_terminal(80, *arguments, VIZCTL_URL=self.variables()["VIZCTL_URL"], NO_COLOR="1")
        self.assert_same_order(shown, listed)
        for text in ("Node 1 died.", "Node 1 disconnected.", "Swim confirmed node 1 as dead.", "Node 1 came back"):
            self.assertIn(text, shown)
            self.assertIn(text, listed)
        self.assertIn("node-dead", self.output_of(findings))
        self.assertRegex(self.output_of(history), r"(?s)node-1 +suspect.*node-1 +confirmed dead")

        status, answer = self.daemon.get(curl.removeprefix("curl localhost:9090"))
        self.assertEqual(status, 200)
        first = min(answer["incidents"], key=lambda incident: incident["from_ms"])
        self.assertIn(first["id"], listed)

        confirmed_ms = next(step["at_ms"] for step in first["steps"] if step["text"].startswith("Swim confirmed"))
        state_after_death = re.sub(r"(?<=--at )\S+", time_text(confirmed_ms + 2000), state)
        verdicts = self.output_of(state_after_death)
        self.assertRegex(verdicts, r"node.1 +dead")
        self.assertRegex(verdicts, r"node.2 +up")

        self.assertEqual(re.findall(INCIDENT_ID, export), re.findall(INCIDENT_ID, shown))
        self.output_of(re.sub(INCIDENT_ID, first["id"], export))
        self.assertGreater((self.directory / "incident.vizd").stat().st_size, 0)


class Stall(SynchronousTestCase):
    def test_one_replica_stalls_until_its_long_compaction_has_ended(self) -> None:
        scenario, rate, seed = shlex.split(blocks("sh")[-1])[3::2]
        simulation = Simulation(scenario, int(rate), seed=int(seed), tick_ms=1_000).run(100).end()
        spans = json.loads(serve_log(simulation.log, simulation.folds).get("/api/storage?shards=4").body)["spans"]
        [stall] = (span for span in spans if span["kind"] == "stall")
        [compaction] = (span for span in spans if span["level"] == 0 and span["until_ms"] - span["from_ms"] > 60_000)
        self.assertEqual((stall["node"], stall["reason"], compaction["node"]), (5, "L0Files", 5))
        self.assertIn(stall["to_ms"] - compaction["to_ms"], range(5_000))

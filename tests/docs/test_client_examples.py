"""Each program in ``examples/python`` and ``docs/howto/python.md`` runs against a real daemon."""

import functools
import io
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import chdir, contextmanager, redirect_stdout
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS, ROOT
from tests.support.certificates import Authority
from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, Daemon, Publisher
from vizd.client.subscriber import Subscriber
from vizd.client.timestamps import time_text
from vizd.incident_file.reader import check_incident
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SWIM_KIND_CONFIRM, RaftEvt, SwimEvt, VizEvent

PAGE = (DOCS / "howto/python.md").read_text()
BLOCKS = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)
PROGRAMS = {path.name: path.read_text() for path in (ROOT / "examples/python").glob("*.py")}


def elected(shard: int, leader: int) -> VizEvent:
    return VizEvent(raft=RaftEvt(shard=shard, term=1, leader_elected=RaftEvt.LeaderElected(node=leader)))


class Output:
    """The output of a program that does not end by itself."""

    def __init__(self, lines: Iterable[str]) -> None:
        self._lines = iter(lines)

    def wait_for(self, expected: str) -> list[str]:
        """Return the lines up to the first that begins with ``expected``."""
        seen: list[str] = []
        for line in self._lines:
            seen.append(line.rstrip("\n"))
            if seen[-1].startswith(expected):
                return seen
        raise AssertionError(f"the output ended without {expected!r}:\n" + "\n".join(seen))


class Examples(SynchronousTestCase):
    def setUp(self) -> None:
        self.directory = Path(self.mktemp())
        self.directory.mkdir()

    @functools.cached_property
    def daemon(self) -> Daemon:
        """The daemon of this test. A shared one would add the nodes that earlier tests have ended to an incident."""
        started = Daemon()
        self.addCleanup(started.kill)
        return started

    @functools.cached_property
    def node(self) -> Publisher:
        """A node of the daemon. The examples use other node numbers."""
        publisher = self.daemon.publisher(10, "node-10")
        self.addCleanup(publisher.close)
        return publisher

    def publish(self, *events: VizEvent) -> None:
        self.node.send(events)
        self.node.wait_stored()

    def answer_of(self, path: str) -> Any:
        """Return the body of an answer of the daemon."""
        _, body = self.daemon.get(path)
        return body

    def client_count(self) -> int:
        return int(self.answer_of("/api/stats")["connected_clients"])

    def program(self, name: str) -> str:
        """Return a program with the ports of the daemon."""
        text = PROGRAMS[name]
        text = text.replace("127.0.0.1:9090", f"127.0.0.1:{self.daemon.http_port}")
        return text.replace("127.0.0.1:9091", f"127.0.0.1:{self.daemon.grpc_port}")

    def output_of(self, name: str, *arguments: str) -> list[str]:
        """Run a program that ends by itself, in this process because that is faster, and return its output."""
        self.patch(sys, "argv", [name, *arguments])
        with redirect_stdout(io.StringIO()) as output:
            exec(compile(self.program(name), name, "exec"), {"__name__": "__main__"})
        return output.getvalue().splitlines()

    @contextmanager
    def running(self, name: str) -> Iterator[Output]:
        """Start a program, and stop it at the end of the block."""
        process = Child(
            [sys.executable, "-c", self.program(name)],
            cwd=self.directory,
            env=os.environ | {"PYTHONUNBUFFERED": "1"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        assert process.stdout is not None
        timeout = threading.Timer(TIMEOUT_S, process.kill)
        timeout.start()
        try:
            yield Output(process.stdout)
        finally:
            timeout.cancel()
            process.kill()
            process.communicate()

    def test_the_page_links_to_each_program(self) -> None:
        self.assertEqual(set(re.findall(r"examples/python/(\w+\.py)\)", PAGE)), PROGRAMS.keys())

    def test_follow(self) -> None:
        self.publish(elected(shard=1, leader=10))
        with self.running("follow.py") as output:
            output.wait_for("shard 1: the leader is node 10")
            self.publish(VizEvent(raft=RaftEvt(shard=1, term=1, step_down=RaftEvt.StepDown())))
            output.wait_for("shard 1: the leader has stepped down")

    def test_follow_twisted(self) -> None:
        with self.running("follow_twisted.py") as output:
            self.daemon.wait_until(lambda: self.client_count() == 1)
            self.publish(elected(shard=2, leader=10))
            output.wait_for("{'raft_count': 1}")

    def test_resume(self) -> None:
        lines = [str({"node": number, "kind": "Alive"}) for number in (21, 22)]
        position = self.directory / "position"
        with self.running("resume.py") as output:
            self.daemon.wait_until(position.exists)
            first = position.read_text()
            self.publish(VizEvent(swim=SwimEvt(node=21, kind=SWIM_KIND_ALIVE)))
            output.wait_for(lines[0])
            self.daemon.wait_until(lambda: position.read_text() != first)
        self.publish(VizEvent(swim=SwimEvt(node=22, kind=SWIM_KIND_ALIVE)))
        with self.running("resume.py") as output:
            self.assertEqual(output.wait_for(lines[1]), [lines[1]])

    def test_state_at_a_time(self) -> None:
        self.publish(elected(shard=3, leader=10))
        newest_ms = self.answer_of("/api/stats")["newest_event_ms"]
        self.publish(elected(shard=4, leader=10))
        lines = self.output_of("state_at.py", time_text(newest_ms))
        self.assertIn("node-10: connected", lines)
        self.assertIn("shard 3: led, leader 10", lines)
        self.assertNotIn("shard 4", "".join(lines))

    def test_state_before_the_oldest_event(self) -> None:
        self.publish(elected(shard=3, leader=10))
        with self.assertRaisesRegex(SystemExit, "^http://.*/api/state refused the request with status 410: .*$"):
            self.output_of("state_at.py", "2001-01-01T00:00:00Z")

    def test_history(self) -> None:
        self.publish(elected(shard=5, leader=10))
        batch = self.answer_of("/api/history?shards=5&types=raft")["batches"][-1]
        [event] = batch["events"]
        lines = self.output_of("history.py", time_text(batch["window_start"]), time_text(batch["window_end"]))
        self.assertEqual(lines, [f"{event['ts']} 10 {event['event']}", "1 events"])

    def test_findings(self) -> None:
        self.publish(VizEvent(swim=SwimEvt(node=31, kind=SWIM_KIND_CONFIRM)))
        with self.running("findings.py") as output:
            output.wait_for("open critical node 31 does not answer: it is down, frozen or cut off.")
            self.publish(VizEvent(swim=SwimEvt(node=31, kind=SWIM_KIND_ALIVE)))
            output.wait_for("closed critical node 31 does not answer: it is down, frozen or cut off.")

    def test_incidents(self) -> None:
        self.publish(VizEvent(swim=SwimEvt(node=32, kind=SWIM_KIND_CONFIRM)))
        with self.running("incidents.py") as output:
            output.wait_for("open critical Node 32 does not answer. It is down, frozen or cut off.")
        file = self.directory / "incident.vizd"
        summary, saved = self.output_of("last_incident.py", str(file))
        self.assertRegex(summary, "Node 32 does not answer")
        self.assertEqual(saved, f"{file}: Node 32 does not answer.")
        check_incident(file)

    def test_publish(self) -> None:
        self.assertEqual(self.output_of("publish.py"), ["5 of 5 events stored"])
        fsync = {"type": "Wal", "data": {"node": 11, "seg": 7, "kind": {"kind": "Fsync", "ms": 4}}}
        batches = self.answer_of("/api/history?nodes=11&types=wal")["batches"]
        stored = [event for batch in batches for event in batch["events"]]
        self.assertCountEqual(
            [(event["node"], event["shard"], event["event"]) for event in stored],
            [(11, shard, fsync) for shard in range(4)],
        )
        self.assertEqual(self.output_of("publish_asyncio.py"), ["2 of 2 events stored"])
        self.assertEqual(self.output_of("publish.py"), ["5 of 5 events stored"])
        statuses = self.answer_of("/api/state")["nodes"]
        self.assertEqual({status["verdict"] for status in statuses}, {"left"})

    def test_no_program_joins_real_nodes(self) -> None:
        self.publish(elected(shard=1, leader=10))
        for name in (name for name in PROGRAMS if name.startswith("publish")):
            with self.running(name) as output:
                [reason] = output.wait_for("the daemon at")
            self.assertIn("has the log of a real cluster", reason)
        self.assertEqual([node["node"] for node in self.answer_of("/api/coverage")["nodes"]], [10])

    def test_publish_twisted(self) -> None:
        """The program needs a reactor of its own, so it runs in another process."""
        with self.running("publish_twisted.py") as output:
            output.wait_for("2 of 2 events stored")

    def test_a_node_loses_nothing_on_sigterm(self) -> None:
        block, _ = BLOCKS
        text = block.replace("127.0.0.1:9091", f"127.0.0.1:{self.daemon.grpc_port}")
        process = Child([sys.executable, "-c", text], stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.kill)

        def stored_count() -> int:
            return int(self.answer_of("/api/history?nodes=14")["total_events"])

        self.daemon.wait_until(lambda: stored_count() > 0)
        process.terminate()
        output, _ = process.communicate()
        self.assertEqual((process.returncode, output), (0, f"{stored_count()} of {stored_count()} events stored\n"))

    def test_token_and_tls(self) -> None:
        """This block of the page is not a whole program: it creates clients, but does not connect them."""
        _, block = BLOCKS
        Authority(self.directory, "ca")
        names: dict[str, Any] = {}
        with chdir(self.directory):
            exec(block, names)
            Path("token").write_text("secret\n")
            self.assertEqual(names["token"](), "secret")
        self.assertIsInstance(names["stream"], Subscriber)
        self.assertFalse(names["publisher"].connected)

"""Plays the recordings in ``tests/real/outside/`` from servers with real gRPC and HTTP, in simulated time.

``python -m tests.support.watch.recordings [NAME]...`` prints what happened, and each sentence that the daemon said.
"""

import asyncio
import gzip
import json
import re
import sys
from collections import deque
from functools import cache
from typing import Any

from tests.support.paths import REAL
from tests.support.sim.daemon import SimulatedDaemon
from tests.support.sim.node_process import Stream
from tests.support.sim.score import Sample
from tests.support.watch.server import NodeServer, encode_view
from vizd.events.watchers import STAND_IN
from vizd.watch.node_number import node_number
from vizd.watch.observer import Changes, Process, RequestCounter
from vizd.watch.probe import NoAnswer, Probe, Refused
from vizd.wire.vizd_pb2 import Events, Hello, NodeEnded, PublishRequest

NAMES = sorted(each.name.partition(".")[0] for each in (REAL / "outside").glob("*.ndjson.gz"))


def read_recording(name: str) -> list[dict[str, Any]]:
    """Return the lines of a recording, with times since its start."""
    with gzip.open(REAL / "outside" / f"{name}.ndjson.gz", "rt") as file:
        lines = sorted(map(json.loads, file), key=lambda each: each["t_ms"])
    return [each | {"t_ms": each["t_ms"] - lines[0]["t_ms"]} for each in lines]


def act_out(server: NodeServer, line: dict[str, Any]) -> None:
    """Let a server answer as a line of its node says. A node whose ``/health`` hangs is taken to hang on both ports."""
    source, body, error = line["source"], line.get("body"), line.get("error", "")
    if error.startswith(("UNAVAILABLE", "ConnectionRefused")):
        if source in ("watch", "health"):
            server.stop()
    elif (source, error) == ("health", "TimeoutError") or body == "SIGSTOP":
        server.running.clear()
    elif source == "watch" and body:
        server.view = encode_view(body)
        if not server.is_started:
            server.describe_health({})
            server.bodies["/metrics"] = b"# EOF\n"
            server.start()
    elif source == "metrics" and body:
        server.bodies["/metrics"] = body.encode()
    elif source == "health" and body:
        server.bodies["/health"] = json.dumps(body).encode()
        server.running.set()


class _WatchedNode:
    """A server, and the parts of the watcher that ask it. Its stream is that of the simulated daemon."""

    def __init__(self, name: str, daemon: "WatchedRecording") -> None:
        self.server, self.stream = NodeServer(name), Stream()
        self.probe = Probe(self.server.address)
        self._daemon = daemon
        self._process: Process | None = None
        self._processes = self._seq = 0
        self._is_open = self._has_timed_out = False

    async def ask(self) -> None:
        """Ask once. A question to a frozen node is open until the node continues, so it is asked only once."""
        is_frozen, name, now_ms = not self.server.running.is_set(), self.server.name, self._daemon.now_ms
        if is_frozen and self._has_timed_out:
            return
        self._has_timed_out, self.probe.timeout_s = is_frozen, 0.02 if is_frozen else 60
        try:
            view = await self.probe.view()
        except Refused:
            if self._process is not None:
                self._process.has_refused = True
                self._daemon.refusing.add(name)
            self._close()
            return
        except NoAnswer:
            assert is_frozen
            return
        self._daemon.refusing.discard(name)
        if self._process is None or not self._process.continue_with(view, now_ms):
            self._process = Process(view, now_ms)
            self._open(name)
        events = self._changes.of_view(view, self._daemon.refusing)
        events += self._changes.of_health(await self.probe.health())
        events += self._requests.of_totals(await self.probe.requests(), now_ms)
        assert self._is_open, f"the restart of {name} was not noticed"
        self.stream.send(PublishRequest(events=Events(first_seq=self._seq + 1, events=events)).SerializeToString())
        self._seq += len(events)

    def _open(self, name: str) -> None:
        self._close()
        node, self._processes, self._seq, self._is_open = node_number(name), self._processes + 1, 0, True
        self._changes, self._requests, self.stream = Changes(node), RequestCounter(node), Stream()
        self.stream.task = self._daemon.loop.create_task(self.stream.converse(self._daemon.calls))
        hello = Hello(node=node, node_name=name, incarnation=STAND_IN | self._processes, next_seq=1)
        self.stream.send(PublishRequest(hello=hello).SerializeToString())

    def _close(self) -> None:
        if self._is_open:
            self._is_open = False
            self.stream.send(PublishRequest(node_ended=NodeEnded()).SerializeToString())


class WatchedRecording(SimulatedDaemon):
    """A recording that has been played.

    :ivar truth: its lines of the sources ``truth`` and ``writes``.
    :ivar samples: what the daemon said, once a second.
    """

    def __init__(self, name: str) -> None:
        super().__init__(tick_ms=500)
        self._lines = deque(read_recording(name))
        self.truth = [each for each in self._lines if each["source"] in ("truth", "writes")]
        self.refusing: set[str] = set()
        self.samples: list[Sample] = []
        names = sorted({each["node"] for each in self._lines if each["source"] == "watch"})
        self.nodes = {each: _WatchedNode(each, self) for each in names}
        with asyncio.Runner() as self._runner:
            try:
                while self._lines:
                    self.run(1)
                    self.samples.append(Sample(self.folds, self.now_ms - self.start_ms))
            finally:
                for node in self.nodes.values():
                    self._runner.run(node.probe.close())
                    node.server.stop()
        self.end()

    def has_unread(self) -> bool:
        return any(each.stream.unread for each in self.nodes.values())

    def publish(self) -> None:
        while self._lines and self.start_ms + self._lines[0]["t_ms"] <= self.now_ms:
            line = self._lines.popleft()
            if line.get("node") in self.nodes:
                act_out(self.nodes[line["node"]].server, line)
        for node in self.nodes.values() if self.now_ms % 1_000 else ():
            self._runner.run(node.ask())


@cache
def played(name: str) -> WatchedRecording:
    """Play a recording such as ``three-nodes``, once for all tests."""
    return WatchedRecording(name)


def _print_story(name: str) -> None:
    recording, last = played(name), None
    lines = [(each["t_ms"], f"TRUE {each['node']} {each['body'][:80]}") for each in recording.truth]
    for sample in recording.samples:
        summary = sample.summary
        text = f"[{summary.severity}] {summary.title} {summary.rest} {summary.also}"
        if last != (last := re.sub(r"\d+ (min|m?s)( \d+ s)?", "", text)):
            lines.append((sample.at_ms, text))
    shown = [name, *(f"  {at_ms / 1_000:6.1f}  {line}" for at_ms, line in sorted(lines))]
    for incident in recording.incidents.between(None, None):
        shown.append(f"  INCIDENT [{incident.severity}] {incident.title} {incident.rest} {incident.impact}")
        shown += [f"    {(each.at_ms - recording.start_ms) / 1_000:6.1f}  {each.text}" for each in incident.steps]
        shown += [f"    {each.text}" for each in incident.changes]
    sys.stdout.write("\n".join(shown) + "\n")


if __name__ == "__main__":
    for each_name in sys.argv[1:] or NAMES:
        _print_story(each_name)
